//! Repairs what foreign keys have changed, where MySQL does not log that.
//!
//! A change of a parent makes its children *suspects*. The table's copy finds their keys, and a
//! repair reads just those rows from the database. Until then, the table and all below it have a
//! warning. So the database decides what the cascade has done, and a wrong suspicion costs only a read.
//!
//! A child that has vanished is a deleted parent in its turn. Where the children cannot be told
//! from other rows, the whole table is read, and so is each table below it.

use super::{
    Capture, Source,
    reads::Failure,
    suspects::{Cause, column_named, match_of, referring_columns},
    table::{Followed, Phase},
    within,
};
use crate::cdc::{
    cascades::is_triggered,
    database::Change,
    field::Kind,
    names::TableId,
    shape::{Cascade, ColumnShape, Reaction},
    table::{Description, Raw, Row},
};
use connect_api::Result;
use std::collections::{BTreeMap, BTreeSet};
use table::source::{ColumnValues, Goal, VanishedRows};
use tokio::time::Instant;

/// What has happened to a parent. Its values are as the database sends them, and `None` if unknown.
enum ParentChange {
    Deleted(Option<Vec<Vec<u8>>>),
    Updated(Option<[Vec<Vec<u8>>; 2]>),
}

impl Capture<'_> {
    /// Adds the present cascades. A dropped one stays, because the log can be older than that.
    pub(super) async fn read_cascades(&mut self) -> Result<()> {
        for cascade in within(self.query_timeout(), self.database.cascades()).await? {
            if !cascade.is_logged && !self.context.settings.reads(&cascade.parent) {
                self.context.settings.report.warn(format!(
                    "what {0} cascades into {1} is not noticed; name {0} in FOR TABLES too",
                    cascade.parent, cascade.child
                ));
            }
            if !self.log.cascades.contains(&cascade) {
                self.log.cascades.push(cascade);
            }
        }
        Ok(())
    }

    pub(super) fn note_cascades(&mut self, change: &Change) {
        let Some(before) = change
            .before
            .as_ref()
            .filter(|_| !change.has_logged_cascades)
        else {
            return;
        };
        let parent = &self.log.tables[&change.table].description;

        let mut acting = Vec::new();
        for cascade in self.log.cascades.iter().filter(|it| it.parent == parent.id) {
            if let Some(found) = parent_change(cascade, parent, before, change.after.as_ref()) {
                acting.push((cascade.clone(), found));
            }
        }
        for (cascade, found) in acting {
            self.suspect_children(&cascade, found, Cause::Logged);
        }
    }

    /// Passes on what has become of the parents, and ends the warnings that no longer have a reason.
    /// It must precede each read and each moment.
    pub(super) fn review_doubts(&mut self) {
        let doubted = self.tables.iter().filter(|(_, it)| it.doubt.is_some());
        let doubted = Vec::from_iter(doubted.map(|(id, _)| id.clone()));
        for id in &doubted {
            self.pass_on_losses(id);
        }

        let mut oldest = BTreeMap::<&TableId, Instant>::new();
        for (id, table) in &self.tables {
            let Some(since) = table.suspects.since() else {
                continue;
            };
            for affected in with_descendants(&self.log.cascades, id) {
                let known = oldest.entry(affected).or_insert(since);
                *known = since.min(*known);
            }
        }
        let times = Vec::from_iter(doubted.iter().map(|id| oldest.get(id).copied()));

        for (id, since) in doubted.iter().zip(times) {
            let table = self.tables.get_mut(id).expect("the table is followed");
            table.doubted_since = since;
            if since.is_none() {
                table.doubt = None;
                if self.writer.tables().contains_key(&table.name) {
                    table.store(&mut self.writer);
                }
            }
        }
    }

    /// Whether a statement waits for the repair of a table.
    pub(super) fn is_repair_awaited(&self, id: &TableId) -> bool {
        let affected = with_descendants(&self.log.cascades, id);
        affected.into_iter().any(|it| self.requests.awaits(it))
    }

    /// Begins to read a table's suspects, if it has any. Returns `false` while its copy is loaded.
    pub(super) async fn begin_repair(&mut self, id: &TableId) -> Result<bool, Failure> {
        let table = self.tables.get_mut(id).expect("the table is followed");
        if !table.suspects.is_whole() && !self.writer.prepare_index(&table.name).await? {
            return Ok(false);
        }
        let Some(batch) = table.suspects.take() else {
            return Ok(true);
        };

        let written = self.writer.table_mut(&table.name);
        let found = if batch.is_whole {
            None
        } else {
            written.find_rows(&batch.old)?
        };
        let mut matches = None;
        if let Some(keys) = &found {
            let shape = &table.shape;
            let ids = Vec::from_iter(shape.key.iter().map(|it| shape.columns[*it].id));
            let texts = written.key_texts(keys)?;
            let by_key = texts
                .iter()
                .map(|it| match_of(shape, &ids, it.iter().flatten()));
            let by_parent = batch
                .new
                .iter()
                .map(|it| match_of(shape, &it.columns, &it.texts));
            matches = by_key.chain(by_parent).collect::<Option<Vec<_>>>();
        }

        match found.zip(matches) {
            Some((_, matches)) if matches.is_empty() => table.suspects.end_repair(),
            Some((keys, matches)) => {
                self.begin_read(id, Goal::Repair).matches = Some(matches);
                let name = &self.tables[id].name;
                self.writer.table_mut(name).begin_partial_repair(&keys)?;
            }
            None if batch.is_whole => {
                self.begin_read(id, Goal::Repair);
            }
            // A read of the whole table may have to wait for its turn.
            None => {
                let cause = Cause::Inherited(batch.since);
                table.suspects.batch(cause).make_whole();
            }
        }
        Ok(true)
    }

    fn suspect_children(&mut self, cascade: &Cascade, change: ParentChange, cause: Cause) {
        let reaction = match change {
            ParentChange::Deleted(_) => cascade.on_delete,
            ParentChange::Updated(_) => cascade.on_update,
        };
        let is_deletion = matches!(change, ParentChange::Deleted(_));
        let may_delete = is_deletion && reaction != Reaction::SetNull;
        let may_update = !is_deletion || reaction != Reaction::Follow;
        self.warn_of_cascade(cascade, cause);

        let child = self.tables.get_mut(&cascade.child);
        let child = child.filter(|it| it.takes_changes());
        let mut lost_descendants = Vec::new();
        for further in self
            .log
            .cascades
            .iter()
            .filter(|it| it.parent == cascade.child)
        {
            let is_referred = |name: &String| {
                let mut referred = further.parent_columns.iter();
                referred.any(|it| it.to_lowercase() == name.to_lowercase())
            };
            let gets_updates = may_update
                && further.on_update != Reaction::Nothing
                && cascade.child_columns.iter().any(is_referred);
            let gets_unknown_deletions = may_delete
                && further.on_delete != Reaction::Nothing
                && child
                    .as_deref()
                    .filter(|it| !it.suspects.may_have_moved())
                    .and_then(|it| places_in_key(it, further))
                    .is_none();
            if gets_updates || gets_unknown_deletions {
                lost_descendants.push(further.child.clone());
            }
        }

        if let Some(table) = child {
            // An update can bring in a row that the table's condition has left out so far.
            let is_in_copy = !may_update || table.choice.condition.is_none();
            let values = child_values(table, cascade, change).filter(|_| is_in_copy);
            let batch = table.suspects.batch(cause);
            match values {
                Some((old, new)) => {
                    self.writer.table_mut(&table.name).index_by(&old.columns);
                    batch.add(old, new);
                }
                None => batch.make_whole(),
            }
        }
        for id in &lost_descendants {
            self.suspect_all_from(id, cause);
        }
    }

    /// Has a table read whole, and each one below it.
    fn suspect_all_from(&mut self, id: &TableId, cause: Cause) {
        for affected in with_descendants(&self.log.cascades, id) {
            if let Some(table) = self
                .tables
                .get_mut(affected)
                .filter(|it| it.takes_changes())
            {
                table.suspects.batch(cause).make_whole();
            }
        }
    }

    fn warn_of_cascade(&mut self, cascade: &Cascade, cause: Cause) {
        for id in with_descendants(&self.log.cascades, &cascade.child) {
            let table = self.tables.get_mut(id);
            let Some(table) = table.filter(|it| it.takes_changes() && it.doubt.is_none()) else {
                continue;
            };
            let name = Source::of(&self.context.settings).qualified(&table.name);
            table.doubt = Some(format!(
                "{name} may be wrong, because the log lacks what a change of {} has cascaded into \
                 it; the source reads that soon, and at once for: FLUSH {name};",
                cascade.parent
            ));
            table.doubted_since = Some(match cause {
                Cause::Logged => Instant::now(),
                Cause::Inherited(since) => since,
            });
            table.store(&mut self.writer);
        }
    }

    /// Takes the rows that a doubted table has lost for deleted parents.
    fn pass_on_losses(&mut self, id: &TableId) {
        let table = self.tables.get_mut(id).expect("the table is followed");
        let cause = Cause::Inherited(table.doubted_since.unwrap_or_else(Instant::now));
        let vanished = if self.writer.tables().contains_key(&table.name) {
            self.writer.table_mut(&table.name).take_vanished_rows()
        } else {
            Ok(VanishedRows::Many)
        };

        // A table that is copied anew does not tell which rows it has lost.
        let is_replaced =
            !table.takes_changes() && std::mem::take(&mut table.suspects).since().is_some();
        let keys = match vanished {
            Ok(VanishedRows::Known(keys)) if !is_replaced => Some(keys),
            _ => None,
        };
        if keys.as_ref().is_some_and(Vec::is_empty) {
            return;
        }

        let own = self.log.cascades.iter().filter(|it| it.parent == *id);
        for cascade in Vec::from_iter(own.cloned()) {
            let places = places_in_key(&self.tables[id], &cascade);
            let Some((keys, places)) = keys.as_ref().zip(places) else {
                self.warn_of_cascade(&cascade, cause);
                self.suspect_all_from(&cascade.child, cause);
                continue;
            };
            if cascade.on_delete == Reaction::Nothing {
                continue;
            }

            for key in keys {
                let shape = &self.tables[id].shape;
                let raw = |place: &usize| {
                    let form = shape.columns[shape.key[*place]].form;
                    form.raw(key.get(*place)?.as_deref()?)
                };
                let change = ParentChange::Deleted(places.iter().map(raw).collect());
                self.suspect_children(&cascade, change, cause);
            }
        }
    }
}

