//! Reads and writes the topic of statuses.

use super::{Actor, assigned::StatusUpdate};
use crate::{
    distributed::{
        part::Part,
        state::{
            TopicRecord,
            statuses::{StatusRecord, Statuses, WorkerStatus},
        },
        topics::{self, RecordHandler},
    },
    herder::{State, Status},
    plugins::lookup,
    runtime::worker::EndSignal,
};
use client::consumer::ConsumedRecord;
use tokio::time::timeout;

/// Takes a record of the topic. Returns the connector or task that it has a status of.
pub(super) fn note(statuses: &mut Statuses, record: &ConsumedRecord) -> Option<Part> {
    let read = statuses.read(
        record.key.as_deref().unwrap_or_default(),
        record.value.as_deref(),
    );
    read.inspect_err(|error| tracing::warn!("{error}"))
        .ok()
        .flatten()
}

pub(super) fn status(known: Option<&WorkerStatus>) -> Status {
    known.map_or_else(
        || State::Unassigned.into(),
        |known| Status {
            state: known.state,
            trace: known.trace.clone(),
            worker_id: Some(known.worker_id.clone()),
        },
    )
}

impl Actor {
    /// Writes the status of a connector or task here again if its earlier worker has overwritten
    /// it. A worker that was cut off reports late, for example that its task was fenced.
    pub(super) fn correct_status(&mut self, part: Part) {
        let known = match &part {
            Part::Connector(name) => self.known.connector(name),
            Part::Task(id) => self.known.task(id),
        };
        let is_outdated = |known: &WorkerStatus| {
            known.worker_id != self.config.worker_id()
                && self.generation.is_some_and(|own| known.generation < own)
        };
        if known.is_some_and(is_outdated) {
            self.assigned.repeat_status(part);
        }
    }

    /// Writes what others must know about this worker's connectors and tasks.
    pub(super) async fn publish(&mut self) {
        for updates in self.assigned.take_updates() {
            let is_end = updates.is_end();
            let StatusUpdate {
                part,
                status: Status { state, trace, .. },
            } = updates;
            let status = WorkerStatus {
                state,
                trace,
                worker_id: self.config.worker_id().to_owned(),
                generation: self
                    .generation
                    .or(self.member.protocol().last_completed)
                    .unwrap_or(0),
                version: self.version(part.connector()),
            };

            let may_write = !is_end
                || match &part {
                    Part::Connector(name) => self.known.may_replace_connector(name, &status),
                    Part::Task(id) => self.known.may_replace_task(id, &status),
                };
            if may_write {
                let status = Some(status);
                let record = match part {
                    Part::Connector(name) => StatusRecord::Connector { name, status },
                    Part::Task(id) => StatusRecord::Task { id, status },
                };
                self.send_status(&record.encode()).await;
            }
        }
    }

    /// Returns the ends of a connector's tasks that were told to stop, on all workers.
    pub(super) async fn ends(&mut self, connector: &str) -> Vec<EndSignal> {
        let Self {
            statuses, known, ..
        } = self;
        let mut parts = Vec::new();
        let apply: RecordHandler<'_> = &mut |record| parts.extend(note(known, &record));
        let newest = Box::pin(statuses.catch_up(apply));
        if !matches!(timeout(self.config.sync_timeout, newest).await, Ok(Ok(()))) {
            tracing::warn!("cannot read the newest statuses in time");
        }

        parts.into_iter().for_each(|part| self.correct_status(part));
        let mut ends = self.worker.ends(connector);
        if self.runs_elsewhere(connector) {
            let (awaited, end) = EndSignal::channel();
            self.awaited.push((connector.to_owned(), awaited));
            ends.push(end);
        }
        ends
    }

    /// Whether another worker of the group still runs a task of this connector.
    fn runs_elsewhere(&self, connector: &str) -> bool {
        let present = &self.member.protocol().present;
        let mut workers = self.known.workers_with_tasks(connector);
        workers.any(|worker| worker != self.config.worker_id() && present.contains(worker))
    }

    /// Tells those who wait for tasks on other workers that these have ended.
    pub(super) fn release_awaited(&mut self) {
        let mut awaited = std::mem::take(&mut self.awaited);
        awaited.retain(|(connector, end)| !end.is_closed() && self.runs_elsewhere(connector));
        self.awaited = awaited;
    }

    pub(super) async fn send_status(&self, record: &TopicRecord) {
        if let Err(error) = topics::send(&self.producer, &self.config.statuses.name, record).await {
            tracing::warn!(%error, "cannot write a status");
        }
    }

    /// Deletes the statuses of connectors and tasks that are gone.
    pub(super) async fn forget_statuses(&mut self) {
        let configs = &self.member.protocol().configs;
        let mut records = Vec::new();
        for (id, _) in self.known.all_tasks() {
            if configs
                .connector(&id.connector)
                .is_none_or(|connector| id.task >= connector.tasks.len())
            {
                records.push(StatusRecord::Task {
                    id: id.clone(),
                    status: None,
                });
            }
        }

        for (name, _) in self.known.connectors() {
            if configs.connector(name).is_none() {
                records.push(StatusRecord::Connector {
                    name: name.to_owned(),
                    status: None,
                });
                let topics = self.known.topics(name).map(|topic| topic.topic.clone());
                let connector = || name.to_owned();
                records.extend(topics.map(|topic| StatusRecord::Topic {
                    connector: connector(),
                    topic,
                    first_use: None,
                }));
            }
        }

        for record in records {
            self.send_status(&record.encode()).await;
        }
    }

    fn version(&self, connector: &str) -> Option<String> {
        let connector = self.member.protocol().configs.connector(connector)?;
        let plugin = lookup::connector(&self.shared.catalogue, &connector.config).ok()?;
        Some(plugin.connector.version.clone())
    }
}
