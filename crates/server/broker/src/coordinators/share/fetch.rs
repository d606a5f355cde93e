//! Acquires records for one ShareFetch, and waits for them if need be.
//!
//! Nothing is locked while a fetch waits, and it returns as soon as it has acquired anything. The
//! log is read in growing pieces, because it is not known beforehand how many bytes the requested
//! number of records has.
use super::{SharePartitions, partition::LoadedPartition, reading};
use crate::{
    coordinators::persister::ShareError,
    partitions::{partition::storage_error_code, waiters::Waiter},
};
use base::{CollectOrdered, Offset};
use group::share::{
    PartitionId,
    locks::{AcquireMode, AcquiredRange, Acquisition},
    sessions::{SessionKey, SessionPartitions},
};
use protocol::ErrorCode;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};
use storage::Read;
use wire::RecordBytes;

const FIRST_PIECE_BYTES: usize = 64 << 10;
const MAX_PIECE_BYTES: usize = 1 << 20;

/// What bounds one fetch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FetchLimits {
    pub max_wait: Duration,
    pub min_bytes: usize,
    /// The first batch may be larger.
    pub max_bytes: usize,
    pub max_records: i64,
    pub batch_size: i64,
    pub mode: AcquireMode,
}

/// What a fetch has acquired in one partition.
#[derive(Debug, Default)]
pub(crate) struct Fetched {
    /// The batches that have the acquired records, and perhaps others.
    pub records: RecordBytes,
    pub acquired: Vec<AcquiredRange>,
}

struct Fetch<'a> {
    share: &'a SharePartitions,
    session: &'a SessionKey,
    limits: FetchLimits,
    read_committed: bool,
    bytes: usize,
    records: i64,
}

impl SharePartitions {
    /// Returns the partitions that have records or an error.
    pub(crate) async fn fetch(
        &self,
        session: &SessionKey,
        partitions: &SessionPartitions,
        limits: FetchLimits,
    ) -> BTreeMap<PartitionId, Result<Fetched, ShareError>> {
        let deadline = Instant::now() + limits.max_wait;
        // A member that is new here may be the first since the group's offsets were altered.
        for id in &partitions.added {
            self.open(&session.group_id, *id)
                .iter()
                .for_each(|loaded| loaded.request_verification());
        }

        let mut results = BTreeMap::new();
        if limits.max_records <= 0 || limits.max_bytes == 0 {
            return results;
        }

        let settings = self.shared.node.group_settings(session.group_id.as_str());
        let read_committed = settings
            .share_isolation_level
            .eq_ignore_ascii_case("read_committed");
        let mut fetch = Fetch {
            share: self,
            session,
            limits,
            read_committed,
            bytes: 0,
            records: 0,
        };

        let waiter = Arc::new(Waiter::default());
        let mut sources: BTreeMap<usize, Arc<LoadedPartition>> = BTreeMap::new();
        let mut due: BTreeSet<usize> = (0..partitions.all.len()).collect_set();
        while self.sessions.lock().contains(session) {
            for &place in &due {
                let failure = sources.remove(&place).and_then(|loaded| loaded.failure());
                match failure
                    .map_or_else(|| self.open(&session.group_id, partitions.all[place]), Err)
                {
                    Ok(loaded) => {
                        loaded.watch(&waiter, place);
                        if loaded.is_closed() {
                            // It was closed before the registration, and wakes nobody any more.
                            waiter.wake();
                        }
                        sources.insert(place, loaded);
                    }
                    Err(error) => drop(results.insert(partitions.all[place], Err(error))),
                }
            }

            let is_last_look = Instant::now() >= deadline;
            if limits.min_bytes > 1 {
                let is_ready = is_last_look || fetch.has_min_bytes(&sources).await;
                due = sources.keys().copied().filter(|_| is_ready).collect_set();
            }

            for place in due {
                let Some(loaded) = sources.get(&place) else {
                    continue;
                };
                let Some(result) = fetch.acquire(loaded).await.transpose() else {
                    continue;
                };
                results.insert(partitions.all[place], result);
                sources.remove(&place);
            }

            if fetch.records > 0 || is_last_look || sources.is_empty() {
                break;
            }
            let changed = tokio::time::timeout_at(deadline.into(), waiter.changed())
                .await
                .unwrap_or_default();
            due = match changed.is_empty() {
                true => sources
                    .iter()
                    .filter(|(_, loaded)| loaded.is_closed())
                    .map(|(place, _)| *place)
                    .collect_set(),
                false => changed
                    .into_iter()
                    .filter(|place| sources.contains_key(place))
                    .collect_set(),
            };
        }

        if fetch.records > 0 && !self.sessions.lock().contains(session) {
            // The session was closed on another connection while records were read.
            self.release(session);
            results.retain(|_, result| result.is_err());
        }
        results
    }
}

