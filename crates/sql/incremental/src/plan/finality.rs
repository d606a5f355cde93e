//! Compares when two plans of a sink write the results that they hold back.
//!
//! A replacement takes for written all that it would have written by the watermarks of the old query.
//! That is true only if both wait for the same times.
use super::{Step, StepKind, ViewPlan};
use query::algebra::{Frontier, JoinInterval, JoinTiming, Operation};

/// What a step waits for.
enum Wait<'a> {
    Window(&'a Frontier),
    Session {
        gap_micros: i64,
        keys: usize,
    },
    /// A join waits for partners for so long after a left row.
    Partner {
        micros: i64,
    },
}

impl Wait<'_> {
    fn is_like(&self, other: &Self) -> bool {
        match (self, other) {
            // One query may select the start of a window, and the other its end.
            (Self::Window(one), Self::Window(other)) => one.moves_with(other),
            (
                Self::Session { gap_micros, keys },
                Self::Session {
                    gap_micros: other_gap_micros,
                    keys: other_keys,
                },
            ) => gap_micros == other_gap_micros && keys == other_keys,
            (Self::Partner { micros }, Self::Partner { micros: other }) => micros == other,
            _ => false,
        }
    }
}

impl ViewPlan {
    /// Whether both hold results back, and one of them for a window or an interval that the other
    /// does not have.
    pub fn waits_differently_from(&self, earlier: &Self) -> bool {
        let holds_results = |plan: &Self| plan.closes_windows() || plan.holds_unmatched_rows();
        if !holds_results(self) || !holds_results(earlier) {
            return false;
        }

        let own = self.waits();
        let others = earlier.waits();
        own.len() != others.len() || own.iter().zip(&others).any(|(a, b)| !a.is_like(b))
    }

    fn waits(&self) -> Vec<Wait<'_>> {
        self.0.layout.steps.iter().filter_map(wait_of).collect()
    }
}

fn wait_of(step: &Step) -> Option<Wait<'_>> {
    let StepKind::Compute(operation) = &step.kind else {
        return None;
    };

    match operation {
        Operation::Close(_) => {
            let deadline = step.expiries.first()?.deadlines.first()?;
            Some(Wait::Window(&deadline.frontier))
        }
        Operation::Session(session) => Some(Wait::Session {
            gap_micros: session.gap_micros,
            keys: session.keys.len(),
        }),
        Operation::Join(join) if join.timing != JoinTiming::Lookup => {
            let reach = |interval: JoinInterval| *interval.partner_times(0, 0).end();
            Some(Wait::Partner {
                micros: join.interval.map(reach)?,
            })
        }
        _ => None,
    }
}
