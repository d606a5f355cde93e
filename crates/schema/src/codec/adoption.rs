//! Writes into a topic whose schemas another program has registered.
//!
//! The id is part of a key. With a schema of its own, a writer would never update or delete the
//! other program's records. The readers of Protobuf know fields by their numbers, which a generated
//! file does not have.
use super::{Codec, earlier::is_unwelcome};
use crate::{
    Error,
    data::Schema,
    fit::{has_place_for, left_out},
    registry::{Definition, Format, unless_refused},
};

impl Codec {
    /// Returns the id of the generated schema or of the subject's latest. See
    /// [`Mapping::adopts_latest`](crate::Mapping).
    pub(super) fn own_or_latest(
        &self,
        subject: &str,
        generated: &Definition,
        schema: &Schema,
    ) -> Result<i32, Error> {
        let register = || self.id_in_subject(subject, generated, schema);
        if !self.is_key && self.format != Format::Protobuf {
            return match register() {
                Err(refusal) if is_unwelcome(&refusal) => {
                    self.suitable_latest(subject, schema)?.ok_or(refusal)
                }
                answer => answer,
            };
        }
        if let Some(own) = unless_refused(self.registry.lookup(subject, generated))? {
            return Ok(own);
        }
        self.suitable_latest(subject, schema)?
            .map_or_else(register, Ok)
    }

    /// Returns the id of the latest version, if values of `schema` lose nothing in it. A key must
    /// also fill all its fields.
    fn suitable_latest(&self, subject: &str, schema: &Schema) -> Result<Option<i32>, Error> {
        let Some(latest) = unless_refused(self.registry.latest(subject))? else {
            return Ok(None);
        };
        let Some(form) = unless_refused(self.parsed_for_writing(latest.id, None))? else {
            return Ok(None);
        };
        let is_suitable = has_place_for(form.schema(), schema)
            && (!self.is_key || left_out(form.schema(), schema).is_empty());
        Ok(is_suitable.then_some(latest.id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Mapping, Options,
        data::Value,
        registry::{Memory, Registry},
    };
    use std::sync::Arc;

    /// Writes `ID` = 1 to a subject with a schema.
    fn written(format: Format, is_key: bool, registered: &str) -> Vec<u8> {
        let registry = Arc::new(Memory::default());
        let subject = if is_key { "t-key" } else { "t-value" };
        registry
            .register(subject, &Definition::new(format, registered))
            .unwrap();

        let mapping = Mapping {
            adopts_latest: true,
            ..Mapping::default()
        };
        let codec = Codec::new(registry, format, is_key, Options::default()).with_mapping(mapping);
        let schema = Schema::structure()
            .field("ID", Schema::int32().optional())
            .build()
            .unwrap();
        codec
            .encode("t", &schema.into(), &Value::Struct([1.into()].into()))
            .unwrap()[4..]
            .to_vec()
    }

    #[test]
    fn the_schema_of_another_program_is_used_if_nothing_is_lost() {
        let avro = |fields: &str| format!(r#"{{"type":"record","name":"K","fields":[{fields}]}}"#);
        let id = r#"{"name":"id","type":"long"}"#;
        let more = r#"{"name":"n","type":"int","default":0}"#;
        assert_eq!(written(Format::Avro, true, &avro(id)), [1, 2]);
        for fields in [more, &format!("{id},{more}"), &id.replace("long", "string")] {
            assert_eq!(
                written(Format::Avro, true, &avro(fields)),
                [2, 2, 2],
                "{fields}"
            );
        }

        assert_eq!(written(Format::Avro, false, &avro(id)), [2, 2, 2]);
        let json = r#"{"type":"object","properties":{"id":{"type":"integer"}}}"#;
        assert_eq!(written(Format::Json, true, json), b"\x01{\"id\":1}");
        let file = r#"syntax = "proto3"; message V { string more = 1; int32 id = 7; }"#;
        assert_eq!(written(Format::Protobuf, false, file), [1, 0, 7 << 3, 1]);
    }
}