impl Fetch<'_> {
    fn acquisition(&self) -> Acquisition {
        let FetchLimits {
            mode,
            max_records,
            batch_size,
            ..
        } = self.limits;
        Acquisition::new(
            self.session.member_id.clone(),
            mode,
            max_records - self.records,
            batch_size,
        )
    }

    /// Returns the next read for an acquisition, if it can find anything.
    fn next_read(
        &self,
        loaded: &LoadedPartition,
        acquisition: &Acquisition,
        max_bytes: usize,
    ) -> Option<Read> {
        if loaded.pending_verification().is_some() {
            return None;
        }
        let from: Offset = loaded.update(|locks, limits| {
            locks.follow_log_start(loaded.partition.log.earliest_offset());
            locks.next_offset(acquisition, limits)
        })??;
        let upper_bound = reading::upper_bound(&loaded.partition, self.read_committed);
        (from < upper_bound).then_some(Read {
            from,
            max_bytes,
            upper_bound,
            min_one_batch: true,
        })
    }

    /// An error counts as enough, so that the fetch reports it.
    async fn has_min_bytes(&self, sources: &BTreeMap<usize, Arc<LoadedPartition>>) -> bool {
        let mut missing = self.limits.min_bytes;
        for loaded in sources.values() {
            let Some(read) = self.next_read(loaded, &self.acquisition(), missing) else {
                continue;
            };
            match reading::measure(&loaded.partition, read).await {
                Ok((false, size)) if size < missing => missing -= size,
                _ => return true,
            }
        }
        false
    }

    async fn acquire(&mut self, loaded: &LoadedPartition) -> Result<Option<Fetched>, ShareError> {
        let mut acquisition = self.acquisition();
        let mut records = RecordBytes::new();
        let mut piece_bytes = FIRST_PIECE_BYTES;
        while let Some(read) = self.next_read(loaded, &acquisition, piece_bytes) {
            let taken = self.bytes + records.len();
            let room = self.limits.max_bytes.saturating_sub(taken);
            if taken > 0
                && (room == 0
                    || !self
                        .share
                        .client_memory
                        .has_room_for_records(taken + piece_bytes))
            {
                break;
            }

            let read = Read {
                max_bytes: piece_bytes.min(room),
                ..read
            };
            let piece = reading::read_available(&loaded.partition, read, self.read_committed).await;
            match loaded.partition.check_complete() {
                Err(_) if !records.is_empty() => break,
                checked => checked?,
            }

            let piece = match piece {
                Ok(piece) if piece.size == 0 || (taken > 0 && piece.size > room) => break,
                Ok(piece) => piece,
                // The start of the log has moved since it was looked at.
                Err(storage::Error::OffsetOutOfRange { .. })
                    if read.from < loaded.partition.log.earliest_offset() =>
                {
                    continue;
                }
                // What is acquired must be delivered. The next fetch meets the error again.
                Err(_) if !records.is_empty() => break,
                // Another replica is about to lead, and has the record.
                Err(storage::Error::Corrupt { .. }) if loaded.partition.has_others_in_sync() => {
                    return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER.into());
                }
                Err(error) => return Err(storage_error_code(&error).into()),
            };
            loaded.update(|locks, limits| {
                locks.acquire(
                    Instant::now(),
                    &mut acquisition,
                    (read.from, &piece.spans),
                    limits,
                );
            });
            piece.add_to(&mut records, |span| acquisition.includes(&span.offsets));
            if piece_bytes == MAX_PIECE_BYTES {
                // A long stretch of aborted records must not hold up the other connections of this
                // thread.
                tokio::task::yield_now().await;
            }
            piece_bytes = MAX_PIECE_BYTES.min(piece_bytes * 2);
        }

        self.bytes += records.len();
        self.records += acquisition.count();
        Ok((!records.is_empty()).then(|| Fetched {
            records,
            acquired: acquisition.ranges().to_vec(),
        }))
    }
}
