//! Tells the controller in which log directory this broker has each of its replicas (KIP-858). So
//! the controller knows whose leaders are lost when a directory fails.
//!
//! The controller knows the only directory of a broker. But after the disk was replaced, the
//! replicas are in another one than before, and cannot be in sync until it knows that.
use crate::{cluster::controller_client::ControllerClient, context::NodeContext};
use base::NodeId;
use protocol::{
    AssignReplicasToDirsRequest,
    assign_replicas_to_dirs::request::{DirectoryData, PartitionData, TopicData},
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use storage::LogManager;
use tokio::sync::Notify;
use uuid::Uuid;

/// Replicas that come within this time are told together.
const PAUSE: Duration = Duration::from_millis(500);
/// Most replicas that one request names.
const MAX_REPLICAS: usize = 2000;

#[derive(Debug)]
pub(crate) struct DirectoryAssigner {
    pub node: Arc<NodeContext>,
    pub controller: Arc<ControllerClient>,
    pub storage: Arc<LogManager>,
    /// Notified when a replica has moved to another log directory.
    pub moved: Arc<Notify>,
}

impl DirectoryAssigner {
    pub(crate) async fn run(self) {
        let mut changes = self.node.metadata.changes().from_the_beginning();
        loop {
            tokio::select! {
                biased;
                next = changes.next_image() => if next.is_none() { return },
                () = self.moved.notified() => {}
            }
            loop {
                tokio::time::sleep(PAUSE).await;
                // Only then do new replicas have their logs.
                self.node
                    .wait_until_applied(changes.image().last_offset())
                    .await;
                let Some(request) = self.unreported() else {
                    break;
                };
                if let Err(error) = self.controller.send_and_apply(request).await {
                    tracing::warn!(%error, "the controller does not know yet in which log directories the replicas \
                         are");
                }
            }
        }
    }

    /// Returns the replicas whose directories the controller does not know, or `None` if it knows
    /// all of them.
    fn unreported(&self) -> Option<AssignReplicasToDirsRequest> {
        let image = self.node.image();
        let NodeId(broker_id) = self.node.node_id;
        let has_one = self.storage.directories().len() == 1;
        let mut directories: BTreeMap<Uuid, BTreeMap<Uuid, Vec<PartitionData>>> = BTreeMap::new();
        let mut count = 0;
        for log in self.storage.logs() {
            let partition = log.partition();
            let directory = log.directory_id();
            let Some(topic) = image.topic_named(&partition.topic) else {
                continue;
            };

            let known = topic
                .partition(partition.partition)
                .and_then(|known| known.directory(self.node.node_id));
            let is_known =
                known.is_none_or(|known| known.0 == directory.0 || has_one && known.is_reserved());
            if is_known || directory.0.is_nil() || log.topic_id() != Some(topic.id) {
                continue;
            }

            let partition = PartitionData {
                partition_index: partition.partition,
            };
            directories
                .entry(directory.0)
                .or_default()
                .entry(topic.id.0)
                .or_default()
                .push(partition);
            count += 1;
            if count == MAX_REPLICAS {
                break;
            }
        }

        let topic = |(topic_id, partitions)| TopicData {
            topic_id,
            partitions,
        };
        let directory = |(id, topics): (Uuid, BTreeMap<_, _>)| DirectoryData {
            id,
            topics: topics.into_iter().map(topic).collect(),
        };
        (count > 0).then(|| AssignReplicasToDirsRequest {
            broker_id,
            broker_epoch: self.node.broker_epoch().0,
            directories: directories.into_iter().map(directory).collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::TestServer;
    use std::time::Duration;

    #[tokio::test(flavor = "multi_thread")]
    async fn the_controller_learns_where_replicas_are() {
        let folders = tempfile::tempdir().unwrap();
        let [first, second] =
            ["a", "b"].map(|name| folders.path().join(name).display().to_string());
        let server = TestServer::start(&[("log.dirs", &format!("{first},{second}"))]).await;
        tokio::task::block_in_place(|| server.connect().create("t", 4));
        let services = server.services();
        let is_known = |image: &::metadata::MetadataImage| {
            let topic = image.topic_named("t").unwrap();
            topic.partitions.iter().all(|(index, partition)| {
                let log = services.topics.partition("t", *index).unwrap().log.clone();
                partition.directory(services.node.node_id).map(|id| id.0)
                    == Some(log.directory_id().0)
            })
        };
        let told = tokio::time::timeout(
            Duration::from_secs(20),
            services.node.wait_for_metadata(is_known),
        );
        told.await.expect("the controller knows all four");
        let used: std::collections::BTreeSet<_> = services
            .storage
            .logs()
            .iter()
            .map(|log| log.directory_id().0)
            .collect();
        assert_eq!(used.len(), 2);

        let log = services.topics.partition("t", 0).unwrap().log.clone();
        let other = services
            .storage
            .directories()
            .into_iter()
            .find(|id| *id != log.directory_id())
            .unwrap();
        services.storage.move_log(log.partition(), other).unwrap();
        let has_moved =
            |image: &::metadata::MetadataImage| log.directory_id() == other && is_known(image);
        let told = tokio::time::timeout(
            Duration::from_secs(20),
            services.node.wait_for_metadata(has_moved),
        );
        told.await.expect("the controller knows of the move");
    }
}
