use super::{session::FULL_READ_INTERVAL_MS, *};
use crate::partitions::waiters::Waiters;

fn key(partition: i32) -> PartitionKey {
    PartitionKey {
        topic: TopicKey::Name(Text::from("t")),
        partition,
    }
}

fn at(offset: i64) -> Interest {
    Interest {
        fetch_offset: Offset(offset),
        log_start_offset: Offset::NONE,
        current_leader_epoch: LeaderEpoch::NONE,
        last_fetched_epoch: LeaderEpoch::NONE,
        max_bytes: 1,
    }
}

fn circumstances() -> Circumstances {
    Circumstances {
        metadata_offset: Offset(7),
        topic_table: 1,
        is_isolated: false,
        peer: ([127, 0, 0, 1], 1).into(),
        read_committed: false,
        from_any_replica: true,
        rack: None,
    }
}

fn request(session_id: i32, epoch: i32, partitions: &[i32], forgotten: &[i32]) -> Request {
    Request {
        session_id,
        epoch,
        by_id: false,
        circumstances: Some(circumstances()),
        partitions: partitions.iter().map(|p| (key(*p), at(0))).collect(),
        forgotten: forgotten.iter().map(|p| key(*p)).collect(),
    }
}

fn partitions_of(admitted: &AdmittedFetch) -> Vec<i32> {
    admitted.wanted.iter().map(|it| it.key.partition).collect()
}

fn open(sessions: &FetchSessions, now_ms: i64, partitions: &[i32]) -> AdmittedFetch {
    let mut next = 100;
    let ids = || {
        next += 1;
        next
    };
    sessions
        .admit(now_ms, request(0, INITIAL_EPOCH, partitions, &[]), ids)
        .unwrap()
}

fn reported(high_watermark: i64, has_records: bool) -> PartitionResponse {
    let reported = LastResponse {
        high_watermark: Offset(high_watermark),
        log_start_offset: Offset(0),
    };
    PartitionResponse {
        reported,
        has_records,
        must_report: false,
        has_more: false,
    }
}

#[test]
fn an_incremental_fetch_keeps_adds_and_forgets() {
    let sessions = FetchSessions::new(2, 100);
    let first = open(&sessions, 0, &[0, 1]);
    assert_eq!(
        (first.is_incremental, partitions_of(&first)),
        (false, vec![0, 1])
    );

    let id = first.session_id;
    let steps: [(&[i32], &[i32], &[i32]); 3] = [
        (&[], &[], &[0, 1]),
        (&[2], &[0], &[1, 2]),
        (&[0], &[], &[1, 2, 0]),
    ];

    for (epoch, (added, forgotten, expected)) in (1..).zip(steps) {
        let next = sessions
            .admit(1, request(id, epoch, added, forgotten), || 1)
            .unwrap();
        assert_eq!(
            (next.is_incremental, partitions_of(&next)),
            (true, expected.to_vec())
        );
    }
}

#[test]
fn wrong_ids_epochs_and_naming_are_refused() {
    let sessions = FetchSessions::new(2, 100);
    let id = open(&sessions, 0, &[0]).session_id;
    let refused = |request: Request| sessions.admit(1, request, || 1).unwrap_err();
    assert_eq!(
        refused(request(id + 1, 1, &[], &[])),
        Error::SessionIdNotFound(id + 1)
    );
    assert_eq!(
        refused(request(id, 2, &[], &[])),
        Error::InvalidEpoch {
            sent: 2,
            expected: 1
        }
    );
    assert_eq!(
        refused(Request {
            by_id: true,
            ..request(id, 1, &[], &[])
        }),
        Error::MixedNaming
    );
}

#[test]
fn an_emptied_or_closed_session_is_gone() {
    let sessions = FetchSessions::new(2, 100);
    let id = open(&sessions, 0, &[0]).session_id;
    assert_eq!(
        sessions
            .admit(1, request(id, 1, &[], &[0]), || 1)
            .unwrap()
            .session_id,
        NO_SESSION
    );
    assert_eq!(sessions.len(), 0);
    let id = open(&sessions, 0, &[0]).session_id;
    sessions
        .admit(1, request(id, FINAL_EPOCH, &[0], &[]), || 1)
        .unwrap();
    assert_eq!(sessions.len(), 0);
}

