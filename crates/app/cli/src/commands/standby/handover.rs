//! The command's part in a planned takeover (see `backup::standby`): it has the active site pause,
//! and decides only when the standby has that site's last point.
use super::checks::{self, POINT_TIMEOUT, POLL_INTERVAL, Standby, wait_for_point};
use crate::{
    failure::{Exit, Failure},
    output,
};
use backup::{
    Point,
    standby::{HandoverDecision, HandoverRequest, HandoverResponse, MAX_PAUSE, Ownership, Sites},
};
use std::time::Duration;
use tokio::time::{sleep, timeout};

const MEND_ACTIVE: &str = "mend the active site; or stop it, and take over without --planned";
const MEND_STANDBY: &str =
    "mend that, and wait until `mainstem doctor` finds no problem with the standby";

/// Why the active site must go on, and what to do.
struct Obstacle {
    what: String,
    next_step: &'static str,
}

impl Obstacle {
    fn new(what: impl Into<String>, next_step: &'static str) -> Self {
        Self {
            what: what.into(),
            next_step,
        }
    }

    fn into_failure(self) -> Failure {
        let what = format!(
            "{}; nothing was changed, and the active site goes on",
            self.what
        );
        Failure::new(Exit::Other, what).next_step(self.next_step)
    }
}

/// Returns when the old site may be fenced, and says whether that site refuses writes.
pub(super) async fn run(
    standby: &Standby<'_>,
    ownership: &Ownership,
    newest: &Point,
    interval: Duration,
) -> Result<bool, Failure> {
    let sites = standby.sites;
    let nodes: Vec<i32> = standby.following_nodes().await?.into_keys().collect();

    // Writes must not pause while a standby downloads its backlog.
    let late = Obstacle::new("the standby has not caught up", MEND_STANDBY);
    let caught_up = timeout(POINT_TIMEOUT, wait_for_standby(standby, &nodes, newest)).await;
    caught_up
        .unwrap_or(Err(late))
        .map_err(Obstacle::into_failure)?;

    if !sites.can_hand_over(newest).await? {
        note!(
            "warning: the active site has brokers of 0.4.0 or earlier, which cannot refuse writes; \
             what they take from now on can be lost"
        );
        wait_for_last_writes(sites, newest, interval).await?;
        return Ok(false);
    }

    let request = HandoverRequest::new(&sites.own, ownership);
    sites.request_handover(&request).await?;
    note!("asking the active site to refuse writes, and to make its last restore point");

    let mut awaited = Obstacle::new("the active site does not respond", MEND_ACTIVE);
    let prepared = tokio::select! {
        prepared = timeout(MAX_PAUSE, prepare(standby, &nodes, request.id, &mut awaited)) => prepared,
        never = keep_renewing(sites, request.clone()) => never,
    };
    if let Err(obstacle) = prepared.unwrap_or(Err(awaited)) {
        // If this fails, the active site cancels by itself.
        let _ = sites.decide(request.id, HandoverDecision::Cancel).await;
        if let Ok(present) = sites.ownership().await
            && present.owner() != ownership.owner()
        {
            let what = "another command has taken over meanwhile";
            return Err(Failure::new(Exit::Other, what)
                .next_step("`mainstem standby status` shows the active site"));
        }
        return Err(obstacle.into_failure());
    }

    let wanted = HandoverDecision::TakeOver(sites.own.clone());
    match sites.decide(request.id, wanted).await? {
        HandoverDecision::TakeOver(_) => Ok(true),
        HandoverDecision::Cancel => {
            let what = "the active site has stopped waiting for this command";
            Err(Obstacle::new(what, "run it again").into_failure())
        }
    }
}

/// Waits until the standby has the last point. `awaited` always says what is still missing.
async fn prepare(
    standby: &Standby<'_>,
    nodes: &[i32],
    id: u64,
    awaited: &mut Obstacle,
) -> Result<(), Obstacle> {
    let sites = standby.sites;
    let last = loop {
        sleep(POLL_INTERVAL / 2).await;
        match sites.handover_response(id).await {
            Ok(Some(HandoverResponse::Ready(number))) => {
                if let Ok(point) = sites.repository.point(number).await {
                    break point;
                }
            }
            Ok(Some(HandoverResponse::Waiting(what))) => {
                let what = format!("the active site has made no last restore point: {what}");
                *awaited = Obstacle::new(what, MEND_ACTIVE);
            }
            Ok(Some(HandoverResponse::Refused(why))) => {
                return Err(Obstacle::new(why, MEND_STANDBY));
            }
            Ok(None) | Err(_) => {}
        }
    };

    *awaited = Obstacle::new(
        "the standby has not applied the last restore point",
        MEND_STANDBY,
    );
    wait_for_standby(standby, nodes, &last).await
}

/// Waits until these nodes have a point. Fails as soon as one could not serve.
async fn wait_for_standby(
    standby: &Standby<'_>,
    nodes: &[i32],
    point: &Point,
) -> Result<(), Obstacle> {
    loop {
        if let Ok(mut reports) = standby.reports().await {
            reports.retain(|node, _| nodes.contains(node));
            if let Some(reason) = checks::unfit_nodes(&reports).into_iter().next() {
                let what = format!("the standby could not serve, because its {reason}");
                return Err(Obstacle::new(what, MEND_STANDBY));
            }

            let mut reports = reports.values();
            if reports
                .all(|it| it.point_ms >= Some(point.time_ms) && checks::obstacle(it).is_none())
            {
                return Ok(());
            }
        }
        sleep(POLL_INTERVAL / 2).await;
    }
}

/// Shows the active site that this command still runs.
async fn keep_renewing(sites: &Sites, mut request: HandoverRequest) -> ! {
    loop {
        sleep(POLL_INTERVAL).await;
        request.renewals += 1;
        // After too many failures, the active site goes on, and the decision shows that.
        let _ = sites.request_handover(&request).await;
    }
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
        Some(problem) => Err(Obstacle::new(problem, MEND_ACTIVE).into_failure()),
    }
}
