//! From a query to its steps.
mod aggregate;
mod group;
mod input;
mod join;
mod options;
mod over;
mod persistent;
mod project;
mod reshape;
mod result_times;
mod subquery;
mod times;
mod transient;
mod union;
mod windows;

pub use aggregate::window_info;
pub(super) use persistent::{create_as, insert_into};
pub(super) use transient::{transient, view};

use crate::{
    analyse::{Alias, Names, QueryOptions, SelectedColumn, check_where, is_aggregate, with_times},
    catalogue::{Format, FormatInfo, Formats, Schema, WINDOW_BOUNDS, WindowInfo, is_system_column},
    eval::Scope,
    functions::Functions,
    plan::{FilterStep, KeyPart, Planner, SourceStep, Step, StepProperties, sorting::unsorted},
    text::{
        Emit, Error, Expression, Field, Location, QUALIFY_COLUMN, Query, SelectItem, SourceKind,
        SqlType, quoted,
    },
};
use group::grouped;
use join::joined;
use project::projected;
use reshape::{exploded, partitioned};
use std::sync::Arc;

type Result<T> = std::result::Result<T, Error>;

/// Steps so far, and the columns that the next one can read.
struct Stage {
    step: Step,
    columns: Vec<Field>,
    kind: SourceKind,
    window: Option<WindowInfo>,
    key_format: FormatInfo,
    value_format: FormatInfo,
}

impl Stage {
    fn formats(&self) -> Formats {
        Formats {
            key_format: self.key_format.clone(),
            value_format: self.value_format.clone(),
            key_features: Vec::new(),
            value_features: Vec::new(),
        }
    }

    /// The formats for an internal topic whose key can have any columns.
    fn json_formats(&self) -> Formats {
        Formats {
            key_format: FormatInfo::plain(Format::Json),
            ..self.formats()
        }
    }
}

/// What makes the key of a query's result, for messages.
#[derive(Clone, Copy, PartialEq)]
enum KeyOrigin {
    Source,
    PartitionBy,
    GroupBy,
    Join,
    /// The columns of the left table in a join by foreign key.
    ForeignKey,
}

#[derive(Clone)]
struct Key {
    origin: KeyOrigin,
    /// Expressions for each key column: one of them must be selected.
    columns: Vec<Vec<Expression>>,
}

/// A result with its columns.
struct Outcome {
    stage: Stage,
    schema: Schema,
    /// For results without a sink: which columns a deleted row still has, in the order of the
    /// schema.
    key_parts: Vec<Option<KeyPart>>,
}

/// Maximum number of steps between a source and the result. Readers of JSON limit how deep a plan
/// can be.
const MAX_PLAN_HEIGHT: usize = 116;

/// Plans a query up to its sink.
fn result(
    planner: &Planner<'_>,
    query: &Query,
    sink: Option<&str>,
    depth: usize,
    options: QueryOptions,
) -> Result<Outcome> {
    let query = &over::behind_groups(query, planner.functions).unwrap_or_else(|| query.clone());
    let mut names = names(planner, query, depth, options)?;
    let windowed_table = |alias: &Alias| {
        alias.subquery.is_none()
            && alias.source.kind == SourceKind::Table
            && alias.source.window.is_some()
    };

    if depth > 0 || query.group_by.is_some() || query.has_over() {
        for (index, alias) in names
            .sources
            .iter_mut()
            .enumerate()
            .filter(|(_, alias)| windowed_table(alias))
        {
            *alias = subquery::named(windows::stored_windows(alias), &alias.name, index);
        }
    }

    if names.sources.iter().any(windowed_table) {
        let hint = "Read the table in a subquery: (SELECT * FROM name). Its WINDOWSTART is a key column \
             there.";
        // A join of sources with different windows has a message of its own.
        join::conditions(query, &names).map_err(|error| error.advise(hint))?;
        return Err(
            Error::new("KSQL does not support persistent queries on windowed tables.").advise(hint),
        );
    }
    planned(planner, query, &names, sink)
}

/// Makes all rows one group if the query has aggregates and no GROUP BY.
fn with_one_group(query: &Query, functions: &Functions) -> Query {
    let is_call = |part: &Expression| is_aggregate(part, functions);
    let has_call = |item: &SelectItem| matches!(item, SelectItem::Expression { value, .. } if value.any(&is_call));
    let one_group = query
        .select
        .iter()
        .any(has_call)
        .then(|| vec![Expression::Integer(1)]);
    Query {
        group_by: query.group_by.clone().or(one_group),
        ..query.clone()
    }
}

