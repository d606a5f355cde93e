//! Each statement of the grammar has an entry, and an example on the page of that entry.
//!
//! The matches here have no `_` arm. So a new kind of statement does not compile until it has an
//! entry, and the tests then ask for its page.
use super::{STATEMENTS, Syntax, find, statements::*};
use crate::command::{self, Command, Transaction, WriteTarget, WriteVerb};
use query::definition::{
    self, Alteration, Change, Inspection, Kind, Settlement, SourceSystem, Statement,
};
use std::{fs, path::Path};

#[test]
fn each_statement_has_a_page_with_an_example() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/sql");

    for syntax in STATEMENTS {
        let name = syntax.names[0];
        let path = folder.join(format!("{}.md", syntax.page));
        let page = fs::read_to_string(&path)
            .unwrap_or_else(|error| panic!("{name} needs the page {}: {error}", path.display()));

        let mut shown = examples(&page).into_iter().flat_map(entries_of);
        assert!(
            shown.any(|it| it.names == syntax.names),
            "{}.md needs an example of {name} in a console block",
            syntax.page
        );
    }
}

#[test]
fn each_first_word_of_the_grammar_finds_a_statement() {
    for word in definition::FIRST_WORDS.split_whitespace() {
        assert!(!find(word).is_empty(), "{word}");
    }
}

#[test]
fn a_statement_is_found_by_the_start_of_any_name() {
    #[rustfmt::skip]
    let cases: &[(&str, &[&str])] = &[
        ("create  MAT", &["CREATE MATERIALIZED VIEW"]),
        ("create table", &["CREATE TABLE", "CREATE TABLE ... AS"]),
        ("create source from mysql", &["CREATE SOURCE ... FROM POSTGRES"]),
        ("CREATE SOURCE ... FROM KAFKA", &["CREATE SOURCE ... FROM KAFKA"]),
        ("create or replace mat", &["CREATE MATERIALIZED VIEW"]),
        ("create unique index", &["CREATE INDEX"]),
        ("abort", &["ROLLBACK"]),
        ("close all", &[]),
        ("vacuum", &[]),
        ("unique", &[]),
    ];
    for (words, expected) in cases {
        let found = Vec::from_iter(find(words).iter().map(|it| it.names[0]));
        assert_eq!(found, *expected, "{words}");
    }
}

/// Returns what a page types at the prompt, and what it gives to psql as `-c "..."`.
fn examples(page: &str) -> Vec<&str> {
    let mut found = Vec::new();
    for block in between(page, "```console", "```") {
        found.extend(between(block, "\n> ", ";\n"));
        found.extend(between(block, " -c \"", "\""));
    }
    found
}

fn between<'a>(text: &'a str, start: &'a str, end: &'a str) -> impl Iterator<Item = &'a str> {
    let rests = text.split(start).skip(1);
    rests.filter_map(move |rest| rest.split(end).next())
}

/// Returns the entries of a text's statements, and of those inside `COPY` or `DECLARE`.
fn entries_of(text: &str) -> Vec<Syntax> {
    let mut entries = Vec::new();
    for (command, body) in command::split(text).filter_map(|it| command::parse(it).ok()) {
        entries.extend(of_command(&command));
        entries.extend(body.and_then(|it| of_body(&it.text)));
    }
    entries
}

fn of_command(command: &Command) -> Option<Syntax> {
    Some(match command {
        Command::Run | Command::Empty => return None,
        Command::Explain(_) => EXPLAIN,
        Command::Copy(_) | Command::CopyFrom { .. } => COPY,
        Command::Declare(_) => DECLARE,
        Command::Fetch(_) => FETCH,
        Command::Close(_) => CLOSE,
        Command::Set(_) | Command::Reset(_) | Command::Show(_) => SET,
        Command::Deallocate(_)
        | Command::DiscardAll
        | Command::DiscardTemporary
        | Command::NoEffect(_) => DISCARD,
        Command::Transaction(transaction) => match transaction {
            Transaction::Begin { .. } => BEGIN,
            Transaction::End { is_commit, .. } if *is_commit => COMMIT,
            Transaction::End { .. } | Transaction::RollbackTo(_) => ROLLBACK,
            Transaction::Savepoint(_) | Transaction::Release(_) => SAVEPOINT,
        },
    })
}

