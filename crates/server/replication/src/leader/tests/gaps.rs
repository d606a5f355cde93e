//! A leader that is alone in sync has lost its records up to offset 10.
use super::*;
use GapVerdict::{Skip, WaitFor};

fn lone_leader(eligible: &[i32], now: Instant) -> Leader {
    let case = Case {
        min_in_sync_replicas: 2,
        isr: &[1],
        fenced: &[],
    };
    let mut leader = case.leader(now);
    let _ = leader.decided(&partition(1, &[1], eligible));
    leader
}

/// Plays `(ms, follower, fetch offset, expected)`.
#[track_caller]
fn check(eligible: &[i32], fetches: &[(u64, i32, i64, GapVerdict)]) {
    let start = Instant::now();
    let mut leader = lone_leader(eligible, start);

    for &(ms, id, offset, expected) in fetches {
        let now = start + Duration::from_millis(ms);
        let fetch = FollowerFetch {
            from: replica(id),
            offset: Offset(offset),
            log_start: Offset(0),
            is_proven: true,
            request: 0,
            takes_extents: false,
        };
        let _ = leader.fetched(&fetch, &|_| None, now);
        let verdict = leader.reached_gap(NodeId(id), Offset(offset)..Offset(10), now);
        assert_eq!(verdict, expected, "at {ms} ms");
    }
}

const FOR_2: GapVerdict = WaitFor(NodeId(2));
const FOR_3: GapVerdict = WaitFor(NodeId(3));

#[test]
fn only_one_follower_with_the_longest_log_skips() {
    check(&[], &[(0, 2, 7, FOR_3), (1, 3, 4, FOR_2), (2, 2, 7, Skip)]);
    check(&[], &[(0, 2, 4, FOR_3), (1, 3, 4, Skip), (2, 2, 4, FOR_3)]);
}

#[test]
fn only_an_eligible_replica_is_awaited_beyond_the_timeout() {
    check(&[], &[(LAG_MS - 1, 2, 4, FOR_3), (LAG_MS, 2, 4, Skip)]);
    check(&[], &[(0, 3, 7, FOR_2), (LAG_MS, 2, 4, Skip)]);
    check(
        &[3],
        &[(9000, 2, 4, FOR_3), (9001, 3, 3, FOR_2), (9002, 2, 4, Skip)],
    );
}

/// Plays `(last epoch, fetch offset, whether follower 2 must truncate)`.
#[track_caller]
fn check_truncations(eligible: &[i32], fetches: &[(i32, i64, bool)]) {
    let mut leader = lone_leader(eligible, Instant::now());
    leader.note_abandoned(Offset(4)..Offset(8), LeaderEpoch(2));

    for &(epoch, offset, truncates) in fetches {
        let epoch = LeaderEpoch(epoch);
        let position = FetchPosition {
            leader_epoch: LeaderEpoch(4),
            offset: Offset(offset),
            log_start: Offset(0),
            last_epoch: (offset > 0).then_some(epoch),
        };
        let truncation = Mismatch::Diverging(crate::EpochEnd {
            epoch,
            end: Offset(4),
        });
        let outcome = leader.check_abandoned(NodeId(2), &position, Offset(0));
        assert_eq!(outcome.err(), truncates.then_some(truncation), "{offset}");
    }
}

#[test]
fn a_follower_that_may_have_abandoned_records_truncates_once() {
    check_truncations(
        &[],
        &[(2, 10, true), (2, 10, true), (0, 3, false), (2, 10, false)],
    );
    check_truncations(&[], &[(2, 10, true), (0, 0, false), (2, 10, false)]);
    // The first fetch may have been for a gap of its own.
    check_truncations(&[], &[(0, 1, false), (0, 10, true)]);
    check_truncations(&[], &[(0, 0, false), (0, 10, true)]);
}

#[test]
fn a_follower_that_knows_of_the_loss_keeps_its_log() {
    check_truncations(&[], &[(0, 4, false), (0, 10, false)]);
    check_truncations(&[], &[(3, 10, false)]);
    check_truncations(&[2], &[(0, 10, false)]);
}
