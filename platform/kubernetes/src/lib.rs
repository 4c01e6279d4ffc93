//! Internal to Flott: only what the offered crates re-export is stable.
//!
//! Kubernetes: starts pods on demand and tracks their status.
//!
//! Contents: [`access`], the API server's address and credentials; [`http`], calls to it; [`pod`], pod
//! status; [`pod_template`], builds a pod from the cluster's template; [`words`], error messages with remedies;
//! [`keeper`], which creates, watches and removes pods. Callers: the `flott` command. What must never
//! happen here: knowledge of jobs, workers or coordinators.

pub mod access;
pub mod http;
pub mod keeper;
pub mod pod;
pub mod pod_template;
pub mod words;
