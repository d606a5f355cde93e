//! Writes the logs of a restored broker. They get their batches as a follower does, which rebuilds
//! indexes, epochs and producer state.
use super::{PARALLEL_PARTITIONS, RestoreProgress, RestoreReport};
use crate::{
    Damage, Error, Repository, copy::Chunk, download::Downloads, retention, tiered::RemoteTier,
    verify::PartitionCopy,
};
use base::Offset;
use bytes::{Buf, Bytes};
use config::ServerConfig;
use futures_util::future::try_join_all;
use host::Host;
use metadata::MetadataImage;
use records::BatchHeader;
use std::sync::{Arc, atomic::Ordering::Relaxed};
use storage::{CreateLog, Durability, Log, LogConfig, LogManager};

pub(crate) struct LogWriter<'a> {
    pub host: &'a Host,
    pub config: &'a ServerConfig,
    pub storage: &'a LogManager,
    pub image: &'a MetadataImage,
    pub tiered: Option<RemoteTier>,
    pub progress: &'a RestoreProgress,
    pub now_ms: i64,
    pub skips_damage: bool,
}

impl LogWriter<'_> {
    /// Creates the log of each partition, and adds the outcome to the report.
    pub(crate) async fn write_all(
        &self,
        repository: &Repository,
        sources: &[PartitionCopy<'_>],
        report: &mut RestoreReport,
    ) -> Result<(), Error> {
        let mut logs = Vec::new();
        for group in sources.chunks(PARALLEL_PARTITIONS) {
            for (log, warning) in try_join_all(group.iter().map(|source| self.open(source))).await?
            {
                logs.push(log);
                report.warnings.extend(warning);
            }
        }

        let mut chunks = Vec::new();
        for (source, log) in sources.iter().zip(&logs) {
            chunks.extend_from_slice(missing_chunks(source, log));
        }
        let total: u64 = sources.iter().map(|source| source.copy.bytes()).sum();
        report.bytes = total
            - chunks
                .iter()
                .map(|chunk| u64::from(chunk.size))
                .sum::<u64>();
        report.resumed_bytes = report.bytes;
        self.progress.total_bytes.store(total, Relaxed);
        self.progress.written_bytes.store(report.bytes, Relaxed);

        // One queue serves all logs, so that the chunks of many small logs download in parallel.
        let mut downloads = Downloads::new(repository, chunks);
        for (source, log) in sources.iter().zip(&logs) {
            self.write_log(source, log, &mut downloads, report).await?;
            report.replicas += 1;
        }
        Ok(())
    }

    /// Returns a log that is ready for the chunks, and a warning about its tier.
    async fn open(&self, source: &PartitionCopy<'_>) -> Result<(Arc<Log>, Option<String>), Error> {
        let log = self.create(source)?;

        // After a loss of power, the log of an interrupted restore can lack records before its end.
        if log.has_gap() || log.log_start_offset() > source.copy.from {
            log.truncate_fully_and_start_at(Offset::ZERO)?;
        }

        let warning = match &self.tiered {
            Some(tiered) => tiered.resume(source, &log, self.skips_damage).await?,
            None => None,
        };

        if log.log_end_offset() < source.copy.from {
            log.truncate_fully_and_start_at(source.copy.from)?;
        }
        Ok((log, warning))
    }

    async fn write_log(
        &self,
        source: &PartitionCopy<'_>,
        log: &Arc<Log>,
        downloads: &mut Downloads,
        report: &mut RestoreReport,
    ) -> Result<(), Error> {
        let now_ms = self.now_ms;
        let copy = source.copy;

        for chunk in missing_chunks(source, log) {
            match downloads.take(chunk).await {
                Ok(batches) => {
                    report.bytes += batches.len() as u64;
                    let log = log.clone();
                    let write = move || append(&log, batches, now_ms);
                    self.host.threads.blocking(write).await??;
                    self.progress.written_bytes.store(report.bytes, Relaxed);
                }
                Err(error @ Error::Damaged(..)) if self.skips_damage => {
                    let damage = Damage::of(&source.partition, log.log_end_offset(), chunk, &error);
                    report.skipped.push(damage);
                    log.skip_to(chunk.end, now_ms)?;
                }
                Err(error) => return Err(error),
            }
        }

        // The last offsets may have no records, for example after compaction.
        log.skip_to(copy.end, now_ms)?;
        log.set_high_watermark(copy.end);
        log.increment_log_start_offset(copy.start)?;
        Ok(())
    }

    fn create(&self, source: &PartitionCopy<'_>) -> Result<Arc<Log>, storage::Error> {
        let topic =
            retention::topic_config(self.image, &self.config.properties, &source.topic.name);

        // The restore flushes each log once, at its end. Only the point says what is deleted.
        let config = LogConfig {
            durability: Durability::Os,
            flush_messages: i64::MAX,
            retention_ms: None,
            retention_bytes: None,
            ..LogConfig::new(&topic, 1)
        };
        let create = CreateLog {
            partition: source.partition.clone(),
            topic_id: Some(source.topic.id),
            config,
            directory: None,
        };
        let log = self.storage.get_or_create(create, self.now_ms)?;

        // A log from an earlier run was opened with the defaults.
        log.set_config(config);
        Ok(log)
    }
}

/// Returns the chunks that an interrupted restore has not written to the log.
fn missing_chunks<'a>(source: &PartitionCopy<'a>, log: &Log) -> &'a [Chunk] {
    let chunks = &source.copy.chunks;
    &chunks[chunks.partition_point(|chunk| chunk.end <= log.log_end_offset())..]
}

/// Appends the batches of a chunk.
///
/// The first chunk can begin with batches that were deleted or tiered since, and the log can start
/// inside a batch. After an interruption, the log can have a part of the chunk.
fn append(log: &Log, mut batches: Bytes, now_ms: i64) -> Result<(), storage::Error> {
    let end = log.log_end_offset();
    while let Ok(header) = BatchHeader::read(&batches)
        && header.base_offset < end
        && (header.next_offset() <= end || log.log_start_offset() == end)
    {
        if header.next_offset() <= end {
            batches.advance(header.size_in_bytes().min(batches.len()));
        } else {
            // A batch cannot be split, so the empty log moves back to its base offset.
            log.truncate_fully_and_start_at(header.base_offset)?;
            break;
        }
    }

    log.append_as_follower(batches, now_ms).map(drop)
}
