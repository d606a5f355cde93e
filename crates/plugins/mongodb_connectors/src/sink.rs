//! The task of the sink.
//!
//! The requests for a `put` outlive an outage. They are sent again with the same session and
//! transaction number, so that MongoDB applies each once, also after an election.

mod batch;
mod changes;
mod collections;
mod definition;
mod documents;
mod history;
mod ids;
mod processors;
mod projection;
mod strategies;
#[cfg(test)]
mod tests;
mod topic;
mod write;

use super::{
    bson::Document,
    client::{Client, Namespace},
    report, settings,
};
use base::ColdSort;
use batch::Batch;
use client::TopicPartition;
use connect_api::{
    Error, Result,
    config_def::{Config, tolerates_errors},
    connector::{SinkReply, SinkTask, Step},
    loss::{AcceptedLosses, CommittedPosition, TopicIdentity},
    progress::Progress,
    record::SinkRecord,
};
pub(super) use definition::definition;
use history::{Gap, History};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Instant,
};
use topic::Topic;

const MAX_CACHED_TOPICS: usize = 1000;
/// So many records at the beginning of a partition are compared with the documents that have their
/// ids.
const COMPARED_RECORDS: usize = 20;

/// What remains to do for a `put`.
#[derive(Default)]
struct Pending {
    /// The partition and the offset of its first record, and the number of records.
    records: Option<(TopicPartition, i64, usize)>,
    batches: VecDeque<Batch>,
    reply: SinkReply,
}

pub(super) struct Task {
    pub(super) client: Client,
    config: Config,
    topics: BTreeMap<Arc<str>, Arc<Topic>>,
    pending: Pending,
    session: Document,
    transaction_number: i64,
    /// The requests so far that count for `rate.limiting.every.n`.
    limited_requests: usize,
    history: History,
    topic_ids: BTreeMap<String, String>,
    /// The partitions that have a commit, or have been written by this task.
    begun: BTreeSet<TopicPartition>,
    /// Whether each collection takes different texts for equal.
    merges_texts: BTreeMap<Arc<Namespace>, bool>,
    accepted: AcceptedLosses,
    progress: Progress,
}

impl Task {
    pub(super) fn new(config: &Config) -> Result<Self> {
        Topic::check_all(config)?;
        Ok(Self {
            client: settings::client(config)?,
            config: config.clone(),
            topics: BTreeMap::new(),
            pending: Pending::default(),
            session: Document::of("id", ids::binary_uuid()),
            transaction_number: 0,
            limited_requests: 0,
            history: History::new(),
            topic_ids: BTreeMap::new(),
            begun: BTreeSet::new(),
            merges_texts: BTreeMap::new(),
            accepted: AcceptedLosses::default(),
            progress: Progress::default(),
        })
    }

    fn topic(&mut self, name: &Arc<str>) -> Result<Arc<Topic>> {
        if let Some(topic) = self.topics.get(name) {
            return Ok(Arc::clone(topic));
        }
        if self.topics.len() == MAX_CACHED_TOPICS {
            self.topics.clear();
        }
        let topic = Arc::new(Topic::new(&self.config, name)?);
        self.topics.insert(Arc::clone(name), Arc::clone(&topic));
        Ok(topic)
    }

    fn plan(&mut self, records: &[SinkRecord]) -> Result<()> {
        let identity = records
            .first()
            .map(|first| (first.at.clone(), first.offset, records.len()));
        if identity == self.pending.records {
            return Ok(());
        }

        self.pending = Pending::default();
        self.transaction_number += 1;
        for (index, record) in records.iter().enumerate() {
            let topic = self.topic(&record.record.topic)?;
            if let Err(error) = self.add(&topic, index, record) {
                self.reject(&topic, (index, record), error)?;
            }
        }

        self.pending.records = identity;
        Ok(())
    }

    fn add(&mut self, topic: &Arc<Topic>, index: usize, record: &SinkRecord) -> Result<()> {
        let (namespace, statements) = topic.statements(record)?;
        if statements.is_empty() && !record.record.value.value.is_null() {
            report::count_dropped(
                &mut self.progress,
                format!(
                    "an event that changes no single document, such as a drop, was not applied \
                     to `{namespace}`"
                ),
            );
        }

        let batches = &mut self.pending.batches;
        for (command, statement) in statements {
            if !batches
                .back()
                .is_some_and(|batch| batch.takes(topic, &namespace, command))
            {
                batches.push_back(Batch::new(topic, &namespace, command));
            }
            batches
                .back_mut()
                .expect("there is a batch")
                .push(index, statement);
        }
        Ok(())
    }

    /// Fails unless the record may be skipped, so that no later one overtakes it.
    fn reject(
        &mut self,
        topic: &Topic,
        (index, record): (usize, &SinkRecord),
        error: Error,
    ) -> Result<()> {
        let message = format!(
            "the record at offset {} of {} cannot be written",
            record.offset, record.at
        );
        match (
            topic.config.lowercase("mongo.errors.tolerance").as_str(),
            tolerates_errors(self.config.settings()),
        ) {
            ("none", _) | ("", false) => return Err(Error::new(message).because(error)),
            (_, true) => self.pending.reply.rejected.push((index, error)),
            (_, false) => {
                report::count_dropped(
                    &mut self.progress,
                    format!("{message}, and is skipped: {error}"),
                );
            }
        }
        Ok(())
    }

    fn report_gap(&mut self, Gap { loss_id, reason }: Gap) -> Result<()> {
        let message = format!("{reason}; reset the offsets to write its documents again");
        match loss_id.filter(|_| self.config.boolean("mainstem.fail.on.restore")) {
            Some(id) => self.accepted.check(&id, &message)?,
            None => report::warn(&mut self.progress, message),
        }
        Ok(())
    }

