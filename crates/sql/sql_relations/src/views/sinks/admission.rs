//! Fences a server that has missed the replacement or the drop of a sink, as during a long pause.
//!
//! It would join the old group again, and repeat events. So a worker emits nothing until its server
//! has applied all commands that were written before it joined. A later command finds it among the
//! members of the group, and the handover waits until it has left.
use crate::views::context::ViewContext;
use client::{TopicPartition, admin::IsolationLevel};
use query::Result;
use sql_catalog::catalog::definition::WantedView;
use sql_runtime::cluster::brokers::{Offsets, ends, has_unread_records, pause};
use sql_views::{Admission, RequestAdmission};
use std::{
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};
use tokio::{runtime::Handle, time::Instant};

/// A worker then fails, so that another server gets its partitions.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) fn admission_check(context: &Arc<ViewContext>, wanted: &WantedView) -> RequestAdmission {
    let runtime = Handle::current();
    let context = Arc::clone(context);
    let wanted = wanted.clone();
    Box::new(move || {
        let result = Arc::default();
        let check = decide(
            Arc::clone(&context),
            wanted.clone(),
            Arc::downgrade(&result),
        );
        runtime.spawn(Box::pin(check));
        result
    })
}

async fn decide(context: Arc<ViewContext>, wanted: WantedView, result: Weak<OnceLock<Admission>>) {
    let began = Instant::now();
    while let Some(result) = result.upgrade() {
        let admission = match has_unread_commands(&context).await {
            Ok(false) if is_still_wanted(&context, &wanted) => Admission::Granted,
            Ok(true) if began.elapsed() > CATCH_UP_TIMEOUT => Admission::Refused,
            // An outage passes, and the server stops a worker that is no longer wanted.
            _ => {
                pause(began).await;
                continue;
            }
        };
        result.get_or_init(|| admission);
        return;
    }
}

async fn has_unread_commands(context: &ViewContext) -> Result<bool> {
    let Some(topic) = context.command_topic.as_deref() else {
        return Ok(false);
    };
    let written = ends(context.cluster(), &[topic], IsolationLevel::ReadCommitted).await?;
    let next_offset = context.engine.current().next_offset();
    let applied = Offsets::from([(TopicPartition::new(topic, 0), next_offset)]);
    has_unread_records(context.cluster(), &applied, &written).await
}

fn is_still_wanted(context: &ViewContext, wanted: &WantedView) -> bool {
    let engine = context.engine.current();
    let must_wait = engine.objects().awaits_statement(&wanted.definition)
        || (wanted.definition.plan.emits()
            && engine.objects().has_outdated_lookup(&wanted.definition));
    let mut writers = engine.objects().writers_of(&wanted.definition.topic);
    writers.any(|view| {
        view.definition()
            .is_some_and(|it| it.is_same_revision(&wanted.definition))
            && (view.replacement().is_some() || must_wait) == wanted.is_draining
    })
}
