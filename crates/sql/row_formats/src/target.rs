//! Pure: where encoded rows go, and in which schema.
use schema::registry::Registry;
use serde::{Deserialize, Serialize};
use std::{fmt, sync::Arc};

/// The topic whose keys or values are written, and the registry that has their schemas.
#[derive(Clone, Copy, Debug)]
pub struct Topic<'a> {
    /// The schema registry, if the server has one.
    pub registry: Option<&'a Arc<dyn Registry>>,
    /// The name of the topic, with which the subject begins.
    pub name: &'a str,
    /// True for the keys of the topic, and false for its values.
    pub is_key: bool,
}

/// The version of a registered schema that a statement has resolved to.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PinnedSchema {
    pub subject: String,
    pub version: i32,
    pub id: i32,
    /// A message of Protobuf. The default is the first one.
    pub message: Option<String>,
}

impl fmt::Display for PinnedSchema {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "version {} of {}", self.version, self.subject)
    }
}
