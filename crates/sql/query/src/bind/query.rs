//! Binds whole queries, `VALUES` and set operations.
use super::{
    Binder, Relation,
    coercion::require_comparable,
    references,
    scope::{Attribute, Scope, visible},
    select::{Targets, sorted},
    slots,
};
use crate::{
    Column, Result, Type, Value,
    error::fail,
    plan::{Expr, Plan, Step, Timing},
    syntax::tree::{Body, Node, Query, SetOperator},
};

impl<'a> Binder<'a> {
    /// Binds a query. The scopes, common tables and named windows that it adds end with it.
    pub(super) fn query(&mut self, query: &'a Query) -> Result<Relation> {
        let scopes = self.scopes.len();
        let common_tables = self.common_tables.len();
        let windows = std::mem::take(&mut self.windows);
        self.with(&query.with)?;

        let relation = match &query.body {
            Body::Select(select) => self.select(select, query),
            Body::Values(rows) => self
                .values(rows)
                .and_then(|relation| self.sorted_result(relation, query)),
            Body::SetOperation {
                operator,
                keeps_duplicates,
                sides,
            } => self
                .set_operation(*operator, *keeps_duplicates, sides)
                .and_then(|relation| self.sorted_result(relation, query)),
        };

        self.scopes.truncate(scopes);
        self.common_tables.truncate(common_tables);
        self.windows = windows;

        let mut relation = relation.map_err(|error| error.at(query.at))?;
        if query.emits_on_close {
            relation.plan = relation
                .plan
                .then(Step::Timed(Timing::EmitOnClose), Vec::new());
        }
        Ok(relation)
    }

    fn values(&mut self, rows: &'a [Vec<Node>]) -> Result<Relation> {
        self.scopes.push(Scope::default());
        let width = rows[0].len();
        let mut values = Vec::new();
        let mut columns = Vec::new();
        for row in rows {
            if row.len() != width {
                fail!(SYNTAX_ERROR @ row[0].at, "VALUES lists must all be the same length");
            }
            for node in row {
                values.push(self.scalar(node, "VALUES")?);
            }
        }

        // The values are stored row after row, and each column gets the common type of its values.
        for index in 0..width {
            let (kind, modifier) = self.unify(
                values.iter_mut().skip(index).step_by(width).collect(),
                "VALUES",
            )?;
            columns.push(self.new_attribute(Column {
                modifier,
                ..Column::new(&format!("column{}", index + 1), kind)
            })?);
            columns[index].collation =
                self.common_collation(values.iter().skip(index).step_by(width));
        }

        Ok(Relation {
            plan: Plan::new(Step::Values, Vec::new(), values).writing(slots(&columns)),
            columns,
        })
    }

    fn set_operation(
        &mut self,
        operator: SetOperator,
        keeps_duplicates: bool,
        sides: &'a [Query; 2],
    ) -> Result<Relation> {
        let sides = [self.query(&sides[0])?, self.query(&sides[1])?];
        self.combine(operator, keeps_duplicates, sides)
    }

    /// Applies a set operator to two bound queries.
    pub(super) fn combine(
        &mut self,
        operator: SetOperator,
        keeps_duplicates: bool,
        sides: [Relation; 2],
    ) -> Result<Relation> {
        let (word, step) = match operator {
            SetOperator::Union => ("UNION", Step::Append),
            SetOperator::Intersect => ("INTERSECT", Step::Intersect),
            SetOperator::Except => ("EXCEPT", Step::Except),
        };
        let ([left, right], columns) = self.align(sides, word)?;
        let keys = references(&columns);
        if operator != SetOperator::Union || !keeps_duplicates {
            require_comparable(&keys)?;
            self.check_equality(&keys)?;
        }

        let distinct = |plan: Plan| {
            if keeps_duplicates {
                plan
            } else {
                plan.then(Step::Distinct, references(&columns))
            }
        };

        let plan = match operator {
            SetOperator::Union => distinct(Plan::new(step, vec![left, right], Vec::new())),
            // These steps pair rows one to one, so duplicates must go first.
            _ => Plan::new(step, vec![distinct(left), right], keys),
        };
        Ok(Relation { plan, columns })
    }

    /// Makes two relations write the same slots, with their common types.
    pub(super) fn align(
        &mut self,
        [left, right]: [Relation; 2],
        word: &str,
    ) -> Result<([Plan; 2], Vec<Attribute>)> {
        if left.columns.len() != right.columns.len() {
            fail!(
                SYNTAX_ERROR,
                "each {word} query must have the same number of columns"
            );
        }

        let value = |attribute: &Attribute| {
            attribute
                .target
                .as_deref()
                .cloned()
                .unwrap_or_else(|| attribute.reference())
        };

        let [mut first, mut second] =
            [&left, &right].map(|side| side.columns.iter().map(value).collect::<Vec<_>>());
        let mut columns = Vec::new();
        for (index, attribute) in left.columns.iter().enumerate() {
            let (kind, modifier) = self.unify(vec![&mut first[index], &mut second[index]], word)?;
            columns.push(self.new_attribute(Column {
                modifier,
                ..Column::new(&attribute.column.name, kind)
            })?);
            columns[index].collation = self.common_collation([&first[index], &second[index]]);
        }

        let project =
            |plan: Plan, values| plan.then(Step::Project, values).writing(slots(&columns));
        let plans = [project(left.plan, first), project(right.plan, second)];
        Ok((plans, columns))
    }

    /// Applies `ORDER BY` and `LIMIT` to a query that has no select list.
    pub(super) fn sorted_result(
        &mut self,
        relation: Relation,
        query: &'a Query,
    ) -> Result<Relation> {
        let Relation { plan, columns } = relation;
        let (names, exprs) = visible(&columns, query.at).into_iter().unzip();
        let mut targets = Targets { names, exprs };
        self.scopes.push(Scope {
            variables: Vec::new(),
            columns,
        });

        let order = self.order_by(query, &mut targets)?;
        if let Some(extra) = targets.exprs.get(targets.names.len()) {
            fail!(
                FEATURE_NOT_SUPPORTED @ extra.at,
                "this ORDER BY can use only the names and numbers of result columns"
            );
        }

        let sort_exprs = self.sort_exprs(&targets, &order)?;
        let plan = self.limit(sorted(plan, &order, &sort_exprs), query, sort_exprs)?;
        Ok(Relation {
            plan,
            columns: self.scopes.pop().unwrap_or_default().columns,
        })
    }

    /// Adds `LIMIT` and `OFFSET`, if the query has either. `WITH TIES` compares the sort keys.
    pub(super) fn limit(
        &mut self,
        plan: Plan,
        query: &'a Query,
        mut sort_keys: Vec<Expr>,
    ) -> Result<Plan> {
        if query.limit.is_none() && query.offset.is_none() {
            return Ok(plan);
        }

        let mut exprs = vec![
            self.row_count(query.limit.as_deref(), "LIMIT")?,
            self.row_count(query.offset.as_deref(), "OFFSET")?,
        ];
        if query.with_ties {
            exprs.append(&mut sort_keys);
        }
        Ok(plan.then(Step::Limit, exprs))
    }

    /// Binds a number of rows. An omitted one is NULL.
    pub(super) fn row_count(&mut self, node: Option<&'a Node>, clause: &str) -> Result<Expr> {
        let Some(node) = node else {
            return Ok(Expr::constant(Value::Null, Type::Int8));
        };
        let mut count = self.offset_expression(node, clause)?;
        self.require(&mut count, Type::Int8, clause)?;
        Ok(count)
    }
}
