//! Binds expressions.
use super::{Binder, MAX_DEPTH, Parameter, Relation, coercion::array_of, outer_references, scope};
use crate::{
    Result, Type, Value,
    data::numeric,
    error::fail,
    plan::{Expr, Op, Plan, Step, Usage},
    syntax::tree::{Form, Node, SubqueryKind},
};

pub(super) fn forbid_aggregates(expr: &Expr, place: &str) -> Result<()> {
    let Some(found) = expr.find(&Expr::is_aggregate) else {
        return Ok(());
    };
    fail!(GROUPING_ERROR @ found.at, "aggregate functions are not allowed in {place}")
}

pub(super) fn forbid_windows(expr: &Expr, place: &str) -> Result<()> {
    let Some(found) = expr.find(&Expr::is_window) else {
        return Ok(());
    };
    fail!(WINDOWING_ERROR @ found.at, "window functions are not allowed in {place}")
}

pub(super) fn forbid_rows(expr: &Expr, place: &str) -> Result<()> {
    let Some(found) = expr.find(&Expr::returns_rows) else {
        return Ok(());
    };
    fail!(FEATURE_NOT_SUPPORTED @ found.at, "set-returning functions are not allowed in {place}")
}

impl<'a> Binder<'a> {
    pub(super) fn expression(&mut self, node: &'a Node) -> Result<Expr> {
        if self.depth == MAX_DEPTH {
            fail!(STATEMENT_TOO_COMPLEX @ node.at, "the statement is nested more than {MAX_DEPTH} levels deep");
        }
        self.depth += 1;

        let result = self.count_expressions(1).and_then(|()| self.form(node));
        self.depth -= 1;
        if let Ok(Expr {
            op: Op::Constant(value @ Value::Numeric(_)),
            ..
        }) = &result
        {
            self.count_literal(value)?;
        }

        match result {
            Ok(expr) => Ok(Expr {
                at: node
                    .operands
                    .first()
                    .map_or(node.at, |first| first.at.min(node.at)),
                ..expr
            }),
            Err(error) => Err(error.at(node.at)),
        }
    }

    pub(super) fn expressions(&mut self, nodes: &'a [Node]) -> Result<Vec<Expr>> {
        let mut exprs = Vec::with_capacity(nodes.len());
        for node in nodes {
            exprs.push(self.expression(node)?);
        }
        Ok(exprs)
    }

    /// Binds an expression that has one value for each input row.
    pub(super) fn scalar(&mut self, node: &'a Node, clause: &str) -> Result<Expr> {
        let expr = self.expression(node)?;
        forbid_aggregates(&expr, clause)?;
        forbid_windows(&expr, clause)?;
        forbid_rows(&expr, clause).map(|()| expr)
    }

    pub(super) fn condition(&mut self, node: &'a Node, clause: &str) -> Result<Expr> {
        let mut expr = self.scalar(node, clause)?;
        self.require(&mut expr, Type::Bool, clause).map(|()| expr)
    }

    /// Binds a count or a distance, which must not read the rows of its query.
    pub(super) fn offset_expression(&mut self, node: &'a Node, clause: &str) -> Result<Expr> {
        let expr = self.scalar(node, clause)?;
        if expr.reads(&|slot| self.scope().has(slot)) {
            fail!(INVALID_COLUMN_REFERENCE @ expr.at, "argument of {clause} must not contain variables");
        }
        Ok(expr)
    }

