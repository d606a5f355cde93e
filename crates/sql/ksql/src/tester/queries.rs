//! The persistent queries of a bench.
use super::{Bench, NOW, Result};
use crate::state::{Action, KsqlEngine, aggregate_options};
use ksql_plan::{functions::Functions, plan::QueryPlan, text::Error};
use ksql_topology::topology::{Host, Layout, laid_out};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use streams::{Decision, ErrorPolicy, InputRecord, OutputRecord, State, TaskOptions, TestDriver};

/// Begins the ids of applications in ksqlDB's test runner. Tests name internal topics with it.
const APPLICATION_PREFIX: &str = "_confluent-ksql-some.ksql.service.idquery_";

/// A record that has passed more queries than this goes round in a circle.
const MAX_HOPS: usize = 100;

pub(super) struct Query {
    pub(super) plan: Arc<QueryPlan>,
    /// The topic that it writes.
    sink: String,
    /// Its changelogs and repartition topics.
    pub(super) internal_topics: Vec<Arc<str>>,
    /// The latest record of each of them.
    pub(super) samples: BTreeMap<Arc<str>, OutputRecord>,
    driver: TestDriver,
    /// The query of CREATE OR REPLACE goes on with it.
    state: State,
    /// The records that have come since PAUSE.
    backlog: Option<Vec<(String, InputRecord)>>,
}

impl Bench {
    pub(super) fn act(&mut self, action: Action) -> Result<()> {
        match action {
            Action::Start(plan) => return self.start(plan),
            Action::Stop(id) => self.queries.retain(|query| query.plan.query_id != id),
            Action::Pause(id) => {
                if let Some(index) = self.position(&id) {
                    self.queries[index].backlog.get_or_insert_default();
                }
            }
            Action::Resume(id) => {
                if let Some(index) = self.position(&id) {
                    let backlog = self.queries[index].backlog.take();
                    return self.catch_up(index, &backlog.unwrap_or_default());
                }
            }
        }
        Ok(())
    }

    fn position(&self, id: &str) -> Option<usize> {
        self.queries
            .iter()
            .position(|query| query.plan.query_id == id)
    }

    fn start(&mut self, plan: Arc<QueryPlan>) -> Result<()> {
        let replaced = self
            .position(&plan.query_id)
            .map(|index| (index, self.queries.remove(index)));

        // A new query reads its topics from their beginning.
        let (index, state, unread) = match replaced {
            Some((index, old)) => (index, old.state, old.backlog.unwrap_or_default()),
            None => (self.queries.len(), State::default(), self.records.clone()),
        };
        let log = Arc::clone(&self.log);
        let note = move |line: String| log.lock().push(line);
        let note_row = note.clone();
        let host = Arc::new(Host {
            now: Box::new(|| NOW),
            log: Box::new(move |entry| note_row(entry.message)),
            registry: Some(self.registry()),
        });
        let application_id = format!("{APPLICATION_PREFIX}{}", plan.query_id);
        let aggregate_options = aggregate_options(&self.engine.settings_of(&plan.query_id));
        let layout = Layout {
            application_id: application_id.clone(),
            aggregate_options,
            ..Layout::default()
        };
        let (topology, _) = laid_out(&plan.physical_plan, Functions::built_in(), host, layout)?;
        let mut internal_topics = Vec::new();
        for part in topology.subtopologies(&application_id) {
            internal_topics.extend(part.repartition_sinks);
            internal_topics.extend(part.changelogs.into_iter().map(|changelog| changelog.topic));
        }

        let options = TaskOptions {
            state: state.clone(),
            errors: ErrorPolicy::new(move |failed| {
                note(failed.error.to_string());
                let is_fatal = failed
                    .error
                    .downcast_ref()
                    .is_some_and(ksql_plan::eval::RowError::is_fatal);
                if is_fatal {
                    Decision::Fail
                } else {
                    Decision::Skip
                }
            }),
            emit_interval: Duration::ZERO,
            ..TaskOptions::new(application_id)
        };

        let driver =
            TestDriver::with_options(&topology, options).map_err(|error| failed(&error))?;
        let sink = self.catalogue().source(&plan.sink);
        let sink = sink
            .ok_or_else(|| Error::new("the query has no sink"))?
            .topic
            .clone();
        self.queries.insert(
            index,
            Query {
                plan,
                sink,
                internal_topics,
                samples: BTreeMap::new(),
                driver,
                state,
                backlog: None,
            },
        );
        self.catch_up(index, &unread)
    }

    fn catch_up(&mut self, index: usize, records: &[(String, InputRecord)]) -> Result<()> {
        records
            .iter()
            .try_for_each(|(topic, record)| self.offer(index, topic, record, 0))
    }

    /// Appends a record to a topic, and what queries make of it to theirs.
    pub fn send(&mut self, topic: &str, record: &InputRecord) -> Result<()> {
        self.append(topic, record, 0)
    }

    fn append(&mut self, topic: &str, record: &InputRecord, hops: usize) -> Result<()> {
        if hops > MAX_HOPS {
            return Err(Error::new(format!(
                "Detected illegal cycle in topology: records return to {topic}"
            )));
        }
        self.records.push((topic.to_owned(), record.clone()));
        (0..self.queries.len()).try_for_each(|index| self.offer(index, topic, record, hops))
    }

    fn offer(
        &mut self,
        index: usize,
        topic: &str,
        record: &InputRecord,
        hops: usize,
    ) -> Result<()> {
        let Query {
            sink,
            driver,
            backlog,
            internal_topics,
            samples,
            ..
        } = &mut self.queries[index];

        if let Some(backlog) = backlog {
            backlog.push((topic.to_owned(), record.clone()));
            return Ok(());
        }

        match driver.send(topic, record) {
            Ok(()) => {}
            Err(streams::Error::UnknownTopic(_)) => return Ok(()),
            Err(error) => return Err(failed(&error)),
        }

        for name in internal_topics.iter() {
            samples.extend(
                driver
                    .take(name)
                    .pop()
                    .map(|record| (Arc::clone(name), record)),
            );
        }

        let (sink, results) = (sink.clone(), driver.take(sink));
        for OutputRecord {
            timestamp,
            key,
            value,
            headers,
            ..
        } in results
        {
            self.append(
                &sink,
                &InputRecord {
                    offset: 0,
                    timestamp,
                    key,
                    value,
                    headers,
                },
                hops + 1,
            )?;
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
