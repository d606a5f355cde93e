//! Creating topics: because a client asks for it, because one reads metadata of a topic that is not
//! there, or because the broker needs one for itself.
use crate::{
    cluster::{
        controller_client::{ControllerClient, OnDecision},
        creations::{Client, Creations},
    },
    context::{NodeContext, internal_topics, principal::Requester, zookeeper},
};
use ::metadata::{
    MetadataImage,
    controller::{Decide, NewTopic},
};
use base::{Offset, TopicId};
use protocol::{
    CreateTopicsRequest, CreateTopicsResponse, ErrorCode, Message,
    create_topics::{
        request::{CreatableTopic, CreatableTopicConfig},
        response::CreatableTopicResult,
    },
};
use quorum::CommittedDecision;
use std::{sync::Arc, time::Duration};
use transport::Purpose;
use wire::Text;

/// How long a client of Metadata or FindCoordinator waits for what it needs to be created.
const AUTOMATIC_TIMEOUT_MS: i32 = 5000;

#[derive(Debug)]
pub(crate) struct TopicCreator {
    node: Arc<NodeContext>,
    controller: Arc<ControllerClient>,
    creations: Creations,
}

impl TopicCreator {
    pub(crate) fn new(node: Arc<NodeContext>, controller: Arc<ControllerClient>) -> Self {
        Self {
            node,
            controller,
            creations: Creations::default(),
        }
    }

    /// Creates topics for a client, which may ask for the second time because it has not heard the
    /// first answer.
    pub(crate) async fn create_for(
        &self,
        requester: Requester<'_>,
        client_id: &str,
        mut request: CreateTopicsRequest,
        version: i16,
    ) -> CreateTopicsResponse {
        if zookeeper::is_replaced(&self.node.config) {
            for topic in &mut request.topics {
                self.apply_own_defaults(topic);
                zookeeper::raise_segment_size(topic);
            }
        }

        let topics: Vec<NewTopic> = request.topics.iter().map(NewTopic::from).collect();
        let client = Client {
            id: Text::copy_from(client_id),
            address: requester.address,
        };
        let attempt = self.creations.begin(&client, &topics);
        let made = attempt.made();
        let remember = move |response: &CreateTopicsResponse| {
            for topic in response
                .topics
                .iter()
                .filter(|topic| topic.error_code == ErrorCode::NONE.0)
            {
                if let Some(made) = made.get(&topic.name) {
                    // Somebody who deletes a topic between two attempts has it made anew, and told
                    // so.
                    let _ = made.set(topic.clone());
                }
            }
        };

        let mut response = self
            .create(Some(requester), request, version, Some(Box::new(remember)))
            .await;
        let image = self.node.image();
        for topic in &mut response.topics {
            if topic.error_code == ErrorCode::TOPIC_ALREADY_EXISTS.0
                && let Some(made) = attempt.made_before(&topic.name)
                && image.topic(TopicId(made.topic_id)).is_some()
            {
                *topic = made.clone();
            }
        }

        let timed_out =
            |topic: &CreatableTopicResult| topic.error_code == ErrorCode::REQUEST_TIMED_OUT.0;
        if !response.topics.iter().any(timed_out) {
            attempt.answer();
        }
        response
    }

