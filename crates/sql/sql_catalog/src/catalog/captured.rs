//! Pure: the tables of a database source in the catalog, and what their migrations mean for views.
//!
//! The source's journal has the truth, and the catalog follows it. A view keeps the names with which
//! it was written. A materialized one goes on as long as the columns that it reads keep their types,
//! or get wider ones.

use super::{
    connectors::ManagedConnector,
    definition::{Definition, ViewSource},
    objects::Objects,
    relation::{Input, Relation, RelationId, RelationKind},
    stored_table::StoredTable,
};
use query::{Collation, Error, Result, SqlState, Type};
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fmt, sync::Arc};
use table::{Description, TableColumn};

/// So many tables fit into one command.
const MAX_TABLES_PER_COMMAND: usize = 20;

/// Marks a stored table that only its source writes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Captured {
    /// Why the source no longer follows it.
    pub error: Option<String>,
    /// Whether that is only because it is gone. A sink of its schema then goes on without it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_dropped: bool,
    /// How its database compares its columns, by their ids.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub collations: BTreeMap<u32, Collation>,
    /// Its names in SQL before its database renamed it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_names: Vec<String>,
}

/// Why a generation of a materialized view cannot follow a captured table.
pub enum Obstacle<'a> {
    Stopped(&'a Relation),
    NewTopic(&'a Relation),
    /// The table has another topic, without this column.
    MissingColumn(&'a Relation, &'a str),
    ChangedColumn(&'a Relation, &'a str),
}

impl fmt::Display for Obstacle<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const SEQUEL: &str = "the view is rebuilt unless that fails or loses history; if this lasts, \
                              repeat its statement with OR REPLACE, which names the reason and the \
                              choices";
        match self {
            // The table's error can quote a key, to which the view's readers may have no right.
            Self::Stopped(table) => write!(
                f,
                "the table {} has stopped; a query of it says why",
                table.full_name()
            ),
            Self::NewTopic(table) => write!(
                f,
                "the table {} has another key or topic; {SEQUEL}",
                table.full_name()
            ),
            Self::MissingColumn(table, column) => write!(
                f,
                "the source leaves out the column \"{column}\" of {}, or that was dropped; replace \
                 the view by one that does not read it, or take it again with ALTER SOURCE",
                table.full_name()
            ),
            Self::ChangedColumn(table, column) => write!(
                f,
                "the column \"{column}\" of {} was dropped or has another type; {SEQUEL}",
                table.full_name()
            ),
        }
    }
}

impl Relation {
    pub fn is_captured(&self) -> bool {
        self.stored().is_some_and(|it| it.captured.is_some())
    }

    pub(crate) fn is_dropped_at_source(&self) -> bool {
        self.stored()
            .and_then(|it| it.captured.as_ref())
            .is_some_and(|it| it.is_dropped)
    }

    /// Returns its name, and those that its source's database has taken from it.
    pub fn present_and_former_names(&self) -> impl Iterator<Item = &String> {
        let captured = self.stored().and_then(|it| it.captured.as_ref());
        let former = captured.into_iter().flat_map(|it| &it.former_names);
        std::iter::once(&self.name).chain(former)
    }

    /// Refuses to change the rows, the columns or the existence of a source's table.
    pub fn check_not_captured(&self) -> Result<()> {
        if !self.is_captured() {
            return Ok(());
        }
        let message = format!(
            "{} is a table of a source, and cannot be changed here",
            self.full_name()
        );
        Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message)
            .with_hint("Change it in its database."))
    }
}

impl Objects {
    /// Brings the tables of a source closer to those of its journal, by at most one command.
    pub fn follow_source(
        &mut self,
        source: &ManagedConnector,
        listed: &BTreeMap<String, StoredTable>,
        lacks_tables: bool,
    ) {
        let own = self
            .relations
            .values()
            .filter(|it| it.schema == source.schema && it.is_captured());
        let mut known = BTreeMap::from_iter(own.map(|it| (it.name.clone(), Arc::clone(it))));

        let mut changed = Vec::new();
        for (name, table) in listed {
            let view = known.remove(name);
            if view.as_ref().is_none_or(|it| it.stored() != Some(table)) {
                changed.push((
                    view.map_or_else(
                        || new_table(self, source, name, table),
                        Arc::unwrap_or_clone,
                    ),
                    table,
                ));
            }
        }

        // A source that has lost its journal lists its tables anew, which must keep their grants.
        for gone in known.values().filter(|_| !lacks_tables) {
            self.forget_table(gone);
        }
        for (mut view, table) in changed.into_iter().take(MAX_TABLES_PER_COMMAND) {
            if let Some(old) = view.stored().cloned() {
                self.follow_names(&mut view, old.versions.current(), table.versions.current());
            }
            view.set_stored(table.clone());
            self.put(view);
        }
    }

