//! Compares the expressions of one query before and after a column has got a wider type.
use super::{Aggregate, Expression, Method, Moments};
use crate::{
    Type,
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

    /// Returns the type of its result. A column that is only passed on may have lost it.
    pub fn kind(&self) -> Type {
        self.0.kind
    }
}

impl Aggregate {
    /// Returns the columns of its arguments, its filter and its order.
    pub fn columns(&self) -> Vec<usize> {
        self.clone().columns_mut().map(|it| *it).collect()
    }

    /// Whether it is the same function as an earlier one, and can add to that one's totals. The
    /// caller compares the types of the values that they store one by one.
    pub fn continues(&self, earlier: &Self) -> bool {
        let has_same_method = match (&earlier.method, &self.method) {
            (Method::Totals(old, moments), Method::Totals(new, _))
            | (Method::MergedTotals(old, moments), Method::MergedTotals(new, _))
            | (Method::WeightedTotals(old, moments), Method::WeightedTotals(new, _)) => {
                old.function_name() == new.function_name()
                    && (*moments == Moments::Count || sums_alike(&old.0, &new.0))
            }
            (old, new) => old == new,
        };
        let directions = |it: &Self| Vec::from_iter(it.order.iter().map(|key| key.direction));

        has_same_method
            && self.is_distinct == earlier.is_distinct
            && self.arguments.len() == earlier.arguments.len()
            && directions(self) == directions(earlier)
    }
}

/// The totals of integers are those of decimals without places.
fn sums_alike(old: &Expr, new: &Expr) -> bool {
    old.operands.iter().zip(&new.operands).all(|(old, new)| {
        let is_integer = matches!(old.kind, Type::Int2 | Type::Int4 | Type::Int8);
        old.kind == new.kind
            || is_narrower_integer(old.kind, new.kind)
            || (is_integer && new.kind == Type::Numeric)
    })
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
        (Op::Cast, [inner]) if (inner.kind, expr.kind) == (Type::Varchar, Type::Text) => inner,
        _ => expr,
    }
}
