//! Pure: the first metadata of a restored cluster.
//!
//! It is the state after an orderly stop of all brokers: they are registered and fenced, no
//! partition has a leader, and the first replicas of each can be elected.
use crate::RestoreOptions;
use base::{BrokerEpoch, LeaderEpoch, NodeId, ProducerId, TopicId};
use metadata::{ConfigResourceType, DirectoryId, MetadataImage, Record, Restore, feature};
use protocol::metadata_records::{
    ConfigRecord, PartitionRecord, ProducerIdsRecord, RegisterBrokerRecord,
};

/// How far a restore advances producer ids, so that none is given out twice.
const PRODUCER_ID_STEP: i64 = 1_000_000_000;

/// The inputs for the new metadata, apart from the point's own metadata.
pub(crate) struct Bootstrap<'a> {
    pub options: &'a RestoreOptions,
    pub timeline: &'a str,
    pub plan: &'a str,
    /// How many steps leader epochs and producer ids advance: one for this restore, and one for
    /// each cluster that has adopted the timeline since the point.
    pub steps: i32,
    pub life: &'a quorum::Life,
}

/// Returns the epoch of a restored broker that has not registered yet.
pub(crate) fn first_epoch(image: &MetadataImage, id: NodeId) -> Option<BrokerEpoch> {
    image.restore()?;
    image
        .broker(id)
        .filter(|broker| broker.incarnation_id.is_nil())
        .map(|broker| broker.epoch)
}

impl Bootstrap<'_> {
    /// Returns the records of the new cluster, and a warning for each setting that is left out.
    pub(crate) fn records(&self, old: &MetadataImage) -> (Vec<Record>, Vec<String>) {
        let mut records = Vec::new();
        let mut left_out = Vec::new();
        let mut features = Vec::new();
        let mut placed = 0;
        for record in old.to_records() {
            match record {
                Record::RegisterBroker(broker) => features.clone_from(&broker.features),
                Record::RegisterController(_) | Record::ProducerIds(_) => {}
                Record::FeatureLevel(level) if *level.name == *feature::KRAFT_VERSION => {}
                Record::Config(setting) if undo::catalog::is_about_disks(&setting) => {}
                Record::Config(setting) if refers_to_brokers(&setting) => {
                    let key = &setting.name;
                    let resource = &setting.resource_name;
                    left_out.push(format!(
                        "the setting {key} of `{resource}` is not restored, because it is \
                         about the earlier brokers"
                    ));
                }
                Record::Partition(partition) => {
                    records.push(self.partition(old, &partition, placed).into());
                    placed += 1;
                }
                other => records.push(other),
            }
        }

        for &broker_id in &self.options.brokers {
            let registration = RegisterBrokerRecord {
                broker_id,
                features: features.clone(),
                fenced: true,
                ..Default::default()
            };
            records.push(registration.into());
        }

        let next_producer_id = old
            .next_producer_id()
            .saturating_add(PRODUCER_ID_STEP * i64::from(self.steps));
        let producer_ids = ProducerIdsRecord {
            broker_id: -1,
            broker_epoch: -1,
            next_producer_id,
        };
        records.push(producer_ids.into());

        let restore = Restore {
            timeline: self.timeline,
            name: &self.options.name,
            plan: self.plan,
            first_producer_id: ProducerId(next_producer_id),
        };
        records.extend(restore.to_records());
        records.push(self.life.to_record());

        (records, left_out)
    }

    /// Returns a partition without a leader, on the new brokers. `placed` counts the partitions
    /// before this one.
    fn partition(
        &self,
        image: &MetadataImage,
        old: &PartitionRecord,
        placed: usize,
    ) -> PartitionRecord {
        let replicas = self.assign_replicas(image, old, placed);
        let count = replicas.len();

        // The leader commits as soon as this many are in sync. A further eligible replica could
        // then lack records.
        let min_in_sync = image
            .topic(TopicId(old.topic_id))
            .map_or(1, |topic| image.min_in_sync_replicas(&topic.name));
        let tracks_eligible_leaders =
            image.feature_level(feature::ELIGIBLE_LEADER_REPLICAS_VERSION) > 0;

        PartitionRecord {
            partition_id: old.partition_id,
            topic_id: old.topic_id,
            isr: if tracks_eligible_leaders {
                Vec::new()
            } else {
                replicas[..1].to_vec()
            },
            eligible_leader_replicas: tracks_eligible_leaders
                .then(|| replicas[..min_in_sync.clamp(1, count)].to_vec()),
            directories: vec![DirectoryId::UNASSIGNED.0; count],
            replicas,
            leader: -1,
            leader_epoch: old
                .leader_epoch
                .saturating_add(LeaderEpoch::RESTORE_STEP.saturating_mul(self.steps)),
            partition_epoch: old.partition_epoch,
            ..Default::default()
        }
    }

    /// Keeps the earlier assignment if the brokers and the replication factor are unchanged.
    /// Otherwise assigns replicas round robin.
    fn assign_replicas(
        &self,
        image: &MetadataImage,
        old: &PartitionRecord,
        placed: usize,
    ) -> Vec<i32> {
        let brokers = &self.options.brokers;

        // A running reassignment counts as finished.
        let mut replicas = old.replicas.clone();
        replicas.retain(|id| !old.removing_replicas.contains(id));

        let wanted = self.options.replication_factor.unwrap_or(replicas.len());
        let count = wanted.clamp(1, brokers.len());
        let has_same_brokers = brokers.iter().all(|id| image.broker(NodeId(*id)).is_some())
            && image.brokers().count() == brokers.len();
        if has_same_brokers
            && count == replicas.len()
            && replicas.iter().all(|id| brokers.contains(id))
        {
            return replicas;
        }

        (placed..placed + count)
            .map(|index| brokers[index % brokers.len()])
            .collect()
    }
}

/// Whether a setting depends on the ids of the earlier brokers.
fn refers_to_brokers(setting: &ConfigRecord) -> bool {
    let is_for_one_broker = setting.resource_type == ConfigResourceType::Broker.to_wire()
        && !setting.resource_name.is_empty();
    is_for_one_broker || setting.name.ends_with(".replication.throttled.replicas")
}
