//! Four brokers of which some have the partition, a controller and a bad network, in one thread and
//! with chances from a seed.
//!
//! What is promised is [checked](Cluster::check) after each step. The promise has a condition, that
//! of KIP-966 with `min.insync.replicas=2`: one replica at a time may lose records in a power cut.
//! Processes may die as often as they like. With flushed logs, [all may lose power](power_cuts).
mod power_cuts;

use crate::{
    broker::{Broker, Change, Produce, Role},
    controller::{Controller, Logs, MIN_IN_SYNC_REPLICAS},
    log::Record,
    random::Random,
};
use base::{BrokerEpoch, LeaderEpoch, NodeId, Offset};
use metadata::{
    Error, LeaderRecoveryState,
    controller::{Heartbeat, LeaderlessLog},
};
use replication::{Answer, FetchPosition, InSyncReplica, IsrChange, LogEnds, Progress};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

const BROKERS: [i32; 4] = [1, 2, 3, 4];

#[derive(Clone, Debug)]
enum Message {
    LogReport {
        from: InSyncReplica,
        log: LeaderlessLog,
    },
    Fetch {
        from: InSyncReplica,
        start: u64,
        to: NodeId,
        position: FetchPosition,
    },
    Fetched {
        to: NodeId,
        start: u64,
        asked: FetchPosition,
        answer: Answer,
        records: Vec<Record>,
    },
    /// `copy` counts how often the leader has sent a proposal.
    AlterPartition {
        from: InSyncReplica,
        start: u64,
        copy: u64,
        change: IsrChange,
    },
    Altered {
        to: NodeId,
        start: u64,
        copy: u64,
        change: IsrChange,
        result: Result<Decided, Error>,
    },
}

/// What AlterPartition answers with.
#[derive(Clone, Debug)]
struct Decided {
    leader_epoch: LeaderEpoch,
    partition_epoch: base::PartitionEpoch,
    isr: Vec<NodeId>,
}

pub(crate) struct Cluster {
    random: Random,
    now: Instant,
    controller: Controller,
    brokers: Vec<Broker>,
    /// In the order of sending; any may be the next to arrive.
    network: Vec<Message>,
    /// Every record that some leader's high watermark has passed, from offset 0 on.
    committed: Vec<Record>,
    acknowledged: usize,
    values: u64,
    /// Who led in each epoch.
    leaders: BTreeMap<LeaderEpoch, (NodeId, u64)>,
    /// What happened at least once.
    pub(crate) seen: BTreeSet<&'static str>,
    /// The last steps, for whoever looks into a failure.
    pub(crate) trace: Vec<String>,
}

impl Cluster {
    pub(crate) fn new(seed: u64, logs: Logs) -> Self {
        let mut cluster = Self {
            random: Random::new(seed),
            now: Instant::now(),
            controller: Controller::new(logs),
            brokers: BROKERS.map(Broker::new).into(),
            network: Vec::new(),
            committed: Vec::new(),
            acknowledged: 0,
            values: 0,
            leaders: BTreeMap::new(),
            seen: BTreeSet::new(),
            trace: Vec::new(),
        };

        for at in 0..BROKERS.len() {
            cluster.start(at);
            cluster.learn_all(at);
            cluster.heartbeat(at);
        }

        cluster.controller.create_partition(&BROKERS[..3]);
        cluster
    }

    /// Lets one thing happen.
    pub(crate) fn step(&mut self) {
        let ms = self.random.below(15);
        self.pass(ms);
        self.controller.expire_sessions(self.now);
        let at = self.random.index(self.brokers.len());
        match self.random.below(101) {
            0..12 => self.produce(at),
            12..36 => self.fetch(at),
            36..72 => self.deliver_any(),
            72..80 => self.learn_some(at),
            80..84 => self.tick(at),
            84..88 => self.brokers[at].log.sync(),
            88..92 => self.heartbeat(at),
            92 => self.crash(at),
            93..96 => self.start(at),
            96 => self.fence(at),
            97 => self.remove_old_records(at),
            98 => self.controller.elect_preferred_leader(),
            99 => self.reassign(),
            _ => self.brokers[at].is_leaving = self.brokers[at].is_running(),
        }
        self.check();
    }

