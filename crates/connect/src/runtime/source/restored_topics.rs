//! Stops a source whose topic was restored from a backup, while its positions went on, and
//! warns if the topic was created again.
//!
//! The leader epochs of a topic count its restores. That count is stored for each topic that the
//! connector writes to. The watch runs beside the task, so it also stops one that is idle.

use crate::{
    Error, Result,
    connector::Step,
    herder::TaskId,
    loss::AcceptedLosses,
    runtime::{
        losses::{Losses, OutputTopic},
        metrics::TaskMetrics,
    },
};
use client::{
    Admin, Cluster,
    admin::{DescribeTopicsOptions, TopicRef},
    restores::topic_restores,
};
use std::{collections::HashMap, sync::Arc, time::Duration};
use tokio::{
    sync::mpsc::UnboundedReceiver,
    time::{Instant, sleep, timeout},
};

const INTERVAL: Duration = Duration::from_secs(10);
/// The same while a topic has no stored count. It may not exist before its first record.
const NEW_TOPIC_INTERVAL: Duration = Duration::from_secs(1);
/// An outage must not hold up the start of a task. A later check tries again.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a topic that was created again needs attention.
const WARNING_TIME: Duration = Duration::from_secs(300);

pub(crate) struct TopicWatch<'a> {
    id: TaskId,
    metrics: Arc<TaskMetrics>,
    admin: Admin,
    losses: Losses<'a>,
    accepted: AcceptedLosses,
    /// What is stored of each topic, if anything is.
    topics: HashMap<String, Option<OutputTopic>>,
}

impl<'a> TopicWatch<'a> {
    /// Fails if a topic was restored while the connector was stopped.
    pub(crate) async fn start(
        (id, metrics): (TaskId, Arc<TaskMetrics>),
        cluster: &Cluster,
        losses: Losses<'a>,
        accepted: AcceptedLosses,
    ) -> Result<Self> {
        let stored = losses.output_topics().await?.into_iter();
        let mut watch = Self {
            id,
            metrics,
            admin: Admin::new(cluster),
            losses,
            accepted,
            topics: stored.map(|(name, topic)| (name, Some(topic))).collect(),
        };
        watch.check().await?;
        Ok(watch)
    }

    /// Runs a task until it ends or has a loss. `written` names each topic that it begins to use.
    pub(crate) async fn beside(
        self,
        task: Step<'_, Result<()>>,
        written: UnboundedReceiver<Arc<str>>,
    ) -> Result<()> {
        tokio::select! {
            outcome = task => outcome,
            loss = Box::pin(self.next_loss(written)) => Err(loss),
        }
    }

    async fn next_loss(mut self, mut written: UnboundedReceiver<Arc<str>>) -> Error {
        loop {
            let has_new_topic = self.topics.values().any(Option::is_none);
            let mut topics = Vec::new();
            tokio::select! {
                1.. = written.recv_many(&mut topics, usize::MAX) => {}
                () = sleep(if has_new_topic { NEW_TOPIC_INTERVAL } else { INTERVAL }) => {}
            }

            for topic in topics {
                self.topics.entry(topic.to_string()).or_default();
            }
            if let Err(loss) = self.check().await {
                return loss;
            }
            // A snapshot of many tables must not cause a lookup for each.
            sleep(NEW_TOPIC_INTERVAL / 4).await;
        }
    }

    async fn check(&mut self) -> Result<()> {
        let mut changed = Vec::new();
        for (topic, present) in self.look_up().await {
            let stored = self.topics.get(&topic).copied().flatten();
            if stored.is_some_and(|stored| stored.restores < present.restores) {
                let message = format!(
                    "`{topic}` was restored from a backup, so it lacks what the connector wrote after the restore point"
                );
                self.accepted.check(
                    &format!("restored topic:{topic}:{}", present.restores),
                    &message,
                )?;
            }
            let ids = stored.and_then(|stored| stored.id).zip(present.id);
            if ids.is_some_and(|(stored, present)| stored != present) {
                self.warn_of_new_topic(&topic);
            }
            if stored != Some(present) {
                changed.push((topic, present));
            }
        }

        // The commit of the positions reports a store that fails.
        if self.losses.store_output_topics(&changed).await.is_ok() {
            self.topics
                .extend(changed.into_iter().map(|(name, topic)| (name, Some(topic))));
        }
        Ok(())
    }

    /// People delete topics on purpose, so that is only worth a warning.
    fn warn_of_new_topic(&self, topic: &str) {
        let message = format!(
            "the topic {topic} was created again, so it can lack records that the source wrote before"
        );
        tracing::warn!(task = %self.id, "{message}");
        let expiry = Instant::now() + WARNING_TIME;
        self.metrics.health().warn(message, Some(expiry.into_std()));
    }

    /// Returns the present topics, as far as the cluster tells them.
    async fn look_up(&self) -> Vec<(String, OutputTopic)> {
        let names: Vec<_> = self.topics.keys().cloned().map(TopicRef::Name).collect();
        if names.is_empty() {
            return Vec::new();
        }
        let lookup = Box::pin(
            self.admin
                .describe_topics(&names, DescribeTopicsOptions::default()),
        );

        let mut found = Vec::new();
        for (_, described) in timeout(LOOKUP_TIMEOUT, lookup).await.into_iter().flatten() {
            if let Ok(topic) = described
                && let Some(epoch @ 0..) = topic
                    .partitions
                    .iter()
                    .map(|partition| partition.leader_epoch)
                    .max()
            {
                let present = OutputTopic {
                    id: Some(topic.id).filter(|id| !id.is_none()),
                    restores: topic_restores(epoch).into(),
                };
                found.push((topic.name, present));
            }
        }
        found
    }
}
