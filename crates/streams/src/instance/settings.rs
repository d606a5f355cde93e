//! The settings of an application as text, by the names of Kafka Streams.
//!
//! [`Settings::policy`] says what happens to each key. Those of the application are read by the
//! table here. Those of its clients are kept as text, and `clients` applies them over defaults that
//! depend on the processing guarantee.

mod clients;
mod policy;
#[cfg(test)]
mod tests;

pub(crate) use clients::Clients;

use super::{
    config::{Config, GroupProtocol, Guarantee},
    health::Health,
    listeners::{Listeners, RestoreEvent},
    pool::ThreadPool,
    writers::Writers,
};
use crate::{
    model::{
        cut::Cut,
        error::{Decision, Error, ErrorKind, ErrorPolicy},
    },
    planning::watermarks::{StallTimeout, Timeouts},
    state::store::State,
};
use ::config::policy::{Notice, Policy, Refusal, Refusals, Verdict};
use base::CollectOrdered;
use client::{
    TopicPartition,
    properties::{self, admin_policy},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use transport::settings::table::{INT, POSITIVE, Setting, Value, fill, keys, setting};

/// A [`Config`], and all settings that can be given as text. Start with
/// [`Application::start_with`].
///
/// ```
/// use mainstem_streams::{Config, Settings};
///
/// let mut settings = Settings::new(Config::new("shop", "localhost:9092")?);
/// let notices = settings.apply([
///     ("num.stream.threads", "4"),
///     ("producer.compression.type", "zstd"),
///     ("poll.ms", "50"),
/// ])?;
/// assert_eq!(settings.config.threads, 4);
/// assert_eq!(notices[0].key, "poll.ms");
/// assert!(settings.apply([("producer.interceptor.classes", "com.example.Encrypt")]).is_err());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// [`Application::start_with`]: crate::Application::start_with
#[derive(Clone)]
pub struct Settings {
    /// The settings that have a field. [`Settings::apply`] writes to it.
    pub config: Config,
    pub(crate) tuning: Tuning,
    /// The obeyed settings of clients, with their prefixes.
    client_settings: BTreeMap<String, String>,
    state_dir: Option<PathBuf>,
    handlers: Handlers,
}

/// What the runtime needs besides [`Config`] and the clients.
#[derive(Clone, Debug)]
pub(crate) struct Tuning {
    /// Bytes of uncommitted changes in all threads together, above which a thread commits early.
    pub(crate) cache_bytes: Option<usize>,
    /// How long a task waits for an input without lag. With `None`, it does not even wait for one
    /// with lag.
    pub(crate) max_task_idle: Option<Duration>,
    /// How often processed records of repartition topics are deleted.
    pub(crate) purge_interval: Duration,
    pub(crate) heartbeat_interval: Option<Duration>,
    pub(crate) rebalance_timeout: Option<Duration>,
    pub(crate) instance_id: Option<String>,
    /// Inputs that begin at their log start offset, whatever `auto.offset.reset` says.
    pub(crate) read_from_start: BTreeSet<String>,
    /// If set, the internal topics and these others are written with LZ4.
    pub(crate) compressed_topics: Option<Vec<String>>,
    /// Where partitions without a committed offset begin.
    pub(crate) start_offsets: BTreeMap<TopicPartition, i64>,
    /// Whether the local state follows its changelogs until the first assignment.
    pub(crate) follows_at_start: bool,
    /// How many other instances keep a copy of each task's state.
    pub(crate) standbys: usize,
    /// How many more copies there are at a time for tasks that are to move.
    pub(crate) max_warmups: usize,
    /// How many records a copy may lack for its task to move there.
    pub(crate) acceptable_lag: i64,
    /// After this time a member with warm-up tasks asks for a rebalance, even if they have not
    /// caught up.
    pub(crate) probing_interval: Duration,
    pub(crate) stop_timeout: Duration,
    pub(crate) listeners: Listeners,
    /// Set if the instance has no threads of its own.
    pub(crate) pool: Option<ThreadPool>,
    pub(crate) watermarks: WatermarkMode,
    pub(crate) watermark_timeouts: Timeouts,
    /// A running application is among them itself.
    pub(crate) writers: Writers,
    pub(crate) orders_results: bool,
    pub(crate) retimes_results: bool,
    pub(crate) has_large_results: bool,
    pub(crate) future_limit: FutureLimit,
    /// Whether records that are filtered out close windows, too.
    pub(crate) follows_sources: bool,
    /// How much earlier than their records retimed results can be, in milliseconds.
    pub(crate) result_lag: Option<i64>,
    /// The topics whose records go before those of all others.
    pub(crate) read_first: BTreeSet<Arc<str>>,
    pub(crate) cut: Option<Cut>,
    /// Whether the application stops if input was deleted unread, or a task has lost its position.
    pub(crate) fails_on_loss: bool,
    /// Losses of input that were found up to this time are no longer reported.
    pub(crate) losses_accepted_until: i64,
}

impl Tuning {
    pub(crate) fn has_watermarks(&self) -> bool {
        self.watermarks != WatermarkMode::Off
    }
}

/// Which windows wait for watermarks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WatermarkMode {
    /// Those whose records the known writers can bring out of order.
    Auto,
    /// Also joins of source topics, of which one may be written ahead of the other.
    Always,
    Off,
}

