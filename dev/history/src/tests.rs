//! Each kind of violation has a history that shows it, and one beside it that looks alike and is
//! right.

use crate::{
    Event::{self, Deleted, OffsetCommitted, OffsetFetched, Read, Sent},
    History,
    Outcome::{Acknowledged, Refused, Unknown},
    Record, ReplicaLog,
    Violation::{self, *},
    check, summary,
};

/// A record of the only producer of most histories.
const fn record(number: u64) -> Record {
    Record {
        producer: 1,
        number,
    }
}

fn acknowledged(number: u64, offset: i64) -> Event {
    Sent {
        record: record(number),
        partition: 0,
        outcome: Acknowledged {
            offset: Some(offset),
        },
    }
}

fn read(offset: i64, number: u64) -> Event {
    Read {
        partition: 0,
        offset,
        record: record(number),
    }
}

/// Checks a history of partition 0. `logs` has the numbers of the records that each replica has,
/// from offset 0 on.
#[track_caller]
fn finds(events: &[Event], logs: &[&[u64]], expected: &[Violation]) {
    let entries = |log: &[u64]| {
        (0..)
            .zip(log.iter().map(|&number| Some(record(number))))
            .collect()
    };
    let logs = (1..).zip(logs).map(|(replica, log)| ReplicaLog {
        replica,
        partition: 0,
        entries: entries(log),
    });
    assert_eq!(
        check(&History {
            events: events.to_vec(),
            logs: logs.collect()
        }),
        expected
    );
}

#[test]
fn a_record_is_lost() {
    let events = [acknowledged(0, 0), acknowledged(1, 1)];
    let lost = Lost {
        record: record(1),
        partition: 0,
        offset: Some(1),
    };
    finds(&events, &[&[0, 1], &[0, 1], &[0, 1]], &[]);
    finds(&events, &[&[0], &[0], &[0]], &[lost]);
    let diverged = Diverged {
        partition: 0,
        offset: 1,
        replicas: [1, 2],
    };
    finds(&events, &[&[0, 1], &[0], &[0]], &[diverged, lost]);
}

#[test]
fn a_record_may_be_acknowledged_without_its_offset() {
    let events = [
        acknowledged(0, 0),
        Sent {
            record: record(1),
            partition: 0,
            outcome: Acknowledged { offset: None },
        },
    ];
    finds(&events, &[&[0, 1]], &[]);
    finds(
        &events,
        &[&[0]],
        &[Lost {
            record: record(1),
            partition: 0,
            offset: None,
        }],
    );
}

#[test]
fn a_record_that_nobody_knows_about_may_be_there_or_not() {
    let events = [
        acknowledged(0, 0),
        Sent {
            record: record(1),
            partition: 0,
            outcome: Unknown,
        },
    ];
    finds(&events, &[&[0]], &[]);
    finds(&events, &[&[0, 1]], &[]);
}

#[test]
fn a_record_is_a_phantom() {
    let refused = [
        acknowledged(0, 0),
        Sent {
            record: record(1),
            partition: 0,
            outcome: Refused,
        },
    ];
    finds(&refused, &[&[0]], &[]);
    finds(
        &refused,
        &[&[0, 1]],
        &[Phantom {
            record: record(1),
            partition: 0,
            offset: 1,
        }],
    );
    finds(
        &refused,
        &[&[0, 2]],
        &[Phantom {
            record: record(2),
            partition: 0,
            offset: 1,
        }],
    );
}

#[test]
fn a_record_is_in_the_wrong_partition() {
    let elsewhere = [
        acknowledged(0, 0),
        Sent {
            record: record(1),
            partition: 3,
            outcome: Unknown,
        },
    ];

    let expected = [
        NotScanned { partition: 3 },
        Phantom {
            record: record(1),
            partition: 0,
            offset: 1,
        },
    ];
    finds(&elsewhere, &[&[0, 1]], &expected);
}

#[test]
fn a_record_is_repeated() {
    let events = [acknowledged(0, 0), acknowledged(1, 1)];
    let repeated = Repeated {
        record: record(0),
        partition: 0,
        first: 0,
        again: 2,
    };
    finds(&events, &[&[0, 1, 0]], &[repeated]);
}

#[test]
fn a_record_has_moved() {
    let at = |offset| {
        [
            acknowledged(0, 0),
            Sent {
                record: record(1),
                partition: 0,
                outcome: Unknown,
            },
            acknowledged(2, offset),
        ]
    };
    finds(&at(2), &[&[0, 1, 2]], &[]);
    finds(
        &at(1),
        &[&[0, 1, 2]],
        &[Moved {
            record: record(2),
            partition: 0,
            acknowledged: 1,
            found: 2,
        }],
    );
}

#[test]
fn records_of_a_producer_are_reordered() {
    let events = [acknowledged(1, 0), acknowledged(0, 1)];
    finds(
        &events,
        &[&[1, 0]],
        &[Reordered {
            partition: 0,
            record: record(0),
            offset: 1,
            behind: 1,
        }],
    );

    let [early, late] = [5, 1].map(|number| Record {
        producer: number as u32,
        number,
    });
    let sent = |record, offset| Sent {
        record,
        partition: 0,
        outcome: Acknowledged {
            offset: Some(offset),
        },
    };

    let entries = vec![(0, Some(early)), (1, Some(late))];
    let logs = vec![ReplicaLog {
        replica: 1,
        partition: 0,
        entries,
    }];
    assert_eq!(
        check(&History {
            events: vec![sent(early, 0), sent(late, 1)],
            logs
        }),
        [],
        "two producers"
    );
}

