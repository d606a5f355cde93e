//! OVER: deduplication, Top-N, and functions over the earlier rows of a partition.
use super::{
    Key, KeyOrigin, Result, Stage,
    input::{OperatorInput, is_source_key},
    kind_of,
    options::SET_RETENTION,
    times::{integer, is_event_time, needs_event_time},
};
use crate::{
    analyse::{Names, SelectedColumn, aggregation, is_aggregate},
    eval::{Scope, widened},
    functions::Functions,
    plan::{Operator, OperatorKind, RankLimit, SortColumn},
    text::{
        Call, Error, Expression, Field, Frame, Over, Query, Relation, SelectItem, SortKey,
        SourceKind, SqlType,
    },
};

/// A row that enters at the top changes so many results.
const MAX_TOP_N: i64 = 10_000;
const RANKINGS: [&str; 3] = ["ROW_NUMBER", "RANK", "DENSE_RANK"];

/// Computes the window functions of the selected columns, with one operator for those that sort
/// alike.
pub(super) fn with_window_functions(
    mut stage: Stage,
    key: &mut Key,
    selected: &mut [SelectedColumn],
    names: &Names,
    functions: &Functions,
) -> Result<Stage> {
    for number in 1.. {
        let limit_of = |column: &SelectedColumn| {
            let over = Over::of(&column.expression).filter(|it| {
                RANKINGS.contains(&it.function.name.as_str()) && it.function.arguments.is_empty()
            })?;
            let limits = names
                .options
                .limits
                .iter()
                .filter(|(name, _)| *name == column.name)
                .map(|(_, limit)| *limit);
            let is_ranking = || {
                over.window.order_by.first().is_some_and(|it| {
                    it.descending || !is_event_time(&names.internal(&it.value), &stage.step)
                })
            };

            if over.function.name != "ROW_NUMBER"
                && stage.kind == SourceKind::Stream
                && !is_ranking()
            {
                return None;
            }

            // The queries that read a view will give the limit.
            let limit = limits
                .min()
                .or((names.options.is_view && is_ranking()).then_some(2))?;
            Some((column.expression.clone(), limit))
        };

        let mut calls: Vec<Expression> = Vec::new();
        for part in selected.iter().flat_map(|column| column.expression.parts()) {
            if Over::is(part) && !calls.contains(part) {
                calls.push(part.clone());
            }
        }

        // Other functions must see the rows that a limit removes, so it comes last.
        let ranking = selected.iter().find_map(limit_of);
        let limit = ranking
            .as_ref()
            .filter(|_| calls.len() == 1)
            .map(|(_, limit)| *limit);
        calls.retain(|call| {
            limit.is_some() || ranking.as_ref().is_none_or(|(ranking, _)| ranking != call)
        });

        let Some(Over { window, .. }) = calls.first().and_then(Over::of) else {
            break;
        };
        calls.retain(|call| {
            Over::of(call).is_some_and(|it| {
                it.window.partition_by == window.partition_by
                    && it.window.order_by == window.order_by
            })
        });

        let outputs: Vec<String> = (0..calls.len())
            .map(|index| format!("KSQL_OVER_{number}_{index}"))
            .collect();
        for column in selected.iter_mut() {
            let mut result = |part: &Expression| {
                calls
                    .iter()
                    .position(|call| call == part)
                    .map(|index| Expression::column(&outputs[index]))
            };
            column.expression = column.expression.rewrite(&mut result);
        }

        let calls: Vec<Over> = calls
            .iter()
            .filter_map(|call| Over::of(&names.internal(call)))
            .collect();
        let mut read: Vec<Expression> = selected
            .iter()
            .map(|column| names.internal(&column.expression))
            .collect();
        read.extend(
            calls
                .iter()
                .flat_map(|call| call.function.arguments.clone()),
        );

        let read: Vec<&str> = read.iter().flat_map(Expression::column_names).collect();
        let context = format!("Over{number}");
        let mut input =
            OperatorInput::new(stage, &context, &|name| read.contains(&name), functions);
        let (mut operator, expressions, kinds) = match limit {
            Some(limit) => (
                ranked(&mut input, &calls[0], limit, key, names)?,
                Vec::new(),
                vec![SqlType::Bigint],
            ),
            None => running(&mut input, &calls, functions)?,
        };
        operator.grace_ms = if operator.waits() {
            names.options.grace_behind(&input.stage.step)
        } else {
            0
        };
        if !operator.reads_table && operator.window.is_none() {
            operator.retention_ms = names.options.retention_ms;
        }

        if operator.is_table {
            let mut columns: Vec<Vec<Expression>> = window
                .partition_by
                .iter()
                .map(|it| vec![it.clone()])
                .collect();
            if let OperatorKind::Rank(ranking) = &mut operator.kind {
                for viable in key
                    .columns
                    .iter()
                    .filter(|it| !it.iter().any(|it| window.partition_by.contains(it)))
                {
                    let column = input.key(&names.internal(&viable[0])).map_err(|_| {
                        Error::new("RANK and DENSE_RANK need the key of their table.")
                            .advise("Select all key columns in the subquery.")
                    })?;
                    ranking.row_key.push(column);
                    columns.push(viable.clone());
                }
            } else if limit > Some(1) || columns.is_empty() {
                columns.push(vec![Expression::column(&outputs[0])]);
            }

            *key = Key {
                origin: KeyOrigin::PartitionBy,
                columns,
            };
        }

        let outputs = outputs
            .into_iter()
            .zip(kinds)
            .map(|(name, kind)| Field { name, kind })
            .collect();
        stage = input
            .finish()?
            .operated(&context, operator, expressions, outputs);
    }
    Ok(stage)
}

