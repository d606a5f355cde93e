//! Keys and values as Rust types, in Avro, Protobuf or JSON Schema with Confluent's wire format.
//! It needs the feature `registry`.
//!
//! No call blocks its thread. Each schema is fetched once; after that, records need no request.
//!
//! ```
//! use mainstem_client::typed::SchemaRegistry;
//!
//! #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
//! struct Order {
//!     cents: i64,
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), mainstem_client::typed::Error> {
//! let file = r#"syntax = "proto3"; message Order { int64 cents = 1; }"#;
//! let orders = SchemaRegistry::in_memory().protobuf::<Order>(file)?;
//! let bytes = orders.serialize("orders", &Order { cents: 250 }).await?;
//! assert_eq!(orders.deserialize(&bytes).await?, Order { cents: 250 });
//! # Ok(())
//! # }
//! ```
use crate::{Unavailable, consumer::ConsumedRecord};
use bytes::Bytes;
pub use schema::registry::Format;
use schema::{
    KEY_SCHEMA_ID_HEADER, Mapping, TypedCodec, TypedWriter, VALUE_SCHEMA_ID_HEADER,
    registry::{Client, Memory, Registry, without_requests},
};
use serde::{Serialize, de::DeserializeOwned};
use std::{sync::Arc, time::Instant};
use tokio::sync::Mutex;

type SchemaResult<T> = Result<T, schema::Error>;

/// Why a typed value cannot be read or written.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The program's schema, or a setting of the registry, is not valid.
    #[error(transparent)]
    Setup(schema::Error),
    /// The record or the value does not fit its schema, or names a schema that does not exist.
    #[error(transparent)]
    Record(schema::Error),
    /// The registry is down, or refuses the request. The record is not at fault.
    #[error(transparent)]
    Registry(Unavailable),
}

impl Error {
    fn classify(error: schema::Error) -> Self {
        match error {
            schema::Error::Data(_) | schema::Error::NotFound(_) => Self::Record(error),
            _ => Self::Registry(Unavailable::new(error)),
        }
    }
}

/// A schema registry with Confluent's REST API. It makes serdes, which share its cache.
#[derive(Clone, Debug)]
pub struct SchemaRegistry {
    registry: Arc<dyn Registry>,
    /// The last outage and its time. The lock is held during a request, so that callers share it.
    last_outage: Arc<Mutex<Option<(Instant, schema::Error)>>>,
}

impl SchemaRegistry {
    /// Uses the registry at one or more comma-separated URLs. It sends no request yet.
    pub fn new(urls: &str) -> Result<Self, Error> {
        Self::with_settings([("schema.registry.url", urls)])
    }

    /// Takes the settings of Confluent's client, such as `basic.auth.user.info`. Without
    /// `schema.registry.url`, it uses `$MAINSTEM_REGISTRY_URL`, or else `http://localhost:8081`.
    pub fn with_settings<'a>(
        settings: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<Self, Error> {
        let client = Client::for_serdes(settings).map_err(Error::Setup)?;
        Ok(Self {
            registry: Arc::new(client),
            last_outage: Arc::default(),
        })
    }

    /// Keeps schemas in this process, for tests.
    pub fn in_memory() -> Self {
        Self {
            registry: Arc::new(Memory::default()),
            last_outage: Arc::default(),
        }
    }

    /// Returns a serde that writes with this Avro schema, and resolves other versions against it.
    pub fn avro<T: Serialize + DeserializeOwned>(
        &self,
        schema: &str,
    ) -> Result<SchemaSerde<T>, Error> {
        self.latest(Format::Avro).with_schema(schema)
    }

    /// Returns a serde for the first message of this `.proto` file. It reads other versions by the
    /// numbers of their fields.
    pub fn protobuf<T: Serialize + DeserializeOwned>(
        &self,
        file: &str,
    ) -> Result<SchemaSerde<T>, Error> {
        self.latest(Format::Protobuf).with_schema(file)
    }

    /// Returns a serde that writes JSON under the id of this JSON Schema, without validating it.
    pub fn json_schema<T: Serialize + DeserializeOwned>(
        &self,
        schema: &str,
    ) -> Result<SchemaSerde<T>, Error> {
        self.latest(Format::Json).with_schema(schema)
    }

    /// Returns a serde that writes with the latest version of its subject (`use.latest.version`).
    pub fn latest<T: Serialize + DeserializeOwned>(&self, format: Format) -> SchemaSerde<T> {
        SchemaSerde {
            registry: self.clone(),
            codec: self.codec(format),
            encode: TypedWriter::encode,
            decode: TypedCodec::decode,
        }
    }

    /// Returns a serde for the type that prost has generated for a message of this `.proto` file.
    /// It needs the feature `prost`.
    #[cfg(feature = "prost")]
    pub fn prost<T: prost::Message + Default>(
        &self,
        file: &str,
        message: &str,
    ) -> Result<SchemaSerde<T>, Error> {
        self.latest_prost(message)?.with_schema(file)
    }

