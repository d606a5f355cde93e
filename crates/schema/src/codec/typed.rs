//! Rust values as records in Confluent's wire format. The serdes of the client and of Streams wrap
//! this, and decide how to wait for the registry.
use super::{Codec, Form, Options, renames::has_renames, split_prefix};
use crate::{
    Error, Mapping, SchemaId,
    avro::{Avro, Style},
    cache::{Cache, TopicCache},
    data::Schema,
    protobuf::{self, MessageSelector, Nulls, Protobuf},
    registry::{Definition, Format, Registry},
    typed::{from_value, to_value},
};
use bytes::Bytes;
use serde::{Serialize, de::DeserializeOwned};
use std::sync::Arc;

/// Reads and writes the keys or the values of one Rust type. Clones share their caches.
#[derive(Clone, Debug)]
pub struct TypedCodec {
    codec: Arc<Codec>,
    /// `None` stands for the latest version of the subject.
    definition: Option<Arc<Definition>>,
    reader: Arc<Reader>,
    subject: Subject,
    registers: bool,
    writers: Arc<TopicCache<TypedWriter>>,
}

/// The program's own schema, as which it reads the records of other versions.
#[derive(Debug)]
enum Reader {
    None,
    Avro {
        schema: Arc<Schema>,
        resolving: Box<Codec>,
    },
    Protobuf {
        message: Protobuf,
        /// Whether the version with this id has other names for its numbers.
        renames: Cache<SchemaId, bool>,
    },
}

#[derive(Clone, Debug)]
enum Subject {
    /// The name of the topic with this suffix.
    OfTopic(&'static str),
    Fixed(Arc<str>),
}

/// Writes the records of one topic. It needs no request to the registry.
#[derive(Debug)]
pub struct TypedWriter {
    id: i32,
    mapping: Mapping,
    /// The schema with its logical types, and its encoder. JSON is written without them.
    form: Option<(Arc<Schema>, Arc<Form>)>,
}

impl TypedCodec {
    /// Returns a codec that writes with the latest version of its subject.
    pub fn latest(registry: Arc<dyn Registry>, format: Format, mapping: Mapping) -> Self {
        let mapping = Mapping {
            ignore_default_for_nullables: true,
            exact_timestamps: true,
            ..mapping
        };
        let codec = Codec::new(registry, format, false, Options::default());
        Self {
            codec: Arc::new(codec.with_mapping(mapping).with_annotations()),
            definition: None,
            reader: Arc::new(Reader::None),
            subject: Subject::OfTopic("value"),
            registers: true,
            writers: Arc::default(),
        }
    }

    /// Writes with this schema instead, and resolves the records of other versions against it.
    pub fn with_schema(self, text: &str) -> Result<Self, Error> {
        let reader = match self.codec.format {
            Format::Avro => {
                let avro = Avro::parse(text, [], Style::default())?;
                Reader::Avro {
                    schema: avro.annotated_schema(Style::default())?,
                    resolving: Box::new(self.codec_with(Options::default()).with_reader(avro)),
                }
            }
            Format::Protobuf => {
                let name = self.codec.options.message.as_deref();
                let selector = name.map_or(MessageSelector::At(&[0]), MessageSelector::Named);
                let mapping = (Nulls::Default, self.codec.mapping);
                let message =
                    Protobuf::parse_with_mapping(text, Vec::new(), (None, selector), mapping)?;
                Reader::Protobuf {
                    message,
                    renames: Cache::default(),
                }
            }
            Format::Json => {
                serde_json::from_str::<serde_json::Value>(text)
                    .map_err(|error| Error::schema(format!("it is not JSON: {error}")))?;
                Reader::None
            }
        };
        Ok(Self {
            definition: Some(Arc::new(Definition::new(self.codec.format, text))),
            reader: Arc::new(reader),
            writers: Arc::default(),
            ..self
        })
    }

