//! Copies the offsets of groups, and the start offsets of share groups.
use super::{
    OffsetMirror,
    pairs::{Pair, copied_sources},
};
use crate::{
    Severity,
    checkpoints::has_members,
    comparison::{
        Report,
        groups::{WITHOUT_OFFSETS, groups_with_states},
    },
    names::Filter,
};
use base::CollectOrdered;
use client::{
    Admin, ErrorCode, TopicPartition,
    admin::{CommittedOffset, GroupType},
};
use connect_api::Result;
use connector_support::kafka::failure;
use std::collections::{BTreeMap, BTreeSet};

/// The epochs of the source mean nothing in the target.
const NO_EPOCH: i32 = -1;

type GroupOffsets = BTreeMap<TopicPartition, CommittedOffset>;
pub(super) type Groups = BTreeMap<String, Group>;

#[derive(Default)]
pub(super) struct Group {
    is_share_group: bool,
    has_members: bool,
    pub offsets: GroupOffsets,
}

impl Group {
    /// Returns the offsets that the same group in the target lacks for these topics.
    fn missing_in(&self, target: &Self, topics: &BTreeSet<&str>) -> GroupOffsets {
        let is_missing =
            |at: &TopicPartition, wanted: &CommittedOffset| match target.offsets.get(at) {
                // A consumer has committed this one, so it is never moved back.
                Some(present) if present.leader_epoch != NO_EPOCH => present.offset < wanted.offset,
                Some(present) => {
                    (present.offset, &present.metadata) != (wanted.offset, &wanted.metadata)
                }
                None => true,
            };

        let mut missing = self.offsets.clone();
        missing.retain(|at, wanted| topics.contains(&*at.topic) && is_missing(at, wanted));
        for offset in missing.values_mut() {
            offset.leader_epoch = NO_EPOCH;
        }
        missing
    }

    fn is_behind(&self, target: &Self, topics: &BTreeSet<&str>) -> bool {
        let mut offsets = self
            .offsets
            .iter()
            .filter(|(at, _)| topics.contains(&*at.topic));
        offsets.any(|(at, own)| {
            target
                .offsets
                .get(at)
                .is_some_and(|it| it.offset > own.offset)
        })
    }
}

impl OffsetMirror {
    pub(super) async fn source_groups(&self) -> Result<Groups> {
        let filter = Filter::groups(&self.comparison.checkpoints)?;
        read_groups(&self.topics().source, "source", &|name| filter.allows(name)).await
    }

    async fn target_groups(&self, source: &Groups) -> Result<Groups> {
        read_groups(&self.topics().target, "target", &|name| {
            source.contains_key(name)
        })
        .await
    }

    /// Commits offsets in the target. One group that fails does not hold up the others.
    pub(super) async fn copy_groups(&self, source: &Groups, pairs: &[Pair]) -> Result<()> {
        let topics = copied_names(pairs);
        let mut target = self.target_groups(source).await?;
        let admin = &self.topics().target;

        let mut result = Ok(());
        for (name, group) in source {
            let present = target.remove(name).unwrap_or_default();
            let missing = group.missing_in(&present, &topics);
            if missing.is_empty() || present.has_members {
                continue;
            }

            let committed = if group.is_share_group {
                let starts = missing
                    .into_iter()
                    .map(|(at, it)| (at, it.offset))
                    .collect_map();
                admin.alter_share_group_offsets(name, &starts).await
            } else {
                admin.alter_group_offsets(name, &missing).await
            };
            if let Err(error) = committed.all::<Vec<_>>() {
                result = Err(failure(
                    &format!("commit the offsets of the group {name}"),
                    error,
                ));
            }
        }
        result
    }

    pub(super) async fn compare_groups(
        &self,
        pairs: &[Pair],
        report: &mut Report,
    ) -> Result<String> {
        let topics = copied_names(pairs);
        let source = self.source_groups().await?;
        let mut target = self.target_groups(&source).await?;
        let is_way_back = pairs.iter().any(|pair| pair.link.reversals > 0);

        let filter = Filter::groups(&self.comparison.checkpoints)?;
        let listed = groups_with_states(&self.topics().source, "source").await?;
        let left_out = listed
            .iter()
            .map(|it| it.group_id.as_str())
            .filter(|name| !filter.allows(name));
        report.add_left_out(&left_out.collect::<Vec<_>>());

        for (name, group) in &source {
            if group.has_members && group.offsets.is_empty() {
                report.add(
                    Severity::Note,
                    name,
                    "has members in the source, and no offsets to copy",
                );
            }
            if !group.offsets.keys().any(|at| topics.contains(&*at.topic)) {
                continue;
            }

            let present = target.remove(name).unwrap_or_default();
            let is_missing = !group.missing_in(&present, &topics).is_empty();
            let (severity, message) = if group.has_members {
                (
                    Severity::Waiting,
                    "has members in the source; stop them, or add it to `groups.exclude`",
                )
            } else if is_missing && present.has_members {
                (
                    Severity::Conflict,
                    "has members in the target, so it gets no offsets; stop them",
                )
            } else if is_missing {
                (
                    Severity::Unfinished,
                    "does not have its last offsets in the target",
                )
            } else if group.is_behind(&present, &topics) {
                // On the way back, the target's offsets may be from before the move.
                let severity = if is_way_back {
                    Severity::Conflict
                } else {
                    Severity::Note
                };
                (
                    severity,
                    "is further in the target; reset it there, or add it to `groups.exclude`",
                )
            } else if group.is_share_group {
                (
                    Severity::Note,
                    "is a share group, and gets all records after its start offsets again",
                )
            } else {
                continue;
            };
            report.add(severity, name, message);
        }
        Ok("all go on where they stopped".to_owned())
    }
}

fn copied_names(pairs: &[Pair]) -> BTreeSet<&str> {
    copied_sources(pairs)
        .into_iter()
        .map(|topic| &*topic.name)
        .collect_set()
}

pub(super) async fn read_groups(
    admin: &Admin,
    side: &str,
    is_wanted: &dyn Fn(&str) -> bool,
) -> Result<Groups> {
    let mut groups = Groups::new();
    for listed in groups_with_states(admin, side).await? {
        let name = &listed.group_id;
        if !is_wanted(name) || WITHOUT_OFFSETS.contains(&listed.protocol_type.as_str()) {
            continue;
        }

        let is_share_group = listed.group_type == Some(GroupType::Share);
        let read = if is_share_group {
            start_offsets(admin, name).await
        } else {
            admin.group_offsets(name).await
        };
        let mut offsets = match read {
            Err(error) if error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND) => continue,
            read => read.map_err(|error| {
                failure(
                    &format!("read the offsets of the group {name} in the {side}"),
                    error,
                )
            })?,
        };
        offsets.retain(|_, it| it.offset >= 0);
        groups.insert(
            name.clone(),
            Group {
                is_share_group,
                has_members: has_members(&listed),
                offsets,
            },
        );
    }
    Ok(groups)
}

async fn start_offsets(admin: &Admin, group: &str) -> Result<GroupOffsets, client::Error> {
    let mut listed = admin
        .list_share_group_offsets(&[group.into()])
        .await
        .only()?;
    if let Some((_, error)) = listed.failed.pop() {
        return Err(error);
    }

    let committed = |offset| CommittedOffset {
        offset,
        leader_epoch: NO_EPOCH,
        metadata: String::new(),
    };
    Ok(listed
        .offsets
        .into_iter()
        .map(|(at, it)| (at, committed(it.start_offset)))
        .collect_map())
}
