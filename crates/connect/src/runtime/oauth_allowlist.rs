//! Pure: decides from where the Kafka clients of a connector may get their credentials.
//!
//! Whoever may create a connector also chooses its brokers. With a token endpoint of their choice,
//! they could have any file of the worker sent there as a token, or the worker's client secret to
//! any URL.
use crate::{
    Error, Result,
    config_def::{Config, Settings},
};
use client::properties::oauth_locations;
use transport::settings::{local_secrets, selects_kerberos};

/// Fails if the resolved settings of a connector or a task name a URL or a file that the worker
/// does not list.
pub(crate) fn check(worker: &Config, settings: &Settings) -> Result<()> {
    const KEY: &str = "mainstem.connector.oauth.allowlist";
    let allowlist = worker.list(KEY);
    let is_allowed = |location: &String| {
        allowlist
            .iter()
            .any(|allowed| allowed == "*" || allowed == location)
    };

    // A sign in front turns a setting into a comment.
    let mut active = settings
        .iter()
        .filter(|(key, _)| !key.starts_with(['_', '#', '/']));

    let uses_kerberos = active
        .clone()
        .chain(worker.settings())
        .any(|(key, value)| selects_kerberos(key, value));
    for (key, value) in active.clone() {
        if !local_secrets(key, value, uses_kerberos)
            .iter()
            .all(is_allowed)
        {
            return Err(Error::new(format!(
                "`{key}` would use a secret of the worker; to allow that, add the file to the \
                 worker's `{KEY}`, or `kerberos` for the worker's own tickets"
            )));
        }
    }

    match active.find(|(key, value)| !oauth_locations(key, value).iter().all(is_allowed)) {
        Some((key, value)) if transport::settings::selects_msk_login(key, value) => {
            Err(Error::new(format!(
                "`{key}` would use the worker's own login to AWS; to allow that, add `aws-msk-iam` to the \
             worker's `{KEY}`"
            )))
        }
        // The value can come from a provider of secrets.
        Some((key, _)) => Err(Error::new(format!(
            "`{key}` names a URL or a file that connectors may not use; add it to the worker's \
             `{KEY}`"
        ))),
        None => Ok(()),
    }
}
