//! The state of one translation, and the operations that only compute or drop columns and rows.
//!
//! Nodes have positions for columns, while the bound query has slots. A [`Relation`] connects the
//! two. So a node can be read under different names, as a table in a self-join is.
use super::{
    Expression, Node, Operation, OuterJoins, Purpose, RowEvaluator, Rules, SortKey, Source,
    clock::{is_clock, misused_clock},
    events::is_unrepeatable,
    has_one_form,
    scalar::{check_repeatable, column, columns, needs_operation, null, renumber},
};
use crate::{
    Catalog, Options, Result, Table, Value,
    error::fail,
    plan::{
        Expr, Op, Program, Slot, Slots,
        conditions::extract,
        constants::{depends_only_on_operands, remove_needless_cast, search_constant_array},
    },
    syntax::tree::Direction,
};
use base::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};

const MAX_NODES: usize = 5000;
/// The maximum number of expressions and columns of all nodes, including the planner's copies.
const MAX_SIZE: usize = 1_000_000;
/// Expressions are evaluated on threads with an ordinary stack.
pub(super) const MAX_DEPTH: usize = 200;
/// A larger constant is computed for each row instead of being stored in the plan.
const MAX_CONSTANT_BYTES: usize = 1 << 20;

pub(super) type Order = Vec<(Slot, Direction)>;

/// A node, and the slot that each of its columns holds.
#[derive(Clone)]
pub(super) struct Relation {
    pub node: usize,
    pub slots: Vec<Slot>,
    /// The order that the rows have in an ad-hoc query, on which `LIMIT` and `array_agg` rely.
    pub order: Order,
}

impl Relation {
    pub(super) fn new(node: usize, slots: Vec<Slot>) -> Self {
        Self {
            node,
            slots,
            order: Order::new(),
        }
    }

    pub(super) fn position(&self, slot: Slot) -> usize {
        position(&self.slots, slot)
    }

    pub(super) fn positions(&self, slots: &[Slot]) -> Vec<usize> {
        slots.iter().map(|slot| self.position(*slot)).collect()
    }

    pub(super) fn slot_set(&self) -> Slots {
        self.slots.iter().copied().collect_set()
    }

    pub(super) fn sort_keys(&self, order: &[(Slot, Direction)]) -> Vec<SortKey> {
        let key = |&(slot, direction): &(Slot, Direction)| SortKey {
            column: self.position(slot),
            direction,
        };
        order.iter().map(key).collect()
    }
}

pub(super) fn position(slots: &[Slot], slot: Slot) -> usize {
    let found = slots.iter().position(|known| *known == slot);
    found.expect("an expression reads only the columns of its input")
}

/// Translates one program. Each module adds the methods for one kind of step.
pub(super) struct Planner<'a> {
    pub program: &'a Program,
    pub rules: Rules,
    pub purpose: Purpose,
    pub outer_joins: OuterJoins,
    /// Whether it is within a query that has `EMIT ON WINDOW CLOSE`.
    pub emits_on_close: bool,
    pub nodes: Vec<Node>,
    pub sources: Vec<Source>,
    /// The common tables that are read several times, once they are translated.
    pub common_tables: BTreeMap<usize, Relation>,
    /// The slots in which equal values can differ, as 1.0 and 1.00 do.
    pub inexact_slots: Slots,
    pub user_functions: BTreeSet<String>,
    pub evaluator: RowEvaluator,
    is_append_only: &'a dyn Fn(&Table) -> bool,
    pub catalog: &'a dyn Catalog,
    slot_count: usize,
    size: usize,
}

impl<'a> Planner<'a> {
    pub(super) fn new(
        program: &'a Program,
        catalog: &'a dyn Catalog,
        options: &Options,
        is_append_only: &'a dyn Fn(&Table) -> bool,
        rules: Rules,
    ) -> Self {
        let mut inexact_slots = Slots::new();
        for query in &program.queries {
            query
                .plan
                .visit(&mut |plan| add_inexact_slots(&plan.exprs, &mut inexact_slots));
        }

        Self {
            program,
            rules,
            purpose: Purpose::Table,
            outer_joins: OuterJoins::Retract,
            emits_on_close: false,
            nodes: Vec::new(),
            sources: Vec::new(),
            common_tables: BTreeMap::new(),
            inexact_slots,
            user_functions: program.inlined_functions.clone(),
            evaluator: RowEvaluator::new(options),
            is_append_only,
            catalog,
            slot_count: program.slot_count,
            size: 0,
        }
    }

    pub(super) fn new_slot(&mut self) -> Slot {
        self.slot_count += 1;
        self.slot_count - 1
    }

