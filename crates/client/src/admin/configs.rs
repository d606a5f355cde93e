use super::{Admin, Each, check, fanout::Target, route::Call, words::codes};
use crate::{Error, future::boxed};
use base::{ColdSort, NodeId};
use protocol::{
    DescribeConfigsRequest, IncrementalAlterConfigsRequest, ListConfigResourcesRequest,
    create_topics::response::CreatableTopicConfigs,
    describe_configs::{
        request::DescribeConfigsResource,
        response::{DescribeConfigsResourceResult, DescribeConfigsResult},
    },
    incremental_alter_configs::request::{AlterConfigsResource, AlterableConfig},
};
use std::{collections::BTreeMap, fmt};

codes! {
    /// The kinds of resources that have settings.
    ResourceType is "a resource type", else "UNKNOWN" {
        /// A topic.
        Topic = 2 "TOPIC",
        /// A broker, or the defaults of all brokers.
        Broker = 4 "BROKER",
        /// The log levels of a broker's loggers (KIP-412).
        BrokerLogger = 8 "BROKER_LOGGER",
        /// Subscriptions to metrics of clients (KIP-714).
        ClientMetrics = 16 "CLIENT_METRICS",
        /// Groups of all types (KIP-848).
        Group = 32 "GROUP",
    }
}

codes! {
    /// Where a value comes from. If there are several, the first one in this order counts.
    ConfigSource is "a configuration source", else "UNKNOWN" {
        /// Set for the topic.
        Topic = 1 "DYNAMIC_TOPIC_CONFIG",
        /// Set at run time for this broker.
        DynamicBroker = 2 "DYNAMIC_BROKER_CONFIG",
        /// Set at run time for all brokers.
        DynamicDefaultBroker = 3 "DYNAMIC_DEFAULT_BROKER_CONFIG",
        /// From the file of the broker.
        StaticBroker = 4 "STATIC_BROKER_CONFIG",
        /// The built-in default.
        Default = 5 "DEFAULT_CONFIG",
        /// Set for a logger of the broker.
        BrokerLogger = 6 "DYNAMIC_BROKER_LOGGER_CONFIG",
        /// Set for a subscription to client metrics.
        ClientMetrics = 7 "DYNAMIC_CLIENT_METRICS_CONFIG",
        /// Set for the group.
        Group = 8 "DYNAMIC_GROUP_CONFIG",
    }
}

codes! {
    /// The type of a setting.
    ConfigType is "a configuration type", else "UNKNOWN" {
        /// `true` or `false`.
        Boolean = 1 "BOOLEAN",
        /// Any text.
        String = 2 "STRING",
        /// A 32-bit integer.
        Int = 3 "INT",
        /// A 16-bit integer.
        Short = 4 "SHORT",
        /// A 64-bit integer.
        Long = 5 "LONG",
        /// A floating-point number.
        Double = 6 "DOUBLE",
        /// Values with commas between them.
        List = 7 "LIST",
        /// The name of a Java class.
        Class = 8 "CLASS",
        /// A text that the broker does not return.
        Password = 9 "PASSWORD",
    }
}

/// A resource that has settings.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Resource {
    /// The topic with this name.
    Topic(String),
    /// The id of a broker. Empty for the defaults of all brokers.
    Broker(String),
    /// The id of a broker.
    BrokerLogger(String),
    /// The name of a subscription.
    ClientMetrics(String),
    /// The id of a group.
    Group(String),
}

/// A change of a setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigChange {
    /// Gives a key this value.
    Set(String, String),
    /// Removes the value, so that the default counts again.
    Delete(String),
    /// Adds elements to a list.
    Append(String, String),
    /// Removes elements from a list.
    Subtract(String, String),
}

/// A setting with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigEntry {
    /// The key of the setting.
    pub name: String,
    /// `None` if the value is secret, or if there is none.
    pub value: Option<String>,
    /// Where the value comes from.
    pub source: ConfigSource,
    /// Whether the setting cannot be changed at run time.
    pub read_only: bool,
    /// Whether the broker hides the value.
    pub sensitive: bool,
    /// All values that exist for the setting (KIP-226). The one that counts comes first. Empty if
    /// that was not asked for.
    pub synonyms: Vec<ConfigSynonym>,
    /// The type of the value.
    pub value_type: ConfigType,
    /// `None` if that was not asked for.
    pub documentation: Option<String>,
}

