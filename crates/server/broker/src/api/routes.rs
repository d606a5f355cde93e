//! The table of the APIs that a broker serves.
//!
//! It is the only such list: ApiVersions reads it, so what is advertised and what exists cannot
//! differ. Adding an API is one line here, one file in `handlers`, and its rule in `rules`.
use super::{
    handlers,
    invocation::{Error, Invocation, alone, decode, two_phase},
    request::{ApiSpec, RequestContext},
};
use base::ColdSort;
use protocol::{ApiKey, ProduceRequest};
use wire::Reader;

macro_rules! serve {
    (
        alone { $($alone:ident => $($alone_module:ident)::+,)* }
        two_phase { $($phased:ident => $($phased_module:ident)::+,)* }
        gathered { Produce => produce }
    ) => {
        /// Every API that is served, in the order of keys.
        pub(crate) fn specs() -> &'static [&'static ApiSpec] {
            const ALL: &[&ApiSpec] = &[$(&handlers$(::$alone_module)+::SPEC,)* $(&handlers$(::$phased_module)+::SPEC,)* &handlers::produce::SPEC];
            static SORTED: std::sync::LazyLock<Vec<&'static ApiSpec>> = std::sync::LazyLock::new(|| {
                let mut specs = ALL.to_vec();
                specs.cold_sort_by_key(|spec| spec.key as i16);
                specs
            });
            &SORTED
        }

        pub(super) fn route(context: RequestContext, key: ApiKey, body: Reader) -> Result<Invocation, Error> {
            match key {
                $(ApiKey::$alone => alone(context, body, async |context, request| {
                    handlers$(::$alone_module)+::handle(&context, request).await
                }),)*
                $(ApiKey::$phased => two_phase(&context, body, handlers$(::$phased_module)+::begin),)*
                ApiKey::Produce => {
                    let request = decode::<ProduceRequest>(&context, body)?;
                    Ok(Invocation::Produce(context, request))
                }
                other => Err(Error::UnknownKey(other as i16)),
            }
        }
    };
}

serve! {
    alone {
        Fetch => fetch,
        ListOffsets => list_offsets,
        Metadata => metadata,
        OffsetFetch => offset_fetch,
        FindCoordinator => find_coordinator,
        JoinGroup => join_group,
        Heartbeat => heartbeat,
        LeaveGroup => leave_group,
        SyncGroup => sync_group,
        DescribeGroups => describe_groups,
        ListGroups => list_groups,
        ApiVersions => api_versions,
        CreateTopics => create_topics,
        DeleteTopics => delete_topics,
        DeleteRecords => delete_records,
        InitProducerId => init_producer_id,
        OffsetForLeaderEpoch => offset_for_leader_epoch,
        DescribeConfigs => describe_configs,
        AlterConfigs => alter_configs,
        AlterReplicaLogDirs => alter_replica_log_dirs,
        DescribeLogDirs => describe_log_dirs,
        CreatePartitions => create_partitions,
        DeleteGroups => delete_groups,
        ElectLeaders => elect_leaders,
        IncrementalAlterConfigs => incremental_alter_configs,
        AlterPartitionReassignments => alter_partition_reassignments,
        ListPartitionReassignments => list_partition_reassignments,
        OffsetDelete => offset_delete,
        DescribeClientQuotas => describe_client_quotas,
        DescribeUserScramCredentials => describe_user_scram_credentials,
        DescribeQuorum => describe_quorum,
        UpdateFeatures => update_features,
        DescribeCluster => describe_cluster,
        DescribeProducers => describe_producers,
        UnregisterBroker => unregister_broker,
        GetTelemetrySubscriptions => get_telemetry_subscriptions,
        PushTelemetry => push_telemetry,
        ListConfigResources => list_config_resources,
        DescribeTopicPartitions => describe_topic_partitions,
        ConsumerGroupHeartbeat => consumer_group_heartbeat,
        ConsumerGroupDescribe => consumer_group_describe,
        ShareGroupHeartbeat => share_group_heartbeat,
        ShareGroupDescribe => share_group_describe,
        ShareFetch => share_fetch,
        ShareAcknowledge => share_acknowledge,
        StreamsGroupHeartbeat => streams_group_heartbeat,
        StreamsGroupDescribe => streams_group_describe,
        StreamsGroupTopologyDescriptionUpdate => streams_group_topology_description_update,
        DescribeShareGroupOffsets => describe_share_group_offsets,
        AlterShareGroupOffsets => alter_share_group_offsets,
        DeleteShareGroupOffsets => delete_share_group_offsets,
        SaslHandshake => sasl_handshake,
        DescribeAcls => describe_acls,
        CreateAcls => create_acls,
        DeleteAcls => delete_acls,
        SaslAuthenticate => sasl_authenticate,
        CreateDelegationToken => create_delegation_token,
        RenewDelegationToken => renew_delegation_token,
        ExpireDelegationToken => expire_delegation_token,
        DescribeDelegationToken => describe_delegation_token,
        AlterClientQuotas => alter_client_quotas,
        AlterUserScramCredentials => alter_user_scram_credentials,
        AddPartitionsToTxn => add_partitions_to_txn,
        AddOffsetsToTxn => add_offsets_to_txn,
        EndTxn => end_txn,
        WriteTxnMarkers => write_txn_markers,
        TxnOffsetCommit => txn_offset_commit,
        DescribeTransactions => describe_transactions,
        ListTransactions => list_transactions,
        AddRaftVoter => add_raft_voter,
        RemoveRaftVoter => remove_raft_voter,
        UnregisterController => unregister_controller,
    }
    two_phase {
        OffsetCommit => offset_commit,
        InitializeShareGroupState => share_state::initialize_share_group_state,
        ReadShareGroupState => share_state::read_share_group_state,
        WriteShareGroupState => share_state::write_share_group_state,
        DeleteShareGroupState => share_state::delete_share_group_state,
        ReadShareGroupStateSummary => share_state::read_share_group_state_summary,
    }
    gathered { Produce => produce }
}
