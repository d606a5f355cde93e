//! Checks that the controllers of a restored cluster will form one quorum.
//!
//! A restore cannot choose the first voters of a dynamic quorum, because the settings have neither
//! the node ids nor the directory ids of the others. `kafka-storage format` does that before it.
use crate::failure::{Exit, Failure};
use broker::is_this_machine;
use config::ServerConfig;
use std::{
    fs,
    net::{IpAddr, ToSocketAddrs},
};

const METADATA_LOG: &str = "__cluster_metadata-0";

/// Refuses a controller that would lead a quorum of its own beside those in its settings. Returns a
/// warning for one that will wait for a quorum, which is right if another one begins it.
pub(super) fn check(
    config: &ServerConfig,
    brokers: &[i32],
    cluster_id: &str,
) -> Result<Option<String>, Failure> {
    if has_first_voters(config) {
        return Ok(None);
    }
    let format = format!(
        "run `mainstem kafka-storage format --cluster-id {cluster_id} --config FILE \
         --initial-controllers ID@HOST:PORT:DIRECTORY,...` on every controller, and then restore"
    );

    if config.other_controllers(is_this_machine).is_some() {
        return Ok(Some(format!(
            "this controller will wait for a quorum, and has no vote until it is added; if no \
             other one is formatted with the first voters, empty the log directories, {format}"
        )));
    }

    // A server takes any address of its machine with its port for its own, and then begins a
    // quorum. Nodes on 127.0.0.1 and 127.0.0.2 would both do that.
    let shares_machine = config
        .other_controllers(|host| may_listen_at(config, host))
        .is_some();
    let is_only_broker = brokers == [config.node.node_id.0];
    if !shares_machine || is_only_broker || has_sample_address(config) {
        return Ok(None);
    }

    let failure = Failure::new(
        Exit::Usage,
        "controller.quorum.bootstrap.servers names other controllers, but this one is not \
         formatted for a quorum with them, and would start a cluster of its own; nothing was \
         changed",
    );
    Err(failure.next_step(format))
}

/// Whether `--initial-controllers` or `--standalone` has left its snapshot.
fn has_first_voters(config: &ServerConfig) -> bool {
    let entries = fs::read_dir(config.metadata_log_dir().join(METADATA_LOG));
    let mut paths = entries.into_iter().flatten().flatten().map(|it| it.path());
    paths.any(|path| path.extension().is_some_and(|it| it == "checkpoint"))
}

/// Whether the only address is `localhost`, which Kafka's sample files leave in a single controller.
fn has_sample_address(config: &ServerConfig) -> bool {
    matches!(&config.controller_addresses()[..], [(host, _)] if host == "localhost")
}

/// Whether a connection to a host of this machine can reach the controller of this node.
fn may_listen_at(config: &ServerConfig, host: &str) -> bool {
    let wanted = addresses_of(host);
    let is_reached = |own: &IpAddr| own.is_unspecified() || wanted.contains(own);

    config
        .listeners
        .iter()
        .filter(|it| config.is_controller_listener(&it.name))
        .any(|it| it.host.is_empty() || addresses_of(&it.host).iter().any(is_reached))
}

fn addresses_of(host: &str) -> Vec<IpAddr> {
    let found = (host, 0).to_socket_addrs();
    found.into_iter().flatten().map(|it| it.ip()).collect()
}
