//! The `table.*` options.

use std::time::Duration;

use flott_schema::config::{is_known_key, nearest_known_key, parse_duration};
use flott_schema::nearest::nearest;
use flott_schema::{Error, ErrorCode, Result};
use flott_types::{Type, ZoneId};
use serde::{Deserialize, Serialize};

use crate::exprs::has_floats;
use crate::former::{Feature, Generation};

/// For suggestions. The batch size is a setting of the session.
const KEYS: [&str; 23] = [
    "table.exec.dead-letter.table",
    "table.exec.dead-letter.max-per-minute",
    "table.exec.sink.type-length-enforcer",
    "table.exec.sink.nested-constraint-enforcer",
    "table.exec.pattern.max-partial-matches",
    "table.exec.pattern.max-rows",
    "table.exec.state.ttl",
    "table.optimizer.former-planner",
    "table.optimizer.former-windows",
    "table.optimizer.former-changes",
    "table.exec.sink.conflict-timeout",
    "table.exec.sink.require-on-conflict",
    "table.exec.source.cdc-whole-rows",
    "table.exec.source.cdc-events-duplicate",
    "table.local-time-zone",
    "table.exec.source.idle-timeout",
    "table.exec.accept-changed-query",
    "table.exec.sink.not-null-enforcer",
    "table.exec.batch-size",
    "table.optimizer.multi-join.enabled",
    "table.optimizer.rules-enabled",
    "table.optimizer.runtime-filter.enabled",
    "table.optimizer.hot-key-rewrites.enabled",
];
/// Families of Flink's tuning options, which cannot change a final result. Unknown members are accepted too.
const IGNORED: [&str; 5] = [
    "table.exec.mini-batch.",
    "table.optimizer.",
    "table.exec.sink.upsert-materialize",
    "table.dynamic-table-options.",
    "table.generated-code.",
];

/// Stored plans hold these.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct PlannerSettings {
    /// Whether operators emit only final results.
    pub is_batch: bool,
    pub zone: ZoneId,
    pub idle_timeout: Duration,
    pub accepts_changed_query: bool,
    pub drops_nulls: bool,
    /// What becomes of a value that does not have its sink column's length.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lengths: Option<Lengths>,
    /// Where `NOT NULL` holds within a sink's columns.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nested_constraints: Option<Nested>,
    /// Whether changelog sources are repaired by their primary key.
    pub normalizes_changelogs: bool,
    /// Whether every retraction of a source has the whole old row, so that scans need not remember rows.
    pub trusts_whole_rows: bool,
    pub requires_on_conflict: bool,
    pub conflict_timeout: Option<Duration>,
    /// Uses the general operators and shares no subplans, to test the special cases against.
    pub without_rules: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub without_runtime_filters: bool,
    /// Whether each operator is a vertex of its own.
    pub without_chaining: bool,
    /// Off by default: its state differs from that of a chain of joins.
    pub uses_multi_join: bool,
    #[serde(rename = "is_former")]
    pub generation: Generation,
    /// Leaves the logical tree as written, where rules would take an edited statement away from its state.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub without_rewrites: bool,
    /// Whether the job takes checkpoints or restores a snapshot. In batch mode only the streaming operators can.
    pub has_snapshots: bool,
    /// Zero for state that never expires.
    pub state_ttl: Duration,
    /// The most partial matches of one key that are tested one by one.
    pub max_partial_matches: Option<usize>,
    /// The most rows, or matches, that one key holds for a pattern.
    pub max_pattern_rows: Option<usize>,
    /// The table that gets the rows which would otherwise fail the job.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dead_letter_table: Option<String>,
    /// More dead letters within a minute fail the job.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_dead_letters: Option<usize>,
    /// Copies rows for each window in front of distinct counts, grouping sets and projections.
    #[serde(default = "in_older_plans")]
    pub has_former_windows: bool,
    /// Plans updating input as 0.1.3 did: sums of floats are rounded as they go, a key is in one shard at a time, and a
    /// division in the condition of a join fails at once.
    #[serde(default = "in_older_plans")]
    pub has_former_changes: bool,
    /// Compares each change of an aggregate, and each row of an `EXISTS`, with all rows of its key.
    #[serde(default = "in_older_plans")]
    pub has_former_inequalities: bool,
    /// Tests all pairs of a join whose equalities are in an `OR`.
    #[serde(default = "in_older_plans")]
    pub has_former_disjunctions: bool,
    /// Joins each outer row with all rows before it, where a query aggregates those, takes the last, or asks for none.
    #[serde(default = "in_older_plans")]
    pub has_former_prefixes: bool,
    /// Evaluates and stores all rows of a `RANK` that has a limit.
    #[serde(default = "in_older_plans")]
    pub has_former_ranks: bool,
    /// Takes the conditions of joins and subqueries as they are written.
    #[serde(default = "in_older_plans")]
    pub has_former_conditions: bool,
    /// Pairs all rows of a key in an as-of join by `ROW_NUMBER()`, under a `DISTINCT`, for `ARRAY_CONTAINS`, and for an
    /// `OR` that is not one of equalities alone.
    #[serde(default = "in_older_plans")]
    pub has_former_pairs: bool,
    /// Computes the outer rows of a subquery twice, even if the copies may differ.
    #[serde(default = "in_older_plans")]
    pub has_former_outer_rows: bool,
    /// Joins all rows of two streams, even below aggregates or a rank that need only a few of each key.
    #[serde(default = "in_older_plans")]
    pub has_former_partners: bool,
    /// Lets the state of `IN` and `EXISTS` expire. A plan keeps this when its time to live is added or removed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_planned_with_ttl: bool,
    /// A later change of the rules needs no flag of its own.
    #[serde(default = "Revision::unnumbered")]
    pub revision: Revision,
}

