//! Pure: the ports of a machine with all parts, and what its file adds to those of `security init`.
use super::description::Site;
use crate::{
    cluster::Service,
    commands::{
        security::{
            new_cluster::login_of,
            nodes::{self, Node, Plan, properties},
            servers::{self, Placement, Server},
        },
        server::parts::PARTS,
    },
    failure::{Exit, Failure},
    schema_registry,
};
use config::Properties;
use std::path::Path;

const POSTGRES_PORT: u16 = 15432;

pub(super) struct Machine {
    /// The host, with the port of the console.
    console: Node,
    kafka_port: u16,
    postgres_port: u16,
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
            let machine =
                Self::new(node).ok_or_else(|| refusal("would have ports out of range"))?;

            let neighbours = machines.iter().filter(|it| it.console.shares_host(node));
            let mut taken = neighbours.flat_map(Self::ports);
            if let Some(port) = taken.find(|port| machine.ports().contains(port)) {
                return Err(refusal(&format!("need the port {port} of another node")));
            }
            machines.push(machine);
        }
        Ok(machines)
    }

    fn new(node: &Node) -> Option<Self> {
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

    /// Returns the settings of a part, apart from its login to the cluster.
    fn settings(&self, server: Server, placement: &Placement<'_>) -> Properties {
        let mut settings = server.settings(placement);
        // The broker writes the entries of the whole process.
        settings.remove("mainstem.audit.topic.enable");

        settings.extend(match server {
            Server::Registry => Properties::new(),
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
    site: Option<Site>,
) -> Vec<(&'static str, Properties)> {
    let mut sections = vec![(
        "Records are on the disks before they are acknowledged. A topic can set `os` instead.",
        properties(&[("mainstem.durability", "flush")]),
    )];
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
                ("mainstem.sites", &Site::ALL.map(Site::name).join(",")),
                ("mainstem.site", site.name()),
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

/// Returns the section of each part, for a machine that has its files in `folder`.
pub(super) fn of_parts(
    plan: &Plan<'_>,
    node: &Node,
    folder: &Path,
) -> Result<Vec<(&'static str, Properties)>, Failure> {
    let machine = Machine::all(std::slice::from_ref(node))?.remove(0);
    let section = |server: Server| -> (&'static str, Properties) {
        let placement = Placement {
            machine: &machine.console,
            folder,
            password_file: &password_file(server),
        };
        let mut settings = machine.settings(server, &placement);
        settings.extend(login_of(plan, server, &placement));

        let comment = match server {
            Server::Registry => "The part `registry`, and its login to the cluster.",
            Server::Connect => "The part `connect`, and its login to the cluster.",
            Server::Sql => "The part `sql`, and its login to the cluster.",
            Server::Console => "The part `console`, and its login to the cluster.",
        };
        let with_prefix = |(key, value)| (format!("{}.{key}", server.name()), value);
        (comment, settings.into_iter().map(with_prefix).collect())
    };
    Ok(Server::ALL.map(section).into())
}

/// Returns the addresses of all machines of a site, so that a profile survives the loss of any.
pub(super) fn of_profile(plan: &Plan<'_>) -> Result<Properties, Failure> {
    let machines = Machine::all(plan.nodes)?;
    let urls = |server: Server| {
        Vec::from_iter(machines.iter().map(|machine| server.url(&machine.console))).join(",")
    };
    Ok(properties(&[
        ("bootstrap.servers", &plan.bootstrap_servers()),
        (Service::SQL.property, &urls(Server::Sql)),
        (Service::CONNECT.property, &urls(Server::Connect)),
        (schema_registry::URL, &urls(Server::Registry)),
    ]))
}

pub(super) fn password_file(server: Server) -> String {
    format!("{}.password", server.name())
}
