//! What the members of a group say to each other, as bytes.
//!
//! Version 0 belongs to the protocol `default`, 1 to `compatible` and 2 to `sessioned`. The last
//! two have the same fields; the version says whether workers sign their requests to each other
//! (KIP-507).

use crate::{distributed::part::Part, herder::TaskId};
use bytes::{Buf, BufMut, Bytes};
use std::time::Duration;

/// In place of a task's number, this stands for the connector itself.
const CONNECTOR: i32 = -1;

/// A protocol that a group can agree on. The order is that of their age.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Protocol {
    /// Everybody stops everything before each round.
    Eager,
    /// Everybody goes on with what stays where it is.
    Compatible,
    /// As `Compatible`, and workers sign their requests to each other.
    Sessioned,
}

impl Protocol {
    /// Returns the name in the group. That of the setting `connect.protocol` differs for the
    /// oldest.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Eager => "default",
            Self::Compatible => "compatible",
            Self::Sessioned => "sessioned",
        }
    }

    /// Returns the protocol with a name, as the group has it.
    pub(crate) fn named(name: &str) -> Option<Self> {
        [Self::Eager, Self::Compatible, Self::Sessioned]
            .into_iter()
            .find(|protocol| protocol.name() == name)
    }

    /// Returns all protocols that a worker offers to the group, best first.
    pub(crate) fn and_older(self) -> impl Iterator<Item = Self> {
        [Self::Sessioned, Self::Compatible, Self::Eager]
            .into_iter()
            .filter(move |protocol| *protocol <= self)
    }

    fn version(self) -> i16 {
        self as i16
    }
}

/// What a worker says when it joins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Metadata {
    /// Address of its REST API.
    pub(crate) url: String,
    /// How far it has read the topic of configurations:
    /// [`Configs::offset`](crate::distributed::state::configs::Configs::offset).
    pub(crate) config_offset: i64,
    /// What it runs, with the leader's last decision. `None` if it runs nothing, and always with
    /// [`Protocol::Eager`].
    pub(crate) runs: Option<Assignment>,
}

/// What the leader tells a worker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Assignment {
    /// The leader does not know yet what some member knows. All keep what they have, and join
    /// again.
    pub(crate) is_mismatch: bool,
    /// The member id of the leader.
    pub(crate) leader: String,
    /// Address of the leader's REST API.
    pub(crate) leader_url: String,
    /// The configurations that the decision is based on. A worker that has read less must read on
    /// first.
    pub(crate) config_offset: i64,
    /// With [`Protocol::Eager`] everything that the worker runs, otherwise what it starts in
    /// addition.
    pub(crate) assigned: Vec<Part>,
    /// What it stops. It joins again then, so that others get it.
    pub(crate) revoked: Vec<Part>,
    /// When to join again, since work waits for a lost worker. Zero if there is no need.
    pub(crate) delay: Duration,
}

/// Bytes that are no message of a version that can be understood.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a member of the group has sent bytes that no worker of Kafka Connect sends")]
pub(crate) struct MalformedMessage;

impl Metadata {
    /// Returns the bytes for a JoinGroup request.
    pub(crate) fn encode(&self, protocol: Protocol) -> Bytes {
        let mut bytes = Vec::new();
        bytes.put_i16(protocol.version());
        put_text(&mut bytes, &self.url);
        bytes.put_i64(self.config_offset);
        if protocol > Protocol::Eager {
            match &self.runs {
                Some(runs) => {
                    let runs = runs.encode(protocol);
                    bytes.put_i32(length(runs.len()));
                    bytes.put(runs);
                }
                None => bytes.put_i32(-1),
            }
        }
        bytes.into()
    }

    /// Parses the metadata of a member, in any version of the protocol.
    pub(crate) fn decode(mut bytes: Bytes) -> Result<Self, MalformedMessage> {
        let version = version(&mut bytes)?;
        let url = text(&mut bytes)?;
        let config_offset = bytes.try_get_i64().map_err(|_| MalformedMessage)?;
        let mut runs = None;

        // Kafka Connect reads all versions alike, and takes what is not there as missing.
        if version > 0 && bytes.has_remaining() {
            let length = bytes.try_get_i32().map_err(|_| MalformedMessage)?;
            if let Ok(length) = usize::try_from(length) {
                runs = Some(Assignment::decode(take(&mut bytes, length)?)?);
            }
        }

        Ok(Self {
            url,
            config_offset,
            runs,
        })
    }
}

