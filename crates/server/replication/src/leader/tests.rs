mod gaps;

use super::*;
use crate::divergence::tests::Epochs;
use base::{LeaderEpoch, PartitionEpoch};

/// How long a follower may be behind.
const LAG_MS: u64 = 100;

/// The leader is broker 1. A broker's registration has its id as epoch.
#[derive(Clone, Copy, Debug)]
enum Event {
    /// The leader's log ends here now.
    Append(i64),
    /// A follower has everything before this offset.
    Fetch(i32, i64),
    /// The same for a follower that takes extents.
    FetchExtents(i32, i64),
    /// So it had before its broker started anew.
    LateFetch(i32, i64),
    Tick,
    /// The controller has agreed to what was proposed last.
    Agreed,
    Refused,
    /// The metadata has these in-sync and these eligible replicas, at the next partition epoch.
    Decided(&'static [i32], &'static [i32]),
}
use Event::*;

/// The high watermark after the event, and the in-sync replicas that it made the leader propose.
type Expected = (i64, Option<&'static [i32]>);

struct Case {
    min_in_sync_replicas: usize,
    isr: &'static [i32],
    /// Brokers that are fenced.
    fenced: &'static [i32],
}

fn nodes(ids: &[i32]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

fn partition(partition_epoch: i32, isr: &[i32], eligible: &[i32]) -> Partition {
    Partition {
        leader_epoch: LeaderEpoch(4),
        partition_epoch: PartitionEpoch(partition_epoch),
        replicas: nodes(&[1, 2, 3]),
        isr: nodes(isr),
        eligible_leader_replicas: Some(nodes(eligible)),
    }
}

fn replica(id: i32) -> InSyncReplica {
    InSyncReplica {
        broker: NodeId(id),
        epoch: BrokerEpoch(i64::from(id)),
    }
}

impl Case {
    /// A leader with records up to 10, of which 5 are committed.
    fn leader(&self, now: Instant) -> Leader {
        let settings = Settings {
            min_in_sync_replicas: self.min_in_sync_replicas,
            lag_time_max: Duration::from_millis(LAG_MS),
        };
        let log = Epochs {
            high_watermark: 5,
            ..Epochs::new(&[(0, 0)], 10)
        };
        Leader::new(replica(1), partition(0, self.isr, &[]), &log, settings, now)
    }

    /// Plays `(ms, event, expected)`.
    #[track_caller]
    fn check(&self, events: &[(u64, Event, Expected)]) {
        let start = Instant::now();
        let mut leader = self.leader(start);
        let brokers = |id: NodeId| {
            let is_active = !self.fenced.contains(&id.0);
            Some(Registration {
                epoch: BrokerEpoch(id.0.into()),
                is_active,
            })
        };

        for (at, (ms, event, (high_watermark, propose))) in events.iter().enumerate() {
            let now = start + Duration::from_millis(*ms);
            let proposed = leader.proposed().cloned();
            let known = leader.partition().clone();
            let next_epoch = PartitionEpoch(known.partition_epoch.0 + 1);
            let fetch = |from, offset| FollowerFetch {
                from,
                offset: Offset(offset),
                log_start: Offset(0),
                is_proven: true,
                request: 0,
                takes_extents: false,
            };

            let progress = match *event {
                Append(end) => leader.appended(Offset(end)),
                Fetch(id, offset) => leader.fetched(&fetch(replica(id), offset), &brokers, now),
                FetchExtents(id, offset) => {
                    let fetch = fetch(replica(id), offset).taking_extents(true);
                    leader.fetched(&fetch, &brokers, now)
                }
                LateFetch(id, offset) => {
                    let earlier = InSyncReplica {
                        epoch: BrokerEpoch(0),
                        ..replica(id)
                    };
                    leader.fetched(&fetch(earlier, offset), &brokers, now)
                }
                Tick => leader.tick(now),
                Agreed => {
                    let isr = proposed.expect("something is proposed").isr;
                    let isr = isr.iter().map(|replica| replica.broker).collect();
                    leader.decided(&known.altered(known.leader_epoch, next_epoch, isr))
                }
                Refused => leader.refused(&proposed.expect("something is proposed")),
                Decided(isr, eligible) => leader.decided(&partition(next_epoch.0, isr, eligible)),
            };

            let members = |change: IsrChange| {
                change
                    .isr
                    .iter()
                    .map(|replica| replica.broker)
                    .collect::<Vec<_>>()
            };
            assert_eq!(
                progress.propose.map(members),
                propose.map(nodes),
                "proposal of event {at}, {event:?}"
            );
            assert_eq!(
                leader.high_watermark(),
                Offset(*high_watermark),
                "after event {at}, {event:?}"
            );
        }
    }
}

const ALL: Case = Case {
    min_in_sync_replicas: 2,
    isr: &[1, 2, 3],
    fenced: &[],
};

#[test]
fn a_record_is_committed_when_all_in_sync_replicas_have_it() {
    ALL.check(&[
        (0, Append(12), (5, None)),
        (0, Fetch(2, 12), (5, None)),
        (0, Fetch(3, 8), (8, None)),
        (0, Fetch(3, 11), (11, None)),
        (0, Fetch(3, 12), (12, None)),
    ]);

    let alone = Case {
        min_in_sync_replicas: 1,
        isr: &[1],
        fenced: &[],
    };
    alone.check(&[
        (0, Append(12), (12, None)),
        (0, Append(11), (12, None)),
        (0, Append(13), (13, None)),
    ]);
}

#[test]
fn nothing_is_committed_below_the_minimum() {
    let case = Case {
        min_in_sync_replicas: 2,
        isr: &[1],
        fenced: &[],
    };
    case.check(&[
        (0, Append(12), (5, None)),
        (0, Fetch(2, 12), (5, Some(&[1, 2]))),
        // The proposal counts, but is not agreed to.
        (0, Append(13), (5, None)),
        (0, Fetch(2, 13), (5, None)),
        (0, Agreed, (13, None)),
    ]);

    // A minimum above the number of replicas asks for all of them.
    Case {
        min_in_sync_replicas: 9,
        ..ALL
    }
    .check(&[(0, Fetch(2, 10), (5, None)), (0, Fetch(3, 10), (10, None))]);
}

#[test]
fn a_follower_joins_when_it_has_all_that_is_committed_and_all_of_earlier_leaders() {
    let case = Case {
        min_in_sync_replicas: 1,
        isr: &[1],
        fenced: &[],
    };
    case.check(&[
        (0, Append(12), (12, None)),
        (0, Fetch(2, 11), (12, None)),
        (0, Fetch(2, 12), (12, Some(&[1, 2]))),
        // It counts from now on.
        (0, Append(14), (12, None)),
        (0, Fetch(3, 14), (12, None)),
        (0, Agreed, (12, None)),
        (0, Fetch(2, 14), (14, None)),
        (0, Fetch(3, 14), (14, Some(&[1, 2, 3]))),
    ]);

    // The high watermark is behind the start of this leader's epoch, which is 10.
    let behind = Case {
        min_in_sync_replicas: 2,
        isr: &[1, 2],
        fenced: &[],
    };
    behind.check(&[
        (0, Fetch(3, 9), (5, None)),
        (0, Fetch(3, 10), (5, Some(&[1, 2, 3]))),
    ]);
}

#[test]
fn only_a_live_registration_joins() {
    let case = Case {
        min_in_sync_replicas: 1,
        isr: &[1],
        fenced: &[2],
    };
    case.check(&[
        (0, Append(12), (12, None)),
        (0, Fetch(2, 12), (12, None)),
        (0, LateFetch(3, 12), (12, None)),
        (0, Fetch(4, 12), (12, None)),
        (0, Append(14), (14, None)),
    ]);

    // What a broker had before its restart does not count.
    let pair = Case {
        min_in_sync_replicas: 2,
        isr: &[1, 2],
        fenced: &[],
    };
    pair.check(&[
        (0, LateFetch(2, 10), (5, None)),
        (0, Fetch(2, 7), (7, None)),
        (0, LateFetch(2, 10), (7, None)),
    ]);
}

#[test]
fn a_follower_that_is_behind_for_too_long_leaves() {
    ALL.check(&[
        (0, Fetch(2, 10), (5, None)),
        (0, Fetch(3, 10), (10, None)),
        (0, Append(20), (10, None)),
        (50, Fetch(2, 20), (10, None)),
        (100, Tick, (10, None)),
        (101, Tick, (10, Some(&[1, 2]))),
        // It counts until the controller has agreed, and until the metadata says that it is not
        // eligible.
        (102, Tick, (10, None)),
        (103, Agreed, (10, None)),
    ]);
    ALL.check(&[
        (0, Fetch(2, 10), (5, None)),
        (0, Append(20), (5, None)),
        (90, Fetch(2, 20), (5, None)),
        (101, Tick, (5, Some(&[1, 2]))),
        (102, Decided(&[1, 2], &[]), (20, None)),
    ]);
}

#[test]
fn a_follower_that_has_lost_committed_records_leaves_at_once() {
    ALL.check(&[
        (0, Fetch(2, 10), (5, None)),
        (0, Fetch(3, 10), (10, None)),
        // The high watermark does not go back.
        (1, Fetch(3, 7), (10, Some(&[1, 2]))),
        (2, Fetch(3, 8), (10, None)),
        (3, Agreed, (10, None)),
        (4, Fetch(3, 9), (10, None)),
        (5, Fetch(3, 10), (10, Some(&[1, 2, 3]))),
    ]);
}

#[test]
fn a_follower_that_always_gets_what_there_was_stays() {
    ALL.check(&[
        (0, Fetch(2, 10), (5, None)),
        (0, Fetch(3, 10), (10, None)),
        (0, Append(20), (10, None)),
        (80, Fetch(2, 10), (10, None)),
        (80, Fetch(3, 10), (10, None)),
        (80, Append(30), (10, None)),
        (150, Fetch(2, 20), (10, None)),
        (150, Fetch(3, 19), (19, None)),
        // Broker 2 had at 150 all that there was at 80; broker 3 did not.
        (170, Tick, (19, Some(&[1, 2]))),
    ]);
}

#[test]
fn eligible_leaders_count_until_they_are_not() {
    ALL.check(&[
        (0, Fetch(2, 10), (5, None)),
        (0, Fetch(3, 10), (10, None)),
        (0, Decided(&[1], &[2]), (10, None)),
        (0, Append(20), (10, None)),
        (0, Fetch(3, 20), (10, Some(&[1, 3]))),
        (0, Agreed, (10, None)),
        (0, Decided(&[1, 3], &[]), (20, None)),
    ]);
}

#[test]
fn a_refused_member_holds_nobody_up() {
    let case = Case {
        min_in_sync_replicas: 1,
        isr: &[1],
        fenced: &[],
    };
    case.check(&[
        (0, Append(12), (12, None)),
        (0, Fetch(2, 12), (12, Some(&[1, 2]))),
        (0, Append(14), (12, None)),
        (0, Refused, (14, None)),
        (0, Fetch(2, 14), (14, Some(&[1, 2]))),
    ]);
}

#[test]
fn the_latest_offset_is_known_when_the_new_leader_has_caught_up_with_the_old() {
    let now = Instant::now();
    let mut leader = Case {
        min_in_sync_replicas: 1,
        isr: &[1, 2],
        fenced: &[],
    }
    .leader(now);
    let brokers = |id: NodeId| {
        Some(Registration {
            epoch: BrokerEpoch(id.0.into()),
            is_active: true,
        })
    };

    for (offset, expected) in [(7, None), (9, None), (10, Some(Offset(10)))] {
        let fetch = FollowerFetch {
            from: replica(2),
            offset: Offset(offset),
            log_start: Offset(0),
            is_proven: true,
            request: 0,
            takes_extents: false,
        };
        assert_eq!(
            leader.fetched(&fetch, &brokers, now).high_watermark,
            Some(Offset(offset))
        );
        assert_eq!(leader.latest_offset(), expected);
    }
}

#[test]
fn a_proposal_names_the_registrations_that_have_fetched() {
    let now = Instant::now();
    let mut leader = Case {
        min_in_sync_replicas: 1,
        isr: &[1, 2],
        fenced: &[],
    }
    .leader(now);
    let brokers = |id: NodeId| {
        Some(Registration {
            epoch: BrokerEpoch(id.0.into()),
            is_active: true,
        })
    };
    let fetch = FollowerFetch {
        from: replica(3),
        offset: Offset(10),
        log_start: Offset(0),
        is_proven: true,
        request: 0,
        takes_extents: false,
    };

    let change = leader
        .fetched(&fetch, &brokers, now)
        .propose
        .expect("broker 3 has everything");
    let not_yet = InSyncReplica {
        epoch: BrokerEpoch::NONE,
        ..replica(2)
    };
    assert_eq!(change.isr, [replica(1), not_yet, replica(3)]);
    assert_eq!(
        (change.leader_epoch, change.partition_epoch),
        (LeaderEpoch(4), PartitionEpoch(0))
    );
    assert_eq!(leader.proposed(), Some(&change));
}

#[test]
fn followers_that_fetch_do_not_lead() {
    let start = Instant::now();
    let at = |ms| start + Duration::from_millis(ms);
    let brokers = |id: NodeId| {
        Some(Registration {
            epoch: BrokerEpoch(id.0.into()),
            is_active: true,
        })
    };
    let mut leader = Case {
        min_in_sync_replicas: 1,
        isr: &[1, 2, 3],
        fenced: &[],
    }
    .leader(start);
    assert!(!leader.all_fetched_since(start));

    for (id, request, ms, expected) in [
        (2, 1, 6, false),
        (3, 1, 6, false),
        (2, 2, 7, false),
        (3, 1, 7, false),
        (3, 2, 8, true),
    ] {
        let from = replica(id);
        let fetch = FollowerFetch {
            from,
            offset: Offset(10),
            log_start: Offset(0),
            is_proven: true,
            request,
            takes_extents: false,
        };
        let _ = leader.fetched(&fetch, &brokers, at(ms));
        assert_eq!(
            leader.all_fetched_since(at(5)),
            expected,
            "after broker {id} at {ms}"
        );
    }

    assert!(!leader.all_fetched_since(at(6)));
    assert!(
        Case {
            min_in_sync_replicas: 1,
            isr: &[1],
            fenced: &[]
        }
        .leader(start)
        .all_fetched_since(start)
    );
}

#[test]
fn an_unproven_follower_does_not_count() {
    let now = Instant::now();
    let mut leader = Case {
        min_in_sync_replicas: 1,
        isr: &[1],
        fenced: &[],
    }
    .leader(now);
    let brokers = |id: NodeId| {
        Some(Registration {
            epoch: BrokerEpoch(id.0.into()),
            is_active: true,
        })
    };

    // The leader's log starts at 10, in epoch 4.
    let log = Epochs::new(&[(4, 10)], 10);
    let position = |log_start, last_epoch| FetchPosition {
        leader_epoch: LeaderEpoch(4),
        offset: Offset(10),
        log_start: Offset(log_start),
        last_epoch: Some(LeaderEpoch(last_epoch)),
    };

    for (position, joins) in [(position(0, 3), false), (position(10, 3), true)] {
        let fetch = leader
            .accept(replica(2), &position, &log)
            .expect("there is no difference to be seen");
        assert_eq!(
            leader.fetched(&fetch, &brokers, now).propose.is_some(),
            joins,
            "{position:?}"
        );
    }
}

#[test]
fn settings_apply_at_once() {
    let now = Instant::now();
    let mut leader = Case {
        min_in_sync_replicas: 2,
        isr: &[1],
        fenced: &[],
    }
    .leader(now);
    assert!(!leader.has_enough_replicas());
    assert_eq!(leader.appended(Offset(20)), Progress::default());
    let settings = Settings {
        min_in_sync_replicas: 1,
        lag_time_max: Duration::from_millis(LAG_MS),
    };
    assert_eq!(leader.configure(settings).high_watermark, Some(Offset(20)));
    assert!(leader.has_enough_replicas());
}

#[test]
fn deleted_records_are_gone_when_all_live_replicas_have_removed_them() {
    let now = Instant::now();
    let mut leader = ALL.leader(now);
    let low = |leader: &Leader, alive: &[i32]| {
        leader
            .low_watermark(Offset(7), |id| alive.contains(&id.0))
            .map(|offset| offset.0)
    };
    assert_eq!((low(&leader, &[1]), low(&leader, &[1, 2])), (Some(7), None));

    for (id, log_start, expected) in [
        (2, 3, None),
        (3, 7, Some(3)),
        (2, 7, Some(7)),
        (3, 9, Some(7)),
    ] {
        let fetch = FollowerFetch {
            from: replica(id),
            offset: Offset(10),
            log_start: Offset(log_start),
            is_proven: true,
            request: 0,
            takes_extents: false,
        };
        let _ = leader.fetched(&fetch, &|_| None, now);
        assert_eq!(
            low(&leader, &[1, 2, 3]),
            expected,
            "{id} begins at {log_start}"
        );
    }
}

#[test]
fn consumers_read_from_in_sync_followers_that_have_the_record() {
    let now = Instant::now();
    let mut leader = Case {
        min_in_sync_replicas: 1,
        isr: &[1, 2],
        fenced: &[],
    }
    .leader(now);

    for id in [2, 3] {
        let fetch = FollowerFetch {
            from: replica(id),
            offset: Offset(8),
            log_start: Offset(4),
            is_proven: true,
            request: 0,
            takes_extents: false,
        };
        let _ = leader.fetched(&fetch, &|_| None, now);
    }

    for (offset, expected) in [(3, &[][..]), (4, &[2]), (8, &[2]), (9, &[])] {
        let found: Vec<_> = leader
            .readable_at(Offset(offset))
            .map(|(id, _)| id.0)
            .collect();
        assert_eq!(found, expected, "{offset}");
    }
}

/// The follower has given request 1 up, which still waits at the leader.
#[test]
fn an_overtaken_request_does_not_look_like_lost_records() {
    let now = Instant::now();
    let mut leader = Case {
        min_in_sync_replicas: 1,
        isr: &[1, 2],
        fenced: &[],
    }
    .leader(now);

    for (request, offset, is_removed) in
        [(1, 8, false), (2, 10, false), (1, 8, false), (3, 8, true)]
    {
        let fetch = FollowerFetch {
            from: replica(2),
            offset: Offset(offset),
            log_start: Offset(0),
            is_proven: true,
            request,
            takes_extents: false,
        };
        assert_eq!(
            leader.fetched(&fetch, &|_| None, now).propose.is_some(),
            is_removed,
            "request {request}"
        );
    }
}

#[test]
fn a_successor_is_expected_for_as_long_as_one_has_all_committed_records() {
    let start = Instant::now();
    for (isr, eligible, ms, expected) in [
        (&[1, 2][..], &[][..], LAG_MS, true),
        (&[1], &[2], LAG_MS, true),
        (&[1], &[], LAG_MS - 1, true),
        (&[1], &[], LAG_MS, false),
    ] {
        let mut leader = Case {
            min_in_sync_replicas: 2,
            isr: &[1, 2],
            fenced: &[],
        }
        .leader(start);
        let _ = leader.decided(&partition(1, isr, eligible));
        assert_eq!(
            leader.expects_successor(start + Duration::from_millis(ms)),
            expected,
            "{isr:?}, {eligible:?}"
        );
    }
}

#[test]
fn a_follower_that_trails_the_uploads_stays_in_sync_until_it_stalls() {
    let case = Case {
        min_in_sync_replicas: 1,
        isr: &[1, 2],
        fenced: &[],
    };

    // Each fetch is two appends behind the log.
    let trailing = |fetch: fn(i32, i64) -> Event| {
        let mut events = Vec::new();
        for offset in 6..40 {
            let ms = 10 * (offset as u64 - 6);
            events.push((ms, Append(offset + 2), (offset - 1, None)));
            events.push((ms, fetch(2, offset), (offset, None)));
        }
        events
    };

    let mut direct = trailing(Fetch);
    direct.push((340, Tick, (39, Some(&[1][..]))));
    case.check(&direct);

    let mut relayed = trailing(FetchExtents);
    relayed.push((340, Tick, (39, None)));
    relayed.push((440, FetchExtents(2, 39), (39, None)));
    relayed.push((440, Tick, (39, Some(&[1][..]))));
    case.check(&relayed);
}
