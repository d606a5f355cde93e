//! Requests with very long lists. A request that names twenty times as much may take twenty times
//! as long, and somewhat more; one that looks through the whole list for each of its items takes
//! four hundred times as long, and stops everybody else meanwhile.
use protocol::{
    AlterConfigsRequest, AlterPartitionReassignmentsRequest, CreatePartitionsRequest,
    CreateTopicsRequest, DeleteGroupsRequest, DeleteTopicsRequest, DescribeConfigsRequest,
    DescribeGroupsRequest, DescribeLogDirsRequest, DescribeProducersRequest,
    DescribeTopicPartitionsRequest, ElectLeadersRequest, FindCoordinatorRequest,
    IncrementalAlterConfigsRequest, LeaveGroupRequest, ListGroupsRequest, ListOffsetsRequest,
    MetadataRequest, OffsetDeleteRequest, alter_configs,
    alter_partition_reassignments::request::{ReassignablePartition, ReassignableTopic},
    create_partitions::request::CreatePartitionsTopic,
    create_topics::request::CreatableTopic,
    delete_topics::request::DeleteTopicState,
    describe_configs::request::DescribeConfigsResource,
    describe_log_dirs::request::DescribableLogDirTopic,
    describe_producers, describe_topic_partitions,
    elect_leaders::request::TopicPartitions,
    incremental_alter_configs,
    leave_group::request::MemberIdentity,
    list_offsets::request::{ListOffsetsPartition, ListOffsetsTopic},
    metadata::request::MetadataRequestTopic,
    offset_delete::request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic},
};
use std::time::{Duration, Instant};
use testkit::{TestBroker, Wire};
use wire::Text;

const FEW: usize = 2_000;
const MANY: usize = 40_000;
/// Linear work grows by 20, quadratic work by 400.
const AT_MOST: u32 = 100;
/// Something else may have had the processor.
const ATTEMPTS: usize = 5;

const GROUP: i8 = 32;
const BROKER: i8 = 4;

fn named<T>(count: usize, make: impl Fn(Text) -> T) -> Vec<T> {
    (0..count)
        .map(|i| make(Text::from(format!("a.{i}"))))
        .collect()
}

#[track_caller]
fn check(wire: &mut Wire, what: &str, ask: impl Fn(&mut Wire, usize)) {
    let mut time = |count| {
        let begun = Instant::now();
        ask(wire, count);
        begun.elapsed()
    };

    // The first request of a kind pays for what is set up once.
    time(1);
    let mut seen = Vec::new();
    for _ in 0..ATTEMPTS {
        let few = time(FEW);
        let many = time(MANY);
        if many <= few.max(Duration::from_millis(1)) * AT_MOST {
            return;
        }
        seen.push((few, many));
    }
    panic!("{what}: {FEW} and {MANY} items took {seen:?}");
}

