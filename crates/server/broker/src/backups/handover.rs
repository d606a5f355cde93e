//! The active site's part in a planned takeover (see `backup::standby`).
//!
//! The coordinator of restore points finds the request, makes all brokers refuse writes, and then
//! makes the last point. Each broker waits for the decision in the bucket by itself, so the pause
//! neither ends with the coordinator nor outlasts the command.
use super::{messages, messages::BACKUP_REQUEST, status::Status};
use crate::{
    cluster::other_brokers::OtherBrokers, context::NodeContext, partitions::topics::Topics,
};
use backup::{
    Error, on_demand,
    standby::{HandoverDecision, HandoverRequest, HandoverResponse, MAX_PAUSE, Objection, Sites},
};
use base::CollectOrdered;
use parking_lot::Mutex;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::time::sleep;

/// How often the coordinator looks for a request. Nothing pauses before it has found one.
const IDLE_INTERVAL: Duration = Duration::from_secs(4);
const BUSY_INTERVAL: Duration = Duration::from_millis(200);
/// A command that has not renewed its request for so long has ended.
const MAX_SILENCE: Duration = Duration::from_secs(10);
/// Follows [`BACKUP_REQUEST`] in the key with which the coordinator pauses a broker.
const PAUSE: &str = "pause ";

pub(super) struct Handover {
    pub node: Arc<NodeContext>,
    pub topics: Arc<Topics>,
    pub sites: Sites,
    pub status: Arc<Mutex<Status>>,
}

/// Refuses writes from the start, if the other brokers do. To be called before any listener opens.
pub(super) async fn join_pause(node: &NodeContext, sites: &Sites) -> Result<(), Error> {
    let Some(request) = request_for(node, sites).await? else {
        return Ok(());
    };
    let has_begun = sites.handover_response(request.id).await?.is_some();
    if has_begun && sites.decision(request.id).await? != Some(HandoverDecision::Cancel) {
        node.writes.close(request.id);
    }
    Ok(())
}

/// Returns the id of the handover, if this key is the coordinator's command to pause.
pub(super) fn parse_pause(key: &str) -> Option<u64> {
    let id = key.strip_prefix(BACKUP_REQUEST)?.strip_prefix(PAUSE)?;
    id.parse().ok()
}

/// Refuses writes from now on. Succeeds once all earlier ones are committed, also those with
/// `acks=1`, because a point has only what is committed.
pub(super) fn pause(node: &NodeContext, topics: &Topics, id: u64) -> messages::Response {
    if !node.writes.close(id) {
        return Err("it pauses for another takeover".to_owned());
    }
    if node.writes.is_busy() {
        return Err("a write is under way".to_owned());
    }

    let topics = topics.load();
    let mut led = topics.iter().flat_map(|topic| topic.partitions.values());
    match led.find(|it| it.high_watermark() < it.log.log_end_offset()) {
        Some(partition) => Err(format!(
            "{} has records that too few replicas have",
            partition.log.partition()
        )),
        None => Ok(String::new()),
    }
}

/// Returns the last request, if it is for this cluster.
async fn request_for(node: &NodeContext, sites: &Sites) -> Result<Option<HandoverRequest>, Error> {
    let request = sites.handover_request().await?;
    Ok(request.filter(|request| request.owner == owner(node)))
}

fn owner(node: &NodeContext) -> String {
    let image = node.image();
    image.restore().map_or("", |it| it.name).to_owned()
}

impl Handover {
    /// Runs until it is aborted.
    pub(super) async fn run(self) {
        let mut handled = None;
        loop {
            tokio::select! {
                biased;
                id = self.node.writes.closed() => Box::pin(self.stay_paused(id)).await,
                () = sleep(IDLE_INTERVAL) => {}
            }

            // The failed points name an outage of the bucket.
            if self.is_coordinator()
                && let Ok(Some(request)) = request_for(&self.node, &self.sites).await
                && handled != Some(request.id)
                && Box::pin(self.accept(&request)).await.is_ok()
            {
                handled = Some(request.id);
            }
        }
    }

    fn is_coordinator(&self) -> bool {
        messages::coordinator(&self.node.image()) == Some(self.node.node_id)
    }

    /// Begins the pause, if the command still runs and the standby could serve.
    async fn accept(&self, request: &HandoverRequest) -> Result<(), Error> {
        if self.sites.decision(request.id).await?.is_some() {
            return Ok(());
        }

        let seen_at = Instant::now();
        while self.sites.handover_request().await?.as_ref() == Some(request) {
            if seen_at.elapsed() > MAX_SILENCE {
                return Ok(());
            }
            sleep(BUSY_INTERVAL).await;
        }

        if let Some(reason) = self.objection(&request.site).await? {
            let refusal = HandoverResponse::Refused(reason);
            return self.sites.respond(request.id, &refusal).await;
        }

        // This also proves that the pause can be ended, which needs a write to the bucket.
        let response = HandoverResponse::Waiting("the brokers have not paused yet".to_owned());
        self.sites.respond(request.id, &response).await?;
        self.node.writes.close(request.id);
        Ok(())
    }

