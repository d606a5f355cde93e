//! What a fetch finds in its partitions, and how long it waits for more.
//!
//! Only what is at hand is read on the thread that serves connections. What the disk must be asked for is found by a thread
//! that may wait, and many partitions are looked at in turns. Records that are long stay in their files: the connection
//! sends them from there.
use super::{Follower, Limits, STORAGE_ERROR_FROM_VERSION};
use crate::{
    api::request::RequestContext,
    context::read_threads::on_read_thread,
    partitions::{
        fetch_sessions::{
            AdmittedFetch, Interest, LastResponse, PartitionKey, Registration, TopicKey,
        },
        followed::FollowerPartition,
        partition::{Partition, compare_epochs, storage_error_code},
        tiering::RemoteLog,
        topics::{Topic, TopicTable},
        waiters::Waiter,
    },
};
use base::{LeaderEpoch, Offset};
use protocol::{
    ErrorCode,
    fetch::response::{AbortedTransaction, EpochEndOffset, PartitionData},
};
use replication::{Allowance, FetchPosition};
use std::{ops::Range, sync::Arc, task::Poll, time::Duration};
use storage::{FileRecords, Log, Read, RecordLocation, fs::cached_only};
use tokio::time::Instant;
use wire::RecordBytes;

/// Partitions that are looked at before other connections of the thread have their turn.
const TURN: usize = 64;
/// Records in a file up to this length are read at once: one write sends them with all the rest, and the file may be closed.
const SHORT: usize = 32 << 10;

/// A fetch that was admitted.
pub(super) struct Fetch {
    pub context: RequestContext,
    pub admitted: AdmittedFetch,
    pub limits: Arc<Limits>,
}

/// What is answered about one partition.
#[derive(Debug)]
pub(super) struct Part {
    pub data: PartitionData,
    /// Its records, where `data` has but room for them.
    pub file: Option<FileRecords>,
    /// There are records that the fetcher does not have, or it is a follower that may join the in-sync replicas.
    pub has_more: bool,
    /// Its records are on their way from the remote tier.
    is_loading: bool,
    /// It must not wait.
    is_urgent: bool,
    /// What the throttle allowed, if it applies.
    allowance: Option<Allowance>,
}

impl Part {
    pub(super) fn record_bytes(&self) -> usize {
        self.data.records.as_ref().map_or(0, RecordBytes::len)
    }

    /// The bytes that count for the throttle.
    pub(super) fn throttled_bytes(&self) -> usize {
        self.allowance.map_or(0, |_| self.record_bytes())
    }
}

/// What was found, in the order of what is wanted.
#[derive(Debug, Default)]
struct Parts {
    parts: Vec<Part>,
    bytes: usize,
    /// How many parts must not wait.
    urgent: usize,
    throttled_bytes: usize,
    /// When the throttle lets records go that it has held back.
    paused_until: Option<Instant>,
}

impl Parts {
    /// Puts a part in its place, of which nothing is [left](Self::clear).
    fn put(&mut self, place: usize, part: Part) {
        self.bytes += part.record_bytes();
        self.throttled_bytes += part.throttled_bytes();
        if let Some(Allowance::PausedUntil(until)) = part.allowance {
            self.paused_until = Some(until.into());
        }
        self.urgent += usize::from(part.is_urgent);
        match self.parts.get_mut(place) {
            Some(old) => *old = part,
            None => self.parts.push(part),
        }
    }

    /// Lets go of the records of a part.
    fn clear(&mut self, place: usize) {
        let Some(part) = self.parts.get_mut(place) else {
            return;
        };
        self.bytes -= part.record_bytes();
        self.throttled_bytes -= part.throttled_bytes();
        self.urgent -= usize::from(std::mem::take(&mut part.is_urgent));
        part.data.records = Some(RecordBytes::new());
        part.file = None;
    }

    fn is_loading(&self) -> bool {
        self.parts.iter().any(|part| part.is_loading)
    }

