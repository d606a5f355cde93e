//! GROUP BY: aggregates, their windows, and HAVING.
use super::{
    Key, KeyOrigin, Outcome, Result, Stage,
    aggregate::{Grouping, aggregated, aggregated_by_operator},
    check_bounds, column_of, filtered,
    input::has_window,
    is_aggregate, key_name, kind_of, own_bounds,
    project::{missing_key, projected},
    times::{time_columns, time_of},
    without_repetitions,
};
use crate::{
    analyse::{
        Aggregates, Names, SelectedColumn, check_grouping, check_where, listed, unqualified,
        with_aliases,
    },
    catalogue::{Format, Schema},
    functions::Functions,
    plan::{RefinementInfo, Step, StepProperties, SuppressStep},
    text::{
        Call, ColumnRole, Emit, Error, Expression, JoinKind, Location, Query, SourceKind, Span,
        SqlType, TimeUnit, Window, WindowShape,
    },
};

pub(super) fn grouped(
    stage: Stage,
    query: &Query,
    names: &Names,
    selected: Vec<SelectedColumn>,
    sink: Option<&str>,
    functions: &Functions,
) -> Result<Outcome> {
    let group_by = groups(query, names, &selected, functions)?;
    // Unknown functions are told before anything about grouping.
    for call in selected.iter().flat_map(|column| column.expression.calls()) {
        functions
            .find(&call.name)
            .map_err(|error| error.at(call.at))?;
    }
    let mut aggregates = Aggregates {
        star: star(query, names),
        calls: Vec::new(),
        kinds: Vec::new(),
    };
    let mut rewritten = Vec::new();
    for column in &selected {
        for call in column
            .expression
            .parts()
            .filter(|part| is_aggregate(part, functions))
        {
            check_bounds(call, query)?;
        }
        rewritten.push(aggregates.take_from(
            &column.expression,
            names,
            &stage.columns,
            functions,
        )?);
    }
    let having = query.having.as_ref().map(|having| {
        let having = with_aliases(having, &selected, &group_by, names, functions);
        let resolved = names.qualified(&having, "HAVING", &own_bounds(query))?;
        check_bounds(&resolved, query).map(|()| resolved)
    });
    let resolved_having = having.transpose()?;
    let having = match &resolved_having {
        Some(resolved) => Some((
            aggregates.take_from(resolved, names, &stage.columns, functions)?,
            names.shown(resolved),
        )),
        None => None,
    };
    check_covered(
        &selected,
        resolved_having.as_ref(),
        &group_by,
        names,
        functions,
    )?;
    if group_by.is_empty() {
        let calls: Vec<String> = aggregates
            .calls
            .iter()
            .map(|call| Expression::Call(call.clone()).to_string())
            .collect();
        return Err(Error::new(format!(
            "CREATE TABLE AS SELECT statement does not support aggregate function [{}] without a \
             GROUP BY clause.",
            calls.join(", ")
        ))
        .advise("For one row, select a constant and GROUP BY it."));
    }
    if stage.kind == SourceKind::Table && query.window.is_some() {
        return Err(Error::new(
            "Windowing not supported for table aggregations.",
        ));
    }
    query.window.iter().try_for_each(check_window)?;

    let internal: Vec<Expression> = group_by.iter().map(|it| names.internal(it)).collect();
    let is_by_bound = query.window.is_none() && has_window(&stage, &internal);
    let is_sorted =
        stage.kind == SourceKind::Table && !aggregates.kinds.iter().all(|kind| kind.can_undo());
    check_aggregates(&aggregates, &stage, is_by_bound || is_sorted)?;
    aggregates.check_window(query.window.as_ref())?;

    let mut keys: Vec<(Expression, String)> = Vec::new();
    let mut key_schema = Schema::default();
    let mut key_expressions = Vec::new();
    for expression in &group_by {
        let mut internal = names.internal(expression);
        if key_schema
            .column(&key_name(&internal, keys.len()))
            .is_some()
        {
            // Two fields have the same name, and a key column is named after its field.
            internal = Expression::Call(Call {
                name: "AS_VALUE".to_owned(),
                arguments: vec![internal],
                at: Location::default(),
            });
        }

        let name = key_name(&internal, keys.len());
        let kind = kind_of(&internal, &stage.columns, functions)?;
        key_schema.push(&name, kind, ColumnRole::Key);
        keys.push((expression.clone(), name));
        key_expressions.push(internal);
    }
    let filter = query
        .filter
        .as_ref()
        .map(|filter| names.qualified(filter, "WHERE", &[]))
        .transpose()?;
    let clauses = selected
        .iter()
        .map(|column| &column.expression)
        .chain(&filter)
        .chain(&group_by)
        .chain(&resolved_having);
    let grouping = Grouping {
        is_keyed: is_keyed(&stage, query, &group_by, names),
        columns: read_columns(clauses, &aggregates.star, names, functions),
        expressions: key_expressions,
        schema: key_schema,
    };
    let mut window = query.window;
    if let (Some(window), Some(Emit::Final)) = (&mut window, query.emit) {
        // The plan names this default, because stored plans without a grace period have one of a
        // day.
        window.grace.get_or_insert(Span {
            count: 0,
            unit: TimeUnit::Milliseconds,
        });
    }

    let times = time_columns(&stage.step);
    let stage = if is_by_bound || is_sorted {
        aggregated_by_operator(stage, &grouping, &aggregates, names, functions)?
    } else {
        aggregated(stage, grouping, &aggregates, window.as_ref(), names)
    };
    let stage = match having {
        Some((condition, shown)) => {
            let internal = names.internal(&grouped_columns(&condition, &keys));
            check_where(&internal, &shown, "HAVING", &stage.columns, functions).map_err(
                |error| {
                    // Messages show the functions and not the columns that stand for them.
                    let calls = aggregates.calls.iter().enumerate().rev();
                    let message = calls.fold(error.message.clone(), |message, (index, call)| {
                        let call = unqualified(&Expression::Call(call.clone())).to_string();
                        message.replace(&format!("KSQL_AGG_VARIABLE_{index}"), &call)
                    });
                    Error { message, ..error }
                },
            )?;
            filtered(stage, "Aggregate/HavingFilter", internal)
        }
        None => stage,
    };
    let columns: Vec<SelectedColumn> = selected
        .into_iter()
        .zip(rewritten)
        .map(|(column, rewritten)| {
            let is_key = group_by.contains(&column.expression);
            let expression = if is_key {
                column.expression
            } else {
                grouped_columns(&rewritten, &keys)
            };
            SelectedColumn {
                expression,
                ..column
            }
        })
        .collect();
    let is_key = |it: &&Expression| {
        stage.kind == SourceKind::Table || time_of(&names.internal(it), &times).is_none()
    };
    let key = Key {
        origin: KeyOrigin::GroupBy,
        columns: group_by
            .iter()
            .filter(is_key)
            .map(|it| vec![it.clone()])
            .collect(),
    };
    let mut outcome = projected_group(stage, &columns, &key, &keys, names, sink, functions)?;
    if query.emit == Some(Emit::Final) && !is_by_bound {
        if query.window.is_none() {
            return Err(Error::new(
                "EMIT FINAL is only supported for windowed aggregations.",
            ));
        }
        let internal_formats = outcome.stage.formats();
        outcome.stage.step = Step::TableSuppress(SuppressStep {
            properties: StepProperties::new("Suppress"),
            source: Box::new(outcome.stage.step),
            refinement_info: RefinementInfo {
                output_refinement: "FINAL".to_owned(),
            },
            internal_formats,
        });
    }
    Ok(outcome)
}

