//! Pure: documents as the structs of Debezium's transformations.

use crate::{
    bson::{Bson, Document, decimal, write_json::JsonStyle},
    inference::{LastSchema, Naming},
    to_connect,
};
use base::hex::to_hex;
use connect_api::Result;
use database_connectors::cdc::names::Adjustment;
use schema::data::{Data, Schema, Value};
use std::{mem, sync::Arc};

pub(super) struct Structs {
    pub(super) names: Adjustment,
    /// Otherwise an array is a struct.
    pub(super) has_arrays: bool,
    pub(super) last_event: LastSchema,
}

impl Structs {
    pub(super) fn convert(&self, name: &str, mut document: Document) -> Result<(Schema, Value)> {
        self.simplify_fields(&mut document);
        let schema = Naming::Debezium.structure(&self.names.schema_name(name), &[&document])?;
        let value = to_connect::structure(&document, &schema, JsonStyle::RELAXED)?;
        Ok((schema, value))
    }

    fn simplify_fields(&self, document: &mut Document) {
        document
            .0
            .retain(|(_, value)| !matches!(value, Bson::Undefined));
        for (name, value) in &mut document.0 {
            if self.names != Adjustment::None {
                *name = self.names.field_name(name).into();
            }
            self.simplify(value);
        }
    }

    /// Replaces the types that Kafka Connect lacks.
    fn simplify(&self, value: &mut Bson) {
        match value {
            Bson::ObjectId(id) => *value = to_hex(&id[..]).into(),
            Bson::Decimal(bits) => *value = decimal::to_text(*bits).into(),
            Bson::Code(text) | Bson::Symbol(text) => *value = Bson::String(mem::take(text)),
            Bson::Regex(parts) => {
                *value = Document::of("regex", &*parts[0])
                    .with("options", &*parts[1])
                    .into();
            }
            Bson::Document(document) => self.simplify_fields(document),
            Bson::Array(items) => {
                items.iter_mut().for_each(|item| self.simplify(item));
                if !self.has_arrays {
                    let fields = mem::take(items)
                        .into_iter()
                        .enumerate()
                        .map(|(index, item)| (format!("_{index}").into(), item));
                    *value = Document(fields.collect()).into();
                }
            }
            _ => {}
        }
    }

    /// Returns the event with a struct as its field `after`.
    pub(super) fn with_after(
        &mut self,
        event: &Data,
        document: Document,
        name_of_after: Option<&str>,
    ) -> Result<Data> {
        let name = event
            .schema
            .as_ref()
            .and_then(|schema| schema.name())
            .unwrap_or(".Envelope");
        let (schema, after) = self.convert(
            name_of_after.unwrap_or(name.trim_end_matches(".Envelope")),
            document,
        )?;
        let mut builder = Schema::structure().field("after", schema);
        let mut values = vec![after];

        for (name, field) in event.view().fields() {
            if let Some(schema) = field.schema.filter(|_| name.as_str() != "after") {
                builder = builder.field(name.clone(), Arc::clone(schema));
                values.push(field.value.clone());
            }
        }

        Ok(Data::new(
            self.last_event.share(builder.build()?.with_name(name)),
            Value::Struct(values.into()),
        ))
    }
}
