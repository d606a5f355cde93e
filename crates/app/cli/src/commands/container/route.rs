//! Finds a way from the parts in a container to a broker whose listeners are for other clients.
//!
//! A client goes on to the addresses that the brokers advertise for the listener at which it began.
//! Inside the container, such an address may not resolve, or may have a port that exists only on
//! the host. So the parts take the first of these:
//!
//! 1. The listener between brokers, if it needs no login and works from here. In a cluster of
//!    several it leads to all of them, or they could not replicate.
//! 2. Another listener without a login that has this container's name in the network.
//! 3. A new listener on the loopback address. It leads only to this broker.
//!
//! The parts never borrow the brokers' login. Their ports have none, so anybody would get its rights.
//! For the same reason, they stay on loopback if all listeners of the broker ask for a login.
use crate::{
    commands::server::{self, embedded::Route},
    failure::Failure,
    output::joined,
};
use config::{Listener, ProtocolMap, SecurityProtocol, ServerConfig, Value};
use std::net::{IpAddr, Ipv4Addr, ToSocketAddrs};

/// The name of the listener that is added for the parts.
const OWN_LISTENER: &str = "MAINSTEM_PARTS";
const PROTOCOLS: &str = "listener.security.protocol.map";

/// How the parts reach the brokers, and how other containers reach the parts.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Access {
    pub(super) route: Route,
    /// The address of the parts' ports.
    pub(super) listen: IpAddr,
    pub(super) public_host: Option<String>,
}

/// Where a host name leads from inside the container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    Loopback,
    /// To an address that this container has in its network.
    Container,
    Elsewhere,
    Nowhere,
}

/// Chooses the route, and adds a listener to the broker if that needs one. If the parts cannot run
/// beside this node, it says why and returns `None`.
pub(super) fn connect_parts(config: &mut ServerConfig) -> Result<Option<Access>, Failure> {
    if !config.node.process_roles.broker {
        note!("this node is only a controller, so it runs no parts; its brokers can run them");
        return Ok(None);
    }
    let Some(access) = choose(config, locate) else {
        note!(
            "warning: only the broker starts, because the parts have no login, and the cluster has \
             several brokers and no PLAINTEXT listener for clients; run the parts in containers \
             of their own, or, if clients need no login, add such a listener with each container's \
             name"
        );
        return Ok(None);
    };

    if access.listen.is_loopback() {
        note!(
            "the parts listen only inside this container, because they have no login and the \
             broker asks its clients for one; to publish them, run them in containers of their \
             own, with `mainstem.http.authentication=cluster`"
        );
    } else if has_any_login(config) {
        note!(
            "warning: the parts have no login, so publish their ports only where the broker's \
             PLAINTEXT listener may be reached"
        );
    }
    if access.route == Route::Listener(OWN_LISTENER.to_owned()) {
        note!(
            "the parts reach only this broker, through a listener of their own, because no \
             PLAINTEXT listener is advertised with an address of this container"
        );
        *config = with_own_listener(config)?;
    }
    Ok(Some(access))
}

fn choose(config: &ServerConfig, locate: impl Fn(&str) -> Place) -> Option<Access> {
    let for_clients: Vec<(&Listener, Place)> = config
        .advertised_listeners
        .iter()
        .filter(|listener| !config.is_controller_listener(&listener.name))
        .map(|listener| (listener, locate(&listener.host)))
        .collect();
    let public_host = for_clients
        .iter()
        .find(|(listener, place)| *place == Place::Container && !listener.host.is_empty())
        .map(|(listener, _)| url_host(&listener.host));
    let (listen, public_host) = if requires_login(config, &locate) {
        // The parts of several brokers must reach each other, so loopback would not do.
        if has_other_brokers(config) {
            return None;
        }
        (Ipv4Addr::LOCALHOST, None)
    } else {
        (Ipv4Addr::UNSPECIFIED, public_host)
    };
    let access = |route| {
        Some(Access {
            route,
            listen: listen.into(),
            public_host: public_host.clone(),
        })
    };

    let leads_here = |advertised: &Listener, place: Place| {
        let is_own_socket = |bound: &Listener| {
            let has_address =
                bound.host.is_empty() || bound.is_unspecified() || locate(&bound.host) == place;
            bound.name == advertised.name && bound.port == advertised.port && has_address
        };
        matches!(place, Place::Loopback | Place::Container)
            && config.listeners.iter().any(is_own_socket)
    };
    let mut plain = for_clients
        .iter()
        .copied()
        .filter(|(listener, _)| listener.protocol == SecurityProtocol::Plaintext);

    let between_brokers = plain
        .clone()
        .find(|(listener, _)| listener.name == config.inter_broker_listener);
    if let Some((listener, place)) = between_brokers {
        if leads_here(listener, place) {
            return access(Route::Listener(listener.name.clone()));
        }

        // Other brokers would use this address, as with a port that the host publishes. In
        // Kubernetes, a pod's name may resolve only after its start.
        let is_used_by_others = match place {
            Place::Loopback => false,
            Place::Container | Place::Elsewhere => {
                has_other_brokers(config) || !config.node.process_roles.controller
            }
            Place::Nowhere => has_other_brokers(config),
        };
        if is_used_by_others && !listener.host.is_empty() {
            let address = format!("{}:{}", url_host(&listener.host), listener.port);
            return access(Route::Address(address));
        }
    }

    if let Some((listener, _)) =
        plain.find(|(listener, place)| *place == Place::Container && leads_here(listener, *place))
    {
        return access(Route::Listener(listener.name.clone()));
    }
    if between_brokers.is_none() && has_other_brokers(config) {
        return None;
    }
    access(Route::Listener(OWN_LISTENER.to_owned()))
}

