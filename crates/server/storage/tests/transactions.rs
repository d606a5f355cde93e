//! Which transactions may begin in the log of a leader, and which aborted ones readers are told
//! about.
use crate::support::*;
use base::{ByteCount, LeaderEpoch, Offset, ProducerEpoch, ProducerId};
use mainstem_storage::{
    Admission, Append, AppendOrigin, Error, Guard, Log, LogConfig, ProducerError,
    fs::MemoryFileSystem,
};
use records::control::{self, EndTransactionMarker, Placement};

const ID: ProducerId = ProducerId(7);
const NOT_IN_TRANSACTION: Result<(), ProducerError> =
    Err(ProducerError::InvalidTxnState { producer_id: ID });

fn with_log(test: impl FnOnce(&Log)) {
    let (_manager, log) = fresh(&MemoryFileSystem::new(), config());
    log.require_admission();
    test(&log);
}

#[track_caller]
fn guard(log: &Log, epoch: i16, sequence: i32) -> Guard {
    match log.admit(ID, ProducerEpoch(epoch), sequence) {
        Ok(Admission::Ask(guard)) => guard,
        other => panic!("{other:?}"),
    }
}

fn producer_error<T>(result: Result<T, Error>) -> Result<(), ProducerError> {
    match result {
        Ok(_) => Ok(()),
        Err(Error::Producer(error)) => Err(error),
        Err(other) => panic!("{other}"),
    }
}

fn write(log: &Log, epoch: i16, sequence: i32) -> Result<(), ProducerError> {
    producer_error(append(
        log,
        Batch {
            transactional: true,
            ..Batch::by(ID.0, epoch, sequence, 5)
        },
    ))
}

fn abort_marker(id: ProducerId, epoch: i16, transaction_version: i16) -> Append {
    let placement = Placement {
        base_offset: Offset(0),
        partition_leader_epoch: LeaderEpoch(0),
        timestamp: NOW,
    };
    let marker = EndTransactionMarker {
        committed: false,
        coordinator_epoch: 0,
    };
    let append = Append::new(
        control::end_transaction(placement, id, ProducerEpoch(epoch), marker),
        LeaderEpoch(0),
        NOW,
    );
    Append {
        origin: AppendOrigin::Coordinator,
        transaction_version,
        ..append
    }
}

fn abort(log: &Log, epoch: i16, transaction_version: i16) -> Result<(), ProducerError> {
    producer_error(log.append_as_leader(abort_marker(ID, epoch, transaction_version)))
}

/// A follower always writes like this, and a leader does under load.
#[test]
fn all_aborts_of_one_write_are_listed() {
    const COUNT: i64 = 100;
    let config = LogConfig {
        segment_bytes: ByteCount::mib(1),
        ..LogConfig::default()
    };
    let (_manager, log) = fresh(&MemoryFileSystem::new(), config);

    for id in 0..COUNT {
        append(
            &log,
            Batch {
                transactional: true,
                ..Batch::by(id, 0, 0, 1)
            },
        )
        .unwrap();
    }

    let markers = (0..COUNT)
        .map(|id| abort_marker(ProducerId(id), 0, 1))
        .collect();
    assert!(log.append_all_as_leader(markers).iter().all(Result::is_ok));
    for from in 0..2 * COUNT {
        let found = log
            .aborted_transactions(Offset(from), Offset(from + 1))
            .unwrap();
        let ids: Vec<_> = found.iter().map(|aborted| aborted.producer_id.0).collect();
        assert_eq!(
            ids,
            (0..COUNT)
                .filter(|id| (*id..=id + COUNT).contains(&from))
                .collect::<Vec<_>>()
        );
    }

    assert_eq!(
        log.aborted_transactions(Offset(0), Offset(1)).unwrap()[0].last_stable_offset,
        Offset(1)
    );
}

#[test]
fn only_the_first_batch_of_a_transaction_is_verified() {
    with_log(|log| {
        assert_eq!(write(log, 0, 0), NOT_IN_TRANSACTION);
        let first = guard(log, 0, 0);
        assert_eq!(write(log, 0, 0), NOT_IN_TRANSACTION);
        assert!(log.confirm(first));
        assert_eq!(write(log, 0, 0), Ok(()));
        assert_eq!(log.admit(ID, ProducerEpoch(0), 5), Ok(Admission::Open));
        assert_eq!(write(log, 0, 5), Ok(()));
        // The next epoch must wait until its coordinator has ended this one.
        guard(log, 1, 0);
        assert_eq!(write(log, 1, 0), NOT_IN_TRANSACTION);
    });
}

#[test]
fn a_batch_is_refused_if_its_transaction_ends_before_the_append() {
    with_log(|log| {
        let before_response = guard(log, 0, 0);
        assert_eq!(abort(log, 0, 1), Ok(()));
        assert!(!log.confirm(before_response));

        assert!(log.confirm(guard(log, 0, 0)));
        assert_eq!(abort(log, 0, 1), Ok(()));
        assert_eq!(write(log, 0, 0), NOT_IN_TRANSACTION);

        assert!(log.confirm(guard(log, 0, 0)));
        assert_eq!(write(log, 0, 0), Ok(()));
        assert_eq!(log.admit(ID, ProducerEpoch(0), 5), Ok(Admission::Open));
        assert_eq!(abort(log, 0, 1), Ok(()));
        assert_eq!(write(log, 0, 5), NOT_IN_TRANSACTION);
        assert_eq!(log.ongoing_transaction(ID), None);
    });
}

/// Another leader may have written a marker meanwhile.
#[test]
fn a_guard_ends_with_the_leadership() {
    with_log(|log| {
        let guard = guard(log, 0, 0);
        log.follow_in_epoch(LeaderEpoch(1));
        assert!(!log.confirm(guard));
    });
}

/// KAFKA-14920
#[test]
fn no_batch_overtakes_one_whose_verification_failed() {
    with_log(|log| {
        guard(log, 0, 0);
        assert!(log.confirm(guard(log, 0, 5)));
        let gap = ProducerError::OutOfOrderSequence {
            producer_id: ID,
            sent: 5,
            expected: 0,
        };
        assert_eq!(
            [write(log, 0, 5), write(log, 0, 0), write(log, 0, 5)],
            [Err(gap), Ok(()), Ok(())]
        );
    });
}

/// KAFKA-19999
#[test]
fn a_repeated_marker_of_version_2_leaves_the_next_transaction_alone() {
    with_log(|log| {
        assert!(log.confirm(guard(log, 0, 0)));
        assert_eq!(write(log, 0, 0), Ok(()));
        let next = guard(log, 1, 0);
        assert_eq!([abort(log, 1, 2), abort(log, 1, 2)], [Ok(()), Ok(())]);
        assert!(log.confirm(next));
        assert_eq!(write(log, 1, 0), Ok(()));
        assert!(matches!(
            abort(log, 1, 2),
            Err(ProducerError::InvalidProducerEpoch { .. })
        ));
        assert!(log.ongoing_transaction(ID).is_some());
        assert!(log.admit(ID, ProducerEpoch(0), 5).is_err());
    });
}
