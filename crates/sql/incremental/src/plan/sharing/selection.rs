//! Finds the steps of a plan that only join tables by their keys, filter and project.
use crate::plan::{Step, StepKind, ViewPlan};
use query::algebra::{Expression, Join, JoinType, Operation, Source};

/// Names a column among those of all tables.
pub(super) type Slot = usize;

pub(super) fn slot(table: usize, column: usize) -> Slot {
    const MAX_COLUMNS: usize = 1 << 20;
    table * MAX_COLUMNS + column
}

/// What becomes of a step when its view shares a trunk.
#[derive(Debug)]
pub(super) enum Role {
    /// Its rows can be selected from an output of the trunk.
    Output(Selection),
    /// It is a part of a later step's selection.
    Absorbed,
    /// It stays as it is.
    Own,
}

impl Role {
    pub(super) fn selection(&self) -> Option<&Selection> {
        match self {
            Self::Output(selection) => Some(selection),
            Self::Absorbed | Self::Own => None,
        }
    }
}

/// `SELECT columns FROM tree WHERE conditions`. Its expressions read slots.
#[derive(Clone, Debug)]
pub(super) struct Selection {
    pub tree: JoinTree,
    /// Identifies a row of the tree, also without the conditions. It is empty if nothing does.
    key: Vec<Slot>,
    /// In the order of the plan, because one can guard the next against an error.
    pub conditions: Vec<Expression>,
    pub columns: Vec<Expression>,
}

#[derive(Clone, Debug)]
pub(super) enum JoinTree {
    Table(usize),
    Join(Box<KeyJoin>),
}

/// A join in which at least one side has at most one row for a key.
#[derive(Clone, Debug)]
pub(super) struct KeyJoin {
    pub kind: JoinType,
    pub sides: [JoinTree; 2],
    pub keys: Vec<[Slot; 2]>,
    pub is_unique: [bool; 2],
}

/// Two trees with the same equalities have the same rows.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Equality {
    /// The lower slot comes first.
    Inner([Slot; 2]),
    /// The second slot is in the table whose row may be missing.
    Left([Slot; 2]),
}

/// Returns the role of each step. `order` has the source of each table.
pub(super) fn roles(plan: &ViewPlan, order: &[usize]) -> Vec<Role> {
    let steps = &plan.0.layout.steps;
    let mut readers = vec![0_usize; steps.len()];
    for input in steps.iter().flat_map(|step| &step.inputs) {
        readers[*input] += 1;
    }

    let mut roles = Vec::<Role>::new();
    for step in steps {
        let selection = if let StepKind::Compute(Operation::Scan(source)) = step.kind {
            let table = order.iter().position(|it| *it == source);
            table.map(|table| Selection::of_table(table, &plan.sources()[source]))
        } else {
            let unshared =
                |input: &usize| roles[*input].selection().filter(|_| readers[*input] == 1);
            let inputs: Option<Vec<_>> = step.inputs.iter().map(unshared).collect();
            inputs.and_then(|inputs| Selection::after(step, &inputs))
        };

        for input in step.inputs.iter().filter(|_| selection.is_some()) {
            roles[*input] = Role::Absorbed;
        }
        roles.push(selection.map_or(Role::Own, Role::Output));
    }
    roles
}

impl Selection {
    fn of_table(table: usize, source: &Source) -> Self {
        let slot = |column: &usize| slot(table, *column);
        Self {
            tree: JoinTree::Table(table),
            key: source.table.key.iter().map(slot).collect(),
            conditions: Vec::new(),
            columns: source
                .columns
                .iter()
                .map(slot)
                .map(Expression::column)
                .collect(),
        }
    }

    /// Returns the selection that has the rows of a step, if there is one.
    fn after(step: &Step, inputs: &[&Self]) -> Option<Self> {
        let mut selection = Self::clone(inputs.first()?);
        match &step.kind {
            StepKind::Exchange(_) | StepKind::PartialAggregate(_) => {}
            StepKind::Compute(Operation::Filter(conditions)) => selection.filter(conditions)?,
            StepKind::Compute(Operation::Map(columns)) => {
                selection.columns = selection.on_slots(columns)?;
            }
            StepKind::Compute(Operation::Join(join)) => {
                return selection.join(inputs[1].clone(), join);
            }
            _ => return None,
        }
        Some(selection)
    }

    fn filter(&mut self, conditions: &[Expression]) -> Option<()> {
        let conditions = self.on_slots(conditions)?;
        self.conditions.extend(conditions);
        Some(())
    }

    fn join(self, right: Self, join: &Join) -> Option<Self> {
        let slots = [self.slots()?, right.slots()?];
        let keys = Vec::from_iter(
            join.keys
                .iter()
                .map(|key| [0, 1].map(|side| slots[side][key.columns[side]])),
        );
        let is_unique = [(0, &self.key), (1, &right.key)].map(|(side, unique)| {
            let is_compared = |slot: &Slot| keys.iter().any(|key| key[side] == *slot);
            join.is_unique[side] && !unique.is_empty() && unique.iter().all(is_compared)
        });

        // The conditions of an outer join decide what matches, so they cannot be applied later.
        let is_plain_lookup = is_unique[1]
            && matches!(right.tree, JoinTree::Table(_))
            && right.conditions.is_empty()
            && join.conditions.is_empty();
        let can_share = match join.kind {
            JoinType::Inner => is_unique.contains(&true),
            JoinType::Left => is_plain_lookup,
            JoinType::Full | JoinType::Mark => false,
        };
        if !can_share || join.keys.iter().any(|key| key.matches_null) {
            return None;
        }

        let mut joined = Self {
            tree: JoinTree::Join(Box::new(KeyJoin {
                kind: join.kind,
                sides: [self.tree, right.tree],
                keys,
                is_unique,
            })),
            key: if is_unique[1] { self.key } else { right.key },
            conditions: [self.conditions, right.conditions].concat(),
            columns: [self.columns, right.columns].concat(),
        };
        joined.filter(&join.conditions)?;
        Some(joined)
    }

    /// Returns the slot of each column, unless one is computed.
    fn slots(&self) -> Option<Vec<Slot>> {
        self.columns.iter().map(Expression::as_column).collect()
    }

    /// Lets expressions over its columns read their slots.
    fn on_slots(&self, expressions: &[Expression]) -> Option<Vec<Expression>> {
        let slots = self.slots()?;
        Some(
            expressions
                .iter()
                .map(|it| it.renumbered(&|column| slots[column]))
                .collect(),
        )
    }
}

impl JoinTree {
    pub(super) fn tables(&self) -> Vec<usize> {
        match self {
            Self::Table(table) => vec![*table],
            Self::Join(join) => join.sides.iter().flat_map(Self::tables).collect(),
        }
    }

    pub(super) fn equalities(&self) -> Vec<Equality> {
        let Self::Join(join) = self else {
            return Vec::new();
        };
        let own = join.keys.iter().map(|&[left, right]| match join.kind {
            JoinType::Inner => Equality::Inner([left.min(right), left.max(right)]),
            _ => Equality::Left([left, right]),
        });
        join.sides
            .iter()
            .flat_map(Self::equalities)
            .chain(own)
            .collect()
    }
}
