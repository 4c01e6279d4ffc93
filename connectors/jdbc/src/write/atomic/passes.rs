//! Writes the net changes of a cut. Its final state obeys the constraints; the states on the way there must too.
//!
//! The usual way is deletes, upserts from parents to children, and then the deletes of parents. If the server refuses
//! that, the transaction is repeated *carefully*: rows first give up their unique values, references that point forward
//! are written last, and a request that is still refused is halved down to single rows. Those are tried again
//! after the others, which may have freed a value for them. Rows that are refused even then are bad.

use std::collections::{BTreeSet, HashMap};

use arrow_array::new_null_array;

use flott_connector_base::write::reject;
use flott_connectors::bad_record::BadRecords;
use flott_dataflow::columnar::ChangeBatch;
use flott_schema::{Error, ErrorKind, Result};

use super::link::{Link, Work};
use super::order::{Member, Release};
use crate::driver::Connection;
use crate::write::options::TableWrite;

/// Of the refused rows of a table that are tried again. A chain of them in random order takes a quarter of its square in tries.
const POSTPONED_MAX: usize = 1000;

/// A row that the server has refused: the number of its batch, its position there, and the row alone.
struct Refusal(usize, u32, ChangeBatch, Error);

/// What the attempts at one cut have learned.
#[derive(Default)]
pub struct Lessons {
    pub is_careful: bool,
    /// Rows that were set aside, and deletes that must not be sent: their table, batch and position.
    pub skipped: BTreeSet<(usize, usize, u32)>,
}

/// One attempt at a transaction.
pub struct Passes<'a> {
    pub connection: &'a mut dyn Connection,
    pub link: &'a Link,
    pub work: &'a Work,
    pub writes: &'a [TableWrite],
    pub members: &'a [Member],
    pub bad_rows: &'a mut [BadRecords],
    pub lessons: &'a mut Lessons,
}

#[derive(Clone, Copy)]
enum Rows {
    Deletes,
    Upserts,
}

