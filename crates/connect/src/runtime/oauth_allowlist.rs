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
        // GSSAPI is Kafka's default, so it stands in many configurations that do not use it.
        let is_for_kerberos = selects_kerberos(key, value) || key.ends_with("kerberos.keytab");
        if is_for_kerberos && !may_use_sasl(key, settings, worker.settings()) {
            continue;
        }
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

/// Whether a client that gets this SASL setting can have a protocol with SASL.
fn may_use_sasl(key: &str, connector: &Settings, worker: &Settings) -> bool {
    const PROTOCOL: &str = "security.protocol";
    let has_sasl = |settings: &Settings| {
        settings.iter().any(|(key, value)| {
            key.ends_with(PROTOCOL) && value.to_ascii_uppercase().contains("SASL")
        })
    };
    let has_own_protocol = key
        .rsplit_once("sasl.")
        .and_then(|(prefix, _)| connector.get(&format!("{prefix}{PROTOCOL}")))
        .is_some_and(|protocol| !protocol.trim().is_empty());
    has_sasl(connector) || (has_sasl(worker) && !has_own_protocol)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mechanism_counts_only_with_a_protocol_that_has_sasl() {
        let settings = |text: &str| -> Settings {
            let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
            pairs
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .collect()
        };
        for (connector, worker, expected) in [
            ("", "", false),
            ("", "security.protocol=SASL_SSL", true),
            (
                "source.security.protocol=SSL",
                "security.protocol=SASL_SSL",
                false,
            ),
            (
                "source.security.protocol=SSL source.admin.security.protocol=sasl_ssl",
                "",
                true,
            ),
        ] {
            let found = may_use_sasl(
                "source.sasl.mechanism",
                &settings(connector),
                &settings(worker),
            );
            assert_eq!(found, expected, "{connector} on a worker with {worker}");
        }
    }
}
