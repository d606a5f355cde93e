//! The settings of a server, under the names of Confluent's `schema-registry.properties`.

use crate::decide::{Level, Rules};
use client::{consumer, group, producer, properties as client_settings};
use config::{
    Properties,
    policy::{Notice, Policy, Refusal, Refusals, Verdict},
};
use std::{fmt, str::FromStr, sync::LazyLock, time::Duration};
use web::{Dialect, Security, SecuritySettings};

/// Confluent's extensions that only add routes or store rules. None of them protects anything.
const HARMLESS_EXTENSIONS: [&str; 2] = [
    "io.confluent.dekregistry.DekRegistryResourceExtension",
    "io.confluent.kafka.schemaregistry.rulehandler.RuleSetResourceExtension",
];

const STORE: &str = "kafkastore.";
const TOPIC_CONFIG: &str = "kafkastore.topic.config.";
/// The headers of a batch and a record.
const RECORD_OVERHEAD: usize = 128;

const OBEYED: &[&str] = &[
    "access.control.allow.methods",
    "access.control.allow.origin",
    "avro.compatibility.level",
    "context.search.default.limit",
    "context.search.max.limit",
    "host.name",
    "host.port",
    "kafkagroup.heartbeat.interval.ms",
    "kafkagroup.rebalance.timeout.ms",
    "kafkagroup.session.timeout.ms",
    "kafkastore.bootstrap.servers",
    "kafkastore.init.timeout.ms",
    "kafkastore.max.request.size",
    "kafkastore.timeout.ms",
    "kafkastore.topic",
    "kafkastore.topic.config.*",
    "kafkastore.topic.replication.factor",
    "kafkastore.topic.skip.validation",
    "leader.connect.timeout.ms",
    "leader.election.sticky",
    "leader.eligibility",
    "leader.read.timeout.ms",
    "listeners",
    "mainstem.registry.user.max.id",
    "master.eligibility",
    "mode.mutability",
    "port",
    "schema.cache.size",
    "schema.compatibility.level",
    "schema.registry.group.id",
    "schema.search.default.limit",
    "schema.search.max.limit",
    "schema.validate.new.schemas",
    "size.limit.filter.enabled",
    "size.limit.filter.max.request.body.size",
    "subject.search.default.limit",
    "subject.search.max.limit",
    "subject.version.search.default.limit",
    "subject.version.search.max.limit",
];

const WITHOUT_EFFECT: &[(&[&str], &str)] = &[
    (&["debug"], "errors have no stack traces"),
    (
        &["kafkastore.group.id"],
        "the topic is read without a group",
    ),
    (
        &["kafkastore.checkpoint.dir", "kafkastore.checkpoint.version"],
        "each start reads the whole topic",
    ),
    (
        &["kafkastore.init.wait.for.reader", "leader.election.delay"],
        "a server always reads the topic first",
    ),
    (
        &["kafkastore.write.max.retries"],
        "a write is repeated until `kafkastore.timeout.ms` has passed",
    ),
    (
        &["kafkastore.connection.url"],
        "ZooKeeper is not used; `kafkastore.bootstrap.servers` names the cluster",
    ),
    (
        &["schema.cache.expiry.secs"],
        "the cache is limited by its size",
    ),
    (
        &["schema.canonicalize.on.consume"],
        "lookups compare parsed schemas",
    ),
    (
        &["schema.reject.empty.subject"],
        "an empty subject is always refused",
    ),
    (
        &["enable.store.health.check"],
        "`/readyz` always reports the state of the topic",
    ),
    (
        &["associations.enable"],
        "stored associations are served, and new ones are refused",
    ),
    (&["metadata.encoder.topic"], "metadata is not encrypted"),
    (
        &[
            "inter.instance.protocol",
            "schema.registry.inter.instance.protocol",
            "inter.instance.listener.name",
        ],
        "servers reach each other through their first listener",
    ),
    (
        &["inter.instance.headers.whitelist"],
        "`Authorization` is the only header that the leader needs",
    ),
    (
        &[
            "metric.reporters",
            "metrics.*",
            "confluent.support.*",
            "confluent.telemetry.*",
        ],
        "metrics are at `/metrics`",
    ),
    (
        &[
            "compression.enable",
            "request.logger.name",
            "request.queue.*",
            "response.mediatype.*",
            "thread.pool.*",
        ],
        "it is a setting of Confluent's web server",
    ),
];

