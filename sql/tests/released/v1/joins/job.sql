-- The job behind the checkpoint beside it: a chain of joins, and a prefilter. Never change either.
CREATE TABLE t (
  id BIGINT, n AS MOD(id * id * 31, 101),
  ts AS CAST(TO_TIMESTAMP_LTZ(id * 1000, 3) AS TIMESTAMP(3)), WATERMARK FOR ts AS ts - INTERVAL '5' SECOND
) WITH ('connector' = 'datagen', 'rows-per-second' = '${RATE}', 'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '100');
CREATE VIEW best AS SELECT id, n FROM t JOIN (
  SELECT MAX(n) AS high, window_start AS s, window_end AS e
  FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '7' SECOND)) GROUP BY window_start, window_end
) ON n = high AND ts >= s AND ts < e;
CREATE TABLE output (a BIGINT, b BIGINT) WITH ('connector' = 'print');

-- The sort holds all output back, so a restored job prints the whole result.
INSERT INTO output SELECT a.id, c.id FROM t a JOIN best b ON a.n = b.n JOIN t c ON c.n = b.n ORDER BY 1, 2;
