//! Keeps dead letters from those who may not read the topics of their records.
//!
//! A sink's `topics` are judged for as long as it runs. Other topics are known only from a record,
//! so each dead letter is judged before it is written. A refusal fails the task, and skips nothing.

use crate::{
    Error, Result,
    catalogue::Kind,
    config_def::Settings,
    plugins::lookup,
    runtime::{context::WorkerContext, denial::denial, guard::Guard},
};
use std::{
    collections::BTreeSet,
    future::pending,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::time::sleep;
use web::{Judgement, Operation, Owners};

/// How long dead letters wait for the ACLs during an outage, as they would for their topic.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(120);

/// Compares the readers of one connector's dead letter queue with those of its topics.
#[derive(Clone)]
pub(crate) struct QueueProtection {
    owners: Owners,
    /// `None` if there is no queue.
    queue: Option<String>,
    connector: String,
    is_sink: bool,
    /// The `topics` of a sink.
    subscribed: Vec<String>,
}

impl QueueProtection {
    pub(crate) fn new(shared: &WorkerContext, settings: &Settings) -> Self {
        let setting = |key: &str| settings.get(key).map_or("", |it| it.trim()).to_owned();
        let queue = setting("errors.deadletterqueue.topic.name");

        Self {
            owners: shared.authorizer.owners.clone(),
            queue: Some(queue).filter(|it| !it.is_empty()),
            connector: setting("name"),
            is_sink: shared.kind_and_version(settings).0 == Kind::Sink,
            subscribed: lookup::list(settings, "topics"),
        }
    }

    /// Judges the topics that the configuration names.
    pub(crate) async fn check_subscription(&self) -> Result<()> {
        self.check(&self.subscribed).await
    }

    /// Waits until an ACL has opened the queue to a further reader. An outage opens nothing.
    pub(crate) async fn until_exposed(&self) -> Error {
        if self.queue.is_none() {
            return pending().await;
        }
        loop {
            sleep(Owners::INTERVAL).await;
            if let Err(error) = self.check_subscription().await
                && !error.is_retriable()
            {
                return error;
            }
        }
    }

    /// Judges the dead letters of records that have these topics.
    pub(super) async fn check_records(
        &self,
        topics: &BTreeSet<Arc<str>>,
        guard: &Guard,
    ) -> Result<()> {
        if self.queue.is_none() {
            return Ok(());
        }
        let sources = Vec::from_iter(topics.iter().flat_map(|it| self.sources_of(it, guard)));

        let began = Instant::now();
        loop {
            match self.check(&sources).await {
                Err(error) if error.is_retriable() && began.elapsed() < OUTAGE_TIMEOUT => {
                    sleep(Owners::INTERVAL).await;
                }
                outcome => return outcome,
            }
        }
    }

    /// Returns the topics whose rights a record has.
    fn sources_of(&self, topic: &str, guard: &Guard) -> Vec<String> {
        if self.is_sink || guard.has(Operation::Write.on_topic(topic)) {
            return vec![topic.to_owned()];
        }

        // It has failed before a router named its topic, so it counts like the task's other
        // records. Before the first of these, the connector's name stands for the team's prefix.
        let mut written = guard.output_topics();
        written.retain(|it| Some(it) != self.queue.as_ref());
        if written.is_empty() {
            written.push(self.connector.clone());
        }
        written
    }

    /// Fails unless all readers of the queue may read these topics.
    pub(crate) async fn check(&self, sources: &[String]) -> Result<()> {
        let Some(queue) = self.queue.as_ref().filter(|_| !sources.is_empty()) else {
            return Ok(());
        };
        match self.owners.check_dead_letter_readers(queue, sources).await {
            Judgement::Allowed => Ok(()),
            Judgement::Denied(reason) | Judgement::Unknown(reason) => Err(denial(&reason)),
            Judgement::Unavailable(reason) => Err(Error::retriable(reason).unrelated_to_record()),
        }
    }
}
