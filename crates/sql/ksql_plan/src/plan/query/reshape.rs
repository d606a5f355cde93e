//! PARTITION BY and table functions: steps that change keys, or how many rows there are.
use super::{Result, Stage, is_aggregate, key_name, kind_of, without_repetitions};
use crate::{
    analyse::{NameGenerator, Names, SelectedColumn},
    eval::Scope,
    functions::{Argument, Functions},
    plan::{FlatMapStep, SelectKeyStep, Step, StepProperties},
    text::{Error, Expression, Field, Query, SourceKind, SqlType, quoted},
};

pub(super) fn partitioned(
    stage: Stage,
    partition_by: &[Expression],
    names: &Names,
    functions: &Functions,
) -> Result<(Stage, Vec<(Expression, String)>)> {
    if partition_by.is_empty() {
        return Err(Error::new("PARTITION BY requires at least one expression"));
    }
    let partition_by = without_repetitions(partition_by);
    if stage.window.is_some() {
        return Err(Error::new(
            "Implicit repartitioning of windowed sources is not supported.",
        ));
    }

    if stage.kind == SourceKind::Table {
        let message = "Cannot repartition a TABLE source. PARTITION BY is not supported on tables.";
        return Err(Error::new(message).advise("Use GROUP BY to get a table with another key."));
    }

    let nulls = partition_by
        .iter()
        .filter(|expression| matches!(expression, Expression::Null))
        .count();
    if nulls > 0 && partition_by.len() > 1 {
        return Err(Error::new(
            "Cannot PARTITION BY multiple columns including NULL",
        ));
    }

    let mut keys = Vec::new();
    let mut generated = NameGenerator::new(names);
    let mut key_expressions = Vec::new();
    let mut columns = stage.columns.clone();
    for expression in partition_by {
        let resolved = names.qualified(expression, "PARTITION BY", &[])?;
        let internal = names.internal(&resolved);
        if nulls == 0 {
            let kind = kind_of(&internal, &stage.columns, functions)?;
            let name = key_name(&internal, keys.len());
            if columns.iter().all(|column| column.name != name) {
                columns.push(Field {
                    name: name.clone(),
                    kind,
                });
            }

            let is_column = matches!(internal, Expression::Column { .. });
            keys.push((
                resolved,
                if is_column {
                    name
                } else {
                    generated.name(&internal)
                },
            ));
        }
        key_expressions.push(internal);
    }

    let step = Step::StreamSelectKey(SelectKeyStep {
        properties: StepProperties::new("PartitionBy"),
        source: Box::new(stage.step),
        internal_formats: None,
        key_expressions,
    });
    Ok((
        Stage {
            step,
            columns,
            ..stage
        },
        keys,
    ))
}

/// Puts table functions into a step of their own, and their results into columns.
pub(super) fn exploded(
    stage: Stage,
    selected: &mut [SelectedColumn],
    query: &Query,
    names: &Names,
    functions: &Functions,
) -> Result<Stage> {
    let is_table = |part: &Expression| matches!(part, Expression::Call(call) if functions.get(&call.name).is_some_and(|it| it.is_table()));
    if !selected
        .iter()
        .any(|column| column.expression.any(&is_table))
    {
        return Ok(stage);
    }

    if query.group_by.is_some()
        || selected
            .iter()
            .any(|it| it.expression.any(&|part| is_aggregate(part, functions)))
    {
        return Err(Error::new(
            "Table functions cannot be used with aggregations.",
        ));
    }

    if stage.kind == SourceKind::Table {
        return Err(Error::new(
            "Table source is not supported with table functions",
        ));
    }

    for part in selected.iter().flat_map(|column| column.expression.parts()) {
        if !is_table(part) && !matches!(part, Expression::Case { operand: None, .. }) {
            continue;
        }
        let Some(Expression::Call(inner)) = part.parts().skip(1).find(|it| is_table(it)) else {
            continue;
        };
        let message = match part {
            Expression::Call(outer) => format!(
                "Table functions cannot be nested: {}({}())",
                quoted(&outer.name),
                quoted(&inner.name)
            ),
            _ => format!("Table functions cannot be used in CASE: {part}"),
        };
        return Err(Error::new(message).advise("Call the inner function in a subquery."));
    }

    let mut table_functions: Vec<Expression> = Vec::new();
    let mut columns = stage.columns.clone();
    for column in selected {
        column.expression = column.expression.try_rewrite::<Error>(&mut |part| {
            let (Expression::Call(call), true) = (part, is_table(part)) else {
                return Ok(None);
            };
            let name = format!("KSQL_SYNTH_{}", table_functions.len());
            let kind = table_kind(call, names, &stage.columns, functions)?;
            columns.push(Field {
                name: name.clone(),
                kind,
            });
            table_functions.push(names.internal(part));
            Ok(Some(Expression::column(name)))
        })?;
    }

    let step = Step::StreamFlatMap(FlatMapStep {
        properties: StepProperties::new("FlatMap"),
        source: Box::new(stage.step),
        table_functions,
    });
    Ok(Stage {
        step,
        columns,
        ..stage
    })
}

/// The type of the column that a table function makes.
fn table_kind(
    call: &crate::text::Call,
    names: &Names,
    columns: &[Field],
    functions: &Functions,
) -> Result<SqlType> {
    let scope = Scope::new(columns, functions);
    let mut arguments = Vec::new();
    for argument in &call.arguments {
        arguments.push(
            scope
                .kind_of(&names.internal(argument))?
                .map_or(Argument::Null, Argument::Value),
        );
    }
    let function = functions.find(&call.name)?;
    let found = function
        .overload(&arguments)
        .map_err(|message| Error::new(message).at(call.at))?;
    let kinds: Vec<Option<SqlType>> = arguments.into_iter().map(Argument::kind).collect();
    found.form.returns(&found.types, &kinds).map_err(Error::new)
}