    /// The ids of `KafkaMetaDataStrategy` come again in a topic that was created again, and in
    /// another cluster.
    async fn check_ids(&mut self, records: &[SinkRecord]) -> Result<()> {
        let runs: Vec<&[SinkRecord]> = records.chunk_by(|a, b| a.at == b.at).collect();
        for run in runs {
            let at = &run[0].at;
            if self.begun.contains(at) {
                continue;
            }

            for record in run.iter().take(COMPARED_RECORDS) {
                let topic = self.topic(&record.record.topic)?;
                if topic.has_offsets_as_ids()
                    && let Ok((namespace, statements)) = topic.statements(record)
                    && let Some((_, statement)) = statements.first()
                    && collections::would_overwrite(&mut self.client, &namespace, statement).await?
                {
                    let topic_id = self.topic_ids.get(&*at.topic).map_or("", String::as_str);
                    let message = format!(
                        "`{namespace}` has another document for offset {} of {at}, as from an \
                         earlier topic or another cluster; the sink would overwrite those \
                         documents",
                        record.offset
                    );
                    self.accepted
                        .check(&format!("ids of {} {topic_id}", at.topic), &message)?;
                }
            }
            self.begun.insert(at.clone());
        }
        Ok(())
    }

    /// Stops before two keys become one document.
    async fn check_collations(&mut self) -> Result<()> {
        if self.merges_texts.len() >= MAX_CACHED_TOPICS {
            self.merges_texts.clear();
        }

        for batch in &self.pending.batches {
            let namespace = &batch.namespace;
            let merges = match self.merges_texts.get(namespace) {
                Some(known) => *known,
                None => collections::merges_texts(&mut self.client, namespace).await?,
            };
            self.merges_texts.insert(Arc::clone(namespace), merges);

            if merges && batch.has_text_keys() {
                let message = format!(
                    "the collation of `{namespace}` takes different texts for equal, so two keys \
                     can become one document; use a collection without a collation"
                );
                self.accepted
                    .check(&format!("collation of {namespace}"), &message)?;
            }
        }
        Ok(())
    }

    async fn write(&mut self, records: &[SinkRecord]) -> Result<SinkReply> {
        self.plan(records)?;
        while let Some(gap) = self.history.next_gap(&mut self.client).await? {
            self.report_gap(gap)?;
        }

        self.check_ids(records).await?;
        self.check_collations().await?;
        while let Some(batch) = self.pending.batches.front_mut() {
            let topic = Arc::clone(&batch.topic);
            let namespace = Arc::clone(&batch.namespace);
            collections::prepare(&mut self.client, &namespace, &topic.config).await?;
            let mut request = batch
                .request()
                .with("writeConcern", self.client.write_concern());
            if self.client.has_retryable_writes().await? {
                request = request
                    .with("lsid", self.session.clone())
                    .with("txnNumber", self.transaction_number);
            }

            let partitions: Vec<&TopicPartition> = batch
                .records
                .iter()
                .map(|index| &records[*index].at)
                .collect();
            if batch.deletes() {
                partitions
                    .iter()
                    .for_each(|at| self.history.forget_document(at));
            }

            let response = self.client.send(request).await?;
            let refused = batch.settle(&response)?;
            self.history.note_write(&namespace, &partitions, &response);
            self.transaction_number += 1;
            self.pending.batches.pop_front_if(|batch| batch.is_empty());
            for (index, error) in refused {
                self.reject(&topic, (index, &records[index]), error)?;
            }
            self.limit_rate(&topic.config);
        }

        self.history.watch(&mut self.client).await?;
        let mut reply = std::mem::take(&mut self.pending).reply;
        reply.rejected.cold_sort_by_key(|(index, _)| *index);
        reply.rejected.dedup_by_key(|(index, _)| *index);
        Ok(reply)
    }

    fn limit_rate(&mut self, config: &Config) {
        let every = config.count("rate.limiting.every.n");
        self.limited_requests += usize::from(every > 0);
        if self.limited_requests.checked_rem(every) == Some(0) {
            *self.pending.reply.pause.get_or_insert_default() +=
                config.millis("rate.limiting.timeout").unwrap_or_default();
        }
    }
}

impl SinkTask for Task {
    fn accept_losses(&mut self, accepted: &AcceptedLosses) {
        self.accepted = accepted.clone();
    }

    fn identify_topic(&mut self, topic: &str, identity: &TopicIdentity) {
        self.topic_ids.insert(
            topic.to_owned(),
            identity.topic_id.clone().unwrap_or_default(),
        );
    }

    fn progress(&self) -> Progress {
        let mut progress = self.progress.clone();
        progress.last_contact = self.client.last_contact;
        progress
    }

    fn max_batch_records(&self) -> usize {
        2000
    }

    fn restore(&mut self, at: &TopicPartition, committed: &CommittedPosition) {
        if committed.offset > 0 {
            self.begun.insert(at.clone());
        }
        self.history
            .restore(at, committed.bookmark.as_deref().unwrap_or_default());
    }

    fn bookmark(&self, at: &TopicPartition) -> Option<String> {
        self.history.bookmark(at)
    }

    fn put<'a>(&'a mut self, records: &'a [SinkRecord]) -> Step<'a, Result<SinkReply>> {
        Box::pin(async move {
            self.write(records)
                .await
                .map_err(Error::unrelated_to_record)
        })
    }

    fn call_again_at(&self) -> Option<Instant> {
        Some(self.history.check_at)
    }

    fn revoked<'a>(&'a mut self, partitions: &'a [TopicPartition]) -> Step<'a, Result<()>> {
        for at in partitions {
            self.begun.remove(at);
            self.history.forget(at);
        }
        self.pending = Pending::default();
        Box::pin(async { Ok(()) })
    }
}
