//! Keeps a node from starting beside brokers from whose release no rolling upgrade leads here.
//!
//! The controllers refuse such a broker when it registers. Those that are registered already would
//! run on, and refusing them would stop the cluster. So it is the upgraded node that gives way.
use super::other_brokers::OtherBrokers;
use crate::context::{NodeContext, error::StartError};
use ::metadata::ConfigResourceType;
use base::{CollectOrdered, NodeId};
use protocol::{
    DescribeConfigsRequest, ErrorCode, describe_configs::request::DescribeConfigsResource,
    release::BROKER_LEVEL,
};
use std::sync::Arc;
use wire::Text;

/// Fails if such a broker runs.
///
/// After a full stop, the metadata still has the registrations of the earlier program. Only the
/// brokers themselves can tell what runs now, and in any other case none is asked.
pub(crate) async fn check_running_brokers(node: &Arc<NodeContext>) -> Result<(), StartError> {
    let image = node.image();
    let requests = image
        .live_brokers()
        .filter(|broker| broker.id != node.node_id && image.needs_full_stop(broker))
        .map(|broker| (broker.id, level_request(broker.id)))
        .collect_map();

    for (broker, response) in OtherBrokers::new(node.clone()).request_each(requests).await {
        let mut results = response.results.iter();
        if results.any(|it| it.error_code == ErrorCode::NONE.0 && it.configs.is_empty()) {
            return Err(StartError::RollingUpgrade(broker));
        }
    }
    Ok(())
}

/// Only brokers of this release or a later one respond with an entry.
fn level_request(broker: NodeId) -> DescribeConfigsRequest {
    let resource = DescribeConfigsResource {
        resource_type: ConfigResourceType::Broker.to_wire(),
        resource_name: Text::from(broker.to_string()),
        configuration_keys: Some(vec![Text::from_static(BROKER_LEVEL)]),
    };
    DescribeConfigsRequest {
        resources: vec![resource],
        ..Default::default()
    }
}
