-- The job behind the checkpoint beside it. Never change either.
CREATE TABLE t (
  id BIGINT, k AS CAST(MOD(id, 2) AS STRING), n AS CAST(MOD(id * id * 7, 23) AS INT),
  ts AS CAST(TO_TIMESTAMP_LTZ(MOD(id * id, 401) * 1000, 3) AS TIMESTAMP(3)), WATERMARK FOR ts AS ts - INTERVAL '9' MINUTE
) WITH ('connector' = 'datagen', 'rows-per-second' = '${RATE}', 'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '160');
CREATE TABLE output (part INT, k STRING, results STRING) WITH ('connector' = 'print');

-- The sort holds all output back, so a restored job prints the whole result.
INSERT INTO output SELECT * FROM (
SELECT 1, k, CAST(ROW(window_end, SUM(n)) AS STRING) FROM SESSION(TABLE t PARTITION BY k, DESCRIPTOR(ts), INTERVAL '4' SECOND)
  GROUP BY k, window_start, window_end
UNION ALL SELECT 2, k, CAST(ROW(window_end, PERCENTILE(n, 0.5)) AS STRING) FROM SESSION(TABLE t PARTITION BY k, DESCRIPTOR(ts), INTERVAL '4' SECOND)
  GROUP BY k, window_start, window_end
UNION ALL SELECT 3, k, CAST(ROW(window_end, SUM(DISTINCT n)) AS STRING) FROM HOP(TABLE t, DESCRIPTOR(ts), INTERVAL '30' SECOND, INTERVAL '90' SECOND)
  GROUP BY k, window_start, window_end
UNION ALL SELECT 4, a.k, CAST(ROW(a.id, b.id) AS STRING)
  FROM t a, LATERAL (SELECT id FROM t WHERE k = a.k AND ts < a.ts ORDER BY ts DESC LIMIT 3) b WHERE a.n < 6
) ORDER BY 1, 2, 3;
