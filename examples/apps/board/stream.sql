-- Orders come from Kafka, and are archived in Hive.
SET 'execution.checkpointing.interval' = '5 s';

CREATE DATABASE IF NOT EXISTS warehouse.board;
USE warehouse.board;

SET 'table.sql-dialect' = 'hive';
CREATE TABLE IF NOT EXISTS archive (city STRING, quantity INT, price DECIMAL(8, 2), ordered_at TIMESTAMP)
PARTITIONED BY (dt STRING) STORED AS parquet TBLPROPERTIES ('sink.partition-commit.policy.kind' = 'metastore');
SET 'table.sql-dialect' = 'default';

CREATE TEMPORARY TABLE orders LIKE default_catalog.default_database.topic;
CREATE TEMPORARY TABLE figures LIKE default_catalog.default_database.live;
