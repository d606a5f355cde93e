//! The settings of an application.

use crate::{
    model::{error::ErrorPolicy, ids::Host},
    state::store::State,
};
use client::IntoConfig;
use std::{collections::BTreeMap, time::Duration};

/// The settings of an [`Application`](crate::Application). Names in brackets are those of Kafka
/// Streams. [`Settings`](crate::Settings) has more, such as those of the producer and the
/// consumers.
///
/// ```
/// use mainstem_streams::{Config, Guarantee};
///
/// let config = Config { threads: 4, guarantee: Guarantee::ExactlyOnce, ..Config::new("shop", "localhost:9092")? };
/// # let _ = config;
/// # Ok::<(), mainstem_streams::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct Config {
    /// All instances with the same id share the work. Begins the names of the application's own
    /// topics (`application.id`).
    pub application_id: String,
    /// How to reach the cluster.
    pub cluster: client::Config,
    /// How many threads process records (`num.stream.threads`). More than one for each task have
    /// nothing to do.
    pub threads: usize,
    /// What happens to records when an instance dies (`processing.guarantee`).
    pub guarantee: Guarantee,
    /// Who divides the tasks among the instances (`group.protocol`). It must be the same for all of
    /// them.
    pub protocol: GroupProtocol,
    /// How often results are committed (`commit.interval.ms`). `None` is 30 seconds, and 100
    /// milliseconds for [`Guarantee::ExactlyOnce`], where others see results only when they are
    /// committed.
    pub commit_interval: Option<Duration>,
    /// Where tables and aggregates are kept. In memory, they are restored from the cluster after
    /// each start.
    pub state: State,
    /// Whether tables send a key's changes once per commit and not one by one.
    pub caches: bool,
    /// Who decides about records that cannot be read, processed or written.
    pub errors: ErrorPolicy,
    /// Where other programs reach this instance (`application.server`). The library does not listen
    /// there.
    pub host: Option<Host>,
    /// The number of replicas of the application's own topics (`replication.factor`). `None` leaves
    /// it to the brokers.
    pub replication_factor: Option<i16>,
    /// Settings for the application's own topics when they are created, over those that they have
    /// otherwise (`topic.*`).
    pub topic_settings: BTreeMap<String, String>,
    /// How many records of a partition wait in memory at most (`buffered.records.per.partition`).
    pub buffered_records: usize,
    /// The group removes this instance if it is silent for so long (`session.timeout.ms`).
    pub session_timeout: Duration,
    /// For how long an instance tries again what the cluster refuses for a time
    /// (`task.timeout.ms`).
    pub patience: Duration,
}

/// What happens to records when an instance dies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Guarantee {
    /// Records since the last commit are processed again, so results can come twice. Works with
    /// every cluster.
    AtLeastOnce,
    /// Each record counts once in everything that the application writes. Readers of the results
    /// need `isolation.level=read_committed`.
    ExactlyOnce,
}

/// Who divides the tasks among the instances of an application.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupProtocol {
    /// One of the instances. Works with every cluster.
    Classic,
    /// The brokers (KIP-1071). Needs Mainstem, or Apache Kafka 4.2 or later.
    Streams,
}

impl Config {
    pub(crate) const SESSION_TIMEOUT: Duration = Duration::from_secs(45);

    /// The default settings: one thread, at least once, state in memory.
    ///
    /// `cluster` is one or more addresses as `HOST:PORT`, separated by commas, or a whole
    /// [`client::Config`].
    pub fn new(
        application_id: impl Into<String>,
        cluster: impl IntoConfig,
    ) -> Result<Self, crate::Error> {
        Ok(Self {
            application_id: application_id.into(),
            cluster: cluster.into_config()?,
            threads: 1,
            guarantee: Guarantee::AtLeastOnce,
            protocol: GroupProtocol::Classic,
            commit_interval: None,
            state: State::default(),
            caches: true,
            errors: ErrorPolicy::default(),
            host: None,
            replication_factor: None,
            topic_settings: BTreeMap::new(),
            buffered_records: 1000,
            session_timeout: Self::SESSION_TIMEOUT,
            patience: Duration::from_secs(300),
        })
    }

    pub(crate) fn is_exactly_once(&self) -> bool {
        self.guarantee == Guarantee::ExactlyOnce
    }

    pub(crate) fn commit_interval(&self) -> Duration {
        self.commit_interval.unwrap_or(match self.guarantee {
            Guarantee::AtLeastOnce => Duration::from_secs(30),
            Guarantee::ExactlyOnce => Duration::from_millis(100),
        })
    }
}
