//! UNION ALL of streams, and of tables.
//!
//! Columns are matched by position, and have the names of the first query. Two tables can have rows
//! with the same key, so the key of their union has one more column that tells the tables apart: a
//! selected constant, or a hidden number.
use super::{
    Result, Stage,
    subquery::{HIDDEN_KEY, Rows, projection, with_key},
};
use crate::{
    catalogue::{Format, FormatInfo},
    eval::widened,
    plan::{SelectKeyStep, Step, StepProperties},
    text::{Call, Error, Expression, Field, Location, SourceKind, quoted},
};

pub(super) fn united(mut branches: Vec<Rows>) -> Result<Rows> {
    let columns = common_columns(&branches)?;
    let shared_key = shared_key(&branches, &columns);
    let has_key = shared_key.is_some();
    let mut key: Vec<String> = shared_key
        .iter()
        .flatten()
        .map(|index| columns[*index].name.clone())
        .collect();
    let is_table = branches[0].stage.kind == SourceKind::Table;
    let constant = distinct_constant(&mut branches, &columns)
        .filter(|(index, _)| has_key && !key.contains(&columns[*index].name));
    let mut first = None;
    let mut steps = Vec::new();

    for (number, mut branch) in branches.into_iter().enumerate() {
        let old_key = std::mem::take(&mut branch.key);
        convert(&mut branch.stage, &columns);
        let mut step = branch.stage.step.clone();
        if is_table {
            let mut parts: Vec<Expression> = old_key.iter().map(Expression::column).collect();
            if !has_key {
                parts = vec![as_text(&old_key)];
            }

            let hidden = Expression::Integer(i32::try_from(number).unwrap_or(i32::MAX));
            parts.push(
                constant
                    .as_ref()
                    .map_or(hidden, |(_, values)| values[number].clone()),
            );
            step = Step::TableSelectKey(SelectKeyStep {
                properties: StepProperties::new("Key"),
                source: Box::new(step),
                internal_formats: Some(branch.stage.json_formats()),
                key_expressions: parts,
            });
        }

        step.prefix_names(&format!("Part{}/", number + 1));
        steps.push(step);
        first.get_or_insert(branch.stage);
    }

    let Some(first) = first else {
        return Err(Error::new("UNION ALL needs two queries."));
    };
    let key_parts = vec![None; columns.len()];
    let mut stage = Stage {
        step: combined(steps, "UnionAll"),
        columns,
        ..first
    };

    if !is_table {
        // The inputs can be partitioned in different ways, so even the old key counts as a new one.
        return Ok(with_key(
            Rows {
                stage,
                key: Vec::new(),
                key_parts,
            },
            key,
        ));
    }

    if !has_key {
        key.push(format!("{HIDDEN_KEY}0"));
    }
    key.push(constant.map_or(format!("{HIDDEN_KEY}UNION"), |(index, _)| {
        stage.columns[index].name.clone()
    }));
    if stage.key_format.format == Format::Kafka {
        stage.key_format = FormatInfo::plain(Format::Json);
    }

    let select_expressions = super::project::unchanged(&stage.columns);
    let stage =
        super::project::selecting(stage, "UnionAll/Project", key.clone(), select_expressions);
    Ok(Rows {
        stage,
        key,
        key_parts,
    })
}

/// Combines steps as a balanced tree, so that the plan stays shallow.
fn combined(mut steps: Vec<Step>, name: &str) -> Step {
    if steps.len() == 1 {
        return steps.remove(0);
    }
    let right = steps.split_off(steps.len() / 2);
    Step::union(
        name.to_owned(),
        combined(steps, &format!("{name}L")),
        combined(right, &format!("{name}R")),
    )
}

