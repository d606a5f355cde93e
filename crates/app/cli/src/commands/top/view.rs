//! Lays out what `top` shows, cut to the size of the screen. It uses no clock and no terminal.
use crate::output::or_dash;
use base::NodeId;
use client::admin::GroupState;
use inspect::{
    health::{Report, Status},
    top::{Broker, GroupRate, Monitor, NewRecords, Order, Sample, TopicRate},
    topics::is_platform_topic,
};
use std::collections::BTreeMap;
use terminal::{counted, visible};
use unicode_width::UnicodeWidthStr;

const KEYS: &str = "q: quit   r: sort by rate and lag   n: sort by name";

#[derive(Debug, Default)]
pub(super) struct View {
    monitor: Monitor,
    order: Order,
    failure: Option<String>,
    open_transactions: Option<usize>,
    marks: Marks,
    health: Report,
}

pub(super) type Marks = BTreeMap<NodeId, inspect::Mark>;

impl View {
    pub(super) fn update(&mut self, (sample, new_records): (Sample, NewRecords)) {
        self.monitor.update_counted(sample, new_records);
        self.failure = None;
    }

    pub(super) fn set_open_transactions(&mut self, count: Option<usize>) {
        self.open_transactions = count;
    }

    pub(super) fn set_marks(&mut self, marks: Marks) {
        self.marks = marks;
    }

    pub(super) fn set_health(&mut self, health: Report) {
        self.health = health;
    }

    /// Returns the status of each part, and at most so many findings.
    fn health_lines(&self, max_findings: usize) -> Vec<String> {
        let mut problems = self
            .health
            .findings
            .iter()
            .filter(|problem| problem.status != Status::Healthy);
        let mut lines =
            Vec::from_iter((!self.health.parts.is_empty()).then(|| self.health.summary()));

        for problem in problems.by_ref().take(max_findings) {
            let label = if problem.is_stale {
                "stale"
            } else {
                problem.status.name()
            };
            lines.push(format!(
                "{label:<9}{} {}",
                visible(&problem.finding.subject),
                visible(&problem.finding.what)
            ));
        }

        if let more @ 1.. = problems.count() {
            lines.push(format!("and {more} more, which `mainstem doctor` lists"));
        }
        lines
    }

    pub(super) fn fail(&mut self, line: String) {
        self.failure = Some(line);
    }

    pub(super) fn press(&mut self, key: u8) {
        match key {
            b'n' => self.order = Order::Name,
            b'r' => self.order = Order::Busiest,
            _ => {}
        }
    }

    /// Returns the whole view, without the line about keys.
    pub(super) fn snapshot(&self) -> Vec<String> {
        let mut lines = self.draw(usize::MAX, usize::MAX, false);
        lines.retain(|line| line != KEYS);
        lines
    }

