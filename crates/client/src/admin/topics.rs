use super::{
    AclOperation, Admin, Each, acls::authorized_operations, check, configs, configs::ConfigEntry,
    fanout::Target, missing_result, nodes, read_node, route::Call,
};
use crate::{Error, OnUnknownTopic, Topic, future::boxed};
use base::{ColdSort, CollectOrdered, NodeId, TopicId};
use protocol::{
    ApiKey, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, ErrorCode, MetadataRequest,
    MetadataResponse,
    create_partitions::request::{CreatePartitionsAssignment, CreatePartitionsTopic},
    create_topics::{
        request::{CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig},
        response::CreatableTopicResult,
    },
    delete_topics::{request::DeleteTopicState, response::DeletableTopicResult},
    describe_topic_partitions::{
        request::{Cursor, TopicRequest},
        response::DescribeTopicPartitionsResponseTopic,
    },
    metadata::{request::MetadataRequestTopic, response::MetadataResponseTopic},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
};

/// The last page of a prefix is filled with other topics, so pages are short.
const PREFIX_PAGE_PARTITIONS: i32 = 32;

/// A topic, by its name or by its id (KIP-516).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TopicRef {
    /// A topic by its name.
    Name(String),
    /// A topic by its id (KIP-516).
    Id(TopicId),
}

/// A topic to create.
#[derive(Clone, Debug, Default)]
pub struct NewTopic {
    /// The name of the topic.
    pub name: String,
    /// `None` takes the broker's setting `num.partitions`.
    pub partitions: Option<i32>,
    /// `None` takes the broker's setting `default.replication.factor`.
    pub replication_factor: Option<i16>,
    /// The replicas of each partition, the preferred leader first. If you set it, leave the two
    /// numbers out.
    pub assignment: Vec<Vec<NodeId>>,
    /// Settings that differ from the brokers' defaults.
    pub configs: Vec<(String, String)>,
}

/// Options of [`Admin::create_topics`].
#[derive(Clone, Copy, Debug, Default)]
pub struct CreateOptions {
    /// Only checks whether the topics could be created.
    pub validate_only: bool,
}

/// A topic that was created.
#[derive(Clone, Debug)]
pub struct CreatedTopic {
    /// [`TopicId::NONE`] if the broker is older than Kafka 2.8, or if nothing was created.
    pub id: TopicId,
    /// `None` if the broker does not send it.
    pub partitions: Option<i32>,
    /// The number of replicas of each partition, if the broker has sent it.
    pub replication_factor: Option<i16>,
    /// The settings of the new topic (KIP-525). An error often means that the permission
    /// DESCRIBE_CONFIGS is missing.
    pub configs: Result<Vec<ConfigEntry>, Error>,
}

/// Partitions to add to a topic.
#[derive(Clone, Debug)]
pub struct NewPartitions {
    /// The name of the topic.
    pub topic: String,
    /// The new number of partitions, including the old ones.
    pub total: i32,
    /// The replicas of each new partition. With `None`, the controller chooses them.
    pub assignment: Option<Vec<Vec<NodeId>>>,
}

/// Options of [`Admin::describe_topics`].
#[derive(Clone, Copy, Debug)]
pub struct DescribeTopicsOptions {
    /// Also returns what the caller is allowed to do. Brokers since Kafka 3.7 always return it.
    pub authorized_operations: bool,
    /// Number of partitions in one response (KIP-966). Older brokers ignore it.
    pub page_size: i32,
}

impl Default for DescribeTopicsOptions {
    /// The page size is that of Kafka's client.
    fn default() -> Self {
        Self {
            authorized_operations: false,
            page_size: 2000,
        }
    }
}

/// A topic with its partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicDescription {
    /// The name of the topic.
    pub name: String,
    /// [`TopicId::NONE`] if the broker is older than Kafka 2.8.
    pub id: TopicId,
    /// Whether the topic belongs to Kafka itself, as `__consumer_offsets` does.
    pub internal: bool,
    /// Sorted by index.
    pub partitions: Vec<PartitionDescription>,
    /// What the caller is allowed to do (KIP-430). `None` if that was not asked for.
    pub authorized_operations: Option<BTreeSet<AclOperation>>,
}

