//! `mainstem standby take-over`: makes a standby the active site, and says what that has cost.
use super::{controllers, open};
use crate::{
    commands::backup::{SettingsArguments, describe, time},
    failure::{Exit, Failure},
    output,
};
use backup::{
    Point,
    standby::{Ownership, SiteReport, Sites},
};
use clap::Args;
use config::ServerConfig;
use host::{Host, clock::now_ms};
use std::{collections::BTreeSet, convert::Infallible, time::Duration};
use tokio::time::{Instant, sleep, timeout};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A site counts as lost when its next point is overdue by this much.
const MAX_LATENESS: Duration = Duration::from_secs(6);
/// How long the command waits for the next report of a node.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the command waits for the points of a site that should run.
const POINT_TIMEOUT: Duration = Duration::from_secs(180);

/// Make the site of these settings the active one.
///
/// Its nodes go on from the newest restore point, and later writes are lost. The old site stops
/// when it sees the bucket, and becomes a standby at its next start. If the command is interrupted,
/// the takeover goes on, and you can run the command again.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem standby take-over -c prod/standby/node-1/server.properties
  mainstem standby take-over -c prod/node-1/server.properties --planned")]
pub(crate) struct Arguments {
    #[command(flatten)]
    server: SettingsArguments,
    /// Take over from a site that still runs. It first waits for a restore point with all that was
    /// written before this command.
    #[arg(long)]
    planned: bool,
}

pub(super) async fn run(arguments: &Arguments) -> Result<(), Failure> {
    let config = arguments.server.settings()?;
    let sites = open(&config)?;
    sites.check_cluster(&Host::default(), &config).await?;
    let own = &sites.own;
    let mut ownership = sites.ownership().await?;
    let newest = sites.repository.point_at(None).await?;
    let controllers = controllers(&config);
    let nodes = [sites.brokers_of(&newest).await?, controllers.clone()].concat();

    if ownership.site != *own {
        check_nodes(own, &fresh_reports(&sites, &nodes).await?, &controllers)?;
        let interval = config.backup().mainstem_backup_interval_ms;
        if arguments.planned {
            wait_for_last_writes(&sites, &newest, interval).await?;
        } else {
            check_is_lost(&sites, &newest, interval).await?;
        }
        ownership = sites.take_over(&ownership).await?;
    } else if ownership.is_takeover() {
        note!("the site `{own}` has taken over before; this is the report of that takeover");
    } else {
        return Err(
            Failure::new(Exit::Usage, format!("the site `{own}` is the active one"))
                .next_step("use -c with the settings of a node of the standby"),
        );
    }

    let point = sites.point_of(&ownership).await?;
    output::say(&format!(
        "the site `{own}` takes over at {}",
        describe(&point)
    ))?;
    output::say(&format!(
        "lost: what producers, webhooks and statements wrote to the old site after {}",
        time(point.time_ms)
    ))?;

    let started = tokio::select! {
        first = wait_for_point(&sites, POINT_TIMEOUT, |it| it.owner == ownership.owner()) => first,
        never = show_failures(&sites, &nodes, &config) => match never {},
    };
    warn_of_nodes(&sites.reports(own, &nodes).await?, &ownership);
    remaining_steps(&point).lines().try_for_each(output::say)?;
    if started.is_none() {
        let what = format!("the site `{own}` is the active one, but has made no restore point yet");
        return Err(Failure::new(Exit::Other, what).next_step(
            "its nodes keep trying; see their logs, and run this command again to wait",
        ));
    }
    output::say(&format!("the site `{own}` is active"))
}

/// Waits for a new report of each node, because one that has just died still has a recent one.
async fn fresh_reports(sites: &Sites, nodes: &[i32]) -> Result<SiteReport, Failure> {
    let earlier = sites.reports(&sites.own, nodes).await?;
    let deadline = Instant::now() + REPORT_TIMEOUT;
    loop {
        sleep(POLL_INTERVAL).await;
        let mut reports = sites.reports(&sites.own, nodes).await?;

        let mut is_any_silent = false;
        for (node, report) in &mut reports {
            if report.written_ms == earlier[node].written_ms && report.obstacle(now_ms()).is_none()
            {
                report.failure = Some("it has stopped reporting".to_owned());
                is_any_silent = true;
            }
        }
        if !is_any_silent || Instant::now() >= deadline {
            return Ok(reports);
        }
    }
}

