//! Limits for the topics with a prefix, in place of Kafka's policy classes (KIP-108, KIP-133).
//!
//! A rule such as `shop-*:partitions=..12` has a pattern, a key and the allowed values. For each
//! key, the most specific pattern counts, so that a rule can have exceptions. Only values that
//! change are judged: a topic that is older than a rule can still be managed.

use crate::{Properties, Scope, Type, Value};
use std::ops::RangeInclusive;

const PARTITIONS: &str = "partitions";
const REPLICAS: &str = "replicas";
/// The partitions of all topics of a pattern together. All such rules count.
const TOTAL_PARTITIONS: &str = "total.partitions";
/// In these, a negative number means "no limit". They have no effect on a topic that is only
/// compacted.
const RETENTION: [&str; 2] = ["retention.ms", "retention.bytes"];

/// The value of `mainstem.topic.rules`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicRules(Vec<Rule>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Rule {
    /// As it was written.
    text: String,
    /// The name of a topic, or a prefix without its `*`.
    name: String,
    is_prefix: bool,
    key: String,
    allowed: Allowed,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Allowed {
    Range(RangeInclusive<i64>),
    OneOf(Vec<String>),
}

/// What the rules judge of a topic.
#[derive(Clone, Debug)]
pub struct TopicShape {
    /// The number of partitions.
    pub partitions: usize,
    /// The replication factor.
    pub replicas: usize,
    /// All settings, also those that have their default.
    pub settings: Properties,
}

impl TopicRules {
    /// Whether some rule is about this topic.
    pub fn cover(&self, topic: &str) -> bool {
        self.0.iter().any(|rule| rule.covers(topic))
    }

    /// Checks a topic that is created or changed. The error is for the user.
    pub fn check(
        &self,
        topic: &str,
        old: Option<&TopicShape>,
        new: &TopicShape,
    ) -> Result<(), String> {
        let covering = || self.0.iter().filter(|rule| rule.covers(topic));
        for rule in covering() {
            let has_exception =
                covering().any(|other| other.key == rule.key && other.rank() > rule.rank());
            let old_value = old.and_then(|old| old.value(&rule.key));

            if let Some(value) = new.value(&rule.key)
                && !has_exception
                && old_value.as_ref() != Some(&value)
            {
                rule.check(&value)?;
            }
        }
        Ok(())
    }

    /// Checks that a topic may get `added` more partitions. `topics_from` lists the existing topics
    /// with their numbers of partitions, in order from a name on.
    pub fn check_total<'a, I: Iterator<Item = (&'a str, usize)>>(
        &'a self,
        topic: &str,
        added: usize,
        topics_from: impl Fn(&'a str) -> I,
    ) -> Result<(), String> {
        let totals = self.0.iter().filter(|rule| rule.key == TOTAL_PARTITIONS);
        for rule in totals.filter(|rule| added > 0 && rule.covers(topic)) {
            let existing: usize = topics_from(&rule.name)
                .take_while(|(name, _)| name.starts_with(&rule.name))
                .filter(|(name, _)| rule.covers(name))
                .map(|(_, partitions)| partitions)
                .sum();
            rule.check(&(existing + added).to_string())?;
        }
        Ok(())
    }
}

impl TopicShape {
    /// Returns `None` for a key that has no effect on this topic.
    fn value(&self, key: &str) -> Option<String> {
        let policy = self.settings.get("cleanup.policy");
        let is_only_compacted = policy.is_some_and(|policy| policy.trim() == "compact");
        // An empty policy keeps all records, whatever the retention is.
        let never_deletes = policy.is_some_and(|policy| !policy.contains("delete"));

        match key {
            PARTITIONS => Some(self.partitions.to_string()),
            REPLICAS => Some(self.replicas.to_string()),
            _ if RETENTION.contains(&key) && is_only_compacted => None,
            _ if RETENTION.contains(&key) && never_deletes => Some("-1".to_owned()),
            _ => self.settings.get(key).map(|value| value.trim().to_owned()),
        }
    }
}

