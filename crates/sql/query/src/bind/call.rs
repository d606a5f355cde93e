//! Binds calls of functions and aggregates.
use super::{
    Binder,
    coercion::{require_comparable, without_padding},
    expression::{forbid_aggregates, forbid_rows},
};
use crate::{
    Result, Type, Value,
    error::fail,
    functions::{self, Body, Function},
    plan::{Expr, Op},
    syntax::tree::{Call, Direction, Node, SortKey},
};
use std::sync::Arc;

const MAX_ARGUMENTS: usize = 1000;

impl<'a> Binder<'a> {
    pub(super) fn call(&mut self, call: &'a Call, nodes: &'a [Node]) -> Result<Expr> {
        let name = match call.name.as_str() {
            "user" | "current_role" => "current_user",
            "current_catalog" => "current_database",
            name => name,
        };
        let is_sorted = call.is_distinct || !call.order.is_empty();
        let is_plain = call.is_plain();
        if is_plain && let Some(expr) = self.construct(name, nodes)? {
            return Ok(expr);
        }

        let mut arguments = self.expressions(nodes)?;
        let (keys, order) = self.sort_keys(&call.order)?;
        if call.is_within_group {
            if arguments
                .iter()
                .any(|argument| argument.reads(&|slot| self.scope().has(slot)))
            {
                fail!(
                    FEATURE_NOT_SUPPORTED,
                    "the direct arguments of {name} must not read columns"
                );
            }
            arguments.extend_from_slice(&keys);
        }

        let filter = match &call.filter {
            Some(filter) => self.condition(filter, "FILTER")?,
            None => Expr::constant(Value::Bool(true), Type::Bool),
        };
        let expr = self.function(name, arguments)?;
        if call.is_within_group != expr.function().is_ordered_set() {
            fail!(
                WRONG_OBJECT_TYPE,
                "{name} {} WITHIN GROUP",
                if call.is_within_group {
                    "cannot have"
                } else {
                    "requires"
                }
            );
        }

        match (&expr.function().body, &call.window) {
            (Body::Aggregate(_), _) if expr.operands.is_empty() && !call.has_star => {
                fail!(
                    WRONG_OBJECT_TYPE,
                    "{name} without arguments is written {name}(*)"
                )
            }
            (Body::Aggregate(_), None) => {
                self.aggregate(vec![expr, filter], call.is_distinct, keys, order)
            }
            (Body::Window(_), None) => {
                fail!(
                    WRONG_OBJECT_TYPE,
                    "window function {name} requires an OVER clause"
                )
            }
            (Body::Window(_), _) if call.filter.is_some() => {
                fail!(
                    FEATURE_NOT_SUPPORTED,
                    "FILTER is not implemented for {name}"
                )
            }
            (Body::Aggregate(_) | Body::Window(_), _) if is_sorted => {
                fail!(
                    FEATURE_NOT_SUPPORTED,
                    "DISTINCT and ORDER BY are not implemented for window functions"
                )
            }
            (Body::Aggregate(_) | Body::Window(_), Some(window)) => {
                self.window(expr, filter, window)
            }
            _ if is_plain => Ok(expr),
            _ => fail!(
                WRONG_OBJECT_TYPE,
                "{name} is not an aggregate or window function"
            ),
        }
    }

    /// Binds what looks like a function but has rules of its own.
    fn construct(&mut self, name: &str, nodes: &'a [Node]) -> Result<Option<Expr>> {
        Ok(Some(match (name, nodes) {
            ("coalesce" | "greatest" | "least", [_, ..]) => {
                let mut operands = self.expressions(nodes)?;
                let (kind, modifier) =
                    self.unify(operands.iter_mut().collect(), &name.to_ascii_uppercase())?;
                if name != "coalesce" {
                    require_comparable(&operands)?;
                    return Ok(Some(Expr {
                        modifier,
                        ..self.function(name, operands)?
                    }));
                }

                operands
                    .iter()
                    .try_for_each(|operand| forbid_rows(operand, "COALESCE"))?;
                Expr {
                    modifier,
                    ..Expr::new(Op::Coalesce, operands, kind)
                }
            }
            ("nullif", [_, _]) => self.null_if(nodes)?,
            ("grouping", [_, ..]) if nodes.len() < 32 => {
                Expr::new(Op::Grouping, self.expressions(nodes)?, Type::Int4)
            }
            (_, [only]) if let Some(kind) = Type::from_name(name) => self.cast(only, kind, -1)?,
            _ => return Ok(None),
        }))
    }

