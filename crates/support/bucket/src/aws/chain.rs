//! Decides where the credentials for AWS come from. It sends no request.

use super::{
    Config, Provider, Role,
    profile_keys::ProfileKeys,
    profiles::{Profiles, selected_profile},
    source::Source,
};
use crate::{Environment, Error, Result};
use std::sync::Once;

const INSTANCE_ENDPOINT: &str = "AWS_EC2_METADATA_SERVICE_ENDPOINT";
/// Maximum length of a chain of `source_profile`, which may be a circle.
const MAX_PROFILES: usize = 8;

/// Returns the first source that is configured. `None` if requests are anonymous.
pub(super) fn resolve(config: &Config, variable: Environment<'_>) -> Result<Option<Source>> {
    let providers = if config.providers.is_empty() {
        &[Provider::DefaultChain][..]
    } else {
        &config.providers
    };
    let signing = providers
        .split(|provider| *provider == Provider::Anonymous)
        .next()
        .unwrap_or_default();

    match (Chain { config, variable }.first(signing)?, &config.role) {
        (Some(source), Some(role)) => Ok(Some(Source::AssumedRole(Box::new(source), role.clone()))),
        (Some(source), None) => Ok(Some(source)),
        (None, None) if signing.len() < providers.len() => Ok(None),
        (None, _) => Err(Error::refused(
            providers
                .iter()
                .map(|provider| absence(*provider))
                .collect::<Vec<_>>()
                .join("; "),
        )),
    }
}

fn absence(provider: Provider) -> &'static str {
    match provider {
        Provider::DefaultChain | Provider::Keys => {
            "there are no keys in the settings, in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, \
             or in ~/.aws/credentials; for the role of the machine, unset \
             AWS_EC2_METADATA_DISABLED, and outside AWS name InstanceProfileCredentialsProvider"
        }
        Provider::Environment => "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are not set",
        Provider::Profile => "~/.aws/credentials has no keys for the profile",
        Provider::WebIdentity => "AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN are not set",
        Provider::Container => {
            "neither AWS_CONTAINER_CREDENTIALS_RELATIVE_URI nor \
             AWS_CONTAINER_CREDENTIALS_FULL_URI is set"
        }
        Provider::Instance => "AWS_EC2_METADATA_DISABLED forbids the role of the machine",
        Provider::Anonymous => "a role cannot be assumed without credentials",
    }
}

struct Chain<'a> {
    config: &'a Config,
    variable: Environment<'a>,
}

