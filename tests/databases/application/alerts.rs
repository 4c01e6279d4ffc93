//! `examples/apps/alerts`, started as a user does, but with the shared Kafka and MongoDB.

use std::process::Command;

use serde_json::json;

use super::{Running, get};
use crate::process::run;
use crate::servers::sql::eventually;
use crate::servers::{kafka, mongodb};

#[test]
fn patterns_find_fraud_by_the_rules_of_the_moment() {
    let (Some(broker), Some(store)) = (kafka::broker(), mongodb::database()) else { return };
    let (page, redis) = (flott_ports::address(), flott_ports::address());
    let servers = [
        ("KAFKA_ADDRESS", broker.address.clone()),
        ("MONGODB_URI", store.uri()),
        ("REDIS_PORT", redis.port().to_string()),
    ];
    let mut running = Running::start("alerts", page, &servers);
    let login = |account: u32, country: &str| {
        broker.send(
            "alerts-activity",
            0,
            [json!({"id": "l", "kind": "login", "account": account, "country": country, "at_ms": 0})
                .to_string()],
        );
    };
    let pay = |account: u32, amount: u32, seconds: &[u32]| {
        let payment = |at| json!({"id": format!("{account}@{at}"), "kind": "payment", "account": account, "amount": amount, "at_ms": at * 1000});
        broker.send("alerts-activity", 0, seconds.iter().map(|at| payment(at).to_string()));
    };
    let alerts = || {
        store.python("', '.join(sorted(f\"{a['rule']} {a['payment']} {a['amount']}\" for a in client.alerts.alerts.find()))")
    };
    // At home; too late; too few; too slow; a business.
    login(3, "Germany");
    pay(3, 900, &[1]);
    login(4, "Atlantis");
    pay(4, 900, &[61]);
    pay(5, 1, &[1, 2, 3, 4]);
    pay(6, 1, &[0, 3, 6, 9, 12]);
    pay(10, 1, &[1, 2, 3, 4, 5]);

    pay(1, 2, &[0, 20, 21, 22, 23, 24]);
    login(2, "<b>");
    pay(2, 5, &[1]);
    pay(2, 500, &[2]);
    eventually(alerts, "burst 1@24 10.00, takeover 2@2 500.00");
    run(Command::new("sh").args(["-c", &running.line_with("HSET")])).succeeded();
    pay(7, 1, &[1, 2, 3]);
    eventually(alerts, "burst 1@24 10.00, burst 7@3 3.00, takeover 2@2 500.00");
    assert!(
        get(page, "/content")
            .contains("<td>Chiara (2)</td><td>€500.00</td><td>after a login from &lt;b&gt;</td>")
    );
    assert_eq!(running.interrupt().unwrap().code, Some(130));
    assert!(std::net::TcpStream::connect(redis).is_err());
}
