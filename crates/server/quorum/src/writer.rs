//! The thread that writes the metadata log.
//!
//! It does what it is told in the order in which it is told. An append is flushed, and only then
//! counts and has its callback called, before the next is begun: so a crash can tear the last write
//! and no other. Of one that reaches into another file, the part in the first is flushed before the
//! second is made. Room for an append is set aside before it is proposed. Where that was not
//! possible and the disk turns out to be full, the file is cut back to its last good end, and the
//! append is tried again until there is room. After any other failure nothing is written any more:
//! what a failed flush left on disk is not known, so it is never retried.
use crate::{
    disk,
    flushed_offset::FlushedOffset,
    quorum_state,
    raft_types::{Metadata, Vote},
    segments,
};
use base::Offset;
use bytes::Bytes;
use host::{
    files::{self, Access, FileSystem, LogFile},
    threads::{Threads, Worker},
};
use openraft::storage::IOFlushed;
use std::{
    io::{self, IoSlice},
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::sync::oneshot;

/// Kept free behind the log for what must also be possible on a full disk: a start, and to delete
/// topics.
const RESERVE: u64 = 512 << 10;
/// Pause before a full disk is tried again.
const RETRY: Duration = Duration::from_millis(200);

pub(crate) type Done = oneshot::Sender<io::Result<()>>;

pub(crate) struct Write {
    pub(crate) segment: Offset,
    pub(crate) position: u64,
    pub(crate) batch: Bytes,
}

/// Room for the next batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reservation {
    pub(crate) segment: Offset,
    pub(crate) position: u64,
    pub(crate) bytes: u64,
    /// Whether the batch may be written to what is kept free for a full disk.
    pub(crate) may_use_reserve: bool,
}

pub(crate) struct Append {
    pub(crate) writes: Vec<Write>,
    pub(crate) last_index: u64,
    pub(crate) next_offset: Offset,
    pub(crate) flushed: IOFlushed<Metadata>,
}

pub(crate) enum Command {
    Append(Append),
    SaveVote {
        vote: Vote,
        done: Done,
    },
    MakeRoom {
        room: Reservation,
        done: Done,
    },
    /// Removes the segments, newest first, and cuts what is then the last one.
    Truncate {
        remove: Vec<Offset>,
        cut: Option<(Offset, u64)>,
        next_offset: Offset,
        done: Done,
    },
    /// Removes the segments, oldest first.
    Purge {
        remove: Vec<Offset>,
        done: Done,
    },
}

pub(crate) struct Writer {
    pub(crate) fs: Arc<dyn FileSystem>,
    pub(crate) dir: PathBuf,
    pub(crate) cluster_id: String,
    /// Told of each index up to which the log is flushed.
    pub(crate) on_flushed: Box<dyn Fn(u64) + Send>,
    /// Whether nobody waits any more for what is written.
    pub(crate) is_stopping: Arc<AtomicBool>,
}

pub(crate) fn spawn(threads: &Threads, writer: Writer) -> io::Result<Worker<Command>> {
    let flushed_offset = FlushedOffset::new(writer.fs.clone(), &writer.dir);
    let mut files = Files {
        writer,
        active: None,
        room_end: 0,
        failed: None,
        is_short: false,
        flushed_offset,
    };
    threads.retrying_worker("metadata-log".to_owned(), move |command| {
        files.execute(command)
    })
}

struct Files {
    writer: Writer,
    active: Option<(Offset, Arc<dyn LogFile>)>,
    /// Up to which byte of the active file there is room, whatever the disk has.
    room_end: u64,
    failed: Option<String>,
    /// Whether an append waits for room.
    is_short: bool,
    flushed_offset: FlushedOffset,
}

impl Drop for Files {
    fn drop(&mut self) {
        self.flushed_offset.sync();
    }
}

impl Files {
    /// Gives an append back that must wait, and for how long.
    fn execute(&mut self, command: Command) -> Option<(Duration, Command)> {
        let (result, done) = match command {
            Command::Append(append) => {
                return self
                    .append(append)
                    .map(|again| (RETRY, Command::Append(again)));
            }
            Command::Purge { remove, done } => {
                if let Err(error) = segments::remove(&*self.writer.fs, &self.writer.dir, &remove) {
                    tracing::warn!(dir = %self.writer.dir.display(), %error, "old segments of the metadata log stay");
                }
                (Ok(()), done)
            }
            Command::SaveVote { vote, done } => {
                let save = |files: &mut Self| {
                    let Writer {
                        fs,
                        dir,
                        cluster_id,
                        ..
                    } = &files.writer;
                    quorum_state::write(&**fs, dir, &vote, cluster_id)
                };
                (self.guarded(save), done)
            }
            Command::MakeRoom { room, done } => (self.make_room(room), done),
            Command::Truncate {
                remove,
                cut,
                next_offset,
                done,
            } => (
                self.guarded(|files| files.truncate(&remove, cut, next_offset)),
                done,
            ),
        };

        // Whoever asked may be gone: a Raft node that is shutting down.
        drop(done.send(result));
        None
    }

    fn guarded<T>(&mut self, action: impl FnOnce(&mut Self) -> io::Result<T>) -> io::Result<T> {
        if let Some(reason) = &self.failed {
            return Err(io::Error::other(format!(
                "the metadata log failed before: {reason}"
            )));
        }
        let result = action(self);
        if let Err(error) = &result {
            tracing::error!(dir = %self.writer.dir.display(), %error, "the metadata log cannot be written any more");
            self.failed = Some(error.to_string());
        }
        result
    }

