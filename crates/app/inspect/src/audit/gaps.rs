//! Pure: finds lost and repeated entries by their numbers.
//!
//! An event with the number `n` covers the range from `n - 1` to `n`, and a marker only the point
//! `n`. Ranges that touch are merged, so a run without a loss is one range, in whichever order its
//! entries come.
use super::{Entry, SILENCE_MS};
use serde::Serialize;
use std::collections::BTreeMap;
use telemetry::audit::Marker;

/// Entries that the topic lacks, or may lack.
#[derive(Debug, Serialize)]
#[non_exhaustive]
pub struct Gap {
    /// The start of the time that they are from, in milliseconds since 1970.
    pub from_ms: i64,
    /// The end of that time.
    pub to_ms: i64,
    /// Their number, if it is known.
    pub missing: Option<i64>,
    /// Says what is missing, and of which server.
    pub message: String,
}

/// What has been read of each run of a server.
#[derive(Default)]
pub(super) struct Runs {
    by_id: BTreeMap<String, Run>,
    /// The gaps that servers have reported themselves.
    reported: Vec<Gap>,
    /// The number of records that are no entries, and the times of the first and the last.
    unreadable: Option<(i64, i64, i64)>,
}

#[derive(Default)]
struct Run {
    server: String,
    /// By their start.
    ranges: BTreeMap<i64, Range>,
    has_stopped: bool,
}

#[derive(Clone, Copy)]
struct Range {
    start: i64,
    end: i64,
    from_ms: i64,
    to_ms: i64,
}

impl Runs {
    /// Returns whether the entry is an event of a client, and comes for the first time.
    pub(super) fn add(&mut self, entry: &Entry) -> bool {
        let new_run = || Run {
            server: entry.text("server").to_owned(),
            ..Run::default()
        };
        let run = self
            .by_id
            .entry(entry.text("run").to_owned())
            .or_insert_with(new_run);
        let marker = Marker::parse(entry.text("event"));
        let end = entry.sequence();
        let time_ms = entry.time_ms();
        run.has_stopped |= marker == Some(Marker::Stop);

        let is_repeated = run
            .ranges
            .range(..end)
            .next_back()
            .is_some_and(|(_, known)| known.end >= end);
        run.cover(Range {
            start: end - i64::from(marker.is_none()),
            end,
            from_ms: time_ms,
            to_ms: time_ms,
        });
        if marker.is_some() || is_repeated {
            return false;
        }

        if let Ok(count @ 1..) = entry.text("over_limit").parse::<i64>() {
            let server = &run.server;
            let kind = entry.text("kind");
            let time = time(time_ms);
            let message = format!(
                "{server} left out {count} of its `{kind}` events before {time}, because there \
                 were too many"
            );
            self.reported.push(Gap {
                from_ms: time_ms - SILENCE_MS,
                to_ms: time_ms,
                missing: Some(count),
                message,
            });
        }
        entry.text("event") != "left_out"
    }

    pub(super) fn add_unreadable(&mut self, time_ms: i64) {
        let (count, from_ms, to_ms) = self.unreadable.unwrap_or((0, time_ms, time_ms));
        self.unreadable = Some((count + 1, from_ms.min(time_ms), to_ms.max(time_ms)));
    }

    pub(super) fn into_gaps(mut self, now_ms: i64) -> Vec<Gap> {
        let mut gaps = std::mem::take(&mut self.reported);
        for (id, run) in &self.by_id {
            for (before, after) in run.ranges.values().zip(run.ranges.values().skip(1)) {
                let server = &run.server;
                let first = before.end + 1;
                let last = after.start;
                let from_ms = before.to_ms;
                let to_ms = after.from_ms;
                let from = time(from_ms);
                let to = time(to_ms);
                let message = format!(
                    "entries {first} to {last} of {server} are missing between {from} and {to}; \
                     its log has them with run={id}"
                );
                gaps.push(Gap {
                    from_ms,
                    to_ms,
                    missing: Some(last - before.end),
                    message,
                });
            }
            gaps.extend(self.open_end(id, run, now_ms));
        }

        if let Some((count, from_ms, to_ms)) = self.unreadable {
            let message = format!(
                "{count} of the records between {} and {} cannot be read",
                time(from_ms),
                time(to_ms)
            );
            gaps.push(Gap {
                from_ms,
                to_ms,
                missing: None,
                message,
            });
        }

        if self.by_id.is_empty() {
            let message = "no server has written to the topic in this period".to_owned();
            gaps.push(Gap {
                from_ms: 0,
                to_ms: now_ms,
                missing: None,
                message,
            });
        }
        gaps
    }

    /// Returns the gap after a run that was killed or cut off.
    fn open_end(&self, id: &str, run: &Run, now_ms: i64) -> Option<Gap> {
        let last = run
            .ranges
            .values()
            .next_back()
            .filter(|_| !run.has_stopped)?;
        let of_server = self
            .by_id
            .values()
            .filter(|other| other.server == run.server);
        let starts = of_server.filter_map(|other| Some(other.ranges.values().next()?.from_ms));
        let restart = starts.filter(|start| *start > last.to_ms).min();
        let to_ms = restart.or((now_ms - last.to_ms > SILENCE_MS).then_some(now_ms))?;
        let server = &run.server;
        let number = last.end;
        let time = time(last.to_ms);
        let message = format!(
            "{server} went silent after entry {number} at {time}; its log may have more with \
             run={id}"
        );
        Some(Gap {
            from_ms: last.to_ms,
            to_ms,
            missing: None,
            message,
        })
    }
}

impl Run {
    fn cover(&mut self, mut range: Range) {
        while let Some((_, &other)) = self.ranges.range(..=range.end).next_back()
            && other.end >= range.start
        {
            self.ranges.remove(&other.start);
            range = Range {
                start: range.start.min(other.start),
                end: range.end.max(other.end),
                from_ms: range.from_ms.min(other.from_ms),
                to_ms: range.to_ms.max(other.to_ms),
            };
        }
        self.ranges.insert(range.start, range);
    }
}

fn time(ms: i64) -> String {
    jiff::Timestamp::from_second(ms / 1000).map_or_else(|_| ms.to_string(), |time| time.to_string())
}
