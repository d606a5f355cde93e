//! Stops a source whose topic was restored from a backup, while its positions went on.
//!
//! The leader epochs of a topic count its restores. That count is stored for each topic that the
//! connector writes to. The watch runs beside the task, so it also stops one that is idle.

use crate::{Error, Result, connector::Step, loss::AcceptedLosses, runtime::losses::Losses};
use client::{
    Admin, Cluster,
    admin::{DescribeTopicsOptions, TopicRef},
    restores::topic_restores,
};
use std::{collections::HashMap, sync::Arc, time::Duration};
use tokio::{
    sync::mpsc::UnboundedReceiver,
    time::{sleep, timeout},
};

const INTERVAL: Duration = Duration::from_secs(10);
/// The same while a topic has no stored count. It may not exist before its first record.
const NEW_TOPIC_INTERVAL: Duration = Duration::from_secs(1);
/// An outage must not hold up the start of a task. A later check tries again.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct TopicWatch<'a> {
    admin: Admin,
    losses: Losses<'a>,
    accepted: AcceptedLosses,
    /// The stored count of each topic, if it has one.
    restores: HashMap<String, Option<i64>>,
}

impl<'a> TopicWatch<'a> {
    /// Fails if a topic was restored while the connector was stopped.
    pub(crate) async fn start(
        cluster: &Cluster,
        losses: Losses<'a>,
        accepted: AcceptedLosses,
    ) -> Result<Self> {
        let stored = losses.topic_restores().await?.into_iter();
        let mut watch = Self {
            admin: Admin::new(cluster),
            losses,
            accepted,
            restores: stored.map(|(topic, count)| (topic, Some(count))).collect(),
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
            let has_new_topic = self.restores.values().any(Option::is_none);
            let mut topics = Vec::new();
            tokio::select! {
                1.. = written.recv_many(&mut topics, usize::MAX) => {}
                () = sleep(if has_new_topic { NEW_TOPIC_INTERVAL } else { INTERVAL }) => {}
            }

            for topic in topics {
                self.restores.entry(topic.to_string()).or_default();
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
            let stored = self.restores.get(&topic).copied().flatten();
            if stored.is_some_and(|stored| stored < present) {
                let message = format!(
                    "`{topic}` was restored from a backup, so it lacks what the connector wrote after the restore point"
                );
                self.accepted
                    .check(&format!("restored topic:{topic}:{present}"), &message)?;
            }
            if stored != Some(present) {
                changed.push((topic, present));
            }
        }

        // The commit of the positions reports a store that fails.
        if self.losses.store_topic_restores(&changed).await.is_ok() {
            self.restores.extend(
                changed
                    .into_iter()
                    .map(|(topic, count)| (topic, Some(count))),
            );
        }
        Ok(())
    }

    /// Returns the present counts, as far as the cluster tells them.
    async fn look_up(&self) -> Vec<(String, i64)> {
        let names: Vec<_> = self.restores.keys().cloned().map(TopicRef::Name).collect();
        if names.is_empty() {
            return Vec::new();
        }
        let lookup = Box::pin(
            self.admin
                .describe_topics(&names, DescribeTopicsOptions::default()),
        );

        let mut counts = Vec::new();
        for (_, described) in timeout(LOOKUP_TIMEOUT, lookup).await.into_iter().flatten() {
            if let Ok(topic) = described
                && let Some(epoch @ 0..) = topic
                    .partitions
                    .iter()
                    .map(|partition| partition.leader_epoch)
                    .max()
            {
                counts.push((topic.name, topic_restores(epoch).into()));
            }
        }
        counts
    }
}