/// A partition with its replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionDescription {
    /// The number of the partition in its topic, from 0.
    pub index: i32,
    /// The leader, if there is one at the moment.
    pub leader: Option<NodeId>,
    /// -1 if the broker does not send it.
    pub leader_epoch: i32,
    /// The preferred leader comes first.
    pub replicas: Vec<NodeId>,
    /// The in-sync replicas.
    pub isr: Vec<NodeId>,
    /// Replicas outside the in-sync replicas that have all committed records (KIP-966). `None` if
    /// the broker does not send them.
    pub eligible_leader_replicas: Option<Vec<NodeId>>,
    /// The eligible leader replicas before an unclean shutdown.
    pub last_known_elr: Option<Vec<NodeId>>,
    /// The replicas whose broker or log directory is offline.
    pub offline_replicas: Vec<NodeId>,
}

impl fmt::Display for TopicRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name(name) => write!(f, "topic `{name}`"),
            Self::Id(id) => write!(f, "topic id {id}"),
        }
    }
}

impl From<&str> for TopicRef {
    fn from(name: &str) -> Self {
        Self::Name(name.to_owned())
    }
}

impl From<String> for TopicRef {
    fn from(name: String) -> Self {
        Self::Name(name)
    }
}

impl From<TopicId> for TopicRef {
    fn from(id: TopicId) -> Self {
        Self::Id(id)
    }
}

