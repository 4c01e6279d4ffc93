//! The book: each pod is requested once, and its end is reported once.

use super::book::{Book, Call, Former, Report};
use crate::pod::Pod;
use crate::pod_template::Wanted;

fn wanted(name: &str) -> Wanted {
    Wanted { name: name.into(), cpu_milli: 1_000, memory_bytes: 0, arguments: Vec::new() }
}

fn pod(phase: &str) -> Pod {
    let mut pod = Pod::default();
    pod.status.phase = phase.into();
    pod
}

fn listed(pods: &[(&str, &str)]) -> Vec<(String, Pod)> {
    pods.iter().map(|(name, phase)| (name.to_string(), pod(phase))).collect()
}

fn lost(name: &str, reason: &str) -> Report {
    Report::Lost { name: name.into(), reason: reason.into() }
}

#[test]
fn a_pod_that_is_wanted_is_made_started_and_ends() {
    let mut book = Book::default();
    book.want(wanted("a"));
    assert_eq!(book.next(), Some(Call::Create(wanted("a"))));
    assert_eq!(book.held_up("no room"), [Report::Waiting { name: "a".into(), reason: "no room".into() }]);
    // Reported only once.
    assert_eq!(book.held_up("no room"), []);
    book.created();
    assert_eq!(book.next(), None);
    assert_eq!(book.seen("a", &pod("Pending")), None);
    assert_eq!(book.seen("a", &pod("Running")), Some(Report::Started { name: "a".into() }));
    assert_eq!(book.seen("a", &pod("Running")), None);
    assert_eq!(book.seen("a", &pod("Failed")), Some(lost("a", "it has ended")));
    // The leftover pod is deleted, and its end is reported once.
    assert_eq!(book.next(), Some(Call::Delete("a".into())));
    book.deleted("a");
    assert_eq!((book.gone("a"), book.next()), (None, None));
}

#[test]
fn what_may_go_goes_wherever_it_is() {
    let mut book = Book::default();
    book.want(wanted("a"));
    assert_eq!(book.drop("a"), Some(lost("a", "it was not started yet, and is not wanted any more")));
    assert_eq!(book.next(), None);

    book.want(wanted("b"));
    book.created();
    assert_eq!(book.drop("b"), None);
    assert_eq!(book.next(), Some(Call::Delete("b".into())));
    book.deleted("b");
    assert_eq!(book.seen("b", &pod("Running")), Some(Report::Started { name: "b".into() }));
    assert_eq!(book.gone("b"), Some(lost("b", "it was told to end")));

    // The end of an unknown pod is reported too.
    assert_eq!(book.drop("c"), None);
    assert_eq!(book.next(), Some(Call::Delete("c".into())));
    assert_eq!(book.gone("c"), Some(lost("c", "it was told to end")));
    assert_eq!(book.next(), None);
}

#[test]
fn the_next_leader_goes_on_with_what_is_there() {
    let mut book = Book::default();
    // Released before the first listing.
    assert_eq!(book.drop("released"), None);
    let former = |name: &str, has_started| Former { wanted: wanted(name), has_started };
    let former =
        vec![former("runs", true), former("lost", true), former("asked", false), former("came", false)];
    let pods =
        listed(&[("runs", "Running"), ("came", "Running"), ("stray", "Running"), ("released", "Running")]);
    let reports = book.begin(former, &pods);
    assert!(reports.contains(&lost("lost", "its pod is gone")), "{reports:?}");
    assert!(reports.contains(&Report::Started { name: "came".into() }), "{reports:?}");
    assert!(!reports.contains(&Report::Started { name: "runs".into() }), "{reports:?}");
    let mut calls = Vec::new();
    while let Some(call) = book.next() {
        match &call {
            Call::Delete(name) => book.deleted(name),
            Call::Create(_) => book.created(),
        }
        calls.push(call);
    }
    assert_eq!(
        calls,
        [Call::Delete("released".into()), Call::Delete("stray".into()), Call::Create(wanted("asked"))]
    );
}

#[test]
fn what_happened_while_nobody_listened_is_told() {
    let mut book = Book::default();
    for name in ["a", "b", "c"] {
        book.want(wanted(name));
        book.created();
    }
    let reports = book.listed(&listed(&[("a", "Running"), ("b", "Failed")]));
    assert_eq!(
        reports,
        [lost("c", "its pod was deleted"), Report::Started { name: "a".into() }, lost("b", "it has ended")]
    );
}

#[test]
fn a_pod_that_never_will_run_is_removed() {
    let mut book = Book::default();
    book.want(wanted("a"));
    book.created();
    let text = r#"{"status":{"phase":"Pending","containerStatuses":[{"image":"x","state":{"waiting":{"reason":"InvalidImageName","message":"m"}}}]}}"#;
    let pod: Pod = serde_json::from_str(text).unwrap();
    assert!(matches!(book.seen("a", &pod), Some(Report::Refused { .. })));
    assert_eq!((book.next(), book.seen("a", &pod)), (Some(Call::Delete("a".into())), None));
}
