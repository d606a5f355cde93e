//! Pure: infers the schema of a document. All fields are optional, and values of mixed types become
//! JSON texts.

use super::bson::{Bson, Document, decimal};
use base::ColdSort;
use connect_api::Result;
use schema::data::Schema;
use std::{collections::HashMap, sync::Arc};

/// The name of the outermost struct in MongoDB's source.
pub(super) const ROOT: &str = "default";

/// Whose names and order of fields a schema has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Naming {
    MongoDb,
    Debezium,
}

/// The last schema. Converters cache their work by a schema's address, so an equal one must be the
/// same.
#[derive(Default)]
pub(super) struct LastSchema(Option<Arc<Schema>>);

impl LastSchema {
    pub(super) fn share(&mut self, schema: Schema) -> Arc<Schema> {
        self.0.take_if(|last| **last != schema);
        Arc::clone(self.0.get_or_insert_with(|| schema.into()))
    }
}

impl Naming {
    /// Returns a struct that fits all these documents. An empty `name` is none.
    pub(super) fn structure(self, name: &str, documents: &[&Document]) -> Result<Schema> {
        let mut fields = Vec::<(&str, Vec<&Bson>)>::new();
        let mut indexes = HashMap::new();
        for (field, value) in documents.iter().flat_map(|document| &document.0) {
            let index = *indexes.entry(field.as_str()).or_insert(fields.len());
            match fields.get_mut(index) {
                Some((_, values)) => values.push(value),
                None => fields.push((field.as_str(), vec![value])),
            }
        }

        if self == Self::MongoDb {
            fields.cold_sort_by_key(|(field, _)| (*field != "_id", *field));
        }
        let mut builder = Schema::structure();
        for (field, values) in fields {
            let path = match self {
                Self::MongoDb if name == ROOT || field == "_id" => field.to_owned(),
                Self::MongoDb => format!("{name}_{field}"),
                Self::Debezium => {
                    format!("{}.{field}", if name.is_empty() { "null" } else { name })
                }
            };
            builder = builder.field(field, self.common(&path, values)?.optional());
        }

        let schema = builder.build()?;
        Ok(if name.is_empty() {
            schema
        } else {
            schema.with_name(name)
        })
    }

    fn common(self, name: &str, mut values: Vec<&Bson>) -> Result<Schema> {
        values.retain(|value| !matches!(value, Bson::Null));
        let Some(first) = values.first().map(|value| primitive(value)) else {
            return Ok(Schema::string());
        };

        if let Some(documents) = values
            .iter()
            .map(|value| value.as_document())
            .collect::<Option<Vec<_>>>()
        {
            let name = match (self, documents[0].0.as_slice()) {
                (Self::Debezium, []) if documents.len() == 1 => "",
                (Self::Debezium, [(a, Bson::String(_)), (b, Bson::String(_))])
                    if [a.as_str(), b.as_str()] == ["regex", "options"] =>
                {
                    "io.debezium.mongodb.regex"
                }
                _ => name,
            };
            return self.structure(name, &documents);
        }

        let arrays = values.iter().map(|value| {
            if let Bson::Array(items) = value {
                Some(items)
            } else {
                None
            }
        });

        if let Some(arrays) = arrays.collect::<Option<Vec<_>>>() {
            let array = Schema::array(
                self.common(name, arrays.into_iter().flatten().collect())?
                    .optional(),
            );
            return Ok(if self == Self::MongoDb {
                array.with_name(name)
            } else {
                array
            });
        }

        Ok(
            if values[1..].iter().all(|value| primitive(value) == first) {
                first
            } else {
                Schema::string()
            },
        )
    }
}

fn primitive(value: &Bson) -> Schema {
    match value {
        Bson::Boolean(_) => Schema::boolean(),
        Bson::Int32(_) => Schema::int32(),
        Bson::Int64(_) => Schema::int64(),
        Bson::Double(_) => Schema::float64(),
        Bson::Decimal(bits) => {
            decimal::to_decimal(*bits).map_or_else(Schema::string, |it| Schema::decimal(it.scale()))
        }
        Bson::Date(_) | Bson::Timestamp(_) => Schema::timestamp(),
        Bson::Binary(..) => Schema::bytes(),
        _ => Schema::string(),
    }
}
