//! Desired and existing pods. Pure: takes requests and API server results, returns reports and the next call.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::pod::{Pod, Stage};
use crate::pod_template::Wanted;

/// A pod that was requested earlier, perhaps by another process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Former {
    pub wanted: Wanted,
    /// Whether it is known to have started.
    pub has_started: bool,
}

/// The status of a requested pod, identified by its name within the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Report {
    /// The pod is blocked, perhaps temporarily.
    Waiting { name: String, reason: String },
    /// The pod is running.
    Started { name: String },
    /// There is no pod and no retry: an identical one would also fail until someone intervenes.
    Refused { name: String, reason: String },
    /// The pod is gone.
    Lost { name: String, reason: String },
}

/// The next request to the API server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Call {
    Delete(String),
    Create(Wanted),
}

/// A requested or existing pod.
#[derive(Clone, Debug, Default)]
struct KnownPod {
    has_started: bool,
    may_go: bool,
    /// The last reported reason for waiting.
    said: Option<String>,
}

/// Tracks desired and existing pods.
#[derive(Debug, Default)]
pub(super) struct Book {
    wanted: VecDeque<(Wanted, Option<String>)>,
    there: BTreeMap<String, KnownPod>,
    /// Pods to delete, whoever created them.
    doomed: BTreeSet<String>,
}

const TOLD_TO_GO: &str = "it was told to end";

impl Book {
    /// Reconciles the initial state: `former` are the pods on record, `pods` this cluster's existing pods by
    /// their names within it. Unknown pods are removed.
    pub(super) fn begin(&mut self, former: Vec<Former>, pods: &[(String, Pod)]) -> Vec<Report> {
        let mut reports = Vec::new();
        for Former { wanted, has_started } in former {
            let is_known = self.there.contains_key(&wanted.name);
            let is_there = pods.iter().any(|(name, _)| *name == wanted.name);
            match (is_known, is_there) {
                // The pod has since been released.
                (true, _) => {}
                (false, true) => {
                    self.there.insert(wanted.name, KnownPod { has_started, ..KnownPod::default() });
                }
                (false, false) if has_started => {
                    reports.push(Report::Lost { name: wanted.name, reason: "its pod is gone".into() });
                }
                (false, false) => self.want(wanted),
            }
        }
        for (name, pod) in pods {
            match self.there.contains_key(name) {
                true => reports.extend(self.seen(name, pod)),
                false => drop(self.doomed.insert(name.clone())),
            }
        }
        reports
    }

    /// Requests another pod.
    pub(super) fn want(&mut self, wanted: Wanted) {
        self.wanted.push_back((wanted, None));
    }

    /// Releases a pod. Its end is reported when it happens.
    pub(super) fn drop(&mut self, name: &str) -> Option<Report> {
        if let Some(index) = self.wanted.iter().position(|(wanted, _)| wanted.name == name) {
            self.wanted.remove(index);
            let reason = "it was not started yet, and is not wanted any more".into();
            return Some(Report::Lost { name: name.into(), reason });
        }
        // A pod may exist even if its name is unknown here.
        self.there.entry(name.into()).or_default().may_go = true;
        self.doomed.insert(name.into());
        None
    }

    /// The next call. Unchanged until [`Book::created`] or a similar method records its outcome.
    pub(super) fn next(&self) -> Option<Call> {
        let delete = self.doomed.first().map(|name| Call::Delete(name.clone()));
        delete.or_else(|| self.wanted.front().map(|(wanted, _)| Call::Create(wanted.clone())))
    }

    /// The first pod in the queue was created.
    pub(super) fn created(&mut self) {
        if let Some((wanted, said)) = self.wanted.pop_front() {
            self.there.insert(wanted.name, KnownPod { said, ..KnownPod::default() });
        }
    }

    /// The first pod in the queue was permanently rejected.
    pub(super) fn refused(&mut self, reason: String) -> Option<Report> {
        let (wanted, _) = self.wanted.pop_front()?;
        Some(Report::Refused { name: wanted.name, reason })
    }

    /// No pod can be created now, for this reason.
    pub(super) fn held_up(&mut self, reason: &str) -> Vec<Report> {
        let news = self.wanted.iter_mut().filter(|(_, said)| said.as_deref() != Some(reason));
        let report = |(wanted, said): &mut (Wanted, Option<String>)| {
            *said = Some(reason.into());
            Report::Waiting { name: wanted.name.clone(), reason: reason.into() }
        };
        news.map(report).collect()
    }

    /// The API server has accepted a pod's deletion, or never will.
    pub(super) fn deleted(&mut self, name: &str) {
        self.doomed.remove(name);
    }

    /// Records a pod's current status from the API server.
    pub(super) fn seen(&mut self, name: &str, pod: &Pod) -> Option<Report> {
        let known = self.there.get_mut(name)?;
        let name = name.to_string();
        match pod.stage() {
            Stage::Running if !known.has_started => {
                known.has_started = true;
                Some(Report::Started { name })
            }
            Stage::Coming(Some(reason)) if !known.may_go && known.said.as_ref() != Some(&reason) => {
                known.said = Some(reason.clone());
                Some(Report::Waiting { name, reason })
            }
            Stage::Running | Stage::Coming(_) => None,
            Stage::Hopeless(reason) => {
                let may_go = known.may_go;
                self.forget(&name);
                Some(match may_go {
                    true => Report::Lost { name, reason: TOLD_TO_GO.into() },
                    false => Report::Refused { name, reason },
                })
            }
            Stage::Ended(reason) => {
                let reason = if known.may_go { TOLD_TO_GO.into() } else { reason };
                self.forget(&name);
                Some(Report::Lost { name, reason })
            }
        }
    }

    /// Stops tracking an unusable pod and schedules its deletion.
    fn forget(&mut self, name: &str) {
        self.there.remove(name);
        self.doomed.insert(name.into());
    }

    /// The pod no longer exists.
    pub(super) fn gone(&mut self, name: &str) -> Option<Report> {
        self.doomed.remove(name);
        let known = self.there.remove(name)?;
        let reason = if known.may_go { TOLD_TO_GO } else { "its pod was deleted" };
        Some(Report::Lost { name: name.into(), reason: reason.into() })
    }

    /// Reconciles with a full list of pods after a gap in the watch.
    pub(super) fn listed(&mut self, pods: &[(String, Pod)]) -> Vec<Report> {
        let is_gone = |name: &&String| !pods.iter().any(|(there, _)| there == *name);
        let gone: Vec<String> = self.there.keys().filter(is_gone).cloned().collect();
        let mut reports: Vec<Report> = gone.iter().filter_map(|name| self.gone(name)).collect();
        reports.extend(pods.iter().filter_map(|(name, pod)| self.seen(name, pod)));
        reports
    }
}
