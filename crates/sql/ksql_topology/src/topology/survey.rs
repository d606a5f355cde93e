//! Pure: what must be known about a whole plan before its first step is built.
//!
//! Steps that meet the same key in one task form a *key group*: joins, a GROUP BY on the key, and
//! the sources that reach them without a new key. All members write a key with the same bytes, so
//! that it has one partition.
use crate::{
    catalogue::FormatInfo,
    plan::{SourceStep, Step},
    text::Expression,
};
use base::ColdSort;
use std::collections::{BTreeMap, BTreeSet};

/// Identifies a step while its plan is borrowed. Names do not: the sources of a join of many share
/// them.
type StepId = usize;

fn id(step: &Step) -> StepId {
    std::ptr::from_ref(step).addr()
}

#[derive(Clone, Debug, Default)]
pub(super) struct KeyGroup {
    /// The format of the first source, or else the one that the plan names.
    pub format: Option<FormatInfo>,
    /// The topics that are read with their own keys, from left to right.
    pub topics: Vec<String>,
    pub is_join: bool,
    /// Whether a stream looks rows up in a table. A row that it misses is missed for good.
    pub has_lookup: bool,
    /// Whether a member comes from a repartition topic, and so lies where Java's partitioner puts
    /// it.
    pub has_repartition: bool,
}

#[derive(Debug, Default)]
pub(super) struct Survey {
    pub groups: Vec<KeyGroup>,
    members: BTreeMap<StepId, usize>,
    /// How ksqlDB names the side of a join that a source is on, such as `L_Right`.
    sides: BTreeMap<StepId, String>,
    /// The number in the names that Kafka Streams generates for the stores of each join of streams,
    /// in the order of building.
    pub join_numbers: Vec<u32>,
    /// The same for the subscription topic of each join by foreign key.
    foreign_join_numbers: BTreeMap<StepId, u32>,
    /// The tables whose ROWTIME reaches no result.
    untimed_tables: BTreeSet<StepId>,
    /// The tables that only give rows to a stream that is joined with them.
    lookup_tables: BTreeSet<StepId>,
}

impl Survey {
    pub(super) fn of(plan: &Step) -> Self {
        let mut survey = Self::default();
        survey.visit(plan, plan, None, "");
        survey.number(plan, &mut 0);
        survey.join_numbers.cold_sort();
        survey
    }

    pub(super) fn group_of(&self, step: &Step) -> Option<usize> {
        self.members.get(&id(step)).copied()
    }

    pub(super) fn side_of(&self, source: &Step) -> &str {
        self.sides.get(&id(source)).map_or("", String::as_str)
    }

    pub(super) fn foreign_join_number(&self, join: &Step) -> u32 {
        self.foreign_join_numbers[&id(join)]
    }

    pub(super) fn needs_row_time(&self, table: &Step) -> bool {
        !self.untimed_tables.contains(&id(table))
    }

    pub(super) fn is_lookup_table(&self, table: &Step) -> bool {
        self.lookup_tables.contains(&id(table))
    }

    /// Whether the keys of a source have other bytes than those of its join. With a registry, the
    /// id of a schema is a part of them.
    pub(super) fn has_other_key_format(&self, step: &Step, source: &SourceStep) -> bool {
        let format = source.formats.key_format.format;
        self.group_of(step)
            .map(|group| &self.groups[group])
            .is_some_and(|group| {
                group.is_join
                    && (format.infers_schema()
                        || group.format.as_ref().is_some_and(|it| it.format != format))
            })
    }

    fn enter(&mut self, step: &Step, group: Option<usize>) -> usize {
        let group = group.unwrap_or_else(|| {
            self.groups.push(KeyGroup::default());
            self.groups.len() - 1
        });
        self.members.insert(id(step), group);
        group
    }

