//! The mirror role: a worker on the target cluster with MirrorMaker's connectors. It has no REST
//! API.
use crate::{Error, Role, RoleFuture, service::Threads};
use config::{Properties, policy::Notice};
use connect::{
    Connect,
    catalogue::Catalogue,
    control::{Problem, State},
};
pub use connect_api::Error as FlowError;
use connect_api::status::{Trace, loss_trace};
use connectors::mirror::{self, Flow};
pub use connectors::mirror::{Area, Comparison, Finding, OffsetMirror, Severity, Standby};
use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    time::Duration,
};
use tokio::{
    net::TcpSocket,
    time::{Instant, sleep},
};

/// The name of the role in messages.
pub const NAME: &str = "the mirror";
/// Longer than the session of a worker that was killed, which leads the group until then.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(90);
const STATUS_INTERVAL: Duration = Duration::from_secs(1);

/// The settings of one flow, from a source cluster to a target.
#[derive(Debug)]
pub struct Settings {
    flow: Flow,
    notices: Vec<Notice>,
    accepts_loss: bool,
}

impl Settings {
    /// Checks the settings of Kafka's `mm2.properties`, and returns those of each flow that is
    /// enabled.
    pub fn review(properties: &Properties) -> Result<Vec<Self>, Error> {
        let flows =
            mirror::flows(properties).map_err(|error| Error::ConnectStart(Box::new(error)))?;
        let review = |flow: Flow| {
            Ok(Self {
                notices: connect::review_settings(&catalogue(), &flow.worker)?,
                flow,
                accepts_loss: false,
            })
        };
        flows.into_iter().map(review).collect()
    }

    /// Returns the aliases of the clusters, as `SOURCE->TARGET`.
    pub fn name(&self) -> &str {
        &self.flow.name
    }

    /// Makes the flow go on behind the gap that has stopped it before. A new gap still stops it.
    pub fn accept_loss(&mut self) {
        self.accepts_loss = true;
    }

    /// Connects to both clusters, in order to compare them.
    pub async fn comparison(&self) -> Result<Comparison, connect::Error> {
        Box::pin(Comparison::connect(self.resolved()?)).await
    }

    /// Returns the flow with the values of its references to config providers.
    pub fn resolved(&self) -> Result<Flow, connect::Error> {
        let mut flow = self.flow.clone();
        for settings in flow.connectors.iter_mut().chain([&mut flow.worker]) {
            *settings = connect::resolve_references(&self.flow.worker, settings)?;
        }
        Ok(flow)
    }

    /// Returns the alias of the target.
    pub fn target(&self) -> &str {
        &self.flow.target
    }

    /// Returns the worker's settings without effect, which the caller must show. The worker logs
    /// those of the connectors.
    pub fn notices(&self) -> &[Notice] {
        &self.notices
    }
}

fn catalogue() -> Catalogue {
    Catalogue::new(mirror::plugins().to_vec())
}

/// A running flow. Nobody can ask it for its status, so it fails when a connector or a task does.
#[derive(Debug)]
pub struct Handle {
    flow: Flow,
    accepts_loss: bool,
    /// What was accepted at the start. The status still shows it until the task has started again.
    accepted: Vec<String>,
    worker: Connect,
    /// Holds the port that the worker names in its group, so that a second worker does not call
    /// another program there.
    _unserved: TcpSocket,
    address: SocketAddr,
    _threads: Threads,
}

/// Starts the worker of a flow. [`Role::ready`] creates its connectors.
pub fn start(settings: &Settings) -> Result<Handle, Error> {
    let threads = Threads::start(NAME, "mirror", None)?;
    let reserve = || {
        let socket = TcpSocket::new_v4()?;
        socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
        Ok((socket.local_addr()?, socket))
    };
    let (address, unserved) = reserve().map_err(|source| Error::Runtime { role: NAME, source })?;
    let mut properties = settings.flow.worker.clone();
    properties.insert("listeners".to_owned(), format!("http://{address}"));

    let worker = {
        let _context = threads.enter();
        let started = Connect::start_without_notices(catalogue(), &properties);
        started.map_err(|error| Error::ConnectStart(Box::new(error)))?
    };
    Ok(Handle {
        flow: settings.flow.clone(),
        accepts_loss: settings.accepts_loss,
        accepted: Vec::new(),
        worker,
        _unserved: unserved,
        address,
        _threads: threads,
    })
}

