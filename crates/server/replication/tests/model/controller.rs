//! The controller with its decisions from `metadata`, and everything that it has ever committed.
//!
//! One controller that never fails: what happens when it moves is a matter of the `quorum` crate.
use base::{BrokerEpoch, NodeId, TopicId};
use metadata::{
    DirectoryId, Error, LeaderRecoveryState, MetadataImage, Partition, Record, VersionRange,
    controller::{
        self, Decision, ElectionType, Heartbeat, HeartbeatReply, LeaderlessLog, LogReport,
        RegisterBroker, Sessions, UncleanStart,
    },
    feature,
};
use protocol::metadata_records::{PartitionRecord, TopicRecord};
use replication::{InSyncReplica, IsrChange};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};
use uuid::Uuid;
use wire::Text;

pub(crate) const MIN_IN_SYNC_REPLICAS: usize = 2;
const SESSION_TIMEOUT: Duration = Duration::from_secs(2);
const CLUSTER: &str = "cluster";
const TOPIC: TopicId = TopicId(Uuid::from_u128(77));
pub(crate) const PARTITION: (TopicId, i32) = (TOPIC, 0);

/// What the brokers of a history do for elections after a power cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Logs {
    /// Nothing, like Kafka's.
    Unreported,
    /// They report their logs.
    Reported,
    /// They also flush each record before they acknowledge it.
    Flushed,
}

pub(crate) struct Controller {
    /// One after each change; brokers learn of them in this order, and may miss some.
    pub(crate) images: Vec<MetadataImage>,
    sessions: Sessions,
    pub(crate) logs: Logs,
}

impl Controller {
    pub(crate) fn new(logs: Logs) -> Self {
        let mut image = MetadataImage::default();
        let mut records = controller::bootstrap(&[(feature::ELIGIBLE_LEADER_REPLICAS_VERSION, 1)]);
        records.push(controller::cluster_min_in_sync_replicas(
            MIN_IN_SYNC_REPLICAS as i32,
        ));
        image.apply_all(&records).unwrap();
        Self {
            images: vec![image],
            sessions: Sessions::new(SESSION_TIMEOUT),
            logs,
        }
    }

    /// Creates the one partition, with the first of `replicas` as its leader.
    pub(crate) fn create_partition(&mut self, replicas: &[i32]) {
        let topic = TopicRecord {
            name: Text::from("topic"),
            topic_id: TOPIC.0,
        };
        let partition = PartitionRecord {
            partition_id: 0,
            topic_id: TOPIC.0,
            replicas: replicas.to_vec(),
            isr: replicas.to_vec(),
            leader: replicas[0],
            ..PartitionRecord::default()
        };
        self.commit(Decision {
            records: vec![topic.into(), partition.into()],
            reply: (),
        });
    }

    pub(crate) fn image(&self) -> &MetadataImage {
        self.images.last().expect("there is one from the beginning")
    }

    pub(crate) fn partition(&self) -> &Partition {
        partition_of(self.image()).expect("the partition was created")
    }

    fn commit<R>(&mut self, decision: Decision<R>) -> R {
        if !decision.records.is_empty() {
            let mut image = self.image().clone();
            image
                .apply_all(&decision.records)
                .expect("a decision fits the image it was made for");
            check_change(self.image(), &image, &decision.records);
            self.images.push(image);
        }
        decision.reply
    }

    /// `previous_epoch` is what a clean shutdown has left behind.
    pub(crate) fn register(
        &mut self,
        id: NodeId,
        start: u64,
        previous_epoch: BrokerEpoch,
        now: Instant,
    ) -> BrokerEpoch {
        let range = |min, max| VersionRange { min, max };
        let mut request = RegisterBroker {
            id,
            cluster_id: Text::from(CLUSTER),
            incarnation_id: Uuid::from_u128((u128::from(start) << 32) + id.0 as u128),
            endpoints: Vec::new(),
            features: BTreeMap::from([
                (Text::from(feature::METADATA_VERSION), range(1, 99)),
                (
                    Text::from(feature::ELIGIBLE_LEADER_REPLICAS_VERSION),
                    range(0, 1),
                ),
            ]),
            rack: None,
            directories: vec![DirectoryId(Uuid::from_u128(1000 + id.0 as u128))],
            previous_epoch,
        };

        if self.logs != Logs::Unreported {
            self.announce_logs(&mut request, now);
        }

        let flushed = self
            .sessions
            .flushed_logs(self.image(), id, request.incarnation_id);
        let decision =
            controller::register_broker_with_logs(self.image(), CLUSTER, &request, false, &flushed);
        self.commit(decision.expect("the registration is in order"))
            .epoch
    }

    /// Does what a broker of Mainstem does before it registers.
    fn announce_logs(&mut self, request: &mut RegisterBroker, now: Instant) {
        let mut mark = |name: &'static str| {
            request
                .features
                .insert(Text::from(name), VersionRange { min: 0, max: 1 })
        };
        mark(controller::LOG_REPORTS_MARK);
        let before = self.image().broker(request.id);
        let Some(before) = before.filter(|before| before.epoch != request.previous_epoch) else {
            return;
        };

