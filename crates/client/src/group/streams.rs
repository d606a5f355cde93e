//! A member of a group of Kafka Streams, in which the broker assigns tasks (KIP-1071).
//!
//! A task is a part of the topology, a subtopology, for one partition. The program gets the tasks
//! that it shall have, changes to them, and asks for the next event. That tells the broker that it
//! has given up the tasks that go to other members.
//!
//! `machine` decides when heartbeats are sent and what they say. This module has the program's side
//! and the task with the requests.
//!
//! Not here: static members and patterns of source topics.
mod machine;

use super::{
    coordinator::{Coordinator, GroupSettings, millis},
    session::{Lease, Session},
};
use crate::{
    Address, Cluster, Error, FOREVER, GroupMetadata, TopicPartition,
    admin::{StreamsTasks, TopicInfo},
    future::boxed,
    group::{Identity, NextStep},
    member_thread,
};
use base::{ColdSort, CollectOrdered};
use machine::{Assignment, Heartbeat, Machine, Reply};
use protocol::{StreamsGroupHeartbeatRequest, streams_group_heartbeat::request};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    sync::{mpsc, watch},
    task::{JoinHandle, JoinSet},
};

/// The settings of a member.
#[derive(Clone, Debug)]
pub struct StreamsConfig {
    /// The name of the group (`application.id`).
    pub group_id: String,
    /// Members of the same process have the same text here, and share their state directory. The
    /// broker does not give them the same task twice.
    pub process_id: String,
    /// What the application reads and writes.
    pub topology: Topology,
    /// How long the group waits for this member to give up tasks (`max.poll.interval.ms`).
    pub rebalance_timeout: Duration,
    /// Rack or zone of this member (`client.rack`).
    pub rack: Option<String>,
    /// Where other programs can ask this one about its state (`application.server`).
    pub endpoint: Option<Address>,
    /// Tags that keep copies of a task apart (`client.tag`).
    pub tags: BTreeMap<String, String>,
}

impl StreamsConfig {
    /// Returns the default settings for a group.
    pub fn new(group_id: impl Into<String>, topology: Topology) -> Self {
        Self {
            group_id: group_id.into(),
            process_id: uuid::Uuid::new_v4().to_string(),
            topology,
            rebalance_timeout: Duration::from_secs(300),
            rack: None,
            endpoint: None,
            tags: BTreeMap::new(),
        }
    }
}

/// What an application reads and writes. All members of a group must have the same.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topology {
    /// Grows with each change of the topology.
    pub epoch: i32,
    /// The parts that can run by themselves.
    pub subtopologies: Vec<Subtopology>,
}

/// A part of a topology that can run by itself. The broker creates the internal topics that it
/// names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subtopology {
    /// Identifies the sub-topology within its topology.
    pub id: String,
    /// The input topics that it reads.
    pub source_topics: BTreeSet<String>,
    /// The internal topics that it reads and other subtopologies write.
    pub repartition_source_topics: Vec<TopicInfo>,
    /// The internal topics that it writes and other subtopologies read.
    pub repartition_sink_topics: BTreeSet<String>,
    /// The internal topics that keep its state.
    pub state_changelog_topics: Vec<TopicInfo>,
    /// Source topics that must have the same number of partitions, because they are joined.
    pub copartition_groups: Vec<BTreeSet<String>>,
}

/// What happens to a member of a streams group.
#[derive(Clone, Debug)]
pub enum StreamsEvent {
    /// These are all tasks that the member shall have. Before you call [`StreamsMember::next`]
    /// again, commit and give up the others, because other members get them then.
    Tasks(StreamsTasks),
    /// The group has removed this member, and others may already have its tasks. It joins again
    /// with the next call.
    Lost,
    /// Why the group cannot work fully, or empty when it can again. The group assigns no tasks
    /// while topics are missing.
    Statuses(Vec<StreamsStatus>),
    /// Which partitions each member with an endpoint has.
    Endpoints(Vec<EndpointPartitions>),
    /// The broker refuses heartbeats, for example because the permission for a topic is missing.
    /// The member keeps trying.
    Refused(Error),
    /// The member cannot work with the group, and has no tasks any more. The next call tries again.
    Failed(Error),
}

/// Something that a streams group has to say to a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsStatus {
    /// What the status is about.
    pub kind: StreamsStatusKind,
    /// The explanation of the coordinator.
    pub detail: String,
}