    /// A table stays, with an error, while a view or a sink names it.
    fn forget_table(&mut self, view: &Relation) {
        self.relations.remove(&view.id);
        if self.dependents(view.target(), |_| false).is_empty()
            && !self.sinks().any(|it| self.is_orphan(it))
        {
            return;
        }

        let mut kept = view.clone();
        if let RelationKind::Table(table) = &mut kept.kind
            && let Some(captured) = &mut table.captured
        {
            captured.error = Some("it is gone from its database, or no longer chosen".to_owned());
            captured.is_dropped = true;
        }
        self.put(kept);
    }

    /// Lets the readers, indexes and comments of a table follow its renamed columns.
    fn follow_names(&mut self, table: &mut Relation, old: &Description, new: &Description) {
        let present_name = |name: &str| {
            let id = old.columns.iter().find(|it| it.name == name)?.id;
            Some(new.column(id)?.name.clone())
        };

        for reader in self.dependents(table.target(), |_| false) {
            let mut reader = Relation::clone(&reader);
            for input in reader.inputs_mut().filter(|it| it.target == table.target()) {
                rename_input(input, &present_name);
            }
            self.put(reader);
        }

        let notes = &mut table.notes;
        notes.indexes.retain(|_, index| {
            let columns: Option<_> = index.columns.iter().map(|it| present_name(it)).collect();
            columns.map(|it| index.columns = it).is_some()
        });
        notes.column_comments = notes
            .column_comments
            .iter()
            .filter_map(|(name, text)| Some((present_name(name)?, text.clone())))
            .collect();
    }

    /// A stopped table comes first, because no rebuild helps then.
    pub fn captured_obstacle<'a>(&'a self, view: &'a Definition) -> Option<Obstacle<'a>> {
        let mut obstacle = None;
        for (source, planned) in view
            .sources
            .iter()
            .zip(view.plan.sources())
            .filter(|_| !view.is_frozen())
        {
            let ViewSource::Table(input) = source else {
                continue;
            };
            let Some(relation) = input.captured.and_then(|id| self.relations.get(&id)) else {
                continue;
            };
            let table = relation.stored()?;

            if table.captured.as_ref()?.error.is_some() {
                return Some(Obstacle::Stopped(relation));
            }
            let mut read = planned
                .columns
                .iter()
                .filter(|it| !input.optional_columns.contains(it))
                .filter_map(|it| input.versions.current().columns.get(*it));
            if table.id != input.id || table.topics.as_ref() != Some(&input.topics) {
                let present = &table.versions.current().columns;
                let missing = read.find(|column| {
                    !present
                        .iter()
                        .any(|it| it.id == column.id || it.name == column.name)
                });
                obstacle = Some(match missing {
                    Some(column) => Obstacle::MissingColumn(relation, &column.name),
                    None => Obstacle::NewTopic(relation),
                });
                continue;
            }

            // A type can have been changed and changed back, with rows in between.
            let later = || table.versions.iter().skip(input.versions.number() as usize);
            for column in read {
                if later().any(|it| it.column(column.id).is_none_or(|it| !column.can_follow(it))) {
                    obstacle = Some(Obstacle::ChangedColumn(relation, &column.name));
                }
            }
        }
        obstacle
    }

    /// Whether only a rebuild lets a generation go on.
    pub fn is_outdated(&self, view: &Definition) -> bool {
        self.captured_obstacle(view)
            .is_some_and(|it| !matches!(it, Obstacle::Stopped(_)))
            || self.changed_input(view).is_some()
    }

    /// Whether a generation with lookups must take no further events. A migration changes no row, so
    /// its workers would go on pairing them with values that the database no longer has.
    pub fn has_outdated_lookup(&self, view: &Definition) -> bool {
        self.captured_obstacle(view)
            .is_some_and(|it| !matches!(it, Obstacle::Stopped(_)))
            && !view.plan.looked_up_sources().is_empty()
    }