    /// The time until which a fetch waits for changes.
    fn wait_until(&self, deadline: Instant) -> Instant {
        self.paused_until
            .map_or(deadline, |until| until.min(deadline))
    }

    /// Lets go of all records. Returns the places where they were.
    fn release_records(&mut self) -> Vec<usize> {
        if self.bytes == 0 {
            return Vec::new();
        }
        let places = self
            .parts
            .iter()
            .enumerate()
            .filter(|(_, part)| part.record_bytes() > 0);
        let places: Vec<usize> = places.map(|(place, _)| place).collect();
        places.iter().for_each(|place| self.clear(*place));
        places
    }
}

impl Fetch {
    /// Looks at all partitions, and then at those that change, until there is enough to say or no more time.
    pub(super) async fn read_when_ready(self: &Arc<Self>) -> Vec<Part> {
        let begun = Instant::now();
        let everything: Vec<usize> = (0..self.admitted.wanted.len()).collect();
        let mut found = self.look_at(Parts::default(), &everything).await;
        let deadline = begun + self.max_wait(&found);
        if self.is_enough(&found) || deadline == begun || everything.is_empty() {
            return found.parts;
        }

        let waiter = Arc::new(Waiter::default());
        self.watch(&waiter, &everything);

        // What changed before the registration wakes nobody.
        let mut changed = self.changed_since(&found);

        // Where records are that are not held while the fetch waits.
        let mut released = Vec::new();
        loop {
            if !changed.is_empty() {
                changed.append(&mut released);
                changed.sort_unstable();
                changed.dedup();
                found = self.look_at(found, &changed).await;
                if self.is_enough(&found) {
                    return found.parts;
                }
            }

            released.append(&mut found.release_records());
            changed =
                match tokio::time::timeout_at(found.wait_until(deadline), waiter.changed()).await {
                    Ok(changed) => changed,
                    Err(_) => return self.look_at(found, &released).await.parts,
                };

            // First the registration, then another look: what is appended in between wakes the waiter.
            self.watch(&waiter, &changed);
        }
    }

    /// The same for a follower that goes on with its session: looks at what may have news, and at other partitions as soon as they have.
    /// Returns the fetch with what it has looked at.
    pub(super) async fn read_changes(
        mut self: Arc<Self>,
        mut registration: Registration,
    ) -> (Arc<Self>, Vec<Part>) {
        let deadline = Instant::now() + self.limits.max_wait;
        loop {
            let everything: Vec<usize> = (0..self.admitted.wanted.len()).collect();
            // Before the look: what comes after it wakes the waiter.
            let not_led = self.register(&registration);
            let mut found = self.look_at(Parts::default(), &everything).await;

            // This broker may have begun to lead them between the two steps. Their records would not wake the session, so they stay due.
            not_led
                .iter()
                .for_each(|place| found.parts[*place].has_more = true);
            if !not_led.is_empty()
                || self.is_enough(&found)
                || self.has_new_marks(&found, &registration)
                || Instant::now() >= deadline
            {
                return (self, found.parts);
            }

            // Records are not held while the fetch waits.
            let until = found.wait_until(deadline);
            drop(found);
            let _ = tokio::time::timeout_at(until, registration.waiter.woken()).await;
            let mut sessions = self.context.services().fetch_sessions.lock();
            let Some(admitted) = sessions.news(&self.admitted) else {
                continue;
            };
            let Some(next) = sessions.registration(&admitted) else {
                continue;
            };

            drop(sessions);
            registration = next;
            let context = self.context.clone();
            let limits = self.limits.clone();
            self = Arc::new(Self {
                context,
                admitted,
                limits,
            });
        }
    }

    /// Returns the places of the partitions that are not led here, and so cannot wake the session.
    fn register(&self, registration: &Registration) -> Vec<usize> {
        let mut not_led = Vec::new();
        let topics = self.context.services().topics.load();
        for (place, (key, interest)) in self.admitted.wanted.iter().enumerate() {
            let Ok(Source::Leader(partition)) = self.find_source(&topics, key) else {
                not_led.push(place);
                continue;
            };
            // More records are no news for a follower that waits for the throttle.
            if !(self.is_throttled(partition)
                && interest.fetch_offset < partition.log.log_end_offset())
            {
                partition.watch_end(&registration.waiter, registration.of(place).0);
            }
        }
        not_led
    }

