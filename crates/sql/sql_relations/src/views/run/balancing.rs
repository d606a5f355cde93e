//! Measures the load of all servers by their workers' reports, and takes views from busier ones.
use super::placement::{WorkerLoad, choose};
use crate::views::{context::ViewContext, progress::Progress};
use query::Result;
use sql_views::Report;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use streams::Handle;
use tokio::time::{Instant, sleep};

const INTERVAL: Duration = Duration::from_secs(20);
/// A server copies the state of one view at a time, unless that takes longer than this.
const MOVE_TIMEOUT: Duration = Duration::from_secs(300);

/// The reports of each application that has published.
type Reports = BTreeMap<String, Vec<Report>>;

/// Never returns.
pub(crate) async fn keep_balancing(context: Arc<ViewContext>) {
    let mut earlier = Reports::new();
    let mut was_uneven = false;
    loop {
        let began = Instant::now();
        sleep(INTERVAL).await;

        // After an outage, the measurement starts again.
        let present = reports(&context).await.unwrap_or_default();
        let workers = loads(&earlier, &present, began.elapsed());
        earlier = present;

        // A single burst is not worth a copy of the state.
        let chosen = choose(&workers, context.server_id);
        let is_lasting = std::mem::replace(&mut was_uneven, chosen.is_some());
        if let Some(id) = chosen.filter(|_| is_lasting) {
            take_over(&context, id).await;
            earlier.clear();
        }
    }
}

/// A server that is alone asks for nothing.
async fn reports(context: &ViewContext) -> Result<Reports> {
    if !context.member.has_other_servers() {
        return Ok(Reports::new());
    }
    let ids = Vec::from_iter(context.applications().views().lock().keys().cloned());

    let mut all = Reports::new();
    for (id, progress) in Progress::of_groups(context, &ids).await? {
        if progress.published() > 0 {
            all.insert(id, progress.reports);
        }
    }
    Ok(all)
}

fn loads(earlier: &Reports, present: &Reports, time: Duration) -> Vec<WorkerLoad> {
    let mut workers = Vec::new();
    for (id, reports) in present {
        for (now, before) in reports.iter().zip(earlier.get(id).into_iter().flatten()) {
            let busy = Duration::from_micros(now.busy_micros.saturating_sub(before.busy_micros));
            workers.push(WorkerLoad {
                server: now.server,
                load: busy.div_duration_f64(time),
                movable: (reports.len() == 1).then(|| id.clone()),
            });
        }
    }
    workers
}

/// Returns when the worker runs here, or when there is no more reason to wait for that.
async fn take_over(context: &ViewContext, id: &str) {
    tracing::info!("taking {id} over from a busier server");
    let running = context.applications().views();
    running
        .lock()
        .get(id)
        .into_iter()
        .for_each(Handle::claim_workers);

    let began = Instant::now();
    let is_elsewhere = |progress: Progress| {
        progress
            .reports
            .iter()
            .any(|it| it.server != context.server_id)
    };
    while began.elapsed() < MOVE_TIMEOUT
        && Progress::of_group(context, id)
            .await
            .is_ok_and(is_elsewhere)
    {
        sleep(INTERVAL / 4).await;
    }
}
