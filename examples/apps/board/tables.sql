-- The stores, for both runs and for the feed.
SET 'table.local-time-zone' = 'UTC';

CREATE TABLE topic (city STRING, quantity INT, price DECIMAL(8, 2), ordered_at TIMESTAMP(3)) WITH (
  'connector' = 'kafka', 'properties.bootstrap.servers' = '${KAFKA_ADDRESS}', 'topic' = 'board-orders',
  'scan.startup.mode' = 'earliest-offset', 'format' = 'json');

CREATE TABLE live (start_at TIMESTAMP(3), city STRING, orders BIGINT, revenue DECIMAL(38, 2), PRIMARY KEY (start_at, city) NOT ENFORCED) WITH (
  'connector' = 'clickhouse', 'url' = '${CLICKHOUSE_URL}', 'database-name' = 'board', 'table-name' = 'live', 'sink.flush-interval' = '500 ms');

CREATE CATALOG warehouse WITH ('type' = 'hive', 'uri' = '${HIVE_URI}');
