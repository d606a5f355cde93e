//! Binds operators, and the constructs that are made of comparisons.
use super::{
    Binder,
    coercion::{array_of, common_type, kinds},
    overload::undefined,
    records::{has_records, require_similar},
    scope,
};
use crate::{
    Result, Type, Value,
    data::cast,
    error::fail,
    functions,
    plan::{Comparison, Expr, Op, Step},
    syntax::tree::{Form, Node, Quantifier, Query, SubqueryKind},
};

/// The type in which two types are compared.
fn comparison_type(left: Type, right: Type) -> Option<Type> {
    let kind = match (left, right) {
        (Type::Unknown, kind) | (kind, Type::Unknown) => kind.or_text(),
        _ if left == right => left,
        (Type::Bpchar | Type::Varchar, Type::Bpchar | Type::Varchar) => Type::Bpchar,
        (Type::Array(_), Type::Array(_)) => return None,
        _ if cast::is_implicit(left, Type::Text) && cast::is_implicit(right, Type::Text) => {
            Type::Text
        }
        _ if left.is_string() || right.is_string() => return None,
        _ => match [right, left, Type::Oid]
            .into_iter()
            .find(|kind| cast::is_implicit(left, *kind) && cast::is_implicit(right, *kind))?
        {
            Type::Float4 => Type::Float8,
            kind => kind,
        },
    };

    match kind {
        Type::Varchar => Some(Type::Text),
        _ if kind.is_object() => Some(Type::Oid),
        _ => kind.is_comparable().then_some(kind),
    }
}

fn is_ordering(operator: &str) -> bool {
    matches!(operator, "<" | "<=" | ">" | ">=")
}

impl<'a> Binder<'a> {
    /// Binds an operator from its syntax. Only a row can be compared with a subquery of several
    /// columns.
    pub(super) fn operation(&mut self, operator: &str, nodes: &'a [Node]) -> Result<Expr> {
        if let [row, right] = nodes
            && let Form::Row = row.form
            && let Form::Subquery(SubqueryKind::Scalar, query) = &right.form
        {
            return self.compare_with_query(operator, row, query, SubqueryKind::Scalar);
        }

        let operands = self.expressions(nodes)?;
        self.operator(operator, operands)
    }

    /// Applies an operator to bound operands. Comparisons are built in for all types, and other
    /// operators are functions.
    pub(super) fn operator(&mut self, operator: &str, mut operands: Vec<Expr>) -> Result<Expr> {
        let (Some(comparison), [left, right]) =
            (Comparison::parse(operator), operands.as_mut_slice())
        else {
            return self.resolve(operator, functions::overloads(operator), operands);
        };

        self.make_comparable(operator, left, right)?;
        let op = match (&left.op, &right.op) {
            (Op::Row(_), Op::Row(_)) => Op::CompareRows(comparison),
            _ => Op::Compare(comparison),
        };
        Ok(Expr::new(op, operands, Type::Bool))
    }

    /// Casts both sides to the type in which they are compared, and rows field by field.
    fn make_comparable(&mut self, operator: &str, left: &mut Expr, right: &mut Expr) -> Result<()> {
        if let (Op::Row(_), Op::Row(_)) = (&left.op, &right.op) {
            if left.operands.len() != right.operands.len() {
                fail!(SYNTAX_ERROR, "unequal number of entries in row expressions");
            }
            return left
                .operands
                .iter_mut()
                .zip(&mut right.operands)
                .try_for_each(|(left, right)| self.make_comparable(operator, left, right));
        }

        if has_records(left.kind) && left.kind == right.kind {
            require_similar(self.common_record(&[left.modifier, right.modifier]))?;
        }

        let kind = comparison_type(left.kind, right.kind)
            .ok_or_else(|| undefined(operator, &[left.kind, right.kind]))?;
        for side in [&mut *left, &mut *right] {
            self.coerce(side, kind)?;
            if kind == Type::Bpchar {
                // This cast drops the padding.
                self.coerce(side, Type::Text)?;
            }
        }

        if is_ordering(operator) {
            self.order_operands(&mut [left, right])?;
        } else {
            self.refuse_money(left.collation)?;
            self.refuse_money(right.collation)?;
            self.check_equality([&*left, &*right])?;
        }
        Ok(())
    }

