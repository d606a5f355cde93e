//! What error messages know of the command's connection.
use super::address::BootstrapState;
use client::{Address, Cluster};
use std::sync::OnceLock;

/// The bootstrap addresses of the command. A process runs one command, so there is one list.
static BOOTSTRAP_ADDRESSES: OnceLock<Vec<Address>> = OnceLock::new();
/// The cluster, if one of the addresses responded.
static CLUSTER: OnceLock<Cluster> = OnceLock::new();

pub(crate) fn set_bootstrap(addresses: &[Address]) {
    let _ = BOOTSTRAP_ADDRESSES.set(addresses.to_vec());
}

pub(crate) fn set_connected(cluster: &Cluster) {
    let _ = CLUSTER.set(cluster.clone());
}

/// Returns the cluster that the command is connected to.
pub(super) fn connected() -> Option<&'static Cluster> {
    CLUSTER.get()
}

/// Returns what an error message about an address needs to know.
pub(crate) fn bootstrap_state() -> BootstrapState {
    let addresses = BOOTSTRAP_ADDRESSES
        .get()
        .into_iter()
        .flatten()
        .map(ToString::to_string);
    BootstrapState {
        addresses: addresses.collect(),
        is_connected: CLUSTER.get().is_some(),
    }
}
