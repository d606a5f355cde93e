//! How large the rows of a materialized view may be.
use crate::{Result, Value, data::row_bytes, error::fail};
use std::fmt::{self, Write};

/// No value is so many times as large in a record as in memory.
const MAX_GROWTH: usize = 8;

/// The limits of a [`RowEvaluator`](super::RowEvaluator).
#[derive(Clone, Copy, Debug)]
pub struct RowLimits {
    /// The memory for one row, one window partition, or one group that is read whole.
    pub memory_bytes: usize,
    /// The size of a computed row, written as JSON. It is set only if both limits never change for
    /// this view. A row that exceeds one then fails in the same way when it is retracted, so that
    /// is an error like any other, with the code `54000`.
    pub row_bytes: Option<usize>,
    /// Is called before a row takes this much memory, from one MiB on. It may block.
    pub reserve: fn(usize),
}

impl RowLimits {
    /// Returns a limit that can differ at another time.
    pub fn of_memory(memory_bytes: usize) -> Self {
        Self {
            memory_bytes,
            row_bytes: None,
            reserve: |_| {},
        }
    }

    #[inline]
    pub(super) fn check_row(&self, row: &[Value]) -> Result<()> {
        if let Some(limit) = self.row_bytes
            && row_bytes(row) > limit / MAX_GROWTH
            && row.iter().map(written_bytes).sum::<usize>() > limit
        {
            fail!(
                PROGRAM_LIMIT_EXCEEDED,
                "a row would have more than {limit} bytes, which is the limit of this view (a new \
                 one takes it from ksql.streams.producer.max.request.size)"
            );
        }
        Ok(())
    }
}

/// Returns about the length of a value in JSON, with its separator. It depends only on the value.
fn written_bytes(value: &Value) -> usize {
    const QUOTES_AND_COMMA: usize = 3;
    const LONGEST_SCALAR: usize = 32;

    let escaped = |byte: &u8| match byte {
        b'"' | b'\\' | b'\n' | b'\r' | b'\t' => 2,
        ..b' ' => 6,
        _ => 1,
    };
    QUOTES_AND_COMMA
        + match value {
            Value::Null | Value::Bool(_) => 3,
            Value::Int(number) => displayed_bytes(number),
            Value::Text(_) => value.as_str().as_bytes().iter().map(escaped).sum(),
            Value::Bytes(bytes) => 2 * bytes.len(),
            Value::Jsonb(json) => displayed_bytes(json),
            Value::Array(items) => items.iter().map(written_bytes).sum(),
            Value::Record(fields) => (fields.iter())
                .map(|field| field.name.len() + QUOTES_AND_COMMA + written_bytes(&field.value))
                .sum(),
            _ => LONGEST_SCALAR,
        }
}

fn displayed_bytes(value: &dyn fmt::Display) -> usize {
    struct Counter(usize);

    impl Write for Counter {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            self.0 += text.len();
            Ok(())
        }
    }

    let mut counter = Counter(0);
    write!(counter, "{value}").expect("counting cannot fail");
    counter.0
}
