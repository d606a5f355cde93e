//! What the tier changes in a local log: it deletes segments that the bucket has, and lets a follower begin behind them.
use super::{Follower, RemoteLog};
use crate::{context::clock::unix_ms, partitions::live_settings};
use base::{LeaderEpoch, Offset};
use std::sync::{Arc, atomic::Ordering::Relaxed};
use storage::{Log, Resumption, SegmentFacts};
use tier::{Archive, Error, Manifest, Pending, policy::Retention};

/// One round reads about so much back, so that a backlog does not hold up uploads, and an error wastes little.
const MAX_READ_BACK_BYTES: u64 = 4 << 30;

impl RemoteLog {
    /// Does what is due on a follower. Of a compacted topic, it reads the manifest once for each new segment, up to `polled_end`.
    pub(super) async fn follow(
        &self,
        followed: &Arc<dyn Follower>,
        polled_end: &mut Offset,
    ) -> Result<(), Error> {
        if !self.log.is_tiered() {
            return Ok(());
        }
        let leader_start = *self.leader_start.lock();
        if let Some(leader_start) = leader_start.filter(|start| lacks_records_before(&self.log, *start)) {
            self.counters.resume_requests.fetch_add(1, Relaxed);
            return self.resume(followed, leader_start).await.inspect_err(|_| {
                self.counters.resume_errors.fetch_add(1, Relaxed);
            });
        }
        *self.leader_start.lock() = None;
        self.roll_if_expired().await?;
        if self.tiering.unprepared_broker().is_some() {
            return Ok(());
        }
        let segments = self.on_log(Log::segment_facts).await?;
        let closed_end = segments.iter().nth_back(1).map_or(Offset::NONE, |segment| segment.end);
        let may_be_clean =
            self.config().cleanup_policy.compact && std::mem::replace(polled_end, closed_end) != closed_end;
        self.trim(
            followed.leader_epoch(),
            &segments,
            None,
            if may_be_clean { closed_end } else { Offset::NONE },
        )
        .await
    }

    /// Closes an active segment that is beyond the local retention, so that it can be uploaded and deleted.
    pub(super) async fn roll_if_expired(&self) -> Result<(), Error> {
        let retention = Retention::local(&self.config());
        self.on_log(move |log| {
            let (segments, now_ms) = (log.segment_facts()?, unix_ms());
            if retention.expired(&segments, now_ms).len() == segments.len() {
                log.roll(now_ms)
            } else {
                Ok(())
            }
        })
        .await
    }

