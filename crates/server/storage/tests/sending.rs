//! Records that are found and sent from their file later: the same bytes as if they had been read
//! at once, or an error.
use crate::support::*;
use base::{ByteCount, Offset};
use mainstem_storage::{
    Error, FileRecords, Log, LogManager, Read, ReadAhead, ReadAheadStep, RecordLocation,
    StorageOptions,
    fs::{Access, FileSystem, MemoryFileSystem, cached_only},
};
use records::BatchHeader;
use std::{
    io::{ErrorKind, Read as _},
    os::{fd::AsFd, unix::net::UnixStream},
    sync::Arc,
    time::Duration,
};

const FIRST: &str = "00000000000000000000.log";

/// A log of several segments, of which nothing is in memory.
fn filled(fs: &MemoryFileSystem) -> (LogManager, Arc<Log>) {
    filled_with(options(fs))
}

fn filled_with(options: StorageOptions) -> (LogManager, Arc<Log>) {
    let options = StorageOptions {
        tail_cache: ByteCount(0),
        ..options
    };
    let manager = try_open(options, config()).unwrap();
    let log = create(&manager, config());

    for i in 0..40 {
        append(
            &log,
            Batch {
                records: i % 3 + 1,
                value_bytes: 20 * (i as usize % 5),
                ..Batch::default()
            },
        )
        .unwrap();
    }

    log.set_high_watermark(log.log_end_offset());
    assert!(log.segment_count() > 3);
    (manager, log)
}

fn all_from(offset: i64) -> Read {
    Read {
        from: Offset(offset),
        max_bytes: 1 << 20,
        upper_bound: Offset::MAX,
        min_one_batch: true,
    }
}

#[track_caller]
fn find(log: &Log, offset: i64) -> FileRecords {
    match log.find(all_from(offset)).unwrap() {
        RecordLocation::File(records) => records,
        found => panic!("{found:?}"),
    }
}

/// Base offset, offset after the last, and the bytes.
fn found(found: RecordLocation) -> (Offset, Offset, Vec<u8>) {
    match found {
        RecordLocation::Memory(found) => {
            (found.base_offset, found.next_offset, found.chunks.concat())
        }
        RecordLocation::File(records) => (
            records.base_offset(),
            records.next_offset(),
            records.read_all().unwrap().to_vec(),
        ),
    }
}

#[test]
fn finds_what_reading_returns() {
    let (_manager, log) = filled(&MemoryFileSystem::new());
    let end = log.log_end_offset().0;
    for from in 0..=end {
        for max_bytes in [0, 100, 250, 600, 5000] {
            for upper_bound in [from, from + 1, from + 4, from + 9, end] {
                for min_one_batch in [false, true] {
                    let read = Read {
                        from: Offset(from),
                        max_bytes,
                        upper_bound: Offset(upper_bound),
                        min_one_batch,
                    };
                    let expected = found(RecordLocation::Memory(log.read(read).unwrap()));
                    assert_eq!(found(log.find(read).unwrap()), expected, "{read:?}");
                    assert_eq!(
                        found(log.find_in_files(read).unwrap()),
                        expected,
                        "{read:?}"
                    );
                }
            }
        }
    }
}

#[test]
fn finding_costs_the_same_however_much_it_is() {
    let fs = MemoryFileSystem::new();
    let options = StorageOptions {
        tail_cache: ByteCount(0),
        ..options(&fs)
    };
    let config = mainstem_storage::LogConfig::default();
    let manager = try_open(options, config).unwrap();
    let log = create(&manager, config);

    for _ in 0..1000 {
        append(
            &log,
            Batch {
                value_bytes: 3000,
                ..Batch::default()
            },
        )
        .unwrap();
    }

    for _ in 0..2 {
        let before = fs.bytes_read();
        let records = find(&log, 5);
        assert!(records.len() > 900_000);
        let cost = fs.bytes_read() - before;
        assert!(cost < 100_000, "{cost} bytes were read");
        log.roll(NOW).unwrap();
    }
}

#[test]
fn what_was_found_survives_its_segment_and_its_log() {
    let (manager, log) = filled(&MemoryFileSystem::new());
    let expected = found(log.find(all_from(0)).unwrap());
    let first = find(&log, 0);
    let second = find(&log, 0);
    log.set_config(mainstem_storage::LogConfig {
        retention_ms: Some(Duration::ZERO),
        ..config()
    });
    assert!(log.delete_old_segments(2 * NOW).unwrap() > 2);
    manager.maintain(2 * NOW);
    assert_eq!(found(RecordLocation::File(first)), expected);
    manager.delete(log.partition(), NOW).unwrap();
    assert_eq!(found(RecordLocation::File(second)), expected);
}