fn sort_columns(input: &mut OperatorInput<'_>, keys: &[SortKey]) -> Result<Vec<SortColumn>> {
    keys.iter()
        .map(|key| {
            Ok(SortColumn {
                column: input.key(&key.value)?,
                descending: key.descending,
                nulls_first: key.nulls_first,
            })
        })
        .collect()
}

/// Plans ROW_NUMBER, RANK or DENSE_RANK with a limit.
fn ranked(
    input: &mut OperatorInput<'_>,
    Over {
        function: Call { name, .. },
        window,
    }: &Over,
    limit: i64,
    key: &Key,
    names: &Names,
) -> Result<Operator> {
    let Some(count) = usize::try_from(limit)
        .ok()
        .filter(|_| (1..=MAX_TOP_N).contains(&limit))
    else {
        return Err(Error::new(format!(
            "The limit of {name} must be from 1 to {MAX_TOP_N}, and not {limit}."
        )));
    };

    let Some((first, others)) = window.order_by.split_first() else {
        return Err(Error::new(format!(
            "{name} needs ORDER BY in its OVER clause."
        )));
    };

    if super::times::is_processing_time(&first.value) {
        return needs_event_time("Deduplication", &first.value);
    }
    let mut operator = input.operator(OperatorKind::TopN(count), &window.partition_by)?;
    if name != "ROW_NUMBER" {
        if !operator.reads_table && (operator.window.is_none() || names.options.wants_table) {
            return Err(Error::new(format!("{name} cannot make a table of a stream, because rows of equal rank would have \
                 the same key."))
.advise("Use ROW_NUMBER. Or rank a table, such as the result of GROUP BY, or the rows of a window in \
     CREATE STREAM."));
        }
        let kind = OperatorKind::Rank(RankLimit {
            max_rank: count,
            is_dense: name == "DENSE_RANK",
            row_key: Vec::new(),
        });
        return Ok(Operator {
            kind,
            order: sort_columns(input, &window.order_by)?,
            is_table: operator.reads_table,
            ..operator
        });
    }

    let is_deduplication = count == 1
        && !operator.reads_table
        && operator.window.is_none()
        && is_event_time(&first.value, &input.stage.step);
    if is_deduplication && !first.descending && !names.options.wants_table {
        if !names.options.has_retention {
            return Err(
                Error::new("Deduplication that keeps the first row needs a retention.")
                    .advise(SET_RETENTION),
            );
        }
        return Ok(Operator {
            kind: OperatorKind::FirstRow,
            order: sort_columns(input, others)?,
            ..operator
        });
    }

    operator.order = sort_columns(input, &window.order_by)?;
    operator.is_table = operator.window.is_none() || names.options.wants_table;
    operator.is_keyed = operator.window.is_none()
        && window.partition_by.len() == 1
        && is_source_key(&input.stage.step, &window.partition_by);
    if is_deduplication && first.descending && others.is_empty() {
        operator.kind = OperatorKind::LastRow;
    } else if !operator.reads_table {
        // Ties are broken by the key, and then by the order of arrival. The rows of a table bring
        // their keys themselves.
        for value in key
            .columns
            .iter()
            .filter_map(|viable| viable.first())
            .map(|value| names.internal(value))
        {
            if let Some(column) = input
                .key(&value)
                .ok()
                .filter(|column| !operator.partition.contains(column))
            {
                operator.order.push(SortColumn {
                    column,
                    descending: false,
                    nulls_first: false,
                });
            }
        }
    }
    Ok(operator)
}

