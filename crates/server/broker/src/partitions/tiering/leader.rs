//! The leader's work on the manifest: takes it over, applies retention, and deletes garbage.
use super::{Leader, RemoteLog, trim::Trim};
use crate::context::clock::unix_ms;
use base::Offset;
use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Instant,
};
use storage::{Log, SegmentFacts};
use tier::{
    Error, Manifest, Pending, SweepScope,
    policy::{self, Retention},
};

const MINUTE_MS: i64 = 60_000;
/// A long partition is searched for its earlier leaders' orphans after this time, and not at each election.
const ORPHAN_DELAY_MS: i64 = 24 * 60 * MINUTE_MS;
/// Minimum time between two sweeps that are postponed for restore points.
const POSTPONE_INTERVAL_MS: i64 = 60 * MINUTE_MS;
/// Pause after a compaction has met a damaged object.
const COMPACTION_BACKOFF_MS: i64 = 10 * MINUTE_MS;

/// The state of a leader's task.
#[derive(Debug, Default)]
pub(super) struct Writer {
    /// The manifest that the next commit follows. `None` if the bucket must tell.
    base: Option<Arc<Manifest>>,
    /// The topic is not tiered, and the bucket has no records of the partition.
    is_cleared: bool,
    garbage: Option<SweepScope>,
    orphans_due_ms: Option<i64>,
    /// A lower bound for the time of the oldest postponed sweep.
    oldest_postponed_ms: Option<i64>,
    last_postponed_ms: i64,
    compaction_due_ms: i64,
    last_roll: Option<Instant>,
}

impl Writer {
    pub(super) fn detach(&mut self) {
        self.base = None;
    }

    /// Does what is due. Returns whether there may be more.
    pub(super) async fn step(
        &mut self,
        remote: &RemoteLog,
        partition: &Arc<dyn Leader>,
    ) -> Result<bool, Error> {
        let mut round = Round {
            writer: self,
            remote,
            partition,
        };
        let has_more = match remote.log.is_tiered() {
            true => round.maintain().await?,
            false => round.clear().await.map(|()| false)?,
        };
        round.sweep().await.inspect_err(|_| {
            remote.counters.delete_errors.fetch_add(1, Relaxed);
        })?;
        Ok(has_more)
    }
}

struct Round<'a> {
    writer: &'a mut Writer,
    remote: &'a RemoteLog,
    partition: &'a Arc<dyn Leader>,
}

