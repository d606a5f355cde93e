//! Expressions over the columns of one row, and their stored form.
//!
//! An expression is stored as a flat list in which operands precede their operation, because
//! readers of JSON limit its depth. A function is stored as its signature, and so is not resolved
//! again when a later release adds an overload.
use super::{decode_row, encode_row, scalar};
use crate::{
    Type, Value,
    functions::Function,
    plan::{Expr, Op, RowQuery, Slots},
    syntax::tree::Quantifier,
};
use base64::{Engine, prelude::BASE64_STANDARD};
use serde::{Deserialize, Serialize};
use std::fmt;

/// An expression that reads no table, and whose columns are positions in a row.
#[derive(Clone, Serialize, Deserialize)]
#[serde(into = "Vec<Term>", try_from = "Vec<Term>")]
pub struct Expression(pub(crate) Expr);

impl Expression {
    /// Returns the column at a position.
    pub fn column(position: usize) -> Self {
        Self(scalar::column(position))
    }

    /// Returns it for a row that has its columns at other positions.
    pub fn renumbered(&self, position: &dyn Fn(usize) -> usize) -> Self {
        let mut expr = self.0.clone();
        scalar::renumber(&mut expr, position);
        Self(expr)
    }

    /// Returns the position of the column, if it is nothing but a column.
    pub fn as_column(&self) -> Option<usize> {
        self.0.slot()
    }

    /// Whether it is the constant `true`.
    pub fn is_true(&self) -> bool {
        matches!(self.0.op, Op::Constant(Value::Bool(true)))
    }

    /// Returns the name of the function or the operator that it calls last.
    pub fn function_name(&self) -> Option<&str> {
        match &self.0.op {
            Op::Call(function) => Some(&function.name),
            _ => None,
        }
    }

    /// Whether it does more than to compare columns and constants, outside [`Self::or_null`].
    pub fn may_fail(&self) -> bool {
        let mut pending = vec![&self.0];
        while let Some(expr) = pending.pop() {
            match expr.op {
                Op::Column(_)
                | Op::Constant(_)
                | Op::Compare(_)
                | Op::And
                | Op::Or
                | Op::Not
                | Op::IsNull
                | Op::IsNotNull => pending.extend(&expr.operands),
                Op::OrNull => {}
                _ => return true,
            }
        }
        false
    }

    /// Returns the positions of the columns that it reads.
    pub fn columns(&self) -> Vec<usize> {
        let mut slots = Slots::new();
        self.0.add_slots(&mut slots);
        Vec::from_iter(slots)
    }
}

impl PartialEq for Expression {
    fn eq(&self, other: &Self) -> bool {
        match (self.as_column(), other.as_column()) {
            (None, None) => self.0 == other.0,
            // A column that is only passed on may have lost its type.
            (own, others) => own == others,
        }
    }
}

impl fmt::Debug for Expression {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Expression").finish_non_exhaustive()
    }
}

/// An operation, the number of its operands, and the type and the modifier of its result.
#[derive(Serialize, Deserialize)]
struct Term(StoredOp, usize, Type, i32);

#[derive(Serialize, Deserialize)]
enum StoredOp {
    /// A row of one value, in Base64.
    Constant(String),
    Call(String),
    Quantified(Quantifier, Box<StoredOp>),
    Row(Vec<String>),
    RowQuery(RowQuery),
    #[serde(untagged)]
    Plain(Op),
}

impl StoredOp {
    fn new(op: Op) -> Self {
        match op {
            Op::Constant(value) => {
                let mut bytes = Vec::new();
                encode_row(&[value], &mut bytes);
                Self::Constant(BASE64_STANDARD.encode(bytes))
            }
            Op::Call(function) => Self::Call(function.signature()),
            Op::Quantified(quantifier, test) => {
                Self::Quantified(quantifier, Box::new(Self::new(*test)))
            }
            Op::Row(names) => Self::Row(names.iter().map(ToString::to_string).collect()),
            Op::RowQuery(query) => Self::RowQuery(RowQuery::clone(&query)),
            op => Self::Plain(op),
        }
    }

    fn load(self, operands: &[Expr]) -> Result<Op, String> {
        Ok(match self {
            Self::Constant(text) => {
                let bytes = BASE64_STANDARD.decode(&text).unwrap_or_default();
                let value = decode_row(&bytes).and_then(|mut row| row.pop());
                Op::Constant(value.ok_or_else(|| format!("the constant {text} is damaged"))?)
            }
            Self::Call(signature) => Op::Call(
                Function::with_signature(&signature, operands)
                    .ok_or_else(|| format!("this release has no function {signature}"))?,
            ),
            Self::Quantified(quantifier, test) => {
                Op::Quantified(quantifier, Box::new(test.load(operands)?))
            }
            Self::Row(names) => Op::Row(names.into_iter().map(Into::into).collect()),
            Self::RowQuery(query) => Op::RowQuery(query.into()),
            Self::Plain(op) => op,
        })
    }
}

impl From<Expression> for Vec<Term> {
    fn from(expression: Expression) -> Self {
        let mut terms = Vec::new();
        let mut pending = vec![expression.0];
        while let Some(expr) = pending.pop() {
            terms.push(Term(
                StoredOp::new(expr.op),
                expr.operands.len(),
                expr.kind,
                expr.modifier,
            ));
            pending.extend(expr.operands);
        }
        terms.reverse();
        terms
    }
}

impl TryFrom<Vec<Term>> for Expression {
    type Error = String;

    fn try_from(terms: Vec<Term>) -> Result<Self, String> {
        let mut stack = Vec::<Expr>::new();
        for Term(op, count, kind, modifier) in terms {
            let first = stack
                .len()
                .checked_sub(count)
                .ok_or("an operand is missing")?;
            let operands = stack.split_off(first);
            stack.push(Expr::new(op.load(&operands)?, operands, kind).with_modifier(modifier));
        }
        Ok(Self(stack.pop().ok_or("an expression is empty")?))
    }
}
