//! Keys and values in topics whose schemas are in a registry.
//!
//! A record begins with the [id of its schema](SchemaId). With Protobuf, the indexes of the message
//! in its file come next. What follows is in the format of that schema. Id and indexes may also be
//! in a header.

mod adoption;
mod bare_bytes;
#[cfg(test)]
mod converter_tests;
mod defaults;
mod earlier;
mod fields;
mod renames;
mod topics;
mod typed;

pub use fields::FieldReader;
pub use typed::{TypedCodec, TypedWriter};

use crate::{
    Error, SchemaId,
    avro::{self, Avro},
    cache::{Cache, TopicCache},
    data::{Data, Schema, Value},
    fit::{fit, fits, left_out},
    json_schema::{self, Decimals, Encoder, JsonSchema},
    mapping::{Mapping, scrub_full_name, scrub_schema},
    protobuf::{self, MessageSelector, Nulls, Protobuf},
    registry::{Definition, Format, Registry, definition, references},
};
use bytes::Bytes;
use defaults::DefaultFiller;
use std::sync::Arc;

/// Under which subject the schema of a key or a value is registered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SubjectNameStrategy {
    /// `TOPIC-key` and `TOPIC-value` (`TopicNameStrategy`).
    #[default]
    Topic,
    /// The name of the schema (`RecordNameStrategy`).
    Record,
    /// Topic and name, with a hyphen between them (`TopicRecordNameStrategy`).
    TopicRecord,
}

/// Where the schema of a value that is written comes from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SchemaSource {
    /// It is generated from that of the value, and registered (`auto.register.schemas`).
    #[default]
    Register,
    /// It is generated from that of the value, and must have been registered.
    Lookup,
    /// The newest one of the subject (`use.latest.version`).
    Latest,
    /// The one with this id (`use.schema.id`).
    Id(i32),
}

/// The settings of a [`Codec`]. See also [`Mapping`].
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The subject under which a schema is registered.
    pub names: SubjectNameStrategy,
    /// Which schema values are written with.
    pub writing: SchemaSource,
    /// The settings for Avro.
    pub avro: avro::Style,
    /// How decimals are written in JSON.
    pub decimals: Decimals,
    /// How fields of Protobuf can be null.
    pub nulls: Nulls,
    /// The message of a Protobuf file that is written, if it is not the first one.
    pub message: Option<String>,
}

/// Reads and writes keys or values. It caches schemas, so records cost no requests.
#[derive(Debug)]
pub struct Codec {
    registry: Arc<dyn Registry>,
    format: Format,
    is_key: bool,
    options: Options,
    mapping: Mapping,
    unwraps_primitives: bool,
    annotates: bool,
    /// The schema as which records of Avro are read, if it is not the one that wrote them.
    reader: Option<Arc<Avro>>,
    parsed: Cache<CacheKey, Arc<Form>, MAX_PARSED_SCHEMAS>,
    writers: TopicCache<Writer>,
    readers: TopicCache<topics::TopicReader>,
    bare_bytes: bare_bytes::Detector,
}

/// What a parsed schema depends on.
#[derive(Debug, PartialEq, Eq, Hash)]
struct CacheKey {
    id: SchemaId,
    /// The message indexes of a Protobuf record. If there are none, the options name the message.
    path: Vec<usize>,
    /// The message that is taken in place of those, if the file has it.
    message: Option<String>,
    /// Only for reading: a property that is not required may be absent, but must not be written as
    /// null.
    optional_for_nonrequired: bool,
    /// A schema that can be read may have rules that forbid writing it.
    is_for_writing: bool,
}

/// Maximum number of cached schemas.
const MAX_PARSED_SCHEMAS: usize = 1_000;

/// A schema of a registry, ready for values.
#[derive(Debug)]
enum Form {
    Avro(Avro),
    /// A schema of Avro whose records are read as those of another one.
    Resolved(Arc<Avro>, avro::tree::Resolver),
    /// It has a tree if records are validated.
    Json(JsonSchema, Decimals, Option<json_schema::tree::Tree>),
    Protobuf(Protobuf),
}

