//! The parts of `mainstem dev` and of the image, whose settings follow from the broker's.
//!
//! Their ports are opened first, because each part's settings name the others. From then on they
//! start and restart as the parts of `mainstem.parts` do.
use super::{
    features::turn_on_new_features,
    parts::{Embedding, OpenPorts, Part, PartSettings},
    ports::{PartPorts, PortChoice, PortHost, local},
    site::{Lease, Site},
    supervisor::Supervisor,
};
use crate::{
    failure::{Exit, Failure},
    schema_registry::{self, SQL_SERVICE_ID},
};
use broker::PartStates;
use config::Properties;
use inspect::health;
use node::{Listener, Node, connect, console, registry, sql};
use std::{
    fs,
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
};

/// The group of Connect's workers. Their topics have it as a prefix.
const CONNECT_GROUP: &str = "_connect";
const DEMO_DATABASE: &str = "demo.db";
/// The parts of a folder with this file keep their state in topics.
const CLUSTERED_FILE: &str = ".mainstem-clustered-parts";

/// What to run beside a broker.
pub(crate) struct EmbeddedParts {
    pub(crate) parts: Vec<Part>,
    /// The address of all their ports.
    pub(crate) listen: IpAddr,
    pub(crate) ports: PartPorts,
    pub(crate) route: Route,
    pub(crate) layout: Layout,
    /// The name at which other machines reach this one, if it is known.
    pub(crate) public_host: Option<String>,
    /// Where they keep their files.
    pub(crate) folder: PathBuf,
    /// The user's settings, which win over the defaults.
    pub(crate) connect_settings: Properties,
    pub(crate) sql_settings: Properties,
}

/// How the parts reach the brokers.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Route {
    /// Through the listener of this process that has this name.
    Listener(String),
    /// At this `HOST:PORT`.
    Address(String),
}

/// Whether the parts of other nodes can join these.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Layout {
    /// There is one broker. Connect keeps its state in files, and the start waits for all parts.
    Standalone,
    /// The parts keep their state in topics, and form groups. The start does not wait for them,
    /// because they may need brokers that are only started once this one is ready.
    Clustered,
}

impl Layout {
    /// Returns the layout with which parts have run in this folder, or else `default`. With the
    /// other one, they would not find their connectors and queries.
    pub(crate) fn of_folder(folder: &Path, default: Self) -> Self {
        if folder.join(CLUSTERED_FILE).exists() {
            Self::Clustered
        } else if schema_registry::has_announcements(folder) {
            Self::Standalone
        } else {
            default
        }
    }
}

/// Where this machine reaches the parts that run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PartAddresses {
    pub(crate) registry: Option<SocketAddr>,
    pub(crate) connect: Option<SocketAddr>,
    pub(crate) sql: Option<SocketAddr>,
    pub(crate) postgres: Option<SocketAddr>,
    pub(crate) console: Option<SocketAddr>,
}

impl EmbeddedParts {
    /// Adds the parts to the node of a broker that has these listeners. Returns their addresses,
    /// and the lines of those that it has waited for.
    pub(super) async fn start(
        self,
        node: &mut Node,
        listeners: &[(String, SocketAddr)],
        states: &PartStates,
        site: Option<&Site>,
    ) -> Result<(PartAddresses, String), Failure> {
        let kafka = self.bootstrap_address(listeners);
        match self.layout {
            Layout::Standalone => turn_on_new_features(&kafka).await,
            Layout::Clustered => self.mark_as_clustered()?,
        }
        self.warn_of_unused_settings();

        let (open, addresses) = self.open_ports()?;
        let neighbours = Neighbours {
            kafka,
            registry: addresses.registry,
            connect: addresses.connect,
            sql: addresses.sql,
        };

        let mut lines = String::new();
        for (part, http, postgres) in open {
            let postgres_address = postgres.as_ref().map(Listener::address);
            let settings = self.settings(part, http.address(), postgres_address, &neighbours);
            let start = settings.review()?;
            let ports = OpenPorts {
                http: Some(http),
                postgres,
            };
            let lease = Lease::for_part(part, site);

            if self.layout == Layout::Standalone {
                let mut own = Node::default();
                lines += &start(&mut own, ports)?;
                own.ready().await?;
                node.add(Supervisor::adopt(settings, own, states.clone(), lease));
            } else {
                node.add(Supervisor::start(
                    settings,
                    start,
                    ports,
                    states.clone(),
                    lease,
                )?);
            }
        }

        // Commands find the parts of a cluster in their groups.
        if self.layout == Layout::Standalone {
            for (part, address) in [
                (health::Part::Registry, addresses.registry),
                (health::Part::Connectors, addresses.connect),
                (health::Part::Queries, addresses.sql),
            ] {
                schema_registry::announce(&self.folder, part, address)?;
            }
        }
        Ok((addresses, lines))
    }

    fn mark_as_clustered(&self) -> Result<(), Failure> {
        let file = self.folder.join(CLUSTERED_FILE);
        fs::write(&file, "").map_err(|error| {
            Failure::new(
                Exit::Other,
                format!("cannot write {}: {error}", file.display()),
            )
        })
    }