/// Returns a table, and those that cascades lead to from there.
fn with_descendants<'a>(cascades: &'a [Cascade], id: &'a TableId) -> BTreeSet<&'a TableId> {
    let mut found = BTreeSet::new();
    let mut next = vec![id];
    while let Some(parent) = next.pop() {
        if found.insert(parent) {
            next.extend(
                cascades
                    .iter()
                    .filter(|it| it.parent == *parent)
                    .map(|it| &it.child),
            );
        }
    }
    found
}

/// Returns what a change in the log means for a foreign key, unless that does not react to it.
fn parent_change(
    cascade: &Cascade,
    parent: &Description,
    before: &Row,
    after: Option<&Row>,
) -> Option<ParentChange> {
    if !is_triggered(cascade, parent, before, after) {
        return None;
    }

    let place_of = |name: &String| {
        let place = parent.position(name)?;
        let has_labels = matches!(parent.columns[place].kind, Kind::Enum(_) | Kind::Set(_));
        (!has_labels).then_some(place)
    };
    let places: Option<Vec<usize>> = cascade.parent_columns.iter().map(place_of).collect();
    let values = |row: &Row| -> Option<Vec<Vec<u8>>> {
        let value = |place: &usize| match row.get(*place)? {
            Raw::Text(text) => Some(text.to_vec()),
            Raw::Null | Raw::Unchanged | Raw::Absent => None,
        };
        places.as_ref()?.iter().map(value).collect()
    };

    Some(match after {
        None => ParentChange::Deleted(values(before)),
        Some(after) => ParentChange::Updated(values(before).zip(values(after)).map(<[_; 2]>::from)),
    })
}