/// One of the values that exist for a setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigSynonym {
    /// The name of the broker setting can differ: `log.retention.ms` is the one for `retention.ms`.
    pub name: String,
    /// The value from this source. `None` if it is hidden or not set.
    pub value: Option<String>,
    /// Where the value comes from.
    pub source: ConfigSource,
}

/// Options of [`Admin::describe_configs`].
#[derive(Clone, Debug, Default)]
pub struct DescribeConfigsOptions {
    /// The settings to return. `None` returns all.
    pub names: Option<Vec<String>>,
    /// Whether to return the values of all sources, too.
    pub synonyms: bool,
    /// Whether to return the description of each setting.
    pub documentation: bool,
}

impl Resource {
    /// Returns the kind of the resource.
    pub fn resource_type(&self) -> ResourceType {
        match self {
            Self::Topic(_) => ResourceType::Topic,
            Self::Broker(_) => ResourceType::Broker,
            Self::BrokerLogger(_) => ResourceType::BrokerLogger,
            Self::ClientMetrics(_) => ResourceType::ClientMetrics,
            Self::Group(_) => ResourceType::Group,
        }
    }

    /// Returns the name or id of the resource.
    pub fn name(&self) -> &str {
        match self {
            Self::Topic(name)
            | Self::Broker(name)
            | Self::BrokerLogger(name)
            | Self::ClientMetrics(name)
            | Self::Group(name) => name,
        }
    }

    fn from_wire(kind: i8, name: String) -> Option<Self> {
        match ResourceType::from_code(kind) {
            ResourceType::Topic => Some(Self::Topic(name)),
            ResourceType::Broker => Some(Self::Broker(name)),
            ResourceType::BrokerLogger => Some(Self::BrokerLogger(name)),
            ResourceType::ClientMetrics => Some(Self::ClientMetrics(name)),
            ResourceType::Group => Some(Self::Group(name)),
            ResourceType::Unknown => None,
        }
    }

    /// Only the broker itself knows its file and its loggers.
    fn target(&self) -> Target {
        match self {
            Self::Broker(id) | Self::BrokerLogger(id) => id
                .parse()
                .map_or(Target::Any, |id| Target::Broker(NodeId(id))),
            Self::Topic(_) | Self::ClientMetrics(_) | Self::Group(_) => Target::Any,
        }
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Topic(name) => write!(f, "topic `{name}`"),
            Self::Broker(id) if id.is_empty() => f.write_str("all brokers"),
            Self::Broker(id) => write!(f, "broker {id}"),
            Self::BrokerLogger(id) => write!(f, "loggers of broker {id}"),
            Self::ClientMetrics(name) => write!(f, "client metrics `{name}`"),
            Self::Group(name) => write!(f, "group `{name}`"),
        }
    }
}

