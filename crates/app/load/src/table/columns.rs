//! Decides on the name and the type that each column of a file has in its table.

use crate::{
    Column, Error, Observer, Options, Plan, Result, Source, options::NamedType, survey::position,
};
use file_io::format::codec::split_ending;
use ksql_plan::text::SqlType;
use query::Type;
use schema::infer::{Ambiguity, ColumnSurvey, ColumnType};
use serde::Deserialize;
use serde_json::{Value, json};

/// The server's description of a table. A new one has no columns.
#[derive(Clone, Debug, Default, Deserialize)]
pub(crate) struct ExistingTable {
    columns: Vec<ExistingColumn>,
    key: Vec<String>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ExistingColumn {
    name: String,
    #[serde(rename = "type")]
    kind: Type,
    /// Whether it has never had a value, and so takes any type.
    is_untyped: bool,
}

/// What a column of the file is in the table.
#[derive(Clone, Debug)]
pub(crate) struct StoredColumn {
    pub name: String,
    pub kind: Type,
    pub is_key: bool,
    previous: Option<Type>,
    /// Whether nothing speaks for the type, so that a later file may choose it.
    is_open: bool,
}

impl ExistingTable {
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.columns.iter().map(|it| it.name.as_str())
    }

    pub(crate) fn find(&self, column: &Column) -> Option<&ExistingColumn> {
        let name = name_in_table(column);
        let named = |name: &str| self.columns.iter().find(|it| it.name == name);
        let exact = named(&column.field).or_else(|| named(&name));
        if column.has_namesake {
            return exact;
        }

        exact.or_else(|| {
            self.columns
                .iter()
                .find(|it| it.name.eq_ignore_ascii_case(&name))
        })
    }
}

impl ExistingColumn {
    /// Whether the server reads the values of a type that a file declares with their meaning.
    pub(crate) fn takes(&self, declared: &SqlType) -> bool {
        match self.kind {
            _ if self.is_number() => declared.is_numeric(),
            Type::Date | Type::Timestamp | Type::TimestampTz => {
                matches!(declared, SqlType::Date | SqlType::Timestamp)
            }
            Type::Time => *declared == SqlType::Time,
            Type::Bool => *declared == SqlType::Boolean,
            _ => true,
        }
    }

    fn is_number(&self) -> bool {
        matches!(
            self.kind,
            Type::Int2 | Type::Int4 | Type::Int8 | Type::Numeric | Type::Float4 | Type::Float8
        )
    }

    /// Returns the type with which a later file's cells are read, or asks if they are of another.
    pub(crate) fn reading(
        &self,
        field: &str,
        cells: &ColumnSurvey,
        is_text_of_sheet: bool,
        options: &Options,
    ) -> Result<Option<NamedType>> {
        use ColumnType::{Boolean, Date, Number, Time, Timestamp};
        use NamedType::Exact;

        let found = match cells.column_type() {
            Err(Ambiguity::Code(_)) => Some(Number),
            found => found.ok(),
        };
        let holds_all = cells.infinities == 0 || matches!(self.kind, Type::Float4 | Type::Float8);
        let (reading, word, fits) = match self.kind {
            _ if self.is_untyped => return Ok(None),
            _ if self.is_number() => (
                NamedType::Number,
                "number",
                found == Some(Number) && holds_all,
            ),
            Type::Date if found != Some(Timestamp) => {
                (Exact(SqlType::Date), "date", found == Some(Date))
            }
            Type::Date | Type::Timestamp | Type::TimestampTz => (
                Exact(SqlType::Timestamp),
                "timestamp",
                matches!(found, Some(Date | Timestamp)),
            ),
            Type::Time => (Exact(SqlType::Time), "time", found == Some(Time)),
            Type::Bool => (Exact(SqlType::Boolean), "boolean", found == Some(Boolean)),
            // The server reads the text of any other type.
            _ => (Exact(SqlType::String), "text", true),
        };

        // The items 1.1 and 1.10 would become one number, and neither would count as an odd cell.
        let may_merge_codes = is_text_of_sheet && self.is_number();
        let is_settled = fits || options.empties_odd_cells.is_some();
        if cells.values == 0 || (is_settled && !may_merge_codes) {
            return Ok(Some(reading));
        }

        let example = match cells.column_type() {
            Err(Ambiguity::Type(example, ..)) => {
                format!(", such as `{}` in line {}", example.text, example.line)
            }
            _ if may_merge_codes => ", which the workbook stores as text".to_owned(),
            _ => String::new(),
        };
        Err(Error::question(
            format!(
                "the table has {field} as {}, but this file has other values there{example}",
                self.kind
            ),
            "type",
            &[
                (&format!("{field}=text"), "change the column to text"),
                (&format!("{field}={word}"), "convert those that fit"),
            ],
        ))
    }
}

impl Plan {
    /// Reads the whole file for a table that does not exist, without asking a server.
    pub fn for_new_table(
        source: &Source,
        options: &Options,
        observer: &mut dyn Observer,
    ) -> Result<Self> {
        Self::for_table(source, options, &ExistingTable::default(), observer)
    }

