use super::*;
use crate::{
    Commit, CommitPartition, CommitTopic, CommitWithoutEpoch, DeleteGroup, DeleteOffsets,
    FetchOffsets, Generation, MemberId, tests::player::producer,
};
use coordinator::EndOfTransaction;

const WEEK_MS: u64 = 7 * 24 * 3600 * 1000;

/// `member` is empty for a client outside the group.
pub(super) fn commit(member: &str, epoch: i32, of: &str, offset: i64) -> Commit {
    let partition = |partition| CommitPartition {
        partition,
        offset: Offset(offset),
        leader_epoch: None,
        metadata: None,
    };
    let topic = |(id, partitions): (TopicId, Vec<i32>)| CommitTopic {
        name: topic_name(id).to_string().into(),
        id,
        partitions: partitions.into_iter().map(partition).collect(),
    };
    Commit {
        group_id: group_id(),
        member_id: MemberId::optional(member.into()),
        generation: Generation(epoch),
        topics: by_topic(partitions(of)).into_iter().map(topic).collect(),
        ..Commit::default()
    }
}

fn fetch(member: &str, member_epoch: i32) -> FetchOffsets {
    let member_id = MemberId::optional(member.into());
    FetchOffsets {
        group_id: group_id(),
        member_id,
        member_epoch,
        ..FetchOffsets::default()
    }
}

impl World {
    #[track_caller]
    pub(super) fn check_code(&mut self, operation: impl GroupOperation, expected: &str) {
        let code = self
            .ask(operation)
            .map_or_else(|error| format!("{:?}", error.code()), |_| "NONE".to_owned());
        assert_eq!(code, expected);
    }

    pub(super) fn offsets(&mut self) -> String {
        let mut shown = Vec::new();
        for topic in self.ask(fetch("", -1)).unwrap() {
            for fetched in topic.partitions {
                shown.push(format!(
                    "{}{}@{}",
                    topic.name,
                    fetched.partition,
                    fetched.offset.unwrap().unwrap().offset
                ));
            }
        }
        shown.join(" ")
    }

    fn end_transaction(&mut self, end: EndOfTransaction) {
        let offset = Offset(self.log.entries.len() as i64);
        self.log.entries.push(Entry::End(producer("7"), end));
        self.driver
            .replay_end_of_transaction(offset, producer("7"), end);
    }
}

fn transactional(commit: Commit) -> Commit {
    Commit {
        producer: Some(producer("7")),
        ..commit
    }
}

#[test]
fn an_older_epoch_commits_only_what_the_member_has_held_since() {
    let mut world = two_members();
    for _ in 0..2 {
        world.check_code(commit("x", 3, "a0 a3", 1), "NONE");
        world.check_code(commit("x", 2, "a0 a1", 2), "NONE");
        world.check_code(commit("x", 2, "a0 a2", 3), "STALE_MEMBER_EPOCH");
        world.check_code(commit("x", 1, "a0", 3), "STALE_MEMBER_EPOCH");
        world.check_code(commit("x", 4, "a0", 3), "STALE_MEMBER_EPOCH");
        world.check_code(commit("y", 2, "a2", 3), "STALE_MEMBER_EPOCH");
        world.check_code(transactional(commit("y", 2, "a2", 3)), "STALE_MEMBER_EPOCH");
        world.check_code(commit("z", 3, "a2", 3), "UNKNOWN_MEMBER_ID");
        world.check_code(commit("", -1, "a2", 3), "UNKNOWN_MEMBER_ID");
        world.check_code(
            CommitWithoutEpoch(commit("x", 3, "a0", 3)),
            "UNSUPPORTED_VERSION",
        );
        assert_eq!(world.offsets(), "a0@2 a1@2 a3@1");
        world.reload();
    }

    // It still holds what it has been told to give up.
    world.check(
        Heartbeat {
            topics: Some(names("")),
            ..beat("x", 3)
        },
        "3:",
    );
    world.check_code(commit("x", 2, "a0", 4), "NONE");
}

