//! The projection before an [`Operator`]. Only its columns are repartitioned and stored.
use super::{
    Result, Stage, kind_of,
    project::{selecting, unchanged},
    times::{time_columns, time_of},
};
use crate::{
    catalogue::has_map,
    functions::Functions,
    plan::{Operator, OperatorKind, SelectExpression, Step},
    text::{Error, Expression, Field, SourceKind},
};

pub(super) struct OperatorInput<'a> {
    pub stage: Stage,
    context: String,
    selected: Vec<SelectExpression>,
    columns: Vec<Field>,
    functions: &'a Functions,
}

impl<'a> OperatorInput<'a> {
    /// Begins with the columns whose names satisfy a condition.
    pub(super) fn new(
        stage: Stage,
        context: &str,
        is_read: &dyn Fn(&str) -> bool,
        functions: &'a Functions,
    ) -> Self {
        let columns: Vec<Field> = stage
            .columns
            .iter()
            .filter(|column| is_read(&column.name))
            .cloned()
            .collect();
        Self {
            stage,
            context: context.to_owned(),
            selected: unchanged(&columns),
            columns,
            functions,
        }
    }

    /// Returns the index of the column with the value of a key, and adds it if there is none.
    pub(super) fn key(&mut self, expression: &Expression) -> Result<usize> {
        let kind = kind_of(expression, &self.stage.columns, self.functions)?;
        if has_map(&kind) {
            return Err(Error::new(format!(
                "{expression} has the type {kind}, which cannot be compared."
            ))
            .advise("Use one of its entries."));
        }

        if let Some(index) = self
            .selected
            .iter()
            .position(|known| known.expression == *expression)
        {
            return Ok(index);
        }

        let name = format!("KSQL_{}_{}", self.context, self.columns.len());
        self.selected.push(SelectExpression {
            expression: expression.clone(),
            name: name.clone(),
        });
        self.columns.push(Field { name, kind });
        Ok(self.columns.len() - 1)
    }

    /// Returns an operator whose rows are partitioned by these keys.
    pub(super) fn operator(&mut self, kind: OperatorKind, keys: &[Expression]) -> Result<Operator> {
        let mut operator = Operator::new(kind);
        operator.reads_table = self.stage.kind == SourceKind::Table;
        let times = if operator.reads_table {
            Vec::new()
        } else {
            time_columns(&self.stage.step)
        };
        let has_window = has_window(&self.stage, keys);
        let mut narrowest = i64::MAX;
        for key in keys {
            let index = self.key(key)?;
            operator.partition.push(index);
            match time_of(key, &times).filter(|_| has_window) {
                Some(time) if time.window.is_some() && time.latest - time.earliest < narrowest => {
                    (operator.window, narrowest) =
                        (Some((index, -time.earliest)), time.latest - time.earliest);
                }
                Some(_) => {}
                None => operator.routing.push(index),
            }
        }

        Ok(operator)
    }

    /// Takes the place of the projections before it that only choose and rename columns, which
    /// saves copies of each row.
    fn absorb_projections(&mut self) {
        while let Step::StreamSelect(select) = &self.stage.step
            && select
                .select_expressions
                .iter()
                .all(|it| matches!(it.expression, Expression::Column { .. }))
        {
            let renamed = |own: &SelectExpression| {
                let found = select
                    .select_expressions
                    .iter()
                    .find(|it| Expression::column(&it.name) == own.expression)?;
                Some(SelectExpression {
                    expression: found.expression.clone(),
                    name: own.name.clone(),
                })
            };

            let Some(selected) = self
                .selected
                .iter()
                .map(renamed)
                .collect::<Option<Vec<_>>>()
            else {
                return;
            };

            self.selected = selected;
            self.stage.step = (*select.source).clone();
        }
    }

    /// Adds the projection.
    pub(super) fn finish(mut self) -> Result<Stage> {
        if self.stage.window.is_some() {
            return Err(Error::new(
                "OVER, and a join without WITHIN, cannot read a source whose keys have windows.",
            )
            .advise("Read a windowed table in a subquery: FROM (SELECT * FROM name)."));
        }

        self.absorb_projections();
        let stage = selecting(
            self.stage,
            &format!("{}/Prepare", self.context),
            Vec::new(),
            self.selected,
        );
        Ok(Stage {
            columns: self.columns,
            ..stage
        })
    }
}

/// Whether the rows are a stream, and one of these keys is the bound of a window.
pub(super) fn has_window(stage: &Stage, keys: &[Expression]) -> bool {
    let times = time_columns(&stage.step);
    stage.kind == SourceKind::Stream
        && keys
            .iter()
            .any(|key| time_of(key, &times).is_some_and(|time| time.window.is_some()))
}

/// Whether these expressions are the key of the stream that a step reads, and its rows are still in
/// their partitions.
pub(super) fn is_source_key(step: &Step, keys: &[Expression]) -> bool {
    match step {
        Step::StreamSource(it) => it
            .source_schema
            .key()
            .map(|key| Expression::column(&key.name))
            .eq(keys.iter().cloned()),
        Step::StreamFilter(it) => is_source_key(&it.source, keys),

        Step::StreamSelect(it) => {
            let definition = |key: &Expression| {
                Some(
                    it.select_expressions
                        .iter()
                        .find(|it| Expression::column(&it.name) == *key)?
                        .expression
                        .clone(),
                )
            };
            keys.iter()
                .map(definition)
                .collect::<Option<Vec<_>>>()
                .is_some_and(|keys| is_source_key(&it.source, &keys))
        }
        _ => false,
    }
}

impl Stage {
    /// Adds an operator, which appends these columns.
    pub(super) fn operated(
        mut self,
        context: &str,
        mut operator: Operator,
        expressions: Vec<Expression>,
        outputs: Vec<Field>,
    ) -> Self {
        operator.outputs = outputs.iter().map(|column| column.name.clone()).collect();
        self.columns.extend(outputs);
        let kind = if operator.is_table {
            SourceKind::Table
        } else {
            SourceKind::Stream
        };
        Self {
            step: operator.step(context, self.step, expressions),
            kind,
            ..self
        }
    }
}

/// Whether the records of a stream come from an operator, which sends them without a key.
pub(super) fn lacks_key(step: &Step) -> bool {
    match step {
        _ if let Some((operator, _)) = step.operator().filter(|(it, _)| !it.keeps_key()) => {
            !operator.is_table
        }
        Step::StreamSelect(_) | Step::StreamFilter(_) | Step::StreamFlatMap(_) => {
            lacks_key(step.inputs()[0])
        }
        _ => false,
    }
}
