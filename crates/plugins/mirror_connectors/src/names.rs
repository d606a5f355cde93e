//! Pure: which topics and groups are copied, and the names of topics in the target.

use client::TopicPartition;
use connect_api::{Error, Result, config_def::Config};
use connector_support::service::refusal;
use java::regex::AnchoredPattern;

pub(super) const HEARTBEATS: &str = "heartbeats";

/// Regular expressions, of which one must match a whole name.
pub(super) struct Patterns(Vec<AnchoredPattern>);

impl Patterns {
    pub(super) fn new(config: &Config, key: &str) -> Result<Self> {
        let compile = |text: &String| {
            AnchoredPattern::new(text)
                .map_err(|error| refusal(key, format!("has `{text}`: {error}")))
        };
        config
            .list(key)
            .iter()
            .map(compile)
            .collect::<Result<_>>()
            .map(Self)
    }

    /// Reads a setting that had another name.
    pub(super) fn renamed(config: &Config, key: &str, old: &str) -> Result<Self> {
        let has = |key| config.settings().contains_key(key);
        Self::new(config, if has(old) && !has(key) { old } else { key })
    }

    pub(super) fn purged_topics(config: &Config) -> Result<Self> {
        Self::new(config, "mainstem.purged.topics")
    }

    pub(super) fn matches(&self, name: &str) -> bool {
        self.0.iter().any(|pattern| {
            let matched = pattern.matches(name);
            matched
                .inspect_err(|error| tracing::warn!(name, %error, "a pattern cannot be applied"))
                .unwrap_or(false)
        })
    }

    /// Fails if an expression cannot be tried on a name, because backtracking is limited.
    fn check(&self, name: &str) -> Result<()> {
        for pattern in &self.0 {
            pattern.matches(name).map_err(|error| {
                Error::new(format!(
                    "the pattern `{}` cannot be tried on `{name}`: {error}; write a simpler one",
                    pattern.as_str()
                ))
            })?;
        }
        Ok(())
    }
}

pub(super) struct Filter {
    include: Patterns,
    exclude: Patterns,
}

impl Filter {
    pub(super) fn topics(config: &Config) -> Result<Self> {
        let exclude = Patterns::renamed(config, "topics.exclude", "topics.blacklist")?;
        Ok(Self {
            include: Patterns::new(config, "topics")?,
            exclude,
        })
    }

    pub(super) fn groups(config: &Config) -> Result<Self> {
        let exclude = Patterns::renamed(config, "groups.exclude", "groups.blacklist")?;
        Ok(Self {
            include: Patterns::new(config, "groups")?,
            exclude,
        })
    }

    pub(super) fn allows(&self, name: &str) -> bool {
        self.include.matches(name) && !self.exclude.matches(name)
    }

    /// Fails if [`Filter::allows`] would have to guess for one of these names.
    pub(super) fn check<'a>(&self, names: impl IntoIterator<Item = &'a str>) -> Result<()> {
        names.into_iter().try_for_each(|name| {
            self.include.check(name)?;
            self.exclude.check(name)
        })
    }
}

pub(super) struct ReplicationPolicy {
    pub source: String,
    pub target: String,
    pub keeps_names: bool,
    pub is_move: bool,
    separator: String,
    internal_separator: String,
}

impl ReplicationPolicy {
    pub(super) fn new(config: &Config) -> Self {
        let separator = config.string("replication.policy.separator");
        let is_internal = config.boolean("replication.policy.internal.topic.separator.enabled");
        Self {
            source: config.string("source.cluster.alias").to_owned(),
            target: config.string("target.cluster.alias").to_owned(),
            keeps_names: config
                .string("replication.policy.class")
                .ends_with("IdentityReplicationPolicy"),
            is_move: config.boolean("mainstem.move"),
            separator: separator.to_owned(),
            internal_separator: if is_internal { separator } else { "." }.to_owned(),
        }
    }

