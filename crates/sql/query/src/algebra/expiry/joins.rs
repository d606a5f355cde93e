//! Infers from the conditions of a join how far apart in time its partners can be.
use super::{
    Columns, Deadline, Expiry, ExpiryScope, Inferred, TimeColumn, first_deadline, stateless,
    time_of,
};
use crate::{
    algebra::{
        AsOf, Expression, Join, JoinTiming, JoinType,
        frontier::{Calendar, Monotone},
        scalar::{column, renumber},
    },
    plan::{Comparison, Expr, Op},
};

pub(super) const LEFT: usize = 0;
pub(super) const RIGHT: usize = 1;

#[derive(Clone, Copy)]
pub(super) struct Side<'a> {
    pub columns: &'a Columns,
    pub is_append_only: bool,
}

/// Says that `earlier <= later` in each matching pair. Each reads the row of its own side.
pub(super) struct Precedence {
    pub earlier: Expr,
    pub later: Expr,
    pub later_side: usize,
}

pub(super) fn infer(join: &Join, sides: [Side<'_>; 2], calendar: Calendar<'_>) -> Inferred {
    if join.timing == JoinTiming::Lookup {
        return stateless(sides[LEFT].columns.to_vec());
    }

    let precedences = precedences(join, calendar);
    let [left, right] = [LEFT, RIGHT].map(|side| {
        // After such a deadline, no change of the other side matches the row.
        let deadline = |precedence: &Precedence| {
            Some(Deadline {
                time: Expression(precedence.later.clone()),
                frontier: time_of(&precedence.earlier, sides[1 - side].columns, calendar)?.frontier,
            })
        };
        Vec::from_iter(
            precedences
                .iter()
                .filter(|it| it.later_side == side)
                .filter_map(deadline),
        )
    });

    let mut columns = output(sides[LEFT], &left, join.kind == JoinType::Full, calendar);
    if let Some(as_of) = join.as_of() {
        return Inferred {
            columns,
            expiries: as_of_expiries(as_of, sides),
        };
    }

    if join.kind != JoinType::Mark {
        columns.extend(output(
            sides[RIGHT],
            &right,
            join.kind != JoinType::Inner,
            calendar,
        ));
    }
    let expiries = [(LEFT, left), (RIGHT, right)]
        .into_iter()
        .filter_map(|(index, deadlines)| expiry(index, sides[index], deadlines.first()?));
    Inferred {
        columns,
        expiries: expiries.collect(),
    }
}

/// Otherwise a condition could fail for a pair that is far apart, and that error could not be
/// retracted once one of its rows is forgotten.
pub(super) fn compare_times_first(join: &mut Join, calendar: Calendar<'_>) {
    let left_width = join.widths[LEFT];
    join.conditions
        .sort_by_key(|it| precedence(&it.0, left_width, calendar).is_none());
}

fn precedences(join: &Join, calendar: Calendar<'_>) -> Vec<Precedence> {
    let of_keys = join.keys.iter().flat_map(|key| {
        [LEFT, RIGHT].map(|side| Precedence {
            earlier: column(key.columns[1 - side]),
            later: column(key.columns[side]),
            later_side: side,
        })
    });
    let of_conditions =
        (join.conditions.iter()).filter_map(|it| precedence(&it.0, join.widths[LEFT], calendar));
    of_keys.chain(of_conditions).collect()
}

pub(super) fn precedence(
    condition: &Expr,
    left_width: usize,
    calendar: Calendar<'_>,
) -> Option<Precedence> {
    let (earlier, later) = match (&condition.op, condition.operands.as_slice()) {
        (Op::Compare(Comparison::Less | Comparison::AtMost), [earlier, later])
        | (Op::Compare(Comparison::Greater | Comparison::AtLeast), [later, earlier]) => {
            (earlier, later)
        }
        _ => return None,
    };

    let on_its_side = |expr: &Expr| {
        let side = usize::from(Monotone::of(expr, calendar)?.column >= left_width);
        let mut expr = expr.clone();
        renumber(&mut expr, &|position| position - side * left_width);
        Some((side, expr))
    };
    let (earlier_side, earlier) = on_its_side(earlier)?;
    let (later_side, later) = on_its_side(later)?;

    (earlier_side != later_side && earlier.kind == later.kind).then_some(Precedence {
        earlier,
        later,
        later_side,
    })
}

/// Returns the columns of one side in the output, where a change of either side can bring a row.
fn output(
    side: Side<'_>,
    deadlines: &[Deadline],
    is_padded: bool,
    calendar: Calendar<'_>,
) -> Vec<Option<TimeColumn>> {
    let of_column = |index: usize| {
        let own = side.columns[index].clone()?;
        let frontier = deadlines.iter().find_map(|deadline| {
            let time = Monotone::of(&deadline.time.0, calendar).filter(|it| it.column == index)?;
            Some(deadline.frontier.clone().then(&time.inverse()?))
        })?;
        own.least(&TimeColumn {
            frontier,
            is_nullable: is_padded,
        })
    };
    (0..side.columns.len()).map(of_column).collect()
}

/// A row must also stay for as long as it can be retracted.
fn expiry(index: usize, side: Side<'_>, for_partners: &Deadline) -> Option<Expiry> {
    let mut deadlines = Vec::new();
    if !side.is_append_only {
        let columns = for_partners
            .time
            .columns()
            .into_iter()
            .chain(0..side.columns.len());
        deadlines.push(first_deadline(side.columns, columns)?);
    }

    deadlines.push(for_partners.clone());
    deadlines.dedup();
    Some(Expiry {
        scope: ExpiryScope::Row(index),
        deadlines,
    })
}

/// Once both sides have passed its time, a left row has its final partner, and a right row has
/// superseded the earlier ones. A row that waits for a later partner may wait for ever.
fn as_of_expiries(as_of: AsOf, sides: [Side<'_>; 2]) -> Vec<Expiry> {
    let [left, right] = [LEFT, RIGHT].map(|side| sides[side].columns[as_of.columns[side]].clone());
    let both = left.zip(right).and_then(|(left, right)| left.least(&right));
    let Some(TimeColumn { frontier, .. }) = both.filter(|_| as_of.looks_back) else {
        return Vec::new();
    };

    Vec::from([LEFT, RIGHT].map(|side| Expiry {
        scope: ExpiryScope::Row(side),
        deadlines: vec![Deadline {
            time: Expression(column(as_of.columns[side])),
            frontier: frontier.clone(),
        }],
    }))
}
