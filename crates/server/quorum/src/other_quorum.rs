//! Notices a second quorum with the id of this cluster.
//!
//! It comes about when the first controller gets a new disk and is formatted with `--standalone`
//! again. As a quorum of one it would serve an empty cluster. So it first asks the controllers in
//! its settings, and joins them if they have a quorum. If it finds none and they call it later
//! under its former directory id, it stops.
use crate::{
    ControllerAddresses, Error, Quorum, QuorumConfig, VoterKey, disk, introduction,
    log_store::is_sole_voter, messages::Recipient, node::StopCause,
};
use futures_util::future::join_all;

/// Whether one of the `known` controllers belongs to a quorum of this cluster that has other nodes
/// as voters.
pub(crate) async fn exists(
    config: &QuorumConfig,
    known: &ControllerAddresses,
) -> Result<bool, Error> {
    let dialer = known.dialer(config.node_id, config.network.credentials());
    let requests = known
        .addresses
        .iter()
        .map(|address| introduction::voters_at(&dialer, address, &config.cluster_id));
    let voters = join_all(requests).await;
    Ok(voters
        .iter()
        .flatten()
        .any(|(voter, _)| voter.id != config.node_id))
}

impl Quorum {
    /// Stops this member if it is a quorum of one, and a controller that it never knew counts its
    /// node among the voters.
    pub(crate) fn stop_for_other_quorum(&self, recipient: &Recipient, sender: VoterKey) {
        let key = self.key();
        let is_for_former_disk = recipient.cluster_id == self.config().cluster_id
            && recipient.voter.id == key.id
            && recipient.voter != key;
        if !is_for_former_disk {
            return;
        }

        let membership = self.stored_membership();
        let membership = membership.membership();
        let is_known = membership.nodes().any(|(node, _)| node.id == sender.id)
            || self
                .image()
                .controllers()
                .any(|controller| controller.id == sender.id);

        if is_sole_voter(membership, &key)
            && !is_known
            && self.set_stop_cause(StopCause::OtherQuorum(sender.id))
        {
            let quorum = self.clone();
            tokio::spawn(async move { quorum.shutdown().await });
        }
    }
}

pub(crate) fn error(config: &QuorumConfig, caller: base::NodeId) -> Error {
    let text = format!(
        "it holds a second quorum of cluster `{}`: controller {caller} belongs to the first one, \
         and counts this node among its voters with another directory id; empty this node's log \
         directories, format them with --no-initial-controllers in place of --standalone, and \
         name the other controllers in controller.quorum.bootstrap.servers",
        config.cluster_id
    );
    Error::Io {
        path: config.dir.clone(),
        source: disk::invalid(text),
    }
}
