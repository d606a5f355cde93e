//! Resets the committed offsets of a group in two steps, so that a person can confirm in between.
//!
//! [`Plan::new`] computes the new offsets and changes nothing. [`Plan::execute`] commits exactly
//! these offsets.
//!
//! Kafka's tools choose the partitions and check the group in their own ways. They call the same
//! [`resolve`] and [`commit`] as a plan does, with [`Rules::KAFKA`].
mod resolution;

use crate::{
    PartitionSelection, groups,
    topic_role::{Role, role_of},
};
use base::CollectOrdered;
use client::{
    Admin, ErrorCode, TopicPartition,
    admin::{CommittedOffset, GroupState, GroupType},
};
pub use resolution::{Offsets, Resolution, Rules, list_offsets, resolve};
use serde::{Serialize, Serializer};
use std::collections::{BTreeMap, BTreeSet};
use terminal::counted;

/// Why offsets cannot be reset.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The group has members, which would overwrite the new offsets.
    #[error("group `{group}` is in use: it has {} and is in state {state}", counted(*members as u64, "member"))]
    GroupInUse {
        /// The group id.
        group: String,
        /// Number of members.
        members: usize,
        /// The state of the group.
        state: GroupState,
    },
    /// The plan for this group would be empty.
    #[error("group `{0}` has no committed offset to change")]
    NoOffsets(String),
    /// A request failed.
    #[error(transparent)]
    Client(#[from] client::Error),
}

/// Where to move the offsets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// To the log start offset.
    Earliest,
    /// To the log end offset.
    Latest,
    /// Keeps committed offsets, and moves partitions without one to the log end offset.
    Current,
    /// To this offset.
    Offset(i64),
    /// To the first record at this time or later, in milliseconds since 1970.
    Time(i64),
    /// By this many records. Partitions without a committed offset are left out.
    Shift(i64),
    /// To an offset for each partition. Other partitions are left out.
    Each(BTreeMap<TopicPartition, i64>),
}

/// The new offsets of a group. It is never empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    group: String,
    kind: OffsetKind,
    offsets: Vec<NewOffset>,
    uncommitted: usize,
}

/// Which offsets of a group are reset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetKind {
    /// The committed offsets of a consumer group or a streams group.
    Committed,
    /// The start offsets of a share group.
    ShareStart,
}

/// The planned change of one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NewOffset {
    /// The name of the topic.
    pub topic: String,
    /// The partition index.
    pub partition: i32,
    /// The committed offset, if there is one.
    pub current_offset: Option<i64>,
    /// The offset to commit. It is always within the log.
    pub new_offset: i64,
    /// Number of records that the group will skip, or read again if it is negative.
    pub change: Option<i64>,
    /// Set if the requested offset is outside the log.
    #[serde(rename = "note", skip_serializing_if = "Option::is_none")]
    pub clamped_to: Option<LogBound>,
    /// Whether no record is as late as the requested time, so that the new offset is the log's end.
    #[serde(skip)]
    pub is_time_after_log: bool,
}

impl From<&Resolution> for NewOffset {
    fn from(resolution: &Resolution) -> Self {
        Self {
            topic: resolution.at.topic.to_string(),
            partition: resolution.at.partition,
            current_offset: resolution.current,
            new_offset: resolution.offset,
            change: resolution
                .current
                .map(|current| resolution.offset - current),
            clamped_to: resolution.clamped_to(),
            is_time_after_log: resolution.is_time_after_log,
        }
    }
}

/// The end of a log that replaces an offset beyond it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogBound {
    /// The log start offset.
    Start,
    /// The log end offset.
    End,
}

impl LogBound {
    /// Returns the explanation for people, which is also the serialized form.
    pub fn note(self) -> &'static str {
        match self {
            Self::Start => "the log begins there",
            Self::End => "the log ends there",
        }
    }
}

impl Serialize for LogBound {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.note())
    }
}

