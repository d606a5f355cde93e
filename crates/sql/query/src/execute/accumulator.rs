//! Computes one aggregate for many groups.
//!
//! Most rows go into the state of their group at once. Others are deferred: they are sorted by
//! group, and added when its result is asked for. Those are the rows of an aggregate with
//! `ORDER BY`, and once memory is short, new values for `DISTINCT` and the items of `array_agg`.
use super::{
    Execution,
    buffers::KeyTable,
    memory::Reservation,
    spill::{RowStore, Sorted, Sorter, encode_sort_key},
};
use crate::{
    Result, Value,
    functions::{SortedValues, State},
    plan::{Expr, Op},
};

pub(super) struct Accumulator {
    /// By the number of the group.
    states: Vec<State>,
    memory: Reservation,
    /// For `DISTINCT`: the arguments and the number of the group.
    seen: KeyTable,
    /// Whether it takes memory for each row, or for each distinct one.
    keeps_rows: bool,
    /// Whether memory has run short, so that it must keep no more rows.
    is_full: bool,
    /// The arguments of the deferred rows, until the first result is asked for.
    deferred: Option<Box<Sorter>>,
    /// The same from then on.
    sorted: Option<Sorted>,
    // These two buffers are reused for all rows.
    arguments: Vec<Value>,
    key: Vec<u8>,
}

impl Accumulator {
    pub(super) fn new(aggregate: &Expr, run: &Execution) -> Self {
        let call = aggregate.operands.first();
        let keeps_rows = match (&aggregate.op, call) {
            (Op::Aggregate { is_distinct, .. }, Some(call)) => {
                *is_distinct || call.function().collects_arguments()
            }
            _ => false,
        };
        Self {
            states: Vec::new(),
            memory: run.reservation(),
            seen: KeyTable::new(call.map_or(&[], |call| &call.operands), run.reservation()),
            keeps_rows,
            is_full: false,
            deferred: None,
            sorted: None,
            arguments: Vec::new(),
            key: Vec::new(),
        }
    }

    pub(super) fn add_group(&mut self) -> Result<()> {
        self.states.push(State::default());
        self.memory.grow(size_of::<State>())
    }

    pub(super) fn bytes(&self) -> usize {
        self.memory.bytes() + self.seen.bytes()
    }

    /// Adds the current row to a group.
    pub(super) fn add(
        &mut self,
        run: &mut Execution,
        aggregate: &Expr,
        group: usize,
    ) -> Result<()> {
        // `GROUPING()` is listed among the aggregates, but reads no rows.
        let (Op::Aggregate { is_distinct, order }, [call, filter, sort_keys @ ..]) =
            (&aggregate.op, aggregate.operands.as_slice())
        else {
            return Ok(());
        };
        if !matches!(filter.op, Op::Constant(Value::Bool(true))) && !run.evaluate(filter)?.is_true()
        {
            return Ok(());
        }

        // A fast path for calls such as `count(*)` and `sum(column)`.
        if !self.keeps_rows
            && sort_keys.is_empty()
            && let Some(arguments) = run.stored_list(&call.operands)
        {
            return self
                .memory
                .grow(self.states[group].add(&run.call(call, arguments))?);
        }

        run.evaluate_into(&call.operands, &mut self.arguments)?;
        self.is_full |= self.keeps_rows && run.should_spill(self.bytes());
        if *is_distinct && self.has_seen_arguments(group)? {
            return Ok(());
        }
        if sort_keys.is_empty() && !self.is_full {
            return self
                .memory
                .grow(self.states[group].add(&run.call(call, &self.arguments))?);
        }

        self.key.clear();
        self.key.extend(group_key(group));
        encode_sort_key(&run.evaluate_all(sort_keys)?, order, &mut self.key);
        if *is_distinct {
            self.seen.encode(&self.arguments, &mut self.key);
        }
        self.deferred
            .get_or_insert_with(|| Box::new(Sorter::new(&run.session.memory)))
            .push(&self.key, &self.arguments)
    }

    /// Whether the arguments are known to be a duplicate. It remembers them if there is room.
    fn has_seen_arguments(&mut self, group: usize) -> Result<bool> {
        self.arguments.push(Value::Int(group as i64));
        let has_seen = if self.is_full {
            self.seen.get(&self.arguments).is_some()
        } else {
            !self.seen.insert(&self.arguments)?.is_new
        };
        self.arguments.pop();
        Ok(has_seen)
    }

    /// Returns the result of a group. It must be called for each group, in order.
    pub(super) fn result(
        &mut self,
        run: &Execution,
        aggregate: &Expr,
        group: usize,
    ) -> Result<Value> {
        if let Some(sorter) = self.deferred.take() {
            self.seen.clear();
            self.sorted = Some(sorter.finish(&run.session)?);
        }
        let call = &aggregate.operands[0];
        if call.function().is_ordered_set() {
            return self.ordered_set_result(run, aggregate, group);
        }

        let mut state = std::mem::take(&mut self.states[group]);
        let mut added_bytes = 0;
        while let Some(arguments) = self.next_deferred(run, aggregate, group)? {
            added_bytes += state.add(&run.call(call, &arguments))?;
            run.session.memory.check(added_bytes)?;
        }
        state.result(&run.call(call, &[]))
    }

    /// Computes a percentile or the mode, for which one group may exceed the memory.
    fn ordered_set_result(
        &mut self,
        run: &Execution,
        aggregate: &Expr,
        group: usize,
    ) -> Result<Value> {
        let mut rows = RowStore::new(&run.session.memory);
        let mut fraction = Value::Null;
        while let Some(mut arguments) = self.next_deferred(run, aggregate, group)? {
            if !arguments.iter().any(Value::is_null) {
                rows.push(arguments.pop().as_slice())?;
                fraction = arguments.pop().unwrap_or_default();
            }
        }
        rows.finish()?;

        let values = SortedValues {
            count: rows.count(),
            get: &|index| {
                run.session.step()?;
                Ok(rows.row(index)?[0].clone())
            },
        };
        values.result(&aggregate.operands[0].function().name, &fraction)
    }

    fn next_deferred(
        &mut self,
        run: &Execution,
        aggregate: &Expr,
        group: usize,
    ) -> Result<Option<Vec<Value>>> {
        let Some(sorted) = &mut self.sorted else {
            return Ok(None);
        };
        run.session.step()?;

        sorted.copy_key(&mut self.key);
        let arguments = sorted.next_row_under(&group_key(group))?;
        if arguments.is_some()
            && matches!(
                aggregate.op,
                Op::Aggregate {
                    is_distinct: true,
                    ..
                }
            )
        {
            sorted.skip_key(&self.key, &run.session)?;
        }
        Ok(arguments)
    }
}

/// Returns the bytes that begin the sort keys of a group. No memory has room for 2^40 groups.
fn group_key(group: usize) -> [u8; 5] {
    let [_, _, _, low @ ..] = (group as u64).to_be_bytes();
    low
}
