-- The job behind the checkpoint beside it. Never change either.
CREATE TABLE t (id BIGINT, n AS MOD(id * id * 31, 101), s AS 'é' || CAST(NULLIF(MOD(id, 5), 0) AS STRING))
WITH ('connector' = 'datagen', 'rows-per-second' = '${RATE}', 'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '100');
CREATE TABLE output (a BIGINT, b STRING, c BIGINT) WITH ('connector' = 'print');

-- The sort holds all output back, so a restored job prints the whole result.
INSERT INTO output SELECT a.id, b.s, c.id FROM t a JOIN t b ON a.n = b.id JOIN t c ON c.n = b.id AND a.id < c.id ORDER BY 1, 3;