/// The kinds of [`StreamsStatus`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamsStatusKind {
    /// The group has a newer topology than this member.
    StaleTopology,
    /// An input topic does not exist.
    MissingSourceTopics,
    /// Topics that are joined do not have the same number of partitions.
    IncorrectlyPartitionedTopics,
    /// A repartition or changelog topic does not exist yet.
    MissingInternalTopics,
    /// A member has asked all members to stop. See [`StreamsMember::shut_down_application`].
    ShutdownApplication,
    /// The group waits for more members before it assigns tasks.
    AssignmentDelayed,
    /// A code that this client does not know.
    Other(i8),
}

impl StreamsStatusKind {
    fn of(code: i8) -> Self {
        match code {
            0 => Self::StaleTopology,
            1 => Self::MissingSourceTopics,
            2 => Self::IncorrectlyPartitionedTopics,
            3 => Self::MissingInternalTopics,
            4 => Self::ShutdownApplication,
            5 => Self::AssignmentDelayed,
            other => Self::Other(other),
        }
    }
}

/// The partitions of a member that other programs can ask.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndpointPartitions {
    /// The `application.server` of the member.
    pub endpoint: Address,
    /// The input partitions of its active tasks.
    pub active: Vec<TopicPartition>,
    /// The input partitions of its standby tasks.
    pub standby: Vec<TopicPartition>,
}

/// How far a member has the state of a task. The broker moves a task to a member whose state is
/// nearly up to date.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskProgress {
    /// The id of the subtopology.
    pub subtopology: String,
    /// The number of the partition.
    pub partition: i32,
    /// The sum of the offsets up to which the member has the changelogs of the task.
    pub offset_sum: i64,
    /// The sum of the end offsets of these changelogs, if it is known.
    pub end_offset_sum: Option<i64>,
}

/// The broker names only the heartbeat interval, and not the session timeout. Kafka's default
/// limits keep the session timeout at this many intervals or more.
const INTERVALS_IN_A_SESSION: u32 = 3;

/// A member of a streams group. It leaves the group when it is dropped.
///
/// Heartbeats come from a separate thread, so the group keeps this member while the program does
/// other work.
///
/// ```no_run
/// # async fn run(cluster: mainstem_client::Cluster) {
/// use mainstem_client::group::{StreamsConfig, StreamsEvent, StreamsMember, Subtopology, Topology};
///
/// let counts = Subtopology { id: "0".to_owned(), source_topics: ["words".to_owned()].into(), ..Default::default() };
/// let topology = Topology { epoch: 0, subtopologies: vec![counts] };
/// let mut member = StreamsMember::join(&cluster, StreamsConfig::new("word-count", topology));
/// loop {
///     match member.next().await {
///         StreamsEvent::Tasks(tasks) => println!("now has {:?}", tasks.active),
///         StreamsEvent::Lost => println!("has no task any more"),
///         StreamsEvent::Failed(error) => break eprintln!("{error}"),
///         other => println!("{other:?}"),
///     }
/// }
/// # }
/// ```
#[derive(Debug)]
pub struct StreamsMember {
    commands: mpsc::UnboundedSender<Command>,
    news: mpsc::UnboundedReceiver<(Option<u64>, StreamsEvent)>,
    identity: watch::Receiver<Identity>,
    session: Session,
    progress: watch::Sender<Option<Vec<TaskProgress>>>,
    task: JoinHandle<()>,
    group: Arc<str>,
    /// The number of the last change of the tasks. The next call shows that it was carried out.
    pending_change: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Command {
    /// This change of the tasks was carried out.
    CarriedOut(u64),
    ShutDownApplication,
}

impl StreamsMember {
    /// Joins a group. Call [`StreamsMember::next`] to learn what happens.
    pub fn join(cluster: &Cluster, config: StreamsConfig) -> Self {
        Self::start(cluster, config, None)
    }

    /// As [`StreamsMember::join`], and the first heartbeat already says which state the member has.
    /// So its first assignment can have the tasks of that state, and warm-up tasks for others. The
    /// program must then keep calling [`StreamsMember::report_progress`], or these never become
    /// active.
    pub fn join_with_progress(
        cluster: &Cluster,
        config: StreamsConfig,
        tasks: Vec<TaskProgress>,
    ) -> Self {
        Self::start(cluster, config, Some(tasks))
    }

