//! Keeps the topics of the target like those of the source: their partitions, settings and ACLs.

use super::{
    clusters::{self, Side},
    names::{Filter, Patterns, ReplicationPolicy},
};
use crate::{
    kafka::failure,
    service::{choice, refusal},
};
use base::CollectOrdered;
use client::{
    Admin, ErrorCode,
    admin::{
        AclBinding, AclFilter, AclOperation, AclPermission, AclResourceType, ConfigChange, ConfigSource,
        CreateOptions, DescribeConfigsOptions, NewPartitions, NewTopic, PatternType, Resource,
    },
};
use connect_api::{Error, Result, config_def::Config};
use std::collections::BTreeMap;

/// The number of partitions of each topic.
pub(super) type PartitionCounts = BTreeMap<String, i32>;

/// The settings of a topic that are copied. `None` asks for the target's default.
type TopicSettings = Vec<(String, Option<String>)>;

pub(super) struct Topics {
    source: Admin,
    target: Admin,
    policy: ReplicationPolicy,
    filter: Filter,
    copies_heartbeats: bool,
    excluded_settings: Patterns,
    copies_defaults: bool,
    replicas: Option<i16>,
}

impl Topics {
    pub(super) async fn connect(config: &Config) -> Result<Self> {
        let (source, target) =
            (clusters::admin(config, Side::Source).await?, clusters::target(config).await?);
        let policy = ReplicationPolicy::new(config);
        if policy.keeps_names && clusters::cluster_id(&source) == clusters::cluster_id(&target) {
            let message =
                "has the id of the target, so each record would be copied to its own topic without end";
            return Err(refusal("source.cluster.bootstrap.servers", message));
        }
        Ok(Self {
            filter: Filter::topics(config)?,
            copies_heartbeats: config.boolean("heartbeats.replication.enabled"),
            excluded_settings: Patterns::renamed(
                config,
                "config.properties.exclude",
                "config.properties.blacklist",
            )?,
            copies_defaults: choice::is(config, "use.defaults.from", "source"),
            replicas: clusters::replicas(config, "replication.factor", 2, &target),
            source,
            target,
            policy,
        })
    }

    fn is_copied(&self, topic: &str) -> bool {
        (self.filter.allows(topic) || self.copies_heartbeats && self.policy.is_heartbeats(topic))
            && !self.policy.excludes(topic)
    }

    /// Creates what the target lacks. Returns the partitions that can be copied, and why the others cannot.
    pub(super) async fn refresh(&self) -> Result<(PartitionCounts, Vec<Error>)> {
        let mut wanted = partition_counts(&self.source, "list the topics of the source").await?;
        wanted.retain(|topic, _| self.is_copied(topic));
        let there = partition_counts(&self.target, "list the topics of the target").await?;
        let (mut ready, mut problems) = (PartitionCounts::new(), Vec::new());
        for (topic, count) in wanted {
            let remote = self.policy.remote_topic(&topic);
            let existing = there.get(&remote).copied();
            let prepared = match existing {
                None => self.create(&topic, &remote, count).await,
                Some(existing) if existing < count => {
                    let more = [NewPartitions { topic: remote.clone(), total: count, assignment: None }];
                    let added = self.target.create_partitions(&more, false).await.only();
                    added.map_err(|error| failure(&format!("add partitions to {remote}"), error))
                }
                Some(_) => Ok(()),
            };
            ready.insert(topic, if prepared.is_ok() { count } else { existing.unwrap_or(0) });
            problems.extend(prepared.err());
        }
        Ok((ready, problems))
    }

    async fn create(&self, topic: &str, remote: &str, partitions: i32) -> Result<()> {
        let settings = self.settings(topic).await?;
        let configs =
            settings.iter().filter_map(|(key, value)| Some((key.clone(), value.clone()?))).collect();
        let (name, partitions) = (remote.to_owned(), Some(partitions));
        let mut new =
            NewTopic { name, partitions, replication_factor: self.replicas, configs, ..NewTopic::default() };
        let mut created = self.target.create_topic(&new, CreateOptions::default()).await;
        if created.as_ref().is_err_and(|error| error.code() == Some(ErrorCode::INVALID_CONFIG)) {
            // The source may be another product, with settings of its own. The cleanup policy cannot wait.
            new.configs.retain(|(key, _)| key == "cleanup.policy");
            created = self.target.create_topic(&new, CreateOptions::default()).await;
            if created.is_ok() {
                self.alter(remote, settings).await?;
            }
        }
        match created {
            Err(error) if error.code() != Some(ErrorCode::TOPIC_ALREADY_EXISTS) => Err(failure(
                &format!("create the topic {remote}; look at replication.factor and the rights of the user"),
                error,
            )),
            _ => Ok(()),
        }
    }

