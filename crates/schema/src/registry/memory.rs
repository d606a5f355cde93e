use super::{Definition, Registry, Version};
use crate::{Error, Guid};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// A registry in this process. It accepts every schema, without a compatibility check.
#[derive(Debug, Default)]
pub struct Memory(Mutex<Content>);

#[derive(Debug, Default)]
struct Content {
    schemas: BTreeMap<i32, Arc<Definition>>,
    /// The ids of a subject's versions.
    subjects: BTreeMap<String, Vec<i32>>,
}

impl Memory {
    fn content(&self) -> MutexGuard<'_, Content> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers a schema with an id of the caller's choice.
    pub fn register_with_id(&self, subject: &str, definition: &Definition, id: i32) {
        let mut content = self.content();
        content.schemas.insert(id, Arc::new(definition.clone()));
        content
            .subjects
            .entry(subject.to_owned())
            .or_default()
            .push(id);
    }

    /// Returns the subjects that have a schema.
    pub fn subjects(&self) -> Vec<String> {
        self.content().subjects.keys().cloned().collect()
    }
}

impl Content {
    fn find(&self, subject: &str, definition: &Definition) -> Option<i32> {
        let ids = self.subjects.get(subject)?;
        ids.iter()
            .copied()
            .find(|id| *self.schemas[id] == *definition)
    }

    fn version(&self, subject: &str, version: Option<i32>) -> Result<Version, Error> {
        let missing = || Error::NotFound(format!("subject `{subject}`"));
        let ids = self.subjects.get(subject).ok_or_else(missing)?;
        let version = version.map_or(ids.len(), |version| {
            usize::try_from(version).unwrap_or_default()
        });
        let id = *version
            .checked_sub(1)
            .and_then(|index| ids.get(index))
            .ok_or_else(missing)?;
        let version = i32::try_from(version).unwrap_or(i32::MAX);
        Ok(Version {
            id,
            version,
            definition: Arc::clone(&self.schemas[&id]),
        })
    }
}

impl Registry for Memory {
    fn schema(&self, id: i32) -> Result<Arc<Definition>, Error> {
        let found = self.content().schemas.get(&id).cloned();
        found.ok_or_else(|| Error::NotFound(format!("schema with the id {id}")))
    }

    fn schema_by_guid(&self, guid: Guid) -> Result<Arc<Definition>, Error> {
        let id = u32::try_from(u128::from_be_bytes(guid.0)).ok();
        let found = id.and_then(|id| self.schema(id.cast_signed()).ok());
        found.ok_or_else(|| Error::NotFound(format!("schema with the GUID {guid}")))
    }

    /// These schemas never leave the process, so the id itself serves as the fingerprint.
    fn guid(&self, id: i32) -> Result<Guid, Error> {
        self.schema(id)
            .map(|_| Guid(u128::from(id.cast_unsigned()).to_be_bytes()))
    }

    fn latest(&self, subject: &str) -> Result<Version, Error> {
        self.content().version(subject, None)
    }

    fn version(&self, subject: &str, version: i32) -> Result<Version, Error> {
        self.content().version(subject, Some(version))
    }

    fn versions(&self, subject: &str) -> Result<Vec<i32>, Error> {
        Ok((1..=self.latest(subject)?.version).collect())
    }

    fn register(&self, subject: &str, definition: &Definition) -> Result<i32, Error> {
        let mut content = self.content();
        if let Some(id) = content.find(subject, definition) {
            return Ok(id);
        }

        let known = content
            .schemas
            .iter()
            .find(|(_, known)| ***known == *definition)
            .map(|(id, _)| *id);
        let id = known.unwrap_or_else(|| {
            content
                .schemas
                .last_key_value()
                .map_or(1, |(last, _)| last + 1)
        });
        content
            .schemas
            .entry(id)
            .or_insert_with(|| Arc::new(definition.clone()));
        content
            .subjects
            .entry(subject.to_owned())
            .or_default()
            .push(id);
        Ok(id)
    }

    fn lookup(&self, subject: &str, definition: &Definition) -> Result<i32, Error> {
        let found = self.content().find(subject, definition);
        found.ok_or_else(|| Error::NotFound(format!("such schema in the subject `{subject}`")))
    }

    fn delete_subject(&self, subject: &str) -> Result<(), Error> {
        let deleted = self.content().subjects.remove(subject);
        deleted
            .map(drop)
            .ok_or_else(|| Error::NotFound(format!("subject `{subject}`")))
    }
}