/// What values of one schema are written with.
#[derive(Debug)]
struct Writer {
    schema: Arc<Schema>,
    /// `schema` with the names under which its fields are written.
    renamed: Arc<Schema>,
    id: i32,
    parsed: Arc<Form>,
    /// Whether the two schemas have the same types, so that values need no change.
    fits: bool,
    filler: Option<DefaultFiller>,
}

impl Codec {
    /// Returns a codec for the keys or the values of topics in one format.
    pub fn new(
        registry: Arc<dyn Registry>,
        format: Format,
        is_key: bool,
        options: Options,
    ) -> Self {
        let mapping = Mapping::default();
        Self {
            registry,
            format,
            is_key,
            options,
            mapping,
            unwraps_primitives: false,
            annotates: false,
            reader: None,
            parsed: Cache::default(),
            writers: TopicCache::default(),
            readers: TopicCache::default(),
            bare_bytes: bare_bytes::Detector::default(),
        }
    }

    /// Returns the codec with another mapping of schemas.
    #[must_use]
    pub fn with_mapping(self, mapping: Mapping) -> Self {
        Self {
            mapping,
            ..self.without_caches()
        }
    }

    /// Treats the wrapper types in a Protobuf schema, such as `google.protobuf.StringValue`, as
    /// their values.
    ///
    /// Unlike [`Nulls::Wrapper`], this does not put wrappers into the schemas that the codec
    /// generates.
    #[must_use]
    pub fn with_unwrapped_primitives(self, unwraps_primitives: bool) -> Self {
        Self {
            unwraps_primitives,
            ..self.without_caches()
        }
    }

    /// Gives the schemas of the Avro records that it reads the parameters [`avro::ALIASES`] and
    /// [`avro::LOGICAL_TYPE`].
    #[must_use]
    pub fn with_annotations(self) -> Self {
        Self {
            annotates: true,
            ..self.without_caches()
        }
    }

    /// Reads records of Avro as values of `reader`, by the rules of Avro's schema resolution.
    #[must_use]
    pub fn with_reader(self, reader: Avro) -> Self {
        Self {
            reader: Some(reader.into()),
            ..self.without_caches()
        }
    }

    fn without_caches(self) -> Self {
        Self {
            parsed: Cache::default(),
            writers: TopicCache::default(),
            readers: TopicCache::default(),
            ..self
        }
    }

    /// Reads a key or a value.
    pub fn decode(&self, bytes: &Bytes) -> Result<Data, Error> {
        self.decode_with_header(bytes, None)
    }

    /// Reads a key or a value whose schema id may be in a header. If there is such a header, it
    /// counts.
    pub fn decode_with_header(
        &self,
        bytes: &Bytes,
        id_header: Option<&[u8]>,
    ) -> Result<Data, Error> {
        let (id, rest) = id_header.map_or_else(|| split_prefix(bytes), SchemaId::split_header)?;
        let (path, rest) = self.split_indexes(rest)?;
        let start = if id_header.is_some() {
            0
        } else {
            bytes.len() - rest.len()
        };
        let parsed = self.parsed_for_reading(id, path)?;
        let start = start + self.length_to_skip(&parsed, id, &bytes[start..])?;
        let value = parsed.read(&Arc::new(bytes.clone()), start)?;
        Ok(Data {
            schema: Some(Arc::clone(parsed.schema())),
            value,
        })
    }

    /// Takes the id off what this codec has encoded. Returns a header with the schema's GUID, and
    /// the rest.
    pub fn move_id_to_header(&self, encoded: &Bytes) -> Result<(Bytes, Bytes), Error> {
        let (id, indexes) = split_prefix(encoded)?;
        let (_, payload) = self.split_indexes(indexes)?;
        let mut header = Vec::with_capacity(18);
        id.number()
            .map_or(Ok(id), |id| self.registry.guid(id).map(SchemaId::Guid))?
            .write(&mut header);
        header.extend(&indexes[..indexes.len() - payload.len()]);
        Ok((
            header.into(),
            encoded.slice(encoded.len() - payload.len()..),
        ))
    }

