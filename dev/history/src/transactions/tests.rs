//! Each anomaly has a history that shows it, and one beside it that looks alike and is right.

use super::{
    Anomaly::{self, *},
    End::{self, Aborted, Committed, Unknown},
    Transaction, TransactionHistory, check, summary,
};
use crate::Record;

const fn record(number: u64) -> Record {
    Record {
        producer: 1,
        number,
    }
}

/// Transaction `n` has the records `2n` and `2n + 1`, and commits offset `n` for group 1. Readers
/// count from 1.
fn history(ends: &[End], readers: &[&[u64]]) -> TransactionHistory {
    let transaction = |(n, end): (u64, &End)| Transaction {
        records: vec![record(2 * n), record(2 * n + 1)],
        offset: Some((1, n as i64)),
        end: *end,
    };
    let readers = readers
        .iter()
        .map(|numbers| numbers.iter().copied().map(record).collect());
    TransactionHistory {
        transactions: (0..).zip(ends).map(transaction).collect(),
        readers: (1..).zip(readers).collect(),
        ..Default::default()
    }
}

#[track_caller]
fn finds(ends: &[End], readers: &[&[u64]], expected: &[Anomaly]) {
    assert_eq!(check(&history(ends, readers)), expected);
}

#[test]
fn an_aborted_transaction_is_read() {
    finds(&[Aborted, Committed], &[&[2, 3]], &[]);
    finds(
        &[Aborted, Committed],
        &[&[1, 2, 3]],
        &[AbortedRead {
            reader: 1,
            record: record(1),
        }],
    );
    finds(
        &[Aborted],
        &[&[], &[0, 1]],
        &[AbortedRead {
            reader: 2,
            record: record(0),
        }],
    );
}

#[test]
fn a_commit_is_lost() {
    finds(&[Unknown, Committed], &[&[2, 3]], &[]);
    finds(
        &[Committed, Committed],
        &[&[2, 3]],
        &[LostCommit {
            reader: 1,
            record: record(0),
        }],
    );
}

#[test]
fn a_transaction_is_torn() {
    for end in [Committed, Unknown] {
        finds(&[end], &[&[1, 0]], &[]);
        finds(
            &[end],
            &[&[1]],
            &[Torn {
                reader: 1,
                read: record(1),
                missing: record(0),
            }],
        );
    }
}

#[test]
fn a_record_is_read_twice() {
    finds(
        &[Committed],
        &[&[0, 1, 0]],
        &[ReadTwice {
            reader: 1,
            record: record(0),
        }],
    );
}

#[test]
fn records_of_no_transaction_are_ignored() {
    finds(&[Committed], &[&[0, 9, 1]], &[]);
}

#[test]
fn readers_agree_about_an_unknown_end() {
    finds(&[Unknown], &[&[], &[]], &[]);
    finds(&[Unknown], &[&[0, 1], &[0, 1]], &[]);
    finds(
        &[Unknown],
        &[&[], &[0, 1]],
        &[ReadersDisagree {
            record: record(0),
            read_by: 2,
            missed_by: 1,
        }],
    );
}

#[test]
fn a_history_without_a_reader_proves_nothing() {
    finds(&[], &[], &[]);
    finds(&[Committed], &[], &[NotRead]);
}

#[test]
fn offsets_are_committed_with_the_records() {
    let finds = |read: &[u64], fetched: i64, last: Option<i64>, expected: &[Anomaly]| {
        let mut history = history(&[Committed, Unknown, Aborted], &[read]);
        history.fetched_offsets.push((1, fetched));
        history.final_offsets.insert(1, last);
        assert_eq!(check(&history), expected);
    };
    finds(&[0, 1], 0, Some(0), &[]);
    finds(&[0, 1, 2, 3], 1, Some(1), &[]);
    finds(
        &[0, 1],
        1,
        Some(0),
        &[AbortedOffset {
            group: 1,
            offset: 1,
        }],
    );
    finds(
        &[0, 1],
        2,
        Some(0),
        &[AbortedOffset {
            group: 1,
            offset: 2,
        }],
    );
    finds(
        &[0, 1],
        0,
        Some(1),
        &[TornOffset {
            group: 1,
            expected: Some(0),
            fetched: Some(1),
        }],
    );
    finds(
        &[0, 1, 2, 3],
        0,
        None,
        &[TornOffset {
            group: 1,
            expected: Some(1),
            fetched: None,
        }],
    );
}

#[test]
fn the_summary_counts_each_kind() {
    let anomalies = check(&history(&[Committed, Committed], &[&[]]));
    let expected = "2 lost commit: reader 1 got nothing of the committed transaction with record 0 of \
         producer 1";
    assert_eq!(summary(&anomalies), expected);
}
