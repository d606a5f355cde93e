//! Plans `IN`, `ANY` and `ALL` over a subquery, so that a row is not compared with all its values.
use super::{Comparison, Expr, Op, Program};
use crate::{
    Type,
    syntax::tree::{Quantifier, SubqueryKind},
};
use std::mem::take;

/// What is kept of the values of a subquery, instead of the array of them all.
#[derive(Clone, Copy)]
pub(crate) enum Summary {
    /// What [`Op::InQuery`] searches.
    Set,
    /// An array of the least value, the greatest, and NULL if there is one.
    Extremes,
}

impl Program {
    /// If the expression compares a value with all those of a subquery, chooses their summary.
    pub(super) fn summarize_subquery(&mut self, expr: &mut Expr) {
        let (Op::Quantified(quantifier, test), [value, values]) = (&expr.op, &expr.operands[..])
        else {
            return;
        };
        let Op::Subquery {
            kind: SubqueryKind::Array,
            index,
            ..
        } = values.op
        else {
            return;
        };
        // Stored records are equal if they have the same NULLs, while a set takes NULL as unknown.
        let comparison = match **test {
            Op::Compare(comparison) if value.kind != Type::Record => comparison,
            Op::CompareRows(comparison) => comparison,
            _ => return,
        };

        let summary = match (*quantifier, comparison) {
            (Quantifier::Any, Comparison::Equal) => {
                expr.op = Op::InQuery(index);
                Summary::Set
            }
            (Quantifier::All, Comparison::NotEqual) => {
                let is_in = Expr::new(Op::InQuery(index), take(&mut expr.operands), Type::Bool);
                *expr = Expr::new(Op::Not, vec![is_in], Type::Bool);
                Summary::Set
            }
            _ if matches!(**test, Op::Compare(_)) => Summary::Extremes,
            _ => return,
        };
        self.summaries.insert(index, summary);
    }
}