impl Assignment {
    /// Returns the bytes for a SyncGroup request.
    pub(crate) fn encode(&self, protocol: Protocol) -> Bytes {
        let mut bytes = Vec::new();
        bytes.put_i16(protocol.version());
        bytes.put_i16(self.is_mismatch.into());
        put_text(&mut bytes, &self.leader);
        put_text(&mut bytes, &self.leader_url);
        bytes.put_i64(self.config_offset);
        put_parts(&mut bytes, &self.assigned);
        if protocol > Protocol::Eager {
            put_parts(&mut bytes, &self.revoked);
            bytes.put_i32(i32::try_from(self.delay.as_millis()).unwrap_or(i32::MAX));
        }
        bytes.into()
    }

    /// Parses an assignment, in any version of the protocol.
    pub(crate) fn decode(mut bytes: Bytes) -> Result<Self, MalformedMessage> {
        let version = version(&mut bytes)?;
        let is_mismatch = bytes.try_get_i16().map_err(|_| MalformedMessage)? != 0;
        let leader = text(&mut bytes)?;
        let leader_url = text(&mut bytes)?;
        let config_offset = bytes.try_get_i64().map_err(|_| MalformedMessage)?;
        let assigned = parts(&mut bytes)?;
        let mut revoked = Vec::new();
        let mut delay = 0;
        if version > 0 && bytes.has_remaining() {
            revoked = parts(&mut bytes)?;
            delay = bytes.try_get_i32().map_err(|_| MalformedMessage)?;
        }

        let delay = Duration::from_millis(u64::try_from(delay).unwrap_or(0));
        Ok(Self {
            is_mismatch,
            leader,
            leader_url,
            config_offset,
            assigned,
            revoked,
            delay,
        })
    }
}

/// A version that is newer begins with the fields of this one.
fn version(bytes: &mut Bytes) -> Result<i16, MalformedMessage> {
    bytes
        .try_get_i16()
        .ok()
        .filter(|version| *version >= 0)
        .ok_or(MalformedMessage)
}

fn take(bytes: &mut Bytes, length: usize) -> Result<Bytes, MalformedMessage> {
    if length <= bytes.len() {
        Ok(bytes.split_to(length))
    } else {
        Err(MalformedMessage)
    }
}

fn text(bytes: &mut Bytes) -> Result<String, MalformedMessage> {
    let length = bytes
        .try_get_i16()
        .ok()
        .and_then(|length| usize::try_from(length).ok())
        .ok_or(MalformedMessage)?;
    String::from_utf8(take(bytes, length)?.into()).map_err(|_| MalformedMessage)
}

fn parts(bytes: &mut Bytes) -> Result<Vec<Part>, MalformedMessage> {
    let mut parts = Vec::new();
    // A null is -1, and means the same as an empty list.
    for _ in 0..bytes.try_get_i32().map_err(|_| MalformedMessage)? {
        let connector = text(bytes)?;
        for _ in 0..bytes.try_get_i32().map_err(|_| MalformedMessage)? {
            parts.push(match bytes.try_get_i32().map_err(|_| MalformedMessage)? {
                CONNECTOR => Part::Connector(connector.clone()),
                task => {
                    let task = usize::try_from(task).map_err(|_| MalformedMessage)?;
                    Part::Task(TaskId {
                        connector: connector.clone(),
                        task,
                    })
                }
            });
        }
    }
    Ok(parts)
}

fn length(length: usize) -> i32 {
    i32::try_from(length).expect("a message to the group is shorter than 2 GiB")
}

fn put_text(bytes: &mut Vec<u8>, text: &str) {
    bytes.put_i16(i16::try_from(text.len()).expect("names and addresses are shorter than 32 KiB"));
    bytes.put(text.as_bytes());
}

/// Writes each connector once with all of its parts. Those that run here themselves come first.
fn put_parts(bytes: &mut Vec<u8>, parts: &[Part]) {
    let mut positions = std::collections::HashMap::new();
    let mut connectors: Vec<(&str, Vec<i32>)> = Vec::new();
    let is_task = |part: &&Part| matches!(part, Part::Task(_));
    for part in parts
        .iter()
        .filter(|part| !is_task(part))
        .chain(parts.iter().filter(is_task))
    {
        let number = match part {
            Part::Connector(_) => CONNECTOR,
            Part::Task(id) => length(id.task),
        };
        let position = *positions.entry(part.connector()).or_insert_with(|| {
            connectors.push((part.connector(), Vec::new()));
            connectors.len() - 1
        });
        connectors[position].1.push(number);
    }

    bytes.put_i32(length(connectors.len()));
    for (connector, numbers) in connectors {
        put_text(bytes, connector);
        bytes.put_i32(length(numbers.len()));
        numbers.into_iter().for_each(|number| bytes.put_i32(number));
    }
}