#[test]
fn a_truncation_ends_the_sending() {
    for truncate in [
        |log: &Log| assert!(log.truncate_to(Offset(3)).unwrap()),
        |log: &Log| {
            log.truncate_fully_and_start_at(Offset(0)).unwrap();
        },
    ] {
        let (_manager, log) = filled(&MemoryFileSystem::new());
        let mut records = find(&log, 0);
        records.read(&mut [0; 100]).unwrap();
        truncate(&log);
        append_many(&log, 20);
        assert!(matches!(
            records.read(&mut [0; 100]),
            Err(Error::OffsetOutOfRange { .. })
        ));
        assert!(found(log.find(all_from(0)).unwrap()).2.len() > 100);
    }
}

#[test]
fn damage_is_met_once_and_then_told() {
    let fs = MemoryFileSystem::new();
    let (_manager, log) = filled(&fs);
    let whole = found(log.find(all_from(0)).unwrap()).2;
    let mut bytes = content(&fs, FIRST);

    // The second batch holds offsets 1 and 2.
    let second = find(&log, 1).len();
    let at = whole.len() - second;
    bytes[at + 70] ^= 1;
    overwrite(&fs, FIRST, &bytes);
    assert!(
        matches!(find(&log, 0).read_all(), Err(Error::Corrupt { position, .. }) if position == at as u64)
    );
    assert_eq!(
        found(log.find(all_from(0)).unwrap()),
        (Offset(0), Offset(1), whole[..at].to_vec())
    );
    assert!(matches!(log.find(all_from(1)), Err(Error::Corrupt { .. })));
    assert_eq!(find(&log, 3).base_offset(), Offset(3));
}

#[test]
fn what_a_file_that_was_cut_has_lost_is_damage() {
    let whole = {
        let (_manager, log) = filled(&MemoryFileSystem::new());
        found(log.find(all_from(0)).unwrap()).2
    };

    // The second batch holds offsets 1 and 2. It loses a part of its header, its records, or all.
    let second = BatchHeader::read(&whole).unwrap().size_in_bytes();
    for (cut, verify_crc_on_read) in [0, 10, 70]
        .into_iter()
        .flat_map(|cut| [(cut, true), (cut, false)])
    {
        let fs = MemoryFileSystem::new();
        let (_manager, log) = filled_with(StorageOptions {
            verify_crc_on_read,
            ..options(&fs)
        });
        let first = find(&log, 0);
        let other = find(&log, 0);
        let file = fs.open(&file(FIRST), Access::Existing).unwrap();
        file.set_len((second + cut) as u64).unwrap();

        for records in [first, other] {
            let error = records.read_all().unwrap_err();
            assert!(
                matches!(error, Error::Corrupt { position, .. } if position == second as u64),
                "{cut}: {error}"
            );
        }

        let before = found(log.find(all_from(0)).unwrap());
        assert_eq!(
            before,
            (Offset(0), Offset(1), whole[..second].to_vec()),
            "{cut}"
        );

        for offset in [1, 3] {
            assert!(
                matches!(log.find(all_from(offset)), Err(Error::Corrupt { .. })),
                "{cut}: {offset}"
            );
            assert!(
                matches!(read_from(&log, offset), Err(Error::Corrupt { .. })),
                "{cut}: {offset}"
            );
        }

        let next = log.offset_after_damage(Offset(1)).unwrap();
        assert_eq!(
            find(&log, next.0).base_offset(),
            next,
            "{cut}: the next segment is whole"
        );
    }
}

#[test]
fn a_damaged_length_is_not_promised() {
    let fs = MemoryFileSystem::new();
    let config = mainstem_storage::LogConfig {
        segment_bytes: ByteCount(1 << 20),
        ..config()
    };
    let manager = try_open(
        StorageOptions {
            tail_cache: ByteCount(0),
            ..options(&fs)
        },
        config,
    )
    .unwrap();

    let log = create(&manager, config);
    append_many(&log, 40);
    let mut bytes = content(&fs, FIRST);

    // A kilobyte more, which still ends within the segment.
    bytes[10] ^= 4;
    overwrite(&fs, FIRST, &bytes);
    let found = log.find(Read {
        max_bytes: 100,
        ..all_from(0)
    });
    assert!(
        matches!(found, Err(Error::Corrupt { position: 0, .. })),
        "{found:?}"
    );
    assert_eq!(find(&log, 1).base_offset(), Offset(1));
}

