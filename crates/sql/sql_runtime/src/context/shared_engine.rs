//! The engine that all requests share. It has the objects of both dialects.
use parking_lot::Mutex;
use sql_catalog::engine::{Engine, Session};
use std::sync::Arc;

/// The engine after the latest command. Readers take a snapshot, so they never wait for each other.
pub struct SharedEngine(Mutex<Arc<Engine>>);

impl SharedEngine {
    pub fn new(engine: Engine) -> Self {
        Self(Mutex::new(Arc::new(engine)))
    }

    /// Returns a snapshot, which later commands do not change.
    pub fn current(&self) -> Arc<Engine> {
        Arc::clone(&self.0.lock())
    }

    /// Changes the engine. It is copied first if somebody still holds a snapshot.
    pub fn change<R>(&self, change: impl FnOnce(&mut Engine) -> R) -> R {
        change(Arc::make_mut(&mut self.0.lock()))
    }

    /// Returns a setting of the server, or its default.
    pub fn setting(&self, name: &str) -> Option<String> {
        self.current()
            .setting(&Session::default(), name)
            .map(str::to_owned)
    }

    /// Whether a stream or table is there.
    pub fn has_source(&self, name: &str) -> bool {
        self.current().guest().source(name).is_some()
    }
}
