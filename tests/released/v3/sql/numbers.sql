-- The job in the coordinator's data. It fails at the number FATAL.
CREATE TABLE numbers (n BIGINT) WITH (
  'connector' = 'datagen', 'rows-per-second' = '${RATE}', 'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '3000'
);
CREATE TABLE sums (third BIGINT, total BIGINT) WITH ('connector' = 'filesystem', 'path' = 'numbers', 'format' = 'csv', 'csv.field-delimiter' = ' ');

SET 'python.files' = 'lib';
CREATE FUNCTION third_of AS 'thirds.third_of' LANGUAGE PYTHON;

SET 'execution.runtime-mode' = 'batch';
INSERT INTO sums SELECT third_of(n), SUM(n) FROM numbers WHERE 1 / (n - ${FATAL}) < 2 GROUP BY third_of(n);
