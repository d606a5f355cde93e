//! Where `mainstem dev` listens, and which addresses it gives to clients.
use crate::{
    commands::server::ports::{PortChoice, local},
    failure::{Exit, Failure},
    output::joined,
};
use config::Properties;
use std::{
    io::ErrorKind,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener},
    str::FromStr,
};

/// The listener for the roles of this process, which may not be able to reach an advertised
/// address.
const INTERNAL: &str = "INTERNAL";

/// An address that clients are told to connect to.
#[derive(Clone, Debug)]
pub(crate) struct AdvertisedAddress {
    /// With brackets around IPv6. Empty means the name of this machine.
    host: String,
    port: Option<u16>,
}

impl FromStr for AdvertisedAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid = || {
            format!("`{text}` is no address that clients can connect to; write HOST or HOST:PORT")
        };
        let address = text.trim().trim_start_matches("PLAINTEXT://");
        let (host, port) = match address.rsplit_once(':').filter(|_| !address.ends_with(']')) {
            Some((host, port)) => (host, Some(port.parse().map_err(|_| invalid())?)),
            None => (address, None),
        };
        let is_name = host
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
        let is_usable = format!("{host}:0")
            .parse::<SocketAddr>()
            .map_or(is_name, |it| !it.ip().is_unspecified());
        if address.is_empty() || !is_usable || port == Some(0) {
            return Err(invalid());
        }

        Ok(Self {
            host: host.to_owned(),
            port,
        })
    }
}

/// The address of all ports, and those for Kafka's clients.
pub(crate) struct Network<'a> {
    pub(crate) listen: IpAddr,
    pub(crate) advertised: &'a [AdvertisedAddress],
}

