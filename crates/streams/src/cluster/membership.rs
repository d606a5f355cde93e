//! A stream thread's membership: in a classic group, where a member decides, or in a streams group,
//! where the brokers do (KIP-1071).

use super::classic_protocol::{ClassicProtocol, offset_sums};
use crate::{
    instance::{config::GroupProtocol, shared::Shared},
    model::ids::{Host, TaskId},
    planning::{
        assign::{self, SAME_TOPOLOGY, TaskAssignment, messages::Hosts},
        topics::InternalTopic,
    },
    processing::topology::Subtopology,
};
use base::CollectOrdered;
use client::{
    Address, GroupMetadata, TopicPartition,
    admin::{StreamsTasks, TopicInfo},
    group::{
        self, EndpointPartitions, Event, Member, Session, StreamsConfig, StreamsEvent,
        StreamsMember, StreamsStatus, StreamsStatusKind, TaskProgress, Topology,
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);
/// A member learns from a heartbeat that another one has died. With standbys, that is most of the
/// time of a failover.
const HEARTBEAT_INTERVAL_WITH_STANDBYS: Duration = Duration::from_millis(250);

pub(crate) enum Membership {
    Classic(Box<Member<ClassicProtocol>>),
    Streams {
        member: StreamsMember,
        shared: Arc<Shared>,
    },
}

/// What a stream thread learns of its group.
pub(crate) enum GroupEvent {
    /// Everything that the stream thread shall have. `generation` is that of a classic group.
    Assigned {
        generation: i32,
        given: TaskAssignment,
    },
    /// Where the other instances are.
    Hosts(Hosts),
    /// The group begins a rebalance, and takes no commits until that has ended.
    Rejoining,
    /// Others may have everything that the stream thread had.
    Lost,
    /// The same, and why. The member tries again.
    Failed(client::Error),
    /// The group cannot go on.
    Fatal(String),
}

impl GroupEvent {
    /// Whether the stream thread has no tasks after it.
    pub(crate) fn takes_tasks(&self) -> bool {
        matches!(self, Self::Lost | Self::Failed(_))
    }
}

impl Membership {
    pub(crate) fn join(shared: &Arc<Shared>, thread: usize) -> Self {
        let config = &shared.config;
        let tuning = &shared.tuning;
        let rebalance_timeout = tuning
            .rebalance_timeout
            .unwrap_or(config.patience.max(config.session_timeout));
        if config.protocol == GroupProtocol::Streams {
            // Brokers compare this with the topology of other members. Java says -1 where nothing
            // is set.
            let replicas = config.replication_factor.unwrap_or(-1);
            let layout = shared.layout();
            let parts = layout.parts.iter();
            let subtopologies = parts
                .map(|part| subtopology(part, &layout.own, replicas))
                .collect();
            let topology = Topology {
                epoch: 0,
                subtopologies,
            };
            let membership = StreamsConfig {
                process_id: shared.process.to_string(),
                rebalance_timeout,
                rack: shared.main.config.rack.clone(),
                endpoint: config
                    .host
                    .clone()
                    .map(|Host { name, port }| Address { host: name, port }),
                ..StreamsConfig::new(&config.application_id, topology)
            };

            let member = StreamsMember::join_with_progress(
                &shared.main.cluster,
                membership,
                progress(shared, &BTreeMap::new()),
            );
            return Self::Streams {
                member,
                shared: Arc::clone(shared),
            };
        }

        let usual = if tuning.standbys > 0 {
            HEARTBEAT_INTERVAL_WITH_STANDBYS
        } else {
            HEARTBEAT_INTERVAL
        };
        let membership = group::Config {
            session_timeout: config.session_timeout,
            heartbeat_interval: tuning
                .heartbeat_interval
                .unwrap_or((config.session_timeout / 3).min(usual)),
            rebalance_timeout,
            instance_id: tuning
                .instance_id
                .as_ref()
                .map(|id| format!("{id}-{}", thread + 1)),
            ..group::Config::new(&config.application_id)
        };

        let member = Member::join(
            &shared.main.cluster,
            membership,
            ClassicProtocol::new(Arc::clone(shared)),
        );
        Self::Classic(Box::new(member))
    }

    /// Waits for news. If this call is dropped, nothing is lost. The next call shows that the news
    /// was acted upon.
    pub(crate) async fn next(&mut self) -> GroupEvent {
        match self {
            Self::Classic(member) => match member.next().await {
                Event::Joined {
                    generation,
                    member_id,
                    assignment,
                    ..
                } => match assign::given(&member_id, assignment) {
                    Ok(given) if given.error == 0 => GroupEvent::Assigned { generation, given },
                    Ok(given) => GroupEvent::Fatal(assign::meaning(given.error)),
                    Err(reason) => GroupEvent::Fatal(reason),
                },
                Event::Rejoining => GroupEvent::Rejoining,
                Event::Lost => GroupEvent::Lost,
                Event::Failed(error) => GroupEvent::Failed(error),
            },
            Self::Streams { member, .. } => loop {
                match member.next().await {
                    StreamsEvent::Tasks(tasks) => {
                        return GroupEvent::Assigned {
                            generation: -1,
                            given: given(&tasks),
                        };
                    }
                    StreamsEvent::Lost => return GroupEvent::Lost,
                    StreamsEvent::Failed(error) => return GroupEvent::Failed(error),
                    StreamsEvent::Endpoints(endpoints) => {
                        return GroupEvent::Hosts(hosts(endpoints));
                    }
                    StreamsEvent::Refused(error) => {
                        tracing::warn!("the group refuses heartbeats: {error}");
                    }
                    StreamsEvent::Statuses(statuses) => {
                        if let Some(reason) = statuses.iter().find_map(end) {
                            return GroupEvent::Fatal(reason);
                        }
                        for StreamsStatus { kind, detail } in statuses {
                            tracing::warn!("the group waits: {kind:?} {detail}");
                        }
                    }
                }
            },
        }
    }

    pub(crate) fn session(&self) -> Session {
        match self {
            Self::Classic(member) => member.session(),
            Self::Streams { member, .. } => member.session(),
        }
    }

    /// Tells the group how far the standbys are, and whose backlog is being read. Returns whether
    /// tasks could move in another rebalance of a classic group.
    pub(crate) fn advance(
        &mut self,
        lags: &BTreeMap<TaskId, i64>,
        reads_backlog: BTreeSet<i32>,
    ) -> bool {
        match self {
            Self::Classic(member) => member.protocol_mut().advance(lags, reads_backlog),
            Self::Streams { member, shared } => {
                member.report_progress(progress(shared, lags));
                false
            }
        }
    }

    /// Who commits offsets.
    pub(crate) fn metadata(&self) -> GroupMetadata {
        match self {
            Self::Classic(member) => member.metadata().clone(),
            Self::Streams { member, .. } => member.metadata(),
        }
    }

    /// Notes what the stream thread has, for the next rebalance.
    pub(crate) fn set_owned(&mut self, inputs: BTreeSet<TopicPartition>, generation: i32) {
        if let Self::Classic(member) = self {
            let protocol = member.protocol_mut();
            (protocol.owned, protocol.generation) = (inputs, generation);
        }
    }

    /// Notes whether a task runs here.
    pub(crate) fn set_running(&mut self, task: TaskId, is_running: bool) {
        if let Self::Classic(member) = self {
            let running = &mut member.protocol_mut().running;
            if is_running {
                running.insert(task)
            } else {
                running.remove(&task)
            };
        }
    }

    /// Asks for another rebalance. Returns whether the group is one that has rebalances.
    pub(crate) fn rejoin(&self, reason: &str) -> bool {
        let Self::Classic(member) = self else {
            return false;
        };
        member.rejoin(reason);
        true
    }

    pub(crate) async fn leave(self) {
        match self {
            Self::Classic(member) => member.leave().await,
            Self::Streams { member, .. } => member.leave().await,
        }
    }
}

/// How far the state of this instance is. The broker knows that an active task is up to date.
fn progress(shared: &Shared, lags: &BTreeMap<TaskId, i64>) -> Vec<TaskProgress> {
    let resting = offset_sums(shared)
        .into_iter()
        .filter(|(task, _)| !shared.local_tasks.is_running(*task));
    let progress = resting.map(|(task, offset_sum)| TaskProgress {
        subtopology: task.subtopology.to_string(),
        partition: task.partition,
        offset_sum,
        end_offset_sum: lags.get(&task).map(|lag| offset_sum.saturating_add(*lag)),
    });
    progress.collect()
}

/// Why the group will not go on by itself.
fn end(status: &StreamsStatus) -> Option<String> {
    let what = match status.kind {
        StreamsStatusKind::StaleTopology => {
            return Some(format!(
                "its instances have different topologies: {}; {SAME_TOPOLOGY}",
                status.detail
            ));
        }
        StreamsStatusKind::IncorrectlyPartitionedTopics => {
            "topics that are joined have different numbers of partitions"
        }
        StreamsStatusKind::ShutdownApplication => {
            "an instance has asked the whole application to stop"
        }
        _ => return None,
    };
    Some(if status.detail.is_empty() {
        what.to_owned()
    } else {
        format!("{what}: {}", status.detail)
    })
}

fn given(tasks: &StreamsTasks) -> TaskAssignment {
    let ids = |tasks: &BTreeMap<String, Vec<i32>>| -> BTreeSet<TaskId> {
        let ids = tasks.iter().flat_map(|(subtopology, partitions)| {
            let subtopology = subtopology.parse().unwrap_or(-1);
            partitions.iter().map(move |partition| TaskId {
                subtopology,
                partition: *partition,
            })
        });
        ids.collect_set()
    };

    let mut standbys = ids(&tasks.standby);
    standbys.extend(ids(&tasks.warmup));
    let tasks = ids(&tasks.active)
        .into_iter()
        .map(|id| (id, BTreeSet::new()))
        .collect_map();
    TaskAssignment {
        worker_version: 0,
        tasks,
        standbys,
        hosts: None,
        error: 0,
        next_rebalance: i64::MAX,
    }
}

fn hosts(endpoints: Vec<EndpointPartitions>) -> Hosts {
    let mut hosts = Hosts::default();
    // Each thread of an instance has an entry with the same address.
    for EndpointPartitions {
        endpoint: Address { host: name, port },
        active,
        standby,
    } in endpoints
    {
        let host = Host { name, port };
        hosts.active.entry(host.clone()).or_default().extend(active);
        hosts.standby.entry(host).or_default().extend(standby);
    }
    hosts
}

fn subtopology(
    part: &Subtopology,
    own: &[InternalTopic],
    replication_factor: i16,
) -> group::Subtopology {
    let info = |name: &Arc<str>, partitions: i32| {
        let configs = own
            .iter()
            .find(|topic| topic.name == *name)
            .map(|topic| &topic.configs);
        TopicInfo {
            name: name.to_string(),
            partitions,
            replication_factor,
            configs: configs
                .into_iter()
                .flatten()
                .map(|(key, value)| ((*key).to_owned(), value.clone()))
                .collect_map(),
        }
    };

    let names = |topics: &BTreeSet<Arc<str>>| topics.iter().map(ToString::to_string).collect_set();
    group::Subtopology {
        id: part.id.to_string(),
        source_topics: part.sources.iter().map(ToString::to_string).collect_set(),
        repartition_source_topics: part
            .repartition_sources
            .iter()
            .map(|topic| {
                info(
                    &topic.topic,
                    topic
                        .partitions
                        .and_then(|given| given.try_into().ok())
                        .unwrap_or(0),
                )
            })
            .collect(),
        repartition_sink_topics: part
            .repartition_sinks
            .iter()
            .map(ToString::to_string)
            .collect_set(),
        state_changelog_topics: part
            .changelogs
            .iter()
            .map(|changelog| info(&changelog.topic, 0))
            .collect(),
        copartition_groups: part.copartitioned.iter().map(names).collect(),
    }
}
