//! Compares the offsets of groups in the target with the translations of those in the source.

use super::{Comparison, Report, Severity, Stage};
use crate::{
    checkpoints::{Checkpoints, has_members, list_groups},
    clusters::Side,
    logs::Logs,
    names::Filter,
    position::Log,
    records::{Checkpoint, read_checkpoint, read_offset_sync},
    translation::Runs,
};
use base::CollectOrdered;
use client::{
    Admin, ErrorCode, TopicPartition,
    admin::{DescribeGroupsOptions, GroupListing, GroupType},
};
use connect_api::Result;
use connector_support::kafka::failure;
use std::{collections::BTreeMap, ops::RangeInclusive};

/// The protocols of schema registries, Connect workers and SQL servers. Each cluster can have such a
/// group under the same name.
pub(crate) const WITHOUT_OFFSETS: [&str; 3] = ["sr", "connect", "mainstem-sql"];

/// What the offsets of all groups are compared with.
#[derive(Default)]
struct Translations {
    runs: BTreeMap<TopicPartition, Runs>,
    checkpoints: Checkpoints,
    source: Logs,
    target: Logs,
}

impl Comparison {
    pub(super) async fn compare_groups(&self, stage: Stage, report: &mut Report) -> Result<String> {
        let filter = Filter::groups(&self.checkpoints)?;
        let (groups, left_out): (Vec<_>, Vec<_>) =
            groups_with_states(&self.topics.source, "source")
                .await?
                .into_iter()
                .partition(|group| filter.allows(&group.group_id));
        report.add_left_out(
            &left_out
                .iter()
                .map(|group| group.group_id.as_str())
                .collect::<Vec<_>>(),
        );

        let (shared, groups): (Vec<_>, Vec<_>) = groups
            .into_iter()
            .partition(|it| it.group_type == Some(GroupType::Share));
        for group in shared {
            let message = "is a share group, whose state is not copied; set its offsets, and add it to \
                 `groups.exclude`";
            report.add(Severity::Conflict, &group.group_id, message);
        }

        let in_target = groups_with_states(&self.topics.target, "target").await?;
        let mut count = 0;
        let translations = if stage == Stage::Start {
            Translations::default()
        } else {
            self.translations().await?
        };

        for group in groups
            .iter()
            .filter(|group| !WITHOUT_OFFSETS.contains(&group.protocol_type.as_str()))
        {
            let name = &group.group_id;
            let is_in_target = in_target
                .iter()
                .any(|it| it.group_id == *name && has_members(it));
            if stage == Stage::Start && !is_in_target {
                continue;
            }

            let mut source = offsets(&self.topics.source, name).await?;
            // Before its first commit, a group can be reading any topic.
            let is_new = source.is_empty() && has_members(group);
            source.retain(|at, _| self.topics.is_copied(&at.topic));
            if source.is_empty() && !is_new {
                continue;
            }

            if is_in_target {
                let target = offsets(&self.topics.target, name).await?;
                let has_moved = !has_members(group)
                    && source
                        .keys()
                        .all(|at| target.contains_key(&self.topics.policy.remote_partition(at)));
                let severity = if has_moved {
                    Severity::Note
                } else {
                    Severity::Conflict
                };
                report.add(
                    severity,
                    name,
                    "has members in the target, so it gets no offsets from the source",
                );
            } else if has_members(group) {
                report.add(
                    Severity::Waiting,
                    name,
                    "has members in the source; stop them, or add it to `groups.exclude`",
                );
            } else {
                self.compare_offsets((name, &source), &translations, report)
                    .await?;
                count += 1;
            }
        }
        Ok(format!("groups that go on where they stopped: {count}"))
    }

    async fn compare_offsets(
        &self,
        (group, source): (&str, &BTreeMap<TopicPartition, i64>),
        known: &Translations,
        report: &mut Report,
    ) -> Result<()> {
        let target = offsets(&self.topics.target, group).await?;
        let no_runs = Runs::default();
        for (at, upstream) in source {
            // Offsets can outlive their topic.
            let Some(log) = known.source.get(at) else {
                continue;
            };

            let remote = self.topics.policy.remote_partition(at);
            let (Some(offset), Some(copy)) = (target.get(&remote), known.target.get(&remote))
            else {
                report.add(
                    Severity::Waiting,
                    group,
                    &format!("has no offset for {at} in the target"),
                );
                continue;
            };

            let checkpoint = known
                .checkpoints
                .get(group)
                .and_then(|all| all.get(&remote));
            let runs = known.runs.get(at).unwrap_or(&no_runs);
            let safe = safe_offsets(*upstream, [log, copy], runs, checkpoint);
            let place = format!("is at {offset} of {at} in the target");

            if *upstream >= log.start
                && *runs.right_offsets(*upstream).end() < copy.start
                && *offset < copy.start
            {
                let message = format!(
                    "has not read records of {at} that only the source still has; let it read \
                     them there, or reset it to {} in the target",
                    copy.start
                );
                report.add(Severity::Conflict, group, &message);
            } else if offset < safe.start() {
                report.add(
                    Severity::Waiting,
                    group,
                    &format!("{place}, and not yet at {}", safe.start()),
                );
            } else if offset > safe.end() {
                // A running mirror commits offsets for records that it has copied since the logs
                // were listed.
                let now = self.target.logs(&|it| *it == remote).await?;
                let severity = if now.get(&remote) == Some(copy) {
                    Severity::Conflict
                } else {
                    Severity::Waiting
                };
                report.add(
                    severity,
                    group,
                    &format!("{place}, and can miss records; reset it to {}", safe.end()),
                );
            }
        }
        Ok(())
    }

