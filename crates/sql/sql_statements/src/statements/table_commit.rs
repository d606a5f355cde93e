//! Ends a transaction that may have created, written, altered or dropped stored tables.
//!
//! A new table gets its topic and its rows first, and the command then shows them at once. A
//! dropped one loses its topic last. So a crash in between leaves at most a topic without a table.
use super::{
    commit::commit as commit_catalog,
    naming::topic_names,
    scope::{Client, Scope},
};
use crate::adhoc::user_commits::Changed;
use postgres_wire::codes;
use query::{Error, Result, SqlState};
use sql_catalog::{
    catalog::{
        objects::Objects,
        relation::{Relation, RelationKind},
        stored_table::{StoredTable, TableTopics},
    },
    engine::object_changes::Edit,
};
use sql_relations::relations::tables::{shared_writer::GroupMember, transaction::TableTransaction};
use sql_runtime::rights::read_only::check_topic;
use std::collections::BTreeSet;
use table::{Commit, DroppedTable, GroupVerdict, TableId, TopicIdentity, Writer};
use web::Operation;

/// After these errors, the command may still be written.
const DOUBTFUL: [SqlState; 4] = [
    codes::SYSTEM_ERROR,
    codes::ADMIN_SHUTDOWN,
    codes::CONNECTION_FAILURE,
    SqlState::QUERY_CANCELED,
];

const INTERRUPTION_HINT: &str = "The transaction may have taken effect.";

pub(super) fn commit(
    client: &Client,
    mut edits: Vec<Edit>,
    transaction: &TableTransaction,
) -> Result<()> {
    let before = client.scope(&[])?;
    let scope = client.scope(&edits)?;
    let touched = Vec::from_iter(
        before
            .objects()
            .stored_tables()
            .filter(|(view, _)| edits.iter().any(|it| it.changes_view(view.id))),
    );

    release_for_views(&scope, &touched)?;

    let mut objects = scope.objects().clone();
    let mut created = Vec::new();
    let mut is_in_doubt = false;
    let outcome = create_topics(&scope, &mut objects, &mut created)
        .and_then(|()| write_journals(client, transaction, &objects, &created))
        .and_then(|()| {
            if edits.is_empty() {
                return Ok(());
            }
            edits.push(Edit::new("", scope.objects(), &objects));
            commit_catalog(client, edits)
                .inspect_err(|it| is_in_doubt = DOUBTFUL.contains(&it.code()))
        });

    let earlier = touched.into_iter().map(|(_, table)| table);
    for table in earlier.chain(created.iter().filter(|_| !is_in_doubt)) {
        follow_catalog(client, table);
    }
    outcome
}

/// Commits to one journal. The user then reads materialized views with these rows.
pub(super) fn commit_rows(client: &Client, writer: &mut Writer, commit: &Commit) -> Result<()> {
    let outcome = client.control.wait(Box::pin(writer.commit(commit)));

    let tables = (commit.written.keys())
        .chain(commit.replaced.keys())
        .chain(commit.rewritten.keys());
    note_writes(client, tables.cloned());

    if matches!(outcome, Err(_) | Ok(Err(table::Error::InDoubt(_)))) {
        client.access.caller.report_interruption();
    }
    Ok(outcome.map_err(|error| error.with_hint(INTERRUPTION_HINT))??)
}

/// Does the same for the changes of one table that a group commits.
pub(super) fn await_group(
    client: &Client,
    table: &TableId,
    member: GroupMember,
) -> Result<GroupVerdict> {
    let outcome = client.control.wait(member.verdict());
    note_writes(client, [table.clone()]);

    if matches!(outcome, Err(_) | Ok(GroupVerdict::InDoubt(_))) {
        client.access.caller.report_interruption();
    }
    outcome.map_err(|error| error.with_hint(INTERRUPTION_HINT))
}

/// Makes later reads of views wait for a commit. Even one that has failed may have taken effect.
fn note_writes(client: &Client, tables: impl IntoIterator<Item = TableId>) {
    *client.control.flushed_views.lock() = Some(BTreeSet::new());

    let user = client.access.caller.principal();
    let commits = &client.runner.user_commits;
    commits.note_commit(user, tables.into_iter().map(Changed::Table));
}

pub(super) fn mixed_transaction() -> Error {
    let message =
        "a transaction that changes the catalog can write only the tables that it has created";
    Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_hint("Use two transactions.")
}

/// A new materialized view can adopt the empty topic of a table that its transaction drops.
fn release_for_views(scope: &Scope<'_>, touched: &[(&Relation, &StoredTable)]) -> Result<()> {
    let relations = &scope.objects().relations;
    if relations
        .values()
        .all(|it| it.is_plain() || !it.is_inlined())
    {
        return Ok(());
    }

    let client = scope.client;
    let dropped = touched
        .iter()
        .filter(|(it, _)| !relations.contains_key(&it.id));
    for (_, topics) in dropped.filter_map(|(it, _)| it.written_table()) {
        let release = client.relations.tables.release_if_empty(&topics.rows);
        client.control.wait(Box::pin(release))??;
    }
    Ok(())
}

