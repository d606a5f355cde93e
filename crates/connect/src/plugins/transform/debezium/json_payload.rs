//! Derives a schema from the JSON in an outbox row, and makes a struct of it.

use schema::data::{Data, Kind, Schema, Value};
use serde_json::Value as Json;
use std::collections::HashMap;

pub(super) struct Expansion {
    pub(super) keeps_null: bool,
    pub(super) keeps_empty_arrays: bool,
}

impl Expansion {
    /// `name` begins the names of the structs. The error says why the text cannot become a struct.
    pub(super) fn expand(&self, name: &str, text: &str) -> Result<Data, String> {
        let json: Json = serde_json::from_str(text).map_err(|error| error.to_string())?;
        let schema = if json.is_object() {
            self.schema(name, &[&json])?
        } else {
            None
        };
        let schema = schema.ok_or("it is not a JSON object")?;
        let value = value(&json, &schema);
        Ok(Data::new(schema, value))
    }

    /// Returns one schema for all these values, or `None` if they are left out.
    fn schema(&self, name: &str, values: &[&Json]) -> Result<Option<Schema>, String> {
        let values: Vec<&Json> = values
            .iter()
            .copied()
            .filter(|value| !value.is_null())
            .collect();
        let all = |test: fn(&Json) -> bool| values.iter().all(|value| test(value));
        let schema = if values.is_empty() {
            self.keeps_null.then(Schema::bytes)
        } else if all(Json::is_string) {
            Some(Schema::string())
        } else if all(Json::is_boolean) {
            Some(Schema::boolean())
        } else if all(|value| {
            value
                .as_i64()
                .is_some_and(|number| i32::try_from(number).is_ok())
        }) {
            Some(Schema::int32())
        } else if all(Json::is_i64) {
            Some(Schema::int64())
        } else if all(|value| {
            value.is_f64()
                || value
                    .as_i64()
                    .is_some_and(|number| number.unsigned_abs() < 1 << 53)
        }) {
            Some(Schema::float64())
        } else if all(Json::is_array) {
            let items: Vec<&Json> = values
                .iter()
                .filter_map(|value| value.as_array())
                .flatten()
                .collect();
            match items.is_empty() {
                true => self
                    .keeps_empty_arrays
                    .then(|| Schema::array(Schema::string().optional())),
                false => Some(Schema::array(
                    self.schema(name, &items)?
                        .ok_or(format!("the items of `{name}` have no type"))?,
                )),
            }
        } else if all(Json::is_object) {
            Some(self.structure(name, &values)?)
        } else {
            return Err(format!("no single type holds the values of `{name}`"));
        };
        Ok(schema.map(Schema::optional))
    }

    fn structure(&self, name: &str, objects: &[&Json]) -> Result<Schema, String> {
        let mut fields = Vec::<(&str, Vec<&Json>)>::new();
        let mut indexes = HashMap::new();
        for (field, value) in objects
            .iter()
            .filter_map(|object| object.as_object())
            .flatten()
        {
            let index = *indexes.entry(field).or_insert(fields.len());
            match fields.get_mut(index) {
                Some((_, values)) => values.push(value),
                None => fields.push((field, vec![value])),
            }
        }

        // Each object gets each field, so few bytes could become many values.
        if fields.len().saturating_mul(objects.len()) > MAX_VALUES {
            return Err(format!(
                "the objects in `{name}` have too many different fields"
            ));
        }

        let mut builder = Schema::structure();
        for (field, values) in fields {
            if let Some(schema) = self.schema(&format!("{name}.{field}"), &values)? {
                builder = builder.field(field, schema);
            }
        }

        Ok(builder
            .build()
            .map_err(|error| error.to_string())?
            .with_name(name))
    }
}

const MAX_VALUES: usize = 1 << 20;

fn value(json: &Json, schema: &Schema) -> Value {
    match (json, schema.kind()) {
        (Json::Array(items), Kind::Array(item)) => {
            Value::array(items.iter().map(|json| value(json, item)))
        }
        (Json::Object(_), Kind::Struct(fields)) => Value::Struct(
            fields
                .iter()
                .map(|field| value(&json[field.name.as_str()], &field.schema))
                .collect(),
        ),
        (_, Kind::Int32) => json
            .as_i64()
            .and_then(|number| i32::try_from(number).ok())
            .into(),
        (_, Kind::Int64) => json.as_i64().into(),
        (_, Kind::Float64) => json.as_f64().into(),
        (_, Kind::Boolean) => json.as_bool().into(),
        _ => json.as_str().into(),
    }
}