    fn pass(&mut self, ms: u64) {
        self.now += Duration::from_millis(ms);
    }

    fn note(&mut self, what: impl FnOnce() -> String) {
        self.trace.push(what());
    }
}

/// What happens to brokers.
impl Cluster {
    fn start(&mut self, at: usize) {
        let broker = &mut self.brokers[at];
        if broker.is_running() {
            return;
        }
        broker.start += 1;
        let epoch =
            self.controller
                .register(broker.id, broker.start, broker.previous_epoch, self.now);
        broker.registration = Some(epoch);
        broker.previous_epoch = BrokerEpoch::NONE;
        let id = broker.id;
        self.note(|| format!("broker {id} starts and has epoch {epoch}"));
    }

    /// A process is killed, or its machine loses power and with it what was not synced.
    fn crash(&mut self, at: usize) {
        if self.controller.logs == Logs::Flushed {
            return self.cut_power_of_flushed(at);
        }

        // Whoever holds the only complete copy is not to be harmed, so one loss is repaired before
        // the next.
        let is_repaired = self.brokers.iter().all(|broker| !broker.has_lost_records);
        if !self.brokers[at].is_running() || !is_repaired {
            return;
        }

        let loses_power = self.random.percent(50) && self.others_are_complete(at);
        let broker = &mut self.brokers[at];
        broker.stop();
        if loses_power {
            broker
                .log
                .truncate(self.random.between(broker.log.synced(), broker.log.end()));
            broker.has_lost_records = true;
            self.seen.insert("power cut");
        }

        let checkpoint = self
            .random
            .between(broker.log.start(), broker.log.high_watermark());
        broker.log.forget_high_watermark(checkpoint);

        let id = broker.id;
        let end = broker.log.end();
        self.note(|| {
            format!("broker {id} crashes, power cut {loses_power}, and has {end} records")
        });
    }

    /// Whether the other brokers run, and one of them may lead next.
    fn others_are_complete(&self, at: usize) -> bool {
        let partition = self.controller.partition();
        let may_lead = |id: &NodeId| {
            partition.isr.contains(id) || partition.eligible_leader_replicas.contains(id)
        };
        let mut others = self
            .brokers
            .iter()
            .filter(|broker| broker.id != self.brokers[at].id);
        others.clone().all(Broker::is_running) && others.any(|broker| may_lead(&broker.id))
    }

    fn fence(&mut self, at: usize) {
        let id = self.brokers[at].id;
        self.controller.fence(id);
        self.note(|| format!("the controller fences broker {id}"));
    }

    /// Moves the partition to some of the brokers, or cancels that.
    fn reassign(&mut self) {
        let mut replicas = BROKERS.map(NodeId).to_vec();
        let wanted =
            MIN_IN_SYNC_REPLICAS + self.random.index(BROKERS.len() - MIN_IN_SYNC_REPLICAS + 1);
        while replicas.len() > wanted {
            replicas.swap_remove(self.random.index(replicas.len()));
        }
        let target = self.random.percent(70).then_some(replicas);
        let is_cancelled = target.is_none();
        self.note(|| format!("the partition moves to {target:?}"));
        if self.controller.reassign(target) && is_cancelled {
            self.seen.insert("cancelled reassignment");
        }
    }

    fn heartbeat(&mut self, at: usize) {
        let broker = &mut self.brokers[at];
        let Some(epoch) = broker.registration else {
            return;
        };

        let beat = Heartbeat {
            broker: broker.id,
            epoch,
            metadata_offset: broker.metadata_offset(),
            want_fence: false,
            want_shutdown: broker.is_leaving,
        };

        let reply = self.controller.heartbeat(&beat, self.now);
        if broker.is_leaving && reply.should_shut_down {
            broker.stop();
            broker.log.sync();
            broker.previous_epoch = epoch;
            self.seen.insert("clean shutdown");

            let id = broker.id;
            self.note(|| format!("broker {id} has shut down"));
            let image = self.controller.image();
            let mut others = self
                .brokers
                .iter()
                .filter(|other| other.is_running() && image.is_active(other.id));
            let is_missed = others.any(|other| other.known_leader() == Some(id));
            assert!(
                reply.is_fenced || !is_missed,
                "clients are still sent to broker {id}, which is gone"
            );
        }
    }

