use crate::{
    Address, Backoff, Sasl, Tls,
    setting::{INT, POSITIVE, Setting, setting},
};
use std::time::Duration;

/// The settings of a connection to a cluster. [`Config::new`] has Kafka's defaults.
#[derive(Clone, Debug)]
pub struct Config {
    /// Addresses of one or more brokers of the cluster (`bootstrap.servers`). The client learns the
    /// others from them.
    pub bootstrap: Vec<Address>,
    /// Whether `bootstrap` has the addresses of controllers, not brokers (`bootstrap.controllers`,
    /// KIP-919).
    pub controllers: bool,
    /// Name of this client in the brokers' logs and quotas (`client.id`).
    pub client_id: String,
    /// How long it may take to connect to a broker and authenticate
    /// (`socket.connection.setup.timeout.ms`).
    pub connect_timeout: Duration,
    /// How long [`crate::Cluster::connect`] tries to reach a broker. Zero tries each address once.
    pub bootstrap_timeout: Duration,
    /// How long a broker may take to respond. Then the connection is closed (`request.timeout.ms`).
    pub request_timeout: Duration,
    /// How long a call of [`crate::Admin`], or a search for a topic, may take, with all attempts
    /// (`default.api.timeout.ms`, `max.block.ms`).
    pub api_timeout: Duration,
    /// Pauses between attempts (`retry.backoff.ms`, `retry.backoff.max.ms`).
    pub backoff: Backoff,
    /// Age at which metadata is fetched again (`metadata.max.age.ms`). [`Duration::MAX`] means
    /// never.
    pub metadata_max_age: Duration,
    /// Largest response, in bytes (`receive.message.max.bytes`).
    pub max_response_size: usize,
    /// How long an unused connection stays open (`connections.max.idle.ms`). With `None`, only the
    /// broker closes it.
    pub max_idle: Option<Duration>,
    /// Pauses between attempts to connect to the same broker (`reconnect.backoff.ms`,
    /// `reconnect.backoff.max.ms`).
    pub reconnect_backoff: Backoff,
    /// What to do when none of the known brokers can be reached (`metadata.recovery.strategy`).
    pub recovery: Recovery,
    /// Encryption of connections. `None` sends everything in plain text.
    pub tls: Option<Tls>,
    /// How the client authenticates. `None` does not authenticate.
    pub sasl: Option<Sasl>,
}

/// What to do when no known broker can be reached (KIP-899, KIP-1102).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recovery {
    /// Keep trying the known brokers.
    None,
    /// Connect to the bootstrap addresses again, at the latest after this time without metadata
    /// (`metadata.recovery.rebootstrap.trigger.ms`).
    Rebootstrap {
        /// The maximum time without metadata.
        after: Duration,
    },
}

impl Config {
    /// Returns Kafka's defaults with these bootstrap addresses.
    pub fn new(bootstrap: Vec<Address>) -> Self {
        let transport::Config {
            client_id,
            connect_timeout,
            request_timeout,
            max_response_size,
            max_idle,
            tls,
            sasl,
            network: _,
        } = transport::Config::default();
        Self {
            bootstrap,
            controllers: false,
            client_id,
            connect_timeout,
            bootstrap_timeout: Duration::from_secs(30),
            request_timeout,
            api_timeout: Duration::from_secs(60),
            backoff: Backoff {
                initial: Duration::from_millis(100),
                max: Duration::from_secs(1),
            },
            metadata_max_age: Duration::from_secs(300),
            max_response_size,
            max_idle,
            reconnect_backoff: Backoff {
                initial: Duration::from_millis(50),
                max: Duration::from_secs(1),
            },
            recovery: Recovery::Rebootstrap {
                after: Duration::from_secs(300),
            },
            tls,
            sasl,
        }
    }

    /// Returns the settings of single connections.
    pub(crate) fn transport(&self) -> transport::Config {
        transport::Config {
            client_id: self.client_id.clone(),
            connect_timeout: self.connect_timeout,
            request_timeout: self.request_timeout,
            max_response_size: self.max_response_size,
            max_idle: self.max_idle,
            tls: self.tls.clone(),
            sasl: self.sasl.clone(),
            ..transport::Config::default()
        }
    }
}