    /// Whether the copy of a topic has the alias in its name. Heartbeats do, or two flows would
    /// share a topic.
    fn has_alias(&self, topic: &str) -> bool {
        !self.keeps_names || topic.ends_with(HEARTBEATS) && !self.is_move
    }

    pub(super) fn only_move_keeps_name(&self, topic: &str) -> bool {
        topic.ends_with(HEARTBEATS) && !self.has_alias(topic)
    }

    pub(super) fn remote_partition(&self, at: &TopicPartition) -> TopicPartition {
        TopicPartition::new(self.remote_topic(&at.topic), at.partition)
    }

    pub(super) fn remote_topic(&self, topic: &str) -> String {
        if self.has_alias(topic) {
            format!("{}{}{topic}", self.source, self.separator)
        } else {
            topic.to_owned()
        }
    }

    /// Returns the aliases at the beginning of a name, and the rest.
    fn split<'a>(&self, topic: &'a str) -> (Vec<&'a str>, &'a str) {
        if self.separator.is_empty() || !self.has_alias(topic) {
            return (Vec::new(), topic);
        }
        let mut parts: Vec<&str> = topic.split(self.separator.as_str()).collect();
        let last = parts.pop().unwrap_or_default();
        (parts, last)
    }

    pub(super) fn is_heartbeats(&self, topic: &str) -> bool {
        !self.is_move && self.split(topic).1 == HEARTBEATS
    }

    /// Whether a topic is never copied: it is internal, or it has come from the target.
    pub(super) fn excludes(&self, topic: &str) -> bool {
        let is_of_mirror = topic.starts_with("mm2")
            && topic.ends_with(&format!("{}internal", self.internal_separator))
            || topic.starts_with("mm2-") && topic.ends_with(".internal")
            || topic.ends_with(&self.internal(&["", "checkpoints"]));
        is_of_mirror
            || topic.starts_with("__")
            || topic.starts_with('.')
            || self.split(topic).0.contains(&&*self.target)
    }

    fn internal(&self, parts: &[&str]) -> String {
        [parts, &["internal"]]
            .concat()
            .join(&self.internal_separator)
    }

    pub(super) fn checkpoints_topic(&self) -> String {
        self.internal(&[&self.source, "checkpoints"])
    }

    /// The name has the alias of the cluster that does not hold the topic.
    pub(super) fn offset_syncs_topic(&self, is_in_source: bool) -> String {
        self.internal(&[
            "mm2-offset-syncs",
            if is_in_source {
                &self.target
            } else {
                &self.source
            },
        ])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(keeps_names: bool) -> ReplicationPolicy {
        let [source, target, separator, internal_separator] =
            ["a", "b", ".", "."].map(str::to_owned);
        ReplicationPolicy {
            source,
            target,
            keeps_names,
            is_move: false,
            separator,
            internal_separator,
        }
    }

    #[test]
    fn no_topic_returns_to_its_cluster() {
        for topic in [
            "b.orders",
            "c.b.orders",
            "__consumer_offsets",
            "mm2-offsets.b.internal",
            "c.checkpoints.internal",
        ] {
            assert!(policy(false).excludes(topic), "{topic}");
        }

        for topic in [
            "orders",
            "c.orders",
            "orders.b",
            "orders.internal",
            "_schemas",
        ] {
            assert!(!policy(false).excludes(topic), "{topic}");
        }
        assert!(!policy(true).excludes("b.orders") && policy(true).excludes("b.heartbeats"));
    }

    #[test]
    fn heartbeats_get_the_alias_with_both_policies() {
        let names = |keeps_names| {
            ["orders", "heartbeats"].map(|topic| policy(keeps_names).remote_topic(topic))
        };
        assert_eq!(names(false), ["a.orders", "a.heartbeats"]);
        assert_eq!(names(true), ["orders", "a.heartbeats"]);
    }
}
