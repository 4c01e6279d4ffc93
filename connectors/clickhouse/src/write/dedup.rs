//! Whether the server drops an insert that repeats a token.

use flott_schema::{ErrorKind, Result};

use super::block::{Block, Layout, now_seconds};
use super::repeatable::{is_sharded_at_random, volatile_partition_column};
use crate::http::Client;
use crate::sql;
use crate::table::{Engine, Name, Table, quoted};

/// A replay has a block of each task, and each block a part for each of its partitions.
const PARTS_PER_TASK_MIN: u64 = 4;
const WINDOW_ADVISED: u64 = 10_000;
const SECONDS_SETTING: &str = "replicated_deduplication_window_seconds";
const SECONDS_ADVISED: u64 = 7 * 86_400;
const VIEWS_MAX: usize = 100;
/// 26.9 lists all dependencies of a table, and 26.12 only those that the user may see.
const HIDES_VIEWS_SINCE: (u32, u32) = (26, 10);

fn window_setting(engine: &Engine) -> &'static str {
    if engine.is_replicated() {
        "replicated_deduplication_window"
    } else {
        "non_replicated_deduplication_window"
    }
}

/// How many parts a table remembers.
pub fn window(client: &Client, engine: &Engine) -> Result<u64> {
    Ok(setting(client, engine, window_setting(engine))?.unwrap_or(0))
}

fn setting(client: &Client, engine: &Engine, setting: &str) -> Result<Option<u64>> {
    let own = engine.text.rsplit_once(&format!(" {setting} = ")).map(|(_, rest)| sql::word(rest).0);
    let value = match own {
        Some(value) => Some(value),
        None => optional(client, "value", &format!("system.merge_tree_settings WHERE name = '{setting}'"))?,
    };
    Ok(value.and_then(|value| value.parse().ok()))
}

/// A value from a table that the user may lack the right to read.
fn optional(client: &Client, expression: &str, from: &str) -> Result<Option<String>> {
    match client.texts([expression], from) {
        Err(error) if error.kind() == ErrorKind::Configuration => Ok(None),
        rows => Ok(rows?.pop().map(|[value]| value)),
    }
}

/// The statement that lets a table remember more than `window` parts.
pub fn remedy(engine: &Engine, window: u64) -> String {
    let (table, setting) = (quoted(&engine.table), window_setting(engine));
    format!("ALTER TABLE {table} MODIFY SETTING {setting} = {}", WINDOW_ADVISED.max(window.saturating_mul(4)))
}

/// Why a table would take a block twice, with the remedy.
pub fn flaw(client: &Client, table: &Table, layout: &Layout, tasks: u32) -> Result<Option<String>> {
    if !client.has_setting("insert_deduplication_token") {
        return Ok(Some("the server has no deduplication tokens; upgrade it to 22.2 or later".into()));
    }
    if is_sharded_at_random(table, layout) {
        return Ok(Some(
            "it picks shards at random; shard it by a hash of columns that the job writes".into(),
        ));
    }
    engine_flaw(client, table.storage(), tasks)
}

fn engine_flaw(client: &Client, engine: &Engine, tasks: u32) -> Result<Option<String>> {
    let table = quoted(&engine.table);
    if let Some(why) = engine.how_to_see_local() {
        return Ok(Some(why));
    }
    if !engine.name.ends_with("MergeTree") {
        return Ok(Some(format!("{table} has the engine {}; use a MergeTree", engine.name)));
    }
    let window = window(client, engine)?;
    let why = || format!("{table} remembers {window} inserts; run {}", remedy(engine, window));
    Ok((window < PARTS_PER_TASK_MIN * u64::from(tasks)).then(why))
}

/// As [`flaw`], where tokens still prevent most repetitions.
pub fn lesser_flaw(client: &Client, table: &Table, layout: &Layout, tasks: u32) -> Result<Option<String>> {
    match volatile_partition_column(table, layout) {
        Some(column) => Ok(Some(format!(
            "the server fills '{column}' anew for each insert, and partitions by it; write that column in the job"
        ))),
        None => flaw_of_views(client, table, layout, tasks),
    }
}