    fn learn_some(&mut self, at: usize) {
        let known = self.brokers[at].known_image;
        let newer = self.controller.images.len() - known - 1;
        if newer > 0 {
            let version = known + 1 + self.random.index(newer);
            self.learn(at, version);
        }
    }

    fn learn_all(&mut self, at: usize) {
        self.learn(at, self.controller.images.len() - 1);
    }

    fn learn(&mut self, at: usize, version: usize) {
        let broker = &mut self.brokers[at];
        if !broker.is_running() {
            return;
        }

        let progress = broker.learn(&self.controller.images[version], version, self.now);
        if let Role::Leader(role) = &broker.role {
            let epoch = role.leader.partition().leader_epoch;
            let known = *self
                .leaders
                .entry(epoch)
                .or_insert((broker.id, broker.start));
            assert_eq!(
                known,
                (broker.id, broker.start),
                "two leaders in epoch {epoch}"
            );
        }

        let id = broker.id;
        self.note(|| format!("broker {id} learns metadata {version}"));
        self.carry_out(at, progress);
    }

    fn produce(&mut self, at: usize) {
        self.values += 1;
        let value = self.values;
        let wait_for_all = self.random.percent(70);
        if let Some(progress) = self.brokers[at].produce(value, wait_for_all) {
            let id = self.brokers[at].id;
            self.note(|| format!("broker {id} appends {value}"));
            self.carry_out(at, progress);
        }
    }

    fn remove_old_records(&mut self, at: usize) {
        let broker = &mut self.brokers[at];
        if matches!(broker.role, Role::Leader(_)) {
            let start = self
                .random
                .between(broker.log.start(), broker.log.high_watermark());
            broker.log.remove_before(start);
        }
    }

    fn tick(&mut self, at: usize) {
        let now = self.now;
        let Some(role) = self.brokers[at].leader_mut() else {
            return;
        };
        let waiting = role.leader.proposed().cloned();
        let progress = role.leader.tick(now);
        self.carry_out(at, progress);
        if let Some(change) = waiting {
            self.propose(at, change);
        }
    }

    fn carry_out(&mut self, at: usize, progress: Progress) {
        if let Some(high_watermark) = progress.high_watermark {
            self.commit(at, high_watermark);
        }
        if let Some(change) = progress.propose {
            self.propose(at, change);
        }
    }

    fn commit(&mut self, at: usize, high_watermark: Offset) {
        let Broker { id, log, role, .. } = &mut self.brokers[at];
        let Role::Leader(role) = role else {
            panic!("only a leader commits")
        };

        log.set_high_watermark(high_watermark);
        let known = Offset(self.committed.len() as i64);
        if high_watermark > known {
            self.committed
                .extend(log.read(known, (high_watermark - known) as usize));
        }

        let isr = &role.leader.partition().isr;
        assert!(
            isr.len() >= MIN_IN_SYNC_REPLICAS,
            "broker {id} commits with {isr:?} in sync"
        );
        for Produce { end, value } in role.waiting.committed(high_watermark) {
            let last = self.committed[end.0 as usize - 1];
            assert_eq!(
                last.value, value,
                "broker {id} acknowledges what is not committed"
            );
            self.acknowledged += 1;
        }

        let id = *id;
        self.note(|| format!("broker {id} has committed all before {high_watermark}"));
    }
}

/// What travels.
impl Cluster {
    fn fetch(&mut self, at: usize) {
        let broker = &self.brokers[at];
        if let Some(log) = broker.leaderless_log() {
            self.network.push(Message::LogReport {
                from: broker.me(),
                log,
            });
        }
        if let Some((to, position)) = broker.fetch() {
            self.network.push(Message::Fetch {
                from: broker.me(),
                start: broker.start,
                to,
                position,
            });
        }
    }

    fn propose(&mut self, at: usize, change: IsrChange) {
        let from = self.brokers[at].me();
        let start = self.brokers[at].start;
        let Some(role) = self.brokers[at].leader_mut() else {
            return;
        };
        role.copies += 1;
        self.network.push(Message::AlterPartition {
            from,
            start,
            copy: role.copies,
            change,
        });
    }

