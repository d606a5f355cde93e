//! The names in `Host` to which a port responds.
//!
//! Another site can point its own name at this machine (DNS rebinding). The browser then lets that
//! site's pages read the port, also through a port that a container publishes on loopback. So a
//! port responds only to names that no other site controls.
//!
//! Sources: RFC 6761 and appendix G of RFC 6762 (reserved names), RFC 8375 (`home.arpa`),
//! Kubernetes' specification of DNS-based service discovery.

use super::ServerOptions;
use crate::{
    listener::machine_name,
    url::{split_port, without_brackets},
};
use core::net::IpAddr;

/// The environment variable with further names. They belong to the machine, so all ports of a
/// process share them.
pub(super) const VARIABLE: &str = "MAINSTEM_ALLOWED_HOSTS";

/// Names of this machine that public DNS does not resolve. Containers on a desktop reach its
/// loopback by the last two.
const LOCAL_NAMES: [&str; 6] = [
    "localhost",
    "*.localhost",
    "localhost.localdomain",
    "ip6-localhost",
    "host.docker.internal",
    "host.containers.internal",
];

/// Domains in which nobody can register a public name.
const PRIVATE_DOMAINS: [&str; 14] = [
    "consul",
    "corp",
    "default",
    "docker",
    "home",
    "home.arpa",
    "internal",
    "intranet",
    "lan",
    "local",
    "localdomain",
    "podman",
    "svc",
    "test",
];

/// Public top-level domains of more than three letters that are also usual names of namespaces.
const PUBLIC_NAMESPACES: &str = "build cloud events finance games live media network online \
     security services shop site store stream systems team tech tools work";

/// Probes and scrapers use names that the server cannot know, and these paths show no records.
const PROBE_PATHS: [&str; 7] = [
    "/chc/live",
    "/chc/ready",
    "/health",
    "/healthcheck",
    "/livez",
    "/metrics",
    "/readyz",
];

/// What the machine says about its own names.
#[derive(Default)]
pub(super) struct Machine {
    /// The value of [`VARIABLE`].
    pub(super) listed_names: String,
    pub(super) search_domains: Vec<String>,
}

impl Machine {
    pub(super) fn read() -> Self {
        Self {
            listed_names: std::env::var(VARIABLE).unwrap_or_default(),
            search_domains: host::machine::search_domains(),
        }
    }
}

/// Each list has names in lower case, which may begin with `*`.
pub(super) enum HostNames {
    /// A port on loopback has few names.
    Loopback(Vec<String>),
    /// An open port on a network also has those that containers and private networks give it.
    Network(Vec<String>),
    /// Another site has neither the user's login nor a certificate that the browser accepts.
    Any,
}

impl HostNames {
    pub(super) fn new(options: &ServerOptions, address: IpAddr, machine: &Machine) -> Self {
        let listed = machine.listed_names.split(',').map(str::trim);
        let mut names: Vec<String> = LOCAL_NAMES
            .into_iter()
            .chain(options.allowed_hosts.iter().map(String::as_str))
            .chain(listed.map(|name| split_port(name).0))
            .filter(|name| !name.is_empty())
            .map(str::to_ascii_lowercase)
            .collect();
        let own_name = machine_name().to_ascii_lowercase();
        names.push(own_name.clone());

        if address.to_canonical().is_loopback() {
            return Self::Loopback(names);
        }
        if options.security.login.is_some() || options.security.tls.is_some() {
            return Self::Any;
        }

        names.extend(PRIVATE_DOMAINS.map(|domain| format!("*.{domain}")));
        for domain in &machine.search_domains {
            names.push(format!("{own_name}.{domain}"));

            // A pod searches `NAMESPACE.svc.CLUSTER`. Clients may leave out all after the namespace.
            if let Some((namespace, cluster)) = domain.split_once(".svc.") {
                names.push(format!("*.svc.{cluster}"));
                if !may_be_public_domain(namespace) {
                    names.push(format!("*.{namespace}"));
                }
            }
        }
        Self::Network(names)
    }

