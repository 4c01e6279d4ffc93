//! Random queries over changing tables, on a cluster, through kills and rescales, with default settings. The database's
//! own answer is the truth: at the end, and at each commit that a read of the sinks shows.
//!
//! `FLOTT_CHAOS="FAULTS SEED WORKERS"` and `FLOTT_CHAOS_QUERIES` make it longer (`scripts/chaos.sh --queries`). The
//! faults are those of each job. `FLOTT_CHAOS_SETTINGS` holds `SET` statements for all jobs.

mod history;
mod query;
mod reads;
mod round;

use crate::chaos_support::runs::{Plan, Random};
use crate::cluster_support::Cluster;
use crate::kafka::support::Broker;
use crate::servers::database::Product;
use crate::servers::kafka;
use query::Query;
use round::Stage;

/// Of one statement set.
const QUERIES_MAX: usize = 20;
const DEPTH: u64 = 3;

/// The smallest part of a query that fails in the same round.
fn shrink(stage: &Stage<'_>, mut query: Query, mut difference: String, seed: u64) -> String {
    loop {
        let mut parts = query.smaller();
        parts.sort_by_key(Query::size);
        parts.truncate(QUERIES_MAX);
        let smallest = (!parts.is_empty()).then(|| stage.play(&parts, seed).differences.pop_first());
        let Some((at, found)) = smallest.flatten() else {
            return format!("seed {seed}, {difference:.600}\n{}", query.sql());
        };
        (query, difference) = (parts.swap_remove(at), found);
    }
}

fn judge(product: Product, broker: Option<&Broker>, usual: &str) {
    if product.database().is_none() {
        return;
    }
    let plan = Plan::or(usual);
    let count: usize =
        std::env::var("FLOTT_CHAOS_QUERIES").map_or(6, |count| count.parse().expect("a number"));
    let cluster = Cluster::prepare(plan.workers as usize).with(&["worker.slots=8"]).started();
    let stage = Stage { cluster: &cluster, workers: plan.workers, product, broker, faults: plan.faults };
    let (mut sums, mut first_failure) = ([0; 5], None);
    for (done, seed) in (0..count).step_by(QUERIES_MAX).zip(plan.seed..) {
        let mut random = Random(seed);
        let query = |_| Query::random(&mut random, DEPTH, product == Product::Postgres);
        let queries = Vec::from_iter((done..count).take(QUERIES_MAX).map(query));
        let mut verdict = stage.play(&queries, seed);
        let counts = [verdict.wrong, verdict.reads, verdict.impossible, verdict.backward, verdict.commits];
        sums.iter_mut().zip(counts).for_each(|(sum, count)| *sum += count);
        eprintln!("seed {seed}: {} of {} queries differ", verdict.differences.len(), queries.len());
        let failure =
            verdict.differences.pop_first().map(|(at, difference)| (queries[at].clone(), difference, seed));
        first_failure = first_failure.or(failure);
    }
    let [wrong, reads, impossible, backward, commits] = sums;
    println!(
        "faults={} queries={count} wrong={wrong} reads={reads} impossible={impossible} backward={backward} commits={commits}",
        plan.faults * count.div_ceil(QUERIES_MAX) as u64
    );
    if let Some((query, difference, seed)) = first_failure {
        panic!("{}", shrink(&stage, query, difference, seed));
    }
    assert_eq!(backward, 0, "the sinks showed an earlier commit again");
    assert!(broker.is_some() || commits > plan.faults as usize, "the sinks were hardly read");
    cluster.stop();
}

#[test]
fn postgres_sinks_show_the_answers_at_one_commit() {
    judge(Product::Postgres, None, "2 4 2");
}

#[test]
fn mysql_sinks_show_the_answers_at_one_commit() {
    judge(Product::Mysql, None, "2 1000 2");
}

#[test]
fn kafka_topics_end_as_the_answers() {
    let Some(kafka) = kafka::broker() else { return };
    judge(Product::Postgres, Some(kafka), "2 2002 2");
}
