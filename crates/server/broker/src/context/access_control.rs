//! The authorizer of this node. The ACLs themselves are in the metadata image.
use super::{audit_topic::AuditTopic, error::StartError};
use config::ServerConfig;
use security::acl::Authorizer;
use std::io;
use tokio::sync::watch;

#[derive(Debug)]
pub(crate) struct AccessControl {
    pub authorizer: Authorizer,
    pub audit_topic: Option<AuditTopic>,
    /// A listener for controllers is open before the metadata is read, because there may be no
    /// quorum without it.
    is_loaded: watch::Sender<bool>,
}

impl AccessControl {
    /// `None` if the settings name no authorizer.
    pub(crate) fn of(config: &ServerConfig) -> Result<Option<Self>, StartError> {
        let settings = config.authorizer();
        let invalid = |message: String| {
            let source = io::Error::new(io::ErrorKind::InvalidInput, message);
            StartError::Bind {
                address: config.network.listeners.join(","),
                source,
            }
        };

        let audit_topic = AuditTopic::of(&settings).map_err(invalid)?;
        if !settings.is_enabled() {
            return Ok(None);
        }

        let authorizer = Authorizer::new(
            &settings.super_users,
            settings.allow_everyone_if_no_acl_found,
        )
        .map_err(|error| invalid(format!("super.users: {error}")))?
        .with_reserved_prefixes(&settings.mainstem_acl_reserved_prefixes);
        Ok(Some(Self {
            authorizer,
            audit_topic,
            is_loaded: watch::Sender::new(false),
        }))
    }

    /// Says that the image has the ACLs of the cluster.
    pub(crate) fn set_loaded(&self) {
        self.is_loaded.send_replace(true);
    }

    /// Whether requests of this principal can be decided now. Those of super users need no ACLs.
    pub(crate) fn can_decide(&self, principal: &str) -> bool {
        *self.is_loaded.borrow() || self.authorizer.is_super_user(principal)
    }

    pub(crate) async fn wait_until_loaded(&self) {
        // The sender lives in `self`.
        let _ = self
            .is_loaded
            .subscribe()
            .wait_for(|is_loaded| *is_loaded)
            .await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use security::acl::{Operation, PLATFORM_PREFIXES, ResourceType};

    #[test]
    fn an_authorizer_reserves_the_topics_of_the_platform_by_default() {
        let class = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
        let config = ServerConfig::from_properties([("authorizer.class.name", class)]).unwrap();
        let authorizer = AccessControl::of(&config).unwrap().unwrap().authorizer;

        for prefix in PLATFORM_PREFIXES {
            let reserved = authorizer.reserved_prefix(Operation::Read, ResourceType::Topic, prefix);
            assert_eq!(reserved, Some(prefix));
        }
    }
}