impl Chain<'_> {
    fn first(&self, providers: &[Provider]) -> Result<Option<Source>> {
        providers
            .iter()
            .find_map(|provider| self.find(*provider).transpose())
            .transpose()
    }

    fn find(&self, provider: Provider) -> Result<Option<Source>> {
        let variable = self.variable;
        Ok(match provider {
            Provider::DefaultChain => {
                let is_aws = self
                    .config
                    .connection
                    .is_in(&[".amazonaws.com", ".amazonaws.com.cn"]);
                let instance = || {
                    self.instance()
                        .filter(|_| is_aws || variable(INSTANCE_ENDPOINT).is_some())
                };
                self.warn_of_unused_pod_role();
                self.first(&[Provider::Keys, Provider::WebIdentity, Provider::Container])?
                    .or_else(instance)
            }
            Provider::Keys if self.config.keys[0].is_some() => keys(self.config.keys.clone()),
            Provider::Keys => self.first(&[Provider::Environment, Provider::Profile])?,
            Provider::Environment => keys(
                [
                    "AWS_ACCESS_KEY_ID",
                    "AWS_SECRET_ACCESS_KEY",
                    "AWS_SESSION_TOKEN",
                ]
                .map(variable),
            ),
            Provider::Profile => {
                self.profile(&Profiles::read(variable), &selected_profile(variable), 0)?
            }
            Provider::WebIdentity => variable("AWS_WEB_IDENTITY_TOKEN_FILE")
                .zip(variable("AWS_ROLE_ARN"))
                .map(|(token_file, arn)| {
                    let role = Role {
                        arn,
                        session_name: variable("AWS_ROLE_SESSION_NAME"),
                        external_id: None,
                    };
                    Source::WebIdentity { token_file, role }
                }),
            Provider::Container => self.container(),
            Provider::Instance => self.instance(),
            Provider::Anonymous => None,
        })
    }

    /// AWS's SDK for Java prefers the role of a pod to a profile. Doing the same would change the
    /// rights with which existing installations run.
    fn warn_of_unused_pod_role(&self) {
        static WARNING: Once = Once::new();
        let has = |provider| matches!(self.find(provider), Ok(Some(_)));
        let has_keys = self.config.keys[0].is_some() || has(Provider::Environment);

        if !has_keys && has(Provider::WebIdentity) && has(Provider::Profile) {
            WARNING.call_once(|| {
                tracing::warn!(
                    "there are two logins for AWS: the profile `{}` is used, but AWS's SDK would \
                     use the role in AWS_ROLE_ARN; to use that role, remove the profile or name \
                     the provider WebIdentityTokenFileCredentialsProvider",
                    selected_profile(self.variable)
                );
            });
        }
    }

    fn container(&self) -> Option<Source> {
        let variable = self.variable;
        let relative = variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")
            .map(|path| format!("http://169.254.170.2{path}"));
        Some(Source::Container {
            url: relative.or_else(|| variable("AWS_CONTAINER_CREDENTIALS_FULL_URI"))?,
            token: variable("AWS_CONTAINER_AUTHORIZATION_TOKEN"),
            token_file: variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
        })
    }

    fn instance(&self) -> Option<Source> {
        let is = |name: &str, word: &str| {
            (self.variable)(name).is_some_and(|value| value.eq_ignore_ascii_case(word))
        };
        let default = if is("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE", "IPv6") {
            "http://[fd00:ec2::254]"
        } else {
            "http://169.254.169.254"
        };
        let url = (self.variable)(INSTANCE_ENDPOINT)
            .as_deref()
            .unwrap_or(default)
            .trim_end_matches('/')
            .to_owned();
        (!is("AWS_EC2_METADATA_DISABLED", "true")).then_some(Source::Instance { url })
    }

    fn profile(&self, profiles: &Profiles, name: &str, depth: usize) -> Result<Option<Source>> {
        let get = |key: &str| profiles.get(name, key);
        let refused = |reason: &str| Error::refused(format!("the AWS profile `{name}` {reason}"));
        if name != "default" && !profiles.has(name) {
            return Err(refused(
                "is neither in ~/.aws/credentials nor in ~/.aws/config",
            ));
        }

        if let Some(keys) = ProfileKeys::new(profiles, name).map(Source::Profile) {
            // A profile can be its own source.
            let role =
                role(&get).filter(|_| depth == 0 && get("source_profile").as_deref() == Some(name));
            if depth == 0 && role.is_none() && get("role_arn").is_some() {
                warn_of_unused_profile_role(name);
            }
            return Ok(Some(match role {
                Some(role) => Source::AssumedRole(Box::new(keys), role),
                None => keys,
            }));
        }

        if let Some(key) = [
            "credential_process",
            "sso_session",
            "sso_start_url",
            "mfa_serial",
        ]
        .iter()
        .find(|key| get(key).is_some())
        {
            return Err(refused(&format!(
                "has `{key}`, which is not supported; give keys or a role"
            )));
        }

        let Some(role) = role(&get) else {
            return Ok(None);
        };
        if let Some(token_file) = get("web_identity_token_file") {
            return Ok(Some(Source::WebIdentity { token_file, role }));
        }

        let source = match (get("source_profile"), get("credential_source").as_deref()) {
            (Some(source), _) if depth < MAX_PROFILES => {
                self.profile(profiles, &source, depth + 1)?
            }
            (_, Some("Environment")) => self.find(Provider::Environment)?,
            (_, Some("EcsContainer")) => self.container(),
            (_, Some("Ec2InstanceMetadata")) => self.instance(),
            _ => None,
        };

        let source = source.ok_or_else(|| {
            refused("has a role, but no `source_profile` or `credential_source` with credentials")
        })?;
        Ok(Some(Source::AssumedRole(Box::new(source), role)))
    }
}

fn warn_of_unused_profile_role(profile: &str) {
    static WARNING: Once = Once::new();
    WARNING.call_once(|| {
        tracing::warn!(
            "there are two logins for AWS: the keys of the profile `{profile}` are used, but \
             AWS's SDK would assume its `role_arn`; to use that role, move the keys to the \
             profile that `source_profile` names"
        );
    });
}

