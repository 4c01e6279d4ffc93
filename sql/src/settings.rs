//! What `SET`, `RESET` and `-D` change.

use flott::internal::storage;
use flott_dataflow::api::StreamEnv;
use flott_dataflow::columnar::ROWS_MAX;
use flott_dataflow::program::RuntimeMode;
use flott_planner::PlannerSettings;
use flott_schema::config::{Configuration, options};
use flott_schema::{Error, ErrorCode, Result};

const BATCH_SIZE: &str = "table.exec.batch-size";
const DEFAULT_BATCH_SIZE: usize = 4096;
/// The session reads these keys itself.
const CATALOG_STORE: &str = "table.catalog-store.";
pub const DML_SYNC: &str = "table.dml-sync";
pub const RESULT_MODE: &str = "sql-client.execution.result-mode";
const DIALECT: &str = "table.sql-dialect";

/// Keys that only SQL scripts have, most from the client of Flink 1.13, and the keys that they stand for.
const FORMER_KEYS: [(&str, &str); 12] = [
    ("table.exec.resource.default-parallelism", "parallelism.default"),
    ("execution.parallelism", "parallelism.default"),
    ("execution.max-parallelism", "pipeline.max-parallelism"),
    ("execution.type", "execution.runtime-mode"),
    ("execution.planner", "table.planner"),
    ("execution.result-mode", "sql-client.execution.result-mode"),
    ("execution.max-table-result-rows", "sql-client.execution.max-table-result.rows"),
    ("execution.time-characteristic", "pipeline.time-characteristic"),
    ("execution.periodic-watermarks-interval", "pipeline.auto-watermark-interval"),
    ("execution.min-idle-state-retention", "table.exec.state.ttl"),
    ("execution.max-idle-state-retention", "table.exec.state.ttl"),
    ("execution.restart-strategy.type", "restart-strategy.type"),
];

/// Keys and values. Later ones win.
pub type Pairs = Vec<(String, String)>;

#[derive(Clone, Default)]
pub struct Settings {
    /// From the command line; `RESET` returns to these.
    pub initial: Pairs,
    changed: Pairs,
    /// From `-s`. It overrides a path in the script, which is likely to be older.
    pub savepoint: Option<String>,
}

/// The settings in effect, including those of the process environment.
pub struct Resolved {
    pub planner: PlannerSettings,
    pub engine: Configuration,
    /// What executors need besides `engine`.
    pub for_planning: Pairs,
    pub functions: flott_hosts::Settings,
    /// Whether the runtime mode is set.
    pub has_mode: bool,
    batch_size: usize,
}

fn current(key: &str) -> &str {
    FORMER_KEYS.iter().find(|(former, _)| *former == key).map_or(key, |(_, current)| current)
}

/// Whether two keys name the same option.
fn is_same(one: &str, other: &str) -> bool {
    let (one, other) = (current(one), current(other));
    one == other
        || options::all().any(|option| [one, other].iter().all(|key| option.keys().any(|name| name == *key)))
}

/// Says so if a valid setting is ignored.
pub fn warning(key: &str, value: &str) -> Option<Error> {
    let (written, key) = (key, current(key));
    let ignored =
        |rest: &str| ErrorCode::NoEffect.error(format!("{written} has no effect{rest}")).about(written);
    if key.starts_with(CATALOG_STORE) || flott_hosts::Settings::default().set(key, value).unwrap_or(true) {
        return None;
    }
    if key == DIALECT && value.eq_ignore_ascii_case("hive") {
        return Some(ignored(" on queries").with_remedy_after_colon("they are read in Flink's own dialect"));
    }
    if key.starts_with("table.") && key != DML_SYNC {
        return PlannerSettings::without_effect(key, value).map(|reason| ignored(&format!(": {reason}")));
    }
    let mut alone = Configuration::new();
    alone.set(key, value).ok()?;
    if let Some(option) = flott_schema::config::misspelt_option(key).filter(|_| !storage::is_key(key)) {
        return Some(ignored("").with_remedy(format!("did you mean {option}?")));
    }
    let reason = match key {
        DML_SYNC => "the shell waits for each INSERT unless it was started with -d",
        _ if storage::is_key(key) => return None,
        RESULT_MODE => return None,
        _ if alone.ineffective_keys().next().is_some() => "Flott ignores this key of Flink",
        _ => alone.keys_without_effect().next()?.1,
    };
    Some(ignored(&format!(": {reason}")))
}

impl Settings {
    pub fn of(initial: Pairs) -> Self {
        Settings { initial, ..Settings::default() }
    }

