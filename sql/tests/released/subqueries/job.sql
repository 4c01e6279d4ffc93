-- The job behind the checkpoints beside it. Never change any of them.
SET 'table.exec.state.ttl' = '100000 d';
CREATE TABLE t (id BIGINT, k AS MOD(id, 3), n AS MOD(id * id * 7, 211))
WITH ('connector' = 'datagen', 'rows-per-second' = '${RATE}', 'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '160');
CREATE TABLE output (part INT, id BIGINT) WITH ('connector' = 'print');

-- The sort holds all output back, so a restored job prints the whole result.
INSERT INTO output SELECT * FROM (
SELECT 1, id FROM t WHERE id IN (SELECT n FROM t)
UNION ALL SELECT 2, id FROM t WHERE id NOT IN (SELECT MOD(SUM(n), 150) FROM t GROUP BY MOD(id, 50))
UNION ALL SELECT 3, id FROM t a WHERE EXISTS (SELECT * FROM t b WHERE b.k = a.k AND b.n > a.n AND b.n < a.n + 4)
UNION ALL SELECT 4, id FROM t a WHERE NOT EXISTS (SELECT * FROM t b WHERE b.k = a.k AND b.n > a.n AND b.id < a.id + 9)
UNION ALL SELECT 5, a.id FROM t a JOIN (SELECT DISTINCT n FROM t WHERE k = 1) d ON a.id = d.n
UNION ALL SELECT 6, id FROM t a WHERE EXISTS (SELECT * FROM t b WHERE b.k = a.k AND b.n > a.n + 100)
) ORDER BY 1, 2;
