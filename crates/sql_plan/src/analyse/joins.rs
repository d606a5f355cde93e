//! Which expressions a join compares.
use super::names::Names;
use crate::text::{Comparison, Error, Expression};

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
        if self.is_flipped { (right, left) } else { (left, right) }
    }

    pub(crate) fn shown(&self) -> String {
        let (first, second) = self.as_written(&self.left, &self.right);
        format!("{first} = {second}")
    }
}

/// Splits the condition of joining the source `right` into its equalities.
pub(crate) fn criteria(on: &Expression, right: &str, names: &Names) -> Result<Vec<Criteria>, Error> {
    let on = names.qualified(on, "JOIN ON", &[])?;
    let (mut pending, mut all) = (vec![&on], Vec::<Criteria>::new());
    let hint =
        || Some("ON takes equalities with AND between them. Put other conditions into WHERE.".to_owned());
    while let Some(part) = pending.pop() {
        match part {
            Expression::Logical { or: false, left, right, .. } => pending.extend([&**right, &**left]),
            Expression::Comparison { operator: Comparison::Equal, left: first, right: second, at } => {
                let next = equality(part, (first, second), right, names).map_err(|error| error.at(*at))?;
                if all.iter().any(|known| known.left == next.left && known.right == next.right) {
                    let hint = format!("Equalities must differ, and {} stands there twice.", next.shown());
                    return Err(several_conditions(&on).advise(&hint));
                }
                all.push(next);
            }
            Expression::Comparison { .. } if *part == on => {
                return Err(Error::new("Only equality join criteria is supported.").hint(hint()));
            }
            Expression::Logical { left, right, .. } if is_equality(left) && is_equality(right) => {
                return Err(several_conditions(&on).hint(hint()));
            }
            _ => return Err(Error::new(format!("Unsupported join expression: {on}")).hint(hint())),
        }
    }
    Ok(all)
}

fn is_equality(condition: &Expression) -> bool {
    matches!(condition, Expression::Comparison { operator: Comparison::Equal, .. })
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
    let source = |side: &Expression| {
        let mut sources: Vec<String> = Vec::new();
        side.walk(&mut |part| {
            if let Expression::Column { source: Some(source), .. } = part
                && !sources.contains(source)
            {
                sources.push(source.clone());
            }
        });
        match sources.as_slice() {
            [only] => Ok(only.clone()),
            _ => Err(Error::new(format!(
                "Invalid comparison expression '{side}' in join '{on}'. Each side of the join comparision must contain \
                 references from exactly one source."
            ))),
        }
    };
    let (first_source, second_source) = (source(first)?, source(second)?);
    if first_source == second_source {
        return Err(Error::new(format!(
            "Each side of the join must reference exactly one source and not the same source. Left side references \
             `{first_source}` and right references `{second_source}`"
        )));
    }
    check_windows(&first_source, &second_source, names)?;
    if second_source == right {
        Ok(Criteria { left: first.clone(), right: second.clone(), is_flipped: false })
    } else if first_source == right {
        Ok(Criteria { left: second.clone(), right: first.clone(), is_flipped: true })
    } else {
        Err(Error::new(format!(
            "A join criteria is expected to reference the source (`{right}`) in the FROM clause, instead the right source \
             references `{second_source}` and the left source references `{first_source}`"
        )))
    }
}
