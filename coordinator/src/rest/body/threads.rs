//! Thread dumps.

use flott_schema::stats::ThreadInfo;
use serde_json::json;

use super::Body;

/// `/.../thread-dump`: one line per thread, where Java prints many.
pub(in crate::rest) fn threads(threads: &[ThreadInfo]) -> Body {
    let line = |thread: &ThreadInfo| {
        let ThreadInfo { process, job, id, name, state, cpu_ms, waits_in } = thread;
        let of = job.map_or_else(String::new, |job| format!(" of the executor of job {job}"));
        let place = if waits_in.is_empty() { String::new() } else { format!(" in {waits_in}") };
        let does = match state.as_str() {
            "R" => "runs",
            "D" => "waits for a disk",
            "T" | "t" => "is stopped",
            _ => "waits",
        };
        let text =
            format!("\"{name}\" Id={id} {does}{place}, {cpu_ms} ms of CPU time, process {process}{of}\n");
        json!({ "threadName": name, "stringifiedThreadInfo": text })
    };
    Body::of(&json!({ "threadInfos": threads.iter().map(line).collect::<Vec<_>>() }))
}

#[cfg(test)]
mod tests {
    use flott_schema::ids::JobId;

    use super::*;

    #[test]
    fn a_thread_is_a_line() {
        let thread = ThreadInfo {
            process: 7,
            job: Some(JobId(1)),
            id: 9,
            name: "slot-0".into(),
            state: "S".into(),
            cpu_ms: 12,
            waits_in: "ep_poll".into(),
        };
        let text = String::from_utf8(threads(&[thread]).0).unwrap();
        let wanted = format!(
            r#"\"slot-0\" Id=9 waits in ep_poll, 12 ms of CPU time, process 7 of the executor of job {}\n"#,
            JobId(1)
        );
        assert!(text.contains(&wanted), "{text}");
    }
}