#[test]
fn who_must_not_wait_finds_nothing_on_a_cold_disk_and_breaks_nothing() {
    let fs = MemoryFileSystem::new();
    let (manager, log) = filled(&fs);
    let expected = found(log.find(all_from(0)).unwrap());
    for offset in [0, 5, log.log_end_offset().0 - 1] {
        fs.set_cold(true);
        assert!(cached_only(|| log.find(all_from(offset))).is_none());
        assert!(log.find(all_from(offset)).is_ok(), "one who may wait");
        fs.set_cold(false);
        assert!(cached_only(|| log.find(all_from(offset))).is_some());
    }
    let mut records = find(&log, 0);
    fs.set_cold(true);
    assert!(cached_only(|| records.read(&mut [0; 100])).is_none());
    assert_eq!(found(RecordLocation::File(records)), expected);
    assert!(!manager.describe()[0].offline);
}

/// A log with one batch of ten records, which is more than a socket takes at once.
fn with_long_batch(fs: &MemoryFileSystem) -> (LogManager, Arc<Log>) {
    let config = mainstem_storage::LogConfig::default();
    let manager = try_open(
        StorageOptions {
            tail_cache: ByteCount(0),
            ..options(fs)
        },
        config,
    )
    .unwrap();

    let log = create(&manager, config);
    if log.log_end_offset() == Offset(0) {
        append(
            &log,
            Batch {
                records: 10,
                value_bytes: 100_000,
                ..Batch::default()
            },
        )
        .unwrap();
    }
    (manager, log)
}

/// Finds records as a thread does that serves connections.
fn find_cached(log: &Log) -> FileRecords {
    cached_only(|| find(log, 0)).unwrap()
}

/// Returns what one call sends to a new socket without reading it.
fn send_piece(records: &mut FileRecords) -> Option<Vec<u8>> {
    let (socket, mut peer) = UnixStream::pair().unwrap();
    socket.set_nonblocking(true).unwrap();
    rustix::net::sockopt::set_socket_send_buffer_size(&socket, 100_000).unwrap();
    let mut sent = vec![0; records.send(socket.as_fd()).unwrap()?];
    if !records.is_empty() {
        assert_eq!(
            records.send(socket.as_fd()).unwrap_err().kind(),
            ErrorKind::WouldBlock
        );
    }
    peer.read_exact(&mut sent).unwrap();
    Some(sent)
}

#[test]
fn only_what_this_process_has_appended_or_read_is_sent_without_a_check() {
    let fs = MemoryFileSystem::new();
    let (manager, log) = with_long_batch(&fs);
    let send_all = |log: &Log| {
        let mut records = find_cached(log);
        let mut sent = Vec::new();
        while !records.is_empty() {
            sent.extend(send_piece(&mut records)?);
        }
        Some(sent == content(&fs, FIRST))
    };
    assert_eq!(send_all(&log), Some(true));
    manager.shutdown(base::BrokerEpoch(1)).unwrap();

    let (_manager, log) = with_long_batch(&fs);
    find_cached(&log).read(&mut [0; 100]).unwrap();
    assert_eq!(send_all(&log), None);
    find_cached(&log).read_all().unwrap();
    assert_eq!(send_all(&log), Some(true));
    find(&log, 0);
    assert_eq!(
        send_all(&log),
        None,
        "somebody has had to wait for the disk"
    );
}

#[test]
fn what_has_left_the_cache_is_checked_again_even_within_a_batch() {
    for is_damaged in [false, true] {
        let fs = MemoryFileSystem::new();
        let (_manager, log) = with_long_batch(&fs);
        let mut records = find_cached(&log);
        let mut other = find_cached(&log);
        let mut bytes = content(&fs, FIRST);
        let front = send_piece(&mut records).unwrap();
        fs.set_cold(true);
        bytes[900_000] ^= u8::from(is_damaged);
        overwrite(&fs, FIRST, &bytes);
        assert_eq!(send_piece(&mut records), None);
        assert!(cached_only(|| records.read(&mut [0; 100])).is_none());
        fs.set_cold(false);
        assert_eq!(
            send_piece(&mut other),
            None,
            "what is cached now is from the disk"
        );

        match records.read_all() {
            Ok(rest) => assert!(!is_damaged && [&front, &rest[..]].concat() == bytes),
            Err(error) => {
                assert!(
                    is_damaged && matches!(error, Error::Corrupt { position: 0, .. }),
                    "{error}"
                );
            }
        }
    }
}

#[test]
fn nothing_is_sent_from_a_file_that_was_truncated() {
    let (_manager, log) = with_long_batch(&MemoryFileSystem::new());
    append_many(&log, 2);
    let mut records = find_cached(&log);
    assert!(log.truncate_to(Offset(11)).unwrap());
    append_many(&log, 1);
    let (socket, _peer) = UnixStream::pair().unwrap();
    socket.set_nonblocking(true).unwrap();
    assert!(records.send(socket.as_fd()).is_err());
}

/// A consumer that begins on a cold disk, and fetches three batches at a time.
struct ColdReader {
    log: Arc<Log>,
    read_ahead: ReadAhead,
    offset: Offset,
    _manager: LogManager,
}

