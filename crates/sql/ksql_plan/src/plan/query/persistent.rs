//! CREATE ... AS SELECT and INSERT INTO: queries with a topic for their results.
use super::{Outcome, Result, result, subquery::projection, with_one_group};
use crate::{
    analyse::QueryOptions,
    catalogue::{Format, FormatInfo, Formats, Schema, SourceProperties},
    plan::{
        CreateSourceCommand, DdlCommand, Planner, QueryPlan, SinkStep, Step, StepProperties,
        build::{check_wrapping, timestamp},
    },
    text::{
        Column, CreateAs, Error, Expression, Location, Property, Query, SelectItem, SourceKind,
        SqlType, quoted,
    },
};
use sql_values::shared::service::has_cluster_users;

pub(in crate::plan) fn create_as(
    planner: &Planner<'_>,
    create: &CreateAs,
    number: u64,
) -> Result<(DdlCommand, QueryPlan)> {
    let properties = SourceProperties::read(&create.properties, true)?;
    let kind = create.kind;
    if create.query.limit.is_some() {
        return Err(Error::new(format!(
            "CREATE {kind} AS SELECT statements don't support LIMIT clause."
        )));
    }

    let query = with_constant_key(planner.catalogue.without_views(&create.query)?, planner);
    let options = QueryOptions {
        wants_table: kind == SourceKind::Table,
        ..QueryOptions::new(planner.settings)?
    };
    let outcome = result(planner, &query, Some(&create.name), 0, options)?;

    if outcome.stage.kind != kind {
        let produced = outcome.stage.kind;
        return Err(Error::new(format!(
            "Invalid result type. Your SELECT query produces a {produced}. Please use CREATE \
             {produced} AS SELECT statement instead."
        )));
    }

    let Outcome { stage, schema, .. } = outcome;
    let no_key = schema.key().next().is_none();
    let has_operator = stage.step.has_operator();
    if no_key
        && !has_operator
        && properties
            .key_format
            .as_ref()
            .is_some_and(|format| format.format != Format::None)
    {
        return Err(Error::new(
            "Key format specified for stream without key columns.",
        ));
    }

    let inherited = if stage.key_format.format == Format::None && !no_key {
        planner
            .settings
            .format("key")?
            .unwrap_or_else(|| FormatInfo::plain(Format::Kafka))
    } else {
        stage.key_format.inherited()
    };

    // The planner has chosen the key of an operator's result, so it also finds a format that can
    // hold it.
    let is_unfit = has_operator
        && inherited
            .format
            .check(&schema.key().collect::<Vec<_>>())
            .is_err();
    let inherited = if is_unfit && !no_key {
        FormatInfo::plain(Format::Json)
    } else {
        inherited
    };
    let key_format = if no_key {
        let keeps_format = create.query.partition_by.is_none() && properties.key_format.is_none();
        if keeps_format {
            inherited.with_key_name(&create.name)
        } else {
            FormatInfo::plain(Format::None)
        }
    } else {
        let format = properties.key_format.clone().unwrap_or(inherited);
        SourceProperties::with_options(&create.properties, "key", format)?
            .with_key_name(&create.name)
    };

    let value_format = properties
        .value_format
        .clone()
        .unwrap_or_else(|| stage.value_format.inherited());
    let value_format = SourceProperties::with_options(&create.properties, "value", value_format)?;
    check_wrapping(&properties, value_format.format, &schema)?;

    let feature = properties
        .value_feature
        .or(planner.settings.wrapping(value_format.format, &schema));
    let formats = Formats::new(key_format, value_format, &schema, feature);
    formats.check(&schema)?;

    let formats = formats.continuing(
        planner
            .catalogue
            .source(&create.name)
            .filter(|_| create.or_replace),
    );
    let topic_name = properties
        .topic
        .clone()
        .unwrap_or_else(|| default_topic(planner, &create.name));
    let timestamp_column = timestamp(&properties, &schema)?;
    let window_info = stage.window;
    let command = CreateSourceCommand {
        source_name: create.name.clone(),
        schema,
        timestamp_column: timestamp_column.clone(),
        topic_name: topic_name.clone(),
        formats: formats.clone(),
        window_info,
        or_replace: create.or_replace,
        is_source: false,
        derived: true,
    };

    let sink = SinkStep {
        properties: StepProperties::new(&create.name),
        source: Box::new(stage.step),
        formats,
        topic_name,
        timestamp_column,
    };

    let (prefix, sink, command) = match kind {
        SourceKind::Stream => (
            "CSAS",
            Step::StreamSink(sink),
            DdlCommand::CreateStream(command),
        ),
        SourceKind::Table => (
            "CTAS",
            Step::TableSink(sink),
            DdlCommand::CreateTable(command),
        ),
    };

    let plan = QueryPlan {
        sources: query.sources(),
        sink: create.name.clone(),
        physical_plan: sink,
        query_id: format!("{prefix}_{}_{number}", create.name),
    };
    Ok((command, plan))
}

