//! Removes deleted and replaced entries from all files of fjall, while reads and writes go on.
//!
//! They stay in three places: in the journal, in sorted files that no compaction has reached, and
//! in the inputs of past compactions. fjall has no call that closes its journal, so a second
//! keyspace fills that with padding.

use fjall::{Database, Keyspace, KeyspaceCreateOptions};
use std::{
    thread,
    time::{Duration, Instant},
};

/// fjall begins a new journal at the first flush after this size.
const JOURNAL_BYTES: usize = 64_000_000;
/// The journal would compress a larger value.
static PADDING: [u8; 4000] = [0; 4000];
/// Limits the memory that the padding takes.
const VALUES_PER_FLUSH: usize = 1000;

const TIMEOUT: Duration = Duration::from_secs(60);
const FLUSH_BACKOFF: Duration = Duration::from_millis(5);
const READER_BACKOFF: Duration = Duration::from_millis(250);

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("cannot write the state")]
    Database(#[from] fjall::Error),
    #[error("a flush of the state has not ended in time")]
    SlowFlush,
    #[error("a long read still uses the earlier state")]
    InUse,
}

pub(super) fn purge(database: &Database, entries: &Keyspace) -> Result<(), Error> {
    let padding = database.keyspace("padding", KeyspaceCreateOptions::default)?;
    outlast_readers(database, &padding)?;

    for _ in 0..=JOURNAL_BYTES / (PADDING.len() * VALUES_PER_FLUSH) {
        pad(&padding, VALUES_PER_FLUSH)?;
    }

    // A closed journal is deleted once all keyspaces have flushed what it has.
    flush(entries)?;
    outlast_readers(database, &padding)?;

    entries.major_compact()?;
    padding.major_compact()?;
    outlast_readers(database, &padding)
}

/// Waits until all present snapshots have ended, and lets fjall delete the files that they have
/// kept. It looks for both only when it begins a flush.
fn outlast_readers(database: &Database, padding: &Keyspace) -> Result<(), Error> {
    let began = Instant::now();
    let present = database.seqno();
    loop {
        pad(padding, 2)?;
        if database.supervisor.snapshot_tracker.get_seqno_safe_to_gc() >= present {
            return pad(padding, 1);
        }

        if began.elapsed() > TIMEOUT {
            return Err(Error::InUse);
        }
        thread::sleep(READER_BACKOFF);
    }
}

fn pad(padding: &Keyspace, values: usize) -> Result<(), Error> {
    for _ in 0..values {
        padding.insert("padding", &PADDING[..])?;
    }
    flush(padding)
}

/// fjall's own call would wait for ever after a failed flush.
fn flush(keyspace: &Keyspace) -> Result<(), Error> {
    keyspace.rotate_memtable()?;

    let began = Instant::now();
    while keyspace.sealed_memtable_count() > 0 {
        if began.elapsed() > TIMEOUT {
            return Err(Error::SlowFlush);
        }
        thread::sleep(FLUSH_BACKOFF);
    }
    Ok(())
}
