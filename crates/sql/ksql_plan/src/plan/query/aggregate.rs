//! The steps that group rows and aggregate them.
use super::{Result, Stage, input::OperatorInput};
use crate::{
    analyse::{Aggregates, Names},
    catalogue::{Schema, WINDOW_BOUNDS, WindowInfo, WindowKind},
    functions::Functions,
    plan::{
        AggregateStep, GroupByKeyStep, GroupByStep, OperatorKind, SelectExpression, SelectStep,
        Step, StepProperties,
    },
    text::{Expression, Field, SourceKind, Window, WindowShape},
};

/// How rows are grouped. Columns have their names inside the query.
pub(super) struct Grouping {
    pub expressions: Vec<Expression>,
    /// The key columns of the result.
    pub schema: Schema,
    /// Whether the rows have this key already.
    pub is_keyed: bool,
    /// The columns that the query reads.
    pub columns: Vec<Expression>,
}

/// Groups rows and aggregates them: four steps.
pub(super) fn aggregated(
    stage: Stage,
    grouping: Grouping,
    aggregates: &Aggregates,
    window: Option<&Window>,
    names: &Names,
) -> Stage {
    // The columns that the functions and keys read, each once; expressions get a name of their own.
    let mut required: Vec<SelectExpression> = Vec::new();
    let mut require = |expression: &Expression| {
        if let Some(known) = required
            .iter()
            .find(|known| known.expression == *expression)
        {
            return Expression::column(&known.name);
        }
        let name = match expression {
            Expression::Column { name, .. } => name.clone(),
            _ => format!("KSQL_INTERNAL_COL_{}", required.len()),
        };
        required.push(SelectExpression {
            expression: expression.clone(),
            name: name.clone(),
        });
        Expression::column(name)
    };

    let Grouping {
        expressions: group_by_expressions,
        schema: key_schema,
        is_keyed,
        columns,
    } = grouping;
    let non_aggregate_columns = columns
        .iter()
        .map(|column| super::key_name(&require(column), 0))
        .collect();
    let mut functions = Vec::new();

    for call in &aggregates.calls {
        let mut call = call.clone();
        for (index, argument) in call.arguments.iter_mut().enumerate() {
            if index == 0 || argument.has_column() {
                *argument = require(argument);
            }
        }
        functions.push(Expression::Call(call));
    }

    let formats = stage.formats();
    let windowed = window.is_some();
    let first = &names.sources[0].source;
    let key_column_names = first
        .schema
        .key()
        .filter(|_| !names.joined())
        .map(|column| column.name.clone())
        .collect();
    let prepare = SelectStep {
        properties: StepProperties::new("Aggregate/Prepare"),
        source: Box::new(stage.step),
        key_column_names,
        select_expressions: required,
    };
    let group = StepProperties::new("Aggregate/GroupBy");
    let stream = stage.kind == SourceKind::Stream;
    let table = stage.kind == SourceKind::Table;
    let grouped = if stream && is_keyed {
        Step::StreamGroupByKey(GroupByKeyStep {
            properties: group,
            source: Box::new(Step::StreamSelect(prepare)),
            internal_formats: formats.clone(),
        })
    } else {
        let source = Box::new(if table {
            Step::TableSelect(prepare)
        } else {
            Step::StreamSelect(prepare)
        });
        let step = GroupByStep {
            properties: group,
            source,
            internal_formats: formats.clone(),
            group_by_expressions,
        };
        if table {
            Step::TableGroupBy(step)
        } else {
            Step::StreamGroupBy(step)
        }
    };

    let step = AggregateStep {
        properties: StepProperties::new("Aggregate/Aggregate"),
        source: Box::new(grouped),
        internal_formats: formats,
        non_aggregate_columns,
        aggregation_functions: functions,
        window_expression: window.map(|window| format!(" {window}")),
    };

    let step = match (table, windowed) {
        (true, _) => Step::TableAggregate(step),
        (false, true) => Step::StreamWindowedAggregate(step),
        (false, false) => Step::StreamAggregate(step),
    };
    let mut columns = result_columns(&key_schema, aggregates);

    if windowed {
        columns.extend(WINDOW_BOUNDS.iter().map(|(name, kind)| Field {
            name: (*name).to_owned(),
            kind: kind.clone(),
        }));
    }

    Stage {
        step,
        columns,
        kind: SourceKind::Table,
        // Groups without a window are a plain table, also where their source has windows.
        window: window.map(window_info),
        ..stage
    }
}

fn result_columns(key: &Schema, aggregates: &Aggregates) -> Vec<Field> {
    let mut columns = key.key_fields();
    columns.extend(
        aggregates
            .kinds
            .iter()
            .enumerate()
            .map(|(index, kind)| Field {
                name: format!("KSQL_AGG_VARIABLE_{index}"),
                kind: kind.result.clone(),
            }),
    );
    columns
}

/// Aggregates what ksqlDB cannot: a stream by the bound of a window, or a table with functions that
/// need its values in order.
pub(super) fn aggregated_by_operator(
    stage: Stage,
    grouping: &Grouping,
    aggregates: &Aggregates,
    names: &Names,
    functions: &Functions,
) -> Result<Stage> {
    let calls: Vec<Expression> = aggregates
        .calls
        .iter()
        .cloned()
        .map(Expression::Call)
        .collect();
    let read: Vec<&str> = calls.iter().flat_map(Expression::column_names).collect();
    let mut input = OperatorInput::new(stage, "Aggregate", &|name| read.contains(&name), functions);
    let mut operator = input.operator(OperatorKind::Aggregate, &grouping.expressions)?;
    operator.is_table = operator.reads_table || names.options.wants_table;
    operator.grace_ms = if operator.waits() {
        names.options.grace_behind(&input.stage.step)
    } else {
        0
    };

    let stage = Stage {
        columns: Vec::new(),
        ..input.finish()?
    };
    Ok(stage.operated(
        "Aggregate",
        operator,
        calls,
        result_columns(&grouping.schema, aggregates),
    ))
}

/// What a window adds to keys.
pub fn window_info(window: &Window) -> WindowInfo {
    let (kind, size) = match window.shape {
        WindowShape::Tumbling { size } => (WindowKind::Tumbling, Some(size)),
        WindowShape::Hopping { size, .. } => (WindowKind::Hopping, Some(size)),
        WindowShape::Session { .. } => (WindowKind::Session, None),
    };
    WindowInfo {
        kind,
        size: size.map(|size| size.milliseconds() as f64 / 1000.0),
    }
}
