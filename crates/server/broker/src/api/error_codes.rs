//! Which error codes an answer carries, for the counters: as in Kafka one for each thing that was
//! asked for, those that went well too.
use protocol::*;

pub(crate) trait ErrorCodes {
    fn each_error_code(&self, note: impl FnMut(i16));
}

impl ErrorCodes for undo::UndoResponse {
    fn each_error_code(&self, mut note: impl FnMut(i16)) {
        note(self.code().0);
    }
}

/// Notes the `error_code` of everything that lies at the end of a path of lists.
macro_rules! note {
    ($note:ident, $at:expr, []) => {
        $note($at.error_code)
    };
    ($note:ident, $at:expr, [$list:ident $($rest:ident)*]) => {
        for inner in &$at.$list {
            note!($note, inner, [$($rest)*]);
        }
    };
}

macro_rules! error_codes {
    ($($response:ident: $($path:tt),+;)*) => {$(
        impl ErrorCodes for $response {
            fn each_error_code(&self, mut note: impl FnMut(i16)) {
                $(note!(note, self, $path);)+
            }
        }
    )*};
}

error_codes! {
    AddOffsetsToTxnResponse: [];
    AddRaftVoterResponse: [];
    AllocateProducerIdsResponse: [];
    AlterClientQuotasResponse: [entries];
    AlterConfigsResponse: [responses];
    AlterPartitionReassignmentsResponse: [], [responses partitions];
    AlterPartitionResponse: [], [topics partitions];
    AlterReplicaLogDirsResponse: [results partitions];
    AlterShareGroupOffsetsResponse: [], [responses partitions];
    AlterUserScramCredentialsResponse: [results];
    ApiVersionsResponse: [];
    AssignReplicasToDirsResponse: [], [directories topics partitions];
    BrokerHeartbeatResponse: [];
    BrokerRegistrationResponse: [];
    ConsumerGroupDescribeResponse: [groups];
    ConsumerGroupHeartbeatResponse: [];
    ControllerRegistrationResponse: [];
    CreateAclsResponse: [results];
    CreateDelegationTokenResponse: [];
    CreatePartitionsResponse: [results];
    CreateTopicsResponse: [topics];
    DeleteAclsResponse: [filter_results];
    DeleteGroupsResponse: [results];
    DeleteRecordsResponse: [topics partitions];
    DeleteShareGroupOffsetsResponse: [], [responses];
    DeleteShareGroupStateResponse: [results partitions];
    DeleteTopicsResponse: [responses];
    DescribeAclsResponse: [];
    DescribeClientQuotasResponse: [];
    DescribeClusterResponse: [];
    DescribeConfigsResponse: [results];
    DescribeDelegationTokenResponse: [];
    DescribeGroupsResponse: [groups];
    DescribeLogDirsResponse: [], [results];
    DescribeProducersResponse: [topics partitions];
    DescribeQuorumResponse: [], [topics partitions];
    DescribeShareGroupOffsetsResponse: [groups];
    DescribeTopicPartitionsResponse: [topics], [topics partitions];
    DescribeTransactionsResponse: [transaction_states];
    DescribeUserScramCredentialsResponse: [], [results];
    ElectLeadersResponse: [], [replica_election_results partition_result];
    EndTxnResponse: [];
    EnvelopeResponse: [];
    ExpireDelegationTokenResponse: [];
    FetchResponse: [], [responses partitions];
    FetchSnapshotResponse: [], [topics partitions];
    GetTelemetrySubscriptionsResponse: [];
    HeartbeatResponse: [];
    IncrementalAlterConfigsResponse: [responses];
    InitProducerIdResponse: [];
    InitializeShareGroupStateResponse: [results partitions];
    JoinGroupResponse: [];
    LeaveGroupResponse: [], [members];
    ListConfigResourcesResponse: [];
    ListGroupsResponse: [];
    ListOffsetsResponse: [topics partitions];
    ListPartitionReassignmentsResponse: [];
    ListTransactionsResponse: [];
    MetadataResponse: [], [topics], [topics partitions];
    OffsetCommitResponse: [topics partitions];
    OffsetDeleteResponse: [], [topics partitions];
    OffsetForLeaderEpochResponse: [topics partitions];
    ProduceResponse: [responses partition_responses];
    PushTelemetryResponse: [];
    ReadShareGroupStateResponse: [results partitions];
    ReadShareGroupStateSummaryResponse: [results partitions];
    RemoveRaftVoterResponse: [];
    RenewDelegationTokenResponse: [];
    SaslAuthenticateResponse: [];
    SaslHandshakeResponse: [];
    ShareAcknowledgeResponse: [], [responses partitions];
    ShareFetchResponse: [], [responses partitions];
    ShareGroupDescribeResponse: [groups];
    ShareGroupHeartbeatResponse: [];
    StreamsGroupDescribeResponse: [groups];
    StreamsGroupHeartbeatResponse: [];
    StreamsGroupTopologyDescriptionUpdateResponse: [];
    SyncGroupResponse: [];
    TxnOffsetCommitResponse: [topics partitions];
    UnregisterBrokerResponse: [];
    UnregisterControllerResponse: [];
    UpdateFeaturesResponse: [], [results];
    WriteShareGroupStateResponse: [results partitions];
    WriteTxnMarkersResponse: [markers topics partitions];
}

