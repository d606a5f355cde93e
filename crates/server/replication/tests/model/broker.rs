//! A broker's shell around the decisions for one partition: it holds the log, the role and what it
//! knows of the metadata.
use crate::{
    controller::{MIN_IN_SYNC_REPLICAS, PARTITION, partition_of},
    log::{Record, ReplicaLog},
};
use base::{BrokerEpoch, LeaderEpoch, NodeId, Offset};
use metadata::{
    MetadataImage,
    controller::{LeaderlessLog, LogSummary, awaits_log_reports},
};
use replication::{
    Answer, Brokers, CommitQueue, FetchPosition, Follower, InSyncReplica, Leader, LogEnds,
    Mismatch, Partition, Progress, Registration, Settings, Step,
};
use std::time::{Duration, Instant};

pub(crate) const LAG_TIME_MAX: Duration = Duration::from_millis(300);
const FETCH_BACKOFF: Duration = Duration::from_millis(50);
/// Most records in one answer.
const FETCH_RECORDS: usize = 4;

/// A produce with `acks=all` whose only record has this value and lies before this offset.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Produce {
    pub(crate) end: Offset,
    pub(crate) value: u64,
}

pub(crate) struct Broker {
    pub(crate) id: NodeId,
    pub(crate) log: ReplicaLog,
    /// Counts the starts of its process. What was sent to an earlier one never arrives.
    pub(crate) start: u64,
    /// `None` while it is down.
    pub(crate) registration: Option<BrokerEpoch>,
    /// The epoch that a clean shutdown has left behind.
    pub(crate) previous_epoch: BrokerEpoch,
    pub(crate) is_leaving: bool,
    /// A power cut took records, and the broker is not in sync again.
    pub(crate) has_lost_records: bool,
    /// It has crashed since it last knew itself in sync.
    pub(crate) is_recovered: bool,
    /// Which of the controller's images it knows.
    pub(crate) known_image: usize,
    image: MetadataImage,
    pub(crate) role: Role,
}

pub(crate) enum Role {
    None,
    Leader(Box<LeaderRole>),
    Follower {
        leader: NodeId,
        epoch: LeaderEpoch,
        follower: Follower,
    },
}

pub(crate) struct LeaderRole {
    pub(crate) leader: Leader,
    pub(crate) waiting: CommitQueue<Produce>,
    /// Counts the copies of proposals that were sent, to know an answer to the newest.
    pub(crate) copies: u64,
}

impl Role {
    fn epoch(&self) -> Option<LeaderEpoch> {
        match self {
            Self::None => None,
            Self::Leader(role) => Some(role.leader.partition().leader_epoch),
            Self::Follower { epoch, .. } => Some(*epoch),
        }
    }
}

/// What the follower did to its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    None,
    Appended,
    /// The log ends here now, and lost these records.
    Truncated {
        from: Offset,
        end: Offset,
    },
    StartedAt(Offset),
}

impl Broker {
    pub(crate) fn new(id: i32) -> Self {
        Self {
            id: NodeId(id),
            log: ReplicaLog::default(),
            start: 0,
            registration: None,
            previous_epoch: BrokerEpoch::NONE,
            is_leaving: false,
            has_lost_records: false,
            is_recovered: false,
            known_image: 0,
            image: MetadataImage::default(),
            role: Role::None,
        }
    }

    pub(crate) fn is_running(&self) -> bool {
        self.registration.is_some()
    }

    /// Where the broker sends its clients.
    pub(crate) fn known_leader(&self) -> Option<NodeId> {
        partition_of(&self.image)?.leader
    }

    /// The offset up to which the broker knows the metadata.
    pub(crate) fn metadata_offset(&self) -> Offset {
        self.image.last_offset()
    }

    pub(crate) fn me(&self) -> InSyncReplica {
        InSyncReplica {
            broker: self.id,
            epoch: self.registration.unwrap_or(BrokerEpoch::NONE),
        }
    }

    pub(crate) fn leader_mut(&mut self) -> Option<&mut LeaderRole> {
        match &mut self.role {
            Role::Leader(role) => Some(role),
            _ => None,
        }
    }

    /// Takes over the controller's metadata. Returns the progress of its leader, if it leads.
    pub(crate) fn learn(
        &mut self,
        image: &MetadataImage,
        version: usize,
        now: Instant,
    ) -> Progress {
        self.image = image.clone();
        self.known_image = version;

        // Metadata from before the start may name the broker as a leader although it has lost its
        // tail since.
        let knows_itself = image.broker(self.id).map(|broker| broker.epoch) == self.registration;
        let Some(partition) = partition_of(image).filter(|_| knows_itself) else {
            return Progress::default();
        };

        if !partition.replicas.contains(&self.id) {
            // It has moved away.
            self.role = Role::None;
            self.log = ReplicaLog::default();
            self.has_lost_records = false;
            return Progress::default();
        }

        self.is_recovered &= !partition.isr.contains(&self.id);
        let decided = Partition {
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            replicas: partition.replicas.clone(),
            isr: partition.isr.clone(),
            eligible_leader_replicas: Some(partition.eligible_leader_replicas.clone()),
        };

        if self.role.epoch() == Some(partition.leader_epoch) {
            return self
                .leader_mut()
                .map(|role| role.leader.decided(&decided))
                .unwrap_or_default();
        }

        self.role = match partition.leader {
            None => Role::None,
            Some(leader) if leader == self.id => {
                self.log.begin_epoch(partition.leader_epoch);
                let settings = Settings {
                    min_in_sync_replicas: MIN_IN_SYNC_REPLICAS,
                    lag_time_max: LAG_TIME_MAX,
                };
                let leader = Leader::new(self.me(), decided, &self.log, settings, now);
                Role::Leader(Box::new(LeaderRole {
                    leader,
                    waiting: CommitQueue::default(),
                    copies: 0,
                }))
            }
            Some(leader) => {
                let epoch = partition.leader_epoch;
                Role::Follower {
                    leader,
                    epoch,
                    follower: Follower::new(epoch, FETCH_BACKOFF),
                }
            }
        };
        Progress::default()
    }

