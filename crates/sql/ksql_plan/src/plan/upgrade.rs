//! CREATE OR REPLACE: whether a new plan can go on with the state and the offsets of the old one.
//!
//! Filters and projections can change. Sources, keys, joins, windows, aggregates and the sink must
//! stay as they are, and so must the steps that compute stored rows.
//!
//! Source: ksqlDB's `ExecutionStep.validateUpgrade`. It refuses all joins and windows, and compares
//! no arguments of aggregates.
use super::{AggregateStep, SelectStep, SourceStep, Step};
use crate::{
    catalogue::Format,
    text::{Error, Expression, Span, TimeUnit, WindowShape, parse_window, quoted},
};

type Result<T> = std::result::Result<T, Error>;

/// Returns the plan that replaces `old`, unless `new` cannot use its state.
pub fn upgraded(old: &Step, mut new: Step) -> Result<Step> {
    keep_aggregate(old, &mut new);
    if !computations(&new)
        .iter()
        .any(|text| text.contains("ROWPARTITION") || text.contains("ROWOFFSET"))
    {
        keep_pseudocolumns(old, &mut new);
    }
    let advice = "ALTER QUERY name REBUILD AS SELECT ... builds new state beside the old one.";
    compare(old, &new)
        .and_then(|()| check_stored_rows(old, &new))
        .and_then(|()| check_source_columns(old, &new))
        .map_err(|error| error.advise(advice))?;
    Ok(new)
}

/// ksqlDB before 7.1 stores rows without ROWPARTITION and ROWOFFSET. A DELIMITED table must go on
/// without them.
fn keep_pseudocolumns(old: &Step, new: &mut Step) {
    if let Step::TableSource(is) = new
        && is.formats.value_format.format == Format::Delimited
        && let [was] = sources(old)[..]
    {
        is.pseudo_column_version = was.pseudo_column_version;
    }
    new.parts_mut()
        .1
        .into_iter()
        .for_each(|new| keep_pseudocolumns(old, new));
}

fn is_passive(step: &Step) -> bool {
    matches!(
        step,
        Step::StreamFilter(_) | Step::TableFilter(_) | Step::StreamSelect(_) | Step::TableSelect(_)
    )
}

/// Skips filters and projections.
fn active(step: &Step) -> &Step {
    if is_passive(step) {
        active(step.inputs()[0])
    } else {
        step
    }
}

/// Refuses changes to rows that the old plan has stored or has counted. Both plans have the same
/// active steps.
fn check_stored_rows(old: &Step, new: &Step) -> Result<()> {
    let old = active(old);
    let new = active(new);
    let is_join = old.inputs().len() > 1 && old.union_inputs().is_none();

    // A plain table needs only the old columns of its stored rows, which Protobuf always finds.
    let is_table = matches!(old, Step::TableSource(it) | Step::TableSourceV1(it) if it.formats.value_format.format == Format::Delimited);
    let stores_rows = is_join || is_table || matches!(old, Step::TableAggregate(_));
    let mut changed = sources(old).into_iter().zip(sources(new));
    if let Some((source, _)) =
        changed.find(|(old, new)| stores_rows && !reads_stored_rows(old, new))
    {
        let topic = &source.topic_name;
        let format = source.formats.value_format.format;
        return Err(not_upgradeable(&format!(
            "Its stored rows of {topic} are {format}, and cannot get further columns."
        )));
    }

    for (index, (was, is)) in old.inputs().into_iter().zip(new.inputs()).enumerate() {
        let has_subquery = was
            .steps()
            .iter()
            .any(|step| step.properties().query_context.starts_with("Sub"));
        let reason = match old {
            _ if old.operator().is_some_and(|(it, _)| !it.keeps_key()) => Some(
                "The rows that reach OVER, a window or such a join cannot change, because they \
                 are stored.",
            ),
            // An old row would be subtracted as the new plan computes it.
            Step::TableAggregate(_) => {
                Some("The rows that an aggregate over a table counts cannot change.")
            }
            // Its subscriptions have a hash of the left row.
            Step::ForeignKeyJoin(_) if index == 0 => {
                Some("The left table of a join by foreign key cannot change.")
            }
            Step::StreamAggregate(_) | Step::StreamWindowedAggregate(_)
                if has_subquery && sources(was).len() > 1 =>
            {
                Some("Subqueries that an aggregate combines cannot change.")
            }
            _ if is_join && has_subquery => Some("A subquery in a join cannot change."),
            _ if is_join && stores_joined_rows_by_position(old, was) => {
                Some("The columns that one join hands to the next cannot change in this format.")
            }
            _ => None,
        };

        if let Some(reason) = reason.filter(|_| computations(was) != computations(is)) {
            return Err(not_upgradeable(reason));
        }
        check_stored_rows(was, is)?;
    }
    Ok(())
}

