//! The changes to the catalog.

use flott_dataflow::notices;
use flott_metastore::{Database, Table};
use flott_schema::{Error, Result};
use flott_types::Type;
use flott_types::catalog::{CatalogEditor, DatabaseInfo, Definition, DescribedTable, Partition};

use super::iceberg::is_iceberg;
use super::reader::{Catalog, DATABASE_LOCATION, is_defined};
use super::{definitions, flink};
use crate::layout::Layout;
use crate::options::{self, Given};
use crate::warehouse::{new_partition, stored, without_statistics};
use crate::{native, types};

fn done(is_done: bool, otherwise: String) -> Result<()> {
    if is_done { Ok(()) } else { Err(Error::configuration(otherwise)) }
}

impl Catalog {
    fn create(&self, database: &str, name: &str, table: Table) -> Result<()> {
        let table = Table {
            database: database.into(),
            name: name.into(),
            owner: Some(flott_hadoop::user()),
            ..table
        };
        done(
            self.client().create_table(&table)?,
            format!("{database}.{name} exists already; the metastore ignores case"),
        )
    }
}

impl CatalogEditor for Catalog {
    fn put_database(&self, name: &str, info: &DatabaseInfo) -> Result<()> {
        let found = self.ask(|client| client.database(name))?;
        let new = || Database { name: name.into(), owner: Some(flott_hadoop::user()), ..Database::default() };
        let mut database = found.clone().unwrap_or_else(new);
        // The metastore ignores case, so the caller may not have known this one.
        done(database.name == name, format!("the database exists already as `{}`", database.name))?;
        (database.description, database.parameters) = (info.comment.clone(), info.options.clone());
        database.location = database.parameters.remove(DATABASE_LOCATION).or(database.location);
        match found {
            Some(_) => self.client().alter_database(&database),
            None => done(
                self.client().create_database(&database)?,
                format!("the database `{name}` exists already"),
            ),
        }
    }

    fn drop_database(&self, name: &str) -> Result<()> {
        // Its folder may still hold the files of external tables.
        self.client().drop_database(name, false).map(drop)
    }

    fn is_native(&self, options: &Given) -> bool {
        options.get("connector").is_some_and(|name| name.eq_ignore_ascii_case("hive"))
    }

    fn create_table(&self, database: &str, described: &DescribedTable) -> Result<()> {
        let info = &described.info;
        options::check_spelling(&info.options)?;
        let mut table = native::table_of(described)?;
        let stored = table.storage.columns.len();
        done(
            stored > 0 && info.partitioned_by.iter().copied().eq(stored..info.columns.len()),
            "Hive's partition columns come after all others, in the order of PARTITIONED BY; move them there"
                .into(),
        )?;
        if let Some(key) =
            info.columns[stored..].iter().find(|key| key.ty.is_nested() || key.ty == Type::Bytes)
        {
            return Err(Error::configuration(format!("cannot partition by `{}` {}", key.name, key.ty))
                .with_remedy("use a string, number or date"));
        }
        if !info.primary_key.is_empty() {
            notices::say(&format!(
                "table '{}': the primary key is not kept, since Hive's tables only grow",
                info.name
            ));
        }
        // Hive's own DDL sets it to the delimiter of fields, and other engines expect it.
        let serde = &mut table.storage.serde.parameters;
        let delimiter = serde.get("field.delim").cloned().unwrap_or("1".into());
        serde.entry("serialization.format".into()).or_insert(delimiter);
        self.create(database, &info.name, table)
    }

