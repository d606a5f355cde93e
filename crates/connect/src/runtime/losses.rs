//! Keeps the losses of a connector, so that they outlive restarts of tasks and workers. For a sink,
//! it also keeps the ids of its topics, and the resets of its offsets. For each connector, it keeps
//! the generation of its defaults. For a sink of SQL, it keeps what its relative paths have meant.
//!
//! They are in the worker's store of source offsets, under a name that no connector has. Kafka
//! Connect ignores them there.

use super::offsets::{Changes, LOSSES_PREFIX, OffsetStore};
use crate::{
    Error, Result,
    loss::{AcceptedLosses, TopicIdentity},
    record::{Document, SourceOffsets, document},
    settings::old_defaults::Generation,
};
use base::ColdSort;
use client::{TopicId, TopicPartition};
use connect_api::{resets::OffsetResets, status::loss_trace};
use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

/// The member of a key that names the topic of a reset. It is null for a reset of all topics.
const RESET: &str = "reset";
const DEFAULTS: &str = "defaults";
/// The member of a key that names the setting of a [`RecordedPath`].
const PATH: &str = "path_setting";
/// The member of a key that names a topic for which a sink has committed an offset.
const COMMITTED: &str = "committed_topic";
/// The member of a key that names a topic to which a source has written.
const OUTPUT: &str = "output_topic";
/// The member of a key that names the topic of a [`Tail`].
const TAIL: &str = "tail_topic";
const MAX_ATTEMPTS: u32 = 10;
const BACKOFF: Duration = Duration::from_secs(1);

pub(crate) struct Losses<'a> {
    store: &'a dyn OffsetStore,
    connector: &'a str,
}

/// What a relative path has meant.
pub(crate) struct RecordedPath {
    /// The id of the sink, and the path as it is written.
    pub(crate) origin: String,
    pub(crate) absolute: String,
}

/// Which history of a topic has the records of a source.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct OutputTopic {
    /// Old brokers tell none.
    pub(crate) id: Option<TopicId>,
    /// How often the topic was restored from a backup.
    pub(crate) restores: i64,
}

/// How far a source task has written a partition.
#[derive(Clone)]
pub(crate) struct Tail {
    pub(crate) topic_id: TopicId,
    /// An epoch in which the log had all these records.
    pub(crate) leader_epoch: i32,
    pub(crate) end: i64,
}

struct Loss {
    id: String,
    message: String,
    is_accepted: bool,
}

impl<'a> Losses<'a> {
    pub(crate) fn new(store: &'a dyn OffsetStore, connector: &'a str) -> Self {
        Self { store, connector }
    }

    /// Returns the accepted losses for the start of a task. Fails if there is another one.
    pub(crate) async fn check(&self) -> Result<AcceptedLosses> {
        let mut accepted = AcceptedLosses::default();
        let mut open = Vec::new();
        for loss in self.read().await? {
            if loss.is_accepted {
                accepted.insert(&loss.id);
            } else {
                open.push(loss.message);
            }
        }
        if open.is_empty() {
            Ok(accepted)
        } else {
            Err(self.failure(&open.join("; ")))
        }
    }

    /// Stores a loss, and returns the error for the status of its task. `trace` has no secrets.
    pub(crate) async fn record(&self, id: &str, trace: &str) -> Error {
        let loss = Loss {
            id: id.to_owned(),
            message: trace.replace("\nCaused by", "").replace('\n', " "),
            is_accepted: false,
        };
        let failure = self.failure(&loss.message);
        let losses = [loss];

        for _ in 0..MAX_ATTEMPTS {
            let Err(error) = self.write(&losses).await else {
                return failure;
            };
            tracing::error!(
                connector = self.connector,
                loss = trace,
                error = error.trace(),
                "cannot store a loss"
            );
            tokio::time::sleep(BACKOFF).await;
        }
        failure.because("the loss could not be stored, so a restart may pass it")
    }

    /// Accepts all open losses, and returns their messages.
    pub(crate) async fn accept(&self) -> Result<Vec<String>> {
        let open = self
            .read()
            .await?
            .into_iter()
            .filter(|loss| !loss.is_accepted);
        let accepted: Vec<_> = open
            .map(|loss| Loss {
                is_accepted: true,
                ..loss
            })
            .collect();
        self.write(&accepted).await?;
        Ok(accepted.into_iter().map(|loss| loss.message).collect())
    }

    /// Forgets all losses and topics, because the offsets that they were about have been replaced.
    pub(crate) async fn forget(&self) -> Result<()> {
        self.change(
            self.entries()
                .await?
                .into_keys()
                .filter(|key| {
                    ![RESET, DEFAULTS, PATH]
                        .into_iter()
                        .any(|it| key.contains_key(it))
                })
                .map(|key| (key, None))
                .collect(),
        )
        .await
    }

    pub(crate) async fn generation(&self) -> Result<Option<Generation>> {
        let entries = self.entries().await?;
        let found = entries.iter().find(|(key, _)| key.contains_key(DEFAULTS));
        Ok(found.and_then(|(_, value)| integer(value, "generation")))
    }

