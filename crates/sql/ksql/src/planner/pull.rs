//! The rules for pull queries.

use super::{KsqlPlanner, Result};
use crate::state::{KsqlEngine, LookupKey, conversion::fitted, is_column};
use ksql_plan::{
    catalogue::{Format, Schema, Source},
    eval::{Scope, Scratch, compile},
    functions::Functions,
    text::{Comparison, Error, Expression, Field, Query, SelectItem, SourceKind, SqlType, quoted},
};
use ksql_topology::{
    format::Codec,
    topology::{ResultRow, is_count},
};
use schema::data::Value;
use sql_catalog::engine::{Engine, Session};

const PULL_QUERY_HINT: &str = "Add EMIT CHANGES if you intended to issue a push query.";

pub(super) fn check(engine: &Engine, query: &Query, session: &Session) -> Result<()> {
    if !engine.is_enabled(&Session::default(), "ksql.pull.queries.enable") {
        return Err(Error::new(format!(
            "Pull queries are disabled. Set ksql.pull.queries.enable=true in the server's file to enable them. {PULL_QUERY_HINT}"
        )));
    }

    if query.partition_by.is_some() {
        return Err(Error::new(format!(
            "Pull queries don't support PARTITION BY clauses. {PULL_QUERY_HINT}"
        )));
    }

    let is_enabled = |name: &str| engine.is_enabled(session, name);
    if query.limit.is_some() && !is_enabled("ksql.query.pull.limit.clause.enabled") {
        return Err(Error::new(format!(
            "LIMIT clause in pull queries is currently disabled. You can enable them by setting \
             ksql.query.pull.limit.clause.enabled=true. {PULL_QUERY_HINT}"
        )));
    }

    // The planner tells that a source is unknown.
    let names = std::iter::once(&query.from).chain(query.joins.iter().map(|join| &join.right));
    let mut sources = names.filter_map(|relation| engine.ksql().catalogue().source(&relation.name));
    sources.try_for_each(|source| check_source(query, source, &is_enabled))
}

fn check_source(query: &Query, source: &Source, is_enabled: &dyn Fn(&str) -> bool) -> Result<()> {
    if source.kind == SourceKind::Stream && !is_enabled("ksql.query.pull.stream.enabled") {
        return Err(Error::new(
            "Pull queries on streams are disabled. To create a push query on the stream, add EMIT CHANGES to the end. To \
             enable pull queries on streams, set the ksql.query.pull.stream.enabled config to 'true'.",
        ));
    }

    let selected = query.select.iter().filter_map(|item| match item {
        SelectItem::Expression { value, .. } | SelectItem::AllFields { base: value, .. } => {
            Some(value)
        }
        SelectItem::All { .. } => None,
    });
    check_columns("SELECT", selected)?;
    check_columns("WHERE", query.filter.iter())?;
    if source.kind == SourceKind::Stream {
        return Ok(());
    }
    if let (Some(filter), []) = (&query.filter, &query.joins[..]) {
        check_lists(filter, source)?;
    }
    if is_enabled("ksql.query.pull.table.scan.enabled") {
        return Ok(());
    }

    if !query.joins.is_empty() {
        return Err(Error::new(format!(
            "A pull query with JOIN needs ksql.query.pull.table.scan.enabled=true. {PULL_QUERY_HINT}"
        )));
    }

    check_keys(
        query.filter.as_ref(),
        source,
        is_enabled("ksql.query.pull.range.scan.enabled"),
    )
}

impl KsqlPlanner<'_> {
    /// Returns how many records a standby may lack to respond while the active task is away.
    pub(crate) fn max_standby_lag(&self, session: &Session) -> u64 {
        if !self
            .engine
            .is_enabled(session, "ksql.query.pull.enable.standby.reads")
        {
            return 0;
        }
        self.engine
            .number(session, "ksql.query.pull.max.allowed.offset.lag")
            .unwrap_or(u64::MAX)
    }
}

/// Returns the row of a query with aggregates and without GROUP BY if it finds no rows: counts are 0, and other aggregates NULL.
pub(crate) fn row_of_no_input(
    query: &Query,
    schema: &Schema,
    functions: &Functions,
    now_ms: i64,
) -> Option<std::result::Result<ResultRow, ksql_plan::eval::RowError>> {
    let aggregate = |part: &Expression| match part {
        Expression::Call(call) if functions.is_aggregate(&call.name) => {
            Some(if is_count(&call.name) {
                Expression::Bigint(0)
            } else {
                Expression::Null
            })
        }
        _ => None,
    };

    let selected = query.select.iter().filter_map(|item| match item {
        SelectItem::Expression { value, .. } => Some(value),
        _ => None,
    });
    if query.group_by.is_some()
        || query.window.is_some()
        || !selected
            .clone()
            .any(|value| value.any(&|part| aggregate(part).is_some()))
    {
        return None;
    }

    let fatal = std::cell::OnceCell::new();
    let compute = |value: &Expression, kind: &SqlType| {
        let program = compile(
            &value.rewrite(&mut |part| aggregate(part)),
            &Scope::new(&[], functions),
        )
        .ok()?;
        let value = program.run(&[], &mut Scratch::new(now_ms, now_ms.unsigned_abs()));
        let value = value
            .map_err(|error| error.is_fatal().then(|| fatal.set(error)))
            .ok()?;
        fitted(value, program.kind.as_ref()?, kind).ok()?
    };

    let rejects = |having| compute(having, &SqlType::Boolean) != Some(Value::Boolean(true));
    if query.having.as_ref().is_some_and(rejects) {
        return fatal.into_inner().map(Err);
    }

    let columns = selected
        .zip(&schema.0)
        .map(|(value, column)| compute(value, &column.kind).unwrap_or(Value::Null));
    let row = ResultRow {
        columns: columns.collect(),
        is_tombstone: false,
    };
    Some(fatal.into_inner().map_or(Ok(row), Err))
}

