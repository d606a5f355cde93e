//! Turns the restrictions of an index scan into ranges of keys.
//!
//! Each row is checked against its conditions afterwards, so any restriction may be left out.
use super::Execution;
use crate::{
    Index, IndexColumn, IndexKind, KeyRange, Result, Value,
    data::ordered_key::{NOT_NULL, write_key},
    index::after_prefix,
    plan::{Candidate, Comparison, Equality, Expr, IndexScan, Inequality},
};
use std::ops::Range;

/// Lists of values multiply. A column that would make the keys larger than this gets no bounds.
const MAX_KEY_BYTES: usize = 4 << 20;
/// What a key takes in memory besides its bytes.
const KEY_OVERHEAD_BYTES: usize = 32;
/// The classes of SQLSTATE for a subquery with too many rows, and for a wrong value.
const DATA_ERRORS: [&str; 2] = ["21", "22"];

/// Ranges that differ only in the values of the first columns.
pub(super) struct KeyRanges {
    /// In ascending order.
    pub prefixes: Vec<Vec<u8>>,
    pub suffix: Suffix,
}

/// What follows the prefix in the wanted keys.
pub(super) enum Suffix {
    /// The prefix is a whole, unique key.
    Nothing,
    Anything,
    Between(Range<Vec<u8>>),
}

impl Suffix {
    pub(super) fn range(&self, prefix: Vec<u8>) -> KeyRange {
        match self {
            Self::Nothing => KeyRange::Single(prefix),
            Self::Anything => {
                let end = after_prefix(&prefix);
                KeyRange::Between(prefix..end)
            }
            Self::Between(Range { start, end }) => {
                KeyRange::Between([&prefix[..], start].concat()..[&prefix[..], end].concat())
            }
        }
    }
}

impl Execution {
    pub(super) fn key_ranges(&mut self, scan: &IndexScan, index: &Index) -> Result<KeyRanges> {
        let mut prefixes = vec![Vec::new()];
        for (equality, column) in scan.equalities.iter().zip(&index.columns) {
            let keys = self.equal_keys(equality, column)?;
            let Some(longer) = keys.and_then(|keys| combinations(&prefixes, &keys)) else {
                let suffix = Suffix::Anything;
                return Ok(KeyRanges { prefixes, suffix });
            };
            prefixes = longer;
        }

        let rest = &index.columns[scan.equalities.len()..];
        let suffix = if scan.is_not_null || !scan.inequalities.is_empty() {
            let mut range = vec![NOT_NULL]..vec![NOT_NULL + 1];
            for inequality in &scan.inequalities {
                if let Some(value) = self.bound_value(&inequality.value)? {
                    range = narrowed(range, inequality, &value, rest);
                }
            }
            if range.is_empty() {
                prefixes.clear();
            }
            Suffix::Between(range)
        } else if rest.is_empty() && index.kind == IndexKind::Key {
            Suffix::Nothing
        } else {
            Suffix::Anything
        };
        Ok(KeyRanges { prefixes, suffix })
    }

    /// Returns the distinct keys that a column may have, in ascending order, if they are known.
    fn equal_keys(
        &mut self,
        equality: &Equality,
        column: &IndexColumn,
    ) -> Result<Option<Vec<Vec<u8>>>> {
        let key_of = |value: &Value| {
            let mut key = Vec::new();
            write_key(value, column.direction, &mut key);
            key
        };

        let mut keys = Vec::new();
        for candidate in &equality.candidates {
            let (Candidate::Value(expr) | Candidate::Element(expr) | Candidate::Member(expr)) =
                candidate
            else {
                keys.push(key_of(&Value::Null));
                continue;
            };

            let value = self.bound_value(expr)?;
            let values = match (candidate, &value) {
                (_, None) | (Candidate::Member(_), Some(Value::Null)) => return Ok(None),
                (Candidate::Value(_), Some(value)) => std::slice::from_ref(value),
                (_, Some(array)) => array.items(),
            };
            if (keys.len() + values.len()) * KEY_OVERHEAD_BYTES > MAX_KEY_BYTES {
                return Ok(None);
            }
            keys.extend(values.iter().filter(|it| !it.is_null()).map(key_of));
        }

        self.session.steps(keys.len())?;
        keys.sort_unstable();
        keys.dedup();
        Ok(Some(keys))
    }

    /// Returns `None` if the value cannot be computed. Another condition may guard it, as in
    /// `n <> 0 AND id > 10 / n`. If not, the error comes again when a row is checked.
    fn bound_value(&mut self, expr: &Expr) -> Result<Option<Value>> {
        let subject = self.subject.clone();
        match self.evaluate(expr) {
            Err(error) if DATA_ERRORS.iter().any(|it| error.code().0.starts_with(it)) => {
                self.subject = subject;
                Ok(None)
            }
            result => result.map(Some),
        }
    }
}

/// Appends each key to each prefix, unless the result would be too large.
fn combinations(prefixes: &[Vec<u8>], keys: &[Vec<u8>]) -> Option<Vec<Vec<u8>>> {
    let mut all = Vec::new();
    let mut bytes = 0;
    for prefix in prefixes {
        for key in keys {
            bytes += prefix.len() + key.len() + KEY_OVERHEAD_BYTES;
            if bytes > MAX_KEY_BYTES {
                return None;
            }
            all.push([&prefix[..], key].concat());
        }
    }
    Some(all)
}

/// Returns the part of a range in which an inequality can hold.
fn narrowed(
    range: Range<Vec<u8>>,
    inequality: &Inequality,
    value: &Value,
    columns: &[IndexColumn],
) -> Range<Vec<u8>> {
    let fields = match value {
        Value::Record(fields) => fields.iter().map(|field| &field.value).collect(),
        _ => vec![value],
    };
    let width = (fields.iter().take(inequality.columns.len()))
        .take_while(|field| !field.is_null())
        .count();
    if width == 0 {
        return Range::default();
    }

    let mut key = Vec::new();
    for (field, column) in fields[..width].iter().zip(columns) {
        write_key(field, column.direction, &mut key);
    }

    // If the key lacks some fields, those decide about the rows that equal it.
    let includes_key = width < fields.len()
        || matches!(
            inequality.comparison,
            Comparison::AtLeast | Comparison::AtMost
        );
    let is_start = inequality.is_lower_bound() != columns[0].direction.is_descending;
    let Range { start, end } = range;
    match (is_start, includes_key) {
        (true, true) => start.max(key)..end,
        (true, false) => start.max(after_prefix(&key))..end,
        (false, true) => start..end.min(after_prefix(&key)),
        (false, false) => start..end.min(key),
    }
}
