//! Applies the records of the topic to a state. A record that cannot be used is skipped, and
//! changes nothing.

use super::{Schema, State, Version, Versions};
use crate::{
    contract::{AVRO, Contract},
    record::{Fields, Key, Record, SchemaValue},
    subject,
};
use base::CollectOrdered;
use base64::{Engine, prelude::BASE64_STANDARD};
use imbl::OrdMap;
use schema::Guid;
use serde_json::Value;
use std::sync::{Arc, OnceLock};

/// Why a record was skipped.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Skipped {
    #[error("{0}")]
    Broken(String),
    /// Two servers have written at the same time. The first record counts.
    #[error("the id {0} belongs to another schema")]
    TakenId(i32),
}

impl State {
    pub(crate) fn apply(
        &mut self,
        (offset, timestamp): (i64, i64),
        key_bytes: &[u8],
        value: Option<&[u8]>,
    ) -> Result<(), Skipped> {
        self.next_offset = offset + 1;
        let key = Key::parse(key_bytes)
            .map_err(Skipped::Broken)
            .inspect_err(|_| self.skipped_records += 1)?;
        let result = self.apply_value(timestamp, &key, value.filter(|value| !value.is_empty()));
        self.skipped_records += u64::from(result.is_err());
        self.changes += u64::from(key != Key::Noop && !matches!(result, Err(Skipped::Broken(_))));
        if key.to_bytes().is_some_and(|usual| usual != key_bytes) {
            note(&mut self.spellings, &key, key_bytes, value.is_some());
        }

        note(&mut self.shadowed, &key, key_bytes, result.is_err());
        note(
            &mut self.outraced,
            &key,
            key_bytes,
            self.is_loaded && matches!(result, Err(Skipped::TakenId(_))),
        );
        result
    }

    /// Returns the records that keep compaction from replacing a good record by a skipped one with
    /// the same key. A record that lost a race is deleted, because compaction could also make it
    /// the first one with its id.
    pub(crate) fn repairs(&self) -> Vec<Record> {
        let mut repairs = Vec::new();
        for (key, spellings) in &self.shadowed {
            let good = match key {
                Key::Schema { subject, version } => self
                    .version(subject, *version, true)
                    .map(|version| version.to_record(version.is_deleted)),
                Key::Config(scope) => self
                    .config(scope)
                    .map(|config| Record::config(scope, config)),
                Key::Mode(scope) => self.mode(scope).map(|mode| Record::mode(scope, mode)),
                Key::MaxIds => Some(self.max_ids_record()),
                Key::DeleteSubject(subject) => {
                    let deleted = self
                        .versions(subject)
                        .iter()
                        .take_while(|version| version.is_deleted);
                    deleted
                        .last()
                        .map(|last| Record::delete_subject(subject, last.number))
                }
                _ => None,
            };

            let value = good.and_then(|good| good.value);
            if value.is_some() || self.outraced.contains_key(key) {
                repairs.extend(spellings.iter().map(|key| Record {
                    key: key.clone(),
                    value: value.clone(),
                }));
            }
        }
        repairs
    }

