//! The connector kit, through the tables of DataStream programs, and the mirror under kills.

use std::cell::RefCell;
use std::net::SocketAddr;

use flott::prelude::*;
use flott_connector_base::typed::Table;
use flott_connector_kit::{Proxy, Server, SinkCheck, SourceCheck};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::support::{Database, database};
use crate::databases::mirror::{self, Row, Store};
use crate::servers::hive::{self, Metastore};
use crate::servers::sql::Script;

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Item {
    id: i64,
    name: String,
    part: i32,
}

fn items() -> Vec<Item> {
    (0..600).map(|id| Item { id, name: format!("item \"{id}\""), part: id as i32 / 150 }).collect()
}

fn create(db: &Database, table: &str) {
    db.hive(
        "create",
        table,
        json!({"columns": ["id bigint", "name string"], "keys": ["part int"], "format": "textfile"}),
    );
}

fn proxy(server: &Metastore) -> Proxy {
    Proxy::to(([127, 0, 0, 1], server.port).into())
}

fn table(address: SocketAddr, db: &Database, name: &str) -> Table {
    flott_hive::table([("uri", format!("thrift://{address}"))], &db.name, name).unwrap()
}

/// A row as Hive reads it, and its partition.
fn parsed(line: &str) -> (Value, &str) {
    let (partition, row) = line.split_once(' ').unwrap();
    (serde_json::from_str(row).unwrap(), partition)
}

#[test]
fn the_sink_passes_the_kit() {
    let Some(db) = database() else { return };
    ["failures", "rescaled", "outage"].into_iter().for_each(|place| create(&db, place));
    let mut proxy = proxy(db.server);
    let address = proxy.address();
    let item = |line: &String| {
        let (row, part) = parsed(line);
        Item {
            id: row["id"].as_i64().unwrap(),
            name: row["name"].as_str().unwrap().into(),
            part: part.parse().unwrap(),
        }
    };
    let check = SinkCheck::new(
        items(),
        |items: &DataStream<Item>, place: &str| table(address, &db, place).write(items).unwrap(),
        |place: &str| {
            // The kit asks in a loop, which would keep two JVMs busy.
            std::thread::sleep(std::time::Duration::from_millis(150));
            db.read(place).iter().map(item).collect()
        },
    );
    check.commits_each_record_once();
    check.goes_on_with_other_parallelism();
    check.outlives_its_server(&mut proxy);
}

#[test]
fn the_scan_passes_the_kit() {
    let Some(db) = database() else { return };
    create(&db, "items");
    for (part, items) in items().chunks(150).enumerate() {
        let rows = Vec::from_iter(items.iter().map(|item| format!("{},{}", item.id, item.name)));
        db.hive("write", "items", json!({"values": [part.to_string()], "rows": rows}));
    }
    let mut proxy = proxy(db.server);
    let table = table(proxy.address(), &db, "items");
    let check = SourceCheck::new(&items(), |env: &StreamEnv| table.read::<Item>(env).unwrap());
    check.reads_each_record_once();
    check.goes_on_with_other_parallelism();
    check.outlives_its_server(&mut proxy);
}

/// A restart of the metastore takes much of the suite's time, so only the long form kills one. The short form cuts the
/// connections to the shared one.
struct Copy {
    db: Database,
    proxy: RefCell<Proxy>,
    is_own: bool,
}

impl Copy {
    fn new(is_own: bool) -> Option<Self> {
        let server = if is_own { &*Box::leak(Box::new(hive::own_metastore()?)) } else { hive::metastore()? };
        let db = Database { server, name: server.fresh_name() };
        let columns = ["id bigint", "amount bigint", "note string"];
        db.hive(
            "create",
            "mirror",
            json!({"columns": columns, "keys": ["part bigint"], "format": "parquet"}),
        );
        Some(Copy { proxy: proxy(server).into(), db, is_own })
    }
}

impl Store for Copy {
    fn job(&self) -> String {
        format!(
            "CREATE CATALOG h WITH ('type' = 'hive', 'uri' = 'thrift://{}');
            INSERT INTO h.{}.mirror /*+ OPTIONS('auto-compaction' = 'true') */ SELECT id, amount, note, MOD(id, 3) FROM source",
            self.proxy.borrow().address(),
            self.db.name
        )
    }

    fn kill(&self) {
        if self.is_own { self.db.server.process().kill() } else { self.proxy.borrow_mut().take_away() }
    }

    fn start(&self) {
        if self.is_own { self.db.server.process().start() } else { self.proxy.borrow_mut().give_back() }
    }

    fn rows(&self) -> Vec<Row> {
        let row = |line: &String| {
            let row = parsed(line).0;
            Row {
                id: row["id"].as_i64().unwrap(),
                amount: row["amount"].as_i64().unwrap(),
                note: row["note"].as_str().map(String::from),
            }
        };
        self.db.read("mirror").iter().map(row).collect()
    }
}

#[test]
fn a_hive_table_is_mirrored_through_kills() {
    let Some(copy) = Copy::new(std::env::var("FLOTT_CHAOS").is_ok()) else { return };
    mirror::appends(&copy);
}

#[test]
fn without_the_metastore_memory_stays_flat() {
    let Some(copy) = Copy::new(false) else { return };
    let job = copy.job();
    // Writing goes on, so row groups fill their 256 MiB. One that ends is copied.
    mirror::memory_stays_flat(&job, &mut *copy.proxy.borrow_mut(), 416);
}

#[test]
fn a_job_whose_table_is_dropped_says_so() {
    let Some(db) = database() else { return };
    create(&db, "items");
    let mut script = Script::start(&format!(
        "{} SELECT * FROM items /*+ OPTIONS('streaming-source.enable' = 'true', 'streaming-source.monitor-interval' = '200 ms') */",
        db.entered()
    ));
    db.hive("write", "items", json!({"values": ["1"], "rows": ["1,first"]}));
    script.wait_for("first");
    db.run("DROP TABLE items");
    let said = script.wait().stderr;
    assert!(said.contains("it no longer exists; create it again"), "{said}");
}