fn planned(
    planner: &Planner<'_>,
    query: &Query,
    names: &Names,
    sink: Option<&str>,
) -> Result<Outcome> {
    if !query.order_by().is_empty() {
        return Err(unsorted());
    }
    if query.emit == Some(Emit::Final) && planner.settings.is_off("ksql.suppress.enabled") {
        return Err(Error::new(
            "Suppression is currently disabled. You can enable it by setting \
             ksql.suppress.enabled to true",
        ));
    }

    let outcome = clauses(planner, query, names, sink)?;
    if outcome.stage.step.height() > MAX_PLAN_HEIGHT {
        return Err(Error::new(format!(
            "The plan of the query is more than {MAX_PLAN_HEIGHT} steps deep."
        ))
        .advise("Split it into several queries with CREATE ... AS SELECT."));
    }

    if names.depth == 0 {
        check_topics(planner, query)?;
    }
    Ok(outcome)
}

/// Refuses two sources over one topic: a query reads each topic in one way.
fn check_topics(planner: &Planner<'_>, query: &Query) -> Result<()> {
    let sources: Vec<_> = query
        .sources()
        .iter()
        .filter_map(|name| planner.catalogue.source(name))
        .collect();
    for (index, source) in sources.iter().enumerate() {
        if let Some(other) = sources[..index]
            .iter()
            .find(|other| other.topic == source.topic)
        {
            let message = format!(
                "Invalid topology: Topic {} has already been registered by another source.",
                source.topic
            );
            let hint = format!(
                "{} and {} have the same topic. Copy one of them with CREATE ... AS SELECT.",
                other.name, source.name
            );
            return Err(Error::new(message).advise(&hint));
        }
    }
    Ok(())
}

fn clauses(
    planner: &Planner<'_>,
    query: &Query,
    names: &Names,
    sink: Option<&str>,
) -> Result<Outcome> {
    let functions = planner.functions;
    let stateful = if names.joined() { "JOIN" } else { "GROUP BY" };
    let kafka: Vec<&str> = names
        .sources
        .iter()
        .filter(|alias| alias.source.formats.value_format.format == Format::Kafka)
        .map(|alias| alias.name.as_str())
        .collect();
    if !kafka.is_empty() && (names.joined() || query.group_by.is_some()) {
        return Err(Error::new(format!(
            "Source(s) {} are using the 'KAFKA' value format. This format does not yet support \
             {stateful}.",
            kafka.join(", ")
        ))
        .advise("Copy the source first, with CREATE ... WITH (VALUE_FORMAT='JSON') AS SELECT."));
    }
    let (mut stage, mut key) = if names.joined() {
        joined(query, names, functions)?
    } else {
        single(names)
    };

    let bounds = own_bounds(query);
    if let Some(filter) = &query.filter {
        let resolved = names.qualified(filter, "WHERE", &bounds)?;
        check_bounds(&resolved, query)?;
        let internal = names.internal(&with_times(&resolved)?);
        check_where(
            &internal,
            &names.shown(&resolved),
            "WHERE",
            &stage.columns,
            functions,
        )?;
        stage = filtered(stage, "WhereFilter", internal);
    }
    let mut keys: Vec<(Expression, String)> = Vec::new();
    if let Some(partition_by) = &query.partition_by {
        (stage, keys) = partitioned(stage, partition_by, names, functions)?;
        key = Key {
            origin: KeyOrigin::PartitionBy,
            columns: keys.iter().map(|(it, _)| vec![it.clone()]).collect(),
        };
    } else if let [viable] = key.columns.as_slice()
        && let [
            Expression::Column {
                source: None, name, ..
            },
        ] = viable.as_slice()
    {
        keys.push((viable[0].clone(), name.clone()));
    }
    let mut selected = names.selected(query, functions, &keys, &bounds)?;
    let is_reserved = |column: &&SelectedColumn| {
        let is_key = keys
            .iter()
            .any(|(expression, _)| *expression == column.expression);
        (column.named || !is_key) && is_system_column(&column.name.to_uppercase())
    };
    if let Some(reserved) = selected.iter().find(is_reserved).filter(|_| sink.is_some()) {
        return Err(Error::new(format!(
            "Reserved column name in select: {}. Please remove or alias the column.",
            quoted(&reserved.name.to_uppercase())
        )));
    }
    drop_unread(&mut selected, query, &key, names);
    stage = windows::with_windows(stage, &mut selected, query, names)?;
    if query.group_by.is_some() && query.has_over() {
        return Err(Error::new(
            "A query with GROUP BY and OVER cannot select *. Name its columns.",
        ));
    }
    stage = over::with_window_functions(stage, &mut key, &mut selected, names, functions)?;
    stage = exploded(stage, &mut selected, query, names, functions)?;

    let has = |expression: &Expression| expression.any(&|part| is_aggregate(part, functions));
    let aggregates = selected.iter().any(|column| has(&column.expression))
        || query.having.as_ref().is_some_and(has);
    if query.group_by.is_none() && query.window.is_some() && !aggregates {
        return Err(Error::new("WINDOW clause requires a GROUP BY clause."));
    }
    if query.group_by.is_some() || aggregates {
        return grouped(stage, query, names, selected, sink, functions);
    }
    if query.emit == Some(Emit::Final) && !times::has_waited(&stage.step) {
        return Err(Error::new(
            "EMIT FINAL is only supported for windowed aggregations.",
        ));
    }
    if query.having.is_some() {
        return Err(Error::new("HAVING clause requires a GROUP BY clause."));
    }
    projected(stage, "Project", &selected, &key, names, sink, functions)
}

