//! `flott sql-gateway`: its protocol, and Flink's own clients.

mod flink_clients;
mod protocol;

use std::sync::Mutex;

use serde_json::{Value, json};

use crate::process::{Started, flott};
use crate::servers::sql::eventually;

struct Gateway {
    process: Mutex<Started>,
    url: String,
    token: String,
}

impl Gateway {
    fn start(arguments: &[&str]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("address");
        let mut command =
            flott(&["sql-gateway", "-Dsql-gateway.endpoint.rest.port=0", "-Dparallelism.default=1"]);
        let process = Mutex::new(Started::new(command.args(arguments).arg("--address-file").arg(&file)));
        eventually(|| file.exists(), true);
        Gateway { process, url: std::fs::read_to_string(file).unwrap().trim().into(), token: String::new() }
    }

    fn call_with(&self, method: &str, path: &str, header: (&str, &str), body: Value) -> (u16, Value) {
        let agent = ureq::Agent::config_builder().proxy(None).http_status_as_error(false).build().new_agent();
        let request = ureq::http::Request::builder()
            .method(method)
            .uri(format!("{}{path}", self.url))
            .header(header.0, header.1);
        let mut answer = match body {
            Value::Null => agent.run(request.body(()).unwrap()),
            body => agent.run(request.body(body.to_string()).unwrap()),
        }
        .unwrap();
        (
            answer.status().as_u16(),
            serde_json::from_str(&answer.body_mut().read_to_string().unwrap()).unwrap(),
        )
    }

    fn call(&self, method: &str, path: &str, body: Value) -> (u16, Value) {
        self.call_with(method, path, ("authorization", &format!("Bearer {}", self.token)), body)
    }

    fn get(&self, path: &str) -> Value {
        self.call("GET", path, Value::Null).1
    }

    /// Returns the session's path.
    fn open(&self) -> String {
        format!(
            "/v2/sessions/{}",
            self.call("POST", "/v2/sessions", json!({})).1["sessionHandle"].as_str().unwrap()
        )
    }

    /// Returns the operation's path.
    fn execute(&self, session: &str, statement: &str) -> String {
        let answer = self.call("POST", &format!("{session}/statements"), json!({"statement": statement})).1;
        format!("{session}/operations/{}", answer["operationHandle"].as_str().unwrap())
    }

    fn pages(&self, operation: &str) -> impl Iterator<Item = Value> {
        let mut next = Some(format!("{operation}/result/0"));
        std::iter::from_fn(move || {
            let page = self.get(&next.take()?);
            next = page["nextResultUri"].as_str().map(String::from);
            Some(page)
        })
        .filter(|page| page["resultType"] != "NOT_READY")
    }

    fn rows(&self, session: &str, statement: &str) -> Result<Value, String> {
        let mut rows = Vec::new();
        for page in self.pages(&self.execute(session, statement)) {
            rows.extend(
                page["results"]["data"]
                    .as_array()
                    .ok_or_else(|| page.to_string())?
                    .iter()
                    .map(|row| row["fields"].clone()),
            );
        }
        Ok(rows.into())
    }
}
