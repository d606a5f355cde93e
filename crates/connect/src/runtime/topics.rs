//! Creates the topics of a source connector with the settings that it has for them (KIP-158).
//!
//! Without such settings, the broker creates topics by itself, if it may.
use super::{
    context::WorkerContext,
    guard::{Guard, of_record},
};
use crate::{Error, Result, config_def::Settings, settings::connector};
use client::{
    Admin, TopicPattern,
    admin::{CreateOptions, NewTopic},
};
use std::{collections::BTreeSet, sync::Arc};
use tokio::sync::mpsc::UnboundedSender;

/// Which settings new topics get. The first group that includes a topic counts, and `default` is
/// the last one.
#[derive(Debug, Default)]
pub(crate) struct TopicRules(Vec<Rule>);

#[derive(Debug)]
struct Rule {
    include: Vec<TopicPattern>,
    exclude: Vec<TopicPattern>,
    partitions: Option<i32>,
    replication_factor: Option<i16>,
    configs: Vec<(String, String)>,
}

impl TopicRules {
    pub(crate) fn new(connector: &Settings) -> Result<Self> {
        let groups = connector
            .get("topic.creation.groups")
            .map_or("", String::as_str);
        let groups = groups
            .split(',')
            .map(str::trim)
            .filter(|name| !name.is_empty() && *name != "default");
        let mut rules = Vec::new();

        for group in groups.chain(["default"]) {
            let own =
                crate::config_def::with_prefix(connector, &format!("topic.creation.{group}."));
            if own.is_empty() && group == "default" {
                continue;
            }

            let definition = connector::topic_creation(group);
            let config = definition.parse(&own)?;
            let patterns = |key: &str| {
                let known = definition.get(key).map_or(&[][..], |_| config.list(key));
                known
                    .iter()
                    .map(|pattern| TopicPattern::new(pattern))
                    .collect::<Result<Vec<_>, _>>()
            };

            let positive = |key: &str| Some(config.int(key)).filter(|number| *number > 0);
            let is_config = |key: &&String| definition.get(key).is_none();
            rules.push(Rule {
                include: patterns("include")?,
                exclude: patterns("exclude")?,
                partitions: positive("partitions").and_then(|number| number.try_into().ok()),
                replication_factor: positive("replication.factor")
                    .and_then(|number| number.try_into().ok()),
                configs: own
                    .keys()
                    .filter(is_config)
                    .map(|key| (key.clone(), own[key].clone()))
                    .collect(),
            });
        }
        Ok(Self(rules))
    }

    fn rule(&self, topic: &str) -> Result<Option<&Rule>> {
        for rule in &self.0 {
            let matches = |patterns: &[TopicPattern]| -> Result<bool> {
                for pattern in patterns {
                    if pattern.is_match(topic)? {
                        return Ok(true);
                    }
                }
                Ok(false)
            };
            if (rule.include.is_empty() || matches(&rule.include)?) && !matches(&rule.exclude)? {
                return Ok(Some(rule));
            }
        }
        Ok(None)
    }
}

/// The topics that a task writes to.
pub(crate) struct Topics {
    guard: Guard,
    rules: TopicRules,
    admin: Option<Admin>,
    known: BTreeSet<Arc<str>>,
    last: Option<Arc<str>>,
    /// Gets each topic before its first record.
    new_topics: UnboundedSender<Arc<str>>,
}

impl Topics {
    /// Connects only if the connector has an owner, or rules for its topics.
    pub(crate) async fn open(
        shared: &WorkerContext,
        connector: &Settings,
        guard: &Guard,
        new_topics: UnboundedSender<Arc<str>>,
    ) -> Result<Self> {
        let rules = if shared.defaults.is_topic_creation_disabled {
            TopicRules::default()
        } else {
            TopicRules::new(connector)?
        };
        let admin = if !rules.0.is_empty() {
            Some(shared.clients.admin(connector).await?)
        } else if guard.has_owner() {
            Some(Admin::new(
                &shared.clients.producer_cluster(connector).await?,
            ))
        } else {
            None
        };
        Ok(Self {
            guard: guard.clone(),
            rules,
            admin,
            known: BTreeSet::new(),
            last: None,
            new_topics,
        })
    }

