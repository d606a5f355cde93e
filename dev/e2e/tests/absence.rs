//! What a node deletes that starts alone, long after its last run, and so doubts its clock.
use crate::compaction::{offsets_of, put, read};
use protocol::DeleteTopicsRequest;
use records::{BatchBuilder, Compression, NewRecord};
use std::{
    fs::{self, File},
    path::Path,
    time::{Duration, SystemTime},
};
use testkit::{TestBroker, batch_of, eventually, now_ms, text};

const ABSENCE: Duration = Duration::from_secs(400 * 24 * 3600);
const DEADLINE: (&str, &str) = ("max.compaction.lag.ms", "1000");

/// The broker takes the times of its checkpoints for the end of its last run.
fn backdate_last_run(data: &Path) {
    for entry in fs::read_dir(data).unwrap() {
        let path = entry.unwrap().path();
        if path.to_string_lossy().ends_with("-checkpoint") {
            let checkpoint = File::options().write(true).open(path).unwrap();
            checkpoint
                .set_modified(SystemTime::now() - ABSENCE)
                .unwrap();
        }
    }
}

/// Whether a segment below this folder has the word, also one that is kept for an undo.
fn is_in_segments(path: &Path, word: &str) -> bool {
    if let Ok(entries) = fs::read_dir(path) {
        return entries.flatten().any(|it| is_in_segments(&it.path(), word));
    }
    let bytes = fs::read(path).unwrap_or_default();
    path.extension().is_some_and(|it| it == "log")
        && bytes.windows(word.len()).any(|it| it == word.as_bytes())
}

#[test]
fn a_deadline_for_erasure_holds_while_old_records_stay() {
    let mut broker = TestBroker::with(&[
        ("log.cleaner.backoff.ms", "10"),
        ("log.initial.task.delay.ms", "0"),
        ("log.retention.check.interval.ms", "10"),
        ("log.segment.delete.delay.ms", "0"),
    ]);
    let mut wire = broker.connect();
    let compacted = [
        DEADLINE,
        ("cleanup.policy", "compact"),
        ("delete.retention.ms", "1000"),
    ];
    wire.create_with("people", 1, &compacted);
    wire.create_with("rejected", 1, &[DEADLINE, ("retention.ms", "1000")]);
    wire.create_with("dropped", 1, &[DEADLINE]);
    wire.create_with("orders", 1, &[]);

    broker.stop();
    backdate_last_run(&broker.data());
    broker.restart();

    let mut wire = broker.connect();
    let old_order = NewRecord {
        timestamp: now_ms() - i64::try_from(ABSENCE.as_millis()).unwrap(),
        key: Some(b"order"),
        value: None,
        headers: &[],
    };
    let batch = batch_of(BatchBuilder::new(Compression::None), &[old_order]);
    assert_eq!(wire.produce("orders", 0, batch).error_code, 0);

    let address = "ada@example.com";
    for topic in ["people", "rejected", "dropped"] {
        put(&mut wire, topic, address, Some(address));
    }
    put(&mut wire, "people", address, None);
    let deletion = DeleteTopicsRequest {
        topic_names: vec![text("dropped")],
        timeout_ms: 30_000,
        ..Default::default()
    };
    assert_eq!(wire.ask(5, &deletion).responses[0].error_code, 0);

    eventually("the address has left the segments", || {
        (!is_in_segments(&broker.data(), address)).then_some(())
    });
    assert_eq!(offsets_of(&read(&mut wire, "orders", 0), "order"), [0]);
}
