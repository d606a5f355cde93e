//! Keeps the topics of the target like those of the source: their partitions, settings and ACLs.

use super::{
    acls,
    clusters::{self, Side},
    names::{Filter, ReplicationPolicy},
    topic_settings::{Change, Rules, protects_records},
};
use base::CollectOrdered;
use client::{
    Admin, ErrorCode, Topic,
    admin::{
        AclBinding, AclFilter, ConfigChange, ConfigEntry, CreateOptions, DescribeConfigsOptions,
        NewPartitions, NewTopic, Resource,
    },
};
use connect_api::{Error, Result, config_def::Config};
use connector_support::{kafka::failure, service::refusal};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::time::{Instant, sleep};

/// How long a broker may take to learn of a new topic.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(5);
const BACKOFF: Duration = Duration::from_millis(50);

/// The number of partitions of each topic.
pub(super) type PartitionCounts = BTreeMap<String, i32>;

pub(super) struct Topics {
    pub source: Admin,
    pub target: Admin,
    pub policy: ReplicationPolicy,
    pub rules: Rules,
    filter: Filter,
    config: Config,
}

impl Topics {
    pub(super) async fn connect(config: &Config) -> Result<Self> {
        let source = clusters::admin(config, Side::Source).await?;
        let target = clusters::target(config).await?;
        let policy = ReplicationPolicy::new(config);
        if policy.keeps_names && clusters::cluster_id(&source) == clusters::cluster_id(&target) {
            let message = "has the id of the target, so each record would be copied to its own topic \
                 without end";
            return Err(refusal("source.cluster.bootstrap.servers", message));
        }
        Ok(Self {
            filter: Filter::topics(config)?,
            rules: Rules::new(config)?,
            config: config.clone(),
            source,
            target,
            policy,
        })
    }

    pub(super) fn is_copied(&self, topic: &str) -> bool {
        (self.filter.allows(topic)
            || self.config.boolean("heartbeats.replication.enabled")
                && self.policy.is_heartbeats(topic))
            && !self.policy.excludes(topic)
    }

    /// Creates what the target lacks. Returns the partitions that can be copied, and why the others
    /// cannot.
    pub(super) async fn refresh(
        &self,
        known: &PartitionCounts,
    ) -> Result<(PartitionCounts, Vec<Error>)> {
        let mut wanted = list(&self.source, "list the topics of the source").await?;
        self.filter.check(wanted.iter().map(|topic| &*topic.name))?;
        wanted.retain(|topic| self.is_copied(&topic.name));
        let there = partition_counts(&self.target, "list the topics of the target").await?;
        let mut ready = PartitionCounts::new();
        let mut problems = Vec::new();
        for topic in wanted {
            let remote = self.policy.remote_topic(&topic.name);
            let count = partition_count(&topic);
            let existing = there.get(&remote).copied();
            let is_running = known.get(&*topic.name).is_some_and(|count| *count > 0);
            let prepared = match existing {
                None => self.create(&topic, &remote).await,
                Some(_)
                    if self.policy.is_move
                        && !is_running
                        && self.config.boolean("sync.topic.configs.enabled") =>
                {
                    self.copy_settings(&topic.name).await
                }
                Some(_) => Ok(()),
            };

            let mut usable = if prepared.is_ok() { count } else { 0 };
            problems.extend(prepared.err());
            if let Some(existing) = existing.filter(|existing| *existing < usable) {
                let more = [NewPartitions {
                    topic: remote.clone(),
                    total: count,
                    assignment: None,
                }];
                if let Err(error) = self.target.create_partitions(&more, false).await.only() {
                    problems.push(failure(&format!("add partitions to {remote}"), error));
                    usable = existing;
                }
            }
            ready.insert(topic.name.to_string(), usable);
        }
        Ok((ready, problems))
    }

    async fn create(&self, topic: &Topic, remote: &str) -> Result<()> {
        let own = self
            .rules
            .while_copying(&settings(&self.source, &topic.name).await?, &[]);
        let replicas = if self.policy.is_move {
            replication_factor(topic).max(2)
        } else {
            2
        };
        let mut new = NewTopic {
            name: remote.to_owned(),
            partitions: Some(partition_count(topic)),
            replication_factor: clusters::replicas(
                &self.config,
                "replication.factor",
                replicas,
                &self.target,
            ),
            configs: own
                .into_iter()
                .filter_map(|(key, value)| Some((key, value?)))
                .collect(),
            ..NewTopic::default()
        };

        let mut created = self
            .target
            .create_topic(&new, CreateOptions::default())
            .await;
        let is_refused = created
            .as_ref()
            .is_err_and(|error| error.code() == Some(ErrorCode::INVALID_CONFIG));

        if is_refused {
            // The source may be another product, with settings of its own. The cleanup policy
            // cannot wait.
            new.configs.retain(|(key, _)| key == "cleanup.policy");
            created = self
                .target
                .create_topic(&new, CreateOptions::default())
                .await;
        }

        match created {
            Err(error) if error.code() != Some(ErrorCode::TOPIC_ALREADY_EXISTS) => Err(failure(
                &format!(
                    "create the topic {remote}; look at replication.factor and the rights of the \
                     user"
                ),
                error,
            )),
            _ if is_refused || self.policy.is_move => self.copy_settings(&topic.name).await,
            _ => Ok(()),
        }
    }

