//! The words in which both dialects tell a client what its result leaves out.

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Omission {
    Unreadable,
    Late,
    CutFraction,
    Failed,
}

impl Omission {
    pub fn warning(self, count: u64, first: &str) -> String {
        let records = if count == 1 {
            "1 record".to_owned()
        } else {
            format!("{count} records")
        };
        let what = match self {
            Self::Unreadable => format!("skipped {records} that cannot be read"),
            Self::Late => format!("skipped {records} whose window had closed"),
            Self::CutFraction => format!("cut off a fraction in {records}"),
            Self::Failed => format!("left out a row or a value of {records}"),
        };
        format!("{what}; the first: {first:.500}")
    }
}

/// The setting by which a query stops at a record that it cannot read.
pub const FAILS_ON_BAD_RECORD: &str = "ksql.fail.on.deserialization.error";

/// What to do when a record ends a query over inferred columns.
pub const HOW_TO_SKIP: &str =
    "To skip records that cannot be read, SET 'ksql.fail.on.deserialization.error'='false'.";
