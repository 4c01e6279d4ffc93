//! Sends requests to one host of a cluster, and moves to the next when that fails.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flott_connectors::bad_record::excerpt;
use flott_schema::{Error, ErrorKind, Result};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;
use ureq::Agent;
use ureq::http::{Method, header};

use super::{Cluster, Fault};

const ANSWER_BYTES_MAX: u64 = 512 << 20;
pub const OPAQUE_ID: &str = "X-Opaque-Id";

/// A name as one step of a path. Lists and wildcards keep their meaning.
pub fn path_segment(name: &str) -> String {
    const ESCAPED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'*').remove(b',');
    utf8_percent_encode(name, ESCAPED).to_string()
}

pub struct Request<'a> {
    pub method: Method,
    pub path: &'a str,
    pub content_type: &'static str,
    pub body: &'a str,
}

impl<'a> Request<'a> {
    pub fn get(path: &'a str) -> Self {
        Request { method: Method::GET, ..Request::post(path, "") }
    }

    pub fn post(path: &'a str, body: &'a str) -> Self {
        Request { method: Method::POST, path, content_type: "application/json", body }
    }
}

pub struct Answer {
    pub status: u16,
    pub text: String,
}

impl Answer {
    /// The text, or the server's error. `what` names the index.
    pub fn success(self, what: &str) -> Result<String> {
        match self.status {
            200..300 => Ok(self.text),
            status => Err(Fault::of_answer(status, &self.text).error(what)),
        }
    }

    pub fn parsed<T: DeserializeOwned>(self, what: &str) -> Result<T> {
        let text = self.success(what)?;
        serde_json::from_str(&text).map_err(|_| Answer::foreign(what, &text))
    }

    /// The error for a text that no search server sends.
    pub fn foreign(what: &str, text: &str) -> Error {
        Error::configuration(format!(
            "{what}: the answer {} is not that of a search server",
            excerpt(text.as_bytes())
        ))
        .with_remedy("check 'hosts' and 'connection.path-prefix'")
    }
}

/// Its clones share their connections.
#[derive(Clone)]
pub struct Client {
    cluster: Arc<Cluster>,
    agent: Agent,
    host: usize,
    /// Shows in the server's list of tasks.
    pub opaque_id: Option<String>,
}

impl Client {
    pub fn new(cluster: &Arc<Cluster>) -> Self {
        let host = cluster.clients.fetch_add(1, Ordering::Relaxed) % cluster.urls.len();
        Client { cluster: cluster.clone(), agent: cluster.http.agent(), host, opaque_id: None }
    }

    /// Tries each host until one answers. Repeating the request must do no harm.
    pub fn send(&mut self, request: &Request<'_>) -> Result<Answer> {
        for _ in 1..self.cluster.urls.len() {
            match self.send_once(request) {
                Err(error) if error.kind() == ErrorKind::Io => {}
                Ok(Answer { status: 502..=504, .. }) => {}
                answer => return answer,
            }
            self.host = (self.host + 1) % self.cluster.urls.len();
        }
        self.send_once(request)
    }

    pub fn send_once(&self, request: &Request<'_>) -> Result<Answer> {
        let url = &self.cluster.urls[self.host];
        self.exchange(url, request).map_err(|error| match error {
            ureq::Error::BodyExceedsLimit(_) => {
                Error::configuration(format!("an answer of {url} exceeds {} MB", ANSWER_BYTES_MAX >> 20))
                    .with_remedy("lower 'scan.fetch-size'")
            }
            error => self.cluster.http.error(url, error),
        })
    }

    fn exchange(&self, url: &str, request: &Request<'_>) -> Result<Answer, ureq::Error> {
        let mut head =
            ureq::http::Request::builder().method(&request.method).uri(format!("{url}{}", request.path));
        if let Some(authorization) = &self.cluster.authorization {
            head = head.header(header::AUTHORIZATION, authorization.header()?);
        }
        if let Some(id) = &self.opaque_id {
            head = head.header(OPAQUE_ID, id);
        }
        let mut response = match request.method {
            Method::GET => self.agent.run(head.body(())?)?,
            _ => {
                self.agent.run(head.header(header::CONTENT_TYPE, request.content_type).body(request.body)?)?
            }
        };
        let bytes = response.body_mut().with_config().limit(ANSWER_BYTES_MAX).read_to_vec()?;
        let text =
            String::from_utf8(bytes).unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into());
        Ok(Answer { status: response.status().as_u16(), text })
    }
}
