//! Finds the joins whose partners are near in time, so that a row is compared only with those.
use super::joins::{LEFT, Precedence, RIGHT, precedence};
use crate::{
    Type,
    algebra::{
        Join, JoinTiming, Node, Operation,
        frontier::{Calendar, Monotone},
    },
};
use serde::{Deserialize, Serialize};
use std::ops::RangeInclusive;

/// How far apart the times of two matching rows can be. The join's conditions still decide.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct JoinInterval {
    /// The timestamp of each input.
    pub columns: [usize; 2],
    /// How far the partner of a row of each input can be after it.
    max_ahead_micros: [i64; 2],
}

impl JoinInterval {
    /// Returns the times that the partners of a row can have.
    ///
    /// Two rows are always in each other's range, or neither is. So a retraction meets the same
    /// pairs as the insertions did, and takes back their errors too.
    pub fn partner_times(&self, side: usize, time: i64) -> RangeInclusive<i64> {
        // These are -infinity and infinity, which no interval leaves or reaches.
        if matches!(time, i64::MIN | i64::MAX) {
            return time..=time;
        }
        let finite = |bound: i64| bound.clamp(i64::MIN + 1, i64::MAX - 1);

        let first = time.saturating_sub(self.max_ahead_micros[1 - side]);
        let last = time.saturating_add(self.max_ahead_micros[side]);
        finite(first)..=finite(last)
    }
}

/// Sets the interval of each join that has one. The graph must be pruned already.
pub(in crate::algebra) fn find_intervals(nodes: &mut [Node], calendar: Calendar<'_>) {
    for node in nodes {
        // Where one side has a single row for a key, there is nothing to search.
        if let Operation::Join(join) = &mut node.operation
            && matches!(join.timing, JoinTiming::Regular | JoinTiming::UntilExpiry)
            && !join.is_unique.contains(&true)
        {
            join.interval = narrowest_interval(join, calendar);
        }
    }
}

fn narrowest_interval(join: &Join, calendar: Calendar<'_>) -> Option<JoinInterval> {
    let bounds = Vec::from_iter(join.conditions.iter().filter_map(|condition| {
        Bound::of(
            &precedence(&condition.0, join.widths[LEFT], calendar)?,
            calendar,
        )
    }));
    let of_side = |side| bounds.iter().filter(move |it| it.side == side);

    let mut intervals = Vec::new();
    for left in of_side(LEFT) {
        for right in of_side(RIGHT).filter(|it| it.columns == left.columns) {
            intervals.push(JoinInterval {
                columns: left.columns,
                max_ahead_micros: [left.max_ahead_micros, right.max_ahead_micros],
            });
        }
    }

    let width =
        |it: &JoinInterval| it.max_ahead_micros[LEFT].saturating_add(it.max_ahead_micros[RIGHT]);
    intervals
        .into_iter()
        .filter(|it| width(it) >= 0)
        .min_by_key(width)
}

/// One end of an interval: how far the partner of a row of one side can be after it.
struct Bound {
    side: usize,
    columns: [usize; 2],
    max_ahead_micros: i64,
}

impl Bound {
    fn of(precedence: &Precedence, calendar: Calendar<'_>) -> Option<Self> {
        if !matches!(precedence.later.kind, Type::Timestamp | Type::TimestampTz) {
            return None;
        }
        let own = Monotone::of(&precedence.later, calendar)?;
        let partner = Monotone::of(&precedence.earlier, calendar)?;

        let side = precedence.later_side;
        let mut columns = [partner.column; 2];
        columns[side] = own.column;

        // From `partner + a <= own + b` follows `partner - own <= b - a`.
        let least_added = *partner.total_shift()?.start();
        Some(Self {
            side,
            columns,
            max_ahead_micros: own.total_shift()?.end().checked_sub(least_added)?,
        })
    }
}
