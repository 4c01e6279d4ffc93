//! What a pipeline asks of PostgreSQL besides its log.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use flott_cdc::follow::{self, Followed, Inspector, KeyIndex, SourceColumn, SourceTable, Upstream};
use flott_cdc::{Problems, Startup, Table, decode_progress};
use flott_connector_base::mirror::{Field, TableName};
use flott_connector_base::net::TlsMode;
use flott_connector_base::retry::Stop;
use flott_connector_base::scan::QuerySource;
use flott_dataflow::columnar::ChangeBatch;
use flott_jdbc::Url;
use flott_jdbc::mirror::Reads;
use flott_schema::{Error, ErrorKind, Result};
use flott_types::Column;

use super::catalog::{Catalog, Found, UniqueIndex, row, rows};
use super::options::{Postgres, Settings};
use super::progress::{Attribute, Lsn, Progress};
use super::publication::Publication;
use super::{check, slot};
use crate::client::{self, Connection, quote_name};
use crate::driver::portable_fields;

/// DDL gives a row of the catalog a new `xmin`. Temporary tables come and go, and do not count.
const DIGEST: &str = "WITH own AS (SELECT oid, xmin FROM pg_class WHERE oid >= 16384 AND relpersistence <> 't' \
    AND relkind IN ('r', 'p', 'c')) \
    SELECT count(*) || ' ' || sum(one::text::int8) FROM (SELECT xmin FROM own \
    UNION ALL SELECT a.xmin FROM pg_attribute a JOIN own ON own.oid = attrelid WHERE attnum > 0 \
    UNION ALL SELECT i.xmin FROM pg_index i JOIN own ON own.oid = indrelid WHERE indisunique \
    UNION ALL SELECT xmin FROM pg_namespace WHERE nspname !~ '^pg_' UNION ALL SELECT xmin FROM pg_enum \
    UNION ALL SELECT xmin FROM pg_inherits UNION ALL SELECT xmin FROM pg_publication \
    UNION ALL SELECT xmin FROM pg_publication_rel UNION ALL SELECT xmin FROM pg_auth_members) every (one)";

/// `options` are those of `postgres-cdc`.
pub fn upstream(options: &BTreeMap<String, String>) -> Result<Arc<dyn Upstream>> {
    follow::upstream::<Postgres>(options, follow::Choices::default())
}

/// A pipeline takes tables out of its publication, so no other job may come to share it.
pub fn publication_stem(slot: &str) -> String {
    format!("copy_{slot}")
}

/// The type of a column in [`flott_cdc::Event::Columns`].
pub fn logged(attribute: &Attribute) -> String {
    format!("{} {}", attribute.oid, attribute.modifier)
}

impl Followed for Postgres {
    const DIALECT: &'static str = "postgresql";

    fn place(Settings { login, hosts, .. }: &Settings) -> String {
        let hosts = Vec::from_iter(hosts.iter().map(|(host, port)| format!("{host}:{port}")));
        format!("{}/{}", hosts.join(","), login.database)
    }

    fn inspect(
        settings: &Settings,
        pattern: &Table,
        _choices: follow::Choices,
    ) -> Result<Box<dyn Inspector>> {
        let (connection, settings, pattern) = (primary(settings)?, settings.clone(), pattern.clone());
        Ok(Box::new(Server { connection, reads: reads(&settings), settings, pattern }))
    }

    fn query(settings: &Settings, name: &TableName, columns: &[Column]) -> Result<QuerySource> {
        reads(settings).query(name, columns)
    }

    fn position(progress: &Progress) -> Option<u64> {
        progress.slot.as_ref().map(|_| progress.position.sent.0.0)
    }
}

fn reads(Settings { login, hosts, .. }: &Settings) -> Reads {
    let mode = match login.tls.mode {
        TlsMode::Disable => "disable",
        TlsMode::Prefer => "prefer",
        TlsMode::Require => "require",
        TlsMode::VerifyCa => "verify-ca",
        _ => "verify-full",
    };
    let path = |path: &Option<std::path::PathBuf>| path.as_ref().map(|path| path.display().to_string());
    let parameters = [
        ("sslmode", Some(mode.into())),
        ("sslrootcert", path(&login.tls.authorities)),
        ("sslcert", path(&login.tls.certificate)),
        ("sslkey", path(&login.tls.key)),
        ("sslpassword", login.tls.key_password.clone()),
        ("targetServerType", (hosts.len() > 1).then(|| "primary".into())),
    ];
    let mut url = Url::default();
    (url.scheme, url.database) = ("postgresql".into(), login.database.clone());
    (url.user, url.password) = (Some(login.user.clone()), login.password.clone());
    url.hosts = hosts.iter().map(|(host, port)| (host.clone(), Some(*port))).collect();
    url.parameters = parameters.into_iter().filter_map(|(key, value)| Some((key.into(), value?))).collect();
    Reads::new(crate::driver(), url)
}

