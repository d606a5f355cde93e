//! The ports of a server that has no file with settings: `mainstem dev`, or the platform's image.
use super::parts::Part;
use crate::image::Variables;
use node::{Listener, connect, console, registry, sql};
use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    ops::RangeInclusive,
};

pub(crate) const KAFKA_PORT: u16 = 9092;
const ADMIN_PORT: u16 = 9644;
const POSTGRES_PORT: u16 = 15432;
const HTTP_PORTS: &[u16] = &[
    console::DEFAULT_PORT,
    registry::DEFAULT_PORT,
    connect::DEFAULT_PORT,
    sql::DEFAULT_PORT,
];
/// Maximum number of ports that are tried if the user has requested none.
const MAX_PORT_ATTEMPTS: u16 = 100;

/// How one port is found.
#[derive(Debug)]
pub(crate) struct PortChoice {
    /// The only port that will do. 0 is any free one.
    pub(crate) requested: Option<u16>,
    /// Where the search for a free port begins, if none is requested.
    pub(crate) default: u16,
    /// The option or the variable that chooses another port.
    pub(crate) chosen_with: &'static str,
}

/// The address of the parts' ports, and the name at which other machines look for them.
#[derive(Clone, Copy, Debug)]
pub(super) struct PortHost<'a> {
    pub(super) listen: IpAddr,
    pub(super) advertised: Option<&'a str>,
}

impl PortHost<'_> {
    pub(super) fn bind(self, role: &'static str, port: u16) -> Result<Listener, node::Error> {
        Listener::bind_advertised(role, (self.listen, port).into(), self.advertised)
    }
}

pub(crate) struct BrokerPorts {
    pub(crate) kafka: PortChoice,
    pub(crate) admin: PortChoice,
}

impl BrokerPorts {
    pub(crate) fn of(variables: &mut Variables) -> Self {
        Self {
            kafka: PortChoice::of(variables, "MAINSTEM_KAFKA_PORT", KAFKA_PORT),
            admin: PortChoice::of(variables, "MAINSTEM_ADMIN_PORT", ADMIN_PORT),
        }
    }
}

pub(crate) struct PartPorts {
    pub(crate) registry: PortChoice,
    pub(crate) connect: PortChoice,
    pub(crate) sql: PortChoice,
    pub(crate) postgres: PortChoice,
    pub(crate) console: PortChoice,
}

impl PartPorts {
    pub(crate) fn of(variables: &mut Variables) -> Self {
        Self {
            registry: PortChoice::of(variables, "MAINSTEM_REGISTRY_PORT", registry::DEFAULT_PORT),
            connect: PortChoice::of(variables, "MAINSTEM_CONNECT_PORT", connect::DEFAULT_PORT),
            sql: PortChoice::of(variables, "MAINSTEM_SQL_PORT", sql::DEFAULT_PORT),
            postgres: PortChoice::of(variables, "MAINSTEM_POSTGRES_PORT", POSTGRES_PORT),
            console: PortChoice::of(variables, "MAINSTEM_CONSOLE_PORT", console::DEFAULT_PORT),
        }
    }

    pub(crate) fn of_part(&self, part: Part) -> Vec<&PortChoice> {
        match part {
            Part::Registry => vec![&self.registry],
            Part::Connect => vec![&self.connect],
            Part::Sql => vec![&self.sql, &self.postgres],
            Part::Console => vec![&self.console],
        }
    }
}

impl PortChoice {
    /// A variable only replaces the default, so no value prevents a start. It may be set for the
    /// whole shell, and then a second server has it too.
    fn of(variables: &mut Variables, name: &'static str, usual: u16) -> Self {
        // Kubernetes sets `MAINSTEM_SQL_PORT=tcp://...` beside a service called `mainstem-sql`.
        let value = variables.take(name).filter(|value| !value.contains("://"));
        let default = value.map_or(usual, |value| {
            value.trim().parse().unwrap_or_else(|_| {
                note!(
                    "warning: {name} has no effect, because `{value}` is no port from 0 to 65535"
                );
                usual
            })
        });

        Self {
            requested: (default == 0).then_some(0),
            default,
            chosen_with: name,
        }
    }

    /// Returns the ports to try if none is requested.
    pub(crate) fn candidates(&self) -> RangeInclusive<u16> {
        self.default..=self.default.saturating_add(MAX_PORT_ATTEMPTS - 1)
    }

    pub(crate) fn note_if_moved(&self, role: &str, port: u16) {
        let Self {
            default,
            chosen_with,
            ..
        } = self;
        if port != *default {
            note!(
                "port {default} is in use, so {role} uses port {port}; {chosen_with} chooses another"
            );
        }
    }

    /// Binds the requested port for a role. Without one, binds the first free port from the default
    /// on that is not the usual one of another role.
    pub(super) fn bind(
        &self,
        role: &'static str,
        host: PortHost<'_>,
    ) -> Result<Listener, node::Error> {
        let bind = |port: u16| host.bind(role, port);
        let first = bind(self.requested.unwrap_or(self.default));

        let mut others = self.candidates().filter(|port| !HTTP_PORTS.contains(port));
        if first.is_err()
            && self.requested.is_none()
            && let Some(listener) = others.find_map(|port| bind(port).ok())
        {
            self.note_if_moved(role, listener.address().port());
            return Ok(listener);
        }
        first
    }

    /// Binds the port for PostgreSQL's protocol. Unless one is requested, any will do, without a
    /// note: scripts that choose all other ports do not know this one.
    pub(super) fn bind_postgres(&self, host: PortHost<'_>) -> Result<Listener, node::Error> {
        let bind = |port: u16| host.bind(sql::POSTGRES_NAME, port);
        if let Some(port) = self.requested {
            return bind(port);
        }

        let usual = self.candidates().find_map(|port| bind(port).ok());
        usual.map_or_else(|| bind(0), Ok)
    }
}

/// Returns the address at which this machine reaches one of its sockets.
pub(crate) fn local(mut address: SocketAddr) -> SocketAddr {
    if address.ip().is_unspecified() {
        address.set_ip(if address.is_ipv4() {
            Ipv4Addr::LOCALHOST.into()
        } else {
            Ipv6Addr::LOCALHOST.into()
        });
    }
    address
}

#[cfg(test)]
mod tests {
    use super::*;

    fn console_port(value: &str) -> PortChoice {
        let variable = ("MAINSTEM_CONSOLE_PORT".to_owned(), value.to_owned());
        PartPorts::of(&mut Variables::new([variable])).console
    }

    #[test]
    fn a_variable_replaces_the_default_if_it_is_a_port() {
        for (value, expected) in [
            ("8090", (None, 8090..=8189)),
            ("65535", (None, 65535..=65535)),
            ("0", (Some(0), 0..=99)),
            ("", (None, 8080..=8179)),
            ("tcp://10.0.0.1:80", (None, 8080..=8179)),
            ("65536", (None, 8080..=8179)),
        ] {
            let choice = console_port(value);
            assert_eq!((choice.requested, choice.candidates()), expected, "{value}");
        }
    }

    #[test]
    fn a_second_process_gets_another_postgres_port() {
        let choice = PartPorts::of(&mut Variables::new([])).postgres;
        let host = PortHost {
            listen: Ipv4Addr::LOCALHOST.into(),
            advertised: None,
        };
        let bind = || choice.bind_postgres(host).unwrap();
        let first = bind();
        assert_ne!(first.address(), bind().address());
    }
}
