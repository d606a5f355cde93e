//! Marks the copies whose topic the source has deleted. Otherwise their lack of progress would look
//! like a mirror that has stopped.
use super::{OffsetMirror, pairs::identity};
use client::ErrorCode;
use connect_api::Result;
use copies::ledger::Entry;
use std::collections::BTreeMap;

impl OffsetMirror {
    /// Also removes the mark when an undo has brought the topic back.
    pub(super) async fn mark_orphans(&self) -> Result<()> {
        let topics = self.topics();
        let sources = topics.source.list_topics().await?;
        let sources: BTreeMap<_, _> = sources
            .iter()
            .map(|topic| (&topic.name, identity(&topics.source, topic)))
            .collect();
        let targets = topics.target.list_topics().await?;
        let mut ledger = self.standby.ledger.read(&targets).await?;

        let cluster = self.source_cluster();
        ledger
            .links
            .retain(|_, link| link.source_cluster() == cluster && link.promoted_at.is_none());

        let mut entries = Vec::new();
        for copy in targets.iter().filter(|topic| topics.is_copied(&topic.name)) {
            let id = copy.id.to_string();
            let progress = ledger.progress.remove(&id);
            let Some((mut progress, link)) = progress.zip(ledger.links.get(&id)) else {
                continue;
            };

            let origin = sources.get(&copy.name);
            let is_replaced = origin.is_some_and(|origin| *origin != link.origin);
            let is_deleted = origin.is_none()
                && (progress.is_source_deleted || self.is_unknown_in_source(&copy.name).await);
            if progress.is_source_deleted != is_deleted
                || progress.is_source_replaced != is_replaced
            {
                progress.is_source_replaced = is_replaced;
                progress.is_source_deleted = is_deleted;
                entries.push(Entry::Progress(id, progress));
            }
        }
        self.standby.ledger.write(&entries).await
    }

    /// A list also lacks the topics on which the mirror has lost its rights.
    async fn is_unknown_in_source(&self, name: &str) -> bool {
        let described = self.topics().source.describe_topic(name).await;
        described.is_err_and(|error| error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION))
    }
}