/// Returns what the registry does with each setting.
pub fn policy() -> &'static Policy {
    static POLICY: LazyLock<Policy> = LazyLock::new(|| {
        let clients = Policy::new().include(STORE, client_settings::admin_policy());
        // The settings `ssl.*` are those of the port, because the clients of Kafka have theirs
        // behind a prefix.
        let port = clients
            .include("", client::tls::policy())
            .include("", &Dialect::Ksql.policy());
        let port = port.obey(["ssl.enabled.protocols", "ssl.cipher.suites"]);
        WITHOUT_EFFECT
            .iter()
            .fold(port, |policy, (keys, reason)| {
                policy.without_effect(keys.iter().copied(), reason)
            })
            .refuse(
                [
                    "resource.extension.class",
                    "schema.registry.resource.extension.class",
                    "init.resource.extension.class",
                    "rest.servlet.initializor.classes",
                    "kafkastore.update.handlers",
                    "schema.providers",
                ],
                "Java classes cannot be loaded; remove it. Rule sets are stored without an \
                 extension, and `mainstem.http.authentication=cluster` checks rights",
            )
            .refuse(
                ["metadata.encoder.secret", "metadata.encoder.old.secret"],
                "sensitive metadata cannot be encrypted or decrypted; remove it if no schema has \
                 any",
            )
            // Confluent's own `schema-registry.properties` has these two.
            .without_effect_if(
                "metadata.encoder.secret",
                |secret| secret.trim() == "REPLACE_ME_WITH_HIGH_ENTROPY_STRING",
                "metadata is not encrypted, and this placeholder would not protect it",
            )
            .without_effect_if(
                "resource.extension.class",
                |classes| {
                    classes
                        .split(',')
                        .all(|class| HARMLESS_EXTENSIONS.contains(&class.trim()))
                },
                "rule sets are always stored, and requests for the keys of encrypted fields are \
                 refused",
            )
            .refuse_unless(
                "schema.validate.fields",
                &["false"],
                "reserved fields are not checked; remove it",
            )
            .refuse_unless(
                "enable.fips",
                &["false"],
                "the cryptography is not certified for FIPS; remove it",
            )
            .refuse_unless(
                "schema.providers.json.fetch.remote.schemas",
                &["false"],
                "a `$ref` is never fetched; register that schema, and name it in `references`",
            )
            .obey(OBEYED.iter().copied())
    });
    &POLICY
}

/// Settings with which a server may run.
#[derive(Clone)]
pub struct Settings {
    pub(crate) client: client::Config,
    pub(crate) producer: producer::Config,
    pub(crate) consumer: consumer::Config,
    pub(crate) topic: TopicSettings,
    pub(crate) election: ElectionSettings,
    /// Whether the topic is created only for the first write.
    pub(crate) is_embedded: bool,
    pub(crate) group_id: String,
    /// Maximum time for one write or one read of the topic.
    pub(crate) timeout: Duration,
    pub(crate) init_timeout: Duration,
    pub(crate) rules: Rules,
    /// The highest id that a user can import without a right on the cluster.
    pub(crate) user_max_id: u32,
    pub(crate) cache_size: usize,
    pub(crate) limits: Limits,
    pub(crate) http: web::ServerOptions,
    /// For requests to the leader.
    pub(crate) forwarding: web::Client,
    listener: web::Listener,
    notices: Vec<Notice>,
}

#[derive(Clone, Debug)]
pub(crate) struct TopicSettings {
    pub(crate) name: String,
    /// `None` is three as far as there are brokers, or the default of the cluster if that is more.
    pub(crate) replication_factor: Option<i16>,
    pub(crate) configs: Vec<(String, String)>,
    pub(crate) skips_validation: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct ElectionSettings {
    pub(crate) group: group::Config,
    pub(crate) host: String,
    /// `None` is the port that the server listens on.
    pub(crate) port: Option<u16>,
    pub(crate) is_eligible: bool,
    pub(crate) is_sticky: bool,
}

/// The lengths of lists.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub(crate) schemas: Limit,
    pub(crate) subjects: Limit,
    pub(crate) versions: Limit,
    pub(crate) contexts: Limit,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Limit {
    pub(crate) default: usize,
    pub(crate) max: usize,
}

/// Leaves the values out, because they can be secrets.
impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Settings")
            .field("listener", &self.listener)
            .finish_non_exhaustive()
    }
}

