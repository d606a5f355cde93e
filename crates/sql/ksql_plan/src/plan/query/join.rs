//! JOIN: which kind it is, what it is joined by, and what the key of its result is.
//!
//! A join on several columns is a join on one STRUCT of them. Both sides get that key first, and
//! the result gets the columns back as its key.
mod rules;
mod timed;

use super::{
    Key, KeyOrigin, Result, Stage, column_of, filtered,
    input::lacks_key,
    key_name, kind_of,
    project::{selecting, unchanged},
    source_stage,
    times::is_processing_time,
};
use crate::{
    analyse::{
        Alias, Criteria, JoinCondition, NameGenerator, Names, conjuncts, criteria, sources_of,
        with_times,
    },
    catalogue::{Format, FormatInfo},
    functions::Functions,
    plan::{
        ForeignKeyJoinStep, JoinType, Seconds, SelectExpression, SelectKeyStep, Step,
        StepProperties, StreamStreamJoinStep, TableJoinStep,
    },
    text::{Branch, Error, Expression, Field, Join, JoinKind, Location, Query, SourceKind},
};
use rules::{Matching, matching};

/// One side of a join.
struct Side {
    stage: Stage,
    key: Vec<KeyColumn>,
}

#[derive(Clone)]
struct KeyColumn {
    /// Its name inside the query.
    name: String,
    /// The expressions that have its value.
    equal: Vec<Expression>,
}

impl Side {
    fn of(alias: &Alias, names: &Names, side: &str) -> Self {
        let column = |name: &str| KeyColumn {
            name: names.internal_name(&alias.name, name),
            equal: vec![column_of(alias, name)],
        };
        Self {
            stage: prefixed(alias, names, side),
            key: alias
                .source
                .schema
                .key()
                .map(|key| column(&key.name))
                .collect(),
        }
    }

    /// Returns the key column that each expression is, if they are the whole key.
    fn key_of<'a>(
        &self,
        expressions: impl Iterator<Item = &'a Expression>,
    ) -> Option<Vec<&KeyColumn>> {
        let find = |expression| {
            self.key
                .iter()
                .find(|column| column.equal.contains(expression))
        };
        let found: Vec<&KeyColumn> = expressions.map(find).collect::<Option<_>>()?;
        let is_found = |column: &KeyColumn| found.iter().any(|it| it.name == column.name);
        (found.len() == self.key.len() && self.key.iter().all(is_found)).then_some(found)
    }
}

/// One JOIN clause with what its planning needs.
struct Clause<'a> {
    query: &'a Query,
    join: &'a Join,
    /// The position among the joins of the query.
    index: usize,
    /// The name of its step.
    context: String,
    names: &'a Names,
    functions: &'a Functions,
}

pub(super) fn joined(query: &Query, names: &Names, functions: &Functions) -> Result<(Stage, Key)> {
    let conditions = conditions(query, names)?;
    let mut left = Side::of(&names.sources[0], names, "Left");
    let mut origin = KeyOrigin::Join;
    for (index, (join, criteria)) in query.joins.iter().zip(conditions).enumerate() {
        let context = "L_".repeat(query.joins.len() - 1 - index) + "Join";
        let clause = Clause {
            query,
            join,
            index,
            context,
            names,
            functions,
        };

        let right = Side::of(&names.sources[index + 1], names, "Right");
        clause.check_conditions(&left, &right, &criteria.1)?;
        let kinds = (left.stage.kind, right.stage.kind);
        if join.system_time().is_some() && kinds != (SourceKind::Stream, SourceKind::Table) {
            return Err(Error::new(format!(
                "FOR SYSTEM_TIME AS OF joins a STREAM with a TABLE, and not a {} with a {}.",
                kinds.0, kinds.1
            )));
        }

        if kinds == (SourceKind::Stream, SourceKind::Stream)
            && (join.within.is_none() || !criteria.1.is_empty())
        {
            left = clause.stream_join(left, right, &criteria.0, &criteria.1)?;
            continue;
        }

        let matching = matching(&clause, &left, &right, criteria)?;
        origin = if matching.is_foreign {
            KeyOrigin::ForeignKey
        } else {
            KeyOrigin::Join
        };
        left = match join.system_time().filter(|time| !is_processing_time(time)) {
            Some(time) => clause.temporal_join(left, right, &matching, time)?,
            None => clause.plan(left, right, &matching)?,
        };
    }

    // A query around this one takes a selected key column for the key, so there it must never be
    // NULL in place of it.
    let is_viable = |expression: &Expression| match expression {
        Expression::Column {
            source: Some(source),
            ..
        } => names.depth == 0 || !can_be_absent(source, query, names),
        other => matches!(other, Expression::Column { .. }),
    };

    let columns = left
        .key
        .into_iter()
        .map(|column| column.equal.into_iter().filter(is_viable).collect());
    Ok((
        left.stage,
        Key {
            origin,
            columns: columns.collect(),
        },
    ))
}

