//! What is known about a cluster at one moment.
use crate::ReplicaOrders;
use base::{CollectOrdered, NodeId};
use std::{collections::BTreeMap, fmt, sync::Arc};

/// The setting of a broker that is in maintenance.
pub const MAINTENANCE: &str = "mainstem.broker.maintenance";
/// The setting of a broker that is being emptied.
pub const DRAINING: &str = "mainstem.broker.draining";

/// The brokers and partitions of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Cluster {
    /// The registered brokers. A replica can also be on a broker that is missing here.
    pub brokers: BTreeMap<NodeId, Broker>,
    /// The partitions of all topics.
    pub partitions: BTreeMap<PartitionId, Partition>,
}

/// A registered broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Broker {
    /// `broker.rack`
    pub rack: Option<String>,
    /// Whether it serves clients.
    pub is_alive: bool,
    /// Whether it is about to be stopped. It keeps its replicas, gets no new ones, and leads none.
    pub in_maintenance: bool,
    /// What the end of its maintenance restores. `None` if it is known to be in none.
    pub former_orders: Option<ReplicaOrders>,
    /// Whether it is being emptied. It gets no new replicas.
    pub is_draining: bool,
    /// Its log directories. Empty if their sizes are not known.
    pub disks: Vec<Disk>,
}

/// The volume of a log directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Disk {
    /// Its size in bytes.
    pub total: u64,
    /// The bytes that are free.
    pub free: u64,
}

/// A partition, by the name of its topic.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartitionId {
    /// The name of the topic.
    pub topic: Arc<str>,
    /// The index in the topic.
    pub index: i32,
}

impl fmt::Display for PartitionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.index)
    }
}

/// The state of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Partition {
    /// All replicas, with the preferred leader first.
    pub replicas: Vec<NodeId>,
    /// The replicas that a reassignment is adding.
    pub adding: Vec<NodeId>,
    /// The replicas that a reassignment will remove.
    pub removing: Vec<NodeId>,
    /// The in-sync replicas.
    pub isr: Vec<NodeId>,
    /// `None` while the partition is offline.
    pub leader: Option<NodeId>,
    /// The bytes that each replica has, where that is known.
    pub sizes: Vec<(NodeId, u64)>,
}

/// What a broker holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Load {
    /// The number of its replicas.
    pub replicas: usize,
    /// The number of partitions whose preferred leader it is.
    pub leaders: usize,
    /// The size of its replicas in bytes.
    pub bytes: u64,
}

impl Cluster {
    /// Whether the broker is registered and serves clients.
    pub fn is_alive(&self, id: NodeId) -> bool {
        self.brokers.get(&id).is_some_and(|broker| broker.is_alive)
    }

    /// Whether any partition is being reassigned.
    pub fn is_reassigning(&self) -> bool {
        self.partitions.values().any(Partition::is_reassigning)
    }

    /// Returns the partitions that have a replica on the broker.
    pub fn partitions_on(&self, id: NodeId) -> impl Iterator<Item = (&PartitionId, &Partition)> {
        self.partitions
            .iter()
            .filter(move |(_, partition)| partition.replicas.contains(&id))
    }

    /// Returns the load of each broker that is registered or has a replica. Running reassignments
    /// do not count.
    pub fn loads(&self) -> BTreeMap<NodeId, Load> {
        self.loads_with(|_, partition| partition.origin())
    }

    pub(crate) fn loads_with(
        &self,
        replicas: impl Fn(&PartitionId, &Partition) -> Vec<NodeId>,
    ) -> BTreeMap<NodeId, Load> {
        let mut loads: BTreeMap<_, _> = self
            .brokers
            .keys()
            .map(|id| (*id, Load::default()))
            .collect_map();
        for (id, partition) in &self.partitions {
            for (position, broker) in replicas(id, partition).into_iter().enumerate() {
                let load = loads.entry(broker).or_default();
                load.replicas += 1;
                load.leaders += usize::from(position == 0);
                load.bytes = load.bytes.saturating_add(partition.size());
            }
        }
        loads
    }

    /// Returns the partitions whose preferred leader can take over now.
    pub fn pending_elections(&self) -> impl Iterator<Item = &PartitionId> {
        let is_due = |partition: &Partition| {
            partition.replicas.first().is_some_and(|first| {
                partition.leader != Some(*first)
                    && !partition.is_reassigning()
                    && partition.isr.contains(first)
                    && self.brokers.get(first).is_some_and(Broker::is_available)
            })
        };
        self.partitions
            .iter()
            .filter(move |(_, partition)| is_due(partition))
            .map(|(id, _)| id)
    }

    /// Returns the bytes that each broker with known disks can take, besides those that running
    /// reassignments still bring.
    pub(crate) fn room(&self, min_free: Option<u64>) -> BTreeMap<NodeId, i128> {
        let known = self
            .brokers
            .iter()
            .filter_map(|(id, broker)| Some((*id, broker.room(min_free)?)));
        let mut room: BTreeMap<_, _> = known.collect_map();
        for partition in self.partitions.values() {
            for id in &partition.adding {
                room.entry(*id)
                    .and_modify(|room| *room -= i128::from(partition.missing_on(*id)));
            }
        }
        room
    }
}

impl Broker {
    /// Whether it may get replicas and leaders.
    pub fn is_available(&self) -> bool {
        self.is_alive && !self.in_maintenance && !self.is_draining
    }

    /// Returns the bytes that it can take. They are negative if any disk is too full, because the
    /// broker chooses the disk.
    pub(crate) fn room(&self, min_free: Option<u64>) -> Option<i128> {
        let each = || {
            self.disks
                .iter()
                .map(|disk| i128::from(disk.free) - i128::from(disk.reserve(min_free)))
        };
        each()
            .min()
            .map(|least| if least < 0 { least } else { each().sum() })
    }
}

impl Disk {
    /// Returns the bytes that moves leave free.
    fn reserve(self, min_free: Option<u64>) -> u64 {
        const MAX_DEFAULT: u64 = 1 << 30;
        min_free.unwrap_or((self.total / 20).min(MAX_DEFAULT))
    }
}

impl Partition {
    /// Whether replicas are being added or removed.
    pub fn is_reassigning(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// Returns the replicas that it has if its reassignment is cancelled.
    pub fn origin(&self) -> Vec<NodeId> {
        self.replicas
            .iter()
            .copied()
            .filter(|id| !self.adding.contains(id))
            .collect()
    }

    /// Returns the replicas that it has when its reassignment is complete.
    pub fn target(&self) -> Vec<NodeId> {
        self.replicas
            .iter()
            .copied()
            .filter(|id| !self.removing.contains(id))
            .collect()
    }

    /// Returns the size of its largest replica in bytes.
    pub fn size(&self) -> u64 {
        self.sizes.iter().map(|(_, size)| *size).max().unwrap_or(0)
    }

    /// Returns the bytes that the broker has yet to copy.
    pub(crate) fn missing_on(&self, id: NodeId) -> u64 {
        let copied = self
            .sizes
            .iter()
            .find(|(broker, _)| *broker == id)
            .map_or(0, |(_, size)| *size);
        if self.isr.contains(&id) {
            0
        } else {
            self.size() - copied
        }
    }
}