    fn form(&mut self, node: &'a Node) -> Result<Expr> {
        let nodes = node.operands.as_slice();
        match &node.form {
            Form::Literal(value, kind) => Ok(Expr::constant(value.clone(), *kind)),
            Form::Number(text) => number(text),
            Form::Parameter(index) => Ok(self.parameter(*index)),
            Form::Name(path) => self.name(path),
            Form::Star(path) if nodes.is_empty() => self.whole_row(path),
            Form::Star(_) => self.expression(&nodes[0]),
            Form::Row => self.row(nodes),
            Form::Field(name) => self.field(&nodes[0], name),
            Form::Operator(operator) => self.operation(operator, nodes),
            Form::Quantified(operator, quantifier) => self.quantified(operator, *quantifier, nodes),
            Form::And => self.logical(Op::And, nodes, "AND"),
            Form::Or => self.logical(Op::Or, nodes, "OR"),
            Form::Not => self.logical(Op::Not, nodes, "NOT"),
            Form::Is(truth) => self.logical(Op::Is(*truth), nodes, "IS"),
            Form::IsNull => Ok(Expr::new(Op::IsNull, self.expressions(nodes)?, Type::Bool)),
            Form::IsNotNull => Ok(Expr::new(
                Op::IsNotNull,
                self.expressions(nodes)?,
                Type::Bool,
            )),
            Form::IsDistinct => self.operation("=", nodes).map(|equality| Expr {
                op: Op::IsDistinct,
                ..equality
            }),
            Form::Between { is_symmetric } => self.between(nodes, *is_symmetric),
            Form::In => self.in_list(nodes),
            Form::Case { has_subject: false } => self.case(None, nodes),
            Form::Case { has_subject: true } => self.simple_case(nodes),
            Form::Cast(kind, modifier) => self.cast(&nodes[0], *kind, *modifier),
            Form::Collate => self.collate(&nodes[0]),
            Form::Array => self.array(nodes, None),
            Form::Subscript | Form::Slice => self.subscript(nodes),
            Form::Call(call) => self.call(call, nodes),
            Form::Subquery(kind, query) => self
                .query(query)
                .and_then(|relation| self.subquery(*kind, relation, node.at)),
        }
    }

    fn parameter(&mut self, index: usize) -> Expr {
        if index >= self.parameters.len() {
            self.parameters.resize(
                index + 1,
                Parameter {
                    kind: Type::Unknown,
                    untyped_uses: 0,
                },
            );
        }
        let parameter = &mut self.parameters[index];
        parameter.untyped_uses += usize::from(parameter.kind == Type::Unknown);
        Expr::new(Op::Parameter(index), Vec::new(), parameter.kind)
    }

    fn logical(&mut self, op: Op, nodes: &'a [Node], word: &str) -> Result<Expr> {
        let mut operands = Vec::with_capacity(nodes.len());
        for node in nodes {
            let mut operand = self.expression(node)?;
            self.require(&mut operand, Type::Bool, word)?;
            operands.push(operand);
        }
        Ok(Expr::new(op, operands, Type::Bool))
    }

    fn row(&mut self, nodes: &'a [Node]) -> Result<Expr> {
        let mut fields = Vec::new();
        for node in nodes {
            match self.star(node)? {
                Some(mut columns) => {
                    self.count_expressions(columns.len())
                        .map(|()| fields.append(&mut columns))?;
                }
                None => fields.push((String::new(), self.expression(node)?)),
            }
        }
        for (index, (name, _)) in fields.iter_mut().enumerate() {
            *name = format!("f{}", index + 1);
        }
        self.record(fields)
    }

    fn field(&mut self, node: &'a Node, name: &str) -> Result<Expr> {
        let record = self.expression(node)?;
        match self
            .fields_of(&record)?
            .iter()
            .enumerate()
            .find(|(_, column)| column.name == name)
        {
            Some((index, column)) => Ok(scope::field(record, index, column)),
            None => fail!(
                UNDEFINED_COLUMN,
                "could not identify column \"{name}\" in record data type"
            ),
        }
    }

    fn simple_case(&mut self, nodes: &'a [Node]) -> Result<Expr> {
        let mut subject = self.expression(&nodes[0])?;
        if subject.kind == Type::Unknown {
            self.coerce(&mut subject, Type::Text)?;
        }
        self.with_subject(subject, &mut |binder, subject| {
            binder.case(Some(subject), &nodes[1..])
        })
    }

    fn case(&mut self, subject: Option<&Expr>, nodes: &'a [Node]) -> Result<Expr> {
        let mut operands = Vec::new();
        for branch in nodes.chunks_exact(2) {
            let mut condition = self.expression(&branch[0])?;
            if let Some(subject) = subject {
                condition = self.compare_subject(subject, "=", condition)?;
            }
            self.require(&mut condition, Type::Bool, "CASE/WHEN")?;
            operands.extend([condition, self.expression(&branch[1])?]);
        }

        let mut default = self.expression(&nodes[nodes.len() - 1])?;
        let (kind, modifier) = self.unify(
            std::iter::once(&mut default)
                .chain(operands.iter_mut().skip(1).step_by(2))
                .collect(),
            "CASE",
        )?;
        operands.push(default);

        let case = Expr {
            modifier,
            ..Expr::new(Op::Case, operands, kind)
        };
        forbid_rows(&case, "CASE").map(|()| case)
    }

