//! A job whose argument selects how it ends, for the tests of `flott run` and of failures. Other first
//! arguments select the jobs of the modules, so that the engine is linked once.

mod checker;
mod kafka_checker;
mod kafka_held;
mod load;

use std::fmt::Display;
use std::ops::Add;
use std::time::Duration;

use flott::connectors::generator::Generator;
use flott::dataflow::api::StreamSink;
use flott::dataflow::batch::Record;
use flott::prelude::*;

fn main() -> flott::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match arguments.as_slice() {
        ["checker", folder] => checker::run(folder.into()),
        ["kafka-checker", servers, from, to] => kafka_checker::run(servers, from, to),
        ["kafka-held", servers, topic, file] => kafka_held::run(servers, topic, file),
        ["load", folder, micros, kind] => {
            load::run(folder.into(), Duration::from_micros(micros.parse()?), kind)
        }
        other => run(other),
    }
}

fn run(arguments: &[&str]) -> flott::Result<()> {
    let env = flott::env()?;
    match arguments {
        ["finish", count] => env.sequence(1, count.parse()?).key_by(|n| n % 10).sum(|n| n).discard(),
        ["panic"] => env.sequence(1, 1000).map(rule).name("Rules").discard(),
        ["error"] => env.sequence(1, 1000).try_map(try_rule).name("Rules").discard(),
        ["stuck"] => {
            // Libraries can block in exit handlers, too. SAFETY: the function takes no arguments and does not
            // unwind.
            assert_eq!(unsafe { libc::atexit(wait_long) }, 0);
            env.sequence(1, 2).map(stuck).print()
        }
        // A service refuses every record while the file exists.
        ["refused", file] => {
            let file = std::path::PathBuf::from(file);
            let ask =
                move |n| if file.exists() { Err(flott::Error::configuration("status 401")) } else { Ok(n) };
            numbers(&env).try_map(ask).discard()
        }
        ["warns"] => env.sequence(1, 1).map(warn).discard(),
        ["endless"] => numbers(&env).print(),
        ["endless", folder] => {
            numbers(&env).print();
            numbers(&env).uid("more-numbers").write_text(*folder)
        }
        // Each number with the running count for its last digit, which exposes lost or duplicated records and
        // state.
        ["counted", folder] => counted::<u64>(&env, folder),
        // The same with a count of another type.
        ["counted-by-u8", folder] => counted::<u8>(&env, folder),
        ["counted-by-u128", folder] => counted::<u128>(&env, folder),
        // One branch finishes at once.
        ["single-files", folder] => {
            env.sequence(1, 3).write_text_file(format!("{folder}/finite"));
            numbers(&env).write_text_file(format!("{folder}/endless"))
        }
        // Five vertices; each task sends to one task of the next vertex.
        ["wide"] => {
            let step = |n: u64| n + 1;
            let chains = numbers(&env).map(step).disable_chaining().map(step).disable_chaining();
            chains.map(step).disable_chaining().discard()
        }
        other => return Err(flott::Error::configuration(format!("there is no way to end called {other:?}"))),
    };
    env.execute("test job")?;
    println!("after the job");
    Ok(())
}

extern "C" fn wait_long() {
    std::thread::sleep(Duration::from_secs(60));
}

fn counted<C>(env: &StreamEnv, folder: &str) -> StreamSink
where
    C: Record + Copy + From<u8> + Add<Output = C> + Display,
{
    numbers(env)
        .map(|n| (n, C::from(1)))
        .key_by(|(n, _)| n % 10)
        .reduce(|last, next| *last = (next.0, last.1 + next.1))
        .uid("counts")
        .map(|(n, count)| format!("{n} {count}"))
        .write_text(folder)
}

/// An unbounded, rate-limited stream of numbers.
fn numbers(env: &StreamEnv) -> DataStream<u64> {
    env.add_source(Generator::new(|n| n).rate_per_second(1000.0), "Numbers").uid("numbers")
}

fn rule(n: u64) -> u64 {
    assert!(n != 500, "no rule for {n}");
    n
}

fn warn(n: u64) -> u64 {
    tracing::warn!(n, "the service is slow");
    flott::dataflow::notices::say("a file is left out");
    n
}

fn try_rule(n: u64) -> flott::Result<u64> {
    if n == 500 { Err(flott::Error::user(format!("no rule for {n}")).at("rules.txt")) } else { Ok(n) }
}

fn stuck(n: u64) -> u64 {
    println!("stuck");
    std::thread::sleep(Duration::from_secs(3600));
    n
}
