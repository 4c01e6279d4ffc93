//! Random queries that Flott, PostgreSQL and MySQL all understand.
//!
//! Each has the columns `k`, `a` and `b`. `k` is unique and never NULL, so any query can be the input of another.

use crate::chaos_support::runs::Random;

/// Operators over `{0}` and `{1}`.
const OPERATORS: [&str; 30] = [
    "SELECT k, a, b FROM {0} x WHERE b > 20",
    "SELECT k, a, b FROM {0} x WHERE MOD(b, 3) <> 0 OR a IS NULL",
    "SELECT k, MOD(b, 7) AS a, a AS b FROM {0} x",
    "SELECT x.k, y.a, x.b + y.b AS b FROM {0} x JOIN {1} y ON x.a = y.k",
    "SELECT x.k, y.a, x.b FROM {0} x LEFT JOIN {1} y ON x.a = y.k",
    "SELECT x.k, x.a, y.b FROM {0} x LEFT JOIN {1} y ON x.k = y.k AND x.b > y.b",
    "SELECT y.k, x.a, y.b FROM {0} x RIGHT JOIN {1} y ON x.k = y.a",
    "SELECT COALESCE(x.k, y.k) AS k, x.a, y.b FROM {0} x FULL JOIN {1} y ON x.k = y.k",
    // The planner cannot know that this key is unique.
    "SELECT x.k * 100 + y.id AS k, x.a, y.v AS b FROM {0} x JOIN u y ON x.a = y.g WHERE y.id < 20",
    "SELECT x.k, MIN(y.a) AS a, SUM(y.b) AS b FROM {0} x JOIN {1} y ON x.a = y.a GROUP BY x.k",
    "SELECT COALESCE(a, -1) AS k, COUNT(*) AS a, SUM(b) AS b FROM {0} x GROUP BY COALESCE(a, -1)",
    "SELECT a AS k, COUNT(DISTINCT b) AS a, MAX(b) AS b FROM {0} x WHERE a IS NOT NULL GROUP BY x.a",
    "SELECT MOD(k, 9) AS k, MIN(a) AS a, MIN(b) AS b FROM {0} x GROUP BY MOD(x.k, 9) HAVING COUNT(b) > 1",
    "SELECT 0 AS k, COUNT(*) AS a, SUM(b) AS b FROM {0} x",
    "SELECT k, a, b FROM (SELECT x.*, ROW_NUMBER() OVER (PARTITION BY a ORDER BY b DESC, k) AS r FROM {0} x
     WHERE b IS NOT NULL) y WHERE r <= 2",
    "SELECT r AS k, a, b FROM (SELECT x.*, ROW_NUMBER() OVER (ORDER BY b, k) AS r FROM {0} x WHERE b IS NOT NULL) y
     WHERE r <= 5",
    "SELECT a AS k, k AS a, b FROM (SELECT x.*, ROW_NUMBER() OVER (PARTITION BY a ORDER BY k DESC) AS r FROM {0} x
     WHERE a IS NOT NULL) y WHERE r = 1",
    "SELECT k, a, b FROM {0} x ORDER BY k DESC LIMIT 6",
    "SELECT k, a, b FROM {0} x WHERE a IN (SELECT a FROM {1} y WHERE b > 80)",
    "SELECT k, a, b FROM {0} x WHERE k NOT IN (SELECT a FROM {1} y WHERE k < 8)",
    "SELECT k, a, b FROM {0} x WHERE EXISTS (SELECT 1 FROM {1} y WHERE y.a = x.a AND y.b > x.b)",
    "SELECT k, a, b FROM {0} x WHERE NOT EXISTS (SELECT 1 FROM {1} y WHERE y.k = x.k)",
    "SELECT k, a, b FROM {0} x WHERE b * 2 > (SELECT MAX(b) FROM {1} y)",
    "SELECT k, a, (SELECT COUNT(*) FROM {1} y WHERE y.a = x.a) AS b FROM {0} x",
    // Inside a transaction, `clock` may have no row or two.
    "SELECT k, a, MOD(b, 11 * (SELECT COUNT(*) FROM clock)) AS b FROM {0} x",
    "SELECT k, a, b + (SELECT MOD(n, 2) FROM clock) AS b FROM {0} x",
    "SELECT 2 * k AS k, a, b FROM {0} x UNION ALL SELECT 2 * k + 1 AS k, a, b FROM {1} y",
    "SELECT b AS k, MOD(b, 5) AS a, b FROM (SELECT b FROM {0} x UNION SELECT b FROM {1} y) z WHERE b IS NOT NULL",
    "SELECT b AS k, MOD(b, 5) AS a, b FROM (SELECT b FROM {0} x INTERSECT SELECT b FROM {1} y) z WHERE b IS NOT NULL",
    "SELECT b AS k, MOD(b, 5) AS a, b FROM (SELECT b FROM {0} x EXCEPT SELECT b FROM {1} y) z WHERE b IS NOT NULL",
];

#[derive(Clone, Debug, PartialEq)]
pub struct Query {
    text: &'static str,
    inputs: Vec<Query>,
}

impl Query {
    fn table(random: &mut Random) -> Self {
        let tables = ["SELECT id AS k, g AS a, v AS b FROM t", "SELECT id AS k, g AS a, v AS b FROM u"];
        Query { text: random.one_of(&tables), inputs: Vec::new() }
    }

    /// With at most `depth` operators above each table.
    pub fn random(random: &mut Random, depth: u64, has_full_joins: bool) -> Self {
        if depth == 0 {
            return Query::table(random);
        }
        let known =
            Vec::from_iter(OPERATORS.into_iter().filter(|text| has_full_joins || !text.contains("FULL")));
        let text = random.one_of(&known);
        let input = |_| {
            let depth = random.below(depth);
            Query::random(random, depth, has_full_joins)
        };
        Query { text, inputs: (0..text.matches('{').count()).map(input).collect() }
    }

    pub fn sql(&self) -> String {
        let fill = |text: String, (at, input): (usize, &Query)| {
            text.replace(&format!("{{{at}}}"), &format!("({})", input.sql()))
        };
        self.inputs.iter().enumerate().fold(self.text.replace("\n    ", ""), fill)
    }

    pub fn size(&self) -> usize {
        1 + self.inputs.iter().map(Query::size).sum::<usize>()
    }

    /// The queries in which one operator is replaced by one of its inputs.
    pub fn smaller(&self) -> Vec<Query> {
        let mut all = self.inputs.clone();
        for (at, input) in self.inputs.iter().enumerate() {
            for smaller in input.smaller() {
                let mut whole = self.clone();
                whole.inputs[at] = smaller;
                all.push(whole);
            }
        }
        all
    }
}

#[test]
fn shrinking_ends_at_a_table() {
    for seed in 0..50 {
        let mut query = Query::random(&mut Random(seed), 3, true);
        while let Some(smaller) = query.smaller().pop() {
            assert!(smaller.size() < query.size() && !smaller.sql().contains('{'), "{}", smaller.sql());
            query = smaller;
        }
        assert_eq!(query.size(), 1);
    }
}
