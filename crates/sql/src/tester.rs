//! Runs statements and records without a cluster, and compares what comes out.
//!
//! [`Bench`] has topics in memory and a test driver of Streams for each query. A [`Case`] compares records as ksqlDB's test
//! runner does, and a [`ScriptTest`] has statements with ASSERT between them.
mod json;
mod script;

pub use json::{Case, cases, definition, equal, record, register_schemas};
pub use script::{ScriptTest, script_tests};

use crate::{
    catalogue::{Catalogue, QueryUsage, Source},
    engine::{check_setting, insertions},
    functions::Functions,
    plan::{Plan, Planner, Settings},
    registry::{register, with_columns},
    text::{Error, ParsedStatement, Statement},
    topology::{Host, topology},
};
use schema::registry::{Memory, Registry};
use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex, PoisonError},
};
use streams::{Decision, ErrorPolicy, InputRecord, OutputRecord, TestDriver};

type Result<T> = std::result::Result<T, Error>;

/// The time of rows that are inserted without one.
const NOW: i64 = 1_700_000_000_000;

/// What could not be done with rows, for the message of a test that fails.
type Log = Arc<Mutex<Vec<String>>>;

struct Query {
    /// The topic that it writes.
    sink: String,
    driver: TestDriver,
}

/// A cluster and a server in one, for a test.
pub struct Bench {
    catalogue: Catalogue,
    settings: Settings,
    queries: Vec<Query>,
    /// The records of all topics, in the order in which they came.
    records: Vec<(String, InputRecord)>,
    log: Log,
    /// Has the schemas of topics.
    registry: Arc<Memory>,
    /// Makes the ids of queries unique.
    number: u64,
}

impl fmt::Debug for Bench {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Bench").field("queries", &self.queries.len()).finish_non_exhaustive()
    }
}

impl Bench {
    /// Returns a bench without streams and tables. The settings have ksqlDB's names.
    pub fn new(settings: BTreeMap<String, String>) -> Self {
        Self {
            catalogue: Catalogue::default(),
            settings: Settings(settings),
            queries: Vec::new(),
            records: Vec::new(),
            log: Log::default(),
            registry: Arc::default(),
            number: 0,
        }
    }

    /// Where the schemas of topics are.
    pub fn registry(&self) -> Arc<dyn Registry> {
        self.registry.clone()
    }

    /// Returns the streams, tables and types.
    pub fn catalogue(&self) -> &Catalogue {
        &self.catalogue
    }

    /// The stream or table that a topic belongs to.
    pub fn source_of(&self, topic: &str) -> Option<&Source> {
        self.catalogue.sources().find(|source| source.topic == topic).map(|source| &**source)
    }

    /// The records of a topic.
    pub fn records<'a>(&'a self, topic: &'a str) -> impl Iterator<Item = &'a InputRecord> {
        self.records.iter().filter(move |(name, _)| name == topic).map(|(_, record)| record)
    }

    /// What went wrong with rows.
    pub fn log(&self) -> Vec<String> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Runs a statement.
    pub fn run(&mut self, parsed: &ParsedStatement) -> Result<()> {
        let functions = Functions::built_in();
        let registry = self.registry();
        let parsed = &with_columns(parsed, &self.settings, &registry)?;
        let planner = Planner { catalogue: &self.catalogue, functions, settings: &self.settings };
        let plan = planner.plan(parsed, self.number)?;
        self.number += 1;
        match (&parsed.statement, plan) {
            (Statement::InsertValues(insert), _) => {
                let source = self.catalogue.source(&insert.target);
                let source = source.ok_or_else(|| Error::new("the source does not exist"))?;
                for inserted in insertions(source, insert, functions, NOW, Some(&registry))? {
                    let (key, value) = (inserted.key.map(Into::into), inserted.value.map(Into::into));
                    let record =
                        InputRecord { timestamp: inserted.timestamp, key, value, ..InputRecord::default() };
                    self.send(&inserted.topic, &record)?;
                }
                Ok(())
            }
            (Statement::SetProperty { name, value }, _) => {
                check_setting(name, value)?;
                self.settings.0.insert(name.clone(), value.clone());
                Ok(())
            }
            (Statement::UnsetProperty(name), _) => {
                self.settings.0.remove(name);
                Ok(())
            }
            (_, Some(plan)) => self.apply_plan(&plan),
            (_, None) => Ok(()),
        }
    }

    fn apply_plan(&mut self, plan: &Plan) -> Result<()> {
        register(plan, &self.registry())?;
        if let Some(command) = &plan.ddl_command {
            self.catalogue.apply(command)?;
        }
        let Some(query) = &plan.query_plan else { return Ok(()) };
        let log = Arc::clone(&self.log);
        let host = Arc::new(Host {
            now: Box::new(|| NOW),
            log: Box::new(move |entry| {
                log.lock().unwrap_or_else(PoisonError::into_inner).push(entry.message);
            }),
            registry: Some(self.registry()),
        });
        let topology = topology(&query.physical_plan, Functions::built_in(), host)?;
        let log = Arc::clone(&self.log);
        let errors = ErrorPolicy::new(move |failed| {
            log.lock().unwrap_or_else(PoisonError::into_inner).push(failed.error.to_string());
            Decision::Skip
        });
        let driver = TestDriver::with_errors(&topology, errors).map_err(|error| failed(&error))?;
        let sink = self.catalogue.source(&query.sink);
        let sink = sink.ok_or_else(|| Error::new("the query has no sink"))?.topic.clone();
        self.catalogue
            .start_query(&query.query_id, QueryUsage { reads: query.sources.clone(), writes: None });
        self.queries.push(Query { sink, driver });
        // It reads its topics from their beginning.
        let index = self.queries.len() - 1;
        for (topic, record) in self.records.clone() {
            self.offer(index, &topic, &record)?;
        }
        Ok(())
    }

    /// Appends a record to a topic, and what queries make of it to theirs.
    pub fn send(&mut self, topic: &str, record: &InputRecord) -> Result<()> {
        self.records.push((topic.to_owned(), record.clone()));
        (0..self.queries.len()).try_for_each(|index| self.offer(index, topic, record))
    }

    fn offer(&mut self, index: usize, topic: &str, record: &InputRecord) -> Result<()> {
        let Query { sink, driver } = &mut self.queries[index];
        match driver.send(topic, record) {
            Ok(()) => {}
            Err(streams::Error::UnknownTopic(_)) => return Ok(()),
            Err(error) => return Err(failed(&error)),
        }
        let (sink, results) = (sink.clone(), driver.take(sink));
        for OutputRecord { timestamp, key, value, headers, .. } in results {
            self.send(&sink, &InputRecord { offset: 0, timestamp, key, value, headers })?;
        }
        Ok(())
    }
}

/// An error of the query with its causes.
fn failed(error: &streams::Error) -> Error {
    let mut text = error.to_string();
    let mut cause = std::error::Error::source(error);
    while let Some(error) = cause {
        text = format!("{text}: {error}");
        cause = error.source();
    }
    Error::new(text)
}

#[cfg(test)]
mod tests;
