//! The names that both dialects share: what they mean, who has taken them, and when a statement of
//! ksqlDB's dialect must leave them alone.
use super::{Command, Engine, Result};
use crate::catalog::{
    objects::ksql_name,
    relation::{Relation, Target},
};
use postgres_wire::PUBLIC;
use query::definition::{Name, TEMPORARY};
use sql_plan::{
    plan::DdlCommand,
    text::{self, Error, NameRole, Statement, ViewStatement},
};
use std::sync::Arc;

/// The entries among the server's settings in a command that have the fields of `Creator`.
pub const CREATOR: &str = "mainstem.name.creator";
/// Such a name is refused now, but commands of 0.5.0 can have one.
const HIDES_TOPIC: &str = "mainstem.name.hides.topic";

#[derive(Clone, Debug)]
pub(super) struct Creator {
    principal: String,
    /// Whether the name is that of another topic, which the creator may not write.
    hides_topic: bool,
}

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

impl Engine {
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

    pub fn creator_of(&self, name: &str) -> Option<&str> {
        Some(self.creators.get(name)?.principal.as_str())
    }

    /// Whether a name of PostgreSQL's dialect still means a topic for this user, although somebody
    /// else has declared it.
    pub fn prefers_topic(&self, name: &str, principal: Option<&str>) -> bool {
        let creator = self
            .creators
            .get(name)
            .or_else(|| self.creators.get(&ksql_name(PUBLIC, name)));
        creator.is_some_and(|it| it.hides_topic && Some(it.principal.as_str()) != principal)
    }

    /// Returns the first schema of a search path that has a relation of this name.
    pub fn schema_with<'a>(&self, name: &'a Name, path: &'a [String]) -> Option<&'a str> {
        if name.schema.is_none() && self.objects.relation(TEMPORARY, &name.name).is_some() {
            return Some(TEMPORARY);
        }

        let path = name.schema.as_ref().map_or(path, std::slice::from_ref);
        path.iter().map(String::as_str).find(|schema| {
            self.objects.relation(schema, &name.name).is_some()
                || self.is_declared(&ksql_name(schema, &name.name))
        })
    }

    pub fn find_relation(&self, name: &Name, path: &[String]) -> Option<&Arc<Relation>> {
        self.objects
            .relation(self.schema_with(name, path)?, &name.name)
            .filter(|it| !it.is_unlisted())
    }

    /// Returns the view that only PostgreSQL's dialect defines, by either spelling of its name.
    pub fn postgres_view(&self, name: &str) -> Option<&Arc<Relation>> {
        let found = self
            .objects
            .by_ksql_name(name)
            .or_else(|| self.objects.relation(PUBLIC, name));
        found.filter(|it| !it.is_in_both_dialects)
    }

    /// Returns the topics of a target that is no view in PostgreSQL's dialect.
    pub fn topics_of(&self, target: &Target) -> Vec<String> {
        match target {
            Target::BareTopic(topic) | Target::Topic(topic) | Target::Records(topic) => {
                vec![topic.clone()]
            }
            Target::Declared(name) => {
                let names = self
                    .catalogue
                    .view(name)
                    .map_or_else(|| vec![name.clone()], |query| self.sources_behind(query));
                names
                    .iter()
                    .filter_map(|name| Some(self.catalogue.source(name)?.topic.clone()))
                    .collect()
            }
            Target::View(_) | Target::System { .. } => Vec::new(),
        }
    }

    /// Gives each `schema.name` in a statement of ksqlDB's dialect the name that it has there.
    pub fn join_qualified_names(&self, statement: String) -> String {
        if self.objects.schemas.is_empty() {
            return statement;
        }
        text::join_qualified_names(&statement, &|name, role| {
            self.objects.schema_of(name).is_some()
                && (role != NameRole::Source
                    || self.is_declared(name)
                    || self.postgres_view(name).is_some())
        })
    }

    /// Returns the names that a statement of ksqlDB's dialect reads, if any can be such a view.
    fn possible_views(&self, statement: &Statement) -> Vec<String> {
        match statement {
            _ if self.objects.relations.is_empty() => Vec::new(),
            Statement::Query(query) => query.sources(),
            Statement::CreateAs(create) => create.query.sources(),
            Statement::InsertInto { query, .. } => query.sources(),
            _ => Vec::new(),
        }
    }

    /// Returns a stored table or a source that a statement of ksqlDB's dialect reads.
    fn stored_source(&self, statement: &Statement) -> Option<String> {
        let is_stored = |name: &String| self.postgres_view(name).is_some_and(|it| !it.has_query());
        self.possible_views(statement).into_iter().find(is_stored)
    }

    /// Refuses a statement of ksqlDB's dialect that reads a plain view or a stored table.
    pub fn check_readable(&self, statement: &Statement) -> Result<()> {
        if let Some(name) = self.stored_source(statement) {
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

        let is_plain = |name: &String| self.postgres_view(name).is_some_and(|it| it.is_plain());
        let Some(name) = self.possible_views(statement).into_iter().find(is_plain) else {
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
    pub fn dialect_warning(&self, statement: &Statement) -> Option<String> {
        let names = self.possible_views(statement);
        let view = names
            .into_iter()
            .find_map(|name| self.objects.by_target(&Target::Declared(name)))?;
        Some(format!(
            "this statement reads the view {} by ksqlDB's rules, so its rows can differ from \
             those in PostgreSQL's dialect",
            view.name
        ))
    }

    /// Refuses a command of ksqlDB's dialect that would break a view of PostgreSQL's.
    pub fn check_beside_objects(&self, command: &Command) -> Result<()> {
        if self.objects.relations.is_empty() {
            return Ok(());
        }
        let created = command.plan.as_ref().and_then(|plan| plan.created());
        let Some((name, effect)) = subject(command) else {
            return Ok(());
        };

        if let Some(view) = self.postgres_view(&name) {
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
            .zip(self.catalogue.source(&name))
            .is_some_and(|(new, old)| {
                new.topic_name != old.topic
                    || new.timestamp_column != old.timestamp
                    || new.window_info != old.window
                    || new.formats.to_string() != old.formats.to_string()
            });
        let readers = self
            .objects
            .dependents(Target::Declared(name.clone()), Relation::is_plain);
        let broken = readers.iter().find(|it| {
            effect == Effect::Drops
                || (!it.is_plain() && (differs || effect == Effect::DefinesView))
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

    /// Notes what an applied command of ksqlDB's dialect has done to a name.
    pub(super) fn note_name(&mut self, command: &Command) {
        let Some((name, effect)) = subject(command) else {
            return;
        };

        // The text of a view in both dialects has changed, or is gone.
        if let Some(id) = self
            .objects
            .by_target(&Target::Declared(name.clone()))
            .map(|it| it.id)
        {
            self.objects.relations.remove(&id);
        }

        if effect == Effect::Drops {
            self.creators.remove(&name);
        } else if let Some(principal) = command.stored(CREATOR) {
            let hides_topic = command.stored(HIDES_TOPIC).is_some();
            self.creators.insert(
                name,
                Creator {
                    principal,
                    hides_topic,
                },
            );
        }
    }
}
