//! Pure: finds the columns of a sheet whose texts only look like numbers.
//!
//! Amounts are often stored as text, so in a stream such cells become numbers. That must not merge
//! the items `1.1` and `1.10`. In a table, a column of texts stays text.

use calamine::DataRef;
use std::collections::{BTreeMap, BTreeSet};
use xxhash_rust::xxh3::xxh3_64;

/// Bounds the memory. Further texts are compared only with these.
const MAX_TEXTS: usize = 1 << 20;

#[derive(Default)]
pub(super) struct CodeFinder {
    /// The length of the first text for each column and hash of a number.
    lengths: BTreeMap<(usize, u64), usize>,
    with_merged_texts: BTreeSet<usize>,
    with_real_numbers: BTreeSet<usize>,
    with_times_or_booleans: BTreeSet<usize>,
}

impl CodeFinder {
    pub(super) fn observe(&mut self, column: usize, value: &DataRef<'_>) {
        match value {
            DataRef::Int(_) | DataRef::Float(_) => {
                self.with_real_numbers.insert(column);
            }
            DataRef::DateTime(_) | DataRef::DateTimeIso(_) | DataRef::Bool(_) => {
                self.with_times_or_booleans.insert(column);
            }
            DataRef::String(text) => self.observe_text(column, text.trim()),
            DataRef::SharedString(text) => self.observe_text(column, text.trim()),
            _ => {}
        }
    }

    fn observe_text(&mut self, column: usize, text: &str) {
        let Some(number) = without_last_zeros(text) else {
            return;
        };

        let key = (column, xxh3_64(number.as_bytes()));
        match self.lengths.get(&key) {
            Some(length) if *length != text.len() => {
                self.with_merged_texts.insert(column);
            }
            None if self.lengths.len() < MAX_TEXTS => {
                self.lengths.insert(key, text.len());
            }
            _ => {}
        }
    }

    /// Returns the columns that have only texts, or texts that would become the same number.
    pub(super) fn text_columns(&self, all: impl Iterator<Item = usize>) -> BTreeSet<usize> {
        let typed = &self.with_real_numbers | &self.with_times_or_booleans;
        all.filter(|it| !typed.contains(it) || self.with_merged_texts.contains(it))
            .collect()
    }

    /// Returns the first column in which different texts become one number, beside real numbers.
    pub(super) fn first_merged_column(&self) -> Option<usize> {
        self.with_merged_texts
            .intersection(&self.with_real_numbers)
            .next()
            .copied()
    }

    /// Returns the columns that have only texts, of which some would become the same number.
    pub(super) fn columns(&self) -> BTreeSet<usize> {
        &self.with_merged_texts - &self.with_real_numbers
    }
}

/// Returns `1.1` for `1.10`, and `None` for anything but a plain number with a fraction.
fn without_last_zeros(text: &str) -> Option<&str> {
    let (whole, fraction) = text.split_once(['.', ','])?;
    let is_plain = whole
        .bytes()
        .chain(fraction.bytes())
        .all(|byte| byte.is_ascii_digit());
    is_plain.then(|| text.trim_end_matches('0'))
}
