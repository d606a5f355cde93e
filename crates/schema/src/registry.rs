//! Schema registries: where producers and consumers find the schemas of topics.
//!
//! [`Client`] speaks the REST API of Confluent's Schema Registry. [`Memory`] keeps schemas in this
//! process, for tests. The calls are blocking, because a schema is fetched once and then cached.

mod cache_only;
mod client;
mod config;
mod memory;
mod of_serdes;
pub mod subject;
#[cfg(test)]
mod tests;

pub use self::config::Config;
pub use cache_only::without_requests;
pub use client::Client;
pub use memory::Memory;

use crate::{Error, Guid, SchemaId};
use std::{fmt, sync::Arc};

/// The language of a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Format {
    /// Apache Avro.
    Avro,
    /// JSON Schema.
    Json,
    /// Protocol Buffers.
    Protobuf,
}

impl Format {
    /// Returns the name that the registry's API uses.
    pub fn name(self) -> &'static str {
        match self {
            Self::Avro => "AVRO",
            Self::Json => "JSON",
            Self::Protobuf => "PROTOBUF",
        }
    }

    /// Returns the format with this name. Old registries leave out the name of Avro.
    pub fn named(name: Option<&str>) -> Result<Self, Error> {
        match name {
            None | Some("AVRO") => Ok(Self::Avro),
            Some("JSON") => Ok(Self::Json),
            Some("PROTOBUF") => Ok(Self::Protobuf),
            Some(other) => Err(Error::schema(format!("its format {other} is unknown"))),
        }
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A schema as its registry keeps it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Definition {
    /// The language of `text`.
    pub format: Format,
    /// The source text of the schema.
    pub text: String,
    /// Other schemas that this one uses.
    pub references: Vec<Reference>,
}

impl Definition {
    /// Returns a schema without references.
    pub fn new(format: Format, text: impl Into<String>) -> Self {
        Self {
            format,
            text: text.into(),
            references: Vec::new(),
        }
    }
}

/// A schema that another one uses.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Reference {
    /// What the other schema calls it: an Avro type, a file of Protobuf or a URL of JSON Schema.
    pub name: String,
    /// The subject under which it is registered.
    pub subject: String,
    /// Its version in that subject.
    pub version: i32,
}

/// A version of a subject.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version {
    /// The id of the schema, which records carry.
    pub id: i32,
    /// The number of the version, from 1.
    pub version: i32,
    /// The schema.
    pub definition: Arc<Definition>,
}

/// Keeps schemas under ids, and versions of them under subjects.
pub trait Registry: fmt::Debug + Send + Sync {
    /// Returns the schema with this id.
    fn schema(&self, id: i32) -> Result<Arc<Definition>, Error>;

    /// Returns the schema with this GUID.
    ///
    /// The default is for registries that have no GUIDs, and finds none.
    fn schema_by_guid(&self, guid: Guid) -> Result<Arc<Definition>, Error> {
        Err(Error::NotFound(format!("schema with the GUID {guid}")))
    }

    /// Returns the GUID of the schema with this id.
    ///
    /// The default is for registries that have no GUIDs, and fails.
    fn guid(&self, id: i32) -> Result<Guid, Error> {
        Err(no_guid(id))
    }

    /// Fails if the schema with this id has a rule that a writer must execute, such as the
    /// encryption of a field.
    ///
    /// The default is for registries that have no rules.
    fn check_writable(&self, id: i32) -> Result<(), Error> {
        let _ = id;
        Ok(())
    }

    /// Returns the latest version of a subject.
    fn latest(&self, subject: &str) -> Result<Version, Error>;

    /// Returns a version of a subject, as references name it. It may have been deleted softly.
    fn version(&self, subject: &str, version: i32) -> Result<Version, Error>;

    /// Returns the numbers of a subject's versions, in ascending order.
    ///
    /// The default returns only the latest.
    fn versions(&self, subject: &str) -> Result<Vec<i32>, Error> {
        self.latest(subject).map(|latest| vec![latest.version])
    }

