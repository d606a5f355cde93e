//! The requests of the walk: at least one for each API. Where a user is allowed to send one, it
//! fails later or changes nothing that another one shows.
use super::{
    acl, add,
    scene::{Topic, topology},
    walk::Visit,
};
use protocol::*;
use testkit::{batch, text};
use wire::Text;

/// `send!(visit, Request { field: value })` sends a request with defaults in its other fields.
macro_rules! send {
    ($visit:ident, $request:ident { $($field:ident: $value:expr),* $(,)? }) => {{
        #[allow(clippy::needless_update, reason = "some requests have no other fields")]
        $visit.send(&$request { $($field: $value,)* ..Default::default() })
    }};
    // With an item in `$list` for each of `$sources`.
    ($visit:ident, $request:ident { $($field:ident: $value:expr),* }, $list:ident, |$item:ident, $source:pat_param| in $sources:expr => $fill:expr) => {{
        #[allow(clippy::needless_update, reason = "some requests have no other fields")]
        let mut request = $request { $($field: $value,)* ..Default::default() };
        for $source in $sources {
            let $item = add(&mut request.$list);
            $fill;
        }
        $visit.send(&request)
    }};
}

/// Gives an item its topic, and partition 0.
macro_rules! name {
    ($item:ident . $name:ident, $topic:ident, $partitions:ident) => {{
        $item.$name = text($topic.name);
        add(&mut $item.$partitions)
    }};
}

fn texts(names: &[&str]) -> Vec<Text> {
    names.iter().copied().map(text).collect()
}

/// A broker that the cluster does not have.
const STRANGE_NODE: i32 = 99;

/// Returns whether the API is known here.
pub(super) fn visit(visit: &mut Visit<'_>, key: ApiKey, topics: &[Topic; 4]) -> bool {
    let parts = [
        records,
        administration,
        members,
        offsets,
        transactions,
        share_state,
        access,
        cluster,
    ];
    parts.iter().any(|part| part(visit, key, topics).is_some())
}

fn records(visit: &mut Visit<'_>, key: ApiKey, topics: &[Topic; 4]) -> Option<()> {
    let version = visit.version;
    match key {
        ApiKey::Produce => {
            let transactional = testkit::tampered(&batch(&["x"]), |header| {
                (
                    header.producer_id.0,
                    header.producer_epoch.0,
                    header.base_sequence,
                ) = (4711, 0, 0);
                header.attributes.0 |= 1 << 4;
            });

            for (id, records) in [
                (None, batch(&["x"])),
                (Some("open-id"), transactional.clone()),
                (Some("secret-id"), transactional),
            ] {
                send!(visit, ProduceRequest { acks: 1, timeout_ms: 30_000, transactional_id: id.map(text) }, topic_data, |item, topic| in topics => {
                    item.topic_id = topic.id;
                    name!(item.name, topic, partition_data).records = Some(records.clone().into());
                });
            }
        }
        ApiKey::Fetch => {
            for replica in [-1, STRANGE_NODE] {
                let mut request = FetchRequest {
                    session_epoch: -1,
                    ..Default::default()
                };
                *(if version >= 15 {
                    &mut request.replica_state.replica_id
                } else {
                    &mut request.replica_id
                }) = replica;
                for topic in topics {
                    let item = add(&mut request.topics);
                    item.topic_id = topic.id;
                    name!(item.topic, topic, partitions).fetch_offset = 1 << 40;
                }

                // Whether an unknown broker that may fetch learns of missing topics is no matter of
                // ACLs.
                request
                    .topics
                    .truncate(if replica == STRANGE_NODE { 2 } else { 4 });
                visit.send(&request);
            }
        }
        ApiKey::ListOffsets => {
            send!(visit, ListOffsetsRequest { replica_id: -1 }, topics, |item, topic| in topics => name!(item.name, topic, partitions).timestamp = -1);
        }
        ApiKey::OffsetForLeaderEpoch => {
            send!(visit, OffsetForLeaderEpochRequest {}, topics, |item, topic| in topics => name!(item.topic, topic, partitions));
        }
        ApiKey::DescribeProducers => {
            send!(visit, DescribeProducersRequest {}, topics, |item, topic| in topics => name!(item.name, topic, partition_indexes));
        }
        ApiKey::DeleteRecords => {
            send!(visit, DeleteRecordsRequest {}, topics, |item, topic| in topics => name!(item.name, topic, partitions));
        }
        ApiKey::Metadata => {
            let all = MetadataRequest {
                topics: (version == 0).then(Vec::new),
                allow_auto_topic_creation: true,
                include_cluster_authorized_operations: (8..=10).contains(&version),
                include_topic_authorized_operations: version >= 8,
            };
            visit.send(&all);

            let item = |name: Option<&str>, topic_id| metadata::request::MetadataRequestTopic {
                name: name.map(text),
                topic_id,
            };
            let named = topics
                .iter()
                .map(|topic| item(Some(topic.name), uuid::Uuid::nil()));
            let named = MetadataRequest {
                topics: Some(named.collect()),
                ..all.clone()
            };

            // That user would create the missing topic.
            if visit.user != "producer" {
                visit.send(&named);
            }

            if version >= 4 {
                visit.send(&MetadataRequest {
                    allow_auto_topic_creation: false,
                    ..named
                });
            }

            if version >= 12 {
                visit.send(&MetadataRequest {
                    topics: Some(topics.iter().map(|topic| item(None, topic.id)).collect()),
                    ..all
                });
            }
        }
        ApiKey::DescribeTopicPartitions => {
            send!(visit, DescribeTopicPartitionsRequest {});
            send!(visit, DescribeTopicPartitionsRequest {}, topics, |item, topic| in topics => item.name = text(topic.name));
        }
        _ => return None,
    }
    Some(())
}

