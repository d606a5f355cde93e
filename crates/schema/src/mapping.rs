//! Pure: settings of Confluent's converters that change how Connect's schemas map to those of a
//! format.

use crate::{
    Error,
    data::{Kind, Schema, Value},
    registry::Format,
};
use std::fmt::Write;

/// How a [`Codec`](crate::Codec) maps between Connect's schemas and those of its format. Most
/// defaults are Confluent's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Mapping {
    /// Whether a timestamp of Protobuf is a struct of seconds and nanoseconds, which loses nothing.
    pub(crate) exact_timestamps: bool,
    /// Whether names that Avro or Protobuf do not allow are changed, so that `unit price` becomes
    /// `unit_price` (`scrub.invalid.names`). Otherwise they are an error.
    pub scrub_invalid_names: bool,
    /// Whether a null in an optional field is written as null, even if the field has a default
    /// (`ignore.default.for.nullables`). Protobuf does so unless `null_defaults` says otherwise.
    pub ignore_default_for_nullables: bool,
    /// Whether the properties that a JSON Schema does not list as `required` are read as optional
    /// fields (`use.optional.for.nonrequired`).
    pub optional_for_nonrequired: bool,
    /// Whether a generated JSON Schema allows properties that it does not name
    /// (`object.additional.properties`).
    pub additional_properties: bool,
    /// Whether JSON that is read or written must meet all constraints of its schema
    /// (`json.fail.invalid.schema`).
    pub validate_json: bool,
    /// Whether a key or value that is a Protobuf wrapper, such as `google.protobuf.StringValue`, is
    /// a primitive and not a struct (`wrapper.for.raw.primitives`). Unlike in Confluent's
    /// converter, the default is `false`.
    pub wrapper_for_raw_primitives: bool,
    /// Whether a whole Avro key or value of the type `bytes`, or a decimal, has its length in
    /// front, as the release with data format 2 wrote it (`mainstem.bytes.with.length`). A record
    /// without the right length is read as Confluent writes it.
    pub bytes_with_length: bool,
    /// Whether such keys and values are known to have no length
    /// (`mainstem.bytes.with.length=false`). With neither of the two, the records must show their
    /// form, and one that does not is an [`Error::Setting`].
    pub bytes_without_length: bool,
    /// Whether an enum of Protobuf is read as its number, and not as its name (`int.for.enums`).
    pub int_for_enums: bool,
    /// Whether the schemas of Protobuf's types have full names, with their package
    /// (`enhanced.protobuf.schema.support`).
    pub full_protobuf_names: bool,
    /// Whether the members of a `oneof` are read as fields of their message (`flatten.unions`).
    pub flatten_unions: bool,
    /// Whether the field for a `oneof` has its index behind its name (`generate.index.for.unions`).
    pub index_for_unions: bool,
    /// Whether values are written with the latest schema of a subject that lacks the generated one,
    /// if that has a place for all their fields. Keys and Protobuf always are. Other values are
    /// only if the subject refuses the generated schema.
    pub adopts_latest: bool,
    /// Whether a new subject gets exactly the text that Confluent's converters generate, and a
    /// value is written as the Protobuf message with its name. A subject that has the text without
    /// this setting keeps it.
    pub confluent_text: bool,
    /// Whether [`Codec::decode_in_topic`](crate::Codec::decode_in_topic) reads with the latest
    /// version of the subject (`use.latest.version`).
    pub reads_with_latest: bool,
    /// For Protobuf, and for Avro without `connect.meta.data`, whose schemas lack defaults.
    pub null_defaults: NullDefaults,
}

/// Which null fields are written as their defaults, even if the registered schema lacks those.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NullDefaults {
    /// None.
    Never,
    /// Those that Protobuf would read as zero or empty.
    UnlessNullable,
    /// All, as with Confluent's converter.
    Always,
}

