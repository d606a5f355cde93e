//! Subqueries in FROM, JOIN and WITH: their steps become the first steps of the query around them.
//!
//! A subquery is a stream or table like any other. It keeps the key columns that it selects. A
//! stream that lacks one of them has no key. A table keeps it hidden, so that its rows can still be
//! replaced and deleted.
use super::{Result, Stage, result, union::united, with_one_group};
use crate::{
    analyse::{Alias, QueryOptions, Subquery},
    catalogue::{Schema, Source},
    plan::{KeyPart, Planner, SelectKeyStep, SelectStep, Step, StepProperties, tree::TOTAL},
    text::{ColumnRole, Emit, Error, Expression, Query, SourceKind, SqlType},
};
use std::sync::Arc;

/// Maximum number of queries around a subquery.
const MAX_DEPTH: usize = 16;

/// How the name of a key column begins that a subquery does not select.
pub(super) const HIDDEN_KEY: &str = "KSQL_HIDDEN_KEY_";

/// The result of a subquery.
pub(super) struct Rows {
    pub stage: Stage,
    /// The names of the key columns.
    pub key: Vec<String>,
    /// Which columns come from the key.
    pub key_parts: Vec<Option<KeyPart>>,
}

/// Plans a subquery.
pub(super) fn planned(
    planner: &Planner<'_>,
    queries: &[Query],
    depth: usize,
    options: &QueryOptions,
) -> Result<Rows> {
    if depth > MAX_DEPTH {
        return Err(Error::new(format!(
            "Subqueries can be nested at most {MAX_DEPTH} deep."
        )));
    }

    // The columns of a union are matched by position.
    let options = &QueryOptions {
        read: options.read.clone().filter(|_| queries.len() == 1),
        ..options.clone()
    };
    let mut branches = queries
        .iter()
        .map(|query| rows(planner, query, depth, options))
        .collect::<Result<Vec<_>>>()?;
    if branches.len() == 1 {
        Ok(branches.remove(0))
    } else {
        united(branches)
    }
}

/// Makes the rows of a subquery the source with this index.
pub(super) fn named(mut rows: Rows, name: &str, index: usize) -> Alias {
    let is_plain_stream = rows.stage.kind == SourceKind::Stream && rows.stage.window.is_none();
    if is_plain_stream && rows.key.iter().any(|name| name.starts_with(HIDDEN_KEY)) {
        rows = with_key(rows, Vec::new());
    }

    let Rows {
        mut stage,
        key,
        key_parts,
    } = rows;
    stage.step.prefix_names(&format!("Sub{}/", index + 1));

    let mut schema = Schema::default();
    for name in &key {
        let column = stage.columns.iter().find(|column| column.name == *name);
        schema.push(
            name,
            column.map_or(SqlType::String, |column| column.kind.clone()),
            ColumnRole::Key,
        );
    }

    for column in stage
        .columns
        .iter()
        .filter(|column| !key.contains(&column.name))
    {
        schema.push(&column.name, column.kind.clone(), ColumnRole::Value);
    }

    let source = Source {
        name: name.to_owned(),
        kind: stage.kind,
        schema,
        topic: String::new(),
        formats: stage.formats(),
        window: stage.window,
        timestamp: None,
        read_only: true,
        derived: true,
    };

    let subquery = Subquery {
        step: stage.step,
        columns: stage.columns,
        key_parts,
    };
    Alias {
        name: name.to_owned(),
        source: Arc::new(source),
        subquery: Some(Arc::new(subquery)),
    }
}

fn rows(
    planner: &Planner<'_>,
    query: &Query,
    depth: usize,
    options: &QueryOptions,
) -> Result<Rows> {
    if query.limit.is_some() {
        return Err(
            Error::new("LIMIT is not supported in a subquery or in a part of UNION ALL.")
                .advise("Put LIMIT at the end of the outermost query."),
        );
    }

    let mut grouped = with_one_group(query, planner.functions);
    if options.is_final && query.window.is_some() {
        grouped.emit = Some(Emit::Final);
    }

    let mut outcome = result(planner, &grouped, None, depth, options.clone())?;
    let is_total = query.group_by.is_none() && grouped.group_by.is_some() && query.window.is_none();
    if let Some(select) = projection(&mut outcome.stage.step).filter(|_| is_total) {
        select.properties.query_context.push_str(TOTAL);
    }

    let key = projection(&mut outcome.stage.step).map(|select| select.key_column_names.clone());
    Ok(Rows {
        stage: outcome.stage,
        key: key.unwrap_or_default(),
        key_parts: outcome.key_parts,
    })
}

/// Returns the step that computes the selected columns of a planned query.
pub(super) fn projection(step: &mut Step) -> Option<&mut SelectStep> {
    match step {
        Step::StreamSelect(select) | Step::TableSelect(select) => Some(select),
        Step::TableSuppress(suppress) => projection(&mut suppress.source),
        _ => None,
    }
}

/// Gives a stream these columns as its key.
pub(super) fn with_key(rows: Rows, key: Vec<String>) -> Rows {
    let key_expressions = if key.is_empty() {
        vec![Expression::Null]
    } else {
        key.iter().map(Expression::column).collect()
    };
    let step = Step::StreamSelectKey(SelectKeyStep {
        properties: StepProperties::new("Key"),
        source: Box::new(rows.stage.step),
        internal_formats: None,
        key_expressions,
    });
    Rows {
        key_parts: vec![None; rows.key_parts.len()],
        stage: Stage { step, ..rows.stage },
        key,
    }
}