    fn split_indexes<'a>(&self, bytes: &'a [u8]) -> Result<(Vec<usize>, &'a [u8]), Error> {
        match self.format {
            Format::Protobuf => protobuf::read_indexes(bytes),
            _ => Ok((Vec::new(), bytes)),
        }
    }

    /// Writes a key or a value for a topic.
    pub fn encode(
        &self,
        topic: &str,
        schema: &Arc<Schema>,
        value: &Value,
    ) -> Result<Vec<u8>, Error> {
        let writer = self.writer(topic, schema)?;
        let filled = writer.filler.and_then(|filler| filler.fill(schema, value));
        let value = filled.as_ref().unwrap_or(value);
        if writer.fits {
            return writer.parsed.encode(writer.id, value, self.mapping);
        }
        let fitted = fit(
            value,
            &writer.renamed,
            writer.parsed.schema(),
            self.mapping.defaults(),
        )?;
        writer.parsed.encode(writer.id, &fitted, self.mapping)
    }

    /// Writes a value of the schema with this id.
    pub fn encode_with(&self, id: i32, value: &Value) -> Result<Vec<u8>, Error> {
        self.parsed_for_writing(id, None)?
            .encode(id, value, self.mapping)
    }

    /// Registers the schema of values before the first of them comes. Returns its id.
    pub fn register(&self, topic: &str, schema: &Arc<Schema>) -> Result<i32, Error> {
        self.writer(topic, schema).map(|writer| writer.id)
    }

    /// The schema of Kafka Connect for one in the registry.
    pub fn schema(&self, id: i32) -> Result<Arc<Schema>, Error> {
        self.parsed_for_reading(SchemaId::Id(id), Vec::new())
            .map(|parsed| Arc::clone(parsed.schema()))
    }

    fn parsed_for_reading(&self, id: SchemaId, path: Vec<usize>) -> Result<Arc<Form>, Error> {
        self.parsed(self.key_for_reading(id, path))
    }

    fn key_for_reading(&self, id: SchemaId, path: Vec<usize>) -> CacheKey {
        let optional_for_nonrequired = self.mapping.optional_for_nonrequired;
        CacheKey {
            id,
            path,
            message: None,
            optional_for_nonrequired,
            is_for_writing: false,
        }
    }

    fn parsed_for_writing(&self, id: i32, message: Option<String>) -> Result<Arc<Form>, Error> {
        self.parsed(CacheKey {
            id: SchemaId::Id(id),
            path: Vec::new(),
            message,
            optional_for_nonrequired: false,
            is_for_writing: true,
        })
    }

    fn parsed(&self, key: CacheKey) -> Result<Arc<Form>, Error> {
        let id = key.id;
        if let Some(known) = self.parsed.get(&key) {
            return Ok(known);
        }
        if let (true, SchemaId::Id(id)) = (key.is_for_writing, id) {
            self.registry.check_writable(id)?;
        }

        let definition = definition(&*self.registry, id)?;
        if definition.format != self.format {
            let found = definition.format;
            let wanted = self.format;
            return Err(Error::data(format!(
                "the schema {id} of the record is {found} and not {wanted}"
            )));
        }

        let parsed = Arc::new(self.parse(&definition, &key)?);
        self.parsed.put(key, Arc::clone(&parsed));
        Ok(parsed)
    }

    fn parse(&self, definition: &Definition, key: &CacheKey) -> Result<Form, Error> {
        let used = references(&*self.registry, definition)?;
        let used: Vec<_> = used
            .iter()
            .map(|(name, used)| (name.as_str(), used.text.as_str()))
            .collect();
        match definition.format {
            Format::Avro => {
                let tree = Arc::new(avro::tree::Tree::parse(&definition.text, &used)?);
                match self.reader.as_ref().filter(|_| !key.is_for_writing) {
                    Some(reader) if reader.has_tree(&tree) => Ok(Form::Avro(Avro::clone(reader))),
                    Some(reader) => Ok(Form::Resolved(Arc::clone(reader), reader.resolver(tree)?)),
                    None if self.annotates && !key.is_for_writing => {
                        Avro::annotated(tree, self.options.avro).map(Form::Avro)
                    }
                    None => Avro::new(tree, self.options.avro).map(Form::Avro),
                }
            }
            Format::Json => {
                let tree = json_schema::tree::Tree::parse(&definition.text, &used)?;
                let schema = JsonSchema::new(&tree, key.optional_for_nonrequired)?;
                Ok(Form::Json(
                    schema,
                    self.options.decimals,
                    self.mapping.validate_json.then_some(tree),
                ))
            }
            Format::Protobuf => {
                let message = match (&self.options.message, &key.path[..]) {
                    (Some(name), []) => MessageSelector::Named(name),
                    (None, []) => MessageSelector::At(&[0]),
                    (_, path) => MessageSelector::At(path),
                };
                let nulls = if self.unwraps_primitives {
                    Nulls::Wrapper
                } else {
                    self.options.nulls
                };

                // Values of each mapping can be fitted to the default one.
                let mapping = if key.is_for_writing {
                    Mapping {
                        exact_timestamps: self.mapping.exact_timestamps,
                        ..Mapping::default()
                    }
                } else {
                    self.mapping
                };
                let message = Protobuf::parse_with_mapping(
                    &definition.text,
                    used,
                    (key.message.as_deref(), message),
                    (nulls, mapping),
                )?;
                Ok(Form::Protobuf(message.with_unwrapped_records(
                    self.mapping.wrapper_for_raw_primitives,
                )))
            }
        }
    }

    fn writer(&self, topic: &str, schema: &Arc<Schema>) -> Result<Arc<Writer>, Error> {
        match self
            .writers
            .find(topic, |writer| Schema::same(&writer.schema, schema))
        {
            Some(known) => Ok(known),
            None => Ok(self.writers.put(topic, self.new_writer(topic, schema)?)),
        }
    }

    #[cold]
    fn new_writer(&self, topic: &str, schema: &Arc<Schema>) -> Result<Writer, Error> {
        let renamed = if self.scrubs_names() {
            scrub_schema(schema, self.format)?.into()
        } else {
            Arc::clone(schema)
        };
        let subject = self.subject(topic, schema.name())?;
        let generate = || self.generate(&renamed, self.mapping);
        let id = match self.options.writing {
            SchemaSource::Register if self.mapping.adopts_latest => {
                self.own_or_latest(&subject, &generate()?, &renamed)?
            }
            SchemaSource::Register | SchemaSource::Lookup => {
                self.id_in_subject(&subject, &generate()?, &renamed)?
            }
            SchemaSource::Latest => self.registry.latest(&subject)?.id,
            SchemaSource::Id(id) => id,
        };

        let is_protobuf = self.format == Format::Protobuf;
        let is_by_name = is_protobuf
            && self.options.message.is_none()
            && (self.mapping.confluent_text || schema.fields().is_none());
        let parsed =
            self.parsed_for_writing(id, protobuf::message_name(&renamed).filter(|_| is_by_name))?;
        let filler = Some(DefaultFiller(
            self.mapping.null_defaults,
            self.options.nulls,
        ))
        .filter(|filler| filler.affects(schema));
        let fits = fits(&renamed, parsed.schema());
        let missing = if fits {
            Vec::new()
        } else {
            left_out(&renamed, parsed.schema())
        };

        if !missing.is_empty() {
            let fields = missing.join(", ");
            tracing::warn!(
                topic,
                fields,
                "these fields are not written, because the schema {id} lacks them"
            );
        }

        Ok(Writer {
            schema: Arc::clone(schema),
            renamed,
            id,
            parsed,
            fits,
            filler,
        })
    }

    fn generate(&self, schema: &Schema, mapping: Mapping) -> Result<Definition, Error> {
        let text = match self.format {
            Format::Avro => avro::generate(schema, self.options.avro, mapping)?,
            Format::Json => json_schema::generate(schema, self.options.decimals, mapping),
            Format::Protobuf => protobuf::generate(schema, self.options.nulls, mapping)?,
        };
        Ok(Definition::new(self.format, text))
    }

    /// JSON allows every name.
    fn scrubs_names(&self) -> bool {
        self.mapping.scrub_invalid_names && self.format != Format::Json
    }

    fn subject(&self, topic: &str, name: Option<&str>) -> Result<String, Error> {
        let name = || match name {
            Some(name) if self.scrubs_names() => Ok(scrub_full_name(name, self.format)),
            Some(name) => Ok(name.to_owned()),
            None => Err(Error::data("the schema has no name for its subject")),
        };
        Ok(match self.options.names {
            SubjectNameStrategy::Topic => {
                format!("{topic}-{}", if self.is_key { "key" } else { "value" })
            }
            SubjectNameStrategy::Record => name()?,
            SubjectNameStrategy::TopicRecord => format!("{topic}-{}", name()?),
        })
    }
}

