//! Deletes versions, subjects and contexts.
//!
//! A softly deleted version is hidden, and its id stays readable. Only such a version can be
//! deleted permanently.

use super::{Decider, Decision};
use crate::{
    error::{ApiError, Result},
    record::{Key, Record},
    state::{LATEST, Version},
    subject,
};
use std::sync::Arc;

impl Decider<'_> {
    pub(crate) fn delete_version(
        &self,
        subject: &str,
        number: i32,
        is_permanent: bool,
    ) -> Result<Decision<i32>> {
        let versions = self.state.versions(subject);
        let found = match self.state.version(subject, number, true) {
            None if number == LATEST && is_permanent => versions.last(),
            found => found,
        };
        let version = found.ok_or_else(|| {
            self.state
                .not_found(subject, true, ApiError::version_not_found(number))
        })?;
        let name = format!("Subject '{subject}' Version {}", version.number);
        if version.is_deleted && !is_permanent {
            return Err(soft_deleted(40406, &name));
        }

        self.check_writable(subject)?;
        self.check_unreferenced(version, is_permanent, |_| false)?;
        let records = match (is_permanent, version.is_deleted) {
            (false, _) => vec![version.to_record(true)],
            (true, false) => return Err(not_soft_deleted(40407, &name)),
            (true, true) if versions.len() == 1 => {
                [self.erase(&[version]), self.erase_scope(subject)].concat()
            }
            (true, true) => self.erase(&[version]),
        };
        Ok(Decision {
            records,
            response: version.number,
        })
    }

    pub(crate) fn delete_subject(
        &self,
        subject: &str,
        is_permanent: bool,
    ) -> Result<Decision<Vec<i32>>> {
        let all = self.state.versions(subject);
        let last = all
            .last()
            .ok_or_else(|| ApiError::subject_not_found(subject))?;
        let versions: Vec<_> = all
            .iter()
            .filter(|version| is_permanent || !version.is_deleted)
            .collect();
        let name = format!("Subject '{subject}'");
        if versions.is_empty() {
            return Err(soft_deleted(40404, &name));
        }

        self.check_writable(subject)?;
        for version in &versions {
            self.check_unreferenced(version, is_permanent, |referrer| {
                *referrer.subject == *subject
            })?;
        }

        let records = match is_permanent {
            false => vec![Record::delete_subject(subject, last.number)],
            true if self.state.has_subject(subject, false) => {
                return Err(not_soft_deleted(40405, &name));
            }
            true => [self.erase(&versions), self.erase_scope(subject)].concat(),
        };
        Ok(Decision {
            records,
            response: versions.iter().map(|version| version.number).collect(),
        })
    }

    pub(crate) fn delete_context(&self, context: &str) -> Result<Decision<()>> {
        let scope = subject::join(context, "");
        if !self.state.versions_in_scope(&scope).is_empty() {
            let message = format!(
                "The specified context '{context}' is not empty; delete its subjects permanently"
            );
            return Err(ApiError::new(42211, message));
        }

        let is_stored = context != subject::DEFAULT_CONTEXT && self.state.is_declared(context);
        let records = if is_stored {
            self.state.tombstones(&Key::Context(context.to_owned()))
        } else {
            Vec::new()
        };
        Ok(Decision {
            records,
            response: (),
        })
    }

    /// Returns the records that delete versions permanently. The highest version goes first,
    /// because it can reference the others.
    pub(super) fn erase(&self, versions: &[&Arc<Version>]) -> Vec<Record> {
        let key = |it: &&Arc<Version>| Key::Schema {
            subject: it.subject.to_string(),
            version: it.number,
        };
        let tombstones = versions
            .iter()
            .rev()
            .flat_map(|version| self.state.tombstones(&key(version)));
        (!versions.is_empty())
            .then(|| self.state.max_ids_record())
            .into_iter()
            .chain(tombstones)
            .collect()
    }

    /// Returns the records that delete the config and the mode of a subject.
    fn erase_scope(&self, subject: &str) -> Vec<Record> {
        let config = self
            .state
            .config(subject)
            .map(|_| Key::Config(subject.to_owned()));
        let mode = self
            .state
            .mode(subject)
            .map(|_| Key::Mode(subject.to_owned()));
        config
            .iter()
            .chain(&mode)
            .flat_map(|key| self.state.tombstones(key))
            .collect()
    }

    /// A softly deleted schema is still read by its id, so it prevents a permanent delete.
    pub(super) fn check_unreferenced(
        &self,
        version: &Version,
        is_permanent: bool,
        is_deleted_too: impl Fn(&Version) -> bool,
    ) -> Result<()> {
        let mut referrers = self.state.referrers(version).into_iter();
        let Some(referrer) =
            referrers.find(|it| (is_permanent || !it.is_deleted) && !is_deleted_too(it))
        else {
            return Ok(());
        };

        let (
            Version {
                subject, number, ..
            },
            id,
        ) = (version, referrer.id);
        let key = format!("{{magic=1,keytype=SCHEMA,subject={subject},version={number}}}");
        Err(ApiError::new(
            42206,
            format!("One or more references exist to the schema {key}. Delete schema {id} first."),
        ))
    }
}

fn soft_deleted(code: u32, name: &str) -> ApiError {
    ApiError::new(
        code,
        format!("{name} was soft deleted.Set permanent=true to delete permanently"),
    )
}

fn not_soft_deleted(code: u32, name: &str) -> ApiError {
    ApiError::new(
        code,
        format!("{name} was not deleted first before being permanently deleted"),
    )
}
