//! The option `late_after = 'window'`: a row that is out of order counts while its window is open.
//!
//! Operators know a watermark only through their frontiers. A frontier that is rounded to windows has
//! the same value for all times in a window. So no operator can tell a row of the open window from one
//! that is on time, and only the admission of rows changes.
use super::{SESSION_VERSION, ViewPlan};
use query::{
    Error, Result, SqlState,
    algebra::{Frontier, Operation, RowEvaluator},
};
use std::sync::Arc;

/// Tells whether the windows of a row are open.
#[derive(Debug)]
pub struct OpenWindows {
    /// For each source, the frontiers that follow its watermark.
    frontiers: Vec<Vec<Frontier>>,
    evaluator: RowEvaluator,
}

impl OpenWindows {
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
    /// Returns a plan for which a row is late only after the end of its window, or says why that
    /// would have no effect or be wrong.
    pub fn admitting_rows_of_open_windows(mut self) -> Result<Self> {
        self.check_windows()?;
        Arc::make_mut(&mut self.0).admits_rows_of_open_windows = true;
        self.raise_version(SESSION_VERSION);
        Ok(self)
    }

    /// Whether [`Self::admitting_rows_of_open_windows`] would succeed, and change it.
    pub fn could_admit_rows_of_open_windows(&self) -> bool {
        !self.0.admits_rows_of_open_windows && self.check_windows().is_ok()
    }

    /// Returns `None` unless it admits the rows of open windows.
    pub fn open_windows(&self) -> Option<OpenWindows> {
        self.0.admits_rows_of_open_windows.then(|| OpenWindows {
            frontiers: (0..self.sources().len())
                .map(|source| self.frontiers_for(source))
                .collect(),
            evaluator: self.evaluator(usize::MAX),
        })
    }

    fn check_windows(&self) -> Result<()> {
        let sources = self.sources().iter().enumerate();
        let timed = Vec::from_iter(sources.filter(|(_, it)| it.event_time.is_some()));
        if timed.is_empty() {
            return Err(refusal(
                "no watermark closes a window of this query",
                "Leave the option out, or group by a window of a time with a watermark.",
            ));
        }

        if self.operations().any(Operation::expands_times) {
            return Err(refusal(
                "a row is in several windows, as with HOP, and some of them may have closed",
                LONGER_LATENESS,
            ));
        }

        for (index, source) in timed {
            let frontiers = self.frontiers_for(index);
            if frontiers.is_empty() || !frontiers.iter().all(Frontier::is_rounded) {
                let reason = format!(
                    "the query does not use the time of {} only for windows of a fixed grid, such \
                     as those of TUMBLE or date_trunc",
                    source.table.name
                );
                return Err(refusal(&reason, LONGER_LATENESS));
            }
        }
        Ok(())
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

const LONGER_LATENESS: &str =
    "Leave the option out, and give the source's WATERMARK a longer interval.";

fn refusal(reason: &str, hint: &str) -> Error {
    let message = format!("late_after = 'window' does not apply, because {reason}");
    Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_hint(hint)
}
