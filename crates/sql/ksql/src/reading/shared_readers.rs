//! One reader of a topic for all push queries that follow it.
//!
//! The reader never waits for anybody. Each follower has a position in a ring of the latest
//! records; who is overtaken by the reader learns how many records it has missed.
use super::ordered::{self, Extent, Input};
use parking_lot::Mutex;
use sql_runtime::cluster::interface::{Cluster, ClusterError, Read, StartAt, TopicRecord};
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::broadcast;

/// Records that a follower may be behind.
const MAX_LAG: usize = 10_000;

/// What followers of a topic get.
pub(crate) type SharedRecord = Result<TopicRecord, ClusterError>;

#[derive(Debug)]
pub struct SharedReaders {
    cluster: Arc<dyn Cluster>,
    readers: Arc<Mutex<BTreeMap<String, broadcast::Sender<SharedRecord>>>>,
    /// Held while a reader finds the ends of its topic.
    opening: tokio::sync::Mutex<()>,
}

impl SharedReaders {
    pub fn new(cluster: Arc<dyn Cluster>) -> Self {
        Self {
            cluster,
            readers: Arc::default(),
            opening: tokio::sync::Mutex::default(),
        }
    }

    /// Follows a topic from now on.
    pub(crate) async fn follow(
        &self,
        topic: &str,
    ) -> Result<broadcast::Receiver<SharedRecord>, ClusterError> {
        let _opening = self.opening.lock().await;
        let lock = || self.readers.lock();
        if let Some(shared) = lock().get(topic) {
            return Ok(shared.subscribe());
        }

        let mut reader = ordered::read(
            &self.cluster,
            vec![Input::stream(topic, StartAt::End)],
            Extent::Endless,
            usize::MAX,
            None,
        )
        .await?;

        let (sender, receiver) = broadcast::channel(MAX_LAG);
        lock().insert(topic.to_owned(), sender.clone());
        let readers = Arc::clone(&self.readers);
        let topic = topic.to_owned();
        tokio::spawn(async move {
            while let Some(read) = reader.recv().await {
                let shared = match read {
                    Ok(Read::Record(received)) => Ok(received),
                    Ok(Read::End) => continue,
                    Err(problem) => Err(problem),
                };
                let failed = shared.is_err();
                if sender.send(shared).is_err() || failed {
                    let mut readers = readers.lock();
                    // Somebody may have come since the record was sent to nobody.
                    if failed || sender.receiver_count() == 0 {
                        readers.remove(&topic);
                        return;
                    }
                }
            }
            readers.lock().remove(&topic);
        });
        Ok(receiver)
    }
}