    /// Lines of at most `width` characters, at most `height` of them.
    pub(super) fn draw(&self, width: usize, height: usize, colour: bool) -> Vec<String> {
        let health = self.health_lines(height / 5);
        let Some(now) = self.monitor.latest() else {
            let lines = [self.failure.as_deref().unwrap_or("loading")]
                .into_iter()
                .chain(health.iter().map(String::as_str));
            return lines.take(height).map(|line| cut(line, width)).collect();
        };

        let mut topics = self.monitor.topics(self.order);
        topics.retain(|line| !is_platform_topic(&line.topic.name));
        let groups = self.monitor.groups(self.order);
        let total: f64 = topics.iter().map(|line| line.rate).sum();
        let behind: i64 = groups
            .iter()
            .filter_map(|line| line.group.lag)
            .fold(0, inspect::groups::add_lags);
        let mut lines = vec![format!(
            "cluster {}   {}   {}   {total:.0} records/s   lag {behind}",
            visible(&now.cluster_id),
            counted(now.brokers.len() as u64, "broker"),
            counted(topics.len() as u64, "topic")
        )];

        if let Some(count @ 1..) = self.open_transactions {
            lines[0] = format!(
                "{}   {}",
                lines[0],
                counted(count as u64, "open transaction")
            );
        }

        lines.push(match &self.failure {
            Some(failure) => failure.clone(),
            None => KEYS.to_owned(),
        });
        lines.extend(health);

        // The three tables share the other lines. Brokers get at most a third.
        let left = height.saturating_sub(lines.len() + 6);
        let for_brokers = now.brokers.len().min(left / 3);
        let left = left - for_brokers;
        let for_groups = groups.len().min(left / 2);
        let for_topics = topics.len().min(left - for_groups);
        let mut headings = Vec::new();
        let mut table = |heading: Line, rows: Vec<Line>| {
            lines.push(String::new());
            headings.push(lines.len());
            lines.extend(aligned(heading, rows, width));
        };
        let mark = |id| {
            self.marks
                .get(&NodeId(id))
                .map(|mark| format!(" ({})", mark.name()))
                .unwrap_or_default()
        };
        let broker = |broker: &Broker| Line {
            name: format!(
                "{}{} at {}",
                broker.id,
                mark(broker.id),
                visible(&broker.address)
            ),
            rest: format!("{:>10}", broker.leader_count),
        };
        table(
            Line {
                name: "BROKER".to_owned(),
                rest: format!("{:>10}", "LEADS"),
            },
            now.brokers.iter().take(for_brokers).map(broker).collect(),
        );
        table(
            Line {
                name: "TOPIC".to_owned(),
                rest: format!(
                    "{:>10}  {:>12}  {:>10}  {:>11}",
                    "RECORDS/S", "END", "PARTITIONS", "OUT-OF-SYNC"
                ),
            },
            topics.iter().take(for_topics).map(Line::of_topic).collect(),
        );
        table(
            Line {
                name: "GROUP".to_owned(),
                rest: format!("{:>10}  {:>12}  {}", "LAG", "LAG/S", "STATE"),
            },
            groups.iter().take(for_groups).map(Line::of_group).collect(),
        );
        lines.truncate(height);

        let shown = lines.into_iter().enumerate().map(|(index, line)| {
            let line = cut(&line, width);
            if colour && (index == 0 || headings.contains(&index)) {
                format!("\u{1b}[1m{line}\u{1b}[0m")
            } else {
                line
            }
        });
        shown.collect()
    }
}

/// A line of a table: a name, which can be shortened, and the other columns.
struct Line {
    name: String,
    rest: String,
}

impl Line {
    fn of_topic(&TopicRate { topic, rate }: &TopicRate<'_>) -> Self {
        let end = topic.log_end_offsets;
        let partitions = topic.partitions;
        let out_of_sync = topic.under_replicated;
        Self {
            name: visible(&topic.name).into_owned(),
            rest: format!("{rate:>10.1}  {end:>12}  {partitions:>10}  {out_of_sync:>11}"),
        }
    }

    fn of_group(&GroupRate { group, lag_rate }: &GroupRate<'_>) -> Self {
        let lag = or_dash(group.lag);
        let state = or_dash(group.state.map(GroupState::word));
        Self {
            name: visible(&group.name).into_owned(),
            rest: format!("{lag:>10}  {lag_rate:>+12.1}  {state}"),
        }
    }
}

/// Aligns the columns. If the lines are too long, it shortens the names first.
fn aligned(heading: Line, rows: Vec<Line>, width: usize) -> Vec<String> {
    /// Minimum width of a name. It is enough to distinguish most names, even if the last columns do
    /// not fit then.
    const MIN_NAME_WIDTH: usize = 12;
    let lines: Vec<Line> = std::iter::once(heading).chain(rows).collect();
    let longest = |of: fn(&Line) -> usize| lines.iter().map(of).max().unwrap_or(0);
    let room = width
        .saturating_sub(longest(|line| line.rest.chars().count()) + 2)
        .max(MIN_NAME_WIDTH);
    let room = room.min(longest(|line| line.name.width()));
    let padded = |line: &Line| {
        let name = shortened(&line.name, room);
        let padding = " ".repeat(room.saturating_sub(name.width()));
        format!("{name}{padding}  {}", line.rest)
    };
    lines.iter().map(padded).collect()
}

fn shortened(name: &str, room: usize) -> String {
    if name.width() <= room {
        name.to_owned()
    } else {
        cut(name, room.saturating_sub(1)) + "…"
    }
}

/// Returns the beginning of the text that fits into this many columns. It measures the text as a
/// whole, because some characters take two columns, and some change the width of their neighbours.
fn cut(text: &str, columns: usize) -> String {
    // A limit on the characters, because a text can have thousands of marks without a width.
    let mut beginning: String = text
        .trim_end()
        .chars()
        .take(columns.saturating_mul(4))
        .collect();
    while beginning.width() > columns {
        beginning.pop();
    }
    beginning
}

#[cfg(test)]
mod tests {
    use super::*;
    use inspect::top::{Group, Topic};
    use std::time::{Duration, Instant};

