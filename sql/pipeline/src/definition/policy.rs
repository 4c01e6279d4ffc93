//! Which changes of the source's schema reach the target.

use flott_schema::{Error, Result};

use super::{Block, Text};

/// `schema.change.behavior`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Behavior {
    Exception,
    Evolve,
    TryEvolve,
    Lenient,
    Ignore,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    AddColumn,
    AlterColumnType,
    CreateTable,
    DropColumn,
    DropTable,
    RenameColumn,
    TruncateTable,
}

const BEHAVIORS: [(&str, Behavior); 5] = [
    ("lenient", Behavior::Lenient),
    ("evolve", Behavior::Evolve),
    ("try_evolve", Behavior::TryEvolve),
    ("ignore", Behavior::Ignore),
    ("exception", Behavior::Exception),
];
const CHANGES: [(&str, Change); 7] = [
    ("add.column", Change::AddColumn),
    ("alter.column.type", Change::AlterColumnType),
    ("create.table", Change::CreateTable),
    ("drop.column", Change::DropColumn),
    ("drop.table", Change::DropTable),
    ("rename.column", Change::RenameColumn),
    ("truncate.table", Change::TruncateTable),
];

#[derive(Clone, Debug)]
pub struct Policy {
    pub behavior: Behavior,
    allowed: Vec<Change>,
}

/// An item is a change, or one of its words.
fn changes(text: &Text) -> Result<Vec<Change>> {
    let mut all = Vec::new();
    for item in text.list().iter().map(|item| item.to_lowercase()) {
        let known = all.len();
        let named =
            CHANGES.iter().filter(|(name, _)| name == &item || name.split('.').any(|word| word == item));
        all.extend(named.map(|(_, change)| *change));
        if all.len() == known {
            let names = CHANGES.map(|(name, _)| name).join("', '");
            return Err(text
                .locate(Error::configuration(format!("'{item}' is no schema change")))
                .with_remedy(format!("list some of '{names}'")));
        }
    }
    Ok(all)
}

impl Policy {
    pub(super) fn take(pipeline: &mut Block, source: &mut Block, sink: &mut Block) -> Result<Self> {
        let behavior = pipeline.choice("schema.change.behavior", &BEHAVIORS)?.unwrap_or(Behavior::Lenient);
        let behavior =
            if source.flag("schema-change.enabled")? == Some(false) { Behavior::Ignore } else { behavior };
        let included = sink.take("include.schema.changes").as_ref().map(changes).transpose()?;
        let excluded = sink.take_any("exclude.schema.changes").as_ref().map(changes).transpose()?;
        let is_allowed = |change: &Change| match (&included, &excluded) {
            _ if matches!(behavior, Behavior::Ignore | Behavior::Exception)
                && *change != Change::CreateTable =>
            {
                false
            }
            (_, Some(excluded)) if excluded.contains(change) => false,
            // As in Flink CDC, a list need not name it.
            _ if *change == Change::CreateTable => true,
            (Some(included), _) => included.contains(change),
            (None, None) if behavior == Behavior::Lenient => {
                !matches!(change, Change::DropTable | Change::TruncateTable)
            }
            (None, _) => true,
        };
        Ok(Policy {
            behavior,
            allowed: CHANGES.map(|(_, change)| change).into_iter().filter(is_allowed).collect(),
        })
    }

    /// For a target that is taken as it is.
    pub fn none() -> Self {
        Policy { behavior: Behavior::Ignore, allowed: Vec::new() }
    }

    pub fn allows(&self, change: Change) -> bool {
        self.allowed.contains(&change)
    }

    /// Whether the target's columns become the source's. Otherwise they only grow.
    pub fn is_exact(&self) -> bool {
        matches!(self.behavior, Behavior::Evolve | Behavior::TryEvolve)
    }
}
