//! The servers beside the brokers whose addresses a profile holds. The registry is not among them,
//! because it has the properties of Confluent's clients.
use inspect::health::Part;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Service {
    pub(crate) part: Part,
    pub(crate) noun: &'static str,
    /// The key of its address in a profile.
    pub(crate) property: &'static str,
    /// The option of `mainstem profile` that sets that key.
    pub(crate) option: &'static str,
    /// The environment variable that wins over the profile.
    pub(crate) variable: &'static str,
    pub(crate) default_port: u16,
    /// The route that tells the id of its cluster, and the JSON pointer to that id.
    pub(crate) id_path: &'static str,
    pub(crate) id_pointer: &'static str,
}

impl Service {
    pub(crate) const SQL: Self = Self {
        part: Part::Queries,
        noun: "SQL server",
        property: "mainstem.sql.url",
        option: "--sql",
        variable: "MAINSTEM_SQL_URL",
        default_port: node::sql::DEFAULT_PORT,
        id_path: "/info",
        id_pointer: "/KsqlServerInfo/kafkaClusterId",
    };

    pub(crate) const CONNECT: Self = Self {
        part: Part::Connectors,
        noun: "Connect worker",
        property: "mainstem.connect.url",
        option: "--connect",
        variable: "MAINSTEM_CONNECT_URL",
        default_port: node::connect::DEFAULT_PORT,
        id_path: "/",
        id_pointer: "/kafka_cluster_id",
    };

    pub(crate) const ALL: [Self; 2] = [Self::SQL, Self::CONNECT];

    pub(crate) fn of(part: Part) -> Option<Self> {
        Self::ALL.into_iter().find(|service| service.part == part)
    }

    /// Whether a key of a profile is the address of a service, which no Kafka client knows.
    pub(crate) fn is_property(key: &str) -> bool {
        Self::ALL.iter().any(|service| service.property == key)
    }
}
