//! Pure: the schema and the values that a table gets for columns with PostgreSQL's types.

use super::{nested, state::State};
use crate::{
    rows::column_types::NamedTypes,
    spec::column::{Column, MAX_PRECISION, Type},
};
use connect_api::table_sink::{DecimalSupport, TableLayout, TargetColumn};
use schema::data::Value;
use sql_values::{Type as SqlType, Value as SqlValue, Zone};

/// The scale for a `numeric` that declares none. It holds a quotient.
const DEFAULT_SCALE: i32 = 20;
const DAY_MICROS: i64 = 86_400_000_000;

/// The schema that a layout needs.
pub(super) struct Fields {
    pub schema: Type,
    pub key_ids: Vec<i32>,
    pub last_id: i32,
    /// Whether the files that the table has are right with this schema.
    pub keeps_rows: bool,
}

impl Fields {
    /// A column keeps its field in the `present` schema if Iceberg allows the change of its type.
    pub(super) fn plan(
        layout: &TableLayout,
        named: &NamedTypes,
        stored: &State,
        present: &[Column],
        mut last_id: i32,
    ) -> Self {
        let mut keeps_rows = layout.alterations_from(&stored.layout).is_some();
        let mut columns = Vec::new();
        for (position, column) in layout.columns.iter().enumerate() {
            let is_key = layout.key.contains(&position);
            let kind = named
                .get(&column.name)
                .cloned()
                .or_else(|| column.shape.as_ref().map(nested::type_of))
                .unwrap_or_else(|| type_of(column.kind(), column, is_key));

            let is_same = |old: &TargetColumn| {
                if stored.layout.origin == layout.origin {
                    old.id == column.id
                } else {
                    old.name == column.name
                }
            };
            let field_id = stored
                .layout
                .columns
                .iter()
                .position(is_same)
                .and_then(|at| stored.field_ids.get(at));
            let field = present
                .iter()
                .find(|it| Some(&it.id) == field_id && can_become(&it.kind, &kind));

            keeps_rows &= field.is_some() || (field_id.is_none() && column.missing_value.is_none());
            let mut field = evolve(field, Column::new(0, "", false, kind), &mut last_id);
            field.name.clone_from(&column.name);
            field.is_required = is_key;
            columns.push(field);
        }

        Self {
            key_ids: layout.key.iter().map(|at| columns[*at].id).collect(),
            schema: Type::Struct(columns),
            last_id,
            keeps_rows,
        }
    }

    pub(super) fn ids(&self) -> Vec<i32> {
        self.schema.children().iter().map(|it| it.id).collect()
    }
}

/// `named` has the types that a setting gives to columns.
pub(crate) fn decimal_support(named: &NamedTypes) -> DecimalSupport {
    let places = |kind: &Type| match kind {
        Type::Decimal { scale, .. } => Some(*scale),
        _ => None,
    };
    DecimalSupport::Places {
        default: DEFAULT_SCALE,
        exceptions: named
            .iter()
            .map(|(name, kind)| (name.clone(), places(kind)))
            .collect(),
    }
}

pub(super) fn type_of(kind: SqlType, column: &TargetColumn, is_key: bool) -> Type {
    match kind {
        // Iceberg's identifier fields cannot have these types.
        SqlType::Float4 | SqlType::Float8 | SqlType::Array(_) if is_key => Type::String,
        SqlType::Bool => Type::Boolean,
        SqlType::Int2 | SqlType::Int4 => Type::Int,
        SqlType::Int8 => Type::Long,
        SqlType::Float4 => Type::Float,
        SqlType::Float8 => Type::Double,
        SqlType::Numeric => match column.digits().unwrap_or((MAX_PRECISION, DEFAULT_SCALE)) {
            (precision @ ..=MAX_PRECISION, scale) => Type::Decimal { precision, scale },
            _ => Type::String,
        },
        SqlType::Bytea => Type::Binary,
        SqlType::Date => Type::Date,
        SqlType::Time => Type::Time,
        SqlType::Timestamp => Type::Timestamp,
        SqlType::TimestampTz => Type::TimestampTz,
        SqlType::Array(element) => Type::List(Box::new([Column::new(
            0,
            "element",
            false,
            type_of(*element, column, false),
        )])),
        _ => Type::String,
    }
}