    fn visit(&mut self, plan: &Step, step: &Step, group: Option<usize>, side: &str) {
        if let Some(source) = step.as_source() {
            let is_table = !matches!(step, Step::StreamSource(_) | Step::WindowedStreamSource(_));
            if is_table && row_time_columns(plan, step).is_some_and(|columns| columns.is_empty()) {
                self.untimed_tables.insert(id(step));
            }
            if is_table || group.is_some() {
                let group = self.enter(step, group);
                let group = &mut self.groups[group];
                if group.topics.is_empty() {
                    group.format = Some(source.formats.key_format.clone());
                }
                group.topics.push(source.topic_name.clone());
            }
            self.sides.insert(id(step), side.to_owned());
            return;
        }

        if let Some((operator, _)) = step.operator().filter(|(it, _)| !it.keeps_key()) {
            if let Some(group) = group {
                self.enter(step, Some(group));
                self.groups[group].has_repartition = true;
            }
            for input in step.operands() {
                let below = operator.is_keyed.then(|| self.enter(input, None));
                self.visit(plan, input, below, side);
            }
            return;
        }

        let (planned, below) = match step {
            _ if step.union_inputs().is_some() => {
                (None, group.map(|group| self.enter(step, Some(group))))
            }
            Step::StreamStreamJoin(it) => (
                Some(&it.left_internal_formats),
                Some(self.enter(step, group)),
            ),
            Step::StreamTableJoin(it) | Step::TableTableJoin(it) => {
                (it.internal_formats.as_ref(), Some(self.enter(step, group)))
            }
            Step::ForeignKeyJoin(it) => {
                let left = self.enter(step, group);
                self.visit(plan, &it.left_source, Some(left), &side_name(step, "Left"));
                let right = self.enter(&it.right_source, None);
                self.groups[right].has_repartition = true;
                return self.visit(
                    plan,
                    &it.right_source,
                    Some(right),
                    &side_name(step, "Right"),
                );
            }
            Step::StreamGroupByKey(it) => {
                (Some(&it.internal_formats), Some(self.enter(step, group)))
            }
            Step::StreamGroupBy(it)
            | Step::StreamGroupByV1(it)
            | Step::TableGroupBy(it)
            | Step::TableGroupByV1(it) => {
                let group = self.enter(step, group);
                self.groups[group].has_repartition = true;
                (Some(&it.internal_formats), None)
            }
            Step::StreamSelectKey(it) | Step::StreamSelectKeyV1(it) | Step::TableSelectKey(it) => {
                if group.is_some() || it.internal_formats.is_some() {
                    let group = self.enter(step, group);
                    self.groups[group].has_repartition = true;
                }
                (it.internal_formats.as_ref(), None)
            }
            _ => (None, group),
        };

        if let Some((group, formats)) = self.group_of(step).zip(planned) {
            self.groups[group]
                .format
                .get_or_insert_with(|| formats.key_format.clone());
        }

        match (step.inputs().as_slice(), below) {
            ([left, right], Some(group)) => {
                self.groups[group].is_join = true;
                self.visit(plan, left, below, &side_name(step, "Left"));
                self.visit(plan, right, below, &side_name(step, "Right"));
                if matches!(step, Step::StreamTableJoin(_)) && step.union_inputs().is_none() {
                    self.groups[group].has_lookup = true;
                }
                if matches!(step, Step::StreamTableJoin(_)) {
                    let mut selected = std::iter::successors(Some(*right), |step| match step {
                        Step::TableSelect(it) => Some(&*it.source),
                        _ => None,
                    });
                    self.lookup_tables
                        .extend(selected.find(|step| step.as_source().is_some()).map(id));
                }
            }
            // The table has no store before its new key.
            ([input], _)
                if matches!(step, Step::TableSelectKey(_)) && input.as_source().is_some() => {}
            (inputs, _) => inputs
                .iter()
                .for_each(|input| self.visit(plan, input, below, side)),
        }
    }

