//! Logs that cannot be opened: what is known about them stays, and they stand in nobody's way.
use crate::support::*;
use base::{BrokerEpoch, Offset, TopicId};
use mainstem_storage::{
    CreateLog, Error, Log, LogManager,
    fs::{Failure, Fault, MemoryFileSystem, Operation},
};
use std::{io::ErrorKind, sync::Arc};

const TOPIC: TopicId = TopicId(uuid::Uuid::from_u128(7));
const OTHER: TopicId = TopicId(uuid::Uuid::from_u128(u128::MAX / 3));
const CLEAN: &str = "/data/.kafka_cleanshutdown";

fn ask(topic_id: TopicId) -> CreateLog {
    CreateLog {
        partition: partition(),
        topic_id: Some(topic_id),
        config: config(),
        directory: None,
    }
}

fn create_as(manager: &LogManager, topic_id: TopicId) -> Result<Arc<Log>, Error> {
    manager.get_or_create(ask(topic_id), NOW)
}

/// A manager whose one log cannot be opened so many times, the first of them now.
fn with_broken_log(fs: &MemoryFileSystem, times: usize) -> LogManager {
    let failure = Failure::Error(ErrorKind::StorageFull);
    fs.inject(Fault {
        times,
        ..fault(
            Operation::Open,
            "orders-0/00000000000000000000.log",
            failure,
        )
    });
    let manager = open(fs, config());
    assert_eq!((manager.broken_logs().len(), manager.logs().len()), (1, 0));
    manager
}

/// Ten records, of which five are sure to be on the disk, seven are after a loss of power, and
/// three were deleted.
fn after_a_loss_of_power() -> MemoryFileSystem {
    let fs = MemoryFileSystem::new();
    let manager = open(&fs, config());
    let log = create_as(&manager, TOPIC).unwrap();
    append_many(&log, 5);
    log.flush().unwrap();
    append_many(&log, 5);
    log.set_high_watermark(Offset(10));
    log.increment_log_start_offset(Offset(3)).unwrap();
    manager.checkpoint_recovery_points().unwrap();
    manager.checkpoint_high_watermarks().unwrap();
    manager.checkpoint_log_start_offsets().unwrap();

    let fs = fs.kill();
    let mut bytes = content(&fs, "00000000000000000000.log");
    bytes.truncate(7 * Batch::default().bytes().len());
    fs.plant(file("00000000000000000000.log"), bytes);
    fs
}

#[test]
fn a_log_that_could_not_be_opened_gives_no_offset_out_twice() {
    for stops_in_order in [false, true] {
        let fs = after_a_loss_of_power();
        let manager = with_broken_log(&fs, 1);
        manager.checkpoint_high_watermarks().unwrap();
        manager.checkpoint_log_start_offsets().unwrap();
        if stops_in_order {
            manager.shutdown(BrokerEpoch(1)).unwrap();
            assert!(
                fs.files().iter().all(|(path, _)| !path.ends_with(CLEAN)),
                "nobody has checked the log"
            );
        }

        let manager = open(&fs.kill(), config());
        let log = manager.get(&partition()).unwrap();
        assert_eq!(
            (log.log_start_offset(), log.log_end_offset()),
            (Offset(3), Offset(10))
        );
    }
}

#[test]
fn a_log_that_was_closed_in_order_needs_no_check_for_having_been_broken() {
    let fs = MemoryFileSystem::new();
    let manager = open(&fs, config());
    append_many(&create_as(&manager, TOPIC).unwrap(), 5);
    manager.shutdown(BrokerEpoch(1)).unwrap();
    drop(manager);
    with_broken_log(&fs, 1).shutdown(BrokerEpoch(2)).unwrap();
    assert!(fs.files().iter().any(|(path, _)| path.ends_with(CLEAN)));
    assert_eq!(
        open(&fs, config())
            .get(&partition())
            .unwrap()
            .log_end_offset(),
        Offset(5)
    );
}

#[test]
fn a_log_that_could_not_be_opened_can_be_deleted() {
    let fs = after_a_loss_of_power();
    let manager = with_broken_log(&fs, 1);
    let used = fs.used_bytes();
    assert_eq!(manager.topic_id(&partition()), Some(TOPIC));
    manager.delete(&partition(), NOW).unwrap();
    manager.maintain(NOW);
    assert!(
        fs.used_bytes() + 600 < used,
        "{} of {used} bytes are left",
        fs.used_bytes()
    );
    assert!(matches!(
        manager.delete(&partition(), NOW),
        Err(Error::NoLog(_))
    ));

    let log = create_as(&manager, OTHER).unwrap();
    assert_eq!(
        (log.log_start_offset(), log.log_end_offset()),
        (Offset(0), Offset(0))
    );

    let manager = open(&fs.kill(), config());
    assert_eq!(
        manager.get(&partition()).unwrap().log_end_offset(),
        Offset(0)
    );
}

/// Whether it opens by then or not.
#[test]
fn a_log_of_another_topic_makes_way() {
    for times in [1, 2] {
        let fs = after_a_loss_of_power();
        let manager = with_broken_log(&fs, times);
        let found = create_as(&manager, OTHER);
        assert!(
            matches!(
                found,
                Err(Error::InconsistentTopicId { on_disk: TOPIC, .. })
            ),
            "{found:?}"
        );
        assert_eq!(manager.topic_id(&partition()), Some(TOPIC));
        manager.delete(&partition(), NOW).unwrap();
        assert_eq!(
            create_as(&manager, OTHER).unwrap().log_end_offset(),
            Offset(0)
        );
    }
}
