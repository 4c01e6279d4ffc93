-- The tables of all .slt files. Rows are out of order, but never behind their watermark.

CREATE TABLE customers (
  id INT, name STRING, country STRING, ts TIMESTAMP(3),
  WATERMARK FOR ts AS ts - INTERVAL '4' SECOND
) WITH ('connector' = 'filesystem', 'path' = '${DATA}/customers.csv', 'format' = 'csv', 'csv.null-literal' = '-');

CREATE TABLE offers (
  id BIGINT, seller INT, category SMALLINT, title STRING, ts TIMESTAMP(3), ends TIMESTAMP(3),
  WATERMARK FOR ts AS ts - INTERVAL '4' SECOND
) WITH ('connector' = 'filesystem', 'path' = '${DATA}/offers.csv', 'format' = 'csv', 'csv.null-literal' = '-');

-- `id`, `amount` and `ts` have no ties. Sums of `weight` are exact in any order.
CREATE TABLE orders (
  id BIGINT, buyer INT, offer BIGINT, qty INT, amount DECIMAL(8, 2), weight DOUBLE, channel STRING, link STRING,
  ts TIMESTAMP(3),
  WATERMARK FOR ts AS ts - INTERVAL '4' SECOND
) WITH ('connector' = 'filesystem', 'path' = '${DATA}/orders.csv', 'format' = 'csv', 'csv.null-literal' = '-');

CREATE TABLE lefts (k INT, v STRING)
WITH ('connector' = 'filesystem', 'path' = '${DATA}/lefts.csv', 'format' = 'csv', 'csv.null-literal' = '-');

CREATE TABLE rights (k INT, v STRING)
WITH ('connector' = 'filesystem', 'path' = '${DATA}/rights.csv', 'format' = 'csv', 'csv.null-literal' = '-');

-- Flink looks rows up in a file only through its legacy connector.
CREATE TABLE labels (k INT, label STRING)
WITH ('connector.type' = 'filesystem', 'connector.path' = '${DATA}/labels.csv', 'format.type' = 'csv');

CREATE TABLE accounts (id INT, holder INT, tier STRING, balance BIGINT)
WITH ('connector' = 'filesystem', 'path' = '${DATA}/accounts.json', 'format' = 'debezium-json');

CREATE TABLE endless (k INT, v INT) WITH ('connector' = 'datagen');

CREATE VIEW spending AS SELECT buyer, COUNT(*) AS n, SUM(amount) AS total, SUM(qty) AS items FROM orders GROUP BY buyer;
