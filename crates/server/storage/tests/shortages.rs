//! Too few file descriptors and too little space: requests are refused, nothing acknowledged is
//! lost, and work goes on as soon as there is room again.
use crate::{
    scarce::{Descriptors, Scarce},
    support::*,
};
use base::{BrokerEpoch, ByteCount, Offset, TopicId};
use mainstem_storage::{
    CreateLog, Durability, Error, Log, LogConfig, LogManager, StorageOptions, TopicPartition,
    fs::MemoryFileSystem,
};
use std::{
    sync::{Arc, atomic::Ordering::SeqCst, mpsc},
    time::Duration,
};

fn scarce(files: &MemoryFileSystem, descriptors: &Descriptors) -> StorageOptions {
    let file_system = Scarce {
        files: files.clone(),
        descriptors: descriptors.clone(),
    };
    // No reader is served from memory, and the cache of open files believes that there are enough.
    StorageOptions {
        file_system: Arc::new(file_system),
        tail_cache: ByteCount(0),
        open_files: 10_000,
        ..options(files)
    }
}

fn create_at(manager: &LogManager, index: i32, config: LogConfig) -> Result<Arc<Log>, Error> {
    let partition = TopicPartition::new("t", index);
    let topic_id = Some(TopicId(uuid::Uuid::from_u128(7)));
    manager.get_or_create(
        CreateLog {
            partition,
            topic_id,
            config,
            directory: None,
        },
        NOW,
    )
}

fn is_refused<T>(result: &Result<T, Error>) -> bool {
    matches!(result, Err(Error::NoSpace(_)))
}

#[test]
fn there_may_be_more_partitions_than_descriptors() {
    let files = MemoryFileSystem::new();
    let descriptors = Descriptors::limited_to(20);
    let manager = try_open(scarce(&files, &descriptors), config()).unwrap();
    for round in 0..3 {
        for index in 0..150 {
            let log = create_at(&manager, index, config()).unwrap();
            append_many(&log, 4);
            assert_eq!(read_all(&log, 0).unwrap().len(), 4 * (round + 1));
        }
        manager.maintain(NOW);
    }

    // Connections may ask for descriptors, too.
    let ran_out = host::process::out_of_files();
    assert!(!manager.make_room(&std::io::ErrorKind::StorageFull.into()));

    // Logs that are being flushed may just have closed what there was.
    while !manager.make_room(&ran_out) {
        read_all(&manager.logs()[0], 0).unwrap();
    }

    // Logs that have just rolled are still being flushed.
    while descriptors.open.load(SeqCst) > 0 {
        manager.make_room(&ran_out);
        std::thread::yield_now();
    }

    manager.shutdown(BrokerEpoch(1)).unwrap();
    drop(manager);
    assert_eq!(descriptors.open.load(SeqCst), 0);
    for files in [files.clone(), files.kill()] {
        let manager = try_open(scarce(&files, &descriptors), config()).unwrap();
        assert_eq!(manager.logs().len(), 150);
        for log in manager.logs() {
            assert_eq!(read_all(&log, 0).unwrap().len(), 12);
        }
    }
}