    /// Deletes local records that are expired, compacted or damaged, as far as the manifest in the bucket covers them. The leader's
    /// `own` manifest and the highest possible `clean_end` only save the request.
    pub(super) fn trim<'a>(
        &'a self,
        leader_epoch: LeaderEpoch,
        segments: &'a [SegmentFacts],
        own: Option<&'a Manifest>,
        clean_end: Offset,
    ) -> Pending<'a, ()> {
        Box::pin(async move {
            let (log, config) = (&self.log, self.config());
            let local = log.log_start_offset()..log.high_watermark();
            let retention =
                if config.remote_log_copy_disable { Retention::default() } else { Retention::local(&config) };
            let expired =
                retention.expired(segments, unix_ms()).last().map_or(Offset::NONE, |segment| segment.end);
            let gap = if log.has_gap() && own.is_some() { self.on_log(Log::first_gap).await? } else { None };
            let limit = read_back_end(segments).min(log.pinned_from().unwrap_or(local.end));
            let deletable = |manifest: Option<&Manifest>| {
                let covered = manifest
                    .map_or(local.end, |manifest| manifest.covered_end(&log.leader_epochs(), local.clone()));
                let due = expired.max(manifest.map_or(clean_end, |manifest| manifest.clean_end));
                let ends = segments.iter().map(|segment| segment.end).filter(|end| *end <= due.min(limit));
                ends.chain(gap.map(|gap| gap.to)).filter(|end| local.start < *end && *end <= covered).max()
            };
            if deletable(own).is_none() {
                return Ok(());
            }
            // The present leader may still cut the manifest of an earlier one.
            let stored = self.load_manifest().await?.filter(|manifest| manifest.leader_epoch == leader_epoch);
            if own.is_some_and(|own| Some(own) != stored.as_ref()) {
                self.is_stale.store(true, Relaxed);
                return Err(Error::Conflict);
            }
            let Some(stored) = stored else { return Ok(()) };
            let Some(end) = deletable(Some(&stored)) else { return Ok(()) };
            let permit = self.tiering.read_backs.acquire().await;
            if let Some(offset) = self.archive.first_lost(&stored, local.start..end).await? {
                *self.lost_from.lock() = Some(offset);
                self.is_stale.store(true, Relaxed);
                return Err(Error::Missing(offset..end));
            }
            drop(permit);
            // The reading takes time, in which a leader may have cut the tier.
            let latest = self.load_manifest().await?.filter(|manifest| manifest.leader_epoch == leader_epoch);
            if latest.is_none_or(|latest| deletable(Some(&latest)) < Some(end)) {
                return Ok(());
            }
            self.on_log(move |log| log.delete_tiered(end, unix_ms()).map(drop)).await
        })
    }

    async fn resume(&self, followed: &Arc<dyn Follower>, leader_start: Offset) -> Result<(), Error> {
        let manifest = self.load_manifest().await?.filter(|manifest| {
            manifest.leader_epoch == followed.leader_epoch() && manifest.end >= leader_start
        });
        // Otherwise the leader has not taken it over yet.
        let manifest = manifest.ok_or(Error::Conflict)?;
        let takes_only_tail = self.log.size_in_bytes() == 0
            && live_settings::flag(&self.tiering.node, "follower.fetch.last.tiered.offset.enable");
        let from = if takes_only_tail { manifest.end } else { leader_start };
        let resumption = self.watched(resumption(&self.archive, &manifest, from)).await?;
        let followed = followed.clone();
        let resume = move |log: &Log| {
            if !lacks_records_before(log, leader_start) {
                return Ok(());
            }
            if manifest.common_end(&log.leader_epochs(), log.log_end_offset()) >= leader_start {
                // The tier has what is damaged here. The later records stay, since they may be needed in an election.
                log.set_high_watermark(leader_start.max(log.high_watermark()));
                return log.delete_tiered(leader_start, unix_ms()).map(drop);
            }
            tracing::info!(partition = %log.partition(), offset = %resumption.end, "the replica begins behind the remote tier");
            log.resume_behind_tier(&resumption)
        };
        self.on_log(move |_| followed.change_log(&resume)).await
    }
}

/// Returns the end of the last segment that one round may delete.
fn read_back_end(segments: &[SegmentFacts]) -> Offset {
    let mut bytes = 0;
    let last = segments.iter().find(|segment| {
        bytes += segment.size;
        bytes >= MAX_READ_BACK_BYTES
    });
    last.or(segments.last()).map_or(Offset::NONE, |segment| segment.end)
}

fn lacks_records_before(log: &Log, offset: Offset) -> bool {
    log.log_end_offset() < offset || log.has_gap() && log.log_start_offset() < offset
}

/// Returns where a log can begin. A damaged snapshot must not keep the partition from having replicas.
pub(super) fn resumption<'a>(
    archive: &'a Archive,
    manifest: &'a Manifest,
    from: Offset,
) -> Pending<'a, Resumption> {
    Box::pin(async move {
        match archive.resumption(manifest, from).await {
            Err(error @ Error::Damaged(_)) => {
                tracing::error!(%error, "a replica begins without the state of earlier producers, so it would not recognise their repeated batches");
                Ok(Resumption {
                    start: manifest.start,
                    end: manifest.end,
                    epochs: manifest.epochs.clone(),
                    producers: Default::default(),
                })
            }
            found => found,
        }
    })
}