fn of_body(text: &str) -> Option<Syntax> {
    if command::is_query(text) {
        return Some(SELECT);
    }

    if let Some(target) = WriteTarget::of(text) {
        return Some(match target.verb {
            WriteVerb::Insert => INSERT,
            WriteVerb::Update => UPDATE,
            WriteVerb::Delete => DELETE,
            WriteVerb::Truncate => TRUNCATE,
        });
    }

    Some(match command::parse_definition(text).ok()?? {
        Statement::Change(change) => of_change(&change),
        Statement::Inspect(inspection) => of_inspection(&inspection),
        Statement::Flush(_) => FLUSH,
        Statement::Refresh(_) => REFRESH,
        Statement::Rewind(..) => REWIND,
        Statement::Subscribe(_) => SUBSCRIBE,
        Statement::Settle(Settlement::Retry, _) => RETRY_REJECTED_ROWS,
        Statement::Settle(Settlement::Discard, _) => DISCARD_REJECTED_ROWS,
    })
}

fn of_change(change: &Change) -> Syntax {
    match change {
        Change::CreateSchema { .. } => CREATE_SCHEMA,
        Change::CreateView(view) if view.kind == Kind::View => CREATE_VIEW,
        Change::CreateView(view) if view.kind == Kind::Table => CREATE_TABLE_AS,
        Change::CreateView(_) => CREATE_MATERIALIZED_VIEW,
        Change::CreateTable(_) => CREATE_TABLE,
        Change::CreateSource(source) => match source.system {
            SourceSystem::Kafka => KAFKA_SOURCE,
            SourceSystem::Webhook => WEBHOOK_SOURCE,
        },
        Change::CreateDatabaseSource(_) => DATABASE_SOURCE,
        Change::CreateSink(sink) if sink.system == "kafka" => KAFKA_SINK,
        Change::CreateSink(_) => CONNECTOR_SINK,
        Change::CreateFunction(_) => CREATE_FUNCTION,
        Change::DropFunction(_) => DROP_FUNCTION,
        Change::CreateIndex(_) => CREATE_INDEX,
        Change::Drop { kind, .. } if *kind == Kind::Index => DROP_INDEX,
        Change::Drop { .. } => DROP,
        Change::Alter {
            alteration: Alteration::Comment { .. },
            ..
        } => COMMENT,
        Change::Alter { kind, .. } => match kind {
            Kind::Schema => ALTER_SCHEMA,
            Kind::View => ALTER_VIEW,
            Kind::MaterializedView => ALTER_MATERIALIZED_VIEW,
            Kind::Table => ALTER_TABLE,
            Kind::Source => ALTER_SOURCE,
            Kind::Sink => ALTER_SINK,
            Kind::Index => panic!("the server refuses ALTER INDEX"),
        },
        Change::Grant(grant) if grant.is_default => ALTER_DEFAULT_PRIVILEGES,
        Change::Grant(grant) if grant.is_revoked => REVOKE,
        Change::Grant(_) => GRANT,
    }
}

fn of_inspection(inspection: &Inspection) -> Syntax {
    match inspection {
        Inspection::Schemas
        | Inspection::MaterializedViews
        | Inspection::Sources
        | Inspection::Sinks => SHOW_OBJECTS,
        Inspection::Tables(_) => SHOW_STATE,
        Inspection::Definition(_) => SHOW_CREATE,
        Inspection::Comparison(_) => CHECK,
        Inspection::Columns(_) | Inspection::Details(_) | Inspection::SinkDetails(_) => DESCRIBE,
        Inspection::LateRows(_) => SHOW_LATE_ROWS,
        Inspection::RejectedRows(_) => SHOW_REJECTED_ROWS,
        Inspection::SinkPlan(_)
        | Inspection::NewSinkPlan(_)
        | Inspection::Plan(_)
        | Inspection::NewPlan(_)
        | Inspection::QueryPlan(_) => EXPLAIN,
    }
}
