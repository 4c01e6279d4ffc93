//! ClickHouse as the target of a pipeline. Each table is a `ReplacingMergeTree` that marks deleted rows.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use flott_connector_base::mirror::{
    Ddl, Described, Field, Layout, Mirror, MirrorClient, NewTable, Origin, Prepared, TableName, Traits,
};
use flott_connector_base::options::Options;
use flott_connector_base::retry::Stop;
use flott_connector_base::write::collisions::Collisions;
use flott_dataflow::columnar::ChangeBatch;
use flott_schema::sync::lock;
use flott_schema::{Error, Result};
use flott_types::Type;

use super::TableWrite;
use super::block::fresh_token;
use super::plan::{Plan, Role};
use super::rows::{Memory, encode};
use super::target::Target;
use super::version::{Scale, Versions};
use crate::http::{Client, Server};
use crate::options::GROUPS;
use crate::sql;
use crate::table::{Table, quoted};

const VERSION: &str = "_version";
const IS_DELETED: &str = "_is_deleted";
const YEARS: Option<&str> = Some("years outside 1900 to 2299");

/// `given` are the options of a table, without its name.
pub fn mirror(given: &BTreeMap<String, String>) -> Result<Arc<dyn Mirror>> {
    let mut options = given.clone();
    // A `TIMESTAMP` then has no hour that is skipped or repeated.
    options.entry("time-zone".into()).or_insert("UTC".into());
    let server = Arc::new(Server::new(&Options::declared(&options, GROUPS.into())?)?);
    Ok(Arc::new(Warehouse(Arc::new(Shared { options, server, versions: Mutex::default() }))))
}

struct Warehouse(Arc<Shared>);

struct Shared {
    options: BTreeMap<String, String>,
    server: Arc<Server>,
    /// The last version of each table that any writer has given. The clock may be behind it.
    versions: Mutex<HashMap<TableName, i128>>,
}

impl Shared {
    fn declared(&self, table: &Layout) -> flott_types::connector::TableInfo {
        table.declared(
            &self.options,
            &[("database-name", &table.name.schema), ("table-name", &table.name.table)],
        )
    }
}

impl Mirror for Warehouse {
    fn traits(&self) -> Traits {
        // Each insert makes a part.
        Traits {
            interval: Duration::from_millis(500),
            snapshot_rows: 200_000,
            renames_keys: false,
            retypes_keys: false,
            ..Traits::default()
        }
    }

    fn name(&self, name: &TableName, is_routed: bool) -> Result<(TableName, String)> {
        let database = &self.0.server.database;
        let keeps_own =
            !name.schema.is_empty() && (is_routed || database == "default" && name.schema != "public");
        let name = TableName::new(if keeps_own { &name.schema } else { database }, &name.table);
        Ok((name.clone(), quoted(&(name.schema, name.table))))
    }

    fn stored(&self, field: &Field, key_parts: usize) -> Result<(Field, Option<&'static str>)> {
        if [VERSION, IS_DELETED].contains(&&*field.name) {
            return Err(Error::configuration(format!(
                "the column '{}' has a name that the sink needs",
                field.name
            ))
            .with_remedy("give it another with a projection"));
        }
        let (ty, native, loss) = match field.ty.clone() {
            ty @ Type::Boolean => (ty, "Bool".into(), None),
            ty @ Type::TinyInt => (ty, "Int8".into(), None),
            ty @ Type::SmallInt => (ty, "Int16".into(), None),
            ty @ Type::Int => (ty, "Int32".into(), None),
            ty @ Type::BigInt => (ty, "Int64".into(), None),
            ty @ Type::Float => (ty, "Float32".into(), None),
            ty @ Type::Double => (ty, "Float64".into(), None),
            ty @ Type::Decimal(digits, scale) => (ty, format!("Decimal({digits}, {scale})"), None),
            ty @ Type::Date => (ty, "Date32".into(), YEARS),
            ty @ (Type::Timestamp(digits) | Type::TimestampLtz(digits)) => {
                (ty, format!("DateTime64({digits}, 'UTC')"), YEARS)
            }
            ty @ Type::Bytes => (ty, "String".into(), None),
            _ => (Type::String, "String".into(), None),
        };
        Ok((
            Field::new(&field.name, ty, if key_parts > 0 { native } else { format!("Nullable({native})") }),
            loss,
        ))
    }

    fn connect(&self, _writer: usize) -> Result<Box<dyn MirrorClient>> {
        let client = Client::connect(&self.0.server)?;
        Ok(Box::new(Session { shared: self.0.clone(), client, tables: Prepared::default() }))
    }

    fn scan(&self, table: &Layout, each: &mut dyn FnMut(ChangeBatch) -> Result<()>) -> Result<()> {
        crate::clickhouse().lookup(&self.0.declared(table))?.load(each)
    }
}

struct Session {
    shared: Arc<Shared>,
    client: Client,
    tables: Prepared<(TableWrite, Target, Plan, Memory)>,
}

