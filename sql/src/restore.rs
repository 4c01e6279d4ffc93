//! Chooses the plan with which a statement goes on from a snapshot, and says what becomes of each state.
//!
//! `EXPLAIN RESTORE FROM` and the restore itself both act on [`Restore::of`].

use std::fmt::Write;

use flott::internal::state::{self, RestorePlan};
use flott::internal::storage::{Storage, lists, manifest};
use flott_dataflow::declared::{DeclaredOperator, states_of};
use flott_planner::{
    Plan, PlannerSettings, RestoreOutcome, SIGNATURE_LIST, Saved, Signature, Snapshot, StoredPlan, Verdict,
};
use flott_schema::config::options::RECOVERY_IGNORE_UNCLAIMED;
use flott_schema::job::UPGRADE_KEY;
use flott_schema::snapshot::{MANIFEST_FILE, Manifest};
use flott_schema::{Context, Error, ErrorCode, Result, fitting, uids};

use crate::remote::RemoteSink;
use crate::settings::Resolved;
use crate::statement::{Statement, operators};

/// The most refusals in an error.
const REFUSALS_MAX: usize = 4;

pub struct Restore {
    pub plan: Plan,
    /// Whether an operator's state is refused for what it means, and not only for how the job is set up.
    is_changed: bool,
    origin: &'static str,
    verdicts: Vec<Verdict>,
}

/// Whether this process sees a snapshot there. The hosts of a cluster may see paths that a client does not.
pub fn is_readable(path: &str) -> bool {
    manifest::folder_of(path).and_then(|folder| folder.exists(MANIFEST_FILE)).unwrap_or(false)
}

fn read(folder: &Storage, manifest: &Manifest, may_drop: bool) -> Result<Snapshot> {
    let mut snapshot = Snapshot { plan: StoredPlan::of_snapshot(manifest)?, may_drop, ..Snapshot::default() };
    for vertex in &manifest.vertices {
        let tasks = || manifest.tasks.iter().filter(|task| task.task.vertex == vertex.vertex);
        for (at, operator) in vertex.operators.iter().enumerate() {
            let states = || fitting::states_of(manifest, operator.operator);
            let list = states().flat_map(|state| &state.lists).find(|list| list.name == SIGNATURE_LIST);
            let items = list.map_or(Ok(Vec::new()), |list| lists::items(folder, list))?;
            let saved = Saved {
                signature: items.first().map(|item| Signature::read(item)).transpose()?,
                has_state: states().next().is_some(),
                had_finished: tasks().all(|task| task.finished),
                has_rows_in_flight: at == 0 && tasks().any(|task| !task.channels.is_empty()),
            };
            snapshot.operators.insert(operator.uid.clone(), saved);
        }
    }
    Ok(snapshot)
}

/// The verdict on an operator that the planner has not judged: a connector's, or one that serves a node.
fn judge(declared: &DeclaredOperator, snapshot: &Snapshot) -> Option<Verdict> {
    let (uid, saved) = (&declared.operator.uid, snapshot.operators.get(&declared.operator.uid));
    let layout = declared.lists.iter().find(|list| list.name == SIGNATURE_LIST).map(|list| &list.item_type);
    let (outcome, reason) = match (saved.and_then(|saved| saved.signature.as_ref()), layout) {
        (Some((stored, _)), Some(layout)) if stored != layout => {
            let remedy = match uid.ends_with("/repair") {
                true => "SET 'table.exec.source.cdc-whole-rows' = 'true' and drop the state",
                false => "start without the snapshot",
            };
            let change = format!("its state is of {stored}, but the query needs {layout}");
            (RestoreOutcome::Refused, format!("{change}; run the original query, or {remedy}"))
        }
        _ if uid.ends_with(" watermarks") => return None,
        _ if saved.is_some_and(|saved| saved.has_state) => (RestoreOutcome::Kept, String::new()),
        _ if saved.is_some() => return None,
        _ if declared.has_enumerator => {
            (RestoreOutcome::Empty, "it is read from where its options say".into())
        }
        _ if !declared.tables.is_empty() => (RestoreOutcome::Empty, String::new()),
        _ => return None,
    };
    Some(Verdict { uid: uid.clone(), operator: declared.operator.name.clone(), outcome, reason })
}

