use super::{TOPIC, later, replay, start};
use crate::{
    Cluster, DeleteGroup, Effect, Failure, GroupConfig, GroupOperation, GroupShard, SetCluster,
    Topic,
    share::*,
    tests::player::{Entry, MemoryLog},
};
use base::Offset;
use coordinator::{Coordinator as _, Driver, Now, Refusal, Token};
use protocol::ErrorCode;
use std::{collections::BTreeMap, time::Duration};

/// The coordinator of group `g`, in a cluster with the topic `t`.
struct Group {
    driver: Driver<GroupShard>,
    log: MemoryLog,
    cluster: Cluster,
    now: Now,
    requested: Vec<InitializeState>,
    epochs: BTreeMap<&'static str, i32>,
}

impl Group {
    fn new(partitions: i32) -> Self {
        let mut cluster = Cluster::default();
        cluster.set_topic(Topic::new("t".into(), TOPIC, partitions));
        let log = MemoryLog::default();
        let now = start();
        let driver = Driver::new(
            GroupShard::new(GroupConfig::default(), cluster.clone()),
            Duration::from_secs(5),
        );
        Self {
            driver,
            log,
            cluster,
            now,
            requested: Vec::new(),
            epochs: BTreeMap::new(),
        }
    }

    fn reload(&mut self) {
        self.reload_from(0);
    }

    /// Loads the log without the records before `first`, which compaction has removed.
    fn reload_from(&mut self, first: usize) {
        let shard = GroupShard::new(GroupConfig::default(), self.cluster.clone());
        let mut shard = replay(shard, &self.log.entries[first..]);
        shard.replayed_to(Offset(self.log.entries.len() as i64));
        self.driver = Driver::new(shard, Duration::from_secs(5));
        drop(self.driver.loaded(&mut self.log, self.now));
    }

    fn execute<O: GroupOperation>(&mut self, operation: O) -> Result<O::Output, ErrorCode> {
        let mut outcome =
            self.driver
                .step(&mut self.log, self.now, Token(0), operation.into_request());
        for effect in outcome.effects {
            if let Effect::InitializeShareState(request) = effect {
                self.requested.push(request);
            }
        }
        outcome
            .answers
            .remove(0)
            .reply
            .map(O::output)
            .map_err(|failure: Failure| failure.code())
    }

    fn send(&mut self, member: &str, member_epoch: i32) -> Result<HeartbeatReply, ErrorCode> {
        let topics = (member_epoch == 0).then(|| vec!["t".into()]);
        self.execute(Heartbeat {
            group_id: "g".into(),
            member_id: member.into(),
            member_epoch,
            topics,
            ..Heartbeat::default()
        })
    }

    /// Sends the member's next heartbeat a second later. Returns its partitions if it is told of
    /// them.
    #[track_caller]
    fn heartbeat(&mut self, member: &'static str) -> Option<Vec<i32>> {
        self.wait(1);
        let reply = self
            .send(member, self.epochs.get(member).copied().unwrap_or(0))
            .expect("it is accepted");
        self.epochs.insert(member, reply.member_epoch);
        reply.assignment.map(|topics| {
            topics
                .into_iter()
                .flat_map(|topic| topic.partitions)
                .collect()
        })
    }

    fn wait(&mut self, seconds: u32) {
        for _ in 0..seconds * 10 {
            self.now = later(self.now, 100);
            drop(self.driver.tick(&mut self.log, self.now));
        }
    }

    /// Reports what was requested as done or failed. Returns the partitions with their start
    /// offsets.
    fn initialize(&mut self, succeeds: bool) -> Vec<(i32, i64)> {
        let topics = std::mem::take(&mut self.requested)
            .into_iter()
            .flat_map(|request| request.topics);
        let all: Vec<_> = topics
            .flat_map(|(topic, start)| {
                topic
                    .partitions
                    .into_iter()
                    .map(move |index| (index, start.0))
            })
            .collect();

        let partitions = all
            .iter()
            .filter(|_| succeeds)
            .map(|(index, _)| (TOPIC, *index))
            .collect();
        assert_eq!(
            self.execute(Initialized {
                group_id: "g".into(),
                partitions,
                has_failures: !succeeds
            }),
            Ok(())
        );
        all
    }

    fn with_member(partitions: i32) -> Self {
        let mut group = Self::new(partitions);
        group.heartbeat("a");
        group.initialize(true);
        assert_eq!(group.heartbeat("a"), Some((0..partitions).collect()));
        group
    }

    fn describe(&mut self) -> Result<Description, ErrorCode> {
        self.execute(Describe("g".into()))
    }
}

