//! Lets a SELECT read a topic for which nobody has declared a stream.
//!
//! The stream exists only in a copy of the engine, for that one query. A persistent query never
//! builds on inferred columns: it is refused with the statement that declares them, so that a
//! person can review it.
mod columns;
mod declaration;
mod spelling;
mod survey;

use crate::{
    planner::KsqlPlanner,
    request::statement::KsqlText,
    state::{KsqlEngine, Outcome, StatementError},
};
use ksql_plan::{
    catalogue::Format,
    inferred::Coverage,
    plan::DdlCommand,
    text::{self, Description, Error, Query, SqlType, Statement},
};
use ksql_topology::format::SAMPLED;
use spelling::Spellings;
use sql_catalog::engine::{Engine, Session, Topics};
use sql_runtime::{
    cluster::{interface::BoxFuture, sample::sample, topic_names::topic_named},
    context::{environment::Environment, shared_engine::SharedEngine},
    request::{failure::Failure, reply::Warnings},
    rights::{access::Access, user_limits::UserLimits},
    runtime::omissions::FAILS_ON_BAD_RECORD,
};
use std::{collections::BTreeMap, sync::Arc};
use survey::TopicSurvey;

/// The most topics that one request samples.
const MAX_TOPICS: usize = 16;
/// The CREATE STREAM for each name that means a topic, or why there is none.
#[derive(Debug, Default)]
pub struct Declarations(BTreeMap<String, Declaration>);

#[derive(Debug)]
struct Declaration {
    /// For one query.
    statement: Result<String, Error>,
    /// For a lasting stream, if that needs wider types.
    advice: Option<String>,
    survey: Arc<TopicSurvey>,
}

impl Declarations {
    /// Returns a copy of the engine with the streams that a query lacks.
    pub fn engine_for(
        &self,
        query: &Query,
        text: &str,
        engine: &Engine,
        topics: &Topics,
    ) -> Result<Engine, Error> {
        if self.0.is_empty() {
            return Ok(engine.clone());
        }
        let names = unknown_sources(query, engine);
        self.engine_with(&names, &Spellings::of(query, text), engine, topics)
    }

    fn engine_with(
        &self,
        names: &[String],
        spellings: &Spellings,
        engine: &Engine,
        topics: &Topics,
    ) -> Result<Engine, Error> {
        let mut copy = engine.clone();
        for declaration in names.iter().filter_map(|name| self.0.get(name)) {
            for mut parsed in text::parse(&declaration.statement.clone()?)? {
                if let Statement::CreateSource(create) = &mut parsed.statement {
                    for column in &mut create.columns {
                        spellings.apply(
                            &mut column.name,
                            &mut column.kind,
                            &declaration.survey.shape,
                        );
                    }
                }

                let outcome = KsqlPlanner::new(&copy)
                    .prepare(&parsed, &mut Session::default(), topics, 0)
                    .map_err(Error::from)?;
                let Outcome::Write(mut write) = outcome else {
                    continue;
                };

                let ddl = write
                    .command
                    .plan
                    .as_mut()
                    .and_then(|plan| plan.ddl_command.as_mut());
                if let Some(DdlCommand::CreateStream(create)) = ddl {
                    let formats = [
                        &mut create.formats.key_format,
                        &mut create.formats.value_format,
                    ];
                    for info in formats
                        .into_iter()
                        .filter(|info| info.format == Format::Json)
                    {
                        info.properties
                            .insert(SAMPLED.to_owned(), "true".to_owned());
                    }
                }
                copy.apply_next(&write);
            }
        }
        Ok(copy)
    }

    /// Refuses DESCRIBE of a topic, and shows its columns. It must stay an error, because scripts
    /// learn from that whether a stream exists.
    pub fn check_described(
        &self,
        statement: &Statement,
        engine: &Engine,
    ) -> Result<(), StatementError> {
        if let Some(name) = unknown_described(statement, engine)
            && let Some(Declaration {
                statement: Ok(declaration),
                advice,
                ..
            }) = self.0.get(&name)
        {
            let message = format!("Could not find STREAM/TABLE '{name}' in the Metastore");
            let hint = format!(
                "It is a topic, which SELECT can read. CREATE SOURCE declares its columns, as \
                 does this in ksqlDB's dialect:\n{}",
                advice.as_ref().unwrap_or(declaration)
            );
            return Err(StatementError::NotFound(Error::new(message).advise(&hint)));
        }
        Ok(())
    }

    /// Refuses a persistent query over a topic, and shows the statement that it needs first.
    pub fn check_declared(&self, statement: &Statement, engine: &Engine) -> Result<(), Error> {
        for name in query_of(statement)
            .iter()
            .flat_map(|query| unknown_sources(query, engine))
        {
            if let Some(Declaration {
                statement: Ok(statement),
                advice,
                ..
            }) = self.0.get(&name)
            {
                let declaration = advice.as_ref().unwrap_or(statement);
                return Err(Error::new(format!(
                    "{name} does not exist as a stream, which a persistent query needs. Declare \
                     it first:\n{declaration}"
                )));
            }
        }
        Ok(())
    }
}

/// A catalog that also has the topics of a query, and the session in which to plan it.
type InferredScope = (Arc<Engine>, Session);

/// Infers the columns of topics from their records and schemas.
pub struct Inference {
    pub environment: Arc<Environment>,
    pub engine: Arc<SharedEngine>,
    pub user_limits: Arc<UserLimits>,
}

