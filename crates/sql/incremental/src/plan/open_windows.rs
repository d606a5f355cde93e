//! Decides whether a row that is out of order still counts: it does while its results are open.
//!
//! Operators know a watermark only through their frontiers. A frontier that is rounded to windows has
//! the same value for all times in a window. So no operator can tell a row of the open window from one
//! that is on time. A source without any frontier closes and frees nothing, so all its rows count.
use super::ViewPlan;
use query::algebra::{Frontier, RowEvaluator};

/// Tells whether the windows of a row are open.
#[derive(Debug)]
pub struct OpenWindows {
    /// For each source, the frontiers that follow its watermark.
    frontiers: Vec<Vec<Frontier>>,
    evaluator: RowEvaluator,
}

impl OpenWindows {
    /// Whether the watermark of a source closes any result, or frees any state.
    pub fn can_close(&self, source: usize) -> bool {
        !self.frontiers[source].is_empty()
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
}

impl ViewPlan {
    /// Returns what decides about the rows that come after their watermark.
    pub fn open_windows(&self) -> OpenWindows {
        OpenWindows {
            frontiers: (0..self.sources().len())
                .map(|source| self.frontiers_for(source))
                .collect(),
            evaluator: self.evaluator(usize::MAX),
        }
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
