use super::{
    CleanerConfig, ClientQuotaConfig, GroupConfig, LogConfig, ModernGroupConfig, NetworkConfig,
    NodeConfig, QuorumConfig, QuotaConfig, ReplicationConfig, ShareCoordinatorConfig,
    TransactionConfig,
};
use crate::{
    Error, Listener, Properties, ProtocolMap, Scope, SecurityProtocol, listener::split_address,
    lookup, typed,
};
use std::path::PathBuf;

/// All settings of a server. Each value is checked by itself and against the others.
///
/// Kafka requires `node.id`, `process.roles` and `controller.listener.names`. Here, a server
/// without them is a cluster of one node: its number is 1, it has both roles, and its controller
/// needs no listener.
#[derive(Clone, Debug)]
pub struct ServerConfig {
    /// Identity, roles and cluster-wide defaults.
    pub node: NodeConfig,
    /// Listeners and connections.
    pub network: NetworkConfig,
    /// Log directories and their maintenance.
    pub log: LogConfig,
    /// Compaction.
    pub cleaner: CleanerConfig,
    /// The metadata quorum.
    pub quorum: QuorumConfig,
    /// The group coordinator.
    pub group: GroupConfig,
    /// Time windows over which rates are measured.
    pub quota: QuotaConfig,
    /// Copying records to followers.
    pub replication: ReplicationConfig,
    /// Addresses to listen on, including those for controllers.
    pub listeners: Vec<Listener>,
    /// Addresses that clients are told to connect to. The caller replaces an empty host with the
    /// name of this host.
    pub advertised_listeners: Vec<Listener>,
    /// Name of the listener that brokers use among themselves.
    pub inter_broker_listener: String,
    /// All keys and values as they were set, for `file` in [`Layers`](crate::Layers).
    pub properties: Properties,
    /// An [`Error::UnknownKey`] for each unknown key, and the errors in LDAP's settings while LDAP
    /// is off. Show them as warnings.
    pub unknown: Vec<Error>,
}

/// A cluster of one node that listens on port 9092.
impl Default for ServerConfig {
    fn default() -> Self {
        let mut config = Self::unresolved();
        config
            .resolve()
            .expect("the defaults agree with each other");
        config
    }
}