impl ColdReader {
    const BATCHES: usize = 60;

    fn new(fs: &MemoryFileSystem) -> Self {
        let config = mainstem_storage::LogConfig {
            segment_bytes: ByteCount(1 << 20),
            ..config()
        };
        let manager = try_open(
            StorageOptions {
                tail_cache: ByteCount(0),
                ..options(fs)
            },
            config,
        )
        .unwrap();

        let log = create(&manager, config);
        append_many(&log, Self::BATCHES);
        Self {
            log,
            read_ahead: ReadAhead::default(),
            offset: Offset(0),
            _manager: manager,
        }
    }

    fn batch_bytes() -> usize {
        Batch::default().bytes().len()
    }

    fn fetch(&mut self, max_ahead: usize) -> Result<(FileRecords, Vec<ReadAheadStep>), Error> {
        let find = || {
            self.log.find(Read {
                max_bytes: 3 * Self::batch_bytes(),
                ..all_from(self.offset.0)
            })
        };
        let found = if self.offset == Offset(0) {
            find()
        } else {
            cached_only(find).unwrap()
        };
        let RecordLocation::File(records) = found? else {
            panic!("nothing at {}", self.offset)
        };

        self.offset = records.next_offset();
        let steps = self.read_ahead.advance([&records].into_iter(), max_ahead);
        Ok((records, steps))
    }

    /// Returns the bytes that need no check when they are fetched, from the third response up to
    /// the first that does.
    fn sent_unread(&mut self) -> Vec<u8> {
        let mut sent = Vec::new();
        for response in 0..Self::BATCHES / 3 {
            let Ok((mut records, steps)) = self.fetch(usize::MAX) else {
                break;
            };
            steps.into_iter().for_each(ReadAheadStep::run);
            match send_piece(&mut records) {
                Some(piece) => sent.extend(piece),
                None if response < 2 => {}
                None => break,
            }
        }
        sent
    }
}

#[test]
fn what_is_read_ahead_of_a_cold_reader_is_sent_without_another_check() {
    let fs = MemoryFileSystem::new();
    assert_eq!(
        ColdReader::new(&fs).sent_unread(),
        content(&fs, FIRST)[6 * ColdReader::batch_bytes()..]
    );
}

#[test]
fn reading_ahead_lets_no_damage_pass() {
    let size = ColdReader::batch_bytes();
    // The first step reads batches 6 to 29.
    for batch in [6, 7, 16, 29, 30] {
        // Base offset, length, leader epoch, magic, CRC, and a record.
        for (at, flip) in [
            (7, 2),
            (7, 4),
            (6, 1),
            (11, 1),
            (8, 1),
            (15, 1),
            (16, 1),
            (17, 1),
            (size - 2, 1),
        ] {
            let fs = MemoryFileSystem::new();
            let mut reader = ColdReader::new(&fs);
            let mut bytes = content(&fs, FIRST);
            let sound = bytes[6 * size..].to_vec();
            bytes[batch * size + at] ^= flip;
            overwrite(&fs, FIRST, &bytes);
            let sent = reader.sent_unread();
            assert!(sound.starts_with(&sent), "byte {at} of batch {batch}");
        }
    }
}

#[test]
fn reading_ahead_checks_again_what_it_may_bring_from_the_disk() {
    let fs = MemoryFileSystem::new();
    let mut reader = ColdReader::new(&fs);
    reader.fetch(usize::MAX).unwrap();
    find_cached(&reader.log).read_all().unwrap();
    let (_, steps) = reader.fetch(usize::MAX).unwrap();
    steps.into_iter().for_each(ReadAheadStep::run);
    assert_eq!(
        send_piece(&mut cached_only(|| find(&reader.log, 40)).unwrap()),
        None
    );
}

#[test]
fn it_is_read_ahead_only_for_a_reader_that_goes_on_and_within_its_limit() {
    let mut reader = ColdReader::new(&MemoryFileSystem::new());
    let mut steps = |offset, max_ahead| {
        reader.offset = Offset(offset);
        (
            reader.fetch(max_ahead).unwrap().1.len(),
            reader.read_ahead.is_behind(),
        )
    };
    assert_eq!(steps(0, usize::MAX), (0, false), "the first response");
    assert_eq!(
        steps(3, 5 * ColdReader::batch_bytes()),
        (0, false),
        "no room for two responses"
    );
    assert_eq!(steps(6, usize::MAX), (1, true));
    assert_eq!(steps(9, usize::MAX), (1, true), "the last step was not run");
    assert_eq!(steps(30, usize::MAX), (0, false), "a seek");
    assert_eq!(
        steps(33, usize::MAX),
        (0, false),
        "it has not missed the cache since"
    );
}