    /// A lag below zero stands for a group without committed offsets.
    fn sample(at: Instant, ends: &[(&str, i64)], lags: &[(&str, i64)]) -> (Sample, NewRecords) {
        let sample = Sample {
            at,
            cluster_id: "c".to_owned(),
            brokers: vec![Broker {
                id: 1,
                address: "h:1".to_owned(),
                leader_count: 2,
            }],
            topics: ends
                .iter()
                .map(|(name, end)| Topic {
                    name: (*name).to_owned(),
                    partitions: 1,
                    under_replicated: 0,
                    log_end_offsets: *end,
                })
                .collect(),
            groups: lags
                .iter()
                .map(|(name, lag)| Group {
                    name: (*name).to_owned(),
                    state: Some(GroupState::Stable),
                    lag: Some(*lag).filter(|lag| *lag >= 0),
                })
                .collect(),
        };
        (sample, NewRecords::new())
    }

    fn view() -> View {
        let start = Instant::now();
        let mut view = View::default();
        view.update(sample(
            start,
            &[("a", 100), ("b", 100)],
            &[("slow", 10), ("fast", 50), ("new", -1)],
        ));
        let ends = [("a", 110), ("b", 140), ("new\u{1b}[2J", 7)];
        view.update(sample(
            start + Duration::from_secs(2),
            &ends,
            &[("slow", 30), ("fast", 20), ("new", -1)],
        ));
        view
    }

    #[test]
    fn wide_characters_keep_columns() {
        let mut view = View::default();
        view.update(sample(
            Instant::now(),
            &[("日本", 1), (&"日".repeat(60), 2)],
            &[],
        ));
        let drawn = view.draw(80, 40, false);
        assert_eq!(drawn[6].width(), drawn[7].width(), "{drawn:?}");
        assert!(drawn.iter().all(|line| line.width() <= 80), "{drawn:?}");
    }

    #[test]
    fn the_busiest_is_first() {
        let drawn = view().draw(120, 40, false);
        let expected = [
            "cluster c   1 broker   3 topics   25 records/s   lag 50",
            "q: quit   r: sort by rate and lag   n: sort by name",
            "",
            "BROKER         LEADS",
            "1 at h:1           2",
            "",
            "TOPIC          RECORDS/S           END  PARTITIONS  OUT-OF-SYNC",
            "b                   20.0           140           1            0",
            "a                    5.0           110           1            0",
            r"new\u{1b}[2J         0.0             7           1            0",
            "",
            "GROUP         LAG         LAG/S  STATE",
            "slow           30         +10.0  Stable",
            "fast           20         -15.0  Stable",
            "new             -          +0.0  Stable",
        ];
        assert_eq!(drawn, expected);

        let snapshot = view().snapshot();
        assert_eq!((&snapshot[0], &snapshot[1..]), (&drawn[0], &drawn[2..]));
    }

    #[test]
    fn keys_change_the_order_and_a_failure_is_shown() {
        let mut view = view();
        view.press(b'n');
        let names = |view: &View| {
            let drawn = view.draw(120, 40, false);
            drawn[7..9]
                .iter()
                .map(|line| line.chars().next().unwrap_or_default())
                .collect::<String>()
        };
        assert_eq!(names(&view), "ab");
        view.press(b'r');
        assert_eq!(names(&view), "ba");
        view.fail("error: gone".to_owned());
        assert_eq!(view.draw(120, 40, false)[1], "error: gone");
    }

    #[test]
    fn names_are_cut_before_numbers() {
        let mut view = View::default();
        view.update(sample(Instant::now(), &[(&"long".repeat(30), 7)], &[]));
        let drawn = view.draw(80, 24, false);
        assert_eq!(
            drawn[7],
            "longlonglonglonglonglonglong…         0.0             7           1            0"
        );
        assert_eq!(drawn[7].chars().count(), 80);
        assert!(view.draw(20, 24, false)[7].starts_with("longlonglon…"));
    }

    #[test]
    fn it_fits_every_screen() {
        for (width, height) in [(20, 5), (40, 9), (80, 24), (0, 0)] {
            let drawn = view().draw(width, height, false);
            assert!(drawn.len() <= height, "{width}x{height}: {drawn:?}");
            assert!(
                drawn.iter().all(|line| line.chars().count() <= width),
                "{drawn:?}"
            );
        }

        assert_eq!(
            view()
                .draw(80, 24, true)
                .iter()
                .filter(|line| line.contains('\u{1b}'))
                .count(),
            4
        );
        assert_eq!(View::default().draw(80, 24, false), ["loading"]);
    }
}