    /// Creates a topic before its first record, if there is a rule for it. Returns whether the
    /// topic is new to this task.
    pub(crate) async fn prepare(&mut self, topic: &Arc<str>) -> Result<bool> {
        if self
            .last
            .as_ref()
            .is_some_and(|last| Arc::ptr_eq(last, topic) || last == topic)
        {
            return Ok(false);
        }

        self.last = Some(topic.clone());
        if self.known.contains(topic) {
            return Ok(false);
        }

        self.guard
            .require(web::Operation::Write.on_topic(&**topic))?;
        if let Some(admin) = &self.admin {
            self.guard
                .require_topic(admin, topic)
                .await
                .map_err(of_record)?;
            if let Some(rule) = self.rules.rule(topic)? {
                create(admin, topic, rule).await?;
            }
        }

        self.known.insert(topic.clone());
        // The receiver ends only with the task.
        let _ = self.new_topics.send(topic.clone());
        Ok(true)
    }
}

async fn create(admin: &Admin, topic: &str, rule: &Rule) -> Result<()> {
    if admin.describe_topic(topic).await.is_ok() {
        return Ok(());
    }
    let new = NewTopic {
        name: topic.to_owned(),
        partitions: rule.partitions,
        replication_factor: rule.replication_factor,
        configs: rule.configs.clone(),
        ..NewTopic::default()
    };
    let created = create_unless_exists(admin, &new).await;
    created
        .map(drop)
        .map_err(|error| Error::new(format!("cannot create the topic {topic}")).because(error))
}

/// Returns the next step after a failure to create a topic, which is `otherwise` unless a right is
/// missing.
pub(crate) fn creation_advice<'a>(error: &client::Error, otherwise: &'a str) -> &'a str {
    match error.code() {
        Some(client::ErrorCode::TOPIC_AUTHORIZATION_FAILED) => {
            "allow the worker's user `create,read,write,describe-configs` on it"
        }
        _ => otherwise,
    }
}

/// Creates a topic. Returns `false` if it exists, for example because another task was faster.
pub(crate) async fn create_unless_exists(
    admin: &Admin,
    topic: &NewTopic,
) -> Result<bool, client::Error> {
    match admin.create_topic(topic, CreateOptions::default()).await {
        Ok(_) => {
            tracing::info!(topic = topic.name, "created the topic");
            Ok(true)
        }
        Err(client::Error::Refused {
            code: client::ErrorCode::TOPIC_ALREADY_EXISTS,
            ..
        }) => Ok(false),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_group_that_includes_a_topic_counts() {
        let settings = [
            ("topic.creation.groups", "logs"),
            ("topic.creation.logs.include", "log-.*, trace"),
            ("topic.creation.logs.exclude", "log-x"),
            ("topic.creation.logs.partitions", "3"),
            ("topic.creation.logs.cleanup.policy", "compact"),
            ("topic.creation.default.partitions", "1"),
            ("topic.creation.default.replication.factor", "-1"),
        ];

        let settings = settings
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into();
        let rules = TopicRules::new(&settings).unwrap();
        for (topic, partitions, configs) in [
            ("log-a", 3, 1),
            ("trace", 3, 1),
            ("log-x", 1, 0),
            ("other", 1, 0),
        ] {
            let rule = rules.rule(topic).unwrap().unwrap();
            assert_eq!(
                (rule.partitions, rule.configs.len()),
                (Some(partitions), configs),
                "{topic}"
            );
            assert_eq!(rule.replication_factor, None);
        }

        assert!(
            TopicRules::new(&Settings::new())
                .unwrap()
                .rule("other")
                .unwrap()
                .is_none()
        );
    }
}