fn administration(visit: &mut Visit<'_>, key: ApiKey, topics: &[Topic; 4]) -> Option<()> {
    let of_topics = topics.iter().map(|topic| (2, topic.name));
    let resources: Vec<_> = of_topics
        .chain([
            (32, "open-group"),
            (32, "secret-group"),
            (4, ""),
            (16, "metrics"),
        ])
        .collect();
    macro_rules! configs {
        ($request:ident { $($field:ident: $value:expr),* }, $resources:expr) => {
            send!(visit, $request { $($field: $value),* }, resources, |item, (kind, name)| in $resources => (item.resource_type, item.resource_name) = (kind, text(name)))
        };
    }

    match key {
        ApiKey::CreateTopics => {
            send!(visit, CreateTopicsRequest { validate_only: true }, topics, |item, name| in ["open", "secret", "open-new", "secret-new"] => {
                (item.name, item.num_partitions, item.replication_factor) = (text(name), 1, 1);
            });
        }
        ApiKey::CreatePartitions => {
            send!(visit, CreatePartitionsRequest { validate_only: true, timeout_ms: 30_000 }, topics, |item, topic| in topics => {
                (item.name, item.count, item.assignments) = (text(topic.name), 2, None);
            });
        }
        ApiKey::DeleteTopics if visit.version < 6 => {
            send!(
                visit,
                DeleteTopicsRequest {
                    timeout_ms: 30_000,
                    topic_names: topics.iter().map(|topic| text(topic.name)).collect()
                }
            );
        }
        ApiKey::DeleteTopics => {
            send!(visit, DeleteTopicsRequest { timeout_ms: 30_000 }, topics, |item, topic| in topics => item.name = Some(text(topic.name)));
            send!(visit, DeleteTopicsRequest { timeout_ms: 30_000 }, topics, |item, topic| in topics => item.topic_id = topic.id);
        }
        ApiKey::DescribeConfigs => {
            configs!(
                DescribeConfigsRequest {},
                resources.into_iter().chain([(4, "1"), (8, "1")])
            );
        }
        ApiKey::AlterConfigs => configs!(
            AlterConfigsRequest {
                validate_only: true
            },
            resources
        ),
        ApiKey::IncrementalAlterConfigs => configs!(
            IncrementalAlterConfigsRequest {
                validate_only: true
            },
            resources.into_iter().chain([(8, "1")])
        ),
        ApiKey::ListConfigResources => send!(
            visit,
            ListConfigResourcesRequest {
                resource_types: if visit.version > 0 {
                    vec![2]
                } else {
                    Vec::new()
                }
            }
        ),
        _ => return None,
    }
    Some(())
}

