//! Puts expressions into each other, and takes them apart again.
use super::{Expression, planner::MAX_DEPTH, scalar::null};
use crate::{
    Type,
    plan::{Expr, Op},
};

/// Each step of a plan can multiply the size of a composed expression.
const MAX_SIZE: usize = 10_000;

impl Expression {
    /// Returns the constant NULL.
    pub fn null() -> Self {
        Self(null())
    }

    /// Replaces each column with the expression that computes it, unless the result is too large.
    pub fn composed_with(&self, inputs: &[Self]) -> Option<Self> {
        let mut room = MAX_SIZE;
        let composed = compose(&self.0, inputs, &mut room)?;
        (depth(&composed) <= MAX_DEPTH).then_some(Self(composed))
    }

    /// Returns how to compute it from a row with the values of `known`, if those have all it needs.
    pub fn in_terms_of(&self, known: &[Self]) -> Option<Self> {
        decompose(&self.0, known).map(Self)
    }

    /// Whether the other one is a part of it.
    pub fn contains(&self, other: &Self) -> bool {
        self.0.find(&|part| *part == other.0).is_some()
    }
}

fn compose(expr: &Expr, inputs: &[Expression], room: &mut usize) -> Option<Expr> {
    let Some(column) = expr.slot() else {
        return with_operands(expr, |it| compose(it, inputs, room));
    };

    let input = &inputs.get(column)?.0;
    *room = room.checked_sub(input.size())?;
    Some(match input.slot() {
        Some(column) => expr.stand_in(Op::Column(column)),
        None if expr.kind == Type::Unknown || expr.kind == input.kind => input.clone(),
        // The planner has dropped a cast of this column that keeps its values.
        None => Expr::new(Op::Cast, vec![input.clone()], expr.kind),
    })
}

fn decompose(expr: &Expr, known: &[Expression]) -> Option<Expr> {
    if !expr.reads_columns() {
        return Some(expr.clone());
    }

    let position = match expr.slot() {
        Some(column) => Some(known.iter().position(|it| it.as_column() == Some(column))?),
        None => known.iter().position(|it| it.0 == *expr),
    };
    match position {
        Some(position) => Some(expr.stand_in(Op::Column(position))),
        None => with_operands(expr, |it| decompose(it, known)),
    }
}

fn with_operands(expr: &Expr, convert: impl FnMut(&Expr) -> Option<Expr>) -> Option<Expr> {
    Some(Expr {
        operands: expr.operands.iter().map(convert).collect::<Option<_>>()?,
        ..expr.stand_in(expr.op.clone())
    })
}

fn depth(expr: &Expr) -> usize {
    expr.operands
        .iter()
        .map(|it| 1 + depth(it))
        .max()
        .unwrap_or(0)
}
