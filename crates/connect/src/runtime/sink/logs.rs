//! Knows to which logs the offsets of a sink belong, and stores that in the metadata of its
//! commits.

use crate::{
    Result,
    config_def::Config,
    loss::{AcceptedLosses, CommittedPosition, TopicChange, TopicIdentity},
    runtime::offsets::OffsetStore,
};
use base::CollectOrdered;
use client::{
    Admin, Cluster, Metadata, OnUnknownTopic, TopicId, TopicPartition,
    admin::{CommittedOffset, IsolationLevel, OffsetSpec},
    consumer::{OnOutOfRange, Position},
    restores::{cluster_restores_between, highest_epoch},
};
use serde_json::{Value, json};
use std::{collections::BTreeMap, sync::Arc};

pub(crate) struct Logs {
    pub(super) cluster: Cluster,
    /// The worker's store, which has the topic ids that earlier tasks have seen.
    pub(super) store: Arc<dyn OffsetStore>,
    /// The topics that were not compared with those yet.
    new_identities: Vec<(Arc<str>, TopicIdentity)>,
    /// The id that each topic had when its partitions were assigned.
    ids: BTreeMap<Arc<str>, TopicId>,
    /// The newest metadata that agrees with them.
    checked: Arc<Metadata>,
    /// Whether records that Kafka has deleted before the sink wrote them are a loss.
    pub(super) fails_on_deletion: bool,
    /// `auto.offset.reset`
    pub(super) reset: OnOutOfRange,
    pub(super) accepted: AcceptedLosses,
}

impl Logs {
    pub(crate) fn new(
        cluster: Cluster,
        store: Arc<dyn OffsetStore>,
        reset: OnOutOfRange,
        config: &Config,
        accepted: AcceptedLosses,
    ) -> Self {
        let fails_on_deletion = config.lowercase("errors.deleted.records") == "fail";
        Self {
            checked: cluster.metadata(),
            cluster,
            store,
            new_identities: Vec::new(),
            ids: BTreeMap::new(),
            fails_on_deletion,
            reset,
            accepted,
        }
    }

    /// Looks up the id of a topic, unless it is known.
    pub(super) async fn identify(&mut self, topic: &Arc<str>) -> Result<TopicIdentity> {
        if !self.ids.contains_key(topic) {
            let id = match self.cluster.fresh_topic(topic, OnUnknownTopic::Fail).await {
                Err(client::Error::UnknownTopic(_)) => TopicId::NONE,
                found => found?.id,
            };
            self.ids.insert(topic.clone(), id);
            if !id.is_none() {
                self.new_identities
                    .push((topic.clone(), self.identity(topic)));
            }
        }
        Ok(self.identity(topic))
    }

    pub(super) fn take_new_identities(&mut self) -> Vec<(Arc<str>, TopicIdentity)> {
        std::mem::take(&mut self.new_identities)
    }

    /// Forgets the id of a topic, and returns it.
    pub(super) fn forget(&mut self, topic: &str) -> TopicId {
        self.ids.remove(topic).unwrap_or(TopicId::NONE)
    }

    pub(super) fn partition_count(&self, topic: &str) -> usize {
        self.cluster
            .metadata()
            .topics
            .get(topic)
            .map_or(0, |topic| topic.partitions.len())
    }

    /// Returns how often the cluster was restored from a backup that had this topic.
    pub(super) fn cluster_restores(&self, topic: &str) -> i32 {
        let metadata = self.cluster.metadata();
        let epoch = metadata.topics.get(topic).map_or(0, |it| highest_epoch(it));
        cluster_restores_between(0, epoch)
    }

    pub(super) fn identity(&self, topic: &str) -> TopicIdentity {
        let topic_id = self
            .ids
            .get(topic)
            .filter(|id| !id.is_none())
            .map(ToString::to_string);
        TopicIdentity {
            cluster_id: self.cluster.metadata().cluster_id.clone(),
            topic_id,
        }
    }

    /// Returns a topic that has another id now.
    pub(super) fn recreated(&mut self) -> Option<Arc<str>> {
        let metadata = self.cluster.metadata();
        if Arc::ptr_eq(&metadata, &self.checked) {
            return None;
        }
        let topic = self
            .ids
            .keys()
            .find(|topic| self.is_recreated(topic))
            .cloned();
        if topic.is_none() {
            self.checked = metadata;
        }
        topic
    }

    pub(super) fn is_recreated(&self, topic: &str) -> bool {
        let present = self
            .cluster
            .metadata()
            .topics
            .get(topic)
            .map(|topic| topic.id);
        present
            .zip(self.ids.get(topic))
            .is_some_and(|(present, known)| {
                !present.is_none() && !known.is_none() && present != *known
            })
    }

