//! Which joins are possible, with ksqlDB's messages for the others.
use super::{Clause, Result, Side, kind_of, when};
use crate::{
    analyse::{Criteria, JoinCondition},
    eval::widened,
    text::{Error, Expression, JoinKind, SourceKind, SqlType},
};

pub(super) const NEEDS_WITHIN: &str =
    "Stream-Stream joins must have a WITHIN clause specified. None was provided.";

/// How the rows of two sides find each other.
pub(super) struct Matching {
    /// The equalities that make the key of the join.
    pub keys: Vec<Criteria>,
    /// The conditions beyond the key of the right table.
    pub others: Vec<Expression>,
    /// Whether the left side is a table that has another key.
    pub is_foreign: bool,
}

pub(super) fn matching(
    clause: &Clause<'_>,
    left: &Side,
    right: &Side,
    (all, rest): JoinCondition,
) -> Result<Matching> {
    let kinds = (left.stage.kind, right.stage.kind);
    let got = format!(
        "Got {}.",
        all.iter()
            .map(Criteria::shown)
            .collect::<Vec<_>>()
            .join(" AND ")
    );

    let sources = sources(clause, &all[0]);
    if kinds == (SourceKind::Table, SourceKind::Stream) {
        return Err(Error::new(format!(
            "Invalid join order: table-stream joins are not supported; only stream-table joins. \
             {sources}"
        )));
    }

    if kinds == (SourceKind::Stream, SourceKind::Table) && clause.join.kind == JoinKind::Full {
        return Err(Error::new(format!(
            "Invalid join type: full-outer join not supported for stream-table join. {sources}"
        )));
    }

    let (mut keys, mut others) = if kinds.1 == SourceKind::Stream {
        (all, Vec::new())
    } else {
        by_primary_key(right, all).ok_or_else(|| {
            let rule = match kinds.0 {
                SourceKind::Stream => {
                    "stream-table joins require to join on the table's primary key"
                }
                SourceKind::Table => {
                    "table-table joins require to join on the primary key of the right input table"
                }
            };
            let hint = (right.key.len() > 1)
                .then(|| "Compare each of its key columns, with AND between them.".to_owned());
            Error::new(format!("Invalid join condition: {rule}. {got}")).hint(hint)
        })?
    };

    let is_keyed = left
        .key_of(keys.iter().map(|criteria| &criteria.left))
        .is_some();
    let is_foreign = kinds.0 == SourceKind::Table && !is_keyed;
    if is_foreign {
        check_foreign_key(clause, left, &keys[0], &sources, &got)?;
    }
    for criteria in keys.iter_mut().chain(&mut others) {
        // Two tables that are joined by their primary keys must keep them, as must windows.
        if (kinds.0 == SourceKind::Stream || is_foreign)
            && left.stage.window.is_none()
            && right.stage.window.is_none()
        {
            unify_numbers(clause, left, right, criteria)?;
        }
        check_types(clause, left, right, criteria)?;
    }

    if left.stage.window.is_some() {
        check_windowed(
            is_keyed && keys.len() == 1 && right.key_of(std::iter::once(&keys[0].right)).is_some(),
        )?;
    }

    check_within(clause, kinds)?;
    let others: Vec<Expression> = others.iter().map(Criteria::equality).chain(rest).collect();
    if !others.is_empty() && matches!(clause.join.kind, JoinKind::Right | JoinKind::Full) {
        let message = format!(
            "A {} JOIN of tables can only compare their primary keys. {got}",
            clause.join.kind
        );
        return Err(
            Error::new(message).advise("Use a LEFT JOIN, or put the other conditions into WHERE.")
        );
    }

    Ok(Matching {
        keys,
        others,
        is_foreign,
    })
}

/// Returns the sentence that names the two sources and the kind of join.
fn sources(clause: &Clause<'_>, criteria: &Criteria) -> String {
    let sources = &clause.names.sources;
    let reads = |name: &str| {
        criteria
            .left
            .any(&|part| matches!(part, Expression::Column { source: Some(source), .. } if source == name))
    };
    let left = sources
        .iter()
        .find(|alias| reads(&alias.name))
        .unwrap_or(&sources[0]);
    let kind = match clause.join.kind {
        JoinKind::Inner => "[INNER]",
        JoinKind::Left => "LEFT [OUTER]",
        JoinKind::Right => "RIGHT [OUTER]",
        JoinKind::Full => "[FULL] OUTER",
    };
    format!(
        "Got {} {kind} JOIN {}.",
        left.source.name,
        sources[clause.index + 1].source.name
    )
}

/// Splits the equalities into one for each key column of a table, and the rest.
fn by_primary_key(table: &Side, mut all: Vec<Criteria>) -> Option<(Vec<Criteria>, Vec<Criteria>)> {
    let mut keys = Vec::new();
    for column in &table.key {
        keys.push(
            all.remove(
                all.iter()
                    .position(|criteria| column.equal.contains(&criteria.right))?,
            ),
        );
    }
    Some((keys, all)).filter(|(keys, _)| !keys.is_empty())
}