fn members(visit: &mut Visit<'_>, key: ApiKey, topics: &[Topic; 4]) -> Option<()> {
    let version = visit.version;
    let group = || text("open-group");
    let member = || text("AAAAAAAAAAAAAAAAAAAAAg");
    let groups_of = |kind: &str| {
        [
            format!("open-{kind}-of-open"),
            format!("open-{kind}-of-secret"),
            "secret-group".to_owned(),
        ]
        .map(Text::from)
        .to_vec()
    };

    let subscriptions = [&["open"][..], &["open", "secret"]].map(|names| Some(texts(names)));
    match key {
        ApiKey::FindCoordinator => {
            for key_type in [0, 1, 2].into_iter().take(if version >= 6 {
                3
            } else if version >= 1 {
                2
            } else {
                1
            }) {
                let keys = texts(&[
                    "open:AAAAAAAAAAAAAAAAAAAATQ:0",
                    "secret:AAAAAAAAAAAAAAAAAAAATQ:0",
                ]);
                match version {
                    4.. => {
                        send!(
                            visit,
                            FindCoordinatorRequest {
                                key_type: key_type,
                                coordinator_keys: keys
                            }
                        );
                    }
                    _ => send!(
                        visit,
                        FindCoordinatorRequest {
                            key_type: key_type,
                            key: keys[0].clone()
                        }
                    ),
                }
            }
        }
        ApiKey::JoinGroup => send!(visit, JoinGroupRequest { group_id: group() }),
        ApiKey::SyncGroup => send!(
            visit,
            SyncGroupRequest {
                group_id: group(),
                protocol_type: Some(text("t")),
                protocol_name: Some(text("n"))
            }
        ),
        ApiKey::Heartbeat => send!(visit, HeartbeatRequest { group_id: group() }),
        ApiKey::LeaveGroup if version < 3 => send!(visit, LeaveGroupRequest { group_id: group() }),
        ApiKey::LeaveGroup => {
            send!(
                visit,
                LeaveGroupRequest {
                    group_id: group(),
                    members: vec![Default::default()]
                }
            );
        }
        ApiKey::ListGroups => send!(visit, ListGroupsRequest {}),
        ApiKey::DescribeGroups => send!(
            visit,
            DescribeGroupsRequest {
                groups: texts(&[
                    "open-group",
                    "secret-group",
                    "open-missing",
                    "secret-missing"
                ]),
                include_authorized_operations: version >= 3,
            }
        ),
        ApiKey::DeleteGroups => {
            send!(
                visit,
                DeleteGroupsRequest {
                    groups_names: texts(&["open-missing", "secret-group"])
                }
            );
        }
        ApiKey::ConsumerGroupDescribe => send!(
            visit,
            ConsumerGroupDescribeRequest {
                group_ids: groups_of("consumers"),
                include_authorized_operations: true
            }
        ),
        ApiKey::ShareGroupDescribe => send!(
            visit,
            ShareGroupDescribeRequest {
                group_ids: groups_of("sharers"),
                include_authorized_operations: true
            }
        ),
        ApiKey::StreamsGroupDescribe => send!(
            visit,
            StreamsGroupDescribeRequest {
                group_ids: groups_of("streams"),
                include_authorized_operations: true
            }
        ),
        ApiKey::ConsumerGroupHeartbeat => subscriptions.into_iter().for_each(|names| {
            send!(
                visit,
                ConsumerGroupHeartbeatRequest {
                    group_id: group(),
                    member_id: member(),
                    member_epoch: 9,
                    subscribed_topic_names: names
                }
            );
        }),
        ApiKey::ShareGroupHeartbeat => subscriptions.into_iter().for_each(|names| {
            send!(
                visit,
                ShareGroupHeartbeatRequest {
                    group_id: group(),
                    member_id: member(),
                    member_epoch: 9,
                    subscribed_topic_names: names
                }
            );
        }),
        ApiKey::StreamsGroupHeartbeat => ["open", "secret"].into_iter().for_each(|source| {
            send!(
                visit,
                StreamsGroupHeartbeatRequest {
                    group_id: group(),
                    member_id: member(),
                    member_epoch: 9,
                    topology: Some(topology(source))
                }
            );
        }),
        ApiKey::StreamsGroupTopologyDescriptionUpdate => send!(
            visit,
            StreamsGroupTopologyDescriptionUpdateRequest {
                group_id: group(),
                member_id: member()
            }
        ),
        ApiKey::ShareFetch | ApiKey::ShareAcknowledge => {
            let group_id = Some(text("open-sharers-of-open"));
            let member_id = Some(text(visit.user));
            send!(visit, ShareFetchRequest { group_id: group_id.clone(), member_id: member_id.clone() }, topics, |item, topic| in &topics[..2] => {
                item.topic_id = topic.id;
                add(&mut item.partitions);
            });
            if key == ApiKey::ShareAcknowledge {
                send!(visit, ShareAcknowledgeRequest { group_id: group_id, member_id: member_id, share_session_epoch: -1 }, topics, |item, topic| in &topics[..2] => {
                    item.topic_id = topic.id;
                    add(&mut add(&mut item.partitions).acknowledgement_batches).acknowledge_types = vec![1];
                });
            }
        }
        _ => return None,
    }
    Some(())
}

