//! Creates, changes, describes and drops catalogs and databases.

use flott_schema::{Error, ErrorCode, Result};
use flott_syntax::Management;

use crate::catalog::{Database, Properties, quoted};
use crate::output::SharedOutput;
use crate::session::Session;
use crate::show;
use crate::statement::unsupported;

fn changed(mut properties: Properties, change: &Management) -> Result<Properties> {
    match change {
        Management::Set(options) => properties.options.extend(options.clone()),
        Management::Reset(keys) => properties.options.retain(|key, _| !keys.contains(key)),
        Management::Comment(text) => properties.comment = Some(text.clone()),
        _ => return Err(unsupported()),
    }
    Ok(properties)
}

fn exists(what: &str, name: impl std::fmt::Display, if_not_exists: bool) -> Result<()> {
    match if_not_exists {
        true => Ok(()),
        false => Err(ErrorCode::AlreadyExists
            .error(format!("the {what} {name} already exists"))
            .about(name)
            .with_remedy_after_colon("DROP it first, or add IF NOT EXISTS")),
    }
}

impl Session {
    pub(crate) fn manage_catalog(&self, name: &str, what: &Management, output: &SharedOutput) -> Result<()> {
        let catalogs = &self.catalogs;
        match what {
            Management::Describe { is_extended } => {
                let properties = catalogs.properties(name)?;
                let kind = properties.options.get("type").map_or("", String::as_str);
                return show::properties(
                    &[("name", name), ("type", kind)],
                    &properties,
                    *is_extended,
                    output,
                );
            }
            Management::ShowCreate => {
                return show::creation(
                    &format!("CATALOG {}", quoted(name)),
                    &catalogs.properties(name)?,
                    output,
                );
            }
            _ => {}
        }
        let (_lock, is_known) = (catalogs.lock()?, catalogs.names()?.contains(name));
        match what {
            Management::Create { .. } if name.is_empty() => Err(Error::user("the name is empty: choose one")),
            Management::Create { if_not_exists, .. } if is_known => {
                exists("catalog", quoted(name), *if_not_exists)
            }
            Management::Create { comment, options, .. } => {
                catalogs.put(name, Properties { comment: comment.clone(), options: options.clone() })
            }
            Management::Drop { if_exists: true, .. } if !is_known => Ok(()),
            Management::Drop { .. } if !is_known => catalogs.properties(name).map(drop),
            Management::Drop { .. } if name == catalogs.current.catalog => {
                Err(Error::user(format!("the catalog {} is in use: USE another CATALOG first", quoted(name))))
            }
            Management::Drop { .. } => catalogs.remove(name),
            change => catalogs.put(name, changed(catalogs.properties(name)?, change)?),
        }
    }

    pub(crate) fn manage_database(
        &self,
        database: &Database,
        what: &Management,
        output: &SharedOutput,
    ) -> Result<()> {
        let (catalogs, Database { catalog, name }) = (&self.catalogs, database);
        let properties = || catalogs.database(database)?.properties(name);
        let is_known = || Ok::<_, Error>(catalogs.store(catalog)?.databases()?.contains(name));
        // These need no lock, and so work in a catalog that is read-only.
        match what {
            Management::Describe { is_extended } => {
                return show::properties(
                    &[("name", name), ("catalog", catalog)],
                    &properties()?,
                    *is_extended,
                    output,
                );
            }
            Management::ShowCreate => {
                let head = format!("DATABASE {}.{}", quoted(catalog), quoted(name));
                return show::creation(&head, &properties()?, output);
            }
            Management::Create { if_not_exists: true, .. } if is_known()? => return Ok(()),
            _ => {}
        }
        let store = catalogs.store(catalog)?;
        let _lock = store.lock()?;
        match what {
            Management::Create { if_not_exists, .. } if is_known()? => {
                exists("database", database, *if_not_exists)
            }
            Management::Create { comment, options, .. } => {
                store.put_database(name, Properties { comment: comment.clone(), options: options.clone() })
            }
            Management::Drop { if_exists: true, .. } if !is_known()? => Ok(()),
            Management::Drop { .. } if *database == catalogs.current => {
                Err(Error::user(format!("the database {database} is in use: USE another one first")))
            }
            Management::Drop { cascades, .. } => {
                let objects = catalogs.database(database)?.names(database)?;
                if let Some((first, kind)) = objects.first().filter(|_| !cascades) {
                    let (kind, first) = (kind.word(), quoted(first));
                    return Err(Error::user(format!(
                        "the database {database} is not empty: it has the {kind} {first}"
                    ))
                    .with_remedy("add CASCADE to drop all in it"));
                }
                for (name, kind) in objects {
                    store.remove(kind, &crate::catalog::Path { database: database.clone(), name })?;
                }
                store.remove_database(name)
            }
            change => store.put_database(name, changed(properties()?, change)?),
        }
    }
}
