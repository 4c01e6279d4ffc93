//! Applications as in Flink 2.3: one per job.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{Value, json};

use super::Body;
use super::jobs::{JobSummary, newest_first};
use super::times::{Span, Timestamps};
use crate::machine::{ClusterState, JobRecord, JobState};

#[derive(Serialize)]
struct Application {
    id: String,
    name: String,
    #[serde(flatten)]
    span: Span,
    status: &'static str,
    jobs: Value,
}

impl Application {
    fn of(job: &JobRecord, now_ms: u64, jobs: Value) -> Self {
        let status = match job.state() {
            JobState::Restarting => JobState::Running.word(),
            JobState::Cancelling => "CANCELING",
            other => other.word(),
        };
        let name = job.graph().name.clone();
        Application { id: job.id().to_string(), name, span: Span::of_job(job, now_ms), status, jobs }
    }
}

/// `/applications/overview`.
pub(in crate::rest) fn applications(state: &ClusterState, now_ms: u64) -> Body {
    let short =
        |job: &JobRecord| Application::of(job, now_ms, json!(BTreeMap::from([(job.state().word(), 1)])));
    Body::of(&json!({ "applications": newest_first(state).into_iter().map(short).collect::<Vec<_>>() }))
}

/// `/applications/:applicationid`.
pub(in crate::rest) fn application(job: &JobRecord, now_ms: u64) -> Body {
    #[derive(Serialize)]
    struct Detail<'a> {
        #[serde(flatten)]
        application: Application,
        timestamps: Timestamps<'a>,
    }
    let application = Application::of(job, now_ms, json!([JobSummary::of(job, now_ms)]));
    Body::of(&Detail { application, timestamps: Timestamps(job) })
}

/// `/applications/:applicationid/exceptions`: the failure that ended the application.
pub(in crate::rest) fn application_exceptions(job: &JobRecord) -> Body {
    let latest = job.exceptions().latest().next_back().filter(|_| job.state() == JobState::Failed);
    let entries = latest.into_iter().map(|exception| {
        let error = exception.cause.to_error();
        json!({
            "exceptionName": super::exceptions::class_of(error.kind()),
            "stacktrace": super::exceptions::trace(&error),
            "timestamp": exception.at_ms,
            "jobId": job.id().to_string(),
        })
    });
    Body::of(&json!({ "exceptionHistory": { "entries": entries.collect::<Vec<_>>() } }))
}
