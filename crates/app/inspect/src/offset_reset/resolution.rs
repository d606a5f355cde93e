//! Turns the target of a reset into an offset for each partition.
use super::{LogBound, Target};
use base::CollectOrdered;
use client::{
    Admin, Error, TopicPartition,
    admin::{IsolationLevel, OffsetSpec},
};
use std::{
    cmp::Ordering,
    collections::{BTreeMap, BTreeSet},
};

/// An offset for each partition.
pub type Offsets = BTreeMap<TopicPartition, i64>;

/// The points in which the two command lines deliberately differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rules {
    clamp: Clamp,
    /// Replaces a log start or end offset that the broker does not report.
    unknown_offset: i64,
}

/// Which offsets are moved into the log if they lie outside it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Clamp {
    All,
    /// Only those that come from a number of the user.
    Explicit,
}

impl Rules {
    /// Every new offset is within the log.
    pub const MAINSTEM: Self = Self {
        clamp: Clamp::All,
        unknown_offset: 0,
    };

    /// As in Kafka's group tools, [`Target::Current`] keeps an offset that is outside the log.
    pub const KAFKA: Self = Self {
        clamp: Clamp::Explicit,
        unknown_offset: -1,
    };

    fn clamps(self, target: &Target) -> bool {
        let is_explicit = matches!(
            target,
            Target::Offset(_) | Target::Shift(_) | Target::Each(_)
        );
        is_explicit || self.clamp == Clamp::All
    }
}

/// The new offset of a partition, with what is needed to explain it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Resolution {
    /// The partition.
    pub at: TopicPartition,
    /// The group's offset before the reset.
    pub current: Option<i64>,
    /// The offset that the target asks for. It may be outside the log.
    pub requested: i64,
    /// The offset to commit.
    pub offset: i64,
    /// Whether the target is a time after all records, so that the log end offset was taken.
    pub is_time_after_log: bool,
}

impl Resolution {
    /// Returns the end of the log that has replaced the requested offset, if one has.
    pub fn clamped_to(&self) -> Option<LogBound> {
        match self.offset.cmp(&self.requested) {
            Ordering::Less => Some(LogBound::End),
            Ordering::Greater => Some(LogBound::Start),
            Ordering::Equal => None,
        }
    }
}

/// Returns the new offsets in the order of the partitions, and changes nothing. `current` has the
/// group's offsets. [`Target`] says which partitions are left out.
pub async fn resolve(
    admin: &Admin,
    partitions: &BTreeSet<TopicPartition>,
    current: &Offsets,
    target: &Target,
    rules: Rules,
) -> Result<Vec<Resolution>, Error> {
    let mut known = BTreeMap::new();
    for at in partitions {
        let offsets = PartitionOffsets {
            current: current.get(at).copied(),
            earliest: rules.unknown_offset,
            latest: rules.unknown_offset,
            at_time: None,
        };
        known.insert(at.clone(), offsets);
    }

    // Only the bounds that matter are listed, because each request needs the partition's leader.
    let needing = |bound| -> BTreeSet<TopicPartition> {
        let needed = known.iter().filter(|(at, offsets)| {
            rules.clamps(target)
                || offsets.destination(at, target) == Some(Destination::Bound(bound))
        });
        needed.map(|(at, _)| at.clone()).collect_set()
    };
    let earliest = list_offsets(admin, &needing(LogBound::Start), OffsetSpec::Earliest).await?;
    let latest = list_offsets(admin, &needing(LogBound::End), OffsetSpec::Latest).await?;

    // The time comes after the log end offset, which is its fallback. In the other order, the group
    // would skip a record that arrives between the two requests.
    let at_time = match target {
        Target::Time(ms) => list_offsets(admin, partitions, OffsetSpec::Timestamp(*ms)).await?,
        _ => Offsets::new(),
    };

    for (at, offsets) in &mut known {
        offsets.earliest = earliest.get(at).copied().unwrap_or(offsets.earliest);
        offsets.latest = latest.get(at).copied().unwrap_or(offsets.latest);
        offsets.at_time = at_time.get(at).copied();
    }
    Ok(known
        .iter()
        .filter_map(|(at, offsets)| offsets.resolve(at, target, rules))
        .collect())
}

/// Lists the same kind of offset for all partitions. Those that have no such offset are left out.
pub async fn list_offsets(
    admin: &Admin,
    partitions: &BTreeSet<TopicPartition>,
    spec: OffsetSpec,
) -> Result<Offsets, Error> {
    let specs = partitions.iter().map(|at| (at.clone(), spec)).collect_map();
    let listed: Vec<_> = admin
        .list_offsets(&specs, IsolationLevel::ReadUncommitted)
        .await
        .all()?;

    Ok(listed
        .into_iter()
        .filter_map(|(at, listed)| Some((at, listed.offset?)))
        .collect_map())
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

/// Where a partition goes. This can be decided before the bounds of its log are known.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Destination {
    Offset(i64),
    Bound(LogBound),
}

impl PartitionOffsets {
    /// Returns `None` if the target leaves this partition out.
    fn destination(&self, at: &TopicPartition, target: &Target) -> Option<Destination> {
        let log_end = Destination::Bound(LogBound::End);
        Some(match target {
            Target::Earliest => Destination::Bound(LogBound::Start),
            Target::Latest => log_end,
            Target::Current => self.current.map_or(log_end, Destination::Offset),
            Target::Time(_) => self.at_time.map_or(log_end, Destination::Offset),
            Target::Offset(offset) => Destination::Offset(*offset),
            Target::Shift(count) => Destination::Offset(self.current?.saturating_add(*count)),
            Target::Each(offsets) => Destination::Offset(*offsets.get(at)?),
        })
    }

    fn resolve(&self, at: &TopicPartition, target: &Target, rules: Rules) -> Option<Resolution> {
        let requested = match self.destination(at, target)? {
            Destination::Offset(offset) => offset,
            Destination::Bound(LogBound::Start) => self.earliest,
            Destination::Bound(LogBound::End) => self.latest,
        };

        // `clamp` would panic if the bounds, which come from two requests, were out of order.
        let offset = if rules.clamps(target) {
            requested.max(self.earliest).min(self.latest)
        } else {
            requested
        };

        Some(Resolution {
            at: at.clone(),
            current: self.current,
            requested,
            offset,
            is_time_after_log: matches!(target, Target::Time(_)) && self.at_time.is_none(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::offset_reset::NewOffset;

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
            let shown: Vec<_> = partitions
                .iter()
                .filter_map(|(at, known)| known.resolve(at, &target, Rules::MAINSTEM))
                .map(|resolution| NewOffset::from(&resolution))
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
    fn only_kafkas_rules_keep_a_current_offset_outside_the_log() {
        let known = PartitionOffsets {
            current: Some(5),
            earliest: 10,
            latest: 20,
            at_time: None,
        };

        for (target, rules, expected) in [
            (Target::Current, Rules::MAINSTEM, 10),
            (Target::Current, Rules::KAFKA, 5),
            (Target::Shift(0), Rules::KAFKA, 10),
            (Target::Offset(99), Rules::KAFKA, 20),
            (Target::Time(0), Rules::KAFKA, 20),
        ] {
            let resolution = known.resolve(&at(0), &target, rules).unwrap();
            assert_eq!(resolution.offset, expected, "{target:?} {rules:?}");
        }
    }
}
