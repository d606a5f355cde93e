//! Takes the number of a row's closed windows from its source to the step of `HOP`.
//!
//! The few rows that have any get a further value after their columns. So it goes along wherever
//! a row is sent or stored as a whole. An operator that reads or rebuilds the row takes it off first.
use crate::change::Row;
use query::Value;

/// How many of the first windows of a row have closed.
#[derive(Clone, Copy)]
pub(crate) struct ClosedWindows(pub u32);

impl ClosedWindows {
    /// No value of a column looks like its mark, because each object has a name.
    #[inline]
    pub(crate) fn take_from(row: &mut Row) -> Self {
        let count = match row.last() {
            Some(Value::Object(count, name)) if name.is_empty() => *count,
            _ => return Self(0),
        };
        row.pop();
        Self(count)
    }

    #[inline]
    pub(crate) fn mark(self, mut row: Row) -> Row {
        if self.0 > 0 {
            row.push(Value::Object(self.0, "".into()));
        }
        row
    }
}