impl Admin {
    /// Returns the settings of resources, by name. It can be dropped at any time.
    pub fn describe_configs<'a>(
        &'a self,
        resources: &'a [Resource],
        options: &'a DescribeConfigsOptions,
    ) -> impl Future<Output = Each<Resource, Vec<ConfigEntry>>> + Send + 'a {
        boxed(async move {
            let names = |resource: &Resource| DescribeConfigsResource {
                resource_type: resource.resource_type().code(),
                resource_name: resource.name().into(),
                configuration_keys: options
                    .names
                    .as_ref()
                    .map(|names| names.iter().map(Into::into).collect()),
            };
            self.each(
                Call::new(resources.iter().cloned(), Resource::target),
                |resources, version| DescribeConfigsRequest {
                    resources: resources.iter().map(names).collect(),
                    include_synonyms: options.synonyms,
                    // Brokers before Kafka 2.6 have no documentation.
                    include_documentation: options.documentation && version >= 3,
                },
                |_, response| Ok(response.results.iter().filter_map(read_resource).collect()),
            )
            .await
        })
    }

    /// Changes settings. Others stay as they are (KIP-339). Changes of the same resource are
    /// applied in their order.
    ///
    /// `validate_only` only checks whether the changes are allowed. If this call is dropped, the
    /// changes may still be made.
    pub fn alter_configs<'a>(
        &'a self,
        changes: &'a [(Resource, Vec<ConfigChange>)],
        validate_only: bool,
    ) -> impl Future<Output = Each<Resource, ()>> + Send + 'a {
        boxed(async move {
            let mut by_resource: BTreeMap<&Resource, Vec<AlterableConfig>> = BTreeMap::new();
            for (resource, changes) in changes {
                by_resource
                    .entry(resource)
                    .or_default()
                    .extend(changes.iter().map(write));
            }

            self.each(
                Call::new(
                    changes.iter().map(|(resource, _)| resource.clone()),
                    Resource::target,
                ),
                |resources, _| IncrementalAlterConfigsRequest {
                    resources: resources
                        .iter()
                        .map(|resource| AlterConfigsResource {
                            resource_type: resource.resource_type().code(),
                            resource_name: resource.name().into(),
                            configs: by_resource.get(resource).cloned().unwrap_or_default(),
                        })
                        .collect(),
                    validate_only,
                },
                |_, response| {
                    let responses = response.responses.iter().filter_map(|result| {
                        let resource = Resource::from_wire(
                            result.resource_type,
                            result.resource_name.to_string(),
                        )?;
                        let message = result.error_message.as_deref();
                        let result = check(resource.to_string(), result.error_code, message);
                        Some((resource, result))
                    });
                    Ok(responses.collect())
                },
            )
            .await
        })
    }

    /// Returns the resources that have settings, of these types or of all types (KIP-1142). Brokers
    /// before Kafka 4.1 return only client metrics. It can be dropped at any time.
    pub async fn list_config_resources(
        &self,
        types: &[ResourceType],
    ) -> Result<Vec<Resource>, Error> {
        self.one(
            Target::Any,
            "configuration resources",
            |version| {
                let only_client_metrics = version < 1 && types == [ResourceType::ClientMetrics];
                let types = if only_client_metrics { &[] } else { types };
                ListConfigResourcesRequest {
                    resource_types: types.iter().map(|kind| kind.code()).collect(),
                }
            },
            |response| {
                check("configuration resources", response.error_code, None)?;
                let mut resources: Vec<Resource> = response
                    .config_resources
                    .into_iter()
                    .filter_map(|found| {
                        Resource::from_wire(found.resource_type, found.resource_name.to_string())
                    })
                    .collect();
                resources.cold_sort();
                Ok(resources)
            },
        )
        .await
    }
}

fn read_resource(
    result: &DescribeConfigsResult,
) -> Option<(Resource, Result<Vec<ConfigEntry>, Error>)> {
    let resource = Resource::from_wire(result.resource_type, result.resource_name.to_string())?;
    let response = check(
        resource.to_string(),
        result.error_code,
        result.error_message.as_deref(),
    )
    .map(|()| {
        let mut entries: Vec<ConfigEntry> = result.configs.iter().map(read).collect();
        entries.cold_sort_by(|a, b| a.name.cmp(&b.name));
        entries
    });
    Some((resource, response))
}

fn read(config: &DescribeConfigsResourceResult) -> ConfigEntry {
    let synonyms = config.synonyms.iter().map(|synonym| ConfigSynonym {
        name: synonym.name.to_string(),
        value: synonym.value.as_ref().map(String::from),
        source: ConfigSource::from_code(synonym.source),
    });
    ConfigEntry {
        name: config.name.to_string(),
        value: config.value.as_ref().map(String::from),
        source: ConfigSource::from_code(config.config_source),
        read_only: config.read_only,
        sensitive: config.is_sensitive,
        synonyms: synonyms.collect(),
        value_type: ConfigType::from_code(config.config_type),
        documentation: config.documentation.as_ref().map(String::from),
    }
}

/// Reads the settings of a new topic from the response to CreateTopics.
pub(super) fn read_created(config: &CreatableTopicConfigs) -> ConfigEntry {
    ConfigEntry {
        name: config.name.to_string(),
        value: config.value.as_ref().map(String::from),
        source: ConfigSource::from_code(config.config_source),
        read_only: config.read_only,
        sensitive: config.is_sensitive,
        synonyms: Vec::new(),
        value_type: ConfigType::Unknown,
        documentation: None,
    }
}

fn write(change: &ConfigChange) -> AlterableConfig {
    let (operation, name, value) = match change {
        ConfigChange::Set(name, value) => (0, name, Some(value)),
        ConfigChange::Delete(name) => (1, name, None),
        ConfigChange::Append(name, value) => (2, name, Some(value)),
        ConfigChange::Subtract(name, value) => (3, name, Some(value)),
    };
    AlterableConfig {
        name: name.into(),
        config_operation: operation,
        value: value.map(Into::into),
    }
}
