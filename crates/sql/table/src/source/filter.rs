//! Pure: decides which rows of a table a source takes.
//!
//! The source does that itself. A row filter in its publication would make PostgreSQL refuse the
//! application's updates, and MySQL has none.

use crate::{Cell, Description, Error, Result};
use sql_values::{SqlState, Type, Value, Zone, choice::RowCondition};

/// It has the position and the type of each column.
type Bound = RowCondition<(usize, Type), Value>;

/// A condition for the rows of one description.
#[derive(Clone, Debug)]
pub struct RowFilter {
    condition: Bound,
    utc: Zone,
}

/// In this order, `AND` is the minimum and `OR` the maximum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Truth {
    False,
    Null,
    /// It depends on a value that the log has left out.
    Open,
    True,
}

impl RowFilter {
    /// Fails if a column is missing, or a constant does not have its column's type.
    pub fn new(condition: &RowCondition, description: &Description) -> Result<Self> {
        let utc = Zone::utc();
        let condition = bind(condition, description, &utc).map_err(Error::Host)?;
        Ok(Self { condition, utc })
    }

    /// Whether a row is left out, whatever its unchanged cells have.
    pub(super) fn rejects(&self, cells: &[Cell<'_>]) -> Result<bool> {
        Ok(self.truth(&self.condition, cells, false)? < Truth::Open)
    }

    /// A negation moves to the leaves, where it cannot turn an open result into a certain one.
    fn truth(&self, condition: &Bound, cells: &[Cell<'_>], is_negated: bool) -> Result<Truth> {
        let holds = match condition {
            Bound::Not(inner) => return self.truth(inner, cells, !is_negated),
            Bound::And(parts) | Bound::Or(parts) => {
                let mut truths = parts.iter().map(|it| self.truth(it, cells, is_negated));
                return if matches!(condition, Bound::And(_)) == is_negated {
                    truths.try_fold(Truth::False, |all, it| Ok(all.max(it?)))
                } else {
                    truths.try_fold(Truth::True, |all, it| Ok(all.min(it?)))
                };
            }
            Bound::IsNull((position, _)) => matches!(cells[*position], Cell::Null),
            Bound::Compare((position, kind), comparison, constant) => match &cells[*position] {
                Cell::Null => return Ok(Truth::Null),
                Cell::Unchanged => return Ok(Truth::Open),
                Cell::Text(text) => {
                    // The parser's error would quote a row that may be left out.
                    let value =
                        parse(text, *kind, &self.utc).map_err(|_| Error::UnreadableCondition)?;
                    comparison.holds(value.cmp(constant))
                }
            },
        };
        Ok(if holds == is_negated {
            Truth::False
        } else {
            Truth::True
        })
    }
}

fn bind(condition: &RowCondition, table: &Description, utc: &Zone) -> sql_values::Result<Bound> {
    let bind_all = |parts: &[RowCondition]| -> sql_values::Result<Vec<Bound>> {
        parts.iter().map(|it| bind(it, table, utc)).collect()
    };
    let find = |name: &str| match table.columns.iter().position(|it| it.name == name) {
        Some(position) => Ok((position, table.columns[position].kind())),
        None => Err(sql_values::Error::new(
            SqlState::UNDEFINED_COLUMN,
            format!("the column \"{name}\" does not exist, or is left out"),
        )),
    };

    Ok(match condition {
        RowCondition::And(parts) => Bound::And(bind_all(parts)?),
        RowCondition::Or(parts) => Bound::Or(bind_all(parts)?),
        RowCondition::Not(inner) => Bound::Not(Box::new(bind(inner, table, utc)?)),
        RowCondition::IsNull(name) => Bound::IsNull(find(name)?),
        RowCondition::Compare(name, comparison, text) => {
            let (position, kind) = find(name)?;
            // MySQL's booleans are small integers.
            let text = match (kind, text.as_str()) {
                (Type::Int2, "true") => "1",
                (Type::Int2, "false") => "0",
                (_, text) => text,
            };
            Bound::Compare((position, kind), *comparison, parse(text, kind, utc)?)
        }
    })
}

fn parse(text: &str, kind: Type, utc: &Zone) -> sql_values::Result<Value> {
    match kind {
        Type::Bpchar => Value::parse(text.trim_end_matches(' '), kind, utc),
        _ => Value::parse(text, kind, utc),
    }
}
