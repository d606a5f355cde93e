//! Replaces the rows that a stored table has from one file.
//!
//! The whole upload goes to a temporary file first, so a slow client holds up no other writer. The
//! difference is then computed with the columns that the table will have. Only when all rows fit
//! does anything change: first the catalog, and then the rows, in one commit.
mod rows;
pub mod upload;

use super::{
    commit::commit as commit_catalog,
    editor::Editor,
    scope::{Client, Scope},
    session::ViewSession,
    table_commit::{commit, commit_rows},
    writes::check_writes_enabled,
};
use postgres_wire::{Database, codes};
use query::{Error, Result, SqlState, definition::Name};
use serde::Serialize;
use serde_json::json;
use sql_catalog::{
    catalog::{relation::Relation, stored_table::StoredTable},
    engine::object_changes::Edit,
};
use sql_relations::relations::tables::{
    file::{FileHeader, key_names},
    transaction::TableTransaction,
};
use std::{collections::BTreeSet, sync::Arc};
use table::{Commit, Part, Replacement, RowCodec, RowCounts, Snapshot, Spool, Workspace, Writer};
use tokio::sync::OwnedMutexGuard;
use upload::Upload;
use web::Operation;

/// Another server has written the table, or another session has created or altered it.
const CONFLICTS: [SqlState; 2] = [codes::SERIALIZATION_FAILURE, codes::DUPLICATE_TABLE];

/// Each attempt reads the whole table.
const MAX_ATTEMPTS: u32 = 10;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LoadResponse {
    /// It is false if most of the file's rows would be deleted, and the client has not allowed it.
    is_committed: bool,
    counts: RowCounts,
    warnings: Vec<String>,
}

impl ViewSession<'_> {
    /// Returns the columns and the key of a stored table, or `null` if the name is free.
    pub fn describe_for_load(&self, name: &Name) -> Result<serde_json::Value> {
        let scope = self.client.scope(&[])?;
        let Some(view) = find_table(&scope, name)? else {
            return Ok(serde_json::Value::Null);
        };

        let untyped = untyped_columns(&scope, &view)?;
        let table = stored(&view).versions.current();
        let visible = table.columns.iter().filter(|it| !it.is_hidden);
        let columns = visible.map(|it| json!({ "name": it.name, "type": it.type_name, "isUntyped": untyped.contains(&it.id) }));
        Ok(json!({ "columns": Vec::from_iter(columns), "key": key_names(table) }))
    }

    pub fn load(&self, mut upload: Upload) -> Result<LoadResponse> {
        let Client {
            access, control, ..
        } = &self.client;
        let file = upload.header(control)?;
        access.caller.describe_change(summary(&file));

        // Whoever may not write the table must not fill the disk either.
        self.edits_for(&file)?;
        let rows = upload.rows(control, new_spool(&self.client.scope(&[])?)?)?;

        let mut attempts = 1;
        let mut response = loop {
            control.start_statement(None);
            match self.replace(&file, &rows) {
                Err(error) if CONFLICTS.contains(&error.code()) && attempts < MAX_ATTEMPTS => {
                    attempts += 1;
                }
                outcome => break outcome?,
            }
        };

        if response.is_committed {
            access.caller.audit_step(true, || summary(&file));
        }
        response
            .warnings
            .extend(std::iter::from_fn(|| control.warnings.pop()));
        Ok(response)
    }

    /// Checks the caller's rights, and returns the change of the catalog if the file needs one.
    fn edits_for(&self, file: &FileHeader) -> Result<Vec<Edit>> {
        let scope = self.client.scope(&[])?;
        check_writes_enabled(&scope)?;

        let mut editor = Editor::new(&scope)?;
        if let Some(view) = find_table(&scope, &file.table_name())? {
            let untyped = untyped_columns(&scope, &view)?;
            editor.alter_for_file(view, file, &untyped)?;
        } else {
            editor.create_for_file(file)?;
        }

        let view = editor
            .objects
            .relation(&file.schema, &file.table)
            .expect("the table was found or created");
        if view.topic().is_none() {
            let usual =
                super::naming::topic_names(scope.objects(), &view.schema, &view.name).take(1);
            scope
                .execution
                .require(usual.map(|it| Operation::Create.on_topic(it)).collect())?;
        }

        let edit = editor.finish(&summary(file))?;
        if !edit.has_changes() {
            return Ok(Vec::new());
        }
        self.check_servers()?;
        Ok(vec![edit])
    }

    fn replace(&self, file: &FileHeader, rows: &Spool) -> Result<LoadResponse> {
        let client = &self.client;
        // With the server's writer from before the table is read, its other sessions must wait.
        let writer = self.writer_for(file)?;
        let edits = self.edits_for(file)?;

        let scope = client.scope(&edits)?;
        let view = scope.objects().relation(&file.schema, &file.table);
        let view = view
            .filter(|it| it.is_stored_table())
            .ok_or(table::Error::Conflict)?;
        let table = stored(view);
        if table.topics.is_some() != writer.is_some() {
            return Err(table::Error::Conflict.into());
        }

        let difference = difference(&scope, view, file, rows)?;
        let counts = difference.counts;
        let response = LoadResponse {
            is_committed: file.allows_deletions || 2 * counts.deleted <= counts.previous,
            counts,
            warnings: Vec::new(),
        };
        if !response.is_committed || (edits.is_empty() && difference.is_empty()) {
            return Ok(response);
        }

        let mut writer = match writer {
            Some(writer) if edits.is_empty() => writer,
            // This waits until the views have the new types, which the new rows may need.
            Some(writer) => commit_catalog(client, edits).map(|()| writer)?,
            None => {
                commit(client, edits, &TableTransaction::default())?;
                self.writer_for(file)?.ok_or(table::Error::Dropped)?
            }
        };
        let changes = Commit {
            described: [(table.id.clone(), table.versions.clone())].into(),
            replaced: [(table.id.clone(), difference)].into(),
            ..Commit::default()
        };
        commit_rows(client, &mut writer, &changes)?;
        Ok(response)
    }

    /// Returns `None` if the table does not exist.
    fn writer_for(&self, file: &FileHeader) -> Result<Option<OwnedMutexGuard<Writer>>> {
        let engine = self.client.engine();
        let view = engine.objects().relation(&file.schema, &file.table);
        let Some(topics) = view.and_then(|it| it.table_topics()) else {
            return Ok(None);
        };
        self.client.journal_writer(&topics.journal).map(Some)
    }
}