impl ErrorCodes for AddPartitionsToTxnResponse {
    fn each_error_code(&self, note: impl FnMut(i16)) {
        let of_brokers = self
            .results_by_transaction
            .iter()
            .flat_map(|transaction| &transaction.topic_results);
        let topics = self.results_by_topic_v3_and_below.iter().chain(of_brokers);
        let partitions = topics.flat_map(|topic| &topic.results_by_partition);
        partitions
            .map(|partition| partition.partition_error_code)
            .for_each(note);
    }
}

impl ErrorCodes for FindCoordinatorResponse {
    fn each_error_code(&self, mut note: impl FnMut(i16)) {
        // Version 4 has a list in place of the one (KIP-699).
        match self.coordinators.is_empty() {
            true => note(self.error_code),
            false => note!(note, self, [coordinators]),
        }
    }
}

impl ErrorCodes for OffsetFetchResponse {
    fn each_error_code(&self, mut note: impl FnMut(i16)) {
        // Version 8 has a list in place of the one (KIP-709).
        if self.groups.is_empty() {
            note(self.error_code);
        }
        note!(note, self, [topics partitions]);
        note!(note, self, [groups]);
        note!(note, self, [groups topics partitions]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::{
        fetch::response::{FetchableTopicResponse, PartitionData},
        find_coordinator::response::Coordinator,
    };

    #[track_caller]
    fn check(response: &impl ErrorCodes, expected: &[i16]) {
        let mut codes = Vec::new();
        response.each_error_code(|code| codes.push(code));
        assert_eq!(codes, expected);
    }

    #[test]
    fn every_part_of_an_answer_counts() {
        let partition = |error_code| PartitionData {
            error_code,
            ..Default::default()
        };
        let topic = FetchableTopicResponse {
            partitions: vec![partition(0), partition(3)],
            ..Default::default()
        };
        check(
            &FetchResponse {
                error_code: 70,
                ..Default::default()
            },
            &[70],
        );
        check(
            &FetchResponse {
                responses: vec![topic.clone(), topic],
                ..Default::default()
            },
            &[0, 0, 3, 0, 3],
        );
        check(
            &FindCoordinatorResponse {
                error_code: 15,
                ..Default::default()
            },
            &[15],
        );

        let coordinators = vec![Coordinator {
            error_code: 15,
            ..Default::default()
        }];
        check(
            &FindCoordinatorResponse {
                coordinators,
                ..Default::default()
            },
            &[15],
        );
    }
}
