//! Tracks whether records can be compared. The modifier of a record, or of an array of records, is
//! the index of its field list.
use super::Binder;
use crate::{Result, Type, data::NO_MODIFIER, error::fail};
use std::collections::BTreeSet;

/// The modifier of records whose field types differ from value to value. They can be shown, but not
/// compared.
pub(super) const DISSIMILAR: i32 = -2;

pub(super) fn has_records(kind: Type) -> bool {
    matches!(kind, Type::Record | Type::Array(Type::Record))
}

pub(super) fn require_similar(modifier: i32) -> Result<()> {
    if modifier == DISSIMILAR {
        fail!(
            DATATYPE_MISMATCH,
            "cannot compare records with dissimilar column types"
        );
    }
    Ok(())
}

impl Binder<'_> {
    /// Returns the modifier of a value that can be any of these records.
    pub(super) fn common_record(&self, modifiers: &[i32]) -> i32 {
        let known = modifiers.iter().copied().max().unwrap_or(NO_MODIFIER);
        if modifiers.iter().all(|modifier| *modifier == known) {
            known
        } else if modifiers
            .iter()
            .any(|modifier| self.are_dissimilar(known, *modifier))
        {
            DISSIMILAR
        } else {
            // The field types agree as far as they are known, but the names may not.
            NO_MODIFIER
        }
    }

    /// Whether two record types are known to differ in a field's type, at any depth.
    fn are_dissimilar(&self, left: i32, right: i32) -> bool {
        let mut pending = vec![[left, right]];
        let mut seen = BTreeSet::new();
        while let Some(pair) = pending.pop() {
            if pair.contains(&DISSIMILAR) {
                return true;
            }
            let [Some(left), Some(right)] = pair.map(|index| self.records.get(index as usize))
            else {
                continue;
            };

            if !left
                .iter()
                .map(|field| field.kind)
                .eq(right.iter().map(|field| field.kind))
            {
                return true;
            }

            for (left, right) in left.iter().zip(right) {
                if has_records(left.kind) && seen.insert([left.modifier, right.modifier]) {
                    pending.push([left.modifier, right.modifier]);
                }
            }
        }
        false
    }
}
