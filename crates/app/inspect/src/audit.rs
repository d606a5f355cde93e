//! Searches the audit topic, and finds the entries that it lacks.
//!
//! A search reads from the start of its period to the end of the topic, because an outage can delay
//! an entry for any time. Gaps are found before filters apply: nobody knows what a lost entry said.
mod gaps;
#[cfg(test)]
mod tests;

pub use gaps::Gap;

use base::ColdSort;
use client::{
    Admin, Cluster, Consumer, ErrorCode, TopicPartition,
    consumer::{self, End, OnOutOfRange, Start},
};
use gaps::Runs;
use serde::Serialize;
use serde_json::{Map, Value};
use std::{collections::VecDeque, net::IpAddr, pin::Pin};
use telemetry::audit::{HEARTBEAT_INTERVAL, TOPIC};

/// A server that has written nothing for this long has ended, or is cut off.
const SILENCE_MS: i64 = 3 * HEARTBEAT_INTERVAL.as_millis() as i64;

/// Which entries to find. They must meet all conditions.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Search {
    /// The earliest time, in milliseconds since 1970.
    pub since_ms: Option<i64>,
    /// The latest time.
    pub until_ms: Option<i64>,
    /// A principal, with or without its type.
    pub user: Option<String>,
    /// The address of the client.
    pub address: Option<IpAddr>,
    /// The kind, such as `denial`.
    pub event: Option<String>,
    /// A part of any field, in any case.
    pub text: Option<String>,
    /// The maximum number of entries. The latest are kept.
    pub limit: usize,
}

/// What a search has found.
#[derive(Debug, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// The oldest comes first.
    pub entries: Vec<Entry>,
    /// The number of entries that match, also beyond the limit.
    pub matches: usize,
    /// What is missing in the period. The oldest comes first.
    pub gaps: Vec<Gap>,
}

/// A record of the topic, with all its fields.
#[derive(Debug, Serialize)]
pub struct Entry(Map<String, Value>);

/// Why a search fails.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The topic does not exist.
    #[error(
        "this cluster has no audit topic; set `mainstem.audit.topic.enable=true` on its servers"
    )]
    NoTopic,
    /// A request failed.
    #[error(transparent)]
    Client(client::Error),
}

impl From<client::Error> for Error {
    fn from(error: client::Error) -> Self {
        let is_missing = matches!(error, client::Error::UnknownTopic(_))
            || error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        if is_missing {
            Self::NoTopic
        } else {
            Self::Client(error)
        }
    }
}

impl Entry {
    fn parse(value: &[u8]) -> Option<Self> {
        let Value::Object(fields) = serde_json::from_slice(value).ok()? else {
            return None;
        };
        let entry = Self(fields);
        (entry.time_ms() >= 0 && entry.sequence() >= 0 && !entry.text("run").is_empty())
            .then_some(entry)
    }

    /// Returns a field such as `principal`. It is empty if the entry lacks it.
    pub fn text(&self, field: &str) -> &str {
        self.0
            .get(field)
            .and_then(Value::as_str)
            .unwrap_or_default()
    }

    /// Returns the time on its server, in milliseconds since 1970.
    pub fn time_ms(&self) -> i64 {
        self.0.get("time").and_then(Value::as_i64).unwrap_or(-1)
    }

    /// Returns its number within the run of its server.
    pub fn sequence(&self) -> i64 {
        self.0.get("sequence").and_then(Value::as_i64).unwrap_or(-1)
    }
}

impl Search {
    /// Returns a search without conditions.
    pub fn latest(limit: usize) -> Self {
        Self {
            since_ms: None,
            until_ms: None,
            user: None,
            address: None,
            event: None,
            text: None,
            limit,
        }
    }

    /// Reads the topic. That needs Read on it, and no group.
    pub fn run<'a>(
        &'a self,
        cluster: &'a Cluster,
    ) -> Pin<Box<dyn Future<Output = Result<Report, Error>> + Send + 'a>> {
        Box::pin(async move {
            Admin::new(cluster).describe_topic(TOPIC).await?;
            let config = consumer::Config {
                on_out_of_range: OnOutOfRange::Earliest,
                ..consumer::Config::default()
            };
            let mut consumer = Consumer::new(cluster, config);
            let mut scan = Scan::new(self);

            // Each server that ran at the start of the period has an entry shortly before it.
            let start = self.since_ms.map_or(Start::Earliest, |ms| {
                Start::Timestamp(ms.saturating_sub(SILENCE_MS).max(0))
            });
            let now_ms = jiff::Timestamp::now().as_millisecond();
            consumer
                .assign(&[(TopicPartition::new(TOPIC, 0), start)], End::Latest)
                .await?;

            while let Some(record) = consumer.next().await? {
                scan.add(
                    record.timestamp,
                    record.value.as_deref().unwrap_or_default(),
                );
            }
            Ok(scan.finish(now_ms))
        })
    }

    fn overlaps(&self, from_ms: i64, to_ms: i64) -> bool {
        self.since_ms.is_none_or(|since| since <= to_ms)
            && self.until_ms.is_none_or(|until| from_ms <= until)
    }

    fn matches(&self, entry: &Entry) -> bool {
        let principal = entry.text("principal");
        let is_user = |user: &str| {
            principal == user
                || principal
                    .split_once(':')
                    .is_some_and(|(_, name)| name == user)
        };
        let has_text = |text: &str| {
            let text = text.to_lowercase();
            entry
                .0
                .values()
                .filter_map(Value::as_str)
                .any(|value| value.to_lowercase().contains(&text))
        };
        self.overlaps(entry.time_ms(), entry.time_ms())
            && self
                .event
                .as_deref()
                .is_none_or(|event| event == entry.text("event"))
            && self
                .address
                .is_none_or(|address| entry.text("address").parse() == Ok(address.to_canonical()))
            && self.user.as_deref().is_none_or(is_user)
            && self.text.as_deref().is_none_or(has_text)
    }
}

/// A search in progress.
struct Scan<'a> {
    search: &'a Search,
    runs: Runs,
    entries: VecDeque<Entry>,
    matches: usize,
}

impl<'a> Scan<'a> {
    fn new(search: &'a Search) -> Self {
        Self {
            search,
            runs: Runs::default(),
            entries: VecDeque::new(),
            matches: 0,
        }
    }

    fn add(&mut self, timestamp: i64, value: &[u8]) {
        let Some(entry) = Entry::parse(value) else {
            return self.runs.add_unreadable(timestamp);
        };
        if self.runs.add(&entry) && self.search.matches(&entry) {
            self.matches += 1;
            self.entries.push_back(entry);
            if self.entries.len() > self.search.limit {
                self.entries.pop_front();
            }
        }
    }

    fn finish(self, now_ms: i64) -> Report {
        let mut entries = Vec::from(self.entries);
        let mut gaps = self.runs.into_gaps(now_ms);
        entries.cold_sort_by(|left, right| left.time_ms().cmp(&right.time_ms()));
        gaps.retain(|gap| self.search.overlaps(gap.from_ms, gap.to_ms));
        gaps.cold_sort_by(|left, right| left.from_ms.cmp(&right.from_ms));
        Report {
            entries,
            matches: self.matches,
            gaps,
        }
    }
}
