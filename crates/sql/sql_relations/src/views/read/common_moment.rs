//! Gives a statement the rows of several views at one moment of the logs that they share.
//!
//! It starts with the latest epoch of each. A view that lacks a record of another one then moves on
//! by one epoch, until none does. That finds the first moment which all have published.
use crate::views::{
    copy::{IndexList, LaterEpochs, ViewSnapshot},
    run::service::MaterializedViews,
};
use incremental::{Coverage, TableEnds};
use query::Result;
use sql_catalog::catalog::definition::Definition;
use sql_runtime::cluster::brokers::pause;
use sql_views::table_ends;
use std::{sync::Arc, time::Duration};
use table::{ForeignCommits, Moment, TopicIdentity};
use tokio::time::Instant;

/// Views over logs that change now and then meet by themselves within this time.
const TIME_WITHOUT_TICKS: Duration = Duration::from_millis(150);
/// A view may be hours behind. Its readers then get a warning, and only the first ones wait.
const TIMEOUT: Duration = Duration::from_secs(10);

/// A view that a statement reads.
pub struct ViewRead<'a> {
    pub name: &'a str,
    pub definition: &'a Definition,
    pub indexes: IndexList,
    /// The journals of the tables below it that statements write.
    pub journals: Vec<Arc<ForeignCommits>>,
}

/// One for each view. An error counts only if the statement comes to read that view.
type Snapshots = Vec<Result<ViewSnapshot>>;

impl MaterializedViews {
    /// Returns epochs that are at least as recent as those of [`Self::snapshot`], and as `earliest`.
    /// They have all that other servers have committed to the views' tables.
    pub async fn snapshots(&self, views: &[ViewRead<'_>], earliest: &Coverage) -> Snapshots {
        let mut latest = self.latest_epochs(views).await;
        let mut earliest = earliest.clone();
        for (view, snapshot) in views.iter().zip(&mut latest) {
            if let Ok(snapshot) = snapshot {
                add_foreign_commits(&view.journals, snapshot, &mut earliest).await;
            }
        }

        let earliest = &earliest;
        if lagging(&latest, earliest).is_empty() {
            return latest;
        }

        let watches = Vec::from_iter(
            views
                .iter()
                .map(|view| self.context.copy(view.definition).watch()),
        );
        let mut snapshots = self.latest_epochs(views).await;
        if self.meet(views, &watches, earliest, &mut snapshots).await {
            return snapshots;
        }

        let mut latest = self.latest_epochs(views).await;
        let names = Vec::from_iter(
            lagging(&latest, earliest)
                .into_iter()
                .map(|index| views[index].name),
        );
        for snapshot in latest.iter_mut().flatten().filter(|_| !names.is_empty()) {
            snapshot.warnings.push(format!(
                "the relations are at different moments, because these lag: {}",
                names.join(", ")
            ));
        }
        latest
    }

    /// Returns where the tables end at the moment with this offset, unless that is compacted.
    pub async fn table_ends_at(
        &self,
        journal: &TopicIdentity,
        offset: i64,
    ) -> Result<Option<TableEnds>> {
        let mut moment = self.context.journal_feeds.moment_at(journal, offset);
        if moment.is_none() && offset >= 0 {
            moment = Moment::at(self.context.cluster(), journal, offset).await?;
        }
        Ok(moment.map(|it| table_ends(&it, &[])))
    }

    async fn latest_epochs(&self, views: &[ViewRead<'_>]) -> Snapshots {
        let mut snapshots = Vec::new();
        for view in views {
            let take = self.snapshot_with_ends(view.definition, &view.indexes, &view.journals);
            snapshots.push(Box::pin(take).await);
        }
        snapshots
    }

    /// Moves the snapshots on, and returns whether they have come to one moment.
    async fn meet(
        &self,
        views: &[ViewRead<'_>],
        watches: &[Arc<LaterEpochs>],
        earliest: &Coverage,
        snapshots: &mut Snapshots,
    ) -> bool {
        let began = Instant::now();
        while let Some(&index) = lagging(snapshots, earliest).first() {
            let view = &views[index];
            let Ok(current) = &snapshots[index] else {
                return false;
            };
            if let Some(next) = watches[index].next_after(current, view.definition) {
                snapshots[index] = next.and_then(|next| self.with_warnings(view.definition, next));
                continue;
            }

            let of_views = coverage_of(snapshots);
            let wanted = Coverage::from_iter([&of_views, earliest]);
            if began.elapsed() > TIMEOUT || !self.may_arrive(view.definition, current, &wanted) {
                return false;
            }

            let now = self.context.environment.now();
            // Views that are in the same round of epochs meet without that.
            if began.elapsed() > TIME_WITHOUT_TICKS || current.coverage.is_behind(earliest) {
                self.context.epoch_rate.hurry(now);
            }
            if began.elapsed() > TIME_WITHOUT_TICKS {
                self.context
                    .relay
                    .ticks
                    .with(|ticks| ticks.request(&of_views, now));
            }

            pause(began).await;
            if let Err(error) = self.context.copy(view.definition).latest().await {
                snapshots[index] = Err(error);
            }
        }
        true
    }

    /// Whether a view runs, and has not kept earlier statements waiting in vain.
    fn may_arrive(&self, view: &Definition, current: &ViewSnapshot, wanted: &Coverage) -> bool {
        let Ok(generation) = self.check_running(view).and_then(|()| self.current(view)) else {
            return false;
        };
        let mut awaited = generation.awaited.lock();
        awaited.note(&current.coverage, wanted, Instant::now().into_std()) <= TIMEOUT
    }
}

/// A journal does not say whose commits it has, so each of another server may be the reader's.
async fn add_foreign_commits(
    journals: &[Arc<ForeignCommits>],
    snapshot: &mut ViewSnapshot,
    earliest: &mut Coverage,
) {
    for commits in journals {
        let journal = &commits.journal().id;
        match commits.latest().await {
            Ok(Some(latest)) if snapshot.coverage.cut(journal, 0).max <= latest.offset => {
                let mut foreign = Coverage::default();
                let ends = table_ends(&latest.moment, &[]);
                foreign.set_moment(journal, latest.offset + 1, Some(ends));
                if snapshot.coverage.is_behind(&foreign) {
                    earliest.advance(&foreign);
                }
            }
            Ok(_) => {}
            Err(error) => snapshot.warnings.push(format!(
                "the rows may lack your latest writes on other servers, because {error}"
            )),
        }
    }
}

fn coverage_of(snapshots: &Snapshots) -> Coverage {
    snapshots.iter().flatten().map(|it| &it.coverage).collect()
}

/// Returns the indexes of the snapshots that lack a record of another one, or of `earliest`.
fn lagging(snapshots: &Snapshots, earliest: &Coverage) -> Vec<usize> {
    let all = Coverage::from_iter([&coverage_of(snapshots), earliest]);
    (0..snapshots.len())
        .filter(|index| {
            snapshots[*index]
                .as_ref()
                .is_ok_and(|it| it.coverage.is_behind(&all))
        })
        .collect()
}