    /// Changes the settings that differ, one by one, so that one that the target refuses does not
    /// hold up the others.
    pub(super) async fn copy_settings(&self, topic: &str) -> Result<()> {
        let remote = self.policy.remote_topic(topic);
        let mut result = Ok(());
        let wanted = settings(&self.source, topic).await?;
        let present = settings(&self.target, &remote).await?;
        for change in self.rules.while_copying(&wanted, &present) {
            let is_needed = self.policy.is_move && protects_records(&change.0);
            match self.alter(&remote, change).await {
                Err(error) if is_needed => result = Err(error),
                Err(error) => {
                    tracing::warn!(
                        error = error.trace(),
                        "the target does not take a setting of the source"
                    );
                }
                Ok(()) => {}
            }
        }
        result
    }

    pub(super) async fn alter(&self, remote: &str, change: Change) -> Result<()> {
        alter(&self.target, Resource::Topic(remote.to_owned()), change).await
    }

    pub(super) async fn copy_acls(&self, topics: &PartitionCounts) -> Result<()> {
        let source = all_acls(&self.source, "read the ACLs of the source")
            .await?
            .unwrap_or_default();
        let topics: Vec<&str> = topics.keys().map(String::as_str).collect();
        self.create_acls(
            self.acls_while_copying(&source, &topics)
                .into_iter()
                .collect(),
        )
        .await
    }

    pub(super) fn acls_while_copying(
        &self,
        source: &[AclBinding],
        topics: &[&str],
    ) -> BTreeSet<AclBinding> {
        acls::while_copying(source, topics, &|topic| {
            self.is_copied(topic)
                .then(|| self.policy.remote_topic(topic))
        })
    }

    /// Creates no allow unless all denies exist.
    pub(super) async fn create_acls(&self, acls: Vec<AclBinding>) -> Result<()> {
        let (denies, allows): (Vec<_>, Vec<_>) = acls.into_iter().partition(acls::is_deny);
        for acls in [denies, allows] {
            if !acls.is_empty() {
                let created = self.target.create_acls(&acls).await.all::<Vec<_>>();
                created.map_err(|error| failure("copy ACLs to the target", error))?;
            }
        }
        Ok(())
    }
}

pub(super) async fn alter(admin: &Admin, resource: Resource, (key, value): Change) -> Result<()> {
    let owner = Some(resource.name()).filter(|name| !name.is_empty());
    let what = format!("change {key} of {}", owner.unwrap_or("the cluster"));
    let change = match value {
        Some(value) => ConfigChange::Set(key, value),
        None => ConfigChange::Delete(key),
    };
    let altered = admin
        .alter_configs(&[(resource, vec![change])], false)
        .await;
    altered.only().map_err(|error| failure(&what, error))
}

/// Returns `None` for a cluster without an authorizer.
pub(super) async fn all_acls(admin: &Admin, what: &str) -> Result<Option<Vec<AclBinding>>> {
    match admin.describe_acls(&AclFilter::any()).await {
        Err(error) if error.code() == Some(ErrorCode::SECURITY_DISABLED) => Ok(None),
        acls => acls.map(Some).map_err(|error| failure(what, error)),
    }
}

pub(super) async fn settings(admin: &Admin, topic: &str) -> Result<Vec<ConfigEntry>> {
    let resource = [Resource::Topic(topic.to_owned())];
    let deadline = Instant::now() + PROPAGATION_TIMEOUT;
    loop {
        match admin
            .describe_configs(&resource, &DescribeConfigsOptions::default())
            .await
            .only()
        {
            Err(error)
                if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
                    && Instant::now() < deadline =>
            {
                sleep(BACKOFF).await;
            }
            entries => {
                return entries
                    .map_err(|error| failure(&format!("read the settings of {topic}"), error));
            }
        }
    }
}

pub(super) async fn list(admin: &Admin, what: &str) -> Result<Vec<Arc<Topic>>> {
    admin
        .list_topics()
        .await
        .map_err(|error| failure(what, error))
}

pub(super) async fn partition_counts(admin: &Admin, what: &str) -> Result<PartitionCounts> {
    Ok(list(admin, what)
        .await?
        .iter()
        .map(|it| (it.name.to_string(), partition_count(it)))
        .collect_map())
}

pub(super) fn partition_count(topic: &Topic) -> i32 {
    i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX)
}

/// A partition that is being moved has more replicas than it keeps.
pub(super) fn replication_factor(topic: &Topic) -> i16 {
    let fewest = topic
        .partitions
        .iter()
        .map(|partition| partition.replicas.len())
        .min();
    fewest.and_then(|count| count.try_into().ok()).unwrap_or(1)
}