impl Settings {
    /// Checks the settings, and reads the certificates and users that they name.
    pub fn review(properties: &Properties) -> Result<Self, Refusals> {
        let notices = policy().review(properties)?;
        Self::read(Reader(properties), notices).map_err(|refusal| Refusals(vec![refusal]))
    }

    /// Returns the settings of the one server that runs in the process of its broker. Until its
    /// first write, it creates no topic and joins no group.
    pub fn embedded(bootstrap_servers: &str) -> Result<Self, Refusals> {
        let properties = Properties::from([(
            format!("{STORE}bootstrap.servers"),
            bootstrap_servers.to_owned(),
        )]);
        let mut read = Self::read(Reader(&properties), Vec::new())
            .map_err(|refusal| Refusals(vec![refusal]))?;
        read.election.group.instance_id = Some("mainstem-dev".to_owned());
        Ok(Self {
            is_embedded: true,
            ..read
        })
    }

    /// Whether the cluster has the topic of the schemas. The connections are closed afterwards.
    pub async fn has_topic(&self) -> Result<bool, client::Error> {
        let cluster = client::Cluster::connect(self.client.clone()).await?;
        match cluster
            .fresh_topic(&self.topic.name, client::OnUnknownTopic::Fail)
            .await
        {
            Err(client::Error::UnknownTopic(_)) => Ok(false),
            found => found.map(|_| true),
        }
    }

    /// Returns the settings without effect, which the caller must show.
    pub fn notices(&self) -> &[Notice] {
        &self.notices
    }

    /// Returns where the server must listen.
    pub fn listener(&self) -> &web::Listener {
        &self.listener
    }

    /// Returns the host at which other servers reach this one.
    pub fn advertised_host(&self) -> &str {
        &self.election.host
    }

    /// Returns the TLS and the login of the port.
    pub fn security(&self) -> &Security {
        &self.http.security
    }

    fn read(given: Reader<'_>, mut notices: Vec<Notice>) -> Result<Self, Refusal> {
        let client = given.client(&mut notices)?;
        let listener = given.listener(&mut notices)?;
        let http = given.http(&client, &listener, &mut notices)?;
        let timeout = given.millis("kafkastore.timeout.ms", 10_000)?;
        let max_request_size = given.number("kafkastore.max.request.size", 1 << 20)?;
        let group_id = given
            .text("schema.registry.group.id")
            .unwrap_or("schema-registry")
            .to_owned();
        let mut forwarding = web::Client::new();
        forwarding.connect_timeout = given.millis("leader.connect.timeout.ms", 5_000)?;
        forwarding.timeout = Some(given.millis("leader.read.timeout.ms", 60_000)?);
        forwarding.tls = http.security.client_tls();

        let defaults = producer::Config::default();
        Ok(Self {
            producer: producer::Config {
                linger: Duration::ZERO,
                max_block: timeout,
                delivery_timeout: timeout,
                max_request_size,
                buffer_memory: defaults.buffer_memory.max(max_request_size),
                ..defaults
            },
            consumer: consumer::Config {
                // The reader waits for the high watermark, and no registry writes transactions.
                isolation: client::admin::IsolationLevel::ReadUncommitted,
                prefetch: 4 << 20,
                ..consumer::Config::default()
            },
            topic: given.topic()?,
            election: given.election(&group_id, &listener)?,
            is_embedded: false,
            init_timeout: given.millis("kafkastore.init.timeout.ms", 60_000)?,
            rules: Rules {
                default_level: given.level()?,
                is_mode_mutable: given.flag("mode.mutability", true)?,
                validates_new_schemas: given.flag("schema.validate.new.schemas", true)?,
                max_record_bytes: max_request_size.saturating_sub(RECORD_OVERHEAD),
            },
            user_max_id: given
                .parsed("mainstem.registry.user.max.id", "0 or a positive number")?
                .unwrap_or(1_000_000_000),
            cache_size: given.number("schema.cache.size", 1_000)?,
            limits: Limits {
                schemas: given.limit("schema", 1_000)?,
                subjects: given.limit("subject", usize::MAX)?,
                versions: given.limit("subject.version", usize::MAX)?,
                contexts: given.limit("context", usize::MAX)?,
            },
            client,
            group_id,
            timeout,
            http,
            forwarding,
            listener,
            notices,
        })
    }
}

#[derive(Clone, Copy)]
struct Reader<'a>(&'a Properties);