impl Form {
    fn schema(&self) -> &Arc<Schema> {
        match self {
            Self::Avro(avro) => avro.schema(),
            Self::Resolved(reader, _) => reader.schema(),
            Self::Json(json, ..) => json.schema(),
            Self::Protobuf(message) => message.schema(),
        }
    }

    fn read(&self, buffer: &Arc<Bytes>, start: usize) -> Result<Value, Error> {
        match self {
            Self::Avro(avro) => avro.read_payload(buffer, start),
            Self::Resolved(reader, resolver) => reader.read_resolved(resolver, &buffer[start..]),
            Self::Json(json, _, tree) => {
                tree.iter()
                    .try_for_each(|tree| tree.check(&buffer[start..]))?;
                json.read(&buffer[start..])
            }
            Self::Protobuf(message) => message.read(buffer, start),
        }
    }

    fn encode(&self, id: i32, value: &Value, mapping: Mapping) -> Result<Vec<u8>, Error> {
        let mut bytes = Vec::with_capacity(64);
        let defaults = mapping.defaults();
        SchemaId::Id(id).write(&mut bytes);
        let start = bytes.len();
        match self {
            Self::Avro(avro) => avro.write_payload(value, defaults, &mut bytes)?,
            Self::Resolved(..) => unreachable!("a schema for writing is not resolved"),
            Self::Json(json, decimals, tree) => {
                Encoder {
                    decimals: *decimals,
                    defaults,
                }
                .encode(json.schema(), value, &mut bytes)?;
                tree.iter()
                    .try_for_each(|tree| tree.check(&bytes[start..]))?;
            }
            Self::Protobuf(message) => {
                protobuf::write_indexes(message.path(), &mut bytes);
                message.write(value, &mut bytes)?;
            }
        }

        if mapping.bytes_with_length && self.is_bare_bytes() {
            let payload = bytes.split_off(start);
            bytes.extend(avro::with_length(&payload));
        }
        Ok(bytes)
    }
}

