//! Takes this node's audit log to its topic, and creates that.
use crate::{
    api::services::Services, cluster::topic_creation::TopicCreator, context::NodeContext,
    partitions::batch_writer::BatchWriter,
};
use bytes::Bytes;
use std::sync::Arc;
use telemetry::audit::TOPIC;
use web::{AuditDestination, AuditWrite, AuditWriter};

struct Destination {
    node: Arc<NodeContext>,
    topic_creator: Arc<TopicCreator>,
    writer: BatchWriter,
}

/// `None` if the audit topic is turned off.
pub(super) fn start_writer(
    Services {
        node,
        topics,
        topic_creator,
        ..
    }: &Services,
) -> Option<AuditWriter> {
    node.audit_topic_named(TOPIC)?;
    let writer = BatchWriter::new(node.clone(), topics.clone());
    let destination = Destination {
        node: node.clone(),
        topic_creator: topic_creator.clone(),
        writer,
    };
    Some(AuditWriter::start(
        format!("node {}", node.node_id),
        Box::new(destination),
    ))
}

impl AuditDestination for Destination {
    fn write(&mut self, batch: Bytes) -> AuditWrite<'_> {
        Box::pin(async move {
            if self.node.is_running() && self.node.config.node.process_roles.broker {
                self.topic_creator.create_internal(TOPIC).await;
            }
            self.writer
                .write(TOPIC, 0, batch)
                .await
                .map_err(|error| error.message)
        })
    }
}
