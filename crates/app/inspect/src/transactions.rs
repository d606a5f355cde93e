//! Finds transactions that hang: they are open in a partition, and no coordinator will end them
//! (KIP-664).
//!
//! Partitions and coordinators are asked one after the other, so a transaction can end in between.
//! Therefore the partitions are asked again at the end, and only a transaction that is still open
//! at the same offset counts.
use base::CollectOrdered;
use client::{
    Admin, Error, ErrorCode, TopicPartition,
    admin::{ProducerState, TransactionFilter},
};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// The topic with the state of all transaction coordinators.
pub(crate) const STATE_TOPIC: &str = "__transaction_state";

/// A transaction that is open in one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct OpenTransaction {
    /// The name of the topic.
    pub topic: String,
    /// The partition index.
    pub partition: i32,
    /// The producer that has opened it.
    pub producer_id: i64,
    /// The epoch of that producer.
    pub producer_epoch: i32,
    /// The first offset of the transaction. Consumers with `isolation.level=read_committed` stop
    /// before it.
    pub start_offset: i64,
    /// The epoch of the coordinator that wrote this producer's last marker to the partition.
    pub coordinator_epoch: Option<i32>,
    /// The timestamp of the producer's last record, in milliseconds since 1970.
    pub last_timestamp_ms: Option<i64>,
}

impl OpenTransaction {
    fn at(&self) -> TopicPartition {
        TopicPartition::new(self.topic.as_str(), self.partition)
    }
}

/// Returns the open transactions of these partitions.
pub async fn open(
    admin: &Admin,
    partitions: &[TopicPartition],
) -> Result<Vec<OpenTransaction>, Error> {
    let producers: BTreeMap<_, _> = admin.describe_producers(partitions, None).await.all()?;
    let of_producer = |at: &TopicPartition, state: &ProducerState| {
        Some(OpenTransaction {
            topic: at.topic.to_string(),
            partition: at.partition,
            producer_id: state.producer_id,
            producer_epoch: state.producer_epoch,
            start_offset: state.transaction_start_offset?,
            coordinator_epoch: state.coordinator_epoch,
            last_timestamp_ms: state.last_timestamp_ms,
        })
    };

    let all = producers
        .iter()
        .flat_map(|(at, states)| states.iter().map(move |state| (at, state)));
    Ok(all
        .filter_map(|(at, state)| of_producer(at, state))
        .collect())
}

/// Returns the hanging transactions of these partitions whose last record is not newer than
/// `before_ms`. Fails if a coordinator cannot be asked, because its transactions would seem to
/// hang.
pub async fn hanging(
    admin: &Admin,
    partitions: &[TopicPartition],
    before_ms: i64,
) -> Result<Vec<OpenTransaction>, Error> {
    let mut suspects = open(admin, partitions).await?;
    suspects.retain(|open| {
        open.last_timestamp_ms
            .is_none_or(|written| written <= before_ms)
    });

    let owners = transactional_ids(admin, &suspects).await?;
    suspects.retain(|open| !owners.contains_key(&(open.producer_id, open.at())));
    let partitions: BTreeSet<TopicPartition> =
        suspects.iter().map(OpenTransaction::at).collect_set();
    let still_open = open(admin, &Vec::from_iter(partitions)).await?;
    let still_open: BTreeSet<_> = still_open
        .iter()
        .map(|open| (open.at(), open.start_offset))
        .collect_set();
    suspects.retain(|open| still_open.contains(&(open.at(), open.start_offset)));
    Ok(suspects)
}

/// Returns the transactional id whose coordinator will end this transaction. `None` if it hangs, or
/// has just ended.
pub async fn transactional_id(
    admin: &Admin,
    open: &OpenTransaction,
) -> Result<Option<String>, Error> {
    let mut owners = transactional_ids(admin, std::slice::from_ref(open)).await?;
    Ok(owners.remove(&(open.producer_id, open.at())))
}

/// Returns the transactional ids of these transactions' producers, by producer id and each
/// partition that their coordinators know.
async fn transactional_ids(
    admin: &Admin,
    open: &[OpenTransaction],
) -> Result<BTreeMap<(i64, TopicPartition), String>, Error> {
    let producer_ids: BTreeSet<i64> = open.iter().map(|open| open.producer_id).collect_set();
    if producer_ids.is_empty() {
        return Ok(BTreeMap::new());
    }

    check_coordinators(admin).await?;
    let filter = TransactionFilter {
        producer_ids: Vec::from_iter(producer_ids),
        ..TransactionFilter::default()
    };
    let listed = admin.list_transactions(&filter).await?.all()?;
    let ids: Vec<String> = listed
        .into_iter()
        .map(|listing| listing.transactional_id)
        .collect();
    let mut owners = BTreeMap::new();

    for (id, described) in admin.describe_transactions(&ids).await {
        match described {
            Ok(found) => {
                owners.extend(
                    found
                        .partitions
                        .into_iter()
                        .map(|at| ((found.producer_id, at), id.clone())),
                );
            }
            // It has expired since it was listed.
            Err(error) if error.code() == Some(ErrorCode::TRANSACTIONAL_ID_NOT_FOUND) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(owners)
}

/// Fails if a partition of the coordinators' topic has no leader. No broker would list its
/// transactions, or say that they are missing.
async fn check_coordinators(admin: &Admin) -> Result<(), Error> {
    let topics = admin.list_topics().await?;
    let mut partitions = topics
        .iter()
        .filter(|topic| *topic.name == *STATE_TOPIC)
        .flat_map(|topic| &topic.partitions);
    match partitions.find(|partition| partition.leader.is_none()) {
        Some(partition) => Err(Error::NoLeader {
            subject: TopicPartition::new(STATE_TOPIC, partition.index).to_string(),
        }),
        None => Ok(()),
    }
}
