//! Builds the operator of a lookup join. The cache and the retries follow the table's options of this run.

use std::sync::Arc;

use flott_dataflow::api::ChangeStream;
use flott_expr::{Expr, Program};
use flott_schema::{Error, Result};
use flott_table::join::{Load, LookupJoin};
use flott_table::lookup::{Fetching, Loading, LookingUp, Lookups, Origin, Remembering};
use flott_table::recall::Evaluate;
use flott_table::stateful::Signature;
use flott_types::Type;

use super::bad_pairs::PairTest;
use super::dead_letters::Senders;
use super::plan::Plan;
use super::remember::key_columns;
use super::stateless::Evaluator;
use super::steps::{LookedUp, Stage};
use crate::exprs::all_of;
use crate::lookup::{Caching, LookupTable};
use crate::settings::PlannerSettings;
use crate::table::{of_table, wall_clock_ms};

impl LookedUp {
    /// Reads the whole table through the stages.
    fn load(&self, table: &LookupTable, settings: &PlannerSettings) -> Result<Load> {
        let lookup = table.connector.lookup(&table.info).map_err(of_table(&table.info, table.span))?;
        let mut load: Load = Arc::new(move |take| lookup.load(take));
        for Stage { names, filter, project } in &self.stages {
            let program = Program::new(all_of(filter).as_ref(), project, settings.zone)?.with_names(names);
            load = Arc::new(move |take| load(&mut |batch| take(program.run(&batch, wall_clock_ms())?)));
        }
        Ok(load)
    }

    fn origin(&self, table: &LookupTable, settings: &PlannerSettings) -> Result<Origin> {
        let located = of_table(&table.info, table.span);
        let retry = table.retry().map_err(&located)?;
        let cache = match table.caching().map_err(&located)? {
            Caching::Full(reload) => {
                return Ok(Origin::Loaded(Loading { load: self.load(table, settings)?, reload, retry }));
            }
            Caching::Partial(limits) => Some(limits),
            Caching::None => None,
        };
        let lookup = table.connector.key_lookup(&table.info, &self.columns, &self.paths).map_err(&located)?;
        let lookup = lookup.ok_or_else(|| {
            located(
                Error::user("the plan looks it up by key, which its options no longer allow")
                    .with_remedy("set them as they were"),
            )
        })?;
        let mut programs: Vec<Arc<dyn Evaluate>> = Vec::new();
        for Stage { names, filter, project } in &self.stages {
            let numbered = [&project[..], &[Expr::column(names.len(), Type::BigInt)]].concat();
            let names = [&names[..], &[String::new()]].concat();
            programs.push(Arc::new(Evaluator::new(filter, numbered, &names, settings)?));
        }
        let (threads, timeout_ms, on_miss) = (table.hint.threads, table.hint.timeout_ms, table.hint.on_miss);
        Ok(Origin::Fetched(Fetching { lookup, programs, cache, retry, threads, timeout_ms, on_miss }))
    }
}

impl Plan {
    fn test_of(&self, at: usize, join: &LookedUp) -> Result<PairTest> {
        self.pair_test(
            at,
            join.condition.as_ref(),
            (&self.nodes[at].0.names, join.shape.types.concat()),
            Some((join.shape.types[0].len(), &[])),
        )
    }

    /// Adds a join with a table that is loaded once.
    pub(super) fn load_and_join(
        &self,
        at: usize,
        (table, join): (&LookupTable, &LookedUp),
        rows: &ChangeStream,
        name: &str,
        senders: &mut Senders,
    ) -> Result<ChangeStream> {
        let (test, shape) = (self.test_of(at, join)?, join.shape.clone());
        let load = join.load(table, &self.settings)?;
        Ok(senders.noting(rows.env(), test.sends_letters(), || {
            rows.transform(name, move |ctx| Ok(LookupJoin::new(ctx, test.shape(&shape, ctx), load.clone())))
        }))
    }

    /// Adds a lookup join that asks a server.
    pub(super) fn look_up(
        &self,
        at: usize,
        (table, join): (&LookupTable, &LookedUp),
        rows: &ChangeStream,
        name: &str,
        senders: &mut Senders,
    ) -> Result<ChangeStream> {
        let (node, inputs) = &self.nodes[at];
        let input = &self.nodes[inputs[0]].0;
        let mut spec = Lookups {
            table: table.info.name.clone(),
            shape: join.shape.clone(),
            origin: join.origin(table, &self.settings)?,
            remembering: None,
        };
        let rows = if node.remembers {
            // An ordered key stays ordered only if it chooses the task.
            let key = input.keys.iter().find(|key| key.is_ordered).or(input.keys.first());
            let key = key.map_or_else(|| (0..input.types.len()).collect(), |key| key.columns.clone());
            let typed: Vec<String> =
                node.names.iter().zip(&node.types).map(|(name, ty)| format!("{name} {ty}")).collect();
            let layout =
                format!("LookupJoin(table=[{}], key={key:?}, stored=[{}])", spec.table, typed.join(", "));
            let signature = Signature { layout, lineage: String::new(), accepts_change: false };
            let rows = rows.key_by(&key_columns(&key, &input.types));
            spec.remembering = Some(Remembering { key, signature });
            rows
        } else if join.shuffles {
            rows.key_by(&key_columns(&Vec::from_iter(0..spec.shape.keys()), &input.types))
        } else {
            rows.clone()
        };
        // Without its row, a delete would never leave the join. So the session's time to live does not apply.
        let ttl = node.ttl(&PlannerSettings { state_ttl: Default::default(), ..self.settings.clone() });
        let test = self.test_of(at, join)?;
        Ok(senders.noting(rows.env(), test.sends_letters(), || {
            rows.transform(name, move |ctx| {
                let spec = Lookups { shape: test.shape(&spec.shape, ctx), ..spec.clone() };
                Ok(LookingUp::new(ctx, spec).expiring(ttl))
            })
        }))
    }
}
