//! The broker as production uses it: Java's clients, TLS with SCRAM and ACLs, compression, and
//! thousands of partitions.

mod applications;
mod bulk;
mod java;
mod neighbour;
mod sessions;

use super::{Bench, Server};
use crate::{
    bench::{FAST_FILE_DELETION, NO_UNDO},
    interop::{
        broker::{Broker, Kind, free_ports},
        security::credentials::Credentials,
    },
};
use anyhow::Result;
use java::{JavaClients, Listener};

const SECURITY: &[(&str, &str)] = &[
    (
        "listener.security.protocol.map",
        "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SECURE:SASL_SSL",
    ),
    (
        "listener.name.secure.sasl.enabled.mechanisms",
        "SCRAM-SHA-256",
    ),
    (
        "listener.name.secure.scram-sha-256.sasl.jaas.config",
        "org.apache.kafka.common.security.scram.ScramLoginModule required;",
    ),
    (
        "authorizer.class.name",
        "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    ),
    // The benchmark's own tools, and the rows without TLS.
    ("super.users", "User:ANONYMOUS"),
];

/// One node of each kind, and the clients for them.
struct Site {
    servers: Vec<Server>,
    /// The address with TLS of each server.
    secure_addresses: Vec<(Kind, String)>,
    java: JavaClients,
}

impl Site {
    fn listener(&self, server: &Server, is_secure: bool) -> Listener {
        let secure = self.secure_addresses.iter().find(|it| it.0 == server.kind);
        match secure.filter(|_| is_secure) {
            Some((_, address)) => Listener::new(address, "SASL_SSL"),
            None => Listener::new(&server.addresses[0], "PLAINTEXT"),
        }
    }
}

/// Measures the rows of one node.
pub(super) fn run(bench: &mut Bench<'_>) -> Result<()> {
    let credentials = Credentials::new(&bench.folder.join("credentials"))?;
    let mut brokers = Vec::new();
    let mut secure_addresses = Vec::new();
    for &kind in &bench.options.kinds {
        let (broker, address) = start_secured(bench, kind, &credentials)?;
        brokers.push(broker);
        secure_addresses.push((kind, address));
    }
    let site = Site {
        servers: brokers.iter().map(Server::of).collect(),
        secure_addresses,
        java: JavaClients::start(bench.tools, &credentials)?,
    };

    // Many small requests come first, which warm the JVMs best.
    sessions::run(bench, &site.servers)?;
    applications::run(bench, &site)?;
    bulk::run(bench, &site)?;
    neighbour::run(bench, &site)
}

/// Measures the rows of three nodes.
pub(super) fn run_cluster(bench: &mut Bench<'_>) -> Result<()> {
    let credentials = Credentials::new(&bench.folder.join("credentials"))?;
    let java = JavaClients::start(bench.tools, &credentials)?;
    bulk::run_cluster(bench, &java, &credentials)
}

/// Starts a node on which the user `bench` may read and write. Also returns its address with TLS.
fn start_secured(
    bench: &Bench<'_>,
    kind: Kind,
    credentials: &Credentials,
) -> Result<(Broker, String)> {
    let [port] = free_ports()?;
    let address = format!("127.0.0.1:{port}");
    let listener = format!("SECURE://{address}");
    let stores = credentials.stores();
    let mut settings = vec![
        ("listeners", listener.as_str()),
        FAST_FILE_DELETION,
        NO_UNDO,
    ];
    settings.extend(SECURITY);
    settings.extend(pairs(&stores));

    let folder = bench.folder.join(format!("production-{}", kind.name()));
    let broker = Broker::start(bench.tools, kind, &folder, &settings)?;

    let server = Server::of(&broker);
    let user = "--alter --user bench --add-config SCRAM-SHA-256=[password=bench]";
    server.tool("kafka-configs", &Vec::from_iter(user.split(' ')))?;
    let rights = "--add --allow-principal User:bench --producer --consumer --topic * --group *";
    server.tool("kafka-acls", &Vec::from_iter(rights.split(' ')))?;
    Ok((broker, address))
}

fn pairs(properties: &str) -> impl Iterator<Item = (&str, &str)> {
    properties.lines().filter_map(|line| line.split_once('='))
}
