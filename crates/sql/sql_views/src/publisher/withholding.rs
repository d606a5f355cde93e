//! Keeps a view's topic at its last whole result while a row fails.
//!
//! The result log goes on, because it has the errors that stop its readers. The consumers of the
//! topic cannot see those, so the last record of each key waits in the store until none is left.
//!
//! A later generation has another store, and writes only what differs from the log. So the log also
//! notes each withheld key, in the transaction that changes its row. These notes have the form of
//! warnings, and exist only beside an error.
use super::{PAGE_ENTRIES, Publisher, write_public};
use crate::{
    encoding::Area,
    error::{Error, Result},
    job::ViewJob,
    results::{Failure, FailureOrigin},
    store::{Context, successor},
};
use bytes::Bytes;
use incremental::State;
use query::SqlState;

/// The first byte of a withheld record. No value in the store may be empty.
const TOMBSTONE: u8 = 0;
const VALUE: u8 = 1;

impl Publisher {
    /// Notes whether the failure with this key of the log is an error now.
    pub(super) fn note_error(
        &self,
        key: &[u8],
        is_error: bool,
        context: &mut Context<'_, '_>,
    ) -> Result<()> {
        if self.may_withhold {
            let entry = is_error.then_some(&[VALUE][..]);
            context.set(&Area::Errors.key(0, key), entry)?;
        }
        Ok(())
    }

    /// Whether the result lacks a row that nobody has chosen to skip.
    pub(super) fn is_failing(&self, job: &ViewJob, context: &mut Context<'_, '_>) -> Result<bool> {
        if !self.may_withhold || self.failing_rows == 0 || job.has_chosen_skipping() {
            return Ok(false);
        }

        let errors = context.scan(&Area::Errors.key(0, &[]), &Area::Errors.key(1, &[]), 1)?;
        Ok(!errors.is_empty())
    }

    pub(super) fn is_withheld(
        &self,
        public_key: &[u8],
        context: &mut Context<'_, '_>,
    ) -> Result<bool> {
        Ok(self.is_withholding && context.get(&stored_key(public_key))?.is_some())
    }

    /// Takes over a key that an earlier generation has withheld. It gets a tombstone, unless a row of
    /// this generation follows.
    pub(super) fn inherit_withheld(
        &mut self,
        job: &ViewJob,
        public_key: &[u8],
        context: &mut Context<'_, '_>,
    ) -> Result<()> {
        self.is_withholding = true;
        withhold(job, public_key, None, context)
    }

    /// Writes a page of the withheld records to the topic. Returns whether that was the last.
    pub(super) fn release(&mut self, job: &ViewJob, context: &mut Context<'_, '_>) -> Result<bool> {
        let from = stored_key(&std::mem::take(&mut self.cursor));
        let entries = context.scan(&from, &Area::Withheld.key(1, &[]), PAGE_ENTRIES)?;
        let prefix_length = stored_key(&[]).len();

        for (key, stored) in &entries {
            let public_key = &key[prefix_length..];
            let value = match stored.as_slice() {
                [TOMBSTONE] => None,
                [VALUE, value @ ..] => Some(value),
                _ => return Err(Error::Damaged),
            };
            write_public(job, public_key, value, context);

            let note_key = note_key(public_key);
            context.task.write(&job.result_log, note_key, None);
            context.delete(key)?;
            self.needs_marker = true;
            self.cursor = successor(public_key);
        }
        Ok(entries.is_empty())
    }
}

/// Stores a record for the topic, in the place of any earlier one with its key.
pub(super) fn withhold(
    job: &ViewJob,
    public_key: &[u8],
    value: Option<&[u8]>,
    context: &mut Context<'_, '_>,
) -> Result<()> {
    let key = stored_key(public_key);
    if context.get(&key)?.is_none() {
        let note = serde_json::to_vec(&Failure {
            code: SqlState::DATA_EXCEPTION.0.to_owned(),
            message: "a change is withheld from the topic".to_owned(),
            count: 0,
            is_warning: true,
        })?;
        let note_key = note_key(public_key);
        context
            .task
            .write(&job.result_log, note_key, Some(note.into()));
    }

    let stored = match value {
        Some(value) => [&[VALUE][..], value].concat(),
        None => vec![TOMBSTONE],
    };
    Ok(context.put(&key, &stored)?)
}

fn stored_key(public_key: &[u8]) -> Vec<u8> {
    Area::Withheld.key(0, public_key)
}

fn note_key(public_key: &[u8]) -> Bytes {
    FailureOrigin::WithheldKey.key(public_key).into()
}
