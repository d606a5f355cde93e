//! Lets several applications keep their state in one backend, under one memory budget.

use super::{
    State,
    layout::{self, MetaRow},
};
use crate::{
    model::{error::Error, sync::lock},
    state::backend::{Backend, Order, Prefix, Prefixed, WriteBatch},
};
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

impl State {
    /// Returns a part of this state that has stores of its own, and creates it if it is missing.
    /// Give one to each application of a program. All parts share the folder and the memory budget.
    ///
    /// ```
    /// # use mainstem_streams::{Config, State};
    /// let state = State::default();
    /// let words = Config { state: state.namespace("words")?, ..Config::new("words", "localhost:9092")? };
    /// let orders = Config { state: state.namespace("orders")?, ..Config::new("orders", "localhost:9092")? };
    /// assert_eq!(state.namespaces()?, ["orders", "words"]);
    /// # Ok::<(), mainstem_streams::Error>(())
    /// ```
    pub fn namespace(&self, name: &str) -> Result<Self, Error> {
        let _guard = lock(&self.numbering);
        let row = MetaRow::Namespace { name }.key();
        let number = match self.namespace_number(&row)? {
            Some(number) => number,
            None => {
                // A number is never used again, so a late write to a removed namespace cannot reach
                // another one.
                let next_row = MetaRow::NextNamespace.key();
                let number = self.namespace_number(&next_row)?.unwrap_or(0);
                let value = |number: u32| Some(layout::row([number.into()]));
                self.write_rows(vec![(row, value(number)), (next_row, value(number + 1))])?;
                number
            }
        };

        let backend = Prefixed {
            inner: Arc::clone(&self.backend),
            prefix: Prefix::new(number),
        };
        Ok(Self {
            backend: Arc::new(backend),
            store_rows: Arc::default(),
            ..self.clone()
        })
    }

    /// Returns the names of all namespaces, in order.
    pub fn namespaces(&self) -> Result<Vec<String>, Error> {
        let empty = MetaRow::Namespace { name: "" }.key();
        let from = empty.slice(..empty.len() - 1);
        let to = [&from[..], &[u8::MAX]].concat().into();
        let name =
            |row: &[u8]| String::from_utf8_lossy(&row[from.len()..row.len() - 1]).into_owned();
        let rows = self.backend.scan(from.clone(), to, Order::Ascending);
        rows.map(|row| row.map(|(row, _)| name(&row)).map_err(Error::State))
            .collect()
    }

    /// Gives a namespace another name, which no other may have. It takes no time, so the old name
    /// is free for a new namespace while this one is removed. Returns whether it exists.
    pub fn rename_namespace(&self, name: &str, new_name: &str) -> Result<bool, Error> {
        let _guard = lock(&self.numbering);
        let row = MetaRow::Namespace { name }.key();
        let Some(number) = self.get(&row)? else {
            return Ok(false);
        };
        self.write_rows(vec![
            (row, None),
            (MetaRow::Namespace { name: new_name }.key(), Some(number)),
        ])
        .map(|()| true)
    }

    /// Deletes a namespace with all its stores, if it exists. Nobody may use it any more. It blocks
    /// for a time that grows with the number of entries.
    pub fn remove_namespace(&self, name: &str) -> Result<(), Error> {
        let row = MetaRow::Namespace { name }.key();
        let Some(number) = self.namespace_number(&row)? else {
            return Ok(());
        };
        let keys = (
            Prefix::new(number).add(&[]),
            Prefix::new(number + 1).add(&[]),
        );
        self.write(WriteBatch {
            cleared: vec![keys],
            entries: vec![(row, None)],
        })
    }

    /// Returns the ordered map behind this state. A program can keep data of its own in that of a
    /// namespace which no application uses.
    pub fn backend(&self) -> &dyn Backend {
        &*self.backend
    }

    /// Returns a new share of the memory for uncommitted changes.
    pub fn change_budget(&self) -> ChangeBudget {
        ChangeBudget::new(&self.changed, self.uncommitted_budget())
    }

    /// Returns a new share of the memory for what restores have not written yet.
    pub(crate) fn restore_budget(&self) -> ChangeBudget {
        ChangeBudget::new(&self.restored, self.uncommitted_budget() / 2)
    }

    fn namespace_number(&self, row: &[u8]) -> Result<Option<u32>, Error> {
        let Some(found) = self.get(row)? else {
            return Ok(None);
        };
        let number = layout::numbers(&found).and_then(|[number]| u32::try_from(number).ok());
        number
            .map(Some)
            .ok_or_else(|| Error::State("the table of namespaces is damaged".into()))
    }
}

/// One user's share of the memory that all namespaces of a [`State`] have for changes that are not
/// written yet.
#[derive(Debug)]
pub struct ChangeBudget {
    own: AtomicUsize,
    total: Arc<AtomicUsize>,
    limit: usize,
}

impl ChangeBudget {
    fn new(total: &Arc<AtomicUsize>, limit: usize) -> Self {
        Self {
            own: AtomicUsize::new(0),
            total: Arc::clone(total),
            limit,
        }
    }

    /// Notes how many bytes this user holds. Returns whether it must write them, because all
    /// together hold too many.
    ///
    /// One that holds very little need not: that would cost a commit, and free nothing.
    pub fn set(&self, bytes: usize) -> bool {
        let added = bytes.wrapping_sub(self.own.swap(bytes, Ordering::Relaxed));
        let total = self
            .total
            .fetch_add(added, Ordering::Relaxed)
            .wrapping_add(added);
        total > self.limit && bytes > self.limit / 256
    }
}

impl Drop for ChangeBudget {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    fn entries(state: &State) -> Vec<(Bytes, Bytes)> {
        state
            .backend()
            .scan(Bytes::new(), "z".into(), Order::Ascending)
            .map(Result::unwrap)
            .collect()
    }

    #[test]
    fn namespaces_see_only_their_own_entries() {
        let state = State::default();
        for name in ["a", "ab", "b"] {
            let batch = WriteBatch {
                cleared: Vec::new(),
                entries: vec![("key".into(), Some(name.into()))],
            };
            state.namespace(name).unwrap().write(batch).unwrap();
        }

        assert!(state.rename_namespace("ab", "old").unwrap());
        state.remove_namespace("old").unwrap();
        assert_eq!(state.namespaces().unwrap(), ["a", "b"]);
        for name in ["a", "b"] {
            assert_eq!(
                entries(&state.namespace(name).unwrap()),
                [("key".into(), name.into())]
            );
        }
        assert_eq!(entries(&state.namespace("ab").unwrap()), []);
    }

    #[test]
    fn namespaces_share_the_memory_for_changes() {
        let state = State::default();
        let [first, second, small] =
            ["a", "b", "c"].map(|name| state.namespace(name).unwrap().change_budget());
        let most = state.uncommitted_budget() / 4 * 3;
        assert_eq!(
            [first.set(most), second.set(most), small.set(1)],
            [false, true, false]
        );
        drop(first);
        assert!(!second.set(most));
    }
}
