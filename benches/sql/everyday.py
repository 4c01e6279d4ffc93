"""Ordinary queries whose plain evaluation is quadratic, or has a cost for each window. They read the tables of `cliffs.py`."""

BOUNDS = "window_start, window_end"


def windows(function: str, *intervals: str, table: str = "t0") -> str:
    return f"TABLE({function}(TABLE {table}, DESCRIPTOR(ts), {', '.join(f'INTERVAL {one}' for one in intervals)}))"


SHORT = "'3' SECOND"
DAY_BY_MINUTE = windows("HOP", "'1' MINUTE", "'1' DAY")
CLOCK = "DATE_FORMAT(window_end, 'HH:mm')"
SHORT_HOPS = windows("HOP", "'2' SECOND", "'6' SECOND")
EARLIER = "FROM t1 b WHERE b.k = a.k AND b.ts <= a.ts"
LAST = f"SELECT n {EARLIER} ORDER BY ts DESC LIMIT 1"
RECENT = "b.ts >= a.ts - INTERVAL '5' SECOND"
DAY_JOIN = f"""SELECT a.k, b.n FROM {windows("TUMBLE", "'1' DAY")} a JOIN {windows("TUMBLE", "'1' DAY", table="t1")} b
    ON a.k = b.k AND a.window_start = b.window_start AND a.window_end = b.window_end AND b.ts <= a.ts AND {RECENT}"""
PAIRS = "t0 a JOIN t1 b ON a.k = b.k"
DAY = "b.ts >= a.ts - INTERVAL '1' DAY"
VELOCITY = f"SELECT a.ts, {{}} FROM {PAIRS} AND b.ts <= a.ts AND {DAY}{{}} GROUP BY a.ts"
NEAR = "b.n BETWEEN a.n AND a.n + 1"
HIGHER = "MOD(b.n, 5) > MOD(a.n, 5) OR MOD(b.n, 5) = MOD(a.n, 5) AND b.ts > a.ts"
UNMATCHED = "SELECT a.k FROM t0 a LEFT JOIN t1 b ON a.k = b.k {} WHERE b.k IS NULL"
LACKING = "SELECT a.k FROM t0 a LEFT JOIN t1 b ON a.k = b.k {} WHERE b.s IS NULL"
RISE = """SELECT * FROM t0 MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts MEASURES C.n AS n
    PATTERN (A B*? C) WITHIN INTERVAL '30' DAY DEFINE C AS {})"""
BETTER = "SELECT k FROM t0 a WHERE NOT EXISTS (SELECT * FROM t1 WHERE k = a.k AND n > a.n AND ts > a.ts)"
TOTALS = "(SELECT MOD(k, 100) AS k, SUM(n) AS total FROM t0 GROUP BY MOD(k, 100))"
SESSIONS = windows("SESSION", SHORT, table="t0 PARTITION BY k")
VERSIONS = "WITH v AS (SELECT k, n, ts FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) AS r FROM t1) WHERE r = 1)"
LATEST = "ROW_NUMBER() OVER (PARTITION BY a.ts ORDER BY b.ts DESC)"
PARTNER = "SELECT id FROM t0 a WHERE NOT EXISTS (SELECT * FROM t1 b WHERE b.k = a.k AND {})"
PARENTS = "(SELECT k, MAX(s) AS name FROM t2 GROUP BY k)"
RETAINED = """SELECT CAST(a.ts AS DATE) AS first_day, COUNT(DISTINCT a.k) AS came, COUNT(DISTINCT b.k) AS returned
    FROM t0 a LEFT JOIN t0 b ON a.k = b.k AND TIMESTAMPDIFF(DAY, CAST(a.ts AS DATE), CAST(b.ts AS DATE)) = 1 GROUP BY CAST(a.ts AS DATE)"""
VALID = """SELECT a.k, b.n FROM t0 a JOIN (SELECT *, LEAD(ts) OVER (PARTITION BY k ORDER BY ts) AS valid_to FROM t1) b
    ON a.k = b.k AND a.ts >= b.ts AND (a.ts < b.valid_to OR b.valid_to IS NULL)"""
