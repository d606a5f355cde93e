//! What the members of an application tell each other in a classic group, in the bytes of Java's
//! library.
//!
//! They lie in the user data of the consumer protocol: a member's in its subscription, the leader's
//! in the assignment. Both begin with a version. Kafka Streams 3.0 and later write version 11,
//! which is also what this module writes. It reads versions 7 (Kafka 2.6) and later.

use super::Tasks;
use crate::model::ids::{Host, TaskId};
use base::CollectOrdered;
use bytes::{BufMut, Bytes, BytesMut};
use client::{
    TopicPartition,
    wire::{DecodeError, Reader},
};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};
use uuid::Uuid;

const VERSION: i32 = 11;
const OLDEST: i32 = 7;
/// Since this version, a task has the name of its topology. Ours have none.
const WITH_TOPOLOGY_NAMES: i32 = 10;
const WITH_TAGS: i32 = 11;

/// The offset sum of a task that the member runs.
pub(crate) const RUNNING: i64 = -2;

/// Why a message cannot be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("it has version {0}, and this library knows {oldest} to {newest}", oldest = OLDEST, newest = VERSION)]
    Version(i32),
    #[error("it is damaged")]
    Damaged(#[from] DecodeError),
}

/// What a member says about itself when it joins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MemberInfo {
    /// The same for all members of one program.
    pub(crate) process: Uuid,
    /// Where others reach the program (`application.server`).
    pub(crate) host: Option<Host>,
    /// The tasks whose state the program has, each with the sum of the offsets up to which it has
    /// the changelogs, or [`RUNNING`].
    pub(crate) state: BTreeMap<TaskId, i64>,
    /// Changes with each join, because brokers otherwise see no reason for a rebalance.
    pub(crate) rebalance: u8,
    /// Not 0 if the member wants the whole application to stop.
    pub(crate) error: i32,
    /// `None` from Java, and from older versions of this library.
    pub(crate) report: Option<Report>,
}

/// What a member says beyond Java's fields. It travels as client tags, which other leaders pass
/// over.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Report {
    /// The sum of the end offsets of the changelogs of each task that runs here. So the leader
    /// needs no request.
    pub(crate) ends: BTreeMap<TaskId, i64>,
    /// Standbys whose lag is acceptable.
    pub(crate) caught_up: BTreeSet<TaskId>,
    /// Sub-topologies whose tasks stay together here, because they read a backlog.
    pub(crate) reads_backlog: BTreeSet<i32>,
    /// The version of its workers, or 0.
    pub(crate) worker_version: i32,
    /// When its instance has last asked for the workers, or 0.
    pub(crate) claimed_ms: i64,
}

impl Report {
    const ENDS: &str = "mainstem.ends";
    const CAUGHT_UP: &str = "mainstem.caught.up";
    const READS_BACKLOG: &str = "mainstem.reads.history";
    const WORKER_VERSION: &str = "mainstem.worker.version";
    const CLAIMED: &str = "mainstem.claimed.ms";

    fn tags(&self) -> Vec<(&'static str, String)> {
        let list = |items: Vec<String>| items.join(",");
        vec![
            (
                Self::ENDS,
                list(
                    self.ends
                        .iter()
                        .map(|(task, end)| format!("{task}={end}"))
                        .collect(),
                ),
            ),
            (
                Self::CAUGHT_UP,
                list(self.caught_up.iter().map(ToString::to_string).collect()),
            ),
            (
                Self::READS_BACKLOG,
                list(self.reads_backlog.iter().map(ToString::to_string).collect()),
            ),
            (Self::WORKER_VERSION, self.worker_version.to_string()),
            (Self::CLAIMED, self.claimed_ms.to_string()),
        ]
    }