    /// Whether a request for `path` may have this value in `Host`.
    pub(super) fn allows(&self, host: &str, path: &str) -> bool {
        let name = without_brackets(split_port(host).0)
            .trim_end_matches('.')
            .to_ascii_lowercase();
        let is_among = |names: &[String]| {
            name.parse::<IpAddr>().is_ok() || names.iter().any(|entry| matches(entry, &name))
        };

        match self {
            Self::Loopback(names) => is_among(names),
            Self::Network(names) => {
                is_among(names) || cannot_be_public(&name) || PROBE_PATHS.contains(&path)
            }
            Self::Any => true,
        }
    }
}

/// Anybody can register a name in `dev`, `app` or `shop`.
fn may_be_public_domain(namespace: &str) -> bool {
    namespace.len() <= 3 || PUBLIC_NAMESPACES.split(' ').any(|it| it == namespace)
}

fn matches(entry: &str, name: &str) -> bool {
    match entry.strip_prefix('*') {
        Some(suffix) => name.ends_with(suffix),
        None => entry == name,
    }
}

/// A public name has a dot, and its last label has only letters or is Punycode. That is not so for
/// `registry`, `kafka.shop_default` or `kafka-0.kafka-headless`.
fn cannot_be_public(name: &str) -> bool {
    match name.rsplit_once('.') {
        Some((_, last)) => {
            !last.starts_with("xn--") && last.bytes().any(|byte| !byte.is_ascii_alphabetic())
        }
        None => !name.is_empty(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(address: &str, machine: &Machine) -> HostNames {
        let mut options = ServerOptions::new("test");
        options.allowed_hosts = vec!["Advertised.example".to_owned()];
        HostNames::new(&options, address.parse().unwrap(), machine)
    }

    #[test]
    fn no_open_port_responds_to_the_name_of_another_site() {
        let own = [
            "localhost",
            "LOCALHOST.:8083",
            "127.0.0.1:8083",
            "[::1]:8083",
            "[::1]",
            "a.localhost",
            "192.0.2.1",
            "advertised.example:1",
            "host.docker.internal:9644",
            &machine_name(),
        ];
        let foreign = [
            "example.com",
            "localhost.example.com:8083",
            "kafka.local.example.com",
            "127.0.0.1.example.com",
            "site.xn--p1ai",
            "",
        ];

        for address in ["127.0.0.1", "::1", "::ffff:127.0.0.1", "0.0.0.0"] {
            let names = names(address, &Machine::default());
            for name in own {
                assert!(names.allows(name, "/"), "{name} at {address}");
            }
            for name in foreign {
                assert!(!names.allows(name, "/"), "{name} at {address}");
            }
        }
    }

    #[test]
    fn a_port_on_a_network_has_the_names_of_compose_and_kubernetes() {
        let pod = Machine {
            search_domains: vec![
                "kafka.svc.k8s.example".to_owned(),
                "dev.svc.k8s.example".to_owned(),
            ],
            ..Machine::default()
        };
        for name in [
            "schema-registry:8081",
            "registry.shop_default",
            "kafka-0.kafka-headless",
            "registry.kafka",
            "registry.other.svc",
            "registry.other.svc.cluster.local.",
            "registry.other.svc.k8s.example",
        ] {
            assert!(names("0.0.0.0", &pod).allows(name, "/"), "{name}");
            assert!(!names("127.0.0.1", &pod).allows(name, "/"), "{name}");
        }

        assert!(!names("0.0.0.0", &pod).allows("site.dev", "/"));
    }

    #[test]
    fn probes_and_listed_names_pass() {
        let machine = Machine {
            listed_names: "Kafka.example.com:443, *.shop.example".to_owned(),
            ..Machine::default()
        };
        let names = names("0.0.0.0", &machine);

        assert!(names.allows("kafka.example.com", "/"));
        assert!(names.allows("a.shop.example:8080", "/"));
        assert!(!names.allows("myshop.example", "/"));
        assert!(names.allows("myshop.example", "/metrics"));
    }
}
