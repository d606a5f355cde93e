//! Converts between the planner's types and the metadata, the sizes that brokers report, and
//! requests.
use crate::context::NodeContext;
use ::metadata::{BrokerRegistration, ConfigResource, MetadataImage, Topic};
use balance::{Broker, Cluster, DRAINING, Disk, MAINTENANCE, Partition, PartitionId};
use base::{CollectOrdered, NodeId};
use protocol::{
    AlterPartitionReassignmentsRequest, DescribeLogDirsRequest, DescribeLogDirsResponse, ErrorCode,
    alter_partition_reassignments::request::{ReassignablePartition, ReassignableTopic},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use transport::{Address, Backoff, Config, Dialer, Peers, Purpose};
use wire::Text;

const RECONNECT: Backoff = Backoff {
    initial: Duration::from_millis(50),
    max: Duration::from_secs(1),
};
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns all brokers and these topics, without sizes.
pub(in crate::cluster) fn of<'a>(
    image: &MetadataImage,
    topics: impl IntoIterator<Item = &'a Arc<Topic>>,
) -> Cluster {
    let mut cluster = Cluster::default();
    for registration in image.brokers() {
        let is_on = |key| {
            let value = image.config_value(&ConfigResource::broker(registration.id), key);
            value.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
        };
        let mut broker = Broker::default();
        broker.rack = registration.rack.as_ref().map(ToString::to_string);
        broker.is_alive = registration.is_active();
        broker.in_maintenance = is_on(MAINTENANCE);
        broker.is_draining = is_on(DRAINING) || !registration.has_uncordoned_directory();
        cluster.brokers.insert(registration.id, broker);
    }

    for topic in topics {
        let name: Arc<str> = Arc::from(&*topic.name);
        for (index, found) in &topic.partitions {
            let mut partition = Partition::default();
            (partition.replicas, partition.isr, partition.leader) =
                (found.replicas.clone(), found.isr.clone(), found.leader);
            (partition.adding, partition.removing) = (
                found.adding_replicas.clone(),
                found.removing_replicas.clone(),
            );
            cluster.partitions.insert(
                PartitionId {
                    topic: name.clone(),
                    index: *index,
                },
                partition,
            );
        }
    }
    cluster
}

/// Returns the request for these targets. `None` cancels a reassignment.
pub(in crate::cluster) fn reassignments<'a>(
    targets: impl Iterator<Item = (&'a PartitionId, Option<&'a [NodeId]>)>,
) -> AlterPartitionReassignmentsRequest {
    let mut topics: BTreeMap<&str, Vec<ReassignablePartition>> = BTreeMap::new();
    for (id, replicas) in targets {
        let replicas = replicas.map(|replicas| replicas.iter().map(|id| id.0).collect());
        topics
            .entry(&id.topic)
            .or_default()
            .push(ReassignablePartition {
                partition_index: id.index,
                replicas,
            });
    }

    let topic = |(name, partitions)| ReassignableTopic {
        name: Text::copy_from(name),
        partitions,
    };
    AlterPartitionReassignmentsRequest {
        topics: topics.into_iter().map(topic).collect(),
        ..Default::default()
    }
}

/// Requests the sizes of replicas and disks from the brokers.
pub(super) struct SizeReader {
    peers: Peers,
    listener: String,
}

impl SizeReader {
    pub(super) fn new(node: &NodeContext) -> Self {
        let connections = Config {
            client_id: format!("controller-{}-balancer", node.node_id),
            request_timeout: REQUEST_TIMEOUT,
            network: node.host.network.clone(),
            ..Config::default()
        };
        let dialer = Dialer::with_credentials(connections, node.security.to_brokers.clone());
        Self {
            peers: Peers::new(dialer, RECONNECT),
            listener: crate::context::security::inter_broker_listener(&node.config),
        }
    }

    /// Adds the sizes. A broker that does not respond counts as away, so that it gets no replicas.
    pub(super) async fn read(&self, image: &MetadataImage, cluster: &mut Cluster) {
        let address = |broker: &Arc<BrokerRegistration>| {
            // A controller without the broker role need not know the name of the listener between
            // brokers.
            let endpoint = broker
                .endpoint(&self.listener)
                .or(broker.endpoints.first())?;
            Some((
                broker.id,
                Address {
                    host: endpoint.host.to_string(),
                    port: endpoint.port,
                },
            ))
        };
        self.peers
            .set_addresses(image.brokers().filter_map(address).collect_map());

        for id in image
            .brokers()
            .filter(|broker| broker.is_active())
            .map(|broker| broker.id)
        {
            match self
                .peers
                .request(
                    id,
                    Purpose::Control,
                    &DescribeLogDirsRequest { topics: None },
                )
                .await
            {
                Ok(response) => add_sizes(cluster, id, &response),
                Err(error) => {
                    tracing::warn!(broker = id.0, %error, "the automatic balancer cannot read the sizes of a broker");
                    cluster.brokers.entry(id).or_default().is_alive = false;
                }
            }
        }
    }
}

fn add_sizes(cluster: &mut Cluster, id: NodeId, response: &DescribeLogDirsResponse) {
    let bytes = |count: i64| u64::try_from(count).unwrap_or(0);
    let online = || {
        response
            .results
            .iter()
            .filter(|directory| directory.error_code == ErrorCode::NONE.0)
    };

    // Directories with equal figures are on one volume.
    let volumes: BTreeSet<_> = online()
        .map(|found| (bytes(found.total_bytes), bytes(found.usable_bytes)))
        .collect_set();
    let disks = volumes
        .into_iter()
        .filter(|(total, _)| *total > 0)
        .map(|(total, free)| Disk { total, free });
    cluster.brokers.entry(id).or_default().disks = disks.collect();

    for topic in online().flat_map(|directory| &directory.topics) {
        let name: Arc<str> = Arc::from(&*topic.name);
        for replica in topic
            .partitions
            .iter()
            .filter(|replica| !replica.is_future_key)
        {
            let key = PartitionId {
                topic: name.clone(),
                index: replica.partition_index,
            };
            if let Some(partition) = cluster.partitions.get_mut(&key) {
                partition.sizes.push((id, bytes(replica.partition_size)));
            }
        }
    }
}
