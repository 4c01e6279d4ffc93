-- The job behind the checkpoint beside it. Never change either.
CREATE TABLE t (
  id BIGINT, k AS CAST(MOD(id, 3) AS STRING), n AS CAST(MOD(id * id * 7, 23) AS INT),
  ts AS CAST(TO_TIMESTAMP_LTZ(id * 1000, 3) AS TIMESTAMP(3)), WATERMARK FOR ts AS ts - INTERVAL '9' SECOND
) WITH ('connector' = 'datagen', 'rows-per-second' = '${RATE}', 'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '60');
CREATE TABLE output (part INT, k STRING, results STRING) WITH ('connector' = 'print');
SET 'python.files' = 'total.py';
CREATE FUNCTION total AS 'total.total' LANGUAGE PYTHON;

-- The sort holds all output back, so a restored job prints the whole result.
INSERT INTO output SELECT * FROM (
SELECT 1, k, CAST(ROW(began, mean) AS STRING) FROM t MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts MEASURES A.id AS began, AVG(B.n) AS mean
  PATTERN (A B+ C) WITHIN INTERVAL '20' SECOND DEFINE B AS SUM(B.n) < 40 + A.n)
UNION ALL SELECT 2, k, CAST(ROW(FIRST_VALUE(n), LAST_VALUE(n), MD5(LISTAGG(REPEAT(CAST(n AS STRING), 200))), ARRAY_AGG(n), COLLECT(n), VAR_POP(n),
  ROUND(STDDEV(n * 1e0), 6), PERCENTILE(n, 0.3), APPROX_COUNT_DISTINCT(n), JSON_ARRAYAGG(n), JSON_OBJECTAGG(KEY CAST(id AS STRING) VALUE n),
  BITMAP_BUILD_CARDINALITY_AGG(n), total(n)) AS STRING) FROM t GROUP BY k
UNION ALL SELECT 3, '', CAST(ROW(ARRAY_SORT(ARRAY_AGG(s)), CARDINALITY(COLLECT(s)), VAR_SAMP(s), PERCENTILE(s, 0.5), APPROX_COUNT_DISTINCT(s),
  BITMAP_BUILD_CARDINALITY_AGG(s), FIRST_VALUE(s) > 0) AS STRING) FROM (SELECT CAST(SUM(id) AS INT) AS s FROM t GROUP BY n)
UNION ALL SELECT 4, k, CAST(ROW(PERCENTILE(n, 0.5), VAR_POP(n)) AS STRING) FROM t GROUP BY k, SESSION(ts, INTERVAL '5' SECOND)
UNION ALL SELECT 5, k, CAST(ROW(window_end, COUNT(DISTINCT n)) AS STRING) FROM HOP(TABLE t, DESCRIPTOR(ts), INTERVAL '10' SECOND, INTERVAL '30' SECOND)
  GROUP BY k, window_start, window_end
) ${EDIT} ORDER BY 1, 2, 3;
