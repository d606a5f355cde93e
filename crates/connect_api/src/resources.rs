//! What a connector uses of its worker: files, network addresses, cloud roles, and topics that it
//! reaches with a client of its own.
//!
//! The connector of a team may use only what the operator allows. So the constructors of a
//! connector call [`require`] for each resource, where they read its setting and before they touch
//! it. The plug-in promises that with
//! [`ConnectorPlugin::declaring_resources`](crate::plugin::ConnectorPlugin::declaring_resources).
//!
//! The worker's check applies to the thread while a constructor runs. It is no part of the
//! `Config`, because a connector that translates its settings into another `Config` would lose it.
//! Outside a constructor, [`require`] allows everything. A task that opens files later takes a
//! [`FileCheck`] with it.

use crate::{Result, config_def::Settings};
use std::{
    cell::RefCell,
    fmt,
    path::{Path, PathBuf},
    sync::Arc,
};
use transport::http::Url;

/// Something that a connector uses with the means of its worker.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Resource {
    /// A file, or a folder with all that is below it.
    Path(PathBuf),
    /// A file that a running task has found, or is about to open. It needs the same as a path.
    FoundFile(PathBuf),
    /// The file of a SQLite database. A team needs the feature `sqlite` for it.
    SqliteFile(PathBuf),
    /// A server, as `HOST:PORT`. An IPv6 address is in brackets.
    Address(String),
    /// A reference to a configuration provider, without `${` and `}`.
    Secret(String),
    /// The worker's identity in `aws`, `gcp` or `azure`, or the ARN of a role that is assumed with
    /// it.
    CloudRole(String),
    /// A class, a client setting or a feature whose use the worker cannot limit.
    Feature(String),
    /// A topic that is read with the worker's login.
    InputTopic(String),
    /// A topic that is written with the worker's login.
    OutputTopic(String),
}

/// Decides whether a resource may be used.
pub type Check = Arc<dyn Fn(Resource) -> Result<()> + Send + Sync>;

thread_local! {
    static CHECK: RefCell<Option<Check>> = const { RefCell::new(None) };
}

/// Runs a constructor, whose calls of [`require`] go to `check`. This is for workers and tests.
pub fn with_check<T>(check: Check, construct: impl FnOnce() -> T) -> T {
    /// Restores the earlier check, also after a panic.
    struct Scope(Option<Check>);
    impl Drop for Scope {
        fn drop(&mut self) {
            CHECK.set(self.0.take());
        }
    }
    let _scope = Scope(CHECK.replace(Some(check)));
    construct()
}

/// Fails if the connector that is being created may not use the resource.
pub fn require(resource: Resource) -> Result<()> {
    CHECK
        .with_borrow(Option::clone)
        .map_or(Ok(()), |check| check(resource))
}

/// Requires a file or a folder.
pub fn require_path(path: &str) -> Result<()> {
    require(Resource::Path(path.into()))
}

/// Judges the files that a task opens while it runs. A link may have appeared since its start, and
/// a folder or a rotation leads to files that no setting names.
#[derive(Clone)]
pub struct FileCheck(Option<Check>);

impl FileCheck {
    /// Returns the check of the task that is being created.
    pub fn current() -> Self {
        Self(CHECK.with_borrow(Option::clone))
    }

    /// Fails if the connector may not use this file. It may block.
    pub fn require(&self, path: &Path) -> Result<()> {
        match &self.0 {
            Some(check) => check(Resource::FoundFile(path.to_owned())),
            None => Ok(()),
        }
    }
}

impl fmt::Debug for FileCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FileCheck").finish_non_exhaustive()
    }
}

/// Requires a [`Resource::Feature`].
pub fn require_feature(name: &str) -> Result<()> {
    require(Resource::Feature(name.to_owned()))
}

/// Requires the address of an HTTP server.
pub fn require_server(server: &Url) -> Result<()> {
    require(Resource::Address(server.authority()))
}

/// Requires the address in an HTTP URL.
pub fn require_url(url: &str) -> Result<()> {
    match Url::parse_resource(url) {
        Ok((server, _)) => require_server(&server),
        // The text can have a password.
        Err(_) => require(Resource::Address("(an invalid URL)".to_owned())),
    }
}

/// Requires the URLs, the files and the roles of a login to a cloud.
pub fn require_cloud(urls: &[String], files: &[String], roles: &[String]) -> Result<()> {
    urls.iter().try_for_each(|url| require_url(url))?;
    files.iter().try_for_each(|file| require_path(file))?;
    roles
        .iter()
        .cloned()
        .map(Resource::CloudRole)
        .try_for_each(require)
}

/// Beginnings of the client settings that change neither where a client connects nor how the
/// worker's login is sent.
const HARMLESS_CLIENT_SETTINGS: &str = "acks auto.commit. auto.offset.reset batch. client.id client.rack compression. delivery. \
     enable.auto.commit enable.idempotence fetch.max.wait.ms fetch.min.bytes group. heartbeat. \
     isolation.level linger.ms max.block.ms max.in.flight max.poll. max.request.size partition \
     request.timeout.ms retr sasl.jaas.config session. transaction.timeout.ms";

/// Requires the settings that a connector lays over those of the worker's Kafka client. Each that
/// is not harmless is a feature of its name.
pub fn require_client_settings(settings: &Settings) -> Result<()> {
    let is_harmless = |key: &str| {
        HARMLESS_CLIENT_SETTINGS
            .split(' ')
            .any(|start| key.starts_with(start))
    };
    settings
        .keys()
        .filter(|key| !is_harmless(key))
        .try_for_each(|key| require_feature(key))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Error;

    #[test]
    fn a_check_applies_only_while_the_constructor_runs() {
        let refusal = |key: &str| {
            let settings = [(key.to_owned(), String::new())].into();
            with_check(Arc::new(|_| Err(Error::new("no"))), || {
                require_client_settings(&settings)
            })
            .err()
        };

        for key in [
            "bootstrap.servers",
            "metadata.broker.list",
            "sasl.mechanism",
            "security.protocol",
        ] {
            assert!(refusal(key).is_some(), "{key}");
        }

        assert!(refusal("linger.ms").is_none());
        assert!(require_path("a").is_ok());
    }
}
