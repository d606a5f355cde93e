//! Window table functions, and the results of windows as the input of another query.
use super::{
    Result, Stage,
    project::{selecting, unchanged},
    source_stage,
    subquery::{HIDDEN_KEY, Rows, with_key},
    times::{MAX_LENGTH_MS, integer, needs_event_time, time_columns, time_of},
};
use crate::{
    analyse::{Alias, Names, SelectedColumn},
    catalogue::WINDOW_BOUNDS,
    plan::{FixedWindows, GroupByStep, KeyPart, Operator, OperatorKind, Step},
    text::{Error, Expression, Field, Query, SourceKind, SqlType, WINDOWS_FUNCTION},
};

const COLUMNS: [&str; 3] = ["WINDOW_START", "WINDOW_END", "WINDOW_TIME"];
const MAX_WINDOWS_OF_A_ROW: i64 = 1500;

/// Returns the arguments of the window table function that a query stands for.
pub(super) fn table_function(query: &Query) -> Option<&[Expression]> {
    match query.selected_values().last()? {
        Expression::Call(call) if call.name == WINDOWS_FUNCTION => Some(&call.arguments),
        _ => None,
    }
}

/// Replaces the call of a window table function by the three columns of a window.
pub(super) fn with_windows(
    stage: Stage,
    selected: &mut Vec<SelectedColumn>,
    query: &Query,
    names: &Names,
) -> Result<Stage> {
    let Some([time, size, step, offset, Expression::Boolean(is_cumulative)]) =
        table_function(query)
    else {
        return Ok(stage);
    };

    let time = names.internal(&names.qualified(time, "DESCRIPTOR", &[])?);
    if stage.kind == SourceKind::Table || time_of(&time, &time_columns(&stage.step)).is_none() {
        return needs_event_time("DESCRIPTOR", &time);
    }

    let [size, step, offset] = [size, step, offset].map(|it| integer(it).unwrap_or(0));
    if !(1..=size).contains(&step)
        || size > MAX_LENGTH_MS
        || size / step > MAX_WINDOWS_OF_A_ROW
        || (*is_cumulative && size % step != 0)
    {
        let hint = format!(
            "The step comes first and is positive. The size is 1 to {MAX_WINDOWS_OF_A_ROW} \
             steps, and a whole number of them in CUMULATE."
        );
        return Err(Error::new(format!(
            "Windows cannot have a step of {step} ms and a size of {size} ms."
        ))
        .advise(&hint));
    }

    let offset = offset % if *is_cumulative { size } else { step };
    selected.pop();
    selected.retain(|column| !COLUMNS.contains(&column.name.as_str()));

    // Each window gets a copy of the row.
    let read: Vec<Expression> = selected
        .iter()
        .map(|it| names.internal(&it.expression))
        .chain([time.clone()])
        .collect();
    let mut columns = stage.columns.clone();
    columns.retain(|column| {
        read.iter()
            .flat_map(Expression::column_names)
            .any(|name| name == column.name)
    });

    let stage = selecting(stage, "Windows/Prepare", Vec::new(), unchanged(&columns));
    let stage = Stage { columns, ..stage };
    let mut outputs = Vec::new();
    for name in COLUMNS {
        let internal = format!("KSQL_{name}");
        selected.push(SelectedColumn {
            expression: Expression::column(&internal),
            name: name.to_owned(),
            named: true,
        });
        outputs.push(Field {
            name: internal,
            kind: SqlType::Timestamp,
        });
    }

    let windows = FixedWindows {
        size,
        step,
        offset,
        is_cumulative: *is_cumulative,
    };
    Ok(stage.operated(
        "Windows",
        Operator::new(OperatorKind::Windows(windows)),
        vec![time],
        outputs,
    ))
}

