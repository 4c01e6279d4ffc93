//! Seeded random tables and queries. Every relation has the columns `k INT, n BIGINT, s STRING`, so any can feed any
//! other. Every ordering covers all columns, so results are never ambiguous.

mod aggregates;
mod nested;
mod over;
mod patterns;
mod temporal;

pub const TABLES: [&str; 3] = ["t0", "t1", "t2"];
/// Rows are at most this far out of order.
pub const DISORDER_SECONDS: usize = 3;
const JOINS: [&str; 4] = ["JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN"];
const WINDOW: &str = "window_start, window_end";

/// The state of a SplitMix64 generator.
pub struct Grammar(pub u64);

impl Grammar {
    pub fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let word = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        ((word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb) >> 33) as usize % bound
    }

    pub fn pick(&mut self, choices: &[&'static str]) -> &'static str {
        choices[self.below(choices.len())]
    }

    /// CSV of `k, n, s, ts`, with `-` for null. Times are distinct whole seconds, so many lie on a window's edge.
    pub fn rows(&mut self) -> String {
        let mut seconds: Vec<usize> = (0..60).filter(|_| self.below(5) < 3).collect();
        seconds.sort_by_cached_key(|second| second + self.below(DISORDER_SECONDS));
        let mut text = String::new();
        for second in seconds {
            let k = self.pick(&["-", "0", "1", "1", "2", "3", "4", "5", "6", "7"]);
            let n = self.pick(&["-", "-7", "0", "1", "2", "2", "3", "5", "40", "5000000000"]);
            let s =
                self.pick(&["-", "a", "b", "é", "twelve bytes", "longer than a view", "longer than a word"]);
            text += &format!("{k},{n},{s},2024-01-01 00:00:{second:02}\n");
        }
        text
    }

    pub fn query(&mut self) -> String {
        let depth = 1 + self.below(3);
        let columns = self.pick(&["*", "*", "*", "s, k", "n"]);
        format!("SELECT {columns} FROM {}", self.relation(depth))
    }

    fn relation(&mut self, depth: usize) -> String {
        if self.below(3) == 0 {
            let kinds = [Self::other_aggregate, Self::over, Self::pattern, Self::temporal];
            return format!("({})", kinds[self.below(kinds.len())](self, depth));
        }
        if depth == 0 {
            return format!("({})", self.leaf());
        }
        let input = self.relation(depth - 1);
        let other_depth = self.below(depth.min(2));
        let other = if depth < 3 && self.below(5) == 0 { input.clone() } else { self.relation(other_depth) };
        let select = match self.below(16) {
            0 => {
                let k = self.pick(&["k + 1", "COALESCE(k, 0)", "CAST(MOD(n, 5) AS INT)"]);
                let s = self.pick(&["UPPER(s)", "CASE WHEN n > 1 THEN s END", "COALESCE(s, 'a')"]);
                format!("SELECT {k} AS k, n - k AS n, {s} AS s FROM {input}")
            }
            1 => format!("SELECT * FROM {input} a WHERE {}", self.predicate("a")),
            2 => format!("SELECT DISTINCT k, MOD(n, 2) AS n, s FROM {input}"),
            3 => {
                let having = self.pick(&["", "", " HAVING COUNT(*) < 4", " HAVING k > 1 AND MAX(n) > 2"]);
                format!("SELECT k, {} AS n, MAX(s) AS s FROM {input} GROUP BY k{having}", self.aggregate())
            }
            4 => format!("SELECT MIN(k) AS k, {} AS n, s FROM {input} GROUP BY s", self.aggregate()),
            5 | 6 => {
                let more =
                    self.pick(&["a.s = b.s", "a.n < b.n", "a.n = b.n", "a.s IS NOT DISTINCT FROM b.s"]);
                self.join(&input, &other, more)
            }
            7 => format!("{input} {} {other}", self.pick(&["UNION", "UNION ALL", "INTERSECT", "EXCEPT"])),
            8 => {
                let test = match self.below(3) {
                    0 => format!(
                        "k {} (SELECT k FROM {other} b WHERE {})",
                        self.pick(&["IN", "NOT IN"]),
                        self.predicate("b")
                    ),
                    1 => format!("n >= (SELECT {}(n) FROM {other} b)", self.pick(&["MAX", "AVG", "MIN"])),
                    _ => format!(
                        "{} (SELECT * FROM {other} b WHERE a.k = b.k AND a.n < b.n)",
                        self.pick(&["EXISTS", "NOT EXISTS"])
                    ),
                };
                format!("SELECT * FROM {input} a WHERE {test}")
            }
            9 => format!("SELECT * FROM {input} ORDER BY {} LIMIT {}", self.order(), 1 + self.below(12)),
            10 => format!(
                "SELECT a.* FROM {input} a {} (SELECT k, {}(n) AS best FROM {input} GROUP BY k) b ON {} a.n {} b.best",
                self.pick(&JOINS),
                self.pick(&["MIN", "MAX"]),
                self.pick(&["a.k = b.k AND", "a.k IS NOT DISTINCT FROM b.k AND", "a.k = b.k + 1 AND"]),
                self.pick(&["=", ">=", "<="])
            ),
            13 | 14 => format!("SELECT * FROM {input} q0 WHERE {}", self.subquery_test(0, &other)),
            15 => format!("SELECT k, {} AS n, s FROM {input} q0", self.subquery_value(0, &other)),
            _ => {
                let key = self.pick(&["k", "s", "k, s"]);
                self.top(&input, key)
            }
        };
        format!("({select})")
    }

    /// A table, or an operation that needs its time attribute.
    fn leaf(&mut self) -> String {
        let (table, other) = (self.pick(&TABLES), self.pick(&TABLES));
        let (step, steps) = (2 + self.below(8), 1 + self.below(3));
        let function = self.pick(&["TUMBLE", "HOP", "CUMULATE"]);
        let size = if function == "TUMBLE" {
            String::new()
        } else {
            format!(", INTERVAL '{}' SECOND", step * steps)
        };
        let windows = |table| {
            format!("TABLE({function}(TABLE {table}, DESCRIPTOR(ts), INTERVAL '{step}' SECOND{size}))")
        };
        let grouped = |input: &str, aggregate: &str| {
            format!(
                "SELECT k, {aggregate} + SECOND(window_end) AS n, MIN(s) AS s FROM {input} GROUP BY k, {WINDOW}"
            )
        };
        match self.below(16) {
            0 => grouped(&windows(table), &self.aggregate()),
            1 => {
                let input = format!(
                    "TABLE(SESSION(TABLE {table} PARTITION BY k, DESCRIPTOR(ts), INTERVAL '{step}' SECOND))"
                );
                grouped(&input, &self.aggregate())
            }
            2 => self.top(&windows(table), WINDOW),
            3 => {
                let (low, high) = (self.pick(&[">", ">="]), self.pick(&["<", "<="]));
                let bounds = format!(
                    "a.ts {low} b.ts - INTERVAL '{steps}' SECOND AND a.ts {high} b.ts + INTERVAL '{step}' SECOND"
                );
                self.join(table, other, &bounds)
            }
            4 => {
                let [left, right] = [table, other].map(|one| format!("(SELECT * FROM {})", windows(one)));
                self.join(&left, &right, "a.window_start = b.window_start AND a.window_end = b.window_end")
            }
            5 => format!(
                "SELECT k, n, s FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts {}) AS rn FROM {table}) WHERE rn = 1",
                self.pick(&["ASC", "DESC"])
            ),
            6 => format!(
                "SELECT k, n, s FROM {table} JOIN (SELECT {}(n) AS best, window_end AS e FROM {} GROUP BY {WINDOW}) \
                 ON n = best WHERE ts BETWEEN e - INTERVAL '{}' SECOND AND e",
                self.pick(&["MIN", "MAX"]),
                windows(table),
                step + self.below(3) - 1
            ),
            7 | 8 => format!(
                "SELECT b.k, a.n + c.n AS n, c.s FROM {table} a JOIN {other} b ON a.k = b.k{} JOIN {} c ON {}",
                self.pick(&["", " AND a.s = b.s", " AND a.s = b.s", " AND a.n < b.n"]),
                self.pick(&TABLES),
                self.pick(&[
                    "c.s = b.s AND c.k = a.k",
                    "c.k = b.k AND c.n > a.n + b.n",
                    "c.s = a.s AND c.k = a.k AND c.n <> b.n"
                ])
            ),
            _ => format!("SELECT k, n, s FROM {table}"),
        }
    }

    fn join(&mut self, left: &str, right: &str, condition: &str) -> String {
        let columns =
            self.pick(&["a.k, b.n, a.s", "b.k, a.n, b.s", "COALESCE(a.k, b.k) AS k, a.n + b.n AS n, b.s"]);
        let side = self.pick(&["a", "b"]);
        let filter = match self.pick(&["", "", "AND", "WHERE"]) {
            "" => String::new(),
            word => format!(" {word} {}", self.predicate(side)),
        };
        format!(
            "SELECT {columns} FROM {left} a {} {right} b ON a.k = b.k AND {condition}{filter}",
            self.pick(&JOINS)
        )
    }

    fn top(&mut self, input: &str, key: &str) -> String {
        let (n, order, limit) =
            (self.pick(&["n", "n + rn"]), self.order(), self.pick(&["= 1", "<= 2", "< 5", "= 2"]));
        format!(
            "SELECT k, {n} AS n, s FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY {key} ORDER BY {order}) AS rn \
             FROM {input}) WHERE rn {limit}"
        )
    }

    fn order(&mut self) -> String {
        let mut columns = ["n", "s", "k"];
        columns.rotate_left(self.below(3));
        columns
            .map(|name| format!("{name}{}", self.pick(&["", " DESC", " NULLS LAST", " DESC NULLS FIRST"])))
            .join(", ")
    }

    fn aggregate(&mut self) -> String {
        let call = self.pick(&[
            "COUNT(*)",
            "COUNT(s)",
            "SUM(n)",
            "AVG(n)",
            "MIN(n)",
            "MAX(n)",
            "COUNT(DISTINCT s)",
            "SUM(DISTINCT n)",
        ]);
        format!("{call}{}", self.pick(&["", "", " FILTER (WHERE n < 4)"]))
    }

    fn predicate(&mut self, table: &str) -> String {
        let tests =
            ["k > 1", "k IN (1, 2, 5)", "n < 4", "n IS NULL", "s IS NOT NULL", "s <> 'a'", "s LIKE 'l%'"];
        let (first, second) = (self.pick(&tests), self.pick(&tests));
        match self.below(3) {
            0 => format!("{table}.{first}"),
            1 => format!("({table}.{first} OR {table}.{second})"),
            _ => format!("NOT ({table}.{first} AND {table}.{second})"),
        }
    }
}
