//! A set of primary keys that is small where they end in consecutive numbers.
//!
//! Most tables have such keys. A hundred of them share one entry, which has a bit for each.

use super::Scratch;
use crate::Result;
use bytes::{Buf, Bytes};

/// Holds keys in their form as JSON. Its calls block on the disk.
#[derive(Debug, Default)]
pub(super) struct KeySet {
    /// The members of each group. A key without a group has an entry of its own, which cannot be
    /// mistaken for a group, because it does not end in two digits.
    groups: Scratch,
    /// The group of the last insert. It is stored when another one follows.
    open: Option<Group>,
}

/// Keys that differ only in their last two digits.
#[derive(Debug)]
struct Group {
    /// The key in which those digits are zeros.
    first_key: Vec<u8>,
    members: u128,
}

impl Group {
    /// Returns the group with only this key, unless the key has no such digits.
    fn of(key: &[u8]) -> Option<Self> {
        let [start @ .., tens @ b'0'..=b'9', ones @ b'0'..=b'9', b'}'] = key else {
            return None;
        };
        Some(Self {
            first_key: [start, b"00}"].concat(),
            members: 1 << ((tens - b'0') * 10 + (ones - b'0')),
        })
    }
}

impl KeySet {
    #[cfg(test)]
    pub(super) fn in_memory() -> Self {
        Self {
            groups: Scratch::in_memory(),
            open: None,
        }
    }

    pub(super) fn insert(&mut self, key: &[u8]) -> Result<()> {
        let Some(mut group) = Group::of(key) else {
            return self.groups.set(key, Some(Bytes::from_static(b"1")));
        };
        group.members |= self.members(&group.first_key)?;

        if let Some(left) = self.open.take_if(|it| it.first_key != group.first_key) {
            let members = Bytes::copy_from_slice(&left.members.to_be_bytes());
            self.groups.set(&left.first_key, Some(members))?;
        }
        self.open = Some(group);
        Ok(())
    }

    pub(super) fn contains(&self, key: &[u8]) -> Result<bool> {
        Ok(match Group::of(key) {
            Some(group) => self.members(&group.first_key)? & group.members != 0,
            None => self.groups.get(key)?.is_some(),
        })
    }

    fn members(&self, first_key: &[u8]) -> Result<u128> {
        Ok(match &self.open {
            Some(open) if open.first_key == first_key => open.members,
            _ => self
                .groups
                .get(first_key)?
                .map_or(0, |mut it| it.get_u128()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn it_has_exactly_the_inserted_keys_in_any_order() {
        let keys_of = |it: i32| [format!(r#"{{"id":{it}}}"#), format!(r#"{{"id":"{it}"}}"#)];
        let numbers = (-12..105).chain((0..60).map(|it| it * 379 % 1000));
        let inserted: Vec<String> = numbers.flat_map(keys_of).collect();

        let mut set = KeySet::default();
        for key in &inserted {
            set.insert(key.as_bytes()).unwrap();
        }

        let expected: BTreeSet<_> = inserted.into_iter().collect();
        for key in (-200..1100).flat_map(keys_of) {
            let is_found = set.contains(key.as_bytes()).unwrap();
            assert_eq!(is_found, expected.contains(&key), "{key}");
        }
    }
}
