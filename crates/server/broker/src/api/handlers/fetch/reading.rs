//! Reads one partition for a fetch.
//!
//! The steps are: find the replica, check the fetcher's position, compute the limits, and read from
//! the local log or the remote tier. Large records stay in their files, and the connection sends
//! them from there.
use super::{
    Fetch, Follower,
    parts::{Part, Parts},
};
use crate::partitions::{
    fetch_sessions::{Interest, PartitionKey, TopicKey},
    followed::FollowerPartition,
    partition::{Partition, compare_epochs, storage_error_code},
    tiering::RemoteLog,
    topics::{Topic, TopicTable},
};
use base::{LeaderEpoch, Offset};
use bytes::Bytes;
use protocol::{
    ErrorCode,
    fetch::response::{AbortedTransaction, EpochEndOffset, PartitionData},
};
use replication::{Allowance, FetchPosition, relay::Route};
use std::{ops::Range, sync::Arc, task::Poll, time::Instant};
use storage::{Gap, Log, Read, RecordLocation};
use wire::RecordBytes;

/// Records in a file up to this size are copied into the response. One write then sends them with
/// all the rest, and the file may be closed.
const MAX_INLINE_BYTES: usize = 32 << 10;

/// How the fetcher's position relates to this log.
#[derive(Default)]
struct PositionCheck {
    /// Where the fetcher must truncate, if it has records that this log lacks.
    diverging: Option<EpochEndOffset>,
    /// Such a follower may join the in-sync replicas with its next fetch, even without new records.
    is_follower_out_of_sync: bool,
}

impl Fetch {
    /// Reads one partition. `others` are the parts that already count for the limits.
    pub(super) fn read_partition(
        &self,
        topics: &TopicTable,
        key: &PartitionKey,
        interest: &Interest,
        others: &Parts,
    ) -> Result<Part, ErrorCode> {
        let source = self.find_source(topics, key)?;
        let is_only_replica =
            || matches!(&source, Source::Leader(partition) if !partition.has_followers());
        if self.context.node().is_isolated() && self.limits.follower.is_none() && !is_only_replica()
        {
            // The consumer would wait here for records that another leader has.
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }

        compare_epochs(interest.current_leader_epoch, source.leader_epoch())?;
        let position = self.check_position(&source, interest)?;

        // The bounds move, so they are read once: the response must agree with its records.
        let log = source.log();
        let bounds = ReadBounds::of(log);
        let mut part = Part::new(PartitionData {
            partition_index: key.partition,
            high_watermark: bounds.high_watermark.0,
            last_stable_offset: bounds.last_stable_offset.0,
            log_start_offset: log.earliest_offset().0,
            aborted_transactions: self.limits.read_committed.then(Vec::new),
            records: Some(RecordBytes::new()),
            ..Default::default()
        });

        if let Some(diverging) = position.diverging {
            part.data.diverging_epoch = diverging;
            part.data.aborted_transactions = None;
            part.is_urgent = true;
            return Ok(part);
        }

        let from = interest.fetch_offset;
        let replication = &self.context.services().replication;
        let serves_tier = |id| replication.serves_tier(id, Instant::now());
        if let (Source::Leader(partition), Some(rack)) = (&source, &self.limits.rack)
            && let Some(nearest) =
                partition.nearest(rack, from, &self.context.node().image(), serves_tier)
        {
            part.data.preferred_read_replica = nearest.0;
            part.is_urgent = true;
            return Ok(part);
        }

        let upper_bound = match &self.limits.follower {
            Some(_) => log.log_end_offset(),
            None if self.limits.read_committed => bounds.last_stable_offset,
            None => bounds.high_watermark,
        };
        part.has_more = from < upper_bound || position.is_follower_out_of_sync;
        if from >= upper_bound {
            return Ok(part);
        }

        let remote = self.remote_log(&source, from)?;
        let upper_bound = match self.route(topics, &source, from, others) {
            None => upper_bound,
            Some(Route::Direct(end)) => upper_bound.min(end),
            Some(Route::Bucket(extents)) => {
                self.add_extents(&source, interest, &extents, &mut part);
                return Ok(part);
            }
            Some(Route::Wait) => return Ok(part),
        };

        part.allowance = self.allowance(&source);
        let Some(read) = self.limited_read(interest, upper_bound, part.allowance, others) else {
            return Ok(part);
        };

        match remote {
            Some(remote) => self.read_remote(&source, remote, key, read, part),
            None => {
                self.read_local(&source, read, &mut part)?;
                Ok(part)
            }
        }
    }

