//! Pure: the records of the topic `_schemas`, in the format of Confluent's registry.
//!
//! Keys and values are JSON. Compaction compares the bytes of keys, so the order of their fields
//! matters.

use crate::contract::{AVRO, Contract, Metadata, Reference, RuleSet, or_default};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

/// A JSON object whose unknown fields are kept.
pub(crate) type Fields = Map<String, Value>;

/// The key of the highest ids. Other registries read it as a `NOOP` and skip its value. The blank
/// makes it another key for compaction. One more field would do that too, but then Karapace changes
/// the format of its own keys.
const MAX_IDS_KEY: &[u8] = br#"{"keytype":"NOOP","magic":0 }"#;
const TENANT: &str = "default";

/// The scope of a config or a mode is a subject, a context, or empty for the default context.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    Schema {
        subject: String,
        version: i32,
    },
    Config(String),
    Mode(String),
    /// All versions up to the one in the value are deleted softly.
    DeleteSubject(String),
    /// All softly deleted versions in the scope are gone. Without one, that is those of all
    /// contexts.
    ClearSubject(Option<String>),
    Context(String),
    /// Ties a subject to a topic. The text is the whole key, with sorted fields.
    Association(String),
    /// The highest id of each context, so that no id is given again after a permanent delete and
    /// compaction.
    MaxIds,
    Noop,
    /// A kind of record that is not known here.
    Unknown,
}

/// A record to write. One without a value is a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) key: Vec<u8>,
    pub(crate) value: Option<Vec<u8>>,
}

#[derive(Deserialize)]
struct KeyFields {
    keytype: String,
    subject: Option<String>,
    version: Option<i32>,
    context: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SchemaValue {
    #[serde(default, deserialize_with = "or_default")]
    pub(crate) subject: String,
    #[serde(default)]
    pub(crate) version: i32,
    pub(crate) id: i32,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_type: Option<String>,
    #[serde(
        default,
        deserialize_with = "or_default",
        skip_serializing_if = "Vec::is_empty"
    )]
    references: Vec<Reference>,
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<Box<Metadata>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule_set: Option<Box<RuleSet>>,
    schema: String,
    #[serde(default, deserialize_with = "or_default")]
    pub(crate) deleted: bool,
    #[serde(flatten)]
    pub(crate) others: Fields,
}

impl Key {
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, String> {
        if bytes == MAX_IDS_KEY {
            return Ok(Self::MaxIds);
        }
        let invalid = |error: serde_json::Error| format!("its key is invalid: {error}");
        let KeyFields {
            keytype,
            subject,
            version,
            context,
        } = serde_json::from_slice(bytes).map_err(invalid)?;
        let incomplete = || format!("its key of the type {keytype} is incomplete");
        Ok(match keytype.as_str() {
            "SCHEMA" => {
                let version = version
                    .filter(|version| *version > 0)
                    .ok_or_else(incomplete)?;
                Self::Schema {
                    subject: subject.unwrap_or_default(),
                    version,
                }
            }
            "CONFIG" => Self::Config(subject.unwrap_or_default()),
            "MODE" => Self::Mode(subject.unwrap_or_default()),
            "DELETE_SUBJECT" => Self::DeleteSubject(subject.unwrap_or_default()),
            "CLEAR_SUBJECT" => Self::ClearSubject(subject),
            "CONTEXT" => Self::Context(context.ok_or_else(incomplete)?),
            "ASSOC" => {
                let mut fields: Fields = serde_json::from_slice(bytes).map_err(invalid)?;
                fields.sort_keys();
                Self::Association(Value::from(fields).to_string())
            }
            "NOOP" => Self::Noop,
            _ => Self::Unknown,
        })
    }