    fn is_throttled(&self, partition: &Partition) -> bool {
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

    /// Whether a follower waits for marks: for a log start offset, because somebody deletes records, or for the high watermark,
    /// because consumers read from followers.
    fn has_new_marks(&self, found: &Parts, registration: &Registration) -> bool {
        let serves_consumers = self
            .context
            .node()
            .config
            .replication
            .replica_selector_class
            .is_some();
        found.parts.iter().enumerate().any(|(place, part)| {
            let told = registration.of(place).1;
            told != LastResponse::NOTHING
                && (told.log_start_offset.0 != part.data.log_start_offset
                    || serves_consumers && told.high_watermark.0 != part.data.high_watermark)
        })
    }

    fn is_enough(&self, found: &Parts) -> bool {
        found.bytes >= self.limits.min_bytes && (found.bytes > 0 || !found.is_loading())
            || found.urgent > 0
    }

    fn watch(&self, waiter: &Arc<Waiter>, places: &[usize]) {
        let topics = self.context.services().topics.load();
        for &place in places {
            match (
                self.find_source(&topics, &self.admitted.wanted[place].0),
                &self.limits.follower,
            ) {
                (Ok(Source::Leader(partition)), None) => partition.watch(waiter, place),
                (Ok(Source::Leader(partition)), Some(_)) => partition.watch_end(waiter, place),
                (Ok(Source::Follower(followed)), _) => followed.watch(waiter, place),
                (Err(_), _) => {}
            }
        }
    }

    /// Returns the places of partitions whose marks are others than those that were found, or that are gone. Followers are
    /// told of records that come.
    fn changed_since(&self, found: &Parts) -> Vec<usize> {
        let topics = self.context.services().topics.load();
        let has_changed = |((key, interest), part): (&(PartitionKey, Interest), &Part)| {
            self.find_source(&topics, key).map_or(true, |source| {
                if self.limits.follower.is_some() {
                    return source.log().log_end_offset() > interest.fetch_offset;
                }
                let marks = ReadBounds::of(source.log());
                part.is_loading
                    || marks.high_watermark.0 != part.data.high_watermark
                    || marks.last_stable_offset.0 != part.data.last_stable_offset
            })
        };

        let places = self.admitted.wanted.iter().zip(&found.parts).enumerate();
        places
            .filter(|(_, found)| has_changed(*found))
            .map(|(place, _)| place)
            .collect()
    }

    /// Looks at the partitions in these places, which are in order.
    async fn look_at(self: &Arc<Self>, mut found: Parts, places: &[usize]) -> Parts {
        for (turn, places) in places.chunks(TURN).enumerate() {
            if turn > 0 {
                tokio::task::yield_now().await;
            }
            if cached_only(|| self.read(&mut found, places)).is_some() {
                continue;
            }
            let fetch = self.clone();
            let places = places.to_vec();
            found = on_read_thread(move || {
                fetch.read(&mut found, &places);
                found
            })
            .await;
        }
        found
    }

    fn read(&self, found: &mut Parts, places: &[usize]) {
        // What was found there before must not count for the limits.
        places.iter().for_each(|place| found.clear(*place));
        let topics = self.context.services().topics.load();
        for &place in places {
            let (key, interest) = &self.admitted.wanted[place];
            let mut part = self.read_one(&topics, key, interest, found);
            // The records may have left the disk for the remote tier during the read.
            if matches!(part, Err(ErrorCode::OFFSET_OUT_OF_RANGE))
                && self.context.services().tiering.is_some()
            {
                part = self.read_one(&topics, key, interest, found);
            }
            found.put(
                place,
                part.unwrap_or_else(|code| failed(self.context.version(), key, code)),
            );
        }
    }

    fn read_one(
        &self,
        topics: &TopicTable,
        key: &PartitionKey,
        interest: &Interest,
        before: &Parts,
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
        let limits = &self.limits;
        let log = source.log();
        let (diverging, is_settled) = match (&limits.follower, &source) {
            (Some(follower), Source::Leader(partition)) => {
                let is_in_sync = partition.is_in_sync(follower.replica.broker);
                // The broker may have been fenced while its request has waited.
                let current = (!is_in_sync).then(|| self.context.node().image());
                let image = current.as_ref().unwrap_or(&follower.image);
                (
                    fetched_by(follower, partition, interest, image)?,
                    is_in_sync,
                )
            }
            (_, Source::Follower(_)) => match compare(log, interest) {
                Ok(None) => (None, true),
                // The leader can have what is missing here. Who was sent here by the leader asks there again after this error, and
                // who takes this node for the leader would begin anew.
                _ if limits.rack.is_some() => return Err(ErrorCode::OFFSET_OUT_OF_RANGE),
                _ => return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
            },
            _ => (compare(log, interest)?, true),
        };

        // Read once: what is said of the marks and what is read up to them must agree while they move.
        let ReadBounds {
            high_watermark,
            last_stable_offset,
        } = ReadBounds::of(log);
        let data = PartitionData {
            partition_index: key.partition,
            high_watermark: high_watermark.0,
            last_stable_offset: last_stable_offset.0,
            log_start_offset: log.earliest_offset().0,
            aborted_transactions: limits.read_committed.then(Vec::new),
            records: Some(RecordBytes::new()),
            ..Default::default()
        };

        let mut part = Part {
            data,
            file: None,
            has_more: false,
            is_loading: false,
            is_urgent: false,
            allowance: None,
        };

        let from = interest.fetch_offset;
        if let Some(diverging) = diverging {
            part.data.diverging_epoch = diverging;
            part.data.aborted_transactions = None;
            part.is_urgent = true;
            return Ok(part);
        }

        if let (Source::Leader(partition), Some(rack)) = (&source, &limits.rack)
            && let Some(nearest) = partition.nearest(rack, from, &self.context.node().image())
        {
            part.data.preferred_read_replica = nearest.0;
            part.is_urgent = true;
            return Ok(part);
        }

        let upper_bound = match &limits.follower {
            Some(_) => log.log_end_offset(),
            None if limits.read_committed => last_stable_offset,
            None => high_watermark,
        };
        part.has_more = from < upper_bound || !is_settled;
        if from >= upper_bound {
            return Ok(part);
        }

        let remote = match (&source, &limits.follower) {
            _ if !log.is_tiered() || from >= log.log_start_offset() => None,
            (_, Some(_)) => return Err(ErrorCode::OFFSET_MOVED_TO_TIERED_STORAGE),
            (Source::Leader(partition), None) => {
                Some(partition.tier.get().ok_or(ErrorCode::KAFKA_STORAGE_ERROR)?)
            }
            (Source::Follower(_), None) => return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        };
        part.allowance = self.allowance(&source);

        let bytes_left = limits.max_bytes.saturating_sub(before.bytes);
        let bytes_left = match part.allowance {
            None | Some(Allowance::Unlimited) => bytes_left,
            // With less than half of it left, most of the other partitions would be searched in vain.
            Some(Allowance::Bytes(allowed)) if before.throttled_bytes <= allowed / 2 => {
                bytes_left.min(allowed - before.throttled_bytes)
            }
            Some(_) => return Ok(part),
        };

        let max_bytes = usize::try_from(interest.max_bytes)
            .unwrap_or(0)
            .min(bytes_left);
        let min_one_batch = before.bytes == 0;
        if max_bytes == 0 && !min_one_batch {
            return Ok(part);
        }

        let mut read = Read {
            from,
            max_bytes,
            upper_bound,
            min_one_batch,
        };
        if let Some(remote) = remote {
            return self.read_remote(remote, key, read, part);
        }

        // Asked only where there is damage: it takes the lock that producers need.
        let leads_alone =
            || matches!(&source, Source::Leader(partition) if !partition.has_others_in_sync());

        // Nobody has more than a leader that is the last one in sync. So followers get all that it can read.
        if limits.follower.is_some() && log.has_gap() && leads_alone() && is_damaged(log, read) {
            read.from = log
                .offset_after_damage(from)
                .map_err(|error| storage_error_code(&error))?;
        }

        // Compaction removes aborted records together with what the log tells about them.
        let found = log.read_together(|| {
            let offsets = self.read_records(log, read, &mut part)?;
            // Not those that end in a gap before the first batch: the consumer would never see their markers.
            limits
                .read_committed
                .then(|| aborted(log, from.max(offsets.start), offsets.end))
                .transpose()
        });
        part.data.aborted_transactions = found.map_err(|error| match error {
            // Another replica is about to lead, and has the record. Some consumers take damage for the end.
            storage::Error::Corrupt { .. } if limits.follower.is_none() && !leads_alone() => {
                ErrorCode::NOT_LEADER_OR_FOLLOWER
            }
            error => storage_error_code(&error),
        })?;

        if log.missing_from(Offset::ZERO).is_some() {
            match &source {
                Source::Leader(partition) if from < partition.first_offset() => {
                    return Err(ErrorCode::OFFSET_OUT_OF_RANGE);
                }
                Source::Leader(partition) if limits.follower.is_none() => {
                    partition.check_complete()?
                }
                // A follower must not copy a gap that another replica can fill.
                Source::Leader(_) if leads_alone() || log.missing_from(from).is_none() => {}
                _ => return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
            }
        }

        // The last records may be lost. If no other replica is about to lead with them, the reader is led past their offsets.
        if part.record_bytes() == 0
            && (if log.has_gap() {
                leads_alone()
            } else {
                min_one_batch
            })
        {
            let cover = log
                .cover_gap(Read { from, ..read })
                .map_err(|error| storage_error_code(&error))?;
            part.data.records = Some(cover.into_iter().flat_map(|cover| cover.chunks).collect());
        }

        // More lies behind the end of the segment than one read can tell.
        part.is_urgent = part.record_bytes() > 0 && log.is_on_older_segment(from, upper_bound);
        Ok(part)
    }

    /// Adds the records that have come from the remote tier, and never waits for it.
    #[cold]
    fn read_remote(
        &self,
        remote: &Arc<RemoteLog>,
        key: &PartitionKey,
        mut read: Read,
        mut part: Part,
    ) -> Result<Part, ErrorCode> {
        if !self
            .context
            .services()
            .client_memory
            .has_room_for_records(read.max_bytes.min(tier::BLOCK_BYTES))
        {
            read.max_bytes = read.max_bytes.min(SHORT);
        }

        match remote.try_read(read) {
            Poll::Pending => part.is_loading = true,
            Poll::Ready(Ok((found, aborted))) => {
                part.is_urgent = found.size > 0;
                part.data.records = Some(found.chunks.into_iter().collect());
                part.data.aborted_transactions =
                    self.limits.read_committed.then(|| on_wire(aborted));
            }
            Poll::Ready(Err(storage::Error::OffsetOutOfRange { .. })) => {
                return Err(ErrorCode::OFFSET_OUT_OF_RANGE);
            }
            // The response waits, because consumers ask again at once.
            Poll::Ready(Err(error)) => {
                part = Part {
                    is_urgent: false,
                    ..failed(self.context.version(), key, storage_error_code(&error))
                }
            }
        }
        Ok(part)
    }

    /// A fetch with nothing else to send gives the remote tier some time, however short its own limit is.
    fn max_wait(&self, found: &Parts) -> Duration {
        match &self.context.services().tiering {
            Some(tiering) if found.bytes == 0 && found.is_loading() => self
                .limits
                .max_wait
                .max(tiering.duration("remote.fetch.max.wait.ms")),
            _ => self.limits.max_wait,
        }
    }

    /// The replica here that answers this fetch.
    fn find_source<'a>(
        &self,
        topics: &'a TopicTable,
        key: &PartitionKey,
    ) -> Result<Source<'a>, ErrorCode> {
        if let Some(access) = &self.limits.topic_access {
            access
                .get(&key.topic)
                .copied()
                .unwrap_or(Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED))?;
        }

        let topic = find_topic(topics, &key.topic).ok_or(match key.topic {
            TopicKey::Id(_) => ErrorCode::UNKNOWN_TOPIC_ID,
            TopicKey::Name(_) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        })?;
        topic
            .partition(key.partition)
            .map(Source::Leader)
            .or_else(|code| {
                let followed = topic
                    .followed
                    .get(&key.partition)
                    .filter(|_| self.limits.from_any_replica);
                followed
                    .filter(|followed| followed.is_readable())
                    .map(Source::Follower)
                    .ok_or(code)
            })
    }

    /// Adds records to a part, or where they are. Returns their offsets.
    fn read_records(
        &self,
        log: &Log,
        read: Read,
        part: &mut Part,
    ) -> Result<Range<Offset>, storage::Error> {
        match self.try_to_read(log, read, part) {
            // The log knows that place now: it gives what lies before, or an error if nothing does.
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
                if records.len() <= SHORT {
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
enum Source<'a> {
    Leader(&'a Arc<Partition>),
    /// Up to the high watermark that is known here, for consumers (KIP-392).
    Follower(&'a Arc<FollowerPartition>),
}

impl<'a> Source<'a> {
    fn log(&self) -> &'a Log {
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
struct ReadBounds {
    high_watermark: Offset,
    last_stable_offset: Offset,
}

impl ReadBounds {
    fn of(log: &Log) -> Self {
        let high_watermark = log.high_watermark();
        let last_stable_offset = log.last_stable_offset().min(high_watermark);
        Self {
            high_watermark,
            last_stable_offset,
        }
    }
}

/// Takes note of what a follower has. Returns where its log parts from this one, if it does.
fn fetched_by(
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
    let diverging = partition.fetched((follower.replica, follower.request), &position, image)?;
    Ok(diverging.map(|end| EpochEndOffset {
        epoch: end.epoch.0,
        end_offset: end.end.0,
    }))
}

/// Whether there is anything for a consumer at its offset. Returns where its records part from this log, if they do (KIP-595).
fn compare(log: &Log, interest: &Interest) -> Result<Option<EpochEndOffset>, ErrorCode> {
    let from = interest.fetch_offset;
    // Before the epochs: who is that far behind must begin anew and not truncate.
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

fn aborted(log: &Log, from: Offset, to: Offset) -> Result<Vec<AbortedTransaction>, storage::Error> {
    if planted::TransactionBug::AbortsNotListed.is_planted() {
        return Ok(Vec::new());
    }
    log.aborted_transactions(from, to).map(on_wire)
}

fn on_wire(transactions: Vec<storage::AbortedTransaction>) -> Vec<AbortedTransaction> {
    let entry = |transaction: storage::AbortedTransaction| AbortedTransaction {
        producer_id: transaction.producer_id.0,
        first_offset: transaction.first_offset.0,
    };
    transactions.into_iter().map(entry).collect()
}

fn is_damaged(log: &Log, read: Read) -> bool {
    matches!(log.find(read), Err(storage::Error::Corrupt { .. }))
}

fn failed(version: i16, key: &PartitionKey, code: ErrorCode) -> Part {
    let code = match code {
        ErrorCode::KAFKA_STORAGE_ERROR if version < STORAGE_ERROR_FROM_VERSION => {
            ErrorCode::NOT_LEADER_OR_FOLLOWER
        }
        code => code,
    };
    let data = PartitionData {
        partition_index: key.partition,
        error_code: code.0,
        high_watermark: Offset::NONE.0,
        aborted_transactions: None,
        records: Some(RecordBytes::new()),
        ..Default::default()
    };
    Part {
        data,
        file: None,
        has_more: false,
        is_loading: false,
        is_urgent: true,
        allowance: None,
    }
}
