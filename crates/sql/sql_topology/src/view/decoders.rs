//! Decodes the records of a source, and those of a backlog on several cores.
use super::{
    error::{Error, Result},
    job::{Decoded, MakeDecoder, RowDecoder},
};
use std::{panic::resume_unwind, sync::LazyLock, thread};
use streams::InputRecord;

/// Fewer records are not worth the start of a thread.
const MIN_RECORDS_PER_THREAD: usize = 512;

static CORES: LazyLock<usize> =
    LazyLock::new(|| thread::available_parallelism().map_or(1, usize::from));

/// One decoder for each thread that has been needed so far.
pub(super) struct Decoders(Vec<Box<dyn RowDecoder>>);

impl Decoders {
    pub(super) fn new(make: &MakeDecoder) -> Result<Self> {
        Ok(Self(vec![make().map_err(Error::Host)?]))
    }

    /// Returns what each record means, in their order.
    pub(super) fn decode(
        &mut self,
        make: &MakeDecoder,
        partition: i32,
        records: &[InputRecord],
    ) -> Result<Vec<Decoded>> {
        let threads = (records.len() / MIN_RECORDS_PER_THREAD).clamp(1, *CORES);
        while self.0.len() < threads {
            self.0.push(make().map_err(Error::Host)?);
        }

        let decode = |(decoder, records): (&mut Box<dyn RowDecoder>, &[InputRecord])| -> Result<Vec<Decoded>> {
records.iter().map(|record| decoder.decode(partition, record).map_err(Error::Host)).collect()
};
        let mut shares = self
            .0
            .iter_mut()
            .zip(records.chunks(records.len().div_ceil(threads).max(1)));
        let Some(first) = shares.next() else {
            return Ok(Vec::new());
        };

        thread::scope(|scope| {
            let mut others = Vec::new();
            for share in shares {
                let started = thread::Builder::new().spawn_scoped(scope, move || decode(share));
                others.push(started.map_err(|error| Error::Host(error.into()))?);
            }

            let mut decoded = decode(first)?;
            for other in others {
                decoded.extend(other.join().unwrap_or_else(|panic| resume_unwind(panic))?);
            }
            Ok(decoded)
        })
    }
}