#[derive(Clone, Copy)]
enum Statement<'a> {
    Delete,
    Update(&'a str),
    /// With these columns null, and with whether deletes of the table follow.
    Upsert(&'a [usize], bool),
}

impl Passes<'_> {
    /// Returns `false` if the transaction must be rolled back and repeated: a row that was prepared turned out to be bad.
    pub fn write(&mut self, order: &[usize]) -> Result<bool> {
        let (members, is_careful) = (self.members, self.lessons.is_careful);
        let order = Vec::from_iter(order.iter().copied().filter(|at| self.work.shares[*at].has_rows));
        let (parents, leaves): (Vec<usize>, Vec<usize>) =
            order.iter().partition(|at| members[**at].is_referenced);
        parents.iter().try_for_each(|at| self.skip_moves(*at, &parents))?;
        let skipped = self.lessons.skipped.len();
        leaves.iter().try_for_each(|at| self.pass(*at, Rows::Deletes, Statement::Delete, true))?;
        let careful = Vec::from_iter(order.iter().copied().filter(|_| is_careful));
        for &at in &careful {
            match &members[at].release {
                Release::Nothing => {}
                Release::Delete => self.pass(at, Rows::Upserts, Statement::Delete, false)?,
                Release::Update(assignments) => {
                    self.pass(at, Rows::Upserts, Statement::Update(assignments), false)?;
                    self.pass(at, Rows::Deletes, Statement::Update(assignments), false)?;
                }
            }
        }
        let shares = &self.work.shares;
        let deletes_follow = |at: usize| {
            let is_same = |other: &usize| members[*other].table.name() == members[at].table.name();
            parents.iter().any(|other| shares[*other].has_deletes && is_same(other))
        };
        for &at in &order {
            let later = if is_careful { &members[at].forward[..] } else { &[] };
            self.pass(at, Rows::Upserts, Statement::Upsert(later, deletes_follow(at)), later.is_empty())?;
        }
        for &at in careful.iter().filter(|at| !members[**at].forward.is_empty()) {
            self.pass(at, Rows::Upserts, Statement::Upsert(&[], deletes_follow(at)), true)?;
            let column =
                |column: &usize| self.connection.quote_name(&members[at].table.fields[*column].column.name);
            let nulls =
                Vec::from_iter(members[at].forward.iter().map(|one| format!("{} = NULL", column(one))));
            self.pass(at, Rows::Deletes, Statement::Update(&nulls.join(", ")), false)?;
        }
        parents.iter().rev().try_for_each(|at| self.pass(*at, Rows::Deletes, Statement::Delete, true))?;
        let has_prepared =
            |at: &usize| members[*at].release != Release::Nothing || !members[*at].forward.is_empty();
        Ok(self.lessons.skipped.len() == skipped || !careful.iter().any(has_prepared))
    }

    /// A row may move between two `INSERT`s into one table. The delete of a parent comes last, and would remove it.
    fn skip_moves(&mut self, at: usize, parents: &[usize]) -> Result<()> {
        let (members, shares) = (self.members, &self.work.shares);
        let name = |at: usize| members[at].table.name();
        let others =
            Vec::from_iter(parents.iter().copied().filter(|other| *other != at && name(*other) == name(at)));
        if others.is_empty() || !shares[at].has_deletes {
            return Ok(());
        }
        let mut deleted = HashMap::new();
        self.link.each(at, &shares[at], |number, rows| {
            let (identity, (deletes, _)) =
                (members[at].table.identities(rows)?, members[at].table.in_order(rows)?);
            deleted.extend(deletes.into_iter().map(|row| (identity(row), (at, number, row))));
            Ok(())
        })?;
        others.into_iter().try_for_each(|other| {
            let table = &members[other].table;
            self.link.each(other, &shares[other], |_, rows| {
                let (identity, (_, upserts)) = (table.identities(rows)?, table.in_order(rows)?);
                self.lessons
                    .skipped
                    .extend(upserts.into_iter().filter_map(|row| deleted.remove(&identity(row))));
                Ok(())
            })
        })
    }

    /// Sends a statement for some rows of a table. Unless it `is_final`, rows that it cannot change are left as they are.
    fn pass(&mut self, at: usize, which: Rows, statement: Statement<'_>, is_final: bool) -> Result<()> {
        let (share, member, write) = (&self.work.shares[at], &self.members[at], &self.writes[at]);
        if matches!(which, Rows::Deletes) && !share.has_deletes {
            return Ok(());
        }
        let mut refusals = Vec::new();
        self.link.each(at, share, |number, rows| {
            let (deletes, upserts) = member.table.in_order(rows)?;
            let mut positions = if matches!(which, Rows::Deletes) { deletes } else { upserts };
            positions.retain(|row| !self.lessons.skipped.contains(&(at, number, *row)));
            let mut unsent = Vec::from_iter(positions.chunks(write.buffering.max_rows).rev());
            while let Some(positions) = unsent.pop() {
                if !self.lessons.is_careful {
                    send(self.connection, member, statement, rows, positions)?;
                    continue;
                }
                match (attempt(self.connection, member, statement, rows, positions)?, positions) {
                    (Some(error), &[row]) if is_final => {
                        refusals.push(Refusal(number, row, rows.take(vec![row])?, error))
                    }
                    (None, _) | (_, [_]) => {}
                    (Some(_), _) => {
                        let (first, second) = positions.split_at(positions.len() / 2);
                        unsent.extend([second, first]);
                    }
                }
                if refusals.len() > if member.is_constrained { POSTPONED_MAX } else { 0 } {
                    self.settle(at, statement, std::mem::take(&mut refusals))?;
                }
            }
            Ok(())
        })?;
        self.settle(at, statement, refusals)
    }

    /// Tries rows again while that gets any through, and sets the rest aside.
    fn settle(&mut self, at: usize, statement: Statement<'_>, mut refusals: Vec<Refusal>) -> Result<()> {
        let (member, table) = (&self.members[at], &self.writes[at].table);
        let mut before = if member.is_constrained { usize::MAX } else { 0 };
        while refusals.len() < before {
            self.link.stop.check()?;
            before = refusals.len();
            // Each round goes the other way, so a chain in the order of the keys needs only one.
            for refusal in std::mem::take(&mut refusals).into_iter().rev() {
                let error = attempt(self.connection, member, statement, &refusal.2, &[0])?;
                refusals.extend(error.map(|error| Refusal(refusal.0, refusal.1, refusal.2, error)));
            }
        }
        for Refusal(number, row, alone, error) in refusals {
            reject(&table.describe(), &table.columns, &alone, &error, &mut self.bad_rows[at])?;
            self.lessons.skipped.insert((at, number, row));
        }
        Ok(())
    }
}

/// Returns the server's refusal, after which the transaction goes on.
fn attempt(
    connection: &mut dyn Connection,
    member: &Member,
    statement: Statement<'_>,
    rows: &ChangeBatch,
    positions: &[u32],
) -> Result<Option<Error>> {
    connection.execute("SAVEPOINT flott")?;
    let refusal = match send(connection, member, statement, rows, positions) {
        Err(error) if error.kind() == ErrorKind::BadInput => {
            connection.execute("ROLLBACK TO SAVEPOINT flott").map(|_| Some(error))
        }
        sent => sent.map(|()| None),
    }?;
    connection.execute("RELEASE SAVEPOINT flott").map(|_| refusal)
}

fn send(
    connection: &mut dyn Connection,
    Member { table, .. }: &Member,
    statement: Statement<'_>,
    rows: &ChangeBatch,
    positions: &[u32],
) -> Result<()> {
    match statement {
        Statement::Delete => table.delete(connection, rows, positions),
        Statement::Update(assignments) => table.update(connection, assignments, rows, positions),
        Statement::Upsert([], deletes_follow) => {
            table.upsert_before(connection, rows, positions, deletes_follow)
        }
        Statement::Upsert(nulls, deletes_follow) => {
            let mut columns = rows.columns().to_vec();
            nulls.iter().for_each(|at| columns[*at] = new_null_array(columns[*at].data_type(), rows.len()));
            table.upsert_before(
                connection,
                &ChangeBatch::new(rows.len(), columns)?,
                positions,
                deletes_follow,
            )
        }
    }
}
