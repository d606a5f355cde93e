//! The handle that every role returns, and the set of roles in one process.
use crate::Error;
use std::{fmt::Debug, future::poll_fn, net::SocketAddr, pin::Pin, task::Poll};

/// The boxed future of an operation on a role.
pub type RoleFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A role that has been started. Dropping it ends the role without a graceful shutdown.
pub trait Role: Debug + Send {
    /// Returns the address that clients connect to.
    fn address(&self) -> SocketAddr;

    /// Waits until the role can serve requests, or fails with the reason why it never will.
    fn ready(&mut self) -> RoleFuture<'_, Result<(), Error>>;

    /// Waits until the role cannot go on. It is cancel safe.
    fn failed(&mut self) -> RoleFuture<'_, Error>;

    /// Shuts the role down gracefully, and closes its port.
    fn stop(self: Box<Self>) -> RoleFuture<'static, Result<(), Error>>;
}

/// The roles of one process, in the order of their start. A role may depend on those before it.
#[derive(Debug, Default)]
pub struct Node {
    roles: Vec<Box<dyn Role>>,
}

impl Node {
    /// Adds a role, and returns its address.
    pub fn add(&mut self, role: impl Role + 'static) -> SocketAddr {
        let address = role.address();
        self.roles.push(Box::new(role));
        address
    }

    /// Returns the address of the role that was added first.
    pub fn first_address(&self) -> Option<SocketAddr> {
        self.roles.first().map(|role| role.address())
    }

    /// Whether no role is running.
    pub fn is_empty(&self) -> bool {
        self.roles.is_empty()
    }

    /// Waits until all roles are ready.
    pub async fn ready(&mut self) -> Result<(), Error> {
        for role in &mut self.roles {
            role.ready().await?;
        }
        Ok(())
    }

    /// Waits until a role fails, and removes it. The others keep running. It is cancel safe.
    pub async fn next_failure(&mut self) -> Error {
        let mut failures: Vec<_> = self.roles.iter_mut().map(|role| role.failed()).collect();
        let (index, error) = poll_fn(|context| {
            for (index, failure) in failures.iter_mut().enumerate() {
                if let Poll::Ready(error) = failure.as_mut().poll(context) {
                    return Poll::Ready((index, error));
                }
            }
            Poll::Pending
        })
        .await;
        drop(failures);
        self.roles.remove(index);
        error
    }

    /// Stops all roles, the last one first: Connect commits its offsets while the broker still
    /// serves. If several fail, it returns the error of the one that started first.
    pub async fn stop(mut self) -> Result<(), Error> {
        let mut result = Ok(());
        while let Some(role) = self.roles.pop() {
            result = role.stop().await.and(result);
        }
        result
    }
}