    pub(super) fn new_slots(&mut self, count: usize) -> Vec<Slot> {
        (0..count).map(|_| self.new_slot()).collect()
    }

    /// Counts work against the limits, because some rewrites copy their input.
    pub(super) fn count(&mut self, size: usize) -> Result<()> {
        self.size += size;
        if self.size > MAX_SIZE || self.nodes.len() > MAX_NODES {
            fail!(
                STATEMENT_TOO_COMPLEX,
                "the view needs more than {MAX_NODES} operators or {MAX_SIZE} expressions; split \
                 it into several materialized views"
            );
        }
        Ok(())
    }

    /// Returns the node for an operation. Equal parts of a query share their nodes and their state.
    pub(super) fn add(&mut self, operation: Operation, inputs: Vec<usize>) -> Result<usize> {
        let node = Node::new(operation, inputs, &self.nodes, &self.sources);
        self.count(1 + node.width)?;
        self.catalog.check_planning()?;

        let is_same =
            |known: &Node| known.inputs == node.inputs && known.operation == node.operation;
        if let Some(index) = self.nodes.iter().position(is_same)
            && node.operation.is_repeatable()
        {
            return Ok(index);
        }
        self.nodes.push(node);
        Ok(self.nodes.len() - 1)
    }

    /// Applies an operation that keeps the columns of its input, and appends those of `slots`.
    pub(super) fn apply(
        &mut self,
        relation: &mut Relation,
        operation: Operation,
        slots: &[Slot],
    ) -> Result<()> {
        relation.node = self.add(operation, vec![relation.node])?;
        relation.slots.extend(slots);
        Ok(())
    }

    pub(super) fn scan(&mut self, table: &Table, slots: &[Slot]) -> Result<Relation> {
        let known = self
            .sources
            .iter()
            .position(|source| source.table == *table);
        let index = known.unwrap_or(self.sources.len());
        if known.is_none() {
            self.sources.push(Source {
                table: table.clone(),
                columns: (0..table.columns.len()).collect(),
                is_append_only: (self.is_append_only)(table),
                event_time: self.catalog.event_time(table),
            });
        }
        Ok(Relation::new(
            self.add(Operation::Scan(index), Vec::new())?,
            slots.to_vec(),
        ))
    }

    /// Returns the rows for which a query runs: those of its domain, or a single one.
    pub(super) fn start(&mut self, domain: Option<&Relation>) -> Result<Relation> {
        match domain {
            Some(domain) => Ok(domain.clone()),
            None => Ok(Relation::new(
                self.add(Operation::OneRow, Vec::new())?,
                Vec::new(),
            )),
        }
    }

    pub(super) fn is_unique_in(&self, relation: &Relation, slots: &[Slot]) -> bool {
        self.nodes[relation.node].is_unique_in(&relation.positions(slots))
    }

    /// Returns a node with the values of expressions that have no subqueries.
    pub(super) fn map(&mut self, input: &Relation, exprs: Vec<Expr>) -> Result<usize> {
        let expressions = self.compile(exprs, &input.slots)?;
        self.add(Operation::Map(expressions), vec![input.node])
    }

    /// Appends the values of any expressions, as these slots.
    pub(super) fn extend(
        &mut self,
        relation: &mut Relation,
        mut exprs: Vec<Expr>,
        slots: &[Slot],
    ) -> Result<()> {
        if exprs.is_empty() {
            return Ok(());
        }
        for expr in &mut exprs {
            self.hoist(relation, expr, &[])?;
        }

        let mut all = columns(&relation.slots);
        all.append(&mut exprs);
        relation.node = self.map(relation, all)?;
        relation.slots.extend(slots);
        Ok(())
    }

    /// Returns a slot for each expression, and appends those that are not columns yet.
    pub(super) fn slots_for(
        &mut self,
        relation: &mut Relation,
        exprs: Vec<Expr>,
    ) -> Result<Vec<Slot>> {
        let mut slots = Vec::new();
        let mut computed = Vec::new();
        let mut written = Vec::new();
        for mut expr in exprs {
            remove_needless_cast(&mut expr);
            let earlier = || {
                computed
                    .iter()
                    .position(|it| *it == expr && !expr.is_volatile())
                    .map(|index| written[index])
            };
            if let Some(slot) = expr.slot().or_else(earlier) {
                slots.push(slot);
                continue;
            }

            let slot = self.new_slot();
            slots.push(slot);
            written.push(slot);
            computed.push(expr);
        }
        self.extend(relation, computed, &written)?;
        Ok(slots)
    }

    pub(super) fn slot_for(&mut self, relation: &mut Relation, expr: Expr) -> Result<Slot> {
        Ok(self.slots_for(relation, vec![expr])?[0])
    }

