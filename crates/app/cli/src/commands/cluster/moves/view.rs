//! Shows a plan of moves, and their progress.
use crate::{
    output::{Column, Document, Grid, Row, Section, joined, or_dash},
    progress,
};
use balance::{Load, Progress};
use base::{ColdSort, NodeId};
use inspect::moves::Proposal;
use serde::Serialize;
use std::{
    collections::BTreeMap,
    io::{self, IsTerminal, Write as _},
    num::NonZeroU64,
    time::{Duration, Instant},
};
use terminal::{byte_size, counted};

/// A table shows the largest moves only. The other formats have all.
const MAX_TABLE_MOVES: usize = 20;
/// Time between two lines about the progress where there is no terminal.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug, Serialize)]
pub(super) struct PlanDocument {
    bytes: u64,
    throttle: Option<NonZeroU64>,
    /// The least time that the throttle allows.
    min_seconds: Option<u64>,
    brokers: Vec<Broker>,
    moves: Vec<Move>,
}

#[derive(Debug, Serialize)]
struct Broker {
    id: i32,
    rack: Option<String>,
    state: &'static str,
    before: Share,
    after: Share,
}

#[derive(Debug, Serialize)]
struct Share {
    replicas: usize,
    leaders: usize,
    bytes: u64,
}

#[derive(Debug, Serialize)]
struct Move {
    topic: String,
    partition: i32,
    from: Vec<i32>,
    to: Vec<i32>,
    bytes: u64,
}

impl PlanDocument {
    pub(super) fn of(proposal: &Proposal, throttle: Option<NonZeroU64>) -> Self {
        let cluster = proposal.cluster();
        let plan = proposal.plan();
        let before = cluster.loads();
        let after = plan.loads_after(cluster);
        let share = |load: Load| Share {
            replicas: load.replicas,
            leaders: load.leaders,
            bytes: load.bytes,
        };
        let broker = |(id, load): (NodeId, Load)| {
            let known = cluster.brokers.get(&id);
            let state = match known {
                None => "gone",
                Some(broker) if !broker.is_alive => "down",
                Some(broker) if broker.is_draining => "draining",
                Some(broker) if broker.in_maintenance => "maintenance",
                Some(_) => "serving",
            };

            let rack = known.and_then(|broker| broker.rack.clone());
            let after = after.get(&id).copied().unwrap_or_default();
            Broker {
                id: id.0,
                rack,
                state,
                before: share(load),
                after: share(after),
            }
        };

        let numbers = |ids: &[NodeId]| ids.iter().map(|id| id.0).collect();
        let moves = plan.moves.iter().map(|planned| Move {
            topic: planned.partition.topic.to_string(),
            partition: planned.partition.index,
            from: numbers(&planned.from),
            to: numbers(&planned.to),
            bytes: planned.bytes(),
        });

        let mut incoming: BTreeMap<NodeId, u64> = BTreeMap::new();
        for planned in &plan.moves {
            planned
                .added()
                .for_each(|id| *incoming.entry(id).or_default() += planned.size);
        }

        let min_seconds = throttle.map(|rate| incoming.into_values().max().unwrap_or(0) / rate);
        let brokers = before.into_iter().map(broker).collect();
        Self {
            bytes: plan.bytes(),
            throttle,
            min_seconds,
            brokers,
            moves: moves.collect(),
        }
    }
}

impl Document for PlanDocument {
    fn name(&self) -> String {
        self.moves
            .iter()
            .map(Row::name)
            .collect::<Vec<_>>()
            .join(" ")
    }

    fn sections(&self) -> Vec<Section> {
        let mut sections = vec![Section::Grid(Grid::of(&self.brokers))];
        let mut largest: Vec<&Move> = self
            .moves
            .iter()
            .filter(|planned| planned.copies())
            .collect();
        let copying = largest.len();
        largest.cold_sort_by_key(|planned| std::cmp::Reverse(planned.bytes));
        largest.truncate(MAX_TABLE_MOVES);

        let mut fields = vec![("new replicas", counted(copying as u64, "partition"))];
        if copying > largest.len() {
            fields[0].1 +=
                &format!("; the {MAX_TABLE_MOVES} largest are shown, and `-o yaml` has all");
        }

        fields.push((
            "new order only",
            counted((self.moves.len() - copying) as u64, "partition"),
        ));
        if copying > 0 {
            sections.push(Section::Grid(Grid::of(largest)));
            fields.push(("to copy", byte_size(self.bytes)));
            let limit = self.throttle.zip(self.min_seconds).map(|(rate, seconds)| {
                let duration = if seconds == 0 {
                    String::new()
                } else {
                    format!(", so at least {}", time(seconds))
                };
                format!("{}/s for each broker{duration}", byte_size(rate.get()))
            });
            fields.push(("throttle", limit.unwrap_or_else(|| "none".to_owned())));
        }

        sections.push(Section::Fields(fields));
        sections
    }
}

