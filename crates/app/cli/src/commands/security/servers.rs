//! Pure: the users, ACLs and settings of the registry, Connect, SQL and the console of a secured
//! cluster.
use super::{CA_CERTIFICATE, HTTP_CERTIFICATE, nodes::Node};
use config::Properties;
use protocol::metadata_records::AccessControlEntryRecord;
use security::acl::{
    CLUSTER_NAME,
    Operation::{self, All, Create, Describe, DescribeConfigs, Read, Write},
    PLATFORM_PREFIXES, PatternType, Permission,
    ResourceType::{self, Cluster, Group, Topic, TransactionalId},
    WILDCARD,
};
use std::{net::IpAddr, path::Path};

/// That of the console.
pub(super) const DEFAULT_PORT: u16 = 8080;

/// Its number is its port, counted from that of the console.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Server {
    Registry = 1,
    Connect = 3,
    Sql = 8,
    Console = 0,
}

/// What the settings of one server follow from.
pub(super) struct Placement<'a> {
    /// The host of all four, with the console's port.
    pub(super) machine: &'a Node,
    pub(super) folder: &'a Path,
    /// The name of the file with its password, in that folder.
    pub(super) password_file: &'a str,
}

impl Server {
    pub(super) const ALL: [Self; 4] = [Self::Registry, Self::Connect, Self::Sql, Self::Console];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Registry => "registry",
            Self::Connect => "connect",
            Self::Sql => "sql",
            Self::Console => "console",
        }
    }

    pub(super) fn user(self) -> String {
        format!("mainstem-{}", self.name())
    }

    pub(super) fn url(self, machine: &Node) -> String {
        format!("https://{}", machine.address(self as u16))
    }

    /// Returns the arguments that start it, which its file follows.
    pub(super) fn command(self, machine: &Node) -> String {
        let listen = machine.listen_address();
        match self {
            Self::Registry | Self::Sql => format!("{} server", self.name()),
            Self::Connect => "connect run".to_owned(),
            Self::Console => format!("console --listen {listen} --port {} --file", machine.port),
        }
    }

    /// Returns the ACLs of its user, without ids. No server may change ACLs or users.
    pub(super) fn acls(self) -> Vec<AccessControlEntryRecord> {
        const STORE: &[Operation] = &[Read, Write, Create, DescribeConfigs];
        const WATCH: &[Operation] = &[Describe, DescribeConfigs];
        let own: &[(ResourceType, &str, &[Operation])] = match self {
            Self::Registry => &[
                (Topic, "_schemas", STORE),
                (Topic, "__schema_ids", STORE),
                (Group, "schema-registry", &[Read]),
            ],
            Self::Connect | Self::Sql => &[
                (Topic, WILDCARD, &[All]),
                (Group, WILDCARD, &[All]),
                (TransactionalId, WILDCARD, &[All]),
            ],
            Self::Console => &[
                (Topic, WILDCARD, &[Read, DescribeConfigs]),
                (Group, WILDCARD, &[Describe]),
            ],
        };

        let mut acls = Vec::new();
        for (resource_type, name, operations) in
            own.iter().copied().chain([(Cluster, CLUSTER_NAME, WATCH)])
        {
            acls.extend(operations.iter().map(|operation| AccessControlEntryRecord {
                resource_type: resource_type.to_wire(),
                resource_name: name.to_owned().into(),
                pattern_type: PatternType::Literal.to_wire(),
                principal: format!("User:{}", self.user()).into(),
                host: WILDCARD.to_owned().into(),
                operation: operation.to_wire(),
                permission_type: Permission::Allow.to_wire(),
                ..Default::default()
            }));
        }

        // `*` does not cover the reserved topics.
        let mut on_all_topics = acls.clone();
        on_all_topics
            .retain(|it| it.resource_type == Topic.to_wire() && *it.resource_name == *WILDCARD);
        for acl in on_all_topics {
            acls.extend(PLATFORM_PREFIXES.map(|prefix| AccessControlEntryRecord {
                resource_name: prefix.to_owned().into(),
                pattern_type: PatternType::Prefixed.to_wire(),
                ..acl.clone()
            }));
        }
        acls
    }

    /// Returns its settings, apart from the connection to the cluster.
    pub(super) fn settings(self, placement: &Placement<'_>) -> Properties {
        let Placement {
            machine,
            folder,
            password_file,
        } = *placement;
        let path = |name: &str| folder.join(name).display().to_string();
        let trusted = path(CA_CERTIFICATE);
        let user = self.user();
        let [registry, connect, sql, _] = Self::ALL.map(|server| server.url(machine));
        let mut settings = Properties::new();
        let mut set =
            |key: &str, value: &str| drop(settings.insert(key.to_owned(), value.to_owned()));
        set("mainstem.http.authentication", "cluster");
        set(
            "mainstem.http.ssl.keystore.location",
            &path(HTTP_CERTIFICATE),
        );
        set("mainstem.http.ssl.truststore.location", &trusted);
        set("mainstem.audit.topic.enable", "true");

        if self != Self::Console {
            let everywhere = format!("https://:{}", machine.port + self as u16);
            set(
                "listeners",
                &if machine.is_loopback() {
                    self.url(machine)
                } else {
                    everywhere
                },
            );

            // The console is on the same machine.
            let own = machine
                .host
                .parse::<IpAddr>()
                .map(|address| format!(",{address}"))
                .unwrap_or_default();
            set(
                "mainstem.http.trusted.proxies",
                &format!("127.0.0.1,::1{own}"),
            );
        }

        if matches!(self, Self::Connect | Self::Sql) {
            set(
                web::SecretKeys::SETTING,
                &path(super::secret_keys::FILE_NAME),
            );
        }

        match self {
            Self::Registry => {
                set("mainstem.registry.user.max.id", "0");
                set("host.name", &machine.host);
            }
            Self::Connect => {
                set("rest.advertised.host.name", &machine.host);
                set("group.id", "_connect");
                for kind in ["config", "offset", "status"] {
                    set(
                        &format!("{kind}.storage.topic"),
                        &format!("_connect-{kind}"),
                    );
                    // The brokers choose it. Connect's default fails with fewer than three.
                    set(&format!("{kind}.storage.replication.factor"), "-1");
                }
                set(
                    "schema.registry.url",
                    &registry.replacen("//", &format!("//{user}@"), 1),
                );
                set(
                    "schema.registry.basic.auth.password.file",
                    &path(password_file),
                );
                set("schema.registry.ssl.truststore.location", &trusted);
                set("mainstem.sql.trusted.services", "default_");
            }
            Self::Sql => {
                set("ksql.advertised.listener", &sql);
                set("ksql.streams.state.dir", &path("state"));
                set("ksql.connect.url", &connect);
                set("ksql.schema.registry.url", &registry);
                set("ksql.schema.registry.ssl.truststore.location", &trusted);
                set(
                    "ksql.schema.registry.basic.auth.credentials.source",
                    "USER_INFO",
                );
                set("ksql.schema.registry.basic.auth.user.info", &user);
                set(
                    "ksql.schema.registry.basic.auth.password.file",
                    &path(password_file),
                );
                set("mainstem.sql.connect.checks.rights", "true");
                set("mainstem.sql.team.budgets", "*=10737418240");
                set("mainstem.sql.user.max.push.queries", "20");
                set("mainstem.sql.user.max.pull.queries", "20");
                set("mainstem.sql.user.max.persistent.queries", "50");
                set("mainstem.sql.user.max.memory.percent", "50");
                set("mainstem.postgres.user.max.connections", "30");
            }
            Self::Console => {
                set("schema.registry.url", &registry);
                set("mainstem.console.connect.url.default", &connect);
                set("mainstem.console.sql.url", &sql);
                set("mainstem.console.ssl.truststore.location", &trusted);
            }
        }
        settings
    }
}
