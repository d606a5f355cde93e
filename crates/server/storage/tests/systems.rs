//! What differs between the real file systems of Linux, macOS and Windows.
use crate::support::*;
use base::Offset;
use mainstem_storage::{CreateLog, Log, LogManager, StorageOptions, TopicPartition};
use std::{fs, path::Path, sync::Arc};

fn start(directory: &Path) -> LogManager {
    try_open(StorageOptions::new([directory]), config()).unwrap()
}

fn log_of(manager: &LogManager, topic: &str) -> Arc<Log> {
    let partition = TopicPartition::new(topic, 0);
    manager
        .get_or_create(
            CreateLog {
                partition,
                topic_id: None,
                config: config(),
                directory: None,
            },
            NOW,
        )
        .unwrap()
}

/// Returns a log of several segments, all of which retention may delete.
fn expired(manager: &LogManager) -> Arc<Log> {
    let log = log_of(manager, "orders");
    append_many(&log, 40);
    log.set_high_watermark(Offset(40));
    read_all(&log, 0).unwrap();
    log.increment_log_start_offset(Offset(40)).unwrap();
    log
}

#[test]
fn every_topic_has_a_folder_of_its_own() {
    let directory = tempfile::tempdir().unwrap();
    let topics = || (1..).zip(["Orders", "orders", "ORDERS", "nul", "con.events", "dot."]);
    let manager = start(directory.path());
    for (count, topic) in topics() {
        append_many(&log_of(&manager, topic), count);
    }

    manager
        .delete(&TopicPartition::new("Orders", 0), NOW)
        .unwrap();
    drop(manager);

    let manager = start(directory.path());
    assert_eq!(log_of(&manager, "Orders").log_end_offset(), Offset(0));
    for (count, topic) in topics().skip(1) {
        assert_eq!(
            read_all(&log_of(&manager, topic), 0).unwrap().len(),
            count,
            "{topic}"
        );
        manager.delete(&TopicPartition::new(topic, 0), NOW).unwrap();
    }
}

#[test]
fn a_folder_from_a_file_system_that_ignores_case_opens_anywhere() {
    let directory = tempfile::tempdir().unwrap();
    append_many(&log_of(&start(directory.path()), "orders"), 3);
    fs::rename(
        directory.path().join("orders-0"),
        directory.path().join("+orders-0"),
    )
    .unwrap();
    assert_eq!(
        read_all(&log_of(&start(directory.path()), "orders"), 0).unwrap(),
        [0, 1, 2]
    );
}

#[test]
fn segments_and_logs_are_deleted_while_their_files_are_open() {
    let directory = tempfile::tempdir().unwrap();
    let manager = start(directory.path());
    let log = expired(&manager);
    assert!(log.delete_old_segments(NOW).unwrap() > 1);
    append_many(&log, 1);
    manager.delete(&partition(), NOW).unwrap();
    drop(log);
    manager.maintain(NOW);
    assert!(
        fs::read_dir(directory.path())
            .unwrap()
            .all(|entry| entry.unwrap().path().is_file())
    );
    append_many(&log_of(&manager, "orders"), 1);
}

#[cfg(windows)]
#[test]
fn retention_waits_for_a_program_that_has_a_segment_open() {
    use std::os::windows::fs::OpenOptionsExt;
    const SHARE_READ_AND_WRITE: u32 = 3;
    let directory = tempfile::tempdir().unwrap();
    let manager = start(directory.path());
    let log = expired(&manager);
    let first = directory.path().join("orders-0/00000000000000000000.log");
    let viewer = fs::File::options()
        .read(true)
        .share_mode(SHARE_READ_AND_WRITE)
        .open(first)
        .unwrap();
    assert_eq!(log.delete_old_segments(NOW).unwrap(), 0);
    append_many(&log, 1);
    drop(viewer);
    assert!(log.delete_old_segments(NOW).unwrap() > 1);
}