    /// Returns the subjects that have the schema with this id, also after a soft delete.
    ///
    /// The default is for registries that cannot tell, and finds none.
    fn subjects_of(&self, id: i32) -> Result<Vec<String>, Error> {
        self.schema(id).map(|_| Vec::new())
    }

    /// Returns the version that a schema is in a subject, also after a soft delete.
    ///
    /// The default searches [`Registry::versions`].
    fn version_of(&self, subject: &str, definition: &Definition) -> Result<i32, Error> {
        for number in self.versions(subject)? {
            if *self.version(subject, number)?.definition == *definition {
                return Ok(number);
            }
        }
        Err(Error::NotFound(format!(
            "such schema in the subject `{subject}`"
        )))
    }

    /// Fails if the schema with this id has a rule that turns the records of other versions into
    /// its own.
    ///
    /// The default is for registries that have no rules.
    fn check_reads_other_versions(&self, id: i32) -> Result<(), Error> {
        let _ = id;
        Ok(())
    }

    /// Returns the id of a schema, and makes it the latest version of the subject if the subject
    /// does not have it.
    fn register(&self, subject: &str, definition: &Definition) -> Result<i32, Error>;

    /// Returns the id of a schema that the subject already has.
    fn lookup(&self, subject: &str, definition: &Definition) -> Result<i32, Error>;

    /// Deletes all versions of a subject. Their ids stay readable.
    ///
    /// The default is for registries that cannot delete, and fails.
    fn delete_subject(&self, subject: &str) -> Result<(), Error> {
        Err(Error::Setting(format!(
            "this registry cannot delete the subject `{subject}`"
        )))
    }
}

/// Keeps only the error of a registry that is away, for a request that the caller can do without.
pub(crate) fn unless_refused<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(error) if error.is_retriable() => Err(error),
        Err(
            error @ Error::Refused {
                code: 401 | 403 | 40100..40400,
                ..
            },
        ) => {
            tracing::warn!(%error, "going on without knowing what the subject has");
            Ok(None)
        }
        result => Ok(result.ok()),
    }
}

fn no_guid(id: i32) -> Error {
    Error::Setting(format!(
        "the registry has no GUID for the schema {id}; write the id in front of the data, not in \
         a header"
    ))
}

/// Returns the schema that a record names.
pub fn definition(registry: &dyn Registry, id: SchemaId) -> Result<Arc<Definition>, Error> {
    match id {
        SchemaId::Id(id) => registry.schema(id),
        SchemaId::Guid(guid) => registry.schema_by_guid(guid),
    }
}

/// Maximum number of schemas that one schema may use, directly or through others.
const MAX_REFERENCES: usize = 1_000;

/// Returns all schemas that a definition references, with their names. Each comes after those that
/// it references.
pub fn references(
    registry: &dyn Registry,
    definition: &Definition,
) -> Result<Vec<(String, Arc<Definition>)>, Error> {
    let mut found = Vec::new();
    collect(registry, definition, &mut Vec::new(), &mut found)?;
    Ok(found)
}

fn collect(
    registry: &dyn Registry,
    definition: &Definition,
    open: &mut Vec<String>,
    found: &mut Vec<(String, Arc<Definition>)>,
) -> Result<(), Error> {
    for reference in &definition.references {
        if found.iter().any(|(name, _)| *name == reference.name) {
            continue;
        }
        if open.contains(&reference.name) {
            return Err(Error::schema(format!(
                "its reference to {} is cyclic",
                reference.name
            )));
        }

        if found.len() + open.len() >= MAX_REFERENCES {
            return Err(Error::schema(format!(
                "it uses more than {MAX_REFERENCES} other schemas"
            )));
        }

        // A reference that is missing is a fault of the schema, not of a record that names it.
        let used = match registry.version(&reference.subject, reference.version) {
            Err(Error::NotFound(what)) => {
                return Err(Error::schema(format!(
                    "for its reference {}, the registry has no {what}",
                    reference.name
                )));
            }
            version => version?.definition,
        };
        open.push(reference.name.clone());
        collect(registry, &used, open, found)?;
        open.pop();
        found.push((reference.name.clone(), used));
    }
    Ok(())
}