impl Network<'_> {
    /// Returns the broker's settings for its listeners.
    pub(super) fn broker_settings(
        &self,
        kafka_port: u16,
        admin_port: u16,
    ) -> Result<Properties, Failure> {
        let socket = |port: u16| SocketAddr::new(self.listen, port);
        let mut listeners = vec![(
            "PLAINTEXT".to_owned(),
            socket(kafka_port),
            self.first_address(kafka_port),
        )];

        for AdvertisedAddress { host, port } in self.advertised.iter().skip(1) {
            let is_new = |port: &u16| {
                listeners
                    .iter()
                    .all(|(_, socket, _)| socket.port() != *port)
            };
            let Some(port) = port.filter(is_new) else {
                let what = format!("the advertised address `{host}` needs a port of its own");
                return Err(
                    Failure::new(Exit::Usage, what).next_step(format!("write it as {host}:19092"))
                );
            };

            listeners.push((
                format!("PLAINTEXT_{port}"),
                socket(port),
                format!("{host}:{port}"),
            ));
        }

        let mut settings = vec![("mainstem.admin.listener", socket(admin_port).to_string())];
        // The first listener serves this process too, unless it leads somewhere else.
        if listeners[0].2 != local(socket(kafka_port)).to_string() {
            let socket = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
            listeners.push((INTERNAL.to_owned(), socket, socket.to_string()));
            settings.push(("inter.broker.listener.name", INTERNAL.to_owned()));
        }

        let all = || listeners.iter();
        settings.push((
            "listeners",
            joined(all().map(|(name, socket, _)| format!("{name}://{socket}"))),
        ));
        if listeners.len() > 1 || self.listen.is_unspecified() {
            settings.extend([
                (
                    "advertised.listeners",
                    joined(all().map(|(name, _, address)| format!("{name}://{address}"))),
                ),
                (
                    "listener.security.protocol.map",
                    joined(all().map(|(name, ..)| format!("{name}:PLAINTEXT"))),
                ),
            ]);
        }

        Ok(settings
            .into_iter()
            .map(|(key, value)| (key.to_owned(), value))
            .collect())
    }

    fn first_address(&self, kafka_port: u16) -> String {
        match self.advertised.first() {
            Some(first) => format!("{}:{}", first.host, first.port.unwrap_or(kafka_port)),
            None => local(SocketAddr::new(self.listen, kafka_port)).to_string(),
        }
    }

    /// Returns the host at which clients reach this process, unless that is the usual loopback
    /// address.
    pub(super) fn public_host(&self) -> Option<String> {
        let address = self.first_address(0);
        let host = address.rsplit_once(':')?.0.trim_matches(['[', ']']);
        (!["", "127.0.0.1", "localhost"].contains(&host)).then(|| host.to_owned())
    }

    /// Returns what to know about ports that other machines can reach.
    pub(super) fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if !self.listen.to_canonical().is_loopback() {
            warnings.push(format!(
                "the ports on {} have no login: everybody who reaches them can read and delete \
                 all data, and the files of the working and the temporary folder; expose them only on a \
                 trusted network",
                self.listen
            ));
        }
        if self.listen.is_unspecified() && self.advertised.is_empty() {
            let warning = "Kafka's clients are sent to the loopback address; for those on other machines, \
                 add --advertise HOST";
            warnings.push(warning.to_owned());
        }
        warnings
    }

    /// Fails if the address is not one of this machine, before it looks as if all its ports were in
    /// use.
    pub(super) fn check(&self) -> Result<(), Failure> {
        match TcpListener::bind((self.listen, 0)) {
            Err(error) if error.kind() == ErrorKind::AddrNotAvailable => Err(Failure::new(
                Exit::Usage,
                format!("{} is not an address of this machine", self.listen),
            )
            .next_step("use --listen 0.0.0.0, and give the address to --advertise")),
            _ => Ok(()),
        }
    }

    /// Warns if another program has the port only on `::1`. This process then takes it for IPv4,
    /// and `localhost` leads to either.
    pub(super) fn warn_of_ipv6_program(&self, choice: &PortChoice) {
        let port = choice.requested.unwrap_or(choice.default);
        let is_taken = |ip: IpAddr| {
            TcpListener::bind((ip, port)).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
        };

        let serves_localhost = self.listen == Ipv4Addr::LOCALHOST || self.listen.is_unspecified();
        if serves_localhost && is_taken(Ipv6Addr::LOCALHOST.into()) && !is_taken(self.listen) {
            note!(
                "warning: another program listens on [::1]:{port}, so localhost:{port} may lead to \
                 it; use 127.0.0.1:{port}, or choose another port with {}",
                choice.chosen_with
            );
        }
    }

    /// Returns the requested port. Without one, returns the first free port from the default on,
    /// and prints a note if that is not the default.
    pub(super) fn port(&self, choice: &PortChoice) -> Result<u16, Failure> {
        if let Some(port) = choice.requested {
            return Ok(port);
        }

        let is_free = |port: &u16| TcpListener::bind((self.listen, *port)).is_ok();
        let Some(free) = choice.candidates().find(is_free) else {
            let (first, last) = choice.candidates().into_inner();
            return Err(Failure::new(
                Exit::Other,
                format!("ports {first} to {last} are all in use"),
            )
            .next_step(format!("choose another port with {}", choice.chosen_with)));
        };

        choice.note_if_moved("the broker", free);
        Ok(free)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the listeners and the advertised ones.
    fn listeners(listen: &str, advertised: &[&str]) -> Option<String> {
        let advertised: Vec<_> = advertised
            .iter()
            .map(|text| text.parse().ok())
            .collect::<Option<_>>()?;
        let network = Network {
            listen: listen.parse().unwrap(),
            advertised: &advertised,
        };
        let config =
            config::ServerConfig::from_properties(network.broker_settings(1, 9).ok()?).unwrap();
        Some(format!(
            "{} {}",
            joined(&config.listeners),
            joined(&config.advertised_listeners)
        ))
    }

    #[test]
    fn each_advertised_address_has_a_listener() {
        for (listen, advertised, expected) in [
            (
                "127.0.0.1",
                &[][..],
                "PLAINTEXT://127.0.0.1:1 PLAINTEXT://127.0.0.1:1",
            ),
            (
                "0.0.0.0",
                &[],
                "PLAINTEXT://0.0.0.0:1 PLAINTEXT://127.0.0.1:1",
            ),
            ("::", &["[::1]"], "PLAINTEXT://[::]:1 PLAINTEXT://[::1]:1"),
            (
                "0.0.0.0",
                &["127.0.0.1", ":2"],
                "PLAINTEXT://0.0.0.0:1,PLAINTEXT_2://0.0.0.0:2 \
                 PLAINTEXT://127.0.0.1:1,PLAINTEXT_2://:2",
            ),
            (
                "0.0.0.0",
                &["a:3"],
                "PLAINTEXT://0.0.0.0:1,INTERNAL://127.0.0.1:0 \
                 PLAINTEXT://a:3,INTERNAL://127.0.0.1:0",
            ),
        ] {
            assert_eq!(listeners(listen, advertised).as_deref(), Some(expected));
        }

        for advertised in [
            &["0.0.0.0"][..],
            &[""],
            &["a:x"],
            &["a:0"],
            &["SSL://a:1"],
            &["::1"],
            &["a", "b"],
            &["a", "b:1"],
        ] {
            assert_eq!(listeners("0.0.0.0", advertised), None, "{advertised:?}");
        }
    }

    #[test]
    fn a_requested_port_is_not_replaced() {
        // A port near the end of the range has too few others after it.
        let bind = || TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let has_room = |busy: &TcpListener| busy.local_addr().unwrap().port() <= u16::MAX - 100;
        let busy = std::iter::repeat_with(bind).find(has_room).unwrap();
        let taken = busy.local_addr().unwrap().port();
        let network = Network {
            listen: Ipv4Addr::LOCALHOST.into(),
            advertised: &[],
        };
        let port = |requested, default| {
            let choice = PortChoice {
                requested,
                default,
                chosen_with: "--kafka-port",
            };
            network.port(&choice).unwrap()
        };

        assert_eq!(port(Some(taken), 9092), taken);
        assert!((taken + 1..taken + 100).contains(&port(None, taken)));
    }
}