    pub(super) fn for_table(
        source: &Source,
        options: &Options,
        table: &ExistingTable,
        observer: &mut dyn Observer,
    ) -> Result<Self> {
        if options.time.is_some() || options.existing.is_some() || options.follows {
            return Err(Error::Invalid(
                "--time, --existing and --follow are only for streams".to_owned(),
            ));
        }

        let reading = Options {
            key: None,
            table: Some(table.clone()),
            ..options.clone()
        };
        let mut plan = Self::new(source, &reading, observer)?;
        plan.name.make_ascii_lowercase();
        plan.table_key = match &options.key {
            Some(names) => plan.key_columns(names)?,
            None => Vec::new(),
        };

        let mut missing = Vec::from_iter(table.names());
        for (index, column) in plan.columns.iter_mut().enumerate() {
            let stored = place(column, table, plan.table_key.contains(&index));
            missing.retain(|name| *name != stored.name);
            column.stored = Some(stored);
        }
        if !missing.is_empty() {
            plan.notes.push(format!(
                "this file lacks these columns of the table: {}",
                missing.join(", ")
            ));
        }

        plan.check_any_row_fits()?;
        Ok(plan)
    }

    /// Returns the name under which a table keeps the rows of this file.
    pub fn file_name(&self) -> String {
        let (name, _) = split_ending(&self.source.name);
        match (&self.options.file_name, &self.options.sheet) {
            (Some(chosen), _) => chosen.clone(),
            (None, Some(sheet)) if self.source.is_sheet => format!("{name}#{sheet}"),
            (None, _) => name.to_owned(),
        }
    }

    /// Returns the first line of the upload.
    pub(super) fn table_header(&self) -> Value {
        let stored = Vec::from_iter(self.columns.iter().filter_map(|it| it.stored.as_ref()));
        let columns = stored.iter().map(|it| {
            json!({
                "name": it.name,
                "type": (!it.is_open).then(|| it.kind.name()),
                "previousType": it.previous.map(Type::name),
            })
        });
        json!({
            "schema": self.options.schema(),
            "table": self.name,
            "file": self.file_name(),
            "columns": Vec::from_iter(columns),
            "key": Vec::from_iter(self.table_key.iter().map(|it| &stored[*it].name)),
            "allowsDeletions": self.options.allows_deletions,
        })
    }

    /// Finds one column, whose name may have a comma, or else several between commas.
    fn key_columns(&self, names: &str) -> Result<Vec<usize>> {
        let fields = Vec::from_iter(self.columns.iter().map(|it| it.field.as_str()));
        match position(&fields, "key", names) {
            Ok(index) => Ok(vec![index]),
            Err(_) => names
                .split(',')
                .map(|name| position(&fields, "key", name.trim()))
                .collect(),
        }
    }
}

/// Notes in the column how it changes the table.
fn place(column: &mut Column, table: &ExistingTable, is_key: bool) -> StoredColumn {
    let existing = table.find(column);
    let kind = match existing.filter(|it| !it.is_untyped) {
        Some(existing) => widened(existing.kind, column),
        None => own_type(column),
    };

    match existing {
        Some(existing) if existing.is_untyped || existing.kind == kind => {}
        Some(existing) => column.notes.push(format!("was {}", existing.kind)),
        None if table.columns.is_empty() => {}
        None => column.notes.push("new in the table".to_owned()),
    }
    if column.has_bytes && kind == Type::Bytea {
        column
            .notes
            .push("bytes, which --type can read as text".to_owned());
    }

    let name = existing.map_or_else(|| name_in_table(column), |it| it.name.clone());
    StoredColumn {
        is_key: is_key || table.key.contains(&name),
        is_open: !column.has_values && !column.is_named,
        previous: existing.map(|it| it.kind),
        name,
        kind,
    }
}

/// Returns the type of a new column. Written numbers keep all their digits.
fn own_type(column: &Column) -> Type {
    match column.kind {
        SqlType::Boolean => Type::Bool,
        SqlType::Integer | SqlType::Bigint => Type::Int8,
        SqlType::Double if column.is_declared || column.is_named || column.has_infinity => {
            Type::Float8
        }
        SqlType::Double | SqlType::Decimal { .. } => Type::Numeric,
        SqlType::Bytes if column.has_bytes => Type::Bytea,
        SqlType::Date => Type::Date,
        SqlType::Time => Type::Time,
        SqlType::Timestamp => Type::Timestamp,
        SqlType::Array(_) | SqlType::Map(..) | SqlType::Struct(_) => Type::Jsonb,
        _ => Type::Text,
    }
}

/// Returns the type of an existing column after this file. The server refuses one that is no wider.
fn widened(existing: Type, column: &Column) -> Type {
    match (existing, own_type(column)) {
        (Type::Int2 | Type::Int4 | Type::Int8, Type::Numeric | Type::Float8) => Type::Numeric,
        (Type::Date, Type::Timestamp) => Type::Timestamp,
        (_, Type::Text) if column.is_named => Type::Text,
        (Type::Text, own) if column.is_named => own,
        _ => existing,
    }
}

/// A plain word is in lower case, so that it needs no quotes, unless only its case sets it apart.
fn name_in_table(column: &Column) -> String {
    let member = &column.member;
    if column.has_namesake && column.field != "_file" {
        column.field.replace(char::is_control, " ")
    } else if member.eq_ignore_ascii_case("_file") {
        "_file_".to_owned()
    } else if member.chars().all(|it| it.is_alphanumeric() || it == '_') {
        member.to_ascii_lowercase()
    } else {
        member.clone()
    }
}
