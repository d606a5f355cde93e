//! Pure: maps PostgreSQL's types and default values to those of fields.

use super::super::{
    field::{Kind, Shape, Vector},
    table::Column,
};
use std::collections::HashMap;

/// A row of `pg_type`.
#[derive(Debug)]
pub(super) struct Type {
    pub(super) name: String,
    pub(super) form: Form,
}

#[derive(Debug)]
pub(super) enum Form {
    Base,
    /// With its base type and that type's modifier.
    Domain(u32, i32),
    Array(u32),
    Enum(String),
    Other,
}

#[derive(Debug, Default)]
pub(super) struct Types {
    pub(super) by_oid: HashMap<u32, Type>,
    /// The digits of `money` behind the decimal point.
    pub(super) money_scale: i32,
}

impl Types {
    /// Returns an optional column without a default.
    pub(super) fn column(&self, name: &str, oid: u32, modifier: i32) -> Column {
        let type_name = self
            .by_oid
            .get(&oid)
            .map_or_else(|| oid.to_string(), |found| found.name.clone());
        let has_length = matches!(type_name.as_str(), "varchar" | "bpchar");
        let length = usize::try_from(modifier.saturating_sub(4))
            .ok()
            .filter(|_| has_length);
        Column {
            name: name.to_owned(),
            kind: self.kind(oid, modifier),
            optional: true,
            default: None,
            type_name,
            length,
            labels: Vec::new(),
        }
    }

    fn kind(&self, oid: u32, modifier: i32) -> Kind {
        let Some(Type { name, form }) = self.by_oid.get(&oid) else {
            return Kind::Unknown;
        };
        match form {
            Form::Base => self.base(name, modifier),
            Form::Domain(base, own) => self.kind(*base, *own),
            Form::Enum(labels) => Kind::Enum(labels.clone()),
            Form::Array(item) => match self.kind(*item, modifier) {
                // Some shapes have other separators than commas.
                Kind::Unknown | Kind::Shape(_) | Kind::Vector(_) => Kind::Unknown,
                item => Kind::Array(Box::new(item)),
            },
            Form::Other => Kind::Unknown,
        }
    }

    fn base(&self, name: &str, modifier: i32) -> Kind {
        let digits = u8::try_from(modifier).unwrap_or(6);
        match name {
            "bool" => Kind::Boolean,
            "int2" => Kind::Int16,
            "int4" => Kind::Int32,
            "int8" | "oid" => Kind::Int64,
            "float4" => Kind::Float32,
            "float8" => Kind::Float64,
            "numeric" if modifier < 4 => Kind::VariableDecimal,
            // The scale has eleven bits, and can be negative.
            "numeric" => Kind::Decimal {
                precision: (modifier - 4) >> 16,
                scale: (modifier - 4) << 21 >> 21,
            },
            "money" => Kind::Money(self.money_scale),
            "bit" | "varbit" => Kind::BitDigits(if modifier < 1 { i32::MAX } else { modifier }),
            "text" | "varchar" | "bpchar" | "char" | "name" | "citext" | "isbn" | "inet"
            | "cidr" | "macaddr" | "macaddr8" | "int4range" | "int8range" | "numrange"
            | "tsrange" | "tstzrange" | "daterange" => Kind::Text,
            "json" | "jsonb" => Kind::Named("Json"),
            "xml" => Kind::Named("Xml"),
            "uuid" => Kind::Named("Uuid"),
            "ltree" => Kind::Named("Ltree"),
            "tsvector" => Kind::Named("Tsvector"),
            "bytea" => Kind::HexBytes,
            "date" => Kind::Date,
            "time" => Kind::Time(digits),
            "timetz" => Kind::ZonedTime,
            "timestamp" => Kind::Timestamp(digits),
            "timestamptz" => Kind::ZonedTimestamp(digits),
            "interval" => Kind::Interval,
            "hstore" => Kind::Hstore,
            "point" => Kind::Shape(Shape::Point),
            "box" => Kind::Shape(Shape::Box),
            "lseg" => Kind::Shape(Shape::Segment),
            "path" => Kind::Shape(Shape::Path),
            "polygon" => Kind::Shape(Shape::Polygon),
            "circle" => Kind::Shape(Shape::Circle),
            "line" => Kind::Shape(Shape::Line),
            "geometry" => Kind::Shape(Shape::PostgisGeometry),
            "geography" => Kind::Shape(Shape::PostgisGeography),
            "vector" => Kind::Vector(Vector::Doubles),
            "halfvec" => Kind::Vector(Vector::Floats),
            "sparsevec" => Kind::Vector(Vector::Sparse),
            _ => Kind::Unknown,
        }
    }
}

/// Returns the text of a column's default in its schema. As in Debezium, the call of a function
/// counts as the zero of the type.
pub(super) fn default_value(column: &Column, expression: &str) -> Option<Vec<u8>> {
    const TYPES: &str = "bit varbit bool bpchar varchar text numeric float4 float8 int2 int4 int8 json jsonb xml \
         uuid date time timestamp timestamptz interval";
    let has_defaults = matches!(column.kind, Kind::Enum(_))
        || TYPES.split(' ').any(|name| name == column.type_name);
    if !has_defaults || expression.is_empty() || expression.starts_with("NULL") {
        return None;
    }

    let inner = expression.strip_prefix('(').unwrap_or(expression);
    let name = inner
        .find(|it: char| !it.is_ascii_alphanumeric() && !matches!(it, '_' | '.'))
        .unwrap_or(inner.len());
    if name > 0 && inner[name..].starts_with('(')
        || inner.starts_with("CURRENT_")
        || inner.starts_with("LOCALTIME")
    {
        return Some(match column.kind {
            Kind::Named("Uuid") => b"00000000-0000-0000-0000-000000000000".to_vec(),
            Kind::Named("Json") => b"{}".to_vec(),
            Kind::Enum(_) => return None,
            _ => column.kind.zero().to_vec(),
        });
    }

    let Some((_, quoted)) = expression.split_once('\'') else {
        return Some(expression.into());
    };
    Some(
        quoted
            .replace("''", "\0")
            .split('\'')
            .next()?
            .replace('\0', "'")
            .into(),
    )
}
