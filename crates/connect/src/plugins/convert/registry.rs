//! Confluent's converters for Avro, Protobuf and JSON Schema, with schemas in a registry.

mod policy;

use super::{Create, definition as common};
use crate::{
    Error, Result,
    config_def::{Config, ConfigDef, Importance, Key, Type, keys},
    connector::Converter,
};
use bytes::Bytes;
use schema::{
    Codec, Mapping, NullDefaults, Options, SchemaSource, SubjectNameStrategy, avro,
    data::{Data, Value},
    json_schema::Decimals,
    protobuf::Nulls,
    registry::{self, Format},
};
use std::sync::{Arc, Once};

/// Class, settings and constructor of each.
pub(super) fn each() -> [(&'static str, ConfigDef, Create<dyn Converter>); 3] {
    [
        (
            "io.confluent.connect.avro.AvroConverter",
            avro_definition(),
            |config| create(config, Format::Avro),
        ),
        (
            "io.confluent.connect.json.JsonSchemaConverter",
            json_definition(),
            |config| create(config, Format::Json),
        ),
        (
            "io.confluent.connect.protobuf.ProtobufConverter",
            protobuf_definition(),
            |config| create(config, Format::Protobuf),
        ),
    ]
}

pub(super) fn create(config: &Config, format: Format) -> Result<Box<dyn Converter>> {
    RegistryConverter::new(config, format)
        .map(|converter| -> Box<dyn Converter> { Box::new(converter) })
}

const BY_TOPIC: &str = "io.confluent.kafka.serializers.subject.TopicNameStrategy";
const BY_RECORD: &str = "io.confluent.kafka.serializers.subject.RecordNameStrategy";
const BY_BOTH: &str = "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy";
const ID_IN_FRONT: &str = "io.confluent.kafka.serializers.schema.id.PrefixSchemaIdSerializer";
const ID_IN_HEADER: &str = "io.confluent.kafka.serializers.schema.id.HeaderSchemaIdSerializer";
const ID_FROM_FRONT: &str = "io.confluent.kafka.serializers.schema.id.PrefixSchemaIdDeserializer";
const ID_FROM_BOTH: &str = "io.confluent.kafka.serializers.schema.id.DualSchemaIdDeserializer";

fn definition() -> ConfigDef {
    let key = |name: &str, kind, default: &str, doc: &str| {
        Key::new(name, kind)
            .default(default)
            .importance(Importance::Medium)
            .doc(doc)
    };
    let optional = |name: &str, kind, doc: &str| {
        Key::new(name, kind)
            .optional()
            .importance(Importance::Medium)
            .doc(doc)
    };
    let strategy = |name: &str, what: &str| {
        let doc = format!(
            "Under which subject the registry has the schemas of {what}: that of the topic, of \
             the record's name, or of both."
        );
        key(name, Type::Class, BY_TOPIC, &doc).one_of(&[BY_TOPIC, BY_RECORD, BY_BOTH])
    };
    let id_serializer = |name: &str| {
        let doc = "Where the schema is named: by its id in front of the data, or by its GUID in a \
             header.";
        key(name, Type::Class, ID_IN_FRONT, doc).one_of(&[ID_IN_FRONT, ID_IN_HEADER])
    };
    let id_deserializer = |name: &str| {
        let doc = "Whether a header may name the schema, or only the front of the data.";
        key(name, Type::Class, ID_FROM_BOTH, doc).one_of(&[ID_FROM_BOTH, ID_FROM_FRONT])
    };
    let url = Key::new("schema.registry.url", Type::List)
        .importance(Importance::High)
        .non_empty();
    common()
        .with_policy(policy::common())
        .with_review(policy::review)
        .define(
            url.doc(
                "Addresses of the schema registry, with commas between them: `http://HOST:PORT`.",
            ),
        )
        .define(key(
            "auto.register.schemas",
            Type::Boolean,
            "true",
            "Whether the schemas of written records are registered. Otherwise they must be there.",
        ))
        .define(key(
            "use.latest.version",
            Type::Boolean,
            "false",
            "Whether records are read with the newest schema of the subject. With \
             `auto.register.schemas=false`, they are also written with it.",
        ))
        .define(key(
            "use.schema.id",
            Type::Int,
            "-1",
            "The id of the schema with which records are written, if `auto.register.schemas` is \
             `false`.",
        ))
        .define(strategy("key.subject.name.strategy", "keys"))
        .define(strategy("value.subject.name.strategy", "values"))
        .define(id_serializer("key.schema.id.serializer"))
        .define(id_serializer("value.schema.id.serializer"))
        .define(id_deserializer("key.schema.id.deserializer"))
        .define(id_deserializer("value.schema.id.deserializer"))
        .define(key(
            "basic.auth.credentials.source",
            Type::String,
            "URL",
            "Where user and password for the registry are: in the `URL`, or in \
             `basic.auth.user.info` (`USER_INFO`). If it is not set and the URL has none, \
             `basic.auth.user.info` is used.",
        ))
        .define(optional(
            "basic.auth.user.info",
            Type::Password,
            "User and password for the registry: `USER:PASSWORD`.",
        ))
        .define(optional(
            "bearer.auth.credentials.source",
            Type::String,
            "`STATIC_TOKEN`, if the registry wants the token in `bearer.auth.token`, or \
             `OAUTHBEARER` for tokens from `bearer.auth.issuer.endpoint.url`.",
        ))
        .define(optional(
            "bearer.auth.token",
            Type::Password,
            "The token for the registry.",
        ))
        .define(optional(
            "bearer.auth.client.secret",
            Type::Password,
            "The secret of `bearer.auth.client.id`.",
        ))
}

fn flag(name: &str, default: bool, doc: &str) -> Key {
    keys::flag(name, default, doc).importance(Importance::Low)
}

fn scrub_invalid_names() -> Key {
    let doc = "Whether names that the format does not allow are changed, so that `unit price` becomes \
         `unit_price`.";
    flag("scrub.invalid.names", false, doc)
}

fn ignore_default_for_nullables() -> Key {
    let doc =
        "Whether a null in an optional field is written as null, even if the field has a default.";
    flag("ignore.default.for.nullables", true, doc)
}

pub(super) fn avro_definition() -> ConfigDef {
    definition()
        .define(flag(
            "connect.meta.data",
            true,
            "Whether Avro schemas have what only Kafka Connect needs, such as versions and \
             parameters.",
        ))
        .define(flag(
            "enhanced.avro.schema.support",
            false,
            "Whether enums stay enums, and the members of unions have their names with the \
             namespace.",
        ))
        .define(flag(
            "allow.optional.map.keys",
            false,
            "Whether a map whose keys are optional strings is a map in Avro, and not an array of \
             entries.",
        ))
        .define(flag(
            "mainstem.bytes.with.length",
            false,
            "Whether a whole key or value of bytes or a decimal has its length in front, as \
             Mainstem with data format 2 wrote it.",
        ))
        .define(scrub_invalid_names())
        .define(ignore_default_for_nullables())
        .with_policy(policy::avro())
}

fn json_definition() -> ConfigDef {
    let decimals = Key::new("decimal.format", Type::String)
        .default("BASE64")
        .importance(Importance::Low);
    definition()
        .define(
            decimals
                .doc("How decimals are written: `BASE64`, or `NUMERIC` for JSON numbers.")
                .one_of_any_case(&["BASE64", "NUMERIC"]),
        )
        .define(flag(
            "use.optional.for.nonrequired",
            false,
            "Whether the properties that a schema does not list as `required` are read as \
             optional fields.",
        ))
        .define(flag(
            "object.additional.properties",
            true,
            "Whether a generated schema allows properties that it does not name.",
        ))
        .define(flag(
            "json.fail.invalid.schema",
            false,
            "Whether values must meet all constraints of their schema. Otherwise only their \
             types are checked.",
        ))
        .define(ignore_default_for_nullables())
        .with_policy(policy::json_schema())
}

fn protobuf_definition() -> ConfigDef {
    definition()
        .define(flag(
            "optional.for.nullables",
            false,
            "Whether fields that can be null are `optional` in Protobuf.",
        ))
        .define(flag(
            "wrapper.for.nullables",
            false,
            "Whether fields that can be null are messages such as `google.protobuf.StringValue`.",
        ))
        .define(flag(
            "wrapper.for.raw.primitives",
            true,
            "Whether a message such as `google.protobuf.StringValue` is read as its value, and \
             not as a struct.",
        ))
        .define(flag(
            "int.for.enums",
            false,
            "Whether an enum is read as its number, and not as its name.",
        ))
        .define(flag(
            "enhanced.protobuf.schema.support",
            false,
            "Whether the schemas of messages and enums have full names, with their package.",
        ))
        .define(flag(
            "flatten.unions",
            false,
            "Whether the members of a `oneof` are read as fields of their message.",
        ))
        .define(flag(
            "generate.index.for.unions",
            true,
            "Whether the field for a `oneof` has its index behind its name.",
        ))
        .define(scrub_invalid_names())
        .define(ignore_default_for_nullables().doc(
            "Whether a null is left out, even if its field has a default. If it is not set, a \
             null is left out where Protobuf can hold one.",
        ))
        .with_policy(policy::protobuf())
        .with_review(policy::review_nullables)
}

struct RegistryConverter {
    codec: Codec,
    format: Format,
    mapping: Mapping,
    reads_id_header: bool,
    writes_id_header: bool,
    /// Warns at the first write, if `use.latest.version` applies only to reading.
    latest_warning: Option<Once>,
}

impl RegistryConverter {
    fn new(config: &Config, format: Format) -> Result<Self> {
        let is_key = config.optional_string("converter.type") == Some("key");
        let strategy = config.string(if is_key {
            "key.subject.name.strategy"
        } else {
            "value.subject.name.strategy"
        });
        let id_serializer = if is_key {
            "key.schema.id.serializer"
        } else {
            "value.schema.id.serializer"
        };
        let id_deserializer = if is_key {
            "key.schema.id.deserializer"
        } else {
            "value.schema.id.deserializer"
        };
        let names = match strategy {
            BY_RECORD => SubjectNameStrategy::Record,
            BY_BOTH => SubjectNameStrategy::TopicRecord,
            _ => SubjectNameStrategy::Topic,
        };
        let id = i32::try_from(config.int("use.schema.id")).unwrap_or(-1);
        let writing = if config.boolean("auto.register.schemas") {
            SchemaSource::Register
        } else if id >= 0 {
            SchemaSource::Id(id)
        } else if config.boolean("use.latest.version") {
            SchemaSource::Latest
        } else {
            SchemaSource::Lookup
        };

        let mut options = Options {
            names,
            writing,
            ..Options::default()
        };
        let mut mapping = Mapping::default();
        mapping.confluent_text = true;
        mapping.reads_with_latest = config.boolean("use.latest.version");

        match format {
            Format::Avro => {
                options.avro = avro::Style {
                    connect_meta_data: config.boolean("connect.meta.data"),
                    enhanced: config.boolean("enhanced.avro.schema.support"),
                    optional_map_keys: config.boolean("allow.optional.map.keys"),
                };
                mapping.bytes_with_length = config.boolean("mainstem.bytes.with.length");
                mapping.bytes_without_length = !mapping.bytes_with_length
                    && config.settings().contains_key("mainstem.bytes.with.length");
            }
            Format::Json => {
                if config
                    .string("decimal.format")
                    .eq_ignore_ascii_case("NUMERIC")
                {
                    options.decimals = Decimals::Numeric;
                }
                mapping.optional_for_nonrequired = config.boolean("use.optional.for.nonrequired");
                mapping.validate_json = config.boolean("json.fail.invalid.schema");
                mapping.additional_properties = config.boolean("object.additional.properties");
            }
            Format::Protobuf => {
                if config.boolean("wrapper.for.nullables") {
                    options.nulls = Nulls::Wrapper;
                } else if config.boolean("optional.for.nullables") {
                    options.nulls = Nulls::Optional;
                }
                mapping.wrapper_for_raw_primitives = config.boolean("wrapper.for.raw.primitives");
                mapping.int_for_enums = config.boolean("int.for.enums");
                mapping.full_protobuf_names = config.boolean("enhanced.protobuf.schema.support");
                mapping.flatten_unions = config.boolean("flatten.unions");
                mapping.index_for_unions = config.boolean("generate.index.for.unions");
            }
        }

        mapping.scrub_invalid_names =
            format != Format::Json && config.boolean("scrub.invalid.names");
        mapping.ignore_default_for_nullables = config.boolean("ignore.default.for.nullables");
        let lacks_defaults = format == Format::Protobuf || !options.avro.connect_meta_data;
        mapping.null_defaults = match config.settings().get("ignore.default.for.nullables") {
            None if format == Format::Protobuf => NullDefaults::UnlessNullable,
            Some(_) if lacks_defaults && !mapping.ignore_default_for_nullables => {
                NullDefaults::Always
            }
            _ => NullDefaults::Never,
        };

        let settings = config
            .settings()
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()));
        let client = registry::Config::read(settings).map_err(|error| failed(&error))?;
        let client = client.ok_or_else(|| Error::new("`schema.registry.url` is empty"))?;
        let registry = Arc::new(registry::Client::new(client));
        Ok(Self {
            codec: Codec::new(registry, format, is_key, options)
                .with_mapping(mapping)
                .with_unwrapped_primitives(mapping.wrapper_for_raw_primitives),
            format,
            mapping,
            reads_id_header: config.string(id_deserializer) == ID_FROM_BOTH,
            writes_id_header: config.string(id_serializer) == ID_IN_HEADER,
            latest_warning: (mapping.reads_with_latest && writing != SchemaSource::Latest)
                .then(Once::new),
        })
    }
}

