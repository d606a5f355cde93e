//! The bytes of a file, as the readers of formats get them.

use crate::store::{self, RangeReader};
use bytes::{Buf, Bytes};
use std::{
    io::{self, Read},
    ops::Range,
    sync::{Arc, Mutex, OnceLock},
};

/// How much is fetched with one request. A file of at most this size is fetched only once.
pub const CHUNK_SIZE: u64 = 4 << 20;
pub const MAX_MEMORY_KEY: &str = "file.max.memory.bytes";
/// The limit of an input that no connector has configured.
const MAX_MEMORY: usize = 512 << 20;

/// An open file, up to the size that it had when it was opened.
#[derive(Clone)]
pub struct Input {
    content: Content,
    /// Libraries wrap errors in their own, so the store's are kept here. They say nothing about the
    /// file.
    outage: Arc<OnceLock<store::Error>>,
    notes: Arc<Mutex<Vec<String>>>,
    pub size: u64,
    /// Its ending can name a codec.
    pub name: Arc<str>,
    /// Whether the file is taken to be whole, so that its end also ends a line.
    pub is_settled: bool,
    /// How many bytes the readers of Parquet and Avro may take for what they decode.
    pub max_memory: usize,
}

#[derive(Clone)]
enum Content {
    Whole(Bytes),
    Ranges(Arc<dyn RangeReader>),
}

impl Input {
    pub fn new(
        reader: Box<dyn RangeReader>,
        size: u64,
        name: Arc<str>,
        is_settled: bool,
    ) -> store::Result<Self> {
        let content = match size {
            0 => Content::Whole(Bytes::new()),
            1..=CHUNK_SIZE => Content::Whole(reader.read(0..size)?),
            _ => Content::Ranges(reader.into()),
        };
        Ok(Self {
            content,
            outage: Arc::default(),
            notes: Arc::default(),
            size,
            name,
            is_settled,
            max_memory: MAX_MEMORY,
        })
    }

    pub fn from_bytes(bytes: Bytes) -> Self {
        let size = bytes.len() as u64;
        Self {
            content: Content::Whole(bytes),
            outage: Arc::default(),
            notes: Arc::default(),
            size,
            name: "".into(),
            is_settled: true,
            max_memory: MAX_MEMORY,
        }
    }

    /// Returns the bytes of a range, as far as the file has them.
    pub fn read(&self, range: Range<u64>) -> io::Result<Bytes> {
        let range = range.start..range.end.min(self.size);
        match &self.content {
            _ if range.is_empty() => Ok(Bytes::new()),
            Content::Whole(bytes) => {
                Ok(bytes.slice(range.start as usize..(range.end as usize).min(bytes.len())))
            }
            Content::Ranges(reader) => reader
                .read(range)
                .map_err(|error| io::Error::other(self.outage.get_or_init(|| error).clone())),
        }
    }

    /// Returns the error of the store, if a read has failed.
    pub fn outage(&self) -> Option<store::Error> {
        self.outage.get().cloned()
    }

    /// Notes for the status what a reader has detected or left out, with the setting that changes
    /// it.
    pub fn note(&self, text: &str) {
        if let Ok(mut notes) = self.notes.lock()
            && !notes.iter().any(|known| known == text)
        {
            notes.push(text.to_owned());
        }
    }

    pub fn take_notes(&self) -> Vec<String> {
        self.notes
            .lock()
            .map(|mut notes| std::mem::take(&mut *notes))
            .unwrap_or_default()
    }

    /// Reads on from a position, in pieces that grow.
    pub fn stream(&self, position: u64) -> Stream {
        Stream {
            input: self.clone(),
            position,
            chunk: Bytes::new(),
            chunk_size: 16 << 10,
        }
    }
}

pub struct Stream {
    input: Input,
    /// Where `chunk` ends.
    position: u64,
    chunk: Bytes,
    chunk_size: u64,
}

impl Read for Stream {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if self.chunk.is_empty() {
            self.chunk = self
                .input
                .read(self.position..self.position.saturating_add(self.chunk_size))?;
            self.position += self.chunk.len() as u64;
            self.chunk_size = CHUNK_SIZE.min(self.chunk_size * 16);
        }
        let length = out.len().min(self.chunk.len());
        self.chunk.copy_to_slice(&mut out[..length]);
        Ok(length)
    }
}
