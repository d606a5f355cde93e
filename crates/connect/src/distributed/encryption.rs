//! Encrypts the records of the topic of configurations that can hold secrets.
//!
//! A configuration is encrypted whole, since any setting can have a secret. A worker that cannot
//! decrypt the last record of a key does no work: it would run old settings, or miss a connector.

use super::state::{
    TopicRecord,
    configs::{ConfigRecord, Configs, SecretHolder},
};
use crate::{Error, Result, config_def::Settings, herder::TaskId};
use std::collections::{BTreeMap, BTreeSet};
use web::{KeyId, SecretKeyError, SecretKeys};

/// The worker's keys, and how the last records of the topic are encrypted.
pub(super) struct Encryption {
    keys: SecretKeys,
    /// `None` stands for plain text.
    used_keys: BTreeMap<SecretHolder, Option<KeyId>>,
    /// By the keys of the records.
    unreadable: BTreeMap<String, SecretKeyError>,
}

impl Encryption {
    pub(super) fn new(keys: SecretKeys) -> Self {
        Self {
            keys,
            used_keys: BTreeMap::new(),
            unreadable: BTreeMap::new(),
        }
    }

    /// Returns a record as it is stored.
    pub(super) fn encrypt(&self, record: &ConfigRecord) -> Result<TopicRecord> {
        self.check()?;
        let TopicRecord { key, mut value } = record.encode();
        if SecretHolder::of(&String::from_utf8_lossy(&key)).is_some() {
            let encrypted = value.map(|value| self.keys.encrypt(&key, value));
            value = encrypted
                .transpose()
                .map_err(|error| Error::new(error.to_string()))?;
        }
        Ok(TopicRecord { key, value })
    }

    /// Takes the next record of the topic. Returns `None` if it cannot be decrypted. That does no
    /// harm if a later record replaces it, because compaction could have removed it, too.
    pub(super) fn decrypt(&mut self, key: &[u8], value: Option<&[u8]>) -> Option<TopicRecord> {
        let name = String::from_utf8_lossy(key).into_owned();
        self.unreadable.remove(&name);
        if let Some(holder) = SecretHolder::of(&name) {
            match value {
                Some(value) => self.used_keys.insert(holder, KeyId::of_value(value)),
                None => self.used_keys.remove(&holder),
            };
        }

        match value.map(|value| self.keys.decrypt(key, value)).transpose() {
            Ok(value) => Some(TopicRecord {
                key: key.to_vec(),
                value,
            }),
            Err(error) => {
                self.unreadable.insert(name, error);
                None
            }
        }
    }

    /// Fails if a record that still counts could not be decrypted.
    pub(super) fn check(&self) -> Result<()> {
        match self.unreadable.first_key_value() {
            None => Ok(()),
            Some((name, error)) => Err(Error::new(format!(
                "cannot decrypt the record `{name}` of `config.storage.topic`: {error}"
            ))),
        }
    }

    /// Returns the records that replace those which are not encrypted with the active key.
    pub(super) fn replacements(&self, configs: &Configs, active: KeyId) -> Vec<ConfigRecord> {
        let mut records = Vec::new();
        let mut connectors = BTreeSet::new();
        let outdated = self
            .used_keys
            .iter()
            .filter(|(_, used)| **used != Some(active));
        for (holder, _) in outdated {
            match holder {
                SecretHolder::Connector(name) => _ = connectors.insert(name),
                SecretHolder::Task(id) => match configs.connector(&id.connector) {
                    Some(known)
                        if id.task < known.tasks.len()
                            && known.divided.as_ref() == Some(&known.config) =>
                    {
                        connectors.insert(&id.connector);
                    }
                    // The task is gone, or of an earlier configuration. Kafka Connect has no
                    // tombstone for it, and without a commit this changes no task that runs.
                    _ => records.push(ConfigRecord::Task {
                        id: id.clone(),
                        config: Settings::new(),
                    }),
                },
                SecretHolder::SessionKey => {}
            }
        }

        records.extend(
            connectors
                .into_iter()
                .flat_map(|name| records_of(configs, name)),
        );
        records
    }

    /// Whether the session key is stored in another way than with the active key.
    pub(super) fn has_outdated_session_key(&self, active: KeyId) -> bool {
        let used = self.used_keys.get(&SecretHolder::SessionKey);
        used.is_some_and(|used| *used != Some(active))
    }
}

/// Returns the records that describe a connector as it is.
fn records_of(configs: &Configs, name: &str) -> Vec<ConfigRecord> {
    let Some(known) = configs.connector(name) else {
        return Vec::new();
    };
    let mut records = vec![ConfigRecord::Connector {
        name: name.to_owned(),
        config: Some(known.config.clone()),
    }];

    // A commit says that the tasks belong to the present configuration.
    if !known.is_incomplete && known.divided.as_ref() == Some(&known.config) {
        for (task, config) in known.tasks.iter().cloned().enumerate() {
            let id = TaskId {
                connector: name.to_owned(),
                task,
            };
            records.push(ConfigRecord::Task { id, config });
        }
        records.push(ConfigRecord::Commit {
            connector: name.to_owned(),
            tasks: known.tasks.len(),
        });
    }
    records
}
