//! Finds the offsets at which reading a partition begins and ends.
use crate::{
    Admin, Error, TopicPartition,
    admin::{IsolationLevel, OffsetSpec},
};
use base::CollectOrdered;
use std::collections::BTreeMap;

/// Where to begin reading a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// At the log start offset.
    Earliest,
    /// With the next record that is written.
    Latest,
    /// At this offset.
    Offset(i64),
    /// This number of records before the end. If there are fewer, at the beginning.
    BeforeLatest(i64),
    /// At the first record with this timestamp or a later one, in milliseconds since 1970. At the
    /// end if there is none.
    Timestamp(i64),
}

/// Where to stop reading a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// Keep waiting for new records.
    Never,
    /// At its present end. If only committed records are read, that is the last stable offset, and
    /// otherwise the high watermark.
    Latest,
}

/// The first offset to read, and the first one not to read, if there is an end.
pub(super) type Span = (i64, Option<i64>);

/// Looks up the offsets for these starts and this end.
pub(super) async fn look_up(
    admin: &Admin,
    isolation: IsolationLevel,
    partitions: &[(TopicPartition, Start)],
    end: End,
) -> Vec<(TopicPartition, Result<Span, Error>)> {
    let latest = listed(admin, isolation, partitions, |start| {
        let is_wanted = end == End::Latest || !matches!(start, Start::Earliest | Start::Offset(_));
        is_wanted.then_some(OffsetSpec::Latest)
    });
    let latest = latest.await;
    let others = listed(admin, isolation, partitions, |start| match start {
        Start::Earliest | Start::BeforeLatest(_) => Some(OffsetSpec::Earliest),
        Start::Timestamp(ms) => Some(OffsetSpec::Timestamp(ms)),
        Start::Latest | Start::Offset(_) => None,
    });
    let others = others.await;
    let span = |at, start| {
        let latest = offset_of(&latest, at)?;
        let other = offset_of(&others, at)?;
        let first = match start {
            Start::Earliest => other,
            Start::Latest => latest,
            Start::Offset(offset) => Some(offset),
            Start::BeforeLatest(count) => {
                latest.map(|end| end.saturating_sub(count).max(other.unwrap_or(0)))
            }
            Start::Timestamp(_) => other.or(latest),
        };
        Ok((first.unwrap_or(0), latest.filter(|_| end == End::Latest)))
    };
    partitions
        .iter()
        .map(|(at, start)| (at.clone(), span(at, *start)))
        .collect()
}

/// Returns the first offset of the log, and the one after the last record that can be read.
pub(super) async fn bounds(
    admin: &Admin,
    isolation: IsolationLevel,
    at: &TopicPartition,
) -> Result<(i64, i64), Error> {
    let mut found = [0; 2];
    for (bound, spec) in found
        .iter_mut()
        .zip([OffsetSpec::Earliest, OffsetSpec::Latest])
    {
        let listed = admin
            .list_offsets(&[(at.clone(), spec)].into(), isolation)
            .await;
        *bound = listed.only()?.offset.unwrap_or(0);
    }
    Ok((found[0], found[1]))
}

type ListedOffsets = BTreeMap<TopicPartition, Result<Option<i64>, Error>>;

async fn listed(
    admin: &Admin,
    isolation: IsolationLevel,
    partitions: &[(TopicPartition, Start)],
    spec: impl Fn(Start) -> Option<OffsetSpec>,
) -> ListedOffsets {
    let requested: BTreeMap<_, _> = partitions
        .iter()
        .filter_map(|(at, start)| Some((at.clone(), spec(*start)?)))
        .collect_map();
    if requested.is_empty() {
        return ListedOffsets::new();
    }
    let listed = admin.list_offsets(&requested, isolation).await;
    listed
        .into_iter()
        .map(|(at, listed)| (at, listed.map(|listed| listed.offset)))
        .collect_map()
}

fn offset_of(listed: &ListedOffsets, at: &TopicPartition) -> Result<Option<i64>, Error> {
    listed.get(at).cloned().unwrap_or(Ok(None))
}

pub(super) fn out_of_range(
    at: &TopicPartition,
    offset: i64,
    (earliest, latest): (i64, i64),
) -> Error {
    Error::OffsetOutOfRange {
        partition: at.to_string(),
        offset,
        earliest,
        latest,
    }
}
