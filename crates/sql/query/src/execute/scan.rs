//! Reads a table, and tells its scan which columns and rows are wanted.
use super::{Execution, Rows, no_rows};
use crate::{
    Condition, Constraint, Result, ScanRequest, Table,
    plan::{Comparison, Expr, Op, Plan, Slot},
};
use base::ColdSort;
use std::sync::Arc;

/// A comparison of a column with what is known before the scan.
pub(crate) struct Bound<'a> {
    pub slot: Slot,
    comparison: Comparison,
    /// Alternatives. Only an equality has several, and then each may be an array of them.
    values: Vec<&'a Expr>,
}

pub(crate) fn bounds(scan: &Plan) -> Vec<Bound<'_>> {
    scan.exprs
        .iter()
        .flat_map(implied_bounds)
        .filter(|bound| scan.slots.contains(&bound.slot))
        .collect()
}

/// An `OR` bounds the columns for which each of its sides has an equality.
fn implied_bounds(condition: &Expr) -> Vec<Bound<'_>> {
    let mut sides = condition.operands.iter().map(implied_bounds);
    match condition.op {
        Op::And => sides.flatten().collect(),
        Op::Or => {
            let mut common = sides.next().unwrap_or_default();
            for mut side in sides {
                common.retain_mut(|all| {
                    let partner = side.iter().position(|it| {
                        it.slot == all.slot
                            && [it.comparison, all.comparison] == [Comparison::Equal; 2]
                    });
                    partner
                        .map(|index| all.values.append(&mut side.swap_remove(index).values))
                        .is_some()
                });
            }
            common
        }
        _ => bound(condition).into_iter().collect(),
    }
}

fn bound(condition: &Expr) -> Option<Bound<'_>> {
    let (column, comparison, value) = match (&condition.op, condition.operands.as_slice()) {
        (Op::Compare(Comparison::NotEqual), _) => return None,
        (Op::Compare(comparison), [column, value]) if column.slot().is_some() => {
            (column, *comparison, value)
        }
        (Op::Compare(comparison), [value, column]) => (column, comparison.mirrored(), value),
        (Op::InSet, [column, set]) => (column, Comparison::Equal, set),
        _ => return None,
    };

    let is_known = matches!(value.op, Op::Constant(_) | Op::Parameter(_) | Op::Once(_));
    let slot = column
        .slot()
        .filter(|_| is_known && column.kind.element().is_none())?;
    Some(Bound {
        slot,
        comparison,
        values: vec![value],
    })
}

impl Execution {
    pub(super) fn scan(
        &mut self,
        plan: Arc<Plan>,
        table: &Arc<Table>,
        limit: Option<usize>,
    ) -> Result<Rows> {
        // Tools ask for the columns of a table with `WHERE 1 = 0`.
        for condition in plan
            .exprs
            .iter()
            .filter(|condition| !condition.reads(&|_| true))
        {
            if !self.evaluate(condition)?.is_true() {
                return Ok(no_rows());
            }
        }

        let first = plan.slots.first().copied().unwrap_or(0);
        let mut constraints = Vec::new();
        for bound in bounds(&plan) {
            let Some(condition) = self.condition(&bound)? else {
                return Ok(no_rows());
            };
            constraints.push(Constraint {
                column: bound.slot - first,
                condition,
            });
        }

        let columns = plan.live.iter().map(|slot| slot - first).collect();
        let limit = limit.map(|limit| limit as u64);
        let mut scan = self.session.environment.scan(&ScanRequest {
            table: Arc::clone(table),
            columns,
            constraints,
            limit,
        })?;
        Ok(Box::new(move |run| {
            while scan.next(&mut run.slots[first..first + plan.slots.len()])? {
                run.session.step()?;
                if run.satisfies(&plan.exprs)? {
                    return Ok(true);
                }
            }
            Ok(false)
        }))
    }

    /// Returns `None` if no row can be within the bound.
    fn condition(&mut self, bound: &Bound<'_>) -> Result<Option<Condition>> {
        let mut values = Vec::new();
        for expr in &bound.values {
            match self.evaluate(expr)? {
                crate::Value::Array(items) => values.extend_from_slice(&items),
                value => values.push(value),
            }
        }

        values.retain(|value| !value.is_null());
        values.cold_sort();
        values.dedup();
        Ok(values.first().cloned().map(|first| match bound.comparison {
            Comparison::Less => Condition::Less(first),
            Comparison::AtMost => Condition::AtMost(first),
            Comparison::Greater => Condition::Greater(first),
            Comparison::AtLeast => Condition::AtLeast(first),
            Comparison::Equal | Comparison::NotEqual => Condition::In(values),
        }))
    }
}
