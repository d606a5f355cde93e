//! Asks the directories about users who are not logging in, and watches whether they respond.
use super::{
    Security,
    directory::{self, Directory},
    mechanisms::{SaslMechanisms, Verifier},
};
use ::metadata::{MetadataImage, ScramMechanism};
use security::acl::Identity;
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::time::{sleep, timeout};

const PROBE_INTERVAL: Duration = Duration::from_secs(30);
/// Servers read the ACLs over the same connection. A slower lookup ends in the background, and
/// the next request gets its result.
const MAX_WAIT: Duration = Duration::from_secs(2);
const MAX_WAIT_IN_OUTAGE: Duration = Duration::from_millis(50);

/// What the directory says about a principal.
pub(crate) enum Lookup {
    Found(Identity),
    /// It has no entry with which the user could log in.
    Missing,
    /// There is no directory, or the name is the cluster's own.
    NotApplicable,
    Unavailable,
}

impl Security {
    /// Asks the directory of a listener, or else the first one of this node.
    pub(crate) async fn look_up(
        &self,
        listener: &str,
        principal: &str,
        image: &MetadataImage,
    ) -> Lookup {
        let Some((directory, name)) = self.directory_for(listener, principal, image) else {
            return Lookup::NotApplicable;
        };

        let max_wait = if directory.is_available() {
            MAX_WAIT
        } else {
            MAX_WAIT_IN_OUTAGE
        };
        match timeout(max_wait, directory.look_up(name, None)).await {
            // Another spelling must not lead to a user of the cluster.
            Ok(Ok(user))
                if self
                    .directory_for(listener, &user.principal, image)
                    .is_none() =>
            {
                Lookup::NotApplicable
            }
            Ok(Ok(user)) => Lookup::Found(user),
            Ok(Err(directory::Error::UnknownUser | directory::Error::Refused(_))) => {
                Lookup::Missing
            }
            Ok(Err(directory::Error::Unavailable(_))) | Err(_) => Lookup::Unavailable,
        }
    }

    /// Returns the reason for each directory that does not respond.
    pub(crate) fn directory_outages(&self) -> BTreeSet<String> {
        self.directories()
            .iter()
            .filter_map(|it| it.outage_reason())
            .collect()
    }

    pub(super) async fn watch_directories(self: Arc<Self>) {
        loop {
            sleep(PROBE_INTERVAL).await;
            for directory in self.directories() {
                directory.probe().await;
            }
        }
    }

    fn directories(&self) -> Vec<Arc<Directory>> {
        self.listeners
            .iter()
            .filter_map(|it| it.mechanisms()?.directory.clone())
            .collect()
    }

    fn directory_for<'a>(
        &self,
        listener: &str,
        principal: &'a str,
        image: &MetadataImage,
    ) -> Option<(Arc<Directory>, &'a str)> {
        let name = principal.strip_prefix("User:")?;
        let listeners = self.listener(listener).into_iter().chain(&self.listeners);
        let mechanisms = listeners
            .filter_map(|it| it.mechanisms())
            .find(|it| it.directory.is_some())?;
        if is_reserved(name, image) || has_plain_user(&mechanisms, name) {
            return None;
        }
        Some((mechanisms.directory.clone()?, name))
    }
}

fn has_plain_user(mechanisms: &SaslMechanisms, name: &str) -> bool {
    mechanisms
        .enabled
        .iter()
        .any(|it| matches!(&it.verifier, Verifier::Plain(users) if users.contains_key(name)))
}

/// Whoever may add an entry `admin` to the directory must not become the cluster's `admin`, or the
/// holder of a certificate.
pub(super) fn is_reserved(name: &str, image: &MetadataImage) -> bool {
    let has_password = |mechanism| image.scram_credential(name, mechanism).is_some();
    name.contains('=')
        || name == "ANONYMOUS"
        || has_password(ScramMechanism::Sha256)
        || has_password(ScramMechanism::Sha512)
}
