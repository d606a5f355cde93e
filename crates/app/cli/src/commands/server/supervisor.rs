//! Starts a part again when it fails, as a service manager would for a process of its own.
//!
//! A part fails if its topics cannot be created or read, for example while other machines are still
//! starting. Ending the process for that would take a broker and a controller with it.
use super::{
    parts::{OpenPorts, PartSettings, Start},
    site::Lease,
};
use crate::{failure::Failure, output};
use broker::PartStates;
use node::{Error, Node, Role, RoleFuture};
use std::{future::pending, net::SocketAddr, time::Duration};
use tokio::{
    sync::oneshot,
    task::JoinHandle,
    time::{sleep, timeout},
};

const RESTART_DELAY: Duration = Duration::from_secs(5);
/// A part cannot commit anything once the other machines have stopped. The broker must still close
/// its logs before the service manager kills the process.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// A part that keeps running until it is stopped.
#[derive(Debug)]
pub(super) struct Supervisor {
    address: SocketAddr,
    stop: oneshot::Sender<()>,
    task: JoinHandle<Result<(), Error>>,
}

impl Supervisor {
    /// Starts the part in the background, and prints a line whenever it has become ready. Fails if
    /// its port cannot be opened.
    pub(super) fn start(
        settings: PartSettings,
        start: Start,
        ports: OpenPorts,
        states: PartStates,
        lease: Lease,
    ) -> Result<Self, Error> {
        let mut node = Node::default();
        let ready_text = start(&mut node, ports)?;

        states.set(settings.part.name(), false);
        Ok(Self::watch(settings, node, Some(ready_text), states, lease))
    }

    /// Takes over a part that is ready. It prints nothing on standard output, which scripts read.
    pub(super) fn adopt(
        settings: PartSettings,
        node: Node,
        states: PartStates,
        lease: Lease,
    ) -> Self {
        states.set(settings.part.name(), true);
        Self::watch(settings, node, None, states, lease)
    }

    fn watch(
        settings: PartSettings,
        mut node: Node,
        ready_text: Option<String>,
        states: PartStates,
        lease: Lease,
    ) -> Self {
        let address = node.first_address().expect("the part has been added");
        let (stop, stopped) = oneshot::channel();
        let task = tokio::spawn(async move {
            tokio::select! {
                () = keep_running(&settings, &mut node, ready_text, &states, lease) => {}
                _ = stopped => {}
            }
            timeout(STOP_TIMEOUT, node.stop()).await.unwrap_or_else(|_| {
                let name = settings.part.name();
                note!("warning: the part `{name}` has not stopped within {STOP_TIMEOUT:?}, and is aborted");
                Ok(())
            })
        });
        Self {
            address,
            stop,
            task,
        }
    }
}

async fn keep_running(
    settings: &PartSettings,
    node: &mut Node,
    ready_text: Option<String>,
    states: &PartStates,
    mut lease: Lease,
) {
    let name = settings.part.name();
    let prints_when_ready = ready_text.is_some();
    let mut started = Ok(ready_text);
    loop {
        let running = async {
            match announce_when_ready(node, started).await {
                Ok(()) => {
                    states.set(name, true);
                    Failure::from(node.next_failure().await)
                }
                Err(failure) => failure,
            }
        };
        let failure = tokio::select! {
            failure = running => failure,
            failure = lease.expired() => failure,
        };
        states.set(name, false);
        let place = format!("the part `{name}` starts again in {RESTART_DELAY:?}");
        note!("{}", failure.at(&place).line());

        // That ends its threads, and closes its ports.
        *node = Node::default();
        sleep(RESTART_DELAY).await;
        lease.renewed().await;
        started = settings
            .restart(node)
            .map(|text| prints_when_ready.then_some(text));
    }
}

async fn announce_when_ready(
    node: &mut Node,
    started: Result<Option<String>, Failure>,
) -> Result<(), Failure> {
    let ready_text = started?;
    node.ready().await?;
    if let Some(text) = ready_text {
        // A closed standard output does not stop the part.
        let _ = output::print(&text);
    }
    Ok(())
}

impl Role for Supervisor {
    fn address(&self) -> SocketAddr {
        self.address
    }

    fn ready(&mut self) -> RoleFuture<'_, Result<(), Error>> {
        Box::pin(async { Ok(()) })
    }

    fn failed(&mut self) -> RoleFuture<'_, Error> {
        Box::pin(pending())
    }

    fn stop(self: Box<Self>) -> RoleFuture<'static, Result<(), Error>> {
        let Self { stop, task, .. } = *self;
        drop(stop);
        // A panic has been reported, and the broker must stop in order all the same.
        Box::pin(async { task.await.unwrap_or(Ok(())) })
    }
}
