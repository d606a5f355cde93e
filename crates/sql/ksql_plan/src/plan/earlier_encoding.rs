//! Keeps the bytes of the topics that the release with data format 2 has declared.
//!
//! That release wrote two kinds of keys and values unlike ksqlDB, and no record tells which form it
//! has. So its streams and tables get the format property [`EARLIER_ENCODING`] when their commands
//! are read. Their records stay readable, and a key stays in its partition.
use super::{DdlCommand, Plan, Step};
use crate::{
    catalogue::{Catalogue, EARLIER_ENCODING, Feature, Format, FormatInfo, Formats, Schema},
    text::SqlType,
};

impl Plan {
    /// Marks the formats whose bytes have changed since data format 2. `catalogue` has the target
    /// of INSERT INTO.
    pub fn keep_earlier_encoding(&mut self, catalogue: &Catalogue) {
        let mut created = None;
        if let Some(DdlCommand::CreateStream(create) | DdlCommand::CreateTable(create)) =
            &mut self.ddl_command
        {
            mark(&mut create.formats, &create.schema);
            created = Some(&create.schema);
        }
        if let Some(query) = &mut self.query_plan {
            let sink = created.or_else(|| catalogue.source(&query.sink).map(|sink| &sink.schema));
            mark_steps(&mut query.physical_plan, sink);
        }
    }
}

fn mark_steps(step: &mut Step, sink: Option<&Schema>) {
    match (&mut *step, sink) {
        (
            Step::StreamSource(it)
            | Step::WindowedStreamSource(it)
            | Step::TableSourceV1(it)
            | Step::TableSource(it)
            | Step::WindowedTableSource(it),
            _,
        ) => mark(&mut it.formats, &it.source_schema),
        (Step::StreamSink(it) | Step::TableSink(it), Some(schema)) => mark(&mut it.formats, schema),
        _ => {}
    }

    step.parts_mut()
        .1
        .into_iter()
        .for_each(|input| mark_steps(input, sink));
}

fn mark(formats: &mut Formats, schema: &Schema) {
    let keys: Vec<&SqlType> = schema.key().map(|column| &column.kind).collect();
    let values: Vec<&SqlType> = schema.value().map(|column| &column.kind).collect();
    let has_decimal_key =
        formats.key_format.format == Format::ProtobufNosr && keys.iter().copied().any(has_decimal);
    if has_decimal_key || is_whole_avro_bytes(&formats.key_format, &formats.key_features, &keys) {
        formats
            .key_format
            .properties
            .insert(EARLIER_ENCODING.to_owned(), "true".to_owned());
    }

    if is_whole_avro_bytes(&formats.value_format, &formats.value_features, &values) {
        formats
            .value_format
            .properties
            .insert(EARLIER_ENCODING.to_owned(), "true".to_owned());
    }
}

fn is_whole_avro_bytes(info: &FormatInfo, features: &[Feature], columns: &[&SqlType]) -> bool {
    info.format == Format::Avro
        && features.contains(&Feature::UnwrapSingles)
        && matches!(columns, [SqlType::Bytes | SqlType::Decimal { .. }])
}

fn has_decimal(kind: &SqlType) -> bool {
    match kind {
        SqlType::Decimal { .. } => true,
        SqlType::Array(item) => has_decimal(item),
        SqlType::Struct(fields) => fields.iter().any(|field| has_decimal(&field.kind)),
        _ => false,
    }
}
