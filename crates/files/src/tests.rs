//! The connectors over a folder, without a worker. The suite `files` has the other stores, and
//! other people's readers and writers.

mod disruptions;
mod formats;
mod settings;
mod sink;
mod source;

use client::ByteCount;
use connect_api::{
    config_def::Settings,
    connector::SourceTask,
    plugin::{ConnectorPlugin, Task},
    record::{SourceOffsets, is_offset_tombstone},
};
use std::{
    path::Path,
    time::{Duration, Instant},
};

type Pairs<'a> = &'a [(&'a str, &'a str)];

fn plugin(class: &str) -> ConnectorPlugin {
    crate::all()
        .into_iter()
        .find(|plugin| {
            plugin
                .connector
                .class
                .ends_with(&format!(".{class}Connector"))
        })
        .unwrap()
}

/// Joins settings, and puts the folder in place of `DIR`.
fn settings(folder: &Path, parts: &[Pairs<'_>]) -> Settings {
    let pairs = parts.iter().copied().flatten();
    pairs
        .map(|(key, value)| {
            (
                (*key).to_owned(),
                value.replace("DIR", folder.to_str().unwrap()),
            )
        })
        .collect()
}

fn task(class: &str, settings: &Settings) -> Task {
    let plugin = plugin(class);
    plugin.connector.definition.review(settings).unwrap();
    plugin
        .task
        .create(&plugin.connector.definition, settings)
        .unwrap()
}

/// A source task, and a worker that commits at once.
struct Source {
    task: Box<dyn SourceTask>,
    offsets: SourceOffsets,
    /// Values as JSON, and errors with `!` before them.
    seen: Vec<String>,
}

impl Source {
    async fn start(class: &str, settings: &Settings, offsets: SourceOffsets) -> Self {
        let Task::Source(mut task) = task(class, settings) else {
            panic!("{class} is a source")
        };
        task.start(&offsets).await.unwrap();
        Self {
            task,
            offsets,
            seen: Vec::new(),
        }
    }

    async fn poll(&mut self) {
        let mut offsets = SourceOffsets::new();
        match self.task.poll(ByteCount::mib(1)).await {
            Ok(records) => {
                for record in records {
                    let value = &record.record.value;
                    self.seen.push(
                        file_io::format::json::to_text(value.schema.as_deref(), &value.value)
                            .unwrap(),
                    );
                    offsets.extend(record.offset.map(|offset| (record.partition, offset)));
                }
                offsets.extend(self.task.take_positions());
            }
            Err(mut error) => {
                self.seen.push(format!("!{error}"));
                offsets.extend(
                    error
                        .take_record()
                        .and_then(|record| Some((record.partition, record.offset?))),
                );
            }
        }

        self.task.delivered(&offsets).await.unwrap();
        self.offsets.extend(offsets);
        self.offsets
            .retain(|_, offset| !is_offset_tombstone(offset));
    }

    async fn until(&mut self, is_done: impl Fn(&Self) -> bool) {
        let started = Instant::now();
        while !is_done(self) {
            assert!(
                started.elapsed() < Duration::from_secs(60),
                "{:?} {:?}",
                self.seen,
                self.task.waits_for()
            );
            self.poll().await;
        }
    }

    fn status(&self) -> String {
        self.task.waits_for().unwrap_or_default()
    }
}