    fn from_tags(tags: &[(Bytes, Bytes)]) -> Option<Self> {
        let list = |name: &str| {
            let (_, value) = tags.iter().find(|(key, _)| key == name.as_bytes())?;
            Some(std::str::from_utf8(value).ok()?.split_terminator(','))
        };
        let task = |text: &str| {
            let (subtopology, partition) = text.split_once('_')?;
            Some(TaskId {
                subtopology: subtopology.parse().ok()?,
                partition: partition.parse().ok()?,
            })
        };

        let end = |text: &str| {
            text.split_once('=')
                .and_then(|(id, end)| Some((task(id)?, end.parse().ok()?)))
        };
        Some(Self {
            ends: list(Self::ENDS)?.map(end).collect::<Option<_>>()?,
            caught_up: list(Self::CAUGHT_UP)?.map(task).collect::<Option<_>>()?,
            reads_backlog: list(Self::READS_BACKLOG)?
                .map(|id| id.parse().ok())
                .collect::<Option<_>>()?,
            claimed_ms: list(Self::CLAIMED)
                .and_then(|mut items| items.next()?.parse().ok())
                .unwrap_or(0),
            worker_version: list(Self::WORKER_VERSION)
                .and_then(|mut items| items.next()?.parse().ok())
                .unwrap_or(0),
        })
    }
}

impl MemberInfo {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_i32(VERSION);
        out.put_i32(VERSION);
        out.put_slice(self.process.as_bytes());

        let host = self
            .host
            .as_ref()
            .map(ToString::to_string)
            .unwrap_or_default();
        put_length(&mut out, host.len());
        out.put_slice(host.as_bytes());
        put_length(&mut out, self.state.len());

        for (task, offsets) in &self.state {
            out.put_i32(task.subtopology);
            out.put_i32(task.partition);
            out.put_i64(*offsets);
            out.put_i16(-1);
        }

        out.put_u8(self.rebalance);
        out.put_i32(self.error);
        let tags = self.report.as_ref().map(Report::tags).unwrap_or_default();
        put_length(&mut out, tags.len());
        for text in tags.iter().flat_map(|(key, value)| [*key, value.as_str()]) {
            put_length(&mut out, text.len());
            out.put_slice(text.as_bytes());
        }
        out.freeze()
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<Self, Error> {
        let mut bytes = Reader::new(bytes);
        let version = read_version(&mut bytes)?;
        bytes.read_i32()?;
        let process = bytes.read_uuid()?;
        let host = bytes.read_bytes(false)?;
        let mut state = BTreeMap::new();
        bytes.read_array(false, |bytes| {
            let subtopology = bytes.read_i32()?;
            if version >= WITH_TOPOLOGY_NAMES {
                let task = TaskId {
                    subtopology,
                    partition: bytes.read_i32()?,
                };
                state.insert(task, bytes.read_i64()?);
                bytes.read_nullable_string(false)?;
                return Ok(());
            }

            bytes.read_array(false, |bytes| {
                state.insert(
                    TaskId {
                        subtopology,
                        partition: bytes.read_i32()?,
                    },
                    bytes.read_i64()?,
                );
                Ok(())
            })?;
            Ok(())
        })?;
        Ok(Self {
            process,
            host: std::str::from_utf8(&host)
                .ok()
                .and_then(|host| host.parse().ok()),
            state,
            rebalance: if version >= 8 {
                bytes.read_i8()?.cast_unsigned()
            } else {
                0
            },
            error: if version >= 9 { bytes.read_i32()? } else { 0 },
            report: if version >= WITH_TAGS {
                let tag =
                    |bytes: &mut Reader| Ok((bytes.read_bytes(false)?, bytes.read_bytes(false)?));
                Report::from_tags(&bytes.read_array(false, tag)?)
            } else {
                None
            },
        })
    }
}

/// Input partitions by the address that a program gave.
pub(crate) type PartitionsByHost = BTreeMap<Host, BTreeSet<TopicPartition>>;

/// Where the tasks of an application are, by their input partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Hosts {
    pub(crate) active: PartitionsByHost,
    pub(crate) standby: PartitionsByHost,
}

/// What the leader tells a member, beside the partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LeaderInfo {
    /// The task of each partition, in the order of the partitions by topic and number.
    pub(crate) tasks: Vec<TaskId>,
    /// Tasks whose state the member keeps without running them.
    pub(crate) standbys: Tasks,
    pub(crate) hosts: Hosts,
    /// 0, or why there is no assignment.
    pub(crate) error: i32,
    /// When the member asks for another rebalance, in milliseconds since 1970. 0 is at once, and
    /// `i64::MAX` never.
    pub(crate) next_rebalance: i64,
    /// The lowest [`Report::worker_version`] of all members. Unless it is 0, it follows Java's fields.
    pub(crate) worker_version: i32,
}

impl Default for LeaderInfo {
    fn default() -> Self {
        let (tasks, standbys, hosts) = Default::default();
        Self {
            tasks,
            standbys,
            hosts,
            error: 0,
            next_rebalance: i64::MAX,
            worker_version: 0,
        }
    }
}

