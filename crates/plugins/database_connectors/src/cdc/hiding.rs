//! Stops a task before its events show a column that the settings exclude or mask.
//!
//! These settings name columns, so they miss one that is misspelled or renamed. Hence each of their
//! patterns must match when the task connects, and no hidden column may give way to a similar one
//! afterwards. For a rename between two connections, the offset has a [`Census`].
//!
//! Names cannot show a rename after which another column takes the old name. MySQL's log has the
//! statement for that, and in PostgreSQL's catalog a column keeps its number.

mod census;

use super::{
    database::{self, Database},
    drift::unless_refused,
    field::Kind,
    flavor::Flavor,
    mask::Mask,
    names::{Patterns, TableId},
    settings::Settings,
    table::{Column, Description},
};
use census::{Census, Counts, NumberedColumns};
use connect_api::{Error, Result, record::Document};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

const IF_MEANT: &str = "If it may be shown, set errors.missing.hidden.fields=ignore";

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
    !is_shown(&format!("{id}.{}", column.name), settings)
}

fn is_shown(name: &str, settings: &Settings) -> bool {
    settings.columns.allows(name) && !has_rule(name, settings)
}

fn has_rule(name: &str, settings: &Settings) -> bool {
    rules(settings).any(|(_, it)| it.matches(name))
}

pub(super) fn is_checked(settings: &Settings) -> bool {
    !settings.ignores_missing_columns && rules(settings).next().is_some()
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
    if !is_checked(settings) {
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

    check_counts(tables, settings)?;
    check_column_numbers(&mut *database, None, settings).await
}

fn check_counts(tables: HashMap<TableId, Vec<Column>>, settings: &Settings) -> Result<()> {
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

/// Whether a table of PostgreSQL with this object id has had hidden columns.
pub(super) fn has_hidden_columns(oid: u32, settings: &Settings) -> bool {
    settings.known_columns.lock().census.numbers(oid).is_some()
}

/// Fails if a column of PostgreSQL that was hidden is now shown, because it or its table was renamed.
/// It looks at `only` one table, or at all.
pub(super) async fn check_column_numbers(
    database: &mut dyn Database,
    only: Option<&TableId>,
    settings: &Settings,
) -> Result<()> {
    if settings.flavor != Flavor::Postgres || !settings.follows_log() || !is_checked(settings) {
        return Ok(());
    }
    let shapes = unless_refused(database.shapes(only).await, settings)?.unwrap_or_default();

    let mut known = settings.known_columns.lock();
    let mut tables = Vec::new();
    for shape in &shapes {
        let Some(relation) = &shape.relation else {
            continue;
        };

        let id = shape.id();
        let earlier = known.census.numbers(relation.oid);
        let mut hidden = NumberedColumns::new();
        for column in &shape.columns {
            let new = &column.name;
            let name = format!("{id}.{new}");
            if has_rule(&name, settings) {
                hidden.insert(column.identity.clone(), new.clone());
            } else if let Some(old) = earlier.and_then(|it| it.get(&column.identity))
                && is_shown(&name, settings)
            {
                let problem = if old == new {
                    format!("`{name}` was hidden before its table was renamed; hide both names")
                } else {
                    rename_problem(&id, old, new)
                };
                return Err(Error::new(format!("{problem}. {IF_MEANT}")).without_restart());
            }
        }
        tables.push((relation.oid, hidden));
    }

    known.census.note_numbers(tables);
    Ok(())
}

/// Returns what is wrong if a statement of MySQL gives a hidden column a name that is shown. It
/// takes the old and the new names, of which that of a dropped column is empty.
pub(super) fn revealing_rename(
    id: &TableId,
    renamed: &[(String, String)],
    settings: &Settings,
) -> Option<String> {
    let reveals = |(old, new): &&(String, String)| {
        !new.is_empty()
            && has_rule(&format!("{id}.{old}"), settings)
            && is_shown(&format!("{id}.{new}"), settings)
    };
    let (old, new) = renamed
        .iter()
        .find(reveals)
        .filter(|_| is_checked(settings))?;
    Some(format!("{}. {IF_MEANT}", rename_problem(id, old, new)))
}

fn rename_problem(id: &TableId, old: &str, new: &str) -> String {
    format!(
        "the hidden column `{old}` of `{id}` was renamed to `{new}`; hide both with \
         `{id}.({old}|{new})`"
    )
}

/// Fails if a table of PostgreSQL shows a column that is hidden in a table from which it inherits.
pub(super) fn check_inherited_column(
    id: &TableId,
    ancestor: &TableId,
    column: &str,
    settings: &Settings,
) -> Result<()> {
    let inherited = format!("{ancestor}.{column}");
    let own = format!("{id}.{column}");
    if has_rule(&inherited, settings) && is_shown(&own, settings) {
        let message = format!(
            "`{id}` inherits the hidden column `{inherited}`, but its events have its own name; \
             hide `{own}` too, or exclude the table. {IF_MEANT}"
        );
        return Err(Error::new(message).without_restart());
    }
    Ok(())
}

/// Fails if a table may have a hidden column under another name.
pub(super) fn check_table(description: &Description, settings: &Settings) -> Result<()> {
    if !is_checked(settings) {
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