    /// Returns the commit of a position. `note` is one more member for its metadata.
    pub(super) fn commit(
        &self,
        at: &TopicPartition,
        position: Position,
        note: Option<(&str, Value)>,
    ) -> CommittedOffset {
        let mut metadata = json!(self.identity(&at.topic));
        if let Some((name, value)) = note {
            metadata[name] = value;
        }
        CommittedOffset {
            offset: position.offset,
            leader_epoch: position.leader_epoch.unwrap_or(-1),
            metadata: metadata.to_string(),
        }
    }

    /// Reads a commit. `None` if it was made for an earlier topic of this name.
    pub(super) fn position(
        &self,
        at: &TopicPartition,
        commit: &CommittedOffset,
    ) -> Result<Option<CommittedPosition>> {
        let metadata: Value = serde_json::from_str(&commit.metadata).unwrap_or_default();
        let text = |name: &str| metadata[name].as_str().map(str::to_owned);
        let mut position = CommittedPosition::default();
        position.offset = commit.offset;
        match self.identity(&at.topic).change_since(&TopicIdentity {
            cluster_id: text("cluster_id"),
            topic_id: text("topic_id"),
        }) {
            Some(TopicChange::Recreated) => return Ok(None),
            // A mirror translates the offset, and copies the metadata.
            Some(TopicChange::OtherCluster) => {}
            None => {
                (position.bookmark, position.is_truncated) =
                    (text(BOOKMARK), metadata[TRUNCATED].is_string());
            }
        }

        if let Some(id) =
            text(TRUNCATED).filter(|_| position.is_truncated && metadata[COPIED] == true)
        {
            let message = format!(
                "`{}` was restored from a backup with new offsets, so the sink can repeat records, \
                 and overwrite what its target keeps by offset",
                at.topic
            );
            self.accepted.check(&id, &message)?;
        }

        // The worker may have ended between that commit and storing the loss.
        if let Some(id) = text(TRUNCATED).filter(|_| position.is_truncated) {
            self.accepted.check(
                &id,
                &format!(
                    "the log of {at} has lost its end; the sink would go on at offset {}",
                    commit.offset
                ),
            )?;
        }
        Ok(Some(position))
    }
}

pub(super) const BOOKMARK: &str = "bookmark";
/// The member with the id of the loss for which the group was moved back.
pub(super) const TRUNCATED: &str = "truncated";
/// The member by which `mainstem backup restore-topic` says that this loss is a copied topic.
const COPIED: &str = "copied";

/// How long a task waits for an answer that it can do without.
const TIMEOUT: std::time::Duration = std::time::Duration::from_secs(2);

/// Gives the positions with a bookmark their log end offsets. A partition without a leader must not
/// hold up the others, so they can stay unknown.
pub(super) async fn add_log_ends(
    cluster: &Cluster,
    positions: &mut [(TopicPartition, CommittedPosition)],
) {
    let requested = positions
        .iter()
        .filter(|(_, position)| position.bookmark.is_some())
        .map(|(at, _)| (at.clone(), OffsetSpec::Latest))
        .collect_map();
    if requested.is_empty() {
        return;
    }

    let admin = Admin::new(cluster);
    let listed = admin.list_offsets(&requested, IsolationLevel::ReadUncommitted);
    let Ok(listed) = tokio::time::timeout(TIMEOUT, listed).await else {
        return;
    };
    let ends = listed
        .into_iter()
        .filter_map(|(at, end)| Some((at, end.ok()?.offset?)))
        .collect_map();
    for (at, position) in positions {
        position.log_end_offset = ends.get(&*at).copied();
    }
}

/// Returns the topics that do not exist. It returns none if the cluster does not tell at once.
pub(super) async fn unknown_topics(cluster: &Cluster, topics: &[String]) -> Vec<String> {
    let mut unknown = Vec::new();
    for topic in topics {
        let lookup = cluster.fresh_topic(topic, OnUnknownTopic::Fail);
        match tokio::time::timeout(TIMEOUT, lookup).await {
            Ok(Err(client::Error::UnknownTopic(_))) => unknown.push(topic.clone()),
            Ok(Ok(_)) => {}
            _ => return Vec::new(),
        }
    }
    unknown
}

/// Returns what a sink waits for, if its pattern matches no topic.
pub(super) async fn unmatched(cluster: &Cluster, pattern: &str) -> Option<String> {
    let compiled = client::TopicPattern::new(pattern).ok()?;
    let topics = cluster.all_topics().await.ok()?;
    let has_match = topics
        .iter()
        .any(|it| compiled.is_match(&it.name).unwrap_or(true));
    (!has_match).then(|| format!("a topic that matches {pattern}"))
}
