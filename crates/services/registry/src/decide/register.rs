//! Looks schemas up in a subject, and registers new ones.
//!
//! A lookup compares the stored text first, and then what both texts parse to. So a schema that
//! another registry has printed differently is still found, and gets no new version.

use super::{Decider, Decision};
use crate::{
    contract::{AVRO, Contract, Metadata, Reference, RuleSet, VERSION_PROPERTY, or_default},
    error::{ApiError, Result},
    record::{Fields, Key, Record, SchemaValue},
    state::{Fingerprints, LATEST, Version},
    subject,
};
use base::ColdSort;
use schema::ParsedSchema;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use std::sync::Arc;

/// A text may be this many times larger than a record, because its blanks and comments are not
/// stored.
const MAX_SHRINKAGE: usize = 4;

/// The body of the requests that register, look up or test a schema.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct SchemaRequest {
    #[serde(deserialize_with = "or_default")]
    schema: String,
    #[serde(deserialize_with = "or_default")]
    schema_type: String,
    #[serde(deserialize_with = "or_default")]
    pub(crate) references: Vec<Reference>,
    metadata: Option<Box<Metadata>>,
    rule_set: Option<Box<RuleSet>>,
    id: Option<i32>,
    /// 0 is the next one. [`LATEST`] is the next one too, unless the latest version has this
    /// schema.
    #[serde(deserialize_with = "or_default")]
    version: i32,
    #[serde(deserialize_with = "or_default")]
    schema_tags_to_add: Vec<Value>,
    #[serde(deserialize_with = "or_default")]
    schema_tags_to_remove: Vec<Value>,
    #[serde(deserialize_with = "or_default")]
    propagate_schema_tags: bool,
}

/// A schema for a subject.
#[derive(Debug)]
pub(crate) struct Proposal {
    pub(crate) subject: String,
    pub(crate) request: SchemaRequest,
    pub(crate) normalize: bool,
}

/// A schema as it would be stored.
pub(super) struct Candidate {
    pub(super) contract: Contract,
    pub(super) parsed: ParsedSchema,
}

impl SchemaRequest {
    pub(super) fn contract(&self) -> Contract {
        Contract {
            schema_type: if self.schema_type.is_empty() {
                AVRO.to_owned()
            } else {
                self.schema_type.clone()
            },
            text: self
                .schema
                .strip_prefix('\u{feff}')
                .unwrap_or(&self.schema)
                .to_owned(),
            references: self.references.clone(),
            metadata: self.metadata.clone(),
            rule_set: self.rule_set.clone(),
        }
    }

    /// Without a text, a request stands for the latest version.
    pub(crate) fn has_text(&self) -> bool {
        !self.contract().text.trim().is_empty()
    }

    /// Clients send -1 for no id.
    pub(crate) fn id(&self) -> Option<i32> {
        self.id.filter(|id| *id >= 0)
    }

    fn validate(&self) -> Result<()> {
        if self.propagate_schema_tags
            || !self.schema_tags_to_add.is_empty()
            || !self.schema_tags_to_remove.is_empty()
        {
            return Err(ApiError::unsupported(
                "editing tags; write them into the schema or its metadata",
            ));
        }
        if self.version < LATEST {
            return Err(ApiError::invalid_version(&self.version.to_string()));
        }
        self.rule_set.as_deref().map_or(Ok(()), RuleSet::validate)
    }
}

impl<'a> Decider<'a> {
    /// Returns the newest version that has the schema, in the subject or in one of the same name in
    /// another context.
    pub(crate) fn look_up(
        &self,
        proposal: &Proposal,
        with_deleted: bool,
    ) -> Result<&'a Arc<Version>> {
        let mut error = None;
        for subject in self.state.in_all_contexts(&proposal.subject) {
            let versions = self.state.versions(&subject).iter().rev();
            let versions: Vec<_> = versions
                .filter(|version| with_deleted || !version.is_deleted)
                .collect();
            if versions.is_empty() {
                continue;
            }
            match self.find(&subject, proposal, &versions, true) {
                Ok(Some(found)) => return Ok(found),
                Ok(None) => {}
                Err(invalid) => error = error.or(Some(invalid)),
            }
        }