/// Plans functions over the earlier rows. Also returns their calls and the types of their results.
fn running(
    input: &mut OperatorInput<'_>,
    calls: &[Over],
    functions: &Functions,
) -> Result<(Operator, Vec<Expression>, Vec<SqlType>)> {
    let mut frames = Vec::new();
    let mut expressions = Vec::new();
    let mut kinds = Vec::new();
    for over in calls {
        let (call, frame, kind) = window_function(over, &input.stage.columns, functions)
            .map_err(|error| error.at(over.function.at))?;
        frames.push(frame);
        expressions.push(Expression::Call(call));
        kinds.push(kind);
    }

    let Over { function, window } = &calls[0];
    let what = format!("{} OVER", function.name);
    let is_stream = input.stage.kind == SourceKind::Stream;
    let others = match window.order_by.split_first() {
        Some((first, others))
            if is_stream && !first.descending && is_event_time(&first.value, &input.stage.step) =>
        {
            others
        }
        _ if RANKINGS.contains(&function.name.as_str()) => {
            let name = &function.name;
            return Err(Error::new(format!(
                "{name} needs a limit, unless it counts the rows of a stream in the order of time."
            ))
            .advise(&format!(
                "Write SELECT ..., {name}() OVER (...) AS place FROM ... QUALIFY place <= 10."
            )));
        }
        _ if !is_stream => {
            return Err(
                Error::new(format!("{what} needs a stream, and its input is a table.")).advise(
                    "Read the table's topic with CREATE STREAM. The results of windows are a \
                     stream with EMIT FINAL.",
                ),
            );
        }
        Some((first, _)) if !first.descending => {
            return needs_event_time(&format!("ORDER BY in {what}"), &first.value);
        }
        _ => {
            return Err(Error::new(format!(
                "{what} needs ORDER BY with the event time, in ascending order."
            )));
        }
    };

    let operator = input.operator(OperatorKind::Over(frames), &window.partition_by)?;
    Ok((
        Operator {
            order: sort_columns(input, others)?,
            window: None,
            ..operator
        },
        expressions,
        kinds,
    ))
}

