//! Tells which expressions have a value for every row.
//!
//! These lists decide plans, so a longer one needs new [`Rules`](crate::algebra::Rules).
use crate::{
    Type,
    data::cast::keeps_value,
    plan::{Expr, Op},
};

const FUNCTIONS: [&str; 7] = [
    "lower(text)",
    "upper(text)",
    "length(text)",
    "->(jsonb,text)",
    "->(jsonb,int4)",
    "->>(jsonb,text)",
    "->>(jsonb,int4)",
];
const TRUNCATIONS: [&str; 2] = ["date_trunc(text,timestamp)", "date_trunc(text,timestamptz)"];
const UNITS: [&str; 7] = ["minute", "hour", "day", "week", "month", "quarter", "year"];

pub(super) fn is_infallible(expr: &Expr) -> bool {
    let is_total = match &expr.op {
        Op::Column(_)
        | Op::Constant(_)
        | Op::WithSubject
        | Op::Subject
        | Op::Compare(_)
        | Op::InSet
        | Op::And
        | Op::Or
        | Op::Not
        | Op::Is(_)
        | Op::IsNull
        | Op::IsNotNull
        | Op::IsDistinct
        | Op::Case
        | Op::Coalesce => true,
        Op::Cast => expr.modifier < 0 && always_fits(expr.operands[0].kind, expr.kind),
        Op::Call(function) if TRUNCATIONS.contains(&function.signature().as_str()) => {
            matches!(&expr.operands[0].op, Op::Constant(unit) if UNITS.contains(&unit.as_str()))
        }
        Op::Call(function) => FUNCTIONS.contains(&function.signature().as_str()),
        _ => false,
    };
    is_total && expr.operands.iter().all(is_infallible)
}

fn always_fits(from: Type, to: Type) -> bool {
    match (from, to) {
        (Type::Bool, Type::Int4) | (Type::Timestamp | Type::TimestampTz, Type::Date) => true,
        (_, Type::Numeric | Type::Float8) if from.is_integer() => true,
        _ => keeps_value(from, to),
    }
}
