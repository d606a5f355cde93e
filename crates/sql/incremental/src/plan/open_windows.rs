//! Decides whether a row that is out of order still counts: it does while its results are open.
//!
//! Operators know a watermark only through their frontiers. A frontier that is rounded to windows has
//! the same value for all times in a window. So no operator can tell a row of the open window from one
//! that is on time. A source without any frontier closes and frees nothing, so all its rows count.
//!
//! With `HOP`, the first windows of a row can have closed while the later ones are open. Such a row
//! carries their number to the step that repeats it for each window, which leaves them out.
//!
//! A view with `retention` also has a frontier for its readers. A row that it passes on at once need
//! not keep to that frontier, because it can take its limit along, and let each reader decide.
use super::{Step, StepKind, ViewPlan};
use query::algebra::{Expression, Frontier, JoinTiming, Operation, RowEvaluator, RowLimits};
use std::iter::repeat_n;

/// Tells whether the windows of a row are open.
#[derive(Debug)]
pub struct OpenWindows {
    /// For each source, the frontiers that follow its watermark.
    frontiers: Vec<Vec<Frontier>>,
    /// For each source, the windows of `HOP`, if its time closes nothing else.
    hops: Vec<Option<Hop>>,
    /// For each source, the parts of the readers' frontier that follow its watermark.
    reader_frontiers: Vec<Vec<Frontier>>,
    evaluator: RowEvaluator,
}

/// What a view with `retention` does about a row that is before its readers' watermark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OverdueEvents {
    /// It leaves the row out as late, as release 0.5.0 does.
    LeftOut,
    /// It passes the row on with [its limit](OpenWindows::limit_for_readers), if no operator holds
    /// it back.
    PassedOn,
}

#[derive(Debug, PartialEq)]
struct Hop {
    /// It turns a time into the start of its first window.
    first_start: Frontier,
    /// It turns a time into the latest start that its windows can have. The query may have moved
    /// that time before `HOP`.
    last_start: Option<Frontier>,
    slide_micros: i64,
}

impl OpenWindows {
    /// Whether the watermark of a source closes any result, or frees any state.
    pub fn can_close(&self, source: usize) -> bool {
        !self.frontiers[source].is_empty()
    }

    /// Turns the limit that a row of a source has met into one for the watermarked column of its
    /// events. That is never before the watermark that the readers get.
    pub fn limit_for_readers(&mut self, source: usize, limit_micros: i64) -> Option<i64> {
        let parts = self.reader_frontiers[source].iter();
        let limits =
            parts.map(|it| it.at(&vec![Some(limit_micros); source + 1], &mut self.evaluator));
        limits.min()?
    }

    /// Whether a watermark leaves all windows open that a row of a source with this time is in.
    pub fn contain(&mut self, source: usize, time_micros: i64, watermark_micros: i64) -> bool {
        let [at_row, at_watermark] =
            [time_micros, watermark_micros].map(|time| vec![Some(time); source + 1]);

        self.frontiers[source].iter().all(|frontier| {
            let own_window = frontier.at(&at_row, &mut self.evaluator);
            let first_open = frontier.at(&at_watermark, &mut self.evaluator);
            own_window
                .zip(first_open)
                .is_some_and(|(own, first)| own >= first)
        })
    }

    /// For a row that they do not [contain](Self::contain): returns how many of its windows have
    /// closed, if it has later ones that are open.
    pub fn closed_before_open(
        &mut self,
        source: usize,
        time_micros: i64,
        watermark_micros: i64,
    ) -> Option<i64> {
        let hop = self.hops[source].as_ref()?;
        let mut at = |start: &Frontier, time: i64| {
            let times = vec![Some(time); source + 1];
            start.at(&times, &mut self.evaluator)
        };
        let own = at(&hop.first_start, time_micros)?;
        let last = hop.last_start.as_ref().and_then(|it| at(it, time_micros));
        let first_open = at(&hop.first_start, watermark_micros)
            .filter(|start| last.is_none_or(|last| *start <= last))?;

        let gap = first_open.checked_sub(own).filter(|gap| *gap > 0)?;
        Some((gap - 1) / hop.slide_micros + 1)
    }
}

