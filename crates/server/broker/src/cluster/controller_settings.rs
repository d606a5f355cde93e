//! What the controller needs to know about settings: defaults for topics, and whether a value is
//! acceptable.
use super::{dynamic_config, features, topic_rules};
use crate::context::{
    NodeContext,
    config_view::{self, to_properties},
    internal_topics, live_settings,
    marks::store_of,
    part_topics,
    principal::Principal,
};
use ::metadata::{
    ConfigResource, ConfigResourceType, ConfigValues, MetadataImage, Record, Topic, VersionRange,
    controller::{
        ConfigSchema, NewTopic, ProposedTopic, QuorumMembers, Settings, TokenContext,
        TopicDefaults, UndoPolicy,
    },
};
use config::{DelegationTokenConfig, Properties, Scope, Target, policy::Notice};
use protocol::create_topics::response::CreatableTopicConfigs;
use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};
use undo::catalog::{self, Reservation};
use wire::Text;

/// The settings of this node, as the controller reads them.
#[derive(Debug)]
pub(crate) struct ControllerSettings {
    pub node: Arc<NodeContext>,
    pub quorum: QuorumMembers,
    /// The client whose request is decided.
    pub requester: Option<Principal>,
    /// Parsed when a decision needs them.
    pub tokens: OnceLock<DelegationTokenConfig>,
}

impl ConfigSchema for ControllerSettings {
    fn validate(&self, resource: &ConfigResource, values: &ConfigValues) -> Result<(), String> {
        let target = target(resource).ok_or("log levels are not kept")?;
        let stored = self
            .node
            .image()
            .config(resource)
            .map(to_properties)
            .unwrap_or_default();
        let properties = to_properties(values);
        config::check_changes(target, &properties, &stored).map_err(|error| error.to_string())?;

        let reviewed = self
            .node
            .config
            .review_changes(target, &properties, &stored);
        let notices = reviewed.map_err(|refusals| refusals.to_string())?;
        if target == Target::Group {
            self.node
                .config
                .check_group_changes(&properties, &stored)
                .map_err(|error| error.to_string())?;
        }

        if target == Target::Topic {
            check_tiering(&self.node, &resource.name, &properties, &stored)?;
            check_replication(&resource.name, &properties)?;
        }
        if target == Target::ClientMetrics {
            crate::context::client_metrics::Subscription::new(values)?;
        }
        if target.scope() == Scope::Broker {
            dynamic_config::check(&self.node, resource, values)?;
        }
        for notice in notices {
            tracing::warn!(%resource, "{notice}");
        }
        Ok(())
    }

    fn check_topic(&self, image: &MetadataImage, topic: &ProposedTopic<'_>) -> Result<(), String> {
        topic_rules::check(&self.node, image, topic)
    }

    fn is_reserved(&self, image: &MetadataImage, name: &str) -> bool {
        catalog::all::<Reservation>(image).any(|reservation| reservation.attempt.name == name)
    }

    fn is_list(&self, resource_type: ConfigResourceType, key: &str) -> bool {
        scope(resource_type)
            .is_some_and(|scope| config::lookup(scope, key).is_ok_and(config::Setting::is_list))
    }

    fn default_value(&self, resource_type: ConfigResourceType, key: &str) -> Option<Text> {
        let entries = match resource_type {
            ConfigResourceType::Topic => {
                config_view::of_topic(&self.node, &ConfigValues::default())
            }
            _ => {
                let default = config::lookup(scope(resource_type)?, key)
                    .ok()?
                    .default
                    .clone();
                return default.map(Text::from);
            }
        };
        entries
            .into_iter()
            .find(|entry| entry.name == key)?
            .value
            .map(Text::from)
    }
}

/// Refuses replication through the bucket where it would have no effect.
fn check_replication(topic: &str, values: &Properties) -> Result<(), String> {
    let path = values.get("mainstem.replication");
    if internal_topics::is_internal(topic) && path.is_some_and(|path| path.trim() == "bucket") {
        return Err(format!(
            "cannot use `mainstem.replication=bucket`: all clients of `{topic}` would wait for it"
        ));
    }
    Ok(())
}

/// Refuses settings of tiered storage that cannot hold.
fn check_tiering(
    node: &NodeContext,
    topic: &str,
    values: &Properties,
    stored: &Properties,
) -> Result<(), String> {
    let [is_tiered, was_tiered] = [values, stored].map(|values| {
        values
            .get("remote.storage.enable")
            .is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    });
    let has_store = || {
        node.image()
            .brokers()
            .any(|broker| store_of(broker).is_some())
    };
    let refusal = |reason| Err(format!("cannot use `remote.storage.enable=true`: {reason}"));

    match (was_tiered, is_tiered) {
        (false, false) => Ok(()),
        // Kafka has stored the value, and it has no effect here.
        (true, _) if !has_store() => Ok(()),
        _ if !has_store() => {
            refusal("tiered storage is off; start the brokers with `mainstem.remote.url`")
        }
        (false, _) if internal_topics::is_internal(topic) => {
            refusal("brokers read this internal topic from their own disks")
        }
        _ => tier::policy::check(
            &config_view::proposed_topic_config(node, values),
            was_tiered,
        ),
    }
}

