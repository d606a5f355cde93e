//! Keeps the values that fit of a bad record, for the queries that read no other column.
//!
//! All readers of a source with a key share one copy. There a *partial row* has NULL for each value
//! that does not fit. After the declared columns comes its *mask*, a text with one character for each
//! of them. A whole row ends before that position, and so reads as NULL there.
use query::{Result, Scan, Value};
use row_formats::decoding::decoder::SourceDecoder;
use streams::InputRecord;

const FITS: char = '.';
const MISFITS: char = 'x';

/// Returns a further decoder of the same source.
pub(super) type NewDecoder<'a> = &'a (dyn Fn() -> Result<SourceDecoder> + Sync);

/// Reads the records of one source, whole or in part.
pub(super) struct CopyDecoder<'a> {
    pub whole: &'a SourceDecoder,
    new_decoder: NewDecoder<'a>,
    /// Each reads one column. They are built at the first bad record.
    of_columns: Vec<SourceDecoder>,
}

pub(super) struct PartialRow {
    /// They end with the mask.
    pub values: Vec<Value>,
    pub bad_columns: Vec<usize>,
}

impl<'a> CopyDecoder<'a> {
    pub(super) fn new(whole: &'a SourceDecoder, new_decoder: NewDecoder<'a>) -> Self {
        Self {
            whole,
            new_decoder,
            of_columns: Vec::new(),
        }
    }

    /// Reads a bad record column by column. Returns `None` if it is bad for every reader.
    pub(super) fn partial_row(
        &mut self,
        partition: i32,
        record: &InputRecord,
    ) -> Result<Option<PartialRow>> {
        let width = self.whole.source().description.columns.len();
        for column in self.of_columns.len()..width {
            let decoder = (self.new_decoder)()?;
            self.of_columns.push(decoder.reading(&[column]));
        }

        let mut values = Vec::new();
        let mut bad_columns = Vec::new();
        let mut mask = String::new();
        for (column, decoder) in self.of_columns.iter().enumerate() {
            if let Ok(Some(value)) = decoder.decode(partition, record)?.row {
                values.extend(value);
                mask.push(FITS);
            } else {
                values.push(Value::Null);
                bad_columns.push(column);
                mask.push(MISFITS);
            }
        }
        values.push(Value::text(&mask));

        // The columns of the key fit, unless the record as a whole is bad.
        let is_partial = (1..width).contains(&bad_columns.len());
        Ok(is_partial.then_some(PartialRow {
            values,
            bad_columns,
        }))
    }
}

/// A scan of a copy that leaves out the partial rows which lack one of its columns.
pub struct ReadableRows {
    rows: Box<dyn Scan>,
    columns: Vec<usize>,
    /// Has the declared columns and the mask.
    buffer: Vec<Value>,
}

impl ReadableRows {
    /// `open` starts a scan of some columns. `width` is the number of the declared ones.
    pub fn open(
        columns: &[usize],
        width: usize,
        open: impl FnOnce(&[usize]) -> Result<Box<dyn Scan>>,
    ) -> Result<Self> {
        let mut with_mask = columns.to_vec();
        with_mask.push(width);

        Ok(Self {
            rows: open(&with_mask)?,
            columns: columns.to_vec(),
            buffer: vec![Value::Null; width + 1],
        })
    }

    fn lacks_column(&self) -> bool {
        let Some(mask) = self.buffer.last().filter(|it| !it.is_null()) else {
            return false;
        };
        let mut misfits = mask.as_str().match_indices(MISFITS);
        misfits.any(|(column, _)| self.columns.contains(&column))
    }
}

impl Scan for ReadableRows {
    fn next(&mut self, row: &mut [Value]) -> Result<bool> {
        while self.rows.next(&mut self.buffer)? {
            if self.lacks_column() {
                continue;
            }

            for &column in &self.columns {
                row[column] = self.buffer[column].clone();
            }
            return Ok(true);
        }
        Ok(false)
    }
}
