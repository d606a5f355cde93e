//! Batches of every kind, good and bad, judged as Apache Kafka 4.4.0 judges them.
//!
//! Kafka's verdicts are recorded in a file. The interop suite `batches` checks them against a
//! running Kafka, and has both brokers judge batches that nobody has seen before.
use mainstem_e2e::batches::{Case, compare, judge, recorded};
use records::RecordBatch;
use testkit::TestBroker;

/// Error, stored timestamp, and what a search by time finds, are Kafka's.
#[test]
fn batches_are_judged_as_by_kafka() {
    let broker = TestBroker::start();
    let cases = recorded();
    let ours = judge(broker.connect(), &cases);
    let differences = compare(&cases, &ours);
    assert!(
        differences.is_empty(),
        "{} of {} batches\n{}",
        differences.len(),
        cases.len(),
        differences.join("\n")
    );
}

/// What is stored can be read whole, whatever was sent.
#[test]
fn what_is_accepted_can_be_read() {
    let broker = TestBroker::start();
    let cases: Vec<Case> = (1_000_000..1_000_300).map(Case::of_seed).collect();
    for (case, judged) in cases.iter().zip(judge(broker.connect(), &cases)) {
        let Some(stored) = judged.stored else {
            continue;
        };
        let batch = RecordBatch::parse(stored).unwrap();
        batch.verify_crc().unwrap();
        let records = batch.records(records::DEFAULT_INFLATED_LIMIT).unwrap();
        for (index, record) in (0..).zip(&records) {
            let record = record.unwrap_or_else(|error| panic!("seed {}: {error}", case.seed));
            assert_eq!(record.offset.0, index, "seed {}", case.seed);
        }
    }
}