    /// Creates topics, and waits until they can be used here. Without a requester, this node asks
    /// in its own name.
    pub(crate) async fn create(
        &self,
        requester: Option<Requester<'_>>,
        request: CreateTopicsRequest,
        version: i16,
        on_decision: OnDecision<CreateTopicsRequest>,
    ) -> CreateTopicsResponse {
        let timeout = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
        let request = Arc::new(request);
        let created = async {
            let CommittedDecision { offset, reply } = match requester {
                Some(requester) => {
                    self.controller
                        .commit_for(requester, request.clone(), version, on_decision)
                        .await?
                }
                None => {
                    self.controller
                        .send(Purpose::Control, CreateTopicsRequest::clone(&request))
                        .await?
                }
            };
            self.node.wait_until_applied(offset).await;

            if offset == Offset::NONE && !request.validate_only {
                // The controller of another node may answer before this broker knows the topics.
                let is_known = |topic: &CreatableTopicResult, image: &MetadataImage| {
                    topic.error_code != ErrorCode::NONE.0
                        || image.topic_id(&topic.name).is_some()
                        || image.was_deleted(TopicId(topic.topic_id))
                };
                self.node
                    .wait_for_metadata(|image| {
                        reply.topics.iter().all(|topic| is_known(topic, image))
                    })
                    .await;
            }
            Ok::<_, quorum::Error>(reply)
        };

        match tokio::time::timeout(timeout, created).await {
            Ok(Ok(response)) => response,
            Ok(Err(error)) => request.refuse(version, error.code(), &error.to_string()),
            Err(_) => {
                let message =
                    format!("the topic was not created within {timeout:?}; it may still be");
                request.refuse(version, ErrorCode::REQUEST_TIMED_OUT, &message)
            }
        }
    }

    /// Fills in the numbers that this broker's settings name. The controller chooses the others.
    pub(super) fn apply_own_defaults(&self, topic: &mut CreatableTopic) {
        if !topic.assignments.is_empty() || internal_topics::is_internal(&topic.name) {
            return;
        }

        let config = &self.node.config;
        let is_set = |key: &str| config.properties.contains_key(key);
        if topic.num_partitions == -1 && is_set("num.partitions") {
            topic.num_partitions = config.node.num_partitions;
        }

        // The controller would take a number for the choice of the part.
        let belongs_to_part = config::is_part_topic(&topic.name)
            || topic.configs.iter().any(|it| *it.name == *copies::WRITER);
        if topic.replication_factor == -1
            && is_set("default.replication.factor")
            && !belongs_to_part
        {
            topic.replication_factor =
                i16::try_from(config.node.default_replication_factor).unwrap_or(i16::MAX);
        }
    }

    /// Creates an internal topic unless it exists. The caller finds out from the metadata whether
    /// that has worked.
    pub(crate) async fn create_internal(&self, name: &'static str) {
        if self.node.image().topic_id(name).is_none() {
            self.create_missing(None, &[Text::from_static(name)]).await;
        }
    }

    /// Creates topics that a request needs. Names those that could not be, and why.
    pub(crate) async fn create_missing(
        &self,
        requester: Option<Requester<'_>>,
        names: &[Text],
    ) -> Vec<(Text, ErrorCode)> {
        let brokers = self.node.image().brokers().count();
        let with_defaults = |name: &Text| {
            let mut topic = NewTopic {
                name: name.clone(),
                partitions: -1,
                replication_factor: -1,
                ..Default::default()
            };

            // The controllers of Apache Kafka leave that to the brokers.
            internal_topics::complete(&mut topic, &self.node.config, brokers);
            let mut topic = CreatableTopic {
                name: topic.name,
                num_partitions: topic.partitions,
                replication_factor: topic.replication_factor,
                configs: topic
                    .configs
                    .into_iter()
                    .map(|(name, value)| CreatableTopicConfig { name, value })
                    .collect(),
                ..Default::default()
            };
            self.apply_own_defaults(&mut topic);
            topic
        };

        let request = CreateTopicsRequest {
            topics: names.iter().map(with_defaults).collect(),
            timeout_ms: AUTOMATIC_TIMEOUT_MS,
            ..Default::default()
        };
        let version = *CreateTopicsRequest::VERSIONS.end();
        let created = self.create(requester, request, version, None).await.topics;
        let mut failed = Vec::new();

        for topic in created {
            match ErrorCode(topic.error_code) {
                ErrorCode::NONE => {
                    tracing::info!(topic = %topic.name, "topic created automatically");
                }
                code => {
                    let reason = topic.error_message.as_deref().unwrap_or_default();
                    tracing::info!(topic = %topic.name, %code, reason, "topic not created");
                    failed.push((topic.name, code));
                }
            }
        }
        failed
    }
}