/// Returns the conditions of WHERE that an inner join may apply itself.
fn filters(query: &Query, names: &Names, index: usize) -> Result<Vec<Expression>> {
    let keeps_left = |join: &Join| matches!(join.kind, JoinKind::Inner | JoinKind::Left);
    let is_inner =
        query.joins[index].kind == JoinKind::Inner && query.joins[index..].iter().all(keeps_left);
    let Some(filter) = query.filter.as_ref().filter(|_| is_inner) else {
        return Ok(Vec::new());
    };

    let filter = with_times(&names.qualified(filter, "WHERE", &[])?)?;
    let is_known = |source: &String| {
        names.sources[..=index + 1]
            .iter()
            .any(|alias| alias.name == *source)
    };

    // A function without arguments reads the clock or is random.
    let is_usable = |it: &&Expression| {
        sources_of(it).iter().all(is_known) && it.calls().all(|call| !call.arguments.is_empty())
    };
    Ok(conjuncts(&filter)
        .into_iter()
        .filter(is_usable)
        .cloned()
        .collect())
}

/// Returns the condition of each JOIN. A source behind a comma has it in WHERE.
pub(super) fn conditions(query: &Query, names: &Names) -> Result<Vec<JoinCondition>> {
    let mut conditions = Vec::new();
    for (index, join) in query.joins.iter().enumerate() {
        let known = Names {
            sources: names.sources[..=index + 1].to_vec(),
            ..names.clone()
        };
        let filters = if join.on == Expression::Boolean(true) {
            filters(query, names, index)?
        } else {
            Vec::new()
        };
        let on = if filters.is_empty() {
            join.condition().clone()
        } else {
            all(filters)
        };
        conditions.push(criteria(&on, &names.sources[index + 1].name, &known)?);
    }
    Ok(conditions)
}

/// Whether an outer join fills the columns of a source with NULL.
fn can_be_absent(source: &str, query: &Query, names: &Names) -> bool {
    let position = names
        .sources
        .iter()
        .position(|alias| alias.name == source)
        .unwrap_or_default();
    query
        .joins
        .iter()
        .enumerate()
        .any(|(index, join)| match join.kind {
            JoinKind::Inner => false,
            JoinKind::Left => position == index + 1,
            JoinKind::Right => position <= index,
            JoinKind::Full => position <= index + 1,
        })
}

/// A source of a join, with the alias before the name of each column.
fn prefixed(alias: &Alias, names: &Names, side: &str) -> Stage {
    let stage = source_stage(alias, &format!("KafkaTopic_{side}/Source"));
    let select = |column: &Field| SelectExpression {
        expression: Expression::column(&column.name),
        name: names.internal_name(&alias.name, &column.name),
    };
    let key = alias
        .source
        .schema
        .key()
        .map(|it| names.internal_name(&alias.name, &it.name))
        .collect();
    let selected = stage.columns.iter().map(select).collect();
    let rename = |column: &Field| Field {
        name: names.internal_name(&alias.name, &column.name),
        kind: column.kind.clone(),
    };
    let columns = stage.columns.iter().map(rename).collect();
    Stage {
        columns,
        ..selecting(stage, &format!("PrependAlias{side}"), key, selected)
    }
}

