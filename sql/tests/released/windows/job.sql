-- The job behind the checkpoints beside it. Never change either.
CREATE TABLE t (
  id BIGINT, k AS MOD(id, 7), n AS MOD(id * id, 23),
  ts AS CAST(TO_TIMESTAMP_LTZ(id * 1000, 3) AS TIMESTAMP(3)), WATERMARK FOR ts AS ts - INTERVAL '90' SECOND
) WITH ('connector' = 'datagen', 'rows-per-second' = '${RATE}', 'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '400');
CREATE VIEW w AS SELECT * FROM TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '50' SECOND);
CREATE TABLE output (part INT, k BIGINT, ended TIMESTAMP(3), n BIGINT, PRIMARY KEY (part, k) NOT ENFORCED) WITH ('connector' = 'print');

-- The sort holds all output back, so a restored job prints the whole result.
INSERT INTO output SELECT * FROM (
SELECT 1 ${EDIT}, k, window_end, COUNT(DISTINCT n) FROM w GROUP BY k, window_start, window_end
UNION ALL SELECT 2, k, window_end, id FROM (
  SELECT *, ROW_NUMBER() OVER (PARTITION BY k, window_start, window_end ORDER BY n, id) AS r FROM w) WHERE r = 1
UNION ALL SELECT 3, a.k, a.window_end, a.id + b.id FROM w a JOIN w b
  ON a.window_start = b.window_start AND a.window_end = b.window_end AND a.k = b.k AND a.n = b.n + 3
) ORDER BY 1, 2, 3, 4;
