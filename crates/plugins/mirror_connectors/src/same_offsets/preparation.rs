//! Makes a topic of the target ready for the records of its source.
use super::{OffsetMirror, now_ms, one_line, pairs::Pair, plain_target, roles::Role};
use crate::{
    clusters,
    names::Patterns,
    topic_settings::{Change, portable, protects_records, value_of},
    topics::{partition_count, replication_factor, settings},
};
use client::{
    Topic,
    admin::{CreateOptions, NewPartitions, NewTopic},
};
use connect_api::{Error, Result};
use connector_support::kafka::failure;
use copies::{
    COPY_OF,
    ledger::{Entry, Progress},
};

/// How a topic of the source loses records on purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cleanup {
    /// `delete.retention.ms`, if the topic is compacted.
    pub tombstone_retention_ms: Option<i64>,
    /// Retention deletes no younger record. `None` if it also goes by size.
    pub min_age_ms: Option<i64>,
    /// Whether its consumers delete what they have processed.
    pub is_purged: bool,
}

impl OffsetMirror {
    /// Takes the next step towards a copy with all partitions. Returns whether there was one. Each
    /// step follows from what the clusters show, so the mirror can be killed between them.
    pub(super) async fn advance(&self, pair: &Pair) -> Result<bool> {
        let Some(target) = &pair.target else {
            self.create(pair).await?;
            return Ok(true);
        };

        match pair.role {
            Role::Candidate(_) if self.standby.has_copies => {
                let change = (COPY_OF.to_owned(), Some(pair.link.origin.clone()));
                self.topics().alter(&target.name, change).await?;
            }
            Role::Candidate(_) | Role::Copy if !pair.is_in_ledger => {
                self.link(pair, target).await?;
            }
            Role::Copy if target.partitions.len() < pair.source.partitions.len() => {
                let more = [NewPartitions {
                    topic: target.name.to_string(),
                    total: partition_count(&pair.source),
                    assignment: None,
                }];
                let added = self.topics().target.create_partitions(&more, false).await;
                added
                    .only()
                    .map_err(|error| failure("add partitions", error))?;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    async fn create(&self, pair: &Pair) -> Result<()> {
        let target = &self.topics().target;
        let replicas = replication_factor(&pair.source).max(2);
        let mark = (COPY_OF.to_owned(), pair.link.origin.clone());
        let topic = NewTopic {
            name: pair.source.name.to_string(),
            partitions: Some(partition_count(&pair.source)),
            replication_factor: clusters::replicas(
                &self.comparison.config,
                "replication.factor",
                replicas,
                target,
            ),
            configs: Vec::from_iter(self.standby.has_copies.then_some(mark)),
            ..NewTopic::default()
        };

        match target.create_topic(&topic, CreateOptions::default()).await {
            Err(error) if error.code() != Some(client::ErrorCode::TOPIC_ALREADY_EXISTS) => {
                Err(failure("create the copy", error))
            }
            _ => Ok(()),
        }
    }

    async fn link(&self, pair: &Pair, target: &Topic) -> Result<()> {
        if target.id.is_none() {
            return Err(Error::new(
                "the target has no topic ids; it needs Kafka 2.8 or later",
            ));
        }
        let mut link = pair.link.clone();
        if !self.standby.has_copies {
            link.producer_id =
                Some(plain_target::new_producer_id(self.topics().target.cluster()).await?);
        }

        // On the way back, the topic has been behind since its copy was last written.
        let sources = self.topics().source.list_topics().await?;
        let earlier = self
            .source_ledger
            .read(&sources)
            .await?
            .progress
            .remove(&pair.source.id.to_string());
        let earlier = earlier.filter(|_| link.reversals > 0);
        let progress = Progress {
            written_ms: now_ms(),
            complete_ms: earlier.map_or_else(now_ms, |it| it.written_ms),
            ..Progress::default()
        };

        let id = target.id.to_string();
        self.standby
            .ledger
            .write(&[Entry::Progress(id.clone(), progress), Entry::Link(id, link)])
            .await
    }

    /// Gives a copy the settings of its source. Fails only for those that protect records.
    pub(super) async fn copy_settings(&self, name: &str) -> Result<()> {
        let topics = self.topics();
        let changes = if self.standby.has_copies {
            // After a disaster, nobody can read them any more.
            self.final_settings(name).await?
        } else {
            let present = settings(&topics.target, name).await?;
            let wanted = portable(settings(&topics.source, name).await?, &present);
            topics.rules.while_copying(&wanted, &present)
        };

        for change in changes {
            let is_needed = protects_records(&change.0);
            match topics.alter(name, change).await {
                Err(error) if !is_needed => {
                    tracing::warn!(error = one_line(&error), "a setting is not copied");
                }
                altered => altered?,
            }
        }
        Ok(())
    }

    /// Returns the changes that a copy needs before it has producers.
    pub(super) async fn final_settings(&self, name: &str) -> Result<Vec<Change>> {
        let topics = self.topics();
        let present = settings(&topics.target, name).await?;
        let wanted = portable(settings(&topics.source, name).await?, &present);
        Ok(topics.rules.at_once(&wanted, &present))
    }

    pub(super) async fn cleanup(&self, name: &str) -> Result<Cleanup> {
        let settings = settings(&self.topics().source, name).await?;
        let policy = value_of(&settings, "cleanup.policy").unwrap_or("delete");
        let limit = |key: &str| {
            value_of(&settings, key)?
                .parse::<i64>()
                .ok()
                .filter(|it| *it >= 0)
        };
        let retention = |key: &str| limit(key).filter(|_| policy.contains("delete"));

        Ok(Cleanup {
            tombstone_retention_ms: policy
                .contains("compact")
                .then(|| limit("delete.retention.ms").unwrap_or(i64::MAX)),
            min_age_ms: retention("retention.bytes")
                .is_none()
                .then(|| retention("retention.ms").unwrap_or(i64::MAX)),
            is_purged: Patterns::purged_topics(&self.comparison.config)?.matches(name),
        })
    }
}