impl LeaderInfo {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_i32(VERSION);
        out.put_i32(VERSION);
        put_length(&mut out, self.tasks.len());
        for task in &self.tasks {
            put_task(&mut out, *task);
        }

        put_length(&mut out, self.standbys.len());
        for (task, inputs) in &self.standbys {
            put_task(&mut out, *task);
            put_length(&mut out, inputs.len());
            for at in inputs {
                put_text(&mut out, &at.topic);
                out.put_i32(at.partition);
            }
        }

        let all = [&self.hosts.active, &self.hosts.standby];
        let partitions = all.into_iter().flat_map(BTreeMap::values).flatten();
        let topics: BTreeSet<&Arc<str>> = partitions.map(|at| &at.topic).collect_set();
        let numbers: BTreeMap<&Arc<str>, i32> = topics.into_iter().zip(0..).collect_map();
        put_length(&mut out, numbers.len());
        for (topic, number) in &numbers {
            out.put_i32(*number);
            put_text(&mut out, topic);
        }

        for hosts in all {
            put_length(&mut out, hosts.len());
            for (host, partitions) in hosts {
                put_text(&mut out, &host.name);
                out.put_i32(i32::from(host.port));
                put_length(&mut out, partitions.len());
                for at in partitions {
                    out.put_i32(numbers[&at.topic]);
                    out.put_i32(at.partition);
                }
            }
        }

        out.put_i32(self.error);
        out.put_i64(self.next_rebalance);
        if self.worker_version > 0 {
            out.put_i32(self.worker_version);
        }
        out.freeze()
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<Self, Error> {
        let mut bytes = Reader::new(bytes);
        let version = read_version(&mut bytes)?;
        bytes.read_i32()?;
        let tasks = bytes.read_array(false, |bytes| read_task(bytes, version))?;
        let standbys = bytes.read_array(false, |bytes| {
            let task = read_task(bytes, version)?;
            let inputs = bytes.read_array(false, |bytes| {
                Ok(TopicPartition::new(read_text(bytes)?, bytes.read_i32()?))
            })?;
            Ok((task, inputs.into_iter().collect_set()))
        })?;

        let topics: HashMap<i32, Arc<str>> = bytes
            .read_array(false, |bytes| Ok((bytes.read_i32()?, read_text(bytes)?)))?
            .into_iter()
            .collect();
        let hosts = Hosts {
            active: read_hosts(&mut bytes, &topics)?,
            standby: read_hosts(&mut bytes, &topics)?,
        };
        Ok(Self {
            tasks,
            standbys: standbys.into_iter().collect_map(),
            hosts,
            error: bytes.read_i32()?,
            next_rebalance: bytes.read_i64()?,
            worker_version: bytes.read_i32().unwrap_or(0),
        })
    }
}

fn read_version(bytes: &mut Reader) -> Result<i32, Error> {
    let version = bytes.read_i32()?;
    if (OLDEST..=VERSION).contains(&version) {
        Ok(version)
    } else {
        Err(Error::Version(version))
    }
}

fn read_task(bytes: &mut Reader, version: i32) -> Result<TaskId, DecodeError> {
    let task = TaskId {
        subtopology: bytes.read_i32()?,
        partition: bytes.read_i32()?,
    };
    if version >= WITH_TOPOLOGY_NAMES {
        // A name in two bytes for each character.
        let characters = usize::try_from(bytes.read_i32()?).unwrap_or(0);
        bytes.skip(characters.saturating_mul(2))?;
    }
    Ok(task)
}

fn read_hosts(
    bytes: &mut Reader,
    topics: &HashMap<i32, Arc<str>>,
) -> Result<PartitionsByHost, DecodeError> {
    let hosts = bytes.read_array(false, |bytes| {
        let name = read_text(bytes)?.to_string();
        let port = bytes.read_i32()?;
        let partitions =
            bytes.read_array(false, |bytes| Ok((bytes.read_i32()?, bytes.read_i32()?)))?;
        let named = partitions.into_iter().filter_map(|(topic, partition)| {
            Some(TopicPartition::new(
                Arc::clone(topics.get(&topic)?),
                partition,
            ))
        });
        Ok((
            Host {
                name,
                port: u16::try_from(port).unwrap_or(0),
            },
            named.collect_set(),
        ))
    })?;
    Ok(hosts.into_iter().collect_map())
}

