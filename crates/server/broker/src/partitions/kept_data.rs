//! Deletes what was kept for an undo: when its time is over, and before a disk fills.
use crate::context::{NodeContext, clock::Expiry, live_settings, tasks};
use ::metadata::MetadataImage;
use base::ColdSort;
use std::{sync::Arc, time::Duration};
use storage::{DirectoryId, KeptLog, Log, LogManager};
use undo::catalog::{self, Fact, KeptTopic, Reservation};

const INTERVAL: Duration = Duration::from_secs(1);
/// A full disk loses this many sixteenths of its kept logs and removals in successive rounds. File
/// systems take a moment to report freed space, so it is measured only in the next round.
const EVICTION_SHARES: [usize; 4] = [1, 4, 8, 16];

/// Runs until it is aborted.
pub(crate) async fn run(node: Arc<NodeContext>, storage: Arc<LogManager>) {
    let threads = node.host.threads.clone();
    let mut is_swept = false;
    let mut rounds_without_room: usize = 0;
    loop {
        tokio::time::sleep(INTERVAL).await;
        let is_off = live_settings::undo_retention_ms(&node) == 0 && storage.kept_logs().is_empty();
        if is_off && is_swept || !is_registered(&node, &node.image()) {
            continue;
        }
        is_swept = is_off;

        let node = node.clone();
        let storage = storage.clone();
        let share = EVICTION_SHARES[rounds_without_room.min(EVICTION_SHARES.len() - 1)];
        let round = move || {
            sweep(&node, &storage);
            make_room(&node, &storage, share)
        };
        match tasks::blocking(&threads, round).await {
            Ok(true) => rounds_without_room += 1,
            Ok(false) => rounds_without_room = 0,
            Err(error) => tracing::error!(%error, "kept data was not checked"),
        }
    }
}

/// Metadata from before this process has registered may lack the return of a topic.
fn is_registered(node: &NodeContext, image: &MetadataImage) -> bool {
    image
        .broker(node.node_id)
        .is_some_and(|broker| broker.epoch == node.broker_epoch())
}

/// Deletes all whose time is over. It may block.
pub(crate) fn sweep(node: &NodeContext, storage: &LogManager) {
    // The logs come first, so that the image knows why each of them is kept.
    let kept = storage.kept_logs();
    let image = node.image();
    if !is_registered(node, &image) {
        return;
    }

    for of_topic in kept.chunk_by(|a, b| a.topic_id == b.topic_id) {
        if catalog::keeps_records(&image, of_topic[0].topic_id) {
            continue;
        }
        for log in of_topic {
            let returned = image.partition(log.topic_id, log.partition.partition);
            if returned.is_none_or(|partition| !partition.replicas.contains(&node.node_id)) {
                storage.purge_kept(log);
            }
        }
    }

    let retention_ms = live_settings::undo_retention_ms(node);
    storage.set_keeps_removed(retention_ms > 0);
    storage.note_time(node.now_ms());

    // Without a retention, the clock decides nothing.
    let expiry = node.clock.expiry().unwrap_or_else(|| Expiry {
        now_ms: node.now_ms(),
        longest_limit: Duration::ZERO,
    });
    for log in storage.logs() {
        let kept_ms = undo::controller::retention_ms(&image, &log.partition().topic, retention_ms);
        if kept_ms <= expiry.longest_limit_ms() {
            purge_removed(&log, expiry.now_ms.saturating_sub(kept_ms));
        }
    }
}

enum KeptData {
    Log(KeptLog),
    Records(Arc<Log>),
}

/// Deletes the oldest sixteenths of what each full directory keeps. Returns whether one was full.
fn make_room(node: &NodeContext, storage: &LogManager, sixteenths: usize) -> bool {
    let mut full = storage.directories();
    full.retain(|directory| storage.is_short_of_space(*directory));

    for &directory in &full {
        let candidates = by_age(&node.image(), storage, directory);
        for (deleted_ms, data) in &candidates[..(candidates.len() * sixteenths).div_ceil(16)] {
            let partition = match data {
                KeptData::Log(log) if is_returning(&node.image(), log) => continue,
                KeptData::Log(log) => {
                    storage.purge_kept(log);
                    &log.partition
                }
                KeptData::Records(log) => {
                    purge_removed(log, *deleted_ms);
                    log.partition()
                }
            };
            tracing::warn!(%partition, "the disk is nearly full, so deleted records are no longer kept for an undo");
        }

        if !candidates.is_empty() {
            storage.reclaim_space(directory, node.now_ms());
        }
    }
    !full.is_empty()
}

fn is_returning(image: &MetadataImage, log: &KeptLog) -> bool {
    image.topic(log.topic_id).is_some() || Reservation::of(image, log.topic_id).is_some()
}

/// Returns what a directory keeps, with the time of its deletion.
fn by_age(
    image: &MetadataImage,
    storage: &LogManager,
    directory: DirectoryId,
) -> Vec<(i64, KeptData)> {
    let mut all = Vec::new();
    for log in storage
        .kept_logs()
        .into_iter()
        .filter(|log| log.directory == directory)
    {
        if let Some(topic) = KeptTopic::of(image, log.topic_id) {
            all.push((topic.deleted_ms, KeptData::Log(log)));
        }
    }
    for log in storage
        .logs()
        .iter()
        .filter(|log| log.directory_id() == directory)
    {
        for moved in log.start_moves() {
            all.push((moved.time_ms, KeptData::Records(log.clone())));
        }
    }

    all.cold_sort_by_key(|(deleted_ms, _)| *deleted_ms);
    all
}

fn purge_removed(log: &Log, until_ms: i64) {
    match log.purge_removed(until_ms) {
        Ok(()) | Err(storage::Error::Closed(_) | storage::Error::DirectoryOffline { .. }) => {}
        Err(error) => {
            tracing::warn!(partition = %log.partition(), %error, "removed records stay until the next round of retention");
        }
    }
}
