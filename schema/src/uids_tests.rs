use super::*;
use crate::ids::{JobId, TaskId};
use crate::snapshot::{ListMode, ListSnapshot, ManifestVertex, OperatorSnapshot, SnapshotKind, TaskSnapshot};

/// A program's operators, each as name, source and uid; the last two may be empty.
fn program(named: &[(&str, &str, &str)]) -> Vec<OperatorSpec> {
    let mut uids = Uids::beside(named.iter().map(|(_, _, uid)| *uid).filter(|uid| !uid.is_empty()));
    let spec = |(name, source, uid): &(&str, &str, &str)| {
        let [uid, source] = [uid, source].map(|text| Some(*text).filter(|text| !text.is_empty()));
        let uid = uids.next(uid, name, source);
        OperatorSpec { id: OperatorId::of_uid(&uid), uid, name: (*name).into() }
    };
    named.iter().map(spec).collect()
}

fn uids_of(operators: &[OperatorSpec]) -> Vec<&str> {
    operators.iter().map(|operator| operator.uid.as_str()).collect()
}

/// The same program with legacy positional uids.
fn by_position(mut operators: Vec<OperatorSpec>) -> Vec<OperatorSpec> {
    for (position, operator) in operators.iter_mut().enumerate() {
        if is_default(operator) {
            operator.uid = format!("{}-{position}", operator.name);
            operator.id = OperatorId::of_uid(&operator.uid);
        }
    }
    operators
}

/// A snapshot of a job in which each operator is a vertex of its own, and its state is its position.
fn snapshot(operators: &[OperatorSpec]) -> Manifest {
    let vertices = operators.iter().map(|operator| ManifestVertex {
        vertex: operator.id.into(),
        name: operator.name.clone(),
        parallelism: 1,
        max_parallelism: 128,
        operators: vec![ManifestOperator {
            operator: operator.id,
            uid: operator.uid.clone(),
            name: operator.name.clone(),
        }],
    });
    let task = |(position, operator): (usize, &OperatorSpec)| {
        let list = ListSnapshot {
            name: "position".into(),
            mode: ListMode::Split,
            item_type: String::new(),
            items: vec![vec![position as u8]],
            file: None,
        };
        TaskSnapshot {
            task: TaskId { vertex: operator.id.into(), subtask: 0 },
            finished: false,
            operators: vec![OperatorSnapshot {
                operator: Some(operator.id),
                lists: vec![list],
                ..OperatorSnapshot::default()
            }],
            channels: Vec::new(),
            times: Default::default(),
        }
    };
    Manifest {
        job: JobId(1),
        job_name: "job".into(),
        checkpoint: 1,
        kind: SnapshotKind::Checkpoint,
        timestamp_ms: 0,
        vertices: vertices.collect(),
        tasks: operators.iter().enumerate().map(task).collect(),
    }
}

/// For each operator of `now`, the position of the one in `before` whose state it gets.
fn taken_over(before: &[OperatorSpec], now: &[OperatorSpec]) -> Vec<Option<u8>> {
    let mut manifest = snapshot(before);
    adopt(&mut manifest, now);
    let state_of = |operator: &OperatorSpec| {
        let mut tasks =
            manifest.tasks.iter().filter(|task| task.operators[0].operator == Some(operator.id)).inspect(
                |task| {
                    assert_eq!(task.task.vertex, operator.id.into());
                    assert!(manifest.vertices.iter().any(|vertex| vertex.vertex == task.task.vertex));
                },
            );
        let state = tasks.next().map(|task| task.operators[0].lists[0].items[0][0]);
        assert!(tasks.next().is_none(), "two states for {operator:?}");
        state
    };
    now.iter().map(state_of).collect()
}

const ORDERS: (&str, &str, &str) = ("Source: Orders", "", "");
const SUM: (&str, &str, &str) = ("Sum", "Orders", "");
const MAP: (&str, &str, &str) = ("Map", "Orders", "");

#[test]
fn a_uid_is_not_changed_by_edits_elsewhere() {
    let before = program(&[ORDERS, MAP, SUM, SUM]);
    let expected = ["Source: Orders #1", "Map of Orders #1", "Sum of Orders #1", "Sum of Orders #2"];
    assert_eq!(uids_of(&before), expected);
    let clicks = ("Source: Clicks", "", "");
    let now =
        program(&[clicks, ("Sum", "Clicks", ""), ORDERS, MAP, MAP, ("Sum", "Orders", "total"), SUM, SUM]);
    assert_eq!(taken_over(&before, &now), [None, None, Some(0), Some(1), None, None, Some(3), None]);
    // A default uid may be set explicitly.
    let named = program(&[ORDERS, MAP, ("Sum", "Orders", "Sum of Orders #1"), SUM]);
    assert_eq!(uids_of(&named), expected);
}

#[test]
fn every_operator_gets_a_uid_of_its_own_that_a_graph_may_have() {
    let long = "n".repeat(NAME_BYTES_MAX);
    let operators = program(&[
        ("A of B", "C", ""),
        ("A", "B of C", ""),
        ("A", "B of C", ""),
        ("A", "x", "A of B of C #2"),
        (&long, &long, ""),
        (&long, &long, ""),
    ]);
    let uids: HashSet<&str> = uids_of(&operators).into_iter().collect();
    assert_eq!(uids.len(), operators.len(), "{uids:?}");
    assert!(uids.iter().all(|uid| uid.len() <= NAME_BYTES_MAX));
}

