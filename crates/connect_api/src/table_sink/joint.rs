//! What a target implements if one transaction can change several of its tables.
//!
//! The worker then brings all tables that follow to one moment in each transaction, so readers see
//! the original's transactions whole. It opens, copies and reads tables back beside that, each
//! through a [`sibling`](JointTarget::sibling). No two of them write one table at the same time.
//!
//! A copy that replaces earlier rows is *staged*: readers get it with the next transaction, beside
//! the changes of the other tables.

use super::{RowOperation, TableLayout, TableTarget, TargetRow};
use crate::{Error, connector::Step};
use std::collections::BTreeSet;

/// A target with transactions. Its [`read_back`](TableTarget::read_back) needs no `open`, and has
/// fixed the state that it reads when it sends its first page.
pub trait JointTarget: TableTarget {
    /// Returns another way to the same target, which can be used at the same time.
    fn sibling(&self) -> Box<dyn JointTarget>;

    /// Says that the upgrade is confirmed, so that this release's rules apply to earlier sinks too.
    fn confirm_upgrade(&self);

    /// Returns the names of the tables whose first copy this [owner](TableLayout::owner) has
    /// completed.
    fn copied_tables<'a>(&'a mut self, owner: &'a str)
    -> Step<'a, Result<BTreeSet<String>, Error>>;

    /// Follows the last write of a copy. Returns `true` if its rows now wait for a transaction.
    /// Otherwise the round ends with its own [`commit`](TableTarget::commit).
    fn stage<'a>(&'a mut self, table: &'a TableLayout) -> Step<'a, Result<bool, Error>>;

    /// Begins a transaction, if these tables are still as `open` or the last commit has left them.
    fn begin<'a>(
        &'a mut self,
        tables: &'a [JointTable<'a>],
    ) -> Step<'a, Result<Box<dyn TargetTransaction>, Setback>>;
}

/// An open transaction. It is rolled back when it is dropped, and is of no use after a failure.
pub trait TargetTransaction: Send {
    /// Whether the changed rows of a table must all be deleted before they are written, because
    /// rows may exchange unique values.
    fn needs_room(&self, table: &str) -> bool;

    /// Takes some rows. The deletions of a table come before its other rows.
    fn write<'a>(
        &'a mut self,
        table: &'a TableLayout,
        operation: RowOperation,
        rows: Vec<TargetRow>,
    ) -> Step<'a, Result<(), Setback>>;

    /// Stores all rows and the next bookmarks, or nothing.
    fn commit(&mut self) -> Step<'_, Result<(), Setback>>;
}

/// A table that takes part in a transaction.
#[derive(Clone, Copy, Debug)]
pub struct JointTable<'a> {
    /// What it was opened with.
    pub layout: &'a TableLayout,
    /// The bookmark that the target must have. Without one, the transaction begins by replacing
    /// the table's rows with the staged ones.
    pub stored: Option<&'a str>,
    /// The bookmark after the commit. Without one, the table is only looked at.
    pub next: Option<&'a str>,
}

/// Why a transaction was not committed. Tables have the names of their layouts.
#[derive(Debug)]
pub enum Setback {
    /// These tables must be opened again.
    Outdated(Vec<String>),
    /// This table is to blame.
    Table(String, Error),
    /// No single table is known to be the cause. After an outage, the commit may have happened.
    Target(Error),
}
