//! Avro, Protobuf and JSON Schema in Confluent's wire format, for types that implement `serde`'s
//! traits.
//!
//! Only an error in a record's own bytes reaches the error policy. A registry that is down is
//! retried, and then gives [`Unavailable`], as does one that refuses a request.

#[cfg(feature = "prost")]
pub(super) mod generated;

use super::{
    Serde, SerdeError, Unavailable,
    waiting::{self, Waiting},
};
use crate::model::record::Datum;
use ::serde::{Serialize, de::DeserializeOwned};
use bytes::Bytes;
use schema::{
    Error, Mapping, TypedCodec, TypedWriter,
    registry::{Client, Format, Memory, Registry},
};
use std::{fmt, marker::PhantomData, sync::Arc, time::Duration};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(120);
const FIRST_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(5);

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
        Ok(Self {
            registry: Arc::new(Client::for_serdes(settings)?),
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
        Ok(self.serde(self.codec(Format::Avro).with_schema(schema)?))
    }

    /// Returns a serde that writes the first message of this `.proto` file. Other versions of that
    /// message are read by the numbers of their fields.
    pub fn protobuf<T>(&self, file: &str) -> Result<SchemaSerde<T>, SchemaError> {
        Ok(self.serde(self.codec(Format::Protobuf).with_schema(file)?))
    }

    /// Returns a serde that writes JSON under the id of this JSON Schema. Values are not validated
    /// against it.
    pub fn json_schema<T>(&self, schema: &str) -> Result<SchemaSerde<T>, SchemaError> {
        Ok(self.serde(self.codec(Format::Json).with_schema(schema)?))
    }

    /// Returns a serde without a schema of its own. It writes with the version that is the latest
    /// of the subject when it first writes (`use.latest.version`).
    pub fn latest<T>(&self, format: Format) -> SchemaSerde<T> {
        self.serde(self.codec(format))
    }

    fn codec(&self, format: Format) -> TypedCodec {
        let mut mapping = Mapping::default();
        mapping.bytes_with_length = self.bytes_with_length == Some(true);
        mapping.bytes_without_length = self.bytes_with_length == Some(false);
        TypedCodec::latest(Arc::clone(&self.registry), format, mapping)
    }

    fn serde<T>(&self, codec: TypedCodec) -> SchemaSerde<T> {
        SchemaSerde {
            registry: self.clone(),
            codec,
            has_id_in_header: false,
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
    codec: TypedCodec,
    has_id_in_header: bool,
    value: PhantomData<fn() -> T>,
}

impl<T> SchemaSerde<T> {
    /// Uses the subject `TOPIC-key` in place of `TOPIC-value`.
    #[must_use]
    pub fn for_keys(self) -> Self {
        Self {
            codec: self.codec.for_keys(),
            ..self
        }
    }

    /// Uses one subject for all topics. With the name of the record, this is `RecordNameStrategy`.
    #[must_use]
    pub fn subject(self, subject: &str) -> Self {
        Self {
            codec: self.codec.with_subject(subject),
            ..self
        }
    }

    /// Requires that the subject has the schema already (`auto.register.schemas=false`).
    #[must_use]
    pub fn without_registering(self) -> Self {
        Self {
            codec: self.codec.without_registering(),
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

    /// Uses the message with this name in place of the first one of a `.proto` file.
    pub fn message(self, name: &str) -> Result<Self, SchemaError> {
        Ok(Self {
            codec: self.codec.with_message(name)?,
            ..self
        })
    }

    fn writer(&self, topic: &str) -> Result<Arc<TypedWriter>, Unavailable> {
        self.registry
            .retry(|| self.codec.writer(topic))
            .map_err(Unavailable::new)
    }

    fn id_header(&self, bytes: &Bytes) -> Result<Option<(Bytes, Bytes)>, SerdeError> {
        let split = self.has_id_in_header.then(|| {
            self.registry
                .retry(|| self.codec.untyped().move_id_to_header(bytes))
        });
        Ok(split.transpose().map_err(Unavailable::new)?)
    }
}

impl<T: Serialize + DeserializeOwned + Datum> Serde<T> for SchemaSerde<T> {
    fn serialize(&self, topic: &str, value: &T) -> Result<Bytes, SerdeError> {
        self.writer(topic)?.encode(value).map_err(classify)
    }

    fn deserialize(&self, _topic: &str, bytes: &Bytes) -> Result<T, SerdeError> {
        self.registry
            .retry(|| self.codec.decode(bytes))
            .map_err(classify)
    }

    fn has_schema_id(&self) -> bool {
        true
    }

    fn split_schema_id(&self, bytes: &Bytes) -> Result<Option<(Bytes, Bytes)>, SerdeError> {
        self.id_header(bytes)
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
            codec: self.codec.clone(),
            ..*self
        }
    }
}

impl<T> fmt::Debug for SchemaSerde<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SchemaSerde").finish_non_exhaustive()
    }
}
