//! Fetches temporary credentials for AWS, and renews them before they expire.

use super::{Config, Role, profile_keys::ProfileKeys};
use crate::{
    Environment, Error, Pending, Result,
    error::element,
    login::{expiry_ms, header_text, local_client, read_file, request, send},
    providers::ProviderHost,
};
use object_store::{
    CredentialProvider,
    aws::{AwsAuthorizer, AwsCredential},
    client::HttpRequest,
};
use reqsign_aws_v4::{ECSCredentialProvider, IMDSv2CredentialProvider};
use reqsign_core::ProvideCredential;
use std::{fmt, sync::Arc};
use transport::{
    http::{Client, Method, url::form_encode},
    oauth::{AccessToken, TokenCache},
};

const SESSION_NAME: &str = "mainstem";
const NEVER_MS: i64 = i64::MAX / 2;

#[derive(Clone)]
pub(super) struct Credentials {
    pub(super) keys: Arc<AwsCredential>,
    pub(super) expires_ms: i64,
}

pub(super) enum Source {
    Keys {
        id: String,
        secret: String,
        token: Option<String>,
    },
    Profile(ProfileKeys),
    WebIdentity {
        token_file: String,
        role: Role,
    },
    Container {
        url: String,
        token: Option<String>,
        token_file: Option<String>,
    },
    Instance {
        url: String,
    },
    AssumedRole(Box<Source>, Role),
}

pub(super) struct Login {
    source: Source,
    client: Client,
    sts_url: String,
    sts_region: String,
    cache: TokenCache<Credentials, Error>,
}

impl Login {
    pub(super) fn new(source: Source, config: &Config, variable: Environment<'_>) -> Self {
        let region = &config.region;
        let regional = || {
            format!(
                "https://sts.{region}.amazonaws.com{}",
                if region.starts_with("cn-") { ".cn" } else { "" }
            )
        };
        let named = config
            .sts_endpoint
            .clone()
            .or_else(|| variable("AWS_ENDPOINT_URL_STS"))
            .or_else(|| variable("AWS_ENDPOINT_URL"));
        let sts_url = named.unwrap_or_else(regional);

        // The signature names the region of the service, which need not be that of the bucket.
        let sts_region = match sts_url.split_once(".amazonaws.com") {
            Some((host, _)) => host
                .trim_end_matches(".vpce")
                .rsplit_once('.')
                .map_or("us-east-1", |(_, region)| region),
            None => region,
        };
        Self {
            source,
            client: config.connection.login_client(),
            sts_region: sts_region.to_owned(),
            sts_url,
            cache: TokenCache::default(),
        }
    }

    /// Returns credentials that are valid now.
    pub(super) async fn current(&self) -> Result<Credentials> {
        // These keys do not say when they expire, so the cache would keep them for ever.
        if let Source::Profile(_) = self.source {
            return self.fetch(&self.source).await;
        }

        let fetch = async {
            let credentials = self.fetch(&self.source).await?;
            let expires_ms = credentials.expires_ms;
            Ok(AccessToken::until(credentials, expires_ms))
        };
        self.cache.get(Box::pin(fetch)).await
    }

    fn fetch<'a>(&'a self, source: &'a Source) -> Pending<'a, Result<Credentials>> {
        Box::pin(async move {
            match source {
                Source::Keys { id, secret, token } => credentials(
                    [Some(id), Some(secret), token.as_ref()].map(|part| part.map(String::as_str)),
                    NEVER_MS,
                ),
                Source::Profile(keys) => {
                    credentials(keys.current().each_ref().map(Option::as_deref), NEVER_MS)
                }
                Source::WebIdentity { token_file, role } => {
                    let token = read_file(token_file)?;
                    let fields = vec![
                        ("Action", "AssumeRoleWithWebIdentity"),
                        ("WebIdentityToken", &token),
                    ];
                    self.assume(role, fields, None).await
                }
                Source::AssumedRole(source, role) => {
                    let caller = self.fetch(source).await?.keys;
                    let mut fields = vec![("Action", "AssumeRole")];
                    fields.extend(role.external_id.as_deref().map(|id| ("ExternalId", id)));
                    self.assume(role, fields, Some(&caller)).await
                }
                Source::Container {
                    url,
                    token,
                    token_file,
                } => {
                    let provider = ECSCredentialProvider::new().with_endpoint(url);
                    let provider = match (token_file, token) {
                        (Some(file), _) => provider.with_auth_token_file(file),
                        (None, Some(token)) => provider.with_auth_token(token),
                        (None, None) => provider,
                    };
                    self.ask(provider, "cannot get the role of the container")
                        .await
                }
                Source::Instance { url } => {
                    let provider = IMDSv2CredentialProvider::new()
                        .with_endpoint(url)
                        .with_imdsv1_fallback();
                    self.ask(provider, "there are no keys, and the machine gives no role")
                        .await
                }
            }
        })
    }

