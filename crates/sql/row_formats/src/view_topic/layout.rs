//! Pure: the fields of a view's topic, in the types of Kafka Connect.
//!
//! Different rows must get different keys. So a key is always a struct, which can hold NULL, and a
//! key column is text if its type would lose something.
use super::formats::ViewFormats;
use incremental::ViewPlan;
use query::{Column, Type, Value, Zone};
use schema::data::{Decimal, Rounding, Schema, Value as Datum};
use sql_values::data::MODIFIER_OFFSET;
use std::fmt;

/// For a `numeric` that declares no precision.
const DEFAULT_DECIMAL: FieldKind = FieldKind::Decimal {
    precision: 38,
    scale: 16,
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    pub name: String,
    pub kind: FieldKind,
}

/// Times have milliseconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FieldKind {
    Boolean,
    Integer,
    Bigint,
    Double,
    Decimal { precision: u32, scale: u32 },
    String,
    Bytes,
    Date,
    Time,
    Timestamp,
    Array(Box<FieldKind>),
}

impl FieldKind {
    /// Returns `None` for a decimal with a negative scale, or with one above its precision, which
    /// only PostgreSQL allows.
    pub fn of(kind: Type, modifier: i32) -> Option<Self> {
        Some(match kind {
            Type::Bool => Self::Boolean,
            Type::Int2 | Type::Int4 => Self::Integer,
            Type::Int8 | Type::Oid | Type::Xid => Self::Bigint,
            Type::Float4 | Type::Float8 => Self::Double,
            Type::Numeric if modifier < MODIFIER_OFFSET => DEFAULT_DECIMAL,
            Type::Numeric => {
                let packed = (modifier - MODIFIER_OFFSET).cast_unsigned();
                let precision = packed >> 16;
                let scale = packed & 0xffff;
                (scale <= precision).then_some(Self::Decimal { precision, scale })?
            }
            Type::Bytea => Self::Bytes,
            Type::Date => Self::Date,
            Type::Time => Self::Time,
            Type::Timestamp | Type::TimestampTz => Self::Timestamp,
            Type::Array(element) => Self::Array(Box::new(Self::of(*element, modifier)?)),
            _ => Self::String,
        })
    }

    /// Returns the number of decimal places, if it is a decimal.
    pub fn scale(&self) -> Option<u32> {
        match self {
            Self::Decimal { scale, .. } => Some(*scale),
            _ => None,
        }
    }

    pub(super) fn schema(&self) -> Schema {
        let required = match self {
            Self::Boolean => Schema::boolean(),
            Self::Integer => Schema::int32(),
            Self::Bigint => Schema::int64(),
            Self::Double => Schema::float64(),
            Self::Decimal { precision, scale } => Schema::decimal(scale.cast_signed())
                .with_parameter("connect.decimal.precision", precision.to_string()),
            Self::String => Schema::string(),
            Self::Bytes => Schema::bytes(),
            Self::Date => Schema::date(),
            Self::Time => Schema::time(),
            Self::Timestamp => Schema::timestamp(),
            Self::Array(element) => Schema::array(element.schema()),
        };
        required.optional()
    }
}

impl fmt::Display for FieldKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Boolean => "BOOLEAN",
            Self::Integer => "INTEGER",
            Self::Bigint => "BIGINT",
            Self::Double => "DOUBLE",
            Self::Decimal { precision, scale } => {
                return write!(formatter, "DECIMAL({precision}, {scale})");
            }
            Self::String => "STRING",
            Self::Bytes => "BYTES",
            Self::Date => "DATE",
            Self::Time => "TIME",
            Self::Timestamp => "TIMESTAMP",
            Self::Array(element) => return write!(formatter, "ARRAY<{element}>"),
        })
    }
}

/// The value column of a view that has only key columns. An empty value would be a tombstone.
const FILLER: &str = "row_exists";

/// The columns of a view's topic.
#[derive(Clone, Debug)]
pub struct PublicLayout {
    pub(super) keys: Vec<PublicColumn>,
    pub(super) values: Vec<PublicColumn>,
}

#[derive(Clone, Debug)]
pub(super) struct PublicColumn {
    pub field: Field,
    pub from: Column,
    /// Its place in the key or in the row. The filler has none.
    index: Option<usize>,
}

