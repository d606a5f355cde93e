//! Runs ksqlDB's assertions, which compare one record after the other, on a temporary broker.
use super::TestRun;
use client::Cluster;
use ksql::{request::script::with_variables, state::KsqlEngine, tester::Judge};
use ksql_plan::text::{self, ParsedStatement, Statement};
use schema::registry::Memory;
use sql_catalog::catalog::errors::system_error;
use sql_runtime::{
    cluster::{brokers::extent, range::RangeReader},
    request::failure::Failure,
};
use sql_statements::statements::script::failure;
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};
use streams::InputRecord;

/// The records of a stream, a table or a view that some assertion names.
#[derive(Default)]
pub(super) struct Recording {
    topic_id: String,
    /// The next offset of each partition.
    positions: Vec<i64>,
    compared: usize,
    waiting: VecDeque<InputRecord>,
}

impl Recording {
    /// Returns an empty one for each name in `ASSERT VALUES` or `ASSERT NULL VALUES`.
    pub(super) fn all(statements: &[String]) -> BTreeMap<String, Self> {
        let statements = with_variables(&statements.join("\n"), BTreeMap::new());
        let parsed = statements
            .iter()
            .flat_map(|it| text::parse_script(it).unwrap_or_default());
        parsed
            .filter_map(|it| Some((target_of(&it)?.to_owned(), Self::default())))
            .collect()
    }

    async fn read_on(&mut self, cluster: &Cluster, topic: &str) -> query::Result<()> {
        let present = extent(cluster, topic).await?;
        if present.topic_id != self.topic_id {
            *self = Self {
                topic_id: present.topic_id,
                positions: present.starts,
                ..Self::default()
            };
        }

        let starts = std::mem::replace(&mut self.positions, present.ends.clone());
        let open = RangeReader::open(cluster, topic, &starts, &present.ends);
        let mut reader = open.await.map_err(system_error)?;
        let mut batches = Vec::new();
        while let Some(batch) = reader.next().await.map_err(system_error)? {
            batches.push(batch);
        }

        batches.sort_by_key(|(partition, _)| *partition);
        self.waiting
            .extend(batches.into_iter().flat_map(|(_, records)| records));
        Ok(())
    }
}

fn target_of(parsed: &ParsedStatement) -> Option<&str> {
    match &parsed.statement {
        Statement::AssertValues(it) | Statement::AssertTombstone(it) => Some(&it.target),
        _ => None,
    }
}

impl TestRun<'_> {
    /// Collects the records that a statement has caused. Otherwise a cache or an epoch could merge
    /// them with those of the next one, and partitions would lose their order.
    pub(super) async fn record(&mut self) -> Result<(), Failure> {
        let components = &self.server.components;
        let engine = components.engine.current();
        let Some(cluster) = components.environment.cluster.client() else {
            return Ok(());
        };

        for (name, recording) in &mut self.recordings {
            let Some(source) = engine.ksql().catalogue().source(name) else {
                continue;
            };
            let read = async {
                let topics = [source.topic.as_str()];
                components
                    .materialized
                    .flush_writers(&topics, &mut <_>::default())
                    .await?;
                recording.read_on(cluster, &source.topic).await
            };
            Box::pin(read)
                .await
                .map_err(|error| failure("FLUSH;", &error))?;
        }
        Ok(())
    }

    /// Runs `ASSERT VALUES`, `ASSERT NULL VALUES`, `ASSERT STREAM` or `ASSERT TABLE`.
    pub(super) async fn assert_in_ksql(&mut self, statement: &str) -> Result<(), Failure> {
        let refused = |error: text::Error| Failure::bad_request(error.to_string());
        let statement = text::substitute(statement, &self.session.variables).map_err(refused)?;
        let parsed = text::parse_script(&statement).map_err(refused)?.remove(0);
        let recording = target_of(&parsed).and_then(|it| self.recordings.get_mut(it));
        let (seen, next) = recording.map_or((0, None), |it| {
            it.compared += 1;
            (it.compared - 1, it.waiting.pop_front())
        });

        let environment = &self.server.components.environment;
        let engine = self.server.components.engine.current();
        let session = self.session.clone();
        let registry = environment.host.registry.clone();
        let check = move || {
            let judge = Judge {
                engine: &engine,
                session: &session,
                registry: registry.unwrap_or_else(|| Arc::new(Memory::default())),
            };
            let record = (seen, next.as_ref());
            match &parsed.statement {
                Statement::AssertValues(values) => judge.assert_record(values, false, record),
                Statement::AssertTombstone(values) => judge.assert_record(values, true, record),
                Statement::AssertSource(expected) => judge.assert_source(&parsed, expected),
                _ => unreachable!("the caller has matched the first words"),
            }
        };
        environment.with_registry(check).await?.map_err(refused)
    }
}