    async fn settings(&self, topic: &str) -> Result<TopicSettings> {
        let resource = [Resource::Topic(topic.to_owned())];
        let entries =
            self.source.describe_configs(&resource, &DescribeConfigsOptions::default()).await.only();
        let mut entries =
            entries.map_err(|error| failure(&format!("read the settings of {topic}"), error))?;
        entries.retain(|entry| {
            !entry.read_only && !entry.sensitive && !self.excluded_settings.matches(&entry.name)
        });
        let is_own = |source| {
            self.copies_defaults || !matches!(source, ConfigSource::Default | ConfigSource::StaticBroker)
        };
        Ok(entries
            .into_iter()
            .map(|entry| (entry.name, entry.value.filter(|_| is_own(entry.source))))
            .collect())
    }

    /// Changes the settings that differ, one by one, so that one that the target refuses does not hold up the others.
    async fn alter(&self, remote: &str, settings: TopicSettings) -> Result<()> {
        let resource = [Resource::Topic(remote.to_owned())];
        let present =
            self.target.describe_configs(&resource, &DescribeConfigsOptions::default()).await.only();
        let present = present.map_err(|error| failure(&format!("read the settings of {remote}"), error))?;
        for (key, value) in settings {
            let own = present.iter().find(|entry| entry.name == key && entry.source == ConfigSource::Topic);
            if own.and_then(|entry| entry.value.as_ref()) == value.as_ref() {
                continue;
            }
            let change = value.map_or_else(
                || ConfigChange::Delete(key.clone()),
                |value| ConfigChange::Set(key.clone(), value),
            );
            if let Err(error) =
                self.target.alter_configs(&[(resource[0].clone(), vec![change])], false).await.only()
            {
                tracing::warn!(topic = remote, setting = key, %error, "the target does not take a setting of the source");
            }
        }
        Ok(())
    }

    pub(super) async fn copy_settings(&self, topic: &str) -> Result<()> {
        self.alter(&self.policy.remote_topic(topic), self.settings(topic).await?).await
    }

    pub(super) async fn copy_acls(&self) -> Result<()> {
        let filter = AclFilter {
            resource_type: AclResourceType::Topic,
            name: None,
            pattern_type: PatternType::Literal,
            principal: None,
            host: None,
            operation: AclOperation::Any,
            permission: AclPermission::Any,
        };
        let acls = match self.source.describe_acls(&filter).await {
            Err(error) if error.code() == Some(ErrorCode::SECURITY_DISABLED) => return Ok(()),
            acls => acls.map_err(|error| failure("read the ACLs of the source", error))?,
        };
        let acls: Vec<_> = acls.into_iter().filter_map(|acl| self.remote_acl(acl)).collect();
        if acls.is_empty() {
            return Ok(());
        }
        let created = self.target.create_acls(&acls).await.all::<Vec<_>>();
        created.map(drop).map_err(|error| failure("copy ACLs to the target", error))
    }

    /// Only the mirror may write to a copy.
    fn remote_acl(&self, mut acl: AclBinding) -> Option<AclBinding> {
        match (acl.permission, acl.operation) {
            _ if !self.is_copied(&acl.pattern.name) => return None,
            (AclPermission::Allow, AclOperation::Write) => return None,
            (AclPermission::Allow, AclOperation::All) => acl.operation = AclOperation::Read,
            _ => {}
        }
        acl.pattern.name = self.policy.remote_topic(&acl.pattern.name);
        Some(acl)
    }
}

pub(super) async fn partition_counts(admin: &Admin, what: &str) -> Result<PartitionCounts> {
    let topics = admin.list_topics().await.map_err(|error| failure(what, error))?;
    Ok(topics
        .iter()
        .map(|it| (it.name.to_string(), i32::try_from(it.partitions.len()).unwrap_or(i32::MAX)))
        .collect_map())
}
