//! Runs statements and records without a cluster, and compares what comes out.
//!
//! [`Bench`] has the engine of a server, topics in memory and a test driver of Streams for each query. A [`Case`] compares
//! records as ksqlDB's test runner does, and a [`ScriptTest`] has statements with ASSERT between them.
mod assertions;
mod compare;
mod json;
mod post;
mod queries;
mod records;
mod row_assertion;
mod script;

pub use assertions::Judge;
pub use compare::equal;
pub use json::{Case, cases, definition, register_schemas};
pub use ksql_topology::format::parse_exactly;
pub use records::record;
pub use row_assertion::RowAssertion;
pub use script::expanded;
pub use script::{ScriptTest, script_tests};

use crate::{
    planner::KsqlPlanner,
    registry::register,
    state::{ExternalRequest, KsqlEngine, Outcome, Write, new_engine},
};
use ksql_plan::{
    catalogue::{Catalogue, Source, SourceProperties},
    text::{self, Error, ParsedStatement, Statement},
};
use parking_lot::Mutex;
use queries::Query;
use schema::registry::{Memory, Registry};
use sql_catalog::engine::{Engine, Insertion, Progress, Session, TopicInfo, Topics};
use std::{collections::BTreeMap, fmt, sync::Arc};
use streams::InputRecord;

type Result<T> = std::result::Result<T, Error>;

/// The time of rows that are inserted without one.
const NOW: i64 = 1_700_000_000_000;

/// A topic that a test names without saying more, as in ksqlDB's test runner.
const DEFAULT_TOPIC: TopicInfo = TopicInfo {
    partitions: 4,
    replicas: 1,
};

/// What could not be done with rows, for the message of a test that fails.
type Log = Arc<Mutex<Vec<String>>>;

/// A cluster and a server in one, for a test.
///
/// Queries are numbered from 0, as in ksqlDB's test runner: the first is `CSAS_NAME_0`.
pub struct Bench {
    engine: Engine,
    session: Session,
    topics: Topics,
    queries: Vec<Query>,
    /// The records of all topics, in the order in which they came.
    records: Vec<(String, InputRecord)>,
    log: Log,
    /// Has the schemas of topics.
    registry: Arc<Memory>,
    /// The number in the id of the next query.
    number: u64,
}

impl fmt::Debug for Bench {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Bench")
            .field("queries", &self.queries.len())
            .finish_non_exhaustive()
    }
}

impl Bench {
    /// Returns a bench without streams and tables. The settings have ksqlDB's names.
    pub fn new(settings: BTreeMap<String, String>) -> Self {
        let registry = Arc::new(Memory::default());
        Self {
            engine: new_engine(settings).with_registry(Some(registry.clone())),
            session: Session::default(),
            topics: Topics::new(),
            queries: Vec::new(),
            records: Vec::new(),
            log: Log::default(),
            registry,
            number: 0,
        }
    }

    /// Where the schemas of topics are.
    pub fn registry(&self) -> Arc<dyn Registry> {
        self.registry.clone()
    }

    /// Returns the streams, tables and types.
    pub fn catalogue(&self) -> &Catalogue {
        self.engine.ksql().catalogue()
    }

    /// The stream or table that a topic belongs to.
    pub fn source_of(&self, topic: &str) -> Option<&Source> {
        self.catalogue()
            .sources()
            .find(|source| source.topic == topic)
            .map(|source| &**source)
    }

    /// The records of a topic.
    pub fn records<'a>(&'a self, topic: &'a str) -> impl Iterator<Item = &'a InputRecord> {
        self.records
            .iter()
            .filter(move |(name, _)| name == topic)
            .map(|(_, record)| record)
    }

    /// What went wrong with rows.
    pub fn log(&self) -> Vec<String> {
        self.log.lock().clone()
    }

