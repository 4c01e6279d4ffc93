//! Brings the targets in line with the source's catalog.
//!
//! Rows are always decoded by the catalog as it was last read. Unless a change is known to leave all values as they were,
//! its table is read again. So it does not matter where in the log the change lies, nor how many were missed.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use flott_connector_base::mirror::{Ddl, Described, Layout, TableName};
use flott_connector_base::retry::{cancelled, transient};
use flott_connector_base::write::fence::await_lease;
use flott_dataflow::columnar::ChangeBatch;
use flott_dataflow::notices;
use flott_schema::{Error, ErrorKind, Result};
use flott_types::Column;
use flott_types::connector::Lookup;

use super::departures::{FORMER_TARGETS_MAX, rerouted};
use super::events::refusal;
use super::state::{KeyDoubt, LinkState, Phase, State, TargetState};
use super::supervisor::Session;
use super::tables::{Link, Target, link_name, now_ms};
use crate::definition::{Behavior, Change, MARK, Policy};
use crate::plan::conversion::Conversion;
use crate::plan::drift::{self, Drift};
use crate::plan::evolve::{Evolution, Steps, can_alter};
use crate::plan::{self, Plan, Wanted};

/// Between two looks at a catalog that has a digest, and at one whose DDL is in the log.
const POLL: Duration = Duration::from_millis(500);
const RARE_POLL: Duration = Duration::from_secs(30);
/// Looks take no more than this part of the time.
const TIME_SHARE: u32 = 20;
/// A table with more is read again.
const TOLERATED_MAX: usize = 200;

/// What is to become of a target that is new, or whose sources have changed.
struct Outlook {
    steps: Steps,
    /// The comment of the table, if it exists.
    comment: Option<String>,
    /// The comments that this pipeline may have given it, one for each source.
    marks: Vec<String>,
    renamed: Vec<(String, String)>,
}

/// With what the job knows of the target.
fn since<'a>(state: Option<&'a TargetState>, evolution: Evolution<'a>) -> Evolution<'a> {
    let (known, keeps_rows) = (state.map(|state| &*state.known), state.is_some_and(|state| state.keeps_rows));
    Evolution { known, keeps_rows, ..evolution }
}

fn end_at_a_row(rows: ChangeBatch) -> Result<()> {
    if rows.is_empty() { Ok(()) } else { Err(cancelled()) }
}

/// Whether a scan with [`end_at_a_row`] has found one.
fn has_begun(scanned: Result<()>) -> Result<bool> {
    match scanned {
        Err(error) if matches!(error.kind(), ErrorKind::Cancelled | ErrorKind::BadInput) => Ok(true),
        scanned => scanned.map(|()| false),
    }
}