/// How far the time of an input record may be ahead of the wall clock.
#[derive(Clone, Copy, Debug)]
pub(crate) enum FutureLimit {
    None,
    /// As far as all topics allow that get its time.
    OfTopics,
    Millis(i64),
}

impl Default for Tuning {
    fn default() -> Self {
        Self {
            cache_bytes: None,
            max_task_idle: Some(Duration::ZERO),
            purge_interval: Duration::from_secs(30),
            heartbeat_interval: None,
            rebalance_timeout: None,
            instance_id: None,
            read_from_start: BTreeSet::new(),
            compressed_topics: None,
            start_offsets: BTreeMap::new(),
            follows_at_start: false,
            standbys: 0,
            max_warmups: 2,
            acceptable_lag: 10_000,
            probing_interval: Duration::from_secs(600),
            stop_timeout: Duration::from_secs(2),
            listeners: Listeners::default(),
            pool: None,
            watermarks: WatermarkMode::Auto,
            watermark_timeouts: Timeouts::default(),
            writers: Writers::default(),
            orders_results: false,
            retimes_results: false,
            has_large_results: false,
            future_limit: FutureLimit::None,
            follows_sources: false,
            result_lag: None,
            read_first: BTreeSet::new(),
            cut: None,
            fails_on_loss: true,
            losses_accepted_until: 0,
        }
    }
}

/// Whether each exception handler continues. `None` leaves the decision to [`Config::errors`].
#[derive(Clone, Debug, Default)]
struct Handlers {
    deserialization: Option<bool>,
    processing: Option<bool>,
    production: Option<bool>,
    dead_letter_queue: Option<String>,
}

/// Memory for the state stores in `state.dir`, in bytes.
#[cfg(feature = "disk")]
const STATE_MEMORY: u64 = 256 << 20;

const BOOLEANS: [(&str, bool); 2] = [("true", true), ("false", false)];

