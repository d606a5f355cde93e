//! Parses schemas with their references. A stored schema is parsed only when a request needs that.

use super::Decider;
use crate::{
    contract::{Contract, Reference},
    error::{ApiError, Result},
    state::{Fingerprints, Version},
    subject,
};
use md5::{Digest, Md5};
use parking_lot::Mutex;
use schema::{ParsedSchema, ResolvedReference};
use std::{
    collections::{HashMap, HashSet},
    mem,
};

/// Limits for all schemas that one schema uses, directly or through others.
const MAX_REFERENCES: usize = 1_000;
const MAX_REFERENCED_BYTES: usize = 16 << 20;
/// Maximum size of the texts of all cached schemas.
const MAX_CACHED_BYTES: usize = 8 << 20;

/// Parsed schemas by their origin. When the newer half is full, the older one is dropped.
#[derive(Debug)]
pub(crate) struct SchemaCache {
    capacity: usize,
    halves: Mutex<Halves>,
}

#[derive(Debug, Default)]
struct Halves {
    newer: HashMap<u64, (ParsedSchema, usize)>,
    newer_bytes: usize,
    older: HashMap<u64, (ParsedSchema, usize)>,
}

impl SchemaCache {
    pub(crate) fn new(capacity: usize) -> Self {
        Self {
            capacity,
            halves: Mutex::default(),
        }
    }

    fn get(&self, origin: u64) -> Option<ParsedSchema> {
        let mut halves = self.halves.lock();
        if let Some((parsed, _)) = halves.newer.get(&origin) {
            return Some(parsed.clone());
        }
        let (parsed, bytes) = halves.older.remove(&origin)?;
        drop(halves);
        self.insert(origin, &parsed, bytes);
        Some(parsed)
    }

    fn insert(&self, origin: u64, parsed: &ParsedSchema, bytes: usize) {
        if bytes > MAX_CACHED_BYTES / 2 {
            return;
        }
        let mut halves = self.halves.lock();
        if halves.newer.len() >= self.capacity / 2
            || halves.newer_bytes + bytes > MAX_CACHED_BYTES / 2
        {
            halves.older = mem::take(&mut halves.newer);
            halves.newer_bytes = 0;
        }
        halves.newer_bytes += bytes;
        halves.newer.insert(origin, (parsed.clone(), bytes));
    }
}

fn fingerprint(text: &str) -> [u8; 16] {
    Md5::digest(text).into()
}

impl Fingerprints {
    /// `canonical` is the text that would be stored.
    pub(super) fn of(parsed: &ParsedSchema, canonical: &str) -> Self {
        Self {
            canonical: fingerprint(canonical),
            normalized: fingerprint(&parsed.rounded_text()),
            resolved: None,
        }
    }
}

impl Decider<'_> {
    /// Returns the schema, and the size of all texts that it was parsed from.
    pub(super) fn parse(
        &self,
        context: &str,
        contract: &Contract,
    ) -> Result<(ParsedSchema, usize)> {
        let format = contract.format()?;
        let references = self.resolve(context, &contract.references)?;
        let parsed = ParsedSchema::parse(format, &contract.text, &references)
            .map_err(ApiError::invalid_schema)?;
        Ok((
            parsed,
            contract.text.len() + references.iter().map(|it| it.text.len()).sum::<usize>(),
        ))
    }

    pub(super) fn parse_stored(&self, version: &Version) -> Result<ParsedSchema> {
        if let Some(parsed) = self.cache.get(version.schema.origin) {
            return Ok(parsed);
        }
        let (parsed, bytes) = self
            .parse(version.context(), &version.schema.contract)
            .map_err(|error| {
                let Version {
                    subject, number, ..
                } = version;
                let message =
                    format!("{error} (in the stored version {number} of the subject '{subject}')");
                ApiError { message, ..error }
            })?;
        self.cache.insert(version.schema.origin, &parsed, bytes);
        Ok(parsed)
    }

    /// Returns `None` if the schema cannot be parsed.
    pub(super) fn fingerprints(&self, version: &Version) -> Option<Fingerprints> {
        let schema = &version.schema;
        if let Some(known) = schema.fingerprints.get() {
            return Some(*known);
        }

        let parsed = self.parse_stored(version).ok()?;
        let resolved = if schema.contract.references.is_empty() {
            None
        } else {
            parsed.resolved_text()
        };
        let resolved = resolved.as_deref().map(fingerprint);
        let found = Fingerprints {
            resolved,
            ..Fingerprints::of(&parsed, &parsed.canonical_text())
        };
        Some(*schema.fingerprints.get_or_init(|| found))
    }

    /// Returns the text of a stored schema in the form that `?format=` names, or `None` if that is
    /// the stored one.
    pub(crate) fn formatted(&self, version: &Version, format: &str) -> Result<Option<String>> {
        let contract = &version.schema.contract;
        match (format, contract.schema_type.as_str()) {
            ("serialized", "PROTOBUF") => Ok(self.parse_stored(version)?.serialized()),
            ("resolved", "AVRO") if !contract.references.is_empty() => {
                Ok(self.parse_stored(version)?.resolved_text())
            }
            ("ignore_extensions", "PROTOBUF") | ("logical", _) => {
                Err(ApiError::unsupported(format!("format={format}")))
            }
            // Deserializers ask for the form of their own type before they know the type of the
            // schema.
            _ => Ok(None),
        }
    }

    /// Returns all schemas that the references lead to. Each comes after those that it references.
    fn resolve(&self, context: &str, references: &[Reference]) -> Result<Vec<ResolvedReference>> {
        let mut resolved = Vec::new();
        let mut names = HashSet::new();
        let mut bytes = 0;

        // The path from the schema to the reference at hand. It is no recursion, because a chain
        // can be long.
        let mut path: Vec<(Option<(&str, &Version)>, _)> = vec![(None, references.iter())];
        while let Some((parent, remaining)) = path.last_mut() {
            let parent = *parent;
            let Some(reference) = remaining.next() else {
                resolved.extend(parent.map(|(name, version)| ResolvedReference {
                    name: name.to_owned(),
                    text: version.schema.contract.text.clone(),
                }));
                path.pop();
                continue;
            };

            let target = self.referenced(
                parent.map_or(context, |(_, it)| it.context()),
                reference,
                true,
            )?;
            if path
                .iter()
                .any(|(open, _)| open.is_some_and(|(_, open)| std::ptr::eq(open, target)))
            {
                let Version {
                    subject, number, ..
                } = target;
                let details = format!(
                    "the references are circular: version {number} of '{subject}' leads to itself"
                );
                return Err(ApiError::invalid_schema(details));
            }

            if !names.insert(reference.name.as_str()) {
                continue;
            }
            bytes += target.schema.contract.text.len();
            if names.len() > MAX_REFERENCES || bytes > MAX_REFERENCED_BYTES {
                let megabytes = MAX_REFERENCED_BYTES >> 20;
                let details =
                    format!("it references more than {MAX_REFERENCES} schemas or {megabytes} MiB");
                return Err(ApiError::invalid_schema(details));
            }

            path.push((
                Some((&reference.name, target)),
                target.schema.contract.references.iter(),
            ));
        }
        Ok(resolved)
    }

    pub(super) fn referenced(
        &self,
        context: &str,
        reference: &Reference,
        with_deleted: bool,
    ) -> Result<&Version> {
        let subject = subject::qualify(context, &reference.subject);
        let version = reference.version;
        let found = self.state.version(&subject, version, with_deleted);
        found
            .map(|found| &**found)
            .ok_or_else(|| ApiError::missing_reference(&subject, version))
    }
}
