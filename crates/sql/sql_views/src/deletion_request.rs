//! Pure: the message with which `DELETE FROM view` reaches the view's workers.
//!
//! Its condition can have personal data. So it is not stored in a command, which stays for ever, but
//! goes to the inbox of worker 0, which is purged. From there:
//!
//! 1. Worker 0 keeps it in its control entry, and puts the condition into its barriers.
//! 2. So all workers have it in one epoch. Unless that is partial, their operators remove the groups
//!    when they end it, and the publisher deletes the rows of closed windows.
//! 3. Worker 0 drops the request with that epoch, and its report says so.
use super::{
    error::Result,
    exchange::DELETION,
    results::{LoggedRow, ResultChange},
};
use base::hex::{from_hex, to_hex};
use incremental::GroupDeletion;
use serde::{Deserialize, Serialize};

/// One `DELETE`, or a part of it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DeletionRequest {
    /// The number in the markers of the revision whose columns the condition has. Workers that run
    /// another one ignore the request.
    generation: u64,
    groups: GroupDeletion,
    /// The changes that delete rows of the result, in hexadecimal.
    row_deletions: Vec<String>,
    /// The offset after it in the inbox, once it is read.
    #[serde(default)]
    pub(crate) end_offset: i64,
}

impl DeletionRequest {
    /// A message stays well below the limit of any topic.
    const MAX_ROW_BYTES: usize = 256 << 10;

    /// Returns a request that deletes only what the operators still have.
    pub fn new(generation: u64, groups: GroupDeletion) -> Self {
        Self {
            generation,
            groups,
            row_deletions: Vec::new(),
            end_offset: 0,
        }
    }

    /// Adds rows of the result log, each after its key. Returns whether all of them have fitted.
    pub fn add_rows<'a>(&mut self, rows: impl Iterator<Item = (&'a [u8], LoggedRow<'a>)>) -> bool {
        let mut bytes = 0;
        for (key, row) in rows {
            if bytes > Self::MAX_ROW_BYTES {
                return false;
            }

            let change = to_hex(&ResultChange::deletion(Some(key), row.public_key).to_bytes());
            bytes += change.len();
            self.row_deletions.push(change);
        }
        true
    }

    /// Returns the value of its record in the inbox.
    pub fn to_message(&self) -> Vec<u8> {
        let mut message = vec![DELETION];
        serde_json::to_writer(&mut message, self).expect("a checked condition can be stored");
        message
    }

    /// Returns `None` if a message of the inbox is something else.
    pub(crate) fn read(message: &[u8], offset: i64) -> Result<Option<Self>> {
        let Some(json) = message.strip_prefix(&[DELETION]) else {
            return Ok(None);
        };

        Ok(Some(Self {
            end_offset: offset + 1,
            ..serde_json::from_slice(json)?
        }))
    }

    /// Returns the groups that a revision must remove.
    pub(crate) fn groups_of(&self, generation: u64) -> Option<&GroupDeletion> {
        (self.generation == generation).then_some(&self.groups)
    }

    /// Returns the bytes of each [`ResultChange`].
    pub(crate) fn row_deletions(&self) -> impl Iterator<Item = Vec<u8>> {
        self.row_deletions.iter().filter_map(|it| from_hex(it))
    }
}
