source:
  type: postgres
  hostname: 127.0.0.1
  port: 5447
  username: postgres
  tables: postgres.public.\.*

sink:
  type: clickhouse
  url: http://127.0.0.1:8147/warehouse

pipeline:
  name: shop to warehouse
