//! Makes a row of a record, on any thread.
//!
//! The decoder tells nobody what is wrong with a record. It returns [`Problem`]s, which the scan
//! reports once the query reaches that record.
use super::{guest::GuestDecoder, problem::Problem};
use query::{Condition, Constraint, Result, ScanRequest, Value};
use row_formats::decoding::decoder::undeclared::{Misfit, TopicRecord, UndeclaredDecoder};
use std::sync::Arc;
use streams::InputRecord;

/// The query checks each condition again, and searching a longer list costs more than making a row.
const MAX_CHECKED_VALUES: usize = 1024;

pub(super) enum RowReader {
    Topic(Box<UndeclaredDecoder>),
    Stream(Box<dyn GuestDecoder>),
}

pub(super) struct RecordDecoder {
    pub request: Arc<ScanRequest>,
    /// Those of the last record. The caller must take them.
    pub problems: Vec<Problem>,
    reader: RowReader,
}

impl RecordDecoder {
    pub(super) fn new(request: &Arc<ScanRequest>, reader: RowReader) -> Self {
        Self {
            request: Arc::clone(request),
            problems: Vec::new(),
            reader,
        }
    }

    /// Writes the wanted columns. Returns whether the record has a row that meets the constraints.
    #[inline]
    pub(super) fn decode(
        &mut self,
        partition: i32,
        record: InputRecord,
        row: &mut [Value],
    ) -> bool {
        self.try_decode(partition, record, row)
            .unwrap_or_else(|error| {
                self.problems.push(Problem::Failure(error));
                false
            })
    }

    #[inline]
    fn try_decode(
        &mut self,
        partition: i32,
        record: InputRecord,
        row: &mut [Value],
    ) -> Result<bool> {
        let problems = &mut self.problems;
        match &mut self.reader {
            RowReader::Topic(decoder) => {
                let decoded = decoder.decode(partition, &record, row)?;
                Ok(has_row(decoded, problems) && meets_constraints(&self.request, row))
            }
            RowReader::Stream(decoder) => {
                let is_wanted = decoder.begin_row((partition, record), row, problems)?
                    && meets_constraints(&self.request, row);
                if is_wanted {
                    decoder.finish_row(row)?;
                }
                Ok(is_wanted)
            }
        }
    }
}

/// Notes what is wrong with a record of an undeclared topic.
#[inline]
fn has_row(decoded: TopicRecord, problems: &mut Vec<Problem>) -> bool {
    match decoded {
        TopicRecord::Row(misfits) => {
            let misfits = misfits.into_iter();
            problems.extend(misfits.map(|Misfit { what, place }| Problem::Misfit { what, place }));
            return true;
        }
        TopicRecord::NoRow => {}
        TopicRecord::Unfit(error) => problems.push(Problem::Unfit(error.to_string())),
    }
    false
}

#[inline]
fn meets_constraints(request: &ScanRequest, row: &[Value]) -> bool {
    let is_met = |it: &Constraint| match &it.condition {
        Condition::In(values) if values.len() > MAX_CHECKED_VALUES => true,
        condition => condition.accepts(&row[it.column]),
    };
    request.constraints.iter().all(is_met)
}