/// What a materialized view fills.
enum Filled {
    Nothing,
    /// The view or its table, which the user may not see.
    Hidden(Name),
    Table(Engine),
}

/// The tables of materialized views get a block also if its own table drops it.
fn flaw_of_views(client: &Client, table: &Table, layout: &Layout, tasks: u32) -> Result<Option<String>> {
    let mut sources = vec![table.engine.table.clone(), table.storage().table.clone()];
    sources.dedup();
    let (written, mut views) = (sources.clone(), Vec::new());
    for at in 0..VIEWS_MAX {
        let Some((database, name)) = sources.get(at) else { break };
        let from = format!(
            "system.tables ARRAY JOIN dependencies_database AS d, dependencies_table AS t WHERE database = {} AND name = {}",
            sql::string(database),
            sql::string(name)
        );
        for [database, name] in client.texts(["d", "t"], &from)? {
            let target = match target_of(client, &(database, name))? {
                Filled::Nothing => continue,
                Filled::Hidden(name) => {
                    let name = quoted(&name);
                    return Ok(Some(format!(
                        "it feeds {name}, which the user may not see; run GRANT SHOW TABLES, SHOW COLUMNS ON {name}"
                    )));
                }
                Filled::Table(target) => target,
            };
            views.push((sources[at].clone(), target.table.clone()));
            let target =
                target.local().map_or(Ok(None), |name| Engine::find(client, &name))?.unwrap_or(target);
            if target.name != "Null"
                && let Some(why) = engine_flaw(client, &target, tasks)?
            {
                return Ok(Some(format!("it feeds a materialized view, and {why}")));
            }
            if !sources.contains(&target.table) {
                sources.push(target.table);
            }
        }
    }
    if client.version < HIDES_VIEWS_SINCE || sees_all_tables(client)? {
        return Ok(None);
    }
    for name in &written {
        let why = match views_of_insert(client, name, layout)? {
            Some(count) if has_paths(&views, name, count) => continue,
            Some(_) => "it feeds a materialized view that the user may not see; \
                 run GRANT SHOW TABLES, SHOW COLUMNS ON *.* for the user, or on each view and its table"
                .into(),
            None => format!(
                "the server does not tell this user which materialized views {} feeds; run GRANT SHOW TABLES, SHOW COLUMNS ON *.* for the user",
                quoted(name)
            ),
        };
        return Ok(Some(why));
    }
    Ok(None)
}

fn sees_all_tables(client: &Client) -> Result<bool> {
    Ok(client.ask("CHECK GRANT SHOW TABLES ON *.*")?.is_some_and(|answer| answer.ends_with(&[1])))
}

/// How often an insert runs a view, by its plan, which also has hidden views. `None` if the user may not insert.
fn views_of_insert(client: &Client, table: &Name, layout: &Layout) -> Result<Option<usize>> {
    let Some((column, kind)) = layout.columns.first() else { return Ok(None) };
    let (table, column, kind) = (quoted(table), sql::name(column), sql::string(kind));
    // With that setting on, a plan has each view once for each thread. A profile may forbid to change it.
    for settings in ["SETTINGS parallel_view_processing = 0", ""] {
        let statement = format!(
            "EXPLAIN PIPELINE INSERT INTO {table} ({column}) {settings} SELECT defaultValueOfTypeName({kind})"
        );
        if let Some(plan) = client.ask(&statement)? {
            return Ok(Some(String::from_utf8_lossy(&plan).matches("ExecutingInnerQueryFromView").count()));
        }
    }
    Ok(None)
}

/// Whether at least `count` paths start at `table`. `views` has the source and the target of each view.
fn has_paths(views: &[(Name, Name)], table: &Name, count: usize) -> bool {
    let (mut open, mut found) = (vec![table], 0);
    while found < count
        && let Some(table) = open.pop()
    {
        let before = open.len();
        open.extend(views.iter().filter(|(source, _)| source == table).map(|(_, target)| target));
        found += open.len() - before;
    }
    found >= count
}