    fn start(cluster: &Cluster, config: StreamsConfig, tasks: Option<Vec<TaskProgress>>) -> Self {
        let group: Arc<str> = config.group_id.as_str().into();
        let terms = GroupSettings {
            group: group.clone(),
            protocol_type: "streams".into(),
            instance_id: None,
            // The broker says how often it wants to hear from members.
            session_timeout: FOREVER,
            rebalance_timeout: config.rebalance_timeout.min(FOREVER),
            leaves_because: "the member was closed",
        };

        let member_id = base::TopicId(uuid::Uuid::new_v4()).to_string();
        let machine = Machine::new(cluster.config().backoff, member_id);
        let (commands, command_receiver) = mpsc::unbounded_channel();
        let (notifier, news) = mpsc::unbounded_channel();
        let (seen, identity) = watch::channel(machine.identity());
        let coordinator = Coordinator::new(&cluster.for_members(), terms);
        let (progress, reported) = watch::channel(tasks);
        let requests = Requests {
            coordinator,
            config: Arc::new(config),
            progress: reported,
        };
        let (lease, session) = Lease::new();
        let task = Task {
            requests,
            machine,
            commands: command_receiver,
            news: notifier,
            identity: seen,
            lease,
            jobs: JoinSet::new(),
        };

        let task = member_thread::spawn(task.run());
        Self {
            commands,
            news,
            identity,
            session,
            progress,
            task,
            group,
            pending_change: None,
        }
    }

    /// Waits until something happens to this member. If this call is dropped, nothing is lost, so
    /// it can be a branch of a `select!`.
    pub async fn next(&mut self) -> StreamsEvent {
        if let Some(number) = self.pending_change.take() {
            let _ = self.commands.send(Command::CarriedOut(number));
        }
        let Some((number, event)) = self.news.recv().await else {
            // The task ends only with its runtime.
            return std::future::pending().await;
        };
        self.pending_change = number;
        event
    }

    /// Returns the present identity of this member, for
    /// [`Admin::commit_as`](crate::Admin::commit_as) and for transactions. The epoch grows with
    /// each change of the group.
    pub fn metadata(&self) -> GroupMetadata {
        let Identity {
            generation,
            member_id,
        } = self.identity.borrow().clone();
        GroupMetadata {
            group_id: self.group.to_string(),
            generation,
            member_id,
            instance_id: None,
        }
    }

    /// Returns the session, which tells at any time whether other members may have taken over. It
    /// lasts for three heartbeat intervals after each heartbeat, because the broker does not name
    /// its session timeout.
    pub fn session(&self) -> Session {
        self.session.clone()
    }

    /// Says with the following heartbeats how far the member has the state of tasks. Brokers before
    /// Kafka 4.4 are not told.
    pub fn report_progress(&self, tasks: Vec<TaskProgress>) {
        self.progress.send_replace(Some(tasks));
    }

    /// Asks all members to stop. They get [`StreamsStatusKind::ShutdownApplication`].
    pub fn shut_down_application(&self) {
        let _ = self.commands.send(Command::ShutDownApplication);
    }

    /// Leaves the group, and waits until the coordinator knows. If this call is dropped, the member
    /// still leaves.
    pub async fn leave(self) {
        let Self {
            commands,
            news,
            task,
            ..
        } = self;
        drop((commands, news));
        // It fails only if its runtime has ended.
        let _ = task.await;
    }
}

struct Task {
    requests: Requests,
    machine: Machine,
    commands: mpsc::UnboundedReceiver<Command>,
    news: mpsc::UnboundedSender<(Option<u64>, StreamsEvent)>,
    identity: watch::Sender<Identity>,
    lease: Lease,
    /// Each gives the number of its heartbeat, and when it was sent.
    jobs: JoinSet<(u64, Instant, Result<Reply, Error>)>,
}

impl Task {
    async fn run(mut self) {
        let mut is_gone = false;
        loop {
            let now = Instant::now();
            if let Some((number, heartbeat)) = self.machine.next(now) {
                tracing::debug!(group = %self.requests.coordinator.group(), ?heartbeat, "heartbeat of a streams member");
                let requests = self.requests.clone();
                self.jobs.spawn(boxed(async move {
                    let reply = requests.heartbeat(&heartbeat).await;
                    (number, now, reply)
                }));
            }

            self.identity.send_if_modified(|seen| {
                let now = self.machine.identity();
                let is_news = *seen != now;
                *seen = now;
                is_news
            });
            while let Some(event) = self.machine.event() {
                let _ = self.news.send(event);
            }
            if is_gone && self.machine.is_away() {
                return;
            }

            let wake_at = self.machine.wake_at(now);
            tokio::select! {
                order = self.commands.recv(), if !is_gone => match order {
                    Some(Command::CarriedOut(number)) => self.machine.complete_change(number),
                    Some(Command::ShutDownApplication) => self.machine.shut_down(),
                    None => {
                        is_gone = true;
                        self.lease.end();
                        self.machine.leave();
                        // A join that still looks for the coordinator must not be sent after the last heartbeat.
                        self.jobs.abort_all();
                    }
                },
                Some(done) = self.jobs.join_next() => {
                    // A cancelled job has no result.
                    if let Ok((number, sent, reply)) = done {
                        self.take(number, sent, reply);
                    }
                }
                () = super::task::sleep_until(wake_at) => {}
            }
        }
    }

