//! Pure: which tables of a plain connector have had a migration that their events lack.
//!
//! The offset has these tables, and an outline of each captured one. So a warning outlives the
//! task, and a migration is also found if the task was stopped meanwhile.

mod outline;

use self::outline::Outlines;
use super::{names::TableId, shape::Shape, table_set::TableSet};
use connect_api::record::Document;
use std::collections::{BTreeMap, HashMap};

const OUTLINES: &str = "mainstem_columns";
const MIGRATED: &str = "mainstem_migrated";
const RESENDING: &str = "mainstem_migrated_resending";

#[derive(Debug, Default)]
pub(super) struct Migrated {
    /// The catalog at the last look.
    shapes: Option<HashMap<TableId, Shape>>,
    /// What has happened to each table.
    effects: BTreeMap<TableId, String>,
    /// This module's members of the offset. Before the first look, they are all that is known.
    members: Document,
    /// Whether the catalog takes too long to read.
    pub(super) is_unwatched: bool,
}

impl Migrated {
    pub(super) fn of(offset: &Document) -> Self {
        let mut members = offset.clone();
        members.retain(|key, _| [OUTLINES, MIGRATED, RESENDING].contains(&key.as_str()));
        Self {
            members,
            ..Self::default()
        }
    }

    pub(super) fn store(&self, offset: &mut Document) {
        offset.extend(self.members.clone());
    }

    /// Whether tables may have been migrated before the first look that are too many to name.
    pub(super) fn misses_names(&self, shapes: &[Shape]) -> bool {
        self.shapes.is_none()
            && self
                .member(OUTLINES)
                .is_some_and(|it| outline::is_other_digest(it, shapes))
    }

    /// Takes a look at the catalog, and returns the new warnings.
    pub(super) fn compare(&mut self, shapes: Vec<Shape>) -> Vec<String> {
        let found = match &self.shapes {
            Some(earlier) => shapes
                .iter()
                .filter_map(|it| Some((it.id(), earlier.get(&it.id())?.effect_on_events(it)?)))
                .collect(),
            None => self.compare_with_offset(&shapes),
        };

        let mut warnings = Vec::new();
        for (id, effect) in found {
            self.interrupt_snapshot(&id);
            warnings.push(warning(&id, &effect));
            self.effects.insert(id, effect);
        }

        self.members
            .insert(OUTLINES.to_owned(), outline::text(&shapes).into());
        let shapes: HashMap<_, _> = shapes.into_iter().map(|it| (it.id(), it)).collect();
        self.effects.retain(|id, _| shapes.contains_key(id));
        self.shapes = Some(shapes);
        self.list_tables();
        warnings
    }

    /// Takes over the warnings of the earlier task, and returns the migrations since its end.
    fn compare_with_offset(&mut self, shapes: &[Shape]) -> Vec<(TableId, String)> {
        // If they were too many to list, any table can be among them.
        let listed = TableSet::parse(self.member(MIGRATED).unwrap_or_default());
        for id in shapes.iter().map(Shape::id) {
            if listed.as_ref().is_none_or(|it| it.contains(&id)) {
                self.effects
                    .insert(id, "its columns were changed earlier".to_owned());
            }
        }

        let outlines = Outlines::parse(self.member(OUTLINES).unwrap_or_default());
        let effect = "its columns were changed while the task was stopped";
        shapes
            .iter()
            .filter(|it| outlines.is_migrated(it))
            .map(|it| (it.id(), effect.to_owned()))
            .collect()
    }

    /// Notes that all rows of a table are sent again from now on.
    pub(super) fn begin_snapshot(&mut self, id: &TableId) {
        if self.effects.contains_key(id) {
            self.members
                .insert(RESENDING.to_owned(), id.to_string().into());
        }
    }

    /// Ends the warning of a table, unless it was migrated after its snapshot had begun.
    pub(super) fn end_snapshot(&mut self, id: &TableId) {
        if self.interrupt_snapshot(id) && self.effects.remove(id).is_some() {
            self.list_tables();
        }
    }

    /// Returns whether the table was being sent again.
    fn interrupt_snapshot(&mut self, id: &TableId) -> bool {
        self.member(RESENDING) == Some(id.to_string().as_str())
            && self.members.remove(RESENDING).is_some()
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        self.effects.iter().map(|(id, effect)| warning(id, effect))
    }

    fn list_tables(&mut self) {
        if self.effects.is_empty() {
            self.members.remove(MIGRATED);
        } else {
            let tables = TableSet::of(self.effects.keys());
            self.members
                .insert(MIGRATED.to_owned(), tables.to_string().into());
        }
    }

    fn member(&self, key: &str) -> Option<&str> {
        self.members.get(key)?.as_str()
    }
}

fn warning(id: &TableId, effect: &str) -> String {
    format!(
        "copies of `{id}` can be wrong, because {effect}, which gives no events for its rows; \
         take an incremental snapshot, or use CREATE SOURCE, which follows migrations"
    )
}