#[test]
fn a_member_reads_offsets_only_with_its_epoch() {
    let mut world = two_members();
    world.check_code(fetch("x", 3), "NONE");
    world.check_code(fetch("x", 2), "STALE_MEMBER_EPOCH");
    world.check_code(fetch("z", 3), "UNKNOWN_MEMBER_ID");
    world.check_code(fetch("", -1), "NONE");
}

#[test]
fn a_plain_commit_between_a_transactional_one_and_its_marker_wins() {
    let mut world = two_members();
    world.check_code(transactional(commit("x", 3, "a0 a1", 9)), "NONE");
    world.check_code(commit("x", 3, "a0", 5), "NONE");
    world.end_transaction(EndOfTransaction::Commit);
    assert_eq!(world.offsets(), "a0@5 a1@9");
    world.reload();
    assert_eq!(world.offsets(), "a0@5 a1@9");
}

#[test]
fn a_marker_counts_in_every_state_and_after_a_change_of_kind() {
    let mut world = World::new();
    let steps = [
        (join("x", "a"), "consumer Stable 1"),
        (join("y", "a"), "consumer Reconciling 2"),
        (beat("x", -1), "consumer Assigning 1"),
        (beat("y", -1), "consumer Empty 0"),
    ];
    for (offset, (heartbeat, state)) in (1..).zip(steps) {
        world.check_code(transactional(commit("", -1, "a0", offset)), "NONE");
        world.ask(heartbeat).unwrap();
        assert_eq!(world.summary(), state);
        world.end_transaction(EndOfTransaction::Commit);
        assert_eq!(world.offsets(), format!("a0@{offset}"));
    }
}

#[test]
fn offsets_expire_unless_they_are_subscribed_to_or_in_an_open_transaction() {
    let mut world = World::new();
    world.configure(|_, settings| {
        settings.consumer_session_timeout_ms = Duration::from_millis(2 * WEEK_MS);
    });
    world.check(join("x", "a"), "2: a0 a1 a2 a3");
    world.check_code(commit("x", 2, "a0 b0 b1", 1), "NONE");
    world.check_code(transactional(commit("x", 2, "b1", 2)), "NONE");
    world.wait(WEEK_MS + 600_000);
    assert_eq!(world.offsets(), "a0@1 b1@1");
    world.check(beat("x", -1), "-1");
    world.wait(600_000);
    assert_eq!(
        (world.offsets().as_str(), world.summary().as_str()),
        ("b1@1", "consumer Empty 0")
    );
    world.end_transaction(EndOfTransaction::Abort);
    assert_eq!(world.written(|world| world.wait(600_000)), [-1, -6, -3]);
    assert_eq!(world.summary(), "");
}

#[test]
fn only_what_no_member_uses_can_be_deleted() {
    let mut world = two_members();
    world.check_code(commit("x", 3, "a0 b0", 1), "NONE");
    let topics = vec![("a".into(), vec![0]), ("b".into(), vec![0])];
    let results = world
        .ask(DeleteOffsets {
            group_id: group_id(),
            topics,
        })
        .unwrap();
    assert_eq!(
        results
            .iter()
            .map(|topic| topic.partitions[0].1.is_ok())
            .collect::<Vec<_>>(),
        [false, true]
    );
    world.check_code(
        DeleteGroup {
            group_id: group_id(),
        },
        "NON_EMPTY_GROUP",
    );
    world.check_code(
        crate::Describe {
            group_id: group_id(),
        },
        "GROUP_ID_NOT_FOUND",
    );
    world.check(beat("x", -1), "-1");
    world.check(beat("y", -1), "-1");
    world.check_code(commit("", -1, "a1", 1), "NONE");
    world.check_code(
        DeleteGroup {
            group_id: group_id(),
        },
        "NONE",
    );
    assert_eq!(world.summary(), "");

    let is_tombstone =
        |entry: &Entry| matches!(entry, Entry::Record(_, record) if record.value.is_none());
    assert!(compacted(&world.log.entries).iter().all(is_tombstone));
}
