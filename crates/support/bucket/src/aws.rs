//! Buckets of S3, or of a server with the same API.

mod chain;
mod environment;
mod profile_keys;
mod profiles;
mod remote;
mod signer;
mod source;

pub use environment::{configured_endpoint, configured_region};
pub use remote::{RemoteSigner, RequestHead};
pub use signer::Signer;

use crate::{
    Bucket, Connection, Environment, Error, Pending, Result, Usage, connection::retry, listing,
    objects::Backend,
};
use object_store::aws::AmazonS3Builder;
use std::{fmt, sync::Arc};

/// How to reach a bucket.
#[derive(Clone, Default)]
pub struct Config {
    /// The server.
    pub connection: Connection,
    /// The region of the bucket.
    pub region: String,
    /// Whether the bucket is part of the host name, and not of the path.
    pub has_bucket_in_host: bool,
    /// An access key id, its secret key and a session token.
    pub keys: [Option<String>; 3],
    /// Where credentials are looked for, in this order. Default: [`Provider::DefaultChain`].
    pub providers: Vec<Provider>,
    /// A role that is assumed with those credentials.
    pub role: Option<Role>,
    /// The URL of the Security Token Service. Default: `AWS_ENDPOINT_URL_STS`, then the one of the
    /// region.
    pub sts_endpoint: Option<String>,
    /// Options for encryption, by the names that the crate `object_store` gives them.
    pub encryption: Vec<(&'static str, String)>,
}

/// A place with credentials.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Provider {
    /// `Keys`, `WebIdentity`, `Container`, then `Instance`.
    DefaultChain,
    /// [`Config::keys`], `Environment`, then `Profile`.
    Keys,
    /// `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`.
    Environment,
    /// `~/.aws/credentials` and `~/.aws/config`.
    Profile,
    /// The role of a service account in Kubernetes.
    WebIdentity,
    /// The role of a task in ECS, or of a pod with EKS Pod Identity.
    Container,
    /// The role of the machine.
    Instance,
    /// Requests are not signed.
    Anonymous,
}

/// A role of IAM.
#[derive(Clone, Debug)]
pub struct Role {
    /// Its ARN.
    pub arn: String,
    /// The name under which CloudTrail shows the session.
    pub session_name: Option<String>,
    /// The id that the role's trust policy demands.
    pub external_id: Option<String>,
}

impl Config {
    /// Creates the client of a bucket. It sends no request yet.
    pub fn open(&self, name: &str, environment: Environment<'_>) -> Result<Bucket> {
        Bucket::new(
            format!("s3://{name}"),
            self.backend(name, environment, None),
        )
    }

    /// Like [`Config::open`], with a signer in place of the login.
    pub fn open_with_signer(&self, name: &str, signer: Arc<dyn RemoteSigner>) -> Result<Bucket> {
        let anonymous = Self {
            providers: vec![Provider::Anonymous],
            role: None,
            ..self.clone()
        };
        let backend = anonymous.backend(name, &|_| None, Some(signer));
        Bucket::new(format!("s3://{name}"), backend)
    }

    /// Returns whether there are credentials. Only the machine's metadata service knows whether it
    /// has a role, so that is asked if the chain ends there.
    pub fn has_login(&self, environment: Environment<'_>) -> Pending<'static, bool> {
        match chain::resolve(self, environment).ok().flatten() {
            Some(machine @ source::Source::Instance { .. }) => {
                let login = source::Login::new(machine, self, environment);
                Box::pin(async move { login.current().await.is_ok() })
            }
            other => Box::pin(std::future::ready(other.is_some())),
        }
    }

    /// Returns what this configuration uses of the machine.
    pub fn usage(&self, name: &str) -> Usage {
        let url = self
            .connection
            .endpoint
            .clone()
            .unwrap_or_else(|| format!("https://s3.{}.amazonaws.com", self.region));
        let urls = [self.bucket_url(&url, name)]
            .into_iter()
            .chain(self.sts_endpoint.clone())
            .collect();
        let has_own_login = match self.providers.first() {
            None | Some(Provider::DefaultChain | Provider::Keys) => {
                self.keys[..2].iter().all(Option::is_some)
            }
            Some(provider) => *provider == Provider::Anonymous,
        };
        let mut roles = Vec::new();

        if !has_own_login {
            roles.extend(self.role.as_ref().map(|role| role.arn.clone()));
            // Another STS would see the machine's own token.
            if self.role.is_none() || self.sts_endpoint.is_some() {
                roles.push("aws".to_owned());
            }
        }

        Usage {
            urls,
            roles,
            files: Vec::new(),
        }
    }

    fn bucket_url(&self, endpoint: &str, name: &str) -> String {
        let host = if self.has_bucket_in_host {
            format!("://{name}.")
        } else {
            "://".to_owned()
        };
        endpoint.replacen("://", &host, 1)
    }

    fn backend(
        &self,
        name: &str,
        environment: Environment<'_>,
        signer: Option<Arc<dyn RemoteSigner>>,
    ) -> Result<Arc<dyn Backend>> {
        let refused = |error: object_store::Error| Error::refused(error.to_string());
        if !self
            .region
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
        {
            return Err(Error::refused(format!(
                "{:?} is no name of a region",
                self.region
            )));
        }

        let mut builder = AmazonS3Builder::new()
            .with_client_options(self.connection.options(name)?)
            .with_http_connector(listing::Connector)
            .with_bucket_name(name)
            .with_region(&self.region)
            .with_virtual_hosted_style_request(self.has_bucket_in_host)
            .with_disable_bulk_delete(true)
            .with_retry(retry());
        builder = match chain::resolve(self, environment)? {
            Some(source) => {
                builder.with_credentials(Arc::new(source::Login::new(source, self, environment)))
            }
            None => builder
                .with_skip_signature(true)
                .with_access_key_id("")
                .with_secret_access_key(""),
        };

        if let Some(signer) = signer {
            builder = builder.with_http_connector(remote::Connector(signer));
        }
        if let Some(url) = &self.connection.endpoint {
            builder = builder.with_endpoint(self.bucket_url(url, name));
        }
        for (key, value) in &self.encryption {
            builder = builder.with_config(key.parse().map_err(refused)?, value);
        }
        Ok(Arc::new(builder.build().map_err(refused)?))
    }
}

impl fmt::Debug for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Config")
            .field("connection", &self.connection)
            .finish_non_exhaustive()
    }
}
