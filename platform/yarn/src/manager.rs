//! The ResourceManager's REST API: cluster resources, and the application lifecycle as a client sees it.

use flott_hadoop::http::{Answer, Http};
use flott_hadoop::site::Manager;
use flott_schema::nearest::nearest;
use flott_schema::{Error, ErrorKind, Result};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use ureq::http::Method;

use crate::launch::Launch;

/// Calls the ResourceManagers of a cluster.
#[derive(Clone, Debug)]
pub struct ResourceManager {
    http: Http,
    managers: Vec<Manager>,
}

/// Memory and cores.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct Room {
    #[serde(rename = "memory")]
    pub memory_mb: u64,
    #[serde(rename = "vCores")]
    pub cores: u32,
}

/// An application that may be submitted.
#[derive(Clone, Debug, Deserialize)]
pub struct NewApplication {
    #[serde(rename = "application-id")]
    pub id: String,
    /// The maximum container size.
    #[serde(rename = "maximum-resource-capability")]
    pub maximum: Room,
}

/// The specification of an application.
#[derive(Clone, Debug, Default)]
pub struct Submission {
    pub name: String,
    /// The application type, for display.
    pub kind: String,
    pub queue: String,
    /// Memory of the master.
    pub memory_mb: u64,
    pub cores: u32,
    pub priority: Option<u32>,
    /// Maximum master attempts.
    pub attempts: u32,
    /// Failures older than this do not count.
    pub failures_validity_ms: Option<u64>,
    pub node_label: Option<String>,
    pub tags: Vec<String>,
    pub launch: Launch,
}

/// The cluster's resources.
#[derive(Clone, Copy, Debug, Deserialize)]
pub struct Metrics {
    #[serde(rename = "totalMB", default)]
    pub total_mb: u64,
    #[serde(rename = "availableMB", default)]
    pub available_mb: i64,
    #[serde(rename = "totalVirtualCores", default)]
    pub total_cores: u64,
    #[serde(rename = "availableVirtualCores", default)]
    pub available_cores: i64,
    #[serde(rename = "activeNodes", default)]
    pub nodes: u32,
}

/// The status of an application.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    pub id: String,
    #[serde(default)]
    pub name: String,
    #[serde(default)]
    pub application_type: String,
    /// NEW to FINISHED, FAILED or KILLED.
    pub state: String,
    #[serde(default)]
    pub final_status: String,
    #[serde(default)]
    pub diagnostics: String,
    #[serde(default)]
    pub tracking_url: Option<String>,
    /// The location of the master's log.
    #[serde(default)]
    pub am_container_logs: Option<String>,
}

impl Report {
    /// Whether the application has ended.
    pub fn has_ended(&self) -> bool {
        matches!(self.state.as_str(), "FINISHED" | "FAILED" | "KILLED")
    }

    /// Why the application has ended or is still waiting, in one line.
    pub fn reason(&self) -> String {
        let lines = self.diagnostics.lines().map(str::trim).filter(|line| !line.is_empty());
        let lines: Vec<&str> = lines.take(REASON_LINES_MAX).collect();
        lines.join(" ")
    }
}

/// The number of useful lines in YARN's diagnostics; stack traces follow.
const REASON_LINES_MAX: usize = 4;

#[derive(Deserialize)]
struct ClusterMetrics {
    #[serde(rename = "clusterMetrics")]
    metrics: Metrics,
}

#[derive(Deserialize)]
struct App {
    app: Report,
}

impl ResourceManager {
    /// Calls as `user`.
    pub fn new(managers: Vec<Manager>, user: &str) -> Self {
        Self::over(managers, Http::new(user))
    }

    /// Calls with the login and the certificate authorities of `http`.
    pub fn over(managers: Vec<Manager>, http: Http) -> Self {
        ResourceManager { http, managers }
    }

    /// Requests an application id and the maximum container size.
    pub fn new_application(&self) -> Result<NewApplication> {
        self.parse(&self.call(Method::POST, "/ws/v1/cluster/apps/new-application", Some(""))?)
    }

    /// Submits an application, which starts its master.
    pub fn submit(&self, id: &str, submission: &Submission) -> Result<()> {
        let mut body = json!({
            "application-id": id,
            "application-name": submission.name,
            "application-type": submission.kind,
            "queue": submission.queue,
            "max-app-attempts": submission.attempts,
            "keep-containers-across-application-attempts": true,
            "resource": { "memory": submission.memory_mb, "vCores": submission.cores },
            "am-container-spec": submission.launch.json(),
        });
        let more: [(&str, Option<Value>); 4] = [
            ("priority", submission.priority.map(Value::from)),
            ("attempt-failures-validity-interval", submission.failures_validity_ms.map(Value::from)),
            ("app-node-label-expression", submission.node_label.clone().map(Value::from)),
            ("application-tags", (!submission.tags.is_empty()).then(|| json!({ "tag": submission.tags }))),
        ];
        for (key, value) in more {
            if let Some(value) = value {
                body[key] = value;
            }
        }
        let answer = self.call(Method::POST, "/ws/v1/cluster/apps", Some(&body.to_string()))?;
        match answer.is_success() {
            true => Ok(()),
            false => Err(refused(&answer)),
        }
    }

