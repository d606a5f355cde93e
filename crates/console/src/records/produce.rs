//! Writes one record from a form.
use crate::{
    access::Access,
    api::{Reply, body, integer},
    error::{Error, Result},
};
use axum::{Json, body::Bytes, extract::Path};
use client::{
    OnUnknownTopic, Producer,
    producer::{self, Header, Record},
};
use schema::registry::Registry;
use serde::{Deserialize, de::IgnoredAny};
use serde_json::json;
use std::time::Duration;

const DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewRecord {
    partition: Option<i32>,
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
    Int32,
    Int64,
    /// JSON, which is written with the latest schema of the topic's subject.
    Schema,
}

pub(crate) async fn produce(access: Access, Path(topic): Path<String>, bytes: Bytes) -> Reply {
    let NewRecord { partition, key, value, headers } = body(&bytes)?;
    // A producer would create a topic that was deleted meanwhile.
    access.cluster.fresh_topic(&topic, OnUnknownTopic::Fail).await?;
    let (registry, name) = (access.registry()?, topic.clone());
    let encode_all = move || {
        let encode = |input: Option<Input>, side| {
            input.map(|it| it.encode(&name, side, registry.as_deref())).transpose()
        };
        let header = |(key, value)| match value {
            HeaderInput::Text(text) => Ok((key, Some(text.into_bytes()))),
            HeaderInput::Other(input) => Ok((key, encode(input, "header")?)),
        };
        let headers = headers.into_iter().map(header).collect::<Result<Vec<(String, _)>>>()?;
        Ok::<_, Error>((encode(key, "key")?, encode(value, "value")?, headers))
    };
    let (key, value, headers) = tokio::task::spawn_blocking(encode_all).await??;
    let headers: Vec<_> =
        headers.iter().map(|(key, value)| Header { key: key.as_bytes(), value: value.as_deref() }).collect();
    let config = producer::Config {
        linger: Duration::ZERO,
        max_block: DELIVERY_TIMEOUT,
        delivery_timeout: DELIVERY_TIMEOUT,
        // The topic's own limit decides.
        max_request_size: 2 * crate::MAX_BODY_BYTES,
        ..producer::Config::default()
    };
    let producer = Producer::new(&access.cluster, config);
    let (key, value) = (key.as_deref(), value.as_deref());
    let record = Record { topic: &topic, partition, timestamp: None, key, value, headers: &headers };
    let written = producer.send(record).await?.wait().await?;
    access.console.sampler.refresh();
    Ok(Json(json!({ "partition": written.partition, "offset": written.offset.map(|it| it.to_string()) })))
}

impl Input {
    /// `side` is `key`, `value` or `header`. It blocks while it asks the registry.
    fn encode(self, topic: &str, side: &str, registry: Option<&dyn Registry>) -> Result<Vec<u8>> {
        let invalid = |what: String| Error::bad_request(format!("the {side} is not {what}"));
        match self.format {
            Encoding::Text => Ok(self.text.into_bytes()),
            Encoding::Json => match serde_json::from_str::<IgnoredAny>(&self.text) {
                Ok(_) => Ok(self.text.into_bytes()),
                Err(error) => Err(invalid(format!("JSON: {error}"))),
            },
            Encoding::Hex => {
                from_hex(&self.text).ok_or_else(|| invalid("pairs of hexadecimal digits".to_owned()))
            }
            Encoding::Int32 => match i32::try_from(integer(&format!("the {side}"), &self.text)?) {
                Ok(number) => Ok(number.to_be_bytes().into()),
                Err(_) => Err(invalid("within 32 bits".to_owned())),
            },
            Encoding::Int64 => Ok(integer(&format!("the {side}"), &self.text)?.to_be_bytes().into()),
            Encoding::Schema => {
                let registry =
                    registry.ok_or_else(|| Error::bad_request("this console has no schema registry"))?;
                let latest = registry.latest(&format!("{topic}-{side}"))?;
                let mut payload = Vec::new();
                schema::resolve(registry, &latest.definition)?
                    .from_json(&self.text, None, &mut payload)
                    .map_err(|error| {
                        invalid(format!("valid for version {} of its schema: {error}", latest.version))
                    })?;
                Ok([&[0][..], &latest.id.to_be_bytes(), &payload].concat())
            }
        }
    }
}

/// White space between the digits is ignored.
fn from_hex(text: &str) -> Option<Vec<u8>> {
    let digits = text.chars().filter(|it| !it.is_whitespace()).map(|it| u8::try_from(it.to_digit(16)?).ok());
    let digits: Vec<u8> = digits.collect::<Option<_>>()?;
    digits.chunks(2).map(|pair| Some((pair[0] << 4) | pair.get(1)?)).collect()
}