    /// Binds `value OPERATOR ANY (...)` or `ALL (...)`, over an array or a subquery.
    pub(super) fn quantified(
        &mut self,
        operator: &str,
        quantifier: Quantifier,
        nodes: &'a [Node],
    ) -> Result<Expr> {
        let test = if let Form::Subquery(SubqueryKind::Scalar, query) = &nodes[1].form {
            self.compare_with_query(operator, &nodes[0], query, SubqueryKind::Array)?
        } else {
            let value = self.expression(&nodes[0])?;
            let array = self.expression(&nodes[1])?;
            self.compare_with_array(operator, value, array)?
        };

        if test.kind != Type::Bool {
            fail!(
                WRONG_OBJECT_TYPE,
                "ANY and ALL require an operator that yields boolean"
            );
        }

        Ok(Expr {
            op: Op::Quantified(quantifier, Box::new(test.op)),
            ..test
        })
    }

    /// Resolves an operator for the elements of an array, and makes the array its second operand.
    fn compare_with_array(
        &mut self,
        operator: &str,
        mut value: Expr,
        mut array: Expr,
    ) -> Result<Expr> {
        let element = match array.kind.element() {
            Some(element) => element,
            None if array.kind == Type::Unknown => Type::Unknown,
            None => fail!(
                WRONG_OBJECT_TYPE,
                "ANY and ALL require an array on the right side"
            ),
        };

        // The elements of an array cannot be ranked, so an enum is text here.
        self.refuse_money(array.collation)?;
        self.check_equality([&array])?;
        if is_ordering(operator) {
            self.check_order(value.collation.take().or(array.collation))?;
        }

        // A NULL stands in for an element while the operator is resolved.
        let placeholder = Expr::constant(Value::Null, element).with_modifier(array.modifier);
        let mut test = self.operator(operator, vec![value, placeholder])?;

        self.coerce(&mut array, array_of(test.operands[1].kind)?)?;
        test.operands[1] = array;
        Ok(test)
    }

    /// Resolves an operator for the rows of a query, and makes the query its second operand.
    fn compare_with_query(
        &mut self,
        operator: &str,
        node: &'a Node,
        query: &'a Query,
        kind: SubqueryKind,
    ) -> Result<Expr> {
        let relation = self.query(query)?;
        let value = self.expression(node)?;
        let row = match (&node.form, relation.columns.as_slice()) {
            (Form::Row, columns) => self.record(scope::visible(columns, query.at))?,
            (_, [only]) => Expr {
                at: query.at,
                ..only.reference()
            },
            _ => fail!(SYNTAX_ERROR, "subquery must return only one column"),
        };

        // The second operand moves into the subquery, together with any casts that it gets here.
        let mut test = self.operator(operator, vec![value, row])?;
        let row = test.operands.remove(1);

        // Duplicates cannot change the result of a comparison, and would only take memory.
        let mut plan = relation.plan;
        if kind == SubqueryKind::Array && Comparison::parse(operator).is_some() {
            plan = plan.then(Step::Distinct, super::references(&relation.columns));
        }

        test.operands.push(self.subquery_of(kind, plan, row)?);
        Ok(test)
    }

    /// Binds a body that uses a value several times, so that the value is computed once.
    pub(super) fn with_subject(
        &mut self,
        subject: Expr,
        body: &mut dyn FnMut(&mut Self, &Expr) -> Result<Expr>,
    ) -> Result<Expr> {
        // These are copied instead. A bare column can then bound a scan, and a literal can take the
        // type of each use.
        if matches!(
            subject.op,
            Op::Column(_) | Op::Constant(_) | Op::Parameter(_) | Op::Row(_)
        ) {
            if let (Op::Parameter(index), Type::Unknown) = (&subject.op, subject.kind) {
                self.parameters[*index].untyped_uses += 1;
            }
            return body(self, &subject);
        }

        let body = body(self, &subject.stand_in(Op::Subject))?;
        let result = body.stand_in(Op::WithSubject);
        Ok(Expr {
            operands: vec![subject, body],
            ..result
        })
    }

