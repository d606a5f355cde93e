//! Pure: the ports of a machine with all parts, and what its file adds to those of `security init`.
use crate::{
    cluster::Service,
    commands::{
        security::{
            nodes::{self, Node, properties},
            servers::{self, Placement, Server},
        },
        server::parts::PARTS,
    },
    failure::{Exit, Failure},
    schema_registry,
};
use config::Properties;

const POSTGRES_PORT: u16 = 15432;
pub(super) const PRIMARY: &str = "primary";
pub(super) const STANDBY: &str = "standby";

pub(super) struct Machine {
    /// The host, with the port of the console.
    pub(super) console: Node,
    kafka_port: u16,
    postgres_port: u16,
    /// The replication factor of the parts' own topics.
    pub(super) replicas: usize,
}

impl Machine {
    /// Gives the parts of each node their ports.
    pub(super) fn all(nodes: &[Node]) -> Result<Vec<Self>, Failure> {
        let mut machines: Vec<Self> = Vec::new();
        for node in nodes {
            let refusal = |what: &str| {
                Failure::new(
                    Exit::Usage,
                    format!("the parts of the node {} {what}", node.address(0)),
                )
                .next_step("use ports such as 9092, 9192 and 9292")
            };
            let machine = Self::new(node, nodes.len().min(3))
                .ok_or_else(|| refusal("would have ports out of range"))?;

            let neighbours = machines.iter().filter(|it| it.console.shares_host(node));
            let mut taken = neighbours.flat_map(Self::ports);
            if let Some(port) = taken.find(|port| machine.ports().contains(port)) {
                return Err(refusal(&format!("need the port {port} of another node")));
            }
            machines.push(machine);
        }
        Ok(machines)
    }

    fn new(node: &Node, replicas: usize) -> Option<Self> {
        let distance = i32::from(node.port) - i32::from(nodes::DEFAULT_PORT);
        let moved = |port: u16| {
            u16::try_from(i32::from(port) + distance)
                .ok()
                .filter(|port| *port > 0)
        };
        Some(Self {
            console: Node {
                host: node.host.clone(),
                port: moved(servers::DEFAULT_PORT)?,
            },
            kafka_port: node.port,
            postgres_port: moved(POSTGRES_PORT)?,
            replicas,
        })
    }

    fn ports(&self) -> Vec<u16> {
        let of_broker = self.kafka_port..=self.kafka_port + nodes::BROKERS;
        let of_parts = Server::ALL.map(|server| self.console.port + server as u16);
        of_broker
            .chain(of_parts)
            .chain([self.postgres_port])
            .collect()
    }

    /// Returns what lets the commands of a profile use this machine's parts.
    pub(super) fn profile(&self) -> Properties {
        properties(&[
            (Service::SQL.property, &Server::Sql.url(&self.console)),
            (
                Service::CONNECT.property,
                &Server::Connect.url(&self.console),
            ),
            (schema_registry::URL, &Server::Registry.url(&self.console)),
        ])
    }

    /// Returns the settings of a part, apart from its login to the cluster.
    pub(super) fn settings(&self, server: Server, placement: &Placement<'_>) -> Properties {
        let mut settings = server.settings(placement);
        // The broker writes the entries of the whole process.
        settings.remove("mainstem.audit.topic.enable");

        settings.extend(match server {
            // With a number, it would make do with the brokers that have started so far.
            Server::Registry => properties(&[("kafkastore.topic.replication.factor", "-1")]),
            Server::Connect => properties(&[
                ("mainstem.sql.secret.variables", ".*_URL"),
                (
                    "mainstem.java.dir",
                    &placement.folder.join("plugins").to_string_lossy(),
                ),
                // A lost worker's tasks move after its session and this delay. A sink then also
                // waits for the session of its former consumer.
                ("scheduled.rebalance.max.delay.ms", "3000"),
                ("consumer.session.timeout.ms", "10000"),
            ]),
            Server::Sql => properties(&[(
                "mainstem.postgres.listeners",
                &self.listener(self.postgres_port),
            )]),
            Server::Console => properties(&[("listener", &self.listener(self.console.port))]),
        });
        settings
    }

    fn listener(&self, port: u16) -> String {
        let host = self.console.listen_address().to_owned();
        Node { host, port }.address(0)
    }
}

/// Returns the further sections of the broker.
pub(super) fn of_broker(
    bucket: Option<&str>,
    site: Option<&str>,
) -> Vec<(&'static str, Properties)> {
    let mut sections = vec![
        (
            "Records are on the disks before they are acknowledged. A topic can set `os` instead.",
            properties(&[("mainstem.durability", "flush")]),
        ),
        (
            "`mainstem undo` can bring back deleted topics and records for a day.",
            properties(&[("mainstem.undo.retention.ms", "86400000")]),
        ),
    ];
    if let Some(url) = bucket {
        sections.push((
            "The bucket for restore points.",
            properties(&[("mainstem.backup.url", url)]),
        ));
    }
    if let Some(site) = site {
        sections.push((
            "The bucket says which site is active. The other one follows its restore points.",
            properties(&[
                ("mainstem.sites", &format!("{PRIMARY},{STANDBY}")),
                ("mainstem.site", site),
                ("mainstem.backup.interval.ms", "2000"),
                ("mainstem.backup.max.hold.ms", "250"),
                ("mainstem.backup.thinning.ms", "900000"),
            ]),
        ));
    }

    let parts = Server::ALL.map(Server::name).join(",");
    sections.push((
        "What this process runs beside the broker. A part's settings begin with its name.",
        properties(&[(PARTS, &parts)]),
    ));
    sections
}
