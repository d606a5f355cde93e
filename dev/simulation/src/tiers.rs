//! The settings of a simulation with tiered topics, and what the bucket has of a replica's log.
use crate::{bucket::BUCKET_URL, machine::Machine};
use base::{Offset, TopicId};
use host::{
    Host,
    files::FileSystem,
    threads::{Pace, Threads},
};
use std::{path::Path, sync::Arc, time::Duration};
use storage::Read;
use tier::{Archive, Manifest, Walk};

pub(crate) const BROKER_SETTINGS: &[(&str, &str)] = &[
    ("mainstem.remote.url", BUCKET_URL),
    ("remote.log.manager.task.interval.ms", "250"),
    ("remote.log.manager.task.retry.backoff.ms", "100"),
];
/// Segments hold a few batches, so that transactions cross them.
pub(crate) const TOPIC_SETTINGS: &[(&str, &str)] = &[
    ("remote.storage.enable", "true"),
    ("local.retention.bytes", "500"),
    ("internal.segment.bytes", "1000"),
];

/// Returns the batches of the remote tier that lie before a log's first segment.
pub(crate) fn batches_before(machine: &Machine, segment: &Path) -> Result<Vec<u8>, String> {
    let timelines = machine.bucket.names("tier".as_ref());
    let Some((topic, partition, end)) = timelines.first().and_then(|_| identify(machine, segment))
    else {
        return Ok(Vec::new());
    };

    let host = Host {
        files: Arc::new(machine.bucket.files.clone()),
        threads: Threads::Simulated(Pace::new(|| Duration::ZERO)),
        ..Host::default()
    };
    let store = tier::open_store(BUCKET_URL, &Default::default(), &host)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build();
    let read = async {
        // The names of later restores come last.
        for timeline in timelines.iter().rev() {
            let archive = Archive::new(store.clone(), timeline, topic, partition);
            if let Some(manifest) = archive.load().await? {
                return read(&archive, &manifest, end).await;
            }
        }
        Ok(Vec::new())
    };
    runtime
        .expect("a runtime without sockets needs nothing")
        .block_on(read)
        .map_err(|error| format!("{}: {error}", segment.display()))
}

fn identify(machine: &Machine, segment: &Path) -> Option<(TopicId, i32, Offset)> {
    let folder = segment.parent()?;
    let metadata =
        String::from_utf8(machine.disk.read(&folder.join("partition.metadata")).ok()?).ok()?;
    Some((
        metadata.split_whitespace().last()?.parse().ok()?,
        folder.to_str()?.rsplit('-').next()?.parse().ok()?,
        Offset(segment.file_stem()?.to_str()?.parse().ok()?),
    ))
}

async fn read(archive: &Archive, manifest: &Manifest, end: Offset) -> Result<Vec<u8>, tier::Error> {
    let mut walk = Walk::new(&manifest.entries, manifest.start);
    let mut batches = Vec::new();
    while let Some(entry) = archive.next_object(&mut walk).await? {
        let read = Read {
            from: entry.start,
            max_bytes: usize::MAX,
            upper_bound: entry.end.min(end),
            min_one_batch: true,
        };

        for block in archive.index(&entry).await?.blocks {
            batches.extend(
                archive
                    .block(&entry, &block)
                    .await?
                    .read(read)
                    .chunks
                    .concat(),
            );
        }
    }

    manifest
        .holes
        .first()
        .map_or(Ok(batches), |hole| Err(tier::Error::Missing(hole.clone())))
}