    /// As [`SchemaRegistry::prost`], with the latest version of the subject. That one can import
    /// other files.
    #[cfg(feature = "prost")]
    pub fn latest_prost<T: prost::Message + Default>(
        &self,
        message: &str,
    ) -> Result<SchemaSerde<T>, Error> {
        let serde = SchemaSerde::<T> {
            registry: self.clone(),
            codec: self.codec(Format::Protobuf),
            encode: |writer, value| writer.frame_message(&value.encode_to_vec()),
            decode: |codec, bytes| {
                T::decode(codec.bare_message(bytes)?)
                    .map_err(|error| schema::Error::Data(error.to_string()))
            },
        };
        serde.message(message)
    }

    fn codec(&self, format: Format) -> TypedCodec {
        TypedCodec::latest(Arc::clone(&self.registry), format, Mapping::default())
    }

    /// Makes a call that needs a request, on a thread that may block.
    async fn request<R: Send + 'static>(
        &self,
        call: impl FnOnce() -> SchemaResult<R> + Send + 'static,
    ) -> SchemaResult<R> {
        let called = Instant::now();
        let mut last_outage = Arc::clone(&self.last_outage).lock_owned().await;
        if let Some((_, error)) = last_outage.as_ref().filter(|(at, _)| *at > called) {
            return Err(error.clone());
        }

        let request = tokio::task::spawn_blocking(move || {
            let result = call();
            if let Err(error) = &result
                && error.is_retriable()
            {
                *last_outage = Some((Instant::now(), error.clone()));
            }
            result
        });
        request
            .await
            .unwrap_or_else(|error| Err(schema::Error::Data(error.to_string())))
    }
}

/// Turns values of one type into bytes and back. Clones share their caches.
#[derive(Debug)]
pub struct SchemaSerde<T> {
    registry: SchemaRegistry,
    codec: TypedCodec,
    encode: fn(&TypedWriter, &T) -> SchemaResult<Bytes>,
    decode: fn(&TypedCodec, &Bytes) -> SchemaResult<T>,
}

impl<T> SchemaSerde<T> {
    fn with_schema(self, text: &str) -> Result<Self, Error> {
        Ok(Self {
            codec: self.codec.with_schema(text).map_err(Error::Setup)?,
            ..self
        })
    }

    /// Uses the message with this name in place of the first one of a `.proto` file.
    pub fn message(self, name: &str) -> Result<Self, Error> {
        Ok(Self {
            codec: self.codec.with_message(name).map_err(Error::Setup)?,
            ..self
        })
    }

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
}

impl<T: Send + 'static> SchemaSerde<T> {
    /// Returns the bytes of a key or a value for a topic.
    pub async fn serialize(&self, topic: &str, value: &T) -> Result<Bytes, Error> {
        let mut writer = without_requests(|| self.codec.writer(topic));
        if writer.as_ref().is_err_and(schema::Error::is_retriable) {
            let codec = self.codec.clone();
            let topic = topic.to_owned();
            writer = self.registry.request(move || codec.writer(&topic)).await;
        }
        let writer = writer.map_err(|error| Error::Registry(Unavailable::new(error)))?;
        (self.encode)(&writer, value).map_err(Error::classify)
    }

    /// Reads bytes that begin with the id of their schema.
    pub async fn deserialize(&self, bytes: &Bytes) -> Result<T, Error> {
        let decode = self.decode;
        let mut value = without_requests(|| decode(&self.codec, bytes));
        if value.as_ref().is_err_and(schema::Error::is_retriable) {
            let codec = self.codec.clone();
            let bytes = bytes.clone();
            value = self.registry.request(move || decode(&codec, &bytes)).await;
        }
        value.map_err(Error::classify)
    }

    /// Reads the key of a record, whose schema may be named in a header. `None` is Kafka's null.
    pub async fn key_of(&self, record: &ConsumedRecord) -> Result<Option<T>, Error> {
        self.read(record.key.as_ref(), record.header(KEY_SCHEMA_ID_HEADER))
            .await
    }

    /// Reads the value of a record, whose schema may be named in a header. `None` is a tombstone.
    pub async fn value_of(&self, record: &ConsumedRecord) -> Result<Option<T>, Error> {
        self.read(record.value.as_ref(), record.header(VALUE_SCHEMA_ID_HEADER))
            .await
    }

    async fn read(
        &self,
        bytes: Option<&Bytes>,
        id_header: Option<&[u8]>,
    ) -> Result<Option<T>, Error> {
        let Some(bytes) = bytes else { return Ok(None) };
        let joined = id_header.map(|id| Bytes::from([id, &bytes[..]].concat()));
        self.deserialize(joined.as_ref().unwrap_or(bytes))
            .await
            .map(Some)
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
