//! Changes a view in place: its workers go on with their state and their offsets under a new job.
//!
//! 1. The barriers of an epoch show that all workers know the new revision.
//! 2. After that epoch, each retracts the rows that will be computed differently, and opens the new
//!    operators. The publisher stages these retractions.
//! 3. The next epoch emits the new rows. The publisher converts all others, and writes one marker.
//!
//! A graft retracts nothing in the second step, and is refilled after it. The publisher then deletes
//! all rows that it has not emitted.
//!
//! If the numbers of a table get other types, the second step begins by retracting all its rows, and
//! ends by inserting them with those types. Such a view has only one worker.
use super::{Epochs, GATE_INTERVAL_MS, Turn};
use crate::{
    control::{Control, Revising},
    error::{Error, Result},
    exchange::PUBLISHER,
    job::{SourceFormat, ViewJob},
    results::{LoggedRow, ROW},
    store::{Context, successor},
    tables::{converted_rows, stored_rows},
};
use incremental::{KeptRows, Refill, RefillOrigin, decode_row};
use query::Value;
use std::sync::Arc;
use streams::backend::{Backend, Order};

const PAGE_ROWS: usize = 256;

pub(super) fn number_of(job: &ViewJob) -> u64 {
    job.earlier.as_ref().map_or(0, |_| job.generation)
}

/// Returns the job that fits a worker's state. A view is revised again only after it has published.
pub(super) fn job_to_run<'a>(
    latest: &'a Arc<ViewJob>,
    control: &Control,
) -> Result<&'a Arc<ViewJob>> {
    let running = control.report.revision;
    if running.max(control.barrier.revision) > number_of(latest) {
        return Err(Error::OutdatedRevision);
    }

    let earlier = latest
        .earlier
        .as_ref()
        .filter(|_| running < latest.generation);
    Ok(earlier.unwrap_or(latest))
}

impl Epochs {
    /// All workers come to the same answer after an epoch.
    pub(super) fn must_revise(&self) -> bool {
        let Control {
            barrier, report, ..
        } = &self.control;
        (barrier.revision > report.revision && report.completed == barrier.epoch)
            || matches!(
                self.control.revising,
                Revising::Converting(..) | Revising::Refilling(_)
            )
    }

    /// Whether this epoch only agrees on a revision, and reads nothing. A view below may have been
    /// edited too, and the earlier plan would then publish wrong results for its new rows.
    pub(super) fn leaves_rows_to_revision(&self) -> bool {
        let mut formats = self.job.sources.iter().map(|it| &it.format);
        self.control.report.revision < number_of(&self.latest)
            && self.control.report.completed > 0
            && !self.control.is_completing
            && formats.any(|it| matches!(it, SourceFormat::View { .. }))
    }

    /// Does a part of the second step.
    pub(super) fn revise(&mut self, context: &mut Context<'_, '_>) -> Result<Turn> {
        match std::mem::take(&mut self.control.revising) {
            Revising::Nothing | Revising::Rewriting => {
                self.control.publisher.hold_back();
                self.control.revising = match self.latest.plan.converted_sources() {
                    [] => Revising::Withdrawing(Vec::new()),
                    _ => Revising::Emptying(0, Vec::new()),
                };
            }
            Revising::Emptying(table, cursor) => self.empty_table(table, &cursor, context)?,
            Revising::Ending(stage) => self.end_emptied_stage(stage, context)?,
            Revising::Converting(table, cursor) => self.convert_table(table, &cursor, context)?,
            Revising::Withdrawing(cursor) => {
                let last = self.stages.last_mut().expect("a plan has stages");
                let next = last.withdraw(&self.latest.plan, &cursor, context)?;
                last.run(context, &mut self.exchange)?;
                self.control.revising = next.map_or(Revising::Switching, Revising::Withdrawing);
            }
            Revising::Switching => {
                self.control.report.revision = self.control.barrier.revision;
                self.control.revising = match self.latest.plan.converted_sources() {
                    [] => Revising::Refilling(Vec::new()),
                    _ => Revising::Converting(0, Vec::new()),
                };

                self.checkpoint(context)?;
                if self.latest.plan.refill().is_some() {
                    self.control.report.result_bytes = 0;
                }
                *self = Self::open(&self.latest, std::mem::take(&mut self.control), context)?;
            }
            Revising::Refilling(cursor) => return self.refill(cursor, context),
        }
        Ok(Turn::Worked)
    }

    fn empty_table(
        &mut self,
        table: usize,
        cursor: &[u8],
        context: &mut Context<'_, '_>,
    ) -> Result<()> {
        let Some(&source) = self.latest.plan.converted_sources().get(table) else {
            self.control.revising = Revising::Ending(0);
            return Ok(());
        };

        let page = stored_rows(source, cursor, context)?;
        self.control.revising = match page.next {
            Some(next) => Revising::Emptying(table, next),
            None => Revising::Emptying(table + 1, Vec::new()),
        };
        self.push_rows(source, page.rows, -1, context)
    }

