use super::{
    AclOperation, Admin, Each, acls::authorized_operations, check, fanout::Target, read_node,
    route::Call, words::codes,
};
use crate::{Address, Error, OnUnknownTopic, cluster::CONTROLLERS, future::boxed};
use base::{CollectOrdered, NodeId};
use protocol::{
    ApiKey, ApiVersionsRequest, DescribeClusterRequest, ErrorCode, UnregisterBrokerRequest,
    UnregisterControllerRequest, UpdateFeaturesRequest,
    describe_cluster::response::{DescribeClusterBroker, DescribeClusterResponse},
    update_features::request::FeatureUpdateKey,
};
use std::collections::{BTreeMap, BTreeSet};

/// Options of [`Admin::describe_cluster`].
#[derive(Clone, Copy, Debug, Default)]
pub struct DescribeClusterOptions {
    /// Also returns what the caller is allowed to do (KIP-430).
    pub authorized_operations: bool,
    /// Also returns brokers that are registered but not running (KIP-1073). Brokers before Kafka
    /// 4.0 refuse that.
    pub fenced_brokers: bool,
}

/// The brokers of a cluster and its controller.
#[derive(Clone, Debug)]
pub struct ClusterDescription {
    /// The id of the cluster, if the broker has sent it.
    pub cluster_id: Option<String>,
    /// With KRaft, this is a broker that forwards requests to the controller.
    pub controller: Option<NodeId>,
    /// The nodes that were requested: brokers, or controllers.
    pub brokers: Vec<ClusterNode>,
    /// `None` if that was not asked for.
    pub authorized_operations: Option<BTreeSet<AclOperation>>,
}

/// A broker or controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterNode {
    /// The `node.id` of the node.
    pub id: NodeId,
    /// Where clients reach the node.
    pub address: Address,
    /// The `broker.rack` of the broker, if it has one.
    pub rack: Option<String>,
    /// Whether the broker is registered but does not serve clients.
    pub fenced: bool,
}

/// The features that the brokers support, and those that the cluster uses (KIP-584).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Features {
    /// The versions of each feature that the asked broker supports.
    pub supported: BTreeMap<String, SupportedVersions>,
    /// The level of each feature that the cluster uses. Features that are off are missing.
    pub finalized: BTreeMap<String, i16>,
    /// The version of `finalized`. `None` if the broker does not know it.
    pub finalized_epoch: Option<i64>,
}

/// The lowest and the highest supported version. 0 means that the feature can be off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SupportedVersions {
    /// The lowest supported level.
    pub min: i16,
    /// The highest supported level.
    pub max: i16,
}

/// A change of a feature's level.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeatureUpdate {
    /// The name of the feature, such as `metadata.version`.
    pub feature: String,
    /// 0 turns the feature off.
    pub version_level: i16,
    /// Whether the level may go down.
    pub upgrade_type: UpgradeType,
}

codes! {
    /// The allowed direction of a change (KIP-778).
    UpgradeType is "an upgrade type", else "UNKNOWN" {
        /// Only to a higher level.
        Upgrade = 1 "UPGRADE",
        /// To a lower level, unless metadata would be lost.
        SafeDowngrade = 2 "SAFE_DOWNGRADE",
        /// To a lower level, even if metadata is lost.
        UnsafeDowngrade = 3 "UNSAFE_DOWNGRADE",
    }
}

/// The endpoint type of brokers in DescribeCluster.
const BROKERS: i8 = 1;

