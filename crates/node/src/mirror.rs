//! The mirror role: a worker on the target cluster with MirrorMaker's connectors. It has no REST API.
use crate::{Error, Role, RoleFuture, service::Threads};
use config::{Properties, policy::Notice};
use connect::{Connect, catalogue::Catalogue, control::Problem, herder::State};
use connectors::mirror::{self, Flow};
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
}

impl Settings {
    /// Checks the settings of Kafka's `mm2.properties`, and returns those of each flow that is enabled.
    pub fn review(properties: &Properties) -> Result<Vec<Self>, Error> {
        let flows = mirror::flows(properties).map_err(|error| Error::ConnectStart(Box::new(error)))?;
        let review =
            |flow: Flow| Ok(Self { notices: connect::review_settings(&catalogue(), &flow.worker)?, flow });
        flows.into_iter().map(review).collect()
    }

    /// Returns the aliases of the clusters, as `SOURCE->TARGET`.
    pub fn name(&self) -> &str {
        &self.flow.name
    }

    /// Returns the alias of the target.
    pub fn target(&self) -> &str {
        &self.flow.target
    }

    /// Returns the worker's settings without effect, which the caller must show. The worker logs those of the connectors.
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
    worker: Connect,
    /// Holds the port that the worker names in its group, so that a second worker does not call another program there.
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
    Ok(Handle { flow: settings.flow.clone(), worker, _unserved: unserved, address, _threads: threads })
}

impl Handle {
    fn failure(&self, connector: &str, reason: &str) -> Error {
        Error::Serve {
            role: NAME,
            source: io::Error::other(format!("{} of {}: {reason}", connector, self.flow.name)),
        }
    }

    async fn put(&self, settings: &Properties) -> Result<(), Error> {
        let (name, deadline) = (&settings["name"], Instant::now() + TAKEOVER_TIMEOUT);
        loop {
            match self.worker.put(name, settings.clone()).await {
                Ok(_) => return Ok(()),
                Err(Problem::Invalid(reason)) => {
                    return Err(Error::ConnectStart(Box::new(connect::Error::new(reason))));
                }
                Err(problem) if Instant::now() > deadline => {
                    return Err(self.failure(name, &format!("{problem}; stop other mirrors of this flow")));
                }
                Err(_) => sleep(STATUS_INTERVAL).await,
            }
        }
    }

    async fn first_failure(&self) -> Option<Error> {
        for name in self.flow.connectors.iter().map(|settings| &settings["name"]) {
            let Ok(connector) = self.worker.connector(name).await else { continue };
            let mut statuses = connector.tasks.iter().map(|task| &task.status).chain([&connector.status]);
            if let Some(status) = statuses.find(|status| status.state == State::Failed) {
                return Some(self.failure(name, status.trace.as_deref().unwrap_or("it has failed")));
            }
        }
        None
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
            Ok(())
        })
    }

    fn failed(&mut self) -> RoleFuture<'_, Error> {
        Box::pin(async {
            loop {
                sleep(STATUS_INTERVAL).await;
                if let Some(error) = self.first_failure().await {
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