/// A source can follow its schema in the registry, and stored rows cannot.
fn check_source_columns(old: &Step, new: &Step) -> Result<()> {
    if !old.has_state() {
        return Ok(());
    }
    for (was, is) in sources(old).into_iter().zip(sources(new)) {
        for column in was.source_schema.value() {
            if let Some(other) = is.source_schema.column(&column.name)
                && other.kind != column.kind
            {
                return Err(not_upgradeable(&format!(
                    "Its state was built when {} of {} was {}.",
                    quoted(&column.name),
                    was.topic_name,
                    column.kind
                )));
            }
        }
    }
    Ok(())
}

fn not_upgradeable(reason: &str) -> Error {
    Error::new(format!("Query is not upgradeable. {reason}"))
}

fn sources(step: &Step) -> Vec<&SourceStep> {
    step.steps()
        .into_iter()
        .filter_map(Step::as_source)
        .collect()
}

/// Whether a stored row shows which of the new columns it lacks.
fn reads_stored_rows(old: &SourceStep, new: &SourceStep) -> bool {
    match old.formats.value_format.format {
        Format::ProtobufNosr => old.source_schema == new.source_schema,
        Format::Protobuf => {
            let mut columns = new.source_schema.value();
            old.source_schema
                .value()
                .all(|column| columns.next() == Some(column))
        }
        Format::Delimited => old.pseudo_column_version == new.pseudo_column_version,
        _ => true,
    }
}

fn stores_joined_rows_by_position(join: &Step, side: &Step) -> bool {
    let is_stored = matches!(join, Step::StreamStreamJoin(_)) || active(side).inputs().len() == 1;
    let has_names = |it: &SourceStep| {
        matches!(
            it.formats.value_format.format,
            Format::Json | Format::JsonSr | Format::Avro
        )
    };
    is_stored && matches!(sources(side)[..], [first, _, ..] if !has_names(first))
}

/// Returns what the filters and projections up to a step compute.
fn computations(step: &Step) -> Vec<String> {
    let text = |step: &Step| match step {
        Step::StreamFilter(it) | Step::TableFilter(it) => Some(it.filter_expression.to_string()),
        Step::StreamSelect(it) | Step::TableSelect(it) => Some(list(it.select_expressions.iter())),
        _ => None,
    };
    step.steps().into_iter().filter_map(text).collect()
}

/// The name of ksqlDB's class for a step.
fn class(step: &Step) -> String {
    match step {
        _ if step.union_inputs().is_some() => "UNION ALL".to_owned(),
        _ if step.operator().is_some() => step.label().to_owned(),
        Step::ForeignKeyJoin(_) => "ForeignKeyTableTableJoin".to_owned(),
        // The two versions of a table's source have the same store.
        _ => {
            let name = &step.kind()[..step.kind().len() - "V1".len()];
            name[..1].to_uppercase() + &name[1..]
        }
    }
}

fn compare(step: &Step, other: &Step) -> Result<()> {
    let inputs = step.inputs();
    if is_passive(step) {
        return compare(other, inputs[0]);
    }

    let wanted = properties(step)?;
    let other = if inputs.is_empty() {
        source_below(other, step)?
    } else {
        active(other)
    };
    let differs = |name: &str, value: &str, other: &str| {
        Error::new(format!(
            "Query is not upgradeable. Plan step of type {} must have matching {name}. Values \
             differ: {value} vs. {other}",
            class(step)
        ))
    };
    if class(step) != class(other) {
        return Err(differs("class", &java_class(step), &java_class(other)));
    }

    for ((name, value), (_, other)) in wanted.iter().zip(properties(other)?) {
        if *value != other && step.operator().is_some() {
            return Err(not_upgradeable(&format!(
                "Its {} must keep its columns, keys, functions, limits, grace period and \
                 retention.",
                step.label()
            )));
        }
        if *value != other {
            return Err(differs(name, value, &other));
        }
    }

    inputs
        .into_iter()
        .zip(other.inputs())
        .try_for_each(|(input, other)| compare(input, other))
}

fn java_class(step: &Step) -> String {
    format!("class io.confluent.ksql.execution.plan.{}", class(step))
}

