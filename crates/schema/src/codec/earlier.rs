//! Continues the Protobuf subjects that the release with data format 2 has written.
//!
//! That release generated other `.proto` files than Confluent's converter. A subject shows which files it has.
use super::{Codec, SchemaSource};
use crate::{
    Error, ParsedSchema,
    data::Schema,
    protobuf,
    registry::{Definition, Format},
};

/// The registry's codes for a schema that is incompatible.
const INCOMPATIBLE: [i64; 2] = [409, 40901];

impl Codec {
    /// Registers or looks up the definition that was generated for `schema`, or else the one of the earlier release.
    pub(super) fn id_in_subject(
        &self,
        subject: &str,
        generated: &Definition,
        schema: &Schema,
    ) -> Result<i32, Error> {
        let ask = |definition| match self.options.writing {
            SchemaSource::Lookup => self.registry.lookup(subject, definition),
            _ => self.registry.register(subject, definition),
        };
        let Some(earlier) = self.earlier_definition(generated, schema) else { return ask(generated) };
        // The id is part of a key, so another one would move the key to another partition.
        if self.is_key {
            match self.registry.lookup(subject, &earlier) {
                Err(error) if !error.is_retriable() => {}
                found => return found,
            }
        }
        match ask(generated) {
            Err(refusal) if is_unwelcome(&refusal) => {
                ask(&earlier).map_err(|error| if error.is_retriable() { error } else { refusal })
            }
            answer => answer,
        }
    }

    /// Returns what the earlier release generated, if that is another schema.
    fn earlier_definition(&self, generated: &Definition, schema: &Schema) -> Option<Definition> {
        if self.format != Format::Protobuf {
            return None;
        }
        let earlier = protobuf::earlier_form(schema, self.options.nulls).ok()?;
        let normalized =
            |text| ParsedSchema::parse(Format::Protobuf, text, &[]).ok().map(|it| it.normalized_text());
        (normalized(&earlier)? != normalized(&generated.text)?)
            .then(|| Definition::new(Format::Protobuf, earlier.as_str()))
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
        let schema =
            Schema::structure().field("id", id).field("tags", Schema::map(Schema::string(), Schema::int32()));
        let value = [Value::Decimal(Box::new("1.05".parse().unwrap())), Value::Map([].into())];
        (schema.build().unwrap().into(), Value::Struct(value.into()))
    }

    #[test]
    fn a_protobuf_key_keeps_its_id_and_its_precision() {
        let (registry, (schema, value)) = (Arc::new(Memory::default()), row());
        registry.register("old-key", &Definition::new(Format::Protobuf, EARLIER)).unwrap();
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
        let id = registry.register("old-value", &Definition::new(Format::Protobuf, EARLIER)).unwrap();
        let options = Options { writing: SchemaSource::Lookup, ..Options::default() };
        let codec = Codec::new(registry, Format::Protobuf, false, options);
        assert_eq!(codec.register("old", &schema), Ok(id));
        assert!(matches!(codec.register("new", &schema), Err(Error::NotFound(_))));
    }
}
