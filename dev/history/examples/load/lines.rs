//! What clients saw, one object of JSON a line. Programs in other languages write the same lines.

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use std::{
    fs::File,
    io::{BufRead, BufReader, BufWriter, Write},
    sync::{Mutex, PoisonError},
    time::{SystemTime, UNIX_EPOCH},
};

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Line {
    /// `ms` is the time of the answer, in milliseconds since 1970.
    Acknowledged {
        producer: u32,
        number: u64,
        partition: u32,
        offset: Option<i64>,
        ms: u64,
    },
    /// Nobody knows whether the cluster has the record.
    Unknown {
        producer: u32,
        number: u64,
        partition: u32,
        why: String,
    },
    Read {
        partition: u32,
        offset: i64,
        producer: u32,
        number: u64,
    },
    /// A group committed its offset.
    Committed {
        group: u32,
        partition: u32,
        offset: i64,
        acknowledged: bool,
    },
    /// A group was told its offset.
    Fetched {
        group: u32,
        partition: u32,
        offset: Option<i64>,
    },
    /// A transaction with `count` records, whose numbers begin at `first`. Each record has a line of its own, too.
    Transaction {
        producer: u32,
        first: u64,
        count: u64,
        end: TransactionEnd,
    },
    /// A consumer with `read_committed` got a record.
    ReadCommitted {
        reader: u32,
        producer: u32,
        number: u64,
    },
}

/// What a producer knows about the end of its transaction.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum TransactionEnd {
    Committed,
    Aborted,
    Unknown,
}

pub(crate) fn now_ms() -> u64 {
    let since_1970 = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    since_1970.as_millis() as u64
}

/// A file of lines that several tasks write to.
pub(crate) struct Writer(Mutex<BufWriter<File>>);

impl Writer {
    pub(crate) fn create(path: &str) -> Result<Self> {
        let file = File::create(path).with_context(|| path.to_owned())?;
        Ok(Self(Mutex::new(BufWriter::new(file))))
    }

    pub(crate) fn write(&self, line: &Line) -> Result<()> {
        let mut file = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        serde_json::to_writer(&mut *file, line)?;
        Ok(file.write_all(b"\n")?)
    }

    /// Must be called at the end, since a line that is missing would look like a fault of the cluster.
    pub(crate) fn finish(&self) -> Result<()> {
        Ok(self
            .0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .flush()?)
    }
}

pub(crate) fn read(path: &str) -> Result<Vec<Line>> {
    let file = BufReader::new(File::open(path).with_context(|| path.to_owned())?);
    let line = |line: std::io::Result<String>| {
        let line = line?;
        serde_json::from_str(&line).with_context(|| format!("{path}: {line}"))
    };
    file.lines().map(line).collect()
}