/// Returns the rows of a windowed table in a topic.
pub(super) fn stored_windows(alias: &Alias) -> Rows {
    let schema = &alias.source.schema;
    let key: Vec<String> = schema.key().map(|column| column.name.clone()).collect();
    let mut columns = schema.key_fields();
    columns.extend(WINDOW_BOUNDS.map(|(name, kind)| Field {
        name: name.to_owned(),
        kind,
    }));
    columns.extend(schema.fields());

    let mut key_parts = vec![None; columns.len()];
    (key_parts[key.len()], key_parts[key.len() + 1]) =
        (Some(KeyPart::WindowStart), Some(KeyPart::WindowEnd));
    let Rows {
        stage,
        key,
        key_parts,
    } = window_results(Rows {
        stage: Stage {
            columns,
            ..source_stage(alias, "KsqlTopic/Source")
        },
        key,
        key_parts,
    });

    let selected = unchanged(&stage.columns);
    Rows {
        stage: selecting(stage, "Project", key.clone(), selected),
        key,
        key_parts,
    }
}

/// Takes the window out of the key of a table. Final results become a stream, and others a table
/// with a bound in its key.
pub(super) fn window_results(rows: Rows) -> Rows {
    let (SourceKind::Table, Some(window)) = (rows.stage.kind, rows.stage.window) else {
        return rows;
    };
    let Rows {
        mut stage,
        mut key,
        key_parts,
    } = rows;
    let steps = stage.step.steps();
    let aggregate = steps
        .iter()
        .position(|step| matches!(step, Step::StreamWindowedAggregate(_)))
        .unwrap_or(0);
    let is_final = steps[..aggregate]
        .iter()
        .any(|step| matches!(step, Step::TableSuppress(_)));
    let is_constant = matches!(steps.get(aggregate + 1), Some(Step::StreamGroupBy(it)) if it.group_by_expressions == [Expression::Integer(1)]);
    let is_hidden = key.iter().any(|name| name.starts_with(HIDDEN_KEY));
    let mut operator = Operator::new(OperatorKind::WindowResults);

    if is_final {
        repartition_groups(&mut stage.step);
    } else {
        let start = key.len();
        let [start_name, end_name] = [KeyPart::WindowStart, KeyPart::WindowEnd].map(|bound| {
            key_parts
                .iter()
                .position(|part| *part == Some(bound))
                .map(|index| stage.columns[index].name.clone())
        });
        operator
            .partition
            .extend((0..start).filter(|_| !(is_constant && is_hidden)));
        match (window.size, &start_name, &end_name) {
            (None, ..) => operator.partition.extend([start, start + 1]),
            (_, None, Some(_)) => operator.partition.push(start + 1),
            _ => operator.partition.push(start),
        }

        key.extend([
            start_name.unwrap_or(format!("{HIDDEN_KEY}START")),
            end_name.unwrap_or(format!("{HIDDEN_KEY}END")),
        ]);
        key = operator
            .partition
            .iter()
            .map(|index| key[*index].clone())
            .collect();
        (operator.is_table, operator.outputs) = (true, key.clone());
    }

    let kind = if is_final {
        SourceKind::Stream
    } else {
        SourceKind::Table
    };
    let stage = Stage {
        step: operator.step("WindowResults", stage.step, Vec::new()),
        kind,
        window: None,
        ..stage
    };
    let rows = Rows {
        stage,
        key: key.clone(),
        key_parts: vec![None; key_parts.len()],
    };
    if is_final && !is_hidden {
        with_key(rows, key)
    } else {
        rows
    }
}

/// A task learns the time of the other partitions only behind a repartition topic. Without that,
/// one that gets no records would hold back all later windows.
fn repartition_groups(step: &mut Step) {
    match step {
        Step::StreamGroupByKey(it) => {
            let Step::StreamSelect(rows) = &*it.source else {
                return;
            };
            *step = Step::StreamGroupBy(GroupByStep {
                properties: it.properties.clone(),
                source: it.source.clone(),
                internal_formats: it.internal_formats.clone(),
                group_by_expressions: rows
                    .key_column_names
                    .iter()
                    .map(Expression::column)
                    .collect(),
            });
        }
        Step::StreamGroupBy(_) => {}
        _ => step.parts_mut().1.into_iter().for_each(repartition_groups),
    }
}