/// Takes those columns out of a `*` that only QUALIFY has needed, and those that an operator would
/// store for nobody.
fn drop_unread(selected: &mut Vec<SelectedColumn>, query: &Query, key: &Key, names: &Names) {
    selected.retain(|column| column.named || !column.name.starts_with(QUALIFY_COLUMN));
    let has_operator = query.has_over() || windows::table_function(query).is_some();
    let Some(read) = names.options.read.as_ref().filter(|_| has_operator) else {
        return;
    };

    let own = options::column_names(query);
    selected.retain(|column| {
        let Expression::Column { name, .. } = &column.expression else {
            return true;
        };
        own.contains(name)
            || read.contains(&column.name)
            || key
                .columns
                .iter()
                .any(|viable| viable.contains(&column.expression))
    });
}

/// The names of the bounds of the query's own window, if it has one.
fn own_bounds(query: &Query) -> Vec<&'static str> {
    WINDOW_BOUNDS
        .iter()
        .map(|(name, _)| *name)
        .filter(|_| query.window.is_some())
        .collect()
}

/// Refuses the bounds of the query's own window in an expression that is computed before there is a
/// window.
fn check_bounds(expression: &Expression, query: &Query) -> Result<()> {
    let is_used = |bound: &&str| expression.column_names().any(|name| name == *bound);
    let Some(name) = own_bounds(query).into_iter().find(is_used) else {
        return Ok(());
    };
    Err(Error::new(format!(
        "Window bounds column {name} can only be used in the SELECT clause of windowed \
         aggregations and can not be passed to aggregate functions."
    )))
}

fn names(
    planner: &Planner<'_>,
    query: &Query,
    depth: usize,
    options: QueryOptions,
) -> Result<Names> {
    let is_combined = !query.joins.is_empty()
        || query.group_by.is_some()
        || query.has_over()
        || windows::table_function(query).is_some();

    // ksqlDB refuses a join of a source with itself, and has only joins on one equality.
    let is_ksqldbs = |join: &crate::text::Join| {
        matches!(join.on, Expression::Comparison { .. })
            && (join.within.is_some() || !options.has_retention)
    };
    let mut sources: Vec<Alias> = Vec::new();

    for relation in query.relations() {
        let alias = if let Some(queries) = relation.subquery() {
            let rows = subquery::planned(
                planner,
                &queries,
                depth + 1,
                &options.for_subquery(query, &relation.alias, is_combined),
            )?;
            subquery::named(
                if is_combined {
                    windows::window_results(rows)
                } else {
                    rows
                },
                &relation.alias,
                sources.len(),
            )
        } else {
            let Some(source) = planner.catalogue.source(&relation.name) else {
                let message = format!(
                    "{}: Source {} does not exist.",
                    relation.at,
                    quoted(&relation.name)
                );
                return Err(Error::new(message)
                    .at(relation.at)
                    .hint(planner.catalogue.near(&relation.name)));
            };

            if sources
                .iter()
                .any(|known| known.subquery.is_none() && known.source.name == source.name)
                && (source.kind == SourceKind::Table || query.joins.iter().any(is_ksqldbs))
            {
                return Err(self_join(&source.name, sources.len()));
            }

            Alias {
                name: relation.alias.clone(),
                source: Arc::clone(source),
                subquery: None,
            }
        };

        if sources.iter().any(|known| known.name == alias.name) {
            let message = format!(
                "{}: Two sources have the name {}. Give each its own alias.",
                relation.at, alias.name
            );
            return Err(Error::new(message).at(relation.at));
        }
        sources.push(alias);
    }

    Ok(Names {
        sources,
        shows_windows: false,
        depth,
        options,
    })
}

