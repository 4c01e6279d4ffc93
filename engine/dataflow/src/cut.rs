//! Whether a barrier lies between the transactions of all sources before it.

/// What a barrier separates. A task's value is the greatest of its inputs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cut {
    /// Whole transactions: the state is the job's answer at one commit of each source.
    #[default]
    Whole = 0,
    /// A capture is between transactions, but its snapshot of a table is incomplete.
    Snapshotting = 1,
    /// A source is inside a transaction, or does not know yet.
    Partial = 2,
}

impl Cut {
    /// The inverse of `as u32`. Unknown numbers release nothing.
    pub fn of_number(number: u32) -> Self {
        match number {
            0 => Cut::Whole,
            1 => Cut::Snapshotting,
            _ => Cut::Partial,
        }
    }
}
