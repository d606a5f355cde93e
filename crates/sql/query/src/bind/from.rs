//! Binds `FROM`: tables, subqueries, functions and joins.
use super::{
    Binder, Relation, column_of,
    expression::{forbid_aggregates, forbid_rows, forbid_windows},
    intern,
    scope::{RangeVariable, Scope, find_column, rename},
    select::column_name,
    slots,
};
use crate::{
    Column, Result, Type,
    error::fail,
    plan::{Expr, Op, Plan, Step},
    syntax::tree::{Form, FromItem, Join, JoinCondition, JoinKind, Node, Source},
};
use std::sync::Arc;

impl<'a> Binder<'a> {
    pub(super) fn from(&mut self, items: &'a [FromItem]) -> Result<(Plan, Scope)> {
        let mut joined = None;
        let mut scope = Scope::default();
        for item in items {
            let (plan, names) = self.item(item, &[&scope])?;
            scope.extend(names).map_err(|error| error.at(item.at))?;
            joined = Some(match joined {
                Some(left) => Plan::new(Step::Join(JoinKind::Inner), vec![left, plan], Vec::new()),
                None => plan,
            });
        }
        Ok((joined.unwrap_or_default(), scope))
    }

    /// `earlier` has the names that `LATERAL` makes visible.
    fn item(&mut self, item: &'a FromItem, earlier: &[&Scope]) -> Result<(Plan, Scope)> {
        let depth = self.scopes.len();
        let locate = |error: crate::Error| error.at(item.at);
        if matches!(
            item.source,
            Source::Functions { .. }
                | Source::Subquery {
                    is_lateral: true,
                    ..
                }
        ) {
            let mut lateral = Scope::default();
            earlier
                .iter()
                .try_for_each(|scope| lateral.extend(Scope::clone(scope)))
                .map_err(locate)?;
            self.scopes.push(lateral);
        }

        let mut variable = RangeVariable::default();
        let Relation { plan, mut columns } = match &item.source {
            Source::Table(path) => self.table(path, &mut variable),
            Source::Subquery { query, .. } => self.query(query),
            Source::Functions { calls, .. }
                if let Some(alias) = item.alias.as_ref().filter(|it| !it.types.is_empty()) =>
            {
                self.json_records(&calls[0], alias)
            }
            Source::Functions {
                calls,
                has_ordinality,
            } => {
                variable.name = item
                    .alias
                    .as_ref()
                    .map_or(column_name(&calls[0]), |alias| &alias.name)
                    .to_owned();
                self.functions(calls, *has_ordinality, &variable.name)
                    .inspect(|relation| variable.is_scalar = relation.columns.len() == 1)
            }
            Source::Join(join) if item.alias.is_none() => {
                return self.join(join, earlier).map_err(locate);
            }
            Source::Join(join) => self.join(join, earlier).map(|(plan, scope)| Relation {
                plan,
                columns: scope.columns,
            }),
        }
        .map_err(locate)?;
        self.scopes.truncate(depth);
        if let Some(alias) = &item.alias {
            (variable.name, variable.schema) = (alias.name.clone(), None);
            rename(&mut columns, alias)?;
        }

        Ok((
            plan,
            Scope {
                columns: columns.clone(),
                variables: vec![RangeVariable {
                    columns,
                    ..variable
                }],
            },
        ))
    }

    fn table(&mut self, path: &[String], variable: &mut RangeVariable) -> Result<Relation> {
        let (name, qualifier) = path.split_last().expect("a path has a name");
        variable.name.clone_from(name);
        if qualifier.is_empty()
            && let Some(relation) = self.common_table(name)?
        {
            return Ok(relation);
        }

        let Some(table) = self
            .catalog
            .table(qualifier.last().map(String::as_str), name)?
        else {
            fail!(
                UNDEFINED_TABLE,
                "relation \"{}\" does not exist",
                path.join(".")
            )
        };

        let mut columns = self.new_attributes(table.columns.clone())?;
        for (attribute, number) in columns.iter_mut().zip(1..) {
            attribute.column.origin =
                Some((table.oid, number)).filter(|_| !attribute.column.is_hidden);
        }

        variable.schema = Some(table.schema.clone());
        variable.primary_key = table.key.iter().map(|index| columns[*index].slot).collect();
        intern(&mut self.tables, Arc::clone(&table));
        Ok(Relation {
            plan: Plan::new(Step::Scan(table), Vec::new(), Vec::new()).writing(slots(&columns)),
            columns,
        })
    }

    fn functions(
        &mut self,
        nodes: &'a [Node],
        has_ordinality: bool,
        alias: &str,
    ) -> Result<Relation> {
        let calls = self.function_calls(nodes)?;
        let mut written = Vec::new();
        let mut values = Vec::new();
        for call in &calls {
            check_in_from(call)?;
            let Op::Call(function) = &call.op else {
                fail!(
                    FEATURE_NOT_SUPPORTED,
                    "this expression is not supported in FROM"
                )
            };
            written.push(self.new_slot()?);
            let value = call.stand_in(Op::Column(written[written.len() - 1]));
            match function.results[0].0 {
                _ if call.kind == Type::Record => values.append(&mut self.all_fields(&value)?),
                "" if calls.len() == 1 => values.push((alias.to_owned(), value)),
                "" => values.push((function.name.clone(), value)),
                name => values.push((name.to_owned(), value)),
            }
        }

        if has_ordinality {
            written.push(self.new_slot()?);
            values.push((
                "ordinality".to_owned(),
                Expr::column(written[calls.len()], Type::Int8),
            ));
        }

        let columns = self.new_attributes(
            values
                .iter()
                .map(|(name, value)| column_of(name, value))
                .collect(),
        )?;
        let plan = Plan::default().then(Step::Expand, calls).writing(written);
        Ok(Relation {
            plan: plan
                .then(
                    Step::Project,
                    values.into_iter().map(|(_, value)| value).collect(),
                )
                .writing(slots(&columns)),
            columns,
        })
    }

