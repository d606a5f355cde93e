//! Finds the id under which a subject has a schema already, in another text.
//!
//! The id is part of a key, so another one would move the key to another partition. A subject can
//! have the text of Confluent's converters, our own, the `.proto` file of the release with data
//! format 2, or a JSON Schema in another order.
use super::{Codec, SchemaSource};
use crate::{
    Error, Mapping, ParsedSchema,
    data::Schema,
    document::Json,
    protobuf,
    registry::{Definition, Format, unless_refused},
};

/// The registry's codes for a schema that is incompatible.
const INCOMPATIBLE: [i64; 2] = [409, 40901];
/// How many of the newest versions are compared by their fingerprints.
const MAX_COMPARED_VERSIONS: usize = 100;

impl Codec {
    /// Registers or looks up the definition that was generated for `schema`, unless the subject
    /// needs another text.
    pub(super) fn id_in_subject(
        &self,
        subject: &str,
        generated: &Definition,
        schema: &Schema,
    ) -> Result<i32, Error> {
        let ask = |definition: &Definition| match self.options.writing {
            SchemaSource::Lookup => self.registry.lookup(subject, definition),
            _ => self.registry.register(subject, definition),
        };
        let [own, confluents] = [false, true].map(|confluent_text| {
            self.generate(
                schema,
                Mapping {
                    confluent_text,
                    ..self.mapping
                },
            )
            .ok()
        });

        let earlier = own
            .as_ref()
            .and_then(|own| self.earlier_definition(own, schema));
        if self.is_key || self.mapping.confluent_text {
            // Of several that a subject has, the first is the one that has been in use.
            let mut texts: Vec<_> = earlier
                .iter()
                .filter(|_| self.is_key)
                .chain(&own)
                .chain(&confluents)
                .collect();
            texts.dedup();
            if let Some(id) = self.known_id(subject, generated, &texts)? {
                return Ok(id);
            }
        }

        let refusal = match ask(generated) {
            Err(refusal) if is_unwelcome(&refusal) => refusal,
            answer => return answer,
        };

        // A new version can be compatible only in the form of those before it.
        for other in own.iter().filter(|own| *own != generated).chain(&earlier) {
            if let Some(id) = unless_refused(ask(other))? {
                return Ok(id);
            }
        }
        Err(refusal)
    }

    fn known_id(
        &self,
        subject: &str,
        generated: &Definition,
        texts: &[&Definition],
    ) -> Result<Option<i32>, Error> {
        if self.format != Format::Json && texts == [generated] {
            return Ok(None);
        }
        for text in texts {
            if let Some(id) = unless_refused(self.registry.lookup(subject, text))? {
                return Ok(Some(id));
            }
        }

        let wanted: Vec<_> = texts.iter().copied().filter_map(fingerprint).collect();
        if wanted.is_empty() {
            return Ok(None);
        }

        let numbers = unless_refused(self.registry.versions(subject))?.unwrap_or_default();
        for number in numbers.into_iter().rev().take(MAX_COMPARED_VERSIONS) {
            if let Some(version) = unless_refused(self.registry.version(subject, number))?
                && fingerprint(&version.definition).is_some_and(|found| wanted.contains(&found))
            {
                return Ok(Some(version.id));
            }
        }
        Ok(None)
    }

    /// Returns what the release with data format 2 generated, if that is another schema.
    fn earlier_definition(&self, generated: &Definition, schema: &Schema) -> Option<Definition> {
        if self.format != Format::Protobuf {
            return None;
        }
        let earlier = protobuf::earlier_form(schema, self.options.nulls).ok()?;
        let normalized = |text| {
            ParsedSchema::parse(Format::Protobuf, text, &[])
                .ok()
                .map(|it| it.normalized_text())
        };
        (normalized(&earlier)? != normalized(&generated.text)?)
            .then(|| Definition::new(Format::Protobuf, earlier.as_str()))
    }
}

/// Returns what is equal for all texts of a schema, if a registry would tell them apart.
fn fingerprint(definition: &Definition) -> Option<String> {
    /// The options of Google's file of wrappers differ between its releases.
    const WRAPPERS: [&str; 2] = ["package google.protobuf;", "message StringValue {"];
    match definition.format {
        Format::Json => Json::parse(&definition.text, false)
            .ok()
            .map(|json| json.fingerprint()),
        Format::Protobuf => WRAPPERS
            .iter()
            .all(|it| definition.text.contains(it))
            .then(|| WRAPPERS.concat()),
        Format::Avro => None,
    }
}

/// Whether a subject does not have a schema, or does not take it.
pub(super) fn is_unwelcome(error: &Error) -> bool {
    matches!(error, Error::NotFound(_))
        || matches!(error, Error::Refused { code, .. } if INCOMPATIBLE.contains(code))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Options,
        data::Value,
        registry::{Memory, Registry},
    };
    use std::sync::Arc;

    /// What the earlier release registered for a key of a decimal and a map.
    const EARLIER: &str = "syntax = \"proto3\";\n\nimport \"confluent/meta.proto\";\nimport \"confluent/type/decimal.proto\";\n\n\
        message ConnectDefault1 {\n  confluent.type.Decimal id = 1 [(confluent.field_meta) = { params: [\
        { key: \"precision\", value: \"10\" }, { key: \"scale\", value: \"2\" }] }];\n  map<string, int32> tags = 2;\n}\n";

    fn row() -> (Arc<Schema>, Value) {
        let id = Schema::decimal(2).with_parameter("connect.decimal.precision", "10");
        let schema = Schema::structure()
            .field("id", id)
            .field("tags", Schema::map(Schema::string(), Schema::int32()));
        let value = [
            Value::Decimal(Box::new("1.05".parse().unwrap())),
            Value::Map([].into()),
        ];
        (schema.build().unwrap().into(), Value::Struct(value.into()))
    }

    #[test]
    fn a_protobuf_key_keeps_its_id_and_its_precision() {
        let registry = Arc::new(Memory::default());
        let (schema, value) = row();
        registry
            .register("old-key", &Definition::new(Format::Protobuf, EARLIER))
            .unwrap();
        let codec = Codec::new(registry, Format::Protobuf, true, Options::default());
        assert_eq!(
            codec.encode("old", &schema, &value).unwrap(),
            [0, 0, 0, 0, 1, 0, 10, 7, 10, 1, 105, 16, 10, 24, 2]
        );
        assert_eq!(
            codec.encode("new", &schema, &value).unwrap(),
            [0, 0, 0, 0, 2, 0, 10, 7, 10, 1, 105, 16, 3, 24, 2]
        );
    }

    #[test]
    fn a_value_is_looked_up_in_the_earlier_form_too() {
        let (registry, (schema, _)) = (Arc::new(Memory::default()), row());
        let id = registry
            .register("old-value", &Definition::new(Format::Protobuf, EARLIER))
            .unwrap();
        let options = Options {
            writing: SchemaSource::Lookup,
            ..Options::default()
        };
        let codec = Codec::new(registry, Format::Protobuf, false, options);
        assert_eq!(codec.register("old", &schema), Ok(id));
        assert!(matches!(
            codec.register("new", &schema),
            Err(Error::NotFound(_))
        ));
    }
}
