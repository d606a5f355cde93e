//! Describes a cluster as the planner needs it.
use super::{is_deleted, is_transient};
use crate::marks::is_on;
use balance::{
    Broker, Cluster, DRAINING, Disk, FORMER_ORDERS, MAINTENANCE, Partition, PartitionId,
    ReplicaOrders, Voters,
};
use base::{CollectOrdered, NodeId};
use client::{
    Admin, Error,
    admin::{ConfigEntry, DescribeConfigsOptions, LogDir, QuorumReplica, Resource},
};
use std::collections::{BTreeMap, BTreeSet};

/// A voter that has not fetched for this long does not count as running.
const MAX_VOTER_SILENCE_MS: i64 = 3000;
/// A voter that lacks more records than this does not count as caught up.
const MAX_VOTER_LAG: i64 = 100;

#[derive(Debug)]
pub(super) struct Observer {
    pub admin: Admin,
    /// Brokers that count as draining, whatever their settings say yet.
    pub draining: BTreeSet<NodeId>,
    /// A broker that counts as in or out of maintenance, whatever its settings say yet.
    pub maintenance: Option<(NodeId, bool)>,
}

impl Observer {
    pub(super) fn new(admin: &Admin) -> Self {
        Self {
            admin: admin.clone(),
            draining: BTreeSet::new(),
            maintenance: None,
        }
    }

    /// Describes brokers and partitions. A broker that does not respond counts as away.
    pub(super) async fn cluster(&self) -> Result<Cluster, Error> {
        let mut cluster = Cluster::default();
        for node in crate::all_brokers(&self.admin).await?.brokers {
            let mut broker = Broker::default();
            (broker.rack, broker.is_alive) = (node.rack, !node.fenced);
            cluster.brokers.insert(node.id, broker);
        }
        self.read_partitions(&mut cluster).await?;
        self.read_log_dirs(&mut cluster).await?;
        self.read_marks(&mut cluster).await?;
        Ok(cluster)
    }

    async fn read_partitions(&self, cluster: &mut Cluster) -> Result<(), Error> {
        // The metadata does not say which replicas come and go. A reassignment may begin or end
        // while it is read.
        let mut reassignments = self.admin.list_reassignments(None).await?;
        let topics = self.admin.list_topics().await?;
        reassignments.extend(self.admin.list_reassignments(None).await?);
        for topic in topics {
            for found in &topic.partitions {
                let mut partition = Partition::default();
                (partition.replicas, partition.isr) = (found.replicas.clone(), found.isr.clone());
                partition.leader = found.leader;
                cluster.partitions.insert(
                    PartitionId {
                        topic: topic.name.clone(),
                        index: found.index,
                    },
                    partition,
                );
            }
        }

        for (at, moving) in reassignments {
            if let Some(partition) = cluster.partitions.get_mut(&PartitionId {
                topic: at.topic,
                index: at.partition,
            }) {
                (partition.replicas, partition.adding, partition.removing) =
                    (moving.replicas, moving.adding, moving.removing);
            }
        }
        Ok(())
    }

    async fn read_log_dirs(&self, cluster: &mut Cluster) -> Result<(), Error> {
        for (id, described) in self.admin.describe_log_dirs(&alive(cluster), None).await {
            let Some(directories) = responded(cluster, id, described)? else {
                continue;
            };
            cluster.brokers.entry(id).or_default().disks = disks(&directories);
            for (at, replicas) in directories
                .into_iter()
                .flat_map(|directory| directory.replicas)
            {
                let partition = cluster.partitions.get_mut(&PartitionId {
                    topic: at.topic,
                    index: at.partition,
                });
                if let Some((partition, replica)) = partition.zip(replicas.current) {
                    partition.sizes.push((id, replica.size.0));
                }
            }
        }
        Ok(())
    }

    async fn read_marks(&self, cluster: &mut Cluster) -> Result<(), Error> {
        let ids = alive(cluster);
        let resources: Vec<Resource> = ids
            .iter()
            .map(|id| Resource::Broker(id.to_string()))
            .collect();
        let described = self
            .admin
            .describe_configs(&resources, &only(&[MAINTENANCE, FORMER_ORDERS, DRAINING]))
            .await;

        for (id, (_, entries)) in ids.into_iter().zip(described) {
            let Some(entries) = responded(cluster, id, entries)? else {
                continue;
            };
            let value = |name: &str| {
                entries
                    .iter()
                    .find(|entry| entry.name == name)?
                    .value
                    .as_deref()
            };

            let broker = cluster.brokers.entry(id).or_default();
            (broker.in_maintenance, broker.is_draining) =
                (is_on(&entries, MAINTENANCE), is_on(&entries, DRAINING));

            // A broker that does not know the mark may have refused it.
            let may_be_in_maintenance = broker.in_maintenance || value(MAINTENANCE).is_none();
            broker.former_orders = may_be_in_maintenance
                .then(|| ReplicaOrders::parse(value(FORMER_ORDERS).unwrap_or_default()));
        }

        for (id, broker) in &mut cluster.brokers {
            broker.is_draining |= self.draining.contains(id);
            if let Some((_, in_maintenance)) = self.maintenance.filter(|(node, _)| node == id) {
                broker.in_maintenance = in_maintenance;
            }
        }
        Ok(())
    }