    pub(crate) async fn store_generation(&self, generation: Generation) -> Result<()> {
        let key = document([(DEFAULTS, true.into())]);
        let value = document([("generation", generation.into())]);
        self.change(vec![(key.into(), Some(value))]).await
    }

    pub(crate) async fn path(&self, setting: &str) -> Result<Option<RecordedPath>> {
        let entries = self.entries().await?;
        let found = entries
            .iter()
            .find(|(key, _)| text(key, PATH).as_deref() == Some(setting));
        Ok(found.and_then(|(_, value)| {
            Some(RecordedPath {
                origin: text(value, "origin")?,
                absolute: text(value, "absolute")?,
            })
        }))
    }

    pub(crate) async fn store_path(&self, setting: &str, path: &RecordedPath) -> Result<()> {
        let key = document([(PATH, setting.into())]);
        let value = document([
            ("origin", path.origin.as_str().into()),
            ("absolute", path.absolute.as_str().into()),
        ]);
        self.change(vec![(key.into(), Some(value))]).await
    }

    pub(crate) async fn resets(&self) -> Result<OffsetResets> {
        let mut resets = OffsetResets::default();
        for (key, value) in self.entries().await? {
            if key.contains_key(RESET)
                && let Some(number) = integer(&value, "number")
            {
                resets.insert(partition(&key, RESET), number);
            }
        }
        Ok(resets)
    }

    /// Notes that a person has set the offsets of these partitions. `None` stands for all.
    pub(crate) async fn store_reset(
        &self,
        partitions: &[Option<TopicPartition>],
        now_ms: i64,
    ) -> Result<()> {
        let number = self.resets().await?.next_number(now_ms);
        let mut changes = Changes::new();
        for at in partitions {
            let key = document([
                (RESET, at.as_ref().map(|at| &*at.topic).into()),
                ("partition", at.as_ref().map(|at| at.partition).into()),
            ]);
            changes.push((key.into(), Some(document([("number", number.into())]))));
        }
        self.change(changes).await
    }

    /// Returns the topics that a sink has read, by their names.
    pub(crate) async fn topics(&self) -> Result<HashMap<String, TopicIdentity>> {
        let mut topics = HashMap::new();
        for (key, value) in self.entries().await? {
            if let Some(topic) = text(&key, "topic") {
                topics.insert(
                    topic,
                    TopicIdentity {
                        cluster_id: text(&value, "cluster_id"),
                        topic_id: text(&value, "topic_id"),
                    },
                );
            }
        }
        Ok(topics)
    }

    pub(crate) async fn store_topics(&self, topics: &[(Arc<str>, TopicIdentity)]) -> Result<()> {
        let mut changes = Changes::new();
        for (
            topic,
            TopicIdentity {
                cluster_id,
                topic_id,
            },
        ) in topics
        {
            let ids = document([
                ("cluster_id", cluster_id.clone().into()),
                ("topic_id", topic_id.clone().into()),
            ]);
            changes.push((document([("topic", (&**topic).into())]).into(), Some(ids)));
        }
        self.change(changes).await
    }

    /// Returns the partitions for which a sink has committed, each with the id of its topic then.
    pub(crate) async fn committed_partitions(&self) -> Result<HashMap<TopicPartition, String>> {
        let mut partitions = HashMap::new();
        for (key, value) in self.entries().await? {
            partitions.extend(partition(&key, COMMITTED).zip(text(&value, "topic_id")));
        }
        Ok(partitions)
    }

    pub(crate) async fn store_committed_partitions(
        &self,
        partitions: &[(TopicPartition, String)],
    ) -> Result<()> {
        let mut changes = Changes::new();
        for (at, topic_id) in partitions {
            let key = document([
                (COMMITTED, (*at.topic).into()),
                ("partition", at.partition.into()),
            ]);
            let value = document([("topic_id", topic_id.as_str().into())]);
            changes.push((key.into(), Some(value)));
        }
        self.change(changes).await
    }

    /// Returns topics that a source has written to, each with its leader epoch at that time.
    pub(crate) async fn written_epochs(&self) -> Result<HashMap<String, i32>> {
        let mut epochs = HashMap::new();
        for (key, value) in self.entries().await? {
            let epoch = value
                .get("leader_epoch")
                .and_then(|epoch| i32::try_from(epoch.as_i64()?).ok());
            epochs.extend(text(&key, "written_topic").zip(epoch));
        }
        Ok(epochs)
    }

    pub(crate) async fn store_written_epoch(&self, topic: &str, epoch: i32) -> Result<()> {
        let key = document([("written_topic", topic.into())]);
        let value = document([("leader_epoch", epoch.into())]);
        self.change(vec![(key.into(), Some(value))]).await
    }