fn check_foreign_key(
    clause: &Clause<'_>,
    left: &Side,
    criteria: &Criteria,
    sources: &str,
    got: &str,
) -> Result<()> {
    let nest = || Some("Put the joins before this one into a subquery.".to_owned());
    match (clause.join.kind, left.key.as_slice()) {
        (_, [key]) if clause.index > 0 && clause.names.is_key(&criteria.left) => {
            Err(Error::new(format!(
                "Cannot repartition a TABLE source. If this is a join, make sure that the criteria \
             uses the TABLE's key column {} instead of [{}]",
                key.name,
                clause.names.shown(&criteria.left)
            ))
            .hint(nest()))
        }
        (JoinKind::Full, _) => Err(Error::new(format!(
            "Invalid join type: full-outer join not supported for foreign-key table-table join. \
             {sources}"
        ))),
        _ if clause.index > 0 => Err(Error::new(format!(
            "Invalid join condition: foreign-key table-table joins are not supported as part of \
             n-way joins. {got}"
        ))
        .hint(nest())),
        (JoinKind::Right, _) => Err(Error::new(
            "RIGHT OUTER JOIN on a foreign key is not supported",
        )),
        _ => Ok(()),
    }
}

/// Gives the numbers on both sides of an equality one type. A table keeps that of its key.
fn unify_numbers(
    clause: &Clause<'_>,
    left: &Side,
    right: &Side,
    criteria: &mut Criteria,
) -> Result<()> {
    let kind = |side: &Side, value: &Expression| {
        kind_of(
            &clause.names.internal(value),
            &side.stage.columns,
            clause.functions,
        )
    };
    let kinds = (kind(left, &criteria.left)?, kind(right, &criteria.right)?);
    let Some(wider) = widened(&kinds.0, &kinds.1) else {
        return Ok(());
    };
    let cast = |value: &Expression, kind: &SqlType| Expression::Cast {
        value: Box::new(value.clone()),
        kind: kind.clone(),
    };

    if right.stage.kind == SourceKind::Stream || kinds.1 == wider {
        for (value, kind) in [
            (&mut criteria.left, &kinds.0),
            (&mut criteria.right, &kinds.1),
        ] {
            if *kind != wider {
                *value = cast(value, &wider);
            }
        }
    } else if kinds == (SqlType::Bigint, SqlType::Integer) {
        // A number that is no INTEGER equals no key, and a cast would wrap it around.
        let narrowed = cast(&criteria.left, &kinds.1);
        let fits = Criteria {
            right: narrowed.clone(),
            ..criteria.clone()
        };
        criteria.left = when(fits.equality(), narrowed);
    }
    Ok(())
}

pub(super) fn check_types(
    clause: &Clause<'_>,
    left: &Side,
    right: &Side,
    criteria: &Criteria,
) -> Result<()> {
    let kind = |side: &Side, value| {
        kind_of(
            &clause.names.internal(value),
            &side.stage.columns,
            clause.functions,
        )
    };

    let is_stream = left.stage.kind == SourceKind::Stream;
    let left = kind(left, &criteria.left)?;
    let right = kind(right, &criteria.right)?;
    if left == right {
        return Ok(());
    }

    let (first, second) = criteria.as_written(
        format!("{}{{{left}}}", criteria.left),
        format!("{}{{{right}}}", criteria.right),
    );
    let message = format!("Invalid join condition: types don't match. Got {first} = {second}.");
    if is_stream {
        return Err(
            Error::new(format!("Invalid join. Key types differ: {left} vs {right}"))
                .advise(&message),
        );
    }
    Err(Error::new(message))
}

fn check_windowed(is_on_keys: bool) -> Result<()> {
    if is_on_keys {
        return Ok(());
    }
    Err(
        Error::new("Implicit repartitioning of windowed sources is not supported.")
            .advise("Join them on their keys."),
    )
}

pub(super) fn check_within(clause: &Clause<'_>, kinds: (SourceKind, SourceKind)) -> Result<()> {
    let message = match (kinds, &clause.join.within) {
        ((_, SourceKind::Stream), None) => NEEDS_WITHIN,
        ((_, SourceKind::Stream), Some(within)) => {
            if within
                .before
                .milliseconds()
                .saturating_add(within.after.milliseconds())
                >= 0
                && within.grace.is_none_or(|grace| grace.count >= 0)
            {
                return Ok(());
            }
            "The window and the grace period of WITHIN must not be negative."
        }
        ((SourceKind::Stream, _), Some(_)) => {
            "A window definition was provided for a Stream-Table join. These joins are not \
             windowed. Please drop the window definition (ie. the WITHIN clause) and try to \
             execute your join again."
        }
        (_, Some(_)) => {
            "A window definition was provided for a Table-Table join. These joins are not \
             windowed. Please drop the window definition (i.e. the WITHIN clause) and try to \
             execute your Table-Table join again."
        }
        ((SourceKind::Stream, _), None) if clause.join.kind == JoinKind::Right => {
            "Invalid join type encountered: RIGHT [OUTER] JOIN. Right outer joins between \
             streams and tables are not supported."
        }
        _ => return Ok(()),
    };
    Err(Error::new(message))
}
