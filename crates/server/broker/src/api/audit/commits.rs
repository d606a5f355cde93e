//! Offsets that a client commits for a group without being its member, as a reset does.
//!
//! Consumers that assign partitions themselves send the same request every few seconds. So a
//! connection gets one entry a minute for the same group and topics.
use super::{RequestContext, certainty, list};
use ::group::CommitTopic;
use protocol::{ErrorCode, OffsetCommitResponse};

/// More do not fit into an entry.
const MAX_LISTED_OFFSETS: usize = 200;

/// Such a commit. It is written to the audit log when this is dropped.
#[derive(Debug)]
pub(crate) struct OutsideCommit {
    context: RequestContext,
    resource: String,
    detail: String,
    series: String,
    /// `None` until there is a response.
    result: Option<ErrorCode>,
}

impl OutsideCommit {
    /// Returns `None` on a node without ACLs, where groups belong to nobody.
    pub(crate) fn new(
        context: &RequestContext,
        group_id: &str,
        topics: &[CommitTopic],
    ) -> Option<Box<Self>> {
        if context.node().access_control.is_none() || topics.is_empty() {
            return None;
        }

        let offsets = topics.iter().flat_map(|topic| {
            let partitions = topic.partitions.iter();
            partitions
                .map(move |it| format!("{}-{} to offset {}", topic.name, it.partition, it.offset.0))
        });
        let names = list(topics.iter().map(|topic| &topic.name));
        Some(Box::new(Self {
            context: context.clone(),
            resource: super::group(group_id),
            detail: list(offsets.take(MAX_LISTED_OFFSETS)),
            series: format!("{} {names}", context.connection.peer),
            result: None,
        }))
    }

    /// The commit has happened if it has for some partition.
    pub(crate) fn set_result(&mut self, response: &OffsetCommitResponse) {
        let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        let codes = partitions.map(|partition| ErrorCode(partition.error_code));
        self.result = codes.max_by_key(|code| certainty(Some(*code)));
    }
}

impl Drop for OutsideCommit {
    fn drop(&mut self) {
        if let Some(is_certain) = certainty(self.result) {
            telemetry::audit::recurring_change(
                self.context.actor(),
                [self.context.api_name(), &self.resource, &self.detail],
                is_certain,
                &self.series,
            );
        }
    }
}
