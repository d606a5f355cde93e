//! The bytes of a file that is not in the store yet: in memory, or in a temporary file that the
//! files of a partition share.

use file_io::format::Writer;
use flate2::{Compression, read::GzEncoder};
use std::{
    fs::File,
    io::{self, Read, Seek, Write},
    ops::Range,
    sync::Arc,
};

/// For the writer, the name of the folder, and their entries in collections.
const FILE_OVERHEAD: usize = 400;

pub(super) struct Content {
    pub(super) writer: Box<dyn Writer>,
    spilled: Vec<Extent>,
    /// What follows the spilled bytes.
    pub(super) tail: Vec<u8>,
    /// It is applied while the file is read, since an encoder takes much memory.
    gzip: Option<Compression>,
}

#[derive(Clone)]
struct Extent {
    file: Arc<File>,
    range: Range<u64>,
}

impl Content {
    pub(super) fn new(writer: Box<dyn Writer>, gzip: Option<Compression>) -> Self {
        Self {
            writer,
            spilled: Vec::new(),
            tail: Vec::new(),
            gzip,
        }
    }

    /// Moves the values that the writer holds to the tail.
    pub(super) fn flush(&mut self) -> Result<(), String> {
        self.writer.flush(&mut self.tail)
    }

    /// Returns the memory that [`Content::spill`] frees after a flush.
    pub(super) fn buffered(&self) -> usize {
        self.writer.buffered() + self.tail.capacity()
    }

    /// Returns about how much memory stays until the file is closed.
    pub(super) fn overhead(&self) -> usize {
        FILE_OVERHEAD + self.spilled.capacity() * size_of::<Extent>()
    }

    /// Moves the tail to the end of a temporary file, which is created if there is none.
    pub(super) fn spill(&mut self, file: &mut Option<Arc<File>>) -> io::Result<()> {
        if self.tail.is_empty() {
            self.tail = Vec::new();
            return Ok(());
        }
        let file = match file {
            Some(file) => file.clone(),
            None => file.insert(tempfile::tempfile()?.into()).clone(),
        };
        let start = (&*file).seek(io::SeekFrom::End(0))?;
        (&*file).write_all(&self.tail)?;
        let range = start..start + std::mem::take(&mut self.tail).len() as u64;
        self.spilled.push(Extent { file, range });
        Ok(())
    }

    pub(super) fn reader(&self) -> Box<dyn Read + '_> {
        let plain = Spilled(self.spilled.iter().rev().cloned().collect()).chain(&self.tail[..]);
        let plain = self.writer.encode(Box::new(plain));
        match self.gzip {
            Some(level) => Box::new(GzEncoder::new(plain, level)),
            None => plain,
        }
    }
}

/// The extents that are left, the next one last.
struct Spilled(Vec<Extent>);

impl Read for Spilled {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let Some(Extent { file, range }) = self.0.last_mut() else {
            return Ok(0);
        };
        let length = out.len().min((range.end - range.start) as usize);
        host::fs::read_exact_at(file, &mut out[..length], range.start)?;
        range.start += length as u64;
        self.0.pop_if(|extent| extent.range.is_empty());
        Ok(length)
    }
}
