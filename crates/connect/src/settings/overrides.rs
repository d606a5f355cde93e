//! Pure: the worker's policy for the client settings of connectors.

use crate::{
    config_def::{Config, Refusal, Settings, Verdict},
    plugins::lookup::list,
};

/// Which settings of its clients a connector may override (KIP-458).
#[derive(Clone, Debug, Default)]
pub(crate) enum OverridePolicy {
    #[default]
    All,
    /// A policy with its name in Kafka Connect, and the settings that it allows.
    Only(&'static str, Vec<String>),
}

impl OverridePolicy {
    const KEY: &str = "connector.client.config.override.policy";
    const ALLOWLIST: &str = "connector.client.config.override.allowlist";

    /// Reads the policy from settings that [`review_settings`](crate::review_settings) has
    /// accepted.
    pub(crate) fn new(worker: &Config) -> Self {
        Self::parse(worker.settings())
            .expect("the review refuses an unknown policy, and a reference to one")
    }

    fn parse(settings: &Settings) -> Option<Self> {
        let class = settings.get(Self::KEY).map_or("All", |class| class.trim());
        let class = class
            .strip_prefix("org.apache.kafka.connect.connector.policy.")
            .unwrap_or(class);
        Some(
            match class.trim_end_matches("ConnectorClientConfigOverridePolicy") {
                "All" => Self::All,
                "None" => Self::Only("None", Vec::new()),
                "Principal" => Self::Only(
                    "Principal",
                    ["security.protocol", "sasl.mechanism", "sasl.jaas.config"]
                        .map(String::from)
                        .into(),
                ),
                "Allowlist" => Self::Only("Allowlist", list(settings, Self::ALLOWLIST)),
                _ => return None,
            },
        )
    }

    pub(super) fn review(settings: &Settings) -> Option<Verdict> {
        match Self::parse(settings) {
            None => {
                let reason = "expected All, None, Allowlist or Principal";
                Some(Verdict::Refused(Refusal::new(
                    Self::KEY,
                    &settings[Self::KEY],
                    reason,
                )))
            }
            Some(Self::Only("Allowlist", _)) => None,
            Some(_) => {
                let allowlist = settings
                    .get(Self::ALLOWLIST)
                    .filter(|list| !list.trim().is_empty())?;
                let reason = format!(
                    "it restricts nothing by itself; set `{}=Allowlist`, or remove it",
                    Self::KEY
                );
                Some(Verdict::Refused(Refusal::new(
                    Self::ALLOWLIST,
                    allowlist,
                    reason,
                )))
            }
        }
    }

    /// Returns why a connector may not override a client setting, in Kafka Connect's words.
    pub(crate) fn forbids(&self, key: &str) -> Option<String> {
        let Self::Only(name, allowed) = self else {
            return None;
        };
        let reason = || {
            format!(
                "The '{name}' policy does not allow '{key}' to be overridden in the connector \
                 configuration."
            )
        };
        allowed.iter().all(|allowed| allowed != key).then(reason)
    }
}