#[test]
fn no_request_takes_quadratic_time() {
    let broker = TestBroker::start();
    let wire = &mut broker.connect().for_large_requests();
    wire.find_coordinator("g");

    check(wire, "CreateTopics", |wire, count| {
        let topics = named(count, |name| CreatableTopic {
            name,
            replication_factor: 1,
            ..Default::default()
        });
        wire.latest(&CreateTopicsRequest {
            topics,
            timeout_ms: 60_000,
            ..Default::default()
        });
    });
    check(wire, "DeleteTopics", |wire, count| {
        let topics = named(count, |name| DeleteTopicState {
            name: Some(name),
            ..Default::default()
        });
        wire.latest(&DeleteTopicsRequest {
            topics,
            timeout_ms: 60_000,
            ..Default::default()
        });
    });
    check(wire, "CreatePartitions", |wire, count| {
        let topics = named(count, |name| CreatePartitionsTopic {
            name,
            count: 2,
            ..Default::default()
        });
        wire.latest(&CreatePartitionsRequest {
            topics,
            timeout_ms: 60_000,
            ..Default::default()
        });
    });
    check(wire, "AlterConfigs", |wire, count| {
        let resources = named(count, |resource_name| {
            alter_configs::request::AlterConfigsResource {
                resource_type: GROUP,
                resource_name,
                ..Default::default()
            }
        });
        wire.latest(&AlterConfigsRequest {
            resources,
            validate_only: true,
        });
    });
    check(wire, "IncrementalAlterConfigs", |wire, count| {
        let resources = named(count, |resource_name| {
            incremental_alter_configs::request::AlterConfigsResource {
                resource_type: GROUP,
                resource_name,
                ..Default::default()
            }
        });
        wire.latest(&IncrementalAlterConfigsRequest {
            resources,
            validate_only: true,
        });
    });
    check(
        wire,
        "IncrementalAlterConfigs of one resource",
        |wire, count| {
            let configs = named(count, |name| {
                incremental_alter_configs::request::AlterableConfig {
                    name,
                    config_operation: 1,
                    ..Default::default()
                }
            });

            let resource = incremental_alter_configs::request::AlterConfigsResource {
                resource_type: GROUP,
                resource_name: Text::from("g"),
                configs,
            };
            let resources = vec![resource];
            wire.latest(&IncrementalAlterConfigsRequest {
                resources,
                validate_only: true,
            });
        },
    );
    check(wire, "DescribeConfigs", |wire, count| {
        let resource = DescribeConfigsResource {
            resource_type: BROKER,
            resource_name: Text::from("1"),
            configuration_keys: Some(named(count, |name| name)),
        };
        wire.latest(&DescribeConfigsRequest {
            resources: vec![resource],
            ..Default::default()
        });
    });
    check(wire, "ElectLeaders", |wire, count| {
        let topics = named(count, |topic| TopicPartitions {
            topic,
            partitions: vec![0],
        });
        let topic_partitions = Some(topics);
        wire.latest(&ElectLeadersRequest {
            topic_partitions,
            timeout_ms: 60_000,
            ..Default::default()
        });
    });
    check(wire, "AlterPartitionReassignments", |wire, count| {
        let partitions = vec![ReassignablePartition {
            replicas: Some(vec![1]),
            ..Default::default()
        }];
        let topics = named(count, |name| ReassignableTopic {
            name,
            partitions: partitions.clone(),
        });
        wire.latest(&AlterPartitionReassignmentsRequest {
            topics,
            ..Default::default()
        });
    });
    check(wire, "Metadata", |wire, count| {
        let topics = named(count, |name| MetadataRequestTopic {
            name: Some(name),
            ..Default::default()
        });
        wire.latest(&MetadataRequest {
            topics: Some(topics),
            ..Default::default()
        });
    });
    check(wire, "DescribeTopicPartitions", |wire, count| {
        let topics = named(count, |name| {
            describe_topic_partitions::request::TopicRequest { name }
        });
        wire.latest(&DescribeTopicPartitionsRequest {
            topics,
            ..Default::default()
        });
    });
    check(wire, "DescribeLogDirs", |wire, count| {
        let topics = named(count, |topic| DescribableLogDirTopic {
            topic,
            partitions: vec![0],
        });
        wire.latest(&DescribeLogDirsRequest {
            topics: Some(topics),
        });
    });
    check(wire, "ListOffsets", |wire, count| {
        let partitions = vec![ListOffsetsPartition {
            timestamp: -1,
            ..Default::default()
        }];
        let topic = |name| ListOffsetsTopic {
            name,
            partitions: partitions.clone(),
        };
        wire.latest(&ListOffsetsRequest {
            topics: named(count, topic),
            ..Default::default()
        });
    });
    check(wire, "DescribeProducers", |wire, count| {
        let topics = named(count, |name| describe_producers::request::TopicRequest {
            name,
            partition_indexes: vec![0],
        });
        wire.latest(&DescribeProducersRequest { topics });
    });
    check(wire, "OffsetDelete", |wire, count| {
        let partitions = vec![OffsetDeleteRequestPartition::default()];
        let topic = |name| OffsetDeleteRequestTopic {
            name,
            partitions: partitions.clone(),
        };
        let group_id = Text::from("g");
        wire.latest(&OffsetDeleteRequest {
            group_id,
            topics: named(count, topic),
        });
    });
    check(wire, "LeaveGroup", |wire, count| {
        let members = named(count, |member_id| MemberIdentity {
            member_id,
            ..Default::default()
        });
        wire.latest(&LeaveGroupRequest {
            group_id: Text::from("g"),
            members,
            ..Default::default()
        });
    });
    check(wire, "ListGroups", |wire, count| {
        wire.latest(&ListGroupsRequest {
            states_filter: named(count, |name| name),
            ..Default::default()
        });
    });
    check(wire, "DescribeGroups", |wire, count| {
        wire.latest(&DescribeGroupsRequest {
            groups: named(count, |name| name),
            ..Default::default()
        });
    });
    check(wire, "DeleteGroups", |wire, count| {
        wire.latest(&DeleteGroupsRequest {
            groups_names: named(count, |name| name),
        });
    });
    check(wire, "FindCoordinator", |wire, count| {
        let coordinator_keys = named(count, |name| name);
        wire.latest(&FindCoordinatorRequest {
            coordinator_keys,
            ..Default::default()
        });
    });
}