    /// Some messages are lost and some arrive twice; none waits for the one before it.
    fn deliver_any(&mut self) {
        if self.network.is_empty() {
            return;
        }
        let at = self.random.index(self.network.len());
        let message = match self.random.below(100) {
            0..5 => {
                self.network.remove(at);
                return;
            }
            5..8 => self.network[at].clone(),
            _ => self.network.remove(at),
        };
        self.deliver(message);
    }

    fn deliver(&mut self, message: Message) {
        self.note(|| format!("{message:?}"));
        match message {
            Message::LogReport { from, log } => self.controller.report_log(from, log, self.now),
            Message::Fetch {
                from,
                start,
                to,
                position,
            } => {
                let now = self.now;
                let leader = index(to);
                let (answer, records, progress) = self.brokers[leader].serve(from, &position, now);
                self.carry_out(leader, progress);
                let to = from.broker;
                self.network.push(Message::Fetched {
                    to,
                    start,
                    asked: position,
                    answer,
                    records,
                });
            }
            Message::Fetched {
                to,
                start,
                asked,
                answer,
                records,
            } => {
                let broker = &mut self.brokers[index(to)];
                if broker.start == start {
                    let before = self.committed.len();
                    let agreed = agreed_end(broker, &self.committed);
                    let change = broker.answered(&asked, &answer, &records);
                    self.check_truncation(change, agreed, Offset(before as i64));
                }
            }
            Message::AlterPartition {
                from,
                start,
                copy,
                change,
            } => {
                let was_moving = self.controller.partition().is_reassigning();
                let result = self.controller.alter(from, &change);
                if was_moving && !self.controller.partition().is_reassigning() {
                    self.seen.insert("end of a reassignment");
                }

                let result = result.map(|partition| Decided {
                    leader_epoch: partition.leader_epoch,
                    partition_epoch: partition.partition_epoch,
                    isr: partition.isr,
                });
                self.seen.insert(if result.is_ok() {
                    "change of the ISR"
                } else {
                    "refused change"
                });
                self.network.push(Message::Altered {
                    to: from.broker,
                    start,
                    copy,
                    change,
                    result,
                });
            }
            Message::Altered {
                to,
                start,
                copy,
                change,
                result,
            } => {
                let at = index(to);
                if self.brokers[at].start == start {
                    let progress = self.altered(at, copy, &change, result);
                    self.carry_out(at, progress);
                }
            }
        }
    }

    fn altered(
        &mut self,
        at: usize,
        copy: u64,
        change: &IsrChange,
        result: Result<Decided, Error>,
    ) -> Progress {
        let is_under_way = |message: &Message| matches!(message, Message::AlterPartition { change: other, .. } if other == change);
        let may_yet_be_accepted = self.network.iter().any(is_under_way);
        let Some(role) = self.brokers[at].leader_mut() else {
            return Progress::default();
        };

        match result {
            Ok(Decided {
                leader_epoch,
                partition_epoch,
                isr,
            }) => {
                let partition = role
                    .leader
                    .partition()
                    .altered(leader_epoch, partition_epoch, isr);
                role.leader.decided(&partition)
            }
            Err(Error::IneligibleReplica(_)) if copy == role.copies && !may_yet_be_accepted => {
                self.seen.insert("withdrawn change");
                role.leader.refused(change)
            }
            // The metadata will tell, or the next copy.
            Err(_) => Progress::default(),
        }
    }
}

/// What is promised.
impl Cluster {
    fn check_truncation(&mut self, change: Change, agreed: Offset, committed: Offset) {
        match change {
            Change::None | Change::Appended => {}
            Change::Truncated { from, end } => {
                assert!(
                    end >= agreed,
                    "a follower truncates from {from} to {end} and had all before {agreed}"
                );
                self.seen.insert(if end < from {
                    "truncation"
                } else {
                    "truncation of an empty epoch"
                });
            }
            Change::StartedAt(offset) => {
                assert!(
                    offset <= committed,
                    "a follower starts at {offset}, and {committed} are committed"
                );
                self.seen.insert("follower starts anew");
            }
        }
    }

