//! What a sink does when its position is not in the log any more.
//!
//! | the log | the sink |
//! |---|---|
//! | was created again | reads the new one from its beginning |
//! | has deleted records that were not written | warns or fails, as `errors.deleted.records` says |
//! | has lost its end, which the sink has written | fails with a loss |

use super::{Next, Sink, logs::TRUNCATED};
use crate::{Error, Result, loss::TopicChange, runtime::losses::Losses};
use base::CollectOrdered;
use client::{
    Consumer, TopicPartition,
    consumer::{Position, Start},
};
use std::time::{Duration, SystemTime};
use tokio::time::{Instant, timeout_at};

/// How long a task looks for further truncated partitions, so that one decision covers them all.
const SURVEY_TIME: Duration = Duration::from_secs(1);

/// A position that its log does not have.
pub(super) struct Gap {
    pub(super) at: TopicPartition,
    pub(super) offset: i64,
    /// The first offset with a record that the sink may not have seen.
    pub(super) resume: i64,
}

impl Gap {
    fn of(error: &client::Error) -> Option<Self> {
        let (partition, offset, resume) = match error {
            client::Error::OffsetOutOfRange {
                partition,
                offset,
                earliest,
                ..
            } => (partition, *offset, *earliest),
            client::Error::LogTruncated {
                partition,
                offset,
                divergent,
            } => (partition, *offset, divergent.unwrap_or(0)),
            _ => return None,
        };

        let (topic, number) = partition.rsplit_once('-')?;
        Some(Self {
            at: TopicPartition::new(topic, number.parse().ok()?),
            offset,
            resume,
        })
    }
}

impl Sink {
    /// Handles an error of the consumer.
    pub(super) async fn recover(
        &mut self,
        consumer: &mut Consumer,
        error: client::Error,
    ) -> Result<()> {
        let Some(gap) = Gap::of(&error) else {
            return Err(error.into());
        };
        let Gap { at, offset, resume } = &gap;

        // The partition may have been moved since.
        if !consumer.assignment().contains(at)
            || consumer
                .position(at)
                .is_some_and(|position| position.offset != *offset)
        {
            return Ok(());
        }

        if resume < offset {
            return Err(self.lose_tails(consumer, vec![gap]).await);
        }
        if resume > offset {
            let message = format!(
                "Kafka has deleted the offsets {offset} to {} of {at} before the sink read them",
                resume - 1
            );
            self.note_deletion(&format!("{at} from {offset} to {resume}"), message)?;
        }

        let start = self.logs.reset.start(SystemTime::now()).ok_or(error)?;
        Ok(consumer.seek_to(&[gap.at], start).await?)
    }

    /// Reports the topics that were created again while the sink was stopped. Kafka deletes a
    /// group's offsets with their topic, so the worker stores the ids itself.
    pub(super) async fn compare_stored_topics(&mut self) -> Result<()> {
        let mut topics = self.logs.take_new_identities();
        if topics.is_empty() {
            return Ok(());
        }

        let losses = Losses::new(&*self.logs.store, &self.context.id.connector);
        let stored = losses.topics().await?;
        topics.retain(|(topic, identity)| stored.get(&**topic) != Some(identity));
        for (topic, identity) in &topics {
            if let Some(old) = stored.get(&**topic)
                && identity.change_since(old) == Some(TopicChange::Recreated)
            {
                self.note_new_topic(topic, old.topic_id.as_deref().unwrap_or_default())?;
            }
        }

        if let Err(error) = losses.store_topics(&topics).await {
            self.warn(format!(
                "a topic that is created again while the sink is stopped goes unnoticed: {error}"
            ));
        }
        Ok(())
    }

    fn note_new_topic(&self, topic: &str, old_id: &str) -> Result<()> {
        let message = format!(
            "the topic {topic} was created again; records of the old one that the sink had not \
             written are gone"
        );
        self.note_deletion(&format!("topic {old_id}"), message)
    }

