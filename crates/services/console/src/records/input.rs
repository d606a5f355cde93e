//! Turns the records of a form or a file into bytes.
use super::protobuf::{self, MessageType};
use crate::{
    access::Access,
    api::integer,
    error::{Error, Result},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use schema::registry::Registry;
use serde::{Deserialize, de::IgnoredAny};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NewRecord {
    partition: Option<i32>,
    timestamp: Option<String>,
    key: Option<Input>,
    value: Option<Input>,
    #[serde(default)]
    headers: Vec<(String, HeaderInput)>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum HeaderInput {
    Text(String),
    Other(Option<Input>),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Input {
    format: Encoding,
    text: String,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Encoding {
    Text,
    /// Text that is checked, and written as it was typed.
    Json,
    Hex,
    Base64,
    Int32,
    Int64,
    /// JSON, which is written with the latest schema of the topic's subject.
    Schema,
    /// JSON, which is written with the topic's `.proto` file.
    Protobuf,
}

pub(super) struct EncodedRecord {
    pub(super) partition: Option<i32>,
    pub(super) timestamp: Option<i64>,
    pub(super) key: Option<Vec<u8>>,
    pub(super) value: Option<Vec<u8>>,
    pub(super) headers: Vec<(String, Option<Vec<u8>>)>,
}

/// Encodes records with the schemas of a topic.
pub(super) async fn encode(
    access: &Access,
    topic: &str,
    records: Vec<NewRecord>,
) -> Result<Vec<EncodedRecord>> {
    let [key_type, value_type] = protobuf::types_of(&access.console.settings.protobuf, topic);
    let registry = access.registry()?;
    let topic = topic.to_owned();
    let encode_record = move |record: NewRecord| -> Result<EncodedRecord> {
        let encode = |input: Option<Input>, side: &str, message: Option<&MessageType>| {
            input
                .map(|it| it.encode(&topic, side, registry.as_deref(), message))
                .transpose()
        };
        let header = |(key, value): (String, HeaderInput)| match value {
            HeaderInput::Text(text) => Ok((key, Some(text.into_bytes()))),
            HeaderInput::Other(input) => Ok((key, encode(input, "header", None)?)),
        };
        let timestamp = record
            .timestamp
            .map(|text| integer("the timestamp", &text))
            .transpose()?;
        Ok(EncodedRecord {
            partition: record.partition,
            timestamp: timestamp.filter(|timestamp| *timestamp >= 0),
            key: encode(record.key, "key", key_type.as_ref())?,
            value: encode(record.value, "value", value_type.as_ref())?,
            headers: record
                .headers
                .into_iter()
                .map(header)
                .collect::<Result<_>>()?,
        })
    };
    tokio::task::spawn_blocking(move || records.into_iter().map(encode_record).collect()).await?
}

impl Input {
    /// `side` is `key`, `value` or `header`. It blocks while it asks the registry.
    fn encode(
        self,
        topic: &str,
        side: &str,
        registry: Option<&dyn Registry>,
        message: Option<&MessageType>,
    ) -> Result<Vec<u8>> {
        let invalid = |what: String| Error::bad_request(format!("the {side} is not {what}"));
        match self.format {
            Encoding::Text => Ok(self.text.into_bytes()),
            Encoding::Json => match serde_json::from_str::<IgnoredAny>(&self.text) {
                Ok(_) => Ok(self.text.into_bytes()),
                Err(error) => Err(invalid(format!("JSON: {error}"))),
            },
            Encoding::Hex => from_hex(&self.text)
                .ok_or_else(|| invalid("pairs of hexadecimal digits".to_owned())),
            Encoding::Base64 => STANDARD
                .decode(&self.text)
                .map_err(|_| invalid("base64".to_owned())),
            Encoding::Protobuf => {
                let message = message.ok_or_else(|| {
                    invalid("described by a `.proto` file of this console".to_owned())
                })?;
                message
                    .encode(&self.text)
                    .map_err(|error| invalid(format!("a valid `{}`: {error}", message.name)))
            }
            Encoding::Int32 => match i32::try_from(integer(&format!("the {side}"), &self.text)?) {
                Ok(number) => Ok(number.to_be_bytes().into()),
                Err(_) => Err(invalid("within 32 bits".to_owned())),
            },
            Encoding::Int64 => Ok(integer(&format!("the {side}"), &self.text)?
                .to_be_bytes()
                .into()),
            Encoding::Schema => {
                let registry = registry
                    .ok_or_else(|| Error::bad_request("this console has no schema registry"))?;
                let latest = registry.latest(&format!("{topic}-{side}"))?;
                let mut payload = Vec::new();
                schema::resolve(registry, &latest.definition)?
                    .from_json(&self.text, None, &mut payload)
                    .map_err(|error| {
                        invalid(format!(
                            "valid for version {} of its schema: {error}",
                            latest.version
                        ))
                    })?;
                Ok([&[0][..], &latest.id.to_be_bytes(), &payload].concat())
            }
        }
    }
}

/// White space between the digits is ignored.
fn from_hex(text: &str) -> Option<Vec<u8>> {
    base::hex::from_hex(&text.replace(char::is_whitespace, ""))
}