        let mut flushed = BTreeMap::new();
        if self.logs == Logs::Flushed {
            mark(controller::FLUSHED_LOGS_MARK);
            flushed.insert(PARTITION, before.epoch);
        }
        let start = UncleanStart {
            broker: request.id,
            incarnation_id: request.incarnation_id,
            flushed,
        };
        self.report(LogReport::UncleanStart(start), now);
    }

    pub(crate) fn report_log(&mut self, from: InSyncReplica, log: LeaderlessLog, now: Instant) {
        let report = LogReport::Leaderless {
            broker: from.broker,
            epoch: from.epoch,
            logs: vec![log],
        };
        self.report(report, now);
    }

    fn report(&mut self, report: LogReport, now: Instant) {
        let image = self.images.last().expect("there is one from the beginning");
        // The late report of an earlier process is refused.
        if let Ok(decision) = self.sessions.report_logs(image, report, now) {
            self.commit(decision);
        }
    }

    pub(crate) fn heartbeat(&mut self, beat: &Heartbeat, now: Instant) -> HeartbeatReply {
        let image = self.images.last().expect("there is one from the beginning");
        let decision = self.sessions.heartbeat(image, beat, now);
        self.commit(decision.expect("the broker is registered"))
    }

    /// Fences the brokers that have been silent for too long.
    pub(crate) fn expire_sessions(&mut self, now: Instant) {
        for (id, epoch) in self.sessions.expire(now) {
            let decision = controller::fence_broker(self.image(), id, epoch).unwrap();
            self.commit(decision);
        }
    }

    /// Fences a broker that has not been silent, as if its heartbeats had been lost.
    pub(crate) fn fence(&mut self, id: NodeId) {
        let epoch = self
            .image()
            .broker(id)
            .expect("every broker has registered")
            .epoch;
        let decision = controller::fence_broker(self.image(), id, epoch).unwrap();
        self.commit(decision);
    }

    pub(crate) fn elect_preferred_leader(&mut self) {
        let decision = controller::elect_leaders(self.image(), ElectionType::Preferred, None);
        self.commit(decision);
    }

    /// Moves the partition to these brokers, or cancels that. Returns whether there was anything to
    /// do.
    pub(crate) fn reassign(&mut self, replicas: Option<Vec<NodeId>>) -> bool {
        let wish = controller::Reassignment {
            topic: Text::from("topic"),
            partition: 0,
            replicas,
        };
        let decision = controller::alter_reassignments(self.image(), &[wish], true);
        let changes = !decision.records.is_empty();
        drop(self.commit(decision));
        changes
    }

    /// AlterPartition.
    pub(crate) fn alter(
        &mut self,
        from: InSyncReplica,
        change: &IsrChange,
    ) -> Result<Partition, Error> {
        let member = |member: &InSyncReplica| controller::InSyncReplica {
            broker: member.broker,
            epoch: member.epoch,
        };
        let wish = controller::AlterPartition {
            topic_id: TOPIC,
            partition: 0,
            leader_epoch: change.leader_epoch,
            partition_epoch: change.partition_epoch,
            isr: change.isr.iter().map(member).collect(),
            recovery_state: LeaderRecoveryState::Recovered,
        };
        let decision = controller::alter_partition(self.image(), from.broker, from.epoch, &[wish])?;
        self.commit(decision).remove(0).result
    }
}

pub(crate) fn partition_of(image: &MetadataImage) -> Option<&Partition> {
    image.partition(TOPIC, 0).map(|partition| &**partition)
}

/// What must be true of every change that the controller commits.
fn check_change(before: &MetadataImage, after: &MetadataImage, records: &[Record]) {
    let Some(new) = partition_of(after) else {
        return;
    };
    if let Some(old) = partition_of(before).filter(|old| *old != new) {
        assert!(
            new.partition_epoch > old.partition_epoch,
            "{old} became {new} by {records:?}"
        );
        let expected = if new.leader == old.leader {
            old.leader_epoch.0
        } else {
            old.leader_epoch.0 + 1
        };
        assert!(
            new.leader_epoch.0 >= expected,
            "{old} became {new} by {records:?}"
        );
    }

    let eligible = &new.eligible_leader_replicas;
    assert!(
        new.leader.is_none_or(|leader| new.isr.contains(&leader)),
        "{new}"
    );
    assert!(
        new.isr.iter().all(|id| after.is_active(*id)),
        "a fenced broker is in sync: {new}"
    );
    assert!(
        eligible.iter().all(|id| !new.isr.contains(id)),
        "in sync and eligible: {new}, {eligible:?}"
    );

    let enough = new.isr.len() >= MIN_IN_SYNC_REPLICAS;
    assert!(
        !enough || eligible.is_empty(),
        "nobody else needs to be eligible: {new}, {eligible:?}"
    );
    assert!(
        new.isr
            .iter()
            .chain(eligible)
            .all(|id| new.replicas.contains(id)),
        "{new}, {eligible:?}"
    );
}
