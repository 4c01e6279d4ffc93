-- The job behind the checkpoint beside it. Never change either.
CREATE TABLE t (
  id BIGINT, ts AS CAST(TO_TIMESTAMP_LTZ(id * 1000, 3) AS TIMESTAMP(3)), WATERMARK FOR ts AS ts - INTERVAL '9' SECOND
) WITH ('connector' = 'datagen', 'rows-per-second' = '${RATE}', 'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '600');
CREATE TABLE output (part INT, first_id BIGINT, last_id BIGINT) WITH ('connector' = 'print');

-- The sort holds all output back, so a restored job prints the whole result.
INSERT INTO output SELECT * FROM (
SELECT 1, began, ended FROM t MATCH_RECOGNIZE (ORDER BY ts MEASURES A.id AS began, C.id AS ended
  PATTERN (A B+ C?) DEFINE A AS MOD(A.id, 90) = 1, B AS MOD(B.id, 100) > 0)
UNION ALL SELECT 2, began, ended FROM t MATCH_RECOGNIZE (ORDER BY ts MEASURES A.id AS began, C.id AS ended
  PATTERN (A B{1,400} C) DEFINE A AS MOD(A.id, 70) = 1, B AS MOD(B.id, 295) > 0)
UNION ALL SELECT 3, began, ended FROM t MATCH_RECOGNIZE (ORDER BY ts MEASURES A.id AS began, C.id AS ended
  PATTERN (A B*? C) DEFINE A AS MOD(A.id, 50) = 1, C AS C.id = A.id + 20 AND A.id > 1)
) ORDER BY 1, 2, 3;
