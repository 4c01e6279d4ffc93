//! Metrics of jobs, summed over the tasks of a vertex.

use std::fmt::Write;

use super::views::MetricSum;
use super::{Client, ClientError};

impl Client {
    /// Metrics of a vertex, in the requested order; 0 for unknown metrics.
    pub fn sums(&self, job: &str, vertex: &str, metrics: &[String]) -> Result<Vec<u64>, ClientError> {
        let wanted: Vec<String> = metrics.iter().map(|metric| escaped(metric)).collect();
        let path = format!("/jobs/{job}/vertices/{vertex}/subtasks/metrics?agg=sum&get={}", wanted.join(","));
        let found: Vec<MetricSum> = self.get(&path)?;
        let sum = |wanted: &String| {
            found.iter().find(|sum| sum.id == *wanted).map_or(0, |sum| sum.sum.max(0.0) as u64)
        };
        Ok(metrics.iter().map(sum).collect())
    }
}

/// The metric for records read by a source: the output of its first operator.
pub fn read_by_source(first_operator: &str) -> String {
    metric(first_operator, "numRecordsOut")
}

/// The id of an operator metric, with separators in the operator's name replaced.
pub fn metric(operator: &str, name: &str) -> String {
    format!("{}.{name}", operator.replace([' ', '.', ':', ','], "_"))
}

/// Percent-encodes text for a query string.
fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-_.~".contains(&byte) {
            escaped.push(byte as char);
        } else {
            // Writing to a String does not fail.
            let _ = write!(escaped, "%{byte:02X}");
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_are_named_as_the_rest_api_names_them() {
        assert_eq!(metric("Source: Text Files", "numRecordsOut"), "Source__Text_Files.numRecordsOut");
        assert_eq!(escaped("Größe a.b"), "Gr%C3%B6%C3%9Fe%20a.b");
    }
}
