//! Groups rows in hash tables, one for each grouping set.
//!
//! Groups are numbered in the order of their first rows, and each aggregate keeps a state per
//! number. The rows of an aggregate with `ORDER BY` are buffered, and added in order at the end.
use super::{
    Execution, Rows,
    buffers::{KeyEntry, KeyTable, RowBuffer},
    memory::Reservation,
};
use crate::{
    Result, Value,
    functions::State,
    plan::{Expr, Op, Plan},
};
use std::sync::Arc;

/// The groups of one grouping set.
struct Groups {
    /// For each key, whether the set has it. The others are NULL.
    has_key: Vec<bool>,
    keys: KeyTable,
    accumulators: Vec<Accumulator>,
    memory: Reservation,
}

/// One aggregate for all groups.
struct Accumulator {
    states: Vec<State>,
    /// For `DISTINCT`: the arguments and the number of the group.
    seen: KeyTable,
    /// For `ORDER BY`: the sort keys, the arguments and the number of the group.
    deferred: RowBuffer,
}

impl Groups {
    /// Returns the number of a key's group, and creates the group if it is new.
    fn find_or_create(&mut self, key: &[Value]) -> Result<usize> {
        let KeyEntry { number, is_new } = if self.has_key.contains(&false) {
            let masked = key
                .iter()
                .zip(&self.has_key)
                .map(|(value, is_kept)| is_kept.then(|| value.clone()).into());
            self.keys.insert(&masked.collect::<Vec<Value>>())?
        } else {
            self.keys.insert(key)?
        };

        if is_new {
            self.memory
                .grow(self.accumulators.len() * size_of::<State>())?;
            for accumulator in &mut self.accumulators {
                accumulator.states.push(State::default());
            }
        }
        Ok(number)
    }
}

impl Execution {
    pub(super) fn aggregate(
        &mut self,
        plan: &Arc<Plan>,
        key_count: usize,
        sets: &[Vec<usize>],
    ) -> Result<Rows> {
        let (keys, aggregates) = plan.exprs.split_at(key_count);
        let mut groups_by_set = Vec::new();
        for set in sets {
            groups_by_set.push(self.new_groups(set, keys, aggregates)?);
        }

        let input = self.open(&plan.inputs[0], None)?;
        self.accumulate_input(input, keys, aggregates, &mut groups_by_set)?;
        for groups in &mut groups_by_set {
            self.accumulate_deferred(aggregates, groups)?;
        }

        // The result has the groups of one set after the other.
        let plan = Arc::clone(plan);
        let mut set = 0;
        let mut keys = groups_by_set[0].keys.take_keys().into_iter().enumerate();
        Ok(Box::new(move |run| {
            loop {
                if let Some((group, key)) = keys.next() {
                    run.write_group(&plan, &mut groups_by_set[set], group, &key)?;
                    return Ok(true);
                }
                set += 1;
                let Some(groups) = groups_by_set.get_mut(set) else {
                    return Ok(false);
                };
                keys = groups.keys.take_keys().into_iter().enumerate();
            }
        }))
    }

    /// Adds each input row to its group in each grouping set.
    fn accumulate_input(
        &mut self,
        mut input: Rows,
        keys: &[Expr],
        aggregates: &[Expr],
        groups_by_set: &mut [Groups],
    ) -> Result<()> {
        // Both buffers are reused for all rows.
        let mut key = Vec::new();
        let mut arguments = Vec::new();

        while input(self)? {
            // A key that is a single column is read from its slot, without a copy.
            if self.stored_list(keys).is_none() {
                self.evaluate_into(keys, &mut key)?;
            }

            for groups in &mut *groups_by_set {
                let group = groups.find_or_create(self.stored_list(keys).unwrap_or(&key))?;
                for (aggregate, accumulator) in aggregates.iter().zip(&mut groups.accumulators) {
                    let added_bytes =
                        self.accumulate(aggregate, accumulator, group, &mut arguments)?;
                    groups.memory.grow(added_bytes)?;
                }
            }
        }
        Ok(())
    }

