-- The job behind the checkpoint beside it. Never change either.
CREATE TABLE t (
  id BIGINT, k AS CAST(MOD(id, 3) AS STRING), n AS CAST(MOD(id * id * 7, 23) AS INT),
  ts AS CAST(TO_TIMESTAMP_LTZ(id * 1000, 3) AS TIMESTAMP(3)), WATERMARK FOR ts AS ts - INTERVAL '9' SECOND
) WITH ('connector' = 'datagen', 'rows-per-second' = '${RATE}', 'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '60');
CREATE TABLE output (part INT, k STRING, results STRING) WITH ('connector' = 'print');
ADD JAR '${JAR}';
CREATE FUNCTION summary AS 'shop.Shop$Summary';
CREATE FUNCTION arity AS 'shop.Shop$Arity';

-- The sort holds all output back, so a restored job prints the whole result.
INSERT INTO output SELECT * FROM (
SELECT 1, k, CAST(ROW(window_end, COUNT(DISTINCT n), SUM(n)) AS STRING) FROM HOP(TABLE t, DESCRIPTOR(ts), INTERVAL '10' SECOND, INTERVAL '30' SECOND)
  GROUP BY k, window_start, window_end
UNION ALL SELECT 2, k, CAST(ROW(window_end, COUNT(DISTINCT n), VAR_POP(n)) AS STRING)
  FROM CUMULATE(TABLE t, DESCRIPTOR(ts), INTERVAL '10' SECOND, INTERVAL '50' SECOND) GROUP BY window_start, window_end, ROLLUP (k)
UNION ALL SELECT 3, k, CAST(ROW(summary(k, n, ts), arity(k, k)) AS STRING) FROM t GROUP BY k
) ORDER BY 1, 2, 3;