fn difference(
    scope: &Scope<'_>,
    view: &Relation,
    file: &FileHeader,
    rows: &Spool,
) -> Result<table::Difference> {
    let snapshot = open(scope, view)?;
    let codec = RowCodec::new(&stored(view).versions);
    let layout = rows::Layout::new(file, &codec)?;
    let workspace = Workspace {
        hashes: scope.execution.temporary_space()?,
        records: new_spool(scope)?,
        check_interrupt: &|| scope.execution.check_interrupt(),
    };

    let part = Part::Equal(layout.file_column(), query::Value::text(&file.file));
    let mut replacement = Replacement::new(&snapshot, &codec, part, &layout.generated, workspace)?;
    layout.put_all(scope, rows, &mut replacement)?;
    Ok(replacement.finish()?)
}

/// Finds a stored table, and checks that the caller may write it.
fn find_table(scope: &Scope<'_>, name: &Name) -> Result<Option<Relation>> {
    match scope.find(name) {
        Ok(None) => Ok(None),
        Ok(Some(view)) if view.is_stored_table() => {
            let rights = view.topic().map(|it| Operation::Write.on_topic(it));
            scope.execution.require(Vec::from_iter(rights))?;
            view.check_not_captured()?;
            Ok(Some(view))
        }
        Err(error) if error.code() != SqlState::WRONG_OBJECT_TYPE => Err(error),
        _ => {
            let message = format!("{name} is a stream, a view, or a table that cannot be written");
            Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).with_hint(
                "If you have loaded the file into a stream, add --stream to go on with it. For a \
                 table, choose another name, or drop that one first, as with DROP STREAM.",
            ))
        }
    }
}

/// Returns the ids of the columns that have had no value from a file, and have none now.
fn untyped_columns(scope: &Scope<'_>, view: &Relation) -> Result<BTreeSet<u32>> {
    let versions = &stored(view).versions;
    let columns = &versions.current().columns;
    let mut empty = Vec::from_iter((0..columns.len()).filter(|it| columns[*it].is_untyped));
    if empty.is_empty() {
        return Ok(BTreeSet::new());
    }

    let codec = Arc::new(RowCodec::new(versions));
    let snapshot = open(scope, view)?.rows(Arc::clone(&codec));
    for found in snapshot.rows() {
        scope.execution.check_interrupt()?;
        let (_, stored) = found?;
        let mut values = codec.unpack(&stored, &empty)?.into_iter();
        empty.retain(|_| values.next().is_none_or(|it| it.is_null()));
    }
    Ok(empty.into_iter().map(|it| columns[it].id).collect())
}

/// Returns the rows of a table, if the caller may read them. A scope can do that once.
fn open(scope: &Scope<'_>, view: &Relation) -> Result<Snapshot> {
    if view.topic().is_none() {
        return Ok(Snapshot::default());
    }
    let table = view.table();
    scope.execution.open_for_writing(&[], &[&table])?;
    Ok(scope.execution.stored_rows(stored(view)).snapshot().clone())
}

fn new_spool(scope: &Scope<'_>) -> Result<Spool> {
    let space = scope.execution.spill_space().ok_or_else(|| {
        Error::new(
            codes::NOT_IN_PREREQUISITE_STATE,
            "a load needs temporary files, which this server cannot write",
        )
        .with_hint("Check mainstem.sql.adhoc.spill.dir and mainstem.sql.adhoc.spill.max.bytes.")
    })?;
    Ok(Spool::new(space.create_file()?))
}

fn stored(view: &Relation) -> &StoredTable {
    view.stored().expect("files go only into stored tables")
}

/// Stands for a statement in the command topic and the audit log.
fn summary(file: &FileHeader) -> String {
    format!("LOAD FILE INTO {}", file.table_name())
}