/// The first host that is no standby, or else one that is.
pub fn primary(settings: &Settings) -> Result<Connection> {
    let mut other = Err(Error::internal("a capture without hosts"));
    for (host, port) in settings.hosts.iter().cloned() {
        match Connection::connect(&client::Settings { host, port, ..settings.login.clone() }) {
            Ok(mut connection) => {
                connection.set(&[("jit", "off")])?;
                if !row(&mut connection, "SELECT pg_is_in_recovery()")?.flag() {
                    return Ok(connection);
                }
                other = Ok(connection);
            }
            Err(error) if error.kind() == ErrorKind::Io => other = other.or(Err(error)),
            Err(error) => return Err(error),
        }
    }
    other
}

struct Server {
    connection: Connection,
    reads: Reads,
    settings: Settings,
    pattern: Table,
}

/// What the capture's own catalog lacks of a table.
#[derive(Default)]
struct Details {
    storage: u32,
    columns_ever: u32,
    rows: u64,
    /// By the number of each column: its version, and whether it was added with a default.
    columns: HashMap<i16, (u32, bool)>,
}

impl Server {
    fn catalog(&mut self, is_wanted: &dyn Fn(&TableName) -> bool) -> Result<Catalog> {
        let is_wanted = |schema: &str, name: &str| is_wanted(&TableName::new(schema, name));
        Catalog::read_some(&mut self.connection, std::slice::from_ref(&self.pattern), &is_wanted)
    }

    fn details(&mut self, catalog: &Catalog) -> Result<HashMap<u32, Details>> {
        let oids = Vec::from_iter(catalog.tables.keys().map(u32::to_string)).join(",");
        let sql = format!(
            "SELECT c.oid, relfilenode, relnatts, (CASE WHEN reltuples > 0 THEN reltuples ELSE 0 END)::int8, attnum, a.xmin, \
             atthasmissing FROM pg_class c JOIN pg_attribute a ON attrelid = c.oid WHERE c.oid = ANY ('{{{oids}}}'::oid[]) AND attnum > 0"
        );
        let mut all = HashMap::<u32, Details>::new();
        for mut row in rows(&mut self.connection, &sql)? {
            let table = all.entry(row.parsed()?).or_default();
            (table.storage, table.columns_ever, table.rows) = (row.parsed()?, row.parsed()?, row.parsed()?);
            table.columns.insert(row.parsed()?, (row.parsed()?, row.flag()));
        }
        Ok(all)
    }

    fn describe(&self, found: &Found, details: &Details, types: &HashMap<(u32, i32), Field>) -> SourceTable {
        let kept = Vec::from_iter((0..found.columns.len()).filter(|at| !found.columns[*at].is_generated));
        let column = |at: &usize| {
            let (attribute, number) = (&found.columns[*at].attribute, found.columns[*at].number);
            let (version, has_default) = details.columns.get(&number).copied().unwrap_or_default();
            SourceColumn {
                field: Field {
                    name: attribute.name.clone(),
                    ..types[&(attribute.oid, attribute.modifier)].clone()
                },
                id: number as u32,
                version,
                // Only the partitions know of defaults.
                is_filled: has_default || found.is_partitioned,
                logged: logged(attribute),
            }
        };
        let reads_log = self.pattern.startup != Startup::Snapshot;
        let is_key = |index: &&UniqueIndex| match found.identity {
            'i' if reads_log => index.is_identity,
            'd' | 'n' if reads_log => index.is_primary,
            _ => index.columns.iter().all(|at| found.columns[*at].is_not_null),
        };
        // Another collation makes the server create an index anew.
        let order = found.indexes.iter().find(|index| index.is_primary).map_or(0, |index| index.id);
        let as_key = |index: &UniqueIndex| {
            let positions =
                index.columns.iter().map(|at| kept.binary_search(at).ok()).collect::<Option<_>>()?;
            Some((positions, KeyIndex { name: index.id.to_string(), order: order.to_string() }))
        };
        let (key, key_index) = found.indexes.iter().filter(is_key).find_map(as_key).unzip();
        let leaves = found.partitions.iter().filter(|partition| partition.is_leaf);
        let generated = found.columns.iter().filter(|column| column.is_generated);
        let mut table = SourceTable {
            name: TableName::new(&found.schema, &found.name),
            id: found.oid,
            storage: details.storage,
            columns_ever: details.columns_ever,
            columns: kept.iter().map(column).collect(),
            left_out: generated.map(|column| column.attribute.name.clone()).collect(),
            key: key.unwrap_or_default(),
            key_index,
            has_old_rows: !reads_log
                || leaves.map(|leaf| leaf.identity).chain([found.identity]).all(|one| one == 'f'),
            obstacles: Vec::new(),
        };
        let (mut problems, mut scan) = (Problems::default(), follow::named(&self.pattern, &table.name));
        check::rights(found, &quote_name(&self.settings.login.user), &mut problems);
        if reads_log && (!table.key.is_empty() || table.has_old_rows) {
            scan.columns =
                table.columns.iter().map(|one| Column::new(&one.field.name, one.field.ty.clone())).collect();
            (scan.primary_key, scan.is_upsert) = (table.key.clone(), true);
            check::changes(&scan, found, &mut problems);
        }
        if let Some((_, heir)) = found.heirs.first() {
            problems.add(
                format!("'{heir}' inherits from '{}'", found.shown()),
                "exclude that table, and copy its heirs",
            );
        }
        table.obstacles = problems.each();
        table
    }
}

