//! The connector `jdbc` on PostgreSQL.

mod appends;
mod collisions;
mod kit;
mod login;
mod neighbours;
mod reads;
mod support;
mod upserts;
mod values;