    /// `unnest` of several arrays is a call for each.
    fn function_calls(&mut self, nodes: &'a [Node]) -> Result<Vec<Expr>> {
        let mut calls = Vec::new();
        for node in nodes {
            if matches!(&node.form, Form::Call(call) if call.name == "unnest")
                && node.operands.len() > 1
            {
                for array in self.expressions(&node.operands)? {
                    calls.push(self.function("unnest", vec![array])?);
                }
            } else {
                calls.push(self.expression(node)?);
            }
        }
        Ok(calls)
    }

    fn join(&mut self, join: &'a Join, earlier: &[&Scope]) -> Result<(Plan, Scope)> {
        let (mut left, mut scope) = self.item(&join.left, earlier)?;
        let (mut right, mut right_scope) =
            self.item(&join.right, &[earlier, &[&scope]].concat())?;
        if matches!(join.kind, JoinKind::Right | JoinKind::Full)
            && right.outer_slots().iter().any(|slot| scope.has(*slot))
        {
            fail!(
                INVALID_COLUMN_REFERENCE,
                "the join must be INNER or LEFT for a LATERAL reference"
            );
        }

        if matches!(join.kind, JoinKind::Right | JoinKind::Full) {
            left = self.mark_presence(left, &mut scope)?;
        }
        if matches!(join.kind, JoinKind::Left | JoinKind::Full) {
            right = self.mark_presence(right, &mut right_scope)?;
        }

        let mut plan = Plan::new(Step::Join(join.kind), vec![left, right], Vec::new());
        let names = match &join.condition {
            JoinCondition::On(condition) => {
                scope.extend(right_scope)?;
                self.scopes.push(scope);
                plan.exprs.push(self.condition(condition, "JOIN/ON")?);
                return Ok((plan, self.scopes.pop().unwrap_or_default()));
            }
            JoinCondition::Using(names) => names.clone(),
            JoinCondition::Natural => {
                let is_shared = |column: &&Column| {
                    right_scope
                        .columns
                        .iter()
                        .any(|other| other.column.name == column.name && !other.column.is_hidden)
                };
                let visible = scope
                    .columns
                    .iter()
                    .map(|attribute| &attribute.column)
                    .filter(|column| !column.is_hidden);
                visible
                    .filter(is_shared)
                    .map(|column| column.name.clone())
                    .collect()
            }
        };
        self.join_using(plan, join.kind, &names, [scope, right_scope])
    }

    /// Each pair of columns becomes one, and these come first.
    fn join_using(
        &mut self,
        mut plan: Plan,
        kind: JoinKind,
        names: &[String],
        mut sides: [Scope; 2],
    ) -> Result<(Plan, Scope)> {
        let mut scope = Scope::default();
        let mut computed = Vec::new();
        let mut written = Vec::new();
        for name in names {
            if find_column(&scope.columns, name)?.is_some() {
                fail!(
                    DUPLICATE_COLUMN,
                    "column name \"{name}\" appears more than once in USING clause"
                );
            }

            let mut pair = Vec::new();
            for (side, word) in sides.iter_mut().zip(["left", "right"]) {
                let Some(attribute) = find_column(&side.columns, name)? else {
                    fail!(
                        UNDEFINED_COLUMN,
                        "column \"{name}\" specified in USING clause does not exist in {word} table"
                    )
                };
                pair.push(attribute.reference());
                side.columns
                    .retain(|attribute| attribute.column.name != *name);
            }

            let mut values = pair.clone();
            let (common, modifier) = self.unify(values.iter_mut().collect(), "JOIN/USING")?;
            plan.exprs.push(self.operator("=", pair)?);
            let value = match kind {
                JoinKind::Full => Expr {
                    modifier,
                    ..Expr::new(Op::Coalesce, values, common)
                },
                _ => values.remove((kind == JoinKind::Right).into()),
            };

            let mut attribute = self.new_attribute(column_of(name, &value))?;
            if let Some(slot) = value.slot() {
                attribute.slot = slot;
            } else {
                written.push(attribute.slot);
                computed.push(value);
            }
            scope.columns.push(attribute);
        }

        sides.into_iter().try_for_each(|side| scope.extend(side))?;
        Ok((
            if computed.is_empty() {
                plan
            } else {
                plan.then(Step::Project, computed).writing(written)
            },
            scope,
        ))
    }
}

pub(super) fn check_in_from(call: &Expr) -> Result<()> {
    forbid_aggregates(call, "functions in FROM")?;
    forbid_windows(call, "functions in FROM")?;
    call.operands
        .iter()
        .try_for_each(|argument| forbid_rows(argument, "the arguments of functions in FROM"))
}
