use crate::{Sasl, Tls};
use host::network::Network;
use std::time::Duration;

/// How connections are opened, and when they are closed. The default has Kafka's values.
#[derive(Clone, Debug)]
pub struct Config {
    /// Name of this side in the logs and quotas of the others (`client.id`).
    pub client_id: String,
    /// How long it may take to connect and authenticate (`socket.connection.setup.timeout.ms`).
    pub connect_timeout: Duration,
    /// How long a node may take to respond. Then the connection is closed (`request.timeout.ms`).
    pub request_timeout: Duration,
    /// Largest response, in bytes (`receive.message.max.bytes`).
    pub max_response_size: usize,
    /// How long an unused connection stays open (`connections.max.idle.ms`). With `None`, only the
    /// other side closes it.
    pub max_idle: Option<Duration>,
    /// Encryption. `None` sends everything in plain text.
    pub tls: Option<Tls>,
    /// How to authenticate. `None` does not authenticate.
    pub sasl: Option<Sasl>,
    /// What connects this side with the others.
    pub network: Network,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            client_id: "mainstem".to_owned(),
            connect_timeout: Duration::from_secs(10),
            request_timeout: Duration::from_secs(30),
            max_response_size: 256 << 20,
            max_idle: Some(Duration::from_secs(540)),
            tls: None,
            sasl: None,
            network: Network::default(),
        }
    }
}