/// Skips the filters and projections above the source that takes the place of `old`.
fn source_below<'a>(step: &'a Step, old: &Step) -> Result<&'a Step> {
    let reason = match step.inputs()[..] {
        [] if class(step) == class(old) => return Ok(step),
        [] => format!(
            "The root source node of the upgrade tree must be {}, but was {}",
            class(old),
            java_class(step)
        ),
        [input] if is_passive(step) => return source_below(input, old),
        [_] => {
            properties(step)?;
            format!(
                "Cannot add a {} step that is not in the original query plan.",
                java_class(step)
            )
        }
        _ => "Cannot change a non-join source into a join source.".to_owned(),
    };
    Err(not_upgradeable(&reason))
}

/// What must stay the same in a step, by ksqlDB's names.
fn properties(step: &Step) -> Result<Vec<(&'static str, String)>> {
    let mut properties = vec![("properties", step.properties().query_context.clone())];
    properties.extend(match step {
        Step::StreamSource(it)
        | Step::WindowedStreamSource(it)
        | Step::TableSource(it)
        | Step::TableSourceV1(it) => vec![
            ("topicName", it.topic_name.clone()),
            ("formats", it.formats.to_string()),
            ("timestampColumn", format!("{:?}", it.timestamp_column)),
        ],
        Step::StreamSink(it) | Step::TableSink(it) => vec![
            ("formats", it.formats.to_string()),
            ("topicName", it.topic_name.clone()),
            ("timestampColumn", format!("{:?}", it.timestamp_column)),
        ],
        Step::StreamSelectKey(it) | Step::StreamSelectKeyV1(it) | Step::TableSelectKey(it) => {
            vec![(
                "keyExpressions",
                list(
                    it.key_expressions
                        .iter()
                        .map(|key| expanded(key, &it.source)),
                ),
            )]
        }
        Step::StreamGroupBy(it)
        | Step::StreamGroupByV1(it)
        | Step::TableGroupBy(it)
        | Step::TableGroupByV1(it) => {
            vec![(
                "group by clause",
                list(
                    it.group_by_expressions
                        .iter()
                        .map(|key| expanded(key, &it.source)),
                ),
            )]
        }
        Step::StreamGroupByKey(_) | Step::TableSuppress(_) => Vec::new(),
        Step::StreamFlatMap(it) => vec![("table functions", list(it.table_functions.iter()))],
        Step::StreamTableJoin(it) | Step::TableTableJoin(it) => {
            vec![
                ("joinType", format!("{:?}", it.join_type)),
                ("keyColName", it.key_col_name.clone()),
            ]
        }
        Step::StreamStreamJoin(it) => {
            let times = [it.before_millis, it.after_millis]
                .into_iter()
                .chain(it.grace_millis);
            vec![
                ("joinType", format!("{:?}", it.join_type)),
                ("keyColName", it.key_col_name.clone()),
                ("WITHIN", list(times.map(|time| time.milliseconds))),
            ]
        }
        Step::ForeignKeyJoin(it) => {
            let key = it
                .left_join_column_name
                .as_ref()
                .map(Expression::column)
                .or_else(|| it.left_join_expression.clone());
            vec![
                ("joinType", format!("{:?}", it.join_type)),
                ("foreign key", list(key.iter())),
            ]
        }
        Step::StreamAggregate(it)
        | Step::StreamWindowedAggregate(it)
        | Step::TableAggregate(it) => vec![
            ("window", window(it)?),
            (
                "columns not part of aggregate",
                list(it.non_aggregate_columns.iter().map(|name| quoted(name))),
            ),
            ("aggregate functions", functions(it)),
            (
                "internal format",
                format!(
                    "{} {}",
                    it.internal_formats.key_format.format, it.internal_formats.value_format.format
                ),
            ),
        ],
        _ => {
            return Err(Error::new(format!(
                "Upgrades not yet supported for {}",
                class(step)
            )));
        }
    });
    Ok(properties)
}

fn list(items: impl Iterator<Item = impl ToString>) -> String {
    format!(
        "[{}]",
        items
            .map(|item| item.to_string())
            .collect::<Vec<_>>()
            .join(", ")
    )
}

