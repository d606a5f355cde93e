//! Finds settings that ask for something that does not exist yet.
//!
//! Most settings that have no effect yet do no harm: the server warns about them and starts. A few
//! decide who may do what, or which cluster a node belongs to. The server does not start without
//! those.

use super::ServerConfig;
use crate::{Effect, Scope, lookup, policy::Refusals, unsupported::effect};

/// A feature that the settings ask for and that does not exist yet. The server must not start
/// without it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissingFeature {
    /// The setting, its value, and what is missing.
    pub what: String,
    /// What to do about it.
    pub instead: &'static str,
}

/// Settings that are not at Kafka's default and have no effect.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WithoutEffect {
    /// This release does not act on them yet.
    pub yet: Vec<String>,
    /// They will never have an effect. The reference page says why.
    pub ever: Vec<String>,
}

impl ServerConfig {
    /// Returns the first feature that is missing, if the server must not start.
    pub fn missing_feature(&self) -> Option<MissingFeature> {
        self.missing_security().or_else(|| {
            let refusals = Some(self.refusals()).filter(|refusals| !refusals.is_empty())?;
            let instead = "correct the server's settings, and start it again";
            Some(MissingFeature {
                what: Refusals(refusals).to_string(),
                instead,
            })
        })
    }

    /// Returns why a node with new folders must not found a cluster: the settings name other
    /// controllers, and nothing says that this one is among them. `is_here` says whether a host is
    /// this machine.
    pub fn other_controllers(&self, is_here: impl Fn(&str) -> bool) -> Option<MissingFeature> {
        // Kafka ignores these if `controller.quorum.voters` is set.
        let servers = &self.quorum.controller_quorum_bootstrap_servers;
        if !self.node.process_roles.controller || !self.quorum.controller_quorum_voters.0.is_empty()
        {
            return None;
        }

        let other = servers
            .iter()
            .find(|server| !self.is_own_controller(server, &is_here))?;
        Some(MissingFeature {
            what: format!(
                "`controller.quorum.bootstrap.servers` names {other}, which is another node, but \
                 this node was not formatted for a quorum with it"
            ),
            instead: "format the log directories of all controllers (kafka-storage format \
                 --initial-controllers); to run this node alone, remove the setting",
        })
    }

    /// Whether this is the address of this node's own controller.
    fn is_own_controller(&self, address: &str, is_here: impl Fn(&str) -> bool) -> bool {
        let Some((host, port)) = crate::listener::split_address(address) else {
            return false;
        };
        let all = || self.listeners.iter().chain(&self.advertised_listeners);
        let has_port = all()
            .any(|listener| listener.port == port && self.is_controller_listener(&listener.name));
        has_port
            && (all().any(|listener| listener.host.eq_ignore_ascii_case(&host)) || is_here(&host))
    }

    /// Returns the settings that are not at their default and have no effect.
    pub fn without_effect(&self) -> WithoutEffect {
        let mut keys = WithoutEffect::default();
        for (key, value) in &self.properties {
            let setting = match lookup(Scope::Broker, key) {
                Ok(setting) if setting.is_default(value) => continue,
                Ok(setting) => setting,
                Err(_) => continue,
            };
            match effect(setting, key) {
                Effect::ActedOn => {}
                Effect::NotYet => keys.yet.push(key.clone()),
                Effect::Meaningless => keys.ever.push(key.clone()),
            }
        }
        keys
    }
}
