//! Consecutive batches of a scan, which one thread decodes and another can then read.
use super::{
    batch::{Batch, record_bytes},
    record_decoder::{Problem, RecordDecoder},
};
use query::{Result, Value, algebra::row_bytes};
use std::{collections::VecDeque, mem::take};
use streams::InputRecord;

/// A chunk takes batches until it has this size.
pub(super) const CHUNK_BYTES: usize = 256 << 10;
/// Decoding stops once the records or their rows exceed this size. That bounds both its memory and
/// its time. The query's own thread decodes the remaining records one by one.
pub(super) const MAX_DECODED_BYTES: usize = 3 << 20;

/// What decoding has found.
pub(super) enum Outcome {
    /// [`Chunk::take_row`] has its values.
    Row,
    Problem(Box<Problem>),
}

#[derive(Default)]
pub(super) struct Chunk {
    /// Those of the decoded records, in their order.
    pub outcomes: VecDeque<Outcome>,
    /// The size of the keys and values of the decoded records.
    pub read_bytes: u64,
    /// The records that follow.
    pub batches: VecDeque<Batch>,
    /// The wanted columns of each row.
    values: VecDeque<Value>,
}

impl Chunk {
    /// Collects the next batches. A failed fetch ends the chunk, and fails only a query that reads
    /// so far.
    pub(super) fn collect(mut fetch: impl FnMut() -> Result<Option<Batch>>) -> Self {
        let mut chunk = Self::default();
        let mut bytes = 0;
        while bytes < CHUNK_BYTES {
            match fetch() {
                Ok(Some(batch)) => {
                    bytes += batch.memory_bytes;
                    chunk.batches.push_back(batch);
                }
                Ok(None) => break,
                Err(error) => {
                    chunk.batches.push_back(Batch::of_error(error));
                    break;
                }
            }
        }
        chunk
    }

    /// Fills an empty record with the next one that is not decoded. Returns its partition.
    #[inline]
    pub(super) fn next_record(&mut self, record: &mut InputRecord) -> Result<Option<i32>> {
        while let Some(batch) = self.batches.front_mut() {
            if (batch.next)(record)? {
                return Ok(Some(batch.partition));
            }
            self.batches.pop_front();
        }
        Ok(None)
    }

    #[inline]
    pub(super) fn take_row(&mut self, columns: &[usize], row: &mut [Value]) {
        for column in columns {
            row[*column] = self.values.pop_front().expect("a row has its values");
        }
    }

    /// Turns records into outcomes, up to [`MAX_DECODED_BYTES`].
    pub(super) fn decode(&mut self, decoder: &mut RecordDecoder) {
        let mut row = vec![Value::Null; decoder.request.table.columns.len()];
        let mut kept_bytes = 0;

        while kept_bytes < MAX_DECODED_BYTES && self.read_bytes < MAX_DECODED_BYTES as u64 {
            let mut record = InputRecord::default();
            let partition = match self.next_record(&mut record) {
                Ok(Some(partition)) => partition,
                Ok(None) => return,
                Err(error) => return self.push_problem(Problem::Failure(error)),
            };
            self.read_bytes += record_bytes(&record) as u64;

            let has_row = decoder.decode(partition, record, &mut row);
            if !decoder.problems.is_empty() {
                for problem in decoder.problems.drain(..) {
                    kept_bytes += problem.memory_bytes();
                    self.push_problem(problem);
                }
            }
            if has_row {
                kept_bytes += self.push_row(&decoder.request.columns, &mut row);
            }
        }
    }

    /// Returns the memory that the row takes.
    fn push_row(&mut self, columns: &[usize], row: &mut [Value]) -> usize {
        let mut bytes = size_of::<Outcome>();
        for &column in columns {
            bytes += row_bytes(std::slice::from_ref(&row[column]));
            self.values.push_back(take(&mut row[column]));
        }
        self.outcomes.push_back(Outcome::Row);
        bytes
    }

    fn push_problem(&mut self, problem: Problem) {
        self.outcomes.push_back(Outcome::Problem(Box::new(problem)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use postgres_wire::codes;
    use query::Error;

    #[test]
    fn a_failed_fetch_comes_after_the_records_before_it() {
        let batch = |partition| Ok(Batch::of_records(partition, vec![InputRecord::default()]));
        let failure = Err(Error::new(codes::SYSTEM_ERROR, "the records are gone"));
        let mut fetches = [batch(7), failure, batch(8)].into_iter();
        let mut chunk = Chunk::collect(|| fetches.next().transpose());

        let mut next = || chunk.next_record(&mut InputRecord::default());
        assert_eq!(next().unwrap(), Some(7));
        assert_eq!(next().unwrap_err().message(), "the records are gone");
        assert!(next().is_err(), "no record may follow a gap");
    }
}