impl Admin {
    /// Returns the brokers and the controller. It can be dropped at any time.
    pub fn describe_cluster(
        &self,
        options: DescribeClusterOptions,
    ) -> impl Future<Output = Result<ClusterDescription, Error>> + Send + '_ {
        boxed(async move {
            if !self.cluster.has(ApiKey::DescribeCluster).await? {
                return self.cluster_from_metadata().await;
            }
            self.one(
                Target::Any,
                "cluster",
                |version| DescribeClusterRequest {
                    endpoint_type: if self.cluster.config().controllers && version > 0 {
                        CONTROLLERS
                    } else {
                        BROKERS
                    },
                    include_cluster_authorized_operations: options.authorized_operations,
                    include_fenced_brokers: options.fenced_brokers,
                },
                |response| {
                    check(
                        "cluster",
                        response.error_code,
                        response.error_message.as_deref(),
                    )?;
                    Ok(read_cluster(&response))
                },
            )
            .await
        })
    }

    /// Brokers older than Kafka 2.8 have it only in their metadata.
    async fn cluster_from_metadata(&self) -> Result<ClusterDescription, Error> {
        self.cluster.refresh(&[], OnUnknownTopic::Fail).await?;
        let metadata = self.cluster.metadata();
        let node = |broker: &crate::Broker| ClusterNode {
            id: broker.id,
            address: broker.address.clone(),
            rack: broker.rack.clone(),
            fenced: false,
        };
        Ok(ClusterDescription {
            cluster_id: metadata.cluster_id.clone(),
            controller: metadata.controller,
            brokers: metadata.brokers.values().map(node).collect(),
            authorized_operations: None,
        })
    }

    /// Removes a broker that will not come back (KIP-631). If this call is dropped, the broker may
    /// still be removed.
    pub async fn unregister_broker(&self, id: NodeId) -> Result<(), Error> {
        self.one(
            Target::Any,
            format!("broker {id}"),
            |_| UnregisterBrokerRequest { broker_id: id.0 },
            |response| {
                check(
                    format!("broker {id}"),
                    response.error_code,
                    response.error_message.as_deref(),
                )
            },
        )
        .await
    }

    /// Removes a controller that will not come back. It needs Kafka 4.4. If this call is dropped,
    /// the controller may still be removed.
    pub async fn unregister_controller(&self, id: NodeId) -> Result<(), Error> {
        self.one(
            Target::Any,
            format!("controller {id}"),
            |_| UnregisterControllerRequest {
                controller_id: id.0,
            },
            |response| {
                check(
                    format!("controller {id}"),
                    response.error_code,
                    response.error_message.as_deref(),
                )
            },
        )
        .await
    }

    /// Returns the features, as this broker or any broker knows them. It can be dropped at any
    /// time.
    pub async fn describe_features(&self, broker: Option<NodeId>) -> Result<Features, Error> {
        self.one(
            broker.map_or(Target::Any, Target::Broker),
            "features",
            |_| ApiVersionsRequest {
                client_software_name: "mainstem".into(),
                client_software_version: env!("CARGO_PKG_VERSION").into(),
                ..Default::default()
            },
            |response| {
                check("features", response.error_code, None)?;
                let supported = response.supported_features.iter().map(|feature| {
                    let versions = SupportedVersions {
                        min: feature.min_version,
                        max: feature.max_version,
                    };
                    (feature.name.to_string(), versions)
                });

                let finalized = response
                    .finalized_features
                    .iter()
                    .map(|feature| (feature.name.to_string(), feature.max_version_level));
                let epoch = response.finalized_features_epoch;
                Ok(Features {
                    supported: supported.collect_map(),
                    finalized: finalized.collect_map(),
                    finalized_epoch: (epoch >= 0).then_some(epoch),
                })
            },
        )
        .await
    }

    /// Changes the levels of features. Since Kafka 4.0, either all of them change or none
    /// (KIP-1022).
    ///
    /// `validate_only` only checks whether the change is allowed. If this call is dropped, the
    /// features may still change.
    pub async fn update_features(
        &self,
        updates: &[FeatureUpdate],
        validate_only: bool,
    ) -> Each<String, ()> {
        let by_name: BTreeMap<&str, &FeatureUpdate> = updates
            .iter()
            .map(|update| (update.feature.as_str(), update))
            .collect_map();
        self.each(
            Call::new(updates.iter().map(|update| update.feature.clone()), |_| {
                Target::Controller
            }),
            |names, version| {
                let named = names.iter().filter_map(|name| by_name.get(name.as_str()));
                UpdateFeaturesRequest {
                    timeout_ms: self.timeout_ms(),
                    feature_updates: named.map(|update| write_update(update, version)).collect(),
                    validate_only,
                }
            },
            |requested, response| {
                let failed: BTreeMap<String, _> = response
                    .results
                    .iter()
                    .map(|result| {
                        (
                            result.feature.to_string(),
                            (result.error_code, result.error_message.as_deref()),
                        )
                    })
                    .collect_map();

                let whole = (response.error_code, response.error_message.as_deref());
                let responses = requested.keys.iter().map(|name| {
                    let (code, message) = match whole {
                        (code, _) if code == ErrorCode::NONE.0 => {
                            failed.get(name).copied().unwrap_or((code, None))
                        }
                        whole => whole,
                    };
                    (
                        name.clone(),
                        check(format!("feature `{name}`"), code, message),
                    )
                });
                Ok(responses.collect())
            },
        )
        .await
    }
}

fn write_update(update: &FeatureUpdate, version: i16) -> FeatureUpdateKey {
    let key = FeatureUpdateKey {
        feature: update.feature.as_str().into(),
        max_version_level: update.version_level,
        ..Default::default()
    };
    match version {
        0 => FeatureUpdateKey {
            allow_downgrade: update.upgrade_type != UpgradeType::Upgrade,
            ..key
        },
        _ => FeatureUpdateKey {
            upgrade_type: update.upgrade_type.code(),
            ..key
        },
    }
}

fn read_cluster(response: &DescribeClusterResponse) -> ClusterDescription {
    ClusterDescription {
        cluster_id: Some(response.cluster_id.to_string()),
        controller: read_node(response.controller_id),
        brokers: response
            .brokers
            .iter()
            .filter_map(read_cluster_node)
            .collect(),
        authorized_operations: authorized_operations(response.cluster_authorized_operations),
    }
}

/// Returns `None` if the port is not valid.
fn read_cluster_node(broker: &DescribeClusterBroker) -> Option<ClusterNode> {
    // In some versions, a fenced broker has no address.
    let port = u16::try_from(broker.port)
        .ok()
        .or(broker.is_fenced.then_some(0))?;
    Some(ClusterNode {
        id: NodeId(broker.broker_id),
        address: Address {
            host: broker.host.to_string(),
            port,
        },
        rack: broker.rack.as_ref().map(String::from),
        fenced: broker.is_fenced,
    })
}
