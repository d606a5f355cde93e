//! The converters that the configurations of Snowflake's sink had up to its version 3.

use super::{Create, definition, json, registry};
use crate::{
    config_def::{ConfigDef, Policy},
    connector::Converter,
};
use schema::registry::Format;

/// Class, settings and constructor of each.
pub(super) fn each() -> [(&'static str, ConfigDef, Create<dyn Converter>); 2] {
    let avro = Policy::new()
        .without_effect(
            ["break.on.schema.registry.error"],
            "`errors.tolerance` decides about bad records",
        )
        .refuse(
            ["reader.schema"],
            "register that schema, and set `use.latest.version=true`",
        );
    [
        (
            "com.snowflake.kafka.connector.records.SnowflakeAvroConverter",
            registry::avro_definition().with_policy(avro),
            |config| registry::create(config, Format::Avro),
        ),
        (
            "com.snowflake.kafka.connector.records.SnowflakeJsonConverter",
            definition(),
            |config| {
                let mut settings = config.settings().clone();
                settings.insert("schemas.enable".to_owned(), "false".to_owned());
                Ok(Box::new(json::Json::new(
                    &json::definition().parse(&settings)?,
                )?))
            },
        ),
    ]
}