impl PublicLayout {
    /// Derives the columns from those of a plan.
    pub fn of(plan: &ViewPlan) -> Self {
        let mut keys = Vec::new();
        for (index, column) in plan.key_columns().iter().enumerate() {
            let mut key = PublicColumn::new(column, Some(index));
            if !is_exact(column) || column.kind.element().is_some() {
                key.field.kind = FieldKind::String;
            }
            if plan.key().is_none() {
                key.field.name = free_name(&column.name, plan);
            }
            keys.push(key);
        }

        let columns = plan.columns().iter().enumerate();
        let mut values: Vec<_> = columns
            .filter(|(index, _)| !plan.key().unwrap_or_default().contains(index))
            .map(|(index, column)| PublicColumn::new(column, Some(index)))
            .collect();
        if values.is_empty() {
            let filler = Column::new(&free_name(FILLER, plan), Type::Bool);
            values.push(PublicColumn::new(&filler, None));
        }
        Self { keys, values }
    }

    /// Returns the columns of the key.
    pub fn key_fields(&self) -> Vec<Field> {
        self.keys.iter().map(|it| it.field.clone()).collect()
    }

    /// Returns the columns of the value.
    pub fn value_fields(&self) -> Vec<Field> {
        self.values.iter().map(|it| it.field.clone()).collect()
    }

    /// Returns the columns of the value that can lose digits or microseconds in these formats.
    pub fn rounded_fields(&self, formats: ViewFormats) -> impl Iterator<Item = &Field> {
        let values = self.values.iter();
        let rounded = values.filter(move |it| !formats.has_exact_values && !is_exact(&it.from));
        rounded.map(|it| &it.field)
    }
}

impl PublicColumn {
    fn new(column: &Column, index: Option<usize>) -> Self {
        let kind = FieldKind::of(column.kind, column.modifier).unwrap_or(FieldKind::String);
        let name = column.name.clone();
        Self {
            field: Field { name, kind },
            from: column.clone(),
            index,
        }
    }

    /// Returns its value as it is.
    pub(super) fn value<'a>(&self, row: &'a [Value]) -> &'a Value {
        static ROW_EXISTS: Value = Value::Bool(true);
        self.index.map_or(&ROW_EXISTS, |index| &row[index])
    }

    /// Whether its value has a number that its field cannot hold.
    pub(super) fn overflows(&self, row: &[Value]) -> bool {
        overflows(self.value(row), &self.field.kind)
    }

    /// Returns `None` if the column cannot hold its value.
    pub(super) fn read(&self, row: &[Value], zone: &Zone) -> Option<Datum> {
        match self.index {
            Some(index) => convert(&row[index], self.from.kind, &self.field.kind, zone),
            None => Some(Datum::Boolean(true)),
        }
    }
}

fn free_name(wanted: &str, plan: &ViewPlan) -> String {
    let mut name = wanted.to_owned();
    while plan.columns().iter().any(|column| column.name == name) {
        name.push('_');
    }
    name
}

fn is_exact(column: &Column) -> bool {
    match column.kind.element().unwrap_or(column.kind) {
        Type::Numeric => column.modifier >= 0,
        Type::Time | Type::Timestamp | Type::TimestampTz => (0..=3).contains(&column.modifier),
        _ => true,
    }
}

fn convert(value: &Value, from: Type, to: &FieldKind, zone: &Zone) -> Option<Datum> {
    Some(match (value, to) {
        (Value::Null, _) => Datum::Null,
        (Value::Text(text), FieldKind::String) => Datum::String(text.clone()),
        (_, FieldKind::String) => Datum::string(value.to_text(from, zone)),
        (Value::Numeric(number), FieldKind::Decimal { precision, scale }) => {
            Datum::Decimal(Box::new(fit(number, *precision, *scale)?))
        }
        (Value::Array(items), FieldKind::Array(to)) => {
            let from = from.element()?;
            let items = items.iter().map(|item| convert(item, from, to, zone));
            Datum::array(items.collect::<Option<Vec<_>>>()?)
        }
        _ => value.to_sql(from, zone),
    })
}

fn overflows(value: &Value, kind: &FieldKind) -> bool {
    match (value, kind) {
        (Value::Numeric(number), FieldKind::Decimal { precision, scale }) => {
            is_too_large(number, *precision, *scale)
        }
        (Value::Array(items), FieldKind::Array(kind)) => items.iter().any(|it| overflows(it, kind)),
        _ => false,
    }
}

/// Rounds a number to a scale. Returns `None` if it has too many digits before the point.
fn fit(number: &Decimal, precision: u32, scale: u32) -> Option<Decimal> {
    if is_too_large(number, precision, scale) {
        return None;
    }
    number.round(scale.cast_signed(), Rounding::HalfUp)
}

fn is_too_large(number: &Decimal, precision: u32, scale: u32) -> bool {
    let digits = i64::try_from(number.precision()).unwrap_or(i64::MAX);
    let whole_digits = digits.saturating_sub(number.scale().into());
    whole_digits > i64::from(precision) - i64::from(scale) && !number.is_zero()
}