fn target_of(client: &Client, view: &Name) -> Result<Filled> {
    let Some(found) = Engine::find(client, view)? else { return Ok(Filled::Hidden(view.clone())) };
    if found.name != "MaterializedView" {
        return Ok(Filled::Nothing);
    }
    let filled = |name: Name| Ok(Engine::find(client, &name)?.map_or(Filled::Hidden(name), Filled::Table));
    let full_name = |text: &str| {
        let (database, rest) = sql::word(text);
        let (table, rest) = sql::word(rest.strip_prefix('.')?);
        Some(((database, table), rest.to_string()))
    };
    let rest = full_name(found.text.trim_start_matches("CREATE MATERIALIZED VIEW")).unwrap_or_default().1;
    if rest.starts_with(" REFRESH ") {
        return Ok(Filled::Nothing);
    }
    if let Some((target, _)) = rest.strip_prefix(" TO ").and_then(full_name) {
        return filled(target);
    }
    let from = format!(
        "system.tables WHERE database = {} AND name = {}",
        sql::string(&view.0),
        sql::string(&view.1)
    );
    let id = optional(client, "uuid", &from)?.unwrap_or_default();
    match Engine::find(client, &(view.0.clone(), format!(".inner.{}", view.1)))? {
        Some(inner) => Ok(Filled::Table(inner)),
        None => filled((view.0.clone(), format!(".inner_id.{id}"))),
    }
}

/// Why the table may no longer know that it has this block, and the statement that prevents it next time.
pub fn forgotten(client: &Client, engine: &Engine, block: &Block) -> Result<Option<(String, String)>> {
    let (window, now) = (window(client, engine)?, parts_so_far(client, engine)?);
    let since = now.zip(block.parts_before).map_or(0, |(now, before)| now.saturating_sub(before));
    if since > window {
        return Ok(Some((
            format!("remembers {window} inserts, and has had {since}"),
            remedy(engine, window),
        )));
    }
    // The server counts the time back from its newest insert, so a table that was left alone forgets nothing.
    let newest = optional(client, "toUInt32(max(modification_time))", &parts_of(engine))?;
    let newest =
        newest.and_then(|time| time.parse().ok()).filter(|time| *time > 0).unwrap_or_else(now_seconds);
    let seconds = setting(client, engine, SECONDS_SETTING)?;
    Ok(expired(engine, seconds, newest.saturating_sub(block.begun_at_seconds)))
}

fn expired(engine: &Engine, seconds: Option<u64>, age: u64) -> Option<(String, String)> {
    let seconds = seconds.filter(|seconds| engine.is_replicated() && age >= *seconds)?;
    let (table, advised) = (quoted(&engine.table), SECONDS_ADVISED.max(age.saturating_mul(4)));
    Some((
        format!("remembers inserts for {seconds} s, and has been written for {age} s"),
        format!("ALTER TABLE {table} MODIFY SETTING {SECONDS_SETTING} = {advised}"),
    ))
}

fn parts_of(engine: &Engine) -> String {
    let (database, table) = (sql::string(&engine.table.0), sql::string(&engine.table.1));
    format!("system.parts WHERE database = {database} AND table = {table}")
}

/// About how many parts all clients have inserted. Each pushes an older one out of the window.
pub fn parts_so_far(client: &Client, engine: &Engine) -> Result<Option<u64>> {
    // Only a replicated table numbers the parts of each partition apart.
    let total = if engine.is_replicated() { "sum(last + 1)" } else { "max(last)" };
    let from =
        format!("(SELECT max(max_block_number) AS last FROM {} GROUP BY partition_id)", parts_of(engine));
    Ok(optional(client, total, &from)?.and_then(|count| count.parse().ok()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_replicated_table_forgets_with_time() {
        let remedy = |name: &str, age| {
            let (table, name) = (("d".into(), "t".into()), name.into());
            let engine =
                Engine { table, name, arguments: Vec::new(), text: String::new(), sorting_key: Vec::new() };
            expired(&engine, Some(3600), age).map(|(_, remedy)| remedy)
        };
        assert_eq!((remedy("MergeTree", 9999), remedy("ReplicatedMergeTree", 3599)), (None, None));
        assert_eq!(
            remedy("SharedMergeTree", 3600).unwrap(),
            "ALTER TABLE `d`.`t` MODIFY SETTING replicated_deduplication_window_seconds = 604800"
        );
    }
}