impl Round<'_> {
    async fn maintain(&mut self) -> Result<bool, Error> {
        let remote = self.remote;
        let partition = self.partition;
        self.writer.is_cleared = false;

        // Under load, each round would otherwise close another tiny segment.
        if self
            .writer
            .last_roll
            .is_none_or(|last| last.elapsed() >= remote.tiering.interval())
        {
            self.writer.last_roll = Some(Instant::now());
            remote.roll_if_expired().await?;
        }

        let segments = remote.on_log(Log::segment_facts).await?;
        let waiting = policy::not_uploaded(
            &segments,
            remote
                .manifest()
                .map_or(Offset::ZERO, |manifest| manifest.end),
        );
        *remote.copy_lag.lock() = (
            waiting.len() as u64,
            waiting.iter().map(|segment| segment.size).sum(),
        );

        let base = match self
            .writer
            .base
            .clone()
            .filter(|base| base.leader_epoch == partition.leader_epoch())
        {
            Some(base) => base,
            None => self.attach().await?,
        };

        let base = self.expire(base, &segments).await?;
        if remote.tiering.unprepared_broker().is_some() {
            return Ok(false);
        }

        let trim = Trim {
            leader_epoch: base.leader_epoch,
            segments: &segments,
            expired_end: remote.expired_end(&segments),
            clean_end: base.clean_end,
            own: Some(&base),
        };

        // Both go by `base`, which only the commit replaces.
        let (trimmed, next) = tokio::join!(
            remote.trim(trim),
            Box::pin(self.next_manifest(&base, &segments))
        );

        // Only a commit turns the objects of a failed attempt into garbage.
        let next = next.inspect_err(|_| self.writer.detach())?;
        let Some(next) = next else { return trimmed };
        if matches!(trimmed, Err(Error::Conflict | Error::Missing(_))) {
            self.writer.detach();
            return trimmed;
        }

        self.commit(next).await?;
        trimmed.map(|_| true)
    }

    /// Compacts or uploads, if one of them is due. Returns the manifest to commit.
    async fn next_manifest(
        &mut self,
        base: &Manifest,
        segments: &[SegmentFacts],
    ) -> Result<Option<Manifest>, Error> {
        let remote = self.remote;
        let partition = self.partition;
        let config = self.remote.config();

        // Another replica may have what this one lacks.
        let is_whole = !(remote.log.has_gap() && partition.expects_successor());
        let due = policy::uploads(
            &config,
            segments,
            base.end,
            remote.log.last_stable_offset(),
            unix_ms(),
        );

        // Under a steady load, uploads would never leave time for a compaction.
        let compacted = policy::compaction(&config, base, unix_ms()).filter(|_| {
            unix_ms() >= self.writer.compaction_due_ms
                && remote.tiering.node.config.cleaner.log_cleaner_enable
        });
        let next = match compacted {
            Some(count) => {
                let begun_ms = unix_ms();
                let next = remote.compact(base, count).await;
                let pause_ms = if matches!(next, Err(Error::Damaged(_))) {
                    COMPACTION_BACKOFF_MS
                } else {
                    unix_ms() - begun_ms
                };
                (self.writer.compaction_due_ms, self.writer.garbage) =
                    (unix_ms() + pause_ms, Some(SweepScope::All));
                next
            }
            None if is_whole && !due.is_empty() => self.upload(base, due).await,
            None => return Ok(None),
        };
        next.map(Some)
    }

    async fn upload(&self, base: &Manifest, due: &[SegmentFacts]) -> Result<Manifest, Error> {
        let remote = self.remote;
        if base.size() == 0 {
            let catalog = remote.tiering.catalog();
            remote
                .watched(catalog.add(self.partition.topic_id(), &remote.log.partition().topic))
                .await?;
        }
        remote
            .upload(!self.partition.expects_successor(), base, due)
            .await
    }

    /// Reads the manifest, as that of this leader.
    async fn load(&mut self) -> Result<Option<Manifest>, Error> {
        let leader_epoch = self.partition.leader_epoch();
        let Some(manifest) = self.remote.load_manifest().await? else {
            return Ok(None);
        };
        if manifest.leader_epoch > leader_epoch {
            return Err(Error::Fenced(manifest.leader_epoch));
        }

        let delay_ms = if manifest.entries.iter().any(tier::Entry::is_page) {
            ORPHAN_DELAY_MS
        } else {
            0
        };
        self.writer
            .orphans_due_ms
            .get_or_insert(unix_ms() + delay_ms);
        self.writer.oldest_postponed_ms = Some(0);
        Ok(Some(Manifest {
            leader_epoch,
            ..manifest
        }))
    }

    /// Makes the manifest agree with this log, and commits it, which fences earlier leaders.
    async fn attach(&mut self) -> Result<Arc<Manifest>, Error> {
        let remote = self.remote;
        let log = &self.remote.log;
        let loaded = self.load().await?;

        // In this order, because DeleteRecords moves them in the other.
        let local_start = log.log_start_offset();
        let earliest = log.earliest_offset();
        let first = if log.is_start_confirmed() {
            earliest
        } else {
            local_start
        };
        let mut manifest =
            loaded.unwrap_or_else(|| Manifest::new(self.partition.leader_epoch(), first));

        // This replica can upload again what another has left out, or the bucket has lost.
        let lost_from = remote.lost_from.lock().take();
        let holes = manifest
            .holes
            .iter()
            .map(|hole| hole.start)
            .chain(lost_from)
            .filter(|start| *start >= local_start && !log.has_gap());
        let common_end = holes.fold(
            manifest.common_end(&log.leader_epochs(), log.log_end_offset()),
            Offset::min,
        );
        let is_cut = common_end < manifest.end && !manifest.entries.is_empty();

        if is_cut {
            let end = remote
                .on_log(move |log| before_transactions(log, common_end))
                .await?;
            tracing::warn!(partition = %log.partition(), from = %end, to = %manifest.end, "the remote tier differs from this leader's log; those objects are set aside");
            remote.archive.cut(&mut manifest, end).await?;
        }

        remote
            .archive
            .expire(&mut manifest, earliest, Retention::default(), 0, 0)
            .await?;
        if manifest.entries.is_empty() {
            // Nothing shows that its offsets are those of this log, so they must delete no local record.
            let start = manifest.start.min(local_start).max(earliest);
            manifest = Manifest {
                number: manifest.number,
                set_aside: manifest.set_aside,
                ..Manifest::new(manifest.leader_epoch, start)
            };
        }

        let epochs = manifest.epochs.clone();
        remote
            .on_log(move |log| {
                log.learn_remote_epochs(&epochs);
                Ok(())
            })
            .await?;

        if manifest.end < local_start {
            tracing::error!(partition = %log.partition(), error = %Error::Missing(manifest.end..local_start), "records are in neither tier");
            remote.upload_producers(&mut manifest, local_start).await?;
        } else if is_cut {
            let end = manifest.end;
            remote.upload_producers(&mut manifest, end).await?;
        } else {
            // A bucket that takes no writes can still be read.
            self.publish(Arc::new(manifest.clone())).await?;
        }
        self.commit(manifest).await
    }

    /// Applies retention to both tiers.
    async fn expire(
        &mut self,
        base: Arc<Manifest>,
        segments: &[SegmentFacts],
    ) -> Result<Arc<Manifest>, Error> {
        let log = &self.remote.log;
        let config = self.remote.config();
        let now_ms = unix_ms();
        let retention = Retention::total(&config);
        let mut start = log.earliest_offset();
        if base.entries.is_empty()
            && (config.remote_log_copy_disable || self.remote.tiering.unprepared_broker().is_some())
        {
            let ends = retention
                .expired(segments, now_ms)
                .iter()
                .map(|segment| segment.end);
            start = ends
                .filter(|end| *end <= log.high_watermark())
                .fold(start, Offset::max);
        }

        let mut manifest = Manifest::clone(&base);
        let local_bytes = policy::local_bytes(segments, log.log_start_offset(), base.end);
        self.remote
            .archive
            .expire(&mut manifest, start, retention, local_bytes, now_ms)
            .await?;
        if manifest == *base {
            return self.raise_log_start(base.start).await.map(|()| base);
        }

        self.writer.garbage = self.writer.garbage.max(Some(SweepScope::Expired));
        let manifest = self.commit(manifest).await?;
        let mut lag = self.remote.delete_lag.lock();
        *lag = (
            lag.0 + base.objects() - manifest.objects(),
            lag.1 + base.size() - manifest.size(),
        );
        Ok(manifest)
    }

    /// Drops all records of a partition that is no longer tiered.
    async fn clear(&mut self) -> Result<(), Error> {
        if self.writer.is_cleared {
            return Ok(());
        }
        if let Some(mut manifest) = self.load().await? {
            manifest.clear(self.remote.log.earliest_offset());
            self.writer.garbage = Some(SweepScope::All);
            self.commit(manifest).await?;
        }
        self.writer.is_cleared = true;
        Ok(())
    }

    fn commit(&mut self, mut manifest: Manifest) -> Pending<'_, Arc<Manifest>> {
        Box::pin(async move {
            let remote = self.remote;
            self.writer.detach();
            manifest.epochs = remote.log.leader_epochs();
            manifest.epochs.retain(|(_, start)| *start < manifest.end.0);
            // As a follower's, the log may have changed while it was read.
            if !self.partition.leads() {
                return Err(Error::Conflict);
            }
            if manifest.number > 0 || !manifest.entries.is_empty() {
                manifest = remote.watched(remote.archive.commit(manifest)).await?;
            }
            let manifest = Arc::new(manifest);
            self.publish(manifest.clone()).await?;
            Ok(self.writer.base.insert(manifest).clone())
        })
    }

    async fn publish(&self, manifest: Arc<Manifest>) -> Result<(), Error> {
        self.raise_log_start(manifest.start).await?;
        self.remote.manifest.send_replace(Some(manifest));
        self.remote.wake_readers();
        Ok(())
    }

    async fn raise_log_start(&self, start: Offset) -> Result<(), Error> {
        let log = &self.remote.log;
        let partition = self.partition.clone();
        if start <= log.earliest_offset() && log.is_start_confirmed() {
            return Ok(());
        }
        self.remote
            .on_log(move |log| partition.delete_records(start.min(log.high_watermark())))
            .await
    }

    async fn sweep(&mut self) -> Result<(), Error> {
        let writer = &mut *self.writer;
        let remote = self.remote;
        let now_ms = unix_ms();
        let Some(manifest) = writer.base.clone().filter(|base| base.number > 0) else {
            return Ok(());
        };

        if writer
            .orphans_due_ms
            .take_if(|due_ms| *due_ms <= now_ms)
            .is_some()
        {
            writer.garbage = Some(SweepScope::All);
        }

        let horizon_ms = remote.tiering.deletion_horizon_ms();
        if writer
            .oldest_postponed_ms
            .is_some_and(|time_ms| time_ms < horizon_ms)
        {
            writer.oldest_postponed_ms = remote
                .archive
                .sweep_postponed(&manifest, horizon_ms)
                .await?;
        }

        let Some(scope) = writer.garbage else {
            return Ok(());
        };
        if now_ms < horizon_ms {
            let deleted = remote.archive.sweep(&manifest, scope).await?;
            remote.counters.delete_requests.fetch_add(deleted, Relaxed);
        } else if now_ms - writer.last_postponed_ms >= POSTPONE_INTERVAL_MS {
            remote
                .archive
                .postpone_sweep(&manifest, scope, now_ms)
                .await?;
            writer.last_postponed_ms = now_ms;
            writer.oldest_postponed_ms.get_or_insert(now_ms);
        } else {
            return Ok(());
        }

        writer.garbage = None;
        *remote.delete_lag.lock() = (0, 0);
        Ok(())
    }
}

/// Moves a cut before the transactions that cross it, as far as the disk has their records. They may end otherwise in this log.
fn before_transactions(log: &Log, cut: Offset) -> Result<Offset, storage::Error> {
    let open = log
        .active_producers()
        .into_iter()
        .filter_map(|producer| producer.current_transaction_start);
    let aborted = log
        .aborted_transactions(cut, cut)?
        .into_iter()
        .map(|aborted| aborted.first_offset);
    Ok(open
        .chain(aborted)
        .fold(cut, Offset::min)
        .max(log.log_start_offset())
        .min(cut))
}