impl Inspector for Server {
    fn tables(&mut self, is_wanted: &dyn Fn(&TableName) -> bool) -> Result<Vec<(SourceTable, u64)>> {
        // One snapshot, so that a migration shows in all answers or in none.
        self.connection.execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")?;
        let catalog = self.catalog(is_wanted)?;
        let mut details = self.details(&catalog)?;
        let attributes =
            catalog.tables.values().flat_map(|table| &table.columns).map(|column| &column.attribute);
        let types = BTreeSet::from_iter(attributes.map(|attribute| (attribute.oid, attribute.modifier)));
        let described = types.iter().map(|(oid, modifier)| (String::new(), *oid, *modifier)).collect();
        let types =
            HashMap::from_iter(types.into_iter().zip(portable_fields(&mut self.connection, described)?));
        self.connection.execute("COMMIT")?;
        let table = |(_, oid): &(usize, u32)| {
            let details = details.remove(oid).unwrap_or_default();
            (self.describe(&catalog.tables[oid], &details, &types), details.rows)
        };
        Ok(catalog.matches.iter().map(table).collect())
    }

    fn digest(&mut self) -> Result<Option<String>> {
        Ok(Some(row(&mut self.connection, DIGEST)?.text()))
    }

    fn problems(&mut self, tables: &[TableName]) -> Result<Vec<String>> {
        let (mut problems, tables) = (Problems::default(), BTreeSet::from_iter(tables));
        let catalog = self.catalog(&|name| tables.contains(name))?;
        let Server { connection, settings, .. } = self;
        let name = settings.slot.as_deref().unwrap_or("flink");
        let needs_slot = slot::find(connection, name)?.is_none();
        check::server(connection, &settings.login.user, needs_slot, &mut problems)?;
        let publication = Publication::choose(
            connection,
            settings.publication.as_deref(),
            &publication_stem(name),
            None,
            &catalog,
        )?;
        publication.check(&catalog, settings.may_publish, &mut problems);
        Ok(problems.each())
    }

    fn end(&mut self) -> Result<u64> {
        // The statement commits, so that the log of an idle server passes this place.
        Ok(row(&mut self.connection, "SELECT pg_current_wal_insert_lsn(), txid_current()")?
            .parsed::<Lsn>()?
            .0)
    }

    fn await_visible(&mut self, _progress: &[u8], stop: &Stop) -> Result<()> {
        slot::await_writers(&mut self.connection, stop)
    }

    fn await_commits(&mut self, _progress: &[u8], stop: &Stop) -> Result<()> {
        slot::await_commits(&mut self.connection, stop)
    }

    fn retained_bytes(&mut self, progress: &[u8]) -> Result<Option<u64>> {
        let Some(own) = decode_progress::<Progress>(progress).ok().and_then(|progress| progress.slot) else {
            return Ok(None);
        };
        Ok(slot::find(&mut self.connection, &own.name)?.map(|found| found.retained_bytes))
    }

    fn query(&self, name: &TableName, columns: &[Column]) -> Result<QuerySource> {
        self.reads.query(name, columns)
    }

    fn fetch(
        &self,
        name: &TableName,
        columns: &[Column],
        key: &[Column],
        keys: &ChangeBatch,
    ) -> Result<ChangeBatch> {
        self.reads.fetch(name, columns, key, keys)
    }
}
