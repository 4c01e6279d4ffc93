//! Clusters on Kubernetes, for the command line.
//!
//! [`launcher`] starts worker pods at the coordinator's request. Calls to the API server belong in
//! `flott-kubernetes`, never here.

pub mod launcher;
