//! Starts tasks and blocking work where one more allocation does not matter.
//!
//! Tokio compiles its task code again for each type of future or closure. Here they are boxed, so
//! that all share one copy.
use host::threads::Threads;
use std::{
    any::Any,
    marker::PhantomData,
    pin::Pin,
    task::{Context, Poll},
};
use tokio::task::{JoinError, JoinHandle};

type AnyOutput = Box<dyn Any + Send>;

/// Like [`tokio::spawn`].
pub(crate) fn spawn(task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    spawn_boxed(Box::pin(task))
}

#[inline(never)]
fn spawn_boxed(task: Pin<Box<dyn Future<Output = ()> + Send>>) -> JoinHandle<()> {
    tokio::spawn(task)
}

/// A task that ends with its owner.
pub(crate) struct AbortOnDrop(pub JoinHandle<()>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Like [`Threads::blocking`]: the work starts now, and is done even if nobody waits for it.
pub(crate) fn blocking<T: Send + 'static>(
    threads: &Threads,
    work: impl FnOnce() -> T + Send + 'static,
) -> BlockingTask<T> {
    let handle = blocking_boxed(threads, Box::new(move || Box::new(work())));
    BlockingTask {
        handle,
        output: PhantomData,
    }
}

#[inline(never)]
fn blocking_boxed(
    threads: &Threads,
    work: Box<dyn FnOnce() -> AnyOutput + Send>,
) -> JoinHandle<AnyOutput> {
    threads.blocking(work)
}

/// The future of [`blocking`].
pub(crate) struct BlockingTask<T> {
    handle: JoinHandle<AnyOutput>,
    output: PhantomData<fn() -> T>,
}

impl<T: 'static> Future for BlockingTask<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let polled = Pin::new(&mut self.handle).poll(context);
        polled.map_ok(|output| *output.downcast().expect("it is the output of this work"))
    }
}
