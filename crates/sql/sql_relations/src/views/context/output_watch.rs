//! Looks up the topics of all running views with one request, because most views are idle.
//!
//! Each generation must notice when somebody deletes a topic that it writes. It asks the brokers by
//! itself only if this list lacks one of its topics.
use client::Admin;
use sql_catalog::catalog::definition::Definition;
use std::{collections::BTreeSet, time::Duration};
use table::log_id;
use tokio::{sync::Mutex, time::Instant};

const MAX_AGE: Duration = Duration::from_secs(10);
/// For fewer views, their own requests cost less than a list of all topics.
const MIN_VIEWS: usize = 20;

/// When the brokers were asked, and the [ids](log_id) of the topics that they had.
#[derive(Default)]
pub struct OutputWatch(Mutex<Option<(Instant, BTreeSet<String>)>>);

impl OutputWatch {
    /// Whether the topic and the result log of a generation were its own a moment ago. `view_count`
    /// is the number of generations that the server runs.
    pub(crate) async fn has_seen_topics(
        &self,
        view: &Definition,
        admin: &Admin,
        view_count: usize,
    ) -> bool {
        if view_count < MIN_VIEWS {
            return false;
        }

        let mut known = self.0.lock().await;
        known.take_if(|(asked_at, _)| asked_at.elapsed() > MAX_AGE);
        if known.is_none() {
            // After a failure, each generation asks by itself.
            let topics = admin.list_topics().await.unwrap_or_default();
            let ids = topics.iter().map(|it| log_id::of(it)).collect();
            *known = Some((Instant::now(), ids));
        }

        known.as_ref().is_some_and(|(_, ids)| {
            ids.contains(&view.topic_id) && view.result_log_id().is_none_or(|id| ids.contains(id))
        })
    }
}