fn self_join(name: &str, sources_before: usize) -> Error {
    let message = if sources_before == 1 {
        format!("Can not join '{name}' to '{name}': self joins are not yet supported.")
    } else {
        format!(
            "N-way joins do not support multiple occurrences of the same source. Source: '{name}'."
        )
    };
    Error::new(message).hint(Some(format!(
        "Put one side into a subquery: JOIN (SELECT * FROM {name}) AS other."
    )))
}

fn source_stage(alias: &Alias, context: &str) -> Stage {
    let source = &alias.source;
    let step = SourceStep {
        properties: StepProperties::new(context),
        topic_name: source.topic.clone(),
        formats: source.formats.clone(),
        window_info: source.window,
        timestamp_column: source.timestamp.clone(),
        source_schema: source.schema.clone(),
        pseudo_column_version: 1,
        state_store_formats: (source.kind == SourceKind::Table && source.window.is_none())
            .then(|| source.formats.clone()),
        force_changelog: None,
    };

    let step = match (source.kind, source.window.is_some()) {
        _ if let Some(subquery) = &alias.subquery => subquery.step.clone(),
        (SourceKind::Stream, false) => Step::StreamSource(step),
        (SourceKind::Stream, true) => Step::WindowedStreamSource(step),
        (SourceKind::Table, false) => Step::TableSource(step),
        (SourceKind::Table, true) => Step::WindowedTableSource(step),
    };
    Stage {
        step,
        columns: alias.columns(),
        kind: source.kind,
        window: source.window,
        key_format: source.formats.key_format.clone(),
        value_format: source.formats.value_format.clone(),
    }
}

fn column_of(alias: &Alias, name: &str) -> Expression {
    Expression::Column {
        source: Some(alias.name.clone()),
        name: name.to_owned(),
        at: Location::default(),
    }
}

fn single(names: &Names) -> (Stage, Key) {
    let alias = &names.sources[0];
    let columns = alias
        .source
        .schema
        .key()
        .map(|column| vec![column_of(alias, &column.name)])
        .collect();
    (
        source_stage(alias, "KsqlTopic/Source"),
        Key {
            origin: KeyOrigin::Source,
            columns,
        },
    )
}

fn filtered(stage: Stage, context: &str, filter_expression: Expression) -> Stage {
    let step = FilterStep {
        properties: StepProperties::new(context),
        source: Box::new(stage.step),
        filter_expression,
    };
    let step = match stage.kind {
        SourceKind::Stream => Step::StreamFilter(step),
        SourceKind::Table => Step::TableFilter(step),
    };
    Stage { step, ..stage }
}

fn kind_of(expression: &Expression, columns: &[Field], functions: &Functions) -> Result<SqlType> {
    kind_in(&Scope::new(columns, functions), expression)
}

fn kind_in(scope: &Scope<'_>, expression: &Expression) -> Result<SqlType> {
    let kind = scope.kind_of(expression)?;
    kind.ok_or_else(|| {
        Error::new(
            "Can't infer a type of null. Please explicitly cast it to a required type, e.g. \
         CAST(null AS VARCHAR).",
        )
    })
}

/// The name that an expression has as a key, before the projection names it. Its columns have their
/// names inside the query.
pub fn key_name(expression: &Expression, generated: usize) -> String {
    match expression {
        Expression::Column { name, .. } | Expression::Field { name, .. } => name.clone(),
        _ => format!("KSQL_COL_{generated}"),
    }
}

/// Leaves out the repetitions in GROUP BY or PARTITION BY, which change no group and no key.
fn without_repetitions(expressions: &[Expression]) -> Vec<&Expression> {
    let mut seen = std::collections::BTreeSet::new();
    expressions
        .iter()
        .filter(|expression| seen.insert(expression.to_string()))
        .collect()
}
