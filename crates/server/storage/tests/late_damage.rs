//! Damage in what was written since the last recovery point, lost ends of logs, and what a log
//! tells about them.
use crate::support::*;
use base::{BrokerEpoch, LeaderEpoch, Offset};
use mainstem_storage::{
    Append, Durability, Error, FileSystem, Log, LogConfig, Read, fs::MemoryFileSystem,
};
use records::RecordBatch;

const LOG: &str = "00000000000000000000.log";
const STARTS: &str = "/data/log-start-offset-checkpoint";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stop {
    Kill,
    PowerCut,
}

fn with(durability: Durability) -> LogConfig {
    LogConfig {
        durability,
        ..LogConfig::default()
    }
}

/// A disk with ten such batches beyond the recovery point, and the content of their segment.
fn stopped(stop: Stop, batch: Batch) -> (MemoryFileSystem, Vec<u8>) {
    let fs = MemoryFileSystem::new();
    let (manager, log) = fresh(&fs, with(Durability::Flush));
    manager.begin_run(BrokerEpoch(1));
    assert!(append_all(&log, &[batch; 10]).iter().all(Result::is_ok));

    let (done, flushed) = std::sync::mpsc::channel();
    log.request_flush(
        log.log_end_offset(),
        Box::new(move |result| done.send(result).unwrap()),
    );
    flushed.recv().unwrap().unwrap();
    (
        if stop == Stop::Kill {
            fs.kill()
        } else {
            fs.crash(1)
        },
        content(&fs, LOG),
    )
}

/// The first offsets of the ten batches at which a reader gets an error. Each other one must be
/// there.
fn unreadable(log: &Log, records: i64) -> Vec<i64> {
    let is_damaged = |offset: &i64| match read_from(log, *offset) {
        Err(Error::Corrupt { .. }) => true,
        found => {
            let found = found.unwrap();
            assert_eq!((found.base_offset.0, found.size > 0), (*offset, true));
            false
        }
    };
    (0..10)
        .map(|batch| batch * records)
        .filter(is_damaged)
        .collect()
}

#[test]
fn one_wrong_bit_costs_one_batch_and_no_offset() {
    for (stop, durability) in [
        (Stop::Kill, Durability::Flush),
        (Stop::Kill, Durability::Os),
        (Stop::PowerCut, Durability::Flush),
    ] {
        let (fs, whole) = stopped(stop, Batch::of(2));
        let size = whole.len() / 10;

        // The offset, the leader epoch and the magic are corrected or not covered by any checksum.
        for (batch, byte) in [0, 3, 8, 9]
            .into_iter()
            .flat_map(|batch| (8..12).chain(17..size).map(move |byte| (batch, byte)))
        {
            let context = format!("{stop:?}, {durability:?}, byte {byte} of batch {batch}");
            let fs = fs.kill();
            let mut bytes = whole.clone();
            bytes[batch * size + byte] ^= 0x10;
            fs.plant(file(LOG), bytes);

            let (manager, log) = fresh(&fs, with(durability));
            let offset = batch as i64 * 2;
            assert!(log.log_end_offset() >= Offset(20), "{context}: {log:?}");
            assert_eq!(unreadable(&log, 2), [offset], "{context}");
            assert_eq!(manager.previous_broker_epoch(), None, "{context}");

            let damage = log.damage();
            assert_eq!(
                (damage.damaged_places, damage.first_damaged_offset),
                (1, Some(Offset(offset))),
                "{context}"
            );
            assert_eq!(
                (damage.missing_offsets, damage.set_aside_bytes),
                (0, 0),
                "{context}"
            );
        }
    }
}

#[test]
fn several_places_are_passed_and_a_torn_batch_behind_them_is_cut() {
    let (fs, mut bytes) = stopped(Stop::Kill, Batch::default());
    let size = bytes.len() / 10;
    for batch in [1, 2, 6] {
        bytes[batch * size + 70] ^= 1;
    }
    bytes.extend_from_slice(&Batch::default().stored(10, 0)[..70]);
    fs.plant(file(LOG), bytes);
    let (_manager, log) = fresh(&fs, with(Durability::Os));
    assert_eq!(
        (unreadable(&log, 1), log.log_end_offset()),
        (vec![1, 2, 6], Offset(10))
    );
    assert_eq!(log.damage().damaged_places, 2);
}

/// Nothing behind a sector that was never written can have been acknowledged.
#[test]
fn a_sector_of_zeros_after_a_power_cut_is_a_hole() {
    let (fs, whole) = stopped(
        Stop::PowerCut,
        Batch {
            value_bytes: 900,
            ..Batch::default()
        },
    );

    let size = whole.len() / 10;
    let next_sector = |position: usize| (position + 1).next_multiple_of(512);
    for zeros in [
        3 * size..next_sector(3 * size),
        next_sector(3 * size)..next_sector(3 * size) + 512,
    ] {
        let fs = fs.kill();
        let mut bytes = whole.clone();
        bytes[zeros].fill(0);
        fs.plant(file(LOG), bytes);
        let (manager, log) = fresh(&fs, with(Durability::Flush));
        assert_eq!(
            (read_all(&log, 0).unwrap(), log.log_end_offset()),
            (vec![0, 1, 2], Offset(10))
        );
        let damage = log.damage();
        assert_eq!((damage.damaged_places, damage.missing_offsets), (0, 7));
        assert_eq!(damage.set_aside_bytes, 7 * size as u64);

        let aside = listing(&fs)
            .into_iter()
            .find(|name| name.ends_with(".set-aside"))
            .unwrap();
        fs.remove_file(&file(&aside)).unwrap();
        log.set_high_watermark(Offset(10));
        log.increment_log_start_offset(Offset(8)).unwrap();
        manager.maintain(NOW);
        assert_eq!(
            (log.damage().missing_offsets, log.damage().set_aside_bytes),
            (2, 0)
        );
    }
}

