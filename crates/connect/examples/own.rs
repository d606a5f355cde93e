//! A worker with a source and a sink of its own: a clock, and a sink that prints. It needs a broker at localhost:9092.
//!
//! `cargo run -p mainstem-connect --example own`
use client::ByteCount;
use mainstem_connect::{
    Connect, Result,
    catalogue::{Catalogue, ConnectorPlugin},
    config_def::{Config, ConfigDef, Key, Settings, Type},
    connector::{SinkReply, SinkTask, SourceTask, Step},
    record::{Record, SinkRecord, SourceRecord},
};
use schema::data::Data;
use std::time::{Duration, SystemTime};

struct Clock(Config);

impl SourceTask for Clock {
    fn poll(&mut self, _room: ByteCount) -> Step<'_, Result<Vec<SourceRecord>>> {
        Box::pin(async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            let now = format!("{:?}", SystemTime::now());
            let record = Record::new(self.0.string("topic"), Data::schemaless(now.as_str()));
            Ok(vec![SourceRecord {
                record,
                partition: Default::default(),
                offset: None,
            }])
        })
    }
}

struct Printer;

impl SinkTask for Printer {
    fn put<'a>(&'a mut self, records: &'a [SinkRecord]) -> Step<'a, Result<SinkReply>> {
        records
            .iter()
            .for_each(|record| println!("{}", record.record.value));
        Box::pin(async { Ok(SinkReply::default()) })
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    let topic = ConfigDef::new().define(Key::new("topic", Type::String));
    let catalogue = Catalogue::new(vec![
        ConnectorPlugin::source("Clock", topic, |config| Ok(Clock(config.clone()))),
        ConnectorPlugin::sink("Printer", ConfigDef::new(), |_| Ok(Printer)),
    ]);
    let worker = Connect::start(catalogue, &Settings::new())?;
    for (name, settings) in [
        ("in", [("connector.class", "Clock"), ("topic", "time")]),
        ("out", [("connector.class", "Printer"), ("topics", "time")]),
    ] {
        let settings = settings.map(|(key, value)| (key.to_owned(), value.to_owned()));
        worker
            .put(name, settings.into())
            .await
            .map_err(|problem| mainstem_connect::Error::new(problem.to_string()))?;
    }
    std::future::pending().await
}