impl ViewPlan {
    /// Returns what decides about the rows that come after their watermark.
    pub fn open_windows(&self, overdue: OverdueEvents) -> OpenWindows {
        let sources = || 0..self.sources().len();
        let frontiers = Vec::from_iter(sources().map(|it| self.frontiers_for(it, overdue)));

        OpenWindows {
            hops: sources()
                .map(|it| self.hop_of(it, &frontiers[it]))
                .collect(),
            frontiers,
            reader_frontiers: sources()
                .map(|it| self.reader_frontiers(it).collect())
                .collect(),
            evaluator: self.evaluator(RowLimits::of_memory(usize::MAX)),
        }
    }

    /// Returns `None` unless each row of a source passes on into the same windows of `HOP`, and
    /// all that its watermark closes follows their bounds.
    fn hop_of(&self, source: usize, frontiers: &[Frontier]) -> Option<Hop> {
        self.sources()[source].event_time?;
        let scan = StepKind::Compute(Operation::Scan(source));
        let first = self.0.layout.steps.iter().position(|it| it.kind == scan)?;
        let hop = self.hop_after(first, &[(Operation::Scan(source), Vec::new())])?;

        let follows_windows = frontiers.iter().all(|it| it.moves_with(&hop.first_start));
        follows_windows.then_some(hop)
    }

    /// Returns the windows in which all ways from a step end. `path` leads from the scan to that step.
    fn hop_after(&self, step: usize, path: &[(Operation, Vec<usize>)]) -> Option<Hop> {
        let steps = self.0.layout.steps.iter().enumerate();
        let mut hops = Vec::new();
        for (index, reader) in steps.filter(|(_, it)| it.inputs.contains(&step)) {
            let mut longer = path.to_vec();
            if let Some(operation) = as_passage(reader, step) {
                longer.push((operation, vec![path.len() - 1]));
                hops.push(self.hop_after(index, &longer)?);
                continue;
            }

            let StepKind::Compute(operation) = &reader.kind else {
                return None;
            };
            let slide_micros = operation.slide_micros()?;

            let mut to_end = longer.clone();
            let end = Operation::Map(vec![operation.series_end()?]);
            to_end.push((end, vec![path.len() - 1]));
            let last_start = self.frontiers_of(to_end).pop()?.first_mut()?.take();

            // The start of the window follows the columns of the input.
            longer.push((operation.clone(), vec![path.len() - 1]));
            let mut columns = self.frontiers_of(longer);
            let mut output = columns.pop()?;
            hops.push(Hop {
                first_start: output.get_mut(columns.last()?.len())?.take()?,
                last_start,
                slide_micros,
            });
        }

        let hop = hops.pop()?;
        hops.iter().all(|it| *it == hop).then_some(hop)
    }

    /// Returns all that the rows of a source must keep to, as it follows from their watermark.
    fn frontiers_for(&self, source: usize, overdue: OverdueEvents) -> Vec<Frontier> {
        let expiries = self.0.layout.steps.iter().flat_map(|step| &step.expiries);
        let deadlines = expiries.flat_map(|it| &it.deadlines);
        let of_operators = deadlines.flat_map(|it| it.frontier.parts_for(source));

        let readers_decide = overdue == OverdueEvents::PassedOn && self.passes_at_once(source);
        let of_readers = self.reader_frontiers(source).filter(|_| !readers_decide);

        let mut frontiers = Vec::new();
        for part in of_operators.chain(of_readers) {
            if !frontiers.contains(&part) {
                frontiers.push(part);
            }
        }
        frontiers
    }

    fn reader_frontiers(&self, source: usize) -> impl Iterator<Item = Frontier> {
        let time = self.0.result_time.iter();
        time.flat_map(move |it| it.frontier.parts_for(source))
    }
}

/// Returns what a step does to the columns of one input, if it passes each row of that on with its
/// closed windows, and takes back no other row for it.
fn as_passage(step: &Step, input: usize) -> Option<Operation> {
    let unchanged = Operation::Filter(Vec::new());
    let operation = match &step.kind {
        StepKind::Compute(operation) => operation,
        StepKind::Exchange(_) => return Some(unchanged),
        _ => return None,
    };

    match operation {
        Operation::Map(_) | Operation::Filter(_) => Some(operation.clone()),
        Operation::Union => Some(unchanged),
        Operation::Top(top) if top.by_arrival => Some(unchanged),
        Operation::Join(join) if join.timing == JoinTiming::Lookup && step.inputs[1] != input => {
            let own = (0..join.widths[0]).map(Expression::column);
            let partners = repeat_n(Expression::null(), join.widths[1]);
            Some(Operation::Map(own.chain(partners).collect()))
        }
        _ => None,
    }
}
