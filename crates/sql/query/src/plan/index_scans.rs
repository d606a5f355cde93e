//! Lets a finished plan read its tables by their indexes: for conditions, for the second input of a
//! join, for a sort, and for `min` and `max`.
//!
//! All of these look at a plan's *spine*: the steps from it down to a scan, each the first input of
//! the one before. No condition is removed, so a range of keys may be wider than necessary.
use super::{
    Comparison, Expr, Op, Plan, Program, Step,
    index_choice::{IndexScan, Lookup, Merit, TableIndex, WantedOrder, best_index},
    restrictions::{Place, Restrictions, scanned_column},
};
use crate::{Catalog, Direction, Table, Type, Value, syntax::tree::JoinKind};
use std::{iter::successors, sync::Arc};

/// A lookup has a copy of its hash table's input, so nested ones would double at each level.
const MAX_COPIED_STEPS: usize = 32;

/// What the steps above a plan do with its rows.
#[derive(Clone, Copy)]
pub(super) enum Reader<'a> {
    /// They may take all rows.
    All,
    /// A `LIMIT` takes the first ones.
    Limit,
    /// A filter checks these conditions.
    Filter(&'a [Expr]),
    /// A right or full join needs the whole hash table, to find the rows without a partner.
    PreservingJoin,
}

impl Program {
    /// Asks the catalog for the indexes of all tables that are scanned.
    pub(crate) fn find_indexes(&mut self, catalog: &dyn Catalog) {
        let all = &mut self.table_indexes;
        for query in &self.queries {
            query.plan.visit(&mut |plan| {
                if let Step::Scan(table) = &plan.step
                    && !all.iter().any(|known| known.belongs_to(table))
                {
                    all.extend(catalog.indexes(table).into_iter().map(|index| TableIndex {
                        table: Arc::clone(table),
                        index,
                    }));
                }
            });
        }
    }

    /// Works from the scans upward, so a sort can revise the choice that was made without it.
    pub(super) fn use_indexes(&self, plan: &mut Plan, reader: Reader<'_>) {
        let reader_of_inputs = match (&plan.step, reader) {
            (Step::Limit, _) if plan.exprs[0].op != Op::Constant(Value::Null) => Reader::Limit,
            (Step::Project, Reader::Limit) => Reader::Limit,
            (Step::Filter, _) => Reader::Filter(&plan.exprs),
            (Step::Join(JoinKind::Right | JoinKind::Full), _) => Reader::PreservingJoin,
            _ => Reader::All,
        };
        for input in &mut plan.inputs {
            self.use_indexes(Arc::make_mut(input), reader_of_inputs);
        }

        let better = match (&plan.step, reader) {
            (Step::Scan(_), _) => self.restricted_scan(plan),
            (Step::Index { .. }, Reader::PreservingJoin) => None,
            (Step::Index { id, .. }, Reader::Filter(conditions)) => {
                self.with_lookup(plan, *id, conditions)
            }
            (Step::Index { id, .. }, _) => self.with_lookup(plan, *id, &[]),
            (Step::Sort(directions), _) => self.presorted(plan, directions, reader),
            (Step::Aggregate { key_count: 0, .. }, _) => self.extreme(plan),
            _ => None,
        };
        if let Some(better) = better {
            *plan = better;
        }
    }

    /// Chooses an index for the scan on a plan's spine. `conditions` are checked above the plan.
    pub(super) fn choose_index(
        &self,
        place: Place<'_>,
        conditions: &[Expr],
        order: &WantedOrder,
    ) -> Option<(Merit, IndexScan)> {
        let table = self.indexed_table(place.rows)?;

        let mut restrictions = Restrictions::default();
        restrictions.add_all(conditions, place);
        for rows in place.rows.spine() {
            restrictions.add_all(rows.conditions(), Place { rows, ..place });
        }
        best_index(&self.table_indexes, table, &restrictions, order)
    }

