//! Compares the expressions of one query before and after a column has got a wider type.
use super::Expression;
use crate::{
    data::cast::is_narrower_integer,
    plan::{Expr, Op},
};

/// The operators whose results do not depend on the width of their integers, unless they overflow.
const ARITHMETIC: [&str; 6] = ["+", "-", "*", "/", "%", "abs"];

impl Expression {
    /// Whether the other one gives the same value for each row for which this one does not fail.
    pub fn widens_to(&self, wider: &Self) -> bool {
        self == wider || widens(&self.0, &wider.0)
    }
}

fn widens(narrow: &Expr, wide: &Expr) -> bool {
    let [narrow, wide] = [narrow, wide].map(without_widening_cast);
    let is_wider = is_narrower_integer(narrow.kind, wide.kind);
    let has_same_operation = match (&narrow.op, &wide.op) {
        (Op::Column(one), Op::Column(other)) => return one == other,
        (Op::Constant(_), _) if !is_wider => return narrow == wide,
        (Op::Call(one), Op::Call(other)) if narrow.op != wide.op => {
            let signatures = [one.signature(), other.signature()];
            ARITHMETIC.iter().any(|name| {
                signatures
                    .iter()
                    .all(|it| it.split('(').next() == Some(name))
            })
        }
        (one, other) => one == other,
    };

    let mut operands = narrow.operands.iter().zip(&wide.operands);
    has_same_operation
        && (is_wider || narrow.kind == wide.kind)
        && narrow.modifier == wide.modifier
        && narrow.operands.len() == wide.operands.len()
        && operands.all(|(narrow, wide)| widens(narrow, wide))
}

fn without_widening_cast(expr: &Expr) -> &Expr {
    match (&expr.op, &expr.operands[..]) {
        (Op::Cast, [inner]) if is_narrower_integer(inner.kind, expr.kind) => inner,
        _ => expr,
    }
}
