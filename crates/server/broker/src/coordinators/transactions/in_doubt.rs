//! Ends transactions for which no marker will come, because their partition or their coordinator
//! has lost its tail.
//!
//! The producer's next marker would otherwise end such a transaction, too, and might commit aborted
//! records. So a transaction that is older than an unclean election is *in doubt*: its partition
//! takes no batch and no marker of that producer until the coordinator has responded. So is one
//! that was open at a kill, if no other replica confirms the end of the log.
use super::{TransactionCoordinator, inquiry::Error};
use crate::{
    context::{internal_topics::TRANSACTIONS_TOPIC, tasks},
    partitions::{partition::Partition, topics::TopicTable},
};
use ::metadata::{Changes, MetadataImage, UncleanElection};
use base::LeaderEpoch;
use coordinator::{EndOfTransaction, Producer};
use planted::StorageBug;
use std::{
    sync::{Arc, Weak, atomic::Ordering::Relaxed},
    time::Duration,
};
use storage::ActiveProducer;
use txn::{Inquiry, Marker, Request, Resolution, Version};
use undo::catalog::{Fact, ReturnEpoch};
use wire::Text;

const FIRST_BACKOFF: Duration = Duration::from_millis(10);
const MAX_BACKOFF: Duration = Duration::from_secs(1);

/// How likely it is that the partition has lost the marker of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MarkerLoss {
    /// Its records were flushed, only the process was killed, or the unclean election was that of a
    /// coordinator.
    Unlikely,
    Possible,
    /// The producer has begun a transaction in a later epoch.
    Certain,
}

struct Doubt {
    partition: Arc<Partition>,
    producer: ActiveProducer,
    loss: MarkerLoss,
}

impl TransactionCoordinator {
    /// Finds the transactions that these changes put in doubt. Call it before requests can see the
    /// table.
    pub(crate) fn review(
        self: &Arc<Self>,
        table: &TopicTable,
        image: &MetadataImage,
        changes: &Changes,
    ) {
        let shards = image
            .topic_named(TRANSACTIONS_TOPIC)
            .into_iter()
            .flat_map(|topic| {
                topic
                    .partitions
                    .keys()
                    .filter_map(|index| image.unclean_elections(topic.id, *index).last())
            });

        let state_lost_ms = shards
            .map(|election| election.timestamp_ms)
            .max()
            .unwrap_or(i64::MIN);
        if self.state_lost_ms.swap(state_lost_ms, Relaxed) != state_lost_ms {
            let led = table.iter().flat_map(|topic| topic.partitions.values());
            return led
                .for_each(|partition| self.review_partition(image, partition, state_lost_ms));
        }

        let elected = changes
            .partitions
            .iter()
            .filter(|update| update.leader_epoch_changed());
        for partition in
            elected.filter_map(|update| table.by_id(update.topic.id)?.partitions.get(&update.index))
        {
            self.review_partition(image, partition, state_lost_ms);
        }
    }

    fn review_partition(
        self: &Arc<Self>,
        image: &MetadataImage,
        partition: &Arc<Partition>,
        state_lost_ms: i64,
    ) {
        let elections = image.unclean_elections(partition.topic_id, partition.index);
        let unconfirmed_end = partition
            .log
            .end_after_kill()
            .filter(|_| !partition.has_others_in_sync());
        // No marker reaches a topic while it is deleted.
        let returned_in =
            ReturnEpoch::of(image, partition.topic_id).map(|epoch| LeaderEpoch(epoch.0));
        if elections.is_empty()
            && returned_in.is_none()
            && state_lost_ms == i64::MIN
            && unconfirmed_end.is_none()
        {
            return;
        }

        for producer in partition.log.active_producers() {
            let Some(start) = producer.current_transaction_start else {
                continue;
            };
            let began_in = partition.log.epoch_at(start);
            let is_later = |election: &UncleanElection| Some(election.leader_epoch) > began_in;
            let loss = if returned_in > began_in
                || partition
                    .last_loss_of_transactions(image)
                    .is_some_and(is_later)
            {
                MarkerLoss::Possible
            } else if elections.last().is_some_and(is_later)
                || producer.last_timestamp < state_lost_ms
                || Some(start) < unconfirmed_end
            {
                MarkerLoss::Unlikely
            } else {
                continue;
            };
            self.start_resolving(Doubt {
                partition: partition.clone(),
                producer,
                loss,
            });
        }
    }

