//! Which expressions a join compares.
use super::names::{Names, with_times};
use crate::text::{Comparison, Error, Expression, Location};

/// The two sides of one equality in a join's condition.
#[derive(Clone, Debug)]
pub(crate) struct Criteria {
    /// About a source to the left of the join.
    pub left: Expression,
    /// About the source that is joined.
    pub right: Expression,
    /// Whether the statement has the right side first.
    pub is_flipped: bool,
}

impl Criteria {
    /// Puts what belongs to the left and the right side into the order of the statement.
    pub(crate) fn as_written<T>(&self, left: T, right: T) -> (T, T) {
        if self.is_flipped {
            (right, left)
        } else {
            (left, right)
        }
    }

    pub(crate) fn equality(&self) -> Expression {
        let left = Box::new(self.left.clone());
        let right = Box::new(self.right.clone());
        Expression::Comparison {
            operator: Comparison::Equal,
            left,
            right,
            at: Location::default(),
        }
    }

    pub(crate) fn shown(&self) -> String {
        let (first, second) = self.as_written(&self.left, &self.right);
        format!("{first} = {second}")
    }
}

/// Returns the conditions that AND combines.
pub(crate) fn conjuncts(condition: &Expression) -> Vec<&Expression> {
    let mut pending = vec![condition];
    let mut all = Vec::new();
    while let Some(part) = pending.pop() {
        match part {
            Expression::Logical {
                or: false,
                left,
                right,
                ..
            } => pending.extend([&**right, &**left]),
            _ => all.push(part),
        }
    }
    all
}

/// Returns the sources whose columns an expression reads.
pub(crate) fn sources_of(expression: &Expression) -> Vec<String> {
    let mut sources: Vec<String> = Vec::new();
    expression.walk(&mut |part| {
        if let Expression::Column {
            source: Some(source),
            ..
        } = part
            && !sources.contains(source)
        {
            sources.push(source.clone());
        }
    });
    sources
}

/// The equalities between the two sides of a join, of which there is at least one, and the rest of
/// its condition.
pub(crate) type JoinCondition = (Vec<Criteria>, Vec<Expression>);

/// Splits the condition of joining the source `right`.
pub(crate) fn criteria(
    on: &Expression,
    right: &str,
    names: &Names,
) -> Result<JoinCondition, Error> {
    let on = names.qualified(on, "JOIN ON", &[])?;
    let mut all = Vec::<Criteria>::new();
    let mut rest = Vec::new();
    let mut refusal = None;
    for part in conjuncts(&on) {
        if let Expression::Comparison {
            operator: Comparison::Equal,
            left: first,
            right: second,
            at,
        } = part
        {
            match equality(part, (first, second), right, names) {
                Ok(next)
                    if all
                        .iter()
                        .any(|known| known.left == next.left && known.right == next.right) =>
                {
                    let hint = format!(
                        "Equalities must differ, and {} stands there twice.",
                        next.shown()
                    );
                    return Err(several_conditions(&on).advise(&hint));
                }
                Ok(next) => {
                    all.push(next);
                    continue;
                }
                Err(error) => refusal = refusal.or(Some(error.at(*at))),
            }
        }
        rest.push(with_times(part)?);
    }

    if !all.is_empty() {
        return Ok((all, rest));
    }
    let error = match &on {
        Expression::Comparison { .. } => Error::new("Only equality join criteria is supported."),
        Expression::Logical { left, right, .. } if is_equality(left) && is_equality(right) => {
            several_conditions(&on)
        }
        _ => Error::new(format!("Unsupported join expression: {on}")),
    };
    Err(refusal.unwrap_or_else(|| {
        error.advise("A join needs an equality between its sides. Add other conditions with AND.")
    }))
}

fn is_equality(condition: &Expression) -> bool {
    matches!(
        condition,
        Expression::Comparison {
            operator: Comparison::Equal,
            ..
        }
    )
}

fn several_conditions(on: &Expression) -> Error {
    Error::new(format!(
        "Invalid join condition: joins on multiple conditions are not yet supported. Got {on}."
    ))
}

/// Checks that sources with these names have windows that can be equal, or none.
fn check_windows(first: &str, second: &str, names: &Names) -> Result<(), Error> {
    let window = |name: &str| {
        let alias = names.sources.iter().find(|alias| alias.name == name)?;
        Some(format!("{:?}", alias.source.window?.kind).to_uppercase())
    };
    match (window(first), window(second)) {
        (None, None) => Ok(()),
        (Some(left), Some(right)) if (left == "SESSION") == (right == "SESSION") => Ok(()),
        (Some(left), Some(right)) => Err(Error::new(format!(
            "Incompatible windowed sources.\nLeft source: {left}\nRight source: {right}\nSession windowed sources can only \
             be joined to other session windowed sources, and may still not result in expected behaviour as session bounds \
             must be an exact match for the join to work\nHopping and tumbling windowed sources can only be joined to other \
             hopping and tumbling windowed sources"
        ))),
        (left, right) => Err(Error::new(format!(
            "Can not join windowed source to non-windowed source.\n`{first}` is {} windowed\n`{second}` is {} windowed",
            left.as_deref().unwrap_or("not"),
            right.as_deref().unwrap_or("not")
        ))),
    }
}

fn equality(
    on: &Expression,
    (first, second): (&Expression, &Expression),
    right: &str,
    names: &Names,
) -> Result<Criteria, Error> {
    let source = |side: &Expression| match sources_of(side).as_slice() {
        [only] => Ok(only.clone()),
        _ => Err(Error::new(format!(
            "Invalid comparison expression '{side}' in join '{on}'. Each side of the join \
             comparision must contain references from exactly one source."
        ))),
    };

    let first_source = source(first)?;
    let second_source = source(second)?;
    if first_source == second_source {
        return Err(Error::new(format!(
            "Each side of the join must reference exactly one source and not the same source. \
             Left side references `{first_source}` and right references `{second_source}`"
        )));
    }

    check_windows(&first_source, &second_source, names)?;
    if second_source == right {
        Ok(Criteria {
            left: first.clone(),
            right: second.clone(),
            is_flipped: false,
        })
    } else if first_source == right {
        Ok(Criteria {
            left: second.clone(),
            right: first.clone(),
            is_flipped: true,
        })
    } else {
        Err(Error::new(format!(
            "A join criteria is expected to reference the source (`{right}`) in the FROM clause, \
             instead the right source references `{second_source}` and the left source references \
             `{first_source}`"
        )))
    }
}