    fn alter_table(
        &self,
        database: &str,
        before: &DescribedTable,
        after: &DescribedTable,
        renamed: &[(String, String)],
    ) -> Result<()> {
        let name = &before.info.name;
        let mut table = self.existing(database, name)?;
        done(
            !is_iceberg(&table),
            "it is a table of Iceberg; alter it in a catalog of the type 'iceberg'".into(),
        )?;
        let mut set = after.info.options.clone();
        set.retain(|key, _| !before.info.options.contains_key(key));
        options::check_spelling(&set)?;
        let mut context = without_statistics();
        if native::fields_of(before)? != native::fields_of(after)? {
            change_columns(&mut table, after, renamed)?;
            // Else Hive reads old partitions with their old columns.
            context.extend((!table.partition_keys.is_empty()).then(|| ("CASCADE".into(), "true".into())));
        }
        let location = table.storage.location.clone();
        native::apply(&mut table, &before.info.options, &after.info.options)?;
        if table.storage.location != location {
            table.parameters.retain(|key, _| !native::STATISTICS.contains(&key.as_str()));
        }
        if before.comment != after.comment {
            table.parameters.remove("comment");
            table.parameters.extend(after.comment.clone().map(|comment| ("comment".into(), comment)));
        }
        self.client().alter_table(database, name, &table, &context)
    }

    fn rename(&self, database: &str, name: &str, to_database: &str, to_name: &str) -> Result<()> {
        let table =
            Table { database: to_database.into(), name: to_name.into(), ..self.existing(database, name)? };
        self.client().alter_table(database, name, &table, &without_statistics())
    }

    fn drop_table(&self, database: &str, name: &str) -> Result<()> {
        let table = self.existing(database, name)?;
        self.client().drop_table(database, name, !is_defined(&table) && !is_iceberg(&table)).map(drop)
    }

    fn put_definition(&self, database: &str, name: &str, definition: &Definition) -> Result<()> {
        let Some(mut table) = self.ask(|client| client.table(database, name))? else {
            let mut table = Table { table_type: Table::VIEW.into(), ..Table::default() };
            definitions::write(definition, &mut table);
            return self.create(database, name, table);
        };
        done(is_defined(&table), format!("{database}.{name} exists already, as a table of Hive"))?;
        done(
            definitions::is_ours(&table),
            format!(
                "{database}.{name} was defined by {}, which could no longer read it; change it there, or drop it and create it again",
                if flink::is_generic(&table) { "Flink" } else { "Hive" }
            ),
        )?;
        definitions::write(definition, &mut table);
        self.client().alter_table(database, name, &table, &without_statistics())
    }

    fn add_partition(
        &self,
        database: &str,
        name: &str,
        partition: &Partition,
        options: &Given,
    ) -> Result<bool> {
        let (values, mut parameters) = (stored(partition.iter().map(|(_, value)| value)), options.clone());
        let mut partition =
            new_partition(&self.partitioned(database, name)?, values, parameters.remove(options::LOCATION));
        partition.parameters = parameters;
        self.client().add_partition(&partition)
    }

    fn drop_partition(&self, database: &str, name: &str, partition: &Partition) -> Result<bool> {
        self.client().drop_partition(database, name, &stored(partition.iter().map(|(_, value)| value)), true)
    }
}

/// Files are not rewritten, so only changes that keep their meaning are made.
fn change_columns(table: &mut Table, after: &DescribedTable, renamed: &[(String, String)]) -> Result<()> {
    let (mut columns, keys) = native::fields_of(after)?;
    let are_same = keys.len() == table.partition_keys.len()
        && keys
            .iter()
            .zip(&table.partition_keys)
            .all(|(new, old)| new.name == old.name && types::are_alike(&new.type_name, &old.type_name));
    done(are_same, "the partition columns of a Hive table cannot change; create another table".into())?;
    done(
        renamed.is_empty() || matches!(Layout::of_table(table), Ok(Layout::Text(_))),
        "its files hold the names of columns, so a renamed one would be null; use a view".into(),
    )?;
    for (at, old) in table.storage.columns.iter().enumerate() {
        let name = renamed
            .iter()
            .find(|(from, _)| *from == old.name)
            .map_or(old.name.clone(), |(_, to)| to.to_lowercase());
        let new = columns.get_mut(at).filter(|new| new.name == name).ok_or_else(|| {
            Error::configuration(format!(
                "the files of a Hive table stay as they are, so `{}` cannot be dropped or moved",
                old.name
            ))
            .with_remedy("add columns at the end")
        })?;
        // It may have a length, which is not known here.
        if types::are_alike(&new.type_name, &old.type_name) {
            new.type_name.clone_from(&old.type_name);
        }
    }
    table.storage.columns = columns;
    Ok(())
}
