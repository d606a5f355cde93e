//! Pure: finds the topics of sources that read by a pattern.

use super::{PlanKind, SourceTopic, Topology};
use crate::model::error::Error;
use base::CollectOrdered;
use java::regex::AnchoredPattern;
use std::{collections::BTreeSet, sync::Arc};

/// A regular expression that the whole name of a topic must match.
#[derive(Clone)]
pub(crate) struct TopicPattern(Arc<AnchoredPattern>);

impl TopicPattern {
    pub(crate) fn new(text: &str) -> Result<Self, String> {
        let pattern = AnchoredPattern::new(text);
        let pattern =
            pattern.map_err(|error| format!("the topic pattern `{text}` is not valid: {error}"))?;
        Ok(Self(Arc::new(pattern)))
    }

    pub(crate) fn as_str(&self) -> &str {
        self.0.as_str()
    }

    fn matches(&self, topic: &str) -> Result<bool, Error> {
        self.0.matches(topic).map_err(|error| {
            let problem = format!(
                "the pattern `{}` cannot be tried on `{topic}`: {error}",
                self.as_str()
            );
            Error::Topology(vec![problem])
        })
    }
}

impl Topology {
    /// Whether a source reads the topics that match a pattern.
    pub fn has_patterns(&self) -> bool {
        self.0.nodes.iter().any(|node| {
            matches!(
                node.kind,
                PlanKind::Source {
                    pattern: Some(_),
                    ..
                }
            )
        })
    }

    /// The same topology, in which each source with a pattern reads those of `topics` that match
    /// it.
    ///
    /// No pattern matches the application's own topics, or those whose names begin with `__`. Fails
    /// if two sources would read the same topic.
    pub fn matching(&self, application_id: &str, topics: &[Arc<str>]) -> Result<Self, Error> {
        let mut candidates: BTreeSet<&Arc<str>> = topics
            .iter()
            .filter(|name| !name.starts_with("__"))
            .collect_set();
        for part in self.subtopologies(application_id) {
            let changelogs = part.changelogs.iter().map(|changelog| &changelog.topic);
            for own in changelogs.chain(&part.repartition_sinks) {
                candidates.remove(own);
            }
        }

        let mut plan = (*self.0).clone();
        let mut read = BTreeSet::new();
        for node in plan.nodes.iter_mut().filter(|node| node.make.is_some()) {
            let PlanKind::Source {
                topics, pattern, ..
            } = &mut node.kind
            else {
                continue;
            };

            if let Some(pattern) = pattern {
                topics.clear();
                for topic in &candidates {
                    if pattern.matches(topic)? {
                        topics.push(SourceTopic::external(topic));
                    }
                }
            }

            if let Some(twice) = topics
                .iter()
                .find(|topic| !read.insert(topic.full_name(application_id)))
            {
                let problem = format!(
                    "two sources read the topic `{}`; narrow the pattern",
                    twice.name
                );
                return Err(Error::Topology(vec![problem]));
            }
        }
        Ok(Self(Arc::new(plan)))
    }
}
