//! Says how old the events can be that a join of streams has yet to write.
//!
//! A pair leaves when its second row arrives, and has the time of its first one too. So the times in
//! a sink's topic are out of order by the whole interval of its join, whatever the lateness of its
//! sources is. The readers of that topic hold their watermarks back accordingly.
use super::{Step, StepKind, ViewPlan};
use query::algebra::{
    Frontier, JoinTiming, Operation, RowEvaluator, RowLimits, Source, frontiers_of,
};

/// Which time of a sink's events a reader goes by.
#[derive(Clone, Copy, Debug)]
pub enum OutputTime {
    /// The column of the result with this index.
    Column(usize),
    /// The event time of the row whose origin an event has.
    Origin,
}

/// Computes the earliest time that later events of a sink can have.
#[derive(Debug)]
pub struct JoinDelay {
    frontiers: Vec<Frontier>,
    evaluator: RowEvaluator,
}

impl JoinDelay {
    /// Returns that time for the watermarks of the sink's sources, once they all have one.
    pub fn earliest_time(&mut self, watermarks: &[Option<i64>]) -> Option<i64> {
        let frontiers = self.frontiers.iter();
        frontiers
            .map(|it| it.at(watermarks, &mut self.evaluator))
            .min()?
    }
}

impl ViewPlan {
    /// Returns `None` unless it writes the pairs of a join as they come, and a watermark bounds this
    /// time of them.
    pub fn join_delay(&self, time: OutputTime) -> Option<JoinDelay> {
        let steps = &self.0.layout.steps;
        if !self.emits()
            || self.closes_windows()
            || !steps.iter().any(|it| left_width(it).is_some())
        {
            return None;
        }

        let all = self.frontiers_of_steps();
        let mut frontiers = Vec::new();
        match time {
            // The origin comes before the columns.
            OutputTime::Column(column) => frontiers.extend(all.last()?.get(column + 1)?.clone()),
            OutputTime::Origin => {
                for (step, columns) in steps.iter().zip(all) {
                    let left = columns.into_iter().take(left_width(step).unwrap_or(0));
                    frontiers.extend(left.flatten());
                }
            }
        }

        (!frontiers.is_empty()).then(|| JoinDelay {
            frontiers,
            evaluator: self.evaluator(RowLimits::of_memory(usize::MAX)),
        })
    }

    fn frontiers_of_steps(&self) -> Vec<Vec<Option<Frontier>>> {
        let operation = |step: &Step| match &step.kind {
            StepKind::Compute(operation) => operation.clone(),
            _ => Operation::Filter(Vec::new()),
        };
        let steps = self.0.layout.steps.iter();
        let operations = steps.map(|step| (operation(step), step.inputs.clone()));
        self.frontiers_of(operations.collect())
    }

    /// Returns the frontier of each column of some of its operations, which come with their inputs.
    pub(super) fn frontiers_of(
        &self,
        operations: Vec<(Operation, Vec<usize>)>,
    ) -> Vec<Vec<Option<Frontier>>> {
        let mut sources = self.sources().to_vec();
        for (
            index,
            Source {
                columns,
                event_time,
                ..
            },
        ) in sources.iter_mut().enumerate()
        {
            // Only the number of the columns matters here, so any one can stand for the origin.
            if self.takes_origins(index) {
                columns.insert(0, 0);
                *event_time = event_time.map(|column| column + 1);
            }
        }
        frontiers_of(operations, &sources, self.zone())
    }
}

/// Returns the number of the left columns, if a step pairs each row with later ones too.
fn left_width(step: &Step) -> Option<usize> {
    match &step.kind {
        StepKind::Compute(Operation::Join(join)) if join.timing != JoinTiming::Lookup => {
            Some(join.widths[0])
        }
        _ => None,
    }
}