    /// Returns the part for a partition that could not be read.
    ///
    /// A follower's refusal of a consumer with a rack is not urgent. The leader learns of the
    /// reason only with the follower's next fetch, and until then it would send the consumer here
    /// again at once.
    pub(super) fn failed_part(
        &self,
        topics: &TopicTable,
        key: &PartitionKey,
        code: ErrorCode,
    ) -> Part {
        let is_followed = || {
            find_topic(topics, &key.topic)
                .is_some_and(|topic| topic.followed.contains_key(&key.partition))
        };
        let sends_consumer_back = code == ErrorCode::NOT_LEADER_OR_FOLLOWER
            && self.limits.rack.is_some()
            && is_followed();

        Part {
            is_urgent: !sends_consumer_back,
            ..Part::failed(self.context.version(), key, code)
        }
    }

    /// Checks the fetch offset and its epoch. A follower's position also counts as its
    /// acknowledgement of the records before it.
    fn check_position(
        &self,
        source: &Source<'_>,
        interest: &Interest,
    ) -> Result<PositionCheck, ErrorCode> {
        match (&self.limits.follower, source) {
            (Some(follower), Source::Leader(partition)) => {
                let is_in_sync = partition.is_in_sync(follower.replica.broker);
                // The broker may have been fenced while its request has waited.
                let current = (!is_in_sync).then(|| self.context.node().image());
                let image = current.as_ref().unwrap_or(&follower.image);

                Ok(PositionCheck {
                    diverging: record_follower_position(follower, partition, interest, image)?,
                    is_follower_out_of_sync: !is_in_sync,
                })
            }
            (None, Source::Leader(_)) => Ok(PositionCheck {
                diverging: check_consumer_position(source.log(), interest)?,
                is_follower_out_of_sync: false,
            }),
            (_, Source::Follower(_)) => match check_consumer_position(source.log(), interest) {
                Ok(None) => Ok(PositionCheck::default()),
                // The leader may have what is missing here. After this error, a consumer that the
                // leader has sent here goes back to it.
                _ if self.limits.rack.is_some() => Err(ErrorCode::OFFSET_OUT_OF_RANGE),
                // A consumer that takes this node for the leader would reset its position instead.
                _ => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
            },
        }
    }

