//! The phases of a stream's rebuild. The new query never gets ahead of the old one, so the cut is
//! simply where the old one has stopped, also if it has failed or is paused.
use super::{NEAR_OFFSETS, POLL_INTERVAL, Rebuilder, Result};
use crate::{
    persistent::start_offsets,
    state::{
        KsqlEngine,
        rebuild::{Offsets, Phase, Rebuild, StoredCut},
    },
};
use ksql_plan::plan::QueryPlan;
use streams::{Cut, CutTime, GroupProgress, InputProgress};
use tokio::time::sleep;

/// Each round of building restarts the new query. After so many, it gets no nearer.
const MAX_ROUNDS: u64 = 6;

impl Rebuilder {
    pub(super) async fn complete_for_stream(&self, rebuild: &Rebuild) -> Result<Option<Phase>> {
        let Rebuild { old, new, .. } = rebuild;
        Ok(Some(match &rebuild.phase {
            Phase::Building(_) if !new.physical_plan.has_state() => Phase::Stopping,
            Phase::Building(None) => Phase::Building(Some(self.find_cut(rebuild).await?.offsets)),
            Phase::Building(Some(reached)) => {
                self.until_at(new, &Cut::new(reached.clone(), None)).await?;
                let next = self.find_cut(rebuild).await?.offsets;
                let sum = |offsets: &Offsets| offsets.values().flatten().sum::<i64>();
                if sum(&next) - sum(reached) > NEAR_OFFSETS && rebuild.step < MAX_ROUNDS {
                    Phase::Building(Some(next))
                } else {
                    Phase::Stopping
                }
            }
            Phase::Stopping | Phase::Draining(None) => {
                tokio::try_join!(self.until_stopped(old), self.until_stopped(new))?;
                Phase::Draining(Some(self.find_cut(rebuild).await?))
            }
            Phase::Draining(Some(StoredCut { offsets, times })) => {
                self.until_at(old, &Cut::new(offsets.clone(), None)).await?;
                self.until_at(new, &Cut::new(offsets.clone(), Some(times.clone())))
                    .await?;
                Phase::Swapping(Some(offsets.clone()))
            }
            Phase::Swapping(offsets) => {
                tokio::try_join!(self.until_stopped(old), self.until_stopped(new))?;
                // A server that was behind with its commands may have run the old query further.
                let cut = Cut::new(offsets.clone().unwrap_or_default(), None);
                let inputs = self.progress_of(old).await?.inputs;
                if inputs.iter().all(|(at, input)| {
                    cut.limit(at)
                        .is_none_or(|limit| input.committed <= Some(limit))
                }) {
                    return Ok(None);
                }
                Phase::Stopping
            }
        }))
    }

    /// Returns where the old query is. A source that only the new one reads is cut at its end.
    async fn find_cut(&self, Rebuild { old, new, .. }: &Rebuild) -> Result<StoredCut> {
        let of_old = self.progress_of(old).await?;
        let of_new = self.progress_of(new).await?;
        let starts = start_offsets::stored(&self.engine.current().settings_of(&old.query_id));
        let starts = Cut::new(starts, None);

        let mut offsets = Offsets::new();
        for (at, input) in of_old.inputs.iter().filter(|(_, input)| !input.is_internal) {
            // Records that were deleted unread lie behind the cut, so the new query reports them.
            let offset = input
                .committed
                .or(starts.limit(at))
                .unwrap_or(input.position);
            offsets
                .entry(at.topic.to_string())
                .or_default()
                .push(offset);
        }
        for (at, input) in of_new.inputs.iter().filter(|(_, input)| !input.is_internal) {
            if !old.physical_plan.topics().contains(&&*at.topic) {
                offsets
                    .entry(at.topic.to_string())
                    .or_default()
                    .push(input.end);
            }
        }
        Ok(StoredCut {
            offsets,
            times: closing_times(&of_old, old, new),
        })
    }

    /// Waits until a query with state has committed all that lies before a cut.
    async fn until_at(&self, query: &QueryPlan, cut: &Cut) -> Result<()> {
        while query.physical_plan.has_state() {
            let progress = self.progress_of(query).await?;
            let backlog = progress.backlog(cut);
            self.note_backlog(backlog);
            let is_closing =
                cut.times.is_some() && progress.inputs.values().any(InputProgress::is_before_cut);
            if backlog == 0 && !is_closing {
                break;
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}

/// Returns the times at which the new query has closed the same windows as the old one.
fn closing_times(of_old: &GroupProgress, old: &QueryPlan, new: &QueryPlan) -> Vec<CutTime> {
    let Some(new_delay) = new.physical_plan.closing_delay_ms() else {
        return of_old.times();
    };
    let Some(old_delay) = old.physical_plan.closing_delay_ms() else {
        // No result of the old query has waited, so all that its streams have passed is history.
        let tables = old.physical_plan.table_topics();
        let streams = of_old
            .inputs
            .iter()
            .filter(|(at, it)| !it.is_internal && !tables.contains(&&*at.topic));
        let passed = streams.map(|(_, input)| input.time()).max().unwrap_or(-1);
        return vec![(None, None, passed.saturating_add(1))];
    };

    let mut times = of_old.times();
    for (_, _, time) in times.iter_mut().filter(|(_, _, time)| *time >= 0) {
        *time = time.saturating_add(new_delay - old_delay);
    }
    times
}