fn offsets(visit: &mut Visit<'_>, key: ApiKey, topics: &[Topic; 4]) -> Option<()> {
    let group = || text("open-group");
    let sharers = || text("open-sharers-of-secret");
    match key {
        ApiKey::OffsetCommit => send!(visit, OffsetCommitRequest { group_id: group() }, topics, |item, topic| in topics => {
            item.topic_id = topic.id;
            name!(item.name, topic, partitions);
        }),
        ApiKey::OffsetFetch if visit.version < 8 => {
            let mut named = Vec::new();
            for topic in topics {
                let item: &mut offset_fetch::request::OffsetFetchRequestTopic = add(&mut named);
                name!(item.name, topic, partition_indexes);
            }
            send!(visit, OffsetFetchRequest { group_id: group(), topics: Some(named) });
            if visit.version >= 2 {
                send!(visit, OffsetFetchRequest { group_id: group(), topics: None });
            }
        }
        ApiKey::OffsetFetch => {
            send!(visit, OffsetFetchRequest {}, groups, |item, id| in ["secret-group", "open-group"] => (item.group_id, item.topics) = (text(id), None));
            send!(visit, OffsetFetchRequest {}, groups, |wanted, id| in ["secret-group", "open-group"] => {
                wanted.group_id = text(id);
                for topic in topics {
                    let item = add(wanted.topics.get_or_insert_default());
                    item.topic_id = topic.id;
                    name!(item.name, topic, partition_indexes);
                }
            });
        }
        ApiKey::OffsetDelete => send!(visit, OffsetDeleteRequest { group_id: group() }, topics, |item, topic| in &topics[1..] => name!(item.name, topic, partitions)),
        ApiKey::DescribeShareGroupOffsets => {
            send!(visit, DescribeShareGroupOffsetsRequest {}, groups, |item, id| in ["secret-group", "open-sharers-of-open", "open-sharers-of-secret"] => (item.group_id, item.topics) = (text(id), None));
            send!(visit, DescribeShareGroupOffsetsRequest {}, groups, |wanted, id| in [sharers()] => {
                wanted.group_id = id;
                for topic in topics {
                    let item = add(wanted.topics.get_or_insert_default());
                    name!(item.topic_name, topic, partitions);
                }
            });
        }
        ApiKey::AlterShareGroupOffsets => ["open", "secret"].into_iter().for_each(|name| {
            send!(visit, AlterShareGroupOffsetsRequest { group_id: text("open-idle-sharers") }, topics, |item, topic| in topics.iter().filter(|topic| topic.name == name) => name!(item.topic_name, topic, partitions));
        }),
        ApiKey::DeleteShareGroupOffsets => send!(visit, DeleteShareGroupOffsetsRequest { group_id: text("open-idle-sharers") }, topics, |item, topic| in &topics[1..] => item.topic_name = text(topic.name)),
        _ => return None,
    }
    Some(())
}