impl Handle {
    fn failure(&self, connector: &str, reason: &str) -> Error {
        Error::Serve {
            role: NAME,
            source: io::Error::other(format!("{} of {}: {reason}", connector, self.flow.name)),
        }
    }

    async fn put(&self, settings: &Properties) -> Result<(), Error> {
        let name = &settings["name"];
        let deadline = Instant::now() + TAKEOVER_TIMEOUT;
        loop {
            match self.worker.put(name, settings.clone()).await {
                Ok(_) => return Ok(()),
                Err(Problem::Invalid(reason)) => {
                    return Err(Error::ConnectStart(Box::new(connect::Error::new(reason))));
                }
                Err(problem) if Instant::now() > deadline => {
                    return Err(
                        self.failure(name, &format!("{problem}; stop other mirrors of this flow"))
                    );
                }
                Err(_) => sleep(STATUS_INTERVAL).await,
            }
        }
    }

    async fn accept_loss(&self, name: &str) -> Result<Vec<String>, Error> {
        match self.worker.accept_loss(name).await {
            Err(Problem::Invalid(_)) => Ok(Vec::new()),
            accepted => accepted.map_err(|problem| self.failure(name, &problem.to_string())),
        }
    }

    async fn first_failure(&self, ignored: &[String]) -> Option<Error> {
        let own_id = self.address.to_string();
        for name in self
            .flow
            .connectors
            .iter()
            .map(|settings| &settings["name"])
        {
            let Ok(connector) = self.worker.connector(name).await else {
                continue;
            };
            for status in connector
                .tasks
                .iter()
                .map(|task| &task.status)
                .chain([&connector.status])
            {
                let trace = status.trace.as_deref().unwrap_or("it has failed");
                let is_current = status.worker_id.as_ref().is_none_or(|id| *id == own_id)
                    && !ignored.iter().any(|loss| trace.contains(loss));
                if status.state == State::Failed && is_current {
                    return Some(self.failure(name, &for_command(trace)));
                }
            }
        }
        None
    }
}

/// Adapts the advice in a status to a process that ends, and that has no REST API.
fn for_command(trace: &str) -> String {
    let (error, _) = Trace(trace).split_restart();
    match Trace(error).loss() {
        Some(loss) => loss_trace(loss, "the mirror with --accept-loss"),
        None => error.to_owned(),
    }
}

impl Role for Handle {
    fn address(&self) -> SocketAddr {
        self.address
    }

    fn ready(&mut self) -> RoleFuture<'_, Result<(), Error>> {
        Box::pin(async {
            self.worker.ready().await;
            for settings in &self.flow.connectors {
                self.put(settings).await?;
            }
            if self.accepts_loss {
                self.accepted = self.accept_loss(&self.flow.connectors[0]["name"]).await?;
            }
            Ok(())
        })
    }

    fn failed(&mut self) -> RoleFuture<'_, Error> {
        Box::pin(async {
            let restarted = Instant::now() + TAKEOVER_TIMEOUT;
            loop {
                sleep(STATUS_INTERVAL).await;
                let ignored = if Instant::now() < restarted {
                    &self.accepted[..]
                } else {
                    &[]
                };
                if let Some(error) = self.first_failure(ignored).await {
                    return error;
                }
            }
        })
    }

    fn stop(self: Box<Self>) -> RoleFuture<'static, Result<(), Error>> {
        Box::pin(async move {
            self.worker.stop().await;
            drop(self);
            Ok(())
        })
    }
}
