//! The SQL front end, from a script's bytes to statements or to the message of an error.

use std::collections::BTreeMap;

use flott_syntax::Sources;

use crate::Target;

pub const SQL: Target = Target { name: "sql", read, seeds: || SCRIPTS.map(Vec::from).into() };

const SCRIPTS: [&str; 8] = [
    "SET 'a' = 'b'; -- é\nUSE CATALOG c; SHOW TABLES LIKE 'x%'; DESCRIBE `t`; /* c */ RESET;",
    "CREATE TABLE t (a ROW<b ARRAY<INT>, c MAP<STRING, DECIMAL(5, 2)>>, t TIMESTAMP(3) METADATA FROM 'x' VIRTUAL, p AS PROCTIME(), \
     WATERMARK FOR t AS t - INTERVAL '5' SECOND, PRIMARY KEY (a) NOT ENFORCED) PARTITIONED BY (a) WITH ('password' = 'x') LIKE u",
    "EXECUTE STATEMENT SET BEGIN INSERT INTO t PARTITION (a = 1) SELECT /*+ STATE_TTL('u' = '1d') */ * FROM u; END;",
    "SELECT SUM(a) OVER (ORDER BY t ROWS 2 PRECEDING) FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(t), INTERVAL '1' DAY))",
    "SELECT * FROM t MATCH_RECOGNIZE (ORDER BY t MEASURES A.a AS a PATTERN (A+? B{1,2}) WITHIN INTERVAL '1' HOUR DEFINE A AS a > 1)",
    "SELECT CAST(x'0a' AS STRING), U&'\\00e9', MAP['a', 1]['a'] FROM t JOIN u FOR SYSTEM_TIME AS OF t.p ON a = b",
    "SELECT JSON_OBJECT(KEY 'a' VALUE JSON_VALUE(a, '$.b' RETURNING INT DEFAULT 1 ON ERROR)) FROM t, LATERAL TABLE(f(a => 1))",
    "CREATE TEMPORARY FUNCTION f AS 'a.B' LANGUAGE JAVA USING JAR 'x'; ALTER TABLE t RENAME TO u; EXPLAIN SELECT 1",
];

fn read(bytes: &[u8]) -> bool {
    let Ok(text) = flott_syntax::decode(bytes) else { return false };
    assert_eq!(flott_syntax::mask_secrets(&text).chars().count(), text.chars().count());
    let text = flott_syntax::substitute(&text, &BTreeMap::new()).unwrap_or(text);
    let mut sources = Sources::default();
    let parsed = sources.commands("script", &text).map_err(|error| sources.annotate(error).to_string());
    drop((
        flott_syntax::is_complete(&text),
        flott_syntax::canonical(&text),
        sources.salvage("script", &text),
    ));
    parsed.is_ok()
}
