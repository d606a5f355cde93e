//! One call of a function: its arguments, their types, and the limits on its result.
use super::{Session, adapter::Typed};
use crate::{
    Result, Type, Value, Zone,
    data::{NO_MODIFIER, cast},
    plan::Expr,
};
use std::ops::Deref;

/// A call of a function. It dereferences to the arguments.
#[derive(Clone, Copy)]
pub(crate) struct Call<'a> {
    pub arguments: &'a [Value],
    pub expr: &'a Expr,
    pub session: &'a Session,
}

impl Deref for Call<'_> {
    type Target = [Value];

    fn deref(&self) -> &[Value] {
        self.arguments
    }
}

impl<'a> Call<'a> {
    pub(super) fn has_null(&self) -> bool {
        self.iter().any(Value::is_null)
    }

    /// Returns the text form of an argument, as a client would see it.
    pub(super) fn output(&self, argument: Typed<'_>) -> String {
        argument.value.to_text(argument.kind, self.zone())
    }

    /// Casts an argument to `text`. That can differ from its output: `true` instead of `t`.
    pub(super) fn cast_to_text(&self, argument: Typed<'_>) -> Result<Value> {
        self.session
            .cast(argument.value, argument.kind, Type::Text, NO_MODIFIER)
    }

    /// Returns the type that the binder has chosen for the result.
    pub(super) fn result_kind(&self) -> Type {
        self.expr.kind
    }

    /// Returns the type of an argument.
    pub(super) fn kind(&self, index: usize) -> Type {
        self.expr.operands[index].kind
    }

    pub(super) fn zone(&self) -> &'a Zone {
        &self.session.options.zone
    }

    /// Returns the zone in which a timestamp of this type has its date and its time of day.
    pub(super) fn zone_for(&self, kind: Type) -> Zone {
        if kind == Type::TimestampTz {
            self.zone().clone()
        } else {
            Zone::utc()
        }
    }

    /// Returns an integer result, or fails if it does not fit the result type. `None` is an
    /// overflow.
    pub(super) fn integer(&self, number: Option<i64>) -> Result<Value> {
        cast::integer(number, self.expr.kind)
    }

    pub(super) fn random(&self) -> u64 {
        self.session.random.borrow_mut().next_u64()
    }

    /// Fails unless there is room for a result of this size.
    pub(super) fn check_size(&self, bytes: usize) -> Result<()> {
        self.session.steps(1 + bytes.min(1 << 20) / 4096)?;
        self.session.memory.check(bytes)
    }

    /// Appends to a result within the limits.
    pub(super) fn append(&self, out: &mut String, text: &str) -> Result<()> {
        self.session.step()?;
        self.session.memory.check(out.len() + text.len())?;
        out.push_str(text);
        Ok(())
    }

    /// Joins strings within the limits.
    pub(super) fn join(
        &self,
        parts: &mut dyn Iterator<Item = String>,
        separator: &str,
    ) -> Result<String> {
        let mut out = parts.next().unwrap_or_default();
        for part in parts {
            self.append(&mut out, separator)?;
            self.append(&mut out, &part)?;
        }
        Ok(out)
    }
}