impl Session<'_> {
    /// Reads the catalog, unless its digest is as it was. Returns whether that has started the capture anew.
    pub(super) fn look(&mut self, is_urgent: bool) -> Result<bool> {
        let (began, digest) = (Instant::now(), self.inspector.digest()?);
        let (interval, mut is_restarted) =
            (if digest.is_some() || self.log.is_none() { POLL } else { RARE_POLL }, false);
        let cost = began.elapsed();
        if digest.is_none() || digest != self.digest {
            is_restarted = self.reconcile(false)?;
            self.log.iter().filter(|_| !is_restarted).for_each(|log| log.look());
        }
        // MySQL may log DDL a moment before its catalog shows it.
        let is_unsure = digest.is_none() && (is_urgent || is_restarted);
        self.next_look = Instant::now() + if is_unsure { 2 * POLL } else { interval.max(cost * TIME_SHARE) };
        Ok(is_restarted)
    }

    /// Makes the tables those of the catalog. Returns whether they have changed, and the capture has started anew.
    pub(super) fn reconcile(&mut self, is_first: bool) -> Result<bool> {
        let (pipeline, mut before) = (&*self.task.pipeline, State::clone(self.state));
        if !is_first {
            before.links = self.tables.links.iter().map(|link| link.state.clone()).collect();
        }
        self.digest = self.inspector.digest()?;
        let copied = BTreeSet::from_iter(before.links.iter().map(|link| &link.source.name));
        let mut sources = self.inspector.tables(&|name| pipeline.wants(name))?;
        sources.sort_by_key(|(source, _)| !copied.contains(&source.name));
        let (mut plan, begins_to_drain) = self.plan(sources, &before.links)?;
        if let Some(one) = plan.skipped.iter().find(|one| one.is_obstacle && copied.contains(&one.name)) {
            // A table that is dropped between two queries of the catalog looks unreadable.
            if self.inspector.digest()? != self.digest {
                return Err(transient(format!(
                    "table '{}' has changed while the catalog was read",
                    one.name
                )));
            }
            return Err(Error::configuration(format!(
                "table '{}' cannot be copied any more: {}",
                one.name, one.why
            )));
        }
        plan.skipped
            .iter()
            .for_each(|one| self.say(format!("table '{}' is not copied: {}", one.name, one.why)));
        plan.links
            .iter()
            .flat_map(|link| link.warnings(pipeline.shares_targets))
            .for_each(|warning| self.say(warning));
        self.tables.skipped = std::mem::take(&mut plan.skipped);
        // Only a new capture skips the changes under a table's new name.
        if !is_first && !begins_to_drain && self.take_over(&plan) {
            return Ok(false);
        }
        self.settle()?;
        if !is_first {
            before.links = self.tables.links.iter().map(|link| link.current(link.work.as_deref())).collect();
            before.targets = self.tables.targets.iter().map(|target| target.state.clone()).collect();
        }
        self.is_changing = true;
        self.change(plan, before, is_first)?;
        self.is_changing = false;
        self.restart_log().map(|()| true)
    }

    /// Returns false, and does nothing, if the plan needs more than to note the tables as they are now.
    fn take_over(&mut self, plan: &Plan) -> bool {
        let name = |link: &plan::Link| (link.source.name.clone(), plan.targets[link.target].name.clone());
        let planned = HashMap::<_, _>::from_iter(plan.links.iter().map(|link| (name(link), &link.source)));
        let is_same = |link: &Link| {
            planned.get(&link_name(&link.state)).is_some_and(|now| {
                let old = &link.state.source;
                old == *now
                    || drift::between(old, now) == Drift::default() && old.has_old_rows == now.has_old_rows
            })
        };
        if planned.len() != self.tables.links.len() || !self.tables.links.iter().all(is_same) {
            return false;
        }
        for Link { state, .. } in &mut self.tables.links {
            state.source = planned[&link_name(state)].clone();
            state.may_lack_columns &= state.phase != Phase::Following;
        }
        true
    }

    /// `before` is the state as it is now. An error ends the session, so the tables may be left half changed.
    fn change(&mut self, plan: Plan, before: State, is_first: bool) -> Result<()> {
        let pipeline = &*self.task.pipeline;
        let mut former =
            HashMap::<_, _>::from_iter(before.links.iter().map(|state| (link_name(state), state)));
        let states =
            Vec::from_iter(plan.links.iter().map(|link| {
                former.remove(&(link.source.name.clone(), plan.targets[link.target].name.clone()))
            }));
        let drifts = Vec::from_iter(
            plan.links
                .iter()
                .zip(&states)
                .map(|(link, state)| state.map(|old| drift::between(&old.source, &link.source))),
        );
        if let Some((link, drift)) = plan
            .links
            .iter()
            .zip(&drifts)
            .find_map(|(link, drift)| Some((link, drift.as_ref().filter(|one| !one.changes.is_empty())?)))
            && pipeline.policy.behavior == Behavior::Exception
        {
            return Err(refusal(&link.source.name, &format!("a migration has {}", drift.changes.join(", "))));
        }
        let left_links = Vec::from_iter(former.keys().cloned());
        let dropped = self.dropped(former.into_values())?;
        let known = HashMap::<_, _>::from_iter(before.targets.iter().map(|state| (&state.name, state)));
        let mut running = HashMap::<_, _>::from_iter(
            std::mem::take(&mut self.tables.targets).into_iter().map(|one| (one.state.name.clone(), one)),
        );
        let mut old_links = HashMap::<_, _>::from_iter(
            std::mem::take(&mut self.tables.links).into_iter().map(|one| (link_name(&one.state), one)),
        );

        let written =
            BTreeSet::from_iter(before.links.iter().filter(|link| link.rows > 0).map(|link| &link.target));
        let (mut outlooks, mut respelled) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
        for (link, drift) in plan.links.iter().zip(&drifts) {
            let names = drift.iter().flat_map(|drift| &drift.respelled);
            names
                .flat_map(|name| link.copies_of(name))
                .for_each(|name| respelled.entry(link.target).or_default().push(name.clone()));
        }
        for (at, wanted) in plan.targets.iter().enumerate() {
            if running.get(&wanted.name).is_none_or(|target| target.wanted != *wanted)
                || respelled.contains_key(&at)
            {
                let own = plan.links.iter().zip(&drifts).filter(|(link, _)| link.target == at);
                let marks = Vec::from_iter(own.clone().map(|(link, _)| pipeline.mark(&link.source.name)));
                let state = known.get(&wanted.name).copied();
                let found = self.applier.client()?.describe(&wanted.name)?;
                let needs_rebuild = |drift: &Drift| drift.needs_rebuild || !can_alter(&*self.mirror, drift);
                let is_unfit = match state {
                    Some(state) => {
                        !state.keeps_rows
                            && own.clone().any(|(_, drift)| drift.as_ref().is_some_and(needs_rebuild))
                    }
                    None => found.as_ref().is_some_and(|found| {
                        marks.contains(&found.comment) && self.returns_with_other_key(wanted, found)
                    }),
                };
                let is_rebuilt = is_unfit
                    && marks.len() == 1
                    && pipeline.policy.allows(Change::DropTable)
                    && !pipeline.shares_targets;
                // No sweep would remove the rows under a replaced key.
                let keeps_rows = state.is_some_and(|state| state.keeps_rows);
                let trusted =
                    own.flat_map(|(_, drift)| drift).filter(|drift| !(keeps_rows && drift.may_replace_key));
                let renamed = Vec::from_iter(trusted.flat_map(|drift| drift.renamed.clone()));
                let mut comment = found.as_ref().map(|found| found.comment.clone());
                let (mirror, respelled) =
                    (self.mirror.clone(), respelled.get(&at).map_or(&[][..], Vec::as_slice));
                let anew =
                    Evolution { mark: &marks[0], ..Evolution::new(&*mirror, &pipeline.policy, wanted) };
                let mut steps = if is_rebuilt && comment.take().is_some() {
                    let mut steps = anew.steps(None)?;
                    steps.ddl.insert(0, Ddl::DropTable);
                    if state.is_none() {
                        notices::say(&format!(
                            "the target '{}' has another key, and is created anew",
                            wanted.name
                        ));
                    }
                    Steps { reread: Some("its target is created anew".into()), ..steps }
                } else {
                    self.fitting_steps(
                        Evolution { renamed: &renamed, respelled, ..since(state, anew) },
                        &marks,
                        found,
                    )?
                };
                if is_first
                    && pipeline.copies_old_rows()
                    && !self.tables.is_stream
                    && steps.reread.is_none()
                    && written.contains(&wanted.name)
                    && steps.ddl.iter().all(|ddl| !matches!(ddl, Ddl::Rename(..) | Ddl::Retype(..)))
                    && !self.has_rows(&steps.layout)?
                    && self.any_has_rows(plan.links.iter().filter(|link| link.target == at))?
                {
                    steps.reread = Some("its target is empty".into());
                }
                outlooks.insert(at, Outlook { steps, comment, marks, renamed });
            }
        }
        // Nothing may be written to a table while it is altered, or once it is no longer wanted.
        let kept = BTreeSet::from_iter(
            plan.targets
                .iter()
                .enumerate()
                .filter(|(at, _)| !outlooks.contains_key(at))
                .map(|(_, one)| &one.name),
        );
        old_links.values_mut().filter(|link| !kept.contains(&link.state.target)).for_each(Link::pause);
        running.values_mut().filter(|target| !kept.contains(&target.state.name)).for_each(Target::pause);
        let emptied =
            outlooks.values().filter(|one| one.steps.reread.is_some()).map(|one| &one.steps.layout.name);
        let rerouted = rerouted(&plan, &states, &dropped, &known);
        let emptied = emptied
            .filter(|name| known.contains_key(name))
            .chain(rerouted.iter().map(|at| &plan.targets[plan.links[*at].target].name));
        self.await_rereads(&before, &emptied.collect())?;

        for (at, wanted) in plan.targets.iter().enumerate() {
            let (state, kept) = (known.get(&wanted.name).copied(), running.remove(&wanted.name));
            let target = match (outlooks.get_mut(&at), kept) {
                (Some(outlook), _) => self.alter(wanted, state, outlook)?,
                (None, kept) => {
                    kept.ok_or_else(|| Error::internal("a target was neither kept nor altered"))?
                }
            };
            self.tables.targets.push(target);
        }
        for ((link, state), drift) in plan.links.iter().zip(states).zip(drifts) {
            let (wanted, outlook) = (&plan.targets[link.target], outlooks.get(&link.target));
            let old = old_links.remove(&(link.source.name.clone(), wanted.name.clone()));
            self.add_link(
                link,
                state.zip(drift),
                old,
                outlook,
                known.contains_key(&wanted.name),
                is_first && before.id == 0,
            )?;
        }
        old_links.values_mut().for_each(Link::pause);
        let planned = BTreeSet::from_iter(plan.targets.iter().map(|wanted| &wanted.name));
        let left = before.targets.iter().filter(|state| !planned.contains(&state.name));
        self.former_targets.extend(left.map(|state| (state.name.clone(), state.keeps_rows)));
        self.former_targets.drain(..self.former_targets.len().saturating_sub(FORMER_TARGETS_MAX));
        let is_left = |name: &(_, _)| {
            planned.contains(&name.1) && dropped.iter().all(|state| link_name(state) != *name)
        };
        self.history.former_links.extend(left_links.into_iter().filter(is_left));
        self.mend_returned();
        for at in rerouted {
            let LinkState { source, target, .. } = &self.tables.links[at].state;
            notices::say(&format!("the target '{target}' is now the copy of '{}'", source.name));
            self.tables.reread(at, true);
        }
        dropped.iter().try_for_each(|state| self.drop_link(state))
    }

    /// The rows of a target that another has filled will be kept.
    fn fitting_steps(
        &mut self,
        evolution: Evolution<'_>,
        marks: &[String],
        found: Option<Described>,
    ) -> Result<Steps> {
        let steps = evolution.steps(found.clone())?;
        let is_foreign =
            evolution.known.is_none() && found.as_ref().is_some_and(|found| !marks.contains(&found.comment));
        let converts = steps.ddl.iter().any(|ddl| matches!(ddl, Ddl::Retype(..) | Ddl::Drop(_)));
        if !(is_foreign && converts && self.has_rows(&steps.layout)?) {
            return Ok(steps);
        }
        Evolution { keeps_rows: true, ..evolution }.steps(found)
    }

    /// After a failure, nothing else would tell that these targets were altered and now lack values.
    fn await_rereads(&mut self, before: &State, targets: &BTreeSet<&TableName>) -> Result<()> {
        if targets.is_empty() {
            return Ok(());
        }
        let mut state = before.clone();
        state
            .links
            .iter_mut()
            .filter(|link| targets.contains(&link.target))
            .for_each(|link| link.phase = Phase::Waiting { clears: true });
        self.hand_over(state)?;
        self.await_checkpoint()
    }

    fn alter(
        &mut self,
        wanted: &Wanted,
        state: Option<&TargetState>,
        outlook: &mut Outlook,
    ) -> Result<Target> {
        let (pipeline, name) = (&*self.task.pipeline, &wanted.name);
        let former = self.former_targets.extract_if(.., |(own, _)| own == name).last();
        if self.tables.is_stream && former.is_some() {
            // Its readers may still have the rows of the table that had this name.
            outlook.comment = outlook.marks.first().cloned();
        }
        let former = former.filter(|_| outlook.comment.is_some());
        let is_foreign = state.is_none()
            && former.is_none()
            && outlook.comment.as_ref().is_some_and(|comment| !outlook.marks.contains(comment));
        if let Some(comment) = outlook
            .comment
            .as_ref()
            .filter(|one| is_foreign && one.starts_with(MARK) && !pipeline.shares_targets)
        {
            return Err(Error::configuration(format!("the target '{name}' is the copy of another table, by its comment: {comment}"))
                .with_remedy("route the table elsewhere, or drop that one; if both write to it, set 'shared-targets: true' under `pipeline:` in both"));
        }
        for ddl in outlook.steps.ddl.clone() {
            await_lease(self.task.feeder.stop())?;
            let (client, is_new) = (self.applier.client()?, matches!(ddl, Ddl::Create(_)));
            let (statement, altered) = (client.statement(name, &ddl)?, client.alter(name, &ddl));
            // A connection remembers the types of columns.
            if altered.is_err() || !matches!(ddl, Ddl::Create(_) | Ddl::Add(_)) {
                self.applier.roll_back();
            }
            match altered {
                Ok(()) => {}
                Err(error) if error.kind() == ErrorKind::Io => return Err(error),
                Err(error) if pipeline.policy.behavior == Behavior::TryEvolve && !is_new => {
                    self.say(format!(
                        "the target refuses `{statement}`, and the job goes on without it: {error}"
                    ));
                    let found = self.applier.client()?.describe(name)?;
                    let policy = Policy::none();
                    let unaltered = since(state, Evolution::new(&*self.mirror, &policy, wanted));
                    let steps = Evolution { renamed: &outlook.renamed, ..unaltered }.steps(found)?;
                    outlook.steps = Steps { reread: outlook.steps.reread.take(), ..steps };
                    break;
                }
                Err(error) => {
                    let remedy = if is_new {
                        "create it"
                    } else {
                        "alter it by hand, or drop it: the job then creates it anew"
                    };
                    return Err(Error::configuration(format!("the target refuses `{statement}`: {error}"))
                        .with_remedy(format!("mend that, or {remedy}")));
                }
            }
        }
        if let names @ [_, ..] = &outlook.steps.unwritten[..] {
            self.say(format!("the target '{name}' lacks '{}', which is not copied", names.join("', '")));
        }
        if let misfits @ [_, ..] = &outlook.steps.misfits[..] {
            self.say(format!(
                "in the target '{name}', {}; `flott verify` finds altered values",
                misfits.join(", and ")
            ));
        }
        outlook.steps.warnings.iter().for_each(|warning| self.say(format!("target '{name}': {warning}")));
        let layout = Arc::new(outlook.steps.layout.clone());
        let mut state =
            state.filter(|_| outlook.comment.is_some() || self.tables.is_stream).cloned().unwrap_or_default();
        (state.name, state.known) = (name.clone(), outlook.steps.known(wanted).into());
        if former.is_some_and(|(_, keeps_rows)| keeps_rows) {
            state.keeps_rows = true;
            self.say(format!("the target '{name}' gets a table again, and keeps the rows that this has lost before the job follows it"));
        }
        if is_foreign && !pipeline.shares_targets && self.has_rows(&layout)? {
            state.keeps_rows = true;
            self.say(format!("the target '{name}' has rows already, and keeps those that the source lacks; `flott resync` removes them"));
        }
        Ok(Target {
            state,
            wanted: wanted.clone(),
            layout,
            hasher: outlook.steps.hasher.clone(),
            sweep: None,
            sweeps_first: false,
            may_keep_none: None,
        })
    }

    fn has_rows(&mut self, layout: &Layout) -> Result<bool> {
        if let Some(has_rows) = self.applier.client()?.has_rows(&layout.name)? {
            return Ok(has_rows);
        }
        let columns = flott_connector_base::columns::picked(&layout.columns, &layout.key);
        let keys = Layout { name: layout.name.clone(), key: Vec::from_iter(0..columns.len()), columns };
        has_begun(self.mirror.scan(&keys, &mut end_at_a_row))
    }

    fn any_has_rows<'p>(&self, links: impl Iterator<Item = &'p plan::Link>) -> Result<bool> {
        for source in links.map(|link| &link.source).filter(|source| !self.draining.has(&source.name)) {
            let first = source.key.first().copied().unwrap_or(0);
            let column =
                source.columns.get(first).map(|own| Column::new(&own.field.name, own.field.ty.clone()));
            if has_begun(self.inspector.query(&source.name, column.as_slice())?.load(&mut end_at_a_row))? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// `former` is the link's state with what has happened since, and `old` the link of this session.
    fn add_link(
        &mut self,
        link: &plan::Link,
        former: Option<(&LinkState, Drift)>,
        old: Option<Link>,
        outlook: Option<&Outlook>,
        is_target_known: bool,
        is_job_new: bool,
    ) -> Result<()> {
        let (pipeline, target, at) =
            (&*self.task.pipeline, &self.tables.targets[link.target], self.tables.links.len());
        let is_created = outlook.is_some_and(|outlook| outlook.comment.is_none())
            && !(self.tables.is_stream && is_target_known);
        let scan = format!(
            "{} {} {} {}",
            self.state.head.serial, link.source.id, link.source.name, target.state.name
        );
        let is_unchanged =
            outlook.is_none() && former.as_ref().is_some_and(|(_, drift)| *drift == Drift::default());
        let conversion = match &old {
            Some(old) if is_unchanged && old.conversion.source_key == link.shape.source_key => {
                old.conversion.clone()
            }
            _ => Arc::new(Conversion::new(
                link,
                &target.wanted,
                target.layout.clone(),
                target.hasher.clone(),
                pipeline.zone,
            )?),
        };
        let Some((state, drift)) = former else {
            let is_read = !is_job_new || pipeline.copies_old_rows();
            let phase = if is_read {
                Phase::Waiting { clears: !is_created && !is_target_known }
            } else {
                Phase::Following
            };
            let (source, target, rule) = (link.source.clone(), target.state.name.clone(), link.shape.rule);
            let last_change = (!is_job_new).then(|| (now_ms(), "new table".into()));
            let state = LinkState {
                scan,
                source,
                target,
                rule,
                tolerated: Vec::new(),
                phase,
                may_lack_columns: false,
                rows: 0,
                last_change,
                is_gone: false,
                key_doubt: KeyDoubt::unread(),
            };
            self.tables.targets[link.target].pause();
            self.tables
                .links
                .push(Link { is_fresh: is_created && is_read, ..Link::new(state, link.target, conversion) });
            return Ok(());
        };
        // A shard that has lost a column leaves its values in the merged table.
        let is_kept = |name: &String| target.layout.columns.iter().any(|column| column.name == *name);
        // A stream's readers still have the values of a column that was dropped since the last snapshot.
        let has_returned = |name: &String| {
            state.tolerated.contains(name) && state.source.columns.iter().all(|old| old.field.name != *name)
        };
        let is_outdated =
            self.tables.is_stream && link.source.columns.iter().any(|new| has_returned(&new.field.name));
        let has_new_rule = state.rule != link.shape.rule;
        let is_replaced = state.source.id != link.source.id;
        let changes = Some(drift.changes.join(", "))
            .filter(|changes| !changes.is_empty())
            .map(|changes| format!("a migration has {changes}"));
        let cause = match outlook.and_then(|outlook| outlook.steps.reread.clone()) {
            _ if has_new_rule => Some("its transform has changed".into()),
            _ if is_replaced => Some("another table has taken its name".into()),
            _ if drift.has_new_index && changes.is_none() => Some("its key was rebuilt".into()),
            _ if drift.needs_reread || is_outdated || drift.dropped.iter().any(is_kept) => {
                changes.clone().or(Some("ALTER TABLE has rewritten it".into()))
            }
            _ if (state.may_lack_columns || state.tolerated.len() > TOLERATED_MAX) && changes.is_some() => {
                changes.clone()
            }
            cause => cause,
        };
        let mut own = match old {
            Some(mut old) => {
                if !Arc::ptr_eq(&old.conversion, &conversion) {
                    old.pause();
                    self.tables.targets[link.target].pause();
                }
                Link { target: link.target, conversion, ..old }
            }
            None => {
                let mut state = state.clone();
                // A failed attempt may have written rows that no checkpoint knows of.
                if let Phase::Waiting { clears } = &mut state.phase {
                    *clears |= !self.tables.is_stream;
                }
                Link::new(state, link.target, conversion)
            }
        };
        (own.state.source, own.state.rule) = (link.source.clone(), link.shape.rule);
        own.state.may_lack_columns &= state.phase != Phase::Following;
        own.state.is_gone = self.draining.has(&link.source.name);
        own.is_fresh |= is_created;
        own.doubt_key(&drift);
        own.state.key_doubt.may_lack_rows |= has_new_rule || is_replaced;
        own.state.tolerated.extend(drift.harmless);
        if is_replaced {
            own.state.scan = scan;
        }
        if let Some(changes) = changes.filter(|_| cause.is_none() || own.is_waiting()) {
            notices::say(&format!("table '{}': {changes}", link.source.name));
            own.state.last_change = Some((now_ms(), changes));
        }
        self.tables.links.push(own);
        cause.into_iter().for_each(|cause| {
            self.reread(at, cause, has_new_rule || is_replaced || drift.has_new_message_keys)
        });
        Ok(())
    }
}