    /// Looks in PostgreSQL's functions, then in those of the catalog, and then in those of persistent queries.
    pub(super) fn function(&mut self, name: &str, arguments: Vec<Expr>) -> Result<Expr> {
        if arguments.len() > MAX_ARGUMENTS {
            fail!(
                PROGRAM_LIMIT_EXCEEDED,
                "cannot pass more than {MAX_ARGUMENTS} arguments to a function"
            );
        }

        let mut overloads = functions::overloads(name).to_vec();
        if overloads.is_empty() {
            for signature in self.catalog.functions(name) {
                overloads.append(&mut Function::parse(signature, &Body::External));
            }
        }

        if overloads.is_empty()
            && let Some(function) =
                functions::streaming::find(self.catalog.streaming_functions(), name, &arguments)
        {
            overloads.push(Arc::new(function));
        }

        if overloads.is_empty() && functions::json_records::objects(name).is_some() {
            fail!(
                SYNTAX_ERROR,
                "{name} needs a column definition list: FROM {name}(...) AS t(name type)"
            );
        }
        self.resolve(name, &overloads, arguments)
    }

    pub(super) fn sort_keys(&mut self, keys: &'a [SortKey]) -> Result<(Vec<Expr>, Vec<Direction>)> {
        let mut exprs = Vec::new();
        for key in keys {
            exprs.push(self.expression(&key.node)?);
        }
        require_comparable(&exprs)?;
        Ok((exprs, keys.iter().map(|key| key.direction).collect()))
    }

    /// `operands` are the call and its filter.
    fn aggregate(
        &mut self,
        mut operands: Vec<Expr>,
        is_distinct: bool,
        mut keys: Vec<Expr>,
        mut order: Vec<Direction>,
    ) -> Result<Expr> {
        let call = &operands[0];
        if is_distinct {
            require_comparable(&call.operands)?;
            let is_argument = |key: &Expr| {
                call.operands.iter().any(|argument| {
                    argument == key || (argument.op == Op::Cast && argument.operands[0] == *key)
                })
            };
            if let Some(key) = keys.iter().find(|key| !is_argument(key)) {
                fail!(INVALID_COLUMN_REFERENCE @ key.at, "in an aggregate with DISTINCT, ORDER BY expressions must appear in argument list");
            }
            // PostgreSQL finds duplicates by sorting, and people rely on the order.
            if call.function().name != "count" {
                keys.extend_from_slice(&call.operands);
                order.resize(keys.len(), Direction::default());
            }
        }

        let aggregate = call.stand_in(Op::Aggregate { is_distinct, order });
        operands.extend(keys.into_iter().map(without_padding));
        for operand in &operands {
            forbid_aggregates(operand, "the arguments of an aggregate")?;
            forbid_rows(operand, "the arguments of an aggregate")?;
            if let Some(window) = operand.find(&Expr::is_window) {
                fail!(GROUPING_ERROR @ window.at, "aggregate function calls cannot contain window function calls");
            }
        }

        let aggregate = Expr {
            operands,
            ..aggregate
        };
        if aggregate.reads(&|_| true) && !aggregate.reads(&|slot| self.scope().has(slot)) {
            fail!(
                FEATURE_NOT_SUPPORTED,
                "an aggregate that reads only columns of an outer query is not supported"
            );
        }
        Ok(aggregate)
    }
}