    /// Returns the append if there is no room for it yet.
    fn append(&mut self, append: Append) -> Option<Append> {
        let written = match self.guarded(|files| files.write_or_cut_back(&append.writes)) {
            Ok(AppendResult::All) => Ok(()),
            Ok(AppendResult::Nothing) => return Some(append),
            Err(error) => Err(error),
        };
        if written.is_ok() {
            self.flushed_offset.set(append.next_offset);
            (self.writer.on_flushed)(append.last_index);
        }
        append.flushed.io_completed(written);
        None
    }

    fn write_or_cut_back(&mut self, writes: &[Write]) -> io::Result<AppendResult> {
        let error = match self.write(writes) {
            Ok(()) => {
                self.is_short = false;
                return Ok(AppendResult::All);
            }
            Err(error) if disk::shortage(&error).is_some() => error,
            Err(error) => return Err(error),
        };
        self.cut_back(writes)?;
        if self.writer.is_stopping.load(Relaxed) {
            return Err(error);
        }

        if !self.is_short {
            tracing::error!(dir = %self.writer.dir.display(), %error, "a change of metadata waits until it can be written");
            self.is_short = true;
        }
        Ok(AppendResult::Nothing)
    }

    fn write(&mut self, writes: &[Write]) -> io::Result<()> {
        for Write {
            segment,
            position,
            batch,
        } in writes
        {
            let file = self.open(*segment)?;
            files::write_all_at(&*file, &mut [IoSlice::new(batch)], *position)?;
        }
        self.sync()
    }

    fn sync(&self) -> io::Result<()> {
        self.active.as_ref().map_or(Ok(()), |(_, file)| file.sync())
    }

    /// Leaves of each file what it had before these writes.
    fn cut_back(&mut self, writes: &[Write]) -> io::Result<()> {
        (self.active, self.room_end) = (None, 0);
        let Writer { fs, dir, .. } = &self.writer;
        for Write {
            segment, position, ..
        } in writes.iter().rev()
        {
            match segments::truncate(&**fs, &segments::path(dir, *segment), *position) {
                // It was never made, or cannot be opened now: whoever writes it next begins at the
                // same byte.
                Err(error)
                    if error.kind() == io::ErrorKind::NotFound
                        || disk::shortage(&error).is_some() => {}
                other => other?,
            }
        }
        Ok(())
    }

    /// Sets room aside for the next batch, and some more.
    fn make_room(&mut self, room: Reservation) -> io::Result<()> {
        let Reservation {
            segment,
            position,
            bytes,
            may_use_reserve,
        } = room;
        let end = position + bytes;
        let active = self
            .active
            .as_ref()
            .filter(|(active, _)| *active == segment);
        if active.is_some()
            && (self.room_end >= end + RESERVE || (may_use_reserve && self.room_end >= end))
        {
            return Ok(());
        }

        let (file, is_new, is_active) = match active {
            Some((_, file)) => (file.clone(), false, true),
            None => {
                let (file, is_new) = self.create(segment)?;
                (file, is_new, false)
            }
        };

        let reserve = |more: u64| file.allocate(position, bytes + more).map(|()| end + more);
        let reserved = match reserve(2 * RESERVE) {
            // What is set aside already counts, so this can work where more does not.
            Err(error) if may_use_reserve && disk::shortage(&error).is_some() => reserve(0),
            reserved => reserved,
        };

        if reserved.is_err() && is_new {
            drop(
                self.writer
                    .fs
                    .remove_file(&segments::path(&self.writer.dir, segment)),
            );
        }

        let room_end = reserved?;
        if !is_active {
            self.activate(segment, file);
        }

        self.room_end = room_end;
        Ok(())
    }

    fn open(&mut self, segment: Offset) -> io::Result<Arc<dyn LogFile>> {
        if let Some((_, file)) = self
            .active
            .as_ref()
            .filter(|(active, _)| *active == segment)
        {
            return Ok(file.clone());
        }
        // A part of the same append may be in it.
        self.sync()?;
        let (file, _) = self.create(segment)?;
        self.activate(segment, file.clone());
        Ok(file)
    }

    /// The file, and whether it is a new one. The one before stays open until this has worked.
    fn create(&self, segment: Offset) -> io::Result<(Arc<dyn LogFile>, bool)> {
        let Writer { fs, dir, .. } = &self.writer;
        let path = segments::path(dir, segment);
        let is_new = fs.find(&path)?.is_none();
        let file = fs.open(&path, Access::Kept)?;
        if is_new {
            fs.sync_folder(dir)?;
        }
        Ok((file, is_new))
    }

    fn activate(&mut self, segment: Offset, file: Arc<dyn LogFile>) {
        self.room_end = 0;
        let Some((before, before_file)) = self.active.replace((segment, file)) else {
            return;
        };
        // The file before gives back the room that it does not need.
        let found = self
            .writer
            .fs
            .find(&segments::path(&self.writer.dir, before));
        let given_back =
            found.and_then(|found| found.map_or(Ok(()), |found| before_file.set_len(found.length)));
        if let Err(error) = given_back {
            tracing::debug!(%error, "a closed segment of the metadata log keeps room that it does not need");
        }
    }

    fn truncate(
        &mut self,
        remove: &[Offset],
        cut: Option<(Offset, u64)>,
        next_offset: Offset,
    ) -> io::Result<()> {
        (self.active, self.room_end) = (None, 0);
        self.flushed_offset.set(next_offset);
        self.flushed_offset.sync();
        let Writer { fs, dir, .. } = &self.writer;
        segments::remove_last(&**fs, dir, remove)?;
        match cut {
            Some((segment, size)) => segments::truncate(&**fs, &segments::path(dir, segment), size),
            None => Ok(()),
        }
    }
}

/// What came of an append on a machine that may run short.
enum AppendResult {
    All,
    Nothing,
}
