//! Avro, Protobuf and JSON Schema in Confluent's wire format, for types that implement `serde`'s
//! traits.
//!
//! Only an error in a record's own bytes reaches the error policy. A registry that is down is
//! retried, and then gives [`Unavailable`], as does one that refuses a request.

use super::{
    Serde, SerdeError, Unavailable,
    waiting::{self, Waiting},
};
use crate::model::record::Datum;
use ::serde::{Serialize, de::DeserializeOwned};
use bytes::Bytes;
use schema::{
    Codec, Error, Mapping, Options, SchemaId,
    avro::{Avro, Style},
    data::Schema,
    protobuf::{MessageSelector, Nulls, Protobuf},
    registry::{Client, Config, Definition, Format, Memory, Registry},
    typed,
};
use std::{
    collections::HashMap,
    fmt,
    marker::PhantomData,
    sync::{Arc, PoisonError, RwLock},
    time::Duration,
};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(120);
const FIRST_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(5);
const DEFAULT_URL: &str = "http://localhost:8081";

/// A schema registry with Confluent's REST API. It makes serdes, which share its cache.
///
/// ```
/// use mainstem_streams::serde::{SchemaRegistry, Serde};
///
/// #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
/// struct Order {
///     cents: i64,
/// }
///
/// let registry = SchemaRegistry::in_memory();
/// let orders = registry.protobuf::<Order>(r#"syntax = "proto3"; message Order { int64 cents = 1; }"#)?;
/// let bytes = orders.serialize("orders", &Order { cents: 250 })?;
/// assert_eq!(orders.deserialize("orders", &bytes)?, Order { cents: 250 });
/// # Ok::<(), mainstem_streams::serde::SerdeError>(())
/// ```
#[derive(Clone, Debug)]
pub struct SchemaRegistry {
    registry: Arc<dyn Registry>,
    timeout: Duration,
    bytes_with_length: Option<bool>,
}

impl SchemaRegistry {
    /// Uses the registry at one or more comma-separated URLs. No request is sent before the first
    /// record.
    pub fn new(urls: &str) -> Result<Self, SchemaError> {
        Self::with_settings([("schema.registry.url", urls)])
    }

    /// Uses the registry that `$MAINSTEM_REGISTRY_URL` names, or else that of `mainstem dev`, at
    /// `http://localhost:8081`.
    pub fn from_env() -> Result<Self, SchemaError> {
        Self::with_settings([])
    }

    /// Takes the settings of Confluent's client, such as `schema.registry.url` and
    /// `basic.auth.user.info`.
    ///
    /// Without a URL, the registry is that of [`SchemaRegistry::from_env`].
    /// A setting that has no effect is logged. One that cannot be obeyed is an error.
    pub fn with_settings<'a>(
        settings: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<Self, SchemaError> {
        let url = std::env::var("MAINSTEM_REGISTRY_URL")
            .ok()
            .filter(|url| !url.is_empty());
        let mut settings: Vec<(&str, &str)> = settings.into_iter().collect();
        if !settings
            .iter()
            .any(|(key, _)| matches!(*key, "schema.registry.url" | "url"))
        {
            settings.push(("schema.registry.url", url.as_deref().unwrap_or(DEFAULT_URL)));
        }

        let policy = Config::policy().refuse(
            [
                "auto.register.schemas",
                "use.latest.version",
                "use.schema.id",
                "key.subject.name.strategy",
                "value.subject.name.strategy",
            ],
            "it is a property of each serde; see `SchemaRegistry::latest` and the methods of \
             `SchemaSerde`",
        );

        let notices = policy.review(settings.iter().copied());
        let notices = notices.map_err(|refusals| Error::Setting(refusals.to_string()))?;
        let config = Config::read(settings)?;
        let config =
            config.ok_or_else(|| Error::Setting("`schema.registry.url` is empty".to_owned()))?;
        for notice in notices.iter().chain(config.notices()) {
            tracing::warn!("{notice}");
        }

        Ok(Self {
            registry: Arc::new(Client::new(config)),
            timeout: DEFAULT_TIMEOUT,
            bytes_with_length: None,
        })
    }

    /// Keeps schemas in this process, for tests.
    pub fn in_memory() -> Self {
        Self {
            registry: Arc::new(Memory::default()),
            timeout: DEFAULT_TIMEOUT,
            bytes_with_length: None,
        }
    }

    /// Sets how long a registry that is down is retried before the task begins again from its last
    /// commit. Default: 2 minutes.
    #[must_use]
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Makes serdes for which a whole Avro key or value of bytes or a decimal has its length in
    /// front, as the release with data format 2 wrote it. Confluent's serializers write none.
    #[must_use]
    pub fn bytes_with_length(self) -> Self {
        Self {
            bytes_with_length: Some(true),
            ..self
        }
    }

    /// Makes serdes that know that such a key or value has no length. Others fail at a record that
    /// fits both forms.
    #[must_use]
    pub fn bytes_without_length(self) -> Self {
        Self {
            bytes_with_length: Some(false),
            ..self
        }
    }

