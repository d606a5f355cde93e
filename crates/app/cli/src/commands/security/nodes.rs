//! Pure: the settings of the nodes of a secured cluster.
use super::{
    CA_CERTIFICATE, NODE_CERTIFICATE, NODE_DATA,
    authority::NODE_NAME,
    servers::{self, Server},
};
use crate::failure::{Exit, Failure};
use base::CollectOrdered;
use config::Properties;
use std::{net::IpAddr, path::Path};

pub(super) const DEFAULT_PORT: u16 = 9092;
const ADMIN_PORT: usize = 9644;
/// The ports of a node, counted from that for clients.
const CONTROLLER: u16 = 1;
pub(super) const BROKERS: u16 = 2;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Node {
    /// An IPv6 address has no brackets.
    pub(super) host: String,
    pub(super) port: u16,
}

/// Reads a host name or an IP address that others can connect to.
pub(super) fn host(text: &str) -> Result<String, String> {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
    };

    match text.parse::<IpAddr>() {
        Ok(address) if address.is_unspecified() => {
            Err("expected the address that others connect to".to_owned())
        }
        Ok(_) => Ok(text.to_owned()),
        Err(_) if text.len() <= 253 && text.split('.').all(is_label) => {
            Ok(text.to_ascii_lowercase())
        }
        Err(_) => Err("expected one host name or IP address".to_owned()),
    }
}

impl Node {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        Self::parse_with(text, DEFAULT_PORT, u16::MAX - BROKERS)
    }

    /// Reads the host of the HTTP servers, with the port of the console.
    pub(super) fn parse_servers(text: &str) -> Result<Self, String> {
        Self::parse_with(text, servers::DEFAULT_PORT, u16::MAX - Server::Sql as u16)
    }

    fn parse_with(text: &str, default_port: u16, max_port: u16) -> Result<Self, String> {
        let has_port = text.parse::<IpAddr>().is_err() && !text.ends_with(']');
        let (name, port) = match text.rsplit_once(':').filter(|_| has_port) {
            Some((name, port)) => (
                name,
                port.parse()
                    .ok()
                    .filter(|port| (1..=max_port).contains(port)),
            ),
            None => (text, Some(default_port)),
        };

        let name = name
            .strip_prefix('[')
            .and_then(|name| name.strip_suffix(']'))
            .unwrap_or(name);
        Ok(Self {
            port: port.ok_or_else(|| format!("expected a port from 1 to {max_port}"))?,
            host: host(name)?,
        })
    }

    pub(super) fn address(&self, offset: u16) -> String {
        let host = &self.host;
        let port = self.port + offset;
        if host.contains(':') {
            format!("[{host}]:{port}")
        } else {
            format!("{host}:{port}")
        }
    }

    /// Returns the IP address on which its servers listen.
    pub(super) fn listen_address(&self) -> &str {
        match self.host.as_str() {
            "localhost" => "127.0.0.1",
            host if self.is_loopback() => host,
            host if host.contains(':') => "::",
            _ => "0.0.0.0",
        }
    }

    pub(super) fn is_loopback(&self) -> bool {
        self.host == "localhost"
            || self
                .host
                .parse::<IpAddr>()
                .is_ok_and(|address| address.is_loopback())
    }

    pub(super) fn shares_host(&self, other: &Self) -> bool {
        self.host == other.host || (self.is_loopback() && other.is_loopback())
    }
}

/// The nodes of a cluster at one site.
pub(super) struct Plan<'a> {
    pub(super) nodes: &'a [Node],
    pub(super) admin: &'a str,
    token_secret: String,
    /// One for each node, in rising order. Those of the controllers are 1, 2 and 3.
    ids: Vec<usize>,
    /// The number of nodes with which the cluster has begun.
    first_nodes: usize,
}

impl<'a> Plan<'a> {
    pub(super) fn new(
        nodes: &'a [Node],
        admin: &'a str,
        token_secret: String,
    ) -> Result<Self, Failure> {
        for (index, node) in nodes.iter().enumerate() {
            for other in &nodes[..index] {
                let pair = format!("{} and {}", other.address(0), node.address(0));
                if node.shares_host(other) && node.port.abs_diff(other.port) <= BROKERS {
                    return Err(Failure::new(
                        Exit::Usage,
                        format!("the ports of the nodes {pair} overlap"),
                    )
                    .next_step(
                        "a node takes three ports in a row, so use ports such as 9092 and 9192",
                    ));
                }

                if node.is_loopback() != other.is_loopback() {
                    return Err(Failure::new(
                        Exit::Usage,
                        format!("the nodes {pair} cannot both reach each other"),
                    )
                    .next_step("name each node as the other machines know it"));
                }
            }
        }

        Ok(Self {
            nodes,
            admin,
            token_secret,
            ids: (1..=nodes.len()).collect(),
            first_nodes: nodes.len(),
        })
    }