/// Whether clients log in, and no listener lets them in from the network without that.
fn requires_login(config: &ServerConfig, locate: impl Fn(&str) -> Place) -> bool {
    let is_local = |listener: &Listener| {
        !listener.host.is_empty() && locate(&listener.host) == Place::Loopback
    };

    // A listener that is named for the brokers is not published.
    let is_for_brokers = |listener: &Listener| {
        config.properties.contains_key("inter.broker.listener.name")
            && listener.name == config.inter_broker_listener
    };

    has_any_login(config)
        && broker_listeners(config)
            .all(|it| has_login(config, it) || is_local(it) || is_for_brokers(it))
}

fn has_any_login(config: &ServerConfig) -> bool {
    broker_listeners(config).any(|listener| has_login(config, listener))
}

fn broker_listeners(config: &ServerConfig) -> impl Iterator<Item = &Listener> {
    let all = config.listeners.iter();
    all.filter(|listener| !config.is_controller_listener(&listener.name))
}

fn has_login(config: &ServerConfig, listener: &Listener) -> bool {
    match listener.protocol {
        SecurityProtocol::Plaintext => false,
        SecurityProtocol::Ssl => config.ssl(&listener.name).ssl_client_auth == "required",
        SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl => true,
    }
}

/// Whether the settings suggest that the cluster has several brokers. It may have them without.
fn has_other_brokers(config: &ServerConfig) -> bool {
    let offsets_replicas: Option<i16> = config
        .properties
        .get("offsets.topic.replication.factor")
        .and_then(|factor| factor.trim().parse().ok());

    config.controller_addresses().len() > 1
        || offsets_replicas.is_some_and(|factor| factor > 1)
        || config.node.default_replication_factor > 1
}

fn locate(host: &str) -> Place {
    // An empty host stands for the name of this machine.
    if host.is_empty() {
        return locate_name(&host::machine::name());
    }
    locate_name(host)
}

fn locate_name(name: &str) -> Place {
    let addresses: Vec<_> = (name, 0).to_socket_addrs().into_iter().flatten().collect();
    if addresses.is_empty() {
        Place::Nowhere
    } else if addresses.iter().all(|address| address.ip().is_loopback()) {
        Place::Loopback
    } else if broker::is_this_machine(name) {
        Place::Container
    } else {
        Place::Elsewhere
    }
}

fn url_host(host: &str) -> String {
    if host.contains(':') {
        format!("[{host}]")
    } else {
        host.to_owned()
    }
}

