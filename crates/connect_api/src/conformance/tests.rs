//! The checks accept right connectors, and find each planted fault.

use super::*;
use crate::{
    Error, Result,
    config_def::ConfigDef,
    connector::{Durable, Offsets, SinkReply, SinkTask, SourceTask, Step},
    record::{Record, SinkRecord, SourceOffset, SourceOffsets, SourcePartition, SourceRecord},
};
use client::{ByteCount, TopicPartition};
use schema::data::Data;
use std::{
    sync::{Arc, Mutex},
    time::Instant,
};

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    None,
    AcceptsZombies,
    ConfirmsEarly,
}

/// Appends its buffer to a log when a timer ends, if the log is as long as it was.
struct Appender {
    log: Arc<Mutex<Vec<i64>>>,
    fault: Fault,
    length: usize,
    buffer: Vec<i64>,
    due: Option<Instant>,
}

impl Appender {
    fn position(&self) -> Offsets {
        [(
            TopicPartition::new("conformance", 0),
            self.length.try_into().unwrap(),
        )]
        .into()
    }
}

impl SinkTask for Appender {
    fn assigned<'a>(&'a mut self, _: &'a [TopicPartition]) -> Step<'a, Result<Offsets>> {
        self.length = self.log.lock().unwrap().len();
        Box::pin(async { Ok(self.position()) })
    }

    fn put<'a>(&'a mut self, records: &'a [SinkRecord]) -> Step<'a, Result<SinkReply>> {
        Box::pin(async move {
            self.buffer
                .extend(records.iter().map(|record| record.offset));
            self.due = Some(Instant::now() + Duration::from_millis(1));
            if records.is_empty() || self.buffer.len() >= 20 {
                let mut log = self.log.lock().unwrap();
                if log.len() != self.length && self.fault != Fault::AcceptsZombies {
                    return Err(Error::new("another task has written"));
                }
                self.length += self.buffer.len();
                log.append(&mut self.buffer);
                self.due = None;
            }
            Ok(SinkReply::default())
        })
    }

    fn call_again_at(&self) -> Option<Instant> {
        self.due
    }

    fn flush(&mut self) -> Step<'_, Result<Durable>> {
        let is_early = self.fault == Fault::ConfirmsEarly;
        Box::pin(async move {
            Ok(if is_early {
                Durable::Everything
            } else {
                Durable::Before(self.position())
            })
        })
    }
}

fn appender(fault: Fault) -> (ConnectorPlugin, Vec<Record>, Arc<Mutex<Vec<i64>>>) {
    let log = Arc::new(Mutex::new(Vec::new()));
    let shared = log.clone();
    let plugin = ConnectorPlugin::sink("Appender", ConfigDef::new(), move |_| {
        Ok(Appender {
            log: shared.clone(),
            fault,
            length: 0,
            buffer: Vec::new(),
            due: None,
        })
    });
    (plugin, vec![Record::new("t", Data::null()); 1000], log)
}

async fn check_appender(fault: Fault, seed: u64) {
    let (plugin, records, log) = appender(fault);
    check_sink_exactly_once(
        &plugin,
        &Settings::new(),
        records,
        async || log.lock().unwrap().clone(),
        seed,
    )
    .await;
}

#[tokio::test]
async fn a_sink_with_a_timer_that_refuses_zombies_passes() {
    for seed in 0..10 {
        check_appender(Fault::None, seed).await;
    }
    let (plugin, records, log) = appender(Fault::None);
    let holds = async |records: &[SinkRecord]| log.lock().unwrap().len() >= records.len();
    check_sink(&plugin, &Settings::new(), records, holds, 1).await;
}

#[tokio::test]
#[should_panic(expected = "a null became the default")]
async fn a_default_in_the_place_of_a_null_is_found() {
    let (plugin, ..) = appender(Fault::None);
    let stored = async || "default-note written-note".to_owned();
    check_sink_nulls(&plugin, &Settings::new(), stored).await;
}

#[tokio::test]
async fn faults_of_sinks_are_found_with_every_seed() {
    for (fault, message) in [
        (Fault::AcceptsZombies, "was written twice"),
        (Fault::ConfirmsEarly, "was lost"),
    ] {
        for seed in 0..10 {
            let tasks = tokio::task::LocalSet::new();
            let ended = tasks
                .run_until(tasks.spawn_local(check_appender(fault, seed)))
                .await;
            let panic = ended
                .expect_err(message)
                .into_panic()
                .downcast::<String>()
                .unwrap();
            assert!(panic.contains(message), "{panic}");
        }
    }
}

/// Returns one number with each poll, and its position only afterwards, `ahead` too far.
struct Counter {
    next: i64,
    ahead: i64,
}

impl SourceTask for Counter {
    fn start<'a>(&'a mut self, from: &'a SourceOffsets) -> Step<'a, Result<()>> {
        self.next = from
            .values()
            .next()
            .map_or(0, |offset| offset["next"].as_i64().unwrap());
        Box::pin(async { Ok(()) })
    }

    fn poll(&mut self, _: ByteCount) -> Step<'_, Result<Vec<SourceRecord>>> {
        Box::pin(async {
            tokio::time::sleep(Duration::from_millis(if self.next % 5 == 4 {
                20
            } else {
                0
            }))
            .await;
            let record = Record::new("t", Data::schemaless(self.next));
            self.next += 1;
            Ok(vec![SourceRecord {
                record,
                partition: SourcePartition::default(),
                offset: None,
            }])
        })
    }

    fn take_positions(&mut self) -> SourceOffsets {
        let offset = SourceOffset::from([("next".to_owned(), (self.next + self.ahead).into())]);
        [(SourcePartition::default(), offset)].into()
    }
}

async fn check_counter(ahead: i64) {
    let plugin = ConnectorPlugin::source("Counter", ConfigDef::new(), move |_| {
        Ok(Counter { next: 0, ahead })
    });
    check_source(&plugin, &Settings::new(), 30, 1).await;
}

#[tokio::test]
async fn a_source_resumes_at_positions_without_a_record() {
    check_counter(0).await;
}

#[tokio::test]
#[should_panic = "after a restart"]
async fn a_position_that_skips_a_record_is_found() {
    check_counter(1).await;
}
