//! Members that follow the protocol, played against a shard, its driver and a log in memory.

mod assignor;
mod groups;
mod random;
mod topologies;
mod warmups;

use super::*;
use crate::{
    AnyRequest, GroupConfig, GroupOperation, GroupShard, SetCluster, Topic,
    tests::player::{Entry, MemoryLog},
};
use base::TopicId;
use config::{GroupSettings, ModernGroupConfig};
use coordinator::{Driver, Now, Token};
use protocol::group_records::{StreamsGroupTopologyValue, streams_group_topology_value as value};
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

const GROUP: &str = "app";

/// Reads subtopologies such as `in <words=4 >counts +log &in,words`, with `;` between them. A plain
/// name is a source topic, `<` reads and `>` writes a repartition topic, `+` is a changelog topic
/// and `&` a copartition group.
fn topology_record(text: &str) -> StreamsGroupTopologyValue {
    let topic = |word: &str| {
        let (name, partitions) = word.split_once('=').unwrap_or((word, "0"));
        value::TopicInfo {
            name: name.into(),
            partitions: partitions.parse().unwrap(),
            ..Default::default()
        }
    };

    let subtopology = |(id, text): (usize, &str)| {
        let mut part = value::Subtopology {
            subtopology_id: id.to_string().into(),
            ..Default::default()
        };
        for word in text.split_whitespace() {
            match word.split_at(1) {
                ("<", rest) => part.repartition_source_topics.push(topic(rest)),
                (">", rest) => part.repartition_sink_topics.push(rest.into()),
                ("+", rest) => part.state_changelog_topics.push(topic(rest)),
                ("&", rest) => {
                    let mut group = value::CopartitionGroup::default();
                    for name in rest.split(',') {
                        match part
                            .repartition_source_topics
                            .iter()
                            .position(|topic| topic.name == name)
                        {
                            Some(index) => group.repartition_source_topics.push(index as i16),
                            None => {
                                let index =
                                    part.source_topics.iter().position(|topic| *topic == name);
                                group
                                    .source_topics
                                    .push(index.map_or(99, |index| index as i16));
                            }
                        }
                    }
                    part.copartition_groups.push(group);
                }
                _ => part.source_topics.push(word.into()),
            }
        }
        part
    };
    StreamsGroupTopologyValue {
        epoch: 0,
        subtopologies: text.split(';').enumerate().map(subtopology).collect(),
    }
}

fn topic(name: &str, partitions: i32) -> Topic {
    let id = name.bytes().fold(1u128, |id, byte| {
        id.wrapping_mul(257).wrapping_add(byte.into())
    });
    Topic::new(name.into(), TopicId(uuid::Uuid::from_u128(id)), partitions)
}

/// Reads topics such as `in=4 log=4`.
fn cluster(topics: &str) -> Cluster {
    let mut cluster = Cluster::default();
    for (name, partitions) in topics
        .split_whitespace()
        .map(|word| word.split_once('=').unwrap())
    {
        cluster.set_topic(topic(name, partitions.parse().unwrap()));
    }
    cluster
}

fn task(text: &str) -> TaskId {
    let (subtopology, partition) = text.split_once('_').unwrap();
    TaskId {
        subtopology: subtopology.into(),
        partition: partition.parse().unwrap(),
    }
}

/// Writes tasks such as `0_0 0_1s 0_2w`, for active, standby and warm-up.
fn show(tasks: &Tasks) -> String {
    let suffix = |role: &Role| ["", "s", "w"][*role as usize];
    tasks
        .iter()
        .map(|(task, role)| format!("{task}{}", suffix(role)))
        .collect::<Vec<_>>()
        .join(" ")
}

/// What a member knows. Its process is the first letter of its id.
#[derive(Clone, Debug, Default)]
struct Client {
    epoch: i32,
    tasks: Tasks,
    /// The offset and the end offset of tasks. `None` for a client that reports none.
    progress: Option<BTreeMap<TaskId, (i64, i64)>>,
}

struct World {
    driver: Driver<GroupShard>,
    log: MemoryLog,
    cluster: Cluster,
    now: Now,
    topology: Arc<Topology>,
    clients: BTreeMap<String, Client>,
}

impl World {
    /// A group that assigns without delays.
    fn new(topology: &str, topics: &str) -> Self {
        let mut world = Self {
            driver: Self::driver(Cluster::default()),
            log: MemoryLog::default(),
            cluster: cluster(topics),
            now: Now {
                instant: Instant::now(),
                unix_ms: 1_000_000,
            },
            topology: Arc::new(Topology::new(topology_record(topology)).unwrap()),
            clients: BTreeMap::new(),
        };
        world.fail_over();
        world.configure(|settings| {
            settings.streams_initial_rebalance_delay_ms = Duration::ZERO;
            settings.streams_assignment_interval_ms = Duration::ZERO;
        });
        world
    }

    fn driver(cluster: Cluster) -> Driver<GroupShard> {
        Driver::new(
            GroupShard::new(GroupConfig::default(), cluster),
            Duration::from_secs(5),
        )
    }

    /// Returns a shard that has replayed the log.
    fn replayed(&self) -> Driver<GroupShard> {
        let mut driver = Self::driver(self.cluster.clone());
        for entry in &self.log.entries {
            if let Entry::Record(position, record) = entry {
                driver.replay(*position, record).unwrap();
            }
        }
        driver
    }