    fn apply_value(
        &mut self,
        timestamp: i64,
        key: &Key,
        value: Option<&[u8]>,
    ) -> Result<(), Skipped> {
        let invalid =
            |error: serde_json::Error| Skipped::Broken(format!("its value is invalid: {error}"));
        let lacks = |field: &str| Skipped::Broken(format!("its value has no `{field}`"));
        let fields = || {
            value
                .map_or(Ok(None), serde_json::from_slice::<Option<Fields>>)
                .map_err(invalid)
        };

        match key {
            Key::Schema { subject, version } => {
                match value.map_or(Ok(None), serde_json::from_slice) {
                    Ok(Some(parsed)) => {
                        self.put_version(
                            timestamp,
                            subject,
                            *version,
                            (parsed, value.unwrap_or_default()),
                        )?;
                    }
                    Ok(None) => self.remove_version(subject, *version),
                    Err(error) => {
                        // Records in other topics can carry its id.
                        let id = fields()
                            .ok()
                            .flatten()
                            .and_then(|fields| integer(fields.get("id")?));
                        self.note_id(subject::context_of(subject), id.unwrap_or(0));
                        return Err(invalid(error));
                    }
                }
            }
            Key::Config(scope) => match fields()? {
                Some(mut config) => {
                    config.retain(|name, value| name != "subject" && !value.is_null());
                    self.configs.insert(scope.as_str().into(), Arc::new(config));
                }
                None => drop(self.configs.remove(scope.as_str())),
            },
            Key::Mode(scope) => match fields()? {
                Some(fields) => {
                    let mode = fields
                        .get("mode")
                        .and_then(Value::as_str)
                        .ok_or_else(|| lacks("mode"))?;
                    self.modes.insert(scope.as_str().into(), mode.into());
                }
                None => drop(self.modes.remove(scope.as_str())),
            },
            Key::DeleteSubject(subject) => {
                let Some(fields) = fields()? else {
                    return Ok(());
                };
                let last = fields
                    .get("version")
                    .and_then(integer)
                    .ok_or_else(|| lacks("version"))?;
                let live: Vec<_> = self
                    .live_versions(subject)
                    .filter(|it| it.number <= last)
                    .cloned()
                    .collect();

                for version in live {
                    self.insert(Version {
                        is_deleted: true,
                        ..Version::clone(&version)
                    });
                }
            }
            Key::ClearSubject(scope) if value.is_some() => {
                let all = self.versions_in_scope(scope.as_deref().unwrap_or(subject::GLOBAL_SCOPE));
                let deleted: Vec<_> = all
                    .into_iter()
                    .filter(|version| version.is_deleted)
                    .cloned()
                    .collect();
                deleted
                    .iter()
                    .for_each(|version| self.remove_version(&version.subject, version.number));
            }
            Key::Context(context) if value.is_some() => {
                self.declared_contexts.insert(context.as_str().into());
            }
            Key::Context(context) => drop(self.declared_contexts.remove(context.as_str())),
            Key::Association(key) => match fields()? {
                Some(association) => {
                    self.associations
                        .insert(key.as_str().into(), Arc::new(association));
                }
                None => drop(self.associations.remove(key.as_str())),
            },
            Key::MaxIds => self.note_ids(&fields()?.unwrap_or_default()),
            Key::ClearSubject(_) | Key::Noop | Key::Unknown => {}
        }
        Ok(())
    }

    fn put_version(
        &mut self,
        timestamp: i64,
        subject: &str,
        number: i32,
        (value, bytes): (SchemaValue, &[u8]),
    ) -> Result<(), Skipped> {
        let id = value.id;
        let is_deleted = value.deleted;
        let (contract, others) = value.into_parts();
        let schema = match self.with_id(subject::context_of(subject), id).first() {
            Some(known) if known.schema.contract == contract => Arc::clone(&known.schema),
            Some(known) if known.schema.contract.text != contract.text => {
                return Err(Skipped::TakenId(id));
            }
            _ => {
                // Confluent's registry stores the hash if it has encrypted a part of the metadata.
                let stored = others
                    .get("md5")
                    .and_then(|hash| BASE64_STANDARD.decode(hash.as_str()?).ok());
                let guid = stored
                    .and_then(|hash| hash.try_into().ok())
                    .map_or_else(|| contract.guid(), Guid);
                let origin = self.changes;
                let fingerprints = OnceLock::new();
                let is_from_karapace = is_from_karapace(bytes, &contract);
                Arc::new(Schema {
                    contract,
                    guid,
                    origin,
                    is_from_karapace,
                    fingerprints,
                })
            }
        };

        let subject = self
            .versions(subject)
            .first()
            .map_or_else(|| subject.into(), |it| Arc::clone(&it.subject));
        let others = (!others.is_empty()).then(|| Box::new(others));
        self.insert(Version {
            subject,
            number,
            id,
            is_deleted,
            timestamp,
            schema,
            others,
        });
        Ok(())
    }