    /// Keeps the rows that meet all conditions. Subqueries see only rows that pass the others.
    pub(super) fn filter(
        &mut self,
        relation: &mut Relation,
        mut conditions: Vec<Expr>,
    ) -> Result<()> {
        let costly = extract(&mut conditions, &needs_operation);
        if !conditions.is_empty() {
            let conditions = self.compile(conditions, &relation.slots)?;
            self.apply(relation, Operation::Filter(conditions), &[])?;
        }

        for mut condition in costly {
            self.hoist_condition(relation, &mut condition)?;
            let conditions = self.compile(vec![condition], &relation.slots)?;
            self.apply(relation, Operation::Filter(conditions), &[])?;
        }
        Ok(())
    }

    /// Returns the rows of all inputs. A slot that an input lacks is NULL.
    pub(super) fn union(&mut self, inputs: &[Relation], slots: Vec<Slot>) -> Result<Relation> {
        let nodes = self.align(inputs, &slots)?;
        Ok(Relation::new(self.add(Operation::Union, nodes)?, slots))
    }

    /// Returns nodes that have exactly these slots. A slot that an input lacks is NULL.
    pub(super) fn align(&mut self, inputs: &[Relation], slots: &[Slot]) -> Result<Vec<usize>> {
        let mut nodes = Vec::new();
        for input in inputs {
            let value = |slot: &Slot| {
                if input.slots.contains(slot) {
                    column(*slot)
                } else {
                    null()
                }
            };
            nodes.push(self.map(input, slots.iter().map(value).collect())?);
        }
        Ok(nodes)
    }

    /// Gives some columns new slots, and returns those.
    pub(super) fn rename(&mut self, relation: &mut Relation, old: &[Slot]) -> Vec<Slot> {
        let new = self.new_slots(old.len());
        let ordered = relation.order.iter_mut().map(|(slot, _)| slot);
        for slot in relation.slots.iter_mut().chain(ordered) {
            if let Some(index) = old.iter().position(|old| old == slot) {
                *slot = new[index];
            }
        }
        new
    }

    /// Checks expressions, computes their constant parts, and replaces slots with positions.
    pub(super) fn compile(&mut self, exprs: Vec<Expr>, slots: &[Slot]) -> Result<Vec<Expression>> {
        let mut expressions = Vec::new();
        for mut expr in exprs {
            if let Some(clock) = expr.find(&is_clock)
                && self.purpose == Purpose::Table
            {
                return Err(misused_clock(clock));
            }
            self.fold(&mut expr, 0)?;
            renumber(&mut expr, &|slot| position(slots, slot));
            expressions.push(Expression(expr));
        }
        Ok(expressions)
    }

    /// Returns the value of an expression, unless it depends on rows or on the time.
    pub(super) fn constant(&mut self, expr: &Expr) -> Result<Option<Value>> {
        if expr.reads_columns() || needs_operation(expr) || self.is_computed_per_event(expr) {
            return Ok(None);
        }
        let compiled = self.compile(vec![expr.clone()], &[])?;
        self.evaluator.constant(&compiled[0].0).map(Some)
    }

    /// Replaces the constant parts of an expression with their values. A part that fails stays,
    /// because no row may ever reach it.
    pub(super) fn fold(&mut self, expr: &mut Expr, depth: usize) -> Result<()> {
        if depth > MAX_DEPTH {
            fail!(
                STATEMENT_TOO_COMPLEX @ expr.at,
                "an expression of a materialized view is nested more than {MAX_DEPTH} levels deep"
            );
        }
        self.count(1)?;
        check_repeatable(expr, self.purpose, &mut self.user_functions)?;
        for operand in &mut expr.operands {
            self.fold(operand, depth + 1)?;
        }

        let is_constant = |expr: &Expr| matches!(expr.op, Op::Constant(_));
        remove_needless_cast(expr);
        if matches!(expr.op, Op::Quantified(..)) && is_constant(&expr.operands[1]) {
            search_constant_array(expr);
            self.fold(&mut expr.operands[1], depth)?;
        }

        if depends_only_on_operands(&expr.op)
            && !is_unrepeatable(expr)
            && expr.operands.iter().all(is_constant)
            && let Ok(value) = self.evaluator.constant(expr)
            && value.heap_bytes() <= MAX_CONSTANT_BYTES
        {
            self.count(value.heap_bytes() / size_of::<Expr>())?;
            expr.replace(Op::Constant(value));
        }
        Ok(())
    }
}

fn add_inexact_slots(exprs: &[Expr], slots: &mut Slots) {
    for expr in exprs {
        if !has_one_form(expr.kind, expr.modifier) {
            slots.extend(expr.slot());
        }
        add_inexact_slots(&expr.operands, slots);
    }
}
