//! The names that both dialects share, and when a statement of this one must leave them alone.
use super::{Command, KsqlEngine, KsqlState, Result};
use ksql_plan::{
    plan::DdlCommand,
    text::{self, Error, NameRole, Statement, ViewStatement},
};
use sql_catalog::{
    catalog::relation::{Relation, Target},
    engine::{Catalog, Engine},
};

#[derive(Clone, Copy, PartialEq)]
enum Effect {
    Defines,
    DefinesView,
    Drops,
}

/// Returns the stream, table or view that a command of ksqlDB's dialect is about.
fn subject(command: &Command) -> Option<(String, Effect)> {
    let Some(plan) = &command.plan else {
        return match text::parse(&command.statement)
            .ok()?
            .pop()?
            .statement
            .as_view()?
        {
            ViewStatement::Create { name, .. } => Some((name, Effect::DefinesView)),
            ViewStatement::Drop { name, .. } => Some((name, Effect::Drops)),
            _ => None,
        };
    };
    match plan.ddl_command.as_ref()? {
        DdlCommand::DropSource { source_name } => Some((source_name.clone(), Effect::Drops)),
        DdlCommand::AlterSource { source_name, .. } => Some((source_name.clone(), Effect::Defines)),
        _ => Some((plan.created()?.source_name.clone(), Effect::Defines)),
    }
}

impl KsqlState {
    /// Returns the statement that has made a stream or table of ksqlDB's dialect.
    pub fn statement_of(&self, source: &str) -> Option<&str> {
        self.statements.get(source).map(String::as_str)
    }

    /// Whether ksqlDB's dialect has a stream, table or view of this name.
    pub fn is_declared(&self, name: &str) -> bool {
        self.catalogue.source(name).is_some() || self.catalogue.view(name).is_some()
    }

    /// Returns the name that a command of ksqlDB's dialect takes.
    pub fn new_name(&self, command: &Command) -> Option<String> {
        let (name, effect) = subject(command)?;
        (effect != Effect::Drops && !self.is_declared(&name)).then_some(name)
    }

    /// Tells the catalog what an applied command has done to a name.
    pub(super) fn note_name(catalog: &mut Catalog, command: &Command) {
        match subject(command) {
            Some((name, Effect::Drops)) => catalog.note_dropped_name(&name),
            Some((name, _)) => catalog.note_defined_name(name, command),
            None => {}
        }
    }
}

/// Gives each `schema.name` in a statement of ksqlDB's dialect the name that it has there.
pub fn join_qualified_names(engine: &Engine, statement: String) -> String {
    if engine.objects().schemas.is_empty() {
        return statement;
    }
    text::join_qualified_names(&statement, &|name, role| {
        engine.objects().schema_of(name).is_some()
            && (role != NameRole::Source
                || engine.is_declared(name)
                || engine.postgres_view(name).is_some())
    })
}

/// Returns the names that a statement of ksqlDB's dialect reads, if any can be such a view.
fn possible_views(engine: &Engine, statement: &Statement) -> Vec<String> {
    match statement {
        _ if engine.objects().relations.is_empty() => Vec::new(),
        Statement::Query(query) => query.sources(),
        Statement::CreateAs(create) => create.query.sources(),
        Statement::InsertInto { query, .. } => query.sources(),
        _ => Vec::new(),
    }
}

/// Returns a stored table or a source that a statement of ksqlDB's dialect reads.
fn stored_source(engine: &Engine, statement: &Statement) -> Option<String> {
    let is_stored = |name: &String| engine.postgres_view(name).is_some_and(|it| !it.has_query());
    possible_views(engine, statement)
        .into_iter()
        .find(is_stored)
}

/// Refuses a statement of ksqlDB's dialect that reads a plain view or a stored table.
pub fn check_readable(engine: &Engine, statement: &Statement) -> Result<()> {
    if let Some(name) = stored_source(engine, statement) {
        let error = Error::new(format!(
            "{name} is a table that only PostgreSQL's dialect reads."
        ));
        return Err(error.advise(
            "To query it, set 'mainstem.sql.dialect' to 'postgres'. To follow its changes, \
                 use SUBSCRIBE or a materialized view. To write them to a topic, use \
                 CREATE SINK name FROM (SELECT ...) INTO KAFKA. To copy its rows \
                 once, name the schema: CREATE TABLE public.NAME AS SELECT ...",
        ));
    }

    let is_plain = |name: &String| engine.postgres_view(name).is_some_and(|it| it.is_plain());
    let Some(name) = possible_views(engine, statement).into_iter().find(is_plain) else {
        return Ok(());
    };
    let error = Error::new(format!(
        "{name} is a plain view, which only PostgreSQL's dialect reads."
    ));
    Err(error.advise(
        "To follow its changes, make it a materialized view, or create a sink FROM it. For a \
             view that ksqlDB's statements read, SET 'mainstem.sql.dialect'='ksql' before you \
             create it.",
    ))
}

/// Warns a statement of ksqlDB's dialect that reads a view in both dialects.
pub fn dialect_warning(engine: &Engine, statement: &Statement) -> Option<String> {
    let names = possible_views(engine, statement);
    let view = names
        .into_iter()
        .find_map(|name| engine.objects().by_target(&Target::Declared(name)))?;
    Some(format!(
        "this statement reads the view {} by ksqlDB's rules, so its rows can differ from \
             those in PostgreSQL's dialect",
        view.name
    ))
}

/// Refuses a command of ksqlDB's dialect that would break a view of PostgreSQL's.
pub fn check_beside_objects(engine: &Engine, command: &Command) -> Result<()> {
    if engine.objects().relations.is_empty() {
        return Ok(());
    }
    let created = command.plan.as_ref().and_then(|plan| plan.created());
    let Some((name, effect)) = subject(command) else {
        return Ok(());
    };

    if let Some(view) = engine.postgres_view(&name) {
        let noun = view.noun();
        let error = Error::new(format!("{name} is a {noun} in PostgreSQL's dialect."));
        return Err(error.advise(&format!(
            "DROP {} {} removes it.",
            noun.to_uppercase(),
            view.full_name()
        )));
    }

    // A materialized view has the text of each view and the declaration of each topic in its plan.
    let differs = created
        .zip(engine.ksql().catalogue.source(&name))
        .is_some_and(|(new, old)| {
            new.topic_name != old.topic
                || new.timestamp_column != old.timestamp
                || new.window_info != old.window
                || new.formats.to_string() != old.formats.to_string()
        });
    let readers = engine
        .objects()
        .dependents(Target::Declared(name.clone()), Relation::is_plain);
    let broken = readers.iter().find(|it| {
        effect == Effect::Drops || (!it.is_plain() && (differs || effect == Effect::DefinesView))
    });
    let Some(view) = broken else {
        return Ok(());
    };

    let verb = if effect == Effect::Drops {
        "drop"
    } else {
        "replace"
    };
    let message = format!(
        "Cannot {verb} {name}, because the {} {} reads it.",
        view.noun(),
        view.full_name()
    );
    Err(Error::new(message).advise("Drop the view first."))
}
