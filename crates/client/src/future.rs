//! Boxed futures, which keep the build short and the binary small.
//!
//! The body of an `async fn` is compiled in each crate that polls it, with all that it awaits. So a
//! large body that does not run for each record is in a plain function that returns a
//! [`BoxFuture`], and is compiled once, here. So are the calls of the admin client that most parts
//! use. The others stay `async fn`, which costs nothing until somebody calls them.
//!
//! tokio's task machinery is compiled for each type of future that is spawned. So futures are
//! [`boxed`] first.
pub(crate) use futures_util::future::BoxFuture;

/// Erases the type of a future.
pub(crate) fn boxed<'a, T>(future: impl Future<Output = T> + Send + 'a) -> BoxFuture<'a, T> {
    Box::pin(future)
}
