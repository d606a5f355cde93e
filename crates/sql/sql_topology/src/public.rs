//! The records of a view's topic, which have the types and formats of a table in ksqlDB's dialect.
//!
//! Different rows must get different keys. So a key is always a struct, which can hold NULL, and a
//! key column is text if its type would lose something.
use crate::{
    catalogue::Formats,
    eval::fit,
    format::{Codec, Topic},
    text::{Error, Field, SqlType},
};
use incremental::ViewPlan;
use query::{Column, Type, Value, Zone};
use schema::{data::Value as Datum, registry::Registry};
use sql_plan::postgres::KsqlType;
use sql_views::TopicEncoder;
use std::sync::Arc;
use streams::BoxError;

/// The value column of a view that has only key columns. An empty value would be a tombstone.
const FILLER: &str = "row_exists";

/// The columns of a view's topic.
#[derive(Clone, Debug)]
pub struct PublicLayout {
    keys: Vec<PublicColumn>,
    values: Vec<PublicColumn>,
}

#[derive(Clone, Debug)]
struct PublicColumn {
    field: Field,
    from: Column,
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
                key.field.kind = SqlType::String;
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

    /// Returns the columns of the value that can lose digits or microseconds.
    pub fn rounded_fields(&self) -> impl Iterator<Item = &Field> {
        let rounded = self.values.iter().filter(|it| !is_exact(&it.from));
        rounded.map(|it| &it.field)
    }
}

impl PublicColumn {
    fn new(column: &Column, index: Option<usize>) -> Self {
        let mut kind = column.kind.to_sql(column.modifier);
        let element = column.kind.element().unwrap_or(column.kind);
        // PostgreSQL also allows a negative scale, and one above the precision.
        if let SqlType::Decimal { precision, scale } = element.to_sql(column.modifier)
            && scale > precision
        {
            kind = SqlType::String;
        }

        let name = column.name.clone();
        Self {
            field: Field { name, kind },
            from: column.clone(),
            index,
        }
    }

    /// Returns `None` if the column cannot hold its value.
    fn read(&self, row: &[Value], zone: &Zone) -> Option<Datum> {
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

fn convert(value: &Value, from: Type, to: &SqlType, zone: &Zone) -> Option<Datum> {
    Some(match (value, to) {
        (Value::Null, _) => Datum::Null,
        (Value::Text(text), SqlType::String) => Datum::String(text.clone()),
        (_, SqlType::String) => Datum::string(value.to_text(from, zone)),
        (Value::Numeric(number), SqlType::Decimal { precision, scale }) => {
            Datum::Decimal(Box::new(fit(number, *precision, *scale).ok()?))
        }
        (Value::Array(items), SqlType::Array(to)) => {
            let from = from.element()?;
            let items = items.iter().map(|item| convert(item, from, to, zone));
            Datum::array(items.collect::<Option<Vec<_>>>()?)
        }
        _ => value.to_sql(from, zone),
    })
}

/// Writes the keys and values of a view's topic.
#[derive(Debug)]
pub struct PublicCodec {
    layout: PublicLayout,
    keys: Codec,
    values: Codec,
    /// UTC, so that a key does not depend on the session that has created the view.
    zone: Zone,
}

impl PublicCodec {
    /// Fails if a format needs the registry, and there is none.
    pub fn new(
        plan: &ViewPlan,
        topic: &str,
        formats: &Formats,
        registry: Option<&Arc<dyn Registry>>,
    ) -> Result<Self, Error> {
        let layout = PublicLayout::of(plan);
        let side = |is_key| Topic {
            registry,
            name: topic,
            is_key,
        };
        Ok(Self {
            keys: Codec::for_topic(&formats.key_format, &[], layout.key_fields(), side(true))?,
            values: Codec::for_topic(
                &formats.value_format,
                &[],
                layout.value_fields(),
                side(false),
            )?,
            layout,
            zone: Zone::utc(),
        })
    }

    /// Registers the schemas, if the formats have any.
    pub fn register(&self) -> Result<(), Error> {
        self.keys.register()?;
        self.values.register()
    }
}

impl TopicEncoder for PublicCodec {
    fn key(&self, key: &[Value]) -> Result<Vec<u8>, BoxError> {
        let columns = self.layout.keys.iter().map(|it| it.read(key, &self.zone));
        let values: Option<Vec<Datum>> = columns.collect();
        let bytes = self.keys.write(values.as_deref())?;
        bytes.ok_or_else(|| "its key does not fit the type of its column".into())
    }

    fn value(&self, row: &[Value], unfit: &mut i64) -> Result<Vec<u8>, BoxError> {
        let mut values = Vec::with_capacity(self.layout.values.len());
        for column in &self.layout.values {
            let value = column.read(row, &self.zone);
            *unfit += i64::from(value.is_none());
            values.push(value.unwrap_or_default());
        }
        Ok(self.values.write(Some(&values))?.unwrap_or_default())
    }
}
