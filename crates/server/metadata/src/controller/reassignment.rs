//! Moving partitions to other brokers (KIP-455).
//!
//! | step | replicas of a partition that moves from 1, 2 to 2, 3 |
//! |---|---|
//! | the reassignment starts | 2, 3, 1: broker 3 copies the log, and is no longer being added once it is in sync |
//! | the new replicas are in sync | 2, 3: broker 1 leaves the in-sync replicas, leads no longer, and deletes its log |
//!
//! The second step is part of the change that makes it possible, whoever asks for that: mostly the
//! leader, with a new in-sync replica. Until then nothing is taken away. So a partition never has
//! fewer in-sync replicas than it would have had, and whoever cancels the reassignment gets the
//! former replicas back.
//!
//! Another target may come while replicas are still on their way. Those that it keeps go on, and
//! the others leave at the end.
//!
//! Not here: copying, deleting, throttles. Sources: KIP-455, KIP-860 and KRaft's controller.
use super::{
    Decision, ElectionType, MAX_RECORDS_PER_REQUEST, partition_change::PartitionChange,
    partitions::change, repeated, topics::check_assignment,
};
use crate::{Error, MetadataImage, Partition, Record, Topic};
use base::{ColdSort, NodeId};
use wire::Text;

/// What is asked for a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reassignment {
    /// The name of the topic.
    pub topic: Text,
    /// The index of the partition.
    pub partition: i32,
    /// The brokers that shall have the partition, with the preferred leader first. `None` cancels a
    /// reassignment.
    pub replicas: Option<Vec<NodeId>>,
}

/// Starts, changes and cancels reassignments, and answers for each in the order of the request.
///
/// `may_change_factor`: whether a partition may get another number of replicas (KIP-860).
pub fn alter_reassignments(
    image: &MetadataImage,
    requests: &[Reassignment],
    may_change_factor: bool,
) -> Decision<Vec<Result<(), Error>>> {
    let repeated = repeated(
        requests
            .iter()
            .map(|request| (&request.topic, request.partition)),
    );
    let mut decision = Decision::reply(Vec::with_capacity(requests.len()));

    for request in requests {
        let record = if repeated.contains(&(&request.topic, request.partition)) {
            let text = format!(
                "partition {} of topic `{}` is named more than once",
                request.partition, request.topic
            );
            Err(Error::InvalidRequest(text))
        } else if decision.records.len() >= MAX_RECORDS_PER_REQUEST {
            let text =
                format!("one request may change no more than {MAX_RECORDS_PER_REQUEST} partitions");
            Err(Error::PolicyViolation(text))
        } else {
            alter_one(image, request, may_change_factor)
        };
        decision
            .reply
            .push(record.map(|record| decision.records.extend(record)));
    }
    decision
}

/// `None` when nothing changes.
fn alter_one(
    image: &MetadataImage,
    request: &Reassignment,
    may_change_factor: bool,
) -> Result<Option<Record>, Error> {
    let topic = image
        .topic_named(&request.topic)
        .ok_or_else(|| Error::UnknownTopic(request.topic.to_string()))?;
    let unknown = Error::UnknownPartition {
        topic: topic.id,
        index: request.partition,
    };
    let partition = topic.partition(request.partition).ok_or(unknown)?;
    let Some(target) = &request.replicas else {
        return cancel(image, topic, request.partition, partition);
    };

    check_assignment(image, target, target.len(), &partition.replicas)?;
    let current = partition.replicas.len() - partition.removing_replicas.len();
    if !may_change_factor && target.len() != current {
        let text = format!(
            "the replication factor would change from {current} to {}",
            target.len()
        );
        return Err(Error::InvalidReplicationFactor(text));
    }

    let acceptable = |id| image.is_active(id);
    let change = PartitionChange {
        assignment: Assignment::of(partition).towards(target),
        ..change(image, topic, request.partition, partition, &acceptable)
    };
    Ok(change.build().map(Record::from))
}

