//! The topic of a materialized view, as a table of ksqlDB's dialect reads it.
use crate::{
    catalogue::{Format, FormatInfo, Formats},
    format::POSTGRES_VALUES,
    text::{Field, SqlType},
};
use incremental::ViewPlan;
use row_formats::view_topic::{
    formats::{ViewFormat, ViewFormats},
    layout::{self, FieldKind},
};

/// The columns of a view's topic.
#[derive(Clone, Debug)]
pub struct PublicLayout(layout::PublicLayout);

impl PublicLayout {
    /// Derives the columns from those of a plan.
    pub fn of(plan: &ViewPlan) -> Self {
        Self(layout::PublicLayout::of(plan))
    }

    /// Returns the columns of the key.
    pub fn key_fields(&self) -> Vec<Field> {
        self.0.key_fields().into_iter().map(field).collect()
    }

    /// Returns the columns of the value.
    pub fn value_fields(&self) -> Vec<Field> {
        self.0.value_fields().into_iter().map(field).collect()
    }
}

/// Returns the formats of the table.
pub fn table_formats(formats: ViewFormats) -> Formats {
    let info = |format| {
        FormatInfo::plain(match format {
            ViewFormat::Json => Format::Json,
            ViewFormat::JsonSr => Format::JsonSr,
            ViewFormat::Avro => Format::Avro,
        })
    };
    let mut value_format = info(formats.value_format);
    if formats.has_exact_values {
        let properties = &mut value_format.properties;
        properties.insert(POSTGRES_VALUES.to_owned(), "true".to_owned());
    }

    Formats {
        key_format: info(formats.key_format),
        value_format,
        key_features: Vec::new(),
        value_features: Vec::new(),
    }
}

fn field(field: layout::Field) -> Field {
    Field {
        kind: sql_type(&field.kind),
        name: field.name,
    }
}

fn sql_type(kind: &FieldKind) -> SqlType {
    match kind {
        FieldKind::Boolean => SqlType::Boolean,
        FieldKind::Integer => SqlType::Integer,
        FieldKind::Bigint => SqlType::Bigint,
        FieldKind::Double => SqlType::Double,
        &FieldKind::Decimal { precision, scale } => SqlType::Decimal { precision, scale },
        FieldKind::String => SqlType::String,
        FieldKind::Bytes => SqlType::Bytes,
        FieldKind::Date => SqlType::Date,
        FieldKind::Time => SqlType::Time,
        FieldKind::Timestamp => SqlType::Timestamp,
        FieldKind::Array(element) => SqlType::array(sql_type(element)),
    }
}