/// Only what depends on a record may skip it: its bytes, the schema that it names, or a refusal of
/// its schema.
fn failed(error: &schema::Error) -> Error {
    use schema::Error::{Data, NotFound, Refused, Schema, Setting, Unreachable};
    /// The registry's codes for a schema that is incompatible, and for one that is invalid.
    const REFUSALS_OF_A_SCHEMA: [i64; 3] = [409, 40901, 42201];
    let text = error.to_string();
    match error {
        Data(_) | NotFound(_) | Schema(_) => Error::new(text),
        Refused { code, .. } if REFUSALS_OF_A_SCHEMA.contains(code) => Error::new(text),
        Refused { .. } | Setting(_) => Error::new(text).unrelated_to_record(),
        Unreachable { .. } => Error::retriable(text).unrelated_to_record(),
    }
}

impl Converter for RegistryConverter {
    fn encode(&self, topic: &str, data: &Data) -> Result<Option<Bytes>> {
        let Some(schema) = &data.schema else {
            return match data.value {
                Value::Null => Ok(None),
                _ => Err(Error::new(format!(
                    "a value without a schema cannot be written as {}: use a connector or \
                     transformation that gives it one",
                    self.format
                ))),
            };
        };

        let keeps_null = (self.mapping.ignore_default_for_nullables || self.format != Format::Json)
            && schema.is_optional();
        if data.value.is_null() && (keeps_null || schema.default().is_none()) {
            return Ok(None);
        }

        if let Some(warning) = &self.latest_warning {
            let condition = "with `auto.register.schemas=false`, and without `use.schema.id`";
            warning.call_once(|| {
                tracing::warn!("`use.latest.version` applies to writing only {condition}");
            });
        }

        let bytes = self
            .codec
            .encode(topic, schema, &data.value)
            .map_err(|error| failed(&error))?;
        Ok(Some(bytes.into()))
    }

