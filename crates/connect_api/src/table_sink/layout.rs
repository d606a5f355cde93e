//! Pure: the columns that a target must have, and the way there from earlier ones. Targets store
//! these types as JSON.

use serde::{Deserialize, Serialize};

/// PostgreSQL adds this to the length or the digits in a type modifier.
const MODIFIER_OFFSET: i32 = 4;

/// One table of a sink.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableLayout {
    /// Its name in the target.
    pub name: String,
    /// Names the sink and its cluster. No sink changes the table of another.
    pub owner: String,
    /// The topic on which readers of its rows need their right.
    pub topic: String,
    /// The ids of columns can be compared only while this is the same.
    pub origin: String,
    /// Its columns. All but those of the key can be NULL.
    pub columns: Vec<TargetColumn>,
    /// The positions of its key's columns. There is at least one.
    pub key: Vec<usize>,
}

/// A column of a [`TableLayout`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TargetColumn {
    /// It stays when the column is renamed.
    pub id: u32,
    /// Its name.
    pub name: String,
    /// The name of its type in `pg_type`. That of an array begins with `_`.
    pub type_name: String,
    /// PostgreSQL's type modifier, or -1.
    pub modifier: i32,
    /// Its value in the rows that are older than the column.
    pub missing_value: Option<String>,
}

/// A change of a table for which no row is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Alteration<'a> {
    /// The column is gone.
    Drop(&'a TargetColumn),
    /// The first column has got the name of the second.
    Rename(&'a TargetColumn, &'a TargetColumn),
    /// The first column has got the type of the second, which holds all its values.
    Widen(&'a TargetColumn, &'a TargetColumn),
    /// The column is new, and all rows get its missing value.
    Add(&'a TargetColumn),
}

impl TableLayout {
    /// Returns the columns of its key.
    pub fn key_columns(&self) -> impl Iterator<Item = &TargetColumn> {
        self.key.iter().filter_map(|at| self.columns.get(*at))
    }

    /// Returns the steps from an earlier layout to this one, in an order that works. Returns `None`
    /// if the table must be copied again.
    pub fn alterations_from<'a>(&'a self, earlier: &'a Self) -> Option<Vec<Alteration<'a>>> {
        let key_ids = |layout: &Self| Vec::from_iter(layout.key_columns().map(|it| it.id));
        if self.origin != earlier.origin || key_ids(self) != key_ids(earlier) {
            return None;
        }

        let (kept, dropped): (Vec<_>, Vec<_>) = earlier
            .columns
            .iter()
            .partition(|old| self.columns.iter().any(|new| new.id == old.id));
        let mut steps = Vec::from_iter(dropped.into_iter().map(Alteration::Drop));
        let mut added = Vec::new();
        for new in &self.columns {
            let Some(&old) = kept.iter().find(|old| old.id == new.id) else {
                added.push(Alteration::Add(new));
                continue;
            };

            if old.name != new.name {
                // Two columns may have exchanged their names.
                if kept.iter().any(|other| other.name == new.name) {
                    return None;
                }
                steps.push(Alteration::Rename(old, new));
            }
            if (&old.type_name, old.modifier) != (&new.type_name, new.modifier) {
                steps.push(old.widens_to(new).then_some(Alteration::Widen(old, new))?);
            }
        }

        steps.extend(added);
        Some(steps)
    }
}

impl TargetColumn {
    /// Returns the name of its type, or of the elements if that is an array.
    pub fn element_type(&self) -> &str {
        self.type_name.trim_start_matches('_')
    }

    /// Returns the precision and the scale of a `numeric` that declares them.
    pub fn digits(&self) -> Option<(i32, i32)> {
        let packed = self.modifier - MODIFIER_OFFSET;
        let precision = packed >> 16;
        let scale = packed & 0xffff;
        // Few targets have a scale that is negative, or above the precision.
        (self.element_type() == "numeric" && packed >= 0 && scale <= precision)
            .then_some((precision, scale))
    }

    /// Returns the maximum length of a `varchar` or a `char` that declares one.
    pub fn length(&self) -> Option<i32> {
        let length = self.modifier - MODIFIER_OFFSET;
        (matches!(self.element_type(), "varchar" | "bpchar") && length > 0).then_some(length)
    }

    fn widens_to(&self, new: &Self) -> bool {
        match (self.type_name.as_str(), new.type_name.as_str()) {
            ("int2", "int4") | ("int2" | "int4", "int8") | ("varchar", "text") => true,
            ("varchar", "varchar") => {
                new.modifier < 0 || (0..new.modifier).contains(&self.modifier)
            }
            ("numeric", "numeric") => self.digits().zip(new.digits()).is_some_and(
                |((old_precision, old_scale), (precision, scale))| {
                    scale >= old_scale && precision - scale >= old_precision - old_scale
                },
            ),
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout(columns: &[(u32, &str, &str)]) -> TableLayout {
        let columns = columns.iter().map(|&(id, name, type_name)| TargetColumn {
            id,
            name: name.to_owned(),
            type_name: type_name.to_owned(),
            modifier: -1,
            missing_value: None,
        });
        TableLayout {
            columns: columns.collect(),
            key: vec![0],
            ..TableLayout::default()
        }
    }

    #[test]
    fn a_name_is_free_before_another_column_takes_it() {
        let old = layout(&[(1, "id", "int4"), (2, "a", "text"), (3, "b", "text")]);
        let new = layout(&[(1, "id", "int4"), (4, "a", "text"), (2, "b", "text")]);
        let expected = vec![
            Alteration::Drop(&old.columns[2]),
            Alteration::Rename(&old.columns[1], &new.columns[2]),
            Alteration::Add(&new.columns[1]),
        ];
        assert_eq!(new.alterations_from(&old), Some(expected));
    }

    #[test]
    fn another_key_a_narrower_type_and_exchanged_names_need_a_copy() {
        let old = layout(&[(1, "id", "int4"), (2, "a", "int8")]);
        for columns in [
            [(2, "a", "int8"), (1, "id", "int4")],
            [(1, "id", "int4"), (2, "a", "int4")],
            [(1, "a", "int4"), (2, "id", "int8")],
        ] {
            assert_eq!(layout(&columns).alterations_from(&old), None);
        }
    }
}
