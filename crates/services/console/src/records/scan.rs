//! Searches ranges of offsets in rounds. Each round reads a window of every partition, and sends
//! what matches.
//!
//! The first window is just wide enough for a page without a filter. While too few records match,
//! windows grow.
use super::{
    Reader,
    cursor::{Cursor, Direction},
    line,
    page::Page,
    scanner::{self, MatchedRecord, Scanner},
};
use crate::error::{Error, Result};
use client::consumer::End;
use serde_json::json;
use std::time::{Duration, Instant};

/// A response ends after the round in which this time has passed. The page continues with its
/// cursor.
const TIME_BUDGET: Duration = Duration::from_secs(20);
/// Maximum time without a batch.
const STALL_TIMEOUT: Duration = Duration::from_secs(15);
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);
/// Windows stop growing when a round reads this many records. Those of a compacted log can have far
/// more offsets.
const ROUND_RECORDS: u64 = 250_000;
const MAX_WIDTH: i64 = 1 << 26;

/// Returns why the search has ended.
pub(super) async fn search(
    reader: &Reader,
    mut scanner: Box<Scanner>,
    mut cursor: Cursor,
    direction: Direction,
    mut limit: usize,
) -> Result<&'static str> {
    let started = Instant::now();
    let total = cursor.len().max(1);

    // Up to every second offset is the marker of a transaction.
    let mut width = 2 * limit as i64;
    loop {
        let done = |cursor: &Cursor| Some(1.0 - cursor.len() as f64 / total as f64);
        let window = cursor.window(direction, width);
        let scanned = scanner.scanned;
        let mut page = Page::new(window.clone(), direction, limit);
        if !window.is_empty() {
            (scanner, page) =
                read_window(reader, scanner, page, &window, width, done(&cursor)).await?;
        }

        page.hold_back(&cursor.beyond(direction, &window));
        let may_grow = !page.is_too_large && scanner.scanned - scanned < ROUND_RECORDS;
        // What the page does not cover is read again, and counts then.
        scanner.scanned = scanned + page.searched();

        let (records, covered) = page.finish();
        limit -= records.len();
        cursor.advance(direction, &covered);
        let lines;
        (scanner, lines) = scanner.render(records).await?;

        let position = line(&json!({ "cursor": cursor.to_string() }));
        reader
            .send(lines + &position + &scanner.progress(done(&cursor), 0))
            .await;
        if cursor.is_empty() {
            return Ok("complete");
        } else if limit == 0 {
            return Ok("limit");
        } else if started.elapsed() > TIME_BUDGET {
            return Ok("time");
        } else if may_grow {
            width = MAX_WIDTH.min(width * 8);
        }
    }
}

async fn read_window(
    reader: &Reader,
    mut scanner: Box<Scanner>,
    mut page: Page<MatchedRecord>,
    window: &Cursor,
    width: i64,
    done: Option<f64>,
) -> Result<(Box<Scanner>, Page<MatchedRecord>)> {
    let fetch_bytes = (width * 512).clamp(64 << 10, 1 << 20) as i32;
    let mut consumer = reader.consumer(window, fetch_bytes, End::Latest).await?;
    let mut last_batch = Instant::now();
    let mut last_progress = Instant::now();
    while !consumer.assignment().is_empty() && !consumer.is_finished() {
        let batches = scanner::next_chunk(&mut consumer, PROGRESS_INTERVAL).await?;
        if batches.is_empty() && last_batch.elapsed() > STALL_TIMEOUT {
            return Err(Error::unavailable(format!(
                "the brokers have sent no records for {STALL_TIMEOUT:?}"
            )));
        }

        let positions: Vec<_> = batches
            .iter()
            .map(|it| (it.at.clone(), it.position_behind().offset))
            .collect();
        (scanner, page) = scanner.scan(page, batches).await?;
        for (at, offset) in positions {
            last_batch = Instant::now();
            if !page.wants_from(at.partition, offset) {
                consumer.unassign(&at);
            }
        }

        if last_progress.elapsed() > PROGRESS_INTERVAL {
            reader.send(scanner.progress(done, 0)).await;
            last_progress = Instant::now();
        }
    }
    Ok((scanner, page))
}