impl Default for Mapping {
    fn default() -> Self {
        Self {
            exact_timestamps: false,
            scrub_invalid_names: false,
            ignore_default_for_nullables: false,
            optional_for_nonrequired: false,
            additional_properties: true,
            validate_json: false,
            wrapper_for_raw_primitives: false,
            bytes_with_length: false,
            bytes_without_length: false,
            int_for_enums: false,
            full_protobuf_names: false,
            flatten_unions: false,
            index_for_unions: true,
            adopts_latest: false,
            confluent_text: false,
            reads_with_latest: false,
            null_defaults: NullDefaults::Never,
        }
    }
}

impl Mapping {
    pub(crate) fn defaults(self) -> Defaults {
        if self.ignore_default_for_nullables {
            Defaults::RequiredOnly
        } else {
            Defaults::Always
        }
    }
}

/// Which nulls are written as the default of their schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Defaults {
    Always,
    RequiredOnly,
}

impl Defaults {
    /// Returns the value to write.
    pub(crate) fn apply<'a>(self, schema: &'a Schema, value: &'a Value) -> &'a Value {
        if value.is_null() && (self == Self::Always || !schema.is_optional()) {
            schema.default().unwrap_or(value)
        } else {
            value
        }
    }
}

/// Returns the schema with field names that the format allows. Values need no change, since fields
/// keep their positions.
///
/// The names of structs change for Protobuf only. Avro keeps the original in `connect.name`, so its
/// generator needs it.
pub(crate) fn scrub_schema(schema: &Schema, format: Format) -> Result<Schema, Error> {
    let scrubbed = match schema.kind() {
        Kind::Array(items) => schema.with_kind(Kind::Array(scrub_schema(items, format)?.into())),
        Kind::Map(keys, values) => schema.with_kind(Kind::Map(
            scrub_schema(keys, format)?.into(),
            scrub_schema(values, format)?.into(),
        )),
        Kind::Struct(fields) => {
            // The fields of a union are named after their types, and Avro does not write these
            // names.
            let is_union = format == Format::Avro && schema.name() == Some(crate::avro::UNION);
            let mut structure = Schema::structure();
            for field in fields {
                let name = if is_union {
                    field.name.clone()
                } else {
                    scrub_name(&field.name, format).into()
                };
                structure = structure.field(name, scrub_schema(&field.schema, format)?);
            }

            match (structure.build_like(schema)?, schema.name()) {
                (built, Some(name)) if format == Format::Protobuf => {
                    built.with_name(scrub_full_name(name, format))
                }
                (built, _) => built,
            }
        }
        _ => return Ok(schema.clone()),
    };

    let scrubbed = scrubbed.with_optional(schema.is_optional());
    match schema.default() {
        Some(default) => Ok(scrubbed.with_default(default.clone())?),
        None => Ok(scrubbed),
    }
}

/// Scrubs each part of a name with a namespace.
pub(crate) fn scrub_full_name(name: &str, format: Format) -> String {
    name.split('.')
        .map(|part| scrub_name(part, format))
        .collect::<Vec<_>>()
        .join(".")
}

