//! Which topics were deleted on purpose.
//!
//! A node that finds a log without a topic must know whether the topic was deleted, just before a
//! crash perhaps, or whether it is the metadata that lacks something. Only a record of the deletion
//! is proof. The list is not part of a snapshot: a log that is still there by then is kept, which
//! is the smaller mistake.
use base::TopicId;
use imbl::{OrdSet, Vector};

/// Most ids that are remembered.
const MAX_IDS: usize = 100_000;

#[derive(Clone, Debug, Default)]
pub(crate) struct DeletedTopics {
    ids: OrdSet<TopicId>,
    /// Oldest first.
    order: Vector<TopicId>,
}

/// Images are equal if clusters are, however they came to be so.
impl PartialEq for DeletedTopics {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl DeletedTopics {
    pub(crate) fn add(&mut self, id: TopicId) {
        if self.order.len() == MAX_IDS
            && let Some(oldest) = self.order.pop_front()
        {
            self.ids.remove(&oldest);
        }
        if self.ids.insert(id).is_none() {
            self.order.push_back(id);
        }
    }

    pub(crate) fn contains(&self, id: TopicId) -> bool {
        self.ids.contains(&id)
    }
}