    /// Returns the remote tier if only that has the offset. It is read only for consumers.
    fn remote_log<'a>(
        &self,
        source: &Source<'a>,
        from: Offset,
    ) -> Result<Option<&'a Arc<RemoteLog>>, ErrorCode> {
        let log = source.log();
        if !log.is_tiered() || from >= log.log_start_offset() {
            return Ok(None);
        }
        if self.limits.follower.is_some() {
            return Err(ErrorCode::OFFSET_MOVED_TO_TIERED_STORAGE);
        }

        let remote = match source {
            Source::Leader(partition) => partition.tier.get().ok_or(ErrorCode::KAFKA_STORAGE_ERROR),
            Source::Follower(followed) => followed
                .tier
                .get()
                .filter(|_| self.limits.rack.is_some())
                .ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        };
        remote.map(Some)
    }

    pub(super) fn is_throttled(&self, partition: &Partition) -> bool {
        self.limits
            .follower
            .as_ref()
            .is_some_and(|follower| partition.throttles(follower.replica.broker))
    }

    /// What the throttle allows this fetch to read from a replica. `None` if it does not apply.
    fn allowance(&self, source: &Source<'_>) -> Option<Allowance> {
        let (Source::Leader(partition), Some(follower)) = (source, &self.limits.follower) else {
            return None;
        };
        let throttle = &self.context.services().replication.leader_throttle;
        self.is_throttled(partition)
            .then(|| throttle.allowance(&follower.replica.broker))
    }

    /// Applies the limits of the response, the throttle and the partition. Returns `None` if they
    /// leave nothing to read.
    fn limited_read(
        &self,
        interest: &Interest,
        upper_bound: Offset,
        allowance: Option<Allowance>,
        others: &Parts,
    ) -> Option<Read> {
        let bytes_left = self.limits.max_bytes.saturating_sub(others.bytes);
        let bytes_left = match allowance {
            None | Some(Allowance::Unlimited) => bytes_left,
            // With less than half of it left, most of the other partitions would be searched in
            // vain.
            Some(Allowance::Bytes(allowed)) if others.throttled_bytes <= allowed / 2 => {
                bytes_left.min(allowed - others.throttled_bytes)
            }
            Some(_) => return None,
        };
        let max_bytes = usize::try_from(interest.max_bytes)
            .unwrap_or(0)
            .min(bytes_left);

        // The first batch of a response may exceed all limits, so that no consumer hangs on it
        // (KIP-74).
        let min_one_batch = others.bytes == 0;
        (max_bytes > 0 || min_one_batch).then_some(Read {
            from: interest.fetch_offset,
            max_bytes,
            upper_bound,
            min_one_batch,
        })
    }

    /// Adds the records of the local log to a part, and deals with damage there.
    fn read_local(
        &self,
        source: &Source<'_>,
        requested: Read,
        part: &mut Part,
    ) -> Result<(), ErrorCode> {
        let log = source.log();
        let from = requested.from;
        let is_follower = self.limits.follower.is_some();

        let known_loss = log.missing_from(from);
        let mut read = requested;
        if let (Some(follower), Source::Leader(partition)) = (&self.limits.follower, source)
            && let Some(gap) = next_gap(log, read).map_err(|error| storage_error_code(&error))?
        {
            if from < gap.from {
                // A read would pass over the gap, and the follower would not notice.
                read.upper_bound = gap.from;
            } else {
                let offsets = partition.abandon(gap, follower.replica.broker)?;
                let cover = log
                    .cover_abandoned(offsets)
                    .map_err(|error| storage_error_code(&error))?;
                if let Some(cover) = cover {
                    part.data.records = Some(Bytes::copy_from_slice(&cover.to_bytes()).into());
                    part.is_urgent = true;
                    return Ok(());
                }
                // The gap has batches, such as those of an older copy of its segment.
                read.upper_bound = gap.to;
            }
        }

        // Compaction removes aborted records together with their index entries, so both must come
        // from the same state of the log.
        let found = log.read_together(|| {
            let offsets = self.read_records(log, read, part)?;
            // Transactions that end in a gap before the first batch are left out: the consumer
            // would never see their markers.
            self.limits
                .read_committed
                .then(|| aborted_transactions(log, from.max(offsets.start), offsets.end))
                .transpose()
        });
        part.data.aborted_transactions = found.map_err(|error| match error {
            // Another replica is about to lead, and has the record. Some consumers take damage for
            // the end.
            storage::Error::Corrupt { .. } if !is_follower && !source.leads_alone() => {
                ErrorCode::NOT_LEADER_OR_FOLLOWER
            }
            error => storage_error_code(&error),
        })?;

        self.check_missing_records(source, from)?;
        if is_follower && log.missing_from(from) != known_loss {
            // The read itself has found a loss, and may have passed over it.
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }

        // The last records may be lost. If no other replica is about to lead with them, the reader
        // is led past their offsets.
        let may_skip = || {
            if log.has_gap() {
                source.leads_alone()
            } else {
                requested.min_one_batch
            }
        };
        if part.record_bytes() == 0 && may_skip() {
            let cover = log
                .cover_gap(read)
                .map_err(|error| storage_error_code(&error))?;
            part.data.records = Some(cover.into_iter().flat_map(|cover| cover.chunks).collect());
        }

        // A read ends with its segment, so waiting would add nothing to it.
        part.is_urgent =
            part.record_bytes() > 0 && log.is_on_older_segment(from, requested.upper_bound);
        Ok(())
    }

    /// Fails if this log lacks records that the fetcher must not skip.
    fn check_missing_records(&self, source: &Source<'_>, from: Offset) -> Result<(), ErrorCode> {
        let log = source.log();
        if log.missing_from(Offset::ZERO).is_none() {
            return Ok(());
        }

        let Source::Leader(partition) = source else {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        };
        if from < partition.first_offset() {
            return Err(ErrorCode::OFFSET_OUT_OF_RANGE);
        }
        if self.limits.follower.is_none() {
            return partition.check_complete();
        }

        // A follower must not copy a gap that another replica can fill.
        if !source.leads_alone() && log.missing_from(from).is_some() {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        Ok(())
    }

    /// Adds the records that have come from the remote tier, and never waits for it.
    #[cold]
    fn read_remote(
        &self,
        source: &Source<'_>,
        remote: &Arc<RemoteLog>,
        key: &PartitionKey,
        mut read: Read,
        mut part: Part,
    ) -> Result<Part, ErrorCode> {
        let memory = &self.context.services().client_memory;
        if !memory.has_room_for_records(read.max_bytes.min(tier::BLOCK_BYTES)) {
            read.max_bytes = read.max_bytes.min(MAX_INLINE_BYTES);
        }

        let found = match source {
            Source::Leader(_) => remote.try_read(read),
            Source::Follower(followed) => remote
                .try_read_as_follower(read, followed.leader_epoch)
                .ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?
                .map(Ok),
        };
        match found {
            Poll::Pending => part.is_loading = true,
            Poll::Ready(Ok((found, aborted))) => {
                part.is_urgent = found.size > 0;
                part.data.records = Some(found.chunks.into_iter().collect());
                part.data.aborted_transactions =
                    self.limits.read_committed.then(|| to_wire(aborted));
            }
            Poll::Ready(Err(storage::Error::OffsetOutOfRange { .. })) => {
                return Err(ErrorCode::OFFSET_OUT_OF_RANGE);
            }
            // The response waits, because consumers ask again at once.
            Poll::Ready(Err(error)) => {
                part = Part::failed(self.context.version(), key, storage_error_code(&error));
                part.is_urgent = false;
            }
        }
        Ok(part)
    }

    /// Returns the local replica that serves this partition, if the fetcher may read it.
    pub(super) fn find_source<'a>(
        &self,
        topics: &'a TopicTable,
        key: &PartitionKey,
    ) -> Result<Source<'a>, ErrorCode> {
        if let Some(access) = &self.topic_access {
            access
                .get(&key.topic)
                .copied()
                .unwrap_or(Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED))?;
        }

        let topic = find_topic(topics, &key.topic).ok_or(match key.topic {
            TopicKey::Id(_) => ErrorCode::UNKNOWN_TOPIC_ID,
            TopicKey::Name(_) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        })?;
        let not_led = match topic.partition(key.partition) {
            Ok(partition) => return Ok(Source::Leader(partition)),
            Err(code) => code,
        };

        match topic.followed.get(&key.partition) {
            Some(followed) if self.limits.from_any_replica && followed.is_readable() => {
                Ok(Source::Follower(followed))
            }
            _ => Err(not_led),
        }
    }

    /// Adds records to a part, as bytes or as a range of a file. Returns their offsets.
    fn read_records(
        &self,
        log: &Log,
        read: Read,
        part: &mut Part,
    ) -> Result<Range<Offset>, storage::Error> {
        match self.try_to_read(log, read, part) {
            // The log now knows the damage. A second read returns the records before it, or the
            // error if there are none.
            Err(storage::Error::Corrupt { .. }) => self.try_to_read(log, read, part),
            read => read,
        }
    }

    fn try_to_read(
        &self,
        log: &Log,
        read: Read,
        part: &mut Part,
    ) -> Result<Range<Offset>, storage::Error> {
        let memory = &self.context.services().client_memory;
        let mut found = log.find(read)?;
        if matches!(&found, RecordLocation::Memory(found) if !memory.has_room_for_records(found.size))
        {
            found = log.find_in_files(read)?;
        }

        // A repeated read may find the records elsewhere.
        part.file = None;
        let (records, offsets) = match found {
            RecordLocation::Memory(found) => (
                found.chunks.into_iter().collect(),
                found.base_offset..found.next_offset,
            ),
            RecordLocation::File(records) => {
                let offsets = records.base_offset()..records.next_offset();
                if records.len() <= MAX_INLINE_BYTES {
                    (RecordBytes::from(records.read_all()?), offsets)
                } else {
                    let room = RecordBytes::with_room(records.len());
                    part.file = Some(records);
                    (room, offsets)
                }
            }
        };
        part.data.records = Some(records);
        Ok(offsets)
    }
}

