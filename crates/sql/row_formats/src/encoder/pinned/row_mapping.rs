//! Pure: matches the columns of a query with the fields of a schema.
use super::{
    conform::{Conformer, Misfit},
    shape::{Field, Shape, Shapes},
};
use query::{Column, Json, Type, Value, Zone, quote_identifier, to_json_text};
use schema::{data::Decimal, registry::Format};

#[derive(Debug)]
pub(super) struct RowMapping {
    shapes: Shapes,
    columns: Vec<Column>,
    target: Target,
}

/// What the columns become.
#[derive(Debug)]
enum Target {
    /// The field of each column, if it has one.
    Fields(Vec<Option<usize>>),
    /// The members of an object whose JSON Schema does not list its properties.
    Members,
    /// This column is the whole value, because the schema is no record.
    Whole(usize),
}

/// Why no row of a query can be written in a schema.
#[derive(Debug, thiserror::Error)]
pub(super) enum Mismatch {
    #[error("it has no field for the column \"{column}\"")]
    NoField { column: String, fields: Vec<String> },
    #[error("no column is selected for its field {0}, which has no default")]
    NoColumn(String),
    #[error("the columns \"{}\" and \"{}\" both match its field {field}", .columns[0], .columns[1])]
    TwoColumns { field: String, columns: [String; 2] },
    #[error("{place} is {expected}, and the column \"{}\" has the type {}", .column.name, .column.kind)]
    Type {
        place: String,
        expected: String,
        column: Column,
    },
    #[error(
        "its field {field} takes any JSON value, and the text of the column \"{column}\" could mean a string or a document"
    )]
    AmbiguousText { field: String, column: String },
    #[error("it is {expected}, which needs one column, and not {count}")]
    NoRecord { expected: String, count: usize },
    #[error("it has no messages, because its format is {0}")]
    NoMessages(Format),
    #[error(transparent)]
    Unusable(#[from] schema::Error),
}

impl Mismatch {
    pub(super) fn hint(&self) -> String {
        match self {
            Self::NoField { fields, .. } => {
                format!(
                    "Leave it out, rename it with AS, or name it in the option key. The fields \
                     are {}.",
                    fields.join(", ")
                )
            }
            Self::NoColumn(field) => format!("Select a value for it, as in ... AS \"{field}\"."),
            Self::TwoColumns { .. } => "Leave one of them out.".to_owned(),
            Self::Type { .. } => "Cast the column. Records and maps come from jsonb.".to_owned(),
            Self::AmbiguousText { column, .. } => format!(
                "If it is a column of a source, declare it there as in (*, {name} jsonb). To write \
                 a string, select to_jsonb({name}).",
                name = quote_identifier(column)
            ),
            Self::NoRecord { .. } => {
                "Select one column, or name the schema of a record.".to_owned()
            }
            Self::NoMessages(_) | Self::Unusable(_) => {
                "Check the subject, its version and its message.".to_owned()
            }
        }
    }
}

impl RowMapping {
    /// The `optional` columns need no field.
    pub(super) fn new(
        shapes: Shapes,
        columns: &[Column],
        optional: &[usize],
    ) -> Result<Self, Mismatch> {
        let target = match &shapes[shapes.root] {
            Shape::Record(fields) => Target::Fields(matched(&shapes, fields, columns, optional)?),
            Shape::Any => Target::Members,
            _ => Target::Whole(only_column(&shapes, columns, optional)?),
        };
        Ok(Self {
            shapes,
            columns: columns.to_vec(),
            target,
        })
    }

    /// Returns a row as the JSON that the schema's encoder takes.
    pub(super) fn to_json<'a>(
        &self,
        values: impl Iterator<Item = &'a Value>,
    ) -> Result<String, Misfit> {
        let mut row = Vec::with_capacity(self.columns.len());
        for (column, value) in self.columns.iter().zip(values) {
            row.push(json_of(value, column.kind).map_err(|it| it.within(&column.name))?);
        }

        let root = self.shapes.root;
        let mut conformer = Conformer::new(&self.shapes, &row);
        match (&self.target, &self.shapes[root]) {
            (Target::Fields(targets), Shape::Record(fields)) => {
                let members = targets.iter().zip(&row);
                conformer.fields(members.filter_map(|(it, json)| Some((&fields[(*it)?], json))))?;
            }
            (Target::Whole(column), _) => conformer.value(root, &row[*column])?,
            _ => {
                let names = self.columns.iter().map(|it| &it.name);
                conformer.value(root, &Json::object(names.zip(&row)))?;
            }
        }
        Ok(conformer.into_text())
    }
}

fn matched(
    shapes: &Shapes,
    fields: &[Field],
    columns: &[Column],
    optional: &[usize],
) -> Result<Vec<Option<usize>>, Mismatch> {
    let mut targets: Vec<Option<usize>> = Vec::new();
    for (position, column) in columns.iter().enumerate() {
        let found = shapes.find_field(fields, &column.name);
        let Some(field) = found.map(|it| &fields[it]) else {
            if optional.contains(&position) {
                targets.push(None);
                continue;
            }
            return Err(Mismatch::NoField {
                column: column.name.clone(),
                fields: fields.iter().map(|it| it.name.clone()).collect(),
            });
        };

        if let Some(other) = targets.iter().position(|it| *it == found) {
            return Err(Mismatch::TwoColumns {
                field: field.name.clone(),
                columns: [columns[other].name.clone(), column.name.clone()],
            });
        }
        let is_text = column.kind.element().unwrap_or(column.kind).is_string();
        if is_text && shapes.has_documents(field.shape) {
            return Err(Mismatch::AmbiguousText {
                field: field.name.clone(),
                column: column.name.clone(),
            });
        }
        if !shapes.may_hold(field.shape, column.kind) {
            return Err(Mismatch::Type {
                place: format!("its field {}", field.name),
                expected: shapes.describe(field.shape),
                column: column.clone(),
            });
        }
        targets.push(found);
    }

    match (0..fields.len()).find(|it| fields[*it].is_required && !targets.contains(&Some(*it))) {
        Some(lacking) => Err(Mismatch::NoColumn(fields[lacking].name.clone())),
        None => Ok(targets),
    }
}

fn only_column(shapes: &Shapes, columns: &[Column], optional: &[usize]) -> Result<usize, Mismatch> {
    let expected = shapes.describe(shapes.root);
    let is_needed = |it: &usize| columns.len() == 1 || !optional.contains(it);

    match Vec::from_iter((0..columns.len()).filter(is_needed))[..] {
        [only] if shapes.may_hold(shapes.root, columns[only].kind) => Ok(only),
        [only] => Err(Mismatch::Type {
            place: "it".to_owned(),
            expected,
            column: columns[only].clone(),
        }),
        _ => Err(Mismatch::NoRecord {
            expected,
            count: columns.len(),
        }),
    }
}

/// Converts a value as `to_jsonb` does, so that columns and nested values take the same way.
fn json_of(value: &Value, kind: Type) -> Result<Json, Misfit> {
    Ok(match value {
        Value::Null => Json::null(),
        Value::Bool(truth) => Json::boolean(*truth),
        Value::Int(number) if kind.is_integer() => Json::number(&Decimal::from(*number)),
        Value::Numeric(number) => Json::number(number),
        Value::Text(_) if kind != Type::Json => Json::string(value.as_str()),
        Value::Jsonb(document) => document.clone(),
        _ => Json::parse(&to_json_text(value, kind, &Zone::utc()))
            .map_err(|error| Misfit::new(error.message()))?,
    })
}
