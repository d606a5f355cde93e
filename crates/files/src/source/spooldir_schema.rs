//! Pure: reads the JSON in which SpoolDir's settings describe a schema.

use connect_api::config_def::Config;
use file_io::{
    format::typed::{self, Dates},
    settings::refusal,
};
use schema::data::Schema;
use serde_json::Value as Json;
use std::sync::Arc;

pub(super) fn from_setting(config: &Config, key: &str) -> connect_api::Result<Option<Arc<Schema>>> {
    config
        .non_empty_string(key)
        .map(|text| {
            parse(text)
                .map(Arc::new)
                .map_err(|reason| refusal(key, reason))
        })
        .transpose()
}

/// The error is the rest of a sentence about the setting.
fn parse(text: &str) -> Result<Schema, String> {
    let schema =
        convert(&serde_json::from_str(text).map_err(|error| format!("is no JSON: {error}"))?)?;
    if schema.fields().is_some() {
        Ok(schema)
    } else {
        Err("must have the type STRUCT".to_owned())
    }
}

fn convert(json: &Json) -> Result<Schema, String> {
    const MEMBERS: [&str; 11] = [
        "type",
        "name",
        "isOptional",
        "fieldSchemas",
        "keySchema",
        "valueSchema",
        "parameters",
        "version",
        "doc",
        "defaultValue",
        "index",
    ];

    let members = |json: &Json| json.as_object().cloned().unwrap_or_default();
    if let Some(unknown) = members(json)
        .keys()
        .find(|key| !MEMBERS.contains(&key.as_str()))
    {
        return Err(format!(
            "has the member {unknown}; known are {}",
            MEMBERS.join(", ")
        ));
    }

    let text = |json: &Json| {
        json.as_str()
            .map_or_else(|| json.to_string(), str::to_owned)
    };
    let mut schema = match text(&json["type"]).to_ascii_uppercase().as_str() {
        "INT8" => Schema::int8(),
        "INT16" => Schema::int16(),
        "INT32" => Schema::int32(),
        "INT64" => Schema::int64(),
        "FLOAT32" => Schema::float32(),
        "FLOAT64" => Schema::float64(),
        "BOOLEAN" => Schema::boolean(),
        "STRING" => Schema::string(),
        "BYTES" => Schema::bytes(),
        "ARRAY" => Schema::array(convert(&json["valueSchema"])?),
        "MAP" => Schema::map(convert(&json["keySchema"])?, convert(&json["valueSchema"])?),
        "STRUCT" => {
            let mut builder = Schema::structure();
            for (name, field) in members(&json["fieldSchemas"]) {
                builder = builder.field(name, convert(&field)?);
            }
            builder.build().map_err(|error| error.to_string())?
        }
        other => {
            return Err(format!(
                "has the type {other}; use one of Connect's, such as STRING, INT64 or STRUCT"
            ));
        }
    };

    for (name, value) in members(&json["parameters"]) {
        schema = schema.with_parameter(name, text(&value));
    }
    schema = json["name"]
        .as_str()
        .into_iter()
        .fold(schema, Schema::with_name);
    schema = json["doc"]
        .as_str()
        .into_iter()
        .fold(schema, Schema::with_doc);
    schema = schema.with_version(
        json["version"]
            .as_i64()
            .and_then(|version| i32::try_from(version).ok()),
    );
    schema = schema.with_optional(text(&json["isOptional"]) == "true");
    if schema.name() == Some(schema::data::names::DECIMAL) && schema.logical().is_none() {
        return Err("has a Decimal that is not BYTES with the parameter scale".to_owned());
    }
    if json["defaultValue"].is_null() {
        return Ok(schema);
    }

    let default = typed::from_text(&schema, &text(&json["defaultValue"]), &Dates::default());
    schema
        .with_default(default.map_err(|reason| format!("has a default that {reason}"))?)
        .map_err(|error| error.to_string())
}