/// Gives a window without GROUP BY the key column `ROWKEY`, which is always 1.
fn with_constant_key(query: Query, planner: &Planner<'_>) -> Query {
    if query.window.is_none() || query.group_by.is_some() {
        return query;
    }
    let mut query = with_one_group(&query, planner.functions);
    let value = Expression::Integer(1);
    if query.group_by.is_some() && query.selected_values().all(|selected| *selected != value) {
        query.select.insert(
            0,
            SelectItem::Expression {
                value,
                alias: Some("ROWKEY".to_owned()),
                at: query.at,
            },
        );
    }
    query
}

pub(in crate::plan) fn insert_into(
    planner: &Planner<'_>,
    (target, at): (&str, Location),
    properties: &[Property],
    query: &Query,
    number: u64,
) -> Result<QueryPlan> {
    let Some(sink) = planner.catalogue.source(target) else {
        let Location(position) = at;
        // The name stands behind INSERT INTO.
        let location = Location(crate::text::Position {
            column: position.column + 12,
            ..position
        });
        let message = format!("{location}: Source {} does not exist.", quoted(target));
        return Err(Error::new(message)
            .at(location)
            .hint(planner.catalogue.near(target)));
    };

    if sink.kind == SourceKind::Table {
        let message =
            format!("INSERT INTO can only be used to insert into a stream. {target} is a table.");
        return Err(Error::new(message));
    }

    if sink.read_only {
        return Err(Error::new(format!(
            "Cannot insert into read-only stream: {target}"
        )));
    }

    if query.limit.is_some() {
        return Err(Error::new(
            "INSERT INTO ... SELECT statements don't support LIMIT clause.",
        ));
    }

    let query = &planner.catalogue.without_views(query)?;
    let mut outcome = result(
        planner,
        query,
        Some(target),
        0,
        QueryOptions::new(planner.settings)?,
    )?;

    if outcome.stage.kind == SourceKind::Table {
        return Err(Error::new(format!(
            "Incompatible data sink and query result. Data sink ({target}) type is KSTREAM but \
             select query result is KTABLE."
        )));
    }

    if outcome.stage.window.map(|window| window.kind) != sink.window.map(|window| window.kind) {
        return Err(Error::new(format!(
            "Into can't change windowing: the result and {target} have different windows."
        )));
    }

    if sink
        .schema
        .headers()
        .any(|header| outcome.schema.column(&header.name).is_some())
    {
        return Err(Error::new(format!(
            "Cannot insert into {target} because it has header columns"
        ))
        .advise(
            "Select only its other columns. Each row keeps the headers of its source record.",
        ));
    }

    if !convert(&mut outcome, &sink.schema) {
        return Err(Error::new(format!(
            "Incompatible schema between results and sink.\nResult schema is {}\nSink schema is {}",
            outcome.schema, sink.schema
        )));
    }

    let id = properties
        .iter()
        .find(|property| property.name == "QUERY_ID")
        .map(|property| match &property.value {
            Expression::String(id) => id.to_uppercase(),
            other => other.to_string().to_uppercase(),
        });
    id.as_deref().map_or(Ok(()), check_query_id)?;

    let step = SinkStep {
        properties: StepProperties::new(target),
        source: Box::new(outcome.stage.step),
        formats: sink.formats.clone(),
        topic_name: sink.topic.clone(),
        timestamp_column: sink.timestamp.clone(),
    };
    Ok(QueryPlan {
        sources: query.sources(),
        sink: target.to_owned(),
        physical_plan: Step::StreamSink(step),
        query_id: id.unwrap_or_else(|| format!("INSERTQUERY_{number}")),
    })
}