pub(super) fn find_topic<'a>(topics: &'a TopicTable, key: &TopicKey) -> Option<&'a Arc<Topic>> {
    match key {
        TopicKey::Id(id) => topics.by_id(*id),
        TopicKey::Name(name) => topics.by_name(name),
    }
}

/// A replica that can be read.
pub(super) enum Source<'a> {
    Leader(&'a Arc<Partition>),
    /// Up to the high watermark that is known here, for consumers (KIP-392).
    Follower(&'a Arc<FollowerPartition>),
}

impl<'a> Source<'a> {
    /// Whether this is the leader and no other replica is in sync. It takes the lock that producers
    /// need, so ask only where there is damage.
    fn leads_alone(&self) -> bool {
        matches!(self, Self::Leader(partition) if !partition.has_others_in_sync())
    }

    pub(super) fn log(&self) -> &'a Log {
        match self {
            Self::Leader(partition) => &partition.log,
            Self::Follower(followed) => &followed.log,
        }
    }

    fn leader_epoch(&self) -> LeaderEpoch {
        match self {
            Self::Leader(partition) => partition.leader_epoch(),
            Self::Follower(followed) => followed.leader_epoch,
        }
    }
}

/// How far consumers may read.
pub(super) struct ReadBounds {
    pub high_watermark: Offset,
    pub last_stable_offset: Offset,
}