pub(crate) const SETTINGS: &[Setting<Config>] = &[
    setting("bootstrap.servers", &["metadata.broker.list"], |c, v| {
        let list = Address::parse_list(v.as_str());
        c.bootstrap = list
            .map_err(|_| "addresses of the form HOST:PORT, with commas between them".to_owned())?;
        Ok(())
    }),
    setting("bootstrap.controllers", &[], |c, v| {
        let list = Address::parse_list(v.as_str());
        c.bootstrap = list
            .map_err(|_| "addresses of the form HOST:PORT, with commas between them".to_owned())?;
        c.controllers = true;
        Ok(())
    }),
    setting("client.id", &[], |c, v| v.text(&mut c.client_id)),
    setting("socket.connection.setup.timeout.ms", &[], |c, v| {
        v.millis(&mut c.connect_timeout, POSITIVE)
    }),
    setting("bootstrap.resolve.timeout.ms", &[], |c, v| {
        v.millis(&mut c.bootstrap_timeout, INT)
    }),
    setting("request.timeout.ms", &[], |c, v| {
        v.millis(&mut c.request_timeout, POSITIVE)
    }),
    // librdkafka's `request.timeout.ms` only limits how long a broker waits for its replicas. This
    // is the corresponding setting.
    setting("socket.timeout.ms", &[], |c, v| {
        v.millis(&mut c.request_timeout, POSITIVE)
    }),
    setting("default.api.timeout.ms", &[], |c, v| {
        v.millis(&mut c.api_timeout, INT)
    }),
    setting("retry.backoff.ms", &[], |c, v| {
        v.millis(&mut c.backoff.initial, INT)
    }),
    setting("retry.backoff.max.ms", &[], |c, v| {
        v.millis(&mut c.backoff.max, INT)
    }),
    setting("metadata.max.age.ms", &[], |c, v| {
        v.millis(&mut c.metadata_max_age, POSITIVE)
    }),
    // librdkafka's `metadata.max.age.ms` is the age at which metadata becomes invalid. This is the
    // corresponding setting.
    setting("topic.metadata.refresh.interval.ms", &[], |c, v| {
        let mut interval = None;
        v.millis_or_off(&mut interval, -1, POSITIVE)?;
        c.metadata_max_age = interval.unwrap_or(Duration::MAX);
        Ok(())
    }),
    setting("receive.message.max.bytes", &[], |c, v| {
        v.number(&mut c.max_response_size, 1000..=*INT.end())
    }),
    setting("connections.max.idle.ms", &[], |c, v| {
        // In librdkafka, 0 means "never".
        v.millis_or_off(
            &mut c.max_idle,
            if v.as_str() == "0" { 0 } else { -1 },
            POSITIVE,
        )
    }),
    setting("reconnect.backoff.ms", &[], |c, v| {
        v.millis(&mut c.reconnect_backoff.initial, INT)?;
        // As in Java, this is also the maximum unless the next setting says otherwise.
        c.reconnect_backoff.max = c.reconnect_backoff.initial;
        Ok(())
    }),
    setting("reconnect.backoff.max.ms", &[], |c, v| {
        v.millis(&mut c.reconnect_backoff.max, INT)
    }),
    setting("metadata.recovery.strategy", &[], |c, v| {
        let rebootstrap = Config::new(Vec::new()).recovery;
        v.choice(
            &mut c.recovery,
            &[("rebootstrap", rebootstrap), ("none", Recovery::None)],
        )
    }),
    setting("metadata.recovery.rebootstrap.trigger.ms", &[], |c, v| {
        let mut trigger = Duration::ZERO;
        v.millis(&mut trigger, INT)?;
        if let Recovery::Rebootstrap { after } = &mut c.recovery {
            *after = trigger;
        }
        Ok(())
    }),
    setting("client.dns.lookup", &[], |_, v| {
        v.choice(&mut (), &[("use_all_dns_ips", ())]).map_err(|_| {
            "`use_all_dns_ips`; for Kerberos, set `rdns` in krb5.conf instead".to_owned()
        })
    }),
];
