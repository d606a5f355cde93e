//! Pure: the columns that a target must have, and the way there from earlier ones. Targets store
//! these types as JSON.

use serde::{Deserialize, Serialize};
use sql_values::{Type, data::MODIFIER_OFFSET, shape::Shape};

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
    /// The positions of its key's columns. Only events can have none.
    pub key: Vec<usize>,
    /// The names that it had before its source's database renamed it. No other
    /// table has one of them now. A target can move its copy from there.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_names: Vec<String>,
}

/// A column of a [`TableLayout`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TargetColumn {
    /// It stays when the column is renamed.
    pub id: u32,
    /// Its name.
    pub name: String,
    /// Its type in the original.
    #[serde(rename = "type_name")]
    pub column_type: ColumnType,
    /// PostgreSQL's type modifier, or -1.
    pub modifier: i32,
    /// PostgreSQL's text of its value in the rows that are older than the column.
    pub missing_value: Option<String>,
    /// The structure that a lake gets for a `jsonb`. Its values then have the form for that shape.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shape: Option<Shape>,
}

/// A type of PostgreSQL. It is stored as its name in `pg_type`, which for an array begins with `_`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum ColumnType {
    /// A type that SQL has.
    Sql(Type),
    /// The name of a type that only the source's database has, such as `inet`. Its values are text.
    Foreign(String),
}

impl Default for ColumnType {
    fn default() -> Self {
        Self::Sql(Type::Text)
    }
}

impl From<String> for ColumnType {
    fn from(name: String) -> Self {
        Type::from_name(&name).map_or(Self::Foreign(name), Self::Sql)
    }
}

impl From<ColumnType> for String {
    fn from(column_type: ColumnType) -> Self {
        match column_type {
            ColumnType::Sql(kind) => kind.name(),
            ColumnType::Foreign(name) => name,
        }
    }
}

impl ColumnType {
    /// Returns its name, or that of its elements if it is an array.
    pub fn base_name(&self) -> &str {
        match self {
            Self::Sql(kind) => kind.base_name(),
            Self::Foreign(name) => name.trim_start_matches('_'),
        }
    }

    /// Whether it is an array.
    pub fn is_array(&self) -> bool {
        match self {
            Self::Sql(kind) => kind.is_array(),
            Self::Foreign(name) => name.starts_with('_'),
        }
    }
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

    /// Makes the columns with these names its key. Fails with a name that it lacks.
    pub fn choose_key<'a>(&mut self, names: &'a [String]) -> Result<(), &'a str> {
        let position = |name: &'a String| {
            let found = self.columns.iter().position(|it| it.name == *name);
            found.ok_or(name.as_str())
        };
        self.key = names.iter().map(position).collect::<Result<_, _>>()?;
        Ok(())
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
            if !old.has_type_of(new) {
                steps.push(old.widens_to(new).then_some(Alteration::Widen(old, new))?);
            }
        }

        steps.extend(added);
        Some(steps)
    }
}

impl TargetColumn {
    /// Returns the type of its values.
    pub fn kind(&self) -> Type {
        match self.column_type {
            ColumnType::Sql(kind) => kind,
            ColumnType::Foreign(_) => Type::Text,
        }
    }

    /// Whether both have the same type, with the same modifier.
    pub fn has_type_of(&self, other: &Self) -> bool {
        self.column_type == other.column_type && self.modifier == other.modifier
    }

    /// Returns the precision and the scale of a `numeric` that declares them.
    pub fn digits(&self) -> Option<(i32, i32)> {
        let packed = self.modifier - MODIFIER_OFFSET;
        let precision = packed >> 16;
        let scale = packed & 0xffff;
        // Few targets have a scale that is negative, or above the precision.
        (self.element_kind() == Type::Numeric && packed >= 0 && scale <= precision)
            .then_some((precision, scale))
    }

    /// Returns the maximum length of a `varchar` or a `char` that declares one.
    pub fn length(&self) -> Option<i32> {
        let length = self.modifier - MODIFIER_OFFSET;
        (matches!(self.element_kind(), Type::Varchar | Type::Bpchar) && length > 0)
            .then_some(length)
    }

    fn element_kind(&self) -> Type {
        self.kind().element().unwrap_or(self.kind())
    }

    fn widens_to(&self, new: &Self) -> bool {
        let (&ColumnType::Sql(old_kind), &ColumnType::Sql(new_kind)) =
            (&self.column_type, &new.column_type)
        else {
            return false;
        };

        match (old_kind, new_kind) {
            (Type::Int2, Type::Int4)
            | (Type::Int2 | Type::Int4, Type::Int8)
            | (Type::Varchar, Type::Text) => true,
            (Type::Varchar, Type::Varchar) => {
                new.modifier < 0 || (0..new.modifier).contains(&self.modifier)
            }
            (Type::Numeric, Type::Numeric) => self.digits().zip(new.digits()).is_some_and(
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
            column_type: type_name.to_owned().into(),
            modifier: -1,
            ..TargetColumn::default()
        });
        TableLayout {
            columns: columns.collect(),
            key: vec![0],
            ..TableLayout::default()
        }
    }

    #[test]
    fn a_stored_column_keeps_the_name_of_its_type() {
        for (name, kind) in [
            ("int4", Type::Int4),
            ("_numeric", Type::Array(&Type::Numeric)),
            ("_inet", Type::Text),
        ] {
            let stored = serde_json::json!({
                "id": 1, "name": "a", "type_name": name, "modifier": -1, "missing_value": null
            });
            let column = TargetColumn::deserialize(&stored).unwrap();
            assert_eq!(column.kind(), kind);
            assert_eq!(serde_json::json!(column), stored);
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