AS_OF = f"SELECT a.k, b.n FROM {PAIRS} WHERE b.ts = (SELECT MAX(ts) FROM t1 c WHERE c.k = b.k AND c.ts <= a.ts)"
OWN_TOTAL = "SELECT a.n, total FROM t0 a JOIN (SELECT k, {} AS total FROM t0 GROUP BY k) b ON a.k = b.k"
OF_DAYS = """SELECT k, (SELECT n FROM t1 b WHERE a.k = b.k AND CAST(b.ts AS DATE) <= a.ts ORDER BY b.ts DESC LIMIT 1) AS n
    FROM t0 a"""
SPANS = list(enumerate(["'1' HOUR", "'1' DAY", "'7' DAY"]))
FEATURES = f"""SELECT a.ts, {", ".join(f"SUM(CASE WHEN b.ts > a.ts - INTERVAL {span} THEN b.n ELSE 0 END) AS s{at}" for at, span in SPANS)}
    FROM {PAIRS} AND b.ts <= a.ts GROUP BY a.ts"""
TIED = f"""SELECT s, n FROM (SELECT a.s, b.n, RANK() OVER (PARTITION BY a.ts ORDER BY b.ts DESC) AS place
    FROM {PAIRS} AND b.ts <= a.ts) WHERE place = 1"""
CLOSEST = f"""SELECT s, n FROM (SELECT a.s, b.n, ROW_NUMBER() OVER (PARTITION BY a.ts ORDER BY ABS(a.n - b.n), b.ts) AS place
    FROM {PAIRS}) WHERE place = 1"""
ADJACENT = f"""SELECT a.s, b.n FROM {PAIRS} AND b.ts <= a.ts
    WHERE NOT EXISTS (SELECT * FROM t1 c WHERE c.k = a.k AND c.ts <= a.ts AND c.ts > b.ts)"""
LAST_SEEN = "SELECT k, (SELECT MAX(ts) FROM (SELECT ts FROM t1 WHERE k = a.k UNION ALL SELECT ts FROM t2 WHERE n = a.n)) AS m FROM t0 a"
LISTED = "SELECT k FROM t0 a WHERE s IN (SELECT s FROM t1 WHERE k = a.k UNION SELECT s FROM t2)"
COMMON = "SELECT k, (SELECT COUNT(*) FROM (SELECT s FROM t1 WHERE k = a.k INTERSECT SELECT s FROM t2)) AS c FROM t0 a"
LINKED = """SELECT k, (SELECT COUNT(*) FROM t0 b WHERE (b.k = a.k OR b.n = a.n) AND b.ts BETWEEN a.ts - INTERVAL '1' DAY AND a.ts) AS c
    FROM t0 a"""
OTHER_BEFORE = "SELECT k, (SELECT n FROM t0 b WHERE b.k = a.k AND b.s <> a.s AND b.ts < a.ts ORDER BY ts DESC LIMIT 1) AS n FROM t0 a"
OTHER_LARGEST = "SELECT k, (SELECT ts FROM t1 b WHERE b.k = a.k AND b.s <> a.s ORDER BY n DESC, ts LIMIT 1) AS ts FROM t0 a"
LARGER_BEFORE = "SELECT k, (SELECT ts FROM t0 b WHERE b.k = a.k AND b.ts < a.ts AND b.n > a.n ORDER BY ts DESC LIMIT 1) AS ts FROM t0 a"
LAST_OTHERS = """SELECT k, l.n FROM t0 a,
    LATERAL (SELECT n FROM t0 b WHERE b.k = a.k AND b.s <> a.s AND b.ts < a.ts ORDER BY ts DESC LIMIT 3) l"""
EXTREMES = "SELECT a.ts, MIN(b.n) AS low, MAX(b.n) AS high FROM t0 a JOIN t0 b ON a.k = b.k AND {} GROUP BY a.ts"
SEEN_BEFORE = "SELECT k FROM t0 a WHERE EXISTS (SELECT * FROM t0 b WHERE (b.k = a.k OR b.s = a.s) AND b.ts < a.ts)"
OPEN = """SELECT a.ts, COUNT(*) AS c FROM t0 a JOIN (SELECT ts, CASE WHEN k <> 2 THEN ts + INTERVAL '1' HOUR END AS closed FROM t1) b
    ON b.ts <= a.ts AND (b.closed > a.ts OR b.closed IS NULL) GROUP BY a.ts"""