impl Admin {
    /// Returns all topics by name, including internal ones. It can be dropped at any time.
    pub fn list_topics(&self) -> impl Future<Output = Result<Vec<Arc<Topic>>, Error>> + Send + '_ {
        boxed(async move {
            let mut retry = self.cluster.retry();
            loop {
                match self.cluster.all_topics_within(retry.remaining()).await {
                    Ok(topics) => return Ok(topics),
                    Err(error) => retry.after(error).await?,
                }
            }
        })
    }

    /// Returns the sorted names of the topics that begin with a prefix. Newer brokers send little
    /// more than these (KIP-966), and older ones all topics. It can be dropped at any time.
    pub fn list_topic_names<'a>(
        &'a self,
        prefix: &'a str,
    ) -> impl Future<Output = Result<Vec<String>, Error>> + Send + 'a {
        boxed(async move {
            let mut names = BTreeSet::new();
            if let Ok(true) = self.cluster.has(ApiKey::DescribeTopicPartitions).await {
                names = self.page_through_prefix(prefix).await?;
            }

            // A broker that has just started may know no topic yet. Only Metadata reveals that.
            if names.is_empty() {
                let all = self.list_topics().await?;
                names.extend(all.iter().map(|topic| topic.name.to_string()));
            }
            names.retain(|name| name.starts_with(prefix));
            Ok(Vec::from_iter(names))
        })
    }

    /// Returns the names with a prefix, and the later ones that the last page has.
    async fn page_through_prefix(&self, prefix: &str) -> Result<BTreeSet<String>, Error> {
        let mut names = BTreeSet::new();
        let mut cursor = Cursor {
            topic_name: prefix.into(),
            partition_index: 0,
        };
        loop {
            let request = |_| DescribeTopicPartitionsRequest {
                topics: Vec::new(),
                response_partition_limit: PREFIX_PAGE_PARTITIONS,
                cursor: Some(cursor.clone()),
            };
            let page = self.one(Target::Any, "topic names", request, Ok).await?;
            let found = page.topics.iter().filter_map(|topic| topic.name.as_ref());
            names.extend(found.map(String::from));

            let Some(next) = page.next_cursor else {
                return Ok(names);
            };
            if !next.topic_name.starts_with(prefix) {
                return Ok(names);
            }
            if (&next.topic_name, next.partition_index)
                <= (&cursor.topic_name, cursor.partition_index)
            {
                return Err(missing_result("the next page of topic names".to_owned()));
            }
            cursor = Cursor {
                topic_name: next.topic_name,
                partition_index: next.partition_index,
            };
        }
    }

    /// Returns the present metadata of a topic. It can be dropped at any time.
    pub async fn describe_topic(&self, name: &str) -> Result<Arc<Topic>, Error> {
        self.cluster.fresh_topic(name, OnUnknownTopic::Fail).await
    }

    /// Returns topics with their partitions. Newer brokers send them page by page (KIP-966). It can
    /// be dropped at any time.
    pub fn describe_topics<'a>(
        &'a self,
        topics: &'a [TopicRef],
        options: DescribeTopicsOptions,
    ) -> impl Future<Output = Each<TopicRef, TopicDescription>> + Send + 'a {
        boxed(async move {
            // A request has either names or ids, so that each response belongs to one of the
            // topics.
            let (named, by_id): (Vec<TopicRef>, Vec<TopicRef>) = topics
                .iter()
                .cloned()
                .partition(|topic| matches!(topic, TopicRef::Name(_)));
            let mut described: BTreeMap<TopicRef, _> =
                match self.cluster.has(ApiKey::DescribeTopicPartitions).await {
                    Ok(true) if !named.is_empty() => {
                        let names = named.iter().filter_map(TopicRef::name).collect();
                        self.describe_by_page(names, options.page_size)
                            .await
                            .into_iter()
                            .collect_map()
                    }
                    _ => self
                        .describe_from_metadata(&named, options)
                        .await
                        .into_iter()
                        .collect_map(),
                };
            described.extend(self.describe_from_metadata(&by_id, options).await);

            let ordered = topics.iter().filter_map(|topic| {
                described
                    .remove(topic)
                    .map(|response| (topic.clone(), response))
            });
            Each(ordered.collect())
        })
    }

    async fn describe_from_metadata(
        &self,
        topics: &[TopicRef],
        options: DescribeTopicsOptions,
    ) -> Each<TopicRef, TopicDescription> {
        self.each(
            Call::new(topics.iter().cloned(), |_| Target::Any),
            |topics, _| MetadataRequest {
                topics: Some(topics.iter().map(asked_of_metadata).collect()),
                allow_auto_topic_creation: false,
                include_topic_authorized_operations: options.authorized_operations,
                ..Default::default()
            },
            |requested, response| Ok(read_metadata(requested.keys, &response)),
        )
        .await
    }

    async fn describe_by_page(
        &self,
        names: Vec<String>,
        page_size: i32,
    ) -> Vec<(TopicRef, Result<TopicDescription, Error>)> {
        let mut pages = Pages::new(names);
        while let Some((names, cursor)) = pages.next_request() {
            let page = self.one(
                Target::Any,
                "topic partitions",
                |_| DescribeTopicPartitionsRequest {
                    topics: names
                        .iter()
                        .map(|name| TopicRequest { name: name.into() })
                        .collect(),
                    response_partition_limit: page_size.max(1),
                    cursor: cursor.clone(),
                },
                Ok,
            );

            match page.await {
                Ok(response) => pages.read(&response),
                Err(error) => pages.fail(&error),
            }
        }
        pages.finish()
    }

    /// Creates topics. If this call is dropped, the topics may still be created.
    pub fn create_topics<'a>(
        &'a self,
        topics: &'a [NewTopic],
        options: CreateOptions,
    ) -> impl Future<Output = Each<String, CreatedTopic>> + Send + 'a {
        boxed(async move {
            let by_name: BTreeMap<&str, &NewTopic> = topics
                .iter()
                .map(|topic| (topic.name.as_str(), topic))
                .collect_map();
            self.each(
                Call::new(topics.iter().map(|topic| topic.name.clone()), |_| {
                    Target::Controller
                }),
                |names, _| CreateTopicsRequest {
                    topics: names
                        .iter()
                        .filter_map(|name| by_name.get(name.as_str()))
                        .map(|t| creatable(t))
                        .collect(),
                    timeout_ms: self.timeout_ms(),
                    validate_only: options.validate_only,
                },
                |_, response| {
                    Ok(response
                        .topics
                        .iter()
                        .map(|topic| (topic.name.to_string(), read_created(topic)))
                        .collect())
                },
            )
            .await
        })
    }

    /// Creates a topic. If this call is dropped, the topic may still be created.
    pub async fn create_topic(
        &self,
        topic: &NewTopic,
        options: CreateOptions,
    ) -> Result<CreatedTopic, Error> {
        self.create_topics(std::slice::from_ref(topic), options)
            .await
            .only()
    }

    /// Deletes topics. Those by id need Kafka 2.8 (KIP-516). If this call is dropped, the topics
    /// may still be deleted.
    pub fn delete_topics<'a>(
        &'a self,
        topics: &'a [TopicRef],
    ) -> impl Future<Output = Each<TopicRef, ()>> + Send + 'a {
        boxed(async move {
            self.each(
                Call::new(topics.iter().cloned(), |_| Target::Controller),
                |topics, version| self.delete_request(topics, version),
                |requested, response| {
                    let ids = ids_of(requested.keys);
                    Ok(response
                        .responses
                        .iter()
                        .map(|result| read_deleted(&ids, result))
                        .collect())
                },
            )
            .await
        })
    }

    /// Deletes a topic. If this call is dropped, the topic may still be deleted.
    pub async fn delete_topic(&self, name: &str) -> Result<(), Error> {
        self.delete_topics(&[name.into()]).await.only()
    }

    /// Before version 6, topics are a list of names. Later, each has a name or an id.
    fn delete_request(&self, topics: &[TopicRef], version: i16) -> DeleteTopicsRequest {
        let timeout_ms = self.timeout_ms();
        let names = topics
            .iter()
            .map_while(TopicRef::name)
            .map(Into::into)
            .collect::<Vec<_>>();

        if version < 6 && names.len() == topics.len() {
            return DeleteTopicsRequest {
                topic_names: names,
                timeout_ms,
                ..Default::default()
            };
        }

        let topics = topics.iter().map(|topic| match topic {
            TopicRef::Name(name) => DeleteTopicState {
                name: Some(name.into()),
                ..Default::default()
            },
            TopicRef::Id(id) => DeleteTopicState {
                topic_id: id.0,
                ..Default::default()
            },
        });
        DeleteTopicsRequest {
            topics: topics.collect(),
            timeout_ms,
            ..Default::default()
        }
    }

    /// Adds partitions to topics. `validate_only` only checks whether that is possible. If this
    /// call is dropped, the partitions may still be added.
    pub async fn create_partitions(
        &self,
        topics: &[NewPartitions],
        validate_only: bool,
    ) -> Each<String, ()> {
        let by_name: BTreeMap<&str, &NewPartitions> = topics
            .iter()
            .map(|topic| (topic.topic.as_str(), topic))
            .collect_map();
        self.each(
            Call::new(topics.iter().map(|topic| topic.topic.clone()), |_| {
                Target::Controller
            }),
            |names, _| CreatePartitionsRequest {
                topics: names
                    .iter()
                    .filter_map(|name| by_name.get(name.as_str()))
                    .map(|t| growing(t))
                    .collect(),
                timeout_ms: self.timeout_ms(),
                validate_only,
            },
            |_, response| {
                let responses = response.results.iter().map(|result| {
                    let name = result.name.to_string();
                    let outcome = check(
                        subject(&name),
                        result.error_code,
                        result.error_message.as_deref(),
                    );
                    (name, outcome)
                });
                Ok(responses.collect())
            },
        )
        .await
    }
}