impl Clause<'_> {
    fn plan(&self, left: Side, right: Side, matching: &Matching) -> Result<Side> {
        let Matching {
            keys,
            others,
            is_foreign,
        } = matching;
        let right_columns = right.stage.columns.clone();
        let mut columns: Vec<Field> = left
            .stage
            .columns
            .iter()
            .chain(&right_columns)
            .cloned()
            .collect();

        let synthetic = NameGenerator::new(self.names).next("ROWKEY");
        let equal: Vec<Vec<Expression>> = keys
            .iter()
            .map(|criteria| self.equal(&left, criteria))
            .collect();
        let is_column = |expression: &&Expression| {
            matches!(
                expression,
                Expression::Column {
                    source: Some(_),
                    ..
                }
            )
        };

        let has_columns = equal
            .iter()
            .all(|equal| equal.iter().any(|it| is_column(&it)));
        let key_name = match equal.as_slice() {
            [only] => only
                .iter()
                .find(is_column)
                .map(|column| key_name(&self.names.internal(column), 0)),
            _ => None,
        };

        let key_name = key_name.unwrap_or_else(|| synthetic.clone());
        let left_value = self.key_value(keys, |criteria| &criteria.left);
        let kind = kind_of(&left_value, &columns, self.functions)?;
        if crate::catalogue::has_map(&kind) {
            return Err(crate::catalogue::map_key(&key_name, &kind));
        }

        let old_key = left.key.clone();
        let left = if *is_foreign {
            left.stage
        } else {
            self.keyed(left, keys, "Left", |criteria| &criteria.left)
        };
        let right = self.keyed(right, keys, "Right", |criteria| &criteria.right);
        let step = self.step(&left, right, matching, key_name.clone());

        if !is_foreign && key_name == synthetic {
            columns.retain(|column| column.name != synthetic);
            columns.push(Field {
                name: synthetic.clone(),
                kind,
            });
        }

        let stage = Stage {
            step,
            columns,
            ..left
        };
        let mut result = match equal.as_slice() {
            _ if *is_foreign => Side {
                stage,
                key: old_key,
            },
            [only] if has_columns => Side {
                stage,
                key: vec![KeyColumn {
                    name: key_name,
                    equal: only.clone(),
                }],
            },
            _ if has_columns => self.with_key_columns(stage, keys, equal, &synthetic),
            _ => {
                let own = if keys.len() == 1 {
                    equal.concat()
                } else {
                    Vec::new()
                };
                let equal = std::iter::once(Expression::column(&synthetic))
                    .chain(own)
                    .collect();
                Side {
                    stage,
                    key: vec![KeyColumn {
                        name: synthetic,
                        equal,
                    }],
                }
            }
        };

        if keys.len() > 1
            && !is_foreign
            && matches!(result.stage.key_format.format, Format::Kafka | Format::None)
        {
            result.stage.key_format = FormatInfo::plain(Format::Json);
        }

        Ok(Side {
            stage: self.matched(result.stage, others, &right_columns),
            ..result
        })
    }

    /// Returns the expressions that have the value of one column of the result's key.
    fn equal(&self, left: &Side, criteria: &Criteria) -> Vec<Expression> {
        if self.join.kind == JoinKind::Full {
            return Vec::new();
        }
        let known = left
            .key
            .iter()
            .find(|column| column.equal.contains(&criteria.left));
        let mut equal = known.map_or_else(
            || vec![criteria.left.clone()],
            |column| column.equal.clone(),
        );
        equal.retain(|expression| !matches!(expression, Expression::Column { source: None, .. }));
        equal.push(criteria.right.clone());
        equal
    }

    /// Returns what one side's rows are joined by. It is NULL if a part is, because NULL equals
    /// nothing.
    fn key_value(&self, keys: &[Criteria], side: fn(&Criteria) -> &Expression) -> Expression {
        let mut parts: Vec<Expression> = keys
            .iter()
            .map(|criteria| self.names.internal(side(criteria)))
            .collect();
        if parts.len() == 1 {
            return parts.remove(0);
        }
        let present = parts.iter().map(|part| Expression::IsNull {
            value: Box::new(part.clone()),
            not: true,
        });
        when(
            all(present.collect()),
            Expression::Struct(field_names(keys).into_iter().zip(parts).collect()),
        )
    }

    /// Gives a side the key that it is joined by.
    fn keyed(
        &self,
        side: Side,
        keys: &[Criteria],
        name: &str,
        of: fn(&Criteria) -> &Expression,
    ) -> Stage {
        let key = match side.key_of(keys.iter().map(of)) {
            Some(_) if keys.len() == 1 && !lacks_key(&side.stage.step) => return side.stage,
            Some(columns) if side.stage.kind == SourceKind::Table => {
                let parts = columns
                    .iter()
                    .map(|column| Expression::column(&column.name));
                Expression::Struct(field_names(keys).into_iter().zip(parts).collect())
            }
            _ => self.key_value(keys, of),
        };

        let prefix = if keys.len() == 1 {
            ""
        } else {
            self.context.trim_end_matches("Join")
        };
        with_key(side.stage, &format!("{prefix}{name}SourceKeyed"), vec![key])
    }

    /// Splits the STRUCT that is the key of a join into key columns.
    fn with_key_columns(
        &self,
        stage: Stage,
        keys: &[Criteria],
        equal: Vec<Vec<Expression>>,
        whole: &str,
    ) -> Side {
        let part = |(criteria, name): (&Criteria, String)| match (stage.kind, self.join.kind) {
            (SourceKind::Table, _) => Expression::Field {
                base: Box::new(Expression::column(whole)),
                name,
                at: Location::default(),
            },
            (SourceKind::Stream, JoinKind::Right) => self.names.internal(&criteria.right),
            (SourceKind::Stream, _) => self.names.internal(&criteria.left),
        };

        let parts: Vec<Expression> = keys.iter().zip(field_names(keys)).map(part).collect();
        let column = |(index, equal)| KeyColumn {
            name: key_name(&parts[index], index),
            equal,
        };
        let key = equal.into_iter().enumerate().map(column).collect();
        Side {
            stage: with_key(stage, &format!("{}/KeyColumns", self.context), parts),
            key,
        }
    }

    fn join_type(&self) -> JoinType {
        match self.join.kind {
            JoinKind::Inner => JoinType::Inner,
            JoinKind::Left => JoinType::Left,
            JoinKind::Right => JoinType::Right,
            JoinKind::Full => JoinType::Outer,
        }
    }

    fn step(&self, left: &Stage, right: Stage, matching: &Matching, key_col_name: String) -> Step {
        let properties = StepProperties::new(&self.context);
        let join_type = self.join_type();
        let formats = |stage: &Stage| {
            if matching.keys.len() > 1 {
                stage.json_formats()
            } else {
                stage.formats()
            }
        };

        let right_internal_formats = formats(&right);
        let left_source = Box::new(left.step.clone());
        let right_source = Box::new(right.step);
        if let Some(within) = &self.join.within {
            let span = |milliseconds| Seconds { milliseconds };
            return Step::StreamStreamJoin(StreamStreamJoinStep {
                properties,
                join_type,
                key_col_name,
                left_internal_formats: formats(left),
                right_internal_formats,
                left_source,
                right_source,
                before_millis: span(within.before.milliseconds()),
                after_millis: span(within.after.milliseconds()),
                grace_millis: within.grace.map(|grace| span(grace.milliseconds())),
            });
        }

        if matching.is_foreign {
            let foreign_key = self.key_value(&matching.keys, |criteria| &criteria.left);
            return Step::ForeignKeyJoin(ForeignKeyJoinStep {
                properties,
                join_type,
                left_join_column_name: matches!(foreign_key, Expression::Column { .. })
                    .then(|| key_name(&foreign_key, 0)),
                left_join_expression: Some(foreign_key),
                formats: left.formats(),
                left_source,
                right_source,
            });
        }

        let internal_formats = (left.kind == SourceKind::Stream).then(|| formats(left));
        let step = TableJoinStep {
            properties,
            join_type,
            key_col_name,
            internal_formats,
            left_source,
            right_source,
        };

        if left.kind == SourceKind::Stream {
            Step::StreamTableJoin(step)
        } else {
            Step::TableTableJoin(step)
        }
    }

    /// Applies the conditions that are not about the key of a table. A row has at most one partner
    /// by then.
    fn matched(&self, stage: Stage, others: &[Expression], right_columns: &[Field]) -> Stage {
        if others.is_empty() {
            return stage;
        }

        let condition = self.names.internal(&all(others.to_vec()));
        let context = format!("{}/Match", self.context);
        if self.join.kind == JoinKind::Inner {
            return filtered(stage, &context, condition);
        }
        let mut selected = unchanged(&stage.columns);
        for column in selected
            .iter_mut()
            .filter(|it| right_columns.iter().any(|right| right.name == it.name))
        {
            column.expression = when(condition.clone(), column.expression.clone());
        }
        selecting(stage, &context, Vec::new(), selected)
    }
}

