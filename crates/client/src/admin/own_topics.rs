//! Tells the operator of a service which ACL its user lacks on the service's own topic.
use super::{AclOperation, Admin, acls::authorized_operations, fanout::Target};
use protocol::{
    ErrorCode, MetadataRequest,
    metadata::{request::MetadataRequestTopic, response::MetadataResponseTopic},
};
use std::time::Duration;
use tokio::time::timeout;

/// The check only gives advice, so it must not hold a start up for long.
const TIMEOUT: Duration = Duration::from_secs(5);

impl Admin {
    /// Logs a warning if this user may not read and write the topic, which need not exist yet.
    /// `pattern` names the topics of the ACL that it suggests.
    #[doc(hidden)]
    pub async fn warn_of_missing_acl(&self, topic: &str, pattern: &str) {
        // Unlike `describe_topics`, this also returns the rights on a missing topic (KIP-430).
        let lookup = self.one(
            Target::Any,
            "the rights on a topic",
            |_| MetadataRequest {
                topics: Some(vec![MetadataRequestTopic {
                    name: Some(topic.to_owned().into()),
                    ..Default::default()
                }]),
                allow_auto_topic_creation: false,
                include_topic_authorized_operations: true,
                ..Default::default()
            },
            |response| Ok(response.topics.iter().any(is_denied)),
        );

        // The service's own requests report an outage.
        if matches!(timeout(TIMEOUT, Box::pin(lookup)).await, Ok(Ok(true))) {
            tracing::warn!(
                topic,
                "this server's user needs `read` and `write` on the topic, and an ACL for `*` \
                 does not open a reserved one; an administrator can run `mainstem acl allow USER \
                 all --topic '{pattern}'`"
            );
        }
    }
}

fn is_denied(topic: &MetadataResponseTopic) -> bool {
    if ErrorCode(topic.error_code) == ErrorCode::TOPIC_AUTHORIZATION_FAILED {
        return true;
    }

    // Describe is allowed, so an empty set means that the broker does not tell.
    let allowed = authorized_operations(topic.topic_authorized_operations).unwrap_or_default();
    let needed = [AclOperation::Read, AclOperation::Write];
    !allowed.is_empty() && needed.iter().any(|it| !allowed.contains(it))
}
