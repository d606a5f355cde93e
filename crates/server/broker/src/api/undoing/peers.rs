//! Sends the requests of one command to the brokers and to the controller.
use super::replica;
use crate::{api::services::Services, cluster::other_brokers::OtherBrokers};
use base::NodeId;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{task::JoinSet, time::Instant};
use transport::Purpose;
use undo::{
    Error, UndoRequest,
    messages::{Call, Inquiry, KeptLog, Proposal, Removal, Reply},
};

/// How long a command waits for brokers. A dead one is fenced before, and a client gives up later.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(18);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(6);
const BACKOFF: Duration = Duration::from_millis(200);

pub(super) struct Peers {
    pub(super) services: Arc<Services>,
    /// These requests can wait, so they have their own connections.
    brokers: Arc<OtherBrokers>,
    deadline: Instant,
}

/// The replies of all live brokers.
#[derive(Default)]
pub(super) struct Reports {
    pub(super) logs: Vec<KeptLog>,
    pub(super) removals: Vec<Removal>,
    pub(super) failures: BTreeMap<NodeId, Error>,
}

impl Peers {
    pub(super) fn new(services: &Arc<Services>) -> Self {
        Self {
            services: services.clone(),
            brokers: Arc::new(OtherBrokers::with_timeout(
                services.node.clone(),
                REQUEST_TIMEOUT,
            )),
            deadline: Instant::now() + COMMAND_TIMEOUT,
        }
    }

    pub(super) async fn propose(&self, proposal: Proposal) -> Result<Reply, Error> {
        let request = UndoRequest::new(Call::Controller(proposal));
        match Box::pin(self.services.controller.send(Purpose::Control, request)).await {
            Ok(committed) => committed.reply.0,
            Err(error) => Err(Error::refused(error.code(), error.to_string())),
        }
    }

    /// Asks until every live broker has replied.
    pub(super) async fn ask_all(&self, inquiry: Inquiry) -> Result<Reports, Error> {
        loop {
            let mut reports = self.ask_once(&inquiry).await;
            match reports.failures.pop_first() {
                None => return Ok(reports),
                Some((_, Error::NotReady { .. })) if Instant::now() < self.deadline => {
                    tokio::time::sleep(BACKOFF).await;
                }
                Some((_, error)) => return Err(error),
            }
        }
    }

    pub(super) async fn ask_once(&self, inquiry: &Inquiry) -> Reports {
        let mut pending = JoinSet::new();
        for broker in self.services.node.image().live_brokers() {
            let id = broker.id;
            let reply = ask(
                self.services.clone(),
                self.brokers.clone(),
                id,
                inquiry.clone(),
            );
            pending.spawn(Box::pin(async move { (id, reply.await) }));
        }

        let mut reports = Reports::default();
        for (id, reply) in pending.join_all().await {
            match reply {
                Ok(Reply::Logs(logs)) => reports.logs.extend(logs),
                Ok(Reply::Removals(removals)) => reports.removals.extend(removals),
                Ok(_) => {}
                Err(error) => drop(reports.failures.insert(id, error)),
            }
        }
        reports
    }
}

async fn ask(
    services: Arc<Services>,
    brokers: Arc<OtherBrokers>,
    broker: NodeId,
    inquiry: Inquiry,
) -> Result<Reply, Error> {
    if broker == services.node.node_id {
        return replica::answer(&services, &inquiry).await;
    }
    match brokers
        .send(broker, &UndoRequest::new(Call::Replica(inquiry)))
        .await
    {
        Ok(response) => response.0,
        Err(error) => Err(Error::NotReady {
            broker: broker.0,
            reason: error.to_string(),
        }),
    }
}
