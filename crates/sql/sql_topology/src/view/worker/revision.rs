//! Changes a view in place: its workers go on with their state and their offsets under a new job.
//!
//! 1. The barriers of an epoch show that all workers know the new revision.
//! 2. After that epoch, each retracts the rows that will be computed differently, and opens the new
//!    operators. The publisher stages these retractions.
//! 3. The next epoch emits the new rows. The publisher converts all others, and writes one marker.
use super::{Epochs, GATE_INTERVAL_MS, Turn};
use crate::view::{
    control::{Control, Revising},
    error::{Error, Result},
    exchange::PUBLISHER,
    job::ViewJob,
    store::Context,
};
use std::sync::Arc;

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
        barrier.revision > report.revision && report.completed == barrier.epoch
    }

    /// Does a part of the second step.
    pub(super) fn revise(&mut self, context: &mut Context<'_, '_>) -> Result<()> {
        match std::mem::take(&mut self.control.revising) {
            Revising::Nothing | Revising::Rewriting => {
                self.control.publisher.hold_back();
                self.control.revising = Revising::Withdrawing(Vec::new());
            }
            Revising::Withdrawing(cursor) => {
                let last = self.stages.last_mut().expect("a plan has stages");
                let next = last.withdraw(&self.latest.plan, &cursor, context)?;
                last.run(context, &mut self.exchange)?;
                self.control.revising = next.map_or(Revising::Switching, Revising::Withdrawing);
            }
            Revising::Switching => {
                self.control.report.revision = self.control.barrier.revision;
                if context.task.number() == PUBLISHER {
                    self.control.revising = Revising::Rewriting;
                }

                self.checkpoint(context)?;
                *self = Self::open(&self.latest, std::mem::take(&mut self.control), context)?;
            }
        }
        Ok(())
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
