//! Writes the records that a share group has given up to its dead letter queue (KIP-1191).
//!
//! A record is stored as archiving before its dead letter is written, and as archived afterwards.
//! So after a failover a dead letter can be written twice, but is never missing.
//!
//! An outage of the queue is waited out, and the window of the partition stands still meanwhile. If
//! the settings do not allow the write, the records are archived without dead letters, as in Kafka,
//! and that is logged and counted.
mod batch;

use self::batch::{DeadLetterBatch, Originals};
use super::partition::{LoadedPartition, Shared};
use crate::{
    cluster::{dynamic_config, topic_creation::TopicCreator},
    context::NodeContext,
    coordinators::persister::ShareError,
    partitions::{
        batch_writer::BatchWriter,
        topics::{Topic, Topics},
    },
};
use group::share::locks::DeadLetters;
use protocol::{
    CreateTopicsRequest, ErrorCode, Message,
    create_topics::request::{CreatableTopic, CreatableTopicConfig},
};
use std::{
    collections::VecDeque,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};
use tokio::sync::mpsc::UnboundedReceiver;
use wire::Text;

const TIMEOUT_MS: u16 = 10_000;
const FIRST_BACKOFF: Duration = Duration::from_millis(50);
const MAX_BACKOFF: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct DeadLetterWriter {
    node: Arc<NodeContext>,
    topics: Arc<Topics>,
    topic_creator: Arc<TopicCreator>,
    writer: BatchWriter,
}

impl DeadLetterWriter {
    pub(super) fn new(
        node: Arc<NodeContext>,
        topics: Arc<Topics>,
        topic_creator: Arc<TopicCreator>,
    ) -> Self {
        Self {
            writer: BatchWriter::new(node.clone(), topics.clone()),
            node,
            topics,
            topic_creator,
        }
    }

    /// Writes the dead letters of one share partition in order, until it is closed.
    pub(super) async fn run(
        self: Arc<Self>,
        shared: Arc<Shared>,
        loaded: Arc<LoadedPartition>,
        mut receiver: UnboundedReceiver<DeadLetters>,
    ) {
        let group = &loaded.key.group_id;
        let partition = loaded.partition.log.partition();
        let mut queue = VecDeque::new();
        let mut backoff = FIRST_BACKOFF;

        // After a refusal, the records that were waiting then are written one by one.
        let mut singles = 0;
        while !loaded.is_closed() && loaded.partition.leads() {
            if queue.is_empty() {
                let Some(letters) = receiver.recv().await else {
                    return;
                };
                queue.push_back(letters);
            }

            queue.extend(std::iter::from_fn(|| receiver.try_recv().ok()));
            let max_records = if singles > 0 { 1 } else { i32::MAX };
            let count = match Box::pin(self.write(&loaded, &queue, max_records)).await {
                Ok(count) => {
                    shared
                        .counters
                        .dead_letters
                        .fetch_add(count.unsigned_abs(), Relaxed);
                    count
                }
                Err(error) if error.code.retriable() => {
                    if backoff == FIRST_BACKOFF {
                        tracing::warn!(%group, %partition, %error, "the dead letter queue is not available; retrying");
                    }
                    tokio::time::sleep(backoff).await;
                    backoff = MAX_BACKOFF.min(backoff * 2);
                    continue;
                }
                Err(error) if singles == 0 && is_about_record(&error) => {
                    singles = queue
                        .iter()
                        .map(|letters| letters.offsets.end - letters.offsets.start)
                        .sum();
                    continue;
                }
                Err(error) => {
                    let offsets = &queue[0].offsets;
                    let count = if is_about_record(&error) {
                        1
                    } else {
                        offsets.end - offsets.start
                    };
                    let first = offsets.start;
                    let last = offsets.start.plus(count - 1);
                    tracing::error!(%group, %partition, %first, %last, %error, "records are archived without dead letters");
                    shared
                        .counters
                        .dropped_dead_letters
                        .fetch_add(count.unsigned_abs(), Relaxed);
                    count
                }
            };
            backoff = FIRST_BACKOFF;
            singles = i64::max(singles - count, 0);
            archive(&loaded, &mut queue, count);
        }
    }