        Err(error.unwrap_or_else(|| {
            self.state.not_found(
                &proposal.subject,
                with_deleted,
                ApiError::schema_not_found(),
            )
        }))
    }

    /// Returns the version if the subject has the schema already. Producers ask this at every
    /// start, so it needs no leader, no mode that allows writing, and no compatibility.
    pub(crate) fn registered(&self, proposal: &Proposal) -> Result<Option<&'a Arc<Version>>> {
        let Proposal {
            subject, request, ..
        } = proposal;
        subject::check(subject)?;
        request.validate()?;

        let live = self.state.live_versions(subject).rev();
        let live = live.take(if request.version == LATEST {
            1
        } else {
            usize::MAX
        });
        let versions: Vec<_> = live
            .filter(|version| request.id().is_none_or(|id| id == version.id))
            .filter(|version| request.version <= 0 || request.version == version.number)
            .collect();
        if versions.is_empty() {
            Ok(None)
        } else {
            self.find(subject, proposal, &versions, false)
        }
    }

    /// Returns the number of the version. `is_forced` skips the check of compatibility.
    pub(crate) fn register(&self, proposal: &Proposal, is_forced: bool) -> Result<Decision<i32>> {
        if let Some(known) = self.registered(proposal)? {
            return Ok(Decision {
                records: Vec::new(),
                response: known.number,
            });
        }

        let Proposal {
            subject, request, ..
        } = proposal;
        let context = subject::context_of(subject);
        let config = self.effective_config(subject);
        let is_import = self.check_mode(subject, request.id().is_some())?;
        let version = self.new_version(subject, request, is_import)?;
        let mut candidate =
            self.candidate(subject, proposal, self.with_text(subject, request), &config)?;

        if !is_import {
            self.validate(subject, &candidate, &config)?;
            self.inherit(subject, &mut candidate.contract, &config)?;
            if request.version != 0 || candidate.contract.property(VERSION_PROPERTY).is_some() {
                let metadata = candidate.contract.metadata.get_or_insert_default();
                metadata
                    .properties
                    .insert(VERSION_PROPERTY.to_owned(), version.to_string());
            }
        }

        if !is_import && !is_forced {
            let earlier: Vec<_> = self.state.live_versions(subject).collect();
            let messages = self.incompatibilities(&candidate, &earlier, &config)?;
            if !messages.is_empty() {
                return Err(ApiError::incompatible(subject, &messages));
            }
        }

        let (id, contract) = self.id_for(context, request.id(), candidate)?;
        let record = Record::schema(&SchemaValue::new(subject, version, id, contract));
        if record.size() > self.rules.max_record_bytes {
            return Err(self.too_large(record.size()));
        }

        let mut records =
            Vec::from_iter((!self.state.is_declared(context)).then(|| Record::context(context)));
        records.push(record);

        // As in Confluent's registry, the new version replaces a softly deleted one with the same
        // id.
        for old in self
            .state
            .versions(subject)
            .iter()
            .filter(|old| old.is_deleted && old.id == id)
        {
            if old.number < version && self.state.referrers(old).is_empty() {
                records.extend(self.state.tombstones(&Key::Schema {
                    subject: subject.clone(),
                    version: old.number,
                }));
            }
        }

        Ok(Decision {
            records,
            response: version,
        })
    }

    /// Returns whether the schema is imported.
    fn check_mode(&self, subject: &str, has_id: bool) -> Result<bool> {
        self.check_writable(subject)?;
        match (self.effective_mode(subject), has_id) {
            ("READWRITE", false) => Ok(false),
            ("IMPORT", true) => Ok(true),
            (_, true) => Err(ApiError::not_permitted(format!(
                "Subject {subject} is not in import mode, so the request must not name an id"
            ))),
            (mode, false) => Err(ApiError::not_permitted(format!(
                "Subject {subject} is not in read-write mode, but in the mode {mode}"
            ))),
        }
    }

    fn new_version(&self, subject: &str, request: &SchemaRequest, is_import: bool) -> Result<i32> {
        let next = self
            .state
            .versions(subject)
            .last()
            .map_or(Some(1), |last| last.number.checked_add(1));
        let wanted = request.version;
        if wanted <= 0 {
            return next.ok_or_else(|| {
                ApiError::not_permitted(format!("Subject {subject} has no version left"))
            });
        }

        if !is_import && next != Some(wanted) {
            return Err(ApiError::invalid_schema(
                "Version is not one more than previous version",
            ));
        }

        match self.state.version(subject, wanted, true) {
            Some(taken) if Some(taken.id) != request.id() => Err(ApiError::not_permitted(format!(
                "Version {wanted} of subject {subject} has the id {}; delete it permanently first",
                taken.id
            ))),
            _ => Ok(wanted),
        }
    }

    /// Returns the id, and what to store under it. A known id keeps its text.
    fn id_for(
        &self,
        context: &str,
        imported: Option<i32>,
        candidate: Candidate,
    ) -> Result<(i32, Contract)> {
        let Candidate { contract, parsed } = candidate;
        let Some(id) = imported else {
            if let Some(id) = self.state.id_of(context, &contract) {
                return Ok((id, contract));
            }
            if let Some(known) = self.stored_by_karapace(context, &contract, &parsed) {
                return Ok((known.id, known.schema.contract.clone()));
            }
            let id = self.state.max_id(context).checked_add(1);
            return Ok((
                id.ok_or_else(|| ApiError::not_permitted("The context has no id left"))?,
                contract,
            ));
        };

        match self.state.with_id(context, id).first() {
            None => Ok((id, contract)),
            Some(known)
                if self.is_same(&contract, Fingerprints::of(&parsed, &contract.text), known) =>
            {
                Ok((id, known.schema.contract.clone()))
            }
            Some(_) => Err(ApiError::not_permitted(format!(
                "Overwrite new schema with id {id} is not permitted."
            ))),
        }
    }

    /// Finds the schema in other subjects, as Karapace has printed it. With a second id, equal keys
    /// would have other bytes, and so other partitions, in a new topic than in the old ones.
    fn stored_by_karapace(
        &self,
        context: &str,
        contract: &Contract,
        parsed: &ParsedSchema,
    ) -> Option<&'a Arc<Version>> {
        // Only the few texts with its name are parsed.
        let name = parsed
            .name()
            .filter(|_| contract.schema_type != "JSON")
            .and_then(|name| name.rsplit('.').next());
        let mut text = None;
        self.state.stored_by_karapace(context).find(|version| {
            let stored = &version.schema.contract;
            stored.references == contract.references
                && stored.text.contains(name.unwrap_or_default())
                && self.is_same(
                    contract,
                    *text.get_or_insert_with(|| Fingerprints::of(parsed, &contract.text)),
                    version,
                )
        })
    }

    /// Returns the first of `versions` that has the schema. A registration must not find one that
    /// lacks the metadata or rules which the config would add now.
    fn find(
        &self,
        subject: &str,
        proposal: &Proposal,
        versions: &[&'a Arc<Version>],
        is_lookup: bool,
    ) -> Result<Option<&'a Arc<Version>>> {
        let config = self.effective_config(subject);
        let given = self.with_text(subject, &proposal.request);
        let adds = [
            "defaultMetadata",
            "overrideMetadata",
            "defaultRuleSet",
            "overrideRuleSet",
        ];
        let counts_as_given = is_lookup
            || proposal.request.id().is_some()
            || !adds.iter().any(|name| config.contains_key(*name));

        if counts_as_given
            && !is_normalized(proposal, &config)
            && let Some(same) = versions
                .iter()
                .find(|version| version.schema.contract == given)
        {
            return Ok(Some(same));
        }

        let Candidate {
            mut contract,
            parsed,
        } = self.candidate(subject, proposal, given, &config)?;
        let text = Fingerprints::of(&parsed, &contract.text);
        let search = |contract: &Contract| {
            versions
                .iter()
                .find(|it| self.is_same(contract, text, it))
                .copied()
        };
        if counts_as_given && let Some(found) = search(&contract) {
            return Ok(Some(found));
        }

        self.inherit(subject, &mut contract, &config)?;
        Ok(search(&contract))
    }

    /// As in Confluent's registry, the order of properties makes a difference in JSON Schema, and
    /// none in Avro.
    fn is_same(&self, contract: &Contract, text: Fingerprints, version: &Version) -> bool {
        let stored = &version.schema.contract;
        if contract.schema_type != stored.schema_type
            || contract.rule_set != stored.rule_set
            || !has_same_metadata(contract, version)
        {
            return false;
        }

        if contract.references == stored.references {
            let ignores_order = stored.schema_type == AVRO
                || (stored.schema_type == "JSON" && version.schema.is_from_karapace);
            let is_equal = |it: Fingerprints| {
                it.canonical == text.canonical
                    || (ignores_order && it.normalized == text.normalized)
            };
            contract.text == stored.text || self.fingerprints(version).is_some_and(is_equal)
        } else {
            // Java's serializers send an Avro schema with its referenced types in place.
            contract.references.is_empty()
                && self
                    .fingerprints(version)
                    .is_some_and(|it| it.resolved == Some(text.canonical))
        }
    }

    /// A request without a text changes the metadata or the rules of the latest version.
    fn with_text(&self, subject: &str, request: &SchemaRequest) -> Contract {
        let given = request.contract();
        match self.state.version(subject, LATEST, false) {
            Some(latest)
                if given.text.trim().is_empty()
                    && (given.metadata.is_some() || given.rule_set.is_some()) =>
            {
                Contract {
                    metadata: given.metadata,
                    rule_set: given.rule_set,
                    ..latest.schema.contract.clone()
                }
            }
            _ => given,
        }
    }

    pub(super) fn candidate(
        &self,
        subject: &str,
        proposal: &Proposal,
        mut contract: Contract,
        config: &Fields,
    ) -> Result<Candidate> {
        if contract.text.trim().is_empty() {
            return Err(ApiError::invalid_schema(
                "Empty schema; send its text in the field `schema`",
            ));
        }

        if contract.text.len() > self.rules.max_record_bytes.saturating_mul(MAX_SHRINKAGE) {
            return Err(self.too_large(contract.text.len()));
        }
        let context = subject::context_of(subject);
        for reference in contract
            .references
            .iter_mut()
            .filter(|reference| reference.version == LATEST)
        {
            reference.version = self.referenced(context, reference, false)?.number;
        }

        let (parsed, _) = self.parse(context, &contract)?;
        if is_normalized(proposal, config) {
            contract.text = parsed.normalized_text();
            contract.references.cold_sort();
            contract.references.dedup();
        } else if !keeps_text(proposal, &contract) {
            contract.text = parsed.canonical_text();
        }
        Ok(Candidate { contract, parsed })
    }

    /// Checks what only new schemas must keep to.
    pub(super) fn validate(
        &self,
        subject: &str,
        candidate: &Candidate,
        config: &Fields,
    ) -> Result<()> {
        let is_wanted = config.get("validateNewSchemas").and_then(Value::as_bool);
        if !is_wanted.unwrap_or(self.rules.validates_new_schemas) {
            return Ok(());
        }
        for reference in &candidate.contract.references {
            self.referenced(subject::context_of(subject), reference, false)?;
        }
        candidate
            .parsed
            .validate()
            .map_err(ApiError::invalid_schema)
    }

    /// Takes the metadata and rules of the latest version if the contract has none, and adds those
    /// of the config.
    pub(super) fn inherit(
        &self,
        subject: &str,
        contract: &mut Contract,
        config: &Fields,
    ) -> Result<()> {
        let latest = self
            .state
            .version(subject, LATEST, false)
            .map(|latest| &latest.schema.contract);
        let own = contract
            .metadata
            .take()
            .or_else(|| latest?.metadata.clone());
        contract.metadata = layered(config, "Metadata", own, Metadata::merge)?;
        let own = contract
            .rule_set
            .take()
            .or_else(|| latest?.rule_set.clone());
        contract.rule_set = layered(config, "RuleSet", own, RuleSet::merge)?;
        Ok(())
    }

    fn too_large(&self, size: usize) -> ApiError {
        let limit = self.rules.max_record_bytes;
        ApiError::too_large(format!(
            "it has {size} bytes, and `kafkastore.max.request.size` allows {limit}; split it \
             with references"
        ))
    }
}