fn can_become(old: &Type, new: &Type) -> bool {
    match (old, new) {
        (Type::Int, Type::Long) | (Type::Float, Type::Double) => true,
        (
            Type::Decimal {
                precision: old_precision,
                scale: old_scale,
            },
            Type::Decimal { precision, scale },
        ) => scale == old_scale && precision >= old_precision,
        (Type::List(_), Type::List(_))
        | (Type::Map(_), Type::Map(_))
        | (Type::Struct(_), Type::Struct(_)) => old.children().iter().all(|part| {
            let successor = new.children().iter().find(|it| it.name == part.name);
            successor.is_some_and(|it| can_become(&part.kind, &it.kind))
        }),
        _ => old == new,
    }
}

/// Gives a field and its parts the ids that they have in the `old` one, or else new ids.
fn evolve(old: Option<&Column>, mut new: Column, last_id: &mut i32) -> Column {
    if let Some(old) = old {
        new = Column {
            kind: new.kind,
            ..old.clone()
        };
    } else {
        *last_id += 1;
        new.id = *last_id;
    }

    let old_parts = old.map(|it| it.kind.children()).unwrap_or_default();
    for part in new.kind.children_mut() {
        let earlier = old_parts.iter().find(|it| it.name == part.name);
        *part = evolve(earlier, part.clone(), last_id);
    }
    new
}

/// Returns `None` if the field cannot hold the value exactly.
pub(super) fn from_sql(value: &SqlValue, kind: SqlType, field: &Type, utc: &Zone) -> Option<Value> {
    field.promote(match (value, field) {
        (SqlValue::Null, _) => return Some(Value::Null),
        (SqlValue::Text(text), Type::String) => Value::String(text.clone()),
        (_, Type::String | Type::Uuid) => value.to_text(kind, utc).into(),
        (SqlValue::Array(items), Type::List(element)) => {
            let items = items
                .iter()
                .map(|item| from_sql(item, kind.element()?, &element[0].kind, utc));
            return items.collect::<Option<_>>().map(Value::Array);
        }
        (SqlValue::Bool(truth), _) => Value::Boolean(*truth),
        (SqlValue::Float(number), _) if kind == SqlType::Float4 => Value::Float32(*number as f32),
        (SqlValue::Float(number), Type::Double) => Value::Float64(*number),
        (SqlValue::Numeric(number), Type::Decimal { .. }) => (**number).clone().into(),
        (SqlValue::Bytes(bytes), Type::Binary) => Value::Bytes(bytes.clone()),
        // Iceberg has neither infinite times nor 24:00.
        (
            SqlValue::Date(i32::MIN | i32::MAX)
            | SqlValue::Timestamp(i64::MIN | i64::MAX)
            | SqlValue::Time(DAY_MICROS..),
            _,
        ) => return None,
        (SqlValue::Date(days), Type::Date) => Value::Int32(*days),
        (SqlValue::Int(number), Type::Int | Type::Long | Type::Decimal { .. })
        | (SqlValue::Time(number), Type::Time)
        | (SqlValue::Timestamp(number), Type::Timestamp | Type::TimestampTz) => {
            Value::Int64(*number)
        }
        _ => return None,
    })
}

/// Returns the value of a column for one from a file.
pub(super) fn to_sql(value: &Value, kind: SqlType, field: &Type, utc: &Zone) -> SqlValue {
    match (value, field) {
        (Value::Array(items), Type::List(element)) => {
            let of_items = kind.element().unwrap_or(SqlType::Text);
            SqlValue::array(
                items
                    .iter()
                    .map(|item| to_sql(item, of_items, &element[0].kind, utc))
                    .collect(),
            )
        }
        (Value::String(text), _) => {
            SqlValue::parse(text, kind, utc).unwrap_or_else(|_| SqlValue::text(text))
        }
        (Value::Boolean(truth), _) => SqlValue::Bool(*truth),
        (Value::Float32(number), _) => SqlValue::Float((*number).into()),
        (Value::Float64(number), _) => SqlValue::Float(*number),
        (Value::Decimal(number), _) => SqlValue::numeric((**number).clone()),
        (Value::Bytes(bytes), Type::Uuid) => SqlValue::text(&base::hex::to_hex(bytes)),
        (Value::Bytes(bytes), _) => SqlValue::Bytes(bytes.clone()),
        (Value::Int32(days), Type::Date) => SqlValue::Date(*days),
        (Value::Int64(micros), Type::Time) => SqlValue::Time(*micros),
        (Value::Int64(micros), Type::Timestamp | Type::TimestampTz) => SqlValue::Timestamp(*micros),
        _ => value.as_i64().map_or(SqlValue::Null, SqlValue::Int),
    }
}