/// Casts the selected numbers to the wider types of the sink's columns. Returns false if the
/// columns do not fit.
fn convert(outcome: &mut Outcome, sink: &Schema) -> bool {
    let is_same = |(found, wanted): (&Column, &Column)| {
        found.name == wanted.name && found.kind == wanted.kind
    };
    let (found, Some(select)) = (&outcome.schema, projection(&mut outcome.stage.step)) else {
        return false;
    };

    let has_same_keys =
        found.key().count() == sink.key().count() && found.key().zip(sink.key()).all(is_same);
    if !has_same_keys || found.value().count() != sink.value().count() {
        return false;
    }

    for (selected, (found, wanted)) in select
        .select_expressions
        .iter_mut()
        .zip(found.value().zip(sink.value()))
    {
        if is_same((found, wanted)) {
            continue;
        }
        let is_wider =
            crate::eval::widened(&found.kind, &wanted.kind).as_ref() == Some(&wanted.kind);
        if found.name != wanted.name
            || !(is_wider || is_literal_of(&selected.expression, &wanted.kind))
        {
            return false;
        }
        selected.expression = Expression::Cast {
            value: Box::new(selected.expression.clone()),
            kind: wanted.kind.clone(),
        };
    }
    true
}

/// Whether an expression is a number whose digits fit a DECIMAL type.
fn is_literal_of(expression: &Expression, kind: &SqlType) -> bool {
    let SqlType::Decimal { precision, scale } = *kind else {
        return false;
    };
    let digits = match expression {
        Expression::Integer(_) | Expression::Bigint(_) | Expression::Decimal(_) => {
            expression.to_string()
        }
        Expression::Double(number) => number.to_string(),
        _ => return false,
    };
    let (whole, fraction) = digits.split_once('.').unwrap_or((&digits, ""));
    whole.trim_start_matches(['-', '0']).len() <= (precision - scale) as usize
        && fraction.len() <= scale as usize
}

fn check_query_id(id: &str) -> Result<()> {
    const PREFIXES: [&str; 4] = ["INSERTQUERY_", "CTAS_", "CSAS_", "CST_"];
    if PREFIXES.iter().any(|prefix| id.starts_with(prefix)) {
        let prefixes = PREFIXES.join(", ");
        return Err(Error::new(format!(
            "Query IDs must not start with a reserved query ID prefix ({prefixes}). Got '{id}'."
        )));
    }

    if id.is_empty()
        || !id
            .chars()
            .all(|character| character.is_ascii_alphanumeric() || "_-.".contains(character))
    {
        return Err(Error::new(format!(
            "Query IDs may contain only alphanumeric characters and '_'. Got: '{id}'"
        ))
        .advise("They may also contain '-' and '.'."));
    }
    Ok(())
}

/// Returns the topic of a result that names none. Where work belongs to teams, that of
/// `SHOP.TOTALS` is `shop-totals`, as for a materialized view, and so has the team's prefix.
fn default_topic(planner: &Planner<'_>, name: &str) -> String {
    let settings = planner.settings;
    if let Some(prefix) = settings.get("ksql.output.topic.name.prefix") {
        return format!("{prefix}{name}");
    }

    let has_teams = has_cluster_users(&settings.0);
    let has_plain_topic = planner
        .catalogue
        .source(name)
        .is_some_and(|it| it.topic == name);
    match name.split_once('.') {
        Some((schema, own)) if has_teams && !has_plain_topic => {
            format!("{schema}-{own}").to_ascii_lowercase()
        }
        _ => name.to_owned(),
    }
}