/// Returns the shape and the grace period of an aggregate's window, in one unit.
fn window(aggregate: &AggregateStep) -> Result<String> {
    let Some(text) = &aggregate.window_expression else {
        return Ok(String::new());
    };
    let window = parse_window(text)?;
    let shape = match window.shape {
        WindowShape::Tumbling { size } => format!("size {}", size.milliseconds()),
        WindowShape::Hopping { size, advance } => {
            format!(
                "size {}, advance {}",
                size.milliseconds(),
                advance.milliseconds()
            )
        }
        WindowShape::Session { gap } => format!("gap {}", gap.milliseconds()),
    };

    let grace = window
        .grace
        .unwrap_or(Span {
            count: 1,
            unit: TimeUnit::Days,
        })
        .milliseconds();
    Ok(format!(
        "({shape}, grace {grace}, retention {} ms)",
        window.retention.map_or(0, Span::milliseconds)
    ))
}

fn functions(aggregate: &AggregateStep) -> String {
    let rows = aggregate.source.inputs();
    list(aggregate.aggregation_functions.iter().map(|call| {
        rows.first()
            .map_or(call.clone(), |rows| expanded(call, rows))
    }))
}

/// Maximum number of parts of an expression that is expanded further.
const MAX_EXPANDED_PARTS: usize = 10_000;

/// Writes an expression over the rows of a step in terms of the columns that the projections up to
/// there read.
fn expanded(expression: &Expression, rows: &Step) -> Expression {
    let mut parts = 0;
    expression.walk(&mut |_| parts += 1);
    match rows {
        Step::StreamSelect(select) | Step::TableSelect(select) if parts <= MAX_EXPANDED_PARTS => {
            let mut definition = |part: &Expression| {
                let Expression::Column { name, .. } = part else {
                    return None;
                };
                let column = select
                    .select_expressions
                    .iter()
                    .find(|column| column.name == *name)?;
                column.expression.walk(&mut |_| parts += 1);
                (parts <= MAX_EXPANDED_PARTS).then(|| column.expression.clone())
            };
            expanded(&expression.rewrite(&mut definition), &select.source)
        }
        Step::StreamFilter(filter) | Step::TableFilter(filter) => {
            expanded(expression, &filter.source)
        }
        Step::StreamSelectKey(key) => expanded(expression, &key.source),
        _ => expression.clone(),
    }
}

/// Returns the projection before the grouping of an aggregate.
fn prepared(aggregate: &AggregateStep) -> Option<&SelectStep> {
    match aggregate.source.inputs()[..] {
        [Step::StreamSelect(select) | Step::TableSelect(select)] => Some(select),
        _ => None,
    }
}

/// An aggregate stores all columns that its query names, also those of WHERE, and earlier releases
/// list yet others. If the new plan computes the same, it takes over the old columns.
fn keep_aggregate(old: &Step, new: &mut Step) {
    let old = active(old);
    if is_passive(new) {
        return new
            .parts_mut()
            .1
            .into_iter()
            .for_each(|new| keep_aggregate(old, new));
    }

    for (old, new) in old.inputs().into_iter().zip(new.parts_mut().1) {
        keep_aggregate(old, new);
    }
    let ((Step::StreamAggregate(was), Step::StreamAggregate(is))
    | (Step::StreamWindowedAggregate(was), Step::StreamWindowedAggregate(is))
    | (Step::TableAggregate(was), Step::TableAggregate(is))) = (old, new)
    else {
        return;
    };

    let (Some(old_rows), Some(new_rows)) = (prepared(was), prepared(is)) else {
        return;
    };

    // A subquery may have lost or changed one of the old columns.
    let columns = |rows: &Step| {
        list(
            old_rows
                .select_expressions
                .iter()
                .map(|it| expanded(&it.expression, rows)),
        )
    };

    let is_provided = |name: &str| provides(&new_rows.source, name);
    let is_same = functions(was) == functions(is)
        && properties(&was.source).ok() == properties(&is.source).ok()
        && columns(&old_rows.source) == columns(&new_rows.source)
        && old_rows
            .select_expressions
            .iter()
            .flat_map(|it| it.expression.column_names())
            .all(is_provided);

    if is_same {
        let rows = new_rows.source.clone();
        let mut kept = was.clone();
        if let [Step::StreamSelect(select) | Step::TableSelect(select)] =
            &mut kept.source.parts_mut().1[..]
        {
            select.source = rows;
        }
        *is = AggregateStep {
            window_expression: is.window_expression.take(),
            ..kept
        };
    }
}

/// Whether no projection has left out a column that the old plan has read of these rows.
fn provides(rows: &Step, name: &str) -> bool {
    match rows {
        Step::StreamSelect(it) | Step::TableSelect(it) => it
            .select_expressions
            .iter()
            .any(|column| column.name == name),
        _ => {
            rows.as_source().is_some()
                || rows.inputs().into_iter().any(|input| provides(input, name))
        }
    }
}