    /// Returns the plan of a cluster that has gained or lost brokers since its first day.
    pub(super) fn grown(self, ids: Vec<usize>, first_nodes: usize) -> Self {
        Self {
            ids,
            first_nodes,
            ..self
        }
    }

    /// Returns the replication factor of new topics.
    pub(super) fn replicas(&self) -> usize {
        self.first_nodes.min(3)
    }

    pub(super) fn shares_hosts(&self) -> bool {
        (0..self.nodes.len()).any(|index| self.earlier_on_host(index) > 0)
    }

    fn earlier_on_host(&self, index: usize) -> usize {
        self.nodes[..index]
            .iter()
            .filter(|other| other.shares_host(&self.nodes[index]))
            .count()
    }

    pub(super) fn bootstrap_servers(&self) -> String {
        self.nodes
            .iter()
            .map(|node| node.address(0))
            .collect::<Vec<_>>()
            .join(",")
    }

    /// Returns those for the servers, whose files must not change when the cluster grows.
    pub(super) fn first_bootstrap_servers(&self) -> String {
        let nodes = self.ids.iter().zip(self.nodes);
        let first = nodes.filter(|(id, _)| **id <= self.first_nodes);
        Vec::from_iter(first.map(|(_, node)| node.address(0))).join(",")
    }