    /// Returns the captured columns that a generation can still read, as planned and as they are now.
    pub(super) fn followed_columns<'a>(
        &'a self,
        view: &'a Definition,
    ) -> Vec<(&'a TableColumn, &'a TableColumn)> {
        let mut followed = Vec::new();
        for (source, planned) in view.sources.iter().zip(view.plan.sources()) {
            if let ViewSource::Table(input) = source
                && let Some(table) = input
                    .captured
                    .and_then(|id| self.relations.get(&id)?.stored())
                && !view.is_frozen()
            {
                let known = &input.versions.current().columns;
                let read = planned.columns.iter().filter_map(|it| known.get(*it));
                followed.extend(read.filter_map(|column| {
                    let present = table.versions.current().column(column.id)?;
                    column.can_follow(present).then_some((column, present))
                }));
            }
        }
        followed
    }

    /// Whether a generation goes on with a column to which its database has given a wider type.
    pub fn follows_wider_column(&self, view: &Definition) -> bool {
        let is_widened = |(planned, present): (&TableColumn, &TableColumn)| {
            (planned.kind(), planned.modifier) != (present.kind(), present.modifier)
        };
        self.followed_columns(view).into_iter().any(is_widened) && !self.is_outdated(view)
    }

    /// Returns the columns that a generation reads in a narrower type than their tables have now.
    pub fn narrow_columns<'a>(&'a self, view: &'a Definition) -> Vec<&'a TableColumn> {
        self.followed_columns(view)
            .into_iter()
            .filter(|(planned, present)| !planned.reads_like(present))
            .map(|(planned, _)| planned)
            .collect()
    }

    /// Warns of the numbers among them, before a value comes that does not fit.
    pub fn overflow_risks(&self, view: &Definition) -> Vec<String> {
        let warning = |(column, present): (&TableColumn, &TableColumn)| {
            let unfit = match column.kind() {
                _ if column.reads_like(present) => return None,
                Type::Numeric if view.plan.publishes_numeric(column.modifier) => {
                    "a value with more digits"
                }
                _ if !column.is_integer() => return None,
                _ if present.kind() == Type::Numeric => "a value with a fraction",
                _ => "a larger value",
            };
            Some(format!(
                "it still reads the column \"{}\" as {}, so {unfit} will be a failing row; if \
                 this lasts, repeat its statement with OR REPLACE, which widens it or names the choices",
                column.name,
                column.kind().format(column.modifier)
            ))
        };
        let followed = self.followed_columns(view).into_iter();
        followed.filter_map(warning).collect()
    }

    /// Returns some relations, and all that they read through any number of views.
    pub fn with_inputs<'a>(
        &'a self,
        mut next: Vec<&'a Relation>,
    ) -> BTreeMap<RelationId, &'a Relation> {
        let mut found = BTreeMap::new();
        while let Some(view) = next.pop() {
            if found.insert(view.id, view).is_none() {
                next.extend(
                    view.inputs()
                        .filter_map(|it| Some(&**self.by_target(&it.target)?)),
                );
            }
        }
        found
    }
}

/// Once a column is dropped, its name in the view means whichever column has that name.
fn rename_input(input: &mut Input, present_name: &dyn Fn(&str) -> Option<String>) {
    for written in &input.columns {
        let last = input
            .renamed
            .remove(written)
            .unwrap_or_else(|| written.clone());
        if let Some(present) = present_name(&last).filter(|it| it != written) {
            input.renamed.insert(written.clone(), present);
        }
    }
}

fn new_table(
    objects: &Objects,
    source: &ManagedConnector,
    name: &str,
    table: &StoredTable,
) -> Relation {
    let mut privileges = source.privileges.clone();
    if let Some(schema) = objects.schemas.get(&source.schema) {
        privileges.inherit(schema);
    }

    // All servers make the same entry, so that their commands do not conflict.
    let hash = digest(&SHA256, format!("{} {name}", source.id).as_bytes());
    let id = u64::from_be_bytes(*hash.as_ref().first_chunk().expect("a hash has 32 bytes"));
    let kind = RelationKind::Table(table.clone());
    Relation::new(id, (&source.schema, name), privileges, kind)
}
