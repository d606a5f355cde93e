//! Names the resources whose settings hold the catalog of the crate `undo`.
use super::{ConfigResource, ConfigResourceType, MetadataImage};
use base::TopicId;

/// No topic can have a colon in its name.
const PREFIX: &str = "mainstem.undo:";

impl ConfigResource {
    /// Returns the resource with the facts about the deletion and the return of a topic.
    pub fn undo(id: TopicId) -> Self {
        Self::topic(format!("{PREFIX}{id}"))
    }

    /// Returns the topic's id, if this is such a resource.
    pub fn undo_topic_id(&self) -> Option<TopicId> {
        let id = self.name.strip_prefix(PREFIX)?.parse().ok()?;
        (self.resource_type == ConfigResourceType::Topic).then_some(id)
    }
}

impl MetadataImage {
    /// Returns the topics that have [such a resource](ConfigResource::undo).
    pub fn undo_topic_ids(&self) -> impl Iterator<Item = TopicId> {
        self.configs
            .range(ConfigResource::topic(PREFIX)..)
            .map_while(|(resource, _)| resource.undo_topic_id())
    }
}