    /// Returns all topics that a source has written to.
    pub(crate) async fn output_topics(&self) -> Result<HashMap<String, OutputTopic>> {
        let mut topics = HashMap::new();
        for (key, value) in self.entries().await? {
            let topic = integer(&value, "restores").map(|restores| OutputTopic {
                id: text(&value, "topic_id").and_then(|id| id.parse().ok()),
                restores,
            });
            topics.extend(text(&key, OUTPUT).zip(topic));
        }
        Ok(topics)
    }

    pub(crate) async fn store_output_topics(&self, topics: &[(String, OutputTopic)]) -> Result<()> {
        let mut changes = Changes::new();
        for (name, topic) in topics {
            let key = document([(OUTPUT, name.as_str().into())]);
            let value = document([
                ("restores", topic.restores.into()),
                ("topic_id", topic.id.map(|id| id.to_string()).into()),
            ]);
            changes.push((key.into(), Some(value)));
        }
        self.change(changes).await
    }

    pub(crate) async fn tails(&self, task: usize) -> Result<BTreeMap<TopicPartition, Tail>> {
        let mut tails = BTreeMap::new();
        for (key, value) in self.entries().await? {
            if integer(&key, "task") == i64::try_from(task).ok() {
                tails.extend(partition(&key, TAIL).zip(Tail::read(&value)));
            }
        }
        Ok(tails)
    }

    /// `None` removes the tail of its partition.
    pub(crate) async fn store_tails(
        &self,
        task: usize,
        tails: &[(&TopicPartition, Option<&Tail>)],
    ) -> Result<()> {
        let mut changes = Changes::new();
        for (at, tail) in tails {
            let key = document([
                (TAIL, (*at.topic).into()),
                ("partition", at.partition.into()),
                ("task", task.into()),
            ]);
            changes.push((key.into(), tail.map(Tail::value)));
        }
        self.change(changes).await
    }

    fn failure(&self, message: &str) -> Error {
        let message = message.trim_end_matches('.');
        let name = self.connector;
        let how_to_accept = format!("`mainstem connect accept-loss {name}`, or set its offsets");
        Error::new(loss_trace(message, &how_to_accept)).without_restart()
    }

    fn name(&self) -> String {
        format!("{LOSSES_PREFIX}{}", self.connector)
    }

    async fn entries(&self) -> Result<SourceOffsets> {
        self.store.read_losses(&self.name()).await?.parse()
    }

    async fn read(&self) -> Result<Vec<Loss>> {
        let mut losses = Vec::new();
        for (key, value) in self.entries().await? {
            let Some(id) = text(&key, "loss") else {
                continue;
            };
            let is_accepted = value
                .get("accepted")
                .is_some_and(|accepted| *accepted == true);
            losses.push(Loss {
                id,
                message: text(&value, "message").unwrap_or_default(),
                is_accepted,
            });
        }

        losses.cold_sort_by(|a, b| a.id.cmp(&b.id));
        Ok(losses)
    }

    async fn write(&self, losses: &[Loss]) -> Result<()> {
        let changes = losses
            .iter()
            .map(|loss| {
                (
                    document([("loss", loss.id.as_str().into())]).into(),
                    Some(loss.value()),
                )
            })
            .collect();
        self.change(changes).await
    }

    async fn change(&self, changes: Changes) -> Result<()> {
        if changes.is_empty() {
            Ok(())
        } else {
            self.store.write(&self.name(), changes).await
        }
    }
}

impl Tail {
    fn read(value: &Document) -> Option<Self> {
        Some(Self {
            topic_id: text(value, "topic_id")?.parse().ok()?,
            leader_epoch: integer(value, "leader_epoch")?.try_into().ok()?,
            end: integer(value, "end")?,
        })
    }

    fn value(&self) -> Document {
        document([
            ("topic_id", self.topic_id.to_string().into()),
            ("leader_epoch", self.leader_epoch.into()),
            ("end", self.end.into()),
        ])
    }
}

impl Loss {
    fn value(&self) -> Document {
        document([
            ("message", self.message.as_str().into()),
            ("accepted", self.is_accepted.into()),
        ])
    }
}

fn text(document: &Document, key: &str) -> Option<String> {
    document.get(key)?.as_str().map(str::to_owned)
}

/// Reads a partition from a key that names its topic in this member.
fn partition(key: &Document, topic_member: &str) -> Option<TopicPartition> {
    let index = i32::try_from(integer(key, "partition")?).ok()?;
    Some(TopicPartition::new(text(key, topic_member)?, index))
}

fn integer(document: &Document, key: &str) -> Option<i64> {
    document.get(key)?.as_i64()
}

/// Returns the first error of a task's work and of its last commit. A loss goes before any other.
pub(crate) fn worse(work: Result<()>, commit: Result<()>) -> Result<()> {
    let is_loss = |result: &Result<()>| {
        result
            .as_ref()
            .is_err_and(|error| error.loss_id().is_some())
    };
    if is_loss(&commit) && !is_loss(&work) {
        commit
    } else {
        work.and(commit)
    }
}