#[test]
fn only_news_is_told_and_records_go_to_the_back() {
    let sessions = FetchSessions::new(1, 100);
    let first = open(&sessions, 0, &[0, 1, 2]);
    assert_eq!(
        first.record_responses(unchanged()),
        [true; 3],
        "a full answer names everything"
    );

    let second = sessions
        .admit(1, request(first.session_id, 1, &[], &[]), || 1)
        .unwrap();
    let failed = PartitionResponse {
        must_report: true,
        ..reported(5, false)
    };
    let found = [reported(6, true), reported(5, false), failed];
    assert_eq!(
        second.record_responses(found.into_iter()),
        [true, false, true]
    );

    let third = sessions
        .admit(1, request(first.session_id, 2, &[1], &[]), || 1)
        .unwrap();
    assert_eq!(partitions_of(&third), [1, 2, 0]);
    let found = [reported(5, false), reported(5, false), reported(6, false)];
    assert_eq!(
        third.record_responses(found.into_iter()),
        [false, true, false],
        "after an error the marks are news"
    );
}

fn unchanged() -> impl Iterator<Item = PartitionResponse> {
    std::iter::repeat(reported(5, false))
}

/// Partitions that have nothing new cost nothing.
#[test]
fn a_fetcher_looks_at_what_may_have_news() {
    for circumstances in [None, Some(circumstances())] {
        let sessions = FetchSessions::new(1, 100);
        let fetch = |session_id, epoch, named: &[i32]| {
            let request = Request {
                circumstances: circumstances.clone(),
                ..request(session_id, epoch, named, &[])
            };
            sessions.admit(1, request, || 7).unwrap()
        };
        fetch(0, INITIAL_EPOCH, &[0, 1, 2, 3]).record_responses(unchanged());

        let all = fetch(7, 1, &[]);
        assert_eq!(
            partitions_of(&all),
            [0, 1, 2, 3],
            "no partition can wake the session yet"
        );

        let partitions: [Waiters; 4] = Default::default();
        for (partition, wanted) in partitions.iter().zip(&all.wanted) {
            partition.register(all.waiter().unwrap(), wanted.number);
        }
        all.settle((0..4).map(|place| PartitionResponse {
            has_more: place == 1,
            ..reported(5, false)
        }));

        assert_eq!(partitions_of(&all.with_changes()), [1]);
        partitions[2].wake_all();
        assert_eq!(partitions_of(&all.with_changes()), [1, 2]);
        let next = fetch(7, 2, &[0]);
        assert_eq!(partitions_of(&next), [0, 1, 2]);
        next.record_responses(unchanged());

        partitions[3].mark_all();
        assert_eq!(partitions_of(&fetch(7, 3, &[])), [3]);
    }
}

#[test]
fn a_consumer_reads_all_partitions_in_other_circumstances_and_from_time_to_time() {
    let sessions = FetchSessions::new(1, 100);
    let id = open(&sessions, 0, &[0, 1]).session_id;
    let interval = FULL_READ_INTERVAL_MS as i64;
    let steps = [
        (0, false, 2),
        (1, false, 0),
        (2, true, 2),
        (interval + 1, true, 0),
        (interval + 2, true, 2),
        // The clock was set back.
        (0, true, 2),
    ];

    for (epoch, (now_ms, is_isolated, expected)) in (1..).zip(steps) {
        let request = Request {
            circumstances: Some(Circumstances {
                is_isolated,
                ..circumstances()
            }),
            ..request(id, epoch, &[], &[])
        };
        let fetch = sessions.admit(now_ms, request, || 1).unwrap();
        assert_eq!(fetch.wanted.len(), expected, "epoch {epoch}");
        fetch.record_responses(unchanged());
    }
}

