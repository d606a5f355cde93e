//! The sizes that the producer and the topic allow.
use client::{
    Admin, Cluster,
    producer::{Codec, Compression, Config, Record},
};
use inspect::topics::optional_setting;

/// The largest record that can be sent. A broker refuses a whole batch and does not say which line
/// was too large. So this command checks large records before it sends them.
pub(super) struct Limits<'a> {
    pub(super) cluster: &'a Cluster,
    /// Size of the largest record that the producer accepts.
    pub(super) max_request_size: usize,
    /// Size of the largest record that the topic accepts, once it is known.
    pub(super) max_message_bytes: usize,
    is_known: bool,
    /// Records up to this size are sent without a check.
    pub(super) max_unchecked_size: usize,
}

impl<'a> Limits<'a> {
    /// Almost no topic has a lower limit. The topic's limit is requested when the first record is
    /// larger.
    const LOOKUP_THRESHOLD: usize = 1000;

    pub(super) fn new(cluster: &'a Cluster, config: &Config) -> Self {
        // The size of a compressed batch is not known before.
        let is_known = config.compression != Codec::new(Compression::None);
        let max_request_size = config.max_request_size;
        let max_message_bytes = usize::MAX;
        let max_unchecked_size = if is_known {
            max_request_size
        } else {
            max_request_size.min(Self::LOOKUP_THRESHOLD)
        };
        Self {
            cluster,
            max_request_size,
            max_message_bytes,
            is_known,
            max_unchecked_size,
        }
    }

    pub(super) async fn are_exceeded(&mut self, record: &Record<'_>) -> bool {
        let size = batch_size(record);
        if size > self.max_unchecked_size && !self.is_known {
            self.is_known = true;
            self.max_message_bytes = self
                .fetch_topic_limit(record.topic)
                .await
                .unwrap_or(usize::MAX);
            self.max_unchecked_size = self.max_message_bytes.min(self.max_request_size);
        }
        size > self.max_message_bytes || self.is_above_request(size)
    }

    /// The producer counts only the record itself.
    pub(super) fn is_above_request(&self, batch_size: usize) -> bool {
        batch_size - records::HEADER_LEN > self.max_request_size
    }

    async fn fetch_topic_limit(&self, topic: &str) -> Option<usize> {
        let admin = Admin::new(self.cluster);
        let limit = Box::pin(optional_setting(&admin, topic, "max.message.bytes")).await?;
        limit.parse().ok()
    }
}

/// Returns the minimum size of a batch with only this record.
pub(super) fn batch_size(record: &Record<'_>) -> usize {
    let of = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
    let headers: usize = record
        .headers
        .iter()
        .map(|header| header.key.len() + of(header.value))
        .sum();
    records::HEADER_LEN + of(record.key) + of(record.value) + headers
}
