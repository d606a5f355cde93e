//! Pure: what must change in a sink's table so that it has the columns of a layout.
//!
//! Only the columns that the sink has created take part. Those that others have added stay.

use super::{
    columns,
    definitions::Definitions,
    state::{Custody, State},
};
use crate::database::table::Table;
use connect_api::table_sink::{Alteration, TableLayout, TargetColumn};
use std::collections::BTreeMap;

#[derive(Clone, Default)]
pub(super) struct Migration {
    pub dropped: Vec<String>,
    pub kept: Vec<KeptColumn>,
    pub added: Vec<TargetColumn>,
    pub changes_key: bool,
    /// Whether the key has other columns or types, so that no new row is known to be an old one.
    pub loses_identity: bool,
    /// Whether the table's rows are right afterwards, so that it needs no copy.
    pub keeps_rows: bool,
}

/// A column that the table has before and after.
#[derive(Clone)]
pub(super) struct KeptColumn {
    pub old_name: String,
    pub new: TargetColumn,
    pub changes_type: bool,
    /// The primary key has made it `NOT NULL`, which must end.
    pub leaves_key: bool,
}

impl KeptColumn {
    pub(super) fn is_renamed(&self) -> bool {
        self.old_name != self.new.name
    }
}

impl Migration {
    /// `types` has the present type of each column, as far as the database spells it as `sql` does.
    pub(super) fn plan(
        sql: &Definitions,
        state: &State,
        layout: &TableLayout,
        table: &Table,
        types: &BTreeMap<String, String>,
    ) -> Self {
        let earlier = &state.layout;
        let is_outdated = state.custody == Custody::Outdated;
        let is_intact =
            !is_outdated && columns::misfit(earlier, table, sql.quoting.dialect).is_none();
        let keeps_rows = is_intact && layout.alterations_from(earlier).is_some();

        let mut unmatched = Vec::from_iter(&earlier.columns);
        unmatched.retain(|old| table.columns.iter().any(|it| it.name == old.name));
        let mut take = |is_match: &dyn Fn(&TargetColumn) -> bool| {
            let position = unmatched.iter().position(|old| is_match(old))?;
            Some(unmatched.remove(position))
        };

        // Grants and policies must follow a renamed column, so all ids count before any name.
        let has_same_ids = !is_outdated && earlier.origin == layout.origin;
        let mut by_id = Vec::new();
        for new in &layout.columns {
            by_id.push(take(&|old| has_same_ids && old.id == new.id));
        }

        let mut kept = Vec::new();
        let mut added = Vec::new();
        let mut retypes_key = false;
        for (new, found) in layout.columns.iter().zip(by_id) {
            let by_name = || take(&|old| !keeps_rows && old.name == new.name);
            let Some(old) = found.or_else(by_name) else {
                added.push(new.clone());
                continue;
            };

            // A type that somebody else has chosen stays until the original's changes.
            let is_unchanged = old.has_type_of(new);
            let wanted = sql.column_type(layout, new);
            let keeps_type = match types.get(&old.name) {
                Some(present) => *present == wanted || (is_intact && is_unchanged),
                None => is_intact && sql.column_type(earlier, old) == wanted,
            };
            let was_in_key = is_outdated || earlier.key_columns().any(|it| it == old);
            let is_in_key = layout.key_columns().any(|it| it == new);
            retypes_key |= is_in_key && !keeps_type && !is_unchanged;
            kept.push(KeptColumn {
                old_name: old.name.clone(),
                new: new.clone(),
                changes_type: !keeps_type,
                leaves_key: was_in_key && !is_in_key,
            });
        }

        let old_key = Vec::from_iter(earlier.key_columns().map(|it| it.name.clone()));
        let old_name = |new: &TargetColumn| Some(&kept.iter().find(|it| it.new == *new)?.old_name);
        let new_key = layout.key_columns().map(old_name);
        let keeps_key = new_key.eq(old_key.iter().map(Some)) && table.is_unique(&old_key);
        Self {
            dropped: unmatched.iter().map(|it| it.name.clone()).collect(),
            kept,
            added,
            changes_key: is_outdated || !keeps_key,
            loses_identity: retypes_key || !keeps_key,
            keeps_rows,
        }
    }

    /// Returns what gives an adopted table the columns that it lacks, if it lacks only new ones
    /// outside the key. A renamed column is not new, and would leave the old one behind.
    pub(super) fn additions(
        earlier: &TableLayout,
        layout: &TableLayout,
        table: &Table,
    ) -> Option<Self> {
        let is_missing =
            |column: &&TargetColumn| table.columns.iter().all(|it| it.name != column.name);
        let added = Vec::from_iter(layout.columns.iter().filter(is_missing).cloned());

        let is_renamed = |new: &TargetColumn| {
            earlier.origin == layout.origin
                && earlier
                    .columns
                    .iter()
                    .any(|old| old.id == new.id && old.name != new.name)
        };
        let is_in_key = |new: &TargetColumn| layout.key_columns().any(|it| it == new);
        if added.is_empty() || added.iter().any(|it| is_renamed(it) || is_in_key(it)) {
            return None;
        }

        // A column that somebody has dropped, or added before, lacks the values of the older rows.
        let steps = Vec::from_iter(added.iter().map(Alteration::Add));
        let keeps_rows = layout
            .alterations_from(earlier)
            .is_some_and(|it| it == steps);
        Some(Self {
            added,
            keeps_rows,
            ..Self::default()
        })
    }

    /// Whether the present rows may not fit afterwards, so that the new ones must be at hand.
    pub(super) fn needs_staged_rows(&self) -> bool {
        !self.keeps_rows && (self.changes_key || self.retyped().next().is_some())
    }

    pub(super) fn is_empty(&self) -> bool {
        let is_changed = |it: &KeptColumn| it.changes_type || it.is_renamed();
        self.dropped.is_empty()
            && self.added.is_empty()
            && !self.changes_key
            && !self.kept.iter().any(is_changed)
    }

    pub(super) fn retyped(&self) -> impl Iterator<Item = &KeptColumn> {
        self.kept.iter().filter(|it| it.changes_type)
    }

    /// Returns pairs of an old and a new name, in an order that also lets columns exchange theirs.
    pub(super) fn renames(&self) -> Vec<(String, String)> {
        let mut away = Vec::new();
        let mut back = Vec::new();
        for (number, column) in self.kept.iter().filter(|it| it.is_renamed()).enumerate() {
            let interim = format!("_mainstem_renamed_{number}");
            away.push((column.old_name.clone(), interim.clone()));
            back.push((interim, column.new.name.clone()));
        }
        [away, back].concat()
    }
}