    /// Counts the names that ksqlDB's operators take from Kafka Streams. Returns whether the step's
    /// records have new keys.
    fn number(&mut self, step: &Step, next: &mut u32) -> bool {
        const REPARTITION: u32 = 3;
        const TABLE_KEY: u32 = 6;
        let mut inputs = step.inputs();
        if matches!(step, Step::StreamTableJoin(_)) {
            inputs.reverse();
        }

        let moved: Vec<bool> = inputs
            .into_iter()
            .map(|input| self.number(input, next))
            .collect();
        let repartitions = moved
            .iter()
            .map(|moved| u32::from(*moved) * REPARTITION)
            .sum::<u32>();
        let (names, is_moved) = match step {
            Step::StreamSource(it) | Step::WindowedStreamSource(it) => {
                let is_moved = self.has_other_key_format(step, it);
                (2 + u32::from(is_moved), is_moved)
            }
            Step::TableSourceV1(it) if it.force_changelog != Some(true) => (3, false),
            Step::TableSourceV1(it) | Step::TableSource(it) => (
                5 + u32::from(self.has_other_key_format(step, it)) * TABLE_KEY,
                false,
            ),
            Step::TableSelectKey(_) => (TABLE_KEY, false),
            Step::StreamSelectKeyV1(_) => (2, true),
            Step::StreamSelectKey(_) => (1, true),
            Step::StreamStreamJoin(_) => {
                self.join_numbers.push(*next + repartitions + 2);
                (repartitions + 5, false)
            }
            Step::StreamTableJoin(_) => (repartitions + 1, false),
            Step::ForeignKeyJoin(_) => {
                self.foreign_join_numbers.insert(id(step), *next);
                (1, moved.contains(&true))
            }
            _ => (1, moved.contains(&true)),
        };
        *next += names;
        is_moved
    }
}

/// The join `L_Join` has the sides `L_Left` and `L_Right`.
fn side_name(join: &Step, side: &str) -> String {
    let name = join
        .properties()
        .query_context
        .rsplit('/')
        .next()
        .unwrap_or_default();
    format!("{}{side}", name.strip_suffix("Join").unwrap_or_default())
}

/// Returns the columns of a step that are copies of a table's ROWTIME, or `None` if something is
/// computed from it.
fn row_time_columns(step: &Step, table: &Step) -> Option<Vec<String>> {
    if std::ptr::eq(step, table) {
        return Some(vec!["ROWTIME".to_owned()]);
    }
    let copies: Vec<Vec<String>> = step
        .inputs()
        .into_iter()
        .map(|input| row_time_columns(input, table))
        .collect::<Option<_>>()?;
    let copies = copies.concat();
    let is_copy = |part: &Expression| matches!(part, Expression::Column { name, .. } if copies.contains(name));
    let computed: Vec<&Expression> = match step {
        Step::StreamSelect(it) | Step::TableSelect(it) => {
            let (copied, others): (Vec<_>, Vec<_>) = it
                .select_expressions
                .iter()
                .partition(|column| is_copy(&column.expression));
            let is_used = others.iter().any(|column| column.expression.any(&is_copy));
            return (!is_used).then(|| copied.iter().map(|column| column.name.clone()).collect());
        }
        Step::StreamFilter(it) | Step::TableFilter(it) => vec![&it.filter_expression],
        _ if !copies.is_empty() && step.operator().is_some() => return None,
        Step::StreamFlatMap(it) => it.table_functions.iter().collect(),
        Step::StreamSelectKeyV1(it) | Step::StreamSelectKey(it) | Step::TableSelectKey(it) => {
            it.key_expressions.iter().collect()
        }
        Step::StreamGroupByV1(it)
        | Step::StreamGroupBy(it)
        | Step::TableGroupByV1(it)
        | Step::TableGroupBy(it) => it.group_by_expressions.iter().collect(),
        Step::StreamAggregate(it)
        | Step::StreamWindowedAggregate(it)
        | Step::TableAggregate(it) => {
            // ksqlDB plans COUNT(*) as COUNT(ROWTIME).
            let counts_rows = |function: &&Expression| matches!(function, Expression::Call(call) if call.name == "COUNT" && call.arguments.iter().all(is_copy));
            it.aggregation_functions
                .iter()
                .filter(|function| !counts_rows(function))
                .collect()
        }
        Step::ForeignKeyJoin(it)
            if it
                .left_join_column_name
                .as_ref()
                .is_some_and(|it| copies.contains(it)) =>
        {
            return None;
        }
        Step::ForeignKeyJoin(it) => it.left_join_expression.iter().collect(),
        _ => Vec::new(),
    };

    let is_used = computed.iter().any(|expression| expression.any(&is_copy));
    (!is_used).then_some(copies)
}
