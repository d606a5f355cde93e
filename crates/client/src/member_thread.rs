//! The thread for members of consumer groups.
//!
//! A member must send heartbeats while the program computes. If the program's runtime has only one
//! thread, it cannot do that, and the group would remove the member after `session.timeout.ms`,
//! although only `max.poll.interval.ms` should limit the time between two polls (KIP-62). So all
//! members of the process share a thread with a small runtime. It starts with the first member.
//!
//! Code on this thread must not wait for tasks of the program's runtime. See
//! `Cluster::for_members`.
use crate::future::boxed;
use std::{io, sync::OnceLock, thread};
use tokio::{
    runtime::{Builder, Handle},
    task::JoinHandle,
};

/// Runs a member on the thread, or on the present runtime if the thread cannot be started.
pub(crate) fn spawn(member: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    static THREAD: OnceLock<Option<Handle>> = OnceLock::new();
    let start = || {
        start()
            .inspect_err(
                |error| tracing::warn!(%error, "cannot start the thread for group members"),
            )
            .ok()
    };
    match THREAD.get_or_init(start) {
        Some(thread) => thread.spawn(boxed(member)),
        None => tokio::spawn(boxed(member)),
    }
}

fn start() -> io::Result<Handle> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    let run = move || runtime.block_on(std::future::pending::<()>());
    thread::Builder::new()
        .name("kafka-members".to_owned())
        .spawn(run)?;
    Ok(handle)
}