/// Text as Java's `DataOutput.writeUTF` writes it. Names of topics and hosts have only characters
/// that are the same there.
fn read_text(bytes: &mut Reader) -> Result<Arc<str>, DecodeError> {
    let length = bytes.read_u16()?;
    let text = bytes.take(usize::from(length))?;
    Ok(String::from_utf8_lossy(&text).into())
}

fn put_task(out: &mut BytesMut, task: TaskId) {
    out.put_i32(task.subtopology);
    out.put_i32(task.partition);
    // The name of its topology is empty.
    out.put_i32(0);
}

fn put_text(out: &mut BytesMut, text: &str) {
    let length = u16::try_from(text.len()).unwrap_or(u16::MAX);
    out.put_u16(length);
    out.put_slice(&text.as_bytes()[..usize::from(length)]);
}

fn put_length(out: &mut BytesMut, length: usize) {
    out.put_i32(i32::try_from(length).unwrap_or(i32::MAX));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn task(subtopology: i32, partition: i32) -> TaskId {
        TaskId {
            subtopology,
            partition,
        }
    }

    #[test]
    fn a_member_reads_as_it_was_written() {
        let info = MemberInfo {
            process: Uuid::from_u128(7),
            host: Some("db.example:7070".parse().unwrap()),
            state: [(task(0, 1), RUNNING), (task(1, 0), 250)].into(),
            rebalance: 255,
            error: 4,
            report: Some(Report {
                ends: [(task(0, 1), 9), (task(0, 2), 0)].into(),
                caught_up: [].into(),
                reads_backlog: [0, 3].into(),
                worker_version: 2,
                claimed_ms: 5,
            }),
        };
        assert_eq!(MemberInfo::decode(info.encode()).unwrap(), info);

        let alone = MemberInfo {
            host: None,
            state: BTreeMap::new(),
            report: None,
            ..info
        };
        assert_eq!(MemberInfo::decode(alone.encode()).unwrap(), alone);
    }

    /// The fields in the order and width of Java's `SubscriptionInfoData.json`, version 11.
    #[test]
    fn a_member_has_the_bytes_of_java() {
        let info = MemberInfo {
            process: Uuid::from_u128(1),
            host: Some("h:80".parse().unwrap()),
            state: [(task(2, 3), 4)].into(),
            rebalance: 5,
            error: 0,
            report: None,
        };

        let mut expected = Vec::new();
        expected.extend([0, 0, 0, 11, 0, 0, 0, 11]);
        expected.extend([0; 15]);
        expected.push(1);
        expected.extend([0, 0, 0, 4]);
        expected.extend(b"h:80");
        expected.extend([
            0, 0, 0, 1, 0, 0, 0, 2, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0, 4, 255, 255,
        ]);
        expected.extend([5, 0, 0, 0, 0, 0, 0, 0, 0]);
        assert_eq!(info.encode(), expected);
    }

    #[test]
    fn an_assignment_reads_as_it_was_written() {
        let partitions = [TopicPartition::new("a", 0), TopicPartition::new("b", 3)];
        let info = LeaderInfo {
            worker_version: 2,
            tasks: vec![task(0, 0), task(1, 3)],
            standbys: [(task(2, 1), [TopicPartition::new("c", 1)].into())].into(),
            hosts: Hosts {
                active: [
                    ("x:1".parse().unwrap(), partitions.into()),
                    ("y:2".parse().unwrap(), BTreeSet::new()),
                ]
                .into(),
                standby: [("y:2".parse().unwrap(), [TopicPartition::new("c", 1)].into())].into(),
            },
            next_rebalance: 0,
            ..LeaderInfo::default()
        };
        assert_eq!(LeaderInfo::decode(info.encode()).unwrap(), info);
    }

    #[test]
    fn bytes_that_are_no_message_are_an_error() {
        for bytes in [&b""[..], b"\0\0\0\x0b", b"\0\0\0\x63\0\0\0\x63", &[255; 64]] {
            assert!(
                MemberInfo::decode(Bytes::copy_from_slice(bytes)).is_err(),
                "{bytes:?}"
            );
            assert!(
                LeaderInfo::decode(Bytes::copy_from_slice(bytes)).is_err(),
                "{bytes:?}"
            );
        }
    }
}