fn transactions(visit: &mut Visit<'_>, key: ApiKey, topics: &[Topic; 4]) -> Option<()> {
    let id = || text("open-id");
    let group = || text("open-group");
    match key {
        ApiKey::InitProducerId => [None, Some(id())].into_iter().for_each(|id| {
            send!(visit, InitProducerIdRequest { transactional_id: id, transaction_timeout_ms: -1 });
        }),
        ApiKey::AddPartitionsToTxn if visit.version < 4 => [&topics[..1], topics].into_iter().for_each(|topics| {
            send!(visit, AddPartitionsToTxnRequest { v3_and_below_transactional_id: id() }, v3_and_below_topics, |item, topic| in topics => name!(item.name, topic, partitions));
        }),
        ApiKey::AddPartitionsToTxn => send!(visit, AddPartitionsToTxnRequest {}, transactions, |transaction, topic| in &topics[..1] => {
            transaction.transactional_id = id();
            let item = add(&mut transaction.topics);
            name!(item.name, topic, partitions);
        }),
        ApiKey::AddOffsetsToTxn => send!(visit, AddOffsetsToTxnRequest { transactional_id: id(), group_id: group() }),
        ApiKey::EndTxn => send!(visit, EndTxnRequest { transactional_id: id() }),
        ApiKey::TxnOffsetCommit => send!(visit, TxnOffsetCommitRequest { transactional_id: id(), group_id: group(), producer_id: 4711 }, topics, |item, topic| in topics => {
            item.topic_id = topic.id;
            name!(item.name, topic, partitions);
        }),
        ApiKey::WriteTxnMarkers => send!(visit, WriteTxnMarkersRequest {}, markers, |marker, topic| in &topics[2..3] => {
            let item = add(&mut marker.topics);
            name!(item.name, topic, partition_indexes);
        }),
        ApiKey::DescribeTransactions => send!(visit, DescribeTransactionsRequest { transactional_ids: texts(&["open-running", "secret-running", "secret-id"]) }),
        ApiKey::ListTransactions => send!(visit, ListTransactionsRequest {}),
        _ => return None,
    }
    Some(())
}

fn share_state(visit: &mut Visit<'_>, key: ApiKey, topics: &[Topic; 4]) -> Option<()> {
    macro_rules! state {
        ($request:ident) => {
            send!(visit, $request { group_id: text("secret-state") }, topics, |item, topic| in &topics[..1] => {
                item.topic_id = topic.id;
                add(&mut item.partitions);
            })
        };
    }

    match key {
        ApiKey::InitializeShareGroupState => state!(InitializeShareGroupStateRequest),
        ApiKey::ReadShareGroupState => state!(ReadShareGroupStateRequest),
        ApiKey::WriteShareGroupState => state!(WriteShareGroupStateRequest),
        ApiKey::DeleteShareGroupState => state!(DeleteShareGroupStateRequest),
        ApiKey::ReadShareGroupStateSummary => state!(ReadShareGroupStateSummaryRequest),
        _ => return None,
    }
    Some(())
}

fn access(visit: &mut Visit<'_>, key: ApiKey, _: &[Topic; 4]) -> Option<()> {
    match key {
        ApiKey::DescribeAcls => send!(
            visit,
            DescribeAclsRequest {
                resource_type_filter: 2,
                resource_name_filter: Some(text("open")),
                pattern_type_filter: 2,
                principal_filter: None,
                host_filter: None,
                operation: 1,
                permission_type: 1,
            }
        ),
        ApiKey::CreateAcls => {
            send!(
                visit,
                CreateAclsRequest {
                    creations: vec![acl("DENY * DELETE TOPIC open")]
                }
            );
        }
        ApiKey::DeleteAcls => {
            send!(visit, DeleteAclsRequest {}, filters, |item, name| in ["none"] => {
                (item.resource_type_filter, item.resource_name_filter, item.operation, item.permission_type) = (2, Some(text(name)), 1, 1);
            });
        }
        ApiKey::DescribeClientQuotas => send!(visit, DescribeClientQuotasRequest {}),
        ApiKey::AlterClientQuotas => {
            send!(visit, AlterClientQuotasRequest { validate_only: true }, entries, |item, kind| in ["user"] => {
                let part = add(&mut item.entity);
                (part.entity_type, part.entity_name) = (text(kind), None);
            });
        }
        ApiKey::DescribeUserScramCredentials => {
            send!(
                visit,
                DescribeUserScramCredentialsRequest {
                    users: Some(vec![Default::default()])
                }
            );
        }
        ApiKey::AlterUserScramCredentials => {
            send!(
                visit,
                AlterUserScramCredentialsRequest {
                    deletions: vec![Default::default()]
                }
            );
        }
        ApiKey::CreateDelegationToken => {
            // The type of the renewer is refused last.
            let owners = if visit.version >= 3 {
                &["", "open-user", "admin"][..]
            } else {
                &[""]
            };
            for owner in owners {
                let kind = if owner.is_empty() { "" } else { "User" };
                send!(visit, CreateDelegationTokenRequest { owner_principal_type: Some(text(kind)), owner_principal_name: Some(text(owner)) }, renewers, |item, kind| in ["Group"] => {
                    (item.principal_type, item.principal_name) = (text(kind), text("g"));
                });
            }
        }
        ApiKey::RenewDelegationToken => send!(visit, RenewDelegationTokenRequest {}),
        ApiKey::ExpireDelegationToken => send!(visit, ExpireDelegationTokenRequest {}),
        ApiKey::DescribeDelegationToken => {
            send!(visit, DescribeDelegationTokenRequest { owners: None });
        }
        _ => return None,
    }
    Some(())
}

