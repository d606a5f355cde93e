//! Pure: what a transaction with `REPEATABLE READ` has read, and at which versions.
use sql_catalog::catalog::relation::RelationId;
use std::collections::BTreeMap;

/// Numbers that change whenever the rows of a relation or a topic do.
pub(super) type Version = Vec<i64>;

/// What a statement reads rows from.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ReadTarget {
    Relation(RelationId),
    Topic(String),
}

/// How a read relates to the earlier ones of its transaction.
pub(super) enum ReadVerdict {
    Repeats,
    Differs,
    /// Its target is new. It is at one moment with these earlier reads if they would still repeat.
    First(BTreeMap<ReadTarget, Version>),
}

#[derive(Default)]
pub(super) struct ReadVersions {
    earlier: BTreeMap<ReadTarget, Version>,
    /// The first reads of the present statement, which takes its relations together.
    present: BTreeMap<ReadTarget, Version>,
}

impl ReadVersions {
    pub(super) fn begin_statement(&mut self) {
        self.earlier.append(&mut self.present);
    }

    pub(super) fn note(&mut self, target: ReadTarget, version: Version) -> ReadVerdict {
        match self.earlier.get(&target).or(self.present.get(&target)) {
            Some(first) if *first == version => ReadVerdict::Repeats,
            Some(_) => ReadVerdict::Differs,
            None => {
                self.present.insert(target, version);
                ReadVerdict::First(self.earlier.clone())
            }
        }
    }

    /// Takes back a first read of the present statement.
    pub(super) fn forget(&mut self, target: &ReadTarget) {
        self.present.remove(target);
    }
}