/// Resolves the expressions of GROUP BY.
fn groups(
    query: &Query,
    names: &Names,
    selected: &[SelectedColumn],
    functions: &Functions,
) -> Result<Vec<Expression>> {
    let Some(expressions) = &query.group_by else {
        return Ok(Vec::new());
    };
    if expressions.is_empty() {
        return Err(Error::new("GROUP BY requires at least one expression"));
    }

    let resolve = |expression: &Expression| {
        if let Expression::Call(Call { name, .. }) = expression
            && ["TUMBLE", "HOP", "SESSION"].contains(&name.as_str())
            && functions.get(name).is_none()
        {
            return Err(Error::new(format!("GROUP BY {name}(...) is not supported.")).advise("Use a WINDOW clause, or FROM TUMBLE(TABLE source, DESCRIPTOR(time), size) GROUP \
                 BY window_end."));
        }

        let is_alias = selected
            .iter()
            .any(|it| it.named && Expression::column(&it.name) == *expression);
        let resolved = names
            .qualified(expression, "GROUP BY", &own_bounds(query))
            .map_err(|error| {
                let hint = is_alias.then(|| {
                    "An alias in GROUP BY is not supported. Repeat its expression.".to_owned()
                });
                Error {
                    hint: hint.or(error.hint),
                    ..error
                }
            })?;
        check_bounds(&resolved, query)?;

        let found = resolved
            .calls()
            .map(|call| call.name.clone())
            .find(|name| functions.is_aggregate(name));
        found.map_or(Ok(resolved), |name| {
            Err(Error::new(format!(
                "GROUP BY does not support aggregate functions: {name} is an aggregate function."
            )))
        })
    };
    without_repetitions(expressions)
        .into_iter()
        .map(resolve)
        .collect()
}