    /// Returns the table at the end of a plan's spine, if that has an index.
    fn indexed_table<'a>(&self, plan: &'a Plan) -> Option<&'a Table> {
        let Step::Scan(table) = &plan.spine().last()?.step else {
            return None;
        };
        let has_index = self.table_indexes.iter().any(|it| it.belongs_to(table));
        has_index.then_some(table)
    }

    fn scan_for(&self, rows: &Plan, conditions: &[Expr], order: &WantedOrder) -> Option<IndexScan> {
        let unknown = &rows.written_slots();
        let (_, scan) = self.choose_index(Place { rows, unknown }, conditions, order)?;
        Some(scan)
    }

    fn restricted_scan(&self, plan: &Plan) -> Option<Plan> {
        let scan = self.scan_for(plan, &[], &WantedOrder::default())?;
        Some(plan.clone().reading(scan))
    }

    /// Gives a hash table a second input, which finds the rows for one outer row by an index.
    fn with_lookup(&self, hash: &Plan, id: usize, conditions: &[Expr]) -> Option<Plan> {
        self.indexed_table(hash)?;
        let mut steps = 0;
        hash.visit(&mut |_| steps += 1);
        if steps > MAX_COPIED_STEPS {
            return None;
        }

        let direct = without_hash_tables(hash)?;
        let mut scan = self
            .scan_for(&direct, conditions, &WantedOrder::default())
            .filter(IndexScan::reads_outer_row)?;
        let keeps_all_rows = |plan: &Plan| {
            plan.conditions().is_empty()
                && !matches!(plan.step, Step::Join(_) | Step::Aggregate { .. })
        };
        scan.lookup = Some(Lookup {
            id,
            returns_all_rows: direct.spine().all(keeps_all_rows),
        });

        let mut both = hash.clone();
        both.inputs.push(Arc::new(direct.reading(scan)));
        Some(both)
    }

    /// Drops a sort whose order an index has. Under a `LIMIT`, its first keys are of use too.
    fn presorted(&self, sort: &Plan, directions: &[Direction], reader: Reader<'_>) -> Option<Plan> {
        let input = &sort.inputs[0];
        let columns = sort.exprs.iter().map_while(|it| scanned_column(input, it));
        let order = WantedOrder {
            keys: columns.zip(directions.iter().copied()).collect(),
            is_limited: matches!(reader, Reader::Limit),
        };

        let ordered = self.in_order(input, &order)?;
        if ordered.sorted_keys == sort.exprs.len() {
            return Some(ordered);
        }
        order.is_limited.then(|| Plan {
            sorted_keys: ordered.sorted_keys,
            inputs: vec![Arc::new(ordered)],
            ..sort.clone()
        })
    }

    /// Lets an aggregation that is only one `min` or `max` read a single row.
    fn extreme(&self, aggregation: &Plan) -> Option<Plan> {
        let [aggregate] = aggregation.exprs.as_slice() else {
            return None;
        };
        let (Op::Aggregate { .. }, [call, filter]) = (&aggregate.op, aggregate.operands.as_slice())
        else {
            return None;
        };
        let is_descending = match call.function().name.as_str() {
            _ if filter.op != Op::Constant(Value::Bool(true)) => return None,
            "min" => false,
            "max" => true,
            _ => return None,
        };

        let input = &aggregation.inputs[0];
        let direction = Direction {
            is_descending,
            nulls_first: false,
        };
        let order = WantedOrder {
            keys: vec![(scanned_column(input, call.operands.first()?)?, direction)],
            is_limited: true,
        };
        let has_value = Expr::new(Op::IsNotNull, call.operands.clone(), Type::Bool);
        let values = Plan::clone(input).under(Step::Filter, vec![has_value]);

        let count_and_offset = [1, 0].map(|it| Expr::constant(Value::Int(it), Type::Int8));
        let first = self
            .in_order(&values, &order)?
            .under(Step::Limit, count_and_offset.into());
        Some(Plan {
            inputs: vec![Arc::new(first)],
            ..aggregation.clone()
        })
    }

    /// Returns a plan for the same rows in the order of at least the first key, if that pays.
    fn in_order(&self, plan: &Plan, order: &WantedOrder) -> Option<Plan> {
        self.indexed_table(plan)?;
        let direct = without_hash_tables(plan)?;
        let scan = self
            .scan_for(&direct, &[], order)
            .filter(|scan| scan.sorted_keys > 0)?;

        let conditions: usize = direct.spine().map(|it| it.conditions().len()).sum();
        let allows_order = |plan: &Plan| match plan.step {
            Step::Aggregate { .. } => false,
            // A join that keeps its order cannot become a merge join when it spills.
            Step::Join(_) => order.is_limited,
            // This plan runs again and again, so it must not search long for its first rows.
            Step::Index { .. } => order.is_limited && scan.restriction_count() >= conditions,
            _ => true,
        };
        plan.spine().all(allows_order).then(|| direct.reading(scan))
    }
}

impl Plan {
    /// Returns the steps down to the first scan, as far as a condition on its columns can pass them.
    pub(crate) fn spine(&self) -> impl Iterator<Item = &Self> {
        successors(Some(self), |plan| {
            let passes = match &plan.step {
                Step::Filter | Step::Project | Step::Index { .. } => true,
                Step::Join(kind) => matches!(kind, JoinKind::Inner | JoinKind::Left),
                Step::Aggregate { key_count, sets } => *key_count > 0 && sets.len() == 1,
                _ => false,
            };
            passes.then(|| &*plan.inputs[0])
        })
    }

    fn conditions(&self) -> &[Expr] {
        match self.step {
            Step::Scan(_) | Step::Filter => &self.exprs,
            _ => &[],
        }
    }

    /// Puts a step that writes no slots on top of a plan that is pruned already.
    fn under(self, step: Step, exprs: Vec<Expr>) -> Self {
        Self {
            live: self.live.clone(),
            ..self.then(step, exprs)
        }
    }

    /// Makes the scan on its spine read an index.
    fn reading(mut self, scan: IndexScan) -> Self {
        let mut plan = &mut self;
        plan.sorted_keys = scan.sorted_keys;
        while !plan.inputs.is_empty() {
            plan = Arc::make_mut(&mut plan.inputs[0]);
            plan.sorted_keys = scan.sorted_keys;
        }
        plan.index_scan = Some(Arc::new(scan));
        self
    }
}

/// Returns a plan whose spine has filters in place of hash tables, so that its scan runs each time.
fn without_hash_tables(plan: &Plan) -> Option<Plan> {
    // This order has replaced a sort, and steps such as `array_agg` may rely on it.
    if plan.sorted_keys > 0 {
        return None;
    }
    let Some(first) = plan.inputs.first() else {
        return Some(plan.clone());
    };
    let input = without_hash_tables(first)?;

    if !matches!(plan.step, Step::Index { .. }) {
        let mut copy = plan.clone();
        copy.inputs[0] = Arc::new(input);
        return Some(copy);
    }

    // All outer rows must see the same results of `random()`.
    if input.is_volatile() {
        return None;
    }
    let (keys, probes) = plan.index_keys();
    if keys.is_empty() {
        return Some(input);
    }
    let equalities = keys.iter().zip(probes).map(|(key, probe)| {
        let sides = vec![key.clone(), probe.clone()];
        Expr::new(Op::Compare(Comparison::Equal), sides, Type::Bool)
    });
    Some(input.under(Step::Filter, equalities.collect()))
}