const SETTINGS: &[Setting<Settings>] = &[
    setting("application.id", &[], |s, v| {
        v.text(&mut s.config.application_id)
    }),
    setting("application.server", &[], |s, v| {
        let host = Some(v.as_str())
            .filter(|text| !text.is_empty())
            .map(str::parse)
            .transpose();
        s.config.host = host.map_err(|_| "an address of the form HOST:PORT")?;
        Ok(())
    }),
    setting("num.stream.threads", &[], |s, v| {
        v.number(&mut s.config.threads, POSITIVE)
    }),
    setting("processing.guarantee", &[], |s, v| {
        let words = [
            ("at_least_once", Guarantee::AtLeastOnce),
            ("exactly_once_v2", Guarantee::ExactlyOnce),
            ("exactly_once", Guarantee::ExactlyOnce),
            ("exactly_once_beta", Guarantee::ExactlyOnce),
        ];
        v.choice(&mut s.config.guarantee, &words)
    }),
    setting("group.protocol", &[], |s, v| {
        v.choice(
            &mut s.config.protocol,
            &[
                ("classic", GroupProtocol::Classic),
                ("streams", GroupProtocol::Streams),
            ],
        )
    }),
    setting("commit.interval.ms", &[], |s, v| {
        v.millis(s.config.commit_interval.insert(Duration::ZERO), INT)
    }),
    // The old name comes first, so that the new one wins.
    setting("cache.max.bytes.buffering", &[], cache_size),
    setting("statestore.cache.max.bytes", &[], cache_size),
    setting("state.dir", &[], |s, v| {
        s.state_dir = Some(v.as_str())
            .filter(|text| !text.is_empty())
            .map(PathBuf::from);
        Ok(())
    }),
    setting("replication.factor", &[], |s, v| {
        let mut replicas = -1;
        if v.as_str() != "-1" {
            v.number(&mut replicas, 1..=i16::MAX.into())
                .map_err(|expected| format!("{expected}, or -1"))?;
        }
        s.config.replication_factor = (replicas > 0).then_some(replicas);
        Ok(())
    }),
    setting("buffered.records.per.partition", &[], |s, v| {
        v.number(&mut s.config.buffered_records, POSITIVE)
    }),
    setting("task.timeout.ms", &[], |s, v| {
        v.millis(&mut s.config.patience, INT)
    }),
    setting("max.task.idle.ms", &[], |s, v| {
        v.millis_or_off(&mut s.tuning.max_task_idle, -1, 0..=i64::MAX)
    }),
    setting("mainstem.watermark.mode", &[], |s, v| {
        v.choice(
            &mut s.tuning.watermarks,
            &[
                ("auto", WatermarkMode::Auto),
                ("always", WatermarkMode::Always),
                ("off", WatermarkMode::Off),
            ],
        )
    }),
    setting("mainstem.watermark.idle.timeout.ms", &[], |s, v| {
        v.millis(&mut s.tuning.watermark_timeouts.idle, INT)
    }),
    setting("mainstem.watermark.stall.timeout.ms", &[], |s, v| {
        s.tuning.watermark_timeouts.stall = if v.as_str() == "-1" {
            StallTimeout::Never
        } else {
            let mut timeout = Duration::ZERO;
            v.millis(&mut timeout, POSITIVE)?;
            StallTimeout::After(timeout)
        };
        Ok(())
    }),
    setting("mainstem.watermark.follow.sources", &[], |s, v| {
        v.choice(&mut s.tuning.follows_sources, &BOOLEANS)
    }),
    setting("mainstem.fail.on.lost.input", &[], |s, v| {
        v.choice(&mut s.tuning.fails_on_loss, &BOOLEANS)
    }),
    setting("mainstem.accept.lost.input.until.ms", &[], |s, v| {
        v.number(&mut s.tuning.losses_accepted_until, 0..=i64::MAX)
    }),
    setting("mainstem.timestamp.after.max.ms", &[], |s, v| {
        s.tuning.future_limit = match (v.as_str(), v.as_str().parse()) {
            ("topics", _) => FutureLimit::OfTopics,
            (_, Ok(-1)) => FutureLimit::None,
            (_, Ok(millis @ 0..)) => FutureLimit::Millis(millis),
            _ => return Err("a number of milliseconds, `topics`, or -1".to_owned()),
        };
        Ok(())
    }),
    setting("repartition.purge.interval.ms", &[], |s, v| {
        v.millis(&mut s.tuning.purge_interval, INT)
    }),
    setting("num.standby.replicas", &[], |s, v| {
        v.number(&mut s.tuning.standbys, INT)
    }),
    setting("max.warmup.replicas", &[], |s, v| {
        v.number(&mut s.tuning.max_warmups, POSITIVE)
    }),
    setting("acceptable.recovery.lag", &[], |s, v| {
        v.number(&mut s.tuning.acceptable_lag, 0..=i64::MAX)
    }),
    setting("probing.rebalance.interval.ms", &[], |s, v| {
        v.millis(&mut s.tuning.probing_interval, 60_000..=i64::MAX)
    }),
    setting(
        "session.timeout.ms",
        &[
            "consumer.session.timeout.ms",
            "main.consumer.session.timeout.ms",
        ],
        |s, v| v.millis(&mut s.config.session_timeout, POSITIVE),
    ),
    setting(
        "heartbeat.interval.ms",
        &[
            "consumer.heartbeat.interval.ms",
            "main.consumer.heartbeat.interval.ms",
        ],
        |s, v| v.millis(s.tuning.heartbeat_interval.insert(Duration::ZERO), POSITIVE),
    ),
    setting(
        "max.poll.interval.ms",
        &[
            "consumer.max.poll.interval.ms",
            "main.consumer.max.poll.interval.ms",
        ],
        |s, v| v.millis(s.tuning.rebalance_timeout.insert(Duration::ZERO), POSITIVE),
    ),
    setting(
        "group.instance.id",
        &[
            "consumer.group.instance.id",
            "main.consumer.group.instance.id",
        ],
        |s, v| v.optional_text(&mut s.tuning.instance_id),
    ),
    setting(
        "deserialization.exception.handler",
        &["default.deserialization.exception.handler"],
        |s, v| {
            let classes = [
                (
                    "org.apache.kafka.streams.errors.LogAndContinueExceptionHandler",
                    Some(true),
                ),
                (
                    "org.apache.kafka.streams.errors.LogAndFailExceptionHandler",
                    Some(false),
                ),
            ];
            v.choice(&mut s.handlers.deserialization, &classes)
        },
    ),
    setting("processing.exception.handler", &[], |s, v| {
        let classes = [
            (
                "org.apache.kafka.streams.errors.LogAndContinueProcessingExceptionHandler",
                Some(true),
            ),
            (
                "org.apache.kafka.streams.errors.LogAndFailProcessingExceptionHandler",
                Some(false),
            ),
        ];
        v.choice(&mut s.handlers.processing, &classes)
    }),
    setting(
        "production.exception.handler",
        &["default.production.exception.handler"],
        |s, v| {
            let classes = [(
                "org.apache.kafka.streams.errors.DefaultProductionExceptionHandler",
                Some(false),
            )];
            v.choice(&mut s.handlers.production, &classes)
        },
    ),
    setting("errors.dead.letter.queue.topic.name", &[], |s, v| {
        v.optional_text(&mut s.handlers.dead_letter_queue)
    }),
];

