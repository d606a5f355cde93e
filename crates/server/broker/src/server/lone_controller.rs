//! Lets a single node start whose controller listener names TLS or SASL, and that has no settings
//! for either.
//!
//! Its broker reaches its controller inside the process, so that listener can stay closed. Earlier
//! releases never opened it, and their files must keep working. Settings that exist and cannot be
//! used still stop the start.
use config::{Listener, MissingFeature, ProcessRoles, SecurityProtocol, ServerConfig};
use host::network::Network;

/// Like [`ServerConfig::missing_feature`], for the listeners that a broker with these settings
/// opens.
pub fn missing_feature(config: &ServerConfig) -> Option<MissingFeature> {
    let mut served = config.clone();
    served
        .listeners
        .retain(|listener| !stays_closed(listener, config, &Network::Real));
    served.missing_feature()
}

/// Returns the settings without the listeners that stay closed, and warns about those.
pub(super) fn served_listeners(network: &Network, config: &ServerConfig) -> ServerConfig {
    let mut served = config.clone();
    for listener in served
        .listeners
        .extract_if(.., |listener| stays_closed(listener, config, network))
    {
        tracing::warn!(
            listener = listener.name,
            protocol = listener.protocol.name(),
            "the listener for controllers stays closed; to let other nodes join, add its `ssl.*` \
             or `sasl.*` settings"
        );
    }
    served
}

fn stays_closed(listener: &Listener, config: &ServerConfig, network: &Network) -> bool {
    let mut words = config.properties.keys().flat_map(|key| key.split('.'));
    listener.protocol != SecurityProtocol::Plaintext
        && config.is_controller_listener(&listener.name)
        && !words.any(|word| matches!(word, "ssl" | "sasl"))
        && is_alone(config, network)
}

/// Whether this node is a broker, and the only controller that its settings name.
fn is_alone(config: &ServerConfig, network: &Network) -> bool {
    config.node.process_roles
        == ProcessRoles {
            broker: true,
            controller: true,
        }
        && config.quorum.controller_quorum_voters.0.len() <= 1
        && config
            .other_controllers(|host| network.is_own_name(host))
            .is_none()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Broker, context::security::Security};

    #[tokio::test(flavor = "multi_thread")]
    async fn only_a_single_node_without_settings_leaves_its_controller_listener_closed() {
        for (protocol, setting, starts) in [
            ("SSL", None, true),
            ("SASL_PLAINTEXT", None, true),
            (
                "SASL_SSL",
                Some(("controller.quorum.voters", "1@127.0.0.1:1")),
                true,
            ),
            ("SSL", Some(("ssl.keystore.location", "missing.p12")), false),
            (
                "SSL",
                Some(("controller.quorum.voters", "1@127.0.0.1:1,2@127.0.0.1:2")),
                false,
            ),
            (
                "SSL",
                Some(("controller.quorum.bootstrap.servers", "127.0.0.1:1")),
                false,
            ),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let data = folder.path().join("data").display().to_string();
            let protocols = format!("PLAINTEXT:PLAINTEXT,CONTROLLER:{protocol}");
            let always = [
                ("node.id", "1"),
                (
                    "listeners",
                    "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
                ),
                ("controller.listener.names", "CONTROLLER"),
                ("listener.security.protocol.map", &protocols),
                ("mainstem.admin.listener", ""),
                ("log.dirs", &data),
            ];

            let config = ServerConfig::from_properties(always.into_iter().chain(setting)).unwrap();
            let served = served_listeners(&Network::Real, &config);
            assert_eq!(
                Security::load(&served).is_ok(),
                starts,
                "{protocol}, {setting:?}"
            );

            if starts {
                assert!(missing_feature(&config).is_none());
                let broker = Broker::start(config).await.unwrap();
                assert!(broker.controller_addresses().is_empty());
                testkit::Wire::to(broker.kafka_addresses()[0].1).create("t", 1);
                broker.shutdown().await.unwrap();
            }
        }
    }
}