    /// Uses the message with this name in place of the first one of a `.proto` file.
    pub fn with_message(mut self, name: &str) -> Result<Self, Error> {
        if self.codec.format != Format::Protobuf {
            return Err(not_protobuf());
        }
        let options = Options {
            message: Some(name.to_owned()),
            ..Options::default()
        };
        self.codec = Arc::new(self.codec_with(options));
        self.writers = Arc::default();
        match self.definition.clone() {
            Some(definition) => self.with_schema(&definition.text),
            None => Ok(self),
        }
    }

    /// Uses the subject `TOPIC-key` in place of `TOPIC-value`.
    #[must_use]
    pub fn for_keys(self) -> Self {
        Self {
            subject: Subject::OfTopic("key"),
            writers: Arc::default(),
            ..self
        }
    }

    /// Uses one subject for all topics.
    #[must_use]
    pub fn with_subject(self, subject: &str) -> Self {
        Self {
            subject: Subject::Fixed(subject.into()),
            writers: Arc::default(),
            ..self
        }
    }

    /// Requires that the subject has the schema already.
    #[must_use]
    pub fn without_registering(self) -> Self {
        Self {
            registers: false,
            writers: Arc::default(),
            ..self
        }
    }

    /// Returns the codec for untyped values, which has the same caches.
    pub fn untyped(&self) -> &Codec {
        &self.codec
    }

    fn codec_with(&self, options: Options) -> Codec {
        Codec::new(
            Arc::clone(&self.codec.registry),
            self.codec.format,
            false,
            options,
        )
        .with_mapping(self.codec.mapping)
    }

    /// Returns the writer for a topic. The first call registers or looks up the schema.
    pub fn writer(&self, topic: &str) -> Result<Arc<TypedWriter>, Error> {
        if let Some(writer) = self.writers.find(topic, |_| true) {
            return Ok(writer);
        }

        let Codec {
            registry,
            format,
            mapping,
            ..
        } = &*self.codec;
        let subject = match &self.subject {
            Subject::OfTopic(suffix) => format!("{topic}-{suffix}"),
            Subject::Fixed(subject) => subject.to_string(),
        };
        let id = match &self.definition {
            Some(definition) if self.registers => registry.register(&subject, definition)?,
            Some(definition) => registry.lookup(&subject, definition)?,
            None => registry.latest(&subject)?.id,
        };
        registry.check_writable(id)?;
        let found = registry.schema(id)?.format;
        if found != *format {
            return Err(Error::schema(format!(
                "the subject `{subject}` has {found}, not {format}"
            )));
        }

        let form = match format {
            Format::Json => None,
            _ => Some((
                self.codec.schema(id)?,
                self.codec.parsed_for_writing(id, None)?,
            )),
        };
        Ok(self.writers.put(
            topic,
            TypedWriter {
                id,
                mapping: *mapping,
                form,
            },
        ))
    }

    /// Reads a record. [`Error::Data`] and [`Error::NotFound`] are faults of the record.
    pub fn decode<T: DeserializeOwned>(&self, bytes: &Bytes) -> Result<T, Error> {
        if self.codec.format == Format::Json {
            let (_, json) = split_prefix(bytes)?;
            return serde_json::from_slice(json).map_err(|error| Error::data(error.to_string()));
        }

        match &*self.reader {
            Reader::None => self.decode_by_name(bytes, None),
            Reader::Avro { schema, resolving } => {
                let resolved = resolving
                    .decode(bytes)
                    .and_then(|data| from_value(&data.value, schema, None));
                // The type may take what the schema cannot, through `Option` or `#[serde(default)]`.
                or_else(resolved, || self.decode_by_name(bytes, Some(schema)))
            }
            Reader::Protobuf { message, renames } => self.decode_protobuf(bytes, message, renames),
        }
    }

    fn decode_by_name<T: DeserializeOwned>(
        &self,
        bytes: &Bytes,
        reader: Option<&Schema>,
    ) -> Result<T, Error> {
        let data = self.codec.decode(bytes)?;
        let writer = data
            .schema
            .ok_or_else(|| Error::data("the record has no schema"))?;
        from_value(&data.value, &writer, reader)
    }

