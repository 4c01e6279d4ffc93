//! Reads of all sinks at one moment, and the database's own answers at the commit that they show.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use super::query::Query;
use crate::servers::database::{Database, Product, Session};

/// The rows of each query.
pub type Answers = Vec<Vec<String>>;

const END: &str = "end of table";

fn answers(session: &mut Session, before: &str, inputs: impl Iterator<Item = String>) -> Answers {
    let each = inputs.map(|input| format!("SELECT k, a, b FROM {input} q ORDER BY k; SELECT '{END}';"));
    let rows = session.rows(&format!("{before} {} COMMIT", String::from_iter(each)));
    rows.split_inclusive(|row| row == END).map(|rows| rows[..rows.len() - 1].to_vec()).collect()
}

pub fn truth(session: &mut Session, queries: &[Query]) -> Answers {
    answers(session, "BEGIN;", queries.iter().map(|query| format!("({})", query.sql())))
}

/// The commit that the sink `seen` shows, and the sinks of the queries.
pub fn read(db: &Database, session: &mut Session, queries: usize) -> (Option<usize>, Answers) {
    let begin = match db.product {
        Product::Postgres => "BEGIN ISOLATION LEVEL REPEATABLE READ;",
        _ => "START TRANSACTION WITH CONSISTENT SNAPSHOT;",
    };
    let mut tables = answers(session, begin, (0..queries).map(|at| format!("q{at}")).chain(["seen".into()]));
    let seen = tables.pop().unwrap();
    (seen.first().and_then(|row| row.rsplit('|').next()?.parse().ok()), tables)
}

#[derive(Default)]
pub struct Reads {
    /// How often each state was read, by the commit that it claims to show.
    states: BTreeMap<usize, BTreeMap<Answers, usize>>,
    /// Reads that showed an earlier commit than the one before.
    pub backward: usize,
}

impl Reads {
    /// Reads until it is over. `shown` follows the last commit that was read.
    pub fn collect(db: &Database, queries: usize, shown: &AtomicUsize, is_over: &AtomicBool) -> Self {
        let (mut session, mut reads) = (db.session(), Reads::default());
        while !is_over.load(Ordering::Relaxed) {
            // Before the first snapshot is complete, only plain copies have rows.
            if let (Some(commit), tables) = read(db, &mut session, queries) {
                reads.backward += usize::from(shown.swap(commit, Ordering::Relaxed) > commit);
                *reads.states.entry(commit).or_default().entry(tables).or_default() += 1;
            }
            std::thread::sleep(Duration::from_millis(40));
        }
        reads
    }

    /// Replays `history` in a database that has the first rows.
    pub fn judge(&self, oracle: &Database, history: &[String], queries: &[Query]) -> Verdict {
        let (mut session, mut replayed, mut verdict) = (oracle.session(), 0, Verdict::default());
        for (commit, states) in &self.states {
            for transaction in &history[replayed..*commit] {
                session.run(transaction);
            }
            replayed = *commit;
            let wanted = truth(&mut session, queries);
            for (found, times) in states {
                verdict.reads += times * queries.len();
                verdict.impossible += times * verdict.compare(&format!("at commit {commit}"), found, &wanted);
            }
        }
        verdict.commits = self.states.len();
        verdict
    }
}

#[derive(Default)]
pub struct Verdict {
    /// Queries that ended wrong.
    pub wrong: usize,
    /// Of one table each.
    pub reads: usize,
    pub impossible: usize,
    pub backward: usize,
    /// The different commits that were read.
    pub commits: usize,
    /// The first difference of each query.
    pub differences: BTreeMap<usize, String>,
}

impl Verdict {
    /// Returns how many queries differ.
    pub fn compare(&mut self, when: &str, found: &Answers, wanted: &Answers) -> usize {
        let differing = found.iter().zip(wanted).enumerate().filter(|(_, (found, wanted))| found != wanted);
        let mut count = 0;
        for (at, (found, wanted)) in differing {
            let (found, wanted) = (BTreeSet::from_iter(found), BTreeSet::from_iter(wanted));
            let (missing, extra) = (&wanted - &found, &found - &wanted);
            self.differences
                .entry(at)
                .or_insert_with(|| format!("{when}: missing {missing:?}, extra {extra:?}"));
            count += 1;
        }
        count
    }
}