impl Restore {
    pub fn of(statement: &Statement<'_>, path: &str, settings: &Resolved) -> Result<Self> {
        let open = || {
            let folder = manifest::folder_of(path)?;
            let manifest = manifest::read(&folder)?;
            Ok::<_, Error>((
                read(&folder, &manifest, settings.engine.get(&RECOVERY_IGNORE_UNCLAIMED)?)?,
                manifest,
            ))
        };
        let (snapshot, manifest) = open().at(|| format!("starting from '{path}'"))?;
        let now = PlannerSettings { has_snapshots: true, ..settings.planner.clone() };
        let mut ways = match &snapshot.plan {
            None => vec![
                (
                    now.former(),
                    "the snapshot holds no plan, so the statement is planned as the releases did that stored none",
                ),
                (
                    now,
                    "the snapshot holds no plan, and today's rules keep more of its state than the former ones",
                ),
            ],
            Some(stored) => {
                let alike = now.planning_as(stored.settings());
                let bound = statement.bind(&alike).ok();
                if let Some(mut plan) = bound.and_then(|bound| bound.reuse(stored, &statement.digest())) {
                    let (verdicts, origin) =
                        (plan.resume(&snapshot), "the statement is unchanged, so the stored plan is used");
                    return Restore { plan, is_changed: false, origin, verdicts }
                        .completed(&snapshot, &manifest, settings);
                }
                let as_written = PlannerSettings { without_rewrites: true, ..alike.clone() };
                let earlier = "the statement has changed, so it is planned anew, with the rules that keep the most state";
                vec![
                    (now, "the statement has changed, so it is planned anew"),
                    (alike, earlier),
                    (as_written, earlier),
                ]
            }
        };
        ways.dedup_by(|one, other| one.0 == other.0);
        let (mut best, mut error) = (None::<Restore>, None);
        for (way, origin) in ways {
            let tried = statement.plan(&way).and_then(|mut plan| {
                let verdicts = plan.take_over(&snapshot);
                Restore { plan, is_changed: false, origin, verdicts }
                    .completed(&snapshot, &manifest, settings)
            });
            match tried {
                Ok(one) if one.losses() == [0; 3] => return Ok(one),
                Ok(one) if best.as_ref().is_none_or(|best| one.losses() < best.losses()) => best = Some(one),
                Ok(_) => {}
                Err(failure) => _ = error.get_or_insert(failure),
            }
        }
        best.ok_or_else(|| error.unwrap_or_else(|| Error::internal("no plan was tried")))
    }

    /// Less is better.
    fn losses(&self) -> [usize; 3] {
        let count = |outcome| self.verdicts.iter().filter(|one| one.outcome == outcome).count();
        let mixed =
            self.verdicts.iter().filter(|one| one.outcome == RestoreOutcome::Kept && !one.reason.is_empty());
        [count(RestoreOutcome::Refused), count(RestoreOutcome::Dropped), mixed.count()]
    }