fn cache_size(settings: &mut Settings, value: Value<'_>) -> Result<(), String> {
    let mut bytes = 0;
    value.number(&mut bytes, 0..=i64::MAX)?;
    settings.config.caches = bytes > 0;
    settings.tuning.cache_bytes = (bytes > 0).then_some(bytes);
    Ok(())
}

impl Settings {
    /// Begins with a configuration. Everything else has its default.
    pub fn new(config: Config) -> Self {
        Self {
            config,
            tuning: Tuning::default(),
            client_settings: BTreeMap::new(),
            state_dir: None,
            handlers: Handlers::default(),
        }
    }

    /// Lets a topic begin at its first record, whatever `auto.offset.reset` says. A table needs all
    /// its rows, also if the stream that is joined with it begins at the end.
    pub fn read_from_start(&mut self, topic: impl Into<String>) {
        self.tuning.read_from_start.insert(topic.into());
    }

    /// Writes changelogs, repartition topics and some further topics with LZ4, unless the producer
    /// has a compression of its own. Other topics stay readable for clients without that codec.
    pub fn compress_internal_topics(&mut self, further: impl IntoIterator<Item = String>) {
        self.tuning.compressed_topics = Some(further.into_iter().collect());
    }

    /// Lets a partition begin at an offset if the group has none for it, whatever
    /// `auto.offset.reset` says.
    pub fn start_at(&mut self, partition: TopicPartition, offset: i64) {
        self.tuning.start_offsets.insert(partition, offset);
    }

