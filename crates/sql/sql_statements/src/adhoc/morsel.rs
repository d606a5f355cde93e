//! Consecutive batches of a scan, which one thread decodes and another can then read.
use super::{
    batch::{Batch, record_bytes},
    problem::Problem,
    record_decoder::RecordDecoder,
};
use query::{Result, Value, algebra::row_bytes};
use schema::data::Decimal;
use std::{collections::VecDeque, mem::take, sync::Arc};
use streams::InputRecord;

/// A morsel takes batches until it has this size.
pub(super) const MORSEL_BYTES: usize = 256 << 10;
/// Decoding stops once the records or their rows exceed this size. That bounds both its memory and
/// its time. The query's own thread decodes the remaining records one by one.
pub(super) const MAX_DECODED_BYTES: usize = 3 << 20;

/// What decoding has found.
pub(super) enum Outcome {
    /// [`Morsel::take_row`] has its values.
    Row,
    Problem(Box<Problem>),
}

/// A value on its way to another thread. Decimals are copied, so that each thread can reuse the
/// allocations of its own row, and frees none of the other's.
enum Cell {
    Decimal { digits: i64, scale: i32 },
    Other(Value),
}

impl Cell {
    /// Takes or copies a value, and adds its size to `bytes`.
    #[inline]
    fn of(value: &mut Value, bytes: &mut usize) -> Self {
        *bytes += size_of::<Self>();
        match value {
            Value::Int(number) => return Self::Other(Value::Int(*number)),
            Value::Date(days) => return Self::Other(Value::Date(*days)),
            Value::Numeric(number) => {
                if let Some(Ok(digits)) = number.unscaled_i128().map(i64::try_from) {
                    let scale = number.scale();
                    return Self::Decimal { digits, scale };
                }
            }
            _ => {}
        }

        *bytes += row_bytes(std::slice::from_ref(value)) - size_of::<Value>();
        Self::Other(take(value))
    }

    #[inline]
    fn write_to(self, column: &mut Value) {
        match (self, column) {
            (Self::Other(value), column) => *column = value,
            (Self::Decimal { digits, scale }, Value::Numeric(old)) => {
                *Arc::make_mut(old) = Decimal::new(digits.into(), scale);
            }
            (Self::Decimal { digits, scale }, column) => {
                *column = Value::numeric(Decimal::new(digits.into(), scale));
            }
        }
    }
}

#[derive(Default)]
pub(super) struct Morsel {
    /// Those of the decoded records, in their order.
    pub outcomes: VecDeque<Outcome>,
    /// The size of the keys and values of the decoded records.
    pub read_bytes: u64,
    /// The records that follow.
    pub batches: VecDeque<Batch>,
    /// The wanted columns of each row.
    values: VecDeque<Cell>,
}

impl Morsel {
    /// Collects the next batches. A failed fetch ends the morsel, and fails only a query that reads
    /// so far.
    pub(super) fn collect(mut fetch: impl FnMut() -> Result<Option<Batch>>) -> Self {
        let mut morsel = Self::default();
        let mut bytes = 0;
        while bytes < MORSEL_BYTES {
            match fetch() {
                Ok(Some(batch)) => {
                    bytes += batch.memory_bytes;
                    morsel.batches.push_back(batch);
                }
                Ok(None) => break,
                Err(error) => {
                    morsel.batches.push_back(Batch::of_error(error));
                    break;
                }
            }
        }
        morsel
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
            let cell = self.values.pop_front().expect("a row has its values");
            cell.write_to(&mut row[*column]);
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
            self.values
                .push_back(Cell::of(&mut row[column], &mut bytes));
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
    fn values_arrive_unchanged_and_leave_kept_ones_alone() {
        let decimal = |digits, scale| Value::numeric(Decimal::new(digits, scale));
        let values = [
            decimal(150, 2),
            decimal(-15, 1),
            decimal(1 << 63, 3),
            Value::Null,
            decimal(0, 0),
            Value::Int(7),
            Value::Date(7),
            Value::text("a text on the heap"),
        ];
        let mut morsel = Morsel::default();
        for value in &values {
            morsel.push_row(&[0], &mut [value.clone()]);
        }

        let mut row = [Value::Null];
        let mut kept = Vec::new();
        while morsel.outcomes.pop_front().is_some() {
            morsel.take_row(&[0], &mut row);
            kept.push(row[0].clone());
        }
        assert_eq!(format!("{kept:?}"), format!("{values:?}"));
    }

    #[test]
    fn a_failed_fetch_comes_after_the_records_before_it() {
        let batch = |partition| Ok(Batch::of_records(partition, vec![InputRecord::default()]));
        let failure = Err(Error::new(codes::SYSTEM_ERROR, "the records are gone"));
        let mut fetches = [batch(7), failure, batch(8)].into_iter();
        let mut morsel = Morsel::collect(|| fetches.next().transpose());

        let mut next = || morsel.next_record(&mut InputRecord::default());
        assert_eq!(next().unwrap(), Some(7));
        assert_eq!(next().unwrap_err().message(), "the records are gone");
        assert!(next().is_err(), "no record may follow a gap");
    }
}