    async fn translations(&self) -> Result<Translations> {
        let policy = &self.topics.policy;
        let mut checkpoints = Checkpoints::new();
        self.target
            .read_topic(&policy.checkpoints_topic(), &mut |record| {
                if let Some((group, at, checkpoint)) = read_checkpoint(record) {
                    checkpoints.entry(group).or_default().insert(at, checkpoint);
                }
            })
            .await?;

        let runs = self.runs().await?;
        let [source, target] = self.logs().await?;
        Ok(Translations {
            runs,
            checkpoints,
            source,
            target,
        })
    }

    pub(super) async fn runs(&self) -> Result<BTreeMap<TopicPartition, Runs>> {
        let is_in_source = Side::of_offset_syncs(&self.config) == Side::Source;
        let cluster = if is_in_source {
            &self.source
        } else {
            &self.target
        };
        let topic = self.topics.policy.offset_syncs_topic(is_in_source);
        let mut runs = BTreeMap::<_, Runs>::new();
        cluster
            .read_topic(&topic, &mut |record| {
                if let Some((at, run)) = read_offset_sync(record) {
                    runs.entry(at).or_default().add(run);
                }
            })
            .await?;
        Ok(runs)
    }

    pub(super) async fn is_running(&self) -> Result<bool> {
        let own = self.flow.worker.get("group.id");
        Ok(list_groups(&self.topics.target, "target")
            .await?
            .iter()
            .any(|group| Some(&group.group_id) == own && has_members(group)))
    }
}

/// Returns the offsets in the target at which a group is known to miss no record, and to repeat no
/// more than it must.
fn safe_offsets(
    upstream: i64,
    [source, target]: [&Log; 2],
    runs: &Runs,
    checkpoint: Option<&Checkpoint>,
) -> RangeInclusive<i64> {
    let possible = runs.right_offsets(upstream);
    // A checkpoint can come from offset syncs that compaction has removed since.
    let checkpoint =
        checkpoint.filter(|it| it.upstream <= upstream && possible.contains(&it.downstream));
    let proven = checkpoint
        .map_or(*possible.start(), |it| it.downstream)
        .max(target.start);
    *possible.start()..=if upstream >= source.end {
        target.end
    } else {
        proven.min(target.end)
    }
}

/// Brokers before Kafka 2.6 list groups without their states.
pub(crate) async fn groups_with_states(admin: &Admin, side: &str) -> Result<Vec<GroupListing>> {
    let mut groups = list_groups(admin, side).await?;
    for group in &mut groups {
        if group.state.is_none() {
            let names = std::slice::from_ref(&group.group_id);
            let described = admin
                .describe_classic_groups(names, DescribeGroupsOptions::default())
                .await
                .only();
            group.state = Some(
                described
                    .map_err(|error| {
                        failure(&format!("describe the group {}", group.group_id), error)
                    })?
                    .state,
            );
        }
    }
    Ok(groups)
}

async fn offsets(admin: &Admin, group: &str) -> Result<BTreeMap<TopicPartition, i64>> {
    match admin.group_offsets(group).await {
        Ok(offsets) => Ok(offsets
            .into_iter()
            .map(|(at, it)| (at, it.offset))
            .filter(|(_, offset)| *offset >= 0)
            .collect_map()),
        Err(error) if error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND) => Ok(BTreeMap::new()),
        Err(error) => Err(failure(
            &format!("read the offsets of the group {group}"),
            error,
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translation::Run;

    #[test]
    fn only_a_proven_offset_is_safe() {
        let mut runs = Runs::default();
        runs.add(Run {
            first: 50,
            last: 59,
            downstream_last: 49,
        });

        let [source, target] = [60, 51].map(|end| Log {
            topic_id: None,
            start: 0,
            end,
        });
        for (upstream, checkpoint, expected) in [
            (55, None, 45..=45),
            (60, None, 50..=51),
            (20, None, 0..=0),
            (20, Some((20, 15)), 0..=15),
            (10, Some((20, 15)), 0..=0),
        ] {
            let checkpoint = checkpoint.map(|(upstream, downstream)| Checkpoint {
                upstream,
                downstream,
                metadata: String::new(),
            });
            assert_eq!(
                safe_offsets(upstream, [&source, &target], &runs, checkpoint.as_ref()),
                expected
            );
        }

        assert_eq!(
            safe_offsets(20, [&source, &target], &Runs::default(), None),
            0..=0
        );
    }
}
