use super::limits;
use crate::share::{
    StateBatch,
    locks::{AcquireMode::*, *},
};
use base::Offset;
use std::{
    ops::Range,
    time::{Duration, Instant},
};

const GAP: i8 = 0;
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;
const RENEW: i8 = 4;

struct Queue {
    locks: SharePartition,
    log: Vec<BatchSpan>,
    limits: Limits,
    mode: AcquireMode,
    now: Instant,
}

impl Queue {
    /// Has a batch from each first offset to the last one.
    fn of(batches: &[(i64, i64)]) -> Self {
        let span = |&(first, last)| BatchSpan {
            offsets: offsets(first, last),
            is_deliverable: true,
        };
        let log = batches.iter().map(span).collect();
        let limits = limits();
        Self {
            locks: SharePartition::new(Offset(0), &[], &limits),
            log,
            limits,
            mode: BatchOptimized,
            now: Instant::now(),
        }
    }

    /// Reads two batches at a time. Returns first offset, last offset and delivery count.
    fn fetch(&mut self, member: &str, max_records: i64) -> Vec<(i64, i64, i16)> {
        let mut fetch = Acquisition::new(member.into(), self.mode, max_records, 500);
        while let Some(from) = self.locks.next_offset(&fetch, &self.limits) {
            let read: Vec<_> = self
                .log
                .iter()
                .filter(|batch| batch.offsets.end > from)
                .take(2)
                .cloned()
                .collect();
            if read.is_empty() {
                break;
            }
            self.locks
                .acquire(self.now, &mut fetch, (from, &read), &self.limits);
        }

        fetch
            .ranges()
            .iter()
            .map(|range| {
                (
                    range.offsets.start.0,
                    range.offsets.end.0 - 1,
                    range.delivery_count,
                )
            })
            .collect()
    }

    fn try_acknowledge(
        &mut self,
        member: &str,
        batches: &[(i64, i64, &[i8])],
    ) -> Result<(), Error> {
        let parsed = Acknowledgements::parse(batches.iter().copied(), true)?;
        self.locks
            .acknowledge(self.now, &member.into(), &parsed, &self.limits)
    }

    #[track_caller]
    fn acknowledge(&mut self, member: &str, first: i64, last: i64, kind: i8) {
        assert_eq!(
            self.try_acknowledge(member, &[(first, last, &[kind])]),
            Ok(())
        );
    }

    fn wait(&mut self, ms: u64) {
        self.now += Duration::from_millis(ms);
        self.locks.expire(self.now, &self.limits);
    }

    fn store(&mut self) -> Changes {
        let changes = self.locks.take_changes().expect("something has changed");
        self.locks.stored(&changes);
        changes
    }
}

fn offsets(first: i64, last: i64) -> Range<Offset> {
    Offset(first)..Offset(last + 1)
}

fn batch(first: i64, last: i64, state: i8, delivery_count: i16) -> StateBatch {
    StateBatch {
        first: Offset(first),
        last: Offset(last),
        state,
        delivery_count,
    }
}

#[test]
fn a_batch_is_acquired_to_its_end_unless_the_limit_is_strict() {
    let mut queue = Queue::of(&[(0, 9), (10, 19), (20, 29), (30, 39)]);
    assert_eq!(queue.fetch("a", 11), [(0, 19, 1)]);
    queue.mode = RecordLimit;
    assert_eq!(queue.fetch("b", 3), [(20, 22, 1)]);
    assert_eq!(queue.fetch("c", 9), [(23, 31, 1)]);
    assert_eq!(queue.fetch("c", 0), []);
    assert_eq!(queue.locks.take_changes(), None, "locks are not stored");
}

#[test]
fn only_what_is_released_comes_again() {
    let mut queue = Queue::of(&[(0, 4), (5, 5)]);
    assert_eq!(queue.fetch("a", 5), [(0, 4, 1)]);
    assert_eq!(
        queue.try_acknowledge("a", &[(0, 4, &[ACCEPT, RELEASE, REJECT, GAP, ACCEPT])]),
        Ok(())
    );

    let changes = queue.store();
    assert_eq!(
        (changes.start_offset, changes.complete_count),
        (Offset(1), 3)
    );
    assert_eq!(
        changes.batches,
        [batch(1, 1, 0, 1), batch(2, 3, 4, 1), batch(4, 4, 2, 1)]
    );
    assert_eq!(queue.fetch("b", 100), [(1, 1, 2), (5, 5, 1)]);
    queue.acknowledge("b", 1, 1, ACCEPT);
    assert_eq!(queue.locks.start_offset(), Offset(5));
}