impl<'a> Reader<'a> {
    fn text(self, key: &str) -> Option<&'a str> {
        self.0
            .get(key)
            .map(|value| value.trim())
            .filter(|value| !value.is_empty())
    }

    fn parsed<T: FromStr>(self, key: &str, expected: &str) -> Result<Option<T>, Refusal> {
        let refusal = |value| Refusal::new(key, value, format!("expected {expected}"));
        self.text(key)
            .map(|value| {
                value
                    .to_ascii_lowercase()
                    .parse()
                    .map_err(|_| refusal(value))
            })
            .transpose()
    }

    fn flag(self, key: &str, default: bool) -> Result<bool, Refusal> {
        Ok(self.parsed(key, "true or false")?.unwrap_or(default))
    }

    fn number(self, key: &str, default: usize) -> Result<usize, Refusal> {
        let number = self.parsed::<std::num::NonZeroU32>(key, "a positive number")?;
        Ok(number.map_or(default, |number| number.get() as usize))
    }

    fn millis(self, key: &str, default: usize) -> Result<Duration, Refusal> {
        Ok(Duration::from_millis(self.number(key, default)? as u64))
    }

    fn limit(self, list: &str, default: usize) -> Result<Limit, Refusal> {
        let of = |kind: &str| self.number(&format!("{list}.search.{kind}.limit"), default);
        Ok(Limit {
            default: of("default")?,
            max: of("max")?,
        })
    }

    fn level(self) -> Result<Level, Refusal> {
        let keys = ["schema.compatibility.level", "avro.compatibility.level"];
        let Some((key, name)) = keys
            .into_iter()
            .find_map(|key| Some((key, self.text(key)?)))
        else {
            return Ok(Level::BACKWARD);
        };
        Level::parse(name).map_err(|_| {
            Refusal::new(
                key,
                name,
                format!("expected one of {}", Level::NAMES.join(", ")),
            )
        })
    }

    fn client(self, notices: &mut Vec<Notice>) -> Result<client::Config, Refusal> {
        let mut properties = client::Properties::default();
        for (key, value) in self
            .0
            .iter()
            .filter_map(|(key, value)| Some((key.strip_prefix(STORE)?, value)))
        {
            if client_settings::admin_policy().judge(key, value) == Verdict::Obeyed {
                properties.set(key, value);
            }
        }

        let key = "kafkastore.bootstrap.servers";
        if let (None, Some(zookeeper)) = (self.text(key), self.text("kafkastore.connection.url")) {
            let reason = format!("ZooKeeper is not used; name the brokers in `{key}`");
            return Err(Refusal::new("kafkastore.connection.url", zookeeper, reason));
        }

        // Each address can begin with its security protocol, as in `SSL://broker:9093`.
        let servers = self.text(key).unwrap_or("localhost:9092");
        let mut addresses = Vec::new();
        let protocol = self
            .text("kafkastore.security.protocol")
            .unwrap_or("PLAINTEXT");
        for entry in servers.split(',').map(str::trim) {
            let (scheme, address) = entry.split_once("://").unwrap_or((protocol, entry));
            addresses.extend(scheme.eq_ignore_ascii_case(protocol).then_some(address));
        }

        if addresses.is_empty() {
            let reason = format!(
                "no address has the protocol {protocol}; set `kafkastore.security.protocol`"
            );
            return Err(Refusal::new(key, servers, reason));
        }

        properties.set("bootstrap.servers", addresses.join(","));
        let mut config = client::Config::new(Vec::new());
        config.client_id = "schema-registry".to_owned();
        let warnings = properties.apply(&mut config).map_err(|error| match error {
            client_settings::Error::BadValue {
                key,
                value,
                expected,
            } => Refusal::new(
                &format!("{STORE}{key}"),
                &value,
                format!("expected {expected}"),
            ),
            error => Refusal::new("kafkastore.*", "[hidden]", error.to_string()),
        })?;
        notices.extend(
            warnings
                .into_iter()
                .map(|it| Notice::new(&format!("{STORE}{}", it.key), it.reason)),
        );
        Ok(config)
    }

    /// Without `listeners` and `port`, only this machine can connect.
    fn listener(self, notices: &mut Vec<Notice>) -> Result<web::Listener, Refusal> {
        let port = self.parsed::<u16>("port", "a port")?;
        let default = port.map_or_else(
            || "http://127.0.0.1:8081".to_owned(),
            |port| format!("http://:{port}"),
        );
        if port.is_some() && self.text("listeners").is_some() {
            notices.push(Notice::new("port", "`listeners` names the port"));
        }

        let text = self.text("listeners").unwrap_or(&default);
        let invalid = |_| {
            Refusal::new(
                "listeners",
                text,
                "write it as http://HOST:PORT or https://HOST:PORT",
            )
        };

        let (first, others) = web::Listener::parse(text).map_err(invalid)?;
        let notice = |other| {
            Notice::new(
                &format!("listeners={other}"),
                "only the first listener is served",
            )
        };
        notices.extend(others.iter().map(notice));
        Ok(first)
    }

    fn http(
        self,
        client: &client::Config,
        listener: &web::Listener,
        notices: &mut Vec<Notice>,
    ) -> Result<web::ServerOptions, Refusal> {
        let security = SecuritySettings::read(Dialect::Ksql, self.0)?;
        notices.extend_from_slice(security.notices());
        let unused = self
            .0
            .keys()
            .filter(|key| !listener.is_https && key.starts_with("ssl."));
        notices.extend(unused.map(|key| {
            Notice::new(
                key,
                "the port has no TLS, and those of the cluster begin with `kafkastore.`",
            )
        }));

        let mut options = web::ServerOptions::new("schema registry");
        options.security = security.open_with_cluster(
            &client.bootstrap,
            client.tls.as_ref(),
            client.sasl.as_ref(),
        )?;

        let limit = self.number("size.limit.filter.max.request.body.size", 1 << 20)?;
        options.max_body_bytes = if self.flag("size.limit.filter.enabled", false)? {
            limit
        } else {
            16 << 20
        };
        options.allowed_hosts = vec![listener.host.clone()];
        options
            .allowed_hosts
            .extend(self.text("host.name").map(str::to_owned));

        let origins = self
            .text("access.control.allow.origin")
            .into_iter()
            .flat_map(|all| all.split(','));
        options.allowed_origins = origins.map(str::to_owned).collect();
        options.allowed_methods = self
            .text("access.control.allow.methods")
            .unwrap_or_default()
            .to_owned();
        Ok(options)
    }

    fn topic(self) -> Result<TopicSettings, Refusal> {
        let key = "kafkastore.topic.replication.factor";
        let factor = match self.text(key) {
            None | Some("-1") => None,
            Some(_) => Some(self.number(key, 3)?),
        };
        let configs = self
            .0
            .iter()
            .filter_map(|(key, value)| Some((key.strip_prefix(TOPIC_CONFIG)?, value)));

        if let Some((key, value)) = configs
            .clone()
            .find(|(key, value)| *key == "cleanup.policy" && *value != "compact")
        {
            let reason = "retention would delete schemas; remove it";
            return Err(Refusal::new(&format!("{TOPIC_CONFIG}{key}"), value, reason));
        }

        let configs = configs
            .filter(|(key, _)| *key != "cleanup.policy")
            .map(|(key, value)| (key, value.as_str()));
        Ok(TopicSettings {
            name: self
                .text("kafkastore.topic")
                .unwrap_or("_schemas")
                .to_owned(),
            replication_factor: factor.map(|factor| factor.try_into().unwrap_or(i16::MAX)),
            configs: configs
                .chain([("cleanup.policy", "compact")])
                .map(|(key, value)| (key.into(), value.into()))
                .collect(),
            skips_validation: self.flag("kafkastore.topic.skip.validation", false)?,
        })
    }

    fn election(
        self,
        group_id: &str,
        listener: &web::Listener,
    ) -> Result<ElectionSettings, Refusal> {
        let group = group::Config {
            session_timeout: self.millis("kafkagroup.session.timeout.ms", 10_000)?,
            heartbeat_interval: self.millis("kafkagroup.heartbeat.interval.ms", 3_000)?,
            rebalance_timeout: self.millis("kafkagroup.rebalance.timeout.ms", 300_000)?,
            ..group::Config::new(group_id)
        };

        if group.heartbeat_interval >= group.session_timeout {
            let key = "kafkagroup.heartbeat.interval.ms";
            let value = group.heartbeat_interval.as_millis().to_string();
            return Err(Refusal::new(
                key,
                &value,
                "it must be less than `kafkagroup.session.timeout.ms`",
            ));
        }

        Ok(ElectionSettings {
            group,
            host: self
                .text("host.name")
                .map_or_else(|| listener.advertised_host(), str::to_owned),
            port: self.parsed("host.port", "a port")?,
            is_eligible: self.flag("leader.eligibility", self.flag("master.eligibility", true)?)?,
            is_sticky: self.flag("leader.election.sticky", false)?,
        })
    }
}
