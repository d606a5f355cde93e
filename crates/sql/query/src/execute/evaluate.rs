//! Evaluates expressions for the current row.
use super::{
    Execution, Rows,
    buffers::RowBuffer,
    compare::{Connective, compare, compare_rows, fold_truth, is_in_set, sorted_set},
};
use crate::{
    Field, Result, Type, Value,
    functions::{Call, member_as_number, too_many_rows},
    plan::{Expr, Op, Slot, Summary},
    syntax::tree::{Quantifier, SubqueryKind},
};
use std::sync::Arc;

impl Execution {
    pub(super) fn evaluate(&mut self, expr: &Expr) -> Result<Value> {
        if let Some(value) = self.stored(expr) {
            return Ok(value.clone());
        }
        self.session.step()?;

        // The operands of this expression stop counting once it has its value.
        let held = self.operand_bytes;
        let result = self.compute(expr);
        self.operand_bytes = held;
        result
    }

    /// Replaces the content of `values` with those of the expressions.
    pub(super) fn evaluate_into(&mut self, exprs: &[Expr], values: &mut Vec<Value>) -> Result<()> {
        values.clear();
        self.append_values(exprs, values)
    }

    /// Appends the values of the expressions.
    pub(super) fn append_values(&mut self, exprs: &[Expr], values: &mut Vec<Value>) -> Result<()> {
        let held = self.operand_bytes;
        for expr in exprs {
            match self.stored(expr) {
                Some(value) => values.push(value.clone()),
                None => values.push(self.operand(expr)?),
            }
        }
        self.operand_bytes = held;
        Ok(())
    }

    pub(super) fn evaluate_all(&mut self, exprs: &[Expr]) -> Result<Vec<Value>> {
        let mut values = Vec::with_capacity(exprs.len());
        self.evaluate_into(exprs, &mut values)?;
        Ok(values)
    }

    /// Whether all conditions are true for the current row. NULL counts as false.
    pub(super) fn satisfies(&mut self, conditions: &[Expr]) -> Result<bool> {
        for condition in conditions {
            let is_true = match (&condition.op, condition.operands.as_slice()) {
                // A fast path for the most common filter, which needs no intermediate value.
                (Op::Compare(comparison), [left, right])
                    if let (Some(left), Some(right)) = (self.stored(left), self.stored(right)) =>
                {
                    self.session.step()?;
                    !left.is_null() && !right.is_null() && comparison.accepts(left.cmp(right))
                }
                // Telling unknown from false would look at each row of the set that has a NULL.
                (Op::InQuery(query), [value, subquery]) => {
                    let value = self.evaluate(value)?;
                    let set = self.evaluate(subquery)?;
                    self.set_contains(*query, &set, &value)?
                }
                _ => self.evaluate(condition)?.is_true(),
            };
            if !is_true {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) fn call<'a>(&'a self, expr: &'a Expr, arguments: &'a [Value]) -> Call<'a> {
        Call {
            arguments,
            expr,
            session: &self.session,
        }
    }

    /// Evaluates one of the program's constants, and keeps its value for the rest of the execution.
    pub(super) fn constant(&mut self, index: usize) -> Result<Value> {
        let program = Arc::clone(&self.program);
        let value = self.evaluate(&program.constants[index])?.into_compact();
        self.constant_memory.grow(value.heap_bytes())?;
        Ok(self.constants[index].insert(value).clone())
    }

    /// Returns the value of an expression if it can be borrowed without computing anything.
    #[inline]
    fn stored<'a>(&'a self, expr: &'a Expr) -> Option<&'a Value> {
        match &expr.op {
            Op::Column(slot) => Some(&self.slots[*slot]),
            Op::Constant(value) => Some(value),
            Op::Parameter(index) => Some(&self.parameters[*index]),
            Op::Once(index) => self.constants[*index].as_ref(),
            Op::Subject => Some(&self.subject),
            _ => None,
        }
    }

    /// Like [`Self::stored`], for a list. Only a list of at most one value can be borrowed as a
    /// slice.
    #[inline]
    pub(super) fn stored_list<'a>(&'a self, exprs: &'a [Expr]) -> Option<&'a [Value]> {
        match exprs {
            [] => Some(&[]),
            [only] => self.stored(only).map(std::slice::from_ref),
            _ => None,
        }
    }

