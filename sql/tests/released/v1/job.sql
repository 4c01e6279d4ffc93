-- The job behind the checkpoint beside it: every stateful SQL operator. Never change either.
CREATE TABLE t (
  id BIGINT, n AS MOD(id * id * 31, 101), k AS MOD(id * id, 7), s AS 'é' || CAST(NULLIF(MOD(id, 5), 0) AS STRING),
  ts AS CAST(TO_TIMESTAMP_LTZ(id * 1000, 3) AS TIMESTAMP(3)), WATERMARK FOR ts AS ts - INTERVAL '5' SECOND
) WITH ('connector' = 'datagen', 'rows-per-second' = '${RATE}', 'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '100');
CREATE VIEW totals AS SELECT k, SUM(n) AS total, MIN(s) AS s FROM t GROUP BY k;
CREATE VIEW windows AS SELECT * FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '30' SECOND));
CREATE TABLE output (part INT, a DECIMAL(20, 2), b DOUBLE, c STRING) WITH ('connector' = 'print');

-- The sort holds all output back, so a restored job prints the whole result.
INSERT INTO output
SELECT 1, AVG(n * 1.25), SUM(n * 5e-1) + COUNT(DISTINCT n) + COUNT(DISTINCT s), MAX(s) FROM t GROUP BY k
UNION ALL SELECT 2, MIN(total), COUNT(DISTINCT s), MAX(s) FROM totals
UNION ALL SELECT 3, MAX(n), COUNT(*), s FROM t GROUP BY s, HOP(ts, INTERVAL '20' SECOND, INTERVAL '40' SECOND)
UNION ALL SELECT 4, k, COUNT(*), MIN(s) FROM t GROUP BY k, SESSION(ts, INTERVAL '6' SECOND)
UNION ALL SELECT 5, a.id, b.id, a.s FROM t a JOIN t b ON a.n = b.id
UNION ALL SELECT 6, a.id, b.total, b.s FROM t a RIGHT JOIN totals b ON a.id = MOD(b.total, 150)
UNION ALL SELECT 7, a.id, b.id, b.s FROM t a LEFT JOIN t b ON a.k = b.k AND b.ts BETWEEN a.ts + INTERVAL '1' SECOND AND a.ts + INTERVAL '4' SECOND
UNION ALL SELECT 8, a.id, b.id, b.s FROM windows a JOIN windows b ON a.n = b.id AND a.window_start = b.window_start AND a.window_end = b.window_end
UNION ALL SELECT 9, id, r, s FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY s DESC, n, id) AS r FROM t) WHERE r <= 3
UNION ALL (SELECT 10, k, total, s FROM totals ORDER BY total, k LIMIT 2)
ORDER BY 1, 2, 3, 4;