    /// Says why a node of the site could not serve what this cluster has.
    async fn objection(&self, site: &str) -> Result<Option<String>, Error> {
        let brokers: Vec<_> = self.node.image().brokers().map(|it| it.id.0).collect();
        let active = self.node.parts.readiness();
        for (node, report) in self.sites.reports(site, &brokers).await? {
            for objection in report.objections(Some(&active), self.node.now_ms()) {
                if let Objection::Unfit(why) = objection {
                    return Ok(Some(format!("node {node} of the site `{site}` {why}")));
                }
            }
        }
        Ok(None)
    }

    /// Returns when writes go on.
    async fn stay_paused(&self, id: u64) {
        tracing::warn!("this broker refuses writes, because another site is about to take over");
        let decision = tokio::select! {
            decision = self.wait_for_decision(id) => decision,
            never = self.prepare_last_point(id) => never,
        };

        match decision {
            HandoverDecision::Cancel => {
                self.node.writes.open();
                tracing::warn!("the takeover was given up, and this broker takes writes again");
            }
            HandoverDecision::TakeOver(site) => match self.complete_takeover(site).await {},
        }
    }

    /// Without the bucket, it cannot know whether the other site serves, and so goes on waiting.
    async fn wait_for_decision(&self, id: u64) -> HandoverDecision {
        let paused_at = Instant::now();
        let mut renewed_at = paused_at;
        let mut renewals = 0;
        loop {
            let is_over =
                renewed_at.elapsed() > MAX_SILENCE || paused_at.elapsed() > MAX_PAUSE + MAX_SILENCE;
            let decision = match is_over {
                true => self.sites.decide(id, HandoverDecision::Cancel).await.ok(),
                false => self.sites.decision(id).await.ok().flatten(),
            };
            if let Some(decision) = decision {
                return decision;
            }

            sleep(BUSY_INTERVAL).await;
            if let Ok(Some(request)) = self.sites.handover_request().await
                && request.id == id
                && std::mem::replace(&mut renewals, request.renewals) != request.renewals
            {
                renewed_at = Instant::now();
            }
        }
    }

    /// Does the coordinator's work whenever this broker is that.
    async fn prepare_last_point(&self, id: u64) -> ! {
        let others = OtherBrokers::new(self.node.clone());
        let mut demand = on_demand::Request::Start;
        let mut written = None;
        loop {
            if self.is_coordinator() {
                // Brokers that start or come back meanwhile must pause too.
                let response = match self.pause_all(&others, id).await {
                    Ok(()) => self.demand_point(&mut demand),
                    Err(why) => {
                        demand = on_demand::Request::Start;
                        HandoverResponse::Waiting(why)
                    }
                };
                if written.as_ref() != Some(&response)
                    && self.sites.respond(id, &response).await.is_ok()
                {
                    written = Some(response);
                }
            } else {
                demand = on_demand::Request::Start;
            }
            sleep(BUSY_INTERVAL).await;
        }
    }

    async fn pause_all(&self, others: &OtherBrokers, id: u64) -> Result<(), String> {
        let me = self.node.node_id;
        let mut brokers: Vec<_> = self.node.image().live_brokers().map(|it| it.id).collect();
        brokers.retain(|broker| *broker != me);

        let key = format!("{BACKUP_REQUEST}{PAUSE}{id}");
        let requests = brokers.iter().map(|it| (*it, messages::to_wire(*it, &key)));
        let responses = others.request_each(requests.collect_map()).await;

        pause(&self.node, &self.topics, id).map_err(|why| format!("broker {me}: {why}"))?;
        for broker in brokers {
            let response = responses.get(&broker).map(messages::from_wire);
            let response = response.unwrap_or_else(|| Err("it does not respond".to_owned()));
            response.map_err(|why| format!("broker {broker}: {why}"))?;
        }
        Ok(())
    }

    /// Asks for a point that begins after the first of these calls.
    fn demand_point(&self, demand: &mut on_demand::Request) -> HandoverResponse {
        let response = self.status.lock().demand_point(*demand, Instant::now());
        match response {
            on_demand::Response::Written { number, lacks } if lacks.is_empty() => {
                HandoverResponse::Ready(number)
            }
            on_demand::Response::Written { lacks, .. } => HandoverResponse::Refused(lacks),
            on_demand::Response::Waiting { since_ms, failure } => {
                *demand = on_demand::Request::Poll { since_ms };
                HandoverResponse::Waiting(match failure.as_str() {
                    "" => "the last restore point is not written yet".to_owned(),
                    _ => failure,
                })
            }
        }
    }

    /// Names the new site in the bucket, in case the command has ended right after its decision.
    /// This node stops when it finds that.
    async fn complete_takeover(&self, site: String) -> ! {
        let successor = Sites {
            own: site,
            ..self.sites.clone()
        };
        loop {
            sleep(IDLE_INTERVAL).await;
            if let Ok(ownership) = successor.ownership().await
                && ownership.owner() == owner(&self.node)
                && let Err(error) = successor.take_over(&ownership).await
            {
                tracing::warn!(%error, "the takeover is decided, but the bucket does not say so yet");
            }
        }
    }
}
