-- The job behind the checkpoints beside it. Never change them.
CREATE TABLE t (id BIGINT, ts AS CAST(TO_TIMESTAMP_LTZ(id * 3600000, 3) AS TIMESTAMP(3)))
WITH ('connector' = 'datagen', 'rows-per-second' = '${RATE}', 'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '300');
CREATE VIEW c AS SELECT MOD(id, 40) AS id, MOD(MIN(id), 3) AS k, MOD(SUM(id * id), 97) AS n, MAX(ts) AS ts FROM t GROUP BY MOD(id, 40);
CREATE TABLE output (part INT, id BIGINT, n BIGINT) WITH ('connector' = 'print');

-- The sort holds all output back, so a restored job prints the whole result.
INSERT INTO output SELECT * FROM (
SELECT 1, id, n FROM c a WHERE NOT EXISTS (SELECT * FROM c b WHERE b.k = a.k AND b.n BETWEEN a.n + 1 AND a.n + 9)
UNION ALL SELECT 2, a.id, a.n FROM c a LEFT JOIN c b ON a.k = b.k AND (b.n > a.n OR b.n = a.n AND b.id > a.id) WHERE b.ts IS NULL
UNION ALL SELECT 3, a.id, b.id FROM c a JOIN c b ON a.k = b.k WHERE b.n = (SELECT MAX(n) FROM c WHERE k = a.k AND n < a.n)
UNION ALL SELECT 4, a.id, SUM(b.n) FROM c a JOIN c b ON a.k = b.k AND FLOOR(a.ts TO DAY) = FLOOR(b.ts TO DAY) GROUP BY a.id
) ${EDIT} ORDER BY 1, 2, 3;
