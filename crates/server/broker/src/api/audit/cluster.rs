//! Changes of settings, replicas, nodes and features.
use super::{
    Auditor, Change, change, group, list, partition, set_all, set_by_resource, topic, unless,
};
use ::metadata::{ConfigResourceType, controller::config_operation};
use config::Scope;
use protocol::*;
use wire::Text;

const CLUSTER: &str = "CLUSTER:kafka-cluster";

fn config_resource(resource_type: i8, name: &str) -> String {
    match ConfigResourceType::from_wire(resource_type) {
        Some(ConfigResourceType::Topic) => topic(name),
        Some(ConfigResourceType::Group) => group(name),
        Some(ConfigResourceType::Broker) if name.is_empty() => CLUSTER.to_owned(),
        Some(ConfigResourceType::Broker) => format!("BROKER:{name}"),
        Some(ConfigResourceType::BrokerLogger) => format!("BROKER_LOGGER:{name}"),
        Some(ConfigResourceType::ClientMetrics) | None => format!("CLIENT_METRICS:{name}"),
    }
}

/// Each result has the type and the name of its resource, and its error code.
fn set_config_results<'a>(
    changes: &mut [Change],
    results: impl Iterator<Item = (i8, &'a Text, i16)>,
) {
    set_by_resource(
        changes,
        0,
        results.map(|(kind, name, code)| (config_resource(kind, name), code)),
    );
}

/// Shows a setting. Its value is shown only if the key is known not to be sensitive.
pub(super) fn setting(resource_type: i8, key: &str, value: Option<&Text>) -> String {
    let is_public = |scope| config::lookup(scope, key).is_ok_and(|setting| !setting.is_sensitive());
    let is_shown = match ConfigResourceType::from_wire(resource_type) {
        Some(ConfigResourceType::Topic) => is_public(Scope::Topic),
        Some(ConfigResourceType::Group) => is_public(Scope::Group),
        Some(ConfigResourceType::Broker) => is_public(Scope::Broker),
        Some(ConfigResourceType::ClientMetrics) => is_public(Scope::ClientMetrics),
        Some(ConfigResourceType::BrokerLogger) => true,
        None => false,
    };
    match value {
        Some(value) if is_shown => format!("{key}={value}"),
        Some(_) => format!("{key}=[hidden]"),
        None => key.to_owned(),
    }
}

pub(crate) const ALTER_CONFIGS: Auditor<AlterConfigsRequest> = Auditor {
    changes: |request| {
        let changes = request.resources.iter().map(|resource| {
            let kind = resource.resource_type;
            let values = resource
                .configs
                .iter()
                .map(|config| setting(kind, &config.name, config.value.as_ref()));
            change(
                config_resource(kind, &resource.resource_name),
                format!("replace all by [{}]", list(values)),
            )
        });
        unless(request.validate_only, changes)
    },
    results: |response, changes| {
        let results = response.responses.iter();
        set_config_results(
            changes,
            results.map(|it| (it.resource_type, &it.resource_name, it.error_code)),
        );
    },
};

pub(crate) const INCREMENTAL_ALTER_CONFIGS: Auditor<IncrementalAlterConfigsRequest> = Auditor {
    changes: |request| {
        let changes = request.resources.iter().map(|resource| {
            let operations = resource.configs.iter().map(|config| {
                let (verb, value) = match config.config_operation {
                    config_operation::DELETE => ("delete", None),
                    config_operation::APPEND => ("append", config.value.as_ref()),
                    config_operation::SUBTRACT => ("subtract", config.value.as_ref()),
                    _ => ("set", config.value.as_ref()),
                };
                format!(
                    "{verb} {}",
                    setting(resource.resource_type, &config.name, value)
                )
            });
            change(
                config_resource(resource.resource_type, &resource.resource_name),
                list(operations),
            )
        });
        unless(request.validate_only, changes)
    },
    results: |response, changes| {
        let results = response.responses.iter();
        set_config_results(
            changes,
            results.map(|it| (it.resource_type, &it.resource_name, it.error_code)),
        );
    },
};

pub(crate) const ALTER_PARTITION_REASSIGNMENTS: Auditor<AlterPartitionReassignmentsRequest> =
    Auditor {
        changes: |request| {
            let changes = request.topics.iter().flat_map(|topic| {
                topic.partitions.iter().map(|moved| {
                    let detail = moved
                        .replicas
                        .as_ref()
                        .map_or("cancel".to_owned(), |ids| format!("replicas {ids:?}"));
                    change(partition(&topic.name, moved.partition_index), detail)
                })
            });
            changes.collect()
        },
        results: |response, changes| {
            let results = response.responses.iter().flat_map(|topic| {
                topic.partitions.iter().map(|result| {
                    (
                        partition(&topic.name, result.partition_index),
                        result.error_code,
                    )
                })
            });
            set_by_resource(changes, response.error_code, results);
        },
    };

pub(crate) const ALTER_REPLICA_LOG_DIRS: Auditor<AlterReplicaLogDirsRequest> = Auditor {
    changes: |request| {
        let mut changes = Vec::new();
        for directory in &request.dirs {
            for topic in &directory.topics {
                changes.extend(
                    topic
                        .partitions
                        .iter()
                        .map(|index| change(partition(&topic.name, *index), &*directory.path)),
                );
            }
        }
        changes
    },
    results: |response, changes| {
        let results = response.results.iter().flat_map(|topic| {
            topic.partitions.iter().map(|result| {
                (
                    partition(&topic.topic_name, result.partition_index),
                    result.error_code,
                )
            })
        });
        set_by_resource(changes, 0, results);
    },
};

/// A request for all partitions has none to name. So the response says which leaders were elected.
pub(crate) const ELECT_LEADERS: Auditor<ElectLeadersRequest> = Auditor {
    changes: |request| {
        vec![change(
            CLUSTER.to_owned(),
            if request.election_type == 0 {
                "preferred"
            } else {
                "unclean"
            },
        )]
    },
    results: |response, changes| {
        set_all(changes, response.error_code);
        let Some(whole) = changes.pop_if(|_| response.error_code == ErrorCode::NONE.0) else {
            return;
        };
        for topic in &response.replica_election_results {
            changes.extend(topic.partition_result.iter().map(|result| super::Change {
                result: Some(ErrorCode(result.error_code)),
                ..change(partition(&topic.topic, result.partition_id), &*whole.detail)
            }));
        }
    },
};

pub(crate) const UPDATE_FEATURES: Auditor<UpdateFeaturesRequest> = Auditor {
    changes: |request| {
        let changes = request.feature_updates.iter().map(|update| {
            change(
                format!("FEATURE:{}", update.feature),
                format!("level {}", update.max_version_level),
            )
        });
        unless(request.validate_only, changes)
    },
    results: |response, changes| set_all(changes, response.error_code),
};

macro_rules! of_node {
    ($($name:ident: $request:ident, $kind:literal, $id:ident;)*) => {$(
        pub(crate) const $name: Auditor<$request> = Auditor {
            changes: |request| vec![change(format!("{}:{}", $kind, request.$id), "")],
            results: |response, changes| set_all(changes, response.error_code),
        };
    )*};
}

of_node! {
    UNREGISTER_BROKER: UnregisterBrokerRequest, "BROKER", broker_id;
    UNREGISTER_CONTROLLER: UnregisterControllerRequest, "CONTROLLER", controller_id;
    ADD_RAFT_VOTER: AddRaftVoterRequest, "CONTROLLER", voter_id;
    REMOVE_RAFT_VOTER: RemoveRaftVoterRequest, "CONTROLLER", voter_id;
}