fn with_own_listener(config: &ServerConfig) -> Result<ServerConfig, Failure> {
    let own = format!("{OWN_LISTENER}://127.0.0.1:0");
    let mut settings = config.properties.clone();
    for (key, listeners) in [
        ("listeners", &config.listeners),
        ("advertised.listeners", &config.advertised_listeners),
    ] {
        settings.insert(key.to_owned(), format!("{},{own}", joined(listeners)));
    }

    // Without this setting the controllers' listeners have a default, which they lose with it.
    let protocols = settings.remove(PROTOCOLS).unwrap_or_else(|| {
        let defaults = ProtocolMap::default();
        let names = config.network.controller_listener_names.iter();
        let implicit = names
            .filter(|name| defaults.get(name).is_none())
            .map(|name| format!("{name}:PLAINTEXT"));
        joined(defaults.to_text().into_iter().chain(implicit))
    });
    settings.insert(
        PROTOCOLS.to_owned(),
        format!("{OWN_LISTENER}:PLAINTEXT,{protocols}"),
    );
    server::parse(settings)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(settings: &str) -> ServerConfig {
        let settings = settings
            .split_whitespace()
            .map(|pair| pair.split_once('=').unwrap());
        ServerConfig::from_properties(settings).unwrap()
    }

    fn access(settings: &str) -> Option<Access> {
        choose(&config(settings), |host| match host {
            "localhost" => Place::Loopback,
            "" | "kafka" => Place::Container,
            "laptop" => Place::Elsewhere,
            _ => Place::Nowhere,
        })
    }

    /// Returns the listener or the address that the parts use.
    fn route(settings: &str) -> Option<String> {
        let (Route::Listener(route) | Route::Address(route)) = access(settings)?.route;
        Some(route)
    }

    #[test]
    fn the_parts_stay_on_loopback_beside_a_broker_that_asks_all_for_a_login() {
        let sasl = "security.inter.broker.protocol=SASL_PLAINTEXT";
        let tls = "security.inter.broker.protocol=SSL";
        for (listeners, more, is_on_loopback) in [
            ("PLAINTEXT://localhost:1", "", false),
            ("SASL_PLAINTEXT://kafka:1", sasl, true),
            ("SASL_PLAINTEXT://kafka:1,PLAINTEXT://localhost:2", "", true),
            ("SASL_PLAINTEXT://kafka:1,PLAINTEXT://kafka:2", "", false),
            (
                "SASL_PLAINTEXT://kafka:1,PLAINTEXT://kafka:2",
                "inter.broker.listener.name=PLAINTEXT",
                true,
            ),
            ("SSL://kafka:1", tls, false),
            (
                "SSL://kafka:1",
                &format!("{tls} ssl.client.auth=required"),
                true,
            ),
        ] {
            let access = access(&format!("listeners={listeners} {more}")).unwrap();
            assert_eq!(
                access.listen.is_loopback(),
                is_on_loopback,
                "{listeners} {more}"
            );
        }
    }

    #[test]
    fn several_brokers_that_ask_all_clients_for_a_login_run_no_parts() {
        let settings = "listeners=SASL_PLAINTEXT://kafka:1,PLAINTEXT://kafka:2 \
                        inter.broker.listener.name=PLAINTEXT offsets.topic.replication.factor=3";
        assert_eq!(access(settings), None);
    }

    #[test]
    fn the_parts_take_a_route_that_works_inside_the_container() {
        let several = "offsets.topic.replication.factor=3";
        let broker_only =
            "process.roles=broker controller.listener.names=C controller.quorum.voters=9@c:1";
        let sasl = "security.inter.broker.protocol=SASL_PLAINTEXT";
        for (listeners, advertised, more, expected) in [
            (
                "PLAINTEXT://:1",
                "PLAINTEXT://localhost:1",
                "",
                Some("PLAINTEXT"),
            ),
            (
                "PLAINTEXT://kafka:1",
                "PLAINTEXT://kafka:1",
                several,
                Some("PLAINTEXT"),
            ),
            ("PLAINTEXT://:1", "PLAINTEXT://:1", "", Some("PLAINTEXT")),
            (
                "PLAINTEXT://:1",
                "PLAINTEXT://localhost:2",
                "",
                Some(OWN_LISTENER),
            ),
            (
                "PLAINTEXT://:1",
                "PLAINTEXT://localhost:2",
                broker_only,
                Some(OWN_LISTENER),
            ),
            (
                "PLAINTEXT://kafka:1",
                "PLAINTEXT://localhost:1",
                "",
                Some(OWN_LISTENER),
            ),
            (
                "PLAINTEXT://:1",
                "PLAINTEXT://unknown:1",
                "",
                Some(OWN_LISTENER),
            ),
            (
                "PLAINTEXT://:1",
                "PLAINTEXT://laptop:1",
                "",
                Some(OWN_LISTENER),
            ),
            (
                "PLAINTEXT://:1",
                "PLAINTEXT://laptop:2",
                broker_only,
                Some("laptop:2"),
            ),
            (
                "PLAINTEXT://:1",
                "PLAINTEXT://unknown:1",
                several,
                Some("unknown:1"),
            ),
            (
                "SASL_PLAINTEXT://:1",
                "SASL_PLAINTEXT://kafka:1",
                sasl,
                Some(OWN_LISTENER),
            ),
            (
                "SASL_PLAINTEXT://:1",
                "SASL_PLAINTEXT://kafka:1",
                &format!("{sasl} {several}"),
                None,
            ),
            (
                "SASL_PLAINTEXT://:1,PLAINTEXT://:2",
                "SASL_PLAINTEXT://kafka:1,PLAINTEXT://kafka:2",
                &format!("{sasl} {several}"),
                Some("PLAINTEXT"),
            ),
        ] {
            let settings =
                format!("listeners={listeners} advertised.listeners={advertised} {more}");
            assert_eq!(route(&settings).as_deref(), expected, "{settings}");
        }
    }

    #[test]
    fn the_added_listener_leaves_the_others_as_they_are() {
        for settings in [
            "",
            "listeners=PLAINTEXT://:1,C://:2 controller.listener.names=C",
            "listeners=A://[::1]:1 listener.security.protocol.map=A:SSL inter.broker.listener.name=A",
        ] {
            let before = config(settings);
            let mut after = with_own_listener(&before).unwrap();

            for listeners in [&mut after.listeners, &mut after.advertised_listeners] {
                assert_eq!(
                    listeners.pop().unwrap().to_string(),
                    "MAINSTEM_PARTS://127.0.0.1:0"
                );
            }
            assert_eq!(after.listeners, before.listeners);
            assert_eq!(after.advertised_listeners, before.advertised_listeners);
        }
    }
}
