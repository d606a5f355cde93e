//! Looks for an entry in the oplog. A server that was restored or replaced lacks the entries that
//! were seen before.

use super::{Client, Cursor, Request};
use crate::bson::{Bson, Document};
use connect_api::{Error, Result};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OplogEntry {
    Present,
    /// The oplog has earlier entries. `next` is the time of the first later one, if there is one.
    Missing {
        next: u64,
    },
    /// It has expired, the user may not read `local`, or the server is a router.
    Unknown,
}

impl Client {
    pub(crate) async fn oplog_entry(&mut self, time: u64) -> Result<OplogEntry> {
        Ok(match self.first_entry_from(time).await? {
            Some(next) if next == time => OplogEntry::Present,
            next if self
                .first_entry_from(0)
                .await?
                .is_some_and(|first| first < time) =>
            {
                OplogEntry::Missing {
                    next: next.unwrap_or(time),
                }
            }
            _ => OplogEntry::Unknown,
        })
    }

    /// Returns the time of the last entry that no election can undo, if the user can read it.
    pub(crate) async fn committed_oplog_entry(&mut self) -> Result<Option<u64>> {
        let hello = self.run(Request::admin("isMaster")).await?;
        let Some(time) = hello.timestamp("lastWrite.majorityOpTime.ts") else {
            return Ok(None);
        };
        Ok(self
            .first_entry_from(time)
            .await?
            .filter(|found| *found == time))
    }

    async fn first_entry_from(&mut self, time: u64) -> Result<Option<u64>> {
        let filter = Document::of("ts", Document::of("$gte", Bson::Timestamp(time)));
        let request = Request::find_one(&super::Namespace::new("local", "oplog.rs"), filter)
            .with("projection", Document::of("ts", 1))
            // Without it, MongoDB 4.2 reads the oplog from its beginning.
            .with("oplogReplay", true);
        let Ok(cursor) = Cursor::new(self.send(request).await?) else {
            return Ok(None);
        };
        match cursor.first()? {
            None if self.hello().await?.is_true("secondary") => Err(Error::retriable(
                "the secondary has not reached the position of the connector",
            )),
            entry => Ok(entry.and_then(|entry| entry.timestamp("ts"))),
        }
    }
}