impl TopicRef {
    fn name(&self) -> Option<String> {
        match self {
            Self::Name(name) => Some(name.clone()),
            Self::Id(_) => None,
        }
    }
}

pub(super) fn subject(topic: &str) -> String {
    format!("topic `{topic}`")
}

fn creatable(topic: &NewTopic) -> CreatableTopic {
    let assignments = topic
        .assignment
        .iter()
        .zip(0..)
        .map(|(replicas, partition_index)| CreatableReplicaAssignment {
            partition_index,
            broker_ids: replicas.iter().map(|node| node.0).collect(),
        });

    let configs = topic
        .configs
        .iter()
        .map(|(name, value)| CreatableTopicConfig {
            name: name.into(),
            value: Some(value.into()),
        });
    CreatableTopic {
        name: topic.name.as_str().into(),
        num_partitions: topic.partitions.unwrap_or(-1),
        replication_factor: topic.replication_factor.unwrap_or(-1),
        assignments: assignments.collect(),
        configs: configs.collect(),
    }
}

fn growing(topic: &NewPartitions) -> CreatePartitionsTopic {
    let of_partition = |replicas: &Vec<NodeId>| CreatePartitionsAssignment {
        broker_ids: replicas.iter().map(|node| node.0).collect(),
    };
    let assignments = topic
        .assignment
        .as_ref()
        .map(|all| all.iter().map(of_partition).collect());
    CreatePartitionsTopic {
        name: topic.topic.as_str().into(),
        count: topic.total,
        assignments,
    }
}

