//! The SQL gateway.

use std::time::Duration;

use crate::config::option::options;

options! {
    "The SQL gateway";

    /// Host of the SQL gateway. If it is set, `scripts/start-cluster.sh` starts the gateway there, and the dashboard's
    /// worksheet uses it.
    SQL_GATEWAY_ADDRESS: Option<String> = "sql-gateway.endpoint.rest.address";

    /// Address on which the gateway listens. Not set: its host, or else 127.0.0.1. Beyond the loopback it needs a token.
    SQL_GATEWAY_BIND_ADDRESS: Option<String> = "sql-gateway.endpoint.rest.bind-address";

    /// Port of the gateway; 0 for any.
    SQL_GATEWAY_PORT: u16 = "sql-gateway.endpoint.rest.port", default("8083");

    /// The folders in which users with the role `sql` may read and write files. `${user}` stands for the user's name.
    SQL_GATEWAY_FOLDERS: Vec<String> = "sql-gateway.allowed-folders", default("[]");

    /// Number of open sessions (Flink: 1000000).
    SQL_GATEWAY_SESSIONS_MAX: u32 = "sql-gateway.session.max-num", default("200");

    /// How long a session lasts without a request, and an ended statement without a fetch; 0 for ever.
    SQL_GATEWAY_SESSION_TIMEOUT: Duration = "sql-gateway.session.idle-timeout", default("10 min");

    /// How long a query runs while its session gets no request; 0 for ever. Flink's clients send one each minute.
    SQL_GATEWAY_QUERY_TIMEOUT: Duration = "sql-gateway.query.idle-timeout", default("90 s");

    /// Number of statements of all sessions that run or have unread rows (Flink: 500).
    SQL_GATEWAY_STATEMENTS_MAX: u32 = "sql-gateway.worker.threads.max", default("200");
}
