//! Lets the edited plan of a sink of events go on with the state of the earlier one.
//!
//! That is right if each operator which stores something gets the same rows as before. The two plans
//! may compute those rows in other steps, and may do anything after their last such operator. So
//! each column is traced back to the columns of the sources, and these *terms* are compared.
//!
//! The earlier plan must have ended its epoch, so that no row is between two stages.
use super::{Step, StepKind, ViewPlan};
use query::{
    Type,
    algebra::{Expiry, Expression, Operation, Source},
};
use std::sync::Arc;

impl ViewPlan {
    /// Returns a plan that reads the state of an earlier one, if both emit events and it fits. The
    /// caller compares the topics of their sources.
    pub fn keeping_state_of(&self, earlier: &Self) -> Option<Self> {
        let mut sources = self.sources().iter().zip(earlier.sources());
        let has_same_frame = self.emits()
            && earlier.emits()
            && self.zone_after(earlier).is_some()
            && self.partitions() == earlier.partitions()
            && self.stages() == earlier.stages()
            && self.sources().len() == earlier.sources().len()
            && sources.all(|(now, before)| stores_alike(before, now));
        if !has_same_frame {
            return None;
        }

        let mut terms = Terms::default();
        let (new_steps, new_contents) = terms.trace(self);
        let (old_steps, old_contents) = terms.trace(earlier);
        if new_contents != old_contents {
            return None;
        }

        let emit_of = |plan: &Self| plan.0.layout.steps.len() - 1;
        let pairs = new_steps.into_iter().zip(old_steps);
        let numbers = pairs
            .chain([(emit_of(self), emit_of(earlier))])
            .map(|(now, before)| (now, earlier.state_number(before)));

        let mut plan = self.clone();
        Arc::make_mut(&mut plan.0).state_numbers =
            numbers.filter(|(step, number)| step != number).collect();
        Some(plan)
    }
}

/// A worker stores the watermark of a stream, and the rows of any other source.
fn stores_alike(before: &Source, now: &Source) -> bool {
    let time_of = |source: &Source| Some(column_of(source, source.columns[source.event_time?]));
    let rows_of = |source: &Source| {
        [&source.table.key, &source.columns]
            .map(|columns| Vec::from_iter(columns.iter().map(|it| column_of(source, *it))))
    };

    before.is_append_only == now.is_append_only
        && time_of(before) == time_of(now)
        && (now.is_append_only || rows_of(before) == rows_of(now))
}

/// The name, the type and the modifier of a source's column.
type SourceColumn = (String, Type, i32);

fn column_of(source: &Source, index: usize) -> SourceColumn {
    let column = &source.table.columns[index];
    (column.name.clone(), column.kind, column.modifier)
}

/// The position of a term in [`Terms`].
type TermId = usize;

/// Where the values of a column come from.
#[derive(PartialEq)]
enum Term {
    /// The origin of the records of this source.
    Origin(usize),
    /// A column of this source.
    Read(usize, SourceColumn),
    /// An expression whose columns are these terms.
    Computed(Expression, Vec<TermId>),
    /// An operator is known by its place among those that are more than a filter or a projection.
    Output { operator: usize, column: usize },
}

/// The output of a step.
#[derive(Clone, PartialEq)]
struct Rows {
    producer: Producer,
    /// What they have passed since.
    conditions: Vec<TermId>,
    columns: Columns,
}

#[derive(Clone, Copy, PartialEq)]
enum Producer {
    Source(usize),
    Operator(usize),
}

#[derive(Clone, PartialEq)]
enum Columns {
    Terms(Vec<TermId>),
    /// Those that this operator returns.
    OutputOf(usize),
}

/// All that decides what an operator stores.
#[derive(PartialEq)]
enum Content<'a> {
    /// The keys of the events that have passed. They stay true under another filter.
    SeenKeys {
        stage: usize,
        producer: Producer,
        key: Vec<TermId>,
    },
    Other {
        stage: usize,
        operation: &'a Operation,
        expiries: &'a [Expiry],
        inputs: Vec<Rows>,
    },
}

/// Has each term of both plans once, so that equal terms have equal ids.
#[derive(Default)]
struct Terms(Vec<Term>);