    /// Adds a version, or replaces the one with its subject and number.
    fn insert(&mut self, version: Version) {
        let version = Arc::new(version);
        if let Some(old) = self
            .version(&version.subject, version.number, true)
            .cloned()
        {
            self.remove_from_indexes(&old);
            if old.id != version.id {
                // Records in other topics carry the old id, so it stays readable.
                self.add_to_context(Arc::new(Version {
                    is_deleted: true,
                    ..Version::clone(&old)
                }));
            }
        }

        for target in version
            .references()
            .map(|(subject, _)| subject)
            .collect_set()
        {
            push(
                self.referrers.entry(target.into()).or_default(),
                Arc::clone(&version),
            );
        }

        self.add_to_context(Arc::clone(&version));
        let versions = Arc::make_mut(
            self.subjects
                .entry(Arc::clone(&version.subject))
                .or_default(),
        );
        match versions.binary_search_by_key(&version.number, |other| other.number) {
            Ok(index) => versions[index] = version,
            Err(index) => versions.insert(index, version),
        }
    }

    fn add_to_context(&mut self, version: Arc<Version>) {
        let context = self.contexts.entry(version.context().into()).or_default();
        context.max_id = context.max_id.max(version.id);
        context.guids.insert(version.schema.guid.0, version.id);
        if version.schema.is_from_karapace {
            context.karapace_ids.insert(version.id);
        }
        push(context.ids.entry(version.id).or_default(), version);
    }

    /// Raises the highest id of each context.
    pub(crate) fn note_ids(&mut self, max_ids: &Fields) {
        for (context, id) in max_ids {
            self.note_id(context, integer(id).unwrap_or(0));
        }
    }

    fn note_id(&mut self, context: &str, id: i32) {
        let context = self.contexts.entry(context.into()).or_default();
        context.max_id = context.max_id.max(id);
    }

    fn remove_version(&mut self, subject: &str, number: i32) {
        let Some(version) = self.version(subject, number, true).cloned() else {
            return;
        };
        self.remove_from_indexes(&version);
        remove(&mut self.subjects, &version.subject, &version);
    }

    fn remove_from_indexes(&mut self, version: &Arc<Version>) {
        for (target, _) in version.references() {
            remove(&mut self.referrers, &target.into(), version);
        }
        let Some(context) = self.contexts.get_mut(version.context()) else {
            return;
        };
        remove(&mut context.ids, &version.id, version);
        let guid = &version.schema.guid.0;
        if !context.ids.contains_key(&version.id) && context.guids.get(guid) == Some(&version.id) {
            context.guids.remove(guid);
        }
    }
}

/// Only Karapace writes `schemaType` last, and Avro's `type` behind the other keys of its object.
fn is_from_karapace(value: &[u8], contract: &Contract) -> bool {
    if contract.schema_type != AVRO {
        return [
            &br#""schemaType":"JSON"}"#[..],
            br#""schemaType":"PROTOBUF"}"#,
        ]
        .iter()
        .any(|end| value.ends_with(end));
    }
    let last_word = contract
        .text
        .strip_suffix("\"}")
        .and_then(|text| text.rsplit_once('"'));
    last_word.is_some_and(|(before, _)| before.ends_with(r#""type":"#))
}

fn integer(value: &Value) -> Option<i32> {
    value.as_i64()?.try_into().ok()
}

fn push(versions: &mut Versions, version: Arc<Version>) {
    Arc::make_mut(versions).push(version);
}

/// Removes a version from the list of a key, and the key with its last version.
fn remove<K: Ord + Clone>(index: &mut OrdMap<K, Versions>, key: &K, version: &Arc<Version>) {
    let Some(versions) = index.get_mut(key) else {
        return;
    };
    if let Some(position) = versions
        .iter()
        .rposition(|other| Arc::ptr_eq(other, version))
    {
        Arc::make_mut(versions).remove(position);
    }
    if versions.is_empty() {
        index.remove(key);
    }
}

/// Adds the bytes of a key to an index, or removes them.
fn note(index: &mut OrdMap<Key, Vec<Vec<u8>>>, key: &Key, bytes: &[u8], is_present: bool) {
    if !is_present && !index.contains_key(key) {
        return;
    }
    let mut all = index.remove(key).unwrap_or_default();
    all.retain(|other| other != bytes);
    all.extend(is_present.then(|| bytes.to_vec()));
    if !all.is_empty() {
        index.insert(key.clone(), all);
    }
}
