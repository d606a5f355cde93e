//! Lists the topics of the source, each with what the target has of it. It only reads.
use super::{
    OffsetMirror, requests,
    roles::{self, Conflict, Facts, Role},
};
use crate::{clusters::cluster_id, topic_settings::value_of, topics::list};
use base::CollectOrdered;
use client::{
    Admin, Topic,
    admin::{DescribeConfigsOptions, Resource},
};
use connect_api::Result;
use connector_support::kafka::failure;
use copies::{
    COPY_OF,
    ledger::{Ledger, Link, Progress},
};
use std::{collections::BTreeMap, sync::Arc};

pub(super) struct Pair {
    pub source: Arc<Topic>,
    pub target: Option<Arc<Topic>>,
    pub role: Role,
    /// The link that the copy has, or will get.
    pub link: Link,
    pub is_in_ledger: bool,
    pub progress: Option<Progress>,
}

impl Pair {
    /// Returns the target's topic while it is a copy.
    pub(super) fn copy(&self) -> Option<&Topic> {
        self.target.as_deref().filter(|_| self.role == Role::Copy)
    }
}

/// Returns the topics of the source that have a copy.
pub(super) fn copied_sources(pairs: &[Pair]) -> Vec<&Topic> {
    pairs
        .iter()
        .filter(|pair| pair.role == Role::Copy)
        .map(|pair| &*pair.source)
        .collect()
}

impl OffsetMirror {
    pub(super) async fn pairs(&self) -> Result<Vec<Pair>> {
        let topics = self.topics();
        let sources = list(&topics.source, "list the topics of the source").await?;
        let mut targets = list(&topics.target, "list the topics of the target").await?;
        let source_ledger = self.source_ledger.read(&sources).await?;
        let target_ledger = self.standby.ledger.read(&targets).await?;

        targets.retain(|topic| topics.is_copied(&topic.name));
        let origins = origins(&topics.target, &targets).await?;
        let targets = targets
            .into_iter()
            .map(|it| (it.name.clone(), it))
            .collect_map();

        let mut pairs = Vec::new();
        for source in sources.iter().filter(|it| topics.is_copied(&it.name)) {
            let origin = identity(&topics.source, source);
            let mut pair = Pair {
                source: source.clone(),
                target: targets.get(&source.name).cloned(),
                role: Role::Missing,
                link: Link {
                    origin: origin.clone(),
                    ..Link::default()
                },
                is_in_ledger: false,
                progress: None,
            };

            if let Some(target) = &pair.target {
                let facts = Facts {
                    origin: &origin,
                    copy_of: origins.get(&*target.name).map(String::as_str),
                    forward: link(&target_ledger, target, &origin),
                    backward: link(&source_ledger, source, &identity(&topics.target, target)),
                };
                pair.role = self.confirm(facts.role(), source, target).await?;
                pair.link.reversals = facts.reversals();
                if let Some(link) = facts.current_link() {
                    pair.link = link.clone();
                    pair.is_in_ledger = true;
                    pair.progress = target_ledger.progress.get(&target.id.to_string()).cloned();
                }
            }
            pairs.push(pair);
        }
        Ok(pairs)
    }

    /// Turns a role into a conflict if the target's partitions contradict it.
    async fn confirm(&self, role: Role, source: &Topic, target: &Topic) -> Result<Role> {
        let has_more = target.partitions.len() > source.partitions.len();
        let conflict = match &role {
            Role::Candidate(_) | Role::Copy if has_more => Some(Conflict::MorePartitions),
            Role::Candidate(expected) => {
                let ends = requests::ends(&self.topics().target, &[target]).await?;
                roles::check_ends(expected, ends.into_values())
            }
            _ => None,
        };
        Ok(conflict.map_or(role, Role::Conflict))
    }
}

pub(super) fn identity(admin: &Admin, topic: &Topic) -> String {
    format!("{}:{}", cluster_id(admin).unwrap_or_default(), topic.id)
}

fn link<'a>(ledger: &'a Ledger, copy: &Topic, origin: &str) -> Option<&'a Link> {
    ledger
        .links
        .get(&copy.id.to_string())
        .filter(|link| link.origin == origin)
}

/// Returns `mainstem.copy.of` of each topic that has it.
pub(super) async fn origins(
    admin: &Admin,
    topics: &[Arc<Topic>],
) -> Result<BTreeMap<String, String>> {
    let resources: Vec<_> = topics
        .iter()
        .map(|it| Resource::Topic(it.name.to_string()))
        .collect();
    let options = DescribeConfigsOptions {
        names: Some(vec![COPY_OF.to_owned()]),
        ..DescribeConfigsOptions::default()
    };

    let mut origins = BTreeMap::new();
    for (topic, settings) in admin.describe_configs(&resources, &options).await {
        let settings =
            settings.map_err(|error| failure(&format!("read the settings of {topic}"), error))?;
        if let Some(origin) = value_of(&settings, COPY_OF).filter(|origin| !origin.is_empty()) {
            origins.insert(topic.name().to_owned(), origin.to_owned());
        }
    }
    Ok(origins)
}