#[test]
fn zeros_at_the_end_after_a_power_cut_are_a_torn_batch() {
    let compressed = Batch {
        compression: records::Compression::Snappy,
        ..Batch::default()
    };
    for batch in [Batch::default(), compressed] {
        let (fs, whole) = stopped(Stop::PowerCut, batch);
        for written in whole.len() / 10 * 9..whole.len() {
            let fs = fs.kill();
            let mut bytes = whole.clone();
            bytes[written..].fill(0);
            let left = if bytes == whole { 10 } else { 9 };
            fs.plant(file(LOG), bytes);
            let (_manager, log) = fresh(&fs, with(Durability::Flush));
            assert_eq!(read_all(&log, 0).unwrap().len(), left, "{written}");
            assert_eq!(
                (log.log_end_offset().0, log.damage()),
                (left as i64, Default::default()),
                "{written}"
            );
        }
    }
}

#[test]
fn damage_is_known_after_a_restart_until_its_records_are_deleted() {
    let fs = MemoryFileSystem::new();
    let (manager, log) = fresh(&fs, config());
    append_many(&log, 30);
    manager.shutdown(BrokerEpoch(1)).unwrap();
    let mut bytes = content(&fs, LOG);
    bytes[4 * Batch::default().bytes().len() + 70] ^= 1;
    overwrite(&fs, LOG, &bytes);
    let (manager, log) = fresh(&fs, config());
    assert_eq!(log.damage().damaged_places, 0, "nobody has met it");
    assert_eq!(unreadable(&log, 1), [4]);
    manager.shutdown(BrokerEpoch(2)).unwrap();

    let (manager, log) = fresh(&fs, config());
    assert_eq!(log.damage().first_damaged_offset, Some(Offset(4)));
    log.set_high_watermark(Offset(30));
    log.increment_log_start_offset(Offset(5)).unwrap();
    assert_eq!(log.damage(), Default::default());
    log.increment_log_start_offset(Offset(25)).unwrap();
    manager.apply_retention(NOW);
    manager.maintain(NOW);
    assert!(!listing(&fs).contains(&"damaged-batches".to_owned()));
}

#[test]
fn empty_batches_lead_to_the_end_of_a_log_that_has_lost_it() {
    let fs = MemoryFileSystem::new();
    let (manager, log) = fresh(&fs, LogConfig::default());
    for epoch in [0, 0, 0, 0, 0, 2, 2, 2] {
        log.append_as_leader(Append::new(
            Batch::default().bytes(),
            LeaderEpoch(epoch),
            NOW,
        ))
        .unwrap();
    }

    manager.shutdown(BrokerEpoch(1)).unwrap();
    fs.plant(
        file(LOG),
        content(&fs, LOG)[..3 * Batch::default().bytes().len()].to_vec(),
    );

    let (_manager, log) = fresh(&fs, LogConfig::default());
    log.append_as_leader(Append::new(Batch::default().bytes(), LeaderEpoch(3), NOW))
        .unwrap();
    for (from, upper_bound, expected) in [
        (2, 8, None),
        (3, 8, Some((5, 0))),
        (5, 8, Some((8, 2))),
        (6, 7, Some((7, 2))),
        (8, 8, None),
        (3, 9, None),
    ] {
        let read = Read {
            from: Offset(from),
            max_bytes: 100,
            upper_bound: Offset(upper_bound),
            min_one_batch: true,
        };
        let found = log.cover_gap(read).unwrap().map(|found| {
            let batch = RecordBatch::parse(found.chunks.concat().into()).unwrap();
            batch.verify_crc().unwrap();
            assert_eq!((batch.base_offset.0, batch.record_count), (from, 0));
            (batch.next_offset().0, batch.partition_leader_epoch.0)
        });
        assert_eq!(found, expected, "{from} to {upper_bound}");
    }
}

#[test]
fn deleted_records_stay_deleted_when_their_checkpoint_is_lost() {
    let fs = MemoryFileSystem::new();
    let (manager, log) = fresh(&fs, LogConfig::default());
    append_many(&log, 10);
    log.set_high_watermark(Offset(10));
    log.increment_log_start_offset(Offset(7)).unwrap();
    manager.shutdown(BrokerEpoch(1)).unwrap();

    for content in [
        None,
        Some(""),
        Some("0\n1\noreers 0 7\n"),
        Some("0\n1\norders 1 7\n"),
    ] {
        let fs = fs.kill();
        match content {
            Some(content) => fs.plant(STARTS, content.into()),
            None => fs.remove_file(STARTS.as_ref()).unwrap(),
        }
        assert_eq!(
            fresh(&fs, LogConfig::default()).1.log_start_offset(),
            Offset(7),
            "{content:?}"
        );
    }
}