impl Terms {
    /// Returns the step and the content of each operator, up to the last one that stores something.
    fn trace<'a>(&mut self, plan: &'a ViewPlan) -> (Vec<usize>, Vec<Content<'a>>) {
        let steps = &plan.0.layout.steps;
        let has_state =
            |step: &Step| matches!(&step.kind, StepKind::Compute(it) if !it.is_stateless());
        let end = steps.iter().rposition(has_state).map_or(0, |it| it + 1);

        let mut outputs = Vec::<Rows>::new();
        let mut numbers = Vec::new();
        let mut contents = Vec::new();
        for (number, step) in steps[..end].iter().enumerate() {
            let inputs = Vec::from_iter(step.inputs.iter().map(|it| outputs[*it].clone()));
            let output = match &step.kind {
                StepKind::Compute(Operation::Scan(source)) => self.scan(plan, *source),
                StepKind::Compute(Operation::Map(expressions)) => Rows {
                    columns: Columns::Terms(self.of_expressions(expressions, &inputs[0])),
                    ..inputs[0].clone()
                },
                StepKind::Compute(Operation::Filter(conditions)) => {
                    let mut rows = inputs[0].clone();
                    rows.conditions
                        .extend(self.of_expressions(conditions, &inputs[0]));
                    rows
                }
                StepKind::Compute(operation) => {
                    let (content, rows) = self.operator(contents.len(), step, operation, inputs);
                    numbers.push(number);
                    contents.push(content);
                    rows
                }
                // The other steps only move rows.
                _ => inputs[0].clone(),
            };
            outputs.push(output);
        }
        (numbers, contents)
    }

    fn scan(&mut self, plan: &ViewPlan, index: usize) -> Rows {
        let source = &plan.sources()[index];
        let origin = plan.takes_origins(index).then_some(Term::Origin(index));
        let read = source
            .columns
            .iter()
            .map(|it| Term::Read(index, column_of(source, *it)));

        let terms = origin.into_iter().chain(read).map(|it| self.id_of(it));
        Rows {
            producer: Producer::Source(index),
            conditions: Vec::new(),
            columns: Columns::Terms(terms.collect()),
        }
    }

    fn operator<'a>(
        &mut self,
        place: usize,
        step: &'a Step,
        operation: &'a Operation,
        inputs: Vec<Rows>,
    ) -> (Content<'a>, Rows) {
        let mut output = Rows {
            producer: Producer::Operator(place),
            conditions: Vec::new(),
            columns: Columns::OutputOf(place),
        };

        if let Operation::Top(top) = operation
            && top.by_arrival
            && step.expiries.is_empty()
        {
            let input = &inputs[0];
            output.columns = input.columns.clone();
            let key = top.partition.iter().map(|it| self.of_column(*it, input));
            let content = Content::SeenKeys {
                stage: step.stage,
                producer: input.producer,
                key: key.collect(),
            };
            return (content, output);
        }

        let content = Content::Other {
            stage: step.stage,
            operation,
            expiries: &step.expiries,
            inputs,
        };
        (content, output)
    }

    fn of_expressions(&mut self, expressions: &[Expression], input: &Rows) -> Vec<TermId> {
        let terms = expressions.iter().map(|it| self.of_expression(it, input));
        terms.collect()
    }

    fn of_expression(&mut self, expression: &Expression, input: &Rows) -> TermId {
        if let Some(column) = expression.as_column() {
            return self.of_column(column, input);
        }

        let columns = expression.columns();
        let operands = Vec::from_iter(columns.iter().map(|it| self.of_column(*it, input)));
        let place_of = |column: usize| columns.partition_point(|it| *it < column);
        self.id_of(Term::Computed(expression.renumbered(&place_of), operands))
    }

    fn of_column(&mut self, column: usize, rows: &Rows) -> TermId {
        match &rows.columns {
            Columns::Terms(terms) => terms[column],
            &Columns::OutputOf(operator) => self.id_of(Term::Output { operator, column }),
        }
    }

    fn id_of(&mut self, term: Term) -> TermId {
        if let Some(id) = self.0.iter().position(|it| *it == term) {
            return id;
        }
        self.0.push(term);
        self.0.len() - 1
    }
}