/// Gives each new table its topics. `created` has those tables, also after an error.
fn create_topics(
    scope: &Scope<'_>,
    objects: &mut Objects,
    created: &mut Vec<StoredTable>,
) -> Result<()> {
    for (view, table) in scope
        .objects()
        .stored_tables()
        .filter(|(_, it)| it.topics.is_none())
    {
        let table = StoredTable {
            topics: Some(topics_for(scope, view)?),
            ..table.clone()
        };
        created.push(table.clone());
        objects.put(Relation {
            kind: RelationKind::Table(table),
            ..view.clone()
        });
    }
    Ok(())
}

fn topics_for(scope: &Scope<'_>, view: &Relation) -> Result<TableTopics> {
    let Client {
        relations, control, ..
    } = scope.client;
    let is_reserved = |topic: &str| {
        scope.objects().by_topic(topic).is_some()
            || scope.objects().dropped.contains_key(topic)
            || scope
                .engine()
                .declared_sources()
                .any(|it| it.topic == topic)
    };

    for (attempt, topic) in topic_names(scope.objects(), &view.schema, &view.name)
        .enumerate()
        .filter(|(_, it)| !is_reserved(it))
    {
        check_topic(&topic)
            .map_err(|error| Error::new(SqlState::INVALID_PARAMETER_VALUE, error))?;
        scope.execution.require(vec![
            Operation::Create.on_topic(&topic),
            Operation::Write.on_topic(&topic),
        ])?;

        let journal = control.wait(Box::pin(relations.tables.provide_journal(&view.schema)))??;
        let mut found = control.wait(Box::pin(
            relations.tables.create_topic(&topic, Some(&journal.name)),
        ))??;
        if found.is_none() && scope.client.access.applies_file {
            found = control.wait(Box::pin(relations.tables.abandoned_topic(&topic)))??;
        }
        if let Some(rows) = found {
            if attempt > 0 {
                scope.client.warn(format!(
                    "{} has the topic {topic}, because its usual one is taken",
                    view.full_name()
                ));
            }
            return Ok(TableTopics { rows, journal });
        }
    }
    unreachable!("the names of topics have no end")
}

fn write_journals(
    client: &Client,
    transaction: &TableTransaction,
    objects: &Objects,
    created: &[StoredTable],
) -> Result<()> {
    let mut commits = transaction.commits(objects)?;
    for (table, topics) in created
        .iter()
        .filter_map(|it| Some((it, it.topics.as_ref()?)))
    {
        let commit = commits.entry(topics.journal.clone()).or_default();
        commit.created.insert(table.id.clone(), topics.rows.clone());
        commit
            .described
            .insert(table.id.clone(), table.versions.clone());
    }

    commits
        .iter()
        .try_for_each(|(journal, commit)| write_journal(client, journal, commit))
}

fn write_journal(client: &Client, journal: &TopicIdentity, commit: &Commit) -> Result<()> {
    let mut writer = client.journal_writer(journal)?;
    commit_rows(client, &mut writer, commit)
}

/// Brings the topics of a table in line with the catalog. That cannot fail the transaction.
fn follow_catalog(client: &Client, earlier: &StoredTable) {
    // The connector of a source looks after its journal and its topics.
    let Some(topics) = earlier
        .topics
        .as_ref()
        .filter(|_| earlier.captured.is_none())
    else {
        return;
    };
    let engine = client.engine();

    let outcome = match engine
        .objects()
        .stored_tables()
        .find(|(_, it)| it.id == earlier.id)
    {
        Some((_, present)) if present.versions == earlier.versions => Ok(()),
        Some((_, present)) => {
            let described = [(present.id.clone(), present.versions.clone())].into();
            write_journal(
                client,
                &topics.journal,
                &Commit {
                    described,
                    ..Commit::default()
                },
            )
        }
        None => remove(client, engine.objects(), &earlier.id, topics),
    };

    if let Err(error) = outcome {
        client.warn(format!(
            "the topic {} or its journal is left as it was: {error}",
            topics.rows.name
        ));
    }
}

fn remove(client: &Client, objects: &Objects, table: &TableId, topics: &TableTopics) -> Result<()> {
    // After this, no transaction writes the topic. The topic also goes if the journal is lost.
    let Client {
        relations, control, ..
    } = client;
    let mut writer = control.wait(relations.tables.writer(&topics.journal))??;
    let last_state = control.wait(Box::pin(writer.drop_table(table)))?;
    drop(writer);

    // A materialized view of the same transaction can have adopted the topic, if it was empty.
    let leader_epoch = match objects.by_topic(&topics.rows.name) {
        Some(_) => None,
        None => control.wait(Box::pin(relations.tables.delete_topic(&topics.rows)))??,
    };

    // With this entry, the table comes back if its topic does.
    if let Some(state) = last_state?
        && let Some(leader_epoch) = leader_epoch
        && let Some(&(_, dropped_at_ms)) = objects.dropped_tables.get(&topics.rows.id)
    {
        let dropped = DroppedTable {
            state,
            dropped_at_ms,
            leader_epoch,
        };
        let commit = Commit {
            deleted: [(table.clone(), dropped)].into(),
            ..Commit::default()
        };
        write_journal(client, &topics.journal, &commit)?;
    }
    Ok(())
}
