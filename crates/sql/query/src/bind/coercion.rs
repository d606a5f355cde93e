//! Gives literals and parameters their types, inserts casts, and finds the common type of several expressions.
use super::{
    Binder,
    records::{has_records, require_similar},
};
use crate::{
    Result, Type, Value,
    data::{calendar::DAY, cast},
    error::fail,
    plan::{Expr, Op},
};

pub(super) fn array_of(element: Type) -> Result<Type> {
    let Some(array) = element.array() else {
        fail!(
            FEATURE_NOT_SUPPORTED,
            "arrays of type {element} are not supported"
        )
    };
    Ok(array)
}

pub(super) fn kinds(exprs: &[Expr]) -> Vec<Type> {
    exprs.iter().map(|expr| expr.kind).collect()
}

/// The rule of `CASE`, `UNION` and similar constructs.
pub(super) fn common_type(kinds: &[Type], construct: &str) -> Result<Type> {
    let mut known = kinds.iter().copied().filter(|kind| *kind != Type::Unknown);
    let mut common = known.next().unwrap_or(Type::Text);
    for kind in known {
        if kind.category() != common.category() {
            fail!(
                DATATYPE_MISMATCH,
                "{construct} types {common} and {kind} cannot be matched"
            );
        }
        if !common.is_preferred()
            && cast::is_implicit(common, kind)
            && !cast::is_implicit(kind, common)
        {
            common = kind;
        }
    }

    match kinds.iter().find(|kind| !cast::is_implicit(**kind, common)) {
        Some(kind) => fail!(
            CANNOT_COERCE,
            "{construct} could not convert type {kind} to {common}"
        ),
        None => Ok(common),
    }
}

pub(super) fn require_comparable(exprs: &[Expr]) -> Result<()> {
    match exprs.iter().find(|expr| !expr.kind.is_comparable()) {
        Some(expr) => {
            fail!(UNDEFINED_FUNCTION @ expr.at, "could not identify an equality operator for type {}", expr.kind)
        }
        None => exprs
            .iter()
            .try_for_each(|expr| require_similar(expr.modifier)),
    }
}

/// Returns a sort key in which the padding of `char(n)` does not count.
pub(super) fn without_padding(key: Expr) -> Expr {
    if key.kind == Type::Bpchar {
        Expr::new(Op::Cast, vec![key], Type::Text)
    } else {
        key
    }
}

impl Binder<'_> {
    /// Converts an expression with any cast that exists. The caller has decided that it may.
    pub(super) fn coerce(&mut self, expr: &mut Expr, to: Type) -> Result<()> {
        match (&mut expr.op, expr.kind) {
            (_, from) if from == to => {}
            (Op::Parameter(index), Type::Unknown) => self.parameters[*index].kind = to,
            (Op::Constant(Value::Null), Type::Unknown) => {}
            (Op::Constant(value), Type::Unknown) if !to.element().unwrap_or(to).is_object() => {
                *value = self
                    .literal(value.as_str(), to)
                    .map_err(|error| error.at(expr.at))?;
                self.count_literal(value)?;
            }
            (Op::Constant(_), from) if cast::keeps_value(from, to) => expr.modifier = -1,
            (_, from) if cast::exists(from, to) => {
                *expr = Expr::new(Op::Cast, vec![expr.replace(Op::Subject)], to);
            }
            (_, from) => fail!(CANNOT_COERCE, "cannot cast type {from} to {to}"),
        }

        expr.kind = to;
        Ok(())
    }

    fn literal(&self, text: &str, kind: Type) -> Result<Value> {
        let zone = &self.options.zone;
        let now = self.options.now_micros;
        match ["yesterday", "today", "tomorrow", "now"]
            .iter()
            .position(|word| word.eq_ignore_ascii_case(text))
        {
            Some(3) if kind.category() == 'D' => {
                cast::convert(&Value::Timestamp(now), Type::TimestampTz, kind, zone)
            }
            Some(index) if cast::is_implicit(Type::Date, kind) => cast::convert(
                &Value::Date((zone.to_local(now) / DAY) as i32 + index as i32 - 1),
                Type::Date,
                kind,
                zone,
            ),
            _ => Value::parse(text, kind, zone),
        }
    }

    /// Converts the argument of a clause or of a logical operator to the type that it must have.
    pub(super) fn require(&mut self, expr: &mut Expr, kind: Type, construct: &str) -> Result<()> {
        if expr.kind != Type::Unknown && expr.kind.category() != kind.category() {
            fail!(DATATYPE_MISMATCH @ expr.at, "argument of {construct} must be type {kind}, not type {}", expr.kind);
        }
        self.coerce(expr, kind)
    }

    /// Converts expressions to their common type. Returns it, and their modifier if all have the same.
    pub(super) fn unify(&mut self, exprs: Vec<&mut Expr>, construct: &str) -> Result<(Type, i32)> {
        let kinds: Vec<_> = exprs.iter().map(|expr| expr.kind).collect();
        let kind =
            common_type(&kinds, construct).map_err(|error| error.at(exprs[exprs.len() - 1].at))?;
        let record = has_records(kind).then(|| {
            let typed = exprs.iter().filter(|expr| has_records(expr.kind));
            self.common_record(&Vec::from_iter(typed.map(|expr| expr.modifier)))
        });
        let mut modifier = None;

        for expr in exprs {
            self.coerce(expr, kind)?;
            modifier = Some(
                if modifier.is_none_or(|modifier| modifier == expr.modifier) {
                    expr.modifier
                } else {
                    -1
                },
            );
        }
        Ok((kind, record.or(modifier).unwrap_or(-1)))
    }
}
