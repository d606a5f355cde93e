//! The one budget for all that the expressions of a row build.
//!
//! A part of an expression holds the values that it keeps while it computes others, and releases
//! them at its end. A function whose result can be many times as large as its arguments checks
//! before it builds. Calls also check the total of all that was ever held, which bounds time.
use super::RowError;
use schema::data::Value;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// Like the memory that it protects, it belongs to the process.
static BUDGET_BYTES: AtomicUsize = AtomicUsize::new(256 << 20);
/// What a value takes in an array. It is fixed, so that results are equal on all machines.
pub(crate) const VALUE_BYTES: usize = 24;
/// Text counts so many times, because functions and formats copy and escape it.
pub(crate) const TEXT_COPIES: usize = 3;
/// How many times the expressions of a row may fill their budget.
const MAX_TURNOVER: u64 = 32;
/// What a call of a lambda adds to the turnover.
const LAMBDA_BYTES: usize = 256;

/// The error of an expression that exceeds its budget.
pub const OVER_BUDGET: &str = "the expressions of one row build more than their memory budget; use shorter strings and \
     arrays, or raise mainstem.sql.expression.memory.bytes";

/// Sets how many bytes the expressions of a row may hold in this process. Call it before any of
/// them runs.
pub fn set_budget_bytes(bytes: usize) {
    BUDGET_BYTES.store(bytes, Relaxed);
}

/// Returns how many bytes the expressions of a row may hold. The default is 256 MiB.
#[inline]
pub fn budget_bytes() -> usize {
    BUDGET_BYTES.load(Relaxed)
}

/// Returns the length of the longest text that fits into the budget.
#[inline]
pub(crate) fn max_text_bytes() -> usize {
    budget_bytes() / TEXT_COPIES
}

/// Returns the bytes of a value with all its parts, as if it shared none.
#[inline]
pub fn memory_of(value: &Value) -> usize {
    weight(value, 1)
}

/// Returns what a value takes of a budget.
#[inline]
pub fn cost(value: &Value) -> usize {
    weight(value, TEXT_COPIES)
}

#[inline]
fn weight(value: &Value, copies: usize) -> usize {
    let parts = match value {
        Value::String(text) => text.as_utf8().len() * copies,
        Value::Bytes(bytes) => bytes.len() * copies,
        Value::Array(items) | Value::Struct(items) => weight_of_items(items, copies),
        Value::Map(entries) => weight_of_entries(entries, copies),
        Value::Decimal(_) => 4 * VALUE_BYTES,
        _ => 0,
    };
    VALUE_BYTES + parts
}

#[inline(never)]
fn weight_of_items(items: &[Value], copies: usize) -> usize {
    items.iter().map(|item| weight(item, copies)).sum()
}

#[inline(never)]
fn weight_of_entries(entries: &[(Value, Value)], copies: usize) -> usize {
    entries
        .iter()
        .map(|(key, value)| weight(key, copies) + weight(value, copies))
        .sum()
}

#[derive(Debug)]
pub(crate) struct Budget {
    limit: usize,
    held: usize,
    turnover: u64,
}

/// What was held when a part began.
#[derive(Clone, Copy)]
pub(crate) struct Mark(usize);

impl Default for Budget {
    fn default() -> Self {
        Self::new(budget_bytes())
    }
}

impl Budget {
    pub(super) fn new(limit: usize) -> Self {
        Self {
            limit,
            held: 0,
            turnover: 0,
        }
    }

    #[inline]
    pub(super) fn reset(&mut self) {
        (self.held, self.turnover) = (0, 0);
    }

    #[inline]
    pub(crate) fn mark(&self) -> Mark {
        Mark(self.held)
    }

    /// Releases what was held since the mark. After an error, the part that handles it does so.
    #[inline]
    pub(crate) fn release(&mut self, mark: Mark) {
        self.held = mark.0;
    }

    #[inline]
    pub(crate) fn hold(&mut self, value: &Value) -> Result<(), RowError> {
        let bytes = cost(value);
        self.check(1, bytes)?;
        self.held += bytes;
        self.turnover += bytes as u64;
        Ok(())
    }

    /// Checks that there is room for `count` times so many bytes.
    #[inline]
    pub(crate) fn check(&self, count: usize, bytes: usize) -> Result<(), RowError> {
        if count.saturating_mul(bytes) <= self.limit - self.held {
            Ok(())
        } else {
            Err(OVER_BUDGET.into())
        }
    }

    /// The same for a count that is slow to find, and at most `bound`.
    pub(crate) fn check_counted(
        &self,
        bound: usize,
        count: impl FnOnce() -> usize,
        bytes: usize,
    ) -> Result<(), RowError> {
        self.check(bound, bytes)
            .or_else(|_| self.check(count(), bytes))
    }

    /// Returns the length of the longest text for which there is room.
    pub(crate) fn room_for_text(&self) -> usize {
        (self.limit - self.held) / TEXT_COPIES
    }

    /// Returns what is still held, and a share of the turnover.
    #[inline]
    pub(super) fn spent(&self) -> u64 {
        self.held as u64 + self.turnover / MAX_TURNOVER
    }

    /// Counts a call of a lambda.
    pub(super) fn count_lambda(&mut self) -> Result<(), RowError> {
        self.count_work(LAMBDA_BYTES)
    }

    /// Counts bytes that a search goes through again, so that its time cannot grow with the square
    /// of its input.
    #[inline]
    pub(crate) fn count_work(&mut self, bytes: usize) -> Result<(), RowError> {
        self.turnover += bytes as u64;
        self.check_turnover()
    }

    #[inline]
    pub(super) fn check_turnover(&self) -> Result<(), RowError> {
        if self.turnover / MAX_TURNOVER <= self.limit as u64 {
            Ok(())
        } else {
            Err(OVER_BUDGET.into())
        }
    }
}