    fn fail_over(&mut self) {
        self.driver = self.replayed();
        let _ = self.driver.loaded(&mut self.log, self.now);
    }

    fn execute<O: GroupOperation>(&mut self, operation: O) -> Result<O::Output, Failure> {
        let request: AnyRequest = operation.into_request();
        let mut outcome = self.driver.step(&mut self.log, self.now, Token(0), request);
        outcome
            .answers
            .pop()
            .expect("the log commits at once")
            .reply
            .map(O::output)
    }

    fn change_cluster(&mut self, change: impl FnOnce(&mut Cluster)) {
        change(&mut self.cluster);
        self.execute(SetCluster(self.cluster.clone())).unwrap();
    }

    fn configure(&mut self, change: impl FnOnce(&mut GroupSettings)) {
        let mut settings = GroupSettings::clone(self.cluster.settings(&GROUP.into()));
        change(&mut settings);
        self.change_cluster(|cluster| cluster.set_group_settings(GROUP.into(), Some(settings)));
    }

    fn limit_size(&mut self, members: i32) {
        let mut config = ModernGroupConfig::default();
        config.group_streams_max_size = members;
        self.change_cluster(|cluster| cluster.set_config(config, GroupSettings::default()));
    }

    /// Lets time pass, with every timer on time.
    fn wait(&mut self, ms: u64) {
        let end = self.now.instant + Duration::from_millis(ms);
        while let Some(at) = self.driver.wake_at().filter(|at| *at <= end) {
            self.now.instant = self.now.instant.max(at);
            let _ = self.driver.tick(&mut self.log, self.now);
        }
        self.now = Now {
            instant: end,
            unix_ms: self.now.unix_ms + ms as i64,
        };
    }

    /// Returns the member's next heartbeat, which is a join if it is new.
    fn request(&self, id: &str) -> Heartbeat {
        let client = self.clients.get(id).cloned().unwrap_or_default();
        let sums = |sum: fn(&(i64, i64)) -> i64| {
            Some(
                client
                    .progress
                    .as_ref()?
                    .iter()
                    .map(|(task, sums)| (task.clone(), sum(sums)))
                    .collect(),
            )
        };

        let is_join = client.epoch == 0;
        Heartbeat {
            group_id: GROUP.into(),
            member_id: id.into(),
            member_epoch: client.epoch,
            rebalance_timeout_ms: is_join.then_some(20_000),
            topology: is_join.then(|| self.topology.clone()),
            process_id: is_join.then(|| id[..1].into()),
            owned: Some(client.tasks.clone()),
            task_offsets: sums(|sums| sums.0),
            task_end_offsets: sums(|sums| sums.1),
            ..Heartbeat::default()
        }
    }

    /// Sends a heartbeat, and lets the member do what the response says.
    fn send(&mut self, request: Heartbeat) -> Result<HeartbeatReply, Failure> {
        let id = request.member_id.to_string();
        let reply = self.execute(request)?;
        let client = self.clients.entry(id.clone()).or_default();
        client.epoch = reply.member_epoch;
        if let Some(tasks) = &reply.tasks {
            client.tasks = tasks.clone();
        }
        if reply.member_epoch < 0 {
            self.clients.remove(&id);
        }
        Ok(reply)
    }

    #[track_caller]
    fn beat(&mut self, id: &str) -> HeartbeatReply {
        self.send(self.request(id)).unwrap()
    }

    #[track_caller]
    fn leave(&mut self, id: &str) {
        self.send(Heartbeat {
            member_epoch: -1,
            ..self.request(id)
        })
        .unwrap();
    }

    /// Lets these members join, and all members send heartbeats until nothing changes.
    #[track_caller]
    fn settle(&mut self, joining: &[&str]) {
        for id in joining {
            self.beat(id);
        }
        for _ in 0..20 {
            let before = self.log.entries.len();
            for id in self.clients.keys().cloned().collect::<Vec<_>>() {
                self.beat(&id);
            }
            if self.log.entries.len() == before {
                return;
            }
        }
        panic!("the group does not settle: {:#?}", self.stored());
    }

    /// Makes the member one that reports offsets, and sets those of some tasks.
    fn report(&mut self, id: &str, tasks: &[(&str, i64, i64)]) {
        let progress = self
            .clients
            .entry(id.to_owned())
            .or_default()
            .progress
            .get_or_insert_default();
        progress.extend(
            tasks
                .iter()
                .map(|(id, offset, end)| (task(id), (*offset, *end))),
        );
    }

    /// Returns the tasks of all members, such as `a: 0_0 | b: 0_1`.
    fn tasks(&self) -> String {
        let each = self.clients.iter().map(|(id, client)| {
            format!("{id}: {}", show(&client.tasks))
                .trim_end()
                .to_owned()
        });
        each.collect::<Vec<_>>().join(" | ")
    }

    fn stored(&self) -> Option<&Stored> {
        stored(&self.driver)
    }

    fn describe(&mut self) -> Description {
        self.execute(Describe {
            group_id: GROUP.into(),
        })
        .unwrap()
    }
}

fn stored(driver: &Driver<GroupShard>) -> Option<&Stored> {
    driver
        .core()
        .groups()
        .kind::<StreamsGroup>(&GROUP.into())
        .ok()
        .map(|group| &group.stored)
}

fn codes(reply: &HeartbeatReply) -> Vec<StatusCode> {
    reply.statuses.iter().map(|status| status.code).collect()
}