    /// Returns a serde that writes with this Avro schema. Records of other versions are resolved
    /// against it.
    pub fn avro<T>(&self, schema: &str) -> Result<SchemaSerde<T>, SchemaError> {
        let reader = Avro::parse(schema, [], Style::default())?;
        let mut serde = self.serde(Format::Avro, Some(schema));
        serde.reader = Some((
            Arc::clone(reader.schema()),
            Arc::new(self.codec(Format::Avro).with_reader(reader)),
        ));
        Ok(serde)
    }

    /// Returns a serde that writes the first message of this `.proto` file.
    pub fn protobuf<T>(&self, file: &str) -> Result<SchemaSerde<T>, SchemaError> {
        Protobuf::parse(file, [], MessageSelector::At(&[0]), Nulls::Default)?;
        Ok(self.serde(Format::Protobuf, Some(file)))
    }

    /// Returns a serde that writes JSON under the id of this JSON Schema. Values are not validated
    /// against it.
    pub fn json_schema<T>(&self, schema: &str) -> Result<SchemaSerde<T>, SchemaError> {
        let parsed = serde_json::from_str::<serde_json::Value>(schema);
        parsed.map_err(|error| Error::Schema(format!("it is not JSON: {error}")))?;
        Ok(self.serde(Format::Json, Some(schema)))
    }

    /// Returns a serde without a schema of its own. It writes with the version that is the latest
    /// of the subject when it first writes (`use.latest.version`).
    pub fn latest<T>(&self, format: Format) -> SchemaSerde<T> {
        self.serde(format, None)
    }

    fn codec(&self, format: Format) -> Codec {
        let mut mapping = Mapping::default();
        mapping.ignore_default_for_nullables = true;
        mapping.bytes_with_length = self.bytes_with_length == Some(true);
        mapping.bytes_without_length = self.bytes_with_length == Some(false);
        Codec::new(
            Arc::clone(&self.registry),
            format,
            false,
            Options::default(),
        )
        .with_mapping(mapping)
    }

    fn serde<T>(&self, format: Format, text: Option<&str>) -> SchemaSerde<T> {
        SchemaSerde {
            registry: self.clone(),
            codec: Arc::new(self.codec(format)),
            format,
            definition: text.map(|text| Arc::new(Definition::new(format, text))),
            reader: None,
            subject: Subject::OfTopic("value"),
            registers: true,
            has_id_in_header: false,
            writers: Arc::default(),
            value: PhantomData,
        }
    }

    /// Calls until the registry responds, the timeout has passed, or the instance stops.
    fn retry<R>(&self, call: impl Fn() -> Result<R, Error>) -> Result<R, Error> {
        let mut outage = None::<Waiting>;
        let mut backoff = FIRST_BACKOFF;
        loop {
            let error = match call() {
                Err(error) if error.is_retriable() && waiting::may_wait() => error,
                result => return result,
            };
            let since = outage.get_or_insert_with(Waiting::begin).since;
            let left = self.timeout.saturating_sub(since.elapsed());
            if left.is_zero() {
                return Err(error);
            }
            tracing::warn!("{error}; retrying for another {} s", left.as_secs());
            if !waiting::pause(backoff.min(left)) {
                return Err(error);
            }
            backoff = (backoff * 2).min(MAX_BACKOFF);
        }
    }
}

/// Why a schema or the settings of a [`SchemaRegistry`] cannot be used.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct SchemaError(#[from] Error);

/// A serde whose schemas are in a [`SchemaRegistry`].
pub struct SchemaSerde<T> {
    registry: SchemaRegistry,
    codec: Arc<Codec>,
    format: Format,
    /// `None` stands for the latest version of the subject.
    definition: Option<Arc<Definition>>,
    /// The serde's own Avro schema, and the codec that resolves records against it.
    reader: Option<(Arc<Schema>, Arc<Codec>)>,
    subject: Subject,
    registers: bool,
    has_id_in_header: bool,
    writers: Arc<RwLock<HashMap<String, Writer>>>,
    value: PhantomData<fn() -> T>,
}

#[derive(Clone, Debug)]
enum Subject {
    /// The name of the topic with this suffix.
    OfTopic(&'static str),
    Fixed(Arc<str>),
}

/// What the records of one topic are written with.
#[derive(Clone)]
struct Writer {
    id: i32,
    /// JSON is written without one.
    schema: Option<Arc<Schema>>,
}

impl<T> SchemaSerde<T> {
    /// Uses the subject `TOPIC-key` in place of `TOPIC-value`.
    #[must_use]
    pub fn for_keys(self) -> Self {
        Self {
            subject: Subject::OfTopic("key"),
            writers: Arc::default(),
            ..self
        }
    }

