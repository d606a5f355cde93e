//! Reads the batches of a pinned log for an upload.
use super::LogCut;
use crate::Error;
use base::Offset;
use host::threads::Threads;
use records::{Batches, HEADER_LEN};
use std::sync::Arc;
use storage::{LogPin, Read};

/// Consecutive batches of a log.
#[derive(Default)]
pub(super) struct BatchRun {
    pub bytes: Vec<u8>,
    /// The offset after the last batch.
    pub end: Offset,
    pub last_header_crc: u32,
    /// Whether some offset has no record.
    pub has_gaps: bool,
}

/// Reads batches between `from` and the end of the cut. The first may exceed `max_bytes`.
pub(super) async fn read(
    threads: &Threads,
    cut: &LogCut,
    from: Offset,
    max_bytes: usize,
) -> Result<BatchRun, Error> {
    if from >= cut.end {
        return Ok(BatchRun::default());
    }
    let pin = cut.pin.clone();
    let request = Read {
        from,
        max_bytes,
        upper_bound: cut.end,
        min_one_batch: true,
    };

    let run = threads
        .blocking(move || read_blocking(&pin, request))
        .await?;
    run.map_err(|error| Error::Log(cut.pin.log().partition().to_string(), Box::new(error)))
}

/// Reads across segments, until it has at least half of the maximum.
fn read_blocking(pin: &LogPin, read: Read) -> Result<BatchRun, storage::Error> {
    let mut run = BatchRun {
        end: read.from,
        ..BatchRun::default()
    };
    while run.end < read.upper_bound && run.bytes.len() * 2 < read.max_bytes {
        let found = pin.read(Read {
            from: run.end,
            max_bytes: read.max_bytes - run.bytes.len(),
            ..read
        })?;
        if found.is_empty() {
            run.has_gaps = true;
            break;
        }

        for batch in Batches::new(found.clone()) {
            let batch = batch.map_err(|error| storage::Error::InvalidBatch(Arc::new(error)))?;
            let follows_gap = batch.base_offset > run.end;
            let lacks_records = batch.record_count <= batch.last_offset_delta;

            run.has_gaps |= follows_gap || lacks_records;
            run.end = batch.next_offset();
            run.last_header_crc = tier::crc32c(&batch.bytes()[..HEADER_LEN]);
        }

        if run.bytes.is_empty() {
            run.bytes = found.into();
        } else {
            run.bytes.extend_from_slice(&found);
        }
    }
    Ok(run)
}
