//! From SQL to a process function and back: a tiny payment followed by a large one is an alert, and alerts are
//! counted for each hour.
//!
//! `cargo run -p flott-sql --example card_alerts [PAYMENTS_PER_SECOND]`

use flott::prelude::*;
use flott_sql::table::{Schema, TableEnvironment, Window, col, count_all};
use serde::{Deserialize, Serialize};

const TABLES: &str = "
    CREATE TEMPORARY TABLE payments (
      id BIGINT,
      card AS MOD(id, 7),
      cents AS MOD(id * 7919, 100000),
      paid AS TO_TIMESTAMP_LTZ(id * 1000, 3),
      WATERMARK FOR paid AS paid - INTERVAL '5' SECOND
    ) WITH (
      'connector' = 'datagen', 'scan.parallelism' = '1', 'rows-per-second' = 'RATE',
      'fields.id.kind' = 'sequence', 'fields.id.start' = '0', 'fields.id.end' = '9999'
    );
    CREATE TEMPORARY TABLE report (hour_start TIMESTAMP(3), alerts BIGINT, cents BIGINT) WITH ('connector' = 'print')";

#[derive(Clone, Serialize, Deserialize)]
struct Payment {
    card: i64,
    cents: i64,
}

/// Emits a large payment that follows a tiny one of its card.
#[derive(Clone, Default)]
struct Probing {
    last_cents: ValueState<i64>,
}

impl KeyedProcessFunction<i64, Payment, Payment> for Probing {
    fn open(&mut self, ctx: &mut OpenContext<'_>) -> flott::Result<()> {
        self.last_cents = ctx.value_state("last cents")?;
        Ok(())
    }

    fn process(&mut self, payment: Payment, ctx: &mut KeyedContext<'_, i64, Payment>) -> flott::Result<()> {
        let was_tiny = self.last_cents.get(ctx).is_some_and(|cents| *cents < 1_000);
        self.last_cents.set(ctx, payment.cents);
        if was_tiny && payment.cents > 50_000 {
            ctx.collect(payment);
        }
        Ok(())
    }
}

#[cfg(not(test))]
fn main() -> flott::Result<()> {
    run(&flott::env()?, &std::env::args().nth(1).unwrap_or("1000000".into())).map(drop)
}

pub fn run(env: &StreamEnv, rate: &str) -> flott::Result<JobResult> {
    let tables = TableEnvironment::new(env)?;
    tables.execute_sql(&TABLES.replace("RATE", rate))?;
    // The column `paid` becomes the timestamp of each record.
    let payments =
        tables.sql_query("SELECT card, cents, paid FROM payments WHERE cents > 0 ORDER BY paid")?;
    let alerts = (payments.uid("payments").to_data_stream::<Payment>()?)
        .key_by(|payment| payment.card)
        .process(Probing::default())
        .uid("probing");
    tables
        .from_data_stream_with(&alerts, Schema::new().name("alerts").event_time("paid"))?
        .window(Window::tumble("paid", Duration::from_secs(3600)), "hour")
        .group_by([col("hour")])
        .select([col("hour").start(), count_all(), col("cents").sum()])?
        .execute_insert("report")
}
