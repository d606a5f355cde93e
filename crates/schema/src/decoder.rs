//! Shows records of any format as JSON, for people and for tools that know no schema beforehand.

use crate::{
    Error, ParsedSchema, ResolvedReference, SchemaId,
    cache::Cache,
    registry::{self, Definition, Format, Registry},
};
use std::sync::Arc;

/// Parses a schema, and fetches the schemas that it references.
pub fn resolve(registry: &dyn Registry, definition: &Definition) -> Result<ParsedSchema, Error> {
    let references = registry::references(registry, definition)?.into_iter();
    let references: Vec<_> = references
        .map(|(name, used)| ResolvedReference {
            name,
            text: used.text.clone(),
        })
        .collect();
    Ok(ParsedSchema::parse(
        definition.format,
        &definition.text,
        &references,
    )?)
}

/// Turns keys and values into JSON with the schemas that they name. It fetches and parses each
/// schema once.
#[derive(Debug)]
pub struct RecordDecoder {
    registry: Arc<dyn Registry>,
    schemas: Cache<SchemaId, ParsedSchema>,
    shows_dates: bool,
}

/// The schema with which a key or a value was decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Decoded {
    /// How the record names it.
    pub id: SchemaId,
    /// Its language.
    pub format: Format,
}

impl RecordDecoder {
    /// Returns a decoder for the schemas of a registry.
    pub fn new(registry: Arc<dyn Registry>) -> Self {
        Self {
            registry,
            schemas: Cache::default(),
            shows_dates: false,
        }
    }

    /// Writes Avro's dates, times and timestamps as ISO 8601 text instead of numbers.
    /// [`ParsedSchema::from_json`] takes both.
    #[must_use]
    pub fn with_dates(mut self) -> Self {
        self.shows_dates = true;
        self
    }

    /// Appends a key or a value as JSON. Returns `None` if it names no schema. Unless it succeeds,
    /// `out` is as before.
    ///
    /// `id_header` is the value of the record's last [key](crate::KEY_SCHEMA_ID_HEADER) or
    /// [value](crate::VALUE_SCHEMA_ID_HEADER) header. Other data can begin like a schema id, such
    /// as a small integer of eight bytes. The error is then [`Error::NotFound`] or [`Error::Data`].
    pub fn to_json(
        &self,
        bytes: &[u8],
        id_header: Option<&[u8]>,
        out: &mut String,
    ) -> Result<Option<Decoded>, Error> {
        let (id, indexes, payload) = match (id_header, SchemaId::split(bytes)) {
            (Some(header), _) => {
                SchemaId::split_header(header).map(|(id, indexes)| (id, indexes, bytes))?
            }
            (None, Some((id, payload))) => (id, &[][..], payload),
            (None, None) => return Ok(None),
        };

        let schema = self.schema(id)?;
        if schema.format() == Format::Protobuf && !indexes.is_empty() {
            schema.to_json(&[indexes, payload].concat(), out)?;
        } else if self.shows_dates {
            schema.to_json_with_dates(payload, out)?;
        } else {
            schema.to_json(payload, out)?;
        }

        Ok(Some(Decoded {
            id,
            format: schema.format(),
        }))
    }

    fn schema(&self, id: SchemaId) -> Result<ParsedSchema, Error> {
        if let Some(schema) = self.schemas.get(&id) {
            return Ok(schema);
        }
        let schema = resolve(
            &*self.registry,
            &*registry::definition(&*self.registry, id)?,
        )?;
        self.schemas.put(id, schema.clone());
        Ok(schema)
    }
}
