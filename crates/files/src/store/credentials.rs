//! Finds the credentials for S3. A metadata service is asked only if a setting names its provider.

use crate::settings::simple_name;
use object_store::aws::AmazonS3ConfigKey as Key;
use std::fs;

/// Where the credentials come from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Provider {
    /// The settings, the environment, then the profile file.
    #[default]
    Keys,
    Environment,
    Profile,
    Anonymous,
    WebIdentity,
    Container,
    Instance,
}

impl Provider {
    /// Takes the name of a class of AWS's SDKs or of Hadoop.
    pub(super) fn parse(class: &str) -> Option<Self> {
        Some(match simple_name(class) {
            _ if class.contains(',') => return None,
            "DefaultAWSCredentialsProviderChain"
            | "DefaultCredentialsProvider"
            | "SimpleAWSCredentialsProvider"
            | "TemporaryAWSCredentialsProvider" => Self::Keys,
            "EnvironmentVariableCredentialsProvider" => Self::Environment,
            "ProfileCredentialsProvider" => Self::Profile,
            "AnonymousAWSCredentialsProvider" | "AnonymousCredentialsProvider" => Self::Anonymous,
            "WebIdentityTokenCredentialsProvider" | "WebIdentityTokenFileCredentialsProvider" => {
                Self::WebIdentity
            }
            "ContainerCredentialsProvider" => Self::Container,
            "InstanceProfileCredentialsProvider" | "IAMInstanceCredentialsProvider" => Self::Instance,
            _ => return None,
        })
    }
}

/// An access key id, its secret key and a session token.
pub(super) type Keys = [Option<String>; 3];
type Options = Vec<(Key, String)>;
type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Returns the options of the client. Without any, it asks the instance's metadata service.
pub(super) fn resolve(
    provider: Provider,
    given: &Keys,
    variable: Environment<'_>,
) -> Result<Options, &'static str> {
    let environment =
        || options(["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"].map(variable));
    let all = |pairs: &[(Key, &str)]| -> Option<Options> {
        pairs.iter().map(|(key, name)| Some((*key, variable(name)?))).collect()
    };
    match provider {
        Provider::Keys => options(given.clone()).or_else(environment).or_else(|| profile(variable)).ok_or(
            "there are no keys in the settings, in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or in ~/.aws/credentials; \
             for the role of the machine, name InstanceProfileCredentialsProvider, ContainerCredentialsProvider or \
             WebIdentityTokenCredentialsProvider as the credentials provider",
        ),
        Provider::Environment => environment().ok_or("AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are not set"),
        Provider::Profile => profile(variable).ok_or("~/.aws/credentials has no keys for the profile"),
        Provider::Anonymous => Ok(vec![
            (Key::SkipSignature, "true".to_owned()),
            (Key::AccessKeyId, String::new()),
            (Key::SecretAccessKey, String::new()),
        ]),
        Provider::WebIdentity => {
            all(&[(Key::WebIdentityTokenFile, "AWS_WEB_IDENTITY_TOKEN_FILE"), (Key::RoleArn, "AWS_ROLE_ARN")])
                .ok_or("AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN are not set")
        }
        Provider::Container => all(&[(Key::ContainerCredentialsRelativeUri, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")])
            .or_else(|| {
                all(&[
                    (Key::ContainerCredentialsFullUri, "AWS_CONTAINER_CREDENTIALS_FULL_URI"),
                    (Key::ContainerAuthorizationTokenFile, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
                ])
            })
            .ok_or("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI is not set, nor are the full URI and its token file"),
        Provider::Instance => Ok(Vec::new()),
    }
}

fn options([id, secret, token]: Keys) -> Option<Options> {
    let mut options = vec![(Key::AccessKeyId, id?), (Key::SecretAccessKey, secret?)];
    options.extend(token.map(|token| (Key::Token, token)));
    Some(options)
}

fn profile(variable: Environment<'_>) -> Option<Options> {
    let path = variable("AWS_SHARED_CREDENTIALS_FILE")
        .or_else(|| Some(variable(host::machine::HOME_VARIABLE)? + "/.aws/credentials"))?;
    let file = fs::read_to_string(path).ok()?;
    let heading = format!("[{}]", variable("AWS_PROFILE").as_deref().unwrap_or("default"));
    let lines = file.trim_start_matches('\u{feff}').lines().map(str::trim);
    let section = lines.skip_while(|line| *line != heading).skip(1).take_while(|line| !line.starts_with('['));
    let pairs: Vec<_> = section.filter_map(|line| line.split_once('=')).collect();
    let value = |name: &str| {
        let (_, value) = pairs.iter().find(|(key, _)| key.trim().eq_ignore_ascii_case(name))?;
        Some(value.trim().to_owned())
    };
    options(["aws_access_key_id", "aws_secret_access_key", "aws_session_token"].map(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(provider: Provider, given: &Keys, variables: &[(&str, &str)]) -> Option<String> {
        let variable = |name: &str| variables.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
        Some(resolve(provider, given, &variable).ok()?.into_iter().map(|(_, value)| value).collect())
    }

    #[test]
    fn keys_come_from_the_settings_then_the_environment_then_the_profile() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text =
            "[default]\naws_access_key_id=x\n[b]\r\naws_access_key_id = e\r\naws_secret_access_key=f\r\n";
        fs::write(&file, text).unwrap();
        let variables = [
            ("AWS_SHARED_CREDENTIALS_FILE", file.path().to_str().unwrap()),
            ("AWS_PROFILE", "b"),
            ("AWS_ACCESS_KEY_ID", "c"),
            ("AWS_SECRET_ACCESS_KEY", "d"),
        ];
        let given = [Some("a".to_owned()), Some("b".to_owned()), None];
        assert_eq!(values(Provider::Keys, &given, &variables).unwrap(), "ab");
        assert_eq!(values(Provider::Keys, &Keys::default(), &variables).unwrap(), "cd");
        assert_eq!(values(Provider::Keys, &Keys::default(), &variables[..2]).unwrap(), "ef");
        assert_eq!(values(Provider::Keys, &Keys::default(), &variables[..1]), None);
    }

    #[test]
    fn missing_credentials_are_an_error_and_never_the_role_of_the_instance() {
        use Provider::{Container, Environment, Profile, WebIdentity};
        for provider in [Provider::Keys, Environment, Profile, WebIdentity, Container] {
            assert_eq!(values(provider, &Keys::default(), &[]), None, "{provider:?}");
        }
    }
}
