//! Finds records in a topic, and follows it. It joins no group, and stops when the browser leaves.
//!
//! The response is a line of JSON for each of these events:
//!
//! | line | meaning |
//! |---|---|
//! | `{"start": {"tail", "held"}}` | the cursor from which a live tail continues after this search, and the offsets that open transactions hold back |
//! | `{"record": ...}` | a record that matches |
//! | `{"progress": ...}` | counts since the start of the response, and notes on what the filter could not judge |
//! | `{"cursor": ...}` | what remains to be read after all records so far. It is empty at the end of the topic |
//! | `{"warning": ...}` | a partition is left out |
//! | `{"end": ...}` | the last line: `limit`, `time` or `complete` |
//! | `{"error": ...}` | the last line after a failure |
//!
//! The server decodes, and sends keys and values as text. So the page never rounds a number of a
//! record.
mod cursor;
mod decode;
mod filter;
mod input;
pub(crate) mod mask;
mod page;
mod produce;
pub(crate) mod protobuf;
mod replay;
mod scan;
mod scanner;
mod tail;
mod view;

pub(crate) use produce::{formats, import, placement, produce};
pub(crate) use replay::replay;

use crate::{
    access::Access,
    api::integer,
    error::{Error, Result},
};
use axum::{
    body::Body,
    extract::{Path, Query},
    http::header,
    response::{IntoResponse, Response},
};
use base::CollectOrdered;
use client::{
    Cluster, Consumer, OnUnknownTopic, Topic, TopicPartition,
    admin::{IsolationLevel, OffsetSpec},
    consumer::{self, End, OnOutOfRange, Start},
};
use cursor::{Cursor, Direction};
use decode::{Form, Format};
use filter::Filter;
use futures_util::stream;
use inspect::dead_letters::History;
use scanner::Scanner;
use serde::Deserialize;
use serde_json::{Value, json};
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::mpsc;
use view::View;
use web::Operation;