    /// Returns the voters of the metadata quorum. A cluster with ZooKeeper has none.
    pub(super) async fn voters(&self, cluster: &Cluster) -> Result<Voters, Error> {
        let quorum = match self.admin.describe_quorum().await {
            Err(Error::UnsupportedApi { .. }) => return Ok(Voters::new()),
            described => described?,
        };

        // The leader's clock, which may differ from the one here.
        let now = quorum
            .voters
            .iter()
            .filter_map(|voter| voter.last_fetch_ms)
            .max()
            .unwrap_or(0);
        let has_caught_up = |voter: &QuorumReplica| {
            let is_following = voter
                .last_fetch_ms
                .is_some_and(|at| now - at <= MAX_VOTER_SILENCE_MS)
                && voter
                    .log_end_offset
                    .is_some_and(|end| quorum.high_watermark - end <= MAX_VOTER_LAG);
            is_following || quorum.leader == Some(voter.id)
        };

        // A node of both roles that has just been stopped was heard of a moment ago. Its broker
        // shows that it is gone.
        let is_running = |id: &NodeId| {
            cluster.brokers.get(id).is_none_or(|broker| broker.is_alive)
                || quorum.leader == Some(*id)
        };
        Ok(quorum
            .voters
            .iter()
            .map(|voter| (voter.id, has_caught_up(voter) && is_running(&voter.id)))
            .collect_map())
    }

    /// Returns these settings of the topics that still exist.
    pub(super) async fn topic_settings(
        &self,
        topics: impl Iterator<Item = &str>,
        names: &[&str],
    ) -> Result<BTreeMap<String, Vec<ConfigEntry>>, Error> {
        let topics: BTreeSet<&str> = topics.collect_set();
        let resources: Vec<Resource> = topics
            .into_iter()
            .map(|topic| Resource::Topic(topic.to_owned()))
            .collect();
        let described = self
            .admin
            .describe_configs(&resources, &only(names))
            .await
            .into_iter();
        let existing = described.filter(|(_, entries)| !entries.as_ref().is_err_and(is_deleted));
        existing
            .map(|(topic, entries)| Ok((topic.name().to_owned(), entries?)))
            .try_collect_map()
    }
}

pub(super) fn alive(cluster: &Cluster) -> Vec<NodeId> {
    cluster
        .brokers
        .keys()
        .copied()
        .filter(|id| cluster.is_alive(*id))
        .collect()
}

fn only(names: &[&str]) -> DescribeConfigsOptions {
    let names = names.iter().map(|name| (*name).to_owned()).collect();
    DescribeConfigsOptions {
        names: Some(names),
        ..DescribeConfigsOptions::default()
    }
}

/// Returns the response of a broker. Without one, the broker counts as away.
fn responded<T>(
    cluster: &mut Cluster,
    id: NodeId,
    response: Result<T, Error>,
) -> Result<Option<T>, Error> {
    match response {
        Err(error) if is_transient(&error) => {
            cluster.brokers.entry(id).or_default().is_alive = false;
            Ok(None)
        }
        response => response.map(Some),
    }
}

/// Returns the volumes of the directories that can take replicas. Directories with equal figures
/// are on one volume.
fn disks(directories: &[LogDir]) -> Vec<Disk> {
    let usable: Vec<&LogDir> = directories
        .iter()
        .filter(|found| found.error.is_none() && !found.cordoned)
        .collect();
    if usable.is_empty() {
        return vec![Disk {
            total: u64::MAX,
            free: 0,
        }];
    }

    let volumes: BTreeSet<_> = usable
        .iter()
        .filter_map(|found| found.total.zip(found.usable))
        .collect_set();
    let known = volumes.into_iter().filter(|(total, _)| total.0 > 0);
    known
        .map(|(total, free)| Disk {
            total: total.0,
            free: free.0,
        })
        .collect()
}
