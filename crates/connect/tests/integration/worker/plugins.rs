//! Connectors and a converter that tests can watch and disturb.

use bytes::Bytes;
use client::ByteCount;
use client::TopicPartition;
use connect::{
    Error, Result,
    catalogue::{Catalogue, ConnectorPlugin, Plugin},
    config_def::{Config, ConfigDef, Key, Type},
    connector::{Converter, HeaderConverter, SinkReply, SinkTask, SourceTask, Step},
    loss::{AcceptedLosses, CommittedPosition, Fingerprint},
    record::{Header, Record, SinkRecord, SourceOffsets, SourcePartition, SourceRecord},
};
use schema::data::{Data, Value};
use std::{
    collections::BTreeSet,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

/// What tests see and change.
#[derive(Debug, Default)]
pub(crate) struct World {
    /// The numbers that sinks took.
    pub(crate) taken: Mutex<Vec<u64>>,
    /// The fingerprints of the records that sinks got.
    pub(crate) fingerprints: Mutex<Vec<Fingerprint>>,
    /// The record up to which sinks skip.
    pub(crate) last_written: Mutex<Option<Fingerprint>>,
    /// Numbers that sinks reject.
    pub(crate) bad: Mutex<BTreeSet<u64>>,
    /// Whether the sinks' other system is away.
    pub(crate) is_away: AtomicBool,
    /// Whether sources find a gap when they start.
    pub(crate) has_gap: AtomicBool,
    pub(crate) panics: AtomicBool,
    pub(crate) hangs: AtomicBool,
    /// Whether sinks wait after they have taken records, before they say so.
    pub(crate) is_slow: AtomicBool,
    /// The topics of sources that run.
    pub(crate) running: Mutex<Vec<Arc<str>>>,
    /// Whether sources take a moment to end.
    pub(crate) ends_slowly: AtomicBool,
}

impl World {
    pub(crate) fn taken(&self) -> Vec<u64> {
        self.taken.lock().unwrap().clone()
    }
}

pub(crate) fn catalogue(world: &Arc<World>) -> Catalogue {
    let numbers = ConfigDef::new()
        .define(Key::new("topic", Type::String))
        .define(Key::new("count", Type::Long))
        .define(Key::new("batch", Type::Int).default("7"))
        .define(Key::new("bad", Type::Long).default("-1"))
        .define(Key::new("unreadable", Type::Long).default("-1"))
        .define(Key::new("large", Type::Long).default("-1"))
        .define(Key::new("password", Type::Password).optional());

    let collect = ConfigDef::new();
    let (world, sources) = (world.clone(), world.clone());
    let connectors = vec![
        ConnectorPlugin::source("org.example.NumbersConnector", numbers, move |config| {
            if config
                .settings()
                .get("password")
                .is_some_and(|password| password == "[hidden]")
            {
                return Err(Error::new("this is not the password"));
            }
            Ok(Numbers::new(config, sources.clone()))
        }),
        ConnectorPlugin::sink("org.example.CollectConnector", collect, move |_| {
            Ok(Collect(world.clone()))
        }),
    ];

    let empty = ConfigDef::new;
    Catalogue {
        connectors,
        converters: vec![Plugin::new("org.example.TextConverter", empty(), |_| {
            let text: Box<dyn Converter> = Box::new(Text);
            Ok(text)
        })],
        header_converters: vec![Plugin::new(
            "org.example.TextHeaderConverter",
            empty(),
            |_| {
                let text: Box<dyn HeaderConverter> = Box::new(Text);
                Ok(text)
            },
        )],
        ..Catalogue::default()
    }
}

/// Returns the numbers from 0 up to a count, and then waits.
struct Numbers {
    topic: Arc<str>,
    next: u64,
    count: u64,
    batch: u64,
    /// A number that is no text, so that it cannot be converted.
    bad: i64,
    /// A number that cannot be read.
    unreadable: i64,
    /// A number with so many zeros in front that no topic takes it.
    large: i64,
    partition: SourcePartition,
    accepted: AcceptedLosses,
    world: Arc<World>,
}

impl Drop for Numbers {
    fn drop(&mut self) {
        if self.world.ends_slowly.load(SeqCst) {
            std::thread::sleep(Duration::from_millis(300));
        }
        let mut running = self.world.running.lock().unwrap();
        let own = running
            .iter()
            .position(|topic| *topic == self.topic)
            .unwrap();
        running.swap_remove(own);
    }
}

impl Numbers {
    fn new(config: &Config, world: Arc<World>) -> Self {
        let number = |key| config.int(key).try_into().unwrap();
        let partition = Arc::new([("of".to_owned(), "numbers".into())].into());
        let topic: Arc<str> = config.string("topic").into();
        world.running.lock().unwrap().push(topic.clone());

        let count = number("count");
        let batch = number("batch");
        let bad = config.int("bad");
        let unreadable = config.int("unreadable");
        let large = config.int("large");
        Self {
            topic,
            next: 0,
            count,
            batch,
            bad,
            unreadable,
            large,
            partition,
            accepted: AcceptedLosses::default(),
            world,
        }
    }
}

impl SourceTask for Numbers {
    fn start<'a>(&'a mut self, from: &'a SourceOffsets) -> Step<'a, Result<()>> {
        self.next = from
            .get(&self.partition)
            .map_or(0, |offset| offset["next"].as_u64().unwrap());
        let gap = self.world.has_gap.load(SeqCst).then(|| {
            self.accepted
                .check(&self.next.to_string(), "numbers are missing")
        });
        Box::pin(async { gap.unwrap_or(Ok(())) })
    }

    fn accept_losses(&mut self, accepted: &AcceptedLosses) {
        self.accepted = accepted.clone();
    }

    fn waits_for(&self) -> Option<String> {
        (self.next >= self.count).then(|| "a larger count".to_owned())
    }

    fn poll(&mut self, _: ByteCount) -> Step<'_, Result<Vec<SourceRecord>>> {
        Box::pin(async move {
            if self.next >= self.count {
                tokio::time::sleep(Duration::from_millis(50)).await;
                return Ok(Vec::new());
            }

            let unreadable = u64::try_from(self.unreadable).unwrap_or(u64::MAX);
            let mut end = self.count.min(self.next + self.batch);
            if (self.next + 1..end).contains(&unreadable) {
                end = unreadable;
            }

            let value = |number: u64| match i64::try_from(number) {
                Ok(bad) if bad == self.bad => Value::Int64(bad),
                Ok(large) if large == self.large => Value::string("0".repeat(2_000_000)),
                _ => Value::string(number.to_string()),
            };
            let record = |number: u64| SourceRecord {
                record: Record::new(self.topic.clone(), Data::schemaless(value(number))),
                partition: self.partition.clone(),
                offset: Some([("next".to_owned(), (number + 1).into())].into()),
            };
            if self.next == unreadable {
                self.next += 1;
                return Err(Error::new("a number that cannot be read").about(record(unreadable)));
            }

            let records = (self.next..end).map(record).collect();
            self.next = end;
            Ok(records)
        })
    }
}