#[test]
fn acknowledgements_count_all_or_not_at_all() {
    let mut queue = Queue::of(&[(0, 1), (2, 3)]);
    assert_eq!(
        queue.try_acknowledge("a", &[(0, 0, &[ACCEPT])]),
        Err(Error::NotHeld(Offset(0)))
    );
    queue.fetch("a", 1);
    queue.fetch("b", 1);
    type Batches<'a> = &'a [(i64, i64, &'a [i8])];
    let cases: [(Batches<'_>, Error); 9] = [
        (
            &[(0, 0, &[ACCEPT]), (1, 2, &[ACCEPT])],
            Error::NotHeld(Offset(2)),
        ),
        (
            &[(0, 0, &[ACCEPT]), (4, i64::MAX - 1, &[ACCEPT])],
            Error::NeverAcquired(Offset(4)),
        ),
        (
            &[(1, 1, &[ACCEPT]), (0, 0, &[ACCEPT])],
            Error::Malformed { first: 0, last: 0 },
        ),
        (&[(1, 0, &[ACCEPT])], Error::Malformed { first: 1, last: 0 }),
        (
            &[(-1, 0, &[ACCEPT])],
            Error::Malformed { first: -1, last: 0 },
        ),
        (
            &[(0, i64::MAX, &[ACCEPT])],
            Error::Malformed {
                first: 0,
                last: i64::MAX,
            },
        ),
        (&[(0, 1, &[])], Error::Malformed { first: 0, last: 1 }),
        (
            &[(0, 0, &[ACCEPT, ACCEPT])],
            Error::Malformed { first: 0, last: 0 },
        ),
        (&[(0, 1, &[ACCEPT, 5])], Error::UnknownType(5)),
    ];

    for (batches, expected) in cases {
        assert_eq!(queue.try_acknowledge("a", batches), Err(expected));
        assert_eq!(queue.locks.take_changes(), None);
    }

    assert_eq!(
        Acknowledgements::parse([(0, 0, &[RENEW][..])], false),
        Err(Error::UnknownType(RENEW))
    );
}

#[test]
fn a_lock_times_out_unless_it_is_renewed() {
    let mut queue = Queue::of(&[(0, 1)]);
    queue.fetch("a", 10);
    queue.wait(29_999);
    assert_eq!(queue.fetch("b", 10), []);
    queue.acknowledge("a", 1, 1, RENEW);
    queue.wait(1);
    assert_eq!(queue.fetch("b", 10), [(0, 0, 2)]);
    assert_eq!(
        queue.try_acknowledge("a", &[(0, 0, &[ACCEPT])]),
        Err(Error::NotHeld(Offset(0)))
    );
    queue.limits.allows_renewal = false;
    assert_eq!(
        queue.try_acknowledge("a", &[(1, 1, &[RENEW])]),
        Err(Error::RenewalDisabled)
    );
    queue.wait(29_999);
    assert_eq!(queue.fetch("c", 10), [(1, 1, 2)]);
}

#[test]
fn a_record_that_kills_its_consumers_takes_no_other_with_it() {
    for log in [
        vec![(0, 7)],
        (0..8).map(|offset| (offset, offset)).collect(),
    ] {
        let mut queue = Queue::of(&log);
        let mut accepted = Vec::new();
        let mut sizes = Vec::new();
        while let [(first, last, _)] = queue.fetch("a", 100)[..] {
            if (first..=last).contains(&2) {
                sizes.push(last - first + 1);
                queue.locks.release_member(&"a".into(), &queue.limits);
            } else {
                queue.acknowledge("a", first, last, ACCEPT);
                accepted.extend(first..=last);
            }
        }

        assert_eq!(sizes, [8, 8, 8, 4, 1]);
        assert_eq!(accepted, [0, 1, 3, 4, 5, 6, 7]);
        assert_eq!(
            (
                queue.locks.start_offset(),
                queue.locks.take_counts().exhausted
            ),
            (Offset(8), 1)
        );
    }
}

#[test]
fn one_open_record_stops_the_window() {
    let log: Vec<_> = (0..10).map(|index| (index * 60, index * 60 + 59)).collect();
    for (mode, last) in [(BatchOptimized, 119), (RecordLimit, 99)] {
        let mut queue = Queue {
            mode,
            ..Queue::of(&log)
        };
        queue.limits.max_record_locks = 100;
        assert_eq!(queue.fetch("a", 500), [(0, last, 1)]);
        queue.acknowledge("a", 1, last, ACCEPT);
        assert_eq!(queue.fetch("b", 500), []);
        queue.acknowledge("a", 0, 0, RELEASE);
        assert_eq!(queue.fetch("b", 500), [(0, 0, 2)]);
        queue.acknowledge("b", 0, 0, ACCEPT);
        assert_eq!(queue.fetch("b", 1)[0].0, last + 1);
    }
}

#[test]
fn compacted_and_aborted_records_are_archived_without_a_delivery() {
    const FAR: i64 = 1 << 40;
    let mut queue = Queue::of(&[(FAR, FAR + 1), (FAR + 2, FAR + 4), (FAR + 9, FAR + 9)]);
    queue.log[1].is_deliverable = false;
    assert_eq!(
        queue.fetch("a", 10),
        [(FAR, FAR + 1, 1), (FAR + 9, FAR + 9, 1)]
    );
    assert_eq!(queue.locks.start_offset(), Offset(FAR));
    queue.acknowledge("a", FAR + 5, FAR + 8, GAP);
    queue.acknowledge("a", FAR, FAR + 1, RELEASE);
    queue.log.remove(0);
    assert_eq!(queue.fetch("a", 10), []);
    assert_eq!(queue.locks.start_offset(), Offset(FAR + 9));
}

#[test]
fn the_start_offset_follows_the_start_of_the_log() {
    let mut queue = Queue::of(&[(0, 9), (10, 19)]);
    queue.fetch("a", 1);
    queue.acknowledge("a", 2, 3, ACCEPT);
    queue.locks.follow_log_start(Offset(5));
    queue.acknowledge("a", 0, 1, RELEASE);
    queue.acknowledge("a", 4, 6, RELEASE);
    assert_eq!(queue.fetch("b", 1), [(5, 6, 2)]);
    queue.locks.follow_log_start(Offset(15));
    assert_eq!(queue.fetch("b", 10), [(15, 19, 1)]);
    assert_eq!(queue.locks.take_counts().skipped, 13);
}

#[test]
fn a_dead_letter_holds_the_start_offset_until_it_is_written() {
    let mut queue = Queue::of(&[(0, 1)]);
    (
        queue.limits.has_dead_letter_queue,
        queue.limits.delivery_count_limit,
    ) = (true, 2);
    queue.fetch("a", 10);
    assert_eq!(
        queue.try_acknowledge("a", &[(0, 1, &[REJECT, RELEASE])]),
        Ok(())
    );
    assert_eq!(queue.fetch("a", 10), [(1, 1, 2)]);
    let failed = queue.locks.take_changes().expect("something has changed");
    assert_eq!(failed.batches, [batch(0, 0, 3, 1), batch(1, 1, 0, 1)]);
    queue.wait(30_000);
    queue.locks.not_stored(failed);
    let changes = queue.store();
    assert_eq!(
        (changes.start_offset, &changes.batches[..]),
        (Offset(0), &[batch(0, 0, 3, 1), batch(1, 1, 3, 2)][..])
    );
    let causes: Vec<_> = changes
        .dead_letters
        .iter()
        .map(|letters| letters.cause)
        .collect();
    assert_eq!(causes, [Cause::Rejected, Cause::DeliveryLimit]);

    queue.locks = SharePartition::new(changes.start_offset, &changes.batches, &queue.limits);
    assert_eq!(queue.fetch("a", 10), []);
    assert_eq!(
        queue.store().dead_letters,
        changes.dead_letters,
        "the next leader writes them"
    );
    assert!(!queue.locks.is_settled());
    queue.locks.archive(offsets(0, 1));
    assert_eq!(queue.store().start_offset, Offset(2));
    assert!(queue.locks.is_settled());
}

#[test]
fn offsets_without_stored_state_were_never_delivered() {
    let mut queue = Queue::of(&[(0, 9)]);
    queue.locks = SharePartition::new(
        Offset(1),
        &[batch(0, 1, 2, 1), batch(4, 5, 0, 2), batch(6, 6, 4, 1)],
        &queue.limits,
    );
    assert_eq!(queue.fetch("a", 100), [(2, 3, 1), (4, 5, 3), (7, 9, 1)]);
}