    /// Returns the settings of a node that has its files in `folder`, in sections with a comment
    /// each.
    pub(super) fn settings(&self, id: usize, folder: &Path) -> Vec<(&'static str, Properties)> {
        let index = self.ids.binary_search(&id).expect("the plan has the node");
        let node = &self.nodes[index];
        // Two controllers would fail twice as often as one.
        let controllers = &self.nodes[..if self.first_nodes < 3 { 1 } else { 3 }];
        let is_controller = id <= controllers.len();
        let voters = (1..)
            .zip(controllers)
            .map(|(id, node)| format!("{id}@{}", node.address(CONTROLLER)));
        let listeners = |is_advertised: bool| {
            let all = [
                ("CLIENTS", 0),
                ("BROKERS", BROKERS),
                ("CONTROLLER", CONTROLLER),
            ];
            let own = all[..2 + usize::from(is_controller)]
                .iter()
                .map(|(name, offset)| match is_advertised || node.is_loopback() {
                    true => format!("{name}://{}", node.address(*offset)),
                    false => format!("{name}://:{}", node.port + offset),
                });
            own.collect::<Vec<_>>().join(",")
        };

        let path = |name: &str| folder.join(name).display().to_string();
        let replicas = self.replicas();
        let mut basics = properties(&[
            ("node.id", &id.to_string()),
            (
                "process.roles",
                if is_controller {
                    "broker,controller"
                } else {
                    "broker"
                },
            ),
            (
                "controller.quorum.voters",
                &voters.collect::<Vec<_>>().join(","),
            ),
            ("log.dirs", &path(NODE_DATA)),
            ("default.replication.factor", &replicas.to_string()),
            ("min.insync.replicas", if replicas == 3 { "2" } else { "1" }),
        ]);

        if let earlier @ 1.. = self.earlier_on_host(index) {
            basics.extend(properties(&[(
                "mainstem.admin.listener",
                &format!("127.0.0.1:{}", ADMIN_PORT + earlier),
            )]));
        }

        let ports = properties(&[
            ("listeners", &listeners(false)),
            ("advertised.listeners", &listeners(true)),
            (
                "listener.security.protocol.map",
                "CLIENTS:SASL_SSL,BROKERS:SSL,CONTROLLER:SSL",
            ),
            ("inter.broker.listener.name", "BROKERS"),
            ("controller.listener.names", "CONTROLLER"),
        ]);

        let tls = properties(&[
            ("ssl.keystore.type", "PEM"),
            ("ssl.keystore.location", &path(NODE_CERTIFICATE)),
            ("ssl.truststore.type", "PEM"),
            ("ssl.truststore.location", &path(CA_CERTIFICATE)),
            ("mainstem.certificate.strict", "true"),
            ("listener.name.brokers.ssl.client.auth", "required"),
            ("listener.name.controller.ssl.client.auth", "required"),
        ]);

        let scram = "org.apache.kafka.common.security.scram.ScramLoginModule required;";
        let login = properties(&[
            ("sasl.enabled.mechanisms", "SCRAM-SHA-256,SCRAM-SHA-512"),
            (
                "listener.name.clients.scram-sha-256.sasl.jaas.config",
                scram,
            ),
            (
                "listener.name.clients.scram-sha-512.sasl.jaas.config",
                scram,
            ),
            ("delegation.token.secret.key", &self.token_secret),
            ("connections.max.reauth.ms", "600000"),
        ]);

        let rights = properties(&[
            (
                "authorizer.class.name",
                "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            ),
            ("mainstem.oauthbearer.groups.claim.name", "groups"),
            (
                "super.users",
                &format!("User:{};User:CN={NODE_NAME}", self.admin),
            ),
        ]);

        let limits = properties(&[(
            "mainstem.topic.rules",
            "*:partitions=..1000,_*:partitions=..1000",
        )]);

        let servers = Server::ALL.map(|server| server.user()).join(";User:");
        let audit = properties(&[
            ("mainstem.audit.topic.enable", "true"),
            (
                "mainstem.audit.topic.writers",
                &format!("User:CN={NODE_NAME};User:{servers}"),
            ),
        ]);
        vec![
            ("This node.", basics),
            (
                "One port for clients, and two that only nodes can use.",
                ports,
            ),
            ("Nodes know each other by their certificates.", tls),
            (
                "Clients log in with a password or a token. All nodes need the same secret key.",
                login,
            ),
            ("Everybody else may do only what an ACL allows.", rights),
            (
                "Limits for topics. `mainstem config set broker` replaces them at run time.",
                limits,
            ),
            (
                "The audit trail is a topic that only the servers write.",
                audit,
            ),
        ]
    }
}

pub(super) fn properties(pairs: &[(&str, &str)]) -> Properties {
    pairs
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
        .collect_map()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(text: &str) -> Vec<Node> {
        text.split(' ')
            .map(|node| Node::parse(node).unwrap())
            .collect()
    }

    #[test]
    fn a_node_is_a_host_with_or_without_a_port() {
        for (text, expected) in [
            ("Host-1.example.com", Some("host-1.example.com:9092")),
            ("10.0.0.1:19092", Some("10.0.0.1:19092")),
            ("::1", Some("[::1]:9092")),
            ("[::1]", Some("[::1]:9092")),
            ("[::1]:7", Some("[::1]:7")),
            ("a,b", None),
            ("a\nsuper.users=x", None),
            ("0.0.0.0", None),
            ("a:0", None),
            ("a:65534", None),
            ("", None),
        ] {
            assert_eq!(
                Node::parse(text)
                    .ok()
                    .map(|node| node.address(0))
                    .as_deref(),
                expected,
                "{text}"
            );
        }
    }

    #[test]
    fn nodes_must_be_able_to_run_together() {
        for (text, is_valid) in [
            ("a b", true),
            ("a a:9095", true),
            ("a a:9094", false),
            ("localhost 127.0.0.1", false),
            ("localhost b", false),
        ] {
            assert_eq!(
                Plan::new(&nodes(text), "admin", String::new()).is_ok(),
                is_valid,
                "{text}"
            );
        }
    }

    #[test]
    fn the_first_three_nodes_are_controllers() {
        for (text, voters) in [("a", 1), ("a b", 1), ("a b c d", 3)] {
            let nodes = nodes(text);
            let plan = Plan::new(&nodes, "admin", "secret".to_owned()).unwrap();
            for id in 1..=nodes.len() {
                let settings = plan
                    .settings(id, Path::new("/n"))
                    .into_iter()
                    .flat_map(|(_, section)| section);
                let server = config::ServerConfig::from_properties(settings).unwrap();
                let found = (
                    server.controller_addresses().len(),
                    server.node.process_roles.controller,
                );
                assert_eq!(found, (voters, id <= voters), "{text}");
            }
        }
    }
}
