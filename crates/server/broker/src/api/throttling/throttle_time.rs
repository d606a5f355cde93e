//! The field `throttle_time_ms`, which most responses have.
use protocol::*;
use undo::UndoResponse;

pub(crate) trait ThrottleTime {
    fn throttle_time_ms(&mut self) -> Option<&mut i32>;
}

macro_rules! throttle_time {
    (with { $($with:ident)* } without { $($without:ident)* }) => {
        $(impl ThrottleTime for $with {
            fn throttle_time_ms(&mut self) -> Option<&mut i32> {
                Some(&mut self.throttle_time_ms)
            }
        })*
        $(impl ThrottleTime for $without {
            fn throttle_time_ms(&mut self) -> Option<&mut i32> {
                None
            }
        })*
    };
}

throttle_time! {
    with {
        AddOffsetsToTxnResponse AddPartitionsToTxnResponse AddRaftVoterResponse AllocateProducerIdsResponse
        AlterClientQuotasResponse AlterConfigsResponse AlterPartitionReassignmentsResponse
        AlterPartitionResponse AlterReplicaLogDirsResponse AlterShareGroupOffsetsResponse
        AlterUserScramCredentialsResponse ApiVersionsResponse AssignReplicasToDirsResponse
        BrokerHeartbeatResponse BrokerRegistrationResponse ConsumerGroupDescribeResponse
        ConsumerGroupHeartbeatResponse ControllerRegistrationResponse CreateAclsResponse
        CreateDelegationTokenResponse CreatePartitionsResponse CreateTopicsResponse DeleteAclsResponse
        DeleteGroupsResponse DeleteRecordsResponse DeleteShareGroupOffsetsResponse DeleteTopicsResponse
        DescribeAclsResponse DescribeClientQuotasResponse DescribeClusterResponse DescribeConfigsResponse
        DescribeDelegationTokenResponse DescribeGroupsResponse DescribeLogDirsResponse
        DescribeProducersResponse DescribeShareGroupOffsetsResponse DescribeTopicPartitionsResponse
        DescribeTransactionsResponse DescribeUserScramCredentialsResponse ElectLeadersResponse
        EndTxnResponse ExpireDelegationTokenResponse FetchResponse FetchSnapshotResponse
        FindCoordinatorResponse GetTelemetrySubscriptionsResponse HeartbeatResponse
        IncrementalAlterConfigsResponse InitProducerIdResponse JoinGroupResponse LeaveGroupResponse
        ListConfigResourcesResponse ListGroupsResponse ListOffsetsResponse
        ListPartitionReassignmentsResponse ListTransactionsResponse MetadataResponse OffsetCommitResponse
        OffsetDeleteResponse OffsetFetchResponse OffsetForLeaderEpochResponse ProduceResponse
        PushTelemetryResponse RemoveRaftVoterResponse RenewDelegationTokenResponse ShareAcknowledgeResponse
        ShareFetchResponse ShareGroupDescribeResponse ShareGroupHeartbeatResponse
        StreamsGroupDescribeResponse StreamsGroupHeartbeatResponse
        StreamsGroupTopologyDescriptionUpdateResponse SyncGroupResponse TxnOffsetCommitResponse
        UnregisterBrokerResponse UnregisterControllerResponse UpdateFeaturesResponse
    }
    without {
        UndoResponse
        DeleteShareGroupStateResponse DescribeQuorumResponse EnvelopeResponse
        InitializeShareGroupStateResponse ReadShareGroupStateResponse ReadShareGroupStateSummaryResponse
        SaslAuthenticateResponse SaslHandshakeResponse WriteShareGroupStateResponse WriteTxnMarkersResponse
    }
}
