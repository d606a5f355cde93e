//! Groups rows in hash tables, one for each grouping set.
//!
//! Groups are numbered in the order of their first rows, and each aggregate keeps a state per
//! number. When memory runs short, the rows of all further groups are sorted by their keys. At the
//! end they fill the same table again, a batch of whole groups at a time.
use super::{
    Execution, Rows,
    accumulator::Accumulator,
    buffers::KeyTable,
    memory::Reservation,
    spill::{Sorted, Sorter},
};
use crate::{
    Result, Value,
    plan::{Expr, Op, Plan, Slot, Slots},
};
use std::{collections::VecDeque, sync::Arc};

/// A batch of sorted groups is so small that its table stays in the processor's cache.
const BATCH_GROUPS: usize = 512;

/// What is the same for all grouping sets.
struct Grouping {
    plan: Arc<Plan>,
    key_count: usize,
    /// The slots of the input that the aggregates read.
    argument_slots: Vec<Slot>,
}

impl Grouping {
    fn new(plan: Arc<Plan>, key_count: usize) -> Self {
        let mut read = Slots::new();
        for aggregate in &plan.exprs[key_count..] {
            aggregate.add_slots(&mut read);
        }
        let mut argument_slots = plan.inputs[0].live.clone();
        argument_slots.retain(|slot| read.contains(slot));
        Self {
            plan,
            key_count,
            argument_slots,
        }
    }

    fn keys(&self) -> &[Expr] {
        &self.plan.exprs[..self.key_count]
    }

    fn aggregates(&self) -> &[Expr] {
        &self.plan.exprs[self.key_count..]
    }
}

/// The groups that are in memory.
struct GroupTable {
    keys: KeyTable,
    accumulators: Vec<Accumulator>,
    /// The number of groups that have been returned.
    returned_count: usize,
    _memory: Reservation,
}

impl GroupTable {
    fn new(run: &Execution, grouping: &Grouping) -> Result<Self> {
        let aggregates = grouping.aggregates().iter();
        let mut memory = run.reservation();
        memory.grow(aggregates.len() * size_of::<Accumulator>())?;
        Ok(Self {
            keys: KeyTable::new(grouping.keys(), run.reservation()),
            accumulators: aggregates
                .map(|aggregate| Accumulator::new(aggregate, run))
                .collect(),
            returned_count: 0,
            _memory: memory,
        })
    }

    fn bytes(&self) -> usize {
        self.keys.bytes()
            + self
                .accumulators
                .iter()
                .map(Accumulator::bytes)
                .sum::<usize>()
    }

    /// Returns the number of a key's group, and creates the group if it is new.
    fn insert(&mut self, key: &[Value]) -> Result<usize> {
        let entry = self.keys.insert(key)?;
        if entry.is_new {
            self.accumulators
                .iter_mut()
                .try_for_each(Accumulator::add_group)?;
        }
        Ok(entry.number)
    }

    fn add_current_row(
        &mut self,
        run: &mut Execution,
        grouping: &Grouping,
        group: usize,
    ) -> Result<()> {
        for (aggregate, accumulator) in grouping.aggregates().iter().zip(&mut self.accumulators) {
            accumulator.add(run, aggregate, group)?;
        }
        Ok(())
    }

    fn next_group(&mut self) -> Option<usize> {
        let group = self.returned_count;
        if group == self.keys.count() {
            return None;
        }
        self.returned_count += 1;
        Some(group)
    }
}

/// The groups of one grouping set.
struct Groups {
    /// For each key, whether the set has it. The others are NULL.
    has_key: Vec<bool>,
    table: GroupTable,
    /// The rows of the groups that the table lacks: their keys, and then their argument slots.
    overflow: Option<Box<Sorter>>,
    /// The same, once the first table has been returned.
    sorted: Option<Sorted>,
    encoded_key: Vec<u8>,
}

impl Groups {
    fn new(run: &Execution, grouping: &Grouping, set: &[usize]) -> Result<Self> {
        let mut has_key = vec![false; grouping.key_count];
        set.iter().for_each(|key| has_key[*key] = true);

        // A set without keys has one group even if there are no rows.
        let mut table = GroupTable::new(run, grouping)?;
        if set.is_empty() {
            table.insert(&vec![Value::Null; grouping.key_count])?;
        }
        Ok(Self {
            has_key,
            table,
            overflow: None,
            sorted: None,
            encoded_key: Vec::new(),
        })
    }