/// An imported `.proto` file stays as its former registry has printed it, because its GUID depends
/// on each byte. A descriptor in Base64 has no semicolon.
fn keeps_text(proposal: &Proposal, contract: &Contract) -> bool {
    proposal.request.id().is_some()
        && contract.schema_type == "PROTOBUF"
        && contract.text.contains(';')
}

/// An imported schema is never normalized.
fn is_normalized(proposal: &Proposal, config: &Fields) -> bool {
    proposal.request.id().is_none()
        && (proposal.normalize || config.get("normalize") == Some(&Value::Bool(true)))
}

/// Merges the config's default, `own`, and the config's override, in this order.
fn layered<T: DeserializeOwned>(
    config: &Fields,
    name: &str,
    own: Option<Box<T>>,
    merge: fn(&mut T, T),
) -> Result<Option<Box<T>>> {
    let of_config = |layer: &str| {
        let read = config
            .get(&format!("{layer}{name}"))
            .map(Box::<T>::deserialize)
            .transpose();
        read.map_err(|error| {
            ApiError::store(format!(
                "the stored {layer}{name} of the config is invalid: {error}"
            ))
        })
    };
    Ok([of_config("default")?, own, of_config("override")?]
        .into_iter()
        .flatten()
        .reduce(|mut merged, next| {
            merge(&mut merged, *next);
            merged
        }))
}

/// The number of the version is no difference if only one side has it in its metadata.
fn has_same_metadata(contract: &Contract, version: &Version) -> bool {
    let stored = &version.schema.contract;
    let without_version = |contract: &Contract| {
        let mut metadata = contract.metadata.clone().unwrap_or_default();
        metadata.properties.remove(VERSION_PROPERTY);
        metadata
    };
    match (
        contract.property(VERSION_PROPERTY),
        stored.property(VERSION_PROPERTY),
    ) {
        (Some(given), None) if given.parse() != Ok(version.number) => false,
        (Some(_), None) | (None, Some(_)) => without_version(contract) == without_version(stored),
        _ => contract.metadata == stored.metadata,
    }
}
