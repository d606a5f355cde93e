//! What a command stores about the formats of a view's topic.
use serde::{Deserialize, Serialize};

/// The other formats cannot tell NULL from an empty value, or hold only one column.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "format", rename_all = "SCREAMING_SNAKE_CASE")]
pub enum ViewFormat {
    Json,
    /// JSON whose schema is in the registry.
    JsonSr,
    Avro,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ViewFormats {
    pub key_format: ViewFormat,
    pub value_format: ViewFormat,
    /// Whether the values are written as by a sink, with all digits. Otherwise they have the
    /// types of Kafka Connect. Release 0.5.0 would ignore this, and write those.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_exact_values: bool,
}
