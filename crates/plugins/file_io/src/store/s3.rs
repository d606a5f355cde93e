//! The settings for S3, or for a server with the same API.

use super::{
    Result, Store,
    objects::{DEFAULT_PART_SIZE, Objects, endpoint},
};
use crate::settings::{flag, refusal, simple_name};
use bucket::{
    ChecksumFallback, Connection,
    aws::{self, Provider, Role},
    process_environment,
};
use connect_api::{
    config_def::{
        Config, Key,
        keys::{optional, secret, text},
    },
    proxy::ProxyKeys,
};
use std::sync::Arc;

/// The providers of Confluent and of Hadoop that assume a role.
const ROLE_PROVIDERS: [&str; 2] = [
    "AwsAssumeRoleCredentialsProvider",
    "AssumedRoleCredentialProvider",
];

/// Whether the worker's variables and its profile of AWS fill in missing settings.
pub const USES_ENVIRONMENT: &str = "mainstem.aws.environment";

/// The names that a connector gives to the settings of [`Settings`].
pub struct Names {
    pub endpoint: &'static str,
    pub region: &'static str,
    pub default_region: &'static str,
    pub keys: [&'static str; 3],
    pub provider: &'static str,
    pub path_style: &'static str,
    /// The ARN of a role, the name of its session, its external id, and the endpoint of STS.
    role: [&'static str; 4],
    proxy: ProxyKeys,
}

pub const CONFLUENT: Names = Names {
    endpoint: "store.url",
    region: "s3.region",
    default_region: "us-west-2",
    keys: [
        "aws.access.key.id",
        "aws.secret.access.key",
        "aws.session.token",
    ],
    provider: "s3.credentials.provider.class",
    path_style: "s3.path.style.access.enabled",
    role: [
        "s3.credentials.provider.sts.role.arn",
        "s3.credentials.provider.sts.role.session.name",
        "s3.credentials.provider.sts.role.external.id",
        "s3.credentials.provider.sts.endpoint",
    ],
    proxy: ProxyKeys {
        address: "s3.proxy.url",
        port: None,
        user: "s3.proxy.user",
        password: "s3.proxy.password",
    },
};

pub const HADOOP: Names = Names {
    endpoint: "policy.fs.fs.s3a.endpoint",
    region: "policy.fs.fs.s3a.endpoint.region",
    default_region: "us-east-1",
    keys: [
        "policy.fs.fs.s3a.access.key",
        "policy.fs.fs.s3a.secret.key",
        "policy.fs.fs.s3a.session.token",
    ],
    provider: "policy.fs.fs.s3a.aws.credentials.provider",
    path_style: "policy.fs.fs.s3a.path.style.access",
    role: [
        "policy.fs.fs.s3a.assumed.role.arn",
        "policy.fs.fs.s3a.assumed.role.session.name",
        "policy.fs.fs.s3a.assumed.role.external.id",
        "policy.fs.fs.s3a.assumed.role.sts.endpoint",
    ],
    proxy: ProxyKeys {
        address: "policy.fs.fs.s3a.proxy.host",
        port: Some("policy.fs.fs.s3a.proxy.port"),
        user: "policy.fs.fs.s3a.proxy.username",
        password: "policy.fs.fs.s3a.proxy.password",
    },
};

pub const ICEBERG: Names = Names {
    endpoint: "iceberg.catalog.s3.endpoint",
    region: "iceberg.catalog.client.region",
    default_region: "us-east-1",
    keys: [
        "iceberg.catalog.s3.access-key-id",
        "iceberg.catalog.s3.secret-access-key",
        "iceberg.catalog.s3.session-token",
    ],
    provider: "iceberg.catalog.client.credentials-provider",
    path_style: "iceberg.catalog.s3.path-style-access",
    role: [
        "iceberg.catalog.client.assume-role.arn",
        "iceberg.catalog.client.assume-role.session-name",
        "iceberg.catalog.client.assume-role.external-id",
        "iceberg.catalog.client.assume-role.sts-endpoint",
    ],
    proxy: ProxyKeys {
        address: "iceberg.catalog.http-client.proxy-endpoint",
        port: None,
        user: "iceberg.catalog.http-client.proxy-username",
        password: "iceberg.catalog.http-client.proxy-password",
    },
};

#[derive(Clone, Default)]
pub struct Settings {
    pub endpoint: Option<String>,
    config: aws::Config,
    /// Takes the place of the login.
    pub signer: Option<Arc<dyn aws::RemoteSigner>>,
    pub part_size: usize,
    pub has_conditional_writes: bool,
    /// Options of the client, by the names that it gives them.
    pub encryption: Vec<(&'static str, String)>,
}

impl Settings {
    pub fn keys(names: &Names) -> Vec<Key> {
        let own = vec![
            optional(
                names.endpoint,
                "URL of a server with the API of S3. Default: `$AWS_ENDPOINT_URL_S3`, \
                 `$AWS_ENDPOINT_URL`, that of the profile, then AWS.",
            ),
            flag(
                USES_ENVIRONMENT,
                true,
                "Whether AWS's variables and profile give the default endpoints, and Iceberg's \
                 default region.",
            ),
            text(
                names.region,
                names.default_region,
                "The region of the bucket.",
            ),
            secret(
                names.keys[0],
                "The access key id. Default: AWS's default chain, which ends with the role of \
                 the pod or the machine.",
            ),
            secret(names.keys[1], "The secret key."),
            secret(names.keys[2], "The session token of temporary keys."),
            optional(
                names.provider,
                "Credentials providers by their Java names, with commas between them. Default: \
                 `DefaultCredentialsProvider`.",
            ),
            optional(
                names.role[0],
                "A role that is assumed with those credentials.",
            ),
            optional(
                names.role[1],
                "The name of the role's session. Default: `mainstem`.",
            ),
            optional(names.role[2], "The external id that the role demands."),
            optional(
                names.role[3],
                "URL of the Security Token Service. Default: `$AWS_ENDPOINT_URL_STS`, then that \
                 of the region.",
            ),
            flag(
                names.path_style,
                true,
                "Whether the bucket is part of the path, and not of the host name.",
            ),
        ];
        [own, names.proxy.keys()].concat()
    }

    pub fn new(config: &Config, names: &Names) -> connect_api::Result<Self> {
        let keys = names
            .keys
            .map(|key| config.non_empty_secret(key).map(str::to_owned));
        if keys[0].is_some() != keys[1].is_some() {
            return Err(refusal(
                names.keys[0],
                format!("and {} must be given together", names.keys[1]),
            ));
        }

        let classes = config
            .non_empty_string(names.provider)
            .unwrap_or("DefaultCredentialsProvider");
        let unknown = || {
            refusal(
                names.provider,
                format!(
                    "is {classes}, which is not available; give keys, or name providers of AWS's \
                     SDK"
                ),
            )
        };

        let providers = classes
            .split(',')
            .map(provider)
            .collect::<Option<Vec<_>>>()
            .ok_or_else(unknown)?;
        if keys[0].is_some()
            && !providers
                .iter()
                .any(|it| matches!(it, Provider::Keys | Provider::DefaultChain))
        {
            return Err(refusal(
                names.provider,
                format!("would not use {}; remove one of them", names.keys[0]),
            ));
        }

        let [arn, session_name, external_id, _] = names
            .role
            .map(|key| config.non_empty_string(key).map(str::to_owned));
        if arn.is_none() && ROLE_PROVIDERS.iter().any(|class| classes.contains(class)) {
            return Err(refusal(
                names.provider,
                format!("assumes a role; name it in {}", names.role[0]),
            ));
        }

        if arn.is_none() && (session_name.is_some() || external_id.is_some()) {
            return Err(refusal(
                names.role[0],
                "is missing beside the other settings of the role",
            ));
        }

        Ok(Self {
            endpoint: endpoint(config, &[names.endpoint])?
                .or_else(|| default_endpoint(config, "s3")),
            config: aws::Config {
                connection: Connection {
                    endpoint: None,
                    proxy: names.proxy.read(config)?,
                },
                region: config
                    .non_empty_string(names.region)
                    .unwrap_or(names.default_region)
                    .to_owned(),
                has_bucket_in_host: !config.boolean(names.path_style),
                keys,
                providers,
                role: arn.map(|arn| Role {
                    arn,
                    session_name,
                    external_id,
                }),
                sts_endpoint: endpoint(config, &[names.role[3]])?,
                encryption: Vec::new(),
            },
            signer: None,
            part_size: DEFAULT_PART_SIZE,
            has_conditional_writes: true,
            encryption: Vec::new(),
        })
    }

    pub fn config(&self) -> aws::Config {
        let mut config = aws::Config {
            encryption: self.encryption.clone(),
            ..self.config.clone()
        };
        config.connection.endpoint.clone_from(&self.endpoint);
        config
    }

    pub(super) fn connect(&self, name: &str) -> Result<Arc<dyn Store>> {
        let open = |config: &aws::Config| match &self.signer {
            Some(signer) => config.open_with_signer(name, signer.clone()),
            None => config.open(name, &process_environment),
        };
        let mut config = self.config();
        let mut store = Objects::new(open(&config)?, self.part_size);

        config
            .encryption
            .push(("aws_checksum_algorithm", "sha256".to_owned()));
        store.checksums = Some(Arc::new(ChecksumFallback::new(open(&config)?)));
        store.has_conditional_writes = self.has_conditional_writes;
        Ok(Arc::new(store))
    }
}

/// Returns the URL of a service of AWS for a connector that names none, unless that is AWS's own.
pub fn default_endpoint(config: &Config, service: &str) -> Option<String> {
    if !config.boolean(USES_ENVIRONMENT) {
        return None;
    }
    aws::configured_endpoint(service, &process_environment)
}

/// Takes the name of a class of AWS's SDKs, of Confluent or of Hadoop.
fn provider(class: &str) -> Option<Provider> {
    Some(match simple_name(class.trim()) {
        "DefaultAWSCredentialsProviderChain" | "DefaultCredentialsProvider" => {
            Provider::DefaultChain
        }
        class if ROLE_PROVIDERS.contains(&class) => Provider::DefaultChain,
        "SimpleAWSCredentialsProvider" | "TemporaryAWSCredentialsProvider" => Provider::Keys,
        "EnvironmentVariableCredentialsProvider" => Provider::Environment,
        "ProfileCredentialsProvider" => Provider::Profile,
        "AnonymousAWSCredentialsProvider" | "AnonymousCredentialsProvider" => Provider::Anonymous,
        "WebIdentityTokenCredentialsProvider" | "WebIdentityTokenFileCredentialsProvider" => {
            Provider::WebIdentity
        }
        "ContainerCredentialsProvider" => Provider::Container,
        "InstanceProfileCredentialsProvider" | "IAMInstanceCredentialsProvider" => {
            Provider::Instance
        }
        _ => return None,
    })
}
