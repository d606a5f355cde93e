//! Recognises a command's own success in the error of a request that was sent twice.
//!
//! If a response is lost, the client sends the request again, and the cluster then says that the
//! topic exists, or that the group does not. That error is the command's own doing only if a
//! response was lost, and the change was still to be made before the request.
use base::CollectOrdered;
use client::{
    Admin, Error, ErrorCode,
    admin::{DescribeTopicsOptions, TopicRef},
};
use std::collections::{BTreeMap, BTreeSet};

/// The state before a change.
pub(super) struct Before<'a> {
    admin: &'a Admin,
    lost_responses: u64,
    /// The names for which the change was known to be still open.
    open: BTreeSet<String>,
}

impl<'a> Before<'a> {
    pub(super) fn new(admin: &'a Admin, open: impl IntoIterator<Item = String>) -> Self {
        Self {
            admin,
            lost_responses: admin.lost_responses(),
            open: open.into_iter().collect_set(),
        }
    }

    /// Whether the error has the code that the cluster gives when the change is made already, and
    /// this command has made it.
    pub(super) fn is_own_success(
        &self,
        name: &str,
        error: &Error,
        already_done: ErrorCode,
    ) -> bool {
        error.code() == Some(already_done)
            && self.admin.lost_responses() > self.lost_responses
            && self.open.contains(name)
    }
}

/// Returns the number of partitions of each topic, or `None` if it does not exist. Topics that
/// cannot be described are left out.
pub(super) async fn partition_counts(
    admin: &Admin,
    names: &[String],
) -> BTreeMap<String, Option<usize>> {
    let topics: Vec<TopicRef> = names.iter().map(|name| name.as_str().into()).collect();
    let described = admin
        .describe_topics(&topics, DescribeTopicsOptions::default())
        .await;
    let count = |(topic, result): (TopicRef, Result<client::admin::TopicDescription, Error>)| match (
        topic, result,
    ) {
        (TopicRef::Name(name), Ok(topic)) => Some((name, Some(topic.partitions.len()))),
        (TopicRef::Name(name), Err(Error::UnknownTopic(_))) => Some((name, None)),
        _ => None,
    };
    described.into_iter().filter_map(count).collect_map()
}
