//! The joins that ksqlDB lacks: two streams with any condition, and FOR SYSTEM_TIME AS OF.
use super::{
    super::{
        input::OperatorInput,
        options::SET_RETENTION,
        times::{TimeColumn, is_event_time, needs_event_time, time_columns, time_of},
    },
    Clause, KeyColumn, Matching, Result, Side, Stage, all, filtered, kind_of,
    rules::{NEEDS_WITHIN, check_types, check_within},
};
use crate::{
    analyse::{Criteria, check_where, sources_of},
    catalogue::is_system_column,
    eval::widened,
    plan::{Operator, OperatorKind, Step, StreamJoin},
    text::{Comparison, Error, Expression, JoinKind, SelectItem, SourceKind},
};

/// How long rows are kept for late partners, and replaced versions for late rows, unless a setting
/// says it.
const DAY_MS: i64 = 86_400_000;

impl Clause<'_> {
    pub(super) fn stream_join(
        &self,
        mut left: Side,
        mut right: Side,
        keys: &[Criteria],
        rest: &[Expression],
    ) -> Result<Side> {
        let names = self.names;
        let options = &self.names.options;
        let mut left_keys = Vec::new();
        let mut right_keys = Vec::new();
        for criteria in keys {
            let (first, second) = self.comparable(&left, &right, criteria)?;
            left_keys.push(first);
            right_keys.push(second);
        }
        let filters = super::filters(self.query, names, self.index)?;
        let equalities: Vec<Expression> = keys.iter().map(Criteria::equality).collect();
        let conditions: Vec<Expression> = rest
            .iter()
            .chain(&filters)
            .chain(&equalities)
            .map(|it| names.internal(it))
            .collect();
        let reach_ms = self.reach(
            &conditions,
            &time_columns(&left.stage.step),
            &time_columns(&right.stage.step),
        )?;
        // A row that WHERE will remove need not be stored.
        let right_name = &names.sources[self.index + 1].name;
        let only = |is_right: bool, stage: Stage, side: &str| {
            let is_own = |filter: &&Expression| {
                sources_of(filter)
                    .iter()
                    .all(|source| (source == right_name) == is_right)
            };
            let own: Vec<Expression> = filters
                .iter()
                .filter(is_own)
                .map(|it| names.internal(it))
                .collect();
            if own.is_empty() {
                stage
            } else {
                filtered(stage, &format!("{}/{side}Filter", self.context), all(own))
            }
        };
        (left.stage, right.stage) = (
            only(false, left.stage, "Left"),
            only(true, right.stage, "Right"),
        );

        let key = self.suggested_key(&left, keys);
        let mut left = self.input(left, "Left");
        let mut right = self.input(right, "Right");
        let grace = self
            .join
            .within
            .and_then(|it| it.grace)
            .map(|grace| grace.milliseconds());
        let join = StreamJoin {
            join_type: self.join_type(),
            right_key: right_keys
                .iter()
                .map(|key| right.key(key))
                .collect::<Result<_>>()?,
            reach_ms,
            lateness_ms: grace.or(options.grace_ms).unwrap_or(DAY_MS),
        };
        let mut operator = left.operator(OperatorKind::StreamJoin(join), &left_keys)?;
        operator.grace_ms = grace.unwrap_or(
            options
                .grace_behind(&left.stage.step)
                .max(options.grace_behind(&right.stage.step)),
        );
        let rest = Vec::from_iter((!rest.is_empty()).then(|| names.internal(&all(rest.to_vec()))));
        Ok(Side {
            stage: self.operated(left, right, operator, rest)?,
            key,
        })
    }

    pub(super) fn temporal_join(
        &self,
        left: Side,
        right: Side,
        matching: &Matching,
        time: &Expression,
    ) -> Result<Side> {
        let names = self.names;
        let options = &self.names.options;
        if !is_event_time(
            &names.internal(&names.qualified(time, "AS OF", &[])?),
            &left.stage.step,
        ) {
            return needs_event_time("FOR SYSTEM_TIME AS OF", time);
        }

        if !has_versions(&right.stage.step) {
            return Err(Error::new(
                "FOR SYSTEM_TIME AS OF needs a table with a topic, or a deduplication that keeps \
                 the last row.",
            )
            .advise("Store the subquery with CREATE TABLE ... AS SELECT."));
        }

        let key = self.suggested_key(&left, &matching.keys);
        let right_columns = right.stage.columns.clone();
        let mut left = self.input(left, "Left");
        let right = self.input(right, "Right");
        let keys: Vec<Expression> = matching
            .keys
            .iter()
            .map(|criteria| names.internal(&criteria.left))
            .collect();
        let mut operator = left.operator(OperatorKind::TemporalJoin(self.join_type()), &keys)?;
        operator.grace_ms = options.grace_ms.unwrap_or(0);
        operator.retention_ms = if options.has_retention {
            options.retention_ms
        } else {
            Some(DAY_MS)
        };

        let stage = self.operated(left, right, operator, Vec::new())?;
        Ok(Side {
            stage: self.matched(stage, &matching.others, &right_columns),
            key,
        })
    }

    /// Checks the conditions of ON that are no keys.
    pub(super) fn check_conditions(
        &self,
        left: &Side,
        right: &Side,
        conditions: &[Expression],
    ) -> Result<()> {
        let columns = [&left.stage.columns[..], &right.stage.columns[..]].concat();
        conditions.iter().try_for_each(|it| {
            check_where(
                &self.names.internal(it),
                &it.to_string(),
                "ON",
                &columns,
                self.functions,
            )
        })
    }

    /// Returns the two sides of an equality with one type.
    fn comparable(
        &self,
        left: &Side,
        right: &Side,
        criteria: &Criteria,
    ) -> Result<(Expression, Expression)> {
        let first = self.names.internal(&criteria.left);
        let second = self.names.internal(&criteria.right);
        let kinds = (
            kind_of(&first, &left.stage.columns, self.functions)?,
            kind_of(&second, &right.stage.columns, self.functions)?,
        );
        let Some(kind) = widened(&kinds.0, &kinds.1).filter(|_| kinds.0 != kinds.1) else {
            return check_types(self, left, right, criteria).map(|()| (first, second));
        };
        let cast = |value| Expression::Cast {
            value: Box::new(value),
            kind: kind.clone(),
        };
        Ok((cast(first), cast(second)))
    }

    /// Returns [`StreamJoin::reach_ms`]. Where the conditions set no limit, the retention does.
    fn reach(
        &self,
        conditions: &[Expression],
        left: &[TimeColumn],
        right: &[TimeColumn],
    ) -> Result<[Option<i64>; 2]> {
        let options = &self.names.options;
        let within = self.join.within;
        if within.is_some() {
            check_within(self, (SourceKind::Stream, SourceKind::Stream))?;
        }

        let reach = [
            (left, right, within.map(|it| it.after)),
            (right, left, within.map(|it| it.before)),
        ]
        .map(|(own, other, given)| {
            let limit = |(smaller, larger)| {
                Some(time_of(larger, own)?.latest - time_of(smaller, other)?.earliest)
            };
            conditions
                .iter()
                .flat_map(orderings)
                .filter_map(limit)
                .chain(given.map(|it| it.milliseconds()))
                .min()
        });

        if reach.contains(&None) && !options.has_retention {
            let hint = format!(
                "Or limit the event times in ON from both sides: b.ROWTIME BETWEEN a.ROWTIME AND \
                 a.ROWTIME + 60000. Or {SET_RETENTION}"
            );
            return Err(Error::new(NEEDS_WITHIN).advise(&hint));
        }

        let reach = reach.map(|reach| reach.or(options.retention_ms));
        let waits = |side: usize, kind| {
            reach[side].is_none() && [kind, JoinKind::Full].contains(&self.join.kind)
        };
        if waits(0, JoinKind::Left) || waits(1, JoinKind::Right) {
            return Err(Error::new(NEEDS_WITHIN).advise(
                "An outer join must know when a row can get no partner any more. Limit the event \
                 times in ON, or the retention.",
            ));
        }
        Ok(reach)
    }

    /// Returns the key that the result gets if the query selects it: that of the join, without the
    /// bounds of windows.
    fn suggested_key(&self, left: &Side, keys: &[Criteria]) -> Vec<KeyColumn> {
        let times = time_columns(&left.stage.step);
        let keys = keys
            .iter()
            .filter(|criteria| time_of(&self.names.internal(&criteria.left), &times).is_none());
        keys.map(|criteria| KeyColumn {
            name: criteria.shown(),
            equal: self.equal(left, criteria),
        })
        .collect()
    }

    /// Leaves out the columns of a side that no clause of the query reads.
    fn input(&self, side: Side, name: &str) -> OperatorInput<'_> {
        let query = self.query;
        let mut unread = Vec::new();
        let parts: Vec<&Expression> = query
            .selected_values()
            .chain(query.clause_values())
            .flat_map(Expression::parts)
            .collect();

        for alias in &self.names.sources {
            let is_own = |source: &Option<String>| {
                source.as_ref().is_none_or(|source| *source == alias.name)
            };
            let has_star = query
                .select
                .iter()
                .any(|item| matches!(item, SelectItem::All { source, .. } if is_own(source)));

            for column in alias.columns() {
                let is_in_star = !is_system_column(&column.name)
                    || alias.subquery.is_some()
                    || query.partition_by.is_some();
                let reads = |part: &&Expression| match part {
                    Expression::Column { source, name, .. } => {
                        is_own(source) && *name == column.name
                    }
                    // COUNT(*) counts this column.
                    Expression::Call(call) => call.arguments.is_empty() && column.name == "ROWTIME",
                    _ => false,
                };
                if !((has_star && is_in_star) || parts.iter().any(reads)) {
                    unread.push(self.names.internal_name(&alias.name, &column.name));
                }
            }
        }

        OperatorInput::new(
            side.stage,
            &format!("{}/{name}", self.context),
            &|name| unread.iter().all(|it| it != name),
            self.functions,
        )
    }

    fn operated(
        &self,
        left: OperatorInput<'_>,
        right: OperatorInput<'_>,
        operator: Operator,
        expressions: Vec<Expression>,
    ) -> Result<Stage> {
        let mut left = left.finish()?;
        let right = right.finish()?;
        left.columns.extend(right.columns);
        let both = Stage {
            step: Step::union(format!("{}/Sides", self.context), left.step, right.step),
            ..left
        };
        Ok(both.operated(
            &self.context,
            Operator {
                window: None,
                ..operator
            },
            expressions,
            Vec::new(),
        ))
    }
}

/// Returns the pairs of which a condition says that the first is not larger than the second.
fn orderings(condition: &Expression) -> Vec<(&Expression, &Expression)> {
    match condition {
        Expression::Between { value, from, to } => vec![(&**from, &**value), (&**value, &**to)],
        Expression::Comparison {
            operator,
            left,
            right,
            ..
        } => match operator {
            Comparison::Less | Comparison::LessOrEqual => vec![(&**left, &**right)],
            Comparison::Greater | Comparison::GreaterOrEqual => vec![(&**right, &**left)],
            Comparison::Equal => vec![(&**left, &**right), (&**right, &**left)],
            Comparison::NotEqual | Comparison::DistinctFrom => Vec::new(),
        },
        _ => Vec::new(),
    }
}

/// Whether each change of a table is one record of a topic. Aggregates and joins leave versions
/// out.
fn has_versions(table: &Step) -> bool {
    match table {
        Step::TableSource(_) => true,
        Step::TableSelect(_) | Step::TableFilter(_) => has_versions(table.inputs()[0]),
        _ => table
            .operator()
            .is_some_and(|(it, _)| matches!(it.kind, OperatorKind::LastRow)),
    }
}
