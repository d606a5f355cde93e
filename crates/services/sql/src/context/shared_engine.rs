//! The engine that all requests share. It has the catalog: streams, tables, types and queries.
use crate::{
    catalogue::Source,
    engine::{Engine, Session},
    text::SourceNames,
};
use parking_lot::Mutex;
use std::sync::Arc;

/// The engine after the latest command. Readers take a snapshot, so they never wait for each other.
pub(crate) struct SharedEngine(Mutex<Arc<Engine>>);

impl SharedEngine {
    pub(crate) fn new(engine: Engine) -> Self {
        Self(Mutex::new(Arc::new(engine)))
    }

    /// Returns a snapshot, which later commands do not change.
    pub(crate) fn current(&self) -> Arc<Engine> {
        Arc::clone(&self.0.lock())
    }

    /// Changes the engine. It is copied first if somebody still holds a snapshot.
    pub(crate) fn change<R>(&self, change: impl FnOnce(&mut Engine) -> R) -> R {
        change(Arc::make_mut(&mut self.0.lock()))
    }

    /// Returns a setting of the server, or its default.
    pub(crate) fn setting(&self, name: &str) -> Option<String> {
        self.current()
            .setting(&Session::default(), name)
            .map(str::to_owned)
    }

    /// Whether a stream or table is there.
    pub(crate) fn has_source(&self, name: &str) -> bool {
        self.current().catalogue().source(name).is_some()
    }

    /// Streams and tables with their columns, as completion takes them.
    pub(crate) fn names(&self) -> Vec<SourceNames> {
        let columns = |source: &Source| {
            source
                .schema
                .0
                .iter()
                .map(|column| column.name.clone())
                .collect()
        };

        let engine = self.current();
        let sources = engine.catalogue().sources();
        sources
            .map(|source| SourceNames {
                name: source.name.clone(),
                columns: columns(source),
            })
            .collect()
    }
}
