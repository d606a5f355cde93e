//! Reports the removal of a reassignment's throttles (KIP-73).
use super::{Assignment, plural};
use crate::{Outcome, render::join};
use ::client::Admin;
use base::CollectOrdered;
use inspect::moves::manual_throttles::{clear_brokers, clear_topics, live_brokers};
use std::{collections::BTreeSet, io::Write};

/// Removes the throttles of all brokers, and of the topics in the assignment.
pub(super) async fn clear(admin: &Admin, out: &mut impl Write, target: &Assignment) -> Outcome {
    let brokers = live_brokers(admin).await?;
    let topics: BTreeSet<&str> = target.keys().map(|at| &*at.topic).collect_set();
    let count = brokers.len();
    let list = join(&brokers, ",");
    writeln!(
        out,
        "Clearing broker-level throttles on broker{} {list}",
        plural(count)
    )?;
    clear_brokers(admin, &brokers).await?;

    writeln!(
        out,
        "Clearing topic-level throttles on topic{} {}",
        plural(topics.len()),
        join(&topics, ",")
    )?;
    Ok(clear_topics(admin, &topics).await?)
}