    /// Adds what only the job's operators tell, and what the engine will refuse.
    fn completed(mut self, snapshot: &Snapshot, manifest: &Manifest, settings: &Resolved) -> Result<Self> {
        let program = operators(&self.plan, settings, RemoteSink)?.compile("restore")?;
        let (declared, mut manifest, verdicts) = (states_of(&program), manifest.clone(), &mut self.verdicts);
        for operator in &declared {
            if verdicts.iter().all(|one| one.uid != operator.operator.uid) {
                verdicts.extend(judge(operator, snapshot));
            }
        }
        self.is_changed = verdicts.iter().any(|one| one.outcome == RestoreOutcome::Refused);
        uids::adopt(&mut manifest, program.operators());
        let checked = RestorePlan::of(&manifest, &program.graph, &declared, snapshot.may_drop);
        for state::OperatorPlan { uid, name, states, .. } in checked.operators {
            let known = verdicts.iter().position(|one| one.uid == uid);
            // Lists have a size, and operators read them without declaring them.
            let dropped =
                states.iter().find(|one| one.fate == state::RestoreOutcome::Dropped && one.bytes.is_none());
            let refused = states.iter().find(|one| one.fate == state::RestoreOutcome::Refused);
            if declared.iter().all(|one| one.operator.uid != uid) {
                verdicts.extend(known.is_none().then(|| Verdict::unclaimed(&uid, name, snapshot.may_drop)));
            } else if let Some(lost) = refused.or(dropped)
                && known.is_none_or(|at| verdicts[at].outcome != RestoreOutcome::Refused)
            {
                let operator = known.map_or(name, |at| verdicts.remove(at).operator);
                let (outcome, why) = match refused {
                    Some(refused) => (RestoreOutcome::Refused, refused.details.join("; ")),
                    None => (RestoreOutcome::Dropped, "the operator has no such state any more".into()),
                };
                verdicts.push(Verdict {
                    uid,
                    operator,
                    outcome,
                    reason: format!("state '{}': {why}", lost.name),
                });
            }
        }
        let obstacle = |reason| Verdict {
            uid: String::new(),
            operator: "the snapshot".into(),
            outcome: RestoreOutcome::Refused,
            reason,
        };
        verdicts.extend(checked.obstacles.into_iter().map(obstacle));
        Ok(self)
    }

    /// The plan and what the user should know, unless the job cannot start.
    pub fn accepted(self, path: &str, settings: &mut Resolved) -> Result<(Plan, Vec<String>)> {
        let refused = self.verdicts.iter().filter(|one| one.outcome == RestoreOutcome::Refused);
        let refused: Vec<_> =
            refused.take(REFUSALS_MAX).map(|one| format!("{}: {}", one.operator, one.reason)).collect();
        if !refused.is_empty() {
            let what = if self.is_changed {
                "the query has changed since the snapshot"
            } else {
                "the job cannot take over the state"
            };
            let explain = match settings.engine.text(UPGRADE_KEY) {
                Some(_) => "`flott upgrade --plan`".into(),
                None => format!("EXPLAIN RESTORE FROM '{path}' before the statement"),
            };
            return Err(Error::configuration(format!(
                "{what}: {}. {explain} shows what becomes of each state",
                refused.join(". ")
            ))
            .with_code(ErrorCode::IncompatibleState));
        }
        if self.verdicts.iter().any(|one| one.outcome == RestoreOutcome::Dropped) {
            // Each state that this lets the engine drop has been judged.
            settings.engine.set_option(&RECOVERY_IGNORE_UNCLAIMED, true)?;
        }
        let notable = self.verdicts.iter().filter(|one| !one.reason.is_empty());
        let warnings =
            notable.map(|one| format!("{}: {}: {}", word(one.outcome), one.operator, one.reason)).collect();
        Ok((self.plan, warnings))
    }

    pub fn explain(&self) -> String {
        let mut text = format!("plan: {}\n", self.origin);
        for Verdict { uid, operator, outcome, reason } in &self.verdicts {
            _ = write!(text, "{:<13} {operator}", word(*outcome));
            if !uid.is_empty() {
                _ = write!(text, " uid=[{uid}]");
            }
            _ = if reason.is_empty() { writeln!(text) } else { writeln!(text, ": {reason}") };
        }
        text + if self.losses()[0] == 0 {
            "result: the job can start\n"
        } else {
            "result: the job cannot start\n"
        }
    }
}

fn word(outcome: RestoreOutcome) -> &'static str {
    match outcome {
        RestoreOutcome::Kept => "kept",
        RestoreOutcome::Empty => "starts empty",
        RestoreOutcome::Dropped => "dropped",
        RestoreOutcome::Refused => "refused",
    }
}