/// A row of a table stands for many records, so it has no partition and offset.
fn check_columns<'a>(
    clause: &str,
    expressions: impl Iterator<Item = &'a Expression>,
) -> Result<()> {
    let mut found: Vec<String> = Vec::new();
    for name in expressions.flat_map(Expression::column_names) {
        if matches!(name, "ROWPARTITION" | "ROWOFFSET") && !found.contains(&quoted(name)) {
            found.push(quoted(name));
        }
    }
    if found.is_empty() {
        return Ok(());
    }
    let message = format!(
        "Pull queries don't support the following columns in {clause} clauses: {}",
        found.join(", ")
    );
    Err(Error::new(message))
}

/// Checks the values that a key is compared with in IN.
fn check_lists(filter: &Expression, source: &Source) -> Result<()> {
    let mut problem = None;
    filter.walk(&mut |part| {
        let Expression::In { value, list } = part else {
            return;
        };
        let Some(key) = source.schema.key().find(|key| is_column(value, &key.name)) else {
            return;
        };

        for item in list {
            match item {
                Expression::Null => {
                    let message =
                        format!("Primary key columns can not be NULL: ({} = null)", key.name);
                    problem.get_or_insert(message);
                }
                Expression::String(_) if key.kind.is_numeric() => {
                    problem.get_or_insert(format!(
                        "{item} can not be converted to the type of the key column: {} {} KEY",
                        key.name, key.kind
                    ));
                }
                _ => {}
            }
        }
    });
    problem.map_or(Ok(()), |message| Err(Error::new(message)))
}

/// The key that a condition names, if it is one whose bytes can be told. Then other records need not be looked at.
pub(super) fn lookup_key(filter: &Expression, source: &Source) -> Option<LookupKey> {
    // Other formats can write the same key in several ways.
    let info = &source.formats.key_format;
    let mut keys = source.schema.key();
    let (Some(key), None, Format::Kafka) = (keys.next(), keys.next(), info.format) else {
        return None;
    };
    if key.kind == SqlType::Double {
        return None;
    }

    let value = equal_to(filter, &key.name)?;
    let program = compile(value, &Scope::new(&[], Functions::built_in())).ok()?;
    let value = program.run(&[], &mut Scratch::new(0, 0)).ok()?;
    let value = fitted(value, program.kind.as_ref()?, &key.kind).ok()??;
    let field = Field {
        name: key.name.clone(),
        kind: key.kind.clone(),
    };
    let codec = Codec::new(info, &source.formats.key_features, vec![field]).ok()?;
    let window = source.window.map_or(0, |window| window.key_bytes());
    let bytes = codec.write(Some(&[value])).ok()??;
    Some(LookupKey::new(bytes, window))
}

/// The expression that a column must be equal to for the condition to hold.
fn equal_to<'a>(condition: &'a Expression, name: &str) -> Option<&'a Expression> {
    match condition {
        Expression::Logical {
            or: false,
            left,
            right,
            ..
        } => equal_to(left, name).or_else(|| equal_to(right, name)),
        Expression::Comparison {
            operator: Comparison::Equal,
            left,
            right,
            ..
        } => match (is_column(left, name), is_column(right, name)) {
            (true, false) => Some(right),
            (false, true) => Some(left),
            _ => None,
        },
        _ => None,
    }
}

/// How a condition limits a key column.
#[derive(Clone, Copy, PartialEq)]
enum Limit {
    Equal,
    OneOf,
    Range,
    Unequal,
}