/// Returns the old values of the children, and the new ones if those move them to other keys.
fn child_values(
    child: &Followed,
    cascade: &Cascade,
    change: ParentChange,
) -> Option<(ColumnValues, Option<ColumnValues>)> {
    let shape = &child.shape;
    let columns = referring_columns(shape, &cascade.child_columns)?;
    let values = |raws: Vec<Vec<u8>>| ColumnValues {
        columns: columns.iter().map(|it| it.id).collect(),
        texts: columns
            .iter()
            .zip(&raws)
            .map(|(column, raw)| column.form.text(raw).into_owned())
            .collect(),
    };
    let is_in_key = |column: &&ColumnShape| {
        shape
            .key
            .iter()
            .any(|it| shape.columns[*it].id == column.id)
    };

    Some(match change {
        ParentChange::Deleted(old) => (values(old?), None),
        ParentChange::Updated(both) => {
            let [old, new] = both?;
            (
                values(old),
                columns.iter().any(is_in_key).then(|| values(new)),
            )
        }
    })
}

/// Returns where in the parent's key a foreign key finds its values, if the keys of the rows that the
/// parent loses are all that its children need to know.
fn places_in_key(parent: &Followed, cascade: &Cascade) -> Option<Vec<usize>> {
    if parent.phase != Phase::Following || parent.choice.condition.is_some() {
        return None;
    }
    let shape = &parent.shape;
    let place_of = |name: &String| {
        let column = column_named(shape, name).filter(|it| it.labels.is_empty())?;
        shape
            .key
            .iter()
            .position(|it| shape.columns[*it].id == column.id)
    };
    cascade.parent_columns.iter().map(place_of).collect()
}
