//! Global tables: all tasks read them, and they belong to no partition.

use super::{kind::StoreKind, layout, state::State};
use crate::{model::error::Error, state::backend::WriteBatch};
use bytes::Bytes;
use std::{collections::HashMap, sync::Arc};

/// Global tables, as tasks read them.
#[derive(Clone)]
pub(crate) struct Globals {
    state: State,
    numbers: Arc<HashMap<Arc<str>, u32>>,
}

impl Globals {
    /// Opens the stores with these names. Global stores belong to no partition.
    pub(crate) fn open(state: State, names: &[Arc<str>]) -> Result<Self, Error> {
        let numbers: Result<_, Error> = names
            .iter()
            .map(|name| {
                Ok((
                    Arc::clone(name),
                    state.number(name, -1, StoreKind::KeyValue)?,
                ))
            })
            .collect();
        Ok(Self {
            state,
            numbers: Arc::new(numbers?),
        })
    }

    pub(crate) fn find(&self, name: &str) -> Result<u32, Error> {
        self.numbers
            .get(name)
            .copied()
            .ok_or_else(|| Error::UnknownStore(name.to_owned()))
    }

    pub(crate) fn get(&self, store: u32, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.state.get(&layout::backend_key(store, key))
    }

    pub(crate) fn put(
        &self,
        store: u32,
        key: &[u8],
        value: Option<&[u8]>,
        timestamp: i64,
    ) -> Result<(), Error> {
        let entries = vec![(
            layout::backend_key(store, key),
            value.map(|value| layout::stamped(timestamp, value)),
        )];
        self.state.write(WriteBatch {
            cleared: Vec::new(),
            entries,
        })
    }
}
