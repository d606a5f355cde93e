//! CREATE OR REPLACE: whether a new plan can go on with the state and the offsets of the old one.
//!
//! Filters and projections can change. Sources, keys, aggregates and the sink must stay as they are. Plans with joins,
//! windows, table functions or aggregates over tables cannot be replaced at all.
//!
//! Source: ksqlDB's `ExecutionStep.validateUpgrade`. Beyond it, the arguments of aggregates are compared too.
use super::{AggregateStep, SelectStep, Step};
use crate::text::{Error, Expression, quoted};

type Result<T> = std::result::Result<T, Error>;

/// Returns the plan that replaces `old`, unless `new` cannot use its state.
pub fn upgraded(old: &Step, mut new: Step) -> Result<Step> {
    keep_aggregate(old, &mut new);
    let advice =
        "Create the query under a new name, or DROP the old one first. It then starts with empty state.";
    compare(old, &new).map_err(|error| error.advise(advice))?;
    Ok(new)
}

fn is_passive(step: &Step) -> bool {
    matches!(
        step,
        Step::StreamFilter(_) | Step::TableFilter(_) | Step::StreamSelect(_) | Step::TableSelect(_)
    )
}

/// The name of ksqlDB's class for a step.
fn class(step: &Step) -> String {
    match step {
        _ if step.union_inputs().is_some() => "UNION ALL".to_owned(),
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
    let other = if inputs.is_empty() { source_below(other, step)? } else { other };
    let differs = |name: &str, value: &str, other: &str| {
        Error::new(format!(
            "Query is not upgradeable. Plan step of type {} must have matching {name}. Values differ: {value} vs. {other}",
            class(step)
        ))
    };
    if class(step) != class(other) {
        return Err(differs("class", &java_class(step), &java_class(other)));
    }
    for ((name, value), (_, other)) in wanted.iter().zip(properties(other)?) {
        if *value != other {
            return Err(differs(name, value, &other));
        }
    }
    inputs.into_iter().zip(other.inputs()).try_for_each(|(input, other)| compare(input, other))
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
            format!("Cannot add a {} step that is not in the original query plan.", java_class(step))
        }
        _ => "Cannot change a non-join source into a join source.".to_owned(),
    };
    Err(Error::new(format!("Query is not upgradeable. {reason}")))
}

/// What must stay the same in a step, by ksqlDB's names.
fn properties(step: &Step) -> Result<Vec<(&'static str, String)>> {
    let mut properties = vec![("properties", step.properties().query_context.clone())];
    properties.extend(match step {
        Step::StreamSource(it) | Step::TableSource(it) | Step::TableSourceV1(it) => vec![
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
            vec![("keyExpressions", list(it.key_expressions.iter().map(|key| expanded(key, &it.source))))]
        }
        Step::StreamGroupBy(it) | Step::StreamGroupByV1(it) => {
            vec![(
                "group by clause",
                list(it.group_by_expressions.iter().map(|key| expanded(key, &it.source))),
            )]
        }
        Step::StreamGroupByKey(_) => Vec::new(),
        Step::StreamAggregate(it) => vec![
            ("columns not part of aggregate", list(it.non_aggregate_columns.iter().map(|name| quoted(name)))),
            ("aggregate functions", functions(it)),
            (
                "internal format",
                format!(
                    "{} {}",
                    it.internal_formats.key_format.format, it.internal_formats.value_format.format
                ),
            ),
        ],
        _ => return Err(Error::new(format!("Upgrades not yet supported for {}", class(step)))),
    });
    Ok(properties)
}

fn list(items: impl Iterator<Item = impl ToString>) -> String {
    format!("[{}]", items.map(|item| item.to_string()).collect::<Vec<_>>().join(", "))
}

fn functions(aggregate: &AggregateStep) -> String {
    let rows = aggregate.source.inputs();
    list(
        aggregate
            .aggregation_functions
            .iter()
            .map(|call| rows.first().map_or(call.clone(), |rows| expanded(call, rows))),
    )
}

/// Maximum number of parts of an expression that is expanded further.
const MAX_EXPANDED_PARTS: usize = 10_000;

/// Writes an expression over the rows of a step in terms of the columns that the projections up to there read.
fn expanded(expression: &Expression, rows: &Step) -> Expression {
    let mut parts = 0;
    expression.walk(&mut |_| parts += 1);
    match rows {
        Step::StreamSelect(select) | Step::TableSelect(select) if parts <= MAX_EXPANDED_PARTS => {
            let mut definition = |part: &Expression| {
                let Expression::Column { name, .. } = part else { return None };
                let column = select.select_expressions.iter().find(|column| column.name == *name)?;
                column.expression.walk(&mut |_| parts += 1);
                (parts <= MAX_EXPANDED_PARTS).then(|| column.expression.clone())
            };
            expanded(&expression.rewrite(&mut definition), &select.source)
        }
        Step::StreamFilter(filter) | Step::TableFilter(filter) => expanded(expression, &filter.source),
        _ => expression.clone(),
    }
}

/// Returns the projection before the grouping of an aggregate.
fn prepared(aggregate: &AggregateStep) -> Option<&SelectStep> {
    match aggregate.source.inputs()[..] {
        [Step::StreamSelect(select)] => Some(select),
        _ => None,
    }
}

/// Earlier releases list other columns in an aggregate than ksqlDB and this one, and name no keys in its projection. If
/// the new plan computes the same, it takes over these steps as they are.
fn keep_aggregate(old: &Step, new: &mut Step) {
    let (Step::StreamAggregate(was), Step::StreamAggregate(is)) = (old, &*new) else {
        for (old, new) in old.inputs().into_iter().zip(new.parts_mut().1) {
            keep_aggregate(old, new);
        }
        return;
    };
    let (Some(old_rows), Some(new_rows)) = (prepared(was), prepared(is)) else { return };
    let is_same =
        functions(was) == functions(is) && properties(&was.source).ok() == properties(&is.source).ok();
    if old_rows.key_column_names.is_empty() && is_same {
        let (rows, mut kept) = (new_rows.source.clone(), was.clone());
        if let [Step::StreamSelect(select)] = &mut kept.source.parts_mut().1[..] {
            select.source = rows;
        }
        *new = Step::StreamAggregate(kept);
    }
}