WATCHED = "SELECT a.n, b.k FROM t0 a LEFT JOIN t1 b ON 'paid for ' || a.s || ', thanks' LIKE '%' || b.s || ',%'"


def balance(rows: str) -> str:
    return f"SELECT k, (SELECT SUM(n) FROM t0 b WHERE b.k = a.k AND ({rows})) AS total FROM t0 a"


# Each has a title, one of `cliffs.WAYS`, and its query.
QUERIES = [
    ("tumbling windows of three rows", "even", f"SELECT k, SUM(n) AS n FROM {windows('TUMBLE', SHORT)} GROUP BY k, {BOUNDS}"),
    ("hopping windows of six rows", "even", f"SELECT k, SUM(n) AS n FROM {SHORT_HOPS} GROUP BY k, {BOUNDS}"),
    ("distinct counts in those", "even", f"SELECT k, COUNT(DISTINCT s) AS n FROM {SHORT_HOPS} GROUP BY k, {BOUNDS}"),
    (
        "a join of windows of three rows",
        "even",
        f"""SELECT a.k, b.n FROM {windows("TUMBLE", SHORT)} a LEFT JOIN {windows("TUMBLE", SHORT, table="t1")} b
            ON a.k = b.k AND a.window_start = b.window_start AND a.window_end = b.window_end""",
    ),
    (
        "a day that slides by the minute, 20 keys",
        "even",
        f"SELECT MOD(k, 20) AS k, SUM(n) AS n FROM {DAY_BY_MINUTE} GROUP BY MOD(k, 20), {BOUNDS}",
    ),
    (
        "such a day with its formatted end as a key",
        "even",
        f"SELECT {CLOCK} AS clock, SUM(n) AS n FROM {DAY_BY_MINUTE} GROUP BY {CLOCK}, {BOUNDS}",
    ),
    ("a percentile of such a day", "even", f"SELECT PERCENTILE(n, 0.99) AS n FROM {DAY_BY_MINUTE} GROUP BY {BOUNDS}"),
    ("a distinct sum of such a day", "even", f"SELECT SUM(DISTINCT n) AS n FROM {DAY_BY_MINUTE} GROUP BY {BOUNDS}"),
    (
        "the three largest rows of such a day",
        "even",
        f"""SELECT k, n FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY {BOUNDS} ORDER BY n DESC) AS r FROM {DAY_BY_MINUTE})
            WHERE r <= 3""",
    ),
    ("`RANK` of all rows", "even", "SELECT k, RANK() OVER (ORDER BY n DESC) AS r FROM t0"),
    (
        "`RANK` up to 3, with a hot key",
        "hot",
        "SELECT k, n FROM (SELECT *, RANK() OVER (PARTITION BY k ORDER BY n DESC) AS r FROM t0) WHERE r <= 3",
    ),
    ("a join on `a = b OR c = d`", "even", "SELECT a.k, b.n FROM t0 a JOIN t1 b ON a.n = b.n OR a.s = b.s"),
    ("the same as a left join, in batch mode", "batch", "SELECT a.k, b.n FROM t0 a LEFT JOIN t1 b ON a.n = b.n OR a.s = b.s"),
    ("the same in `NOT EXISTS`", "even", "SELECT k FROM t0 a WHERE NOT EXISTS (SELECT * FROM t1 b WHERE a.n = b.n OR a.s = b.s)"),
    ("the same as a left join of streams", "even", "SELECT a.k, b.n FROM t0 a LEFT JOIN t1 b ON a.n = b.n OR a.s = b.s"),
    ("the same as a left join of changes", "changes", "SELECT a.k, b.n FROM t0 a LEFT JOIN t1 b ON a.n = b.n OR a.s = b.s"),
    ("a join on a band of numbers, with a hot key", "hot", f"SELECT a.k FROM {PAIRS} AND {NEAR}"),
    ("the same on `a.n + 1 = b.n`, as a left join", "hot", "SELECT a.k, b.s FROM t0 a LEFT JOIN t1 b ON a.k = b.k AND a.n + 1 = b.n"),
    (
        "the same on `ABS(TIMESTAMPDIFF(..)) < 5`",
        "hot",
        "SELECT a.k, b.n FROM t0 a JOIN t1 b ON a.k = b.k AND ABS(TIMESTAMPDIFF(SECOND, a.ts, b.ts)) < 5",
    ),
    ("the same on five seconds, within windows of a day", "hot", DAY_JOIN),
    ("`NOT EXISTS` within five seconds, with a hot key", "hot", f"SELECT k FROM t0 a WHERE NOT EXISTS (SELECT * {EARLIER} AND {RECENT})"),
    ("a subquery that sums all earlier rows, with a hot key", "hot", f"SELECT k, (SELECT SUM(n) {EARLIER}) AS total FROM t0 a"),
    ("the same in batch mode", "batch", f"SELECT k, (SELECT SUM(n) {EARLIER}) AS total FROM t0 a"),
    ("a count of its own last day, with a hot key", "hot", f"SELECT k, (SELECT COUNT(*) {EARLIER} AND {DAY}) AS recent FROM t1 a"),
    ("the same for distinct values", "hot", f"SELECT k, (SELECT COUNT(DISTINCT s) {EARLIER} AND {DAY}) AS recent FROM t1 a"),
    ("outliers among the earlier rows", "hot", f"SELECT k FROM t0 a WHERE n > (SELECT AVG(n) + 3 * STDDEV(n) {EARLIER})"),
    ("a subquery for the last earlier row, with a hot key", "hot", f"SELECT k, ({LAST}) AS n FROM t0 a"),
    ("the same for the last three", "hot", f"SELECT a.k, b.n FROM t0 a, LATERAL (SELECT n {EARLIER} ORDER BY ts DESC LIMIT 3) b"),
    (
        "the largest row of each key by a left join, with a hot key",
        "hot",
        "SELECT a.k, a.s FROM t0 a LEFT JOIN t0 b ON a.k = b.k AND b.n > a.n WHERE b.k IS NULL",
    ),
    ("`EXISTS` of a later row, with a hot key", "hot", "SELECT k FROM t0 a WHERE EXISTS (SELECT * FROM t1 WHERE k = a.k AND ts > a.ts)"),
    ("the same of another value", "hot", "SELECT k FROM t0 a WHERE EXISTS (SELECT * FROM t1 WHERE k = a.k AND s <> a.s)"),
    (
        "with a time to live: `EXISTS` of a later row",
        "expiring",
        "SELECT k FROM t0 a WHERE EXISTS (SELECT * FROM t1 WHERE k = a.k AND ts > a.ts)",
    ),
    (
        "with a time to live: `NOT EXISTS` of a larger value",
        "expiring",
        "SELECT k FROM t0 a WHERE NOT EXISTS (SELECT * FROM t1 WHERE k = a.k AND n > a.n)",
    ),
    (
        "with a time to live: `NOT EXISTS` within five seconds",
        "expiring",
        f"SELECT k FROM t0 a WHERE NOT EXISTS (SELECT * {EARLIER} AND {RECENT})",
    ),
    ("the same of a larger value at a later time", "expiring", BETTER),
    ("the same without a time to live", "hot", BETTER),
    ("`EXISTS` within the last day as a column, with a hot key", "hot", f"SELECT k, EXISTS (SELECT * {EARLIER} AND {DAY}) AS e FROM t0 a"),
    ("rows without a partner by a left join, with a hot key", "hot", UNMATCHED.format("")),
    ("the same within the last day", "hot", UNMATCHED.format(f"AND b.ts <= a.ts AND {DAY}")),
    ("the same for a higher grade, or else a later row", "hot", UNMATCHED.format(f"AND ({HIGHER})")),
    ("rows without a partner by `IS NULL` of another column, with a hot key", "hot", LACKING.format("")),
    ("that `IS NULL` for a larger value", "hot", LACKING.format("AND b.n > a.n")),
    ("that larger value in batch mode", "batch", LACKING.format("AND b.n > a.n")),
    ("that `IS NULL` within the last day", "hot", LACKING.format(f"AND b.ts <= a.ts AND {DAY}")),
    ("a pattern that waits for a doubled value, with a hot key", "hot", RISE.format("C.n > 2 * A.n")),
    ("the same for an equal text", "hot", RISE.format("C.s = A.s")),
    ("the same for a larger value an hour later", "hot", RISE.format("C.n > A.n AND TIMESTAMPDIFF(HOUR, A.ts, C.ts) > 0")),
    ("a join within the last day on a band of numbers", "hot", f"SELECT a.k FROM {PAIRS} AND b.ts <= a.ts AND {DAY} AND {NEAR}"),
    (
        "an as-of join by `ROW_NUMBER()`, with a hot key",
        "hot",
        f"SELECT k, n FROM (SELECT a.k, b.n, {LATEST} AS r FROM {PAIRS} AND b.ts <= a.ts) WHERE r = 1",
    ),
    ("`DISTINCT` over a join, with a hot key", "hot", f"SELECT DISTINCT a.k, a.s FROM {PAIRS}"),
    ("counts and maxima over that join", "hot", f"SELECT a.k, COUNT(*) AS pairs, MAX(b.ts) AS last FROM {PAIRS} GROUP BY a.k"),
    ("the latest partner in that join", "hot", f"SELECT k, n FROM (SELECT a.k, b.n, {LATEST} AS r FROM {PAIRS}) WHERE r = 1"),
    ("each row with the total of its key, 100 keys", "even", f"SELECT a.s, total FROM t0 a JOIN {TOTALS} b ON MOD(a.k, 100) = b.k"),
    (
        "a funnel of two steps, with a hot key",
        "hot",
        "SELECT COUNT(DISTINCT a.k) AS came, COUNT(DISTINCT b.k) AS stayed FROM t0 a LEFT JOIN t1 b ON a.k = b.k AND b.ts > a.ts",
    ),
    (
        "the same with three steps",
        "hot",
        """SELECT COUNT(DISTINCT a.k) AS came, COUNT(DISTINCT b.k) AS stayed, COUNT(DISTINCT c.k) AS bought
            FROM t0 a LEFT JOIN t1 b ON a.k = b.k AND b.ts > a.ts LEFT JOIN t2 c ON b.k = c.k AND c.ts > b.ts""",
    ),
    (
        "a subquery over all rows for each of the ten largest",
        "even",
        "SELECT k, (SELECT SUM(ABS(b.n - a.n)) FROM t1 b) AS distance FROM (SELECT * FROM t0 ORDER BY n DESC LIMIT 10) a",
    ),
    ("an `OR` beside an equality, with a hot key", "hot", f"SELECT a.k, b.n FROM {PAIRS} AND (a.n = b.n OR a.s = b.s)"),
    ("a join on `a = b OR b IS NULL`", "even", "SELECT a.k, b.s FROM t0 a JOIN t1 b ON a.n = b.n OR b.n IS NULL"),
    ("a join on `ARRAY_CONTAINS`", "even", "SELECT a.k, b.k AS m FROM t0 a JOIN t1 b ON ARRAY_CONTAINS(SPLIT(a.s, ','), b.s)"),
    ("a left join on it", "even", "SELECT a.k, b.k AS m FROM t0 a LEFT JOIN t1 b ON ARRAY_CONTAINS(SPLIT(a.s, ','), b.s)"),
    ("a join on a sum, with a hot key", "hot", f"SELECT a.k FROM {PAIRS} AND a.n + b.n = 5000"),
    ("a join with a tolerance of its own, with a hot key", "hot", f"SELECT a.k FROM {PAIRS} AND ABS(a.n - b.n) <= MOD(a.n, 2)"),
    ("a join of overlapping ranges, with a hot key", "hot", f"SELECT a.k FROM {PAIRS} AND GREATEST(a.n, b.n) <= LEAST(a.n + 1, b.n + 1)"),
    ("a join on a prefix", "even", "SELECT a.k, b.k AS m FROM t0 a JOIN t1 b ON a.s || '/page' LIKE b.s || '/%'"),
    ("overlapping files, hot key: hopping windows", "files", f"SELECT k, SUM(n) AS n FROM {SHORT_HOPS} GROUP BY k, {BOUNDS}"),
    ("such files: sessions", "files", f"SELECT k, SUM(n) AS n FROM {SESSIONS} GROUP BY k, {BOUNDS}"),
    ("such files: distinct counts in hopping windows", "files", f"SELECT COUNT(DISTINCT k) AS n FROM {SHORT_HOPS} GROUP BY {BOUNDS}"),
    ("such files: an interval join", "files", f"SELECT a.k, b.n FROM {PAIRS} AND b.ts <= a.ts AND {RECENT}"),
    (
        "such files: the same with a second time",
        "files",
        f"SELECT a.k, b.n FROM {PAIRS} AND FLOOR(a.ts TO DAY) = FLOOR(b.ts TO DAY) AND b.ts <= a.ts AND {RECENT}",
    ),
    ("such files: a running sum", "files", "SELECT k, SUM(n) OVER (PARTITION BY k ORDER BY ts) AS total FROM t0"),
    ("such files: a temporal join", "files", f"{VERSIONS} SELECT b.n FROM t0 a JOIN v FOR SYSTEM_TIME AS OF a.ts b ON a.k = b.k"),
    (
        "such files: a pattern",
        "files",
        "SELECT * FROM t0 MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts MEASURES B.n AS n PATTERN (A B) DEFINE B AS B.n > A.n)",
    ),
    ("such files: a subquery that sums all earlier rows", "files", f"SELECT k, (SELECT SUM(n) {EARLIER}) AS total FROM t0 a"),
    (
        "in batch mode, with a hot key: sums over a join of three tables",
        "batch",
        f"SELECT a.s, COUNT(*) AS pairs, SUM(b.n) AS n FROM {PAIRS} JOIN t2 c ON c.k = a.k GROUP BY a.s",
    ),
    (
        "the same for distinct counts of two tables",
        "batch",
        f"SELECT a.k, COUNT(DISTINCT a.s) AS one, COUNT(DISTINCT b.s) AS other FROM {PAIRS} GROUP BY a.k",
    ),
    ("the same for an average of the other rows", "batch", "SELECT k, (SELECT AVG(n) FROM t0 WHERE k = a.k AND ts <> a.ts) AS n FROM t0 a"),
    ("the same for a sum of products", "batch", f"SELECT a.k, SUM(a.n * b.n) AS n FROM {PAIRS} GROUP BY a.k"),
    ("the same for an average of differences", "batch", f"SELECT a.k, AVG(b.n - a.n) AS n FROM {PAIRS} GROUP BY a.k"),
    (
        "the same for the time to the next row",
        "batch",
        f"SELECT a.ts, MIN(TIMESTAMPDIFF(SECOND, a.ts, b.ts)) AS wait FROM {PAIRS} AND b.ts > a.ts GROUP BY a.ts",
    ),
    ("the same for a running total by a join", "batch", f"SELECT a.ts, SUM(b.n) AS n FROM {PAIRS} AND b.ts <= a.ts GROUP BY a.ts"),
    (
        "the same for a subquery that counts the last day",
        "batch",
        f"SELECT k, (SELECT COUNT(*) {EARLIER} AND b.ts > a.ts - INTERVAL '1' DAY) AS recent FROM t0 a",
    ),
    ("hot changes: a left join and `IS NULL` of the primary key", "changes", LACKING.format("").replace("b.s", "b.id")),
    ("hot changes: the same for a later row", "changes", LACKING.format("AND b.ts > a.ts").replace("b.s", "b.id")),
    ("hot changes: `NOT EXISTS` with a tie-breaker", "changes", PARTNER.format("(b.n > a.n OR b.n = a.n AND b.id > a.id)")),
    ("hot changes: `NOT EXISTS` within the last day", "changes", PARTNER.format(f"b.ts <= a.ts AND {DAY}")),
    ("hot changes: a subquery for the last earlier row", "changes", f"SELECT k, ({LAST}) AS n FROM t0 a"),
    ("hot changes: a sum of its own earlier rows", "changes", f"SELECT k, (SELECT SUM(n) {EARLIER}) AS total FROM t1 a"),
    ("hot changes: the next time by a join", "changes", f"SELECT a.id, MIN(b.ts) AS later FROM {PAIRS} AND b.ts > a.ts GROUP BY a.id"),
    ("hot changes: a maximum for each row", "changes", f"SELECT a.id, MAX(b.ts) AS last FROM {PAIRS} GROUP BY a.id"),
    (
        "hot changes: a funnel within a day",
        "changes",
        f"""SELECT COUNT(DISTINCT a.k) AS came, COUNT(DISTINCT b.k) AS stayed
            FROM t0 a LEFT JOIN t1 b ON a.k = b.k AND b.ts < a.ts AND {DAY}""",
    ),
    (
        "hot changes: distinct counts of two tables of children",
        "changes",
        f"""SELECT p.k, name, COUNT(DISTINCT a.id) AS one, COUNT(DISTINCT b.id) AS other
            FROM {PARENTS} p LEFT JOIN t0 a ON a.k = p.k LEFT JOIN t1 b ON b.k = p.k GROUP BY p.k, name""",
    ),
    (
        "hot changes: a join with the rows that a subquery picks",
        "changes",
        f"SELECT a.id, b.n FROM {PAIRS} WHERE b.id IN (SELECT MAX(id) FROM t1 GROUP BY k)",
    ),
    ("hot stream: an as-of join by `= (SELECT MAX(ts) ..)`", "hot", AS_OF),
    ("hot batch: that as-of join", "batch", AS_OF),
    ("hot stream: retention by the day", "hot", RETAINED),
    ("hot batch: that retention", "batch", RETAINED),
    ("hot changes: versions with `OR valid_to IS NULL`", "changes", VALID),
    ("hot batch: those versions", "batch", VALID),
    ("mixed: a join on a relative difference", "hot", f"SELECT a.s, b.n FROM {PAIRS} AND ABS(a.n - b.n) / (b.n + 1E0) < 0.00001"),
    (
        "mixed: a join of ranges with an end within the other",
        "hot",
        f"SELECT a.s, b.n FROM {PAIRS} AND (a.n BETWEEN b.n AND b.n + 1 OR a.n + 1 BETWEEN b.n AND b.n + 1)",
    ),
    ("mixed: an as-of join of days and times", "hot", OF_DAYS),
    ("mixed: that as-of join in batch mode", "batch", OF_DAYS),
    (
        "mixed: `NOT IN` of two columns, with rows of NULLs",
        "hot",
        "SELECT n FROM t0 WHERE (k, s) NOT IN (SELECT NULLIF(k, 2), CASE WHEN k <> 2 THEN s END FROM t1)",
    ),
    ("ledger: a running balance with a tie-breaker", "hot", balance("b.ts < a.ts OR b.ts = a.ts AND b.n <= a.n")),
    ("ledger: a sum of the year to date", "hot", balance("b.ts BETWEEN FLOOR(a.ts TO YEAR) AND a.ts")),
    ("ledger: a sum of the last three months, in batch mode", "batch", balance("b.ts > a.ts - INTERVAL '3' MONTH AND b.ts <= a.ts")),
    ("ledger: a sum of the earlier rows of others, in batch mode", "batch", balance("b.ts <= a.ts AND b.s <> a.s")),
    ("ledger: sums of the last hour, day and week, in batch mode", "batch", FEATURES),
    ("ledger: an as-of join by `RANK()`", "hot", TIED),
    ("ledger: a row's own last hour, day and week", "hot", FEATURES.replace("t1", "t0")),
    ("nearest: the least distance", "hot", CLOSEST),
    ("nearest: the same in batch mode", "batch", CLOSEST),
    ("nearest: no row between", "hot", ADJACENT),
    ("nearest: that test in batch mode", "batch", ADJACENT),
    ("nearest: that test of changes", "changes", ADJACENT),
    ("sets: the last time in two tables, by different keys", "hot", LAST_SEEN),
    ("sets: `IN` a key's own list or a common one", "hot", LISTED),
    ("sets: a count of an `INTERSECT` with a common list", "hot", COMMON),
    ("sets: that count in batch mode", "batch", COMMON),
    ("sets: the last day's rows with either of two keys, in batch mode", "batch", LINKED),
    ("others: the last earlier row with another value", "hot", OTHER_BEFORE),
    ("others: that row in batch mode", "batch", OTHER_BEFORE),
    (
        "others: `EXISTS` of an earlier row with another value",
        "hot",
        "SELECT k FROM t0 a WHERE EXISTS (SELECT * FROM t0 b WHERE b.k = a.k AND b.ts < a.ts AND (b.n < 0) <> (a.n < 0))",
    ),
    ("others: the largest row with another value", "hot", OTHER_LARGEST),
    ("others: `EXISTS` of an earlier row with either of two keys", "hot", SEEN_BEFORE),
    ("others: the open tickets at each time, in batch mode", "batch", OPEN),
    (
        "others: a grouped join on either of two keys, in batch mode",
        "batch",
        "SELECT a.ts, COUNT(*) AS c FROM t0 a JOIN t1 b ON a.k = b.k OR a.s = b.s GROUP BY a.ts",
    ),
    ("best: the last earlier row with a larger value", "hot", LARGER_BEFORE),
    ("best: that row in batch mode", "batch", LARGER_BEFORE),
    ("best: the last three rows with another value", "hot", LAST_OTHERS),
    ("best: those rows in batch mode", "batch", LAST_OTHERS),
    ("best: the extremes of the earlier rows with another value", "hot", EXTREMES.format("b.ts < a.ts AND b.s <> a.s")),
    ("best: those extremes in batch mode", "batch", EXTREMES.format("b.ts < a.ts AND b.s <> a.s")),
    (
        "best: the last partner of a day, in an interval join",
        "hot",
        f"SELECT k, n FROM (SELECT a.k, b.n, {LATEST} AS r FROM {PAIRS} AND b.ts <= a.ts AND {DAY}) WHERE r = 1",
    ),
    ("best: `DISTINCT` over such a join", "hot", f"SELECT DISTINCT a.ts FROM {PAIRS} AND b.ts <= a.ts AND {DAY} AND b.s <> a.s"),
    ("totals: the count and sum of the last day, in an interval join", "hot", VELOCITY.format("COUNT(*), SUM(b.n)", "")),
    ("totals: the same with even keys", "even", VELOCITY.format("COUNT(*), SUM(b.n)", "")),
    ("totals: the last hour beside it", "hot", VELOCITY.format("COUNT(*), SUM(b.n) FILTER (WHERE b.ts > a.ts - INTERVAL '1' HOUR)", "")),
    ("totals: a count of distinct values beside a `<>`", "hot", VELOCITY.format("COUNT(DISTINCT MOD(b.n, 5))", " AND b.ts <> a.ts")),
    ("words: a left join of texts with the words in them", "even", WATCHED),
    ("words: the same beside a narrow inequality", "even", f"{WATCHED} AND b.n < 3 - a.n"),
    ("words: the first join of changes", "changes", WATCHED),
    ("words: that join in batch mode", "batch", WATCHED),
    (
        "growing: a pattern of three steps whose last never comes",
        "hot",
        """SELECT * FROM t0 MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts MEASURES C.n AS n PATTERN (A X*? B Y*? C)
            WITHIN INTERVAL '1' DAY DEFINE A AS MOD(A.n, 2) = 0, B AS MOD(B.n, 4) = 1, C AS C.n < 0)""",
    ),
    (
        "growing: a pattern with an optional step before its loop",
        "hot",
        "SELECT * FROM t0 MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts MEASURES C.n AS n PATTERN (A B? X*? C) DEFINE C AS C.n < 0)",
    ),
    ("growing: each row with its key's first time, with a time to live", "expiring", OWN_TOTAL.format("MIN(ts)")),
    ("growing: the same with its key's count", "expiring", OWN_TOTAL.format("COUNT(*)")),
    ("growing: a list for each key", "hot", "SELECT k, CHAR_LENGTH(LISTAGG(s)) AS n FROM t0 GROUP BY k"),
    (
        "growing: a roll-up of bitmaps",
        "even",
        """SELECT g, BITMAP_OR_CARDINALITY_AGG(b) AS n
            FROM (SELECT MOD(k, 8) AS g, BITMAP_BUILD_AGG(CAST(n AS INT)) AS b FROM t0 GROUP BY k) GROUP BY g""",
    ),
]
