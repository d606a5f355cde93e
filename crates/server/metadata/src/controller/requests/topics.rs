//! CreateTopics, DeleteTopics and CreatePartitions.
use super::{Decide, Moment, Settings, code_and_message};
use crate::{
    Error, MetadataImage,
    controller::{
        ConfigSchema, CreateOptions, CreatedTopic, Decision, ManualAssignment, NewPartitions,
        NewTopic, TopicRef, create_topics, delete_topics, repeated,
        topics::create_allowed_partitions,
    },
};
use base::{NodeId, TopicId};
use protocol::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest, CreateTopicsResponse,
    DeleteTopicsRequest, DeleteTopicsResponse, ErrorCode,
    create_partitions::{request::CreatePartitionsTopic, response::CreatePartitionsTopicResult},
    create_topics::{request::CreatableTopic, response::CreatableTopicResult},
    delete_topics::{request::DeleteTopicState, response::DeletableTopicResult},
};
use std::collections::HashSet;
use wire::Text;

/// The metadata quorum keeps its own log under this name.
const METADATA_TOPIC: &str = "__cluster_metadata";

/// From this version on, DeleteTopics names topics by id, too.
const DELETE_BY_ID: i16 = 6;
/// From this version on, DeleteTopics has an error for clusters whose topics cannot be deleted.
const DELETION_DISABLED: i16 = 3;

impl From<&CreatableTopic> for NewTopic {
    /// Copies the texts, so that a topic may be remembered for longer than the request.
    fn from(topic: &CreatableTopic) -> Self {
        let nodes = |ids: &[i32]| ids.iter().copied().map(NodeId).collect();
        let assignments = topic.assignments.iter().map(|assignment| ManualAssignment {
            partition: assignment.partition_index,
            replicas: nodes(&assignment.broker_ids),
        });
        let configs = topic.configs.iter();
        Self {
            name: topic.name.detached(),
            partitions: topic.num_partitions,
            replication_factor: topic.replication_factor,
            assignments: assignments.collect(),
            configs: configs
                .map(|config| {
                    (
                        config.name.detached(),
                        config.value.as_ref().map(Text::detached),
                    )
                })
                .collect(),
        }
    }
}

impl Decide for CreateTopicsRequest {
    fn decide(
        &self,
        image: &MetadataImage,
        moment: &mut Moment<'_>,
    ) -> Result<Decision<CreateTopicsResponse>, Error> {
        let settings = moment.settings;
        let is_allowed = |topic: &&CreatableTopic| *topic.name != *METADATA_TOPIC;
        let mut topics: Vec<NewTopic> = self
            .topics
            .iter()
            .filter(is_allowed)
            .map(NewTopic::from)
            .collect();
        let brokers = image.brokers().count();
        topics
            .iter_mut()
            .for_each(|topic| settings.complete_topic(topic, brokers));

        let options = CreateOptions {
            defaults: settings.topic_defaults(),
            schema: settings,
            seed: moment.seed,
            ids: &mut *moment.ids,
            validate_only: self.validate_only,
        };

        let decision = create_topics(image, &topics, options);
        let mut created = decision.reply.into_iter();
        let mut outcome = |topic: &CreatableTopic| match is_allowed(&topic) {
            true => created.next().expect("there is an outcome for each topic"),
            false => Err(Error::InvalidRequest(format!(
                "`{METADATA_TOPIC}` is the cluster's own"
            ))),
        };
        let mut results = Vec::with_capacity(self.topics.len());

        // A name that stands twice is refused, with one answer.
        let mut answered = HashSet::new();
        for topic in &self.topics {
            let outcome = outcome(topic);
            if answered.insert(&topic.name) {
                results.push(created_topic(settings, &topic.name, outcome));
            }
        }

        let reply = CreateTopicsResponse {
            topics: results,
            ..Default::default()
        };
        Ok(Decision {
            records: decision.records,
            reply,
        })
    }

    fn refuse(&self, _: i16, code: ErrorCode, message: &str) -> CreateTopicsResponse {
        let mut answered = HashSet::new();
        let names = self
            .topics
            .iter()
            .map(|topic| &topic.name)
            .filter(|name| answered.insert(*name));
        let refused = |name: &Text| refused_topic(name, code, message.to_owned());
        CreateTopicsResponse {
            topics: names.map(refused).collect(),
            ..Default::default()
        }
    }
}

/// Keeps nothing of the request, because it may be remembered for longer.
fn created_topic(
    settings: &dyn Settings,
    name: &Text,
    outcome: Result<CreatedTopic, Error>,
) -> CreatableTopicResult {
    match outcome {
        Ok(created) => CreatableTopicResult {
            name: name.detached(),
            error_message: None,
            topic_id: created.id.0,
            num_partitions: created.partitions,
            replication_factor: created.replication_factor,
            configs: Some(settings.describe_topic(&created.configs)),
            ..Default::default()
        },
        Err(error) => refused_topic(name, error.code(), error.to_string()),
    }
}

fn refused_topic(name: &Text, code: ErrorCode, message: String) -> CreatableTopicResult {
    CreatableTopicResult {
        name: name.detached(),
        error_code: code.0,
        error_message: Some(Text::from(message)),
        configs: None,
        ..Default::default()
    }
}