    /// Evaluates a value that is held while others are computed. It counts against the memory limit
    /// until then.
    fn operand(&mut self, expr: &Expr) -> Result<Value> {
        if let Some(value) = self.stored(expr) {
            return Ok(value.clone());
        }
        let value = self.evaluate(expr)?;
        let bytes = value.heap_bytes();
        if bytes > 0 {
            self.operand_bytes += bytes;
            self.session.memory.check(self.operand_bytes)?;
        }
        Ok(value)
    }

    /// Runs the operations that decide themselves which operands to evaluate, and passes all others
    /// to [`Self::apply`].
    fn compute(&mut self, expr: &Expr) -> Result<Value> {
        match (&expr.op, expr.operands.as_slice()) {
            (Op::Compare(comparison), [left, right])
                if let (Some(left), Some(right)) = (self.stored(left), self.stored(right)) =>
            {
                Ok(compare(*comparison, left, right))
            }
            (Op::Cast, [text]) if let Some(number) = self.typed_member(expr, text) => number,
            (Op::Once(index), _) => self.constant(*index),
            (Op::And, operands) => self.connect(Connective::And, operands),
            (Op::Or, operands) => self.connect(Connective::Or, operands),
            (Op::Case, [branches @ .., default]) => {
                let (branches, _) = branches.as_chunks::<2>();
                for [condition, result] in branches {
                    if self.satisfies(std::slice::from_ref(condition))? {
                        return self.evaluate(result);
                    }
                }
                self.evaluate(default)
            }
            (Op::Coalesce, operands) => {
                let mut values = operands.iter().map(|operand| self.evaluate(operand));
                values
                    .find(|value| !matches!(value, Ok(Value::Null)))
                    .unwrap_or(Ok(Value::Null))
            }
            (Op::OrNull, [operand]) => Ok(self.evaluate(operand).unwrap_or_default()),
            (Op::WithSubject, [subject, body]) => {
                let subject = self.operand(subject)?;
                let outer = std::mem::replace(&mut self.subject, subject);
                let result = self.evaluate(body);
                self.subject = outer;
                result
            }
            (
                Op::Subquery {
                    kind,
                    index,
                    is_volatile: false,
                },
                outer @ [_, ..],
            ) => self.memoized(*kind, *index, outer),
            (Op::Subquery { kind, index, .. }, _) => self.subquery(*kind, *index),
            (Op::RowQuery(query), operands) => self.row_query(query, operands),
            (Op::InQuery(query), [value, subquery]) => {
                // The set is no operand, because measuring it for each row would be quadratic.
                let value = self.operand(value)?;
                match self.evaluate(subquery)? {
                    Value::Null => self.is_in_large_set(*query, &value),
                    set => Ok(is_in_set(&value, set.items())),
                }
            }
            (op, operands) => {
                // One or two operands stay on the stack, which saves an allocation per row.
                let values: &[Value] = match operands {
                    [only] => &[self.operand(only)?],
                    [left, right] => &[self.operand(left)?, self.operand(right)?],
                    _ => &self.evaluate_all(operands)?,
                };
                self.apply(op, expr, values)
            }
        }
    }

    /// Computes a cast such as `(column ->> 'key')::int` in one step, if it is one.
    fn typed_member(&self, cast: &Expr, text: &Expr) -> Option<Result<Value>> {
        let (Op::Call(function), [document, key]) = (&text.op, text.operands.as_slice()) else {
            return None;
        };
        let is_number = matches!(
            cast.kind,
            Type::Int2 | Type::Int4 | Type::Int8 | Type::Numeric | Type::Float4 | Type::Float8
        );
        if !is_number || cast.modifier >= 0 || function.name != "->>" {
            return None;
        }

        let zone = &self.session.options.zone;
        member_as_number(self.stored(document)?, self.stored(key)?, cast.kind, zone)
    }

    fn connect(&mut self, connective: Connective, operands: &[Expr]) -> Result<Value> {
        let mut values = operands.iter().map(|operand| self.evaluate(operand));
        fold_truth(connective, &mut values)
    }

