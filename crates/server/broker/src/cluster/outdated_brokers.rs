//! Finds the outdated brokers whose registration looks like that of Kafka 4 (see
//! `context::feature_levels`).
//!
//! Their response to ApiVersions tells them apart, because it lacks `transaction.version`. Each
//! registration is asked once. In a cluster of this release alone, nobody is asked.
use super::{controller_network::SOFTWARE, other_brokers::OtherBrokers};
use crate::context::{
    NodeContext,
    feature_levels::{Release, release},
};
use ::metadata::feature::TRANSACTION_VERSION;
use base::CollectOrdered;
use protocol::{ApiVersionsRequest, ErrorCode};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use wire::Text;

/// Pause before a broker that did not respond is asked again. A broker begins to listen a moment
/// after it registers.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Runs until no more metadata can come.
pub(crate) async fn run(node: Arc<NodeContext>) {
    let others = OtherBrokers::new(node.clone());
    let request = ApiVersionsRequest {
        client_software_name: Text::from_static(SOFTWARE),
        client_software_version: Text::from_static(env!("CARGO_PKG_VERSION")),
        ..Default::default()
    };
    let mut changes = node.metadata.changes();
    let mut known = BTreeMap::new();

    loop {
        let image = node.image();
        let unknown = image.live_brokers().filter(|broker| {
            broker.id != node.node_id
                && release(broker) == Release::Unknown
                && known.get(&broker.id) != Some(&broker.epoch)
        });
        let mut epochs: BTreeMap<_, _> = unknown
            .map(|broker| (broker.id, broker.epoch))
            .collect_map();

        if epochs.is_empty() {
            match changes.next_image().await {
                Some(_) => continue,
                None => return,
            }
        }

        let requests = epochs.keys().map(|id| (*id, request.clone())).collect_map();
        for (id, response) in others.request_each(requests).await {
            if response.error_code != ErrorCode::NONE.0 {
                continue;
            }
            let Some(epoch) = epochs.remove(&id) else {
                continue;
            };
            known.insert(id, epoch);
            if response
                .supported_features
                .iter()
                .all(|feature| *feature.name != *TRANSACTION_VERSION)
            {
                tracing::warn!(broker = %id, "transactions and the newer kinds of groups are off until this broker is \
                     upgraded");
                node.note_outdated_broker(id, epoch);
            }
        }

        if !epochs.is_empty() {
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }
}
