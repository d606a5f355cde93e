//! Converters: what keys, values and headers look like in a topic.
//!
//! They write the same bytes as Kafka's. Tests compare them with answers of Kafka's own classes;
//! see `tests/vectors`.

mod json;
pub(crate) mod literal;
mod number;
mod registry;
mod snowflake;
#[cfg(test)]
mod tests;
mod text;

use crate::{
    Error, Result,
    config_def::{Config, ConfigDef, Importance, Key, Policy, Type},
    connector::{Converter, HeaderConverter},
    record::Header,
};
use bytes::Bytes;
use connect_api::plugin::Plugin;
use schema::data::{Data, Kind, Schema, Value};
use std::sync::{Arc, LazyLock};

/// Returns the converters for keys and values, for a worker's catalogue.
pub fn all() -> Vec<Plugin<dyn Converter>> {
    let plugin = |(class, definition, create)| Plugin::new(class, definition, create);
    each()
        .into_iter()
        .chain(registry::each())
        .chain(snowflake::each())
        .map(plugin)
        .collect()
}

/// Returns the converters for headers, for a worker's catalogue.
pub fn for_headers() -> Vec<Plugin<dyn HeaderConverter>> {
    let simple: Create<dyn HeaderConverter> = |_| Ok(Box::new(Simple));
    let mut all = vec![Plugin::new(
        "org.apache.kafka.connect.storage.SimpleHeaderConverter",
        ConfigDef::new().with_policy(Policy::new()),
        simple,
    )];
    all.extend(each().into_iter().map(|(class, definition, create)| {
        Plugin::new(class, definition, move |config| {
            let converter: Box<dyn HeaderConverter> = Box::new(ForHeaders(create(config)?));
            Ok(converter)
        })
    }));
    all
}

type Create<T> = fn(&Config) -> Result<Box<T>>;

