//! Turns keys, values and headers into text, and recognises their format.
//!
//! Calls block while a schema is requested from the registry.
pub(super) use inspect::search::{Field, Format, Side};
use schema::{RecordDecoder, SchemaId, registry::Registry};
use serde::Deserialize;
use std::{collections::HashMap, sync::Arc};

/// Bytes that only look like a schema id can have a new one in each record. No more ids are tried
/// after this many failures.
const MAX_FAILED_IDS: usize = 20;

/// How much of a recognised format is interpreted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Form {
    /// Dates are numbers, Connect's JSON has its envelope, and the records of coordinators are
    /// bytes.
    #[default]
    Stored,
    Readable,
}

pub(super) struct Decoder {
    /// With a decoder for each [`Form`].
    registry: Option<(Arc<dyn Registry>, [RecordDecoder; 2])>,
    key_format: Format,
    value_format: Format,
    /// Whether the registry has the schema with this id, or why not. An outage then costs one
    /// request, not one for each record.
    ids: HashMap<SchemaId, Result<(), String>>,
    failed_ids: usize,
}

impl Decoder {
    pub(super) fn new(
        registry: Option<Arc<dyn Registry>>,
        key_format: Format,
        value_format: Format,
    ) -> Self {
        let registry = registry.map(|registry| {
            let decoder = || RecordDecoder::new(Arc::clone(&registry));
            let decoders = [decoder(), decoder().with_dates()];
            (registry, decoders)
        });
        Self {
            registry,
            key_format,
            value_format,
            ids: HashMap::new(),
            failed_ids: 0,
        }
    }

    /// Asks the registry again for what it did not give.
    pub(super) fn forget_failures(&mut self) {
        self.ids.retain(|_, found| found.is_ok());
        self.failed_ids = 0;
    }

    pub(super) fn decode<'a>(
        &mut self,
        side: Side,
        form: Form,
        bytes: &'a [u8],
        id_header: Option<&[u8]>,
    ) -> Field<'a> {
        match if side == Side::Key {
            self.key_format
        } else {
            self.value_format
        } {
            Format::Auto => match self.with_schema(form, bytes, id_header) {
                Ok(Some(field)) => field,
                Ok(None) if form == Form::Stored => Field::plain(bytes),
                Ok(None) => Field::connect_json(bytes).unwrap_or_else(|| Field::plain(bytes)),
                // A 64-bit integer begins like a schema id.
                Err(_) if bytes.len() == 8 && id_header.is_none() => Field::plain(bytes),
                Err(problem) => Field {
                    problem: Some(problem),
                    ..Field::hex(bytes)
                },
            },
            chosen => Field::with_format(chosen, bytes),
        }
    }

    /// Returns `None` if the bytes name no schema.
    fn with_schema(
        &mut self,
        form: Form,
        bytes: &[u8],
        id_header: Option<&[u8]>,
    ) -> Result<Option<Field<'static>>, String> {
        let id = SchemaId::split(id_header.unwrap_or(bytes)).map(|(id, _)| id);
        let Some(id) = id.filter(|id| id.number().is_none_or(|number| number > 0)) else {
            return Ok(None);
        };

        let Some((registry, decoders)) = &mut self.registry else {
            return Err(
                "the record seems to have a schema; start the console with --registry".to_owned(),
            );
        };

        match self.ids.get(&id) {
            Some(found) => found.clone()?,
            None if self.failed_ids >= MAX_FAILED_IDS => {
                return Err(
                    "the schema was not requested, because too many others are unknown".to_owned(),
                );
            }
            None => {
                let found = match id {
                    SchemaId::Id(number) => registry.schema(number),
                    SchemaId::Guid(guid) => registry.schema_by_guid(guid),
                };
                let found = found.map(drop).map_err(|error| error.to_string());
                self.failed_ids += usize::from(found.is_err());
                self.ids.entry(id).or_insert(found).clone()?;
            }
        }

        let mut text = String::new();
        let decoded = decoders[form as usize]
            .to_json(bytes, id_header, &mut text)
            .map_err(|error| {
                if error.is_retriable() {
                    self.ids.insert(id, Err(error.to_string()));
                }
                error.to_string()
            })?;
        Ok(decoded.map(|decoded| {
            let format = match decoded.format {
                schema::registry::Format::Avro => "avro",
                schema::registry::Format::Json => "json-schema",
                schema::registry::Format::Protobuf => "protobuf",
            };
            Field {
                is_json: true,
                schema_id: Some(decoded.id),
                ..Field::new(format, text, bytes)
            }
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use schema::registry::{self, Definition, Memory};
    use serde_json::json;

    #[test]
    fn formats_are_recognised() {
        let registry = Arc::new(Memory::default());
        let id = registry
            .register(
                "t-value",
                &Definition::new(registry::Format::Avro, r#""long""#),
            )
            .unwrap();
        let avro = [
            &[0][..],
            &id.to_be_bytes(),
            &[0x82, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x20],
        ]
        .concat();
        let mut decoder = Decoder::new(Some(registry), Format::Auto, Format::Auto);

        for (bytes, format, text, has_problem) in [
            (&b"tea"[..], "text", "tea", false),
            (b"", "text", "", false),
            (
                b"{\"id\": 9007199254740993}",
                "json",
                "{\"id\": 9007199254740993}",
                false,
            ),
            (b"{no JSON", "text", "{no JSON", false),
            (&7_i32.to_be_bytes(), "int32", "7", false),
            (
                &9_007_199_254_740_993_i64.to_be_bytes(),
                "int64",
                "9007199254740993",
                false,
            ),
            (&(-2_i64).to_be_bytes(), "int64", "-2", false),
            (&4.5_f64.to_be_bytes(), "float64", "4.5", false),
            (&[0xfe, 0xed, 0x01], "binary", "feed01", false),
            (&avro, "avro", "9007199254740993", false),
            (&[0, 0, 0, 0, 99, 2], "binary", "000000006302", true),
        ] {
            let field = decoder
                .decode(Side::Value, Form::Stored, bytes, None)
                .to_json(100);
            assert_eq!(
                (&field["format"], &field["text"]),
                (&json!(format), &json!(text))
            );
            assert_eq!(!field["problem"].is_null(), has_problem, "{field}");
        }
    }

    #[test]
    fn a_long_text_is_cut_between_characters() {
        let field = Field::plain("aéé".as_bytes()).to_json(4);
        assert_eq!(
            (&field["text"], &field["isCut"], &field["size"]),
            (&json!("aé"), &json!(true), &json!(5))
        );
    }
}