fn read_created(result: &CreatableTopicResult) -> Result<CreatedTopic, Error> {
    check(
        subject(&result.name),
        result.error_code,
        result.error_message.as_deref(),
    )?;

    let of_configs = format!("configuration of topic `{}`", result.name);
    let configs = check(of_configs.as_str(), result.topic_config_error_code, None)
        .and_then(|()| {
            result
                .configs
                .as_ref()
                .ok_or_else(|| missing_result(of_configs))
        })
        .map(|configs| configs.iter().map(configs::read_created).collect());
    Ok(CreatedTopic {
        id: TopicId(result.topic_id),
        partitions: (result.num_partitions > 0).then_some(result.num_partitions),
        replication_factor: (result.replication_factor > 0).then_some(result.replication_factor),
        configs,
    })
}

fn ids_of(requested: &[TopicRef]) -> BTreeSet<TopicId> {
    let ids = requested.iter().filter_map(|topic| match topic {
        TopicRef::Id(id) => Some(*id),
        TopicRef::Name(_) => None,
    });
    ids.collect_set()
}

/// Returns the topic as it was asked for, by id or by name.
fn as_asked(ids: &BTreeSet<TopicId>, name: Option<&str>, id: TopicId) -> TopicRef {
    match name {
        Some(name) if !ids.contains(&id) => TopicRef::Name(name.to_owned()),
        _ => TopicRef::Id(id),
    }
}

fn read_deleted(
    ids: &BTreeSet<TopicId>,
    result: &DeletableTopicResult,
) -> (TopicRef, Result<(), Error>) {
    let key = as_asked(ids, result.name.as_deref(), TopicId(result.topic_id));
    let response = refuse_topic(&key, result.error_code, result.error_message.as_deref());
    (key, response)
}

fn asked_of_metadata(topic: &TopicRef) -> MetadataRequestTopic {
    match topic {
        TopicRef::Name(name) => MetadataRequestTopic {
            name: Some(name.into()),
            ..Default::default()
        },
        TopicRef::Id(id) => MetadataRequestTopic {
            topic_id: id.0,
            name: None,
        },
    }
}

fn read_metadata(
    requested: &[TopicRef],
    response: &MetadataResponse,
) -> Vec<(TopicRef, Result<TopicDescription, Error>)> {
    let ids = ids_of(requested);
    let read = |topic: &MetadataResponseTopic| {
        let key = as_asked(&ids, topic.name.as_deref(), TopicId(topic.topic_id));
        let result = refuse_topic(&key, topic.error_code, None).map(|()| TopicDescription {
            name: topic
                .name
                .as_ref()
                .map(ToString::to_string)
                .unwrap_or_default(),
            id: TopicId(topic.topic_id),
            internal: topic.is_internal,
            partitions: topic
                .partitions
                .iter()
                .map(|p| PartitionDescription {
                    index: p.partition_index,
                    leader: read_node(p.leader_id),
                    leader_epoch: p.leader_epoch,
                    replicas: nodes(&p.replica_nodes),
                    isr: nodes(&p.isr_nodes),
                    eligible_leader_replicas: None,
                    last_known_elr: None,
                    offline_replicas: nodes(&p.offline_replicas),
                })
                .collect(),
            authorized_operations: authorized_operations(topic.topic_authorized_operations),
        });
        (key, result.map(ordered))
    };
    response.topics.iter().map(read).collect()
}