#[test]
fn state_that_is_stored_by_position_is_found_again() {
    let before = by_position(program(&[ORDERS, MAP, SUM, MAP, SUM, ("Sum", "Orders", "total")]));
    assert_eq!(uids_of(&before)[1..4], ["Map-1", "Sum-2", "Map-3"]);
    let all = |count: u8| (0..count).map(Some).collect::<Vec<_>>();
    let total = ("Sum", "Orders", "total");
    assert_eq!(taken_over(&before, &program(&[ORDERS, MAP, SUM, MAP, SUM, total])), all(6));
    // After a new operator.
    let filter = ("Filter", "Orders", "");
    let found = taken_over(&before, &program(&[ORDERS, filter, MAP, SUM, MAP, SUM, total]));
    assert_eq!(found, [Some(0), None, Some(1), Some(2), Some(3), Some(4), Some(5)]);
    // One more of the same name, at the end.
    let found = taken_over(&before, &program(&[ORDERS, MAP, SUM, MAP, SUM, total, SUM]));
    assert_eq!(found, [Some(0), Some(1), Some(2), Some(3), Some(4), Some(5), None]);
    // One more in between: which one is new is ambiguous.
    let found = taken_over(&before, &program(&[ORDERS, MAP, SUM, SUM, MAP, SUM, total]));
    assert_eq!(found, [Some(0), Some(1), None, None, Some(3), None, Some(5)]);
}

#[test]
fn state_is_found_again_behind_another_source_but_not_by_an_operator_that_is_new_as_well() {
    let (before, queue) = (program(&[ORDERS, SUM]), ("Source: Queue", "", ""));
    assert_eq!(taken_over(&before, &program(&[queue, ("Sum", "Queue", "")])), [None, Some(1)]);
    assert_eq!(taken_over(&before, &program(&[queue, ("Sum", "Queue", ""), ORDERS])), [None, None, Some(0)]);
    assert_eq!(taken_over(&before, &program(&[queue, ("Sum", "Queue", "sum")])), [None, None]);
}

#[test]
fn one_more_of_a_name_is_refused_until_it_is_said_whose_state_is_whose() {
    let manifest = snapshot(&program(&[ORDERS, SUM, MAP]));
    let doubts_of = |named: &[(&str, &str, &str)]| {
        let operators = program(named);
        let unnamed: Vec<OperatorId> = operators
            .iter()
            .zip(named)
            .filter(|(_, (.., uid))| uid.is_empty())
            .map(|(operator, _)| operator.id)
            .collect();
        doubts(&manifest, &operators, |id| unnamed.contains(&id))
    };
    assert_eq!(doubts_of(&[ORDERS, SUM, MAP, ("Max", "Orders", "")]), [""; 0]);
    let found = doubts_of(&[ORDERS, SUM, SUM, MAP]);
    assert!(matches!(&found[..], [why] if why.contains(r#".uid("Sum of Orders #1")"#)), "{found:?}");
    assert_eq!(doubts_of(&[ORDERS, SUM, ("Sum", "Orders", "Sum of Orders #1"), MAP]), [""; 0]);
    assert_eq!(doubts_of(&[ORDERS, MAP]), [""; 0], "what is gone is refused elsewhere");
}

#[test]
fn only_uids_that_nobody_gave_are_taken_for_such() {
    let cases = [
        ("Sum", "Sum-5", Some(Made::OfPosition(5))),
        ("Sum", "Sum #2", Some(Made::OfSource(None))),
        ("Sum", "Sum of A of B #1 #12", Some(Made::OfSource(Some("A of B #1")))),
        ("Sum", "Sum", None),
        ("Sum", "Sum-", None),
        ("Sum", "Sum-+5", None),
        ("Sum", "Sum-5 ", None),
        ("Sum", "Sum#2", None),
        ("Sum", "Sums of A #1", None),
        ("Sum", "total", None),
    ];
    for (name, uid, expected) in cases {
        assert_eq!(made(name, uid), expected, "{uid}");
    }
}

#[test]
fn the_graph_alone_leaves_open_what_programs_decide() {
    let before = by_position(program(&[ORDERS, SUM, ("Max", "Orders", "")]));
    let mut manifest = snapshot(&before);
    let now = program(&[ORDERS, SUM, SUM]);
    let vertices = now.iter().map(|operator| crate::graph::Vertex {
        id: operator.id.into(),
        name: operator.name.clone(),
        operators: vec![operator.clone()],
        parallelism: 1,
        max_parallelism: 128,
        slot_sharing_group: "default".into(),
        is_source: false,
    });
    let graph = JobGraph {
        name: "job".into(),
        mode: crate::graph::ExecutionMode::Streaming,
        vertices: vertices.collect(),
        edges: Vec::new(),
    };
    leave_open(&mut manifest, &graph);
    let left: Vec<_> =
        manifest.tasks.iter().flat_map(|task| &task.operators).filter_map(|state| state.operator).collect();
    assert_eq!(left, [before[2].id], "no operator is called Max any more");
}
