//! Merges the upserts of several statements into one table. A key stays as long as any of them has a row for it.
//!
//! A key's value lists its *claims*, oldest first: a statement's id, then its row.

use flott_dataflow::columnar::{ChangeBatch, ColumnarOutput, RowKind};
use flott_dataflow::context::OperatorContext;
use flott_schema::Result;
use flott_types::Type;

use crate::row::token::{items, put_bytes};
use crate::row::{Encoder, Output, is_added};
use crate::state::{Budget, Keys, RecordTable, Ttl};
use crate::stateful::{Spec, Stateful};

const ID_BYTES: usize = 4;

#[derive(Clone, Debug)]
pub struct Claims {
    pub key: Vec<usize>,
    pub types: Vec<Type>,
    /// For each input. They must change with `types`. Stored claims with other ids are dropped unread.
    pub ids: Vec<[u8; ID_BYTES]>,
    /// Whether the sink needs old rows, as to find their index. Rows of one key may then be in different places. So each
    /// change passes, and a retraction is followed by an update of each remaining row to itself.
    pub with_before: bool,
}

struct Claiming {
    ctx: OperatorContext,
    spec: Claims,
    claims: RecordTable,
    output: Output,
}

impl Spec for Claims {
    fn open(&self, ctx: &OperatorContext, ttl: Ttl) -> Result<Box<dyn Stateful>> {
        Ok(Box::new(Claiming {
            ctx: ctx.clone(),
            spec: self.clone(),
            claims: RecordTable::open(ctx, "claims", &Budget::default().expiring(ttl.of(0)))?,
            output: Output::new(&self.types),
        }))
    }

    /// The delete of a key without claims is passed on.
    fn may_start_empty(&self) -> bool {
        true
    }
}

impl Stateful for Claiming {
    fn process(&mut self, input: usize, batch: ChangeBatch, out: &mut ColumnarOutput<'_>) -> Result<()> {
        let Claims { key, ids, with_before, .. } = &self.spec;
        let keys =
            ChangeBatch::new(batch.len(), key.iter().map(|at| batch.columns()[*at].clone()).collect())?;
        let slots = Keys::of(&keys, key.len(), &self.ctx)?.slots(&mut self.claims)?;
        self.claims.fetch()?;
        let is_of_another = |claim: &&[u8]| {
            claim.first_chunk().is_some_and(|id: &[u8; ID_BYTES]| *id != ids[input] && ids.contains(id))
        };
        let (encoder, mut own, mut claims) = (Encoder::of_values(batch.columns()), Vec::new(), Vec::new());
        for (row, slot) in slots.into_iter().enumerate() {
            own.clear();
            own.extend_from_slice(&ids[input]);
            encoder.put(row, &mut own);
            claims.clear();
            items(self.claims.get(slot).2).filter(is_of_another).for_each(|one| put_bytes(one, &mut claims));
            let kind = batch.kinds().get(row);
            if is_added(kind) {
                put_bytes(&own, &mut claims);
            }
            let mut emit = |kind, claim: &[u8]| self.output.emit(kind, &[&claim[ID_BYTES..]], out);
            match items(&claims).last() {
                Some(_) if !is_added(kind) && *with_before => {
                    emit(kind, &own)?;
                    for claim in items(&claims) {
                        emit(RowKind::UpdateBefore, claim)?;
                        emit(RowKind::UpdateAfter, claim)?;
                    }
                }
                Some(last) if !is_added(kind) => emit(RowKind::UpdateAfter, last)?,
                _ => emit(kind, &own)?,
            }
            self.claims.value_mut(slot).clone_from(&claims);
        }
        self.output.flush(out)
    }

    fn freeze(&mut self) -> Result<()> {
        self.claims.freeze()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use super::*;
    use crate::testing::{BACKENDS, Driven, Random};

    fn claims(ids: &[u8]) -> Claims {
        let ids = ids.iter().map(|id| [*id; ID_BYTES]).collect();
        Claims { key: vec![1], types: vec![Type::BigInt; 2], ids, with_before: false }
    }

    #[test]
    fn the_table_has_the_newest_row_that_a_statement_still_has() {
        for (seed, kind) in (0..9).zip(BACKENDS.into_iter().cycle()) {
            let (mut random, mut driven) =
                (Random(seed), Driven::new(claims(&[1, 2, 3]), kind, Ttl::default()));
            let (mut model, mut table) = (vec![Vec::<(usize, usize)>::new(); 200], BTreeMap::new());
            for round in 0..100 {
                let (input, keys, mut rows) = (random.below(3), [3, 200][round % 2], Vec::new());
                for _ in 0..=random.below(40) {
                    let (key, value, adds) = (random.below(keys), random.below(1000), random.below(2) == 0);
                    model[key].retain(|(other, _)| *other != input);
                    model[key].extend(adds.then_some((input, value)));
                    rows.push(if adds { format!("+U {value} {key}") } else { format!("-D null {key}") });
                }
                for line in driven.push(input, &rows) {
                    let [kind, value, key] = Vec::from_iter(line.split(' '))[..] else { panic!("{line}") };
                    match (kind, key.parse::<usize>().unwrap()) {
                        ("-D", key) => table.remove(&key),
                        (_, key) => table.insert(key, value.parse::<usize>().unwrap()),
                    };
                }
                let wanted = model.iter().enumerate().filter_map(|(key, all)| Some((key, all.last()?.1)));
                assert_eq!(table, wanted.collect(), "seed {seed}, round {round}");
                if random.below(10) == 0 {
                    driven.restore();
                }
            }
        }
    }

    #[test]
    fn a_removed_statement_and_a_deleted_key_leave_nothing() {
        let mut driven = Driven::new(claims(&[1, 2]), BACKENDS[1], Ttl::default());
        driven.push(0, &["+I 10 1"]);
        driven.push(1, &["+I 20 1"]);
        driven.spec = Arc::new(claims(&[2, 3]));
        driven.restore();
        assert_eq!(driven.push(0, &["-D 20 1", "-D 5 7"]), ["-D 20 1", "-D 5 7"]);
        assert_eq!(driven.stored_bytes(), 0);
    }

    #[test]
    fn with_before_a_retraction_is_followed_by_the_remaining_rows() {
        let mut driven =
            Driven::new(Claims { with_before: true, ..claims(&[1, 2]) }, BACKENDS[1], Ttl::default());
        for (input, change, wanted) in [
            (0, "+I 10 1", &["+I 10 1"][..]),
            (1, "+I 20 1", &["+I 20 1"]),
            (0, "-D 10 1", &["-D 10 1", "-U 20 1", "+U 20 1"]),
            (1, "-D 20 1", &["-D 20 1"]),
            (1, "-D 5 7", &["-D 5 7"]),
        ] {
            assert_eq!(driven.push(input, &[change]), wanted, "{change}");
        }
    }

    #[test]
    fn the_stored_form_is_frozen() {
        let mut driven = Driven::new(claims(&[1, 2]), BACKENDS[0], Ttl::default());
        driven.push(1, &["+I 20 1"]);
        driven.push(0, &["+I null 1"]);
        let operator = driven.snapshot().operators.pop_first().unwrap().1;
        let rows =
            operator.tables.iter().flat_map(|(name, table)| table.rows.iter().map(move |row| (name, row)));
        let frozen = r#"[("claims", ((38, [17, 1, 0, 38]), [72, 2, 2, 2, 2, 17, 20, 17, 1, 71, 1, 1, 1, 1, 0, 17, 1]))]"#;
        assert_eq!(format!("{:?}", Vec::from_iter(rows)), frozen);
    }
}