impl Move {
    fn copies(&self) -> bool {
        self.from.len() != self.to.len() || self.to.iter().any(|id| !self.from.contains(id))
    }
}

fn change(before: String, after: &str) -> String {
    if before == after {
        before
    } else {
        format!("{before} -> {after}")
    }
}

impl Row for Broker {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::number("BROKER", |b| b.id.to_string()),
        Column::text("RACK", |b| or_dash(b.rack.as_ref())),
        Column::text("STATE", |b| b.state.to_owned()),
        Column::number("REPLICAS", |b| {
            change(b.before.replicas.to_string(), &b.after.replicas.to_string())
        }),
        Column::number("LEADERS", |b| {
            change(b.before.leaders.to_string(), &b.after.leaders.to_string())
        }),
        Column::number("SIZE", |b| {
            change(byte_size(b.before.bytes), &byte_size(b.after.bytes))
        }),
    ];

    fn name(&self) -> String {
        self.id.to_string()
    }
}

impl Row for Move {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("PARTITION", Row::name),
        Column::text("FROM", |m| joined(&m.from)),
        Column::text("TO", |m| joined(&m.to)),
        Column::number("COPIES", |m| byte_size(m.bytes)),
    ];

    fn name(&self) -> String {
        format!("{}-{}", self.topic, self.partition)
    }
}

fn time(seconds: u64) -> String {
    match seconds {
        ..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        _ => format!("{:.1} h", seconds as f64 / 3600.0),
    }
}

/// The progress on standard error: a line that is redrawn on a terminal, and otherwise a new line
/// from time to time.
pub(super) struct Bar {
    is_terminal: bool,
    /// When the first progress was shown, and the bytes that an earlier run had copied by then.
    start: Option<(Instant, u64)>,
    last_line: Instant,
}

impl Bar {
    pub(super) fn new() -> Self {
        Self {
            is_terminal: io::stderr().is_terminal(),
            start: None,
            last_line: Instant::now(),
        }
    }

    pub(super) fn show(&mut self, progress: Progress) {
        if progress.moves == 0 {
            return;
        }
        let (start, copied_before) = *self.start.get_or_insert((Instant::now(), progress.copied));
        let rate = progress.copied.saturating_sub(copied_before) as f64
            / start.elapsed().as_secs_f64().max(1.0);
        if self.is_terminal {
            let _ = write!(io::stderr(), "\r{}\u{1b}[K", line(progress, rate as u64));
        } else if self.last_line.elapsed() >= LOG_INTERVAL {
            self.last_line = Instant::now();
            note!("{}", line(progress, rate as u64));
        }
    }

    pub(super) fn note(&self, text: &str) {
        self.clear();
        note!("{text}");
    }

    pub(super) fn clear(&self) {
        if self.is_terminal {
            let _ = write!(io::stderr(), "\r\u{1b}[K");
        }
    }
}

fn line(progress: Progress, rate: u64) -> String {
    let Progress {
        moves,
        completed,
        skipped,
        bytes,
        copied,
        ..
    } = progress;

    // Each move counts as a few bytes, so that the bar also moves for empty partitions.
    const MOVE_BYTES: f64 = 65536.0;
    let share = (copied as f64 + (completed + skipped) as f64 * MOVE_BYTES)
        / (bytes as f64 + moves as f64 * MOVE_BYTES);
    let mut line = format!("{}  {completed}/{moves} moved", progress::bar(share));
    if let Some(seconds) = bytes.saturating_sub(copied).checked_div(rate) {
        line += &format!(
            ", {}, {}/s, {} left",
            byte_size(copied),
            byte_size(rate),
            time(seconds)
        );
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bar_shows_partitions_bytes_and_time() {
        let mut progress = Progress::default();
        (progress.moves, progress.completed) = (8, 4);
        assert_eq!(line(progress, 0), "[########--------]  50 %  4/8 moved");
        (progress.bytes, progress.copied) = (4 << 30, 1 << 30);
        assert_eq!(
            line(progress, 1 << 20),
            "[####------------]  25 %  4/8 moved, 1.0 GiB, 1.0 MiB/s, 51 min left"
        );
    }
}