    /// Runs an operation that needs the values of all its operands.
    fn apply(&self, op: &Op, expr: &Expr, values: &[Value]) -> Result<Value> {
        Ok(match (op, values) {
            (Op::Call(function), _) => function.run(&self.call(expr, values))?,
            (Op::Compare(comparison), [left, right]) => compare(*comparison, left, right),
            (Op::CompareRows(comparison), [left, right]) => compare_rows(*comparison, left, right),
            (Op::Cast, [value]) => {
                self.session
                    .cast(value, expr.operands[0].kind, expr.kind, expr.modifier)?
            }
            (Op::Not | Op::SortedSet | Op::InSet | Op::Quantified(..), [.., Value::Null]) => {
                Value::Null
            }
            (Op::Not, [value]) => Value::Bool(!value.is_true()),
            (Op::IsNull, [Value::Record(fields)]) => {
                Value::Bool(fields.iter().all(|field| field.value.is_null()))
            }
            (Op::IsNull, [value]) => Value::Bool(value.is_null()),
            (Op::IsNotNull, [value]) => Value::Bool(!value.has_null()),
            (Op::Is(truth), [value]) => Value::Bool(*value == Value::from(*truth)),
            (Op::IsDistinct, [left, right]) => Value::Bool(left != right),
            (Op::Quantified(quantifier, test), [value, array]) => {
                self.session.steps(array.items().len())?;
                let mut results = array
                    .items()
                    .iter()
                    .map(|item| self.apply(test, expr, &[value.clone(), item.clone()]));
                let connective = match quantifier {
                    Quantifier::Any => Connective::Or,
                    Quantifier::All => Connective::And,
                };
                fold_truth(connective, &mut results)?
            }
            (Op::InSet, [value, set]) => is_in_set(value, set.items()),
            (Op::SortedSet, [array]) => sorted_set(array.items()),
            (Op::Array, _) => Value::array(values.to_vec()),
            (Op::Row(names), _) => {
                let field = |index: usize| Field {
                    name: Arc::clone(&names[index]),
                    kind: expr.operands[index].kind.or_text(),
                    value: values[index].detached(),
                };
                self.session.memory.check(crate::data::row_bytes(values))?;
                Value::Record((0..values.len()).map(field).collect())
            }
            (Op::Field(index), [record]) => record
                .fields()
                .get(*index)
                .map(|field| field.value.clone())
                .into(),
            _ => unreachable!(
                "the binder gives each operation its operands, and moves aggregates to their own \
                 step"
            ),
        })
    }

    pub(super) fn subquery(&mut self, kind: SubqueryKind, index: usize) -> Result<Value> {
        let program = Arc::clone(&self.program);
        let query = &program.queries[index];
        let rows = self.open(&query.plan, rows_needed(kind))?;

        if let Some(summary) = program.summaries.get(&index) {
            return match summary {
                Summary::Set => self.set_of(index, rows, query.outputs[0]),
                Summary::Extremes => self.extremes_of(rows, query.outputs[0]),
            };
        }
        self.subquery_result(kind, rows, &query.outputs)
    }

    pub(super) fn subquery_result(
        &mut self,
        kind: SubqueryKind,
        mut rows: Rows,
        outputs: &[Slot],
    ) -> Result<Value> {
        match kind {
            SubqueryKind::Exists => rows(self).map(Value::Bool),
            SubqueryKind::Scalar if !rows(self)? => Ok(Value::Null),
            SubqueryKind::Scalar => {
                let value = self.slots[outputs[0]].detached();
                if rows(self)? {
                    return Err(too_many_rows());
                }
                Ok(value)
            }
            SubqueryKind::Array => {
                let mut items = RowBuffer::new(self.reservation());
                while rows(self)? {
                    items.push(std::slice::from_ref(&self.slots[outputs[0]]))?;
                }
                Ok(items.take_array())
            }
        }
    }
}

/// A second row is enough to tell that a scalar subquery has too many.
pub(super) fn rows_needed(kind: SubqueryKind) -> Option<usize> {
    (kind != SubqueryKind::Array).then_some(2)
}