    fn new_groups(&self, set: &[usize], keys: &[Expr], aggregates: &[Expr]) -> Result<Groups> {
        let mut memory = self.reservation();
        let mut has_key = vec![false; keys.len()];
        memory.grow(aggregates.len() * size_of::<Accumulator>())?;
        set.iter().for_each(|key| has_key[*key] = true);

        let accumulator = |aggregate: &Expr| Accumulator {
            states: Vec::new(),
            seen: KeyTable::new(
                aggregate
                    .operands
                    .first()
                    .map_or(&[], |call| &call.operands),
                self.reservation(),
            ),
            deferred: RowBuffer::new(self.reservation()),
        };

        let mut groups = Groups {
            has_key,
            keys: KeyTable::new(keys, self.reservation()),
            accumulators: aggregates.iter().map(accumulator).collect(),
            memory,
        };

        // A set without keys has one group even if there are no rows.
        if set.is_empty() {
            groups.find_or_create(&vec![Value::Null; keys.len()])?;
        }
        Ok(groups)
    }

    /// Adds the current row to a group. Returns by how many bytes its state has grown.
    fn accumulate(
        &mut self,
        aggregate: &Expr,
        accumulator: &mut Accumulator,
        group: usize,
        arguments: &mut Vec<Value>,
    ) -> Result<usize> {
        // `GROUPING()` is listed among the aggregates, but reads no rows.
        let (Op::Aggregate { is_distinct, .. }, [call, filter, sort_keys @ ..]) =
            (&aggregate.op, aggregate.operands.as_slice())
        else {
            return Ok(0);
        };

        if !matches!(filter.op, Op::Constant(Value::Bool(true)))
            && !self.evaluate(filter)?.is_true()
        {
            return Ok(0);
        }

        // A fast path for calls such as `count(*)` and `sum(column)`.
        if !*is_distinct
            && sort_keys.is_empty()
            && let Some(arguments) = self.stored_list(&call.operands)
        {
            return accumulator.states[group].add(&self.call(call, arguments));
        }

        self.evaluate_into(&call.operands, arguments)?;
        if *is_distinct || !sort_keys.is_empty() {
            // All groups share `seen` and `deferred`, so each entry ends with its group.
            arguments.push(Value::Int(group as i64));
            if *is_distinct && !accumulator.seen.insert(arguments)?.is_new {
                return Ok(0);
            }
            if !sort_keys.is_empty() {
                let mut row = self.evaluate_all(sort_keys)?;
                row.append(arguments);
                accumulator.deferred.push(&row)?;
                return Ok(0);
            }
        }
        accumulator.states[group].add(&self.call(call, &arguments[..call.operands.len()]))
    }

    /// Sorts the buffered rows of each aggregate with `ORDER BY`, and adds them to their groups.
    fn accumulate_deferred(&self, aggregates: &[Expr], groups: &mut Groups) -> Result<()> {
        for (aggregate, accumulator) in aggregates.iter().zip(&mut groups.accumulators) {
            let Op::Aggregate { order, .. } = &aggregate.op else {
                continue;
            };
            let rows = std::mem::replace(
                &mut accumulator.deferred,
                RowBuffer::new(self.reservation()),
            );

            for position in self.sorted_positions(&rows, order)? {
                self.session.step()?;
                let (group, arguments) = rows.row(position)[order.len()..]
                    .split_last()
                    .expect("a row ends with its group");

                let state = &mut accumulator.states[group.as_int() as usize];
                let added_bytes = state.add(&self.call(&aggregate.operands[0], arguments))?;
                groups.memory.grow(added_bytes)?;
            }
        }
        Ok(())
    }

    /// Makes a group the current row: its key, and then the result of each aggregate.
    fn write_group(
        &mut self,
        plan: &Plan,
        groups: &mut Groups,
        group: usize,
        key: &[Value],
    ) -> Result<()> {
        self.write(&plan.slots, key)?;
        for (index, accumulator) in (key.len()..).zip(&mut groups.accumulators) {
            let Expr { op, operands, .. } = &plan.exprs[index];
            self.slots[plan.slots[index]] = if matches!(op, Op::Grouping) {
                Value::Int(grouping_mask(
                    &groups.has_key,
                    &self.evaluate_all(operands)?,
                ))
            } else {
                std::mem::take(&mut accumulator.states[group])
                    .result(&self.call(&operands[0], &[]))?
            };
        }
        Ok(())
    }
}

/// Computes `GROUPING()`: one bit per key, which is set if the grouping set leaves the key out.
fn grouping_mask(has_key: &[bool], key_numbers: &[Value]) -> i64 {
    key_numbers.iter().fold(0, |mask, number| {
        let is_left_out = !has_key[number.as_int() as usize];
        (mask << 1) | i64::from(is_left_out)
    })
}