    async fn ask(
        &self,
        provider: impl ProvideCredential<Credential = reqsign_aws_v4::Credential>,
        failure: &str,
    ) -> Result<Credentials> {
        let host = ProviderHost::new(local_client());
        let found = host
            .run(provider)
            .await
            .map_err(|error| error.within(failure))?;
        credentials(
            [
                Some(found.access_key_id.as_str()),
                Some(found.secret_access_key.as_str()),
                found
                    .session_token
                    .as_deref()
                    .filter(|token| !token.is_empty()),
            ],
            found
                .expires_in
                .map_or(NEVER_MS, |time| time.as_second() * 1000),
        )
    }

    /// The library's providers refuse an ARN without an account of AWS, as other stores have them,
    /// and add a slash to the path of the endpoint.
    async fn assume<'a>(
        &self,
        role: &'a Role,
        mut fields: Vec<(&'a str, &'a str)>,
        caller: Option<&AwsCredential>,
    ) -> Result<Credentials> {
        let session = role.session_name.as_deref().unwrap_or(SESSION_NAME);
        fields.extend([
            ("Version", "2011-06-15"),
            ("RoleArn", role.arn.as_str()),
            ("RoleSessionName", session),
        ]);

        let mut request = request(&self.client, Method::POST, &self.sts_url)?.form(&fields);
        if let Some(caller) = caller {
            let authorizer = AwsAuthorizer::new(caller, "sts", &self.sts_region);
            let body = form_encode(&fields);
            for (name, value) in sign(&authorizer, Method::POST, &self.sts_url, &body)? {
                request = request.header(&name, &value);
            }
        }

        let read = |xml: String| {
            let parts =
                ["AccessKeyId", "SecretAccessKey", "SessionToken"].map(|name| element(&xml, name));
            credentials(parts, expiry_ms(element(&xml, "Expiration"))?)
        };
        send(request)
            .await
            .and_then(read)
            .map_err(|error| error.within(&format!("cannot assume the role {}", role.arn)))
    }
}

/// Returns the headers that sign a request.
pub(super) fn sign(
    authorizer: &AwsAuthorizer<'_>,
    method: Method,
    url: &str,
    body: &str,
) -> Result<Vec<(String, String)>> {
    let mut request = HttpRequest::new(body.to_owned().into());
    *request.method_mut() = method;
    *request.uri_mut() = url
        .parse()
        .map_err(|_| Error::refused(format!("`{url}` is no URL")))?;
    authorizer
        .try_authorize(&mut request, None)
        .map_err(|error| Error::of_library(&error))?;
    Ok(request
        .headers()
        .iter()
        .map(|(name, value)| {
            (
                name.to_string(),
                value.to_str().unwrap_or_default().to_owned(),
            )
        })
        .collect())
}

fn credentials([id, secret, token]: [Option<&str>; 3], expires_ms: i64) -> Result<Credentials> {
    let credential = AwsCredential {
        key_id: header_text("AccessKeyId", id)?,
        secret_key: header_text("SecretAccessKey", secret)?,
        token: token
            .map(|token| header_text("SessionToken", Some(token)))
            .transpose()?,
    };
    Ok(Credentials {
        keys: Arc::new(credential),
        expires_ms,
    })
}

impl CredentialProvider for Login {
    type Credential = AwsCredential;

    fn get_credential<'a, 'b>(&'a self) -> Pending<'b, object_store::Result<Arc<AwsCredential>>>
    where
        'a: 'b,
        Self: 'b,
    {
        Box::pin(async { Ok(self.current().await.map_err(Error::into_library)?.keys) })
    }
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login").finish_non_exhaustive()
    }
}
