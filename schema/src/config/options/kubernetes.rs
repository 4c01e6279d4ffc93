//! Clusters on Kubernetes.

use crate::config::option::options;

/// Whether this is a valid object name that leaves space for a suffix.
fn is_name(name: &str) -> bool {
    let is_letter = |letter: u8| letter.is_ascii_lowercase() || letter.is_ascii_digit();
    (1..=45).contains(&name.len())
        && name.as_bytes()[0].is_ascii_lowercase()
        && name.bytes().all(|letter| is_letter(letter) || letter == b'-')
        && !name.ends_with('-')
}

options! {
    "Kubernetes";

    /// Name of the cluster: names of its objects begin with it.
    KUBERNETES_CLUSTER_ID: String = "kubernetes.cluster-id", default("flott"),
        check(|name| is_name(name), "at most 45 small letters, digits and hyphens, a letter first");

    /// Namespace of the cluster. Not set: that of the coordinator's pod.
    KUBERNETES_NAMESPACE: Option<String> = "kubernetes.namespace";

    /// Cores of a worker's pod; -1: as many as it has slots. Its memory is `worker.memory`.
    KUBERNETES_WORKER_CPU: f64 = "kubernetes.taskmanager.cpu.amount", default("-1.0"),
        check(|cores| *cores == -1.0 || *cores > 0.0, "-1 or a number above 0");

    /// CPU limit of a worker's pod, as a multiple of its cores; usable when the node has spare capacity.
    KUBERNETES_WORKER_CPU_LIMIT: f64 = "kubernetes.taskmanager.cpu.limit-factor", default("1.0"),
        check(|factor| *factor >= 1.0, "a number of at least 1");

    /// Memory limit of a worker's pod, as a multiple of its memory.
    KUBERNETES_WORKER_MEMORY_LIMIT: f64 = "kubernetes.taskmanager.memory.limit-factor", default("1.0"),
        check(|factor| *factor >= 1.0, "a number of at least 1");

    /// Folder with the token of the service account, the certificate of the API server's authority and the namespace, as Kubernetes mounts it.
    KUBERNETES_ACCOUNT_DIR: String = "coordinator.kubernetes.account-dir",
        default("/var/run/secrets/kubernetes.io/serviceaccount");
}
