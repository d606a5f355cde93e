//! Files of the write-ahead log that are used again after a drain.
use super::*;

const MINUTE_MS: i64 = 60_000;

fn names(fs: &MemoryFileSystem) -> Vec<PathBuf> {
    files_ending(fs, ".wal")
        .into_iter()
        .map(|(path, _)| path)
        .collect()
}

/// Writes enough for the current file to be kept, and gives `orders-0` one more record.
fn fill(logs: &[Arc<Log>]) {
    for _ in 0..4 {
        append(
            &logs[1],
            Batch {
                value_bytes: 20_000,
                ..Batch::default()
            },
        )
        .unwrap();
        acknowledge(&logs[1]).unwrap();
    }
    produce(&logs[0]).unwrap();
}

/// Lets a minute pass, and waits for the drain.
fn drain(fs: &MemoryFileSystem, manager: &LogManager) {
    let third = make(manager, 2, 1);
    (0..2).for_each(|_| produce(&third).unwrap());

    let oldest = names(fs).remove(0);
    manager.maintain(NOW);
    manager.maintain(NOW + MINUTE_MS);
    wait_until(|| !names(fs).contains(&oldest));

    // This waits for the end of the drain, because the log has entries until then.
    manager
        .delete(&TopicPartition::new("orders", 2), NOW)
        .unwrap();
}

/// With a spare file that has the former entries of all records.
fn drained() -> (MemoryFileSystem, LogManager, Vec<Arc<Log>>) {
    let (fs, manager, logs) = sample();
    fill(&logs);
    drain(&fs, &manager);
    assert_eq!(names(&fs).len(), 1);

    // It takes two logs for the write-ahead log to be used again.
    produce(&logs[1]).unwrap();
    (fs, manager, logs)
}

#[test]
fn new_entries_overwrite_the_drained_file_and_survive() {
    let (fs, _manager, logs) = drained();
    let (path, before) = files_ending(&fs, ".wal").remove(0);
    produce(&logs[0]).unwrap();

    assert_eq!(names(&fs), [path]);
    let after = files_ending(&fs, ".wal").remove(0).1;
    assert!(after != before && after[1024..] == before[1024..]);
    (0..10).for_each(|seed| assert_eq!(offsets_on(&fs.crash(seed)).len(), ALL.len() + 2));
}

#[test]
fn former_entries_do_not_bring_truncated_records_back() {
    let (fs, manager, logs) = sample();
    let former_name = names(&fs).remove(0);
    fill(&logs);
    drain(&fs, &manager);
    logs[0].truncate_to(Offset(2)).unwrap();
    (0..5).for_each(|seed| assert_eq!(offsets_on(&fs.crash(seed)), [0, 1]));

    // Only the new name prevents it.
    let after = fs.crash(1);
    after.rename(&names(&after)[0], &former_name).unwrap();
    assert_eq!(offsets_on(&after).len(), ALL.len() + 1);
}

#[test]
fn a_crash_at_any_step_of_the_drain_loses_nothing() {
    let (fs, manager, logs) = sample();
    fill(&logs);
    let disks = fs.crashes_during(1, || {
        drain(&fs, &manager);
        logs.iter().for_each(|log| produce(log).unwrap());
    });
    for (step, disk) in disks.iter().enumerate() {
        assert!(
            offsets_on(disk).starts_with(&[0, 1, 2, 3, 4, 5, 6]),
            "step {step}"
        );
        assert_eq!(files_ending(disk, ".wal.set-aside"), [], "step {step}");
    }
}

#[test]
fn an_orderly_stop_and_an_idle_minute_leave_no_spare() {
    let (fs, manager, _logs) = drained();
    manager.shutdown(BrokerEpoch(1)).unwrap();
    assert!(names(&fs.crash(1)).is_empty());

    let (fs, manager, _logs) = drained();
    wait_until(|| {
        manager.maintain(NOW);
        manager.maintain(NOW + MINUTE_MS);
        names(&fs).is_empty()
    });
}

#[test]
fn a_file_that_cannot_be_renamed_is_removed() {
    let (fs, manager, logs) = sample();
    fill(&logs);
    fs.inject(fault(
        Operation::Rename,
        ".wal",
        Failure::Error(ErrorKind::StorageFull),
    ));
    drain(&fs, &manager);
    assert!(names(&fs).is_empty());

    logs.iter().rev().for_each(|log| produce(log).unwrap());
    assert_eq!(offsets_on(&fs.crash(1)).len(), ALL.len() + 2);
}
