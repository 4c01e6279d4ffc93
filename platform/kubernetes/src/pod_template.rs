//! Builds pods from a `PodTemplate` in the cluster, where users can view, edit and validate it. Per-pod
//! values are filled in here.

use serde_json::{Map, Value, json};

use crate::pod::Reference;

/// A request for a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wanted {
    /// Its name within the cluster.
    pub name: String,
    /// Thousandths of a core.
    pub cpu_milli: u64,
    /// 0 keeps the template's value.
    pub memory_bytes: u64,
    /// Program arguments in addition to the template's.
    pub arguments: Vec<String>,
}

/// What all pods of a cluster have in common.
#[derive(Clone, Debug, PartialEq)]
pub struct PodTemplate {
    /// Name of the cluster; names of pods begin with it.
    pub cluster: String,
    /// The pods' role in the cluster, as a label.
    pub part: String,
    /// The limit as a multiple of the request; at least 1.
    pub cpu_limit_factor: f64,
    pub memory_limit_factor: f64,
}

impl PodTemplate {
    /// The name of a pod.
    pub fn pod(&self, name: &str) -> String {
        format!("{}-{name}", self.cluster)
    }

    /// A pod's name within the cluster.
    pub fn name<'a>(&self, pod: &'a str) -> Option<&'a str> {
        pod.strip_prefix(self.cluster.as_str())?.strip_prefix('-')
    }

    /// The labels by which pods are found.
    fn labels(&self) -> [(&'static str, &str); 3] {
        [
            ("app.kubernetes.io/managed-by", "flott"),
            ("app.kubernetes.io/instance", &self.cluster),
            ("app.kubernetes.io/component", &self.part),
        ]
    }

    /// The label selector for the cluster's pods.
    pub fn selector(&self) -> String {
        self.labels().map(|(key, value)| format!("{key}={value}")).join(",")
    }

    /// Builds the pod for `wanted` from the `PodTemplate` `template`, whose first container runs the program.
    /// The pod is deleted with its owner.
    pub fn render(&self, template: &Value, wanted: &Wanted, owner: &Reference) -> Result<Value, String> {
        let part = |name: &str| template.pointer(&format!("/template/{name}")).cloned().unwrap_or_default();
        let (mut spec, described) = (part("spec"), part("metadata"));
        let mut labels = object(&described["labels"]);
        labels.extend(self.labels().map(|(key, value)| (key.to_string(), value.into())));
        let metadata = json!({
            "name": self.pod(&wanted.name),
            "labels": labels,
            "annotations": object(&described["annotations"]),
            "ownerReferences": [{
                "apiVersion": owner.api_version,
                "kind": owner.kind,
                "name": owner.name,
                "uid": owner.uid,
            }],
        });
        let container = spec.pointer_mut("/containers/0").and_then(Value::as_object_mut);
        let container = container.ok_or("its PodTemplate has no container")?;
        let mut all = container.get("args").and_then(Value::as_array).cloned().unwrap_or_default();
        all.extend(wanted.arguments.iter().map(|argument| argument.as_str().into()));
        container.insert("args".into(), all.into());
        let resources = container.entry("resources").or_insert_with(|| json!({}));
        let mut set = |what: &str, quantity: String, limit: String| {
            for (kind, value) in [("requests", quantity), ("limits", limit)] {
                let mut values = object(&resources[kind]);
                values.insert(what.into(), value.into());
                resources[kind] = values.into();
            }
        };
        let beyond = |amount: u64, factor: f64| (amount as f64 * factor.max(1.0)) as u64;
        set(
            "cpu",
            format!("{}m", wanted.cpu_milli),
            format!("{}m", beyond(wanted.cpu_milli, self.cpu_limit_factor)),
        );
        if wanted.memory_bytes > 0 {
            let limit = beyond(wanted.memory_bytes, self.memory_limit_factor);
            set("memory", wanted.memory_bytes.to_string(), limit.to_string());
        }
        // A pod that ends is replaced by one with a new name.
        spec["restartPolicy"] = "Never".into();
        Ok(json!({ "apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec }))
    }
}

fn object(value: &Value) -> Map<String, Value> {
    value.as_object().cloned().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_is_its_template_with_its_own_name_size_and_owner() {
        let pod_template = PodTemplate {
            cluster: "etl".into(),
            part: "worker".into(),
            cpu_limit_factor: 1.5,
            memory_limit_factor: 1.0,
        };
        let template = json!({
            "kind": "PodTemplate",
            "template": {
                "metadata": { "labels": { "team": "data", "app.kubernetes.io/component": "x" } },
                "spec": {
                    "nodeSelector": { "disk": "ssd" },
                    "containers": [{ "name": "worker", "args": ["worker"], "resources": { "limits": { "nvidia.com/gpu": "1" } } }]
                }
            }
        });
        let wanted = Wanted {
            name: "launched-1-a".into(),
            cpu_milli: 2_000,
            memory_bytes: 1 << 30,
            arguments: vec!["-D".into(), "worker.id=launched-1-a".into()],
        };
        let owner = Reference {
            api_version: "apps/v1".into(),
            kind: "StatefulSet".into(),
            name: "etl".into(),
            uid: "u".into(),
            controller: true,
        };
        let pod = pod_template.render(&template, &wanted, &owner).unwrap();
        assert_eq!(pod["metadata"]["name"], "etl-launched-1-a");
        assert_eq!(pod_template.name("etl-launched-1-a"), Some("launched-1-a"));
        assert_eq!(pod_template.name("etlx-1"), None);
        assert_eq!(
            pod["metadata"]["labels"],
            json!({
                "team": "data",
                "app.kubernetes.io/managed-by": "flott",
                "app.kubernetes.io/instance": "etl",
                "app.kubernetes.io/component": "worker"
            })
        );
        let owner = json!([{ "apiVersion": "apps/v1", "kind": "StatefulSet", "name": "etl", "uid": "u" }]);
        assert_eq!(pod["metadata"]["ownerReferences"], owner);
        assert_eq!(pod["spec"]["nodeSelector"]["disk"], "ssd");
        let container = &pod["spec"]["containers"][0];
        assert_eq!(container["args"], json!(["worker", "-D", "worker.id=launched-1-a"]));
        assert_eq!(
            container["resources"],
            json!({
                "requests": { "cpu": "2000m", "memory": "1073741824" },
                "limits": { "cpu": "3000m", "memory": "1073741824", "nvidia.com/gpu": "1" }
            })
        );
        assert!(pod_template.render(&json!({}), &wanted, &Reference::default()).is_err());
    }
}
