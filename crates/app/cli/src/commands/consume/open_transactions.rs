//! Keeps an open transaction from ending the output early without a word.
//!
//! A reader of committed records ends at the first open transaction, even if plain records follow.
use super::{
    Arguments, bounds,
    position::{Bounds, Span},
};
use crate::failure::Failure;
use base::CollectOrdered;
use client::{
    Admin, Cluster, TopicPartition,
    admin::{IsolationLevel, OffsetSpec},
};
use std::time::Duration;

/// The transactions of SQL, Streams and Connect end well within this time.
const TIMEOUT: Duration = Duration::from_secs(3);
const INTERVAL: Duration = Duration::from_millis(50);

/// Waits until the transactions that are open now have ended, and warns of those that do not.
pub(super) async fn wait(cluster: &Cluster, arguments: &Arguments, span: Span) {
    let mut blocked = Vec::new();

    // The consumer meets the same errors and outages, and reports them.
    let _ = tokio::time::timeout(TIMEOUT, watch(cluster, arguments, span, &mut blocked)).await;

    for (at, offset) in blocked {
        note!(
            "warning: {at} is read only up to offset {offset}, where an open transaction begins; \
             `mainstem txn list` shows it"
        );
    }
}

/// Keeps in `blocked` the last stable offsets that are below the ends of what is to be read.
/// Returns when there is none.
async fn watch(
    cluster: &Cluster,
    arguments: &Arguments,
    span: Span,
    blocked: &mut Vec<(TopicPartition, i64)>,
) -> Result<(), Failure> {
    let bounds = bounds(cluster, arguments, span).await?;
    let stop_of = |bounds: &Bounds| span.until.map_or(i64::MAX, |it| bounds.offset(it));

    // For an end that is not written yet, the command waits in any case.
    let is_written = bounds.values().all(|it| stop_of(it) <= it.latest);
    if !is_written && !arguments.stops_at_end(span) {
        return Ok(());
    }

    let specs = bounds.keys().map(|at| (at.clone(), OffsetSpec::Latest));
    let specs = specs.collect_map();
    let admin = Admin::new(cluster);

    loop {
        let listed = admin.list_offsets(&specs, IsolationLevel::ReadCommitted);
        let listed: Vec<_> = listed.await.all()?;
        *blocked = listed
            .into_iter()
            .filter_map(|(at, listed)| Some((at, listed.offset?)))
            .filter(|(at, stable)| *stable < stop_of(&bounds[at]).min(bounds[at].latest))
            .collect();

        if blocked.is_empty() {
            return Ok(());
        }
        tokio::time::sleep(INTERVAL).await;
    }
}
