//! Jars and modules. Only functions come from jars, but a script goes on where Flott has their other content built in.

use std::sync::Arc;

use flott_hosts::local_path;
use flott_schema::{Error, ErrorCode, Result};
use flott_syntax::ast::Ident;
use flott_types::connector::TableConnector;

use crate::functions::Registry;
use crate::secrets;

/// Starts of the names of jars with Flink's formats and file systems, drivers, and libraries that those need.
const BUILT_IN: &str = "flink-json flink-csv flink-avro flink-parquet flink-orc flink-protobuf flink-compress \
    flink-connector-files flink-connector-base flink-connector-debezium flink-cdc-base flink-cdc-common \
    flink-s3-fs flink-gs-fs flink-azure-fs flink-hadoop-fs flink-shaded flink-table flink-file-sink-common nexmark-flink \
    mysql-connector postgresql mariadb-java-client kafka-clients kafka-schema-registry-client kafka-avro-serializer \
    debezium-core debezium-connector-mysql debezium-connector-postgres avro parquet protobuf-java hadoop \
    aws-java-sdk jackson guava commons slf4j clickhouse-jdbc mongodb-driver bson jedis lettuce-core hbase-client \
    hive-exec hive-metastore libfb303 antlr-runtime iceberg-flink-runtime";
const CORE: &str = "core";

pub struct Jars {
    pub added: Vec<String>,
    /// Loaded modules, and whether each is used.
    pub modules: Vec<(String, bool)>,
    functions: Registry,
}

/// Without folders, and without the login or signature of a URL.
fn file_name(path: &str) -> &str {
    path.split('?').next().and_then(|path| path.rsplit(['/', '\\', '@']).next()).unwrap_or_default()
}

fn is_built_in(file: &str, connectors: &[Arc<dyn TableConnector>]) -> bool {
    let file = file.to_lowercase().replacen("flink-sql-", "flink-", 1);
    // The jar of `elasticsearch-7` is called `elasticsearch7`.
    let stems = connectors.iter().map(|one| one.name().trim_end_matches(|c: char| !c.is_alphabetic()));
    let starts =
        stems.map(|stem| format!("flink-connector-{stem}")).chain(BUILT_IN.split(' ').map(String::from));
    starts
        .into_iter()
        .any(|start| file.strip_prefix(&start).is_some_and(|rest| !rest.starts_with(char::is_alphabetic)))
}

/// Whether functions run without this jar: one of Flink's connectors, or a missing one whose content is built in.
pub fn is_needless(path: &str) -> bool {
    let file = file_name(path);
    ["flink-connector-", "flink-sql-connector-"].iter().any(|start| file.starts_with(start))
        || is_built_in(file, &[])
            && (file.starts_with("flink-") && !file.starts_with("flink-shaded") || local_path(path).is_err())
}

impl Jars {
    pub fn new(functions: Registry) -> Self {
        Jars { added: Vec::new(), modules: vec![(CORE.into(), true)], functions }
    }

    /// Returns a warning if the jar is not needed.
    pub fn add(&mut self, path: &str, connectors: &[Arc<dyn TableConnector>]) -> Result<Option<Error>> {
        let file = file_name(path);
        let warning = match local_path(path) {
            _ if is_built_in(file, connectors) && is_needless(path) => Some(
                ErrorCode::NoEffect.error(format!("ADD JAR has no effect: what {file} provides is built in")),
            ),
            _ if is_needless(path) => {
                let names: Vec<_> = connectors.iter().map(|connector| connector.name()).collect();
                return Err(ErrorCode::Unsupported
                    .error(format!("cannot load {file}: connectors from jars are not supported"))
                    .with_remedy(format!(
                        "remove the statement if the script needs only these connectors: {}",
                        names.join(", ")
                    )));
            }
            Ok(_) => None,
            Err(error) => {
                return Err(error
                    .reworded(format!("cannot load {file}: {}", error.message()))
                    .with_kind(flott_schema::ErrorKind::UserCode));
            }
        };
        if !self.added.iter().any(|added| added == path) {
            self.added.push(path.into());
        }
        self.functions.set_jars(&self.added);
        Ok(warning)
    }

    /// Returns a warning if the jar was not in use.
    pub fn remove(&mut self, path: &str) -> Option<Error> {
        let was_loaded = self.added.iter().any(|added| added == path) && !is_needless(path);
        self.added.retain(|added| added != path);
        self.functions.set_jars(&self.added);
        (!was_loaded).then(|| {
            ErrorCode::NoEffect.error(format!("REMOVE JAR has no effect: {} was not loaded", file_name(path)))
        })
    }

    pub fn shown(&self) -> impl Iterator<Item = String> {
        self.added.iter().map(|path| secrets::shown("jar", path))
    }

    /// Returns a warning, unless it is the module of the built-in functions.
    pub fn load(&mut self, Ident { value: name, .. }: &Ident) -> Result<Option<Error>> {
        if ![CORE, "hive"].contains(&name.as_str()) {
            return Err(ErrorCode::Unsupported
                .error(format!("cannot load the module `{name}`: modules are not supported"))
                .with_remedy("register its functions with CREATE FUNCTION"));
        }
        if self.modules.iter().all(|(loaded, _)| loaded != name) {
            self.modules.push((name.clone(), true));
        }
        Ok((name != CORE).then(|| {
            ErrorCode::NoEffect
                .error(format!("LOAD MODULE {name} has no effect: its functions are not available"))
        }))
    }

    fn position(&self, name: &str) -> Result<usize> {
        let found = self.modules.iter().position(|(loaded, _)| loaded == name);
        found.ok_or_else(|| {
            Error::user(format!("the module `{name}` is not loaded")).with_remedy("see SHOW FULL MODULES")
        })
    }

    pub fn unload(&mut self, name: &Ident) -> Result<()> {
        if name.value == CORE {
            return Err(Error::user("the module `core` cannot be unloaded: Flott has only its functions"));
        }
        self.modules.remove(self.position(&name.value)?);
        Ok(())
    }

    pub fn select(&mut self, names: &[Ident]) -> Result<()> {
        names.iter().try_for_each(|name| self.position(&name.value).map(drop))?;
        if names.first().is_none_or(|first| first.value != CORE) {
            return Err(Error::user(
                "Flott has only the functions of `core`, whose results differ from those of other modules: name \
                `core` first",
            ));
        }
        self.modules
            .iter_mut()
            .for_each(|(module, is_used)| *is_used = names.iter().any(|one| one.value == *module));
        Ok(())
    }
}