fn creation(table: &str, new: &NewTable) -> String {
    let list = |names: &[String]| Vec::from_iter(names.iter().map(|name| sql::name(name))).join(", ");
    let columns =
        String::from_iter(new.columns.iter().map(|one| format!("{} {}, ", sql::name(&one.name), one.native)));
    let partitions = match &new.partition_keys[..] {
        [] => String::new(),
        keys => format!(" PARTITION BY ({})", list(keys)),
    };
    let settings = Vec::from_iter(
        new.options.iter().map(|(key, value)| format!("{} = {}", sql::name(key), sql::string(value))),
    );
    format!(
        "CREATE TABLE {table} ({columns}{VERSION} UInt64, {IS_DELETED} UInt8) ENGINE = ReplacingMergeTree({VERSION}, {IS_DELETED})\
         {partitions} ORDER BY ({}){}{} COMMENT {}",
        list(&new.key),
        if settings.is_empty() { "" } else { " SETTINGS " },
        settings.join(", "),
        sql::string(&new.comment)
    )
}

impl Session {
    fn statements(&self, name: &TableName, ddl: &Ddl) -> Result<Vec<String>> {
        let table = quoted(&(name.schema.clone(), name.table.clone()));
        let change = match ddl {
            Ddl::Create(new) => {
                let found = self.client.texts(
                    ["name"],
                    &format!("system.databases WHERE name = {}", sql::string(&name.schema)),
                )?;
                let database = found
                    .is_empty()
                    .then(|| format!("CREATE DATABASE IF NOT EXISTS {}", sql::name(&name.schema)));
                return Ok(database.into_iter().chain([creation(&table, new)]).collect());
            }
            Ddl::DropTable => return Ok(vec![format!("DROP TABLE {table}")]),
            Ddl::Add(field) => format!("ADD COLUMN {} {}", sql::name(&field.name), field.native),
            Ddl::Rename(old, new) => format!("RENAME COLUMN {} TO {}", sql::name(old), sql::name(new)),
            Ddl::Retype(field, _) => format!("MODIFY COLUMN {} {}", sql::name(&field.name), field.native),
            Ddl::Drop(name) => format!("DROP COLUMN {}", sql::name(name)),
        };
        Ok(vec![format!("ALTER TABLE {table} {change}")])
    }
}

impl MirrorClient for Session {
    fn describe(&mut self, name: &TableName) -> Result<Option<Described>> {
        let Some(table) = Table::find(&self.client, &(name.schema.clone(), name.table.clone()))? else {
            return Ok(None);
        };
        let (storage, own) = (table.storage(), table.storage().columns());
        let field = |one: &crate::table::Field| {
            Field::new(
                &one.name,
                one.kind.as_ref().map_or(Type::String, |kind| kind.natural()),
                &one.type_name,
            )
        };
        let key = storage.sorting_key.iter().map(|part| sql::plain_name(part)).collect::<Option<_>>();
        let from = format!(
            "system.tables WHERE database = {} AND name = {}",
            sql::string(&name.schema),
            sql::string(&name.table)
        );
        Ok(Some(Described {
            columns: table.fields.iter().filter(|one| !own.contains(&one.name)).map(field).collect(),
            // Another engine would keep deleted rows.
            keys: key.filter(|_| storage.is_replacing() && own.len() == 2).into_iter().collect(),
            comment: self.client.texts(["comment"], &from)?.into_iter().flatten().collect(),
            id_form: None,
        }))
    }

    fn statement(&mut self, name: &TableName, ddl: &Ddl) -> Result<String> {
        Ok(self.statements(name, ddl)?.join(";\n") + ";")
    }

    fn alter(&mut self, name: &TableName, ddl: &Ddl) -> Result<()> {
        self.statements(name, ddl)?.iter().try_for_each(|statement| {
            self.client
                .insert(&[], &[statement.as_bytes()])?
                .map_err(|fault| fault.error(&format!("table '{name}'")))
        })
    }

    fn write(&mut self, table: &Arc<Layout>, rows: &ChangeBatch, _origin: Origin) -> Result<()> {
        let Session { shared, client, tables } = self;
        let (write, target, plan, memory) = tables.get(table, || {
            let info = shared.declared(table);
            let mut write = TableWrite::new(&info, &Options::declared(&info.options, GROUPS.into())?)?;
            write.collisions = Collisions::of_pipeline();
            let target = Target::with_client(&write.address, client.clone())?;
            let (plan, mut memory) = (Plan::new(&write, &target.table, false)?, Memory::default());
            let at = plan.slots.iter().position(|slot| slot.role == Role::Version);
            if let Some((at, scale)) = at.and_then(|at| Some((at, Scale::of(&plan.slots[at].kind)?))) {
                let greatest = target.greatest(&plan.layout.columns[at].0, &plan.slots[at].kind, scale)?;
                memory.versions = Some(Versions::after(scale, greatest));
            }
            Ok((write, target, plan, memory))
        })?;
        // Each row takes a nanosecond.
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos() as i128;
        if let Some(versions) = &mut memory.versions {
            let mut all = lock(&shared.versions);
            let last = all.entry(table.name.clone()).or_default();
            versions.advance(now.max(*last));
            *last = versions.next() + rows.len() as i128;
        }
        let mut encoded = encode(write, plan, memory, rows)?;
        if let Some(refused) = encoded.refused.pop() {
            return Err(refused.error);
        }
        target.insert(&plan.layout, &encoded.bytes, &fresh_token(), &Stop::default())
    }
}