/// Names stored settings that would be refused now. An earlier release or Kafka has accepted them.
/// Also warns of ACLs without effect.
pub(crate) fn warn_about_stored(node: &NodeContext) {
    if node.access_control.is_none() && node.image().acls().next().is_some() {
        tracing::warn!(
            "the cluster has ACLs, but this node allows everything; set authorizer.class.name to \
             enforce them"
        );
    }

    for (resource, values) in node.image().configs() {
        let Some(target) = target(resource).filter(|_| resource.undo_topic_id().is_none()) else {
            continue;
        };
        if target == Target::Group {
            for problem in config_view::group_settings(node, &node.image(), values).1 {
                tracing::warn!(%resource, "{problem}");
            }
        }
        let reviewed =
            node.config
                .review_changes(target, &to_properties(values), &Properties::new());
        for refusal in reviewed.err().into_iter().flat_map(|refusals| refusals.0) {
            tracing::warn!(%resource, "{}", Notice::new(&refusal.key, refusal.reason));
        }
    }
}

fn target(resource: &ConfigResource) -> Option<Target> {
    match resource.resource_type {
        ConfigResourceType::Topic => Some(Target::Topic),
        ConfigResourceType::Group => Some(Target::Group),
        ConfigResourceType::ClientMetrics => Some(Target::ClientMetrics),
        ConfigResourceType::Broker if resource.name.is_empty() => Some(Target::Cluster),
        ConfigResourceType::Broker => Some(Target::Broker),
        ConfigResourceType::BrokerLogger => None,
    }
}

fn scope(resource_type: ConfigResourceType) -> Option<Scope> {
    match resource_type {
        ConfigResourceType::Topic => Some(Scope::Topic),
        ConfigResourceType::Broker => Some(Scope::Broker),
        ConfigResourceType::Group => Some(Scope::Group),
        ConfigResourceType::ClientMetrics => Some(Scope::ClientMetrics),
        ConfigResourceType::BrokerLogger => None,
    }
}

impl Settings for ControllerSettings {
    fn cluster_id(&self) -> &str {
        &self.node.cluster_id
    }

    fn topic_defaults(&self) -> TopicDefaults {
        let node = &self.node.config.node;
        TopicDefaults {
            partitions: node.num_partitions,
            replication_factor: i16::try_from(node.default_replication_factor).unwrap_or(i16::MAX),
        }
    }

    fn complete_topic(&self, topic: &mut NewTopic, brokers: usize) {
        internal_topics::complete(topic, &self.node.config, brokers);
        part_topics::complete(topic, &self.node, brokers);
    }

    fn describe_topic(&self, own: &ConfigValues) -> Vec<CreatableTopicConfigs> {
        let settings = config_view::of_topic(&self.node, own).into_iter();
        let describe = |entry: config::Entry| CreatableTopicConfigs {
            name: Text::from(entry.name),
            value: entry.value.map(Text::from),
            read_only: entry.read_only,
            config_source: entry.source as i8,
            is_sensitive: entry.is_sensitive,
        };
        settings.map(describe).collect()
    }

    fn may_delete_topics(&self) -> bool {
        self.node.config.node.delete_topic_enable
    }

    fn supported_levels(&self, feature: &str) -> Option<VersionRange> {
        features::supported(feature)
    }

    fn quorum(&self) -> Option<&QuorumMembers> {
        Some(&self.quorum)
    }

    fn undo_policy(&self) -> UndoPolicy {
        let now_ms = self.node.now_ms();
        let backup = self.node.config.backup();
        UndoPolicy {
            now_ms,
            records_ms: live_settings::undo_retention_ms(&self.node),
            backups_ms: match backup.mainstem_backup_url {
                Some(_) => now_ms.saturating_sub(backup.retained_since_ms(now_ms)),
                None => 0,
            },
        }
    }

    fn keep_topic(&self, image: &MetadataImage, topic: &Topic) -> Vec<Record> {
        if internal_topics::is_internal(&topic.name) {
            return Vec::new();
        }
        undo::controller::keep(image, topic, self.undo_policy())
    }

    fn delegation_tokens(&self) -> Option<TokenContext<'_>> {
        let config = self
            .tokens
            .get_or_init(|| self.node.config.delegation_tokens());
        let millis = |time: Duration| i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
        Some(TokenContext {
            secret: config.secret()?,
            max_lifetime_ms: millis(config.delegation_token_max_lifetime_ms),
            renew_period_ms: millis(config.delegation_token_expiry_time_ms),
            requester: self.requester.as_ref()?.as_str(),
            now_ms: self.node.now_ms(),
        })
    }
}