    /// Processes all that a topic has before the records of other topics, whatever their timestamps
    /// are. A stream that is joined with the table of this topic then finds its current rows.
    pub fn read_first(&mut self, topic: &str) {
        self.tuning.read_first.insert(topic.into());
    }

    /// Lets the application go no further than a cut. It waits for no other writers, and keeps
    /// running there. [`GroupProgress`](crate::GroupProgress) tells when it has arrived.
    pub fn stop_at(&mut self, cut: Cut) {
        self.tuning.cut = Some(cut);
    }

    /// Promises that a result's own timestamp is at most this much before that of its record, so
    /// that watermarks pass through the application to the readers of its results.
    pub fn results_lag_at_most(&mut self, lag: Duration) {
        self.tuning.result_lag = Some(crate::model::windows::millis(lag));
    }

    /// Makes the instance a standby of the tasks whose state it has, until the group has given it
    /// its tasks. Queries that [accept standbys](crate::QueryStore::with_standbys) are then
    /// answered at once after a restart, and need not wait until the group has noticed that the
    /// earlier process is gone.
    pub fn follow_state_at_start(&mut self) {
        self.tuning.follows_at_start = true;
    }

    /// Lets windows and lookups wait for the applications that write the input topics, as they do
    /// for the writers of repartition topics. This needs the permission to describe their groups
    /// and topics.
    pub fn wait_for_writers(&mut self, writers: &Writers) {
        self.tuning.writers = writers.clone();
    }

    /// Writes a history to the output topics in the order of time, as to repartition topics. That
    /// helps readers that know no watermarks, and lookups in tables. One thread then reads the
    /// backlog that the application finds at its start.
    pub fn order_results(&mut self) {
        self.tuning.orders_results = true;
    }

    /// Says that results get timestamps of their own, so `mainstem.timestamp.after.max.ms=topics`
    /// ignores the output topics.
    pub fn results_have_own_timestamps(&mut self) {
        self.tuning.retimes_results = true;
    }

    /// Says that a result can be many times as large as its record. Tasks then take one record at a
    /// time, which is slower and bounds their memory.
    pub fn expect_large_results(&mut self) {
        self.tuning.has_large_results = true;
    }

    /// Runs the instance on the threads of a pool instead of its own.
    pub fn share_threads(&mut self, pool: &ThreadPool) {
        self.tuning.pool = Some(pool.clone());
    }

    /// Sets how long a stop may take after the record that is being processed. The default is two
    /// seconds.
    ///
    /// What cannot be committed in this time is processed again by the next owner of its task, and
    /// the stop returns an error that says so.
    pub fn stop_timeout(&mut self, timeout: Duration) {
        self.tuning.stop_timeout = timeout;
    }

    /// Calls a function with the old and the new value each time the [`Health`] of the instance
    /// changes.
    ///
    /// Listeners run one after the other on a thread of their own, so a slow one does not hold up
    /// records.
    pub fn on_health_change(&mut self, listener: impl Fn(Health, Health) + Send + Sync + 'static) {
        self.tuning.listeners.health.push(Arc::new(listener));
    }

    /// Calls a function while the state of a task is restored, on the same thread as
    /// [`on_health_change`](Self::on_health_change).
    pub fn on_restore(&mut self, listener: impl Fn(RestoreEvent) + Send + Sync + 'static) {
        self.tuning.listeners.restore.push(Arc::new(listener));
    }

