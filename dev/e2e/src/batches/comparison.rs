//! Verdicts of two brokers on the same batches.
use super::{
    generator::{self, TOPICS},
    verdict::{Judge, Judged},
};
use base::{ProducerEpoch, ProducerId};
use bytes::Bytes;
use records::{Compression, Error, RecordReader, TimestampType, validate};
use std::fmt::{self, Write};
use testkit::{Wire, now_ms};

/// Lines of [`Case`]s. Written by the program `verdicts` in this crate's examples.
const RECORDED: &str = include_str!("../../tests/batches/kafka-4.4.0.txt");

/// A batch for a topic, and Kafka's verdict if it is known.
#[derive(Clone, Debug)]
pub struct Case {
    /// The seed that the batch is made of.
    pub seed: u64,
    topic: &'static str,
    batch: Bytes,
    pub kafka: String,
}

impl Case {
    pub fn of_seed(seed: u64) -> Self {
        let (topic, batch) = generator::case(seed);
        Self {
            seed,
            topic,
            batch,
            kafka: String::new(),
        }
    }

    fn parse(line: &str) -> Option<Self> {
        let mut words = line.splitn(4, ' ');
        let seed = words.next()?.parse().ok()?;
        let name = words.next()?;
        let (topic, _) = TOPICS.into_iter().find(|(topic, _)| *topic == name)?;
        let hex = words.next()?;
        let digit = |at: usize| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok();
        let batch = (0..hex.len())
            .step_by(2)
            .map(digit)
            .collect::<Option<Vec<u8>>>()?
            .into();
        Some(Self {
            seed,
            topic,
            batch,
            kafka: words.next()?.to_owned(),
        })
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut hex = String::new();
        self.batch
            .iter()
            .try_for_each(|byte| write!(hex, "{byte:02x}"))?;
        write!(f, "{} {} {hex} {}", self.seed, self.topic, self.kafka)
    }
}

pub fn recorded() -> Vec<Case> {
    RECORDED
        .lines()
        .map(|line| Case::parse(line).unwrap_or_else(|| panic!("no case: {line}")))
        .collect()
}

/// Asks a broker about each, in a partition of its own.
pub fn judge(wire: Wire, cases: &[Case]) -> Vec<Judged> {
    let count =
        |name: &str| i32::try_from(cases.iter().filter(|case| case.topic == name).count()).unwrap();
    let mut judge = Judge::new(
        wire,
        &format!("judged-{}-", now_ms()),
        TOPICS.map(|(name, _)| count(name)),
    );
    cases
        .iter()
        .map(|case| judge.judge(case.topic, &case.batch))
        .collect()
}

/// Describes each verdict that differs from Kafka's without a purpose.
pub fn compare(cases: &[Case], ours: &[Judged]) -> Vec<String> {
    let differing = cases
        .iter()
        .zip(ours)
        .filter(|(case, ours)| case.kafka != ours.verdict);
    let without_purpose = differing.filter(|(case, ours)| purpose(case, &ours.verdict).is_none());
    without_purpose
        .map(|(case, ours)| format!("{case}, here {}", ours.verdict))
        .collect()
}

/// Why a verdict differs from Kafka's.
fn purpose(case: &Case, ours: &str) -> Option<&'static str> {
    let kafka = case.kafka.as_str();
    if ours == "2" && ["87", "-1", "53"].contains(&kafka) {
        return Some(
            "what was damaged on its way is sent again, also if that shows outside the CRC or in \
             a flag",
        );
    }

    let batch = validate::one_batch(case.batch.clone()).ok()?;
    let is_compressed = batch.compression().ok()? != Compression::None;
    let was_marked = batch.timestamp_type() == TimestampType::LogAppendTime;
    let is_encoded_anew = ["gzip", "uncompressed"].contains(&case.topic);
    let reader = RecordReader::new(batch.header(), batch.body_slice(), usize::MAX).ok()?;
    let records: Result<Vec<_>, _> = reader.collect();
    let is_accepted = |verdict: &str| verdict.contains('@');

    match (kafka, ours, records) {
        ("-1", "87", _) if matches!(batch.records(usize::MAX), Err(Error::Inflate { .. })) => {
            Some("both the data and a record are broken, and Kafka reads further ahead")
        }
        (_, "87", Err(Error::Record { .. }))
            if is_compressed && (is_accepted(kafka) || ["32", "-1"].contains(&kafka)) =>
        {
            Some("Kafka does not compare the length of a compressed record with that of its fields")
        }
        (_, _, Ok(records)) if is_accepted(ours) => {
            let in_order = (0..)
                .zip(&records)
                .all(|(index, record)| record.offset_delta == index);
            let is_early = records
                .iter()
                .any(|record| record.timestamp < records::NO_TIMESTAMP);

            if !in_order && (kafka == "-1" && is_compressed || is_accepted(kafka) && !is_compressed)
            {
                return Some(
                    "Kafka fails to give compressed records new offsets, and leaves wrong ones \
                     in others",
                );
            }

            let has_odd_producer = batch.producer_id < ProducerId::NONE
                || batch.has_producer_id() && batch.producer_epoch < ProducerEpoch(0);
            if kafka == "-1" && is_encoded_anew && (is_early || has_odd_producer) {
                return Some(
                    "Kafka cannot write anew what is older than 1970, or has a producer that \
                     cannot be",
                );
            }

            (is_accepted(kafka) && was_marked).then_some(
                "without the mark of log append time, records have their own times again",
            )
        }
        _ => None,
    }
}