    /// Returns the number of the current row's group. If there is no room for that group, it sets
    /// the row aside and returns `None`.
    fn place_row(
        &mut self,
        run: &Execution,
        grouping: &Grouping,
        key: &[Value],
    ) -> Result<Option<usize>> {
        let masked: Vec<Value>;
        let key = if self.has_key.contains(&false) {
            let parts = key.iter().zip(&self.has_key);
            masked = parts
                .map(|(value, is_kept)| is_kept.then(|| value.clone()).into())
                .collect();
            masked.as_slice()
        } else {
            key
        };

        if let Some(group) = self.table.keys.get(key) {
            return Ok(Some(group));
        }
        let Some(sorter) = run.overflow(&mut self.overflow, self.table.bytes()) else {
            return self.table.insert(key).map(Some);
        };

        self.encoded_key.clear();
        self.table.keys.encode(key, &mut self.encoded_key);
        let mut row = Vec::with_capacity(key.len() + grouping.argument_slots.len());
        row.extend_from_slice(key);
        run.append_slots(&grouping.argument_slots, &mut row);
        sorter.push(&self.encoded_key, &row).map(|()| None)
    }

    /// Makes the next group the current row: its key, and then the result of each aggregate.
    fn write_next(&mut self, run: &mut Execution, grouping: &Grouping) -> Result<bool> {
        let mut next = self.table.next_group();
        if next.is_none() && (self.overflow.is_some() || self.sorted.is_some()) {
            self.load_batch(run, grouping)?;
            next = self.table.next_group();
        }
        let Some(group) = next else {
            return Ok(false);
        };

        let plan = &grouping.plan;
        run.write(&plan.slots, self.table.keys.key(group))?;
        for (index, accumulator) in (grouping.key_count..).zip(&mut self.table.accumulators) {
            let aggregate = &plan.exprs[index];
            run.slots[plan.slots[index]] = if matches!(aggregate.op, Op::Grouping) {
                Value::Int(grouping_mask(
                    &self.has_key,
                    &run.evaluate_all(&aggregate.operands)?,
                ))
            } else {
                accumulator.result(run, aggregate, group)?
            };
        }
        Ok(true)
    }

    /// Replaces the table with one of the next groups that were set aside.
    fn load_batch(&mut self, run: &mut Execution, grouping: &Grouping) -> Result<()> {
        self.table = GroupTable::new(run, grouping)?;
        if let Some(sorter) = self.overflow.take() {
            self.sorted = Some(sorter.finish(&run.session)?);
        }
        let Some(sorted) = &mut self.sorted else {
            return Ok(());
        };

        for _ in 0..BATCH_GROUPS {
            if run.should_spill(self.table.bytes()) || !sorted.copy_key(&mut self.encoded_key) {
                break;
            }
            while let Some(row) = sorted.next_row_under(&self.encoded_key)? {
                let (key, arguments) = row.split_at(grouping.key_count);
                run.write(&grouping.argument_slots, arguments)?;
                let group = self.table.insert(key)?;
                self.table.add_current_row(run, grouping, group)?;
            }
        }
        Ok(())
    }
}

impl Execution {
    pub(super) fn aggregate(
        &mut self,
        plan: Arc<Plan>,
        key_count: usize,
        sets: &[Vec<usize>],
    ) -> Result<Rows> {
        let grouping = Grouping::new(plan, key_count);
        let mut groups_by_set = Vec::new();
        for set in sets {
            groups_by_set.push(Groups::new(self, &grouping, set)?);
        }
        self.accumulate_input(&grouping, &mut groups_by_set)?;

        // The result has the groups of one set after the other.
        let mut groups_by_set = VecDeque::from(groups_by_set);
        Ok(Box::new(move |run| {
            while let Some(groups) = groups_by_set.front_mut() {
                if groups.write_next(run, &grouping)? {
                    return Ok(true);
                }
                groups_by_set.pop_front();
            }
            Ok(false)
        }))
    }

    /// Adds each input row to its group in each grouping set.
    fn accumulate_input(
        &mut self,
        grouping: &Grouping,
        groups_by_set: &mut [Groups],
    ) -> Result<()> {
        let mut input = self.open_input(&grouping.plan, None)?;
        let keys = grouping.keys();
        let mut computed_key = Vec::new();

        while input(self)? {
            // A key that is a single column is read from its slot, without a copy.
            if self.stored_list(keys).is_none() {
                self.evaluate_into(keys, &mut computed_key)?;
            }

            for groups in &mut *groups_by_set {
                let key = self.stored_list(keys).unwrap_or(&computed_key);
                if let Some(group) = groups.place_row(self, grouping, key)? {
                    groups.table.add_current_row(self, grouping, group)?;
                }
            }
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