    pub(super) fn compare_subject(
        &mut self,
        subject: &Expr,
        operator: &str,
        other: Expr,
    ) -> Result<Expr> {
        let operands = vec![self.copy(subject)?, other];
        self.operator(operator, operands)
    }

    /// Binds `x BETWEEN a AND b` as `x >= a AND x <= b`. `SYMMETRIC` also accepts swapped bounds.
    pub(super) fn between(&mut self, nodes: &'a [Node], is_symmetric: bool) -> Result<Expr> {
        let subject = self.expression(&nodes[0])?;
        self.with_subject(subject, &mut |binder, subject| {
            let mut range = |operators: [&str; 2]| -> Result<Expr> {
                let mut sides = Vec::new();
                for (operator, node) in operators.into_iter().zip(&nodes[1..]) {
                    let bound = binder.expression(node)?;
                    sides.push(binder.compare_subject(subject, operator, bound)?);
                }
                Ok(Expr::new(Op::And, sides, Type::Bool))
            };

            let ascending = range([">=", "<="])?;
            Ok(if is_symmetric {
                Expr::new(Op::Or, vec![ascending, range(["<=", ">="])?], Type::Bool)
            } else {
                ascending
            })
        })
    }

    /// Binds `x IN (a, b, ...)`. Constants with a common type become one array. Each other item is
    /// a comparison of its own.
    pub(super) fn in_list(&mut self, nodes: &'a [Node]) -> Result<Expr> {
        let subject = self.expression(&nodes[0])?;
        self.with_subject(subject, &mut |binder, subject| {
            let (mut items, mut constants): (Vec<_>, Vec<_>) = binder
                .expressions(&nodes[1..])?
                .into_iter()
                .partition(|item| item.reads_columns());

            let mut tests = Vec::new();
            if constants.len() > 1
                && let Ok(kind) =
                    common_type(&[vec![subject.kind], kinds(&constants)].concat(), "IN")
                && !has_records(kind)
                && let Some(array) = kind.array()
            {
                constants
                    .iter_mut()
                    .try_for_each(|constant| binder.coerce(constant, kind))?;
                let test = binder.compare_with_array(
                    "=",
                    subject.clone(),
                    Expr::new(Op::Array, constants, array),
                )?;
                tests.push(Expr {
                    op: Op::Quantified(Quantifier::Any, Box::new(test.op)),
                    ..test
                });
            } else {
                items.append(&mut constants);
            }

            for item in items {
                tests.push(binder.compare_subject(subject, "=", item)?);
            }
            Ok(if tests.len() == 1 {
                tests.remove(0)
            } else {
                Expr::new(Op::Or, tests, Type::Bool)
            })
        })
    }

    /// Binds `NULLIF(a, b)` as `CASE WHEN a = b THEN NULL ELSE a END`.
    pub(super) fn null_if(&mut self, nodes: &'a [Node]) -> Result<Expr> {
        let subject = self.expression(&nodes[0])?;
        self.with_subject(subject, &mut |binder, subject| {
            let other = binder.expression(&nodes[1])?;
            let test = binder.compare_subject(subject, "=", other)?;

            // PostgreSQL has operators for mixed operands of these types, so the first is not
            // converted.
            let compared = &test.operands[0];
            let is_kept = compared.kind.is_integer()
                || matches!(
                    subject.kind,
                    Type::Float4 | Type::Date | Type::Timestamp | Type::Name | Type::Bpchar
                );
            let result = binder.copy(if is_kept && subject.kind != Type::Unknown {
                subject
            } else {
                compared
            })?;

            let case = result.stand_in(Op::Case);
            Ok(Expr {
                operands: vec![test, result.stand_in(Op::Constant(Value::Null)), result],
                ..case
            })
        })
    }
}
