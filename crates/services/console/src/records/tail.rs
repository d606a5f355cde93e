//! Follows a topic. Of the records that match within a moment, the newest are sent and the others
//! are counted.
use super::{
    Reader,
    cursor::{Cursor, Direction},
    line,
    page::Page,
    scanner::{self, Scanner},
};
use crate::error::Result;
use client::{OnUnknownTopic, consumer::End};
use serde_json::json;
use std::time::{Duration, Instant};

const TICK: Duration = Duration::from_millis(250);
/// A consumer waits for a cluster without end, so a quiet tail checks this often that the topic is
/// still there.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Sends at most `limit` records for each tick, the newest first. It returns only with an error.
pub(super) async fn follow(
    reader: &Reader,
    mut scanner: Box<Scanner>,
    mut cursor: Cursor,
    limit: usize,
) -> Result<&'static str> {
    let mut consumer = reader.consumer(&cursor, 1 << 20, End::Never).await?;
    let mut sent = 0;
    let mut last_check = Instant::now();
    loop {
        let deadline = Instant::now() + TICK;
        let scanned = scanner.scanned;
        let mut page = Page::new(cursor.clone(), Direction::Backward, limit);
        while let Some(remaining) = deadline.checked_duration_since(Instant::now()) {
            let batches = scanner::next_chunk(&mut consumer, remaining).await?;
            if batches.is_empty() {
                tokio::time::sleep_until(deadline.into()).await;
                break;
            }
            batches
                .iter()
                .for_each(|it| cursor.set(it.at.partition, it.position_behind().offset..i64::MAX));
            (scanner, page) = scanner.scan(page, batches).await?;
        }

        let is_quiet = scanner.scanned == scanned;
        if last_check.elapsed() > CHECK_INTERVAL {
            if is_quiet {
                reader
                    .cluster
                    .fresh_topic(&reader.topic, OnUnknownTopic::Fail)
                    .await?;
            }
            scanner.view.decoder.forget_failures();
            last_check = Instant::now();
        } else if is_quiet {
            continue;
        }

        let (records, _) = page.finish();
        sent += records.len() as u64;
        let lines;
        (scanner, lines) = scanner.render(records).await?;

        let position = line(&json!({ "cursor": cursor.to_string() }));
        reader
            .send(lines + &position + &scanner.progress(None, scanner.matched - sent))
            .await;
    }
}