fn cluster(visit: &mut Visit<'_>, key: ApiKey, topics: &[Topic; 4]) -> Option<()> {
    match key {
        ApiKey::DescribeCluster => {
            let endpoint_type = if visit.is_controller && visit.version > 0 {
                2
            } else {
                1
            };
            send!(
                visit,
                DescribeClusterRequest {
                    include_cluster_authorized_operations: true,
                    endpoint_type: endpoint_type
                }
            );
        }
        ApiKey::DescribeLogDirs => send!(visit, DescribeLogDirsRequest { topics: None }),
        ApiKey::AlterReplicaLogDirs => {
            send!(visit, AlterReplicaLogDirsRequest {}, dirs, |directory, topic| in &topics[1..2] => {
                let item = add(&mut directory.topics);
                name!(item.name, topic, partitions);
            });
        }
        ApiKey::ElectLeaders => {
            let wanted = elect_leaders::request::TopicPartitions {
                topic: text("secret"),
                partitions: vec![0],
            };
            send!(
                visit,
                ElectLeadersRequest {
                    topic_partitions: Some(vec![wanted])
                }
            );
        }
        ApiKey::AlterPartitionReassignments => {
            send!(visit, AlterPartitionReassignmentsRequest {}, topics, |item, topic| in &topics[1..2] => name!(item.name, topic, partitions));
        }
        ApiKey::ListPartitionReassignments => send!(visit, ListPartitionReassignmentsRequest {}),
        ApiKey::DescribeQuorum => {
            send!(visit, DescribeQuorumRequest {}, topics, |item, name| in ["__cluster_metadata"] => {
                item.topic_name = text(name);
                add(&mut item.partitions);
            });
        }
        ApiKey::UpdateFeatures => send!(visit, UpdateFeaturesRequest {}),
        ApiKey::UnregisterBroker => send!(
            visit,
            UnregisterBrokerRequest {
                broker_id: STRANGE_NODE
            }
        ),
        ApiKey::UnregisterController => {
            send!(
                visit,
                UnregisterControllerRequest {
                    controller_id: STRANGE_NODE
                }
            );
        }
        ApiKey::AddRaftVoter => send!(
            visit,
            AddRaftVoterRequest {
                cluster_id: Some(text("other"))
            }
        ),
        ApiKey::RemoveRaftVoter => send!(
            visit,
            RemoveRaftVoterRequest {
                cluster_id: Some(text("other"))
            }
        ),
        ApiKey::AlterPartition => send!(
            visit,
            AlterPartitionRequest {
                broker_id: STRANGE_NODE
            }
        ),
        ApiKey::Envelope => send!(visit, EnvelopeRequest {}),
        ApiKey::FetchSnapshot => send!(visit, FetchSnapshotRequest {}),
        ApiKey::BrokerRegistration => send!(
            visit,
            BrokerRegistrationRequest {
                broker_id: STRANGE_NODE
            }
        ),
        ApiKey::BrokerHeartbeat => send!(
            visit,
            BrokerHeartbeatRequest {
                broker_id: STRANGE_NODE
            }
        ),
        ApiKey::AllocateProducerIds => send!(
            visit,
            AllocateProducerIdsRequest {
                broker_id: STRANGE_NODE
            }
        ),
        ApiKey::ControllerRegistration => {
            send!(
                visit,
                ControllerRegistrationRequest {
                    controller_id: STRANGE_NODE
                }
            );
        }
        ApiKey::AssignReplicasToDirs => send!(
            visit,
            AssignReplicasToDirsRequest {
                broker_id: STRANGE_NODE
            }
        ),
        _ => return None,
    }
    Some(())
}
