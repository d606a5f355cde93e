//! Gives what a view has published the names, formats and options of its new revision.
use super::{END, Publisher, page};
use crate::{
    error::{Error, Result},
    job::{Destination, ViewJob},
    results::{
        DetailedFailure, FAILURE, FailureOrigin, LoggedRow, ROW, ResultChange, failed_record,
        failure_change, unwritable_key, withheld_public_key,
    },
    store::{Context, successor},
};
use bytes::Bytes;
use incremental::State;
use streams::backend::{Backend, Order};

impl Publisher {
    /// Stages all changes until the next publication.
    pub(crate) fn hold_back(&mut self) {
        self.has_staged = true;
        self.needs_marker = true;
    }

    /// Stages the new form of a page of the log. Returns whether that was the last.
    pub(crate) fn rewrite(
        &mut self,
        job: &ViewJob,
        log: &dyn Backend,
        unfit_values: &mut i64,
        context: &mut Context<'_, '_>,
    ) -> Result<bool> {
        let is_failing = self.is_failing(job, context)?;
        self.is_withholding |= is_failing;

        let from = Bytes::from(std::mem::take(&mut self.cursor));
        let entries = page(log.scan(from, Bytes::from_static(END), Order::Ascending))?;

        for (key, value) in &entries {
            if key.starts_with(&[FAILURE]) && withheld_public_key(key).is_none() {
                self.rewrite_failure(job, key, value, context)?;
            } else if key.starts_with(&[ROW]) {
                let row = LoggedRow::read(value).ok_or(Error::Damaged)?;
                if job.plan.refill().is_some() {
                    self.delete_old_key(job, (key, row), context)?;
                } else if row.layout != job.layout {
                    self.stage_row(job, (key, row), unfit_values, context)?;
                    self.delete_old_key(job, (key, row), context)?;
                }
            }
            self.cursor = successor(key);
        }
        Ok(entries.is_empty())
    }

    fn stage_row(
        &mut self,
        job: &ViewJob,
        (key, old): (&[u8], LoggedRow<'_>),
        unfit_values: &mut i64,
        context: &mut Context<'_, '_>,
    ) -> Result<()> {
        let staged_key = self.staged_key(key);
        if context.get(&staged_key)?.is_some() {
            return Ok(());
        }

        let Destination::View(codec) = &job.destination else {
            unreachable!("no sink is changed in place")
        };
        let row = job.plan.carry(incremental::decode_row(old.columns)?)?;
        let key_columns = job.plan.decode_key(&row, &key[1..])?;
        let public_key = codec.key(&key_columns).map_err(Error::Unwritable)?;
        let change = ResultChange {
            key,
            value: &LoggedRow::write(job.layout, &public_key, &row),
            public_key: &public_key,
            public_value: &codec.value(&row, unfit_values).map_err(Error::Unwritable)?,
        };
        context.put(&staged_key, &change.to_bytes())?;

        // Other columns or formats can hold a row that did not fit, and the reverse.
        self.end_unwritable(job, key, false, context)?;
        let Some(failure) = job.misfit(&row) else {
            return Ok(());
        };
        let failure = failure_change(&unwritable_key(key), Some(&failure));
        self.accept(job, &failure, false, context)
    }

    /// Deletions come first, because a new row can have the public key of another old one.
    fn delete_old_key(
        &mut self,
        job: &ViewJob,
        (key, old): (&[u8], LoggedRow<'_>),
        context: &mut Context<'_, '_>,
    ) -> Result<()> {
        let staged_key = self.staged_key(key);
        let staged = context.get(&staged_key)?;
        let new = match &staged {
            Some(bytes) => ResultChange::read(bytes).ok_or(Error::Damaged)?,
            // A graft has emitted all rows that it has.
            None => ResultChange::default(),
        };

        if new.value.is_empty() {
            context.delete(&staged_key)?;
            self.end_unwritable(job, key, false, context)?;
        }
        if new.value.is_empty() || new.public_key != old.public_key {
            let gone = new.value.is_empty().then_some(key);
            let deletion = ResultChange::deletion(gone, old.public_key);
            self.write(job, deletion, context)?;
        }
        Ok(())
    }

    fn rewrite_failure(
        &self,
        job: &ViewJob,
        key: &[u8],
        logged: &[u8],
        context: &mut Context<'_, '_>,
    ) -> Result<()> {
        let staged_key = self.staged_key(key);
        let staged = context.get(&staged_key)?;
        let latest = staged
            .as_deref()
            .and_then(ResultChange::read)
            .map_or(logged, |it| it.value);
        if latest.is_empty() {
            return Ok(());
        }

        // The warning of another origin may never have been an error, so it stays a warning.
        let mut detailed: DetailedFailure = serde_json::from_slice(latest)?;
        let failure = &mut detailed.failure;
        if key.starts_with(&FailureOrigin::Operator.key(&[])) {
            failure.is_warning = job
                .skipped_records
                .iter()
                .any(|it| failed_record(key) == Some(it));
        }
        failure.is_warning |= job.only_warns();
        self.note_error(key, !failure.is_warning, context)?;
        Ok(context.put(&staged_key, &failure_change(key, Some(&detailed)))?)
    }
}