    /// Returns which settings are obeyed, have no effect, or are refused.
    pub fn policy() -> &'static Policy {
        &policy::POLICY
    }

    /// Applies settings by the names of Kafka Streams. They replace earlier values. Returns those
    /// without effect, which the caller should show.
    ///
    /// Settings of clients can have the prefixes `producer.`, `consumer.`, `main.consumer.`,
    /// `restore.consumer.`, `global.consumer.` and `admin.`. Those of internal topics have the
    /// prefix `topic.`.
    ///
    /// Fails, and changes nothing, if a setting is refused, has a wrong value, or contradicts
    /// another one. It reads no file and opens no connection.
    pub fn apply(
        &mut self,
        settings: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<str>)>,
    ) -> Result<Vec<Notice>, Refusals> {
        let owned = settings
            .into_iter()
            .map(|(key, value)| (key.as_ref().into(), value.as_ref().into()));
        self.apply_all(&owned.collect_map())
    }

    fn apply_all(&mut self, given: &BTreeMap<String, String>) -> Result<Vec<Notice>, Refusals> {
        let mut notices = Self::policy().review(given)?;
        let mut next = self.clone();
        fill(SETTINGS, given, &mut next).map_err(|error| Refusals(vec![refusal(&error)]))?;
        for (key, value) in given {
            if Self::policy().judge(key, value) != Verdict::Obeyed
                || keys(SETTINGS).any(|own| own == key)
            {
                continue;
            }

            // Some settings of librdkafka begin with `topic.` as well.
            match key
                .strip_prefix("topic.")
                .filter(|_| !admin_policy().knows(key))
            {
                Some(name) => next
                    .config
                    .topic_settings
                    .insert(name.to_owned(), value.clone()),
                None => next.client_settings.insert(key.clone(), value.clone()),
            };
        }

        let (_, mut combined) = next.check().map_err(|refusal| Refusals(vec![refusal]))?;
        combined.retain(|notice| given.keys().any(|key| key.ends_with(&notice.key)));
        notices.extend(combined);
        *self = next;
        Ok(notices)
    }

    /// Checks the settings together. Returns those of the clients, and those that have no effect
    /// beside the others.
    fn check(&self) -> Result<(Clients, Vec<Notice>), Refusal> {
        let Self { config, tuning, .. } = self;
        if config.application_id.is_empty() {
            return Err(Refusal::new(
                "application.id",
                "",
                "it names the group and the internal topics; set it",
            ));
        }

        if config.buffered_records == 0 {
            let reason = "no record could be processed; set it to at least 1";
            return Err(Refusal::new("buffered.records.per.partition", "0", reason));
        }

        let mut notices = Vec::new();
        if config.threads == 0 {
            notices.push(Notice::new(
                "num.stream.threads",
                "it is 0, but an instance has at least one thread",
            ));
        }

        match config.protocol {
            GroupProtocol::Classic => {
                if let Some(interval) = tuning
                    .heartbeat_interval
                    .filter(|it| *it >= config.session_timeout)
                {
                    let reason = "it must be smaller than `session.timeout.ms`";
                    return Err(Refusal::new(
                        "heartbeat.interval.ms",
                        &interval.as_millis().to_string(),
                        reason,
                    ));
                }
            }
            GroupProtocol::Streams => {
                if let Some(id) = &tuning.instance_id {
                    let reason =
                        "static membership needs `group.protocol=classic`; remove one of them";
                    return Err(Refusal::new("group.instance.id", id, reason));
                }

                let reason = "with `group.protocol=streams`, the brokers decide";
                if config.session_timeout != Config::SESSION_TIMEOUT {
                    notices.push(Notice::new("session.timeout.ms", reason));
                }

                notices.extend(
                    tuning
                        .heartbeat_interval
                        .map(|_| Notice::new("heartbeat.interval.ms", reason)),
                );

                let default = Tuning::default();
                let of_assignor = [
                    ("num.standby.replicas", tuning.standbys != default.standbys),
                    (
                        "max.warmup.replicas",
                        tuning.max_warmups != default.max_warmups,
                    ),
                    (
                        "acceptable.recovery.lag",
                        tuning.acceptable_lag != default.acceptable_lag,
                    ),
                    (
                        "probing.rebalance.interval.ms",
                        tuning.probing_interval != default.probing_interval,
                    ),
                ];

                let reason = format!(
                    "{reason}; change the settings of the group, such as \
                     `streams.num.standby.replicas`"
                );
                let changed = of_assignor
                    .into_iter()
                    .filter(|(_, is_changed)| *is_changed);
                notices.extend(changed.map(|(key, _)| Notice::new(key, reason.as_str())));
            }
        }

        let clients = Clients::resolve(config, &self.client_settings, &mut notices)?;
        Ok((clients, notices))
    }

    /// Checks the settings, logs those without effect, and opens the state in `state.dir`.
    pub(crate) fn open(mut self) -> Result<(Config, Tuning, Clients), Error> {
        let application = self.config.application_id.clone();
        let (clients, notices) = match self.check() {
            Ok(checked) => checked,
            Err(refusal) => {
                return Err(Error::Group {
                    application,
                    reason: refusal.to_string(),
                });
            }
        };

        for notice in notices {
            tracing::warn!("{application}: {notice}");
        }
        if self.tuning.cut.is_some() {
            self.tuning.writers = Writers::default();
        }

        let mut config = self.config;
        config.errors = self.handlers.over(config.errors);
        if let Some(directory) = self.state_dir {
            config.state = state_in(&directory.join(application))?;
        }
        Ok((config, self.tuning, clients))
    }
}

