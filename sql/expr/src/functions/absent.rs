//! The names that are no scalar functions here, each with its reason or replacement.

use flott_schema::{Error, ErrorCode};

/// What Flink has: names, separated by spaces, and why a call cannot run.
const FLINKS: &[(&str, &str)] = &[
    ("ML_PREDICT ML_EVALUATE VECTOR_SEARCH", "there are no models; call yours from a user's function"),
    ("FROM_CHANGELOG TO_CHANGELOG", "it gives a table; call it in FROM"),
    ("PRINT", "write to a table with the connector 'print'"),
    ("CURRENT_DATABASE", "this place has no catalog; write the name as a string"),
    ("CURRENT_WATERMARK", "this place has no watermark; call it in SELECT or WHERE"),
    ("SOURCE_WATERMARK", "write the watermark as an expression, such as ts - INTERVAL '5' SECOND"),
    ("MULTISET", "use COLLECT, or a MAP of values to their counts"),
    ("DEFAULT", "write the value"),
    (
        "APPROX_COUNT_DISTINCT ARRAY_AGG AVG COLLECT COUNT FIRST_VALUE LAST_VALUE LISTAGG MAX MIN PERCENTILE SINGLE_VALUE \
         STDDEV STDDEV_POP STDDEV_SAMP SUM VARIANCE VAR_POP VAR_SAMP JSON_ARRAYAGG JSON_OBJECTAGG GROUPING GROUPING_ID GROUP_ID \
         BITMAP_AND_AGG BITMAP_AND_CARDINALITY_AGG BITMAP_BUILD_AGG BITMAP_BUILD_CARDINALITY_AGG BITMAP_OR_AGG \
         BITMAP_OR_CARDINALITY_AGG BITMAP_XOR_AGG BITMAP_XOR_CARDINALITY_AGG",
        "it is an aggregate, which cannot be computed in this place",
    ),
    (
        "CUME_DIST DENSE_RANK LAG LEAD NTILE PERCENT_RANK RANK ROW_NUMBER",
        "it needs an OVER clause in a SELECT list",
    ),
    (
        "CLASSIFIER FINAL FIRST LAST MATCH_PROCTIME MATCH_ROWTIME NEXT PREV RUNNING",
        "it has a meaning only in MATCH_RECOGNIZE",
    ),
    (
        "CUMULATE DESCRIPTOR HOP SESSION TUMBLE HOP_END HOP_PROCTIME HOP_ROWTIME HOP_START SESSION_END SESSION_PROCTIME \
         SESSION_ROWTIME SESSION_START TUMBLE_END TUMBLE_PROCTIME TUMBLE_ROWTIME TUMBLE_START",
        "it belongs to a window; use a window's table function and its columns",
    ),
    ("UNNEST", "it gives a table, so it belongs in FROM"),
    (
        "AGG_DECIMAL_MINUS AGG_DECIMAL_PLUS HIVE_AGG_DECIMAL_PLUS ASSIGNMENT AUXILIARY_GROUP DOT ITEM PROCTIME_MATERIALIZE \
         REINTERPRET SEARCH STREAMRECORD_TIMESTAMP IS_JSON JSON_ARRAYAGG_ABSENT_ON_NULL JSON_ARRAYAGG_NULL_ON_NULL \
         JSON_OBJECTAGG_ABSENT_ON_NULL JSON_OBJECTAGG_NULL_ON_NULL",
        "only Flink's planner calls it; use the operator or function that it stands for",
    ),
    (
        "AS ASC AT CHARLENGTH CONVERTTZ CURRENTDATABASE CURRENTDATE CURRENTROWTIMESTAMP CURRENTTIME CURRENTTIMESTAMP DATEFORMAT \
         DESC DISTINCT DIVIDE END EQUALS EXCEPT EXISTS FLATTEN FROMBASE64 FROMUNIXTIME GET GREATERTHAN GREATERTHANOREQUAL \
         IFTHENELSE INTERSECT ISFALSE ISNOTFALSE ISNOTNULL ISNOTTRUE ISNULL ISTRUE LESSTHAN LESSTHANOREQUAL LOWERCASE MINUS \
         MINUSPREFIX NOTBETWEEN NOTEQUALS OVER OVERLAPS PARSEURL PLUS RANDINTEGER RANGETO REGEXPEXTRACT REGEXPREPLACE \
         REINTERPRETCAST ROWTIME SIMILAR SPLITINDEX START STDDEVPOP STDDEVSAMP STRTOMAP STREAMRECORDTIMESTAMP SUM0 \
         TEMPORALOVERLAPS TIMES TOBASE64 TODATE TOTIMESTAMP UNION UNIXTIMESTAMP UPPERCASE VARPOP VARSAMP WITHCOLUMNS WITHOUTCOLUMNS",
        "it is a name in Flink's Table API; SQL has an operator for it, or a name with underscores",
    ),
];

