//! Pure: a position in PostgreSQL's log, as Debezium's offsets have it.
//!
//! Transactions come in the order of their commits, so their changes are not in the order of the
//! log. A position is therefore the end of the last whole transaction, and the last change that was
//! read of the next one.

use connect_api::record::{Document, document};
use serde_json::Value as Json;

/// A change in a transaction. `COPY` writes many at one LSN.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ChangeId {
    pub(super) xid: u32,
    pub(super) lsn: u64,
    /// Its number among the changes at this LSN, from 1.
    pub(super) count: u64,
    /// Debezium's name for its type.
    pub(super) kind: &'static str,
}

impl ChangeId {
    pub(super) fn next(self, lsn: u64, kind: &'static str) -> Self {
        Self {
            xid: self.xid,
            lsn,
            count: if lsn == self.lsn { self.count + 1 } else { 1 },
            kind,
        }
    }

    pub(super) fn covers(self, other: Self) -> bool {
        self.xid == other.xid && (self.lsn, self.count) >= (other.lsn, other.count)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Position {
    /// All transactions that commit before it were read. 0 if that is not known.
    pub(super) commit: u64,
    pub(super) change: Option<ChangeId>,
}

impl Position {
    pub(super) fn of(offset: &Document) -> Self {
        let number = |key: &str| offset.get(key).and_then(Json::as_u64);
        let kind = offset.get("messageType").and_then(Json::as_str);
        let kind = ["INSERT", "UPDATE", "DELETE", "TRUNCATE", "MESSAGE"]
            .into_iter()
            .find(|it| Some(*it) == kind);
        let change = || {
            // A `txId` can have the epoch in its upper half.
            let xid = u32::try_from(number("txId")? & u64::from(u32::MAX)).ok()?;
            Some(ChangeId {
                xid,
                lsn: number("lsn")?,
                count: number("lsn_events_processed").unwrap_or(1),
                kind: kind?,
            })
        };

        // The offset of a snapshot has only `lsn`.
        let of_snapshot = number("lsn").filter(|_| !offset.contains_key("lsn_proc"));
        Self {
            commit: number("lsn_commit").or(of_snapshot).unwrap_or(0),
            change: change(),
        }
    }

    /// `micros` is the time of the last commit.
    pub(super) fn offset(self, micros: i64) -> Document {
        let (lsn, kind) = self
            .change
            .map_or((self.commit, "COMMIT"), |change| (change.lsn, change.kind));
        let mut entries: Vec<(&str, Json)> = vec![
            ("lsn", lsn.into()),
            ("lsn_proc", lsn.into()),
            ("lsn_commit", self.commit.into()),
            ("messageType", kind.into()),
            ("ts_usec", micros.into()),
        ];

        if let Some(change) = self.change {
            entries.extend([
                ("txId", change.xid.into()),
                ("lsn_events_processed", change.count.into()),
            ]);
        }
        document(entries)
    }
}

pub(super) fn parse_lsn(text: &str) -> Option<u64> {
    let (high, low) = text.split_once('/')?;
    Some(u64::from_str_radix(high, 16).ok()? << 32 | u64::from_str_radix(low, 16).ok()?)
}

pub(super) fn show_lsn(lsn: u64) -> String {
    format!("{:X}/{:X}", lsn >> 32, lsn & u64::from(u32::MAX))
}

/// Compares transaction ids, which wrap around.
pub(in crate::cdc) fn precedes(xid: u32, other: u32) -> bool {
    xid.wrapping_sub(other).cast_signed() < 0
}

/// Whether a snapshot, as `XMIN:XMAX:RUNNING,RUNNING`, sees a transaction that has committed.
pub(super) fn is_visible(xid: u32, snapshot: &str) -> bool {
    let short = |text: &str| u32::try_from(text.parse::<u64>().ok()? & u64::from(u32::MAX)).ok();
    let mut numbers = snapshot.split([':', ',']).skip(1).filter_map(short);
    numbers.next().is_some_and(|end| precedes(xid, end)) && numbers.all(|it| it != xid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_sees_neither_running_nor_later_transactions() {
        let seen = |snapshot| [u32::MAX, 5, 6, 8, 9].map(|xid| is_visible(xid, snapshot));
        assert_eq!(seen("5:9:5,8"), [true, false, true, false, false]);
        assert_eq!(
            seen("4294967302:4294967302:"),
            [true, true, false, false, false]
        );
    }
}