/// Returns the names of the fields of a key of several columns: those of the right columns, where
/// they differ.
fn field_names(keys: &[Criteria]) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    for (index, criteria) in keys.iter().enumerate() {
        let name = key_name(&criteria.right, index);
        names.push(if names.contains(&name) {
            format!("KSQL_COL_{index}")
        } else {
            name
        });
    }
    names
}

fn all(mut conditions: Vec<Expression>) -> Expression {
    if conditions.len() == 1 {
        return conditions.remove(0);
    }
    let right = Box::new(all(conditions.split_off(conditions.len() / 2)));
    Expression::Logical {
        or: false,
        left: Box::new(all(conditions)),
        right,
        at: Location::default(),
    }
}

fn when(condition: Expression, result: Expression) -> Expression {
    Expression::Case {
        operand: None,
        branches: vec![Branch { condition, result }],
        otherwise: None,
    }
}

pub(super) fn with_key(stage: Stage, context: &str, key_expressions: Vec<Expression>) -> Stage {
    let is_table = stage.kind == SourceKind::Table;
    let step = SelectKeyStep {
        properties: StepProperties::new(context),
        internal_formats: is_table.then(|| stage.json_formats()),
        source: Box::new(stage.step),
        key_expressions,
    };
    Stage {
        step: if is_table {
            Step::TableSelectKey(step)
        } else {
            Step::StreamSelectKey(step)
        },
        ..stage
    }
}
