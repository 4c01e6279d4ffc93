//! Decides what is written to each column, and which changes a table can take. It asks no server.

use flott_connector_base::write::collisions::Rounding;
use flott_schema::{Error, Result};
use flott_types::Type;

use super::TableWrite;
use super::block::Layout;
use super::options::Strategy;
use super::repeatable::{is_sharded_at_random, mentions};
use super::version::Scale;
use crate::sql;
use crate::table::{Field, Table, quoted};
use crate::types::Kind;

/// What the engine makes of a column.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Value,
    Version,
    IsDeleted,
    /// The version of a collapsing table. A hash of the row lets each retraction cancel its own row, in any order.
    Hash,
    Sign,
}

pub struct Slot {
    pub kind: Kind,
    pub role: Role,
    /// The declared column, if there is one.
    pub column: Option<usize>,
    /// A null stands for the column's `DEFAULT`.
    pub takes_default: bool,
    /// The server needs its value to find the row that is deleted.
    pub locates: bool,
    /// Rows with equal values here may replace each other.
    pub is_key: bool,
}

pub struct Plan {
    pub layout: Layout,
    /// One for each column of the layout.
    pub slots: Vec<Slot>,
    /// Writing a row twice does no harm.
    pub replaces: bool,
    /// For each column of the key, if rows are replaced.
    pub roundings: Vec<Option<Rounding>>,
    /// The refusal of an update or delete, if the table cannot take it.
    pub no_updates: Option<String>,
    pub no_deletes: Option<String>,
    pub warnings: Vec<String>,
}

impl Plan {
    /// `has_defaults` says whether the server reads `RowBinaryWithDefaults`.
    pub fn new(write: &TableWrite, table: &Table, has_defaults: bool) -> Result<Self> {
        let layout = Layout { columns: Vec::new(), has_defaults: false };
        let plan = Plan {
            layout,
            slots: Vec::new(),
            replaces: false,
            roundings: Vec::new(),
            no_updates: None,
            no_deletes: None,
            warnings: Vec::new(),
        };
        let mut planner = Planner { write, table, what: write.address.describe(), plan };
        planner.add_declared(has_defaults)?;
        match write.strategy {
            Strategy::Collapse => planner.collapse()?,
            _ if write.key.is_empty() => {}
            _ if table.storage().is_replacing() => planner.replace()?,
            _ => planner.append_with_key(),
        }
        let mut plan = planner.plan;
        plan.layout.has_defaults = plan.slots.iter().any(|slot| slot.takes_default);
        Ok(plan)
    }
}

/// The encoder refuses a decimal with too many digits, and a date with a time.
fn rounding(kind: &Kind, declared: &Type) -> Option<Rounding> {
    let kept = match (kind.plain(), declared) {
        (Kind::Uuid, Type::String) => return Some(Rounding::Uuid),
        (Kind::DateTime(_), _) => Type::Timestamp(0),
        (Kind::DateTime64(digits, _), _) => Type::Timestamp(*digits),
        (Kind::Float32, _) => Type::Float,
        (Kind::Float64, _) => Type::Double,
        (Kind::Number(number), Type::Float | Type::Double | Type::String) => Type::Decimal(38, number.scale),
        _ => return None,
    };
    Rounding::between(declared, &kept, None, false)
}

struct Planner<'a> {
    write: &'a TableWrite,
    table: &'a Table,
    what: String,
    plan: Plan,
}

impl<'a> Planner<'a> {
    fn add_declared(&mut self, has_defaults: bool) -> Result<()> {
        for (at, column) in self.write.columns.iter().enumerate() {
            let found = self.table.position(&column.name).map(|at| &self.table.fields[at]);
            if found.map_or(self.write.ignores_unknown_columns, Field::is_computed) {
                continue;
            }
            let (position, kind) = self.table.bind(column, &self.what)?;
            let field = &self.table.fields[position];
            let takes_default = has_defaults && field.default == "DEFAULT" && !kind.is_nullable();
            self.add(
                field,
                Slot {
                    kind,
                    role: Role::Value,
                    column: Some(at),
                    takes_default,
                    locates: false,
                    is_key: false,
                },
            );
        }
        match self.plan.slots.is_empty() {
            true => Err(Error::configuration(format!("{} stores none of the declared columns", self.what))),
            false => Ok(()),
        }
    }