fn cancel(
    image: &MetadataImage,
    topic: &Topic,
    index: i32,
    partition: &Partition,
) -> Result<Option<Record>, Error> {
    if !partition.is_reassigning() {
        return Err(Error::NoReassignment);
    }
    let leaves = |id: &NodeId| partition.adding_replicas.contains(id);
    let Partition {
        isr,
        eligible_leader_replicas: eligible,
        last_known_elr: last,
        ..
    } = partition;

    // Only new replicas may have everything, so one of the former ones would have to lead without
    // it.
    let mut complete = isr.iter().chain(eligible).chain(last).peekable();
    let loses_records = complete.peek().is_some() && complete.all(leaves);
    let may_lose_records = image.unclean_leader_election(&topic.name);
    if loses_records && !may_lose_records {
        let text = "only replicas that are being added have all records, and unclean leader election is \
             off";
        return Err(Error::InvalidReplicaAssignment(text.to_owned()));
    }

    let acceptable = |id| image.is_active(id);
    let change = PartitionChange {
        assignment: Assignment::of(partition).before(),
        isr: isr.iter().copied().filter(|id| !leaves(id)).collect(),
        election: may_lose_records.then_some(ElectionType::Unclean),
        ..change(image, topic, index, partition, &acceptable)
    };
    let record = change.build();
    if loses_records && record.as_ref().is_none_or(|record| record.leader < 0) {
        return Err(Error::EligibleLeadersNotAvailable);
    }
    Ok(record.map(Record::from))
}

/// The replicas of a partition, and which of them come and go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Assignment {
    /// All that there are now. Those that stay are first, in the order that they will have.
    pub(super) replicas: Vec<NodeId>,
    pub(super) adding: Vec<NodeId>,
    pub(super) removing: Vec<NodeId>,
}

impl Assignment {
    pub(super) fn of(partition: &Partition) -> Self {
        Self {
            replicas: partition.replicas.clone(),
            adding: partition.adding_replicas.clone(),
            removing: partition.removing_replicas.clone(),
        }
    }

    /// The same partition on its way to other replicas.
    fn towards(&self, target: &[NodeId]) -> Self {
        let is_new = |id: &NodeId| !self.replicas.contains(id) || self.adding.contains(id);
        let mut adding: Vec<NodeId> = target.iter().copied().filter(is_new).collect();
        let mut removing: Vec<NodeId> = self
            .replicas
            .iter()
            .copied()
            .filter(|id| !target.contains(id))
            .collect();
        adding.cold_sort();
        removing.cold_sort();
        Self {
            replicas: target.iter().chain(&removing).copied().collect(),
            adding,
            removing,
        }
    }

    /// The replicas without those that are being added.
    fn before(&self) -> Self {
        let stays = |id: &NodeId| !self.adding.contains(id);
        let replicas = self.replicas.iter().copied().filter(stays).collect();
        Self {
            replicas,
            adding: Vec::new(),
            removing: Vec::new(),
        }
    }

    /// How many replicas a setting can count on: those that are still being added do not count.
    pub(super) fn replication_factor(&self) -> usize {
        self.replicas.len() - self.adding.len()
    }

    /// The end of the reassignment, with the in-sync replicas that are left then. `None` if there
    /// is none, or not yet.
    ///
    /// All new replicas must be in sync. If the partition gets fewer replicas than it had, all that
    /// stay must be: otherwise those that leave could be more than those that are new, and the
    /// partition would lose in-sync replicas.
    pub(super) fn completed(&self, isr: &[NodeId]) -> Option<(Self, Vec<NodeId>)> {
        let Self {
            replicas,
            adding,
            removing,
        } = self;
        if adding.is_empty() && removing.is_empty() {
            return None;
        }

        let without_removed = |list: &[NodeId]| -> Vec<NodeId> {
            list.iter()
                .copied()
                .filter(|id| !removing.contains(id))
                .collect()
        };
        let replicas = without_removed(replicas);
        let isr = without_removed(isr);
        let needed = if adding.len() < removing.len() {
            &replicas
        } else {
            adding
        };
        let is_complete = !isr.is_empty() && needed.iter().all(|id| isr.contains(id));
        is_complete.then(|| {
            (
                Self {
                    replicas,
                    adding: Vec::new(),
                    removing: Vec::new(),
                },
                isr,
            )
        })
    }
}