    /// The status of an application; `None` if it does not exist.
    pub fn report(&self, id: &str) -> Result<Option<Report>> {
        let answer = self.call(Method::GET, &format!("/ws/v1/cluster/apps/{id}"), None)?;
        match answer.status {
            404 => Ok(None),
            _ => self.parse::<App>(&answer).map(|it| Some(it.app)),
        }
    }

    /// Kills an application and all its containers.
    pub fn kill(&self, id: &str) -> Result<()> {
        let path = format!("/ws/v1/cluster/apps/{id}/state");
        let answer = self.call(Method::PUT, &path, Some("{\"state\":\"KILLED\"}"))?;
        match answer.is_success() {
            true => Ok(()),
            false => Err(refused(&answer)),
        }
    }

    /// The cluster's resources.
    pub fn metrics(&self) -> Result<Metrics> {
        let answer = self.call(Method::GET, "/ws/v1/cluster/metrics", None)?;
        self.parse::<ClusterMetrics>(&answer).map(|it| it.metrics)
    }

    /// Rejects an unknown queue and suggests the closest name. Accepts any if queues are created on demand.
    pub fn check_queue(&self, queue: &str) -> Result<()> {
        let scheduler: Value = self.parse(&self.call(Method::GET, "/ws/v1/cluster/scheduler", None)?)?;
        let info = &scheduler["scheduler"]["schedulerInfo"];
        let leaves = leaves(info);
        if info["type"] != "capacityScheduler" || leaves.is_empty() || has_queue(info, queue) {
            return Ok(());
        }
        let names: Vec<&str> = leaves.iter().map(String::as_str).collect();
        let advice = match nearest(queue, names.iter().copied()) {
            Some(name) => format!("did you mean {name}?"),
            None => format!("there are: {}", names.join(", ")),
        };
        Err(Error::configuration(format!("YARN has no queue '{queue}'; {advice}")))
    }

    fn parse<T: DeserializeOwned>(&self, answer: &Answer) -> Result<T> {
        if !answer.is_success() {
            return Err(refused(answer));
        }
        serde_json::from_str(&answer.text).map_err(|error| {
            Error::bad_input(format!("the answer of the ResourceManager cannot be read: {error}"))
        })
    }

    /// Tries each ResourceManager until the active one responds.
    fn call(&self, method: Method, path: &str, json: Option<&str>) -> Result<Answer> {
        let mut reasons = Vec::new();
        for manager in &self.managers {
            match self.http.call(method.clone(), &manager.web, path, json) {
                // A standby redirects to the active one, or returns a notice page.
                Ok(answer)
                    if (300..400).contains(&answer.status)
                        || answer.text.starts_with("This is standby RM") =>
                {
                    reasons.push(format!("{} is on standby", manager.web));
                }
                Ok(answer) => return Ok(answer),
                Err(error) if error.kind() == ErrorKind::Configuration => return Err(error),
                Err(error) => reasons.push(error.message().to_string()),
            }
        }
        Err(Error::new(
            ErrorKind::Io,
            format!(
                "no YARN ResourceManager answers ({}); is it started, and does yarn-site.xml name it \
                 (yarn.resourcemanager.hostname, yarn.resourcemanager.webapp.address)?",
                reasons.join("; ")
            ),
        ))
    }
}

fn refused(answer: &Answer) -> Error {
    if answer.text.contains("default static user") {
        return Error::configuration("the ResourceManager's REST API authenticates nobody")
            .with_remedy("set hadoop.http.authentication.type to kerberos there");
    }
    Error::new(ErrorKind::Resources, format!("YARN refuses: {}", answer.complaint()))
}

/// The child queues.
fn children(queue: &Value) -> &[Value] {
    queue["queues"]["queue"].as_array().map_or(&[], Vec::as_slice)
}

/// The names of the queues that accept applications.
fn leaves(queue: &Value) -> Vec<String> {
    let children = children(queue);
    if children.is_empty() {
        return queue["queueName"].as_str().map(str::to_string).into_iter().collect();
    }
    children.iter().flat_map(leaves).collect()
}

/// Whether there is a queue of this name or path.
fn has_queue(queue: &Value, wanted: &str) -> bool {
    let is = |key: &str| queue[key].as_str() == Some(wanted);
    is("queueName") || is("queuePath") || children(queue).iter().any(|child| has_queue(child, wanted))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queues_are_found_by_name_and_path() {
        let queue = json!({ "queueName": "root", "queuePath": "root", "queues": { "queue": [
            { "queueName": "default", "queuePath": "root.default" },
            { "queueName": "dev", "queuePath": "root.dev", "queues": { "queue": [
                { "queueName": "night", "queuePath": "root.dev.night" }
            ]}},
        ]}});
        assert_eq!(leaves(&queue), ["default", "night"]);
        assert!(["night", "root.dev.night", "default"].iter().all(|name| has_queue(&queue, name)));
        assert!(!has_queue(&queue, "nigh"));
    }
}
