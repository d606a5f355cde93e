//! `mainstem standby take-over`: makes a standby the active site, and says what that has cost.
use super::{
    checks::{self, POINT_TIMEOUT, POLL_INTERVAL, wait_for_point},
    controllers, handover, open,
};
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
use std::collections::BTreeSet;
use tokio::time::sleep;

const STEPS_AFTER_HANDOVER: &str = "what remains to do:
  1. Give your profile, senders of webhooks, and clients that lack them this site's addresses.
     Restart the clients with transactions.
  2. Run `mainstem doctor`.
  3. Start the old site's nodes again, unless systemd has. They become the standby.";

/// Make the site of these settings the active one.
///
/// Its nodes go on from the newest restore point. Without --planned, later writes are lost. The old
/// site stops when it sees the bucket, and becomes a standby at its next start. If the command is
/// interrupted, either the takeover or the old site goes on, and you can run the command again.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem standby take-over -c prod/standby/node-1/server.properties
  mainstem standby take-over -c prod/node-1/server.properties --planned")]
pub(crate) struct Arguments {
    #[command(flatten)]
    server: SettingsArguments,
    /// Take over from a site that still runs. That site refuses writes, and then makes its last
    /// restore point, so nothing is lost. It goes on if the standby cannot serve.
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

    let mut has_paused_writes = false;
    if ownership.site != *own {
        let interval = config.backup().mainstem_backup_interval_ms;
        let standby = checks::Standby {
            sites: &sites,
            nodes: &nodes,
            controllers: &controllers,
        };
        if arguments.planned {
            has_paused_writes =
                Box::pin(handover::run(&standby, &ownership, &newest, interval)).await?;
        } else {
            Box::pin(checks::before_unplanned(&standby, &newest, interval)).await?;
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

    // The bucket has only the last request, which may be that of another command.
    let is_whole = has_paused_writes || sites.was_handed_over(&ownership).await?;
    output::say(&match is_whole {
        true => "lost: nothing, because the old site has refused writes since before that point"
            .to_owned(),
        false => format!(
            "lost: what producers, webhooks and statements wrote to the old site after {}",
            time(point.time_ms)
        ),
    })?;

    let started = tokio::select! {
        first = wait_for_point(&sites, POINT_TIMEOUT, |it| it.owner == ownership.owner()) => first,
        never = show_failures(&sites, &nodes, &config) => never,
    };
    warn_of_nodes(&sites.reports(own, &nodes).await?, &ownership);
    let steps = match is_whole {
        true => STEPS_AFTER_HANDOVER.to_owned(),
        false => remaining_steps(&point),
    };
    steps.lines().try_for_each(output::say)?;
    if started.is_none() {
        let what = format!("the site `{own}` is the active one, but has made no restore point yet");
        return Err(Failure::new(Exit::Other, what).next_step(
            "its nodes keep trying; see their logs, and run this command again to wait",
        ));
    }
    output::say(&format!("the site `{own}` is active"))
}

/// Prints each failure of a node at once, because the platform is down until somebody mends it.
async fn show_failures(sites: &Sites, nodes: &[i32], config: &ServerConfig) -> ! {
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