    fn bootstrap_address(&self, listeners: &[(String, SocketAddr)]) -> String {
        match &self.route {
            Route::Address(address) => address.clone(),
            Route::Listener(wanted) => {
                let (_, address) = listeners
                    .iter()
                    .find(|(name, _)| name == wanted)
                    .expect("the route was chosen among the broker's listeners");
                local(*address).to_string()
            }
        }
    }

    fn warn_of_unused_settings(&self) {
        for (part, settings) in [
            (Part::Connect, &self.connect_settings),
            (Part::Sql, &self.sql_settings),
        ] {
            let name = part.name();
            for key in settings.keys().filter(|_| !self.parts.contains(&part)) {
                note!("warning: `{key}` has no effect on the part `{name}`, which does not run");
            }
        }
    }

    /// Returns each part with its ports for HTTP and PostgreSQL, in the order of their start.
    fn open_ports(&self) -> Result<(Vec<PartListeners>, PartAddresses), node::Error> {
        let host = PortHost {
            listen: self.listen,
            advertised: self.public_host.as_deref(),
        };
        let bind = |part, role, choice: &PortChoice| {
            let is_chosen = self.parts.contains(&part);
            is_chosen.then(|| choice.bind(role, host)).transpose()
        };
        let connect = bind(Part::Connect, connect::NAME, &self.ports.connect)?;
        let sql = bind(Part::Sql, sql::NAME, &self.ports.sql)?;

        // Their search for a free port comes last, because it passes the ports of the others.
        let registry = bind(Part::Registry, registry::NAME, &self.ports.registry)?;
        let console = bind(Part::Console, console::NAME, &self.ports.console)?;
        let postgres = sql
            .as_ref()
            .map(|_| self.ports.postgres.bind_postgres(host));
        let postgres = postgres.transpose()?;

        let address = |listener: Option<&Listener>| listener.map(|it| local(it.address()));
        let addresses = PartAddresses {
            registry: address(registry.as_ref()),
            connect: address(connect.as_ref()),
            sql: address(sql.as_ref()),
            postgres: address(postgres.as_ref()),
            console: address(console.as_ref()),
        };
        let open = [
            registry.map(|http| (Part::Registry, http, None)),
            connect.map(|http| (Part::Connect, http, None)),
            sql.map(|http| (Part::Sql, http, postgres)),
            console.map(|http| (Part::Console, http, None)),
        ];
        Ok((open.into_iter().flatten().collect(), addresses))
    }

    fn settings(
        &self,
        part: Part,
        address: SocketAddr,
        postgres_address: Option<SocketAddr>,
        neighbours: &Neighbours,
    ) -> PartSettings {
        let properties = match part {
            Part::Registry => self.settings_of_registry(address, neighbours),
            Part::Connect => self.settings_of_connect(address, neighbours),
            Part::Sql => self.settings_of_sql(address, neighbours),
            Part::Console => neighbours.settings_of_console(),
        };

        // Commands find a registry by the address that it names in its group, so with a public host
        // it must join at once.
        let is_lone = self.layout == Layout::Standalone && self.public_host.is_none();
        let has_all_parts = self.parts == Part::ALL;
        PartSettings {
            part,
            properties,
            embedding: Some(Embedding {
                address,
                postgres_address,
                public_host: self.public_host.clone(),
                lone_registry_broker: is_lone.then(|| neighbours.kafka.clone()),
                demo_database: has_all_parts.then(|| self.folder.join(DEMO_DATABASE)),
            }),
        }
    }

    fn settings_of_registry(&self, address: SocketAddr, neighbours: &Neighbours) -> Properties {
        let listeners = (self.layout == Layout::Clustered).then(|| url(address));
        properties([
            (
                "kafkastore.bootstrap.servers",
                Some(neighbours.kafka.clone()),
            ),
            ("host.name", self.public_host.clone()),
            ("listeners", listeners),
        ])
    }

    fn settings_of_connect(&self, address: SocketAddr, neighbours: &Neighbours) -> Properties {
        let file = |name: &str| Some(self.folder.join(name).display().to_string());
        // SQL's sources and sinks may read variables such as `SHOP_URL`, unless other machines can
        // reach the worker.
        let variables = address.ip().is_loopback().then(|| ".*_URL".to_owned());
        let mut settings = properties([
            ("bootstrap.servers", Some(neighbours.kafka.clone())),
            ("schema.registry.url", neighbours.registry.map(url)),
            ("listeners", Some(url(address))),
            ("mainstem.java.dir", file("connect.plugins")),
            // Of the data folder, callers from other machines may use only the demo's database.
            (
                "mainstem.team.demo.members",
                Some("User:ANONYMOUS".to_owned()),
            ),
            ("mainstem.team.demo.paths", file(DEMO_DATABASE)),
            ("mainstem.sql.secret.variables", variables),
            // After a kill, connectors repeat what they did since the last commit.
            ("offset.flush.interval.ms", Some("1000".to_owned())),
        ]);

        match self.layout {
            Layout::Standalone => settings.extend(properties([
                ("offset.storage.file.filename", file("connect.offsets")),
                (
                    "connector.storage.file.filename",
                    file("connect.connectors.json"),
                ),
            ])),
            Layout::Clustered => {
                settings.extend(properties([
                    ("group.id", Some(CONNECT_GROUP.to_owned())),
                    ("rest.advertised.host.name", self.public_host.clone()),
                    // A container that is created again may have another name. The group must not
                    // wait five minutes for the old one.
                    ("scheduled.rebalance.max.delay.ms", Some("3000".to_owned())),
                ]));
                for kind in ["config", "offset", "status"] {
                    settings.insert(
                        format!("{kind}.storage.topic"),
                        format!("{CONNECT_GROUP}-{kind}"),
                    );
                    // The brokers choose it. Connect's default fails with fewer than three.
                    settings.insert(
                        format!("{kind}.storage.replication.factor"),
                        "-1".to_owned(),
                    );
                }
            }
        }

        settings.extend(self.connect_settings.clone());
        settings
    }

