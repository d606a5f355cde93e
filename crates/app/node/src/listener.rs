//! The port of a role that serves HTTP.
use crate::Error;
use config::{Properties, policy::Notice};
use host::network::{Acceptor, Port, PortOptions};
use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
};

/// An open port. Clients can connect, and wait until a role serves it.
#[derive(Debug)]
pub struct Listener {
    port: Port,
}

impl Listener {
    /// Opens a port for the role with this name. Port 0 takes any free port.
    pub fn bind(role: &'static str, address: SocketAddr) -> Result<Self, Error> {
        Self::bind_advertised(role, address, None)
    }

    /// Like [`Self::bind`], for a role that tells others to connect to `advertised_host`. If that has
    /// only IPv6 addresses, `0.0.0.0` includes them.
    pub fn bind_advertised(
        role: &'static str,
        address: SocketAddr,
        advertised_host: Option<&str>,
    ) -> Result<Self, Error> {
        let options = PortOptions {
            advertised_host,
            ..PortOptions::default()
        };
        let port = Port::open(address, options).map_err(|source| Error::Bind {
            role,
            address,
            source,
        })?;
        Ok(Self { port })
    }

    /// Returns the address, with the port that the system chose.
    pub fn address(&self) -> SocketAddr {
        self.port.address()
    }

    /// Waits until a client connects, without accepting the connection.
    pub(crate) async fn wait_for_client(&self) -> io::Result<()> {
        self.port.wait_for_client().await
    }

    /// Registers the port with the current runtime.
    pub(crate) fn into_tokio(self) -> io::Result<Acceptor> {
        self.port.into_acceptor()
    }
}

/// Returns the address in the setting `listeners`, and adds a notice for entries that are not
/// served. Without the setting, only this machine can connect.
pub(crate) fn address(
    properties: &Properties,
    default_port: u16,
    notices: &mut Vec<Notice>,
) -> Result<SocketAddr, Error> {
    let Some(listeners) = properties.get("listeners") else {
        return Ok((Ipv4Addr::LOCALHOST, default_port).into());
    };
    let (first, others) = web::Listener::parse(listeners)?;
    let notice = |other| {
        Notice::new(
            &format!("listeners={other}"),
            "only the first listener is served",
        )
    };
    notices.extend(others.iter().map(notice));
    Ok(first.resolve()?)
}

/// Turns `rest.port` into `listeners` if the default port is taken.
///
/// Files for Kafka 2 give a second worker its port that way. Later versions ignore the setting, so
/// a worker that can have the default port keeps it.
pub(crate) fn fall_back_to_rest_port(properties: &mut Properties, default_port: u16) {
    let applies = properties.contains_key("rest.port") && !properties.contains_key("listeners");
    if applies
        && std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, default_port)).is_err()
        && let Some(port) = properties.remove("rest.port")
    {
        let listener = format!("http://{}:{}", Ipv4Addr::LOCALHOST, port.trim());
        properties.insert("listeners".to_owned(), listener);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_listener_is_served_and_the_others_are_named() {
        for (listeners, expected) in [
            (None, Some(("127.0.0.1:8083", 0))),
            (Some("http://:8084"), Some(("0.0.0.0:8084", 0))),
            (
                Some("HTTP://127.0.0.1:1,https://x:2"),
                Some(("127.0.0.1:1", 1)),
            ),
            (
                Some("http://127.0.0.1:1/,http://x:2"),
                Some(("127.0.0.1:1", 1)),
            ),
            (Some("https://:8084"), Some(("0.0.0.0:8084", 0))),
            (Some("8083"), None),
        ] {
            let properties = listeners
                .map(|text| ("listeners".to_owned(), text.to_owned()))
                .into_iter()
                .collect();
            let mut notices = Vec::new();
            let found = address(&properties, 8083, &mut notices)
                .ok()
                .map(|found| (found, notices.len()));
            assert_eq!(
                found,
                expected.map(|(address, count)| (address.parse().unwrap(), count)),
                "{listeners:?}"
            );
        }
    }
}
