//! Finds the schema that has written a key or a value. It asks the registry once for each.
use super::{
    values::misfit,
    writer_schema::{ParsedSchema, Wanted, WriterSchema},
};
use parking_lot::Mutex;
use query::Result;
use schema::{
    SchemaId,
    registry::{self, Format, Registry},
};
use std::{
    borrow::Cow,
    sync::{Arc, OnceLock},
};

/// Most topics have fewer versions. Their records need neither a lock nor a hash.
const FIRST_SCHEMAS: usize = 16;
const MAX_LATER_SCHEMAS: usize = 1000;

pub(super) struct WriterSchemas {
    registry: Arc<dyn Registry>,
    format: Format,
    first: [OnceLock<Arc<WriterSchema>>; FIRST_SCHEMAS],
    /// Sorted by their prefixes, of which none begins with another.
    later: Mutex<Vec<Arc<WriterSchema>>>,
}

impl WriterSchemas {
    pub(super) fn new(registry: &Arc<dyn Registry>, format: Format) -> Self {
        Self {
            registry: Arc::clone(registry),
            format,
            first: Default::default(),
            later: Mutex::default(),
        }
    }

    /// Returns the schema of a record, if an earlier record has had it.
    #[inline]
    pub(super) fn known(&self, record: &[u8]) -> Option<Cow<'_, Arc<WriterSchema>>> {
        let mut first = self.first.iter().map_while(OnceLock::get);
        if let Some(found) = first.find(|it| record.starts_with(&it.prefix)) {
            return Some(Cow::Borrowed(found));
        }

        let later = self.later.lock();
        let after = later.partition_point(|it| *it.prefix <= *record);
        let found = later[..after].last()?;
        record
            .starts_with(&found.prefix)
            .then(|| Cow::Owned(Arc::clone(found)))
    }

    /// Blocks on the registry.
    #[cold]
    pub(super) fn fetch(&self, record: &[u8], wanted: &Wanted<'_>) -> Result<Arc<WriterSchema>> {
        let format = self.format;
        let (id, payload) = SchemaId::split(record).ok_or_else(|| {
            misfit("the record does not begin with the id of a schema (Unknown magic byte!)")
        })?;
        let definition = registry::definition(&*self.registry, id).map_err(misfit)?;
        if definition.format != format {
            return Err(misfit(format!(
                "the schema {id} of the record is {} and not {format}",
                definition.format
            )));
        }

        let parsed = ParsedSchema::new(&*self.registry, &definition).map_err(misfit)?;
        let schema = Arc::new(WriterSchema::new(parsed, record, payload, wanted)?);
        self.remember(&schema);
        Ok(schema)
    }

    fn remember(&self, schema: &Arc<WriterSchema>) {
        for slot in &self.first {
            // Another thread may have fetched the same schema meanwhile.
            if slot.get_or_init(|| Arc::clone(schema)).prefix == schema.prefix {
                return;
            }
        }

        let mut later = self.later.lock();
        if later.len() == MAX_LATER_SCHEMAS {
            later.clear();
        }
        if let Err(index) = later.binary_search_by(|it| it.prefix.cmp(&schema.prefix)) {
            later.insert(index, Arc::clone(schema));
        }
    }
}