#[test]
fn a_partition_is_assigned_once_it_has_state() {
    let mut group = Group::new(2);
    assert_eq!(group.heartbeat("a"), Some(vec![]));
    assert_eq!(group.heartbeat("a"), None);
    assert_eq!(
        group.initialize(false),
        [(0, -1), (1, -1)],
        "it is requested once"
    );
    assert_eq!(group.heartbeat("a"), None);
    assert_eq!(group.initialize(true), [(0, -1), (1, -1)]);
    assert_eq!(group.heartbeat("a"), Some(vec![0, 1]));
    let records = group.log.entries.len();
    assert_eq!([group.heartbeat("a"), group.heartbeat("a")], [None, None]);
    assert_eq!(group.log.entries.len(), records);

    group.cluster.set_topic(Topic::new("t".into(), TOPIC, 3));
    assert_eq!(group.execute(SetCluster(group.cluster.clone())), Ok(()));
    assert_eq!(group.heartbeat("a"), None);
    assert_eq!(
        group.initialize(true),
        [(2, 0)],
        "a new partition is read from its beginning"
    );
    assert_eq!(group.heartbeat("a"), Some(vec![0, 1, 2]));
}

#[test]
fn an_initialization_without_a_report_is_repeated() {
    let mut group = Group::new(1);
    group.heartbeat("a");
    group.wait(29);
    group.heartbeat("a");
    assert_eq!(group.requested.len(), 2);
    group.reload();
    group.heartbeat("a");
    assert_eq!(group.initialize(true), [(0, -1); 3]);
}

#[test]
fn a_silent_member_is_removed_also_by_the_next_coordinator() {
    let mut group = Group::with_member(2);
    assert_eq!(
        [group.heartbeat("b"), group.heartbeat("a")],
        [Some(vec![1]), Some(vec![0])]
    );

    let before = group.describe();
    group.reload();
    assert_eq!(group.describe(), before);
    group.wait(43);
    assert_eq!(
        [group.heartbeat("b"), group.heartbeat("b")],
        [None, Some(vec![0, 1])]
    );
    assert_eq!(
        group.send("a", group.epochs["a"]),
        Err(ErrorCode::UNKNOWN_MEMBER_ID)
    );
}

#[test]
fn a_member_that_missed_a_response_is_told_again() {
    let mut group = Group::with_member(1);
    let epoch = group.epochs["a"];
    assert!(
        group
            .send("a", epoch - 1)
            .is_ok_and(|reply| reply.member_epoch == epoch && reply.assignment.is_some())
    );
    assert_eq!(
        group.send("a", epoch + 1),
        Err(ErrorCode::FENCED_MEMBER_EPOCH)
    );
    assert_eq!(
        group.send("a", epoch - 2),
        Err(ErrorCode::FENCED_MEMBER_EPOCH)
    );
    assert_eq!(group.send("a", -2), Err(ErrorCode::INVALID_REQUEST));
    assert_eq!(group.send("", 0), Err(ErrorCode::INVALID_REQUEST));
}

#[test]
fn a_full_group_takes_only_its_own_members() {
    let mut group = Group::with_member(1);
    assert!((1..200).all(|index| group.send(&format!("m{index}"), 0).is_ok()));
    assert_eq!(
        group.send("late", 0),
        Err(ErrorCode::GROUP_MAX_SIZE_REACHED)
    );
    assert!(group.send("a", 0).is_ok());
}

#[test]
fn a_refused_join_leaves_nothing() {
    let mut group = Group::new(1);
    group.log.refuse = Some(Refusal::NotEnoughReplicas);
    assert_eq!(
        group.send("a", 0),
        Err(ErrorCode::COORDINATOR_NOT_AVAILABLE)
    );
    assert_eq!(
        (group.describe(), group.requested.len()),
        (Err(ErrorCode::GROUP_ID_NOT_FOUND), 0)
    );
}

#[test]
fn a_group_goes_after_its_state_and_leaves_no_record() {
    let mut group = Group::with_member(2);
    let begin = || BeginDeletion {
        group_id: "g".into(),
        topics: None,
    };
    assert_eq!(group.execute(begin()), Err(ErrorCode::NON_EMPTY_GROUP));
    assert!(group.send("a", -1).is_ok());
    assert!(
        group
            .execute(DeleteGroup {
                group_id: "g".into()
            })
            .is_err()
    );

    for deleted in [[].into(), [TOPIC].into()] {
        assert!(
            group
                .execute(begin())
                .is_ok_and(|topics| topics[0].partitions == [0, 1])
        );
        assert!(group.send("b", 0).is_ok() && group.send("b", -1).is_ok());
        assert_eq!(
            group.requested,
            [],
            "the deletion could remove the new state"
        );
        assert_eq!(
            group.execute(FinishDeletion {
                group_id: "g".into(),
                deleted
            }),
            Ok(())
        );
    }

    assert_eq!(
        group.execute(DeleteGroup {
            group_id: "g".into()
        }),
        Ok(())
    );

    let mut compacted = BTreeMap::new();
    for entry in &group.log.entries {
        let Entry::Record(_, record) = entry else {
            continue;
        };
        compacted.insert(record.key.clone(), record.value.clone());
    }
    assert!(compacted.values().all(Option::is_none));
}