    fn decode(&self, topic: &str, bytes: Option<&Bytes>) -> Result<Data> {
        match bytes {
            None => Ok(Data::null()),
            Some(bytes) => self
                .codec
                .decode_in_topic(topic, bytes)
                .map_err(|error| failed(&error)),
        }
    }

    fn reads_schema_id_header(&self) -> bool {
        self.reads_id_header
    }

    fn split_schema_id(&self, encoded: &Bytes) -> Result<Option<(Bytes, Bytes)>> {
        let split = self
            .writes_id_header
            .then(|| self.codec.move_id_to_header(encoded));
        split.transpose().map_err(|error| failed(&error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config_def::Settings;
    use schema::data::Schema;
    use std::{
        io::{BufRead, BufReader, Read, Write},
        net::TcpListener,
        thread,
    };

    /// A registry that knows the schema that was registered last. It runs until the test ends.
    fn registry() -> String {
        registry_with(String::new())
    }

    fn registry_with(mut known: String) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        thread::spawn(move || {
            for stream in listener.incoming() {
                let mut stream = stream.unwrap();
                let mut reader = BufReader::new(stream.try_clone().unwrap());
                let mut line = String::new();
                let mut length = 0;
                while reader.read_line(&mut line).unwrap() > 2 {
                    if let Some(value) = line.strip_prefix("Content-Length: ") {
                        length = value.trim().parse().unwrap();
                    }
                    line.clear();
                }

                let mut body = vec![0; length];
                reader.read_exact(&mut body).unwrap();
                let response = if length > 0 {
                    r#"{"id":7}"#.to_owned()
                } else {
                    known.clone()
                };
                if length > 0 {
                    known = String::from_utf8(body).unwrap();
                }

                write!(
                    stream,
                    "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{response}",
                    response.len()
                )
                .unwrap();
            }
        });
        format!("http://{address}")
    }

    fn converter(class: &str, url: &str, more: &[(&str, &str)]) -> Result<Box<dyn Converter>> {
        let (_, definition, create) = each()
            .into_iter()
            .find(|(name, ..)| name.ends_with(class))
            .unwrap();
        let all = [("converter.type", "value"), ("schema.registry.url", url)];
        let settings: Settings = all
            .iter()
            .chain(more)
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect();
        create(&definition.parse(&settings)?)
    }

    #[test]
    fn values_survive_in_each_format() {
        let fields = Schema::structure()
            .field("name", Schema::string().optional())
            .field("age", Schema::int32().optional())
            .field("born", Schema::date().optional());
        let schema = fields.build().unwrap().with_name("Person");
        let ada = Value::Struct(["Ada".into(), 36.into(), Value::Date(-56_270)].into());
        let data = Data::new(schema, ada.clone());

        for class in ["AvroConverter", "JsonSchemaConverter", "ProtobufConverter"] {
            let converter = converter(class, &registry(), &[]).unwrap();
            let bytes = converter.encode("people", &data).unwrap().unwrap();
            assert_eq!(bytes[..5], [0, 0, 0, 0, 7], "{class}");
            let read = converter.decode("people", Some(&bytes)).unwrap();
            assert_eq!(
                (read.value, read.schema.unwrap().name()),
                (ada.clone(), Some("Person")),
                "{class}"
            );
            assert_eq!(converter.encode("people", &Data::null()).unwrap(), None);
            assert_eq!(converter.decode("people", None).unwrap(), Data::null());
            assert!(converter.encode("people", &Data::schemaless(1)).is_err());
            assert!(
                !converter
                    .decode("people", Some(&Bytes::from_static(b"{}")))
                    .unwrap_err()
                    .is_retriable()
            );
        }
    }

    #[test]
    fn settings_change_the_mapping_of_schemas() {
        let price = Schema::int32().optional().with_default(5).unwrap();
        let fields = Schema::structure()
            .field("unit price", price)
            .field("id", Schema::int32());
        let data = Data::new(
            fields.build().unwrap(),
            Value::Struct([Value::Null, 1.into()].into()),
        );
        let round_trip = |class, flags: &[&str]| -> Result<Data> {
            let flags: Vec<_> = flags.iter().map(|flag| (*flag, "true")).collect();
            let converter = converter(class, &registry(), &flags)?;
            converter.decode("t", converter.encode("t", &data)?.as_ref())
        };
        let scrub = "scrub.invalid.names";
        assert!(
            round_trip("AvroConverter", &[])
                .unwrap_err()
                .to_string()
                .contains("Illegal character")
        );
        assert_eq!(
            round_trip("AvroConverter", &[scrub]).unwrap().to_string(),
            "Struct{id=1}"
        );

        let as_confluent = [(scrub, "true"), ("ignore.default.for.nullables", "false")];
        let replacing = converter("AvroConverter", &registry(), &as_confluent).unwrap();
        let bytes = replacing.encode("t", &data).unwrap();
        assert_eq!(
            replacing.decode("t", bytes.as_ref()).unwrap().to_string(),
            "Struct{unit_price=5,id=1}"
        );

        assert!(
            round_trip("ProtobufConverter", &[scrub])
                .unwrap()
                .get("unit_price")
                .is_some()
        );

        for (flags, is_optional) in [(&[][..], false), (&["use.optional.for.nonrequired"], true)] {
            let schema = round_trip("JsonSchemaConverter", flags)
                .unwrap()
                .schema
                .unwrap();
            assert_eq!(
                schema.field("id").unwrap().schema.is_optional(),
                is_optional
            );
        }
    }

    #[test]
    fn a_wrapper_of_protobuf_is_read_as_its_value() {
        let file = r#"syntax = "proto3"; import "google/protobuf/wrappers.proto"; message M { google.protobuf.Int32Value n = 1; }"#;
        let url = registry_with(
            serde_json::json!({ "schemaType": "PROTOBUF", "schema": file }).to_string(),
        );
        let record = Bytes::from_static(&[0, 0, 0, 0, 7, 0, 10, 2, 8, 3]);
        let read = converter("ProtobufConverter", &url, &[])
            .unwrap()
            .decode("t", Some(&record))
            .unwrap();
        assert_eq!(read.to_string(), "Struct{n=3}");
    }

    #[test]
    fn nothing_is_written_with_a_schema_that_asks_for_encryption() {
        let rule = r#"{"name":"pii","kind":"TRANSFORM","type":"ENCRYPT","mode":"WRITEREAD"}"#;
        let url = registry_with(format!(
            r#"{{"schema":"\"int\"","ruleSet":{{"domainRules":[{rule}]}}}}"#
        ));
        let by_id = [("auto.register.schemas", "false"), ("use.schema.id", "7")];
        let converter = converter("AvroConverter", &url, &by_id).unwrap();
        let error = converter
            .encode("t", &Data::new(Schema::int32(), 1))
            .unwrap_err()
            .to_string();
        assert!(error.contains("rules cannot be executed"), "{error}");
    }

    #[test]
    fn only_what_depends_on_a_record_may_skip_it() {
        let refused = |code| schema::Error::Refused {
            code,
            message: String::new(),
        };
        for (error, may_skip) in [
            (schema::Error::Data(String::new()), true),
            (schema::Error::NotFound(String::new()), true),
            (refused(409), true),
            (refused(401), false),
            (refused(40301), false),
            (refused(42205), false),
            (schema::Error::Setting(String::new()), false),
            (
                schema::Error::Unreachable {
                    url: String::new(),
                    reason: String::new(),
                },
                false,
            ),
        ] {
            assert_eq!(
                !failed(&error).is_unrelated_to_record(),
                may_skip,
                "{error:?}"
            );
        }
    }

    #[test]
    fn wrong_settings_are_refused_without_showing_secrets() {
        let source = ("basic.auth.credentials.source", "SASL_INHERIT");
        for (url, more, expected) in [
            ("", &[][..], "schema.registry.url"),
            (
                "me:secret@host",
                &[],
                "is not the address of a schema registry",
            ),
            (
                "http://host",
                &[source, ("basic.auth.user.info", "me:secret")],
                "can be URL or USER_INFO",
            ),
            (
                "http://host",
                &[("value.subject.name.strategy", "Mine")],
                "TopicNameStrategy",
            ),
        ] {
            let error = converter("AvroConverter", url, more)
                .err()
                .unwrap()
                .to_string();
            assert!(
                error.contains(expected) && !error.contains("secret"),
                "{error}"
            );
        }
    }
}