/// The rules that made a plan. An edited statement keeps them, so that it finds its state.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Revision(u32);

impl Revision {
    /// A dynamic filter also compares with the first row of a key, and gives that row's keys.
    pub(crate) const FILTERS_BY_FIRST_ROWS: Revision = Revision(1);
    /// A subquery runs only for the rows that pass a `LIMIT` within its outer table.
    pub(crate) const LIMITS_DOMAINS: Revision = Revision(2);
    /// Each step of a funnel joins only the first rows of the step before.
    pub(crate) const LIMITS_STEPS: Revision = Revision(3);
    /// An as-of join may ask for several nearest rows.
    pub(crate) const SEVERAL_NEAREST: Revision = Revision(4);
    /// Overlapping windows are sliced also with distinct sums and averages.
    pub(crate) const SLICES_DISTINCT_SUMS: Revision = Revision(5);
    /// The watermarks of a capture or of a stream job turn chaining on.
    pub(crate) const CHAINS_WATERMARKS: Revision = Revision(6);
    /// A temporal join keeps all versions of a view over several files.
    pub(crate) const ORDERS_VERSIONS: Revision = Revision(7);
    /// Anti joins that are written as left joins make no pairs, and semi joins need no time to live.
    pub(crate) const SEMI_JOINS: Revision = Revision(8);
    /// On streams too, a subquery makes no pairs for a band of time, for distinct aggregates or for variances.
    pub(crate) const SLIDES_BANDS: Revision = Revision(9);
    /// A pattern's condition with `TIMESTAMPDIFF` stores its parts that read one row.
    pub(crate) const TYPES_DIFFERENCES: Revision = Revision(10);
    /// A pattern such as `A B+ C?` is refused.
    pub(crate) const REFUSES_GREEDY_ENDS: Revision = Revision(11);
    /// NaN equals nothing in an `OR` that is split into joins, and a row keeps its `-0.0` beside its key.
    pub(crate) const EXACT_FLOATS: Revision = Revision(12);
    /// A sink refuses a key that its column would round.
    pub(crate) const REFUSES_ROUNDED_KEYS: Revision = Revision(13);
    /// More joins of changing tables make no pairs: tests for a partner, as-of joins, and those below an aggregate.
    pub(crate) const SPARES_CHANGING_PAIRS: Revision = Revision(14);
    /// A key with one bound of a window's results closes with that window.
    pub(crate) const CLOSES_KEYS: Revision = Revision(15);
    /// Each pair of a name and a value reaches its sink as a row of its own.
    pub(crate) const SPLITS_PAIRS: Revision = Revision(16);
    /// A value such as `RAND()` is computed once for a subquery, and behind an inner join of changes.
    pub(crate) const PINS_CONDITIONS: Revision = Revision(17);
    /// A bounded query that scans its own table writes only its final rows.
    pub(crate) const WRITES_FINAL_ROWS: Revision = Revision(18);
    /// A value such as `NOW()` in the `ON` of an outer join of changes is a column of an input, or is refused.
    pub(crate) const PINS_OUTER_CONDITIONS: Revision = Revision(19);
    /// Behind an operator that updates, an invalid value fails the job only if it lasts.
    pub(crate) const AWAITS_INVALID_VALUES: Revision = Revision(20);
    /// An as-of join or a running total makes no pairs if it compares values of different types.
    pub(crate) const SORTS_CAST_VALUES: Revision = Revision(21);
    /// `NOT IN` of several columns pairs only the distinct rows that have a NULL.
    pub(crate) const DISTINCT_UNKNOWNS: Revision = Revision(22);
    /// A running total makes no pairs with a tie-breaker, or over a period of the calendar. Nor does an as-of join by `RANK`.
    pub(crate) const SORTS_PERIODS: Revision = Revision(23);
    /// A band may have more than two limits.
    pub(crate) const NARROWS_BANDS: Revision = Revision(24);
    /// The maps of changes that are found by all their values are sorted.
    pub(crate) const SORTS_MAPS: Revision = Revision(25);
    /// An as-of join makes no pairs if it asks for the least distance, or that no row lies between the two. Nor do
    /// aggregates over several ranges.
    pub(crate) const FINDS_NEAREST_PARTNERS: Revision = Revision(26);
    /// The inputs of a set operation in a subquery are not paired with the outer values, nor are the branches of an aggregate's `OR`.
    pub(crate) const SPLITS_SETS: Revision = Revision(27);
    /// The first rows beside a `<>` make no pairs, and an equality is a key behind `NOT` or `IF` too.
    pub(crate) const SKIPS_EQUAL_ROWS: Revision = Revision(28);
    /// The windows of a key leave an aggregate, a top-N or a join in order of time.
    pub(crate) const ORDERS_WINDOWS: Revision = Revision(29);
    /// A key or a condition that reads only the bounds of a window is computed after its aggregate.
    pub(crate) const SLICES_BELOW_BOUNDS: Revision = Revision(30);