impl ReadBounds {
    pub(super) fn of(log: &Log) -> Self {
        let high_watermark = log.high_watermark();
        let last_stable_offset = log.last_stable_offset().min(high_watermark);
        Self {
            high_watermark,
            last_stable_offset,
        }
    }
}

/// Tells the partition how far a follower has come. Returns where its log diverges from this one,
/// if it does.
pub(super) fn record_follower_position(
    follower: &Follower,
    partition: &Partition,
    interest: &Interest,
    image: &::metadata::MetadataImage,
) -> Result<Option<EpochEndOffset>, ErrorCode> {
    let epoch = |epoch: LeaderEpoch| Some(epoch).filter(|epoch| *epoch != LeaderEpoch::NONE);
    let position = FetchPosition {
        leader_epoch: epoch(interest.current_leader_epoch).unwrap_or(partition.leader_epoch()),
        offset: interest.fetch_offset,
        log_start: interest.log_start_offset,
        last_epoch: epoch(interest.last_fetched_epoch),
    };
    let diverging = partition.fetched(
        (follower.replica, follower.request),
        follower.takes_extents,
        &position,
        image,
    )?;
    Ok(diverging.map(|end| EpochEndOffset {
        epoch: end.epoch.0,
        end_offset: end.end.0,
    }))
}

/// Checks that a consumer's offset is in the log. Returns where its records diverge from this log,
/// if they do (KIP-595).
fn check_consumer_position(
    log: &Log,
    interest: &Interest,
) -> Result<Option<EpochEndOffset>, ErrorCode> {
    let from = interest.fetch_offset;
    // This comes before the epochs: a consumer below the log start offset must reset, not truncate.
    if from < log.earliest_offset() {
        return Err(ErrorCode::OFFSET_OUT_OF_RANGE);
    }

    if interest.last_fetched_epoch != LeaderEpoch::NONE {
        let end = log
            .end_offset_for_epoch(interest.last_fetched_epoch)
            .ok_or(ErrorCode::OFFSET_OUT_OF_RANGE)?;
        if end.leader_epoch < interest.last_fetched_epoch || end.end_offset < from {
            return Ok(Some(EpochEndOffset {
                epoch: end.leader_epoch.0,
                end_offset: end.end_offset.0,
            }));
        }
    }

    if from > log.log_end_offset() {
        Err(ErrorCode::OFFSET_OUT_OF_RANGE)
    } else {
        Ok(None)
    }
}

fn aborted_transactions(
    log: &Log,
    from: Offset,
    to: Offset,
) -> Result<Vec<AbortedTransaction>, storage::Error> {
    if planted::TransactionBug::AbortsNotListed.is_planted() {
        return Ok(Vec::new());
    }
    log.aborted_transactions(from, to).map(to_wire)
}

fn to_wire(transactions: Vec<storage::AbortedTransaction>) -> Vec<AbortedTransaction> {
    let entry = |transaction: storage::AbortedTransaction| AbortedTransaction {
        producer_id: transaction.producer_id.0,
        first_offset: transaction.first_offset.0,
    };
    transactions.into_iter().map(entry).collect()
}

/// Returns the first lost or damaged offsets that a read would pass over, within its bounds.
fn next_gap(log: &Log, read: Read) -> Result<Option<Gap>, storage::Error> {
    if !log.has_gap() {
        return Ok(None);
    }

    // A read ends before later damage by itself.
    if is_damaged(log, read) {
        let to = log.offset_after_damage(read.from)?;
        return Ok(Some(Gap {
            from: read.from,
            to,
        }));
    }

    let lost = log.missing_from(read.from).map(|gap| Gap {
        from: gap.from.max(read.from),
        to: gap.to.min(read.upper_bound),
    });
    Ok(lost.filter(|gap| gap.from < gap.to))
}

fn is_damaged(log: &Log, read: Read) -> bool {
    matches!(log.find(read), Err(storage::Error::Corrupt { .. }))
}
