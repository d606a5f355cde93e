//! Runs a topology on a cluster.

use super::{
    handle::Handle,
    queries::LocalStore,
    supervisor::{self, Ending},
};
use crate::{
    instance::{config::Config, failures, health::Status, settings::Settings},
    model::{error::Error, ids::Host, record::Datum, serde::Serde},
    processing::topology::Topology,
};
use std::{fmt, future::Future, ops::Deref};

/// An instance of an application: it shares the work with all others that have the same id.
///
/// Instances can be started and stopped at any time. When one dies, the others take over its tasks.
///
/// It has threads of its own, so a topology that computes for long does not hold up the rest of the
/// program. It has all methods of a [`Handle`]; [`handle`](Self::handle) returns one for other
/// parts of the program.
///
/// ```no_run
/// use mainstem_streams::{Application, Config, prelude::*, serde::Str, shutdown_signal};
///
/// # async fn run() -> Result<(), Box<dyn std::error::Error>> {
/// let builder = StreamsBuilder::new();
/// builder.stream("in", Consumed::with(Str, Str)).map_values(|_, text| text.to_uppercase()).to("out", Produced::with(Str, Str));
///
/// let application = Application::start(&builder.build()?, Config::new("shouting", "localhost:9092")?).await?;
/// application.run_until(shutdown_signal()).await?;
/// # Ok(())
/// # }
/// ```
pub struct Application {
    handle: Handle,
    ending: Ending,
}

impl Application {
    /// Starts an instance. Its own topics are created if they do not exist.
    ///
    /// Fails if the cluster cannot be reached, or if its topics do not fit the topology.
    pub async fn start(topology: &Topology, config: Config) -> Result<Self, Error> {
        Self::start_with(topology, Settings::new(config)).await
    }

    /// As [`start`](Self::start), with settings that were given as text.
    pub async fn start_with(topology: &Topology, settings: Settings) -> Result<Self, Error> {
        let (instance, ending) = supervisor::start(topology.clone(), settings).await?;
        let handle = Handle::new(instance);
        Ok(Self { handle, ending })
    }

    /// Returns a handle, with which other parts of the program observe and control this instance.
    pub fn handle(&self) -> Handle {
        self.handle.clone()
    }

    /// Works until `end` is there, and stops then. Returns earlier if the application fails, or if
    /// a handle stops it.
    pub async fn run_until(mut self, end: impl Future) -> Result<(), Error> {
        tokio::select! {
            outcome = &mut self.ending => return failures::finished(outcome),
            _ = end => {}
        }
        self.stop().await
    }

    /// Commits what was processed, and leaves the group. The other instances take over.
    ///
    /// See [`Settings::stop_timeout`] for how long it takes at most.
    pub async fn stop(self) -> Result<(), Error> {
        self.handle.shared.lifecycle.request_stop();
        failures::finished(self.ending.await)
    }

    /// What the application does at present. [`Handle::health`] tells more.
    pub fn status(&self) -> Status {
        self.handle.status()
    }

    /// Waits until this instance has all tasks that it is to have, with their state. It does not
    /// wait for an application that has failed: [`run_until`](Self::run_until) tells why.
    pub async fn running(&self) {
        self.handle.running().await;
    }

    /// A store of this instance, such as that of a table or a count. It must have one value for
    /// each key.
    ///
    /// ```no_run
    /// # use mainstem_streams::{Application, Error, serde::{I64, Str}};
    /// # fn read(application: &Application) -> Result<(), Error> {
    /// let counts = application.store("counts", Str, I64)?;
    /// println!("{:?}", counts.get(&"kafka".to_owned())?);
    /// # Ok(())
    /// # }
    /// ```
    pub fn store<K: Datum, V: Datum>(
        &self,
        name: &str,
        keys: impl Serde<K>,
        values: impl Serde<V>,
    ) -> Result<LocalStore<K, V>, Error> {
        self.handle.store(name, keys, values)
    }

    /// All instances that have given an address ([`Config::host`]).
    pub fn hosts(&self) -> Vec<Host> {
        self.handle.hosts()
    }

    /// Metrics in Prometheus' text format, under the names of Kafka Streams.
    pub fn metrics(&self) -> String {
        self.handle.metrics()
    }
}

impl Deref for Application {
    type Target = Handle;

    fn deref(&self) -> &Handle {
        &self.handle
    }
}

impl fmt::Debug for Application {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Application({}, {})",
            self.handle.shared.config.application_id,
            self.status()
        )
    }
}
