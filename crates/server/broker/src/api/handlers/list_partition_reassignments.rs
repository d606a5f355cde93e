//! ListPartitionReassignments (key 46, v0): partitions that move to other brokers (KIP-455).
//!
//! The controller answers, so whoever has just started a reassignment finds it. Partitions that do
//! not exist are passed over, as in Kafka.
use super::*;
use protocol::{ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::ListPartitionReassignments,
    versions: 0..=0,
    authorization: Authorization::AllOf(&[permission!(Describe on Cluster)]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    context.send_to_controller(request).await
}
