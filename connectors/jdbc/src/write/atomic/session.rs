//! The thread with a group's connection: it connects, and repeats a transaction until it commits.

use std::sync::Arc;

use flott_connector_base::feed::caught;
use flott_connector_base::write::fence::await_lease;
use flott_connectors::bad_record::BadRecords;
use flott_dataflow::context::{OperatorContext, OperatorMetrics};
use flott_dataflow::lease;
use flott_schema::{Error, ErrorKind, Result};

use super::link::{Link, Report, Work};
use super::order::{Member, parents_first};
use super::passes::{Lessons, Passes};
use crate::driver::{Connection, ServerColumn};
use crate::write::keyed::Keyed;
use crate::write::marker::{Attempt, Committed, Marker};
use crate::write::options::TableWrite;

/// What the thread starts with.
pub struct Plan {
    /// At least one. All have the same login.
    writes: Vec<TableWrite>,
    attempt: Attempt,
    predecessor: Option<u128>,
    committed: Committed,
    metrics: Arc<OperatorMetrics>,
}

impl Plan {
    pub fn new(
        ctx: &OperatorContext,
        writes: Vec<TableWrite>,
        predecessor: Option<u128>,
        committed: Committed,
    ) -> Self {
        Plan {
            writes,
            attempt: Attempt::of(ctx).after(committed.commits),
            predecessor,
            committed,
            metrics: ctx.metrics.clone(),
        }
    }
}

struct Session {
    connection: Box<dyn Connection>,
    members: Vec<Member>,
    order: Vec<usize>,
}

pub fn spawn(plan: Plan, link: Arc<Link>) -> Result<()> {
    let work = move || {
        if let Err(error) = caught(|| run(&plan, &link)) {
            link.report(Report::Failed(error));
        }
    };
    let spawned = std::thread::Builder::new().name("flott-commit".into()).spawn(work);
    spawned.map(drop).map_err(|error| Error::io("cannot start a thread", error))
}

fn run(plan: &Plan, link: &Link) -> Result<()> {
    let retry = plan.writes[0].table.retry;
    let (first, marker) = retry.run(&link.stop, || {
        let mut session = Session::open(&plan.writes)?;
        let (schema, table) = (&session.members[0].table.relation.schema, plan.writes[0].table.describe());
        await_lease(&link.stop)?;
        plan.committed.check(&mut *session.connection, &table)?;
        let marker = Marker::claim(&mut *session.connection, schema, &table, plan.attempt)?;
        if let Some(marker) = &marker {
            marker.begin_count(&mut *session.connection)?;
        }
        if let Some((marker, other)) = marker.as_ref().zip(plan.predecessor) {
            marker.wait_for(&mut *session.connection, other)?;
        }
        Ok((session, marker))
    })?;
    // The delete of one statement must not come at a later cut than the upsert of another.
    let is_shared = |one: &Member| {
        first.members.iter().filter(|other| other.table.name() == one.table.name()).count() > 1
    };
    link.report(Report::Connected(
        first.members.iter().map(|one| one.is_constrained || is_shared(one)).collect(),
    ));
    let bad_rows =
        plan.writes.iter().map(|write| BadRecords::new(write.on_bad_row.clone(), plan.metrics.clone()));
    let (mut bad_rows, mut kept) = (Vec::from_iter(bad_rows), Some(first));
    loop {
        let (work, mut lessons) = (link.next_work()?, Lessons::default());
        kept = Some(retry.run(&link.stop, || {
            let mut session = kept.take().map_or_else(|| Session::open(&plan.writes), Ok)?;
            while !session.commit((plan, link, &work), marker.as_ref(), &mut bad_rows, &mut lessons)? {}
            Ok(session)
        })?);
        marker.iter().for_each(Marker::count);
        link.report(Report::Committed(marker.as_ref().map(Marker::committed)));
    }
}

impl Session {
    fn open(writes: &[TableWrite]) -> Result<Self> {
        let mut connection = writes[0].table.server.connect(true)?;
        let tables =
            writes.iter().map(|write| Keyed::find(&mut *connection, write)).collect::<Result<Vec<_>>>()?;
        let constraints =
            tables.iter().map(|table| connection.constraints(&table.relation)).collect::<Result<Vec<_>>>()?;
        let names = Vec::from_iter(
            tables.iter().map(|table| (table.relation.schema.clone(), table.relation.name.clone())),
        );
        let order = parents_first(&names, &constraints);
        let assignment = |column: &ServerColumn, value: Option<&str>| {
            let value = value.map(String::from).or_else(|| connection.spare_value(column))?;
            Some(format!("{} = {value}", connection.quote_name(&column.name)))
        };
        let member = |(at, table): (usize, Keyed)| {
            let is_later =
                |name: &_| order.iter().skip_while(|other| **other != at).any(|other| names[*other] == *name);
            Member::new(table, &constraints[at], is_later, assignment)
        };
        let members = tables.into_iter().enumerate().map(member).collect();
        Ok(Session { connection, members, order })
    }

    /// Returns `false` if the transaction was rolled back, and is to be repeated with what `lessons` now has.
    fn commit(
        &mut self,
        (plan, link, work): (&Plan, &Link, &Work),
        marker: Option<&Marker>,
        bad_rows: &mut [BadRecords],
        lessons: &mut Lessons,
    ) -> Result<bool> {
        let (connection, members) = (&mut *self.connection, &self.members);
        await_lease(&link.stop)?;
        connection.execute("BEGIN")?;
        let mut write = || {
            marker.iter().try_for_each(|marker| marker.set(connection, work.checkpoint))?;
            let is_done = Passes { connection, link, work, writes: &plan.writes, members, bad_rows, lessons }
                .write(&self.order)?;
            bad_rows.iter_mut().try_for_each(BadRecords::flush)?;
            link.stop.check()?;
            // A job that restores this one's snapshot has another marker. Waiting here would keep the rows locked for it.
            let is_done = is_done && !lease::has_lapsed();
            connection.execute(if is_done { "COMMIT" } else { "ROLLBACK" }).map(|_| is_done)
        };
        match write() {
            Err(error) if error.kind() == ErrorKind::BadInput && !lessons.is_careful => {
                lessons.is_careful = true;
                connection.execute("ROLLBACK").map(|_| false)
            }
            // After any other error the connection is dropped.
            result => result,
        }
    }
}
