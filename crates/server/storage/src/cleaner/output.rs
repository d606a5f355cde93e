//! The segment that a cleaning writes, in files that end in `.cleaned`.
//!
//! Nothing is written as long as every batch stays what it is and where it is. So a segment without
//! old records costs only the reading.
use crate::{
    AbortedTransaction, Error,
    fs::{self, Access, LogFile},
    index,
    names::suffix,
    pacing::IN_FLIGHT_BYTES,
    segment::{Active, Closed, Files},
    txn_index,
};
use base::{ByteCount, Offset};
use records::{BatchHeader, HEADER_LEN};
use std::{io, io::IoSlice, path::PathBuf, sync::Arc};

/// Bytes that are copied or written at once.
const CHUNK: usize = 1 << 20;

pub(crate) struct Output<'a> {
    files: &'a Files,
    index_interval: ByteCount,
    /// The segment so far, with its indexes.
    segment: Active,
    /// The first segment that this one is made from. Its front part is copied when the first
    /// difference comes.
    source: Arc<dyn LogFile>,
    file: Option<Arc<dyn LogFile>>,
    /// The end of the segment, which is not in the file yet.
    pending: Vec<u8>,
    /// The transaction index.
    aborted: Vec<u8>,
    /// Bytes written to the file since [`Output::take_written`] was last called.
    written: usize,
    /// Up to where the file was sent to the disk.
    written_back: u64,
}

impl<'a> Output<'a> {
    pub(crate) fn new(
        files: &'a Files,
        base: Offset,
        source: Arc<dyn LogFile>,
        index_interval: ByteCount,
    ) -> Self {
        Self {
            files,
            index_interval,
            segment: Active::empty(base, 0),
            source,
            file: None,
            pending: Vec::new(),
            aborted: Vec::new(),
            written: 0,
            written_back: 0,
        }
    }

    pub(crate) fn size(&self) -> u32 {
        self.segment.size
    }

    /// How many bytes were written since the previous call.
    pub(crate) fn take_written(&mut self) -> usize {
        std::mem::take(&mut self.written)
    }

    /// Adds a batch as it is.
    pub(crate) fn keep(&mut self, header: &BatchHeader, body: &[u8]) -> Result<(), Error> {
        if self.file.is_some() {
            self.write(&header.to_bytes(), body)?;
        }
        self.add(header)
    }

    /// Adds a batch that has changed.
    pub(crate) fn put(&mut self, header: &BatchHeader, body: &[u8]) -> Result<(), Error> {
        self.differ()?;
        self.keep(header, body)
    }

    /// The transaction index gets an entry.
    pub(crate) fn add_aborted(&mut self, transaction: &AbortedTransaction) {
        self.aborted
            .extend_from_slice(&txn_index::encode(transaction));
    }