fn split_prefix(bytes: &[u8]) -> Result<(SchemaId, &[u8]), Error> {
    let missing =
        || Error::data("the record does not begin with the id of a schema (Unknown magic byte!)");
    SchemaId::split(bytes).ok_or_else(missing)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::Memory;

    fn person(fields: &[&str]) -> Arc<Schema> {
        let fields = fields.iter().fold(Schema::structure(), |all, name| {
            all.field(*name, Schema::int32().optional())
        });
        fields.build().unwrap().with_name("n.Person").into()
    }

    #[test]
    fn records_name_their_schema() {
        let registry = Arc::new(Memory::default());
        let codec = Codec::new(registry.clone(), Format::Avro, false, Options::default());
        let schema = person(&["age"]);
        let value = Value::Struct([36.into()].into());
        let bytes = codec.encode("people", &schema, &value).unwrap();
        assert_eq!(bytes, [0, 0, 0, 0, 1, 2, 72]);
        assert_eq!(
            codec.decode(&bytes.into()).unwrap(),
            Data::new(schema, value)
        );
        assert_eq!(registry.subjects(), ["people-value"]);

        for bytes in [&b""[..], b"\x01\0\0\0\x01", b"\0\0\0"] {
            assert!(matches!(
                codec.decode(&Bytes::from_static(bytes)),
                Err(Error::Data(_))
            ));
        }

        assert!(matches!(
            codec.decode(&Bytes::from_static(b"\0\0\0\0\x09")),
            Err(Error::NotFound(_))
        ));
    }

    #[test]
    fn values_are_fitted_to_a_schema_that_is_there() {
        let registry = Arc::new(Memory::default());
        let codec = |writing| {
            Codec::new(
                registry.clone(),
                Format::Avro,
                false,
                Options {
                    writing,
                    ..Options::default()
                },
            )
        };

        let narrow = person(&["age"]);
        assert!(matches!(
            codec(SchemaSource::Lookup).register("t", &narrow),
            Err(Error::NotFound(_))
        ));

        let id = codec(SchemaSource::Register)
            .register("t", &person(&["height", "age"]))
            .unwrap();
        for writing in [SchemaSource::Latest, SchemaSource::Id(id)] {
            let codec = codec(writing);
            let bytes = codec
                .encode("t", &narrow, &Value::Struct([36.into()].into()))
                .unwrap();
            let read = codec.decode(&bytes.into()).unwrap();
            assert_eq!(read.value, Value::Struct([Value::Null, 36.into()].into()));
        }
    }

    #[test]
    fn the_registry_is_asked_once_for_each_of_many_topics() {
        let registry = Arc::new(Memory::default());
        let schema = person(&["age"]);
        let codec = Codec::new(registry.clone(), Format::Avro, false, Options::default());
        for topic in 0..100 {
            codec.register(&topic.to_string(), &schema).unwrap();
        }
        registry.delete_subject("0-value").unwrap();
        codec.register("0", &schema).unwrap();
        assert_eq!(registry.subjects().len(), 99);
    }

    #[test]
    fn messages_of_protobuf_have_indexes() {
        for (path, bytes) in [
            (vec![0], vec![0]),
            (vec![1], vec![2, 2]),
            (vec![0, 70], vec![4, 0, 0x8c, 1]),
        ] {
            let mut written = Vec::new();
            protobuf::write_indexes(&path, &mut written);
            assert_eq!(written, bytes);
            assert_eq!(protobuf::read_indexes(&written), Ok((path, &[][..])));
        }

        for bytes in [
            &[1][..],
            &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff],
            &[2],
            &[2, 1],
        ] {
            assert!(protobuf::read_indexes(bytes).is_err(), "{bytes:?}");
        }

        let registry: Arc<dyn Registry> = Arc::new(Memory::default());
        let file = "syntax = \"proto3\"; message A { int32 a = 1; } message B { message C { string c = \
             1; } }";
        registry
            .register("t-value", &Definition::new(Format::Protobuf, file))
            .unwrap();

        let options = Options {
            message: Some("B.C".to_owned()),
            writing: SchemaSource::Latest,
            ..Options::default()
        };
        let writer = Codec::new(Arc::clone(&registry), Format::Protobuf, false, options);
        let schema = Schema::structure()
            .field("c", Schema::string())
            .build()
            .unwrap()
            .into();
        let value = Value::Struct(["x".into()].into());
        let bytes = writer.encode("t", &schema, &value).unwrap();
        assert_eq!(bytes, [0, 0, 0, 0, 1, 4, 2, 0, 10, 1, b'x']);

        let reader = Codec::new(registry, Format::Protobuf, false, Options::default());
        assert_eq!(reader.decode(&bytes.into()).unwrap().value, value);
    }
}