#[cfg(feature = "disk")]
fn state_in(directory: &Path) -> Result<State, Error> {
    State::on_disk(directory, STATE_MEMORY)
}

#[cfg(not(feature = "disk"))]
fn state_in(_: &Path) -> Result<State, Error> {
    Err(Error::State(
        "`state.dir` needs the feature `disk` of the crate mainstem-streams".into(),
    ))
}

impl Handlers {
    /// Returns a policy that follows the handlers that are set, and `other` for the rest. Skipped
    /// records go to the dead letter queue, if there is one.
    fn over(self, other: ErrorPolicy) -> ErrorPolicy {
        let queue: Option<Arc<str>> = self.dead_letter_queue.as_deref().map(Arc::from);
        let reads_records = other.reads_records() || queue.is_some();
        let kept = (other.late.clone(), other.counter.clone(), other.logs_causes);
        let carries_sources = other.carries_sources;
        let mut policy = ErrorPolicy::new(move |failed| {
            let continues = match failed.kind {
                ErrorKind::Deserialize => self.deserialization,
                ErrorKind::Process => self.processing,
                ErrorKind::Serialize | ErrorKind::Produce => self.production,
            };
            let decision = match continues {
                Some(true) => Decision::Skip,
                Some(false) => Decision::Fail,
                None => other.decide(failed),
            };
            match (decision, &queue) {
                (Decision::Skip, Some(queue)) => Decision::DeadLetter(Arc::clone(queue)),
                (decision, _) => decision,
            }
        });
        (policy.late, policy.counter, policy.logs_causes) = kept;
        policy.carries_sources = carries_sources;
        if reads_records {
            policy
        } else {
            policy.without_copies()
        }
    }
}

/// Converts the error of a table of settings.
fn refusal(error: &properties::Error) -> Refusal {
    use properties::Error::{BadValue, Conflict, Missing, Syntax, Twice, UnknownKey};
    let key = match error {
        BadValue {
            key,
            value,
            expected,
        } => return Refusal::new(key, value, format!("expected {expected}")),
        UnknownKey { key, .. } | Twice { first: key, .. } => key.as_str(),
        Missing { key, .. } | Conflict { first: key, .. } => key,
        Syntax { .. } => "",
    };
    Refusal::new(key, "[hidden]", error.to_string())
}

impl From<Config> for Settings {
    fn from(config: Config) -> Self {
        Self::new(config)
    }
}

/// Shows only the keys of the clients' settings, because values can be secret.
impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Settings")
            .field("config", &self.config)
            .field("tuning", &self.tuning)
            .field("client_settings", &self.client_settings.keys())
            .field("state_dir", &self.state_dir)
            .field("handlers", &self.handlers)
            .finish()
    }
}