fn each() -> [(&'static str, ConfigDef, Create<dyn Converter>); 9] {
    [
        (
            "org.apache.kafka.connect.converters.BooleanConverter",
            definition(),
            |_| Ok(Box::new(Boolean)),
        ),
        (
            "org.apache.kafka.connect.converters.ByteArrayConverter",
            definition(),
            |_| Ok(Box::new(ByteArray)),
        ),
        (
            "org.apache.kafka.connect.converters.DoubleConverter",
            definition(),
            |_| Ok(Box::new(number::DOUBLE)),
        ),
        (
            "org.apache.kafka.connect.converters.FloatConverter",
            definition(),
            |_| Ok(Box::new(number::FLOAT)),
        ),
        (
            "org.apache.kafka.connect.converters.IntegerConverter",
            definition(),
            |_| Ok(Box::new(number::INTEGER)),
        ),
        (
            "org.apache.kafka.connect.converters.LongConverter",
            definition(),
            |_| Ok(Box::new(number::LONG)),
        ),
        (
            "org.apache.kafka.connect.converters.ShortConverter",
            definition(),
            |_| Ok(Box::new(number::SHORT)),
        ),
        (
            "org.apache.kafka.connect.json.JsonConverter",
            json::definition(),
            |config| Ok(Box::new(json::Json::new(config)?)),
        ),
        (
            "org.apache.kafka.connect.storage.StringConverter",
            text::definition(),
            |config| Ok(Box::new(text::Strings::new(config)?)),
        ),
    ]
}

/// The settings that every converter has.
fn common_definition() -> ConfigDef {
    let kind = Key::new("converter.type", Type::String)
        .one_of(&["key", "value", "header"])
        .importance(Importance::Low);
    ConfigDef::new()
        .define(
            kind.doc("What the converter is used for: key, value or header. The worker sets it."),
        )
        .with_policy(Policy::new())
}

/// The settings that every converter but `JsonConverter` has.
fn definition() -> ConfigDef {
    common_definition().with_policy(
        Policy::new().without_effect(["schemas.enable"], "only JsonConverter has this setting"),
    )
}

/// A schema that is the same for all records of a converter.
type Fixed = LazyLock<Arc<Schema>>;

static OPTIONAL_BYTES: Fixed = LazyLock::new(|| Schema::bytes().optional().into());
static OPTIONAL_BOOLEAN: Fixed = LazyLock::new(|| Schema::boolean().optional().into());

fn fixed(schema: &Fixed, value: Value) -> Data {
    Data {
        schema: Some(Arc::clone(schema)),
        value,
    }
}

/// Passes bytes on as they are.
struct ByteArray;

impl Converter for ByteArray {
    fn encode(&self, _: &str, data: &Data) -> Result<Option<Bytes>> {
        if let Some(schema) = &data.schema
            && *schema.kind() != Kind::Bytes
        {
            let kind = schema.kind().name();
            return Err(Error::new(format!(
                "Invalid schema type for ByteArrayConverter: {kind}"
            )));
        }

        match &data.value {
            Value::Null => Ok(None),
            Value::Bytes(bytes) => Ok(Some(bytes.to_bytes())),
            other => {
                let class = other.java_class();
                Err(Error::new(format!(
                    "ByteArrayConverter is not compatible with objects of type class {class}"
                )))
            }
        }
    }

    fn decode(&self, _: &str, bytes: Option<&Bytes>) -> Result<Data> {
        Ok(fixed(&OPTIONAL_BYTES, bytes.cloned().into()))
    }
}

/// One byte: 1 for `true` and 0 for `false`.
struct Boolean;

impl Converter for Boolean {
    fn encode(&self, _: &str, data: &Data) -> Result<Option<Bytes>> {
        if let Some(schema) = &data.schema
            && *schema.kind() != Kind::Boolean
        {
            let kind = schema.kind().name();
            return Err(Error::new(format!(
                "Invalid schema type for BooleanConverter: {kind}"
            )));
        }

        match &data.value {
            Value::Null => Ok(None),
            Value::Boolean(true) => Ok(Some(Bytes::from_static(&[1]))),
            Value::Boolean(false) => Ok(Some(Bytes::from_static(&[0]))),
            other => {
                let class = other.java_class();
                Err(Error::new(format!(
                    "BooleanConverter is not compatible with objects of type class {class}"
                )))
            }
        }
    }

    fn decode(&self, _: &str, bytes: Option<&Bytes>) -> Result<Data> {
        let value = match bytes.map(|bytes| &bytes[..]) {
            None => Value::Null,
            Some([0]) => false.into(),
            Some([1]) => true.into(),
            Some([other]) => {
                return Err(Error::new(format!(
                    "Failed to deserialize boolean: Unexpected byte received by \
                     BooleanDeserializer: {}",
                    other.cast_signed()
                )));
            }
            Some(_) => {
                return Err(Error::new(
                    "Failed to deserialize boolean: Size of data received by BooleanDeserializer \
                     is not 1",
                ));
            }
        };
        Ok(fixed(&OPTIONAL_BOOLEAN, value))
    }
}

/// Text in which types are recognized: `12`, `true`, `[1,2]`.
struct Simple;

impl HeaderConverter for Simple {
    fn encode(&self, _: &str, header: &Header) -> Result<Option<Bytes>> {
        let data = &header.value;
        Ok(if data.value.is_null() {
            None
        } else {
            Some(literal::format(data).into())
        })
    }

    fn decode(&self, _: &str, _: &str, bytes: Option<&Bytes>) -> Result<Data> {
        Ok(bytes.map_or_else(Data::null, |bytes| {
            literal::parse(&String::from_utf8_lossy(bytes))
        }))
    }
}

/// A converter of values, used for headers.
struct ForHeaders(Box<dyn Converter>);

impl HeaderConverter for ForHeaders {
    fn encode(&self, topic: &str, header: &Header) -> Result<Option<Bytes>> {
        self.0.encode(topic, &header.value)
    }

    fn decode(&self, topic: &str, _: &str, bytes: Option<&Bytes>) -> Result<Data> {
        self.0.decode(topic, bytes)
    }
}