    fn decode_protobuf<T: DeserializeOwned>(
        &self,
        bytes: &Bytes,
        reader: &Protobuf,
        renames: &Cache<SchemaId, bool>,
    ) -> Result<T, Error> {
        let (id, writer, payload) = self.split_message(bytes)?;
        // The numbers of another type of message have nothing to do with the reader's.
        if writer.schema().name() != reader.schema().name() {
            return self.decode_by_name(bytes, None);
        }

        let by_number = || from_value(&reader.read(&Arc::new(payload), 0)?, reader.schema(), None);
        let is_renamed = renames.get(&id).unwrap_or_else(|| {
            let is_renamed = has_renames(writer.schema(), reader.schema());
            renames.put(id, is_renamed);
            is_renamed
        });
        if is_renamed {
            return by_number();
        }
        // By name, a type also gets the fields that only the writer's schema has.
        or_else(self.decode_by_name(bytes, None), by_number)
    }

    /// Returns the bare message of a Protobuf record, for generated code to parse. Fails if the
    /// record has another type of message than this codec.
    pub fn bare_message(&self, bytes: &Bytes) -> Result<Bytes, Error> {
        let (_, writer, payload) = self.split_message(bytes)?;
        let Form::Protobuf(writer) = &*writer else {
            return Err(not_protobuf());
        };
        let expected = match &*self.reader {
            Reader::Protobuf { message, .. } => Some(message.full_name()),
            _ => self.codec.options.message.as_deref(),
        };

        let found = writer.full_name();
        match expected {
            Some(expected) if expected.rsplit('.').next() != found.rsplit('.').next() => {
                Err(Error::data(format!(
                    "the record has the message `{found}`, not `{expected}`"
                )))
            }
            _ => Ok(payload),
        }
    }

    fn split_message(&self, bytes: &Bytes) -> Result<(SchemaId, Arc<Form>, Bytes), Error> {
        let (id, rest) = split_prefix(bytes)?;
        let (path, payload) = self.codec.split_indexes(rest)?;
        Ok((
            id,
            self.codec.parsed_for_reading(id, path)?,
            bytes.slice_ref(payload),
        ))
    }
}

impl TypedWriter {
    /// Writes a value with the id of its schema in front.
    pub fn encode<T: Serialize>(&self, value: &T) -> Result<Bytes, Error> {
        if let Some((schema, form)) = &self.form {
            return Ok(form
                .encode(self.id, &to_value(value, schema)?, self.mapping)?
                .into());
        }
        let mut bytes = Vec::new();
        SchemaId::Id(self.id).write(&mut bytes);
        serde_json::to_writer(&mut bytes, value).map_err(|error| Error::data(error.to_string()))?;
        Ok(bytes.into())
    }

    /// Puts the id of the schema in front of a Protobuf message that generated code has written.
    pub fn frame_message(&self, message: &[u8]) -> Result<Bytes, Error> {
        let Some(Form::Protobuf(form)) = self.form.as_ref().map(|(_, form)| &**form) else {
            return Err(not_protobuf());
        };
        let mut bytes = Vec::new();
        SchemaId::Id(self.id).write(&mut bytes);
        protobuf::write_indexes(form.path(), &mut bytes);
        bytes.extend_from_slice(message);
        Ok(bytes.into())
    }
}

/// Tries another way to read a record that does not fit. If neither fits, the first error counts.
fn or_else<T>(
    first: Result<T, Error>,
    second: impl FnOnce() -> Result<T, Error>,
) -> Result<T, Error> {
    if !matches!(first, Err(Error::Data(_))) {
        return first;
    }
    match second() {
        Err(Error::Data(_)) => first,
        second => second,
    }
}

fn not_protobuf() -> Error {
    Error::Setting("only a serde for Protobuf has messages".to_owned())
}