impl Rule {
    fn parse(text: &str) -> Option<Self> {
        let (pattern, condition) = text.split_once(':')?;
        let (key, values) = condition.split_once('=')?;
        let (pattern, key) = (pattern.trim(), key.trim());

        let name = pattern.strip_suffix('*').unwrap_or(pattern);
        let is_legal = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
        if pattern.is_empty() || !name.chars().all(is_legal) {
            return None;
        }

        Some(Self {
            text: text.to_owned(),
            name: name.to_owned(),
            is_prefix: name != pattern,
            key: key.to_owned(),
            allowed: Allowed::parse(key, values.trim())?,
        })
    }

    /// `*` leaves out the platform's own topics, which begin with `_`.
    fn covers(&self, topic: &str) -> bool {
        match self.name.as_str() {
            "" => !topic.starts_with('_'),
            prefix if self.is_prefix => topic.starts_with(prefix),
            name => topic == name,
        }
    }

    /// It is higher for a more specific pattern.
    fn rank(&self) -> (usize, bool) {
        (self.name.len(), !self.is_prefix)
    }

    fn check(&self, value: &str) -> Result<(), String> {
        let Self { text, key, .. } = self;
        let is_allowed = match &self.allowed {
            Allowed::Range(range) => number(key, value).is_some_and(|it| range.contains(&it)),
            Allowed::OneOf(choices) => value.split(',').all(|item| {
                choices
                    .iter()
                    .any(|choice| choice.eq_ignore_ascii_case(item.trim()))
            }),
        };

        if is_allowed {
            return Ok(());
        }
        Err(format!(
            "`{key}` would be {value}, which breaks the rule `{text}`; choose an allowed value, or \
             ask an administrator to change `mainstem.topic.rules`"
        ))
    }
}

impl Allowed {
    fn parse(key: &str, values: &str) -> Option<Self> {
        if ![PARTITIONS, REPLICAS, TOTAL_PARTITIONS].contains(&key) {
            let setting = crate::lookup(Scope::Topic, key).ok()?;
            if !matches!(setting.kind, Type::Short | Type::Int | Type::Long) {
                let choices: Vec<_> = values.split('|').map(|it| it.trim().to_owned()).collect();
                let are_valid = choices.iter().all(|choice| setting.check(choice).is_ok());
                return are_valid.then_some(Self::OneOf(choices));
            }
        }

        let (min, max) = values.split_once("..").unwrap_or((values, values));
        let bound = |text: &str, open: i64| match text.trim() {
            "" => Some(open),
            text => number(key, text),
        };
        let range = bound(min, i64::MIN)?..=bound(max, i64::MAX)?;

        // A total grows from nothing, so a minimum would refuse the first topic.
        let is_reachable = key != TOTAL_PARTITIONS || *range.start() <= 1;
        (!values.is_empty() && !range.is_empty() && is_reachable).then_some(Self::Range(range))
    }
}

fn number(key: &str, text: &str) -> Option<i64> {
    let number: i64 = text.parse().ok()?;
    let is_unlimited = number < 0 && RETENTION.contains(&key);
    Some(if is_unlimited { i64::MAX } else { number })
}

impl Value for TopicRules {
    const TYPE: Type = Type::List;

    fn parse(text: &str) -> Option<Self> {
        let items = <Vec<String> as Value>::parse(text)?;
        let rules: Option<Vec<_>> = items.iter().map(|item| Rule::parse(item)).collect();
        rules.map(Self)
    }

    fn to_text(&self) -> Option<String> {
        let texts: Vec<_> = self.0.iter().map(|rule| rule.text.as_str()).collect();
        Some(texts.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_that_cannot_work_is_refused() {
        for (text, is_valid) in [
            ("", true),
            (
                "*:replicas=3, a-*:retention.ms=1..-1, a-b:partitions=..",
                true,
            ),
            ("a*:cleanup.policy=delete|compact", true),
            ("a*:cleanup.policy=remove", false),
            ("a*:partition=..3", false),
            ("a*:partitions=5..3", false),
            ("a*:partitions=", false),
            ("a*:total.partitions=50", false),
            ("a*b:partitions=1", false),
            ("a*:retention.ms=..7d", false),
        ] {
            assert_eq!(TopicRules::parse(text).is_some(), is_valid, "{text}");
        }
    }
}
