//! Pure: COUNT, SUM, AVG, MIN and MAX of a column. They evaluate no expression, keep no list, and
//! need no sequence number.
use super::rows::column_index;
use crate::{
    eval::{RowError, Scope},
    functions::Aggregation,
    text::{Expression, SqlType},
};
use schema::data::Value;

/// A call of such a function.
pub(super) struct PlainCall {
    column: usize,
    is_count: bool,
    /// Whether merging the states of two runs of rows gives exactly the state of all. Sums that
    /// round or overflow do not.
    pub is_associative: bool,
}

impl PlainCall {
    /// `None` for any other call.
    pub(super) fn new(call: &Expression, scope: &Scope<'_>) -> Option<Self> {
        let Expression::Call(call) = call else {
            return None;
        };
        let [argument] = &call.arguments[..] else {
            return None;
        };

        let column = column_index(argument, scope)?;
        let name = call.name.to_ascii_uppercase();
        let kind = &scope.columns[column].kind;
        let is_associative = match name.as_str() {
            "COUNT" => true,
            // NaN has no order.
            "MIN" | "MAX" => *kind != SqlType::Double,
            // Its state is a BIGINT.
            "SUM" => *kind == SqlType::Integer,
            "AVG" => false,
            _ => return None,
        };
        Some(Self {
            column,
            is_count: name == "COUNT",
            is_associative,
        })
    }

    /// Adds a row. An error leaves the state as it is.
    #[inline]
    pub(super) fn add(
        &self,
        function: &Aggregation,
        state: &mut Value,
        row: &[Value],
    ) -> Result<(), RowError> {
        let argument = &row[self.column];
        match state {
            Value::Int64(count) if self.is_count => *count += i64::from(!argument.is_null()),
            _ => *state = function.add(state.clone(), std::slice::from_ref(argument), 0)?,
        }
        Ok(())
    }

    /// Adds the state of later rows.
    #[inline]
    pub(super) fn combine(
        &self,
        function: &Aggregation,
        state: &mut Value,
        later: &Value,
    ) -> Result<(), RowError> {
        match (state, later) {
            (Value::Int64(count), Value::Int64(more)) if self.is_count => *count += more,
            (state, _) => *state = function.merge(state.clone(), later.clone())?,
        }
        Ok(())
    }
}
