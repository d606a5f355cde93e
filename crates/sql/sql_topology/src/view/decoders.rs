//! Decodes the records of a source, and those of a backlog on several cores.
use super::{
    error::{Error, Result},
    job::{Decoded, MakeDecoder, RowDecoder},
};
use std::{panic::resume_unwind, sync::LazyLock, thread};
use streams::InputRecord;

/// Fewer records are not worth the start of a thread.
const MIN_RECORDS_PER_THREAD: usize = 512;

/// The other cores are left to the network, the disk and other views.
static MAX_THREADS: LazyLock<usize> =
    LazyLock::new(|| thread::available_parallelism().map_or(1, |cores| cores.get().div_ceil(2)));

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
        let threads = (records.len() / MIN_RECORDS_PER_THREAD).clamp(1, *MAX_THREADS);
        self.decode_on(threads, make, partition, records)
    }

    fn decode_on(
        &mut self,
        threads: usize,
        make: &MakeDecoder,
        partition: i32,
        records: &[InputRecord],
    ) -> Result<Vec<Decoded>> {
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

#[cfg(test)]
mod tests {
    use super::{super::job::SourceRow, *};
    use query::Value;
    use streams::BoxError;

    const OUTAGE_OFFSET: i64 = 10;

    struct OffsetDecoder;

    impl RowDecoder for OffsetDecoder {
        fn decode(
            &mut self,
            _: i32,
            record: &InputRecord,
        ) -> std::result::Result<Decoded, BoxError> {
            if record.offset == OUTAGE_OFFSET {
                return Err("an outage".into());
            }
            let row = Some(SourceRow::Append(vec![Value::Int(record.offset)]));
            Ok(Decoded { row, fault: None })
        }
    }

    /// Returns the rows as text.
    fn decode(threads: usize, count: i64) -> Result<String> {
        let make: MakeDecoder = Box::new(|| Ok(Box::new(OffsetDecoder)));
        let records = Vec::from_iter((0..count).map(|offset| InputRecord {
            offset,
            ..InputRecord::default()
        }));
        let decoded = Decoders::new(&make)?.decode_on(threads, &make, 0, &records)?;

        assert_eq!(decoded.len(), records.len());
        Ok(format!("{decoded:?}"))
    }

    #[test]
    fn threads_keep_the_order_of_records_and_report_an_outage() {
        for count in 0..=OUTAGE_OFFSET {
            assert_eq!(decode(3, count).unwrap(), decode(1, count).unwrap());
        }
        assert!(decode(3, OUTAGE_OFFSET + 1).is_err());
    }
}