    fn settings_of_sql(&self, address: SocketAddr, neighbours: &Neighbours) -> Properties {
        let mut settings = neighbours.settings_of_sql(&self.folder);
        if self.layout == Layout::Clustered {
            let advertised = self
                .public_host
                .as_ref()
                .map(|host| format!("http://{host}:{}", address.port()));
            settings.extend(properties([
                ("ksql.service.id", Some(SQL_SERVICE_ID.to_owned())),
                ("listeners", Some(url(address))),
                ("ksql.advertised.listener", advertised),
            ]));
        }

        settings.extend(self.sql_settings.clone());
        settings
    }
}

/// A part with its port for HTTP, and SQL's for PostgreSQL.
type PartListeners = (Part, Listener, Option<Listener>);

/// Where a part finds the broker, and the other parts that run.
pub(crate) struct Neighbours {
    pub(crate) kafka: String,
    pub(crate) registry: Option<SocketAddr>,
    pub(crate) connect: Option<SocketAddr>,
    pub(crate) sql: Option<SocketAddr>,
}

impl Neighbours {
    /// Returns the settings of a SQL server that keeps its state below this folder.
    pub(crate) fn settings_of_sql(&self, folder: &Path) -> Properties {
        // Without the setting, statements would go to whichever worker has the usual port. Nothing
        // can listen on port 0.
        let connect = self.connect.unwrap_or(([127, 0, 0, 1], 0).into());
        properties([
            ("bootstrap.servers", Some(self.kafka.clone())),
            ("ksql.connect.url", Some(url(connect))),
            ("ksql.schema.registry.url", self.registry.map(url)),
            (
                "ksql.streams.state.dir",
                Some(folder.join("sql").display().to_string()),
            ),
        ])
    }

    fn settings_of_console(&self) -> Properties {
        properties([
            ("bootstrap.servers", Some(self.kafka.clone())),
            ("schema.registry.url", self.registry.map(url)),
            (
                "mainstem.console.connect.url.default",
                self.connect.map(url),
            ),
            ("mainstem.console.sql.url", self.sql.map(url)),
        ])
    }
}

fn url(address: SocketAddr) -> String {
    format!("http://{address}")
}

/// Leaves out the keys without a value.
fn properties<const N: usize>(entries: [(&str, Option<String>); N]) -> Properties {
    entries
        .into_iter()
        .filter_map(|(key, value)| Some((key.to_owned(), value?)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::image::Variables;

    #[test]
    fn the_mark_of_a_failed_start_chooses_no_layout() {
        let folder = tempfile::tempdir().unwrap();
        crate::image::storage::mark_for_platform(folder.path()).unwrap();

        let clustered = Layout::Clustered;
        assert_eq!(Layout::of_folder(folder.path(), clustered), clustered);
    }

    #[test]
    fn the_parts_obey_all_their_defaults() {
        let address = SocketAddr::from(([127, 0, 0, 1], 1));
        let neighbours = Neighbours {
            kafka: address.to_string(),
            registry: Some(address),
            connect: Some(address),
            sql: Some(address),
        };

        for layout in [Layout::Standalone, Layout::Clustered] {
            let parts = EmbeddedParts {
                parts: Part::ALL.into(),
                listen: address.ip(),
                ports: PartPorts::of(&mut Variables::new([])),
                route: Route::Address(address.to_string()),
                layout,
                public_host: Some("kafka".to_owned()),
                folder: "data".into(),
                connect_settings: Properties::new(),
                sql_settings: Properties::new(),
            };
            let of = |part| parts.settings(part, address, None, &neighbours).properties;

            assert_eq!(
                registry::Settings::review(&of(Part::Registry))
                    .unwrap()
                    .notices(),
                []
            );
            assert_eq!(
                connect::Settings::review(of(Part::Connect))
                    .unwrap()
                    .notices(),
                []
            );
            assert_eq!(sql::Settings::review(of(Part::Sql)).unwrap().notices(), []);
            assert_eq!(
                console::Settings::review(&of(Part::Console), address)
                    .unwrap()
                    .notices(),
                []
            );
        }
    }
}