    pub(super) fn cast(&mut self, node: &'a Node, kind: Type, modifier: i32) -> Result<Expr> {
        let mut expr = match (&node.form, kind) {
            (Form::Array, Type::Array(element)) => self.array(&node.operands, Some(*element))?,
            _ => self.expression(node)?,
        };
        self.coerce(&mut expr, kind)?;
        Ok(if expr.modifier == modifier {
            expr
        } else {
            Expr {
                modifier,
                ..Expr::new(Op::Cast, vec![expr], kind)
            }
        })
    }

    fn collate(&mut self, node: &'a Node) -> Result<Expr> {
        let expr = self.expression(node)?;
        if expr.kind != Type::Unknown && !expr.kind.element().unwrap_or(expr.kind).is_string() {
            fail!(
                DATATYPE_MISMATCH,
                "collations are not supported by type {}",
                expr.kind
            );
        }
        Ok(expr)
    }

    fn array(&mut self, nodes: &'a [Node], element: Option<Type>) -> Result<Expr> {
        let mut items = self.expressions(nodes)?;
        let (element, modifier) = match element {
            Some(element) if items.iter().all(|item| !item.kind.is_array()) => {
                items
                    .iter_mut()
                    .try_for_each(|item| self.coerce(item, element))?;
                (element, -1)
            }
            _ if items.is_empty() => fail!(
                INDETERMINATE_DATATYPE,
                "cannot determine type of empty array"
            ),
            _ => self.unify(items.iter_mut().collect(), "ARRAY")?,
        };
        Ok(Expr {
            modifier,
            ..Expr::new(Op::Array, items, array_of(element)?)
        })
    }

    fn subscript(&mut self, nodes: &'a [Node]) -> Result<Expr> {
        let mut operands = self.expressions(nodes)?;
        let Expr { kind, modifier, .. } = operands[0];
        if kind.element().is_some() || kind == Type::Name {
            operands[1..]
                .iter_mut()
                .try_for_each(|index| self.require(index, Type::Int4, "a subscript"))?;
        } else if kind != Type::Jsonb || nodes.len() > 2 {
            fail!(
                DATATYPE_MISMATCH,
                "cannot subscript type {kind} because it does not support subscripting"
            );
        }

        Ok(Expr {
            modifier,
            ..self.operator("[]", operands)?
        })
    }

    fn subquery(&mut self, kind: SubqueryKind, relation: Relation, at: usize) -> Result<Expr> {
        let value = match (kind, relation.columns.as_slice()) {
            (SubqueryKind::Exists, _) => Expr::constant(Value::Bool(true), Type::Bool),
            (_, [only]) => only.reference(),
            _ => fail!(SYNTAX_ERROR, "subquery must return only one column"),
        };
        let result = if kind == SubqueryKind::Array {
            array_of(value.kind)?
        } else {
            value.kind
        };
        Ok(Expr {
            kind: result,
            ..self.subquery_of(kind, relation.plan, Expr { at, ..value })?
        })
    }

    /// Returns a subquery that computes a value for each row of a plan. It has the type of that value.
    pub(super) fn subquery_of(
        &mut self,
        kind: SubqueryKind,
        plan: Plan,
        value: Expr,
    ) -> Result<Expr> {
        let op = Op::Subquery {
            kind,
            index: self.program.queries.len(),
            is_volatile: plan.is_volatile(),
        };
        let subquery = Expr {
            operands: outer_references(&plan, value.at),
            ..value.stand_in(op)
        };
        let slot = self.new_slot()?;
        self.add_query(
            plan.then(Step::Project, vec![value]).writing(vec![slot]),
            vec![slot],
            Usage::Direct,
        );
        Ok(subquery)
    }
}

fn number(text: &str) -> Result<Expr> {
    Ok(match text.parse::<i64>() {
        Ok(number) => Expr::constant(
            Value::Int(number),
            if i32::try_from(number).is_ok() {
                Type::Int4
            } else {
                Type::Int8
            },
        ),
        Err(_) => Expr::constant(Value::numeric(numeric::parse(text)?), Type::Numeric),
    })
}