/// Returns what `COUNT(*)` counts. ksqlDB takes the time of the first source, which is NULL in some
/// rows of outer joins.
fn star(query: &Query, names: &Names) -> Expression {
    let can_be_absent = query
        .joins
        .iter()
        .any(|join| matches!(join.kind, JoinKind::Right | JoinKind::Full));
    let first = &names.sources[0];
    if can_be_absent || first.subquery.is_some() {
        Expression::Integer(1)
    } else {
        column_of(first, "ROWTIME")
    }
}

/// Checks that SELECT and HAVING read only what is grouped by or aggregated.
fn check_covered(
    selected: &[SelectedColumn],
    having: Option<&Expression>,
    group_by: &[Expression],
    names: &Names,
    functions: &Functions,
) -> Result<()> {
    let missing = |expression: &Expression| check_grouping(expression, group_by, functions);
    let uncovered = selected
        .iter()
        .filter(|column| !missing(&column.expression).is_empty());
    let uncovered: Vec<String> = uncovered
        .map(|column| names.shown(&column.expression))
        .collect();

    if !uncovered.is_empty() {
        return Err(Error::new(format!(
            "Non-aggregate SELECT expression(s) not part of GROUP BY: {}\nEither add the column(s) to the GROUP BY or remove \
             them from the SELECT.",
            uncovered.join(", ")
        )));
    }

    let uncovered: Vec<String> = having
        .into_iter()
        .flat_map(missing)
        .map(|column| names.shown(&column))
        .collect();
    if !uncovered.is_empty() {
        return Err(Error::new(format!(
            "Non-aggregate HAVING expression not part of GROUP BY: {}\nConsider switching the HAVING clause to a WHERE clause \
             before the GROUP BY.",
            uncovered.join(", ")
        )));
    }
    Ok(())
}

/// Whether the rows already have the key that they are grouped by.
fn is_keyed(stage: &Stage, query: &Query, group_by: &[Expression], names: &Names) -> bool {
    let first = &names.sources[0];
    let key = first
        .source
        .schema
        .key()
        .map(|column| column_of(first, &column.name));
    stage.window.is_none()
        && !names.joined()
        && query.partition_by.is_none()
        && key.eq(group_by.iter().cloned())
}

/// Returns the columns of the sources that these expressions read, each once.
fn read_columns<'a>(
    expressions: impl Iterator<Item = &'a Expression>,
    star: &Expression,
    names: &Names,
    functions: &Functions,
) -> Vec<Expression> {
    let mut columns = Vec::new();
    for expression in expressions {
        expression.walk(&mut |part| {
            let is_star = matches!(part, Expression::Call(call) if call.arguments.is_empty())
                && is_aggregate(part, functions);
            let part = if is_star { star } else { part };
            if matches!(
                part,
                Expression::Column {
                    source: Some(_),
                    ..
                }
            ) && !columns.contains(&names.internal(part))
            {
                columns.push(names.internal(part));
            }
        });
    }
    columns
}