    fn unnumbered() -> Self {
        Revision(0)
    }
}

impl Default for Revision {
    /// The latest.
    fn default() -> Self {
        Revision::SLICES_BELOW_BOUNDS
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Lengths {
    TrimPad,
    Error,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Nested {
    Rows,
    RowsAndCollections,
}

fn in_older_plans() -> bool {
    true
}

/// Whether only punctuation tells a key from one of ours.
fn is_misspelled(key: &str) -> bool {
    let letters = |key: &str| key.replace(['.', '-', '_'], "");
    KEYS.iter().any(|known| letters(known) == letters(key))
}

impl PlannerSettings {
    /// Whether the plan may use the operators of `flott_table::batch`.
    pub fn uses_batch_operators(&self) -> bool {
        self.is_batch && !self.has_snapshots && self.has(Feature::Optimizer)
    }

    pub(crate) fn guards_changes(&self) -> bool {
        !self.has_former_changes && self.has(Feature::StateForms)
    }

    pub(crate) fn orders_inequalities(&self) -> bool {
        !self.has_former_inequalities && self.guards_changes() && self.has(Feature::Optimizer)
    }

    /// A union of joins has no unique key. In batch mode each join reads a file, and would repeat its dead letters.
    pub(crate) fn expands_disjunctions(&self) -> bool {
        let is_former = self.has_former_disjunctions || self.has_former_changes;
        !(is_former || self.requires_on_conflict || self.is_batch && self.dead_letter_table.is_some())
    }

    /// A window function gives no unique key.
    pub(crate) fn accumulates_subqueries(&self) -> bool {
        !self.has_former_prefixes && !self.requires_on_conflict && self.orders_inequalities()
    }

    pub(crate) fn simplifies_conditions(&self) -> bool {
        !self.has_former_conditions && self.guards_changes() && self.has(Feature::Optimizer)
    }

    /// A pair that is never made could not become a dead letter.
    pub(crate) fn avoids_pairs(&self) -> bool {
        let is_on = !self.has_former_pairs && self.dead_letter_table.is_none();
        is_on && self.expands_disjunctions() && self.has(Feature::Optimizer)
    }

    pub(crate) fn reuses_outer_rows(&self) -> bool {
        !self.has_former_outer_rows && !self.has_former_changes && self.has(Feature::StrictHints)
    }

    pub(crate) fn reduces_streams(&self) -> bool {
        !self.is_batch && !self.has_former_partners && self.avoids_pairs()
    }

    pub(crate) fn expires_subqueries(&self) -> bool {
        self.is_planned_with_ttl && !self.is_batch && self.has(Feature::Optimizer)
    }

    pub(crate) fn has_semi_joins(&self) -> bool {
        self.revision >= Revision::SEMI_JOINS && self.reduces_streams()
    }

    pub(crate) fn spares_changing_pairs(&self) -> bool {
        self.revision >= Revision::SPARES_CHANGING_PAIRS && self.reduces_streams() && self.state_ttl.is_zero()
    }

    pub(crate) fn pins_conditions(&self) -> bool {
        self.revision >= Revision::PINS_CONDITIONS
    }

    pub(crate) fn pins_outer_conditions(&self) -> bool {
        self.revision >= Revision::PINS_OUTER_CONDITIONS && self.guards_changes()
    }

    pub(crate) fn awaits_invalid_values(&self) -> bool {
        self.revision >= Revision::AWAITS_INVALID_VALUES && self.guards_changes() && !self.is_batch
    }

    pub(crate) fn sorts_cast_values(&self) -> bool {
        self.revision >= Revision::SORTS_CAST_VALUES && self.avoids_pairs()
    }

    /// Batch operators have no state that an earlier revision could have stored.
    pub(crate) fn spares_more_pairs(&self) -> bool {
        self.spares_changing_pairs() || self.uses_batch_operators() && self.avoids_pairs()
    }

    pub(crate) fn finds_nearest_partners(&self) -> bool {
        self.revision >= Revision::FINDS_NEAREST_PARTNERS
            && self.spares_more_pairs()
            && !self.without_rewrites
    }

    pub(crate) fn splits_sets(&self) -> bool {
        self.revision >= Revision::SPLITS_SETS && self.spares_more_pairs() && !self.without_rewrites
    }

    pub(crate) fn skips_equal_rows(&self) -> bool {
        self.revision >= Revision::SKIPS_EQUAL_ROWS && self.splits_sets()
    }

    pub(crate) fn narrows_frames(&self) -> bool {
        self.revision >= Revision::FINDS_NEAREST_PARTNERS && self.spares_more_pairs()
    }

    /// Whether a key of this type is stored as a value too. A key turns `-0.0` into `0.0`, so its row would be retracted with
    /// another zero than it was added with.
    pub(crate) fn copies_key(&self, ty: &Type) -> bool {
        has_floats(ty) && self.revision >= Revision::EXACT_FLOATS && self.guards_changes()
    }

    pub(crate) fn orders_windows(&self) -> bool {
        self.revision >= Revision::ORDERS_WINDOWS && self.guards_changes()
    }

    pub(crate) fn closes_keys(&self) -> bool {
        self.revision >= Revision::CLOSES_KEYS && self.has(Feature::Optimizer) && !self.without_rules
    }

    pub(crate) fn limits_ranks(&self) -> bool {
        !self.has_former_ranks && self.has(Feature::Optimizer)
    }

    pub(crate) fn slices_below_bounds(&self) -> bool {
        self.revision >= Revision::SLICES_BELOW_BOUNDS
            && self.guards_changes()
            && self.slices_all_windows()
            && !self.without_rules
    }

    pub(crate) fn slices_all_windows(&self) -> bool {
        !self.has_former_windows && self.has(Feature::Optimizer)
    }

    /// Whether a plan that was made with these settings gives the rows that the others ask for.
    pub fn gives_same_rows(&self, other: &Self) -> bool {
        let deciding = |of: &Self| {
            (
                of.is_batch,
                of.zone,
                of.drops_nulls,
                of.lengths,
                of.nested_constraints,
                of.normalizes_changelogs,
                of.trusts_whole_rows,
                of.conflict_timeout,
            )
        };
        deciding(self) == deciding(other)
    }

    /// These settings with the other's choice of rules.
    pub fn planning_as(&self, other: &Self) -> Self {
        let &PlannerSettings {
            without_rules,
            without_rewrites,
            uses_multi_join,
            generation,
            has_former_windows,
            has_former_changes,
            has_former_inequalities,
            has_former_ranks,
            has_former_conditions,
            has_former_outer_rows,
            has_former_partners,
            is_planned_with_ttl,
            revision,
            ..
        } = other;
        PlannerSettings {
            without_rules,
            without_rewrites,
            uses_multi_join,
            generation,
            has_former_windows,
            has_former_changes,
            has_former_inequalities,
            has_former_ranks,
            has_former_conditions,
            has_former_outer_rows,
            has_former_partners,
            is_planned_with_ttl,
            revision,
            has_former_disjunctions: !other.expands_disjunctions(),
            has_former_prefixes: !other.accumulates_subqueries(),
            has_former_pairs: !other.avoids_pairs(),
            ..self.clone()
        }
    }

    pub fn set(&mut self, key: &str, value: &str) -> Result<()> {
        let invalid = |why: &str| {
            Error::configuration(format!("'{key}' is '{value}': {why}"))
                .with_code(ErrorCode::InvalidOption)
                .about(key)
        };
        let either = |no: &str, yes: &str| {
            let found = [no, yes].iter().position(|word| word.eq_ignore_ascii_case(value));
            found.map(|at| at == 1).ok_or_else(|| invalid(&format!("expected {yes} or {no}")))
        };
        let duration = || parse_duration(value).map_err(|why| invalid(&why));
        let count = || {
            value
                .parse()
                .ok()
                .filter(|count| *count > 0usize)
                .ok_or_else(|| invalid("expected a positive number"))
        };
        match key {
            "table.exec.pattern.max-partial-matches" => self.max_partial_matches = Some(count()?),
            "table.exec.dead-letter.table" => {
                self.dead_letter_table = Some(value.trim().into()).filter(|name: &String| !name.is_empty())
            }
            "table.exec.dead-letter.max-per-minute" => self.max_dead_letters = Some(count()?),
            "table.exec.pattern.max-rows" => self.max_pattern_rows = Some(count()?),
            "table.local-time-zone" if value == "default" => self.zone = ZoneId::UTC,
            "table.local-time-zone" => self.zone = value.parse().map_err(invalid)?,
            "table.exec.source.idle-timeout" => self.idle_timeout = duration()?,
            "table.exec.source.cdc-events-duplicate" => self.normalizes_changelogs = either("false", "true")?,
            "table.exec.accept-changed-query" => self.accepts_changed_query = either("false", "true")?,
            "table.exec.sink.not-null-enforcer" => self.drops_nulls = either("ERROR", "DROP")?,
            "table.exec.sink.type-length-enforcer" => {
                self.lengths = match &*value.to_ascii_uppercase() {
                    "IGNORE" => None,
                    "TRIM_PAD" => Some(Lengths::TrimPad),
                    "ERROR" => Some(Lengths::Error),
                    _ => return Err(invalid("expected IGNORE, TRIM_PAD or ERROR")),
                }
            }
            "table.exec.sink.nested-constraint-enforcer" => {
                self.nested_constraints = match &*value.to_ascii_uppercase() {
                    "IGNORE" => None,
                    "ROWS" => Some(Nested::Rows),
                    "ROWS_AND_COLLECTIONS" => Some(Nested::RowsAndCollections),
                    _ => return Err(invalid("expected IGNORE, ROWS or ROWS_AND_COLLECTIONS")),
                }
            }
            "table.exec.sink.require-on-conflict" => self.requires_on_conflict = either("false", "true")?,
            "table.exec.sink.conflict-timeout" => self.conflict_timeout = Some(duration()?),
            "table.exec.source.cdc-whole-rows" => self.trusts_whole_rows = either("false", "true")?,
            "table.exec.state.ttl" => {
                self.state_ttl = duration()?;
                self.is_planned_with_ttl = !self.state_ttl.is_zero();
            }
            "table.optimizer.former-planner" => self.generation = Generation::new(either("false", "true")?),
            "table.optimizer.former-windows" => self.has_former_windows = either("false", "true")?,
            "table.optimizer.former-changes" => self.has_former_changes = either("false", "true")?,
            "table.optimizer.multi-join.enabled" => self.uses_multi_join = either("false", "true")?,
            "table.optimizer.hot-key-rewrites.enabled" => self.has_former_pairs = !either("false", "true")?,
            "table.optimizer.rules-enabled" => self.without_rules = !either("false", "true")?,
            "table.optimizer.runtime-filter.enabled" => {
                self.without_runtime_filters = !either("false", "true")?
            }
            _ if is_known_key(key) => {}
            "table.exec.emit.early-fire.enabled" | "table.exec.emit.late-fire.enabled"
                if !either("false", "true")? => {}
            _ if key.starts_with("table.exec.emit.") => {
                let remedy = "a window emits once; for early results use CUMULATE";
                return Err(Error::unsupported(format!("the option '{key}' is not supported"))
                    .about(key)
                    .with_remedy_after_colon(remedy));
            }
            _ if IGNORED.iter().any(|prefix| key.starts_with(prefix)) && !is_misspelled(key) => {}
            _ => {
                let of_flink = nearest_known_key(key);
                let near = nearest(key, KEYS.into_iter().chain([of_flink]));
                return Err(Error::configuration(format!("unknown option '{key}'"))
                    .with_code(ErrorCode::UnknownOption)
                    .about(key)
                    .suggesting(near, format!("the options are {}", KEYS.join(", "))));
            }
        }
        Ok(())
    }

    /// Why a setting that [`set`](Self::set) accepts changes nothing, unless it asks for what Flott does anyway.
    pub fn without_effect(key: &str, value: &str) -> Option<String> {
        let is = |word: &str| value.eq_ignore_ascii_case(word);
        let reason = match key {
            _ if KEYS.contains(&key) => return None,
            "table.dynamic-table-options.enabled" if is("true") => return None,
            "table.sql-dialect" if is("default") => return None,
            "table.sql-dialect" => {
                "Hive's CREATE TABLE and INSERT are always understood, but queries are read in Flink's own dialect"
            }
            "table.exec.legacy-cast-behaviour" if is("disabled") => return None,
            "table.exec.legacy-cast-behaviour" => "a CAST that fails is an error; TRY_CAST gives NULL",
            "table.column-expansion-strategy" => {
                "* includes all metadata columns; name the columns that you want"
            }
            _ if is_known_key(key) => "Flott ignores this key of Flink",
            _ => return Some(format!("it is unknown; did you mean '{}'?", nearest_known_key(key))),
        };
        Some(reason.into())
    }
}