/// What other engines have and Flink lacks, and what to use.
const FOREIGN: &[(&str, &str)] = &[
    ("DATE_TRUNC TRUNC", "FLOOR(time TO unit), or TRUNCATE for a number"),
    ("DATEDIFF DATE_DIFF MONTHS_BETWEEN", "TIMESTAMPDIFF(unit, from, to)"),
    ("DATE_ADD DATE_SUB DATEADD ADD_MONTHS", "TIMESTAMPADD(unit, count, time), or time + INTERVAL '1' DAY"),
    ("DATE_PART DATEPART DAY WEEKOFYEAR", "EXTRACT(field FROM time)"),
    ("DATE", "CAST(value AS DATE)"),
    ("TO_CHAR STRFTIME", "DATE_FORMAT(time, pattern)"),
    ("STR_TO_DATE DATE_PARSE STRPTIME", "TO_TIMESTAMP(text, pattern)"),
    ("FROM_UTC_TIMESTAMP TO_UTC_TIMESTAMP", "CONVERT_TZ(text, from, to)"),
    ("GETDATE SYSDATE", "CURRENT_TIMESTAMP"),
    ("CURDATE", "CURRENT_DATE"),
    ("NVL", "COALESCE(value, default)"),
    ("NVL2 IIF IFF", "IF(condition, then, else)"),
    ("REGEXP_LIKE RLIKE REGEXP_MATCHES", "REGEXP(text, pattern)"),
    (
        "GET_JSON_OBJECT JSON_EXTRACT JSON_EXTRACT_SCALAR JSON_TUPLE",
        "JSON_VALUE(text, path) or JSON_QUERY(text, path)",
    ),
    ("JSON_TABLE", "UNNEST(JSON_QUERY(text, path RETURNING ARRAY<STRING>))"),
    ("TO_JSON", "JSON_STRING(value)"),
    ("FROM_JSON", "PARSE_JSON(text)"),
    ("LENGTH LEN", "CHAR_LENGTH(text)"),
    ("UCASE", "UPPER(text)"),
    ("LCASE", "LOWER(text)"),
    ("SPLIT_PART SUBSTRING_INDEX", "SPLIT_INDEX(text, separator, index), which counts from 0"),
    ("STRPOS CHARINDEX", "POSITION(part IN text)"),
    ("FORMAT FORMAT_STRING", "PRINTF(format, values)"),
    ("POW", "POWER(base, exponent)"),
    ("RANDOM", "RAND()"),
    ("SIZE ARRAY_LENGTH ARRAY_SIZE", "CARDINALITY(array)"),
    ("ELEMENT_AT", "array[index] or map[key]"),
    ("EXPLODE POSEXPLODE", "CROSS JOIN UNNEST(array)"),
    ("NAMED_STRUCT STRUCT", "CAST(ROW(..) AS ROW<..>)"),
    ("COLLECT_LIST COLLECT_SET", "ARRAY_AGG([DISTINCT] value)"),
    ("GROUP_CONCAT STRING_AGG", "LISTAGG(value, separator)"),
    ("COUNT_IF COUNTIF", "COUNT(*) FILTER (WHERE condition)"),
    ("MEDIAN PERCENTILE_APPROX", "PERCENTILE(value, fraction)"),
    ("GENERATE_SERIES", "a table with the connector 'datagen' and a sequence"),
];

/// The error for a name that is no slip of the pen.
pub(super) fn explain(name: &str) -> Option<Error> {
    let upper = name.to_uppercase();
    let find = |table: &[(&str, &'static str)]| {
        table.iter().find(|(names, _)| names.split(' ').any(|one| one == upper)).map(|(_, text)| *text)
    };
    let flinks = find(FLINKS).map(|reason| {
        ErrorCode::Unsupported
            .error(format!("{upper} is not supported here"))
            .about(&upper)
            .with_remedy_after_colon(reason)
    });
    flinks.or_else(|| {
        find(FOREIGN).map(|other| {
            ErrorCode::UnknownFunction
                .error(format!("unknown function '{name}': Flink has none either"))
                .about(name)
                .with_remedy(format!("use {other}"))
        })
    })
}
