//! Steps for the scenarios that follow a script, and have no clients running beside it.
use crate::{
    clients::{Operator, Shared},
    layout::BROKERS,
    world::World,
};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, thiserror::Error)]
#[error("the operator has waited {TIMEOUT:?} for {0}")]
pub(crate) struct Timeout(&'static str);

pub(crate) fn wait_until_whole(world: &mut World) -> Result<(), Timeout> {
    let waiting = operator(world).wait_until_whole(BROKERS.len());
    finish(world, "all replicas to be in sync", waiting)
}

pub(crate) fn operator(world: &World) -> Operator {
    Operator::new(world.client.clone(), Shared::default())
}

/// Runs the world until a client's work is done.
pub(crate) fn finish<T: Send + 'static>(
    world: &mut World,
    what: &'static str,
    work: impl Future<Output = T> + Send + 'static,
) -> Result<T, Timeout> {
    let (sender, result) = std::sync::mpsc::channel();
    let task = world.clients.spawn(async move { sender.send(work.await) });
    world.run_until(TIMEOUT, &|_| task.is_finished());
    result.try_recv().map_err(|_| Timeout(what))
}