    /// Appends a record as the leader. Returns nothing if the broker does not lead, or not with
    /// enough replicas in sync.
    pub(crate) fn produce(&mut self, value: u64, wait_for_all: bool) -> Option<Progress> {
        let Role::Leader(role) = &mut self.role else {
            return None;
        };
        if wait_for_all && !role.leader.has_enough_replicas() {
            return None;
        }
        self.log.append(Record {
            epoch: role.leader.partition().leader_epoch,
            value,
        });
        let end = self.log.end();
        if wait_for_all {
            role.waiting.push(end, Produce { end, value });
        }
        Some(role.leader.appended(end))
    }

    /// Answers a follower's fetch.
    pub(crate) fn serve(
        &mut self,
        from: InSyncReplica,
        position: &FetchPosition,
        now: Instant,
    ) -> (Answer, Vec<Record>, Progress) {
        let refused = (Answer::Refused, Vec::new(), Progress::default());
        let Role::Leader(role) = &mut self.role else {
            return refused;
        };

        let log = &self.log;
        let fetch = match role.leader.accept(from, position, log) {
            Ok(fetch) => fetch,
            Err(Mismatch::Diverging(end)) => {
                return (Answer::Diverging(end), Vec::new(), Progress::default());
            }
            Err(Mismatch::OffsetOutOfRange) => {
                let ends = Answer::OutOfRange {
                    start: log.start(),
                    end: log.end(),
                };
                return (ends, Vec::new(), Progress::default());
            }
            Err(Mismatch::FencedLeaderEpoch | Mismatch::UnknownLeaderEpoch) => return refused,
        };

        let image = &self.image;
        let brokers = |id| {
            let broker = image.broker(id)?;
            Some(Registration {
                epoch: broker.epoch,
                is_active: broker.is_active(),
            })
        };

        let brokers: &Brokers<'_> = &brokers;
        // To the model, a bucket is one more way for a response to be late, short or lost.
        let fetch = fetch.taking_extents(from.broker.0 % 2 == 0);
        let progress = role.leader.fetched(&fetch, brokers, now);
        let records = log.read(position.offset, FETCH_RECORDS).to_vec();
        let answer = Answer::Records {
            end: position.offset.plus(records.len() as i64),
            newest_epoch: records.iter().map(|record| record.epoch).max(),
            high_watermark: role.leader.high_watermark(),
            log_start: log.start(),
        };
        (answer, records, progress)
    }

    /// Returns what to report, if an election waits for that.
    pub(crate) fn leaderless_log(&self) -> Option<LeaderlessLog> {
        let partition = partition_of(&self.image)?;
        let is_awaited = self.is_running() && awaits_log_reports(&self.image, partition);
        is_awaited.then(|| LeaderlessLog {
            partition: PARTITION,
            leader_epoch: partition.leader_epoch,
            summary: LogSummary {
                is_recovered: self.is_recovered,
                ..self.log.summary()
            },
        })
    }

    /// What to ask, and whom.
    pub(crate) fn fetch(&self) -> Option<(NodeId, FetchPosition)> {
        match &self.role {
            Role::Follower {
                leader, follower, ..
            } => Some((*leader, follower.next(&self.log))),
            _ => None,
        }
    }

    /// Carries out what a leader's answer asks for.
    pub(crate) fn answered(
        &mut self,
        asked: &FetchPosition,
        answer: &Answer,
        records: &[Record],
    ) -> Change {
        let Role::Follower { follower, .. } = &mut self.role else {
            return Change::None;
        };
        let log = &mut self.log;
        match follower.answered(asked, answer, &*log) {
            Step::Append {
                log_start,
                high_watermark,
            } => {
                log.remove_before(log_start);
                records.iter().for_each(|record| log.append(*record));
                log.set_high_watermark(high_watermark);
                Change::Appended
            }
            Step::Truncate(end) => {
                let from = log.end();
                log.truncate(end);
                Change::Truncated { from, end }
            }
            Step::StartAt(offset) => {
                log.start_at(offset);
                Change::StartedAt(offset)
            }
            Step::Retry(_) | Step::Stale => Change::None,
        }
    }

    /// The process ends, however it does.
    pub(crate) fn stop(&mut self) {
        self.registration = None;
        self.is_leaving = false;
        self.role = Role::None;
    }
}
