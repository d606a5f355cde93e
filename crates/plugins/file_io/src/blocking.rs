//! Lets an asynchronous task use state whose methods block.

use connect_api::{Error, Result};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// State that is used on tokio's threads for blocking calls, by one call at a time.
pub struct Blocking<T>(Arc<Mutex<T>>);

impl<T: Send + 'static> Blocking<T> {
    pub fn new(state: T) -> Self {
        Self(Arc::new(Mutex::new(state)))
    }

    /// Runs `work` to its end, even if the caller is dropped.
    pub async fn run<R: Send + 'static>(
        &self,
        work: impl FnOnce(&mut T) -> Result<R> + Send + 'static,
    ) -> Result<R> {
        let state = Self(self.0.clone());
        let outcome = tokio::task::spawn_blocking(move || work(&mut state.lock())).await;
        outcome.map_err(|error| Error::new(error.to_string()))?
    }

    /// Returns the state between two calls of [`Blocking::run`].
    pub fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the state, unless a call whose caller was dropped still has it.
    pub fn try_lock(&self) -> Option<MutexGuard<'_, T>> {
        self.0.try_lock().ok()
    }
}
