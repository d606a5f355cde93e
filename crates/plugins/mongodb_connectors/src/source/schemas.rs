//! Pure: the schemas of `output.format.*=schema`.
//!
//! They are written in Avro's syntax but are not Avro's: a field's name can be a path with dots,
//! and logical types do not count.

use crate::{
    bson::{Bson, Document, write_json::JsonStyle},
    to_connect,
};
use connect_api::{Error, Result};
use database_connectors::cdc::structure;
use schema::data::Schema;
use std::collections::BTreeMap;

pub(super) fn default_key() -> Schema {
    structure([("_id", Schema::string())]).with_name("keySchema")
}

pub(super) fn default_value() -> Schema {
    let required = |name: &'static str| (name, Schema::string());
    let text = |name: &'static str| (name, Schema::string().optional());
    let record =
        |name: &'static str, fields: Vec<_>| (name, structure(fields).with_name(name).optional());
    let namespace = |name| record(name, vec![required("db"), text("coll")]);
    let truncated = structure(vec![required("field"), ("newSize", Schema::int32())])
        .with_name("truncatedArray");
    let update = vec![
        text("updatedFields"),
        ("removedFields", Schema::array(Schema::string()).optional()),
        ("truncatedArrays", Schema::array(truncated).optional()),
        text("disambiguatedPaths"),
    ];
    let fields = vec![
        required("_id"),
        text("operationType"),
        text("fullDocumentBeforeChange"),
        text("fullDocument"),
        namespace("ns"),
        namespace("to"),
        text("documentKey"),
        record("updateDescription", update),
        text("clusterTime"),
        ("txnNumber", Schema::int64().optional()),
        record("lsid", vec![required("id"), required("uid")]),
    ];
    structure(fields).with_name("ChangeStream")
}

pub(super) fn parse(record: &Document) -> Result<Schema> {
    Records::default().record(record, "")
}

/// The records that are defined so far, by their full names.
#[derive(Default)]
struct Records(BTreeMap<String, Schema>);

impl Records {
    fn record(&mut self, record: &Document, namespace: &str) -> Result<Schema> {
        let (Some("record"), Some(name)) = (record.text("type"), record.text("name")) else {
            return Err(Error::new("a record with a name is expected"));
        };
        let name = full_name(name, record.text("namespace").unwrap_or(namespace));
        let mut builder = Schema::structure();
        let namespace = name.rsplit_once('.').unwrap_or_default().0;

        for field in record.items("fields") {
            let parts = field
                .as_document()
                .and_then(|it| Some((it.text("name")?, it.get("type")?, it.get("default"))));
            let (name, kind, default) =
                parts.ok_or_else(|| Error::new("each field needs a name and a type"))?;
            let mut schema = self.schema(kind, namespace)?;
            if let Some(default) = default.filter(|_| !schema.is_optional()) {
                let default = to_connect::value(default, &schema, JsonStyle::RELAXED)?;
                schema = schema.with_default(default)?;
            }
            builder = builder.field(name, schema);
        }

        let schema = builder.build()?.with_name(&name);
        self.0.insert(name, schema.clone());
        Ok(schema)
    }

    fn schema(&mut self, kind: &Bson, namespace: &str) -> Result<Schema> {
        let unsupported = || {
            Error::new(format!(
                "the type {} is not supported; use a primitive, array, map or record, alone or \
                 with null",
                JsonStyle::RELAXED.value(kind)
            ))
        };
        let part = |name: &str| {
            kind.as_document()
                .and_then(|it| it.get(name))
                .ok_or_else(unsupported)
        };
        Ok(match kind {
            Bson::Array(union) => match union.as_slice() {
                [null, other] | [other, null] if null.as_str() == Some("null") => {
                    self.schema(other, namespace)?.optional()
                }
                _ => return Err(unsupported()),
            },
            Bson::Document(document) => match document.text("type") {
                Some("record") => self.record(document, namespace)?,
                Some("array") => Schema::array(self.schema(part("items")?, namespace)?),
                Some("map") => {
                    Schema::map(Schema::string(), self.schema(part("values")?, namespace)?)
                }
                _ => self.schema(part("type")?, namespace)?,
            },
            _ => match kind.as_str().unwrap_or_default() {
                "string" => Schema::string(),
                "bytes" => Schema::bytes(),
                "int" => Schema::int32(),
                "long" => Schema::int64(),
                "float" => Schema::float32(),
                "double" => Schema::float64(),
                "boolean" => Schema::boolean(),
                name => self
                    .0
                    .get(&full_name(name, namespace))
                    .cloned()
                    .ok_or_else(unsupported)?,
            },
        })
    }
}

fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() {
        name.to_owned()
    } else {
        format!("{namespace}.{name}")
    }
}
