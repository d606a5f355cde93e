//! Resets the committed offsets of a group in two steps, so that a person can confirm in between.
//!
//! [`Plan::new`] computes the new offsets and changes nothing. [`Plan::execute`] commits exactly these offsets.
use crate::{
    PartitionSelection,
    groups::{self, Position},
    topic_role::{Role, role_of},
};
use base::CollectOrdered;
use client::{
    Admin, ErrorCode, TopicPartition,
    admin::{CommittedOffset, GroupState, GroupType, IsolationLevel, OffsetSpec},
};
use serde::{Serialize, Serializer};
use std::{
    cmp::Ordering,
    collections::{BTreeMap, BTreeSet},
};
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
    is_share_group: bool,
    offsets: Vec<NewOffset>,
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
    /// Computes the new offsets of the selected partitions. Without a selection, these are the partitions of
    /// [`Target::Each`], or else all with a committed offset. The group need not exist.
    pub async fn new(
        admin: &Admin,
        group: &str,
        selections: &[PartitionSelection],
        target: &Target,
    ) -> Result<Self, Error> {
        let is_share_group = check_unused(admin, group).await? == Some(GroupType::Share);
        Self::of_kind(admin, group, is_share_group, selections, target).await
    }

    /// Like [`Plan::new`], for a caller that has dealt with the members of the group. It is no share group.
    pub(crate) async fn compute(
        admin: &Admin,
        group: &str,
        selections: &[PartitionSelection],
        target: &Target,
    ) -> Result<Self, Error> {
        Self::of_kind(admin, group, false, selections, target).await
    }

    async fn of_kind(
        admin: &Admin,
        group: &str,
        is_share_group: bool,
        selections: &[PartitionSelection],
        target: &Target,
    ) -> Result<Self, Error> {
        let mut current =
            match groups::positions(admin, group, is_share_group.then_some(GroupType::Share)).await
            {
                Err(error) if error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND) => {
                    BTreeMap::new()
                }
                positions => positions?,
            };

        // An application of Streams would process the records in its repartition topics twice, or skip them.
        if selections.is_empty() && !matches!(target, Target::Each(_)) {
            current.retain(|at, _| role_of(group, &at.topic, true) != Some(Role::Repartition));
        }

        let offsets = new_offsets(
            &fetch_offsets(admin, &current, selections, target).await?,
            target,
        );
        if offsets.is_empty() {
            return Err(Error::NoOffsets(group.to_owned()));
        }

        Ok(Self {
            group: group.to_owned(),
            is_share_group,
            offsets,
        })
    }

    /// Returns the changes, sorted by topic and partition.
    pub fn offsets(&self) -> &[NewOffset] {
        &self.offsets
    }

    /// Commits the new offsets. A share group gets them as its start offsets, and forgets its delivery counts in these partitions.
    pub async fn execute(&self, admin: &Admin) -> Result<(), Error> {
        let offsets = self.offsets.iter().map(|new| {
            (
                TopicPartition::new(new.topic.as_str(), new.partition),
                new.new_offset,
            )
        });
        let results = match self.is_share_group {
            true => {
                admin
                    .alter_share_group_offsets(&self.group, &offsets.collect_map())
                    .await
            }
            false => {
                let committed = |(at, offset)| {
                    (
                        at,
                        CommittedOffset {
                            offset,
                            leader_epoch: -1,
                            metadata: String::new(),
                        },
                    )
                };
                admin
                    .alter_group_offsets(&self.group, &offsets.map(committed).collect_map())
                    .await
            }
        };
        results.all::<Vec<_>>()?;
        Ok(())
    }
}

/// The offsets of a partition before the change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct PartitionOffsets {
    current: Option<i64>,
    earliest: i64,
    latest: i64,
    /// Offset of the requested time.
    at_time: Option<i64>,
}

/// Returns the new offset of each partition. It is always within the log.
fn new_offsets(
    partitions: &BTreeMap<TopicPartition, PartitionOffsets>,
    target: &Target,
) -> Vec<NewOffset> {
    let planned = |(at, known): (&TopicPartition, &PartitionOffsets)| {
        let wanted = match target {
            Target::Earliest => known.earliest,
            Target::Latest => known.latest,
            Target::Current => known.current.unwrap_or(known.latest),
            Target::Offset(offset) => *offset,
            Target::Time(_) => known.at_time.unwrap_or(known.latest),
            Target::Shift(count) => known.current?.saturating_add(*count),
            Target::Each(offsets) => *offsets.get(at)?,
        };

        let new_offset = wanted.max(known.earliest).min(known.latest);
        Some(NewOffset {
            topic: at.topic.to_string(),
            partition: at.partition,
            current_offset: known.current,
            new_offset,
            change: known.current.map(|current| new_offset - current),
            clamped_to: match new_offset.cmp(&wanted) {
                Ordering::Less => Some(LogBound::End),
                Ordering::Greater => Some(LogBound::Start),
                Ordering::Equal => None,
            },
        })
    };
    partitions.iter().filter_map(planned).collect()
}

