//! What a command stores about a relation of `CREATE SOURCE`.
use super::{objects::Objects, relation::Relation, watermark::SourceWatermark};
use query::{Column, Type};
use serde::{Deserialize, Serialize};
use table::Description;

/// The hidden columns of a source whose rows are its records.
const RECORD_COLUMNS: [(&str, Type); 3] = [
    ("rowtime", Type::TimestampTz),
    ("rowpartition", Type::Int4),
    ("rowoffset", Type::Int8),
];

/// A relation whose rows come from outside.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct DeclaredSource {
    pub rows: TopicSource,
    pub writer: SourceWriter,
}

/// How the records of a topic become rows. A materialized view stores a copy of it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TopicSource {
    pub topic: String,
    pub description: Description,
    pub format: RecordFormat,
    pub key_format: RecordFormat,
    pub envelope: Envelope,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watermark: Option<SourceWatermark>,
    /// Without it, a number is no timestamp.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timestamp_unit: Option<TimestampUnit>,
}

/// What a number counts since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum TimestampUnit {
    Seconds,
    Milliseconds,
    Microseconds,
    Nanoseconds,
}

/// Who writes the topic of a source.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum SourceWriter {
    /// Any producer.
    Kafka,
    Webhook(Webhook),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum RecordFormat {
    Json,
    Avro,
    /// All bytes are the text of one column.
    Text,
    /// JSON with PostgreSQL's text for each value, as a view with `retention` writes it.
    TableRows,
    Protobuf,
}

impl RecordFormat {
    /// Whether each record names a schema in the registry.
    pub(crate) fn is_registered(self) -> bool {
        matches!(self, Self::Avro | Self::Protobuf)
    }
}

/// What a record means for the rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Envelope {
    Append,
    Upsert,
    Debezium,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Webhook {
    /// Without it, a request needs a login that may write the topic.
    pub proof: Option<Proof>,
    pub max_body_bytes: usize,
}

/// How a request shows that its sender knows a secret.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Proof {
    pub method: ProofMethod,
    pub header: String,
    /// A reference such as `env:NAME`, and never the secret itself.
    pub secret: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum ProofMethod {
    Token,
    Hmac,
}

impl TopicSource {
    /// Whether a record replaces the earlier ones with its key.
    pub(crate) fn is_keyed(&self) -> bool {
        self.envelope != Envelope::Append
    }

    /// Returns the declared columns, and then the hidden ones.
    pub(crate) fn columns(&self) -> Vec<Column> {
        let mut columns = Vec::from_iter(self.description.columns.iter().map(|it| it.column()));
        for (name, kind) in RECORD_COLUMNS.into_iter().filter(|_| !self.is_keyed()) {
            let mut hidden = Column {
                is_hidden: true,
                ..Column::new(name, kind)
            };
            while columns.iter().any(|it| it.name == hidden.name) {
                hidden.name.push('_');
            }
            columns.push(hidden);
        }
        columns
    }
}

impl DeclaredSource {
    pub(crate) fn webhook(&self) -> Option<&Webhook> {
        match &self.writer {
            SourceWriter::Kafka => None,
            SourceWriter::Webhook(webhook) => Some(webhook),
        }
    }
}

impl Objects {
    pub(crate) fn sources(&self) -> impl Iterator<Item = (&Relation, &DeclaredSource)> {
        self.relations
            .values()
            .filter(|it| it.is_source())
            .filter_map(|it| Some((&**it, it.source()?)))
    }
}