impl ServerConfig {
    /// Reads and checks settings. If a key appears more than once, its last value counts, so pass
    /// files before overrides.
    pub fn from_properties<K, V>(
        properties: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Self, Error>
    where
        K: Into<String>,
        V: Into<String>,
    {
        let mut config = Self::unresolved();
        config.properties = properties
            .into_iter()
            .map(|(key, value)| (key.into(), value.into()))
            .collect();

        // Such a file has an id for each kind of cluster. Who joins as `broker.id` drops the other.
        if config.is_on("mainstem.zookeeper.optional") && config.properties.contains_key("node.id")
        {
            config.properties.remove("broker.id");
        }

        // Two names for one number. Like Kafka, show both if one is set.
        for (given, other) in [("node.id", "broker.id"), ("broker.id", "node.id")] {
            if let Some(id) = config.properties.get(given).cloned() {
                config.properties.entry(other.to_owned()).or_insert(id);
            }
        }

        for (key, value) in config.properties.clone() {
            if let Err(error) = config.apply(&key, &value) {
                match error {
                    Error::UnknownKey { .. } if key.starts_with("config.providers.") => {}
                    Error::UnknownKey { .. } => config.unknown.push(error),
                    _ if config.is_unused_ldap_setting(&key) => config.unknown.push(error),
                    error => return Err(error),
                }
            }
        }

        config.resolve()?;
        Ok(config)
    }

    fn unresolved() -> Self {
        Self {
            node: NodeConfig::default(),
            network: NetworkConfig::default(),
            log: LogConfig::default(),
            cleaner: CleanerConfig::default(),
            quorum: QuorumConfig::default(),
            group: GroupConfig::default(),
            quota: QuotaConfig::default(),
            replication: ReplicationConfig::default(),
            listeners: Vec::new(),
            advertised_listeners: Vec::new(),
            inter_broker_listener: String::new(),
            properties: Properties::new(),
            unknown: Vec::new(),
        }
    }

    /// Returns these settings with the changes that were made at run time: first those for all
    /// brokers, then those for this one. The `properties` of the result include them.
    pub fn with_dynamic(&self, cluster: &Properties, broker: &Properties) -> Result<Self, Error> {
        let mut config = self.clone();
        for (key, value) in cluster.iter().chain(broker) {
            config.properties.insert(key.clone(), value.clone());
            match config.apply(key, value) {
                Ok(()) | Err(Error::UnknownKey { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        config.resolve()?;
        Ok(config)
    }

    /// Returns the settings of transactions. Each call parses them.
    pub fn transactions(&self) -> TransactionConfig {
        self.section(TransactionConfig::has, TransactionConfig::apply_unchecked)
    }

    /// Returns the settings of consumer, share and streams groups. Each call parses them.
    pub fn modern_groups(&self) -> ModernGroupConfig {
        self.section(ModernGroupConfig::has, ModernGroupConfig::apply_unchecked)
    }

    /// Returns the settings of the coordinator of share state. Each call parses them.
    pub fn share_coordinator(&self) -> ShareCoordinatorConfig {
        self.section(
            ShareCoordinatorConfig::has,
            ShareCoordinatorConfig::apply_unchecked,
        )
    }

    /// Returns the limits for changes of metadata, and for the metrics of clients. Each call parses
    /// them.
    pub fn client_quotas(&self) -> ClientQuotaConfig {
        self.section(ClientQuotaConfig::has, ClientQuotaConfig::apply_unchecked)
    }

    pub(super) fn section<T: Default>(
        &self,
        has: fn(&str) -> bool,
        apply: fn(&mut T, &str, &str) -> Result<(), Error>,
    ) -> T {
        let mut section = T::default();
        for (key, value) in self.properties.iter().filter(|(key, _)| has(key)) {
            // Each value was checked when it came into the properties.
            let _ = apply(&mut section, key, value);
        }
        section
    }

    /// Returns the folders for partition logs.
    pub fn log_dirs(&self) -> Vec<PathBuf> {
        self.log
            .log_dirs
            .as_ref()
            .unwrap_or(&self.log.log_dir)
            .iter()
            .map(PathBuf::from)
            .collect()
    }

    /// Returns the folder of the metadata log.
    pub fn metadata_log_dir(&self) -> PathBuf {
        let first = || {
            self.log_dirs()
                .into_iter()
                .next()
                .expect("neither list of folders may be empty")
        };
        self.quorum
            .metadata_log_dir
            .as_ref()
            .map_or_else(first, PathBuf::from)
    }

    /// Whether the listener of this name is for controllers.
    pub fn is_controller_listener(&self, name: &str) -> bool {
        self.network
            .controller_listener_names
            .iter()
            .any(|listener| listener.eq_ignore_ascii_case(name))
    }

    /// Returns host and port of each controller that the settings name. Like Kafka, it prefers
    /// `controller.quorum.voters`.
    pub fn controller_addresses(&self) -> Vec<(String, u16)> {
        let voters = self.quorum.controller_quorum_voters.0.iter();
        let voters: Vec<_> = voters
            .map(|voter| (voter.host.clone(), voter.port))
            .collect();
        match voters.is_empty() {
            true => {
                let servers = self.quorum.controller_quorum_bootstrap_servers.iter();
                servers.filter_map(|server| split_address(server)).collect()
            }
            false => voters,
        }
    }

    fn apply(&mut self, key: &str, value: &str) -> Result<(), Error> {
        let setting = lookup(Scope::Broker, key)?;
        setting.check(value)?;

        // A value for one listener only is checked here. The listener reads it from `properties`.
        if setting.key != key {
            return Ok(());
        }

        match key {
            key if NodeConfig::has(key) => self.node.apply(key, value),
            key if NetworkConfig::has(key) => self.network.apply(key, value),
            key if LogConfig::has(key) => self.log.apply(key, value),
            key if CleanerConfig::has(key) => self.cleaner.apply(key, value),
            key if QuorumConfig::has(key) => self.quorum.apply(key, value),
            key if GroupConfig::has(key) => self.group.apply(key, value),
            key if QuotaConfig::has(key) => self.quota.apply(key, value),
            key if ReplicationConfig::has(key) => self.replication.apply(key, value),
            // It is known, but not acted on.
            _ => Ok(()),
        }
    }

    fn resolve(&mut self) -> Result<(), Error> {
        self.resolve_listeners()?;
        self.check_roles()?;
        self.check_pairs()?;
        self.check_backup()?;
        self.check_ranges()?;
        self.check_group_defaults()
    }

    fn resolve_listeners(&mut self) -> Result<(), Error> {
        let map = self.protocols();
        self.listeners = Listener::parse_all("listeners", &self.network.listeners, &map)?;
        let is_controller = |listener: &Listener| self.is_controller_listener(&listener.name);
        let advertised = match &self.network.advertised_listeners {
            Some(texts) => Listener::parse_all("advertised.listeners", texts, &map)?,
            None => self
                .listeners
                .iter()
                .filter(|listener| !is_controller(listener))
                .cloned()
                .collect(),
        };

        if let Some(listener) = advertised.iter().find(|listener| listener.is_unspecified()) {
            let mut expected = "an address that clients can connect to".to_owned();
            if self.network.advertised_listeners.is_none() {
                expected +=
                    "; it was taken from `listeners`, so set `advertised.listeners` as well";
            }
            return Err(Error::bad_value(
                "advertised.listeners",
                &listener.to_string(),
                &expected,
            ));
        }

        let known = |name: &str| self.listeners.iter().any(|listener| listener.name == name);
        if let Some(listener) = advertised
            .iter()
            .find(|listener| !known(&listener.name) && !is_controller(listener))
        {
            let reason = format!("the second does not have `{}`", listener.name);
            return Err(Error::conflict(
                "advertised.listeners",
                "listeners",
                &reason,
            ));
        }

        if self.node.process_roles.broker {
            self.inter_broker_listener = self.inter_broker_name(&map)?;
            if !advertised
                .iter()
                .any(|listener| listener.name == self.inter_broker_listener)
            {
                let reason = format!("the second does not have `{}`", self.inter_broker_listener);
                return Err(Error::conflict(
                    "inter.broker.listener.name",
                    "advertised.listeners",
                    &reason,
                ));
            }
        }

        self.advertised_listeners = advertised;
        Ok(())
    }

    /// Returns `listener.security.protocol.map`. If it is not set, and no listener is called like a
    /// protocol with TLS or SASL, the listeners for controllers are PLAINTEXT.
    pub(super) fn protocols(&self) -> ProtocolMap {
        let mut map = self.network.listener_security_protocol_map.clone();
        let is_secure = |name: &str| {
            let protocol = SecurityProtocol::NAMES
                .iter()
                .position(|protocol| protocol.eq_ignore_ascii_case(name));
            protocol.is_some_and(|at| at != 0)
        };
        let mut names = self
            .network
            .listeners
            .iter()
            .filter_map(|text| text.split("://").next());
        let controllers = &self.network.controller_listener_names;

        if !self
            .properties
            .contains_key("listener.security.protocol.map")
            && !names.any(is_secure)
            && !controllers.iter().any(|name| is_secure(name))
        {
            for name in controllers {
                map.insert(name, SecurityProtocol::Plaintext);
            }
        }
        map
    }

    fn inter_broker_name(&self, map: &ProtocolMap) -> Result<String, Error> {
        let Some(name) = &self.network.inter_broker_listener_name else {
            return Ok(self
                .network
                .security_inter_broker_protocol
                .name()
                .to_owned());
        };

        if self
            .properties
            .contains_key("security.inter.broker.protocol")
        {
            let reason = "set only one of them";
            return Err(Error::conflict(
                "inter.broker.listener.name",
                "security.inter.broker.protocol",
                reason,
            ));
        }

        let name = name.to_ascii_uppercase();
        if map.get(&name).is_none() || self.is_controller_listener(&name) {
            let expected =
                "a name from `listener.security.protocol.map` that is not for controllers";
            return Err(Error::bad_value(
                "inter.broker.listener.name",
                &name,
                expected,
            ));
        }
        Ok(name)
    }

    fn check_roles(&self) -> Result<(), Error> {
        let conflict = |first: &str, second: &str, reason: String| {
            Err(Error::Conflict {
                first: first.to_owned(),
                second: second.to_owned(),
                reason,
            })
        };

        let node = &self.node;
        let voters = &self.quorum.controller_quorum_voters;
        if let Some(broker_id) = self
            .properties
            .get("broker.id")
            .filter(|id| id.trim() != node.node_id.0.to_string())
            && self.properties.contains_key("node.id")
        {
            return conflict(
                "node.id",
                "broker.id",
                format!("{} is not {broker_id}", node.node_id.0),
            );
        }

        let alone =
            voters.0.len() <= 1 && self.quorum.controller_quorum_bootstrap_servers.is_empty();
        let has_controller_listener = self
            .listeners
            .iter()
            .any(|listener| self.is_controller_listener(&listener.name));

        if node.process_roles.controller {
            if !voters.0.is_empty() && !voters.contains(node.node_id) {
                return conflict(
                    "node.id",
                    "controller.quorum.voters",
                    format!(
                        "this node is a controller, but {} is not one of the voters",
                        node.node_id.0
                    ),
                );
            }

            if !alone && !has_controller_listener {
                return conflict(
                    "controller.listener.names",
                    "listeners",
                    "a quorum of several controllers needs a listener for them".to_owned(),
                );
            }
            return Ok(());
        }

        if voters.contains(node.node_id) {
            return conflict(
                "node.id",
                "controller.quorum.voters",
                format!(
                    "this node is not a controller, but {} is one of the voters",
                    node.node_id.0
                ),
            );
        }

        if has_controller_listener {
            return conflict(
                "controller.listener.names",
                "listeners",
                "this node is not a controller, so it cannot have a listener for controllers"
                    .to_owned(),
            );
        }

        if voters.0.is_empty() && self.quorum.controller_quorum_bootstrap_servers.is_empty() {
            return Err(Error::Missing {
                key: "controller.quorum.bootstrap.servers".to_owned(),
            });
        }

        let is_address = |server: &&String| {
            split_address(server).is_some_and(|(host, port)| !host.is_empty() && port > 0)
        };
        if let Some(server) = self
            .quorum
            .controller_quorum_bootstrap_servers
            .iter()
            .find(|server| !is_address(server))
        {
            let expected = "addresses as `host:port`";
            return Err(Error::bad_value(
                "controller.quorum.bootstrap.servers",
                server,
                expected,
            ));
        }
        Ok(())
    }

    fn check_pairs(&self) -> Result<(), Error> {
        let conflict = |first, second, reason| Err(Error::conflict(first, second, reason));
        let network = &self.network;
        if network
            .queued_max_request_bytes
            .is_some_and(|queued| queued < network.socket_request_max_bytes)
        {
            return conflict(
                "queued.max.request.bytes",
                "socket.request.max.bytes",
                "the first cannot be less than the second, or the largest request would not fit",
            );
        }

        if network.max_connections_per_ip == 0
            && network.max_connections_per_ip_overrides.0.is_empty()
        {
            return conflict(
                "max.connections.per.ip",
                "max.connections.per.ip.overrides",
                "if the first is 0 and the second is empty, nobody can connect",
            );
        }
        Ok(())
    }

    /// Checks pairs of settings of which the first cannot be larger than the second.
    fn check_ranges(&self) -> Result<(), Error> {
        const ORDERED: [(&str, &str); 4] = [
            (
                "group.min.session.timeout.ms",
                "group.max.session.timeout.ms",
            ),
            ("replica.fetch.wait.max.ms", "replica.lag.time.max.ms"),
            ("replica.fetch.wait.max.ms", "replica.socket.timeout.ms"),
            (
                "log.cleaner.min.compaction.lag.ms",
                "log.cleaner.max.compaction.lag.ms",
            ),
        ];

        for (low, high) in ORDERED {
            if self.number(low)? > self.number(high)? {
                let reason = "the first cannot be larger than the second";
                return Err(Error::conflict(low, high, reason));
            }
        }
        Ok(())
    }

    /// Whether a boolean setting whose default is `false` is turned on.
    pub fn is_on(&self, key: &str) -> bool {
        self.properties
            .get(key)
            .is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    }

    /// Returns the value of a setting that is a whole number, or its default.
    pub fn number(&self, key: &str) -> Result<i64, Error> {
        let setting = lookup(Scope::Broker, key)?;
        let text = self.properties.get(key).or(setting.default.as_ref());
        text.map_or(Ok(0), |text| typed(setting, text))
    }
}