#[test]
fn offsets_are_missing() {
    let check = |offsets: &[i64], deleted: &[Event]| {
        let record = |offset: i64| record(offset as u64);
        let sent = |offset| Sent {
            record: record(offset),
            partition: 0,
            outcome: Acknowledged {
                offset: Some(offset),
            },
        };

        let events = offsets
            .iter()
            .copied()
            .map(sent)
            .chain(deleted.iter().copied())
            .collect();
        let entries = offsets
            .iter()
            .map(|&offset| (offset, Some(record(offset))))
            .collect();
        check(&History {
            events,
            logs: vec![ReplicaLog {
                replica: 1,
                partition: 0,
                entries,
            }],
        })
    };

    let gap = |expected, found| Gap {
        partition: 0,
        expected,
        found,
    };
    assert_eq!(check(&[0, 1, 2], &[]), []);
    assert_eq!(check(&[0, 1, 3], &[]), [gap(2, 3)]);
    assert_eq!(check(&[2, 3], &[]), [gap(0, 2)]);
    assert_eq!(
        check(
            &[2, 3],
            &[Deleted {
                partition: 0,
                before: 2
            }]
        ),
        []
    );
    assert_eq!(
        check(
            &[1, 2, 3],
            &[Deleted {
                partition: 0,
                before: 2
            }]
        ),
        [],
        "what may go may stay"
    );
}

#[test]
fn an_offset_may_belong_to_the_cluster() {
    let entries = vec![(0, Some(record(0))), (1, None), (2, Some(record(1)))];
    let logs = vec![ReplicaLog {
        replica: 1,
        partition: 0,
        entries,
    }];
    assert_eq!(
        check(&History {
            events: vec![acknowledged(0, 0), acknowledged(1, 2)],
            logs
        }),
        []
    );
}

#[test]
fn what_was_read_has_changed() {
    let sent = |number| Sent {
        record: record(number),
        partition: 0,
        outcome: Unknown,
    };
    let changed = |offset, read, now: Option<u64>| Changed {
        partition: 0,
        offset,
        read: record(read),
        now: now.map(record),
    };
    finds(
        &[sent(0), sent(1), read(0, 0), read(1, 1), read(1, 1)],
        &[&[0, 1]],
        &[],
    );
    finds(
        &[sent(0), sent(1), read(0, 1)],
        &[&[0]],
        &[changed(0, 1, Some(0))],
    );
    finds(
        &[sent(0), sent(1), read(1, 1)],
        &[&[0]],
        &[changed(1, 1, None)],
    );
}

#[test]
fn deleted_records_are_not_missed() {
    let events = [
        acknowledged(0, 0),
        read(0, 0),
        Deleted {
            partition: 0,
            before: 1,
        },
        acknowledged(1, 1),
    ];

    let log = |replica, entries: &[(i64, Option<Record>)]| ReplicaLog {
        replica,
        partition: 0,
        entries: entries.into(),
    };
    let [old, new] = [(0, Some(record(0))), (1, Some(record(1)))];
    let logs = vec![log(1, &[old, new]), log(2, &[new])];
    assert_eq!(
        check(&History {
            events: events.into(),
            logs
        }),
        []
    );
}

#[test]
fn replicas_differ() {
    let unknown = [0, 1, 2].map(|number| Sent {
        record: record(number),
        partition: 0,
        outcome: Unknown,
    });
    finds(&unknown, &[&[0, 1], &[0, 1], &[0, 1]], &[]);
    finds(
        &unknown,
        &[&[0, 1], &[0, 1], &[0, 2]],
        &[Diverged {
            partition: 0,
            offset: 1,
            replicas: [1, 3],
        }],
    );
    finds(
        &unknown,
        &[&[0, 1], &[0, 1, 2]],
        &[Diverged {
            partition: 0,
            offset: 2,
            replicas: [1, 2],
        }],
    );
}

#[test]
fn the_offset_of_a_group_goes_back() {
    let committed = |offset, acknowledged| OffsetCommitted {
        group: 4,
        partition: 0,
        offset,
        acknowledged,
    };
    let fetched = |offset| OffsetFetched {
        group: 4,
        partition: 0,
        offset,
    };
    let back = |committed, fetched| WentBack {
        group: 4,
        partition: 0,
        committed,
        fetched,
    };
    finds(
        &[fetched(None), committed(5, true), fetched(Some(5))],
        &[],
        &[],
    );
    finds(
        &[committed(5, true), committed(9, true), fetched(Some(5))],
        &[],
        &[back(9, Some(5))],
    );
    finds(&[committed(5, true), fetched(None)], &[], &[back(5, None)]);
    finds(
        &[committed(5, true), committed(2, true), fetched(Some(2))],
        &[],
        &[],
    );

    // A commit without an answer may count or not, but it cannot be taken back once it was seen.
    finds(
        &[committed(5, true), committed(9, false), fetched(Some(5))],
        &[],
        &[],
    );
    finds(
        &[
            committed(5, true),
            committed(9, false),
            fetched(Some(9)),
            fetched(Some(5)),
        ],
        &[],
        &[back(9, Some(5))],
    );
    finds(
        &[committed(5, true), committed(2, false), fetched(Some(2))],
        &[],
        &[],
    );
}

#[test]
fn a_partition_that_was_not_read_proves_nothing() {
    finds(&[acknowledged(0, 0)], &[], &[NotScanned { partition: 0 }]);
    finds(&[], &[&[]], &[]);
}

#[test]
fn a_summary_counts_kinds() {
    let lost = |number| Lost {
        record: record(number),
        partition: 0,
        offset: Some(7),
    };
    let text = summary(&[lost(1), lost(2), NotScanned { partition: 3 }]);
    let expected = "2 lost: partition 0 has lost record 1 of producer 1, which was acknowledged at offset 7\n\
                    1 not scanned: partition 3 was used, but no replica of it was read";
    assert_eq!(text, expected);
}
