//! The groups that have changed since the last commit. Each is decoded and written once for all its
//! rows.
use super::{Context, Outcome, encoding::behind};
use bytes::Bytes;
use std::collections::HashMap;

/// Begins the key of a group, and of all entries that belong to it.
pub(super) const GROUP: u8 = b'g';
/// What a group takes in memory besides its content.
const GROUP_OVERHEAD: usize = 400;
/// So many entries are read at once.
pub(super) const PAGE: usize = 1000;

pub(super) struct Groups<T> {
    indexes: HashMap<Bytes, usize>,
    groups: Vec<(Bytes, T)>,
}

impl<T> Groups<T> {
    pub(super) fn new() -> Self {
        Self {
            indexes: HashMap::new(),
            groups: Vec::new(),
        }
    }

    pub(super) fn get(
        &mut self,
        context: &mut Context<'_, '_>,
        key: &[u8],
        load: &mut dyn FnMut(&mut Context<'_, '_>) -> Outcome<T>,
    ) -> Outcome<&mut T> {
        let index = self.indexes.get(key).copied().unwrap_or(self.groups.len());
        if index == self.groups.len() {
            let key = Bytes::copy_from_slice(key);
            context.hold(key.len() + GROUP_OVERHEAD);
            self.groups.push((key.clone(), load(context)?));
            self.indexes.insert(key, index);
        }
        Ok(&mut self.groups[index].1)
    }

    /// Takes the groups in the order of their first change.
    pub(super) fn take(&mut self) -> Vec<(Bytes, T)> {
        std::mem::replace(self, Self::new()).groups
    }
}

/// Deletes the entries from `from` on whose keys have a prefix. Returns whether there was one.
pub(super) fn delete_all(
    context: &mut Context<'_, '_>,
    prefix: &[u8],
    from: &[u8],
) -> Outcome<bool> {
    let mut from = Bytes::copy_from_slice(from);
    let end = behind(prefix);
    let mut has_deleted = false;
    loop {
        let page = context.scan(&from, &end, PAGE)?;
        page.iter()
            .try_for_each(|(key, _)| context.put(key, None))?;
        has_deleted |= !page.is_empty();
        let Some((last, _)) = page.get(PAGE - 1) else {
            return Ok(has_deleted);
        };
        from = last.clone();
    }
}
