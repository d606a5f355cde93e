//! Writes the logs of a restored broker. They get their batches as a follower does, which rebuilds indexes, epochs and producer state.
use super::RestoreReport;
use crate::{
    Damage, Error, Repository,
    download::Downloads,
    retention,
    tiered::RemoteTier,
    verify::{Source, chunks},
};
use bytes::{Buf, Bytes};
use config::ServerConfig;
use host::Host;
use metadata::MetadataImage;
use records::BatchHeader;
use std::sync::Arc;
use storage::{CreateLog, Durability, Log, LogConfig, LogManager};

pub(super) struct LogWriter<'a> {
    pub host: &'a Host,
    pub config: &'a ServerConfig,
    pub storage: &'a LogManager,
    pub image: &'a MetadataImage,
    pub tiered: Option<RemoteTier>,
    pub now_ms: i64,
    pub skips_damage: bool,
}

impl LogWriter<'_> {
    pub(super) async fn write_all(
        &self,
        repository: &Repository,
        sources: &[Source<'_>],
        report: &mut RestoreReport,
    ) -> Result<(), Error> {
        let mut downloads = Downloads::new(repository, chunks(sources));
        let now_ms = self.now_ms;
        for source in sources {
            let log = self.create(source)?;
            let copy = source.copy;
            if let Some(tiered) = &self.tiered {
                report
                    .warnings
                    .extend(tiered.resume(source, &log, self.skips_damage).await?);
            }

            if log.log_end_offset() < copy.from {
                log.truncate_fully_and_start_at(copy.from)?;
            }
            for chunk in &copy.chunks {
                match downloads.take(chunk).await {
                    Err(error @ Error::Damaged(..)) if self.skips_damage => {
                        report.skipped.push(Damage::of(
                            &source.partition,
                            log.log_end_offset(),
                            chunk,
                            &error,
                        ));
                        log.skip_to(chunk.end, now_ms)?;
                    }
                    batches => {
                        let log = log.clone();
                        let batches = batches?;
                        report.bytes += batches.len() as u64;
                        self.host
                            .threads
                            .blocking(move || append(&log, batches, now_ms))
                            .await??;
                    }
                }
            }

            log.skip_to(copy.end, now_ms)?;
            log.set_high_watermark(copy.end);
            log.increment_log_start_offset(copy.start)?;
            report.replicas += 1;
        }
        Ok(())
    }

    fn create(&self, source: &Source<'_>) -> Result<Arc<Log>, storage::Error> {
        let topic =
            retention::topic_config(self.image, &self.config.properties, &source.topic.name);
        let config = LogConfig {
            durability: Durability::Os,
            flush_messages: i64::MAX,
            ..LogConfig::new(&topic, 1)
        };
        let create = CreateLog {
            partition: source.partition.clone(),
            topic_id: Some(source.topic.id),
            config,
            directory: None,
        };
        self.storage.get_or_create(create, self.now_ms)
    }
}

/// The first chunk can begin with batches that were deleted or tiered since, and the log can start inside a batch.
fn append(log: &Log, mut batches: Bytes, now_ms: i64) -> Result<(), storage::Error> {
    let end = log.log_end_offset();
    while let Some(header) = BatchHeader::read(&batches)
        .ok()
        .filter(|header| header.base_offset < end && log.log_start_offset() == end)
    {
        match header.next_offset() <= end {
            true => batches.advance(header.size_in_bytes().min(batches.len())),
            false => log.truncate_fully_and_start_at(header.base_offset)?,
        }
    }
    log.append_as_follower(batches, now_ms).map(drop)
}