    fn take(&mut self, number: u64, sent: Instant, reply: Result<Reply, Error>) {
        let interval = reply.as_ref().ok().map(|reply| reply.interval);
        if let NextStep::FindCoordinator = self.machine.on_response(Instant::now(), number, reply) {
            self.requests.coordinator.forget();
        }
        if !self.machine.is_stable() {
            self.lease.end();
        } else if let Some(interval) = interval {
            self.lease.renew(sent, interval * INTERVALS_IN_A_SESSION);
        }
    }
}

#[derive(Clone, Debug)]
struct Requests {
    coordinator: Coordinator,
    config: Arc<StreamsConfig>,
    progress: watch::Receiver<Option<Vec<TaskProgress>>>,
}

impl Requests {
    async fn heartbeat(&self, heartbeat: &Heartbeat) -> Result<Reply, Error> {
        let connection = self.coordinator.connection().await?;
        let mut request = StreamsGroupHeartbeatRequest {
            group_id: self.config.group_id.as_str().into(),
            member_id: heartbeat.member_id.as_str().into(),
            member_epoch: heartbeat.epoch,
            endpoint_information_epoch: heartbeat.endpoint_epoch,
            shutdown_application: heartbeat.shuts_down,
            ..Default::default()
        };

        if let Some(tasks) = &heartbeat.tasks {
            request.active_tasks = Some(task_ids(&tasks.active));
            request.standby_tasks = Some(task_ids(&tasks.standby));
            request.warmup_tasks = Some(task_ids(&tasks.warmup));
        }

        if heartbeat.epoch == super::heartbeat::JOIN_EPOCH {
            let config = &self.config;
            request.rebalance_timeout_ms = millis(config.rebalance_timeout);
            request.process_id = Some(config.process_id.as_str().into());
            request.rack_id = config.rack.as_deref().map(Into::into);
            request.user_endpoint = config.endpoint.as_ref().map(|endpoint| request::Endpoint {
                host: endpoint.host.as_str().into(),
                port: endpoint.port,
            });
            request.client_tags = Some(key_values(&config.tags));
            request.topology = Some(request::Topology {
                epoch: config.topology.epoch,
                subtopologies: config
                    .topology
                    .subtopologies
                    .iter()
                    .map(subtopology)
                    .collect(),
            });
        }

        /// Brokers without this version refuse a heartbeat with offsets.
        const FIRST_WITH_OFFSETS: i16 = 1;
        let version = connection.version_of::<StreamsGroupHeartbeatRequest>(i16::MAX)?;
        if let Some(tasks) = self
            .progress
            .borrow()
            .as_ref()
            .filter(|_| version >= FIRST_WITH_OFFSETS)
        {
            request.task_offsets = Some(task_offsets(tasks, |task| Some(task.offset_sum)));
            request.task_end_offsets = Some(task_offsets(tasks, |task| task.end_offset_sum));
        }

        let response = connection.request_in(&request, version).await?;
        self.coordinator
            .check(response.error_code, response.error_message.as_deref())?;
        let tasks = response.active_tasks.map(|active| StreamsTasks {
            active: read_task_ids(active),
            standby: read_task_ids(response.standby_tasks.unwrap_or_default()),
            warmup: read_task_ids(response.warmup_tasks.unwrap_or_default()),
        });
        let statuses = response
            .status
            .unwrap_or_default()
            .into_iter()
            .map(|status| StreamsStatus {
                kind: StreamsStatusKind::of(status.status_code),
                detail: status.status_detail.to_string(),
            });

        let endpoints = response.partitions_by_user_endpoint.map(|endpoints| {
            let partitions =
                |topics: Vec<protocol::streams_group_heartbeat::response::TopicPartition>| {
                    let each = topics.into_iter().flat_map(|topic| {
                        let name: Arc<str> = topic.topic.as_str().into();
                        topic
                            .partitions
                            .into_iter()
                            .map(move |partition| TopicPartition::new(name.clone(), partition))
                    });
                    each.collect()
                };

            let endpoints = endpoints.into_iter().map(|one| EndpointPartitions {
                endpoint: Address {
                    host: one.user_endpoint.host.to_string(),
                    port: one.user_endpoint.port,
                },
                active: partitions(one.active_partitions),
                standby: partitions(one.standby_partitions),
            });
            endpoints.collect()
        });
        Ok(Reply {
            epoch: response.member_epoch,
            interval: Duration::from_millis(
                u64::try_from(response.heartbeat_interval_ms)
                    .unwrap_or(0)
                    .max(1),
            ),
            assignment: Assignment {
                tasks,
                statuses: statuses.collect(),
                endpoint_epoch: response.endpoint_information_epoch,
                endpoints,
            },
        })
    }
}

fn task_ids(tasks: &BTreeMap<String, Vec<i32>>) -> Vec<request::TaskIds> {
    let ids = |(subtopology, partitions): (&String, &Vec<i32>)| request::TaskIds {
        subtopology_id: subtopology.as_str().into(),
        partitions: partitions.clone(),
    };
    tasks.iter().map(ids).collect()
}

fn task_offsets(
    tasks: &[TaskProgress],
    offset: fn(&TaskProgress) -> Option<i64>,
) -> Vec<request::TaskOffset> {
    let of = |task: &TaskProgress| {
        let subtopology_id = task.subtopology.as_str().into();
        Some(request::TaskOffset {
            subtopology_id,
            partition: task.partition,
            offset: offset(task)?,
        })
    };
    tasks.iter().filter_map(of).collect()
}

fn read_task_ids(
    tasks: Vec<protocol::streams_group_heartbeat::response::TaskIds>,
) -> BTreeMap<String, Vec<i32>> {
    let sorted = |mut partitions: Vec<i32>| {
        partitions.cold_sort();
        partitions
    };
    tasks
        .into_iter()
        .map(|ids| (ids.subtopology_id.to_string(), sorted(ids.partitions)))
        .collect_map()
}

fn key_values(pairs: &BTreeMap<String, String>) -> Vec<request::KeyValue> {
    let pair = |(key, value): (&String, &String)| request::KeyValue {
        key: key.as_str().into(),
        value: value.as_str().into(),
    };
    pairs.iter().map(pair).collect()
}

/// Topics are sorted, because the broker compares the topologies of members as they are.
fn subtopology(subtopology: &Subtopology) -> request::Subtopology {
    let infos = |infos: &[TopicInfo]| {
        let mut infos: Vec<&TopicInfo> = infos.iter().collect();
        infos.cold_sort_by(|a, b| a.name.cmp(&b.name));
        let info = |info: &TopicInfo| request::TopicInfo {
            name: info.name.as_str().into(),
            partitions: info.partitions,
            replication_factor: info.replication_factor,
            topic_configs: key_values(&info.configs),
        };
        infos.into_iter().map(info).collect::<Vec<_>>()
    };

    let names = |names: &BTreeSet<String>| names.iter().map(|name| name.as_str().into()).collect();
    let repartition_source_topics = infos(&subtopology.repartition_source_topics);

    // Groups name topics by their place in the two lists of sources.
    let places = |group: &BTreeSet<String>, is_in: &dyn Fn(&str) -> Option<usize>| -> Vec<i16> {
        group
            .iter()
            .filter_map(|topic| i16::try_from(is_in(topic)?).ok())
            .collect()
    };
    let source = |topic: &str| {
        subtopology
            .source_topics
            .iter()
            .position(|source| source == topic)
    };
    let repartition = |topic: &str| {
        repartition_source_topics
            .iter()
            .position(|source| source.name.as_str() == topic)
    };
    let copartition_groups =
        subtopology
            .copartition_groups
            .iter()
            .map(|group| request::CopartitionGroup {
                source_topics: places(group, &source),
                repartition_source_topics: places(group, &repartition),
                ..Default::default()
            });
    request::Subtopology {
        subtopology_id: subtopology.id.as_str().into(),
        source_topics: names(&subtopology.source_topics),
        state_changelog_topics: infos(&subtopology.state_changelog_topics),
        repartition_sink_topics: names(&subtopology.repartition_sink_topics),
        copartition_groups: copartition_groups.collect(),
        repartition_source_topics,
        ..Default::default()
    }
}
