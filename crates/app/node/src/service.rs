//! Runs the HTTP server of a role on threads of its own, so that a busy role does not delay the
//! others.
use crate::{Error, RoleFuture};
use std::{future::pending, io};
use tokio::{
    runtime::{Builder, EnterGuard, Runtime},
    sync::watch,
    task::JoinHandle,
};

/// The threads of a role. Dropping them cancels all its tasks.
#[derive(Debug)]
pub(crate) struct Threads(Option<Runtime>);

impl Threads {
    /// Starts `count` threads, or one for each core.
    pub(crate) fn start(
        role: &'static str,
        thread_name: &str,
        count: Option<usize>,
    ) -> Result<Self, Error> {
        let mut builder = Builder::new_multi_thread();
        if let Some(count) = count {
            builder.worker_threads(count);
        }
        let runtime = builder.thread_name(thread_name).enable_all().build();
        Ok(Self(Some(
            runtime.map_err(|source| Error::Runtime { role, source })?,
        )))
    }

    /// Makes these threads the current runtime.
    pub(crate) fn enter(&self) -> EnterGuard<'_> {
        self.0
            .as_ref()
            .expect("the runtime is only taken when it is dropped")
            .enter()
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        // Does not wait for blocking work, such as a connector that reads standard input.
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

/// Tells a server to shut down.
#[derive(Clone, Debug)]
pub(crate) struct Shutdown(watch::Receiver<bool>);

impl Shutdown {
    /// Waits until the service is stopped or dropped.
    pub(crate) async fn requested(mut self) {
        let _ = self.0.wait_for(|is_requested| *is_requested).await;
    }
}

/// A running server.
#[derive(Debug)]
pub(crate) struct Service {
    role: &'static str,
    shutdown: watch::Sender<bool>,
    /// `None` after its result was returned.
    task: Option<JoinHandle<Result<(), Error>>>,
    _threads: Threads,
}

impl Service {
    /// Runs a server, which returns `Ok` only after its [`Shutdown`].
    pub(crate) fn spawn(
        role: &'static str,
        threads: Threads,
        server: impl FnOnce(Shutdown) -> RoleFuture<'static, Result<(), Error>>,
    ) -> Self {
        let (shutdown, receiver) = watch::channel(false);
        let task = {
            let _context = threads.enter();
            tokio::spawn(server(Shutdown(receiver)))
        };
        Self {
            role,
            shutdown,
            task: Some(task),
            _threads: threads,
        }
    }

    /// Waits until the server fails. It is cancel safe, and returns each failure once.
    pub(crate) async fn failed(&mut self) -> Error {
        match self.join().await {
            Err(error) => error,
            Ok(()) => pending().await,
        }
    }

    /// Waits until the server says that it is ready, or else returns why it has ended.
    pub(crate) async fn ready(
        &mut self,
        is_ready: &mut watch::Receiver<bool>,
    ) -> Result<(), Error> {
        if is_ready.wait_for(|is_ready| *is_ready).await.is_ok() {
            return Ok(());
        }
        Err(self.failed().await)
    }

    /// Lets the server finish its requests, and then ends the threads.
    pub(crate) async fn stop(mut self) -> Result<(), Error> {
        self.shutdown.send_replace(true);
        self.join().await
    }

    async fn join(&mut self) -> Result<(), Error> {
        let Some(task) = &mut self.task else {
            return Ok(());
        };
        let result = task.await;
        self.task = None;
        result.unwrap_or_else(|panic| {
            Err(Error::Serve {
                role: self.role,
                source: io::Error::other(panic),
            })
        })
    }
}