/// Refuses to fence the old site for one that could not start.
fn check_nodes(site: &str, reports: &SiteReport, controllers: &[i32]) -> Result<(), Failure> {
    let mut ready = 0;
    for (node, report) in reports {
        match report.obstacle(now_ms()) {
            Some(obstacle) => {
                note!("warning: node {node} {obstacle}; some partitions may have to wait for it")
            }
            None => ready += usize::from(controllers.contains(node)),
        }
    }
    if ready > controllers.len() / 2 {
        return Ok(());
    }

    let what = format!(
        "only {ready} of {} controllers of the site `{site}` can take over, so nothing was changed",
        controllers.len()
    );
    Err(Failure::new(Exit::Other, what).next_step(
        "start its nodes; if the newest point is damaged, use `mainstem restore --adopt`",
    ))
}

/// Refuses to drop the writes of a site that still makes points, or tries to.
async fn check_is_lost(sites: &Sites, newest: &Point, interval: Duration) -> Result<(), Failure> {
    let stamp_ms = sites.last_stamp_ms().await?;
    let silence_ms = now_ms() - newest.time_ms.max(stamp_ms);
    let silence = Duration::from_millis(silence_ms.try_into().unwrap_or(0));
    let until_overdue = (interval + MAX_LATENESS).saturating_sub(silence);

    let next = wait_for_point(sites, until_overdue, |it| it.number > newest.number).await;
    let next_step = if next.is_some() {
        "stop the programs that write to it, and add --planned"
    } else if sites.last_stamp_ms().await? > stamp_ms {
        "it makes no restore points; run `mainstem doctor` there, or stop its nodes"
    } else {
        return Ok(());
    };
    let what = "the active site still runs, so nothing was changed";
    Err(Failure::new(Exit::Usage, what).next_step(next_step))
}

async fn wait_for_last_writes(
    sites: &Sites,
    newest: &Point,
    interval: Duration,
) -> Result<(), Failure> {
    note!("waiting for a restore point of the active site; `mainstem doctor` explains a delay");

    // The next point may have begun before this command.
    let limit = interval.saturating_mul(2) + POINT_TIMEOUT;
    let problem = match wait_for_point(sites, limit, |it| it.number > newest.number + 1).await {
        Some(point) => point.describe_lacks(),
        None => Some("the active site makes no restore point".to_owned()),
    };

    match problem {
        None => output::say("the bucket has all that was written before this command"),
        Some(problem) => Err(
            Failure::new(Exit::Other, format!("{problem}; nothing was changed"))
                .next_step("mend the active site; or stop it, and take over without --planned"),
        ),
    }
}

/// Returns the newest point once it is a wanted one. Failed requests are repeated until the limit.
async fn wait_for_point(
    sites: &Sites,
    limit: Duration,
    is_wanted: impl Fn(&Point) -> bool,
) -> Option<Point> {
    let polling = async {
        loop {
            match sites.repository.point_at(None).await {
                Ok(point) if is_wanted(&point) => return point,
                _ => sleep(POLL_INTERVAL).await,
            }
        }
    };
    timeout(limit, polling).await.ok()
}

/// Prints each failure of a node at once, because the platform is down until somebody mends it.
async fn show_failures(sites: &Sites, nodes: &[i32], config: &ServerConfig) -> Infallible {
    let url = config.backup().mainstem_backup_url.unwrap_or_default();
    let advice = if url.starts_with("file:") {
        "; if you are not the nodes' user, give them the bucket's new files with `chown -R`"
    } else {
        ""
    };

    let mut shown = BTreeSet::new();
    loop {
        sleep(POLL_INTERVAL).await;
        for (node, report) in sites.reports(&sites.own, nodes).await.unwrap_or_default() {
            if let Some(failure) = report.failure
                && shown.insert((node, failure.clone()))
            {
                note!("warning: node {node} keeps trying: {failure}{advice}");
            }
        }
    }
}

fn warn_of_nodes(reports: &SiteReport, ownership: &Ownership) {
    let mut warnings = BTreeSet::new();
    for (node, report) in reports {
        if report.takeover.as_deref() == Some(ownership.owner()) {
            warnings.extend(report.warnings.iter().cloned());
        } else {
            let obstacle = report.obstacle(now_ms());
            let state = obstacle.as_deref().unwrap_or("has not finished");
            warnings.insert(format!("node {node} {state}; it can join later"));
        }
    }

    for warning in warnings {
        note!("warning: {warning}");
    }
}

fn remaining_steps(point: &Point) -> String {
    format!(
        "what remains to do:
  1. Switch off the old site's machines if they run and cannot reach the bucket.
  2. Give clients, senders of webhooks and your profile this site's addresses. Restart the clients.
  3. Repeat the writes, and the changes of users and ACLs, from after {}.
     Database sources read theirs again by themselves. Groups and sinks can repeat records.
  4. Run `mainstem doctor`. It names each source, view and sink that needs a decision.
  5. Start or install the old site's machines again. They become the standby.",
        time(point.time_ms)
    )
}