    /// Returns whether a producer that its coordinator has confirmed must wait, because a
    /// transaction of an earlier epoch is open.
    pub(super) fn finds_earlier_transaction(
        self: &Arc<Self>,
        partition: &Arc<Partition>,
        next: Producer,
    ) -> bool {
        if partition
            .log
            .ongoing_epoch(next.id)
            .is_none_or(|open| open >= next.epoch)
        {
            return false;
        }

        let is_earlier =
            |open: &ActiveProducer| open.producer_id == next.id && open.producer_epoch < next.epoch;
        if let Some(producer) = partition
            .log
            .active_producers()
            .into_iter()
            .find(is_earlier)
        {
            self.start_resolving(Doubt {
                partition: partition.clone(),
                producer,
                loss: MarkerLoss::Certain,
            });
        }
        !StorageBug::LostMarkerIgnored.is_planted()
    }

    /// Tells the shard of a transactional id if it may have lost its tail.
    pub(super) fn report_lost_tail(&self, id: &str) {
        let Ok(shard) = self.shard_of(id) else { return };
        if let Some(election) = shard.partition.last_loss(&self.node.image()) {
            shard.notify(Request::TailLost(election.timestamp_ms));
        }
    }

    fn start_resolving(self: &Arc<Self>, doubt: Doubt) {
        if !StorageBug::LostMarkerIgnored.is_planted()
            && doubt
                .partition
                .set_in_doubt(doubt.producer.producer_id, true)
        {
            tasks::spawn(Box::pin(doubt.resolve(Arc::downgrade(self))));
        }
    }
}

impl Doubt {
    async fn resolve(self, coordinator: Weak<TransactionCoordinator>) {
        let mut backoff = FIRST_BACKOFF;
        let producer_id = self.producer.producer_id;
        while self.partition.leads() {
            let Some(coordinator) = coordinator.upgrade() else {
                return;
            };
            // A replica that has the marker may be about to lead.
            if self.partition.check_complete().is_ok() && self.try_resolve(&coordinator).await {
                self.partition.set_in_doubt(producer_id, false);
                return;
            }
            drop(coordinator);
            tokio::time::sleep(backoff).await;
            if (MAX_BACKOFF / 2..MAX_BACKOFF).contains(&backoff) {
                let partition = self.partition.log.partition();
                tracing::warn!(%partition, %producer_id, "a transaction is in doubt after a crash or an unclean election; it waits \
                     for its coordinator and for enough in-sync replicas");
            }
            backoff = MAX_BACKOFF.min(backoff * 2);
        }
    }

    /// Returns whether the doubt is over.
    async fn try_resolve(&self, coordinator: &TransactionCoordinator) -> bool {
        let ActiveProducer {
            producer_id,
            producer_epoch,
            current_transaction_start,
            ..
        } = self.producer;
        let log = &self.partition.log;
        let partition = self.partition.log.partition();
        let inquiry = Inquiry {
            producer: Producer {
                id: producer_id,
                epoch: producer_epoch,
            },
            topic: Text::copy_from(&partition.topic),
            partition: partition.partition,
            timestamp_ms: self.producer.last_timestamp,
            may_lack_marker: self.loss != MarkerLoss::Unlikely,
        };

        let end = match coordinator.inquire(&inquiry).await {
            Ok(Resolution::Pending) => {
                if inquiry.may_lack_marker {
                    tracing::warn!(%partition, %producer_id, "a transaction goes on after an unclean election; it may have lost \
                         records here");
                }
                return true;
            }
            Ok(Resolution::End(end)) => end,
            Err(Error::Unavailable) => return false,
            Err(Error::Unsupported) if self.loss != MarkerLoss::Certain => {
                tracing::warn!(%partition, %producer_id, "a transaction may have lost its marker, and its coordinator does not tell; \
                     run `mainstem txn find-hanging`");
                return true;
            }
            Ok(Resolution::Unknown) | Err(Error::Unsupported) => EndOfTransaction::Abort,
        };

        // Its own marker may have been on the way when the doubt began.
        let is_open = log.ongoing_transaction(producer_id) == current_transaction_start;
        let Some(first_offset) = current_transaction_start.filter(|_| is_open) else {
            return true;
        };

        let coordinator_epoch = LeaderEpoch(self.producer.coordinator_epoch.max(0));
        let marker = Marker {
            producer: inquiry.producer,
            end,
            coordinator_epoch,
            version: Version::V1,
        };

        if coordinator
            .markers
            .append_to(&self.partition, &marker)
            .is_err()
        {
            return false;
        }

        coordinator.lost_markers.fetch_add(1, Relaxed);
        let outcome = match end {
            EndOfTransaction::Commit => "it is committed again",
            EndOfTransaction::Abort => {
                "no coordinator can prove a commit, so it is aborted in this partition"
            }
        };
        tracing::warn!(%partition, %producer_id, %first_offset, "the marker of a transaction was lost with the tail of a log; {outcome}");
        true
    }
}