    /// Uses one subject for all topics. With the name of the record, this is `RecordNameStrategy`.
    #[must_use]
    pub fn subject(self, subject: &str) -> Self {
        Self {
            subject: Subject::Fixed(subject.into()),
            writers: Arc::default(),
            ..self
        }
    }

    /// Requires that the subject has the schema already (`auto.register.schemas=false`).
    #[must_use]
    pub fn without_registering(self) -> Self {
        Self {
            registers: false,
            writers: Arc::default(),
            ..self
        }
    }

    /// Makes sinks name the schema by its GUID in a header, as Confluent's
    /// `HeaderSchemaIdSerializer` does.
    #[must_use]
    pub fn id_in_header(self) -> Self {
        Self {
            has_id_in_header: true,
            ..self
        }
    }

    fn writer(&self, topic: &str) -> Result<Writer, Error> {
        if let Some(writer) = self
            .writers
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .get(topic)
        {
            return Ok(writer.clone());
        }

        let subject = match &self.subject {
            Subject::OfTopic(suffix) => format!("{topic}-{suffix}"),
            Subject::Fixed(subject) => subject.to_string(),
        };
        let registry = &self.registry.registry;
        let id = match &self.definition {
            Some(definition) if self.registers => registry.register(&subject, definition)?,
            Some(definition) => registry.lookup(&subject, definition)?,
            None => registry.latest(&subject)?.id,
        };
        registry.check_writable(id)?;

        let found = registry.schema(id)?.format;
        if found != self.format {
            return Err(Error::Schema(format!(
                "the subject `{subject}` has {found}, not {}",
                self.format
            )));
        }

        let schema = (self.format != Format::Json)
            .then(|| self.codec.schema(id))
            .transpose()?;
        let mut writers = self.writers.write().unwrap_or_else(PoisonError::into_inner);
        Ok(writers
            .entry(topic.to_owned())
            .or_insert(Writer { id, schema })
            .clone())
    }
}

impl<T: Serialize + DeserializeOwned + Datum> Serde<T> for SchemaSerde<T> {
    fn serialize(&self, topic: &str, value: &T) -> Result<Bytes, SerdeError> {
        let Writer { id, schema } = self
            .registry
            .retry(|| self.writer(topic))
            .map_err(Unavailable::new)?;
        let Some(schema) = schema else {
            let mut bytes = [&[0][..], &id.to_be_bytes()].concat();
            serde_json::to_writer(&mut bytes, value)?;
            return Ok(bytes.into());
        };
        let value = typed::to_value(value, &schema)?;
        Ok(self
            .registry
            .retry(|| self.codec.encode_with(id, &value))
            .map_err(classify)?
            .into())
    }

    fn deserialize(&self, _topic: &str, bytes: &Bytes) -> Result<T, SerdeError> {
        if self.format == Format::Json {
            let (_, json) = SchemaId::split(bytes)
                .ok_or("the record does not begin with the id of a schema")?;
            return Ok(serde_json::from_slice(json)?);
        }

        let mut refusal = None;
        if let Some((reader, codec)) = &self.reader {
            refusal = Some(match self.registry.retry(|| codec.decode(bytes)) {
                Ok(data) => match typed::from_value(&data.value, reader, None) {
                    Ok(value) => return Ok(value),
                    Err(error) => error,
                },
                Err(error @ Error::Data(_)) => error,
                Err(error) => return Err(classify(error)),
            });
        }

        // The type may take what the schema cannot, through `Option` or `#[serde(default)]`.
        let data = self
            .registry
            .retry(|| self.codec.decode(bytes))
            .map_err(classify)?;
        let writer = data.schema.ok_or("the record has no schema")?;
        let reader = self.reader.as_ref().map(|(reader, _)| &**reader);
        Ok(typed::from_value(&data.value, &writer, reader)
            .map_err(|error| refusal.unwrap_or(error))?)
    }

    fn has_schema_id(&self) -> bool {
        true
    }

    fn split_schema_id(&self, bytes: &Bytes) -> Result<Option<(Bytes, Bytes)>, SerdeError> {
        let split = self
            .has_id_in_header
            .then(|| self.registry.retry(|| self.codec.move_id_to_header(bytes)));
        Ok(split.transpose().map_err(Unavailable::new)?)
    }
}

/// An id that the registry does not know is part of the record's bytes.
fn classify(error: Error) -> SerdeError {
    match error {
        Error::Data(_) | Error::NotFound(_) => error.into(),
        _ => Unavailable::new(error).into(),
    }
}

impl<T> Clone for SchemaSerde<T> {
    fn clone(&self) -> Self {
        Self {
            registry: self.registry.clone(),
            codec: Arc::clone(&self.codec),
            definition: self.definition.clone(),
            reader: self.reader.clone(),
            subject: self.subject.clone(),
            writers: Arc::clone(&self.writers),
            ..*self
        }
    }
}

impl<T> fmt::Debug for SchemaSerde<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("SchemaSerde");
        fields
            .field("format", &self.format)
            .field("subject", &self.subject)
            .finish_non_exhaustive()
    }
}