    fn add(&mut self, field: &Field, slot: Slot) {
        self.plan.layout.columns.push((field.name.clone(), field.type_name.clone()));
        let locates = field.is_in_sorting_key || field.is_in_partition_key;
        let is_key =
            self.is_key(&field.name) || field.is_in_sorting_key && self.table.storage().is_replacing();
        self.plan.slots.push(Slot { locates, is_key, ..slot });
    }

    fn slot_of(&self, name: &str) -> Option<usize> {
        self.plan.layout.columns.iter().position(|column| column.0 == name)
    }

    /// Gives a role to a column that the engine names. `None` if it cannot be written.
    fn assign(&mut self, name: Option<&String>, role: Role) -> Option<&Slot> {
        let field =
            self.table.fields.iter().find(|field| Some(&field.name) == name && !field.is_computed())?;
        if self.slot_of(&field.name).is_none() {
            self.add(
                field,
                Slot {
                    kind: field.kind.clone()?,
                    role,
                    column: None,
                    takes_default: false,
                    locates: false,
                    is_key: false,
                },
            );
        }
        let at = self.slot_of(&field.name)?;
        let slot = &mut self.plan.slots[at];
        (slot.role, slot.takes_default) = (role, false);
        Some(slot)
    }

    fn key(&self) -> Vec<&'a Field> {
        let positions =
            self.write.key.iter().filter_map(|at| self.table.position(&self.write.columns[*at].name));
        positions.map(|at| &self.table.fields[at]).collect()
    }

    fn is_key(&self, name: &str) -> bool {
        self.key().iter().any(|field| field.name == name)
    }

    /// The statement of a table that takes all changes.
    fn working_table(&self, special: &[&str], engine: &str, key: &[&Field]) -> String {
        let own = self.table.storage().columns();
        let is_kept =
            |(column, slot): &(&(String, String), &Slot)| slot.column.is_some() || !own.contains(&column.0);
        let columns =
            self.plan.layout.columns.iter().zip(&self.plan.slots).filter(is_kept).map(|((name, ty), _)| {
                let is_key = key.iter().any(|field| field.name == *name);
                let plain =
                    ty.strip_prefix("Nullable(").and_then(|ty| ty.strip_suffix(')')).filter(|_| is_key);
                format!("{} {}", sql::name(name), plain.unwrap_or(ty))
            });
        format!(
            "CREATE TABLE {} ({}, {}) ENGINE = {engine} ORDER BY ({})",
            quoted(&self.table.storage().table),
            Vec::from_iter(columns).join(", "),
            special.join(", "),
            Vec::from_iter(key.iter().map(|field| sql::name(&field.name))).join(", ")
        )
    }

    fn replacing_table(&self) -> String {
        let special = ["_version UInt64", "_is_deleted UInt8"];
        self.working_table(&special, "ReplacingMergeTree(_version, _is_deleted)", &self.key())
    }

    fn refuse_updates(&mut self, why: &str, remedy: &str) {
        if self.write.strategy == Strategy::Update {
            let (what, table) = (&self.what, self.replacing_table());
            self.plan.no_updates =
                Some(format!("{what} cannot take updates: {why}; {remedy}, or use {table}"));
        }
    }

    fn refuse_deletes(&mut self, why: &str) {
        let (what, table) = (&self.what, self.replacing_table());
        self.plan.no_deletes = Some(format!(
            "{what} cannot take deletes: {why}; drop them with 'sink.ignore-delete' = 'true', or use {table}"
        ));
    }

    fn append_with_key(&mut self) {
        let storage = self.table.storage();
        let why = storage.how_to_see_local().unwrap_or_else(|| format!("its engine is {}", storage.name));
        self.refuse_updates(&why, "add the new rows with 'sink.update-strategy' = 'insert'");
        self.refuse_deletes(&why);
        self.plan.warnings.push(format!(
            "{} keeps all rows with the same primary key, since {why}; a ReplacingMergeTree keeps the last",
            self.what
        ));
    }

    fn replace(&mut self) -> Result<()> {
        let (storage, special) = (self.table.storage(), self.table.storage().columns());
        let is_sorted_by = |field: &&Field| {
            storage.sorting_key.iter().any(|part| sql::plain_name(part).as_ref() == Some(&field.name))
        };
        if let Some(field) = self.key().into_iter().find(|field| !is_sorted_by(field)) {
            return Err(Error::configuration(format!(
                "{} would merge rows with different primary keys, since its ORDER BY lacks '{}'",
                self.what, field.name
            ))
            .with_remedy(format!("use {}", self.replacing_table())));
        }
        self.check_sharding()?;
        self.plan.replaces = true;
        let rounding = |at: &usize| {
            let slot = self.plan.slots.iter().find(|slot| slot.column == Some(*at))?;
            rounding(&slot.kind, &self.write.columns[*at].ty)
        };
        self.plan.roundings = self.write.key.iter().map(rounding).collect();
        let version = self.assign(special.first(), Role::Version);
        let is_declared = version.is_some_and(|slot| slot.column.is_some());
        // Between partitions, the later of two equal versions need not win.
        let has_version = version.is_some_and(|slot| {
            slot.column.is_some() || Scale::of(&slot.kind).is_some_and(|scale| scale.tells_rows_apart())
        });
        if version.is_some_and(|slot| slot.column.is_none() && Scale::of(&slot.kind).is_none()) {
            return Err(Error::configuration(format!(
                "the version '{}' of {} is too narrow to be filled",
                special[0], self.what
            ))
            .with_remedy(format!("declare and write it, or use {}", self.replacing_table())));
        }
        if self.assign(special.get(1), Role::IsDeleted).is_none() {
            self.refuse_deletes("its engine has no column that marks them, which needs ClickHouse 23.2");
        }

        let outside = |is_in: fn(&Field) -> bool| {
            self.table.fields.iter().find(|field| is_in(field) && !self.is_key(&field.name))
        };
        let remedy = "if that never changes, set 'sink.update-strategy' = 'insert'";
        match (outside(|field| field.is_in_sorting_key), outside(|field| field.is_in_partition_key)) {
            (Some(field), _) => self.refuse_updates(&format!("its ORDER BY has '{}', which is not in the primary key", field.name), remedy),
            (_, Some(field)) if !has_version => {
                self.refuse_updates(&format!("it has no version in nanoseconds, and is partitioned by '{}', which is not in the primary key", field.name), remedy)
            }
            (_, Some(field)) if self.write.strategy == Strategy::Update => self.plan.warnings.push(format!(
                "{} is partitioned by '{}', which is not in the primary key; if an update changes it, only FINAL over \
                 all partitions hides the old row{}",
                self.what,
                field.name,
                if is_declared { ", and only if the version has grown; to be sure of that, leave the version out of the declared table" } else { "" }
            )),
            _ => {}
        }
        // Not only at the first update: a replay may turn one into an insert.
        self.plan.no_updates.take().map_or(Ok(()), |refusal| Err(Error::configuration(refusal)))
    }

    /// Shards do not replace each other's rows.
    fn check_sharding(&self) -> Result<()> {
        let sharding = self.table.engine.sharding().unwrap_or_default();
        let depends_on_others = self
            .table
            .fields
            .iter()
            .any(|field| mentions(sharding, &field.name) && !self.is_key(&field.name));
        if is_sharded_at_random(self.table, &self.plan.layout)
            || depends_on_others && self.write.strategy == Strategy::Update
        {
            let key = Vec::from_iter(self.key().iter().map(|field| sql::name(&field.name))).join(", ");
            return Err(Error::configuration(format!(
                "{} would spread the changes of a key over its shards; shard it by cityHash64({key}), not by {sharding}",
                self.what
            )));
        }
        Ok(())
    }

    fn collapse(&mut self) -> Result<()> {
        let (storage, special) = (self.table.storage(), self.table.storage().columns());
        let is_free = |slot: &Slot| slot.column.is_none();
        let is_wide = |slot: &Slot| matches!(slot.kind, Kind::Number(number) if number.bytes == 8);
        let fits = storage.name.ends_with("VersionedCollapsingMergeTree")
            && self.assign(special.get(1), Role::Hash).is_some_and(|slot| is_free(slot) && is_wide(slot))
            && self.assign(special.first(), Role::Sign).is_some_and(is_free);
        if fits {
            return Ok(());
        }
        let is_key = |field: &&Field| field.is_in_sorting_key && !special.contains(&field.name);
        let key = Vec::from_iter(self.table.fields.iter().filter(is_key));
        Err(Error::configuration(format!(
            "'sink.update-strategy' = 'collapse' fills a sign and a 64-bit version, which must not be declared; for {}, use {}",
            self.what,
            self.working_table(
                &["_sign Int8", "_version UInt64"],
                "VersionedCollapsingMergeTree(_sign, _version)",
                &key
            )
        )))
    }
}
