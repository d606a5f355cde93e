//! Stops a source whose positions are ahead of a restored Kafka cluster.
//!
//! A standalone worker keeps positions in a file. After a restore they are ahead of the topics, and
//! nothing says which position belongs to the restore point. So the leader epoch of one written
//! topic is stored beside them, and compared at the start and at commits.

use crate::{Error, Result, loss::AcceptedLosses, runtime::losses::Losses};
use client::{
    Cluster, OnUnknownTopic,
    restores::{RestoreWatch, cluster_restores_between, highest_epoch},
};
use std::time::{Duration, Instant};
use tokio::time::timeout;

/// An outage must not hold up a commit. A later one checks again.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// A check reads the file of offsets and asks for metadata, so frequent commits share one.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// A task that has sent nothing for this long asks for metadata before it sends again.
const IDLE_TIME: Duration = Duration::from_secs(1);

pub(crate) struct RestoreCheck {
    watch: RestoreWatch,
    last_send: Instant,
    /// When the last check has passed. `None` while the epoch of a topic is not stored.
    last_check: Option<Instant>,
    cluster: Cluster,
    accepted: AcceptedLosses,
    /// The first topic that this task has written to.
    topic: Option<String>,
}

impl RestoreCheck {
    pub(crate) fn new(cluster: Cluster, accepted: AcceptedLosses) -> Self {
        Self {
            watch: RestoreWatch::new(&cluster),
            last_send: Instant::now(),
            last_check: None,
            cluster,
            accepted,
            topic: None,
        }
    }

    pub(super) fn note_topic(&mut self, topic: &str) {
        if self.topic.is_none() {
            self.topic = Some(topic.to_owned());
            self.last_check = None;
        }
    }

    /// Fails if the cluster was restored while the task ran. The next task reads its records again,
    /// so sending them now would repeat them, and put them before older ones.
    pub(super) async fn check_before_send(&mut self) -> Result<()> {
        // The watch must have seen the old epochs before the lookup replaces them.
        let is_idle = !self.watch.is_restored() && self.last_send.elapsed() >= IDLE_TIME;
        if is_idle && let Some(topic) = &self.topic {
            let lookup = Box::pin(self.cluster.fresh_topic(topic, OnUnknownTopic::Fail));
            let _ = timeout(LOOKUP_TIMEOUT, lookup).await;
        }
        self.last_send = Instant::now();

        if self.watch.is_restored() {
            return Err(Error::new(
                "Kafka was restored, so the task must start again from its stored offsets",
            ));
        }
        Ok(())
    }

    /// Fails if the cluster was restored since the last check, unless that loss is accepted.
    pub(super) async fn check(&mut self, losses: &Losses<'_>) -> Result<()> {
        let is_recent = self
            .last_check
            .is_some_and(|at| at.elapsed() < CHECK_INTERVAL);
        if is_recent && !self.watch.is_restored() {
            return Ok(());
        }

        let mut epochs = losses.written_epochs().await?;
        if let Some(topic) = &self.topic {
            epochs.entry(topic.clone()).or_insert(-1);
        }

        let are_all_stored = epochs.values().all(|epoch| *epoch >= 0);
        for (topic, stored) in epochs {
            let lookup = Box::pin(self.cluster.fresh_topic(&topic, OnUnknownTopic::Fail));
            let (id, present) = match timeout(LOOKUP_TIMEOUT, lookup).await {
                Ok(Ok(found)) => (found.id, highest_epoch(&found)),
                Ok(Err(_)) => continue,
                Err(_) => break,
            };

            if cluster_restores_between(stored, present) > 0 {
                let message = format!(
                    "Kafka was restored, and this worker's file of offsets was not, so `{topic}` \
                     lacks what the connector wrote after the restore point"
                );
                self.accepted
                    .check(&format!("restored:{id}:{stored}"), &message)?;
            }
            if present > stored {
                losses.store_written_epoch(&topic, present).await?;
            }
        }

        self.last_check = are_all_stored.then(Instant::now);
        Ok(())
    }
}
