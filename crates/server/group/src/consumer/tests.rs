//! Consumer groups behind a driver, with a clock and a log in memory.
//!
//! A topic is named by one letter, and `a0` is its first partition. A response reads `epoch` or
//! `epoch: partitions`, and an error is its code. The group is `g`, and the assignment interval is
//! 0 unless a test sets it.

mod classic_members;
mod heartbeats;
mod loading;
mod offsets;
mod patterns;
mod random;

use super::{
    Assignment, ConsumerGroup, Describe, Description, Heartbeat, Index, PatternSearch, by_topic,
};
use crate::{
    AnyReply, Cluster, Effect, Failure, GroupConfig, GroupId, GroupOperation, GroupShard, List,
    ListAll, SetCluster, Topic,
    tests::player::{Entry, MemoryLog},
};
use base::{Offset, TopicId};
use config::{GroupSettings, ModernGroupConfig};
use coordinator::{Coordinator, Driver, Now, Outcome, Token};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};
use uuid::Uuid;
use wire::Text;

const NO_RECORDS: [i16; 0] = [];

struct World {
    start: Instant,
    ms: u64,
    driver: Driver<GroupShard>,
    log: MemoryLog,
    cluster: Cluster,
    next_token: u64,
    answers: BTreeMap<Token, Result<AnyReply, Failure>>,
    searches: Vec<PatternSearch>,
}

impl World {
    /// Topic `a` has four partitions, and `b` has two.
    fn new() -> Self {
        let mut world = Self {
            start: Instant::now(),
            ms: 1,
            driver: Driver::new(new_shard(), Duration::from_secs(5)),
            log: MemoryLog::default(),
            cluster: Cluster::default(),
            next_token: 0,
            answers: BTreeMap::new(),
            searches: Vec::new(),
        };
        world.reload();
        world.configure(|_, _| ());
        world.set_topic('a', 4);
        world.set_topic('b', 2);
        world
    }

    fn now(&self) -> Now {
        Now {
            instant: self.start + Duration::from_millis(self.ms),
            unix_ms: self.ms as i64,
        }
    }

    fn change_cluster(&mut self, change: impl FnOnce(&mut Cluster)) {
        change(&mut self.cluster);
        self.ask(SetCluster(self.cluster.clone())).unwrap();
    }

    fn configure(&mut self, change: impl FnOnce(&mut ModernGroupConfig, &mut GroupSettings)) {
        let mut config = ModernGroupConfig::default();
        let mut settings = GroupSettings::default();
        settings.consumer_assignment_interval_ms = Duration::ZERO;
        change(&mut config, &mut settings);
        self.change_cluster(|cluster| cluster.set_config(config, settings));
    }

    fn set_topic(&mut self, name: char, partitions: i32) {
        let topic = Topic::new(name.to_string().into(), topic_id(name), partitions);
        self.change_cluster(|cluster| cluster.set_topic(topic));
    }

    /// Another broker takes over.
    fn reload(&mut self) {
        self.driver = Driver::new(replayed(&self.log.entries), Duration::from_secs(5));
        self.searches.clear();
        let now = self.now();
        let outcome = self.driver.loaded(&mut self.log, now);
        self.take(outcome);
        self.change_cluster(|_| ());
    }

    fn wait(&mut self, ms: u64) {
        let end = self.ms + ms;
        let due = |world: &Self| {
            Some(
                world
                    .driver
                    .wake_at()?
                    .duration_since(world.start)
                    .as_millis() as u64,
            )
        };

        while let Some(due) = due(self).filter(|due| *due <= end) {
            self.ms = self.ms.max(due);
            let now = self.now();
            let outcome = self.driver.tick(&mut self.log, now);
            self.take(outcome);
        }
        self.ms = end;
    }

    fn send(&mut self, operation: impl GroupOperation) -> Token {
        self.next_token += 1;
        let token = Token(self.next_token);
        let now = self.now();
        let outcome = self
            .driver
            .step(&mut self.log, now, token, operation.into_request());
        self.take(outcome);
        token
    }

    fn receive<O: GroupOperation>(&mut self, token: Token) -> Option<Result<O::Output, Failure>> {
        Some(self.answers.remove(&token)?.map(O::output))
    }

    #[track_caller]
    fn ask<O: GroupOperation>(&mut self, operation: O) -> Result<O::Output, Failure> {
        let token = self.send(operation);
        self.receive::<O>(token)
            .expect("the request is answered at once")
    }

    fn take(&mut self, outcome: Outcome<GroupShard>) {
        for answer in outcome.answers {
            assert!(
                self.answers.insert(answer.token, answer.reply).is_none(),
                "a token is answered once"
            );
        }
        for effect in outcome.effects {
            if let Effect::SearchPatterns(search) = effect {
                self.searches.push(*search);
            }
        }
    }

    /// Runs the searches that were asked for, with a pause after each topic.
    fn run_searches(&mut self) {
        while let Some(mut search) = self.searches.pop() {
            while !search.run(|| true) {}
            // The log may refuse the result.
            drop(self.ask(search.finish()));
        }
    }

    #[track_caller]
    fn check(&mut self, heartbeat: Heartbeat, expected: &str) {
        let shown = match self.ask(heartbeat) {
            Ok(reply) => match reply.assignment {
                Some(topics) => format!("{}: {}", reply.member_epoch, show(&flat(&topics))),
                None => reply.member_epoch.to_string(),
            },
            Err(error) => format!("{:?}", error.code()),
        };
        assert_eq!(shown.trim_end(), expected);
    }