    pub(super) fn note_deletion(&self, id: &str, message: String) -> Result<()> {
        /// How long a deletion that nobody has accepted needs attention.
        const RECENT: Duration = Duration::from_secs(300);
        let mut expiry = Instant::now();
        if self.logs.fails_on_deletion {
            self.logs.accepted.check(id, &message)?;
        } else {
            expiry += RECENT;
        }
        self.warn_until(message, Some(expiry));
        Ok(())
    }

    pub(super) fn warn(&self, message: String) {
        self.warn_until(message, None);
    }

    fn warn_until(&self, message: String, expiry: Option<Instant>) {
        tracing::warn!(task = %self.context.id, "{message}");
        self.context
            .metrics
            .health()
            .warn(message, expiry.map(Instant::into_std));
    }

    /// Moves the group to where the logs have parted, because nobody can find that place once they
    /// have grown again.
    pub(super) async fn lose_tails(&mut self, consumer: &mut Consumer, gaps: Vec<Gap>) -> Error {
        let Gap { at, offset, resume } = &gaps[0];
        let id = format!("{at} before {offset}");
        let mut message = format!(
            "the log of {at} has lost its end: the sink was at offset {offset}, and may have \
             written records that Kafka no longer has; it would go on at offset {resume}"
        );
        let mut resumes = gaps
            .into_iter()
            .map(|gap| (gap.at, gap.resume))
            .collect_map();
        let deadline = Instant::now() + SURVEY_TIME;

        while Instant::now() < deadline
            && let Ok(event) = timeout_at(deadline, consumer.next_event()).await
        {
            let gap = event
                .err()
                .as_ref()
                .and_then(Gap::of)
                .filter(|gap| gap.resume < gap.offset);
            resumes.extend(gap.map(|gap| (gap.at, gap.resume)));
        }

        if resumes.len() > 1 {
            message += &format!(", and likewise in {} more partitions", resumes.len() - 1);
        }

        // What the task has taken of the common part must not come again.
        if let Err(error) = self.commit(consumer).await {
            message += &format!("; the last flush has failed: {error}");
        }

        let commit = |(at, resume): (TopicPartition, i64)| {
            // What the sink has not made durable comes again.
            let offset = self
                .committed
                .get(&at)
                .map_or(0, |committed| resume.min(*committed));
            self.taken.remove(&at);
            let commit =
                self.logs
                    .commit(&at, offset.into(), Some((TRUNCATED, id.as_str().into())));
            (at, commit)
        };

        let commits = resumes.into_iter().map(commit).collect_map();
        if let Err(error) = consumer.commit_offsets(&commits).await {
            message +=
                &format!("; set that offset yourself, because it could not be committed: {error}");
        }
        Error::loss(&id, message)
    }

    /// Writes what was read of a deleted topic, and begins with the new one of its name.
    pub(super) async fn follow_new_topic(
        &mut self,
        consumer: &mut Consumer,
        topic: &str,
    ) -> Result<()> {
        while self.has_records() && !self.context.is_paused() {
            if self.batch.is_empty() {
                self.convert().await?;
            }
            if !matches!(self.put(consumer, false, 0).await?, Next::Continue) {
                break;
            }
        }

        self.commit(consumer).await?;
        let partitions: Vec<_> = self
            .partitions
            .iter()
            .filter(|at| *at.topic == *topic)
            .cloned()
            .collect();
        self.give_up(&partitions).await?;

        let old = self.logs.forget(topic);
        self.note_new_topic(topic, &old.to_string())?;
        let count = self.logs.partition_count(topic);
        let assignment = consumer.assignment();
        let exists = |at: &TopicPartition| {
            assignment.contains(at)
                && usize::try_from(at.partition).is_ok_and(|index| index < count)
        };
        let partitions: Vec<_> = partitions.into_iter().filter(exists).collect();
        consumer.seek_to(&partitions, Start::Earliest).await?;

        // A deleted topic that has come back has the group's offsets again.
        for (at, commit) in consumer.committed(partitions.clone()).await? {
            let leader_epoch = Some(commit.leader_epoch).filter(|epoch| *epoch >= 0);
            consumer.seek(
                &at,
                Position {
                    offset: commit.offset,
                    leader_epoch,
                },
            )?;
        }
        self.assigned(consumer, &partitions).await
    }
}
