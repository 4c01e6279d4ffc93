//! `flott sql-gateway`: sessions behind Flink's SQL Gateway REST protocol.
//!
//! * `command`: the process; `routes`: the protocol; `sessions`: who is there, limits and expiry
//! * `runner`: the thread of a session, which plans its statements in order; each job then has a thread of its own
//! * `operation`: a statement's state and its bounded buffer; `pages`, `types`: how results are written
//!
//! Callers: the executable. A request never waits for a lock that is held across I/O.

mod command;
mod operation;
mod pages;
mod routes;
mod runner;
mod sessions;
mod types;

pub use command::{command, main};

use flott::internal::coordinator::rest::endpoint::{Call, Endpoint, Refusal, Reply};

type Answer<T = Reply> = Result<T, Refusal>;

fn refusal(error: flott_schema::Error) -> Refusal {
    let status = if error.kind() == flott_schema::ErrorKind::Internal { 500 } else { 400 };
    Refusal(status, error.to_string(), error.labels())
}

fn json_reply(text: impl ToString) -> Reply {
    Reply { content_type: "application/json; charset=UTF-8", body: text.to_string().into() }
}
