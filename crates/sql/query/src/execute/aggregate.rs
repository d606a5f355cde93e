//! Groups rows in hash tables, one for each grouping set.
use super::{
    Execution, Rows,
    memory::{KeyTable, Reservation, RowBuffer},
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
    fn number(&mut self, key: &[Value]) -> Result<usize> {
        let (number, is_new) = if self.has_key.contains(&false) {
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
            self.accumulators
                .iter_mut()
                .for_each(|accumulator| accumulator.states.push(State::default()));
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
        let mut all = Vec::new();
        for set in sets {
            all.push(self.groups(set, keys, aggregates)?);
        }

        let mut input = self.open(&plan.inputs[0], None)?;
        let mut key = Vec::new();
        let mut arguments = Vec::new();
        while input(self)? {
            if self.stored_list(keys).is_none() {
                self.evaluate_into(keys, &mut key)?;
            }
            for groups in &mut all {
                let group = groups.number(self.stored_list(keys).unwrap_or(&key))?;
                for (aggregate, accumulator) in aggregates.iter().zip(&mut groups.accumulators) {
                    groups.memory.grow(self.accumulate(
                        aggregate,
                        accumulator,
                        group,
                        &mut arguments,
                    )?)?;
                }
            }
        }

        for groups in &mut all {
            self.accumulate_deferred(aggregates, groups)?;
        }
        let plan = Arc::clone(plan);
        let mut set = 0;
        let mut keys = all[0].keys.take_keys().into_iter().enumerate();
        Ok(Box::new(move |run| {
            loop {
                if let Some((group, key)) = keys.next() {
                    return run
                        .write_group(&plan, &mut all[set], group, &key)
                        .map(|()| true);
                }
                set += 1;
                let Some(groups) = all.get_mut(set) else {
                    return Ok(false);
                };
                keys = groups.keys.take_keys().into_iter().enumerate();
            }
        }))
    }

    fn groups(&self, set: &[usize], keys: &[Expr], aggregates: &[Expr]) -> Result<Groups> {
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
        if set.is_empty() {
            groups.number(&vec![Value::Null; keys.len()])?;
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

        if !*is_distinct
            && sort_keys.is_empty()
            && let Some(arguments) = self.stored_list(&call.operands)
        {
            return accumulator.states[group].add(&self.call(call, arguments));
        }

        self.evaluate_into(&call.operands, arguments)?;
        if *is_distinct || !sort_keys.is_empty() {
            arguments.push(Value::Int(group as i64));
            if *is_distinct && !accumulator.seen.insert(arguments)?.1 {
                return Ok(0);
            }
            if !sort_keys.is_empty() {
                let mut row = self.evaluate_all(sort_keys)?;
                row.append(arguments);
                return accumulator.deferred.push(&row).map(|()| 0);
            }
        }
        accumulator.states[group].add(&self.call(call, &arguments[..call.operands.len()]))
    }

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
                groups.memory.grow(
                    accumulator.states[group.as_int() as usize]
                        .add(&self.call(&aggregate.operands[0], arguments))?,
                )?;
            }
        }
        Ok(())
    }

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
                let keys = self.evaluate_all(operands)?;
                Value::Int(keys.iter().fold(0, |bits, key| {
                    2 * bits + i64::from(!groups.has_key[key.as_int() as usize])
                }))
            } else {
                std::mem::take(&mut accumulator.states[group])
                    .result(&self.call(&operands[0], &[]))?
            };
        }
        Ok(())
    }
}