/// Like [`projected`], but key expressions are columns by now.
fn projected_group(
    stage: Stage,
    selected: &[SelectedColumn],
    key: &Key,
    keys: &[(Expression, String)],
    names: &Names,
    sink: Option<&str>,
    functions: &Functions,
) -> Result<Outcome> {
    let as_columns = |expression: &Expression| {
        let found = keys.iter().find(|(known, _)| known == expression);
        found.map_or_else(|| expression.clone(), |(_, name)| Expression::column(name))
    };
    let missing: Vec<&Vec<Expression>> = key
        .columns
        .iter()
        .filter(|viable| selected.iter().all(|it| it.expression != viable[0]))
        .collect();
    if let Some(sink) = sink.filter(|_| !missing.is_empty() && stage.kind == SourceKind::Table) {
        return Err(missing_key(key, &missing, names, sink, &|expression| {
            names.shown(expression)
        }));
    }

    let columns: Vec<SelectedColumn> = selected
        .iter()
        .map(|it| SelectedColumn {
            expression: as_columns(&it.expression),
            ..it.clone()
        })
        .collect();

    let by_name = Key {
        origin: KeyOrigin::GroupBy,
        columns: key
            .columns
            .iter()
            .map(|viable| vec![as_columns(&viable[0])])
            .collect(),
    };
    projected(
        stage,
        "Aggregate/Project",
        &columns,
        &by_name,
        names,
        sink,
        functions,
    )
}

/// Reads what was grouped by from its column.
fn grouped_columns(expression: &Expression, keys: &[(Expression, String)]) -> Expression {
    expression.rewrite(&mut |part| {
        keys.iter()
            .find(|(known, _)| known == part)
            .map(|(_, name)| Expression::column(name))
    })
}

fn check_aggregates(aggregates: &Aggregates, stage: &Stage, is_own_format: bool) -> Result<()> {
    if stage.kind == SourceKind::Table {
        let pairs = aggregates.calls.iter().zip(&aggregates.kinds);
        let mut fixed: Vec<String> = pairs
            .filter(|(_, kind)| !kind.can_undo())
            .map(|(call, _)| call.name.clone())
            .collect();
        fixed.dedup();
        if fixed
            .iter()
            .any(|name| !["MIN", "MAX", "TOPK", "TOPKDISTINCT"].contains(&name.as_str()))
        {
            let names = listed(&fixed, "and");
            let plural = if fixed.len() > 1 { "s" } else { "" };
            return Err(Error::new(format!(
                "The aggregation function{plural} {names} cannot be applied to a table source, \
                 only to a stream source."
            ))
            .advise("Without the others, MIN, MAX, TOPK and TOPKDISTINCT can."));
        }
    }

    let nested = |kind: &SqlType| {
        matches!(
            kind,
            SqlType::Array(_) | SqlType::Map(..) | SqlType::Struct(_)
        )
    };

    if !is_own_format
        && stage.value_format.format == Format::Delimited
        && aggregates.kinds.iter().any(|kind| nested(&kind.state))
    {
        return Err(Error::new(
            "One of the functions used in the statement has an intermediate type that the value \
             format can not handle. Please remove the function or change the format.",
        ));
    }
    Ok(())
}

/// Refuses a window that Streams would have to change.
fn check_window(window: &Window) -> Result<()> {
    let gap = if let WindowShape::Session { gap } = window.shape {
        Some(gap)
    } else {
        None
    };
    for (name, span) in [("Grace period", window.grace), ("Gap time", gap)] {
        if let Some(span) = span.filter(|span| span.count < 0) {
            return Err(Error::new(format!(
                "{name} must not be negative, but is {} ms.",
                span.milliseconds()
            )));
        }
    }

    let (size, advance) = match window.shape {
        WindowShape::Tumbling { size } => (size.milliseconds(), size.milliseconds()),
        WindowShape::Hopping { size, advance } => (size.milliseconds(), advance.milliseconds()),
        WindowShape::Session { .. } => return Ok(()),
    };
    if size <= 0 {
        return Err(Error::new(format!(
            "Window size must be larger than zero, but is {size} ms."
        )));
    }

    if !(1..=size).contains(&advance) {
        return Err(Error::new(format!(
            "Window advancement interval should be more than zero and less than window duration \
             which is {size} ms, but given advancement interval is: {advance} ms"
        )));
    }
    Ok(())
}