/// Returns Confluent's replacement for a name: its form encoding, with `_` for all that is no
/// letter or digit.
fn scrub_name(name: &str, format: Format) -> String {
    let needs_prefix =
        |first: char| first.is_ascii_digit() || (first == '_' && format == Format::Protobuf);
    let mut scrubbed = String::from(if name.starts_with(needs_prefix) {
        "x"
    } else {
        ""
    });
    for byte in name.bytes() {
        match byte {
            _ if byte.is_ascii_alphanumeric() => scrubbed.push(byte.into()),
            b' ' | b'*' | b'-' | b'.' | b'_' => scrubbed.push('_'),
            _ => write!(scrubbed, "_{byte:02X}").expect("writing to a string cannot fail"),
        }
    }
    scrubbed
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Codec, Options, SchemaSource, SubjectNameStrategy,
        registry::{Definition, Memory, Registry},
    };
    use std::sync::Arc;

    fn codec(
        registry: &Arc<Memory>,
        format: Format,
        options: Options,
        change: fn(&mut Mapping),
    ) -> Codec {
        let mut mapping = Mapping::default();
        change(&mut mapping);
        Codec::new(registry.clone(), format, false, options).with_mapping(mapping)
    }

    /// Writes a struct with these values, and returns what is read back.
    fn round_trip(codec: &Codec, schema: &Arc<Schema>, values: &[Value]) -> Result<String, Error> {
        let bytes = codec.encode("t", schema, &Value::Struct(values.into()))?;
        Ok(codec.decode(&bytes.into())?.to_string())
    }

    #[test]
    fn names_are_scrubbed_as_confluent_does() {
        for (name, avro, protobuf) in [
            ("valid_1", "valid_1", "valid_1"),
            ("unit price", "unit_price", "unit_price"),
            ("a-b.c*d", "a_b_c_d", "a_b_c_d"),
            ("1st", "x1st", "x1st"),
            ("_id", "_id", "x_id"),
            ("$é", "_24_C3_A9", "_24_C3_A9"),
        ] {
            assert_eq!(
                [Format::Avro, Format::Protobuf].map(|format| scrub_name(name, format)),
                [avro, protobuf]
            );
        }
    }

    #[test]
    fn values_are_written_under_scrubbed_names() {
        let inner = Schema::structure()
            .field("2nd", Schema::int32())
            .build()
            .unwrap()
            .with_name("in-ner");
        let fields = Schema::structure()
            .field("unit price", Schema::int32())
            .field("a-b", Schema::array(inner));
        let schema = Arc::new(fields.build().unwrap().with_name("my-shop.order lines"));
        let values = [7.into(), Value::array([Value::Struct([8.into()].into())])];

        for format in [Format::Avro, Format::Protobuf] {
            let registry = Arc::default();
            let options = Options {
                names: SubjectNameStrategy::Record,
                ..Options::default()
            };
            assert!(
                round_trip(
                    &codec(&registry, format, options.clone(), |_| {}),
                    &schema,
                    &values
                )
                .is_err()
            );
            let scrubbing = codec(&registry, format, options, |mapping| {
                mapping.scrub_invalid_names = true;
            });
            let read = round_trip(&scrubbing, &schema, &values).unwrap();
            assert_eq!(read, "Struct{unit_price=7,a_b=[Struct{x2nd=8}]}");
            assert_eq!(registry.subjects(), ["my_shop.order_lines"]);

            let same = Schema::structure()
                .field("a b", Schema::int32())
                .field("a-b", Schema::int32());
            let error = scrubbing
                .register("t", &same.build().unwrap().with_name("n").into())
                .unwrap_err();
            assert!(error.to_string().contains("duplication a_b"), "{error}");
        }
    }

    #[test]
    fn a_null_can_stay_null_beside_a_default() {
        let size = Schema::int32().optional().with_default(5).unwrap();
        let schema = Arc::new(
            Schema::structure()
                .field("size", size.clone())
                .build()
                .unwrap(),
        );
        let wider = Schema::structure()
            .field("size", size)
            .field("more", Schema::int32().optional());
        let wider = Arc::new(wider.build().unwrap());

        for (format, default, null) in [
            (Format::Avro, &b"\0\x0a"[..], &b"\x02"[..]),
            (Format::Json, br#"{"size":5}"#, br#"{"size":null}"#),
        ] {
            let registry = Arc::default();
            // The second codec converts its values to the schema that the first one registers.
            for (writing, schema) in [
                (SchemaSource::Register, &schema),
                (SchemaSource::Latest, &wider),
            ] {
                let nulls = Value::Struct(vec![Value::Null; schema.fields().unwrap().len()].into());
                let written = |change| {
                    let codec = codec(
                        &registry,
                        format,
                        Options {
                            writing,
                            ..Options::default()
                        },
                        change,
                    );
                    codec.encode("t", schema, &nulls).unwrap()[5..].to_vec()
                };
                assert_eq!(written(|_| {}), default);
                assert_eq!(
                    written(|mapping| mapping.ignore_default_for_nullables = true),
                    null
                );
            }
        }
    }

    #[test]
    fn properties_that_are_not_required_can_be_optional() {
        let registry = Arc::<Memory>::default();
        let text = r#"{"type":"object","required":["a"],"properties":{"a":{"type":"string"},"b":{"type":"string"}}}"#;
        let id = registry
            .register("t-value", &Definition::new(Format::Json, text))
            .unwrap();
        let options = Options {
            writing: SchemaSource::Latest,
            ..Options::default()
        };
        let optional = |codec: &Codec| {
            ["a", "b"].map(|name| {
                codec
                    .schema(id)
                    .unwrap()
                    .field(name)
                    .unwrap()
                    .schema
                    .is_optional()
            })
        };
        assert_eq!(
            optional(&codec(&registry, Format::Json, options.clone(), |_| {})),
            [false, false]
        );

        let codec = codec(&registry, Format::Json, options, |mapping| {
            mapping.optional_for_nonrequired = true;
        });
        assert_eq!(optional(&codec), [false, true]);

        // The schema does not allow null for `b`, so it is still left out.
        let value = Value::Struct(["x".into(), Value::Null].into());
        assert_eq!(
            codec
                .encode("t", &codec.schema(id).unwrap(), &value)
                .unwrap()[5..],
            *br#"{"a":"x"}"#
        );
    }

    const PAYMENT: &str = "syntax = \"proto3\"; package shop;
        message Payment { enum State { OPEN = 0; PAID = 2; } State state = 1; oneof paid_by { string card = 2; int32 cash = 3; } }";
    /// The state 2 and the card `x`.
    const PAID_BY_CARD: &[u8] = b"\x08\x02\x12\x01x";

    #[test]
    fn protobuf_is_read_as_the_settings_say_and_written_back() {
        type Change = fn(&mut Mapping);
        let cases: [(Change, &str, &str); 5] = [
            (
                |_| {},
                "Payment",
                "Struct{paid_by_0=Struct{card=x},state=PAID}",
            ),
            (
                |it| it.int_for_enums = true,
                "Payment",
                "Struct{paid_by_0=Struct{card=x},state=2}",
            ),
            (
                |it| it.full_protobuf_names = true,
                "shop.Payment",
                "Struct{paid_by_0=Struct{card=x},state=PAID}",
            ),
            (
                |it| it.flatten_unions = true,
                "Payment",
                "Struct{card=x,state=PAID}",
            ),
            (
                |it| it.index_for_unions = false,
                "Payment",
                "Struct{paid_by=Struct{card=x},state=PAID}",
            ),
        ];

        for (change, name, expected) in cases {
            let registry = Arc::<Memory>::default();
            registry
                .register("t-value", &Definition::new(Format::Protobuf, PAYMENT))
                .unwrap();

            let codec = |writing| {
                codec(
                    &registry,
                    Format::Protobuf,
                    Options {
                        writing,
                        ..Options::default()
                    },
                    change,
                )
            };

            let data = codec(SchemaSource::Latest)
                .decode(&[&[0, 0, 0, 0, 1, 0], PAID_BY_CARD].concat().into())
                .unwrap();
            let schema = data.schema.as_ref().unwrap();
            assert_eq!(
                (schema.name(), data.to_string().as_str()),
                (Some(name), expected)
            );
            for (topic, writing) in [("t", SchemaSource::Latest), ("new", SchemaSource::Register)] {
                let written = codec(writing).encode(topic, schema, &data.value).unwrap();
                assert_eq!(written[6..], *PAID_BY_CARD, "{expected} to {topic}");
            }
        }
    }

    #[test]
    fn additional_properties_can_be_forbidden() {
        let registry = Arc::default();
        let codec = codec(&registry, Format::Json, Options::default(), |it| {
            it.additional_properties = false;
        });
        let id = codec
            .register("t", &Schema::structure().build().unwrap().into())
            .unwrap();
        let expected = r#"{"type":"object","properties":{},"additionalProperties":false}"#;
        assert_eq!(registry.schema(id).unwrap().text, expected);
    }
}