    fn end_emptied_stage(&mut self, number: usize, context: &mut Context<'_, '_>) -> Result<()> {
        // The next turns work off the rows that are still on their way.
        if self.exchange.close_packs() {
            self.control.revising = Revising::Ending(number);
            return Ok(());
        }
        let Some(stage) = self.stages.get_mut(number) else {
            self.control.revising = Revising::Withdrawing(Vec::new());
            return Ok(());
        };

        self.control.revising = Revising::Ending(number + 1);
        let time_micros = self.control.barrier.time_ms.saturating_mul(1000);
        stage.subtask.end_epoch(time_micros);
        stage.run(context, &mut self.exchange)
    }

    fn convert_table(
        &mut self,
        table: usize,
        cursor: &[u8],
        context: &mut Context<'_, '_>,
    ) -> Result<()> {
        let job = Arc::clone(&self.job);
        let Some((&source, earlier)) = job
            .plan
            .converted_sources()
            .get(table)
            .zip(job.earlier.as_ref())
        else {
            self.control.revising = Revising::Refilling(Vec::new());
            return Ok(());
        };

        let page = converted_rows(source, [&earlier.plan, &job.plan], cursor, context)?;
        self.control.revising = match page.next {
            Some(next) => Revising::Converting(table, next),
            None => Revising::Converting(table + 1, Vec::new()),
        };
        self.push_rows(source, page.rows, 1, context)
    }

    fn push_rows(
        &mut self,
        source: usize,
        rows: Vec<(Vec<Value>, i64)>,
        sign: i64,
        context: &mut Context<'_, '_>,
    ) -> Result<()> {
        let stage = &mut self.stages[source];
        for (row, copies) in rows {
            stage.subtask.push_source(row, sign * copies);
        }
        stage.run(context, &mut self.exchange)
    }

    fn refill(&mut self, cursor: Vec<u8>, context: &mut Context<'_, '_>) -> Result<Turn> {
        let mut next = None;
        if let (Some(refill), Some(earlier)) = (self.job.plan.refill(), self.job.earlier.clone()) {
            let Some(page) = self.kept_rows(refill, &cursor, context)? else {
                self.control.revising = Revising::Refilling(cursor);
                return Ok(Turn::Waits(Some(
                    context.task.wall_time() + GATE_INTERVAL_MS,
                )));
            };

            let stage = &mut self.stages[refill.stage];
            stage.subtask.refill(refill, &earlier.plan, page.rows)?;
            stage.run(context, &mut self.exchange)?;
            next = page.next;
        }

        self.control.revising = match next {
            Some(cursor) => Revising::Refilling(cursor),
            None if context.task.number() == PUBLISHER => Revising::Rewriting,
            None => Revising::Nothing,
        };
        Ok(Turn::Worked)
    }

    /// Returns `None` while the server has yet to provide the result log.
    fn kept_rows(
        &mut self,
        refill: Refill,
        cursor: &[u8],
        context: &mut Context<'_, '_>,
    ) -> Result<Option<KeptRows>> {
        match refill.origin {
            RefillOrigin::Operator => self.stages[refill.stage]
                .kept_rows(refill, cursor, context)
                .map(Some),
            RefillOrigin::Table => stored_rows(refill.stage, cursor, context).map(Some),
            RefillOrigin::Result if context.task.number() != PUBLISHER => {
                Ok(Some(KeptRows::default()))
            }
            RefillOrigin::Result => {
                let log = self.job.gate.get();
                log.map(|it| logged_rows(it.backend(), cursor)).transpose()
            }
        }
    }

    /// Converts a part of the result log, which the server provides when it sees the new report.
    pub(super) fn rewrite(&mut self, context: &mut Context<'_, '_>) -> Result<Turn> {
        let Some(log) = self.job.gate.get() else {
            return Ok(Turn::Waits(Some(
                context.task.wall_time() + GATE_INTERVAL_MS,
            )));
        };

        let Control {
            publisher,
            report,
            revising,
            ..
        } = &mut self.control;
        if publisher.rewrite(&self.job, log.backend(), &mut report.unfit_values, context)? {
            *revising = Revising::Nothing;
        }
        Ok(Turn::Worked)
    }
}

fn logged_rows(log: &dyn Backend, cursor: &[u8]) -> Result<KeptRows> {
    let from = cursor.max(&[ROW]).to_vec();
    let entries = log.scan(from.into(), vec![ROW + 1].into(), Order::Ascending);

    let mut page = KeptRows::default();
    for entry in entries.take(PAGE_ROWS) {
        let (key, value) = entry.map_err(Error::Host)?;
        let row = LoggedRow::read(&value).ok_or(Error::Damaged)?;
        page.rows.push((decode_row(row.columns)?, 1));
        page.next = Some(successor(&key));
    }
    Ok(page)
}
