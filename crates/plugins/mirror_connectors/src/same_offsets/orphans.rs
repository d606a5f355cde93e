//! Marks the copies whose topic the source has deleted. Otherwise their lack of progress would look
//! like a mirror that has stopped.
use super::OffsetMirror;
use client::ErrorCode;
use connect_api::Result;
use copies::ledger::Entry;
use std::collections::BTreeSet;

impl OffsetMirror {
    /// Also removes the mark when the source has a topic of that name again.
    pub(super) async fn mark_orphans(&self) -> Result<()> {
        let topics = self.topics();
        let sources = topics.source.list_topics().await?;
        let sources: BTreeSet<_> = sources.iter().map(|topic| &topic.name).collect();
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
            let Some(mut progress) = progress.filter(|_| ledger.links.contains_key(&id)) else {
                continue;
            };

            let is_deleted = !sources.contains(&copy.name)
                && (progress.is_source_deleted || self.is_unknown_in_source(&copy.name).await);
            if progress.is_source_deleted != is_deleted {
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