fn role(profile: &dyn Fn(&str) -> Option<String>) -> Option<Role> {
    Some(Role {
        arn: profile("role_arn")?,
        session_name: profile("role_session_name"),
        external_id: profile("external_id"),
    })
}

fn keys([id, secret, token]: [Option<String>; 3]) -> Option<Source> {
    Some(Source::Keys {
        id: id?,
        secret: secret?,
        token,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn describe(source: &Source) -> String {
        match source {
            Source::Keys { id, secret, .. } => format!("{id}{secret}"),
            Source::Profile(keys) => keys.current().into_iter().flatten().collect(),
            Source::AssumedRole(source, role) => format!("{} as {}", describe(source), role.arn),
            Source::WebIdentity { role, .. } => role.arn.clone(),
            Source::Container { url, .. } | Source::Instance { url } => url.clone(),
        }
    }

    fn found(config: &Config, variables: &[(&str, &str)]) -> Result<String> {
        let variable = |name: &str| {
            variables
                .iter()
                .find(|it| it.0 == name)
                .map(|it| it.1.to_owned())
        };
        Ok(describe(&resolve(config, &variable)?.unwrap()))
    }

    fn profiles() -> tempfile::NamedTempFile {
        let text = "[default]\naws_access_key_id=x\n[b]\r\naws_access_key_id = e # old\r\naws_secret_access_key=f\r\n\
                    [profile one]\nrole_arn=1\nsource_profile=b\n[profile two]\nrole_arn=2\nsource_profile=one\n\
                    [circle]\nrole_arn=3\nsource_profile=circle\n[person]\nsso_session=s\n";
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        file
    }

    #[test]
    fn the_default_chain_takes_the_first_source_that_is_configured() {
        let file = profiles();
        let variables = [
            ("AWS_SHARED_CREDENTIALS_FILE", file.path().to_str().unwrap()),
            (INSTANCE_ENDPOINT, "machine"),
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI", "container"),
            ("AWS_WEB_IDENTITY_TOKEN_FILE", "token"),
            ("AWS_ROLE_ARN", "pod"),
            ("AWS_PROFILE", "b"),
            ("AWS_ACCESS_KEY_ID", "c"),
            ("AWS_SECRET_ACCESS_KEY", "d"),
        ];

        for (count, expected) in [
            (2, "machine"),
            (3, "container"),
            (5, "pod"),
            (6, "ef"),
            (8, "cd"),
        ] {
            assert_eq!(
                found(&Config::default(), &variables[..count]).unwrap(),
                expected
            );
        }

        let given = Config {
            keys: [Some("a".to_owned()), Some("b".to_owned()), None],
            ..Config::default()
        };
        assert_eq!(found(&given, &variables).unwrap(), "ab");
    }

    #[test]
    fn a_profile_assumes_its_roles_or_is_an_error() {
        let file = profiles();
        let profile = |name| {
            found(
                &Config::default(),
                &[
                    ("AWS_CONFIG_FILE", file.path().to_str().unwrap()),
                    ("AWS_PROFILE", name),
                ],
            )
        };
        assert_eq!(profile("two").unwrap(), "ef as 1 as 2");
        for name in ["circle", "person", "misspelled"] {
            assert!(profile(name).unwrap_err().to_string().contains(name));
        }
    }

    #[test]
    fn the_role_of_the_machine_is_not_for_other_providers_or_other_servers() {
        use Provider::{Container, Environment, Keys, Profile, WebIdentity};
        let mut config = Config {
            providers: vec![Keys, Environment, Profile, WebIdentity, Container],
            ..Config::default()
        };
        assert!(found(&config, &[]).is_err());
        config.providers.clear();
        assert!(found(&config, &[("AWS_EC2_METADATA_DISABLED", "true")]).is_err());
        for (endpoint, is_used) in [
            ("https://s3.amazonaws.com", true),
            ("https://s3.amazonaws.com.invalid", false),
        ] {
            config.connection.endpoint = Some(endpoint.to_owned());
            assert_eq!(found(&config, &[]).is_ok(), is_used);
        }
    }
}
