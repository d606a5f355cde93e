//! AlterPartitionReassignments (key 45, v0-v1): moves partitions to other brokers, or cancels that
//! (KIP-455).
//!
//! Versions: v1 whether the number of replicas may change (KIP-860). Errors, for each partition:
//! UNKNOWN_TOPIC_OR_PARTITION, INVALID_REPLICA_ASSIGNMENT, INVALID_REPLICATION_FACTOR,
//! NO_REASSIGNMENT_IN_PROGRESS when there is nothing to cancel; INVALID_REQUEST for a partition
//! that is named twice.
use super::*;
use protocol::{AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::AlterPartitionReassignments,
    versions: 0..=1,
    authorization: Authorization::AllOf(&[permission!(Alter on Cluster)]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    context.send_to_controller(request).await
}