impl Plan {
    /// Computes the new offsets of the selected partitions. Without a selection, these are the
    /// partitions of [`Target::Each`], or else all partitions of the topics with a committed
    /// offset. The group need not exist.
    pub async fn new(
        admin: &Admin,
        group: &str,
        selections: &[PartitionSelection],
        target: &Target,
    ) -> Result<Self, Error> {
        let kind = match check_unused(admin, group).await? {
            Some(GroupType::Share) => OffsetKind::ShareStart,
            _ => OffsetKind::Committed,
        };
        Self::of_kind(admin, group, kind, selections, target).await
    }

    /// Like [`Plan::new`], for a caller that has dealt with the members of the group. It is no
    /// share group.
    pub(crate) async fn compute(
        admin: &Admin,
        group: &str,
        selections: &[PartitionSelection],
        target: &Target,
    ) -> Result<Self, Error> {
        Self::of_kind(admin, group, OffsetKind::Committed, selections, target).await
    }

    async fn of_kind(
        admin: &Admin,
        group: &str,
        kind: OffsetKind,
        selections: &[PartitionSelection],
        target: &Target,
    ) -> Result<Self, Error> {
        let current = current_offsets(admin, group, kind).await?;

        let mut partitions = BTreeSet::new();
        for selection in selections {
            partitions.extend(selection.resolve(admin).await?);
        }
        if selections.is_empty() {
            partitions = default_partitions(admin, group, &current, target).await?;
        }

        // There is no offset to shift. Who keeps all offsets does not want to skip records either.
        let needs_commit = match target {
            Target::Shift(_) => true,
            Target::Current => selections.is_empty(),
            _ => false,
        };
        let selected = partitions.len();
        partitions.retain(|at| !needs_commit || current.contains_key(at));

        let resolutions = resolve(admin, &partitions, &current, target, Rules::MAINSTEM).await?;
        let offsets: Vec<_> = resolutions.iter().map(NewOffset::from).collect();
        if offsets.is_empty() {
            return Err(Error::NoOffsets(group.to_owned()));
        }

        Ok(Self {
            group: group.to_owned(),
            kind,
            offsets,
            uncommitted: selected - partitions.len(),
        })
    }

    /// Returns a warning if partitions are left out because they have no committed offset.
    pub fn warning(&self) -> Option<String> {
        (self.uncommitted > 0).then(|| {
            let partitions = counted(self.uncommitted as u64, "partition");
            format!("this leaves out {partitions} without a committed offset")
        })
    }

    /// Returns the changes, sorted by topic and partition.
    pub fn offsets(&self) -> &[NewOffset] {
        &self.offsets
    }

    /// Commits the new offsets. A share group gets them as its start offsets, and forgets its
    /// delivery counts in these partitions.
    pub async fn execute(&self, admin: &Admin) -> Result<(), Error> {
        let offsets = self.offsets.iter().map(|new| {
            let at = TopicPartition::new(new.topic.as_str(), new.partition);
            (at, new.new_offset)
        });
        Ok(commit(admin, &self.group, self.kind, &offsets.collect_map()).await?)
    }
}

/// Gives a group these offsets. Fails if any partition is refused.
pub async fn commit(
    admin: &Admin,
    group: &str,
    kind: OffsetKind,
    offsets: &Offsets,
) -> Result<(), client::Error> {
    let results = match kind {
        OffsetKind::ShareStart => admin.alter_share_group_offsets(group, offsets).await,
        OffsetKind::Committed => {
            let without_epoch = |offset| CommittedOffset {
                offset,
                leader_epoch: -1,
                metadata: String::new(),
            };
            let committed = offsets
                .iter()
                .map(|(at, offset)| (at.clone(), without_epoch(*offset)))
                .collect_map();
            admin.alter_group_offsets(group, &committed).await
        }
    };

    results.all::<Vec<_>>()?;
    Ok(())
}