fn common_columns(branches: &[Rows]) -> Result<Vec<Field>> {
    let refused = |message: String, hint: &str| Err(Error::new(message).advise(hint));
    let first = &branches[0].stage;
    let mut columns = first.columns.clone();
    for (number, Rows { stage, .. }) in (1..).zip(branches) {
        if stage.window.is_some() {
            let message =
                format!("UNION ALL does not support windows, which its query {number} has.");
            return refused(
                message,
                "Put the UNION ALL into a subquery, and WINDOW into the query around it.",
            );
        }

        if stage.kind != first.kind {
            let message = format!(
                "UNION ALL cannot combine a {} with a {}.",
                first.kind, stage.kind
            );
            return refused(
                message,
                "Make a table of the stream with GROUP BY, or read the table's topic with CREATE \
                 STREAM.",
            );
        }

        if stage.columns.len() != columns.len() {
            let wanted = columns.len();
            let found = stage.columns.len();
            let message = format!(
                "The first query of UNION ALL has {wanted} columns, and query {number} has \
                 {found}."
            );
            return refused(message, "Fill missing columns with CAST(NULL AS type).");
        }

        for (column, other) in columns
            .iter_mut()
            .zip(&stage.columns)
            .filter(|(column, other)| column.kind != other.kind)
        {
            let Some(kind) = widened(&column.kind, &other.kind) else {
                let name = quoted(&column.name);
                let wanted = &column.kind;
                let found = &other.kind;
                let message = format!(
                    "The column {name} of UNION ALL has the type {wanted}, and {found} in query \
                     {number}."
                );
                return refused(
                    message,
                    "Columns are matched by position. Reorder them, or use CAST.",
                );
            };
            column.kind = kind;
        }
    }
    Ok(columns)
}

/// Returns the positions of the key columns, if all queries select their whole key at the same
/// positions.
fn shared_key(branches: &[Rows], columns: &[Field]) -> Option<Vec<usize>> {
    let positions = |rows: &Rows| -> Option<Vec<usize>> {
        let position = |name: &String| {
            let index = rows
                .stage
                .columns
                .iter()
                .position(|column| column.name == *name)?;
            (rows.stage.columns[index].kind == columns[index].kind).then_some(index)
        };
        rows.key.iter().map(position).collect()
    };

    let first = positions(&branches[0])?;
    branches
        .iter()
        .all(|rows| positions(rows).as_ref() == Some(&first))
        .then_some(first)
}

/// Returns the position and the values of a column that has another literal in each query.
fn distinct_constant(branches: &mut [Rows], columns: &[Field]) -> Option<(usize, Vec<Expression>)> {
    (0..columns.len()).find_map(|index| {
        let mut values = Vec::new();
        for rows in branches.iter_mut() {
            let has_type = rows.stage.columns[index].kind == columns[index].kind;
            let value = &projection(&mut rows.stage.step)?.select_expressions[index].expression;
            let is_literal = matches!(
                value,
                Expression::String(_) | Expression::Integer(_) | Expression::Boolean(_)
            );
            if !has_type || !is_literal || values.contains(value) {
                return None;
            }
            values.push(value.clone());
        }
        Some((index, values))
    })
}

/// Gives the selected columns of a query the names and types of the union.
fn convert(stage: &mut Stage, columns: &[Field]) {
    let Some(select) = projection(&mut stage.step) else {
        return;
    };
    for ((selected, own), wanted) in select
        .select_expressions
        .iter_mut()
        .zip(&stage.columns)
        .zip(columns)
    {
        selected.name.clone_from(&wanted.name);
        if own.kind != wanted.kind {
            selected.expression = Expression::Cast {
                value: Box::new(selected.expression.clone()),
                kind: wanted.kind.clone(),
            };
        }
    }
}

/// Writes a key of any columns as one string.
fn as_text(key: &[String]) -> Expression {
    let fields = key
        .iter()
        .map(|name| (name.clone(), Expression::column(name)))
        .collect();
    let arguments = vec![Expression::Struct(fields)];
    Expression::Call(Call {
        name: "TO_JSON_STRING".to_owned(),
        arguments,
        at: Location::default(),
    })
}
