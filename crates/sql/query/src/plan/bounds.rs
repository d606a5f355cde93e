//! Finds the conditions of a scan that its table can use to skip rows.
use super::{Comparison, Expr, Op, Plan, Slot};

/// A comparison of a column with what is known before the scan.
pub(crate) struct Bound<'a> {
    pub slot: Slot,
    pub comparison: Comparison,
    /// Alternatives. Only an equality has several, and then each may be an array of them.
    pub values: Vec<&'a Expr>,
    /// Whether one of them is the set of an [`Op::InQuery`], so that NULL can stand for any values.
    pub has_subquery: bool,
}

/// Returns the bounds that a scan's conditions put on its own columns.
pub(crate) fn bounds(scan: &Plan) -> Vec<Bound<'_>> {
    scan.exprs
        .iter()
        .flat_map(implied_bounds)
        .filter(|bound| scan.slots.contains(&bound.slot))
        .collect()
}

/// Returns bounds that hold whenever the condition is true.
fn implied_bounds(condition: &Expr) -> Vec<Bound<'_>> {
    let sides = condition.operands.iter().map(implied_bounds);
    match condition.op {
        Op::And => sides.flatten().collect(),
        Op::Or => sides.reduce(either).unwrap_or_default(),
        _ => bound(condition).into_iter().collect(),
    }
}

/// Combines two sides of an `OR`. Only columns with an equality on both sides stay bounded.
fn either<'a>(left: Vec<Bound<'a>>, mut right: Vec<Bound<'a>>) -> Vec<Bound<'a>> {
    let is_equality = |bound: &Bound<'_>| bound.comparison == Comparison::Equal;

    let mut common = Vec::new();
    for mut bound in left.into_iter().filter(is_equality) {
        let partner = right
            .iter()
            .position(|other| other.slot == bound.slot && is_equality(other));
        if let Some(index) = partner {
            bound.has_subquery |= right[index].has_subquery;
            bound.values.append(&mut right.swap_remove(index).values);
            common.push(bound);
        }
    }
    common
}

fn bound(condition: &Expr) -> Option<Bound<'_>> {
    let (column, comparison, value) = match (&condition.op, condition.operands.as_slice()) {
        (Op::Compare(Comparison::NotEqual), _) => return None,
        (Op::Compare(comparison), [column, value]) if column.slot().is_some() => {
            (column, *comparison, value)
        }
        (Op::Compare(comparison), [value, column]) => (column, comparison.mirrored(), value),
        (Op::InSet | Op::InQuery(_), [column, set]) => (column, Comparison::Equal, set),
        _ => return None,
    };

    // A column of arrays gets no bound, because its value would be taken for alternatives.
    let is_known = matches!(value.op, Op::Constant(_) | Op::Parameter(_) | Op::Once(_));
    let slot = column
        .slot()
        .filter(|_| is_known && column.kind.element().is_none())?;
    Some(Bound {
        slot,
        comparison,
        values: vec![value],
        has_subquery: matches!(condition.op, Op::InQuery(_)),
    })
}
