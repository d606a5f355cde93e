//! Pure: bounds the memory that reading one record takes.
//!
//! In every format, a few bytes can stand for a struct with a thousand fields. So the values are
//! counted.

use crate::Error;

/// A record may have this many values, and some more for each of its bytes.
const MAX_VALUES: usize = 1 << 20;
const MAX_VALUES_PER_BYTE: usize = 16;

/// How many more values a record may have.
pub(crate) struct ValueBudget(pub(crate) usize);

impl ValueBudget {
    #[inline]
    pub(crate) fn of(record: &[u8]) -> Self {
        Self(
            record
                .len()
                .saturating_mul(MAX_VALUES_PER_BYTE)
                .saturating_add(MAX_VALUES),
        )
    }

    #[inline]
    pub(crate) fn spend(&mut self, values: usize) -> Result<(), Error> {
        self.0 = self
            .0
            .checked_sub(values)
            .ok_or_else(|| Error::data("the record has too many values"))?;
        Ok(())
    }

    /// Counts the zeros that lie between two scales of a decimal.
    pub(crate) fn spend_on_scale(&mut self, from: i32, to: i32) -> Result<(), Error> {
        self.spend(from.abs_diff(to) as usize / MAX_VALUES_PER_BYTE)
            .map_err(|_| {
                Error::data(format!(
                    "a decimal has the scale {from}, which is too far from {to}"
                ))
            })
    }
}