    fn check(&mut self) {
        let partition = self.controller.partition();
        for broker in &mut self.brokers {
            let is_in_sync = partition.isr.contains(&broker.id);
            // A new registration takes the broker out of the ISR, so it has caught up since.
            let registered = self
                .controller
                .image()
                .broker(broker.id)
                .map(|broker| broker.epoch);
            if is_in_sync && broker.is_running() && broker.registration == registered {
                broker.has_lost_records = false;
            }

            let may_lead = is_in_sync || partition.eligible_leader_replicas.contains(&broker.id);
            let is_complete = may_lead && !broker.has_lost_records;

            // Consumers may see what is below a broker's high watermark. Whoever may lead next has
            // all that is committed.
            let committed = Offset(self.committed.len() as i64);
            let end = if is_complete {
                committed
            } else {
                broker.log.high_watermark()
            };
            let id = broker.id;
            let agrees = broker.log.agrees(&self.committed, end);
            assert!(
                agrees,
                "broker {id} lacks committed records before {end} (complete: {is_complete}): \
                 {partition}"
            );
        }

        if partition.leader_recovery_state == LeaderRecoveryState::Recovering {
            self.seen.insert("last known leader");
        }
        if !partition.eligible_leader_replicas.is_empty() {
            self.seen.insert("eligible leader replicas");
        }
    }

    /// Ends all faults. Then all replicas must be in sync soon, equal, and take records.
    pub(crate) fn heal(&mut self) {
        self.settle();
        let acknowledged = self.acknowledged;
        let leader = self
            .controller
            .partition()
            .leader
            .expect("the partition has settled");
        let progress = self.brokers[index(leader)]
            .produce(u64::MAX, true)
            .expect("all replicas are in sync");
        self.carry_out(index(leader), progress);
        self.settle();
        assert!(
            self.acknowledged > acknowledged,
            "a healthy cluster acknowledges records"
        );
    }

    fn settle(&mut self) {
        // An election by the logs first waits for the reports.
        let rounds = if self.controller.logs == Logs::Unreported {
            500
        } else {
            1000
        };
        for _ in 0..rounds {
            self.round_without_faults(None);
            self.check();
            if self.is_settled() {
                return;
            }
        }

        panic!(
            "the cluster does not recover: {}",
            self.controller.partition()
        );
    }

    /// Lets all brokers work, except one that stays off.
    fn round_without_faults(&mut self, off: Option<usize>) {
        self.pass(10);
        for at in (0..self.brokers.len()).filter(|at| Some(*at) != off) {
            self.start(at);
            self.learn_all(at);
            self.heartbeat(at);
            self.tick(at);
            self.fetch(at);
        }

        while !self.network.is_empty() {
            for message in std::mem::take(&mut self.network) {
                self.deliver(message);
            }
        }
    }

    fn is_settled(&self) -> bool {
        let partition = self.controller.partition();
        let has_replica = |broker: &&Broker| partition.replicas.contains(&broker.id);
        let end = self
            .brokers
            .iter()
            .find(has_replica)
            .expect("there is a replica")
            .log
            .end();

        // The end of a reassignment begins a new epoch, of which the leader must know.
        let newest = self.controller.images.len() - 1;
        let is_complete = |broker: &Broker| {
            let has_all = broker.log.end() == end && broker.log.high_watermark() == end;
            has_all && !broker.is_leaving && broker.known_image == newest
        };
        partition.leader.is_some()
            && !partition.is_reassigning()
            && partition.isr.len() == partition.replicas.len()
            && self.brokers.iter().filter(has_replica).all(is_complete)
    }
}

fn index(id: NodeId) -> usize {
    BROKERS
        .iter()
        .position(|&broker| broker == id.0)
        .expect("only these brokers exist")
}

/// How much of the committed records the broker's log has.
fn agreed_end(broker: &Broker, committed: &[Record]) -> Offset {
    let start = broker.log.start();
    let own = broker.log.read(start, usize::MAX / 2);
    let committed = committed.get(start.0 as usize..).unwrap_or_default();
    start.plus(
        own.iter()
            .zip(committed)
            .take_while(|(own, committed)| own == committed)
            .count() as i64,
    )
}