#[test]
fn without_any_descriptor_requests_are_refused_and_the_directory_stays() {
    let files = MemoryFileSystem::new();
    let descriptors = Descriptors::limited_to(100);
    let config = LogConfig {
        durability: Durability::Flush,
        ..config()
    };
    let manager = try_open(scarce(&files, &descriptors), config).unwrap();
    let log = create_at(&manager, 0, config).unwrap();
    append_many(&log, 3);
    let wait_for_flush = || {
        let (done, outcome) = mpsc::channel();
        log.request_flush(
            log.log_end_offset(),
            Box::new(move |result| done.send(result).unwrap()),
        );
        outcome.recv_timeout(Duration::from_secs(60)).unwrap()
    };
    // Connections have taken them all.
    descriptors.limit.store(0, SeqCst);
    manager.maintain(NOW);
    manager.maintain(NOW + 60_000);
    assert!(is_refused(&append(&log, Batch::default())));
    assert!(is_refused(&read_from(&log, 0)));
    assert!(is_refused(&wait_for_flush()));
    assert!(is_refused(&log.flush()));
    assert!(is_refused(&create_at(&manager, 1, config)));
    assert!(is_refused(&manager.checkpoint_high_watermarks()));
    assert!(!manager.describe()[0].offline);

    descriptors.limit.store(100, SeqCst);
    append_many(&log, 2);
    wait_for_flush().unwrap();
    assert_eq!(read_all(&log, 0).unwrap(), [0, 1, 2, 3, 4]);
    append_many(&create_at(&manager, 1, config).unwrap(), 1);
    log.flush().unwrap();
    manager.checkpoint_high_watermarks().unwrap();
    // What was acknowledged as durable is, folder and all.
    drop(manager);
    for seed in 0..20 {
        let manager = open(&files.crash(seed), config);
        let log = manager.get(&TopicPartition::new("t", 0)).unwrap();
        assert_eq!(log.log_end_offset(), Offset(5));
    }
}

/// A mix of work while space and descriptors come and go, each time ended by a kill or a stop.
#[test]
fn what_was_acknowledged_survives_every_shortage() {
    const LOGS: usize = 12;
    for seed in 0..40 {
        let mut random = Random(seed);
        let mut files = MemoryFileSystem::new();
        let descriptors = Descriptors::default();
        let mut acknowledged = [0i64; LOGS];
        let mut refused = 0;
        for life in 0..3 {
            descriptors.limit.store(1000, SeqCst);
            files.limit_space(None);
            let manager = try_open(scarce(&files, &descriptors), config()).unwrap();
            let mut end = |index: usize, result: Result<i64, Error>| match result {
                Ok(end) => acknowledged[index] = acknowledged[index].max(end),
                Err(Error::NoSpace(_)) => refused += 1,
                Err(error) => panic!("seed {seed}, life {life}: {error}"),
            };

            for step in 0..120 {
                match random.below(12) {
                    0 => descriptors.limit.store(random.below(8) as usize, SeqCst),
                    1 => files.limit_space(Some(files.used_bytes() + random.below(400))),
                    2 => descriptors.limit.store(1000, SeqCst),
                    3 => files.limit_space(None),
                    4 => manager.maintain(NOW + step * 20_000),
                    5 => drop(manager.checkpoint_high_watermarks()),
                    _ => {}
                }

                let index = random.below(LOGS as u64) as usize;
                let log = match create_at(&manager, index as i32, config()) {
                    Ok(log) => log,
                    Err(error) => {
                        end(index, Err(error));
                        continue;
                    }
                };
                end(
                    index,
                    append(&log, Batch::default()).map(|info| info.last_offset.0 + 1),
                );
                if random.below(4) == 0 {
                    end(index, log.flush().map(|()| 0));
                }
            }

            // There is room again, and work goes on.
            descriptors.limit.store(1000, SeqCst);
            files.limit_space(None);
            for index in 0..LOGS {
                let log = create_at(&manager, index as i32, config()).unwrap();
                let info = append(&log, Batch::default()).unwrap();
                end(index, Ok(info.last_offset.0 + 1));
            }

            assert!(!manager.describe()[0].offline);
            if random.below(2) == 0 {
                // A stop may fall into a shortage, too.
                files.limit_space(Some(files.used_bytes() + random.below(100)));
                manager.shutdown(BrokerEpoch(1)).unwrap();
            }
            files = files.kill();
        }

        assert!(refused > 0, "seed {seed}");
        let manager = open(&files, config());
        for (index, end) in acknowledged.iter().enumerate() {
            let log = manager
                .get(&TopicPartition::new("t", index as i32))
                .unwrap();
            assert_eq!(
                log.log_end_offset().0,
                *end,
                "seed {seed}, partition {index}"
            );
            assert_eq!(read_all(&log, 0).unwrap(), (0..*end).collect::<Vec<_>>());
        }
    }
}