/// Fails if the group has members, because they would overwrite the new offsets. Returns its type, or `None` if it does not exist.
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

async fn fetch_offsets(
    admin: &Admin,
    committed: &BTreeMap<TopicPartition, Position>,
    selections: &[PartitionSelection],
    target: &Target,
) -> Result<BTreeMap<TopicPartition, PartitionOffsets>, client::Error> {
    let mut wanted: BTreeSet<TopicPartition> = BTreeSet::new();
    for selection in selections {
        wanted.extend(selection.resolve(admin).await?);
    }

    if selections.is_empty() {
        match target {
            Target::Each(offsets) => wanted.extend(offsets.keys().cloned()),
            _ => wanted.extend(committed.keys().cloned()),
        }
    }

    let mut offsets: BTreeMap<TopicPartition, PartitionOffsets> = BTreeMap::new();
    for at in &wanted {
        let current = committed.get(at).map(|committed| committed.offset);
        offsets.insert(
            at.clone(),
            PartitionOffsets {
                current,
                ..PartitionOffsets::default()
            },
        );
    }

    let time = match target {
        Target::Time(ms) => Some(OffsetSpec::Timestamp(*ms)),
        _ => None,
    };
    for spec in [OffsetSpec::Earliest, OffsetSpec::Latest]
        .into_iter()
        .chain(time)
    {
        let specs = wanted.iter().map(|at| (at.clone(), spec)).collect_map();
        let listed: Vec<_> = admin
            .list_offsets(&specs, IsolationLevel::ReadUncommitted)
            .await
            .all()?;
        for (at, listed) in listed {
            let (Some(partition), Some(offset)) = (offsets.get_mut(&at), listed.offset) else {
                continue;
            };
            match spec {
                OffsetSpec::Earliest => partition.earliest = offset,
                OffsetSpec::Latest => partition.latest = offset,
                _ => partition.at_time = Some(offset),
            }
        }
    }
    Ok(offsets)
}

/// A line in a file of offsets that cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: expected topic,partition,offset")]
pub struct ParseError {
    /// The line number, from 1.
    pub line: usize,
}

/// Reads lines of `topic,partition,offset`, as Kafka's own tool exports them, or JSON objects with these fields.
pub fn parse_offsets(text: &str) -> Result<BTreeMap<TopicPartition, i64>, ParseError> {
    let mut offsets = BTreeMap::new();
    let text = text.trim_start_matches('\u{feff}');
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
    fn every_target_has_its_plan() {
        let known = PartitionOffsets {
            current: Some(15),
            earliest: 10,
            latest: 20,
            at_time: Some(12),
        };
        let partitions = BTreeMap::from([
            (at(0), known),
            // This partition has no committed offset, and no record after the requested time.
            (
                at(1),
                PartitionOffsets {
                    current: None,
                    at_time: None,
                    ..known
                },
            ),
        ]);

        for (target, expected) in [
            (
                Target::Earliest,
                &[(0, 10, Some(-5), None), (1, 10, None, None)][..],
            ),
            (
                Target::Latest,
                &[(0, 20, Some(5), None), (1, 20, None, None)],
            ),
            (
                Target::Current,
                &[(0, 15, Some(0), None), (1, 20, None, None)],
            ),
            (
                Target::Offset(11),
                &[(0, 11, Some(-4), None), (1, 11, None, None)],
            ),
            (
                Target::Offset(99),
                &[
                    (0, 20, Some(5), Some("the log ends there")),
                    (1, 20, None, Some("the log ends there")),
                ],
            ),
            (
                Target::Time(0),
                &[(0, 12, Some(-3), None), (1, 20, None, None)],
            ),
            (Target::Shift(-2), &[(0, 13, Some(-2), None)]),
            (
                Target::Shift(i64::MIN),
                &[(0, 10, Some(-5), Some("the log begins there"))],
            ),
            (
                Target::Each([(at(1), 13), (at(7), 1)].into()),
                &[(1, 13, None, None)],
            ),
        ] {
            let planned = new_offsets(&partitions, &target);
            let shown: Vec<_> = planned
                .iter()
                .map(|p| {
                    (
                        p.partition,
                        p.new_offset,
                        p.change,
                        p.clamped_to.map(LogBound::note),
                    )
                })
                .collect();
            assert_eq!(shown, expected, "{target:?}");
        }
    }

    #[test]
    fn files_are_read_in_both_forms() {
        for (text, expected) in [
            ("t,0,5\n\"t\", 1 ,6\n\n", Some(vec![(at(0), 5), (at(1), 6)])),
            (
                r#"{"topic":"t","partition":1,"offset":7,"metadata":""}"#,
                Some(vec![(at(1), 7)]),
            ),
            ("\u{feff}t,0,5\r\n", Some(vec![(at(0), 5)])),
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
