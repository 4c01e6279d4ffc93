SET 'pipeline.global-job-parameters' = 'greeting:hi';
CREATE TEMPORARY SYSTEM FUNCTION which AS 'shop.Shop$Which' LANGUAGE JAVA USING JAR '${JAR}';
ADD JAR '${JAR}';
CREATE TEMPORARY FUNCTION my_primitive AS 'shop.Shop$Primitive';
CREATE TEMPORARY FUNCTION my_tax AS 'shop.Shop$Tax';
CREATE TEMPORARY FUNCTION my_later AS 'shop.Shop$Later';
CREATE TEMPORARY FUNCTION my_older AS 'shop.Shop$Older';
CREATE TEMPORARY FUNCTION my_any AS 'shop.Shop$Any';
CREATE TEMPORARY FUNCTION my_nested AS 'shop.Shop$Nested';
CREATE TEMPORARY FUNCTION my_greeting AS 'shop.Shop$Greeting';
CREATE TEMPORARY FUNCTION my_hinted AS 'shop.Shop$Hinted';
CREATE TEMPORARY FUNCTION my_inferred AS 'shop.Shop$Inferred';
CREATE TEMPORARY FUNCTION my_typed AS 'shop.Shop$Typed';
CREATE TEMPORARY FUNCTION my_split AS 'shop.Shop$Split';
CREATE TEMPORARY FUNCTION my_upto AS 'shop.Shop$Upto';
CREATE TEMPORARY FUNCTION my_pairs AS 'shop.Shop$Pairs';
CREATE TEMPORARY FUNCTION my_beans AS 'shop.Shop$Beans';
CREATE TEMPORARY FUNCTION my_builts AS 'shop.Shop$Builts';
CREATE TEMPORARY SYSTEM FUNCTION `reverse` AS 'shop.Shop$Hinted';
CREATE TEMPORARY VIEW t AS SELECT * FROM (VALUES
  (1, CAST('a bb' AS STRING), CAST(10.005 AS DECIMAL(25, 3)), TIMESTAMP '2024-01-31 23:59:59.999'),
  (3, 'größer als zwölf 字', CAST('-99999999999999999999.5' AS DECIMAL(25, 3)), TIMESTAMP '1969-12-31 00:00:00.000'),
  (0, '', -0.5, TIMESTAMP '2000-02-29 12:00:00.000'),
  (CAST(NULL AS INT), CAST(NULL AS STRING), CAST(NULL AS DECIMAL(25, 3)), CAST(NULL AS TIMESTAMP(3)))) AS v (n, s, d, ts);
SELECT which(n) a, which(CAST(n AS BIGINT)) b, which(s) c, which(n > 0) e, which(CAST(s AS BYTES)) f, which(s, n, 2) g, which(CAST(n AS FLOAT)) h FROM t;
SELECT which(CAST(n AS SMALLINT)) a, which(d) b FROM t;
SELECT my_primitive(CAST(1 AS TINYINT), CAST(2 AS SMALLINT), 3, 4) a, my_primitive(CAST(1.5 AS FLOAT), 2, FALSE) b, my_primitive(ARRAY[1, 2]) c;
SELECT my_tax(d) a, my_tax(n) b, my_later(CAST(ts AS DATE)) c, my_later(ts) e, my_later(CAST(ts AS TIMESTAMP(9))) h, my_later(TIME '23:30:05') f, my_later(CAST(ts AS TIMESTAMP_LTZ(3))) g FROM t;
SELECT my_older(CAST(ts AS DATE)) a, my_older(CAST(ts AS TIME)) b, my_older(ts) c FROM t;
SELECT my_any(n, s, d, ts, ARRAY[n], ROW(n, s), MAP['k', n]) a, my_any(CAST(ts AS DATE), 1e0) b FROM t;
SELECT my_nested(ARRAY[s, 'x'])['x'] a, my_nested(ARRAY[s]) b, my_nested(MAP['b', n, 'a', 2]) c, my_nested(ROW(n, s)) e FROM t;
SELECT my_greeting(s, '!') a, my_greeting(mark => '?', who => s) b, my_greeting(who => s) c FROM t;
SELECT my_hinted(n) a, my_hinted(s) b, my_inferred(n, 7) c, my_inferred(s, 'none') e FROM t;
SELECT n, word, `length` FROM t, LATERAL TABLE(my_split(s));
SELECT n, w, l FROM t LEFT JOIN LATERAL TABLE(my_split(s, 'b')) AS x (w, l) ON TRUE;
SELECT n, i FROM t, LATERAL TABLE(my_upto(n)) AS x (i);
SELECT f0, f1, x, y.d FROM t, LATERAL TABLE(my_pairs(s)), LATERAL TABLE(my_typed(n)) AS y;
SELECT x.* FROM t, LATERAL TABLE(my_beans(s, n)) AS x;
SELECT x.* FROM t, LATERAL TABLE(my_builts(s, n)) AS x;
SELECT * FROM TABLE(my_split('only constants'));
SELECT my_hinted(n) k, COUNT(*) c, my_hinted(MAX(s)) m FROM t WHERE my_hinted(n) > 1 GROUP BY my_hinted(n);
SELECT reverse(s) a FROM t;
CREATE TEMPORARY FUNCTION my_weighted AS 'shop.Shop$Weighted';
CREATE TEMPORARY FUNCTION my_summary AS 'shop.Shop$Summary';
CREATE TEMPORARY FUNCTION my_arity AS 'shop.Shop$Arity';
CREATE TEMPORARY TABLE ticks (i INT, k AS MOD(i, 2), ts AS TO_TIMESTAMP_LTZ(i * i, 0), WATERMARK FOR ts AS ts - INTERVAL '1' HOUR)
  WITH ('connector' = 'datagen', 'fields.i.kind' = 'sequence', 'fields.i.start' = '1', 'fields.i.end' = '9');
SELECT my_weighted(n, 2) a, my_summary(s, n, ts) b, my_arity(s, 'x') c, my_weighted(DISTINCT MOD(n, 2), 1) e FROM t;
SELECT my_weighted(total, k + 1) a FROM (SELECT k, SUM(i) total FROM ticks GROUP BY k);
SELECT window_end, my_weighted(i, i) a FROM HOP(TABLE ticks, DESCRIPTOR(ts), INTERVAL '20' SECOND, INTERVAL '40' SECOND) GROUP BY window_start, window_end;
SELECT my_weighted(i, i) a FROM ticks GROUP BY SESSION(ts, INTERVAL '10' SECOND);
SELECT i, my_weighted(i, i) OVER (PARTITION BY k ORDER BY ts ROWS 2 PRECEDING) a FROM ticks;
SELECT * FROM ticks MATCH_RECOGNIZE (ORDER BY ts MEASURES my_weighted(A.i, A.i) AS a PATTERN (A+ B) DEFINE A AS my_weighted(A.i, 1) < 4);
