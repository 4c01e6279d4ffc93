//! `examples/apps/search`, started as a user does, but with the shared search server.

use std::net::TcpStream;
use std::process::Command;

use serde_json::{Value, json};

use super::{Running, get};
use crate::process::{Started, flott_path, root, run};
use crate::servers::sql::eventually;
use crate::servers::{fetch, script, search};

#[test]
fn the_page_follows_the_database_until_ctrl_c_stops_all() {
    let Some(index) = search::index() else { return };
    let Some(()) = flott_testing::or_skip(fetch(&mut script("postgres.sh"))) else { return };
    let (database, page) = (flott_ports::address(), flott_ports::address());
    let mut command = Command::new(root().join("examples/apps/search/run.sh"));
    command.env("FLOTT_BIN", flott_path()).env("SEARCH_URL", index.url()).env("SEARCH_INDEX", &index.name);
    command.env("POSTGRES_PORT", database.port().to_string()).env("PAGE_PORT", page.port().to_string());
    let mut running = Running(Some(Started::new(&mut command)));
    running.line_with(&format!("http://{page}"));
    let example = running.line_with("UPDATE");
    let shell = |line: &str| run(Command::new("sh").args(["-c", line])).succeeded();
    let change = |sql: &str| shell(&format!("{} -c \"{sql}\"", example.split_once(" -c ").unwrap().0));
    let found = |words: &str, field: &str| {
        let answer: Value = serde_json::from_str(&get(page, &format!("/search?q={words}"))).unwrap();
        json!(Vec::from_iter(answer["products"].as_array().unwrap().iter().map(|product| &product[field])))
    };
    assert!(get(page, "/").contains("type=\"search\""));
    eventually(|| found("walnut+des", "in_stock"), json!([7]));
    shell(&example);
    eventually(|| found("walnut+des", "price"), json!([399.0]));
    change("UPDATE shops SET name = '<b>木工</b>' WHERE id = 1; DELETE FROM stock WHERE product_id = 1");
    eventually(
        || [found("walnut+des", "shop"), found("walnut+des", "in_stock")],
        [json!(["<b>木工</b>"]), json!([0])],
    );
    change("DELETE FROM products WHERE id = 1");
    eventually(|| found("walnut+des", "id"), json!([]));
    assert_eq!(found("%22%7D%5C+AND+(", "id"), json!([]));
    let ended = running.interrupt().unwrap();
    assert_eq!(ended.code, Some(130), "{ended:?}");
    assert!(TcpStream::connect(database).is_err() && TcpStream::connect(page).is_err());
}