    /// Runs a statement. A SELECT is checked, and its rows are not computed.
    pub fn run(&mut self, parsed: &ParsedStatement) -> Result<()> {
        match &parsed.statement {
            Statement::Query(query) => {
                return KsqlPlanner::new(&self.engine)
                    .select(query, &self.session)
                    .map(drop)
                    .map_err(|refusal| refusal.error);
            }
            Statement::Print(_) => return Ok(()),
            Statement::CreateSource(create) => {
                let properties = SourceProperties::read(&create.properties, false)?;
                let partitions = properties.partitions.unwrap_or(DEFAULT_TOPIC.partitions);
                let replicas = properties.replicas.unwrap_or(DEFAULT_TOPIC.replicas);
                if let Some(topic) = properties.topic.filter(|_| partitions > 0) {
                    self.topics.entry(topic).or_insert(TopicInfo {
                        partitions,
                        replicas,
                    });
                }
            }
            _ => {}
        }

        self.engine.ksql_mut().number_next_query(self.number);
        let outcome =
            KsqlPlanner::new(&self.engine).prepare(parsed, &mut self.session, &self.topics, NOW);
        match outcome.map_err(|error| Error::new(error.to_string()))? {
            Outcome::Write(write) => self.execute(*write),
            Outcome::Insert(record) => self.insert(record),
            Outcome::InsertAll(records) => records
                .into_iter()
                .try_for_each(|record| self.insert(record)),
            Outcome::External(ExternalRequest::Connect(_)) => Ok(()),
            Outcome::External(request) => self.assert_resource(&request),
            Outcome::Response(_) | Outcome::SessionChanged => Ok(()),
        }
    }

    /// Returns one statement of a text with the variables that are defined by now, at its line and column.
    fn substituted(&self, statement: &str, text: &str) -> Result<String> {
        let before = &text[..statement.as_ptr().addr() - text.as_ptr().addr()];
        let column = before
            .chars()
            .rev()
            .take_while(|character| *character != '\n')
            .count();
        let margin = "\n".repeat(before.matches('\n').count()) + &" ".repeat(column);
        self.engine.substitute(&(margin + statement), &self.session)
    }

    fn insert(
        &mut self,
        Insertion {
            topic,
            timestamp,
            key,
            value,
        }: Insertion,
    ) -> Result<()> {
        let key = key.map(Into::into);
        let value = value.map(Into::into);
        self.send(
            &topic,
            &InputRecord {
                timestamp,
                key,
                value,
                ..InputRecord::default()
            },
        )
    }

    /// Does what a server does with a command, and what all servers do when they read it.
    fn execute(&mut self, write: Write) -> Result<()> {
        if let Some(plan) = &write.command.plan {
            register(plan, &self.registry())?;
            self.number += u64::from(plan.query_plan.is_some());
        }

        if let Some(topic) = &write.creates {
            let replicas = topic.replicas.map_or(DEFAULT_TOPIC.replicas, i32::from);
            self.topics.insert(
                topic.name.clone(),
                TopicInfo {
                    partitions: topic.partitions,
                    replicas,
                },
            );
        }

        let actions = self.engine.apply_next(&write);
        if let Some(status) = self
            .engine
            .status(&write.id)
            .filter(|it| it.status == Progress::Error)
        {
            return Err(Error::new(status.message.clone()));
        }

        if let Some(topic) = write.deletes {
            self.topics.remove(&topic);
            self.records.retain(|(name, _)| *name != topic);
            sql_runtime::subjects::delete_subjects(&topic, &*self.registry)?;
        }
        actions.into_iter().try_for_each(|action| self.act(action))
    }
}

/// Returns the statements of a text, of which the last may be unfinished.
fn statements(text: &str) -> Vec<&str> {
    let script = text::split(text);
    script
        .statements
        .into_iter()
        .chain(script.unfinished)
        .collect()
}

/// Why a test has stopped.
pub enum Failure {
    /// The last statement has failed, or a query behind it. A test can expect that.
    Last(String),
    Earlier(String),
}

impl Failure {
    pub fn new(message: String, is_last: bool) -> Self {
        if is_last {
            Self::Last(message)
        } else {
            Self::Earlier(message)
        }
    }
}

/// Whether an error has the text that a test expects. ksqlDB's messages have links to its site, which are not compared.
pub fn has_message(error: &str, expected: &str) -> bool {
    let link = ["See https://", "(see https://"]
        .iter()
        .find_map(|start| expected.split_once(start));
    let Some((before, link)) = link else {
        return error.contains(expected);
    };
    let next_lines = link.split_once('\n').map_or("", |(_, rest)| rest);
    error.contains(before.trim_end()) && error.contains(next_lines)
}

/// Compares how a test has ended with the text that its error must have.
pub fn judge_error(
    result: std::result::Result<(), Failure>,
    expected: &str,
) -> std::result::Result<(), String> {
    match result {
        Ok(()) => Err(format!("there was no error, and not `{expected}`")),
        Err(Failure::Last(error)) if has_message(&error, expected) => Ok(()),
        Err(Failure::Last(error)) => Err(format!("the error was `{error}`, and not `{expected}`")),
        Err(Failure::Earlier(error)) => Err(format!(
            "only the last statement may fail, but an earlier one did: {error}"
        )),
    }
}

#[cfg(test)]
mod tests;
