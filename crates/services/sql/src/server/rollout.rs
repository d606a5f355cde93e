//! Applies the file of a headless service that stores its catalog, once all its servers have it.
//!
//! Until then, each runs the stored catalog, so a rolling restart never mixes two versions. A server
//! whose file has a mistake or a loss does not start, which ends the restart early.
mod handover;
mod peers;

use super::{background::BackgroundTask, components::Components};
use crate::deployment::{HEADLESS, Report, Request, apply_file, file::digest, plan_file};
use peers::{Peers, Standing};
use postgres_wire::codes;
use query::{Result, SqlState};
use sql_catalog::engine::Session;
use sql_runtime::{
    commands::log::CommandLog,
    context::shared_engine::SharedEngine,
    request::{
        failure::{Failure, FailureKind},
        reply::with_hint,
    },
    rights::access::Access,
};
use sql_statements::{
    adhoc::runner::QueryRunner,
    statements::{script::in_session, session::ViewSession},
};
use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep, timeout},
};

const LOOK_INTERVAL: Duration = Duration::from_millis(250);
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// A backfill can take hours, so the server opens its ports after this time at the latest.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// Errors that can end without an edit of the file.
const OUTAGES: [SqlState; 3] = [
    codes::SYSTEM_ERROR,
    codes::CANNOT_CONNECT_NOW,
    codes::NOT_IN_PREREQUISITE_STATE,
];

struct Applier {
    engine: Arc<SharedEngine>,
    commands: Arc<CommandLog>,
    adhoc: Arc<QueryRunner>,
    request: Request,
    digest: String,
    /// Is notified when the start has nothing more to wait for.
    settled: Arc<Notify>,
}

/// Starts the task that applies the file. Until the deadline, it waits for enough brokers.
pub(super) async fn start(
    components: &Components,
    script: &str,
    deadline: Instant,
) -> Result<BackgroundTask, Failure> {
    components.commands.ready().await?;

    components.log_stream.provide_log_stream(script).await?;

    let settled = Arc::new(Notify::new());
    let applier = Applier {
        engine: Arc::clone(&components.engine),
        commands: Arc::clone(&components.commands),
        adhoc: Arc::clone(&components.adhoc),
        request: Request {
            name: HEADLESS.to_owned(),
            script: script.to_owned(),
            ..Request::default()
        },
        digest: digest(script),
        settled: Arc::clone(&settled),
    };
    if let Err(failure) = applier.check().await {
        // The other servers need not wait for the sessions of this one to time out.
        if let Some(applications) = components.queries.applications() {
            tokio::join!(applications.close(), components.materialized.close());
        }
        return Err(failure);
    }

    Box::pin(handover::take_over(components, script, deadline)).await?;
    let (peers, mut membership) = Box::pin(Peers::join(components, &applier.digest)).await?;
    let (stop, mut stopped) = watch::channel(());
    tokio::spawn(async move {
        tokio::select! {
            _ = stopped.changed() => {}
            () = Box::pin(membership.keep()) => {}
            () = Box::pin(applier.keep_applied(&peers)) => {}
        }
        Box::pin(membership.leave()).await;
    });

    let _ = timeout(START_TIMEOUT, settled.notified()).await;
    Ok(BackgroundTask(stop))
}

impl Applier {
    async fn check(&self) -> Result<(), Failure> {
        while !self.is_applied() {
            let offset = self.engine.current().next_offset();
            match self.run(plan_file).await.and_then(|it| it.check_losses()) {
                Ok(()) => break,
                Err(error) if OUTAGES.contains(&error.code()) => break,
                // Another server applies the file just now.
                Err(_) if offset != self.engine.current().next_offset() => {}
                Err(error) => {
                    return Err(Failure::new(FailureKind::BadStatement, with_hint(&error)));
                }
            }
        }
        Ok(())
    }

    /// It never returns, because a server with another file can take over while this one is cut off.
    async fn keep_applied(&self, peers: &Peers) {
        let file = self.commands.file.get().expect("the server is headless");
        let mut last_standing = None;
        loop {
            let outcome = self.advance(peers, &mut last_standing).await;
            file.has_failed.store(outcome.is_err(), Relaxed);
            if let Err(error) = outcome {
                tracing::error!("the file is not applied yet: {}", with_hint(&error));
                self.settled.notify_one();
                sleep(RETRY_INTERVAL).await;
            }
            sleep(LOOK_INTERVAL).await;
        }
    }

    async fn advance(&self, peers: &Peers, last_standing: &mut Option<Standing>) -> Result<()> {
        if self.is_applied() && last_standing.is_some_and(|it| it != Standing::Joining) {
            self.settled.notify_one();
            return Ok(());
        }

        let standing = peers.standing().await?;
        let is_new = last_standing.replace(standing) != Some(standing);
        match standing {
            _ if self.is_applied() => {}
            Standing::Divided if is_new => {
                tracing::warn!(
                    "another server has another file; this one is applied when all servers have it"
                );
                self.settled.notify_one();
            }
            Standing::Leading => {
                let report = self.run(apply_file).await?;
                for change in report.changes {
                    tracing::info!("applied: {:?} {}", change.action, change.object);
                }
                for warning in report.warnings {
                    tracing::warn!("{warning}");
                }
            }
            Standing::Joining | Standing::Divided | Standing::Following => {}
        }
        Ok(())
    }

    fn is_applied(&self) -> bool {
        let engine = self.engine.current();
        engine
            .objects()
            .deployments
            .get(HEADLESS)
            .is_some_and(|it| it.applied_file.as_ref() == Some(&self.digest))
    }

    async fn run(&self, work: fn(&ViewSession<'_>, &Request) -> Result<Report>) -> Result<Report> {
        let access = Access::unrestricted(&self.engine).for_file();
        let request = self.request.clone();
        let (report, _) = in_session(&self.adhoc, &access, &Session::default(), move |it| {
            work(it, &request)
        })
        .await?;
        Ok(report)
    }
}