    fn describe(&mut self) -> Description {
        self.ask(Describe {
            group_id: group_id(),
        })
        .unwrap()
    }

    /// The kind, the state and the number of members of the group.
    fn summary(&mut self) -> String {
        let groups = self.ask(ListAll(List::default())).unwrap();
        groups
            .iter()
            .map(|group| format!("{} {} {}", group.group_type, group.state, group.members))
            .collect()
    }

    /// The types of the records that `act` writes, negative for tombstones.
    fn written(&mut self, act: impl FnOnce(&mut Self)) -> Vec<i16> {
        let before = self.log.entries.len();
        act(self);
        let record_type = |entry: &Entry| match entry {
            Entry::Record(_, record) => {
                Some(i16::from(record.key[1]) * if record.value.is_some() { 1 } else { -1 })
            }
            Entry::End(..) => None,
        };
        self.log.entries[before..]
            .iter()
            .filter_map(record_type)
            .collect()
    }
}

fn new_shard() -> GroupShard {
    let config = GroupConfig {
        group_initial_rebalance_delay_ms: Duration::ZERO,
        ..GroupConfig::default()
    };
    GroupShard::new(config, Cluster::default())
}

fn replayed<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> GroupShard {
    let mut shard = new_shard();
    entries
        .into_iter()
        .for_each(|entry| replay(&mut shard, entry));
    shard
}

fn replay(shard: &mut GroupShard, entry: &Entry) {
    match entry {
        Entry::Record(position, record) => {
            assert_eq!(
                shard.replay(*position, record).unwrap(),
                coordinator::ReplayResult::Applied
            );
        }
        Entry::End(producer, end) => shard.replay_end_of_transaction(Offset::ZERO, *producer, *end),
    }
}

/// What the cleaner leaves of a log: the last record of each key.
fn compacted(entries: &[Entry]) -> Vec<Entry> {
    let mut seen = std::collections::BTreeSet::new();
    let is_last = |entry: &&Entry| !matches!(entry, Entry::Record(_, record) if !seen.insert(record.key.clone()));
    let mut kept: Vec<_> = entries.iter().rev().filter(is_last).cloned().collect();
    kept.reverse();
    kept
}

fn consumer_group(shard: &GroupShard) -> Option<&ConsumerGroup> {
    shard.groups().kind(&group_id()).ok()
}

/// All that the log must bring back of the consumer group. Also checks its index.
fn stored(shard: &GroupShard) -> Option<impl PartialEq + std::fmt::Debug> {
    let group = consumer_group(shard)?;
    let mut index = Index::default();
    for (member_id, member) in &group.members {
        index.add_profile(member_id, &member.profile);
        index.add_progress(&member.progress);
    }
    assert_eq!(group.index, index);
    Some((
        group.epoch,
        group.metadata_hash,
        &group.members,
        &group.target,
        &group.matches,
    ))
}

#[track_caller]
fn assert_same(one: &GroupShard, other: &GroupShard) {
    assert_eq!(stored(one), stored(other));
}

fn group_id() -> GroupId {
    GroupId::from("g")
}

fn topic_id(name: char) -> TopicId {
    TopicId(Uuid::from_u128(u32::from(name).into()))
}

fn topic_name(id: TopicId) -> char {
    char::from(id.0.as_u128() as u8)
}

fn names(topics: &str) -> Vec<Text> {
    topics.chars().map(|name| name.to_string().into()).collect()
}

fn partitions(text: &str) -> Assignment {
    text.split_whitespace()
        .map(|it| {
            (
                topic_id(it.chars().next().unwrap()),
                it[1..].parse().unwrap(),
            )
        })
        .collect()
}

fn flat(topics: &[(TopicId, Vec<i32>)]) -> Assignment {
    topics
        .iter()
        .flat_map(|(id, partitions)| partitions.iter().map(|index| (*id, *index)))
        .collect()
}

fn show(partitions: &Assignment) -> String {
    partitions
        .iter()
        .map(|(id, index)| format!("{}{index}", topic_name(*id)))
        .collect::<Vec<_>>()
        .join(" ")
}

/// A heartbeat that says nothing new.
fn beat(member: &str, member_epoch: i32) -> Heartbeat {
    Heartbeat {
        group_id: group_id(),
        member_id: member.into(),
        member_epoch,
        ..Heartbeat::default()
    }
}

fn owning(member: &str, epoch: i32, owned: &str) -> Heartbeat {
    Heartbeat {
        owned: Some(by_topic(partitions(owned))),
        ..beat(member, epoch)
    }
}

/// `topics` has one letter for each topic. The rebalance timeout is 10 s.
fn join(member: &str, topics: &str) -> Heartbeat {
    Heartbeat {
        topics: Some(names(topics)),
        rebalance_timeout_ms: Some(10_000),
        ..owning(member, 0, "")
    }
}

fn as_instance(instance: &str, heartbeat: Heartbeat) -> Heartbeat {
    Heartbeat {
        instance_id: Some(instance.into()),
        ..heartbeat
    }
}

/// `x` has `a0 a1` and `y` has `a2 a3`, both in epoch 3.
fn two_members() -> World {
    let mut world = World::new();
    world.check(join("x", "a"), "2: a0 a1 a2 a3");
    world.check(join("y", "a"), "3:");
    world.check(beat("x", 2), "2: a0 a1");
    world.check(owning("x", 2, "a0 a1"), "3");
    world.check(beat("y", 3), "3: a2 a3");
    world
}
