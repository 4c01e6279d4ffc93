-- The job behind the checkpoint beside it. Never change either.
SET 'table.exec.state.ttl' = '100000 d';
CREATE TABLE t (
  id BIGINT, k AS MOD(id, 2), n AS MOD(id * id * 7, 211),
  ts AS CAST(TO_TIMESTAMP_LTZ(MOD(id * id, 401) * 1000, 3) AS TIMESTAMP(3)), WATERMARK FOR ts AS ts - INTERVAL '9' MINUTE
) WITH ('connector' = 'datagen', 'rows-per-second' = '${RATE}', 'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '160');
CREATE TABLE output (part INT, id BIGINT) WITH ('connector' = 'print');

-- The sort holds all output back, so a restored job prints the whole result.
INSERT INTO output SELECT * FROM (
SELECT 1, a.id FROM t a LEFT JOIN t b ON a.k = b.k AND b.ts > a.ts AND b.ts < a.ts + INTERVAL '5' SECOND WHERE b.k IS NULL
UNION ALL SELECT 2, a.id FROM t a LEFT JOIN t b ON a.id = b.n WHERE b.n IS NULL
UNION ALL SELECT 3, a.id FROM t a LEFT JOIN t b ON a.k = b.k AND b.n > a.n AND b.id > a.id WHERE b.k IS NULL
UNION ALL SELECT 4, id FROM t a WHERE EXISTS (SELECT * FROM t b WHERE MOD(b.id, 30) = MOD(a.id, 30) AND b.n > a.n)
UNION ALL SELECT 5, id FROM t a WHERE NOT EXISTS (SELECT * FROM t b WHERE b.n = a.n AND b.k <> a.k)
) ORDER BY 1, 2;