fn refuse_topic(topic: &TopicRef, code: i16, message: Option<&str>) -> Result<(), Error> {
    match (topic, ErrorCode(code)) {
        (TopicRef::Name(name), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {
            Err(Error::UnknownTopic(name.clone()))
        }
        _ => check(topic.to_string(), code, message),
    }
}

fn ordered(mut topic: TopicDescription) -> TopicDescription {
    topic
        .partitions
        .cold_sort_by_key(|partition| partition.index);
    topic.partitions.dedup_by_key(|partition| partition.index);
    topic
}

/// Collects the pages of DescribeTopicPartitions.
///
/// The broker sorts topics by name and says where it stopped. The next request continues there. If
/// that position does not move, it is an error, because the requests would never end.
struct Pages {
    /// The topics, sorted by name. Those before the cursor are complete.
    names: BTreeSet<String>,
    cursor: Option<(String, i32)>,
    described: BTreeMap<String, Result<TopicDescription, Error>>,
    done: bool,
}

impl Pages {
    fn new(names: Vec<String>) -> Self {
        let names: BTreeSet<String> = names.into_iter().collect_set();
        Self {
            done: names.is_empty(),
            names,
            cursor: None,
            described: BTreeMap::new(),
        }
    }

    fn next_request(&self) -> Option<(Vec<String>, Option<Cursor>)> {
        if self.done {
            return None;
        }
        let from = self.cursor.as_ref().map_or("", |(topic, _)| topic.as_str());
        let names = self
            .names
            .iter()
            .filter(|name| name.as_str() >= from)
            .cloned()
            .collect();
        let cursor = self.cursor.as_ref().map(|(topic, partition)| Cursor {
            topic_name: topic.into(),
            partition_index: *partition,
        });
        Some((names, cursor))
    }

    fn read(&mut self, response: &DescribeTopicPartitionsResponse) {
        for topic in &response.topics {
            let Some(name) = topic.name.as_ref().map(ToString::to_string) else {
                continue;
            };
            if self.names.contains(&name) {
                self.add(name, topic);
            }
        }

        let next = response
            .next_cursor
            .as_ref()
            .map(|at| (at.topic_name.to_string(), at.partition_index));
        match next {
            None => self.done = true,
            Some(next) if self.cursor.as_ref().is_some_and(|current| next <= *current) => {
                self.fail(&Error::refused(
                    format!("topic `{}` from partition {}", next.0, next.1),
                    ErrorCode::UNKNOWN_SERVER_ERROR.0,
                    Some("the broker's pages do not come forward"),
                ));
            }
            next => self.cursor = next,
        }
    }

    fn add(&mut self, name: String, topic: &DescribeTopicPartitionsResponseTopic) {
        let key = TopicRef::Name(name.clone());
        if let Err(error) = refuse_topic(&key, topic.error_code, None) {
            self.described.insert(name, Err(error));
            return;
        }

        let page = topic.partitions.iter().map(|p| PartitionDescription {
            index: p.partition_index,
            leader: read_node(p.leader_id),
            leader_epoch: p.leader_epoch,
            replicas: nodes(&p.replica_nodes),
            isr: nodes(&p.isr_nodes),
            eligible_leader_replicas: p.eligible_leader_replicas.as_deref().map(nodes),
            last_known_elr: p.last_known_elr.as_deref().map(nodes),
            offline_replicas: nodes(&p.offline_replicas),
        });

        let known = self.described.entry(name.clone()).or_insert_with(|| {
            Ok(TopicDescription {
                name,
                id: TopicId(topic.topic_id),
                internal: topic.is_internal,
                partitions: Vec::new(),
                authorized_operations: authorized_operations(topic.topic_authorized_operations),
            })
        });

        if let Ok(description) = known {
            description.partitions.extend(page);
        }
    }

    /// Fails the topics that are not complete.
    fn fail(&mut self, error: &Error) {
        let from = self
            .cursor
            .take()
            .map(|(topic, _)| topic)
            .unwrap_or_default();
        for name in self.names.iter().filter(|name| **name >= from) {
            self.described.insert(name.clone(), Err(error.clone()));
        }
        self.done = true;
    }

    fn finish(mut self) -> Vec<(TopicRef, Result<TopicDescription, Error>)> {
        let response = |name: String| {
            let response = self
                .described
                .remove(&name)
                .unwrap_or_else(|| Err(missing_result(subject(&name))));
            (TopicRef::Name(name), response.map(ordered))
        };
        self.names.into_iter().map(response).collect()
    }
}

#[cfg(test)]
mod tests;