impl Decide for DeleteTopicsRequest {
    fn decide(
        &self,
        image: &MetadataImage,
        moment: &mut Moment<'_>,
    ) -> Result<Decision<DeleteTopicsResponse>, Error> {
        let wanted = topics_to_delete(self, moment.version);
        let repeated = repeated(wanted.iter().map(|topic| (&topic.name, topic.topic_id)));
        let disabled = match moment.version {
            DELETION_DISABLED.. => ErrorCode::TOPIC_DELETION_DISABLED,
            _ => ErrorCode::INVALID_REQUEST,
        };
        let reference = |topic: &DeleteTopicState| {
            let id = TopicId(topic.topic_id);
            match &topic.name {
                _ if !moment.settings.may_delete_topics() => Err(disabled),
                _ if repeated.contains(&(&topic.name, topic.topic_id)) => {
                    Err(ErrorCode::INVALID_REQUEST)
                }
                Some(name) if id.is_none() => Ok(TopicRef::Name(name.clone())),
                None if !id.is_none() => Ok(TopicRef::Id(id)),
                _ => Err(ErrorCode::INVALID_REQUEST),
            }
        };

        let mut references = Vec::with_capacity(wanted.len());
        let read: Vec<Result<(), ErrorCode>> = wanted
            .iter()
            .map(|topic| reference(topic).map(|found| references.push(found)))
            .collect();
        let mut decision = delete_topics(image, &references);
        let topics = decision.reply.iter().flatten();
        let keeping = topics.flat_map(|topic| moment.settings.keep_topic(image, topic));
        decision.records.splice(..0, keeping);

        let mut deleted = decision.reply.into_iter();
        let response = |(topic, read): (&DeleteTopicState, Result<(), ErrorCode>)| match read {
            Err(code) => refused_deletion(topic, code, code.message()),
            Ok(()) => match deleted.next().expect("there is an outcome for each topic") {
                Ok(deleted) => DeletableTopicResult {
                    name: Some(deleted.name.clone()),
                    topic_id: deleted.id.0,
                    ..Default::default()
                },
                Err(error) => refused_deletion(topic, error.code(), &error.to_string()),
            },
        };

        let responses = wanted.iter().zip(read).map(response).collect();
        let reply = DeleteTopicsResponse {
            responses,
            ..Default::default()
        };
        Ok(Decision {
            records: decision.records,
            reply,
        })
    }

    fn refuse(&self, version: i16, code: ErrorCode, message: &str) -> DeleteTopicsResponse {
        let wanted = topics_to_delete(self, version);
        let responses = wanted
            .iter()
            .map(|topic| refused_deletion(topic, code, message))
            .collect();
        DeleteTopicsResponse {
            responses,
            ..Default::default()
        }
    }
}

fn topics_to_delete(request: &DeleteTopicsRequest, version: i16) -> Vec<DeleteTopicState> {
    if version >= DELETE_BY_ID {
        return request.topics.clone();
    }
    let by_name = |name: &Text| DeleteTopicState {
        name: Some(name.clone()),
        ..Default::default()
    };
    request.topic_names.iter().map(by_name).collect()
}

fn refused_deletion(
    topic: &DeleteTopicState,
    code: ErrorCode,
    message: &str,
) -> DeletableTopicResult {
    DeletableTopicResult {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        error_code: code.0,
        error_message: Some(Text::copy_from(message)),
    }
}

impl From<&CreatePartitionsTopic> for NewPartitions {
    fn from(topic: &CreatePartitionsTopic) -> Self {
        let nodes = |ids: &[i32]| ids.iter().copied().map(NodeId).collect();
        let assignments = topic.assignments.as_ref();
        Self {
            topic: topic.name.clone(),
            count: topic.count,
            assignments: assignments.map(|each| {
                each.iter()
                    .map(|assignment| nodes(&assignment.broker_ids))
                    .collect()
            }),
        }
    }
}

impl Decide for CreatePartitionsRequest {
    fn decide(
        &self,
        image: &MetadataImage,
        moment: &mut Moment<'_>,
    ) -> Result<Decision<CreatePartitionsResponse>, Error> {
        let wanted: Vec<NewPartitions> = self.topics.iter().map(NewPartitions::from).collect();
        let schema: &dyn ConfigSchema = moment.settings;
        let decision = create_allowed_partitions(
            image,
            &wanted,
            moment.seed,
            self.validate_only,
            Some(schema),
        );
        let result = |(topic, outcome): (&CreatePartitionsTopic, _)| {
            let (error_code, error_message) = code_and_message(&outcome);
            CreatePartitionsTopicResult {
                name: topic.name.clone(),
                error_code,
                error_message,
            }
        };

        let results = self.topics.iter().zip(decision.reply).map(result).collect();
        let reply = CreatePartitionsResponse {
            results,
            ..Default::default()
        };
        Ok(Decision {
            records: decision.records,
            reply,
        })
    }

    fn refuse(&self, _: i16, code: ErrorCode, message: &str) -> CreatePartitionsResponse {
        let result = |topic: &CreatePartitionsTopic| CreatePartitionsTopicResult {
            name: topic.name.clone(),
            error_code: code.0,
            error_message: Some(Text::copy_from(message)),
        };
        CreatePartitionsResponse {
            results: self.topics.iter().map(result).collect(),
            ..Default::default()
        }
    }
}
