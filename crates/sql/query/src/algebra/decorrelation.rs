//! Computes a correlated query for all outer rows at once.
//!
//! The *domain* of a query is the set of distinct values of the outer columns that it reads. The
//! query is translated so that each of its steps also carries, groups by and joins on those
//! columns. Its rows are then joined back to the outer rows. So a count of no rows is still 0, and
//! nothing is computed for values that no outer row has.
//!
//! Source: Neumann and Kemper, "Unnesting Arbitrary Queries" (2015).
use super::{
    planner::{Planner, Relation},
    scalar::{call, columns},
};
use crate::{
    Result, Type,
    plan::{Expr, Plan, Slot},
};

/// The right side of a join. Its rows may belong to certain rows of the left side.
#[derive(Clone)]
pub(super) struct Dependent {
    pub rows: Relation,
    /// The columns of the domain on the left side.
    pub outer: Vec<Slot>,
    /// The same columns in `rows`.
    pub inner: Vec<Slot>,
}

impl From<Relation> for Dependent {
    fn from(rows: Relation) -> Self {
        Self {
            rows,
            outer: Vec::new(),
            inner: Vec::new(),
        }
    }
}

impl Planner<'_> {
    /// Translates a plan for the outer rows that pass all guards. The conditions read only the
    /// plan's own columns.
    pub(super) fn decorrelate(
        &mut self,
        outer: &mut Relation,
        plan: &Plan,
        conditions: Vec<Expr>,
        guards: &[Expr],
    ) -> Result<Dependent> {
        let mut slots = plan.outer_slots();
        if slots.is_empty() && guards.is_empty() {
            return Ok(self.lower(plan, conditions, None)?.into());
        }

        // The query can return different rows for 1.0 and 1.00, so the domain must have both.
        let mut inexact = slots.clone();
        inexact.retain(|slot| self.inexact_slots.contains(slot));
        if !inexact.is_empty() {
            let bytes = call("exact_bytes(any)", columns(&inexact), Type::Bytea);
            slots.push(self.slot_for(outer, bytes)?);
        }

        let domain = self.domain(outer, &slots, guards)?;
        let rows = self.lower(plan, conditions, Some(&domain))?;
        Ok(self.dependent(rows, slots))
    }

    /// Returns the distinct values of some columns, among the rows that pass all guards.
    pub(super) fn domain(
        &mut self,
        outer: &Relation,
        slots: &[Slot],
        guards: &[Expr],
    ) -> Result<Relation> {
        let mut callers = outer.clone();
        self.filter(&mut callers, guards.to_vec())?;
        self.distinct(&callers, slots)
    }

    /// Prepares rows for a join with a relation that has the same slots, in which NULL equals NULL.
    pub(super) fn dependent(&mut self, mut rows: Relation, outer: Vec<Slot>) -> Dependent {
        let inner = self.rename(&mut rows, &outer);
        Dependent { rows, outer, inner }
    }
}