impl Inference {
    /// Returns the engine and the session for a SELECT that reads topics, and `None` for any other.
    pub fn with_topics<'a>(
        &'a self,
        access: &'a Access,
        piece: &'a str,
        query: &'a Query,
        session: &'a Session,
        warnings: &'a Warnings,
    ) -> BoxFuture<'a, Result<Option<InferredScope>, Failure>> {
        Box::pin(async move {
            let engine = self.engine.current();
            let topics = self.environment.cluster.topics().await?;
            let declarations = self
                .infer(access, unknown_sources(query, &engine), &topics)
                .await?;
            if declarations.0.is_empty() {
                return Ok(None);
            }

            for warning in declarations
                .0
                .values()
                .flat_map(|it| it.survey.warnings(piece))
            {
                warnings.push(warning);
            }

            let query = query.clone();
            let text = piece.to_owned();
            let engine = self
                .user_limits
                .compute(access, move || {
                    declarations.engine_for(&query, &text, &engine, &topics)
                })
                .await?;

            // A record that does not fit inferred columns is not a bad one, so it must not be skipped.
            let mut session = session.clone();
            session
                .properties
                .entry(FAILS_ON_BAD_RECORD.to_owned())
                .or_insert_with(|| "true".to_owned());
            Ok(Some((
                Arc::new(engine.map_err(|error| Failure::statement(piece, &error))?),
                session,
            )))
        })
    }

    /// Infers the streams that statements read, and that neither exist nor are created by them.
    pub fn declarations<'a>(
        &'a self,
        access: &'a Access,
        pieces: &'a [KsqlText<'_>],
        session: &'a Session,
    ) -> BoxFuture<'a, Result<Declarations, Failure>> {
        Box::pin(async move {
            let has_word = |word: &str| {
                let mut parts = pieces
                    .iter()
                    .flat_map(|piece| piece.text.as_bytes().windows(word.len()));
                parts.any(|part| part.eq_ignore_ascii_case(word.as_bytes()))
            };
            if !has_word("select") && !has_word("describe") {
                return Ok(Declarations::default());
            }

            let engine = self.engine.current();
            let mut names = Vec::new();
            let mut created = Vec::new();
            for parsed in pieces
                .iter()
                .filter_map(|piece| piece.parse(&engine, session).ok())
            {
                let unknown =
                    query_of(&parsed.statement).map(|query| unknown_sources(query, &engine));
                names.extend(
                    unknown
                        .into_iter()
                        .flatten()
                        .chain(unknown_described(&parsed.statement, &engine))
                        .filter(|name| !created.contains(name)),
                );
                match &parsed.statement {
                    Statement::CreateSource(create) => created.push(create.name.clone()),
                    Statement::CreateAs(create) => created.push(create.name.clone()),
                    _ => {}
                }
            }

            if names.is_empty() {
                return Ok(Declarations::default());
            }
            Box::pin(self.infer(access, names, &self.environment.cluster.topics().await?)).await
        })
    }

    async fn infer(
        &self,
        access: &Access,
        names: Vec<String>,
        topics: &Topics,
    ) -> Result<Declarations, Failure> {
        let mut found = BTreeMap::new();
        for name in names {
            let Some(topic) = topic_named(&name, topics).filter(|_| !found.contains_key(&name))
            else {
                continue;
            };

            // Somebody who may not read the topic learns neither its columns nor that it exists.
            if !access.may_read_topic(topic).await? {
                continue;
            }

            if found.len() == MAX_TOPICS {
                return Err(Failure::bad_request(format!(
                    "A request can read {MAX_TOPICS} topics that have no stream. Declare \
                     streams for the others."
                )));
            }

            let declaration = self.declare(access, &name, topic).await?;
            found.insert(name, declaration);
        }
        Ok(Declarations(found))
    }

    async fn declare(
        &self,
        access: &Access,
        stream: &str,
        topic: &str,
    ) -> Result<Declaration, Failure> {
        let sampled = sample(&*self.environment.cluster, topic).await?;
        let coverage = if sampled.is_whole {
            Coverage::Whole
        } else {
            Coverage::Sample
        };
        let records = sampled.records.into_iter().map(|(_, record)| record);
        let sample = Vec::from_iter(records.map(|it| it.with_schema_ids_in_front(true, true)));

        let stream = stream.to_owned();
        let topic = topic.to_owned();
        let registry = self.environment.host.registry.clone();
        let declare = move || {
            let survey = TopicSurvey::new(&topic, &sample, coverage);
            let statement = |advised: Option<&SqlType>| {
                declaration::of(&stream, &topic, &sample, registry.as_ref(), advised)
            };
            Declaration {
                statement: statement(None),
                advice: survey
                    .advised_type()
                    .and_then(|kind| statement(Some(&kind)).ok()),
                survey: Arc::new(survey),
            }
        };
        self.user_limits.compute(access, declare).await
    }
}

/// Returns the names in a query that are neither streams nor tables.
pub fn unknown_sources(query: &Query, engine: &Engine) -> Vec<String> {
    let mut names = query.sources();
    names.retain(|name| {
        engine.ksql().catalogue().source(name).is_none()
            && engine.ksql().catalogue().view(name).is_none()
    });
    names
}

/// Returns the name in a DESCRIBE, if it is not that of a stream, a table or a view.
fn unknown_described(statement: &Statement, engine: &Engine) -> Option<String> {
    let Statement::Describe(Description::Source { name, .. }) = statement else {
        return None;
    };
    let catalogue = engine.ksql().catalogue();
    (catalogue.source(name).is_none() && catalogue.view(name).is_none()).then(|| name.clone())
}

fn query_of(statement: &Statement) -> Option<&Query> {
    match statement {
        Statement::Query(query) => Some(query),
        Statement::InsertInto { query, .. } => Some(query),
        Statement::CreateAs(create) => Some(&create.query),
        _ => None,
    }
}