/// Returns the call that the operator runs, its frame, and its type. LAG gets a value and a
/// default, and its offset is its frame.
fn window_function(
    over: &Over,
    columns: &[Field],
    functions: &Functions,
) -> Result<(Call, Frame, SqlType)> {
    let mut call = over.function.clone();
    let mut frame = over.window.frame;
    if frame.is_range && frame.preceding.is_some() && over.window.order_by.len() > 1 {
        return Err(Error::new(
            "RANGE with a distance needs exactly one key in ORDER BY.",
        ));
    }

    let refusal = match (over.function.name.as_str(), &over.function.arguments[..]) {
        ("ROW_NUMBER", []) => {
            (call.name, frame) = (
                "COUNT".to_owned(),
                Frame {
                    is_range: false,
                    preceding: None,
                },
            );
            None
        }
        ("RANK" | "DENSE_RANK", []) => {
            // The operator takes the type of the result from the first argument.
            call.arguments.push(Expression::Cast {
                value: Box::new(Expression::Null),
                kind: SqlType::Bigint,
            });
            return Ok((
                call,
                Frame {
                    is_range: true,
                    preceding: None,
                },
                SqlType::Bigint,
            ));
        }
        ("FIRST_VALUE" | "LAST_VALUE", [value]) => {
            return Ok((call, frame, kind_of(value, columns, functions)?));
        }
        ("LAG", [value, rest @ ..]) if rest.len() <= 2 => {
            let Some(offset) = rest
                .first()
                .map_or(Some(1), integer)
                .filter(|offset| *offset >= 0)
            else {
                return Err(Error::new(format!(
                    "The offset of LAG must be a constant that is not negative, and not {}.",
                    rest[0]
                )));
            };

            let default = rest.get(1).unwrap_or(&Expression::Null);
            let mut kind = kind_of(value, columns, functions)?;
            if let Some(other) = Scope::new(columns, functions)
                .kind_of(default)?
                .filter(|other| *other != kind)
            {
                let message =
                    format!("The default of LAG has the type {other}, and its value {kind}.");
                kind = widened(&kind, &other)
                    .ok_or_else(|| Error::new(message).advise("Use CAST."))?;
            }

            call.arguments = [value, default]
                .map(|it| Expression::Cast {
                    value: Box::new(it.clone()),
                    kind: kind.clone(),
                })
                .into();
            return Ok((
                call,
                Frame {
                    is_range: false,
                    preceding: Some(offset),
                },
                kind,
            ));
        }
        ("LEAD", _) => Some(
            "LEAD is not supported, because a stream cannot look ahead. Use LAG from the later \
             row."
                .to_owned(),
        ),
        (name, _) if functions.is_aggregate(name) => None,
        _ => Some(format!(
            "{} cannot be used with OVER. Use ROW_NUMBER(), RANK(), DENSE_RANK(), LAG, \
             FIRST_VALUE, LAST_VALUE or an aggregate function.",
            Expression::Call(call.clone())
        )),
    };

    if let Some(message) = refusal {
        return Err(Error::new(message));
    }
    if call.arguments.is_empty() {
        call.arguments.push(Expression::Integer(1));
    }

    let kind = aggregation(&call, columns, functions)?.0.result;
    Ok((call, frame, kind))
}

/// Moves the groups of a query with OVER into a subquery, because window functions come after them.
pub(super) fn behind_groups(query: &Query, functions: &Functions) -> Option<Query> {
    let keys = query.group_by.as_ref().filter(|_| query.has_over())?;
    let mut values: Vec<Expression> = keys.clone();
    let name = |index: usize| format!("KSQL_GROUPED_{index}");
    let mut column = |part: &Expression| {
        let is_same = |known: &Expression| match (known, part) {
            (
                Expression::Column { source, name, .. },
                Expression::Column {
                    source: other,
                    name: own,
                    ..
                },
            ) => name == own && (source == other || source.is_none() || other.is_none()),
            _ => known == part && part.has_column(),
        };

        let index = values.iter().position(is_same).or_else(|| {
            (is_aggregate(part, functions) || matches!(part, Expression::Column { .. })).then(
                || {
                    values.push(part.clone());
                    values.len() - 1
                },
            )
        });
        index.map(|index| Expression::column(name(index)))
    };

    let mut select = query.select.clone();
    for item in &mut select {
        let SelectItem::Expression { value, alias, .. } = item else {
            return None;
        };
        if let Expression::Column { name, .. } = value {
            alias.get_or_insert_with(|| name.clone());
        }
        *value = value.rewrite(&mut column);
    }

    let item = |(index, value)| SelectItem::Expression {
        value,
        alias: Some(name(index)),
        at: query.at,
    };
    let groups = Query {
        select: values.into_iter().enumerate().map(item).collect(),
        limit: None,
        ..query.clone()
    };
    let from = Relation::of_queries(&[groups], "GROUPS".to_owned(), query.at);
    Some(Query {
        select,
        emit: query.emit,
        limit: query.limit,
        ..Query::all_of(from)
    })
}
