//! Stops a task before its events show a column that the settings exclude or mask.
//!
//! These settings name columns, so they miss one that is misspelled or renamed. Hence each of their
//! patterns must match when the task connects, and no hidden column may give way to a similar one
//! afterwards. For a rename between two connections, the offset has a [`Census`].

mod census;

use super::{
    database,
    field::Kind,
    mask::Mask,
    names::{Patterns, TableId},
    settings::Settings,
    table::{Column, Description},
};
use census::{Census, Counts};
use connect_api::{Error, Result, record::Document};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

#[derive(Debug, Default)]
pub(super) struct KnownColumns(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    /// The columns that each table has had last, in the catalog or in the log.
    tables: HashMap<TableId, Vec<Column>>,
    census: Census,
}

impl KnownColumns {
    fn lock(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn store(&self, offset: &mut Document) {
        self.lock().census.store(offset);
    }
}

/// Takes over what an earlier task has known.
pub(super) fn restore(offset: Option<&Document>, settings: &Settings) {
    settings.known_columns.lock().census = Census::new(settings.config.settings(), offset);
}

fn is_hidden(id: &TableId, column: &Column, settings: &Settings) -> bool {
    let name = format!("{id}.{}", column.name);
    !settings.columns.allows(&name) || rules(settings).any(|(_, it)| it.matches(&name))
}

fn is_text(column: &Column) -> bool {
    matches!(column.kind, Kind::Text | Kind::Unknown)
}

fn count(id: &TableId, columns: &[Column], settings: &Settings) -> Counts {
    let mut counts = Counts::default();
    for column in columns {
        counts.add(is_text(column), is_hidden(id, column, settings));
    }
    counts
}

/// Returns the patterns of the columns that nobody may see, each with the name of its settings.
fn rules(settings: &Settings) -> impl Iterator<Item = (&'static str, &Patterns)> {
    let masks = settings
        .masks
        .iter()
        .filter(|(_, mask)| !matches!(mask, Mask::Truncate(_)))
        .map(|(columns, _)| ("column.mask.*", columns));
    masks
        .chain([("column.exclude.list", &settings.columns.exclude)])
        .filter(|(_, columns)| !columns.is_empty())
}

/// Fails if a pattern matches no column of a captured table, or a hidden column may have been
/// renamed since the last connection.
pub(super) async fn check_rules(settings: &Arc<Settings>) -> Result<()> {
    if settings.ignores_missing_columns || rules(settings).next().is_none() {
        return Ok(());
    }

    // The reader's connection can be in a snapshot, which locks each table that it describes.
    let mut database = database::connect(settings).await?;
    let mut tables = HashMap::new();
    let mut names = Vec::new();
    for id in database.tables().await? {
        if let Some(Description { columns, .. }) = database.describe(&id).await? {
            names.extend(columns.iter().map(|it| format!("{id}.{}", it.name)));
            tables.insert(id, columns);
        }
    }

    for (setting, patterns) in rules(settings) {
        if let Some(pattern) = patterns.unmatched(&names).next() {
            return Err(Error::new(format!(
                "`{pattern}` in {setting} matches no column of a captured table, so it hides \
                 nothing; write it as SCHEMA.TABLE.COLUMN, or remove it. For a renamed column, \
                 write SCHEMA.TABLE.(OLD|NEW), because the log can still have the old name"
            )));
        }
    }

    let mut known = settings.known_columns.lock();
    let counts = Vec::from_iter(
        tables
            .iter()
            .map(|(id, columns)| (id, count(id, columns, settings))),
    );
    if let Some((id, _)) = counts
        .iter()
        .find(|(id, it)| known.census.suggests_rename(id, *it))
    {
        let message = format!(
            "`{id}` has lost a hidden column and got one that is not hidden; if that was a rename, \
             hide both names with `{id}.(OLD|NEW)`, and otherwise take the old name out of the rules"
        );
        return Err(Error::new(message).without_restart());
    }

    known.census.note(counts);
    known.tables = tables;
    Ok(())
}

/// Fails if a table may have a hidden column under another name.
pub(super) fn check_table(description: &Description, settings: &Settings) -> Result<()> {
    if settings.ignores_missing_columns || rules(settings).next().is_none() {
        return Ok(());
    }

    let Description { id, columns, .. } = description;
    let is_hidden = |column: &Column| is_hidden(id, column, settings);
    let lacks = |all: &[Column], column: &Column| all.iter().all(|it| it.name != column.name);

    let mut known = settings.known_columns.lock();
    let earlier = known.tables.get(id).map_or(&[][..], Vec::as_slice);
    let gone = earlier
        .iter()
        .filter(|&old| lacks(columns, old) && is_hidden(old));

    for old in gone {
        // The log does not tell a rename from a column that is dropped while another is added.
        let is_successor =
            |new: &&Column| is_text(new) == is_text(old) && lacks(earlier, new) && !is_hidden(new);
        if let Some(new) = columns.iter().find(is_successor) {
            let (old, new) = (&old.name, &new.name);
            let message = format!(
                "`{id}` has the column `{new}` in place of the hidden `{old}`; if it was renamed, \
                 hide both with `{id}.({old}|{new})`, and otherwise remove the rule for `{old}`"
            );
            return Err(Error::new(message).without_restart());
        }
    }

    known.tables.insert(id.clone(), columns.clone());
    known.census.note([(id, count(id, columns, settings))]);
    Ok(())
}

/// Fails if an excluded column would be in the key of events, where that setting does not act.
pub(super) fn check_key(
    description: &Description,
    key: &[usize],
    settings: &Settings,
) -> Result<()> {
    let Description { id, columns, .. } = description;
    let mut names = key.iter().map(|at| format!("{id}.{}", columns[*at].name));
    match names.find(|name| settings.columns.exclude.matches(name)) {
        Some(name) => Err(Error::new(format!(
            "`{name}` cannot be excluded, because it is in the key of events; choose another key \
             with message.key.columns, or take it out of column.exclude.list"
        ))),
        None => Ok(()),
    }
}
