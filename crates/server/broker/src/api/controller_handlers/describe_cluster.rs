//! DescribeCluster (key 60, v1-v2) for tools that know only controllers (KIP-919): who they are and
//! where they listen.
//!
//! Errors: MISMATCHED_ENDPOINT_TYPE for brokers, which are asked on their own listener;
//! UNSUPPORTED_ENDPOINT_TYPE.
use super::{leader, voter};
use crate::api::request::RequestContext;
use protocol::{
    DescribeClusterRequest, DescribeClusterResponse, ErrorCode,
    describe_cluster::response::DescribeClusterBroker,
};
use wire::Text;

const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

pub(super) fn handle(
    context: &RequestContext,
    request: &DescribeClusterRequest,
) -> DescribeClusterResponse {
    let code = match request.endpoint_type {
        CONTROLLERS => ErrorCode::NONE,
        BROKERS => ErrorCode::MISMATCHED_ENDPOINT_TYPE,
        _ => ErrorCode::UNSUPPORTED_ENDPOINT_TYPE,
    };
    if code != ErrorCode::NONE {
        let error_message = Some(Text::from(code.message()));
        return DescribeClusterResponse {
            error_code: code.0,
            error_message,
            ..Default::default()
        };
    }

    let quorum = voter(context).describe();
    let controllers = quorum.voters.iter().filter_map(|voter| {
        let endpoint = leader::endpoint(context, &voter.endpoints)?;
        Some(DescribeClusterBroker {
            broker_id: voter.key.id.0,
            host: endpoint.host.clone(),
            port: endpoint.port.into(),
            ..Default::default()
        })
    });
    DescribeClusterResponse {
        endpoint_type: CONTROLLERS,
        cluster_id: context.node().cluster_id.clone(),
        controller_id: quorum.leader.map_or(-1, |id| id.0),
        brokers: controllers.collect(),
        cluster_authorized_operations: context
            .access()
            .cluster_operations_if(request.include_cluster_authorized_operations),
        ..Default::default()
    }
}