    /// Writes one batch from the front of the queue. Returns how many records it had.
    async fn write(
        &self,
        loaded: &LoadedPartition,
        queue: &VecDeque<DeadLetters>,
        max_records: i32,
    ) -> Result<i64, ShareError> {
        let settings = self.node.group_settings(loaded.key.group_id.as_str());
        let topic = self
            .target(&settings.errors_deadletterqueue_topic_name)
            .await?;
        let originals = settings
            .errors_deadletterqueue_copy_record_enable
            .then(Originals::default);
        let max_bytes = topic.config.max_message_bytes.as_usize();
        let (records, count) =
            DeadLetterBatch::new(loaded, originals, max_bytes, self.node.now_ms())
                .fill(queue, max_records)
                .await?;
        let partitions = i32::try_from(topic.partition_count).unwrap_or(i32::MAX);
        let index = loaded
            .key
            .partition
            .checked_rem(partitions)
            .ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        let written = self.writer.write(&topic.name, index, records).await;
        written.map_err(|error| ShareError::new(error.code, error.message))?;
        Ok(count)
    }

    /// Returns the topic of this name if it may take dead letters. Creates it if that is allowed.
    async fn target(&self, name: &str) -> Result<Arc<Topic>, ShareError> {
        let refused = |message: String| Err(ShareError::new(ErrorCode::INVALID_CONFIG, message));
        let image = self.node.image();
        let config =
            dynamic_config::current(&self.node, &image).map(|config| config.modern_groups());
        let config = config.unwrap_or_else(|_| self.node.config.modern_groups());
        let prefix = &config.errors_deadletterqueue_topic_name_prefix;
        if name.is_empty() || name.starts_with("__") || !name.starts_with(prefix.as_str()) {
            return refused(format!(
                "`{name}` cannot be a dead letter queue; set errors.deadletterqueue.topic.name \
                 to a name that begins with `{prefix}`"
            ));
        }

        if image.topic_id(name).is_some() {
            // The table of topics must not be older than the group's settings.
            self.node.wait_until_applied(image.last_offset()).await;
        } else if config.errors_deadletterqueue_auto_create_topics_enable {
            self.create(name).await?;
        } else {
            return refused(format!(
                "topic `{name}` does not exist; create it, or set \
                 errors.deadletterqueue.auto.create.topics.enable=true"
            ));
        }

        let topic = self
            .topics
            .load()
            .by_name(name)
            .cloned()
            .ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        if !topic.config.errors_deadletterqueue_group_enable {
            return refused(format!(
                "topic `{name}` takes no dead letters; set \
                 errors.deadletterqueue.group.enable=true for it"
            ));
        }
        Ok(topic)
    }

    async fn create(&self, name: &str) -> Result<(), ShareError> {
        let configs = [
            ("errors.deadletterqueue.group.enable", "true"),
            ("message.timestamp.type", "CreateTime"),
        ]
        .map(|(name, value)| CreatableTopicConfig {
            name: Text::from_static(name),
            value: Some(Text::from_static(value)),
        });

        let topic = CreatableTopic {
            name: Text::copy_from(name),
            num_partitions: -1,
            replication_factor: -1,
            configs: configs.into(),
            ..Default::default()
        };

        let request = CreateTopicsRequest {
            topics: vec![topic],
            timeout_ms: TIMEOUT_MS.into(),
            ..Default::default()
        };
        let response = self
            .topic_creator
            .create(None, request, *CreateTopicsRequest::VERSIONS.end(), None)
            .await;
        let Some(result) = response.topics.first() else {
            return Ok(());
        };

        let code = match ErrorCode(result.error_code) {
            ErrorCode::NONE | ErrorCode::TOPIC_ALREADY_EXISTS => return Ok(()),
            // Brokers are away, and will be back.
            ErrorCode::INVALID_REPLICATION_FACTOR => ErrorCode::NOT_ENOUGH_REPLICAS,
            code => code,
        };
        let reason = result.error_message.as_deref().unwrap_or(code.message());
        Err(ShareError::new(
            code,
            format!("topic `{name}` was not created: {reason}"),
        ))
    }
}

/// Whether the queue may take other records than those that it has refused.
fn is_about_record(error: &ShareError) -> bool {
    [
        ErrorCode::INVALID_RECORD,
        ErrorCode::MESSAGE_TOO_LARGE,
        ErrorCode::RECORD_LIST_TOO_LARGE,
    ]
    .contains(&error.code)
}

/// Completes the first `count` records of the queue.
fn archive(loaded: &LoadedPartition, queue: &mut VecDeque<DeadLetters>, mut count: i64) {
    let mut done = Vec::new();
    while count > 0
        && let Some(DeadLetters { offsets, .. }) = queue.front_mut()
    {
        let end = offsets.end.min(offsets.start.plus(count));
        count -= end - offsets.start;
        done.push(std::mem::replace(&mut offsets.start, end)..end);
        if offsets.is_empty() {
            queue.pop_front();
        }
    }
    loaded.update(|locks, _| done.into_iter().for_each(|offsets| locks.archive(offsets)));
}