    /// Changes nothing if the key or value is wrong.
    pub fn set(&mut self, key: &str, value: &str) -> Result<()> {
        let mut next = self.clone();
        next.changed.retain(|(old, _)| !is_same(old, key));
        next.changed.push((key.into(), value.into()));
        next.resolve()?;
        *self = next;
        Ok(())
    }

    pub fn reset(&mut self, key: Option<&str>) -> Result<()> {
        let before = self.changed.len();
        self.changed.retain(|(old, _)| key.is_some_and(|key| !is_same(old, key)));
        match key {
            Some(key) if is_same(key, options::RECOVERY_PATH.key()) => self.savepoint = None,
            // A typo would leave the intended key set.
            Some(key)
                if self.changed.len() == before
                    && key != BATCH_SIZE
                    && !flott_hosts::Settings::default().set(key, "").unwrap_or(true)
                    && !flott_schema::config::is_known_key(current(key)) =>
            {
                let near = flott_schema::config::nearest_known_key(key);
                return Err(ErrorCode::UnknownOption
                    .error(format!("'{key}' is not set"))
                    .about(key)
                    .suggesting(Some(near), ""));
            }
            _ => {}
        }
        Ok(())
    }

    pub fn pairs(&self) -> Result<Pairs> {
        Ok([flott::process_configuration()?.flattened(), self.initial.clone(), self.changed.clone()].concat())
    }

    pub fn resolve(&self) -> Result<Resolved> {
        let mut planner = PlannerSettings::default();
        let (mut engine, mut for_planning) = (Configuration::new(), Pairs::new());
        let (mut batch_size, mut functions) = (DEFAULT_BATCH_SIZE, flott_hosts::Settings::default());
        for (key, value) in self.pairs()? {
            // Flink's way to leave the parallelism as it is.
            if key == FORMER_KEYS[0].0 && value == "-1" {
                continue;
            }
            let key = current(&key).to_string();
            if functions.set(&key, &value)? {
                for_planning.push((key, value));
                continue;
            }
            if !key.starts_with("table.") || key == DML_SYNC {
                engine.set(&key, &value)?;
                continue;
            }
            if key == BATCH_SIZE {
                batch_size =
                    value.parse().ok().filter(|rows| (1..=ROWS_MAX).contains(rows)).ok_or_else(|| {
                        Error::configuration(format!("{key} must be a number of rows from 1 to {ROWS_MAX}"))
                    })?;
            } else {
                planner.set(&key, &value)?;
            }
            for_planning.push((key, value));
        }
        planner.without_chaining = !engine.get(&options::OPERATOR_CHAINING_ENABLED)?;
        let (key, has_mode) = (options::RUNTIME_MODE.key(), engine.is_set(&options::RUNTIME_MODE));
        planner.is_batch = match engine.get(&options::RUNTIME_MODE)? {
            RuntimeMode::Streaming => false,
            RuntimeMode::Batch => true,
            _ => return Err(Error::configuration(format!("for SQL, {key} must be 'streaming' or 'batch'"))),
        };
        for_planning.push((key.into(), if planner.is_batch { "BATCH" } else { "STREAMING" }.into()));
        planner.has_snapshots = engine.is_set(&options::CHECKPOINTING_INTERVAL);
        if planner.is_batch && !planner.has_snapshots {
            // With its cluster's interval, a batch job with bad input would restart for ever.
            engine.set_option(&options::CHECKPOINTING_ENABLED, false)?;
        }
        // Batch mode is a property of the plan, so that state spills in one way only.
        engine.set_option(&options::RUNTIME_MODE, RuntimeMode::Streaming)?;
        functions.zone = planner.zone.to_string();
        functions.parameters = engine.get(&options::PIPELINE_GLOBAL_JOB_PARAMETERS)?;
        Ok(Resolved { planner, engine, for_planning, functions, has_mode, batch_size })
    }
}

impl Resolved {
    /// In Hive's dialect, a table needs no option to be one of Hive.
    pub fn implied_connector(&self) -> Option<&'static str> {
        let (_, dialect) = self.for_planning.iter().rfind(|(key, _)| key == DIALECT)?;
        dialect.eq_ignore_ascii_case("hive").then_some("hive")
    }

    /// Gives this process the logins and addresses of object stores and Hadoop.
    pub fn configure_storage(&self) -> Result<()> {
        flott_schema::secrets::configure(&self.engine)?;
        storage::configure(&storage::keys_of(&self.engine))
    }

    pub fn env(&self) -> Result<StreamEnv> {
        // Connectors may look at files while the job is built.
        self.configure_storage()?;
        let env = flott::env_with(self.engine.clone())?;
        env.configure(|options| options.settings.batch_size = self.batch_size);
        Ok(env)
    }
}