/// Fails if the group has members, because they would overwrite the new offsets. Returns its type,
/// or `None` if it does not exist.
async fn check_unused(admin: &Admin, group: &str) -> Result<Option<GroupType>, Error> {
    let found = match groups::describe(admin, group).await {
        Ok(found) => found.description,
        Err(error) if error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND) => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    if matches!(found.state, GroupState::Empty | GroupState::Dead) {
        return Ok(Some(found.group_type));
    }
    Err(Error::GroupInUse {
        group: group.to_owned(),
        members: found.members.len(),
        state: found.state,
    })
}

async fn current_offsets(
    admin: &Admin,
    group: &str,
    kind: OffsetKind,
) -> Result<Offsets, client::Error> {
    let group_type = (kind == OffsetKind::ShareStart).then_some(GroupType::Share);
    let positions = match groups::positions(admin, group, group_type).await {
        Err(error) if error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND) => BTreeMap::new(),
        positions => positions?,
    };
    Ok(positions
        .into_iter()
        .map(|(at, position)| (at, position.offset))
        .collect_map())
}

/// Returns the partitions to reset if none was selected.
async fn default_partitions(
    admin: &Admin,
    group: &str,
    current: &Offsets,
    target: &Target,
) -> Result<BTreeSet<TopicPartition>, client::Error> {
    if let Target::Each(offsets) = target {
        return Ok(offsets.keys().cloned().collect_set());
    }

    let mut partitions: BTreeSet<TopicPartition> = current.keys().cloned().collect_set();
    for topic in admin.list_topics().await? {
        if current.keys().any(|at| at.topic == topic.name) {
            for partition in &topic.partitions {
                partitions.insert(TopicPartition::new(&*topic.name, partition.index));
            }
        }
    }

    // An application of Streams would process the records in its repartition topics twice, or skip
    // them.
    partitions.retain(|at| role_of(group, &at.topic, true) != Some(Role::Repartition));
    Ok(partitions)
}

/// A line in a file of offsets that cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: expected topic,partition,offset")]
pub struct ParseError {
    /// The line number, from 1.
    pub line: usize,
}

/// Reads lines of `topic,partition,offset`, as Kafka's own tool exports them, or JSON objects with
/// these fields.
pub fn parse_offsets(text: &str) -> Result<BTreeMap<TopicPartition, i64>, ParseError> {
    let mut offsets = BTreeMap::new();
    for (number, line) in (1..)
        .zip(text.lines())
        .filter(|(_, line)| !line.trim().is_empty())
    {
        let (topic, partition, offset) = offset_of(line).ok_or(ParseError { line: number })?;
        offsets.insert(TopicPartition::new(topic, partition), offset);
    }
    Ok(offsets)
}

fn offset_of(line: &str) -> Option<(String, i32, i64)> {
    if line.trim_start().starts_with('{') {
        let object: serde_json::Value = serde_json::from_str(line).ok()?;
        let partition = i32::try_from(object["partition"].as_i64()?).ok()?;
        return Some((
            object["topic"].as_str()?.to_owned(),
            partition,
            object["offset"].as_i64()?,
        ));
    }

    let cells: Vec<&str> = line
        .split(',')
        .map(|cell| cell.trim().trim_matches('"'))
        .collect();
    let [topic, partition, offset] = cells.as_slice() else {
        return None;
    };

    Some((
        (*topic).to_owned(),
        partition.parse().ok()?,
        offset.parse().ok()?,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(partition: i32) -> TopicPartition {
        TopicPartition::new("t", partition)
    }

    #[test]
    fn files_are_read_in_both_forms() {
        for (text, expected) in [
            ("t,0,5\n\"t\", 1 ,6\n\n", Some(vec![(at(0), 5), (at(1), 6)])),
            (
                r#"{"topic":"t","partition":1,"offset":7,"metadata":""}"#,
                Some(vec![(at(1), 7)]),
            ),
            ("t,0,5\r\n", Some(vec![(at(0), 5)])),
            ("t,0", None),
            ("t,zero,5", None),
            ("{\"topic\":\"t\"}", None),
        ] {
            let read = parse_offsets(text)
                .ok()
                .map(|offsets| offsets.into_iter().collect::<Vec<_>>());
            assert_eq!(read, expected, "{text}");
        }
    }
}