struct Collect(Arc<World>);

impl SinkTask for Collect {
    fn identify_records(&mut self, fingerprints: &mut dyn Iterator<Item = Fingerprint>) {
        self.0.fingerprints.lock().unwrap().extend(fingerprints);
    }

    fn last_written(&self, _: &TopicPartition) -> Option<Fingerprint> {
        *self.0.last_written.lock().unwrap()
    }

    fn restore(&mut self, _: &TopicPartition, committed: &CommittedPosition) {
        self.0
            .last_written
            .lock()
            .unwrap()
            .take_if(|_| committed.is_truncated);
    }

    fn put<'a>(&'a mut self, records: &'a [SinkRecord]) -> Step<'a, Result<SinkReply>> {
        Box::pin(async move {
            let world = &self.0;
            assert!(!world.panics.load(SeqCst), "the sink has an error");
            if world.hangs.load(SeqCst) {
                std::future::pending::<()>().await;
            }
            if world.is_away.load(SeqCst) {
                return Err(Error::retriable("the database is away"));
            }

            let mut reply = SinkReply::default();
            if let Some(first) = records.first()
                && let Some(last) = self
                    .last_written(&first.at)
                    .filter(|last| last.offset >= first.offset)
            {
                reply.rewind.insert(first.at.clone(), last.offset + 1);
                return Ok(reply);
            }

            for (place, record) in records.iter().enumerate() {
                let number = record.record.value.value.as_str().unwrap().parse().unwrap();
                if world.bad.lock().unwrap().contains(&number) {
                    reply.rejected.push((place, Error::new("a bad number")));
                } else {
                    world.taken.lock().unwrap().push(number);
                }
            }

            while world.is_slow.load(SeqCst) {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            Ok(reply)
        })
    }
}

/// Texts in UTF-8. The text `unreadable` cannot be converted.
struct Text;

fn encode(data: &Data) -> Result<Option<Bytes>> {
    match data.value.as_str() {
        None if !data.value.is_null() => Err(Error::new("this is no text")),
        text => Ok(text.map(|text| Bytes::copy_from_slice(text.as_bytes()))),
    }
}

fn decode(bytes: Option<&Bytes>) -> Result<Data> {
    let Some(bytes) = bytes else {
        return Ok(Data::null());
    };
    match std::str::from_utf8(bytes) {
        Ok(text) if text != "unreadable" => Ok(Data::schemaless(Value::string(text))),
        _ => Err(Error::new("this is no text")),
    }
}

impl Converter for Text {
    fn encode(&self, _: &str, data: &Data) -> Result<Option<Bytes>> {
        encode(data)
    }

    fn decode(&self, _: &str, bytes: Option<&Bytes>) -> Result<Data> {
        decode(bytes)
    }
}

impl HeaderConverter for Text {
    fn encode(&self, _: &str, header: &Header) -> Result<Option<Bytes>> {
        encode(&header.value)
    }

    fn decode(&self, _: &str, _: &str, bytes: Option<&Bytes>) -> Result<Data> {
        decode(bytes)
    }
}
