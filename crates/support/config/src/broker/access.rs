//! Access control and delegation tokens.

use crate::{Scope, config};
use std::time::Duration;

/// The one authorizer that exists. Kafka has it under this name.
pub(super) const STANDARD_AUTHORIZER: &str =
    "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

config! {
    /// Access control with ACLs.
    #[non_exhaustive]
    pub struct AuthorizerConfig: Scope::Broker {
        /// Whether everybody may use a resource that has no ACL. Otherwise only `super.users` may.
        "allow.everyone.if.no.acl.found" => allow_everyone_if_no_acl_found: bool = false, INTERNAL;
        /// `org.apache.kafka.metadata.authorizer.StandardAuthorizer` turns ACLs on. Without an authorizer, everybody
        /// who can connect may do everything.
        "authorizer.class.name" => authorizer_class_name: String = String::new(), LOW;
        /// Beginnings of topic names, separated by commas. An ACL for `*` or a shorter prefix allows
        /// only to describe these topics, unless the user has Alter on the cluster. `@platform` stands for
        /// the topics of SQL, Connect, the registry and group offsets, unless `allow.everyone.if.no.acl.found` is set.
        "mainstem.acl.reserved.prefixes" => mainstem_acl_reserved_prefixes: String = "@platform".to_owned();
        /// Whether this node writes its audit log to the topic `__mainstem-audit`, and protects that topic. It needs an authorizer.
        "mainstem.audit.topic.enable" => mainstem_audit_topic_enable: bool = false;
        /// How long the audit topic keeps its entries. -1 keeps them for ever.
        "mainstem.audit.topic.retention.ms" => mainstem_audit_topic_retention_ms: Option<Duration> =
            Some(Duration::from_secs(365 * 86_400)), at_least(-1);
        /// The only principals that may write the audit topic, separated by semicolons: those of the nodes and the other servers.
        "mainstem.audit.topic.writers" => mainstem_audit_topic_writers: String = String::new();
        /// Principals that may do everything, separated by semicolons, such as `User:admin;User:broker`.
        "super.users" => super_users: String = String::new(), INTERNAL;
    }
}

impl AuthorizerConfig {
    /// Whether ACLs are enforced.
    pub fn is_enabled(&self) -> bool {
        !self.authorizer_class_name.is_empty()
    }
}

config! {
    /// Delegation tokens (KIP-48).
    #[non_exhaustive]
    pub struct DelegationTokenConfig: Scope::Broker {
        /// How often the controller looks for expired delegation tokens.
        "delegation.token.expiry.check.interval.ms" => delegation_token_expiry_check_interval_ms: Duration =
            Duration::from_secs(3600), at_least(1), LOW;
        /// How long a delegation token is valid without renewal.
        "delegation.token.expiry.time.ms" => delegation_token_expiry_time_ms: Duration =
            Duration::from_secs(86_400), at_least(1);
        /// How long a delegation token is valid in total, including renewals.
        "delegation.token.max.lifetime.ms" => delegation_token_max_lifetime_ms: Duration =
            Duration::from_secs(7 * 86_400), at_least(1);
        /// Secret that signs delegation tokens. It must be the same on all nodes. Without it, there are no tokens.
        "delegation.token.secret.key" => delegation_token_secret_key: Option<String> = None, PASSWORD;
    }
}

impl DelegationTokenConfig {
    /// Returns the secret, if delegation tokens are turned on.
    pub fn secret(&self) -> Option<&str> {
        self.delegation_token_secret_key
            .as_deref()
            .filter(|secret| !secret.is_empty())
    }
}
