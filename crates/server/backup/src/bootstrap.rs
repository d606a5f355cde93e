//! Pure: the first metadata of a restored cluster.
//!
//! It is the state after an orderly stop of all brokers: they are registered and fenced, no partition has a leader, and the first replicas
//! of each can be elected.
use crate::RestoreOptions;
use base::{BrokerEpoch, NodeId, ProducerId, TopicId};
use metadata::{ConfigResourceType, DirectoryId, MetadataImage, Record, Restore, feature};
use protocol::metadata_records::{
    ConfigRecord, PartitionRecord, ProducerIdsRecord, RegisterBrokerRecord,
};

/// More leader epochs and producer ids than the earlier cluster has used since the point. Clients may remember those.
const LEADER_EPOCH_STEP: i32 = 100_000;
const PRODUCER_ID_STEP: i64 = 1_000_000_000;

/// What decides the metadata, apart from the point.
pub(crate) struct Bootstrap<'a> {
    pub options: &'a RestoreOptions,
    pub timeline: &'a str,
    pub plan: &'a str,
    /// One more than the clusters that have adopted the timeline after the point's own. Each has taken a step.
    pub steps: i32,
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
    /// Returns the records of the new cluster, and a sentence for each setting that it does not get.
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
                Record::Config(setting) if names_brokers(&setting) => {
                    let key = &setting.name;
                    let resource = &setting.resource_name;
                    left_out.push(format!("the setting {key} of `{resource}` is not restored, because it is about the earlier brokers"));
                }
                Record::Partition(partition) => {
                    records.push(self.partition(old, &partition, placed).into());
                    placed += 1;
                }
                other => records.push(other),
            }
        }

        for &broker_id in &self.options.brokers {
            records.push(
                RegisterBrokerRecord {
                    broker_id,
                    features: features.clone(),
                    fenced: true,
                    ..Default::default()
                }
                .into(),
            );
        }

        let next_producer_id = old
            .next_producer_id()
            .saturating_add(PRODUCER_ID_STEP * i64::from(self.steps));
        records.push(
            ProducerIdsRecord {
                broker_id: -1,
                broker_epoch: -1,
                next_producer_id,
            }
            .into(),
        );

        let Self {
            options,
            timeline,
            plan,
            ..
        } = *self;
        records.extend(
            Restore {
                timeline,
                name: &options.name,
                plan,
                first_producer_id: ProducerId(next_producer_id),
            }
            .to_records(),
        );
        (records, left_out)
    }

    /// `placed` counts the partitions before this one.
    fn partition(
        &self,
        image: &MetadataImage,
        old: &PartitionRecord,
        placed: usize,
    ) -> PartitionRecord {
        let RestoreOptions {
            brokers,
            replication_factor,
            ..
        } = self.options;
        let mut replicas = old.replicas.clone();
        replicas.retain(|id| !old.removing_replicas.contains(id));

        let count = replication_factor
            .unwrap_or(replicas.len())
            .clamp(1, brokers.len());
        let has_same_brokers = brokers.iter().all(|id| image.broker(NodeId(*id)).is_some())
            && image.brokers().count() == brokers.len();
        if !has_same_brokers
            || count != replicas.len()
            || replicas.iter().any(|id| !brokers.contains(id))
        {
            replicas = (placed..placed + count)
                .map(|at| brokers[at % brokers.len()])
                .collect();
        }

        // The leader commits as soon as this many are in sync. A further eligible replica could then lack records.
        let minimum = image
            .topic(TopicId(old.topic_id))
            .map_or(1, |topic| image.min_in_sync_replicas(&topic.name));
        let has_eligible = image.feature_level(feature::ELIGIBLE_LEADER_REPLICAS_VERSION) > 0;
        PartitionRecord {
            partition_id: old.partition_id,
            topic_id: old.topic_id,
            isr: if has_eligible {
                Vec::new()
            } else {
                replicas[..1].to_vec()
            },
            eligible_leader_replicas: has_eligible
                .then(|| replicas[..minimum.clamp(1, count)].to_vec()),
            directories: vec![DirectoryId::UNASSIGNED.0; count],
            replicas,
            leader: -1,
            leader_epoch: old
                .leader_epoch
                .saturating_add(LEADER_EPOCH_STEP.saturating_mul(self.steps)),
            partition_epoch: old.partition_epoch,
            ..Default::default()
        }
    }
}

fn names_brokers(setting: &ConfigRecord) -> bool {
    setting.resource_type == ConfigResourceType::Broker.to_wire()
        && !setting.resource_name.is_empty()
        || setting.name.ends_with(".replication.throttled.replicas")
}
