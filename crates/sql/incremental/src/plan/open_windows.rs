//! Decides whether a row that is out of order still counts: it does while its results are open.
//!
//! Operators know a watermark only through their frontiers. A frontier that is rounded to windows has
//! the same value for all times in a window. So no operator can tell a row of the open window from one
//! that is on time. A source without any frontier closes and frees nothing, so all its rows count.
//!
//! With `HOP`, the first windows of a row can have closed while the later ones are open. Such a row
//! carries their number to the step that repeats it for each window, which leaves them out.
use super::{Step, StepKind, ViewPlan};
use query::algebra::{Expression, Frontier, JoinTiming, Operation, RowEvaluator};
use std::iter::repeat_n;

/// Tells whether the windows of a row are open.
#[derive(Debug)]
pub struct OpenWindows {
    /// For each source, the frontiers that follow its watermark.
    frontiers: Vec<Vec<Frontier>>,
    /// For each source, the windows of `HOP`, if its time closes nothing else.
    hops: Vec<Option<Hop>>,
    /// Whether any operator forgets rows.
    frees_state: bool,
    evaluator: RowEvaluator,
}

#[derive(Debug, PartialEq)]
struct Hop {
    /// It turns a time into the start of its first window.
    first_start: Frontier,
    slide_micros: i64,
}

impl OpenWindows {
    /// Whether the watermark of a source closes any result, or frees any state.
    pub fn can_close(&self, source: usize) -> bool {
        !self.frontiers[source].is_empty()
    }

    /// Whether watermarks only pass through to its readers, which know what they have closed.
    pub fn are_left_to_readers(&self) -> bool {
        !self.frees_state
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
        let mut first_start = |time| {
            let times = vec![Some(time); source + 1];
            hop.first_start.at(&times, &mut self.evaluator)
        };
        let own = first_start(time_micros)?;
        let first_open = first_start(watermark_micros).filter(|start| *start <= time_micros)?;

        let gap = first_open.checked_sub(own).filter(|gap| *gap > 0)?;
        Some((gap - 1) / hop.slide_micros + 1)
    }
}

impl ViewPlan {
    /// Returns what decides about the rows that come after their watermark.
    pub fn open_windows(&self) -> OpenWindows {
        OpenWindows {
            frontiers: (0..self.sources().len())
                .map(|source| self.frontiers_for(source))
                .collect(),
            hops: (0..self.sources().len())
                .map(|source| self.hop_of(source))
                .collect(),
            frees_state: self.0.layout.steps.iter().any(|it| !it.expiries.is_empty()),
            evaluator: self.evaluator(usize::MAX),
        }
    }

    /// Returns `None` unless each row of a source passes on into the same windows of `HOP`, and
    /// all that its watermark closes follows their bounds.
    fn hop_of(&self, source: usize) -> Option<Hop> {
        self.sources()[source].event_time?;
        let scan = StepKind::Compute(Operation::Scan(source));
        let first = self.0.layout.steps.iter().position(|it| it.kind == scan)?;
        let hop = self.hop_after(first, &[(Operation::Scan(source), Vec::new())])?;

        let frontiers = self.frontiers_for(source);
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
            longer.push((operation.clone(), vec![path.len() - 1]));

            // The start of the window follows the columns of the input.
            let slide_micros = operation.slide_micros()?;
            let mut columns = self.frontiers_of(longer);
            let mut output = columns.pop()?;
            hops.push(Hop {
                first_start: output.get_mut(columns.last()?.len())?.take()?,
                slide_micros,
            });
        }

        let hop = hops.pop()?;
        hops.iter().all(|it| *it == hop).then_some(hop)
    }

    /// Returns all that its operators and its readers derive from the watermark of a source.
    fn frontiers_for(&self, source: usize) -> Vec<Frontier> {
        let expiries = self.0.layout.steps.iter().flat_map(|step| &step.expiries);
        let of_operators = expiries.flat_map(|it| &it.deadlines).map(|it| &it.frontier);
        let of_readers = self.0.result_time.iter().map(|it| &it.frontier);

        let mut frontiers = Vec::new();
        for part in of_operators
            .chain(of_readers)
            .flat_map(|it| it.parts_for(source))
        {
            if !frontiers.contains(&part) {
                frontiers.push(part);
            }
        }
        frontiers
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
