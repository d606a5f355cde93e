//! Why a role does not start, fails, or does not stop cleanly.
use config::{MissingFeature, policy::Refusals};
use std::{io, net::SocketAddr};

/// Why a role does not start, fails, or does not stop cleanly.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The role must not run with these settings.
    #[error(transparent)]
    Refused(#[from] Refusals),
    /// The settings of a broker need a feature that does not exist.
    #[error("{}", .0.what)]
    MissingFeature(MissingFeature),
    /// The setting `listeners` names no address to serve HTTP on.
    #[error(transparent)]
    Listeners(#[from] web::ListenerError),
    /// The port of a role cannot be opened.
    #[error("cannot listen on {address} for {role}")]
    Bind {
        /// The name of the role.
        role: &'static str,
        /// The address that was requested.
        address: SocketAddr,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The threads of a role cannot be started.
    #[error("cannot start {role}")]
    Runtime {
        /// The name of the role.
        role: &'static str,
        /// The error of the operating system.
        source: io::Error,
    },
    /// A role no longer serves its port.
    #[error("cannot serve {role}")]
    Serve {
        /// The name of the role.
        role: &'static str,
        /// The error of the operating system, or the panic of the server's task.
        source: io::Error,
    },
    /// The broker did not start.
    #[error(transparent)]
    BrokerStart(#[from] broker::StartError),
    /// The broker cannot go on, and its logs cannot be closed. The next start recovers them.
    #[error(transparent)]
    BrokerFailed(broker::FatalError),
    /// The broker has stopped, but not all logs were closed.
    #[error("could not close the logs")]
    BrokerStop(#[source] storage::Error),
    /// The Connect worker cannot run with its settings or its file of offsets.
    #[error("cannot start Kafka Connect: {0}")]
    ConnectStart(Box<connect::Error>),
    /// A request to the cluster failed.
    #[error(transparent)]
    Cluster(#[from] client::Error),
    /// The SQL server cannot create its client for the schema registry.
    #[error("{0}")]
    SqlRegistry(String),
    /// The SQL server cannot use its command topic.
    #[error("cannot start the SQL server: {0}")]
    SqlStart(String),
    /// A statement of a headless SQL server failed.
    #[error("{message}{}", location(message, statement.as_deref()))]
    SqlStatement {
        /// The error, in ksqlDB's words.
        message: String,
        /// The text of the statement, if the error is about one.
        statement: Option<String>,
    },
}

/// Names the statement, unless the message does. A syntax error quotes it.
fn location(message: &str, statement: Option<&str>) -> String {
    let unnamed = statement.filter(|statement| !message.contains(statement));
    unnamed.map_or_else(String::new, |statement| format!(" in `{statement}`"))
}
