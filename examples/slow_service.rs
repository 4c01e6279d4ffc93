//! Shows backpressure and skew on the dashboard: a service takes half a millisecond to check each payment,
//! and half of the payments belong to one shop.
//!
//! ```text
//! flott run -d -p 2 target/release/examples/slow_service [--fail-at N]
//! ```

use std::thread::sleep;
use std::time::{SystemTime, UNIX_EPOCH};

use flott::connectors::generator::Generator;
use flott::prelude::*;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Payment {
    number: u64,
    shop: u64,
    at_ms: i64,
}

const USAGE: &str = "usage: slow_service [--fail-at N]     N: the payment that the service cannot check";

fn fail_at() -> flott::Result<Option<u64>> {
    match std::env::args().skip(1).collect::<Vec<_>>().as_slice() {
        [] => Ok(None),
        [flag, number] if flag == "--fail-at" => match number.parse() {
            Ok(number) => Ok(Some(number)),
            Err(_) => Err(flott::Error::bad_input(format!("--fail-at expects a number, not '{number}'"))),
        },
        _ => Err(flott::Error::bad_input(USAGE)),
    }
}

/// Payments arrive faster than they can be checked.
fn payment(number: u64) -> Payment {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let shop = if number.is_multiple_of(2) { 0 } else { number % 50 };
    Payment { number, shop, at_ms: i64::try_from(now.as_millis()).unwrap_or(i64::MAX) }
}

/// Calls the service for each payment.
#[derive(Clone)]
struct Check {
    fail_at: Option<u64>,
}

impl KeyedProcessFunction<u64, Payment, (u64, u64)> for Check {
    fn process(
        &mut self,
        payment: Payment,
        ctx: &mut KeyedContext<'_, u64, (u64, u64)>,
    ) -> flott::Result<()> {
        sleep(Duration::from_micros(500));
        if self.fail_at == Some(payment.number) {
            return Err(flott::Error::user(format!("no answer on payment <b>{}</b>", payment.number)));
        }
        ctx.collect((payment.shop, 1));
        Ok(())
    }
}

fn main() -> flott::Result<()> {
    let check = Check { fail_at: fail_at()? };
    let env = flott::env()?;
    let payments = Generator::new(payment).rate_per_second(4_000.0).timestamps(|_, payment| payment.at_ms);
    let lateness = Duration::from_millis(200);
    env.from_source(payments, WatermarkStrategy::bounded_out_of_orderness(lateness), "Payments")
        .uid("payments")
        .key_by(|payment| payment.shop)
        .process(check)
        .name("Fraud service")
        .uid("fraud")
        .key_by(|(shop, _)| *shop)
        .window(TumblingEventTimeWindows::of(Duration::from_secs(5)))
        .reduce_with(
            |so_far, next| so_far.1 += next.1,
            |shop, _: &TimeWindow, (_, payments)| format!("shop {shop}: {payments} payments"),
        )
        .name("Payments by shop")
        .uid("by-shop")
        .print();
    env.execute("payments")?;
    Ok(())
}
