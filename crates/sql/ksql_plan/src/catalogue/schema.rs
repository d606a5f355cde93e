//! The columns of a source or of an intermediate step.
use crate::text::{Column, ColumnRole, Field, Location, SqlType, parse_columns, quoted};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::fmt;

/// Columns that every record has, with their types.
pub const PSEUDO_COLUMNS: [(&str, SqlType); 3] = [
    ("ROWTIME", SqlType::Bigint),
    ("ROWPARTITION", SqlType::Integer),
    ("ROWOFFSET", SqlType::Bigint),
];

/// Columns that records with a window have besides.
pub const WINDOW_BOUNDS: [(&str, SqlType); 2] = [
    ("WINDOWSTART", SqlType::Bigint),
    ("WINDOWEND", SqlType::Bigint),
];

/// Whether this is the name of a pseudocolumn or of a window bound.
pub fn is_system_column(name: &str) -> bool {
    PSEUDO_COLUMNS
        .iter()
        .chain(&WINDOW_BOUNDS)
        .any(|(system, _)| *system == name)
}

/// Columns in order. Keys of streams and of tables are both of the role `Key`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Schema(pub Vec<Column>);

impl Schema {
    /// A schema of columns as a statement declares them.
    pub fn of(columns: Vec<Column>) -> Self {
        let normal = |mut column: Column| {
            if column.role == ColumnRole::PrimaryKey {
                column.role = ColumnRole::Key;
            }
            column
        };
        Self(columns.into_iter().map(normal).collect())
    }

    /// Appends a column.
    pub fn push(&mut self, name: impl Into<String>, kind: SqlType, role: ColumnRole) {
        self.0.push(Column {
            name: name.into(),
            kind,
            role,
            at: Location::default(),
        });
    }

    /// Returns the key columns.
    pub fn key(&self) -> impl Iterator<Item = &Column> {
        self.0
            .iter()
            .filter(|column| column.role == ColumnRole::Key)
    }

    /// The columns that are in a record's value.
    pub fn value(&self) -> impl Iterator<Item = &Column> {
        self.0
            .iter()
            .filter(|column| column.role == ColumnRole::Value)
    }

    /// Returns the columns that come from record headers.
    pub fn headers(&self) -> impl Iterator<Item = &Column> {
        self.0
            .iter()
            .filter(|column| matches!(column.role, ColumnRole::Headers(_)))
    }

    /// Returns the column with this name.
    pub fn column(&self, name: &str) -> Option<&Column> {
        self.0.iter().find(|column| column.name == name)
    }

    /// Whether a key column has this name.
    pub fn is_key(&self, name: &str) -> bool {
        self.key().any(|column| column.name == name)
    }

    /// What expressions can read of a record: values, headers, what every record has, and the key.
    pub fn processing(&self, windowed: bool) -> Self {
        let mut schema = Self(self.key().cloned().collect());
        for column in self.value().chain(self.headers()) {
            schema.push(&column.name, column.kind.clone(), ColumnRole::Value);
        }
        let bounds = WINDOW_BOUNDS.iter().filter(|_| windowed);
        for (name, kind) in PSEUDO_COLUMNS.iter().chain(bounds) {
            schema.push(*name, kind.clone(), ColumnRole::Value);
        }
        for column in self.key() {
            schema.push(&column.name, column.kind.clone(), ColumnRole::Value);
        }
        schema
    }

    /// The key columns as fields.
    pub fn key_fields(&self) -> Vec<Field> {
        self.key()
            .map(|column| Field {
                name: column.name.clone(),
                kind: column.kind.clone(),
            })
            .collect()
    }

    /// The value columns as fields.
    pub fn fields(&self) -> Vec<Field> {
        self.value()
            .map(|column| Field {
                name: column.name.clone(),
                kind: column.kind.clone(),
            })
            .collect()
    }
}

/// One column as ksqlDB writes schemas.
pub(super) fn column(column: &Column) -> String {
    let role = match &column.role {
        ColumnRole::Value => String::new(),
        ColumnRole::Key | ColumnRole::PrimaryKey => " KEY".to_owned(),
        ColumnRole::Headers(None) => " HEADERS".to_owned(),
        ColumnRole::Headers(Some(key)) => format!(" HEADER('{}')", key.replace('\'', "''")),
    };
    format!("{} {}{role}", quoted(&column.name), column.kind)
}

impl fmt::Display for Schema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.iter().map(column).collect::<Vec<_>>().join(", "))
    }
}

impl Serialize for Schema {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Schema {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        parse_columns(&text)
            .map(Self::of)
            .map_err(|error| de::Error::custom(error.message))
    }
}