const DEFAULT_LIMIT: usize = 50;
const MAX_LIMIT: usize = 500;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Origin {
    #[default]
    Newest,
    Oldest,
    Offset,
    Time,
    Live,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct Search {
    from: Origin,
    /// The offset, or the time in milliseconds.
    at: String,
    partition: Option<i32>,
    /// Continues an earlier response with the same `from`.
    cursor: Option<String>,
    limit: Option<usize>,
    key: Option<String>,
    text: Option<String>,
    #[serde(rename = "where")]
    condition: Option<String>,
    /// Leaves out the dead letters of other connectors, and marks those that were replayed.
    connector: Option<String>,
    key_format: Format,
    value_format: Format,
    header_format: Format,
    form: Form,
    /// Includes records of open and aborted transactions.
    uncommitted: bool,
    /// Does not cut long keys, values and headers.
    whole: bool,
}

pub(crate) async fn read(
    access: Access,
    Path(topic): Path<String>,
    Query(search): Query<Search>,
) -> Result<Response> {
    // The port ends a live tail when the caller loses this right.
    access
        .caller
        .require(&[Operation::Read.on_topic(topic.as_str())])
        .await?;

    let limit = search.limit.unwrap_or(DEFAULT_LIMIT);
    if !(1..=MAX_LIMIT).contains(&limit) {
        return Err(Error::bad_request(format!(
            "the limit must be from 1 to {MAX_LIMIT}, but is {limit}"
        )));
    }

    let mut scanner = Scanner::new(
        View::new(&access, &topic, &search)?,
        Filter::new(&search)?,
        search.whole,
    );
    if search.connector.is_some() && search.from != Origin::Live {
        // Reading a queue needs no right on the group of replays.
        scanner.replays = Box::pin(History::fetch_if_listed(&access.admin)).await;
    }

    let topic = access
        .cluster
        .fresh_topic(&topic, OnUnknownTopic::Fail)
        .await?;
    let isolation = if search.uncommitted {
        IsolationLevel::ReadUncommitted
    } else {
        IsolationLevel::ReadCommitted
    };
    let (lines, mut receiver) = mpsc::channel(4);
    let reader = Reader {
        cluster: access.cluster.clone(),
        topic: Arc::clone(&topic.name),
        isolation,
        lines,
    };
    let (cursor, first_lines) = Box::pin(first_cursor(&access, &topic, &search, isolation)).await?;
    access.caller.audit_read(&topic.name);

    let stopped = access.console.stopped();
    tokio::spawn(async move {
        let work = async {
            reader.send(first_lines).await;
            let direction = if search.from == Origin::Newest {
                Direction::Backward
            } else {
                Direction::Forward
            };
            let end = match search.from {
                Origin::Live => Box::pin(tail::follow(&reader, scanner, cursor, limit)).await,
                _ => Box::pin(scan::search(&reader, scanner, cursor, direction, limit)).await,
            };
            let last = end.map_or_else(
                |error| json!({ "error": error.message }),
                |end| json!({ "end": end }),
            );
            reader.send(line(&last)).await;
        };
        tokio::select! {
            () = work => {}
            () = reader.lines.closed() => {}
            () = stopped => {}
        }
    });

    let body = stream::poll_fn(move |context| {
        receiver
            .poll_recv(context)
            .map(|lines| lines.map(Ok::<_, !>))
    });
    Ok((
        [(header::CONTENT_TYPE, "application/x-ndjson")],
        Body::from_stream(body),
    )
        .into_response())
}

/// Returns the offsets to read, and the lines that begin the response.
async fn first_cursor(
    access: &Access,
    topic: &Topic,
    search: &Search,
    isolation: IsolationLevel,
) -> Result<(Cursor, String)> {
    if let Some(cursor) = &search.cursor {
        return Ok((cursor.parse()?, String::new()));
    }
    if let Some(partition) = search
        .partition
        .filter(|index| topic.partition(*index).is_none())
    {
        let (topic, partitions) = (topic.name.to_string(), topic.partitions.len());
        return Err(client::Error::UnknownPartition {
            topic,
            partition,
            partitions,
        }
        .into());
    }

    let chosen = topic
        .partitions
        .iter()
        .filter(|it| search.partition.is_none_or(|index| index == it.index));
    let (led, offline): (Vec<_>, Vec<_>) = chosen.partition(|partition| partition.leader.is_some());
    let led: Vec<_> = led
        .iter()
        .map(|it| TopicPartition::new(Arc::clone(&topic.name), it.index))
        .collect();
    let list = async |spec: OffsetSpec, isolation| {
        let specs = led.iter().map(|at| (at.clone(), spec)).collect_map();
        access
            .admin
            .list_offsets(&specs, isolation)
            .await
            .all::<BTreeMap<_, _>>()
    };

    // In this order, a record that arrives in between is not taken for one that is held back.
    let high_watermarks = list(OffsetSpec::Latest, IsolationLevel::ReadUncommitted).await?;
    let ends = list(OffsetSpec::Latest, isolation).await?;
    let (spec, lowest) = match search.from {
        Origin::Time => (
            OffsetSpec::Timestamp(integer("the time", &search.at)?.max(0)),
            0,
        ),
        Origin::Offset => (OffsetSpec::Earliest, integer("the offset", &search.at)?),
        Origin::Newest | Origin::Oldest | Origin::Live => (OffsetSpec::Earliest, 0),
    };

    let [mut cursor, mut tail, mut held] = <[Cursor; 3]>::default();
    for (at, start) in list(spec, isolation).await? {
        let end = ends.get(&at).and_then(|end| end.offset).unwrap_or(0);
        cursor.set(at.partition, start.offset.unwrap_or(end).max(lowest)..end);
        tail.set(at.partition, end..i64::MAX);
        held.set(
            at.partition,
            end..high_watermarks
                .get(&at)
                .and_then(|end| end.offset)
                .unwrap_or(0),
        );
    }

    let mut lines =
        line(&json!({ "start": { "tail": tail.to_string(), "held": held.to_string() } }));
    if !offline.is_empty() {
        let indexes: Vec<_> = offline
            .iter()
            .map(|partition| partition.index.to_string())
            .collect();
        let warning = format!(
            "these partitions have no leader, and are left out: {}",
            indexes.join(", ")
        );
        lines += &line(&json!({ "warning": warning }));
    }

    Ok((
        if search.from == Origin::Live {
            tail
        } else {
            cursor
        },
        lines,
    ))
}

fn line(event: &Value) -> String {
    format!("{event}\n")
}

/// The topic that a response reads, and the way to its browser.
struct Reader {
    cluster: Cluster,
    topic: Arc<str>,
    isolation: IsolationLevel,
    lines: mpsc::Sender<String>,
}

impl Reader {
    /// Waits while the browser is behind. The task ends by itself when the browser has left.
    async fn send(&self, lines: String) {
        if !lines.is_empty() {
            let _ = self.lines.send(lines).await;
        }
    }

    /// Returns a consumer at the start of each range.
    async fn consumer(&self, ranges: &Cursor, fetch_bytes: i32, end: End) -> Result<Consumer> {
        let config = consumer::Config {
            isolation: self.isolation,
            max_partition_bytes: fetch_bytes,
            max_bytes: 4 << 20,
            on_out_of_range: OnOutOfRange::Earliest,
            allow_auto_create_topics: false,
            ..consumer::Config::default()
        };

        let mut consumer = Consumer::new(&self.cluster, config);
        let start = |(partition, range): (i32, std::ops::Range<i64>)| {
            (
                TopicPartition::new(Arc::clone(&self.topic), partition),
                Start::Offset(range.start),
            )
        };
        let starts: Vec<_> = ranges.iter().map(start).collect();
        consumer.assign(&starts, end).await?;
        Ok(consumer)
    }
}