    /// From here on, the segment is not what the first source is.
    pub(crate) fn differ(&mut self) -> Result<(), Error> {
        if self.file.is_some() {
            return Ok(());
        }
        let path = self.path(suffix::LOG);
        let copy = || {
            let file = self.files.directory.fs.open(&path, Access::Fresh)?;
            let mut at = 0;
            let end = u64::from(self.segment.size);
            let mut chunk = Vec::new();
            while at < end {
                chunk.clear();
                self.source
                    .read_at(&mut chunk, CHUNK.min((end - at) as usize), at)?;
                if chunk.is_empty() {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
                fs::write_all_at(&*file, &mut [IoSlice::new(&chunk)], at)?;
                at += chunk.len() as u64;
            }
            Ok(file)
        };
        self.file = Some(copy().map_err(|error| self.files.directory.failed(&path, &error))?);
        self.written += self.segment.size as usize;
        self.write_back(u64::from(self.segment.size))
    }

    /// Sends the file to the disk while it grows. Otherwise its sync would put a whole segment
    /// into the disk's queue, ahead of the flushes of producers.
    fn write_back(&mut self, end: u64) -> Result<(), Error> {
        if let Some(file) = &self.file
            && end >= self.written_back + IN_FLIGHT_BYTES
        {
            let directory = &self.files.directory;
            directory.write_back(&**file, self.written_back..end, 1, |error| {
                directory.failed(&self.path(suffix::LOG), error)
            })?;
            self.written_back = end;
        }
        Ok(())
    }

    fn add(&mut self, header: &BatchHeader) -> Result<(), Error> {
        // Compressed again, a batch can be longer than it was.
        if u64::from(self.segment.size) + header.size_in_bytes() as u64 > i32::MAX as u64 {
            let why =
                "its records do not fit one segment after they are compressed again".to_owned();
            return Err(Error::Malformed {
                path: self.path(suffix::LOG),
                what: "segment",
                why,
            });
        }
        self.segment.add(header, self.index_interval.0);
        Ok(())
    }

    fn write(&mut self, head: &[u8; HEADER_LEN], body: &[u8]) -> Result<(), Error> {
        self.pending.extend_from_slice(head);
        self.pending.extend_from_slice(body);
        if self.pending.len() < CHUNK {
            return Ok(());
        }
        // The batch is not counted yet.
        let end = self.segment.size as usize + HEADER_LEN + body.len();
        self.write_pending(end)
    }

    fn write_pending(&mut self, end: usize) -> Result<(), Error> {
        let Some(file) = &self.file else {
            return Ok(());
        };
        let position = (end - self.pending.len()) as u64;
        fs::write_all_at(&**file, &mut [IoSlice::new(&self.pending)], position)
            .map_err(|error| self.files.directory.failed(&self.path(suffix::LOG), &error))?;
        self.written += self.pending.len();
        self.pending.clear();
        self.write_back(end as u64)
    }

    /// Makes the files durable. `None` if the segment is what its one source was, which had
    /// `txn_bytes` of transaction index.
    pub(crate) fn finish(
        mut self,
        end: Offset,
        modified_ms: i64,
        txn_bytes: u32,
    ) -> Result<Option<Closed>, Error> {
        // Entries only go, so as many are the same.
        if self.file.is_none() && self.aborted.len() == txn_bytes as usize {
            return Ok(None);
        }

        self.differ()?;
        self.write_pending(self.segment.size as usize)?;
        let file = self.file.as_ref().expect("it was opened above");
        file.sync()
            .map_err(|error| self.files.directory.failed(&self.path(suffix::LOG), &error))?;
        self.segment.indexes.add_largest_time();

        let indexes = &self.segment.indexes;
        self.write_file(suffix::INDEX, &index::encode(&indexes.offsets))?;
        self.write_file(suffix::TIME_INDEX, &index::encode(&indexes.times))?;
        if !self.aborted.is_empty() {
            self.write_file(suffix::TXN_INDEX, &self.aborted)?;
        }

        self.segment.txn_index.extend(&self.aborted);
        Ok(Some(Closed::from_active(&self.segment, end, modified_ms)))
    }

    fn write_file(&self, kind: &str, content: &[u8]) -> Result<(), Error> {
        let path = self.path(kind);
        fs::write_file(&*self.files.directory.fs, &path, content)
            .map_err(|error| self.files.directory.failed(&path, &error))
    }

    fn path(&self, kind: &str) -> PathBuf {
        path(self.files, self.segment.base, kind)
    }
}

fn path(files: &Files, base: Offset, kind: &str) -> PathBuf {
    files.path(base, &format!("{kind}{}", suffix::CLEANED))
}

/// Removes what was written for a segment that starts at `base`.
pub(crate) fn discard(files: &Files, base: Offset) {
    for kind in suffix::OF_SEGMENT {
        let path = path(files, base, kind);
        if let Err(error) = fs::remove_if_exists(&*files.directory.fs, &path) {
            tracing::warn!(path = %path.display(), %error, "could not remove");
        }
    }
}
