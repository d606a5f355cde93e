//! Protects the audit topic from all clients, super users included.
//!
//! Its rules come from the node's file, which no request can change.
use super::principal::Principal;
use config::{AuthorizerConfig, Properties};
use security::acl::{InvalidPrincipal, Operation};
use std::time::Duration;

/// Why a request is denied, for the audit log and the client.
pub(crate) const PROTECTED: &str = "the audit topic is protected: only `mainstem.audit.topic.writers` write it, and nobody \
     alters it";

/// The defaults of a cluster can change while it runs. None of them may remove entries, or have
/// them refused.
const FIXED_SETTINGS: [(&str, &str); 6] = [
    ("cleanup.policy", "delete"),
    ("compression.type", "producer"),
    ("max.message.bytes", "1048588"),
    ("message.timestamp.type", "LogAppendTime"),
    ("retention.bytes", "-1"),
    ("segment.bytes", "104857600"),
];

#[derive(Debug)]
pub(crate) struct AuditTopic {
    writers: Vec<String>,
    retention: Option<Duration>,
}

impl AuditTopic {
    /// `None` if the settings do not turn it on.
    pub(super) fn of(settings: &AuthorizerConfig) -> Result<Option<Self>, String> {
        if !settings.mainstem_audit_topic_enable {
            return Ok(None);
        }
        if !settings.is_enabled() {
            return Err(
                "mainstem.audit.topic.enable: only an authorizer can protect the topic; set \
                 `authorizer.class.name`"
                    .to_owned(),
            );
        }

        let writers = settings
            .mainstem_audit_topic_writers
            .split(';')
            .map(str::trim);
        let writers: Vec<_> = writers
            .filter(|name| !name.is_empty())
            .map(str::to_owned)
            .collect();

        if let Some(name) = writers.iter().find(|name| !name.contains(':')) {
            return Err(format!(
                "mainstem.audit.topic.writers: {}",
                InvalidPrincipal(name.clone())
            ));
        }

        Ok(Some(Self {
            writers,
            retention: settings.mainstem_audit_topic_retention_ms,
        }))
    }

    /// Whether an operation is allowed, or `None` if the ACLs decide.
    pub(crate) fn allows(&self, principal: &Principal, operation: Operation) -> Option<bool> {
        // An administrator can get a delegation token of any user.
        let is_writer = !principal.is_token
            && self
                .writers
                .iter()
                .any(|writer| writer == principal.as_str());
        match operation {
            Operation::Write => Some(is_writer),
            Operation::Describe => is_writer.then_some(true),
            Operation::Delete | Operation::Alter => Some(false),
            _ => None,
        }
    }

    /// Whether clients may change a setting. Moves of replicas need the throttles.
    pub(crate) fn is_alterable(key: &str) -> bool {
        key.ends_with(".replication.throttled.replicas")
    }

    /// Replaces stored settings of the topic by those that this node goes by.
    pub(super) fn fix_settings(&self, stored: &mut Properties) {
        let retention = self
            .retention
            .map_or_else(|| "-1".to_owned(), |time| time.as_millis().to_string());
        stored.insert("retention.ms".to_owned(), retention);
        for (key, value) in FIXED_SETTINGS {
            stored.insert(key.to_owned(), value.to_owned());
        }
    }
}
