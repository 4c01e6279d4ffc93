-- The job behind the checkpoint beside it. Never change either.
CREATE TABLE t (
  id BIGINT, k AS MOD(id, 2), n AS 1000 - id + MOD(id * id * 7, 11) + 400 * CAST(MOD(id, 151) = 0 AS INT),
  ts AS CAST(TO_TIMESTAMP_LTZ(id * 1000, 3) AS TIMESTAMP(3)), WATERMARK FOR ts AS ts - INTERVAL '9' SECOND
) WITH ('connector' = 'datagen', 'rows-per-second' = '${RATE}', 'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '600');
CREATE TABLE output (part INT, first_id BIGINT, last_id BIGINT) WITH ('connector' = 'print');

-- The sort holds all output back, so a restored job prints the whole result.
INSERT INTO output SELECT * FROM (
SELECT 1, began, ended FROM t MATCH_RECOGNIZE (ORDER BY ts MEASURES A.id AS began, C.id AS ended
  PATTERN (A B*? C) WITHIN INTERVAL '1' HOUR DEFINE C AS C.n > A.n + 9 AND A.id > 1 AND C.id > 160) WHERE MOD(began, 7) = 0
UNION ALL SELECT 2, a.id, b.id FROM t a LEFT JOIN (SELECT *, NULLIF(id, 590) AS v FROM t) b
  ON a.k = b.k AND b.ts >= a.ts AND b.ts < a.ts + INTERVAL '9' MINUTE AND b.n < a.n - 480 WHERE b.v IS NULL AND MOD(a.id, 6) = 0
) ORDER BY 1, 2, 3;
