//! Pure: the types and the values of the columns whose structure a schema declares.

use super::columns;
use crate::spec::column::{Column, Type};
use connect_api::table_sink::TargetColumn;
use schema::data::Value;
use sql_values::{Type as SqlType, Value as SqlValue, Zone, shape::Shape};

/// Its parts have no ids yet. Those of a struct are in the order of the shape's members.
pub(super) fn type_of(shape: &Shape) -> Type {
    let part = |name: &str, shape: &Shape| Column::new(0, name, false, type_of(shape));
    match shape {
        Shape::Scalar(kind) => columns::type_of(*kind, &TargetColumn::default(), false),
        &Shape::Decimal { precision, scale } => Type::Decimal { precision, scale },
        Shape::Struct { members } => {
            Type::Struct(members.iter().map(|it| part(&it.name, &it.shape)).collect())
        }
        Shape::List { items } => Type::List(Box::new([part("element", items)])),
        Shape::Map { values } => {
            let key = Column::new(0, "key", true, Type::String);
            Type::Map(Box::new([key, part("value", values)]))
        }
    }
}

/// Returns `None` if the field cannot hold the value exactly.
pub(super) fn from_sql(value: &SqlValue, shape: &Shape, field: &Type, utc: &Zone) -> Option<Value> {
    let parts = value.items();
    Some(match (shape, field) {
        _ if value.is_null() => Value::Null,
        (Shape::Scalar(kind), _) => columns::from_sql(value, *kind, field, utc)?,
        (Shape::Decimal { .. }, _) => columns::from_sql(value, SqlType::Numeric, field, utc)?,
        (Shape::Struct { members }, Type::Struct(fields)) => {
            let converted = parts
                .iter()
                .zip(members)
                .zip(fields)
                .map(|((part, member), field)| from_sql(part, &member.shape, &field.kind, utc));
            Value::Struct(converted.collect::<Option<Vec<_>>>()?.into())
        }
        (Shape::List { items }, Type::List(element)) => {
            let converted = parts
                .iter()
                .map(|it| from_sql(it, items, &element[0].kind, utc));
            Value::Array(converted.collect::<Option<_>>()?)
        }
        (Shape::Map { values }, Type::Map(fields)) => {
            let entries = parts.as_chunks::<2>().0.iter().map(|[key, part]| {
                let converted = from_sql(part, values, &fields[1].kind, utc)?;
                Some((Value::string(key.as_str()), converted))
            });
            Value::Map(entries.collect::<Option<_>>()?)
        }
        // A setting has named this type.
        (_, Type::String) => shape.json(value).into(),
        _ => return None,
    })
}

/// Returns the value of a column for one from a file.
pub(super) fn to_sql(value: &Value, shape: &Shape, field: &Type, utc: &Zone) -> SqlValue {
    let fields = field.children();
    match (shape, value) {
        (Shape::Struct { members }, Value::Struct(parts)) => {
            let converted = parts
                .iter()
                .zip(members)
                .zip(fields)
                .map(|((part, member), field)| to_sql(part, &member.shape, &field.kind, utc));
            SqlValue::array(converted.collect())
        }
        (Shape::List { items }, Value::Array(parts)) => {
            let converted = parts
                .iter()
                .map(|it| to_sql(it, items, &fields[0].kind, utc));
            SqlValue::array(converted.collect())
        }
        (Shape::Map { values }, Value::Map(entries)) => {
            let parts = entries.iter().flat_map(|(key, part)| {
                let key = columns::to_sql(key, SqlType::Text, &Type::String, utc);
                [key, to_sql(part, values, &fields[1].kind, utc)]
            });
            SqlValue::array(parts.collect())
        }
        (Shape::Scalar(kind), _) => columns::to_sql(value, *kind, field, utc),
        (Shape::Decimal { .. }, _) => columns::to_sql(value, SqlType::Numeric, field, utc),
        _ => columns::to_sql(value, SqlType::Jsonb, field, utc),
    }
}
