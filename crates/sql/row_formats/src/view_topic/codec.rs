//! Writes the keys and the values of a view's topic.
//!
//! Keys always have the types of Kafka Connect. They lose nothing, and the tables of ksqlDB's dialect
//! are joined by their bytes.
use super::{
    formats::{ViewFormat, ViewFormats},
    layout::{Field, PublicLayout},
};
use crate::{
    connect_codec::connect_codec,
    encoder::{EncodeError, RowEncoder},
    target::Topic,
};
use incremental::ViewPlan;
use query::{Column, SqlState, Value, Zone};
use schema::{
    Codec,
    data::{Schema, Value as Datum},
    json::{Dialect, RowWriter, Writer},
    registry::{Format, Registry},
};
use std::{convert::Infallible, sync::Arc};

/// Consumers have classes of this name, which ksqlDB gives its records too.
const AVRO_NAMESPACE: &str = "io.confluent.ksql.avro_schemas";
const AVRO_RECORD: &str = "KsqlDataSourceSchema";

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("The format {0} needs a schema registry.")]
    NoRegistry(&'static str),
    #[error("its key does not fit the type of its column")]
    UnfitKey,
    #[error(transparent)]
    Schema(#[from] schema::Error),
    #[error(transparent)]
    Row(#[from] EncodeError),
    #[error(transparent)]
    Columns(#[from] query::Error),
}

pub struct PublicCodec {
    layout: PublicLayout,
    keys: StructWriter,
    values: ValueWriter,
    /// UTC, so that a key does not depend on the session that has created the view.
    zone: Zone,
}

enum ValueWriter {
    Exact {
        encoder: RowEncoder,
        /// The columns of the row that may be rounded to fit the format.
        quotients: Vec<usize>,
    },
    Rounding(StructWriter),
}

impl PublicCodec {
    /// Fails if a format needs the registry, and there is none.
    pub fn new(
        plan: &ViewPlan,
        topic: &str,
        formats: ViewFormats,
        registry: Option<&Arc<dyn Registry>>,
    ) -> Result<Self, Error> {
        let layout = PublicLayout::of(plan);
        let side = |is_key| Topic {
            registry,
            name: topic,
            is_key,
        };

        let values = if formats.has_exact_values {
            let columns = Vec::from_iter(layout.values.iter().map(|it| it.from.clone()));
            let mut quotients = plan.quotient_columns();
            quotients.retain(|it| plan.columns()[*it].modifier < 0);
            ValueWriter::Exact {
                encoder: exact_encoder(&columns, formats.value_format, side(false))?,
                quotients,
            }
        } else {
            let fields = layout.value_fields();
            ValueWriter::Rounding(StructWriter::new(
                formats.value_format,
                &fields,
                side(false),
            )?)
        };
        Ok(Self {
            keys: StructWriter::new(formats.key_format, &layout.key_fields(), side(true))?,
            values,
            layout,
            zone: Zone::utc(),
        })
    }

    /// Registers the schemas, if the formats have any.
    pub fn register(&self) -> Result<(), Error> {
        self.keys.register()?;
        match &self.values {
            ValueWriter::Exact { encoder, .. } => Ok(encoder.register()?),
            ValueWriter::Rounding(writer) => writer.register(),
        }
    }

    /// Returns the record's key for the columns of a row's key.
    pub fn key(&self, key: &[Value]) -> Result<Vec<u8>, Error> {
        let columns = self.layout.keys.iter().map(|it| it.read(key, &self.zone));
        let values: Option<Vec<Datum>> = columns.collect();
        self.keys.write(&values.ok_or(Error::UnfitKey)?)
    }

    /// Returns why the record of a row has NULL in the place of a value, if it has. The error quotes
    /// nothing, because the readers of the views above get it too.
    pub fn misfit(&self, row: &[Value]) -> Option<query::Error> {
        let message = match &self.values {
            ValueWriter::Exact { encoder, quotients } => {
                let row = encoder.with_rounded(row, quotients);
                let mut columns = self.layout.values.iter().enumerate();
                columns.find_map(|(index, column)| {
                    let misfit = encoder.misfit(index, column.value(&row))?;
                    let name = &column.field.name;
                    Some(format!(
                        "in the view's topic, a value of \"{name}\" {misfit}"
                    ))
                })?
            }
            ValueWriter::Rounding(_) => {
                let column = self.layout.values.iter().find(|it| it.overflows(row))?;
                let Field { name, kind } = &column.field;
                format!(
                    "a value of \"{name}\" is too large for {kind}, which is its type in the view's \
                     topic; cast it to a wider numeric(p, s)"
                )
            }
        };
        Some(query::Error::new(SqlState::DATA_EXCEPTION, message))
    }

    /// Counts the values in `unfit` that a reader gets as NULL: those that the topic cannot hold,
    /// and those that are too large for ksqlDB's dialect.
    pub fn value(&self, row: &[Value], unfit: &mut i64) -> Result<Vec<u8>, Error> {
        let writer = match &self.values {
            ValueWriter::Exact { encoder, quotients } => {
                static NULL: Value = Value::Null;
                let row = encoder.with_rounded(row, quotients);
                let values = self
                    .layout
                    .values
                    .iter()
                    .enumerate()
                    .map(|(index, column)| {
                        let value = column.value(&row);
                        let fits = encoder.misfit(index, value).is_none();
                        *unfit += i64::from(!fits || column.overflows(&row));
                        if fits { value } else { &NULL }
                    });

                let mut bytes = Vec::new();
                encoder.encode(values, &mut bytes)?;
                return Ok(bytes);
            }
            ValueWriter::Rounding(writer) => writer,
        };

        let mut values = Vec::with_capacity(self.layout.values.len());
        for column in &self.layout.values {
            let value = column.read(row, &self.zone);
            *unfit += i64::from(value.is_none());
            values.push(value.unwrap_or_default());
        }
        writer.write(&values)
    }
}

fn exact_encoder(
    columns: &[Column],
    format: ViewFormat,
    topic: Topic<'_>,
) -> Result<RowEncoder, Error> {
    let format = match format {
        ViewFormat::Json => return Ok(RowEncoder::json_values(columns)),
        ViewFormat::JsonSr => Format::Json,
        ViewFormat::Avro => Format::Avro,
    };
    let record = (AVRO_NAMESPACE, AVRO_RECORD);
    Ok(RowEncoder::registered_values(
        columns, format, record, topic,
    )?)
}

/// Writes some fields as one struct of Kafka Connect.
enum StructWriter {
    Json(RowWriter),
    Registered {
        codec: Box<Codec>,
        topic: String,
        schema: Arc<Schema>,
    },
}

impl StructWriter {
    fn new(format: ViewFormat, fields: &[Field], topic: Topic<'_>) -> Result<Self, Error> {
        let (format, name) = match format {
            ViewFormat::Json => {
                let names = fields.iter().map(|it| it.name.as_str());
                return Ok(Self::Json(RowWriter::new(names, &Dialect::SQL)));
            }
            ViewFormat::JsonSr => (Format::Json, "JSON_SR"),
            ViewFormat::Avro => (Format::Avro, "AVRO"),
        };
        let registry = topic.registry.ok_or(Error::NoRegistry(name))?;

        let mut structure = Schema::structure();
        for field in fields {
            structure = structure.field(&field.name, field.kind.schema());
        }
        let mut schema = structure.build().map_err(schema::Error::from)?;
        if format == Format::Avro {
            schema = schema.with_name(format!("{AVRO_NAMESPACE}.{AVRO_RECORD}"));
        }

        Ok(Self::Registered {
            codec: Box::new(connect_codec(registry, format, topic.is_key)),
            topic: topic.name.to_owned(),
            schema: Arc::new(schema),
        })
    }

    fn register(&self) -> Result<(), Error> {
        if let Self::Registered {
            codec,
            topic,
            schema,
        } = self
        {
            codec.register(topic, schema)?;
        }
        Ok(())
    }

    fn write(&self, values: &[Datum]) -> Result<Vec<u8>, Error> {
        match self {
            Self::Json(writer) => {
                let text = writer.write(values, &mut |text, _, array| {
                    let Ok(()) = write_json(&mut Writer::new(text, &Dialect::SQL), array);
                    true
                });
                Ok(text.expect("every value has a form in JSON").into_bytes())
            }
            Self::Registered {
                codec,
                topic,
                schema,
            } => Ok(codec.encode_fields(topic, schema, values)?),
        }
    }
}

fn write_json(out: &mut Writer<'_, String>, value: &Datum) -> Result<(), Infallible> {
    match value {
        Datum::Array(items) => out.array(items, write_json)?,
        scalar => out.scalar(scalar),
    }
    Ok(())
}
