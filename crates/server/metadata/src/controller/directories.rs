//! Log directories of brokers: which one holds a replica (KIP-858), and what follows when one
//! fails.
//!
//! A broker with one directory needs no assignment: the controller knows where its replicas are.
//! One with several chooses, and says so. When a directory fails, the controller takes what is in
//! it out of the in-sync replicas; the broker goes on with the others.
use super::{
    Decision,
    brokers::{check_epoch, partitions_without_if, registration_change},
    partition_change::PartitionChange,
    partitions::change,
};
use crate::{DirectoryId, Error, MetadataImage, Record, broker::uuids};
use base::{BrokerEpoch, NodeId, TopicId};
use protocol::metadata_records::BrokerRegistrationChangeRecord;

/// A replica of the broker that asks, and the directory that has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AssignedReplica {
    /// The id of the topic.
    pub topic_id: TopicId,
    /// The index of the partition.
    pub partition: i32,
    /// The log directory that has the replica.
    pub directory: DirectoryId,
}

/// Takes note of where a broker keeps its replicas. Answers for each in the order of the request.
///
/// A replica in a directory that has failed leaves the in-sync replicas.
///
/// # Errors
/// If the broker is not the incarnation that it claims to be.
pub fn assign_directories(
    image: &MetadataImage,
    broker: NodeId,
    epoch: BrokerEpoch,
    replicas: &[AssignedReplica],
) -> Result<Decision<Vec<Result<(), Error>>>, Error> {
    check_epoch(image, broker, epoch)?;
    let mut decision = Decision::reply(Vec::with_capacity(replicas.len()));
    // The same partition may be named twice.
    let mut assigned = image.clone();
    for replica in replicas {
        let records = assign(&assigned, broker, replica);
        decision.reply.push(records.and_then(|records| {
            assigned.apply_all(&records)?;
            decision.records.extend(records);
            Ok(())
        }));
    }
    Ok(decision)
}

fn assign(
    image: &MetadataImage,
    broker: NodeId,
    replica: &AssignedReplica,
) -> Result<Vec<Record>, Error> {
    let AssignedReplica {
        topic_id,
        partition: index,
        directory,
    } = *replica;
    let topic = image
        .topic(topic_id)
        .ok_or(Error::UnknownTopicId(topic_id))?;
    let partition = topic.partition(index).ok_or(Error::UnknownPartition {
        topic: topic_id,
        index,
    })?;

    if !partition.replicas.contains(&broker) {
        return Err(Error::NotReplica {
            broker,
            topic: topic_id,
            index,
        });
    }

    let is_online = image
        .broker(broker)
        .is_some_and(|broker| broker.has_online(directory));
    let acceptable = |id| image.is_active(id) && (is_online || id != broker);
    let has_failed = |id: &NodeId| *id == broker && !is_online;
    let change = PartitionChange {
        directory: Some((broker, directory)),
        isr: partition
            .isr
            .iter()
            .copied()
            .filter(|id| !has_failed(id))
            .collect(),
        ..change(image, topic, index, partition, &acceptable)
    };
    Ok(change.build().map(Record::from).into_iter().collect())
}

/// Takes the replicas in these directories of a broker out of the in-sync replicas and gives what
/// they led to others.
///
/// # Errors
/// If the broker is not the incarnation that it claims to be.
pub fn fail_directories(
    image: &MetadataImage,
    id: NodeId,
    epoch: BrokerEpoch,
    offline: &[DirectoryId],
) -> Result<Decision<()>, Error> {
    let broker = check_epoch(image, id, epoch)?;
    let (failed, online): (Vec<DirectoryId>, Vec<DirectoryId>) = broker
        .directories
        .iter()
        .partition(|directory| offline.contains(directory));
    if failed.is_empty() {
        return Ok(Decision::reply(()));
    }

    let mut records = partitions_without_if(
        image,
        id,
        |_| false,
        |partition| {
            partition
                .directory(id)
                .is_some_and(|directory| failed.contains(&directory))
        },
    );

    // A record cannot say that there is none left. Such a broker stops.
    if !online.is_empty() {
        let log_dirs = uuids(&online);
        records.push(
            BrokerRegistrationChangeRecord {
                log_dirs,
                ..registration_change(broker)
            }
            .into(),
        );
    }
    Ok(Decision { records, reply: () })
}

/// Returns the record that stores which directories of a broker take no new replicas (KIP-1066),
/// unless nothing changes.
pub(super) fn cordon_directories(
    image: &MetadataImage,
    broker: NodeId,
    cordoned: &[uuid::Uuid],
) -> Option<Record> {
    let broker = image.broker(broker)?;
    let stored = uuids(broker.cordoned_directories.as_deref().unwrap_or_default());
    let record = BrokerRegistrationChangeRecord {
        cordoned_log_dirs: Some(cordoned.to_vec()),
        ..registration_change(broker)
    };
    (image.can_cordon() && stored != cordoned).then(|| record.into())
}

impl MetadataImage {
    /// Whether the records of this cluster can name cordoned directories.
    pub fn can_cordon(&self) -> bool {
        /// Kafka's 4.3-IV0.
        const FIRST_LEVEL: i16 = 30;
        self.feature_level(crate::feature::METADATA_VERSION) >= FIRST_LEVEL
    }
}
