//! The compression of single topics, for programs that copy records and want to keep it.

use records::{Codec, Compression};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, PoisonError},
};

/// The compression of each topic. Clones share it. See
/// [`Producer::use_topic_codecs`](super::Producer::use_topic_codecs).
#[derive(Clone, Debug, Default)]
pub struct TopicCodecs(Arc<Mutex<HashMap<Arc<str>, Compression>>>);

impl TopicCodecs {
    /// Sets the compression of the batches that begin from now on.
    pub fn set(&self, topic: Arc<str>, compression: Compression) {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(topic, compression);
    }

    pub(super) fn get(&self, topic: &str) -> Option<Codec> {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .get(topic)
            .copied()
            .map(Codec::new)
    }
}
