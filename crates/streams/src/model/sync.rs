//! Jobs of tokio with little generated code, and locks that stay usable after a panic in a user's
//! function.

use std::{
    pin::Pin,
    sync::{Mutex, MutexGuard, PoisonError},
};

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Erases the type of a job, so that tokio's task is compiled once for each type of result.
pub(crate) fn boxed<T>(job: impl Future<Output = T> + Send + 'static) -> BoxFuture<T> {
    Box::pin(job)
}