#[test]
fn each_alteration_has_a_higher_state_epoch() {
    let mut group = Group::new(2);
    let begin = || BeginAlter {
        group_id: "g".into(),
        partitions: vec![(TOPIC, 1)],
    };
    assert_eq!(
        [group.execute(begin()), group.execute(begin())],
        [Ok(2), Ok(3)]
    );

    let report = Initialized {
        group_id: "g".into(),
        partitions: vec![(TOPIC, 1)],
        has_failures: false,
    };
    assert_eq!(group.execute(report), Ok(()));
    assert_eq!(group.heartbeat("a"), Some(vec![1]));
    assert_eq!(group.initialize(true), [(0, 0)]);
    assert_eq!(group.execute(begin()), Err(ErrorCode::NON_EMPTY_GROUP));
    assert_eq!(group.execute(ForgetTopics([TOPIC].into())), Ok(()));
    assert_eq!(group.execute(ListInitialized("g".into())), Ok(vec![]));
}

#[test]
fn no_state_epoch_is_repeated_after_a_deletion() {
    let mut group = Group::new(1);
    let mut epochs = Vec::new();
    for round in 0..32 {
        let [joins, deletes_group, reloads, compacts] = [1, 2, 4, 8].map(|bit| round & bit != 0);
        if joins {
            assert!(group.send("a", 0).is_ok() && group.send("a", -1).is_ok());
            epochs.push(group.requested.remove(0).state_epoch);
        } else {
            let begin = BeginAlter {
                group_id: "g".into(),
                partitions: vec![(TOPIC, 0)],
            };
            epochs.push(group.execute(begin).expect("the group is empty"));
        }

        assert!(
            group
                .execute(BeginDeletion {
                    group_id: "g".into(),
                    topics: None
                })
                .is_ok()
        );
        assert_eq!(
            group.execute(FinishDeletion {
                group_id: "g".into(),
                deleted: [TOPIC].into()
            }),
            Ok(())
        );

        if deletes_group {
            assert_eq!(
                group.execute(DeleteGroup {
                    group_id: "g".into()
                }),
                Ok(())
            );
        }

        if reloads {
            group.reload_from(if deletes_group && compacts {
                group.log.entries.len()
            } else {
                0
            });
        }
    }

    assert!(
        epochs.is_sorted_by(|earlier, later| earlier < later),
        "{epochs:?}"
    );
}

#[test]
fn a_long_log_leaves_a_new_group_epochs_to_count() {
    for (log_end_offset, expected) in [
        (0, 2),
        (700, 701),
        ((1 << 31) - 1, 1 << 30),
        ((1 << 40) + 700, 701),
    ] {
        let mut group = Group::new(1);
        group.driver.core_mut().replayed_to(Offset(log_end_offset));
        let begin = BeginAlter {
            group_id: "g".into(),
            partitions: vec![(TOPIC, 0)],
        };
        assert_eq!(group.execute(begin), Ok(expected));
    }
}

#[test]
fn the_timer_of_a_live_member_never_fires() {
    let mut group = Group::with_member(1);
    for _ in 0..100 {
        group.heartbeat("a");
        assert!(group.driver.wake_at() > Some(later(group.now, 20_000).instant));
    }
    group.wait(44);
    assert_eq!(group.describe().map(|group| group.members.len()), Ok(1));
    group.wait(1);
    assert_eq!(group.describe().map(|group| group.members.len()), Ok(0));
}

#[test]
fn heartbeats_of_many_members_arrive_together() {
    let mut group = Group::new(1);
    for index in 0..100 {
        group.now = later(group.now, 3);
        let interval = group
            .send(&format!("m{index}"), 0)
            .expect("it joins")
            .interval
            .as_millis() as i64;
        match index {
            ..64 => assert_eq!(interval, 5000),
            _ => assert!(
                (4976..=5000).contains(&interval) && (group.now.unix_ms + interval) % 25 == 0
            ),
        }
    }
}