#[test]
fn a_late_response_does_not_settle_the_partition_that_has_taken_its_number() {
    let sessions = FetchSessions::new(1, 100);
    let id = open(&sessions, 0, &[0, 1]).session_id;
    let fetch = |epoch, added: &[i32], forgotten: &[i32]| {
        sessions
            .admit(1, request(id, epoch, added, forgotten), || 1)
            .unwrap()
    };

    let late = fetch(1, &[], &[]);
    fetch(2, &[], &[0]);
    fetch(3, &[2], &[]);
    late.record_responses(unchanged());
    assert_eq!(partitions_of(&fetch(4, &[], &[])), [2]);
}

#[test]
fn a_busy_session_holds_up_no_other() {
    let sessions = FetchSessions::new(3, 100);
    let busy = open(&sessions, 0, &[0]).slot.unwrap();
    let _held = busy.session.lock();

    let id = open(&sessions, 0, &[0]).session_id;
    let next = sessions.admit(1, request(id, 1, &[], &[]), || 1).unwrap();
    assert_eq!(next.record_responses(unchanged()), [true]);
    assert_eq!(sessions.partition_count(), 2);
}

#[test]
fn a_full_cache_gives_up_stale_sessions_and_prefers_followers() {
    let sessions = FetchSessions::new(1, 100);
    assert_ne!(open(&sessions, 0, &[0]).session_id, NO_SESSION);
    assert_eq!(
        open(&sessions, EVICTION_AGE_MS, &[0]).session_id,
        NO_SESSION
    );
    assert_ne!(
        open(&sessions, EVICTION_AGE_MS + 1, &[0]).session_id,
        NO_SESSION
    );

    let follower = Request {
        circumstances: None,
        ..request(0, INITIAL_EPOCH, &[0], &[])
    };
    assert_eq!(
        sessions
            .admit(EVICTION_AGE_MS + 2, follower.clone(), || 7)
            .unwrap()
            .session_id,
        7
    );
    assert_eq!(
        sessions
            .admit(EVICTION_AGE_MS + 3, follower, || 8)
            .unwrap()
            .session_id,
        NO_SESSION
    );
}

/// Opens a session of so many partitions, uses it up to `used_ms`, and returns whether one of
/// `newcomers` partitions takes its only slot right after that.
fn is_displaced(partitions: i32, used_ms: i64, newcomers: i32) -> bool {
    let sessions = FetchSessions::new(1, 100);
    let all = |count: i32| (0..count).collect::<Vec<_>>();
    let id = open(&sessions, 0, &all(partitions)).session_id;
    for (epoch, now_ms) in (1..).zip([used_ms / 2, used_ms]) {
        sessions
            .admit(now_ms, request(id, epoch, &[], &[]), || 1)
            .unwrap();
    }
    open(&sessions, used_ms + 1, &all(newcomers)).session_id != NO_SESSION
}

#[test]
fn a_larger_session_displaces_a_smaller_one_that_is_not_new() {
    let settled = EVICTION_AGE_MS + 1;
    for (partitions, used_ms, newcomers, expected) in [
        (2, settled, 3, true),
        (2, settled, 2, false),
        (2, settled, 1, false),
        (2, settled - 1, 3, false),
    ] {
        let found = is_displaced(partitions, used_ms, newcomers);
        assert_eq!(
            found, expected,
            "{newcomers} for {partitions} after {used_ms} ms"
        );
    }
}

#[test]
fn sessions_remember_no_more_than_so_many_partitions() {
    let sessions = FetchSessions::new(3, 5);
    let id = open(&sessions, 0, &[0, 1, 2]).session_id;
    assert_ne!(id, NO_SESSION);
    let second = open(&sessions, 0, &[0, 1, 2]);
    assert_eq!(
        (second.session_id, partitions_of(&second)),
        (NO_SESSION, vec![0, 1, 2])
    );
    assert_ne!(open(&sessions, 0, &[0]).session_id, NO_SESSION);

    let grown = sessions
        .admit(1, request(id, 1, &[3, 4], &[]), || 1)
        .unwrap();
    assert_eq!(
        (grown.session_id, grown.is_incremental),
        (NO_SESSION, false)
    );
    assert_eq!(
        (partitions_of(&grown), sessions.partition_count()),
        (vec![0, 1, 2, 3, 4], 1)
    );
}