/// Checks that a condition names the keys, so that no row is read in vain.
fn check_keys(filter: Option<&Expression>, source: &Source, has_ranges: bool) -> Result<()> {
    let advice = format!(
        "{PULL_QUERY_HINT}\nPull queries require a WHERE clause that limits the query to keys, unless table scans are enabled with \
         ksql.query.pull.table.scan.enabled=true."
    );
    let scan = || Error::new(format!("Query requires table scan to be enabled. {advice}"));
    let Some(filter) = filter else {
        return Err(Error::new(format!("Missing WHERE clause. {advice}")));
    };

    let disjuncts = disjuncts(filter).ok_or_else(scan)?;
    for disjunct in &disjuncts {
        let mut limits: Vec<(&str, Limit)> = Vec::new();
        for condition in disjunct {
            limits.extend(limit(condition, source)?);
        }

        let is_computed = |condition: &&Expression| {
            let is_plain = |side: &Expression| matches!(side, Expression::Column { .. });
            matches!(condition, Expression::Comparison { left, right, .. } if !is_plain(left) && !is_plain(right))
        };
        if limits.is_empty() && disjunct.iter().any(is_computed) {
            return Err(Error::new(format!(
                "A comparison must directly reference a key column. {advice}"
            )));
        }

        if !limits.is_empty() && limits.iter().all(|(_, limit)| *limit == Limit::Unequal) {
            let keys = key_columns(source);
            return Err(Error::new(format!(
                "Bound on key columns '[{keys}]' must currently be '='. {advice}"
            )));
        }

        if limits.is_empty() {
            let shown: Vec<String> = disjunct.iter().map(ToString::to_string).collect();
            let shown = shown.join(" AND ");
            return Err(Error::new(format!(
                "WHERE clause missing key column for disjunct: {shown}. {advice}"
            )));
        }

        let has = |wanted: Limit| limits.iter().any(|(_, limit)| *limit == wanted);
        if has(Limit::Equal) && has(Limit::OneOf) {
            return Err(Error::new(
                "A comparison condition on the key column cannot be combined with other comparisons such as an IN predicate",
            ));
        }

        let keys: Vec<&str> = source.schema.key().map(|key| key.name.as_str()).collect();
        if keys
            .iter()
            .any(|key| limits.iter().all(|(name, _)| name != key))
        {
            let given = keys
                .iter()
                .filter(|key| limits.iter().any(|(name, _)| name == *key));
            let given = given.map(|key| quoted(key)).collect::<Vec<_>>().join(", ");
            let keys = key_columns(source);
            return Err(Error::new(format!(
                "Multi-column sources must specify every key in the WHERE clause. Specified: [{given}] Expected: [{keys}]. \
                 {advice}"
            )));
        }

        let is_text = source.schema.key().all(|key| key.kind == SqlType::String);
        let can_range = has_ranges
            && is_text
            && keys.len() == 1
            && disjuncts.len() == 1
            && source.window.is_none();
        let is_exact = keys.iter().all(|key| {
            limits
                .iter()
                .any(|(name, limit)| name == key && matches!(limit, Limit::Equal | Limit::OneOf))
        });
        if !is_exact && !can_range {
            return Err(scan());
        }
    }
    Ok(())
}

fn key_columns(source: &Source) -> String {
    let keys = source
        .schema
        .key()
        .map(|key| format!("{} {} KEY", quoted(&key.name), key.kind));
    keys.collect::<Vec<_>>().join(", ")
}

/// How one condition limits a key column, if it does.
fn limit<'a>(condition: &Expression, source: &'a Source) -> Result<Option<(&'a str, Limit)>> {
    let key = |side: &Expression| {
        source
            .schema
            .key()
            .map(|key| key.name.as_str())
            .find(|name| is_column(side, name))
    };
    Ok(match condition {
        Expression::Comparison {
            operator,
            left,
            right,
            ..
        } => {
            let (name, other) = match (key(left), key(right)) {
                (Some(name), _) => (name, right),
                (None, Some(name)) => (name, left),
                (None, None) => return Ok(None),
            };
            if other.has_column() {
                let message =
                    "A comparison must be between a key column and a resolvable expression.";
                return Err(Error::new(format!("{message} {PULL_QUERY_HINT}")));
            }

            if matches!(operator, Comparison::NotEqual | Comparison::DistinctFrom) {
                return Ok(Some((name, Limit::Unequal)));
            }
            Some((
                name,
                if *operator == Comparison::Equal {
                    Limit::Equal
                } else {
                    Limit::Range
                },
            ))
        }
        Expression::In { value, .. } => key(value).map(|name| (name, Limit::OneOf)),
        Expression::Between { value, .. } => key(value).map(|name| (name, Limit::Range)),
        Expression::Like { .. } => {
            return Err(Error::new(format!(
                "Like condition must be between strings, and needs a table scan. {PULL_QUERY_HINT}"
            )));
        }
        _ => None,
    })
}

/// Maximum number of disjuncts of a condition in disjunctive normal form.
const MAX_DISJUNCTS: usize = 1000;

/// A condition as ORs of ANDs. `None` if that is too long.
fn disjuncts(condition: &Expression) -> Option<Vec<Vec<&Expression>>> {
    let Expression::Logical {
        or, left, right, ..
    } = condition
    else {
        return Some(vec![vec![condition]]);
    };

    let mut left = disjuncts(left)?;
    let right = disjuncts(right)?;
    if *or {
        left.extend(right);
        return (left.len() <= MAX_DISJUNCTS).then_some(left);
    }

    if left.len() * right.len() > MAX_DISJUNCTS {
        return None;
    }
    let both = left.iter().flat_map(|left| {
        right
            .iter()
            .map(move |right| [left.as_slice(), right].concat())
    });
    Some(both.collect())
}
