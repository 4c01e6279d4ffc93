//! `examples/apps/board`, started as a user does, but with the shared servers.

use super::{Running, get};
use crate::servers::sql::eventually;
use crate::servers::{clickhouse, hive, kafka};

#[test]
fn the_batch_run_over_hive_gives_the_figures_of_the_stream() {
    let (Some(broker), Some(store), Some(hive)) = (kafka::broker(), clickhouse::recent(), hive::metastore())
    else {
        return;
    };
    broker.create("board-orders", 2);
    broker.send(
        "board-orders",
        0,
        [r#"{"city": "<b>", "quantity": 3, "price": 0.10, "ordered_at": "2020-01-01 10:00:59.999"}"#],
    );
    let servers = [
        ("KAFKA_ADDRESS", broker.address.clone()),
        ("CLICKHOUSE_URL", format!("http://{}", store.address)),
        ("HIVE_URI", hive.uri()),
    ];
    let page = flott_ports::address();
    let mut running = Running::start("board", page, &servers);
    for table in ["live", "batch"] {
        eventually(|| store.row(&format!("SELECT sum(orders) FROM board.{table} FINAL")), "5001");
    }
    let [live, batch] = ["live", "batch"].map(|table| {
        store.rows(&format!("SELECT start_at, city, orders, revenue FROM board.{table} FINAL ORDER BY 1, 2"))
    });
    assert_eq!(live, batch);
    let content = get(page, "/content");
    assert!(content.contains("<td>&lt;b&gt;</td><td>1</td><td>€0.30</td>"), "{content}");
    assert!(content.contains("class=\"equal\"") && !content.contains("class=\"\""), "{content}");
    running.interrupt();
    assert!(std::net::TcpStream::connect(page).is_err());
}
