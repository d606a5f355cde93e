//! Finds out whether a broker whose session has ended is cut off from its cluster.
//!
//! Without a session there are two cases. If no controller leads, nobody is fenced, and all brokers
//! should go on with their partitions. If this broker is cut off, others lead its partitions by
//! now. The other brokers can tell which it is, so they are asked.
use crate::{
    cluster::other_brokers::OtherBrokers,
    context::{NodeContext, contact::Contact},
};
use base::{CollectOrdered, NodeId};
use protocol::{DescribeClusterRequest, DescribeClusterResponse, ErrorCode};
use std::{collections::BTreeMap, sync::Arc};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until},
};

/// Keeps the node's [`Contact`] up to date. `renewed` is when the last heartbeat that renewed the
/// session was sent. Ends with its sender.
pub(crate) async fn track_contact(node: Arc<NodeContext>, mut renewed: watch::Receiver<Instant>) {
    let others = OtherBrokers::new(node.clone());
    loop {
        let session_end = *renewed.borrow_and_update() + node.config.node.broker_session_timeout_ms;
        tokio::select! {
            biased;
            changed = renewed.changed() => match changed {
                Ok(()) => set_contact(&node, Contact::Controller),
                Err(_) => return,
            },
            () = ask_without_session(&node, &others, session_end) => {}
        }
    }
}

/// Asks the other brokers again and again, from the end of the session on.
async fn ask_without_session(node: &NodeContext, others: &OtherBrokers, session_end: Instant) {
    sleep_until(session_end).await;
    loop {
        let image = node.image();
        let ids = image
            .live_brokers()
            .map(|broker| broker.id)
            .filter(|id| *id != node.node_id);
        let requests: BTreeMap<NodeId, _> = ids
            .map(|id| (id, DescribeClusterRequest::default()))
            .collect_map();
        let asked = requests.len();
        let responses = others.request_each(requests).await;
        let is_valid = |response: &&DescribeClusterResponse| {
            response.error_code == ErrorCode::NONE.0 && response.cluster_id == node.cluster_id
        };
        let lists_this_broker = |response: &DescribeClusterResponse| {
            response
                .brokers
                .iter()
                .any(|broker| broker.broker_id == node.node_id.0)
        };
        let listed: Vec<bool> = responses
            .values()
            .filter(is_valid)
            .map(lists_this_broker)
            .collect();
        set_contact(node, contact_without_session(asked, &listed));
        sleep(node.config.node.broker_heartbeat_interval_ms).await;
    }
}

/// `listed` says for each broker that responded whether it counts this one among the unfenced
/// brokers.
fn contact_without_session(asked: usize, listed: &[bool]) -> Contact {
    let has_majority = 2 * (listed.len() + 1) > asked + 1;
    if has_majority && !listed.contains(&false) {
        Contact::BrokersOnly
    } else {
        Contact::Isolated
    }
}

fn set_contact(node: &NodeContext, contact: Contact) {
    if node.replace_contact(contact) == contact {
        return;
    }
    match contact {
        Contact::Controller => {
            tracing::info!("this broker has a session with the controller again");
        }
        Contact::BrokersOnly => tracing::warn!(
            "this broker has no session with a controller; it goes on serving, because most \
             brokers respond and none knows it as fenced"
        ),
        Contact::Isolated => tracing::error!(
            "this broker is cut off: it has no session with a controller, and it is fenced or \
             most brokers do not respond; it sends clients to other brokers"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_is_isolated_if_it_is_fenced_or_in_a_minority() {
        use Contact::{BrokersOnly, Isolated};
        for (asked, listed, expected) in [
            (0, &[][..], BrokersOnly),
            (1, &[true], BrokersOnly),
            (1, &[], Isolated),
            (2, &[true], BrokersOnly),
            (2, &[], Isolated),
            (2, &[true, false], Isolated),
            (3, &[true], Isolated),
            (4, &[true], Isolated),
            (4, &[true, true], BrokersOnly),
        ] {
            assert_eq!(
                contact_without_session(asked, listed),
                expected,
                "{listed:?} of {asked}"
            );
        }
    }
}