    /// Returns the bytes that Confluent's registry writes, or `None` for a key that is only read
    /// here.
    pub(crate) fn to_bytes(&self) -> Option<Vec<u8>> {
        let quoted = |text: &str| Value::from(text).to_string();
        let scoped = |keytype: &str, scope: &str| {
            let subject = if scope.is_empty() {
                "null".to_owned()
            } else {
                quoted(scope)
            };
            format!(r#"{{"keytype":"{keytype}","subject":{subject},"magic":0}}"#)
        };

        let text = match self {
            Self::Schema { subject, version } => {
                format!(
                    r#"{{"keytype":"SCHEMA","subject":{},"version":{version},"magic":1}}"#,
                    quoted(subject)
                )
            }
            Self::Config(scope) => scoped("CONFIG", scope),
            Self::Mode(scope) => scoped("MODE", scope),
            Self::DeleteSubject(subject) => scoped("DELETE_SUBJECT", subject),
            Self::Context(context) => {
                format!(
                    r#"{{"keytype":"CONTEXT","tenant":"{TENANT}","context":{},"magic":0}}"#,
                    quoted(context)
                )
            }
            Self::MaxIds => return Some(MAX_IDS_KEY.to_vec()),
            Self::Noop => r#"{"keytype":"NOOP","magic":0}"#.to_owned(),
            Self::ClearSubject(_) | Self::Association(_) | Self::Unknown => return None,
        };
        Some(text.into_bytes())
    }
}

impl Record {
    pub(crate) fn new(key: &Key, value: Option<&Value>) -> Self {
        let key = key
            .to_bytes()
            .expect("only keys with known bytes are written");
        Self {
            key,
            value: value.map(|value| value.to_string().into_bytes()),
        }
    }

    pub(crate) fn noop() -> Self {
        Self::new(&Key::Noop, None)
    }

    pub(crate) fn schema(value: &SchemaValue) -> Self {
        let key = Key::Schema {
            subject: value.subject.clone(),
            version: value.version,
        };
        Self {
            value: Some(serde_json::to_vec(value).expect("all keys are text")),
            ..Self::new(&key, None)
        }
    }

    pub(crate) fn config(scope: &str, config: &Fields) -> Self {
        Self::new(
            &Key::Config(scope.to_owned()),
            Some(&with_subject(scope, config.clone())),
        )
    }

    pub(crate) fn mode(scope: &str, mode: &str) -> Self {
        let fields = Fields::from_iter([("mode".to_owned(), mode.into())]);
        Self::new(
            &Key::Mode(scope.to_owned()),
            Some(&with_subject(scope, fields)),
        )
    }

    pub(crate) fn delete_subject(subject: &str, version: i32) -> Self {
        Self::new(
            &Key::DeleteSubject(subject.to_owned()),
            Some(&json!({ "subject": subject, "version": version })),
        )
    }

    pub(crate) fn context(context: &str) -> Self {
        Self::new(
            &Key::Context(context.to_owned()),
            Some(&json!({ "tenant": TENANT, "context": context })),
        )
    }

    pub(crate) fn size(&self) -> usize {
        self.key.len() + self.value.as_ref().map_or(0, Vec::len)
    }
}

fn with_subject(scope: &str, fields: Fields) -> Value {
    let subject = (!scope.is_empty()).then(|| ("subject".to_owned(), scope.into()));
    Value::Object(subject.into_iter().chain(fields).collect())
}

impl SchemaValue {
    pub(crate) fn new(subject: &str, version: i32, id: i32, contract: Contract) -> Self {
        Self {
            subject: subject.to_owned(),
            version,
            id,
            schema_type: Some(contract.schema_type).filter(|schema_type| schema_type != AVRO),
            references: contract.references,
            metadata: contract.metadata,
            rule_set: contract.rule_set,
            schema: contract.text,
            deleted: false,
            others: Fields::new(),
        }
    }

    /// Returns the contract, and the fields that are not known here.
    pub(crate) fn into_parts(self) -> (Contract, Fields) {
        let contract = Contract {
            schema_type: self.schema_type.unwrap_or_else(|| AVRO.to_owned()),
            text: self.schema,
            references: self.references,
            metadata: self.metadata,
            rule_set: self.rule_set,
        };
        (contract, self.others)
    }
}
