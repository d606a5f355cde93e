//! Fetches temporary credentials for AWS, and renews them before they expire.

use super::{Config, Role};
use crate::{
    Environment, Error, ErrorKind, Pending, Result,
    error::element,
    login::{expiry_ms, header_text, json, local_client, read_file, request, send},
};
use object_store::{
    CredentialProvider,
    aws::{AwsAuthorizer, AwsCredential},
    client::HttpRequest,
};
use std::{fmt, sync::Arc};
use transport::{
    http::{Client, Method, url::form_encode},
    oauth::{AccessToken, TokenCache},
};

type Credentials = AccessToken<Arc<AwsCredential>>;

pub(super) enum Source {
    Keys {
        id: String,
        secret: String,
        token: Option<String>,
    },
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
    cache: TokenCache<Arc<AwsCredential>, Error>,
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

    fn fetch<'a>(&'a self, source: &'a Source) -> Pending<'a, Result<Credentials>> {
        Box::pin(async move {
            match source {
                Source::Keys { id, secret, token } => credentials(
                    [Some(id), Some(secret), token.as_ref()].map(|part| part.map(String::as_str)),
                    i64::MAX / 2,
                ),
                Source::WebIdentity { token_file, role } => {
                    let token = read_file(token_file)?;
                    self.assume(
                        role,
                        vec![
                            ("Action", "AssumeRoleWithWebIdentity"),
                            ("WebIdentityToken", &token),
                        ],
                        None,
                    )
                    .await
                }
                Source::AssumedRole(source, role) => {
                    let caller = self.fetch(source).await?.value;
                    let mut fields = vec![("Action", "AssumeRole")];
                    fields.extend(role.external_id.as_deref().map(|id| ("ExternalId", id)));
                    self.assume(role, fields, Some(&caller)).await
                }
                Source::Container {
                    url,
                    token,
                    token_file,
                } => {
                    let mut request = request(&local_client(), Method::GET, url)?;
                    if let Some(token) = token_file
                        .as_deref()
                        .map(read_file)
                        .transpose()?
                        .or_else(|| token.clone())
                    {
                        request = request.header("Authorization", &token);
                    }
                    send(request)
                        .await
                        .and_then(|text| from_json(&text))
                        .map_err(|error| error.within("cannot get the role of the container"))
                }
                Source::Instance { url } => instance(url).await.map_err(|error| {
                    error.within("there are no keys, and the machine gives no role")
                }),
            }
        })
    }

    async fn assume<'a>(
        &self,
        role: &'a Role,
        mut fields: Vec<(&'a str, &'a str)>,
        caller: Option<&AwsCredential>,
    ) -> Result<Credentials> {
        let session = role.session_name.as_deref().unwrap_or("mainstem");
        fields.extend([
            ("Version", "2011-06-15"),
            ("RoleArn", &role.arn),
            ("RoleSessionName", session),
        ]);

        let mut request = request(&self.client, Method::POST, &self.sts_url)?.form(&fields);
        if let Some(caller) = caller {
            let authorizer = AwsAuthorizer::new(caller, "sts", &self.sts_region);
            for (name, value) in sign(
                &authorizer,
                Method::POST,
                &self.sts_url,
                &form_encode(&fields),
            )? {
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

/// Asks the instance metadata service, in its version 2 unless it has only version 1.
async fn instance(url: &str) -> Result<Credentials> {
    let client = local_client();
    let session = request(&client, Method::PUT, &format!("{url}/latest/api/token"))?;
    let token = match send(session.header("X-aws-ec2-metadata-token-ttl-seconds", "60")).await {
        Err(error) if error.kind == ErrorKind::Refused => None,
        token => Some(token?),
    };
    let get = |role: &str| {
        let request = request(
            &client,
            Method::GET,
            &format!("{url}/latest/meta-data/iam/security-credentials/{role}"),
        )?;
        Ok::<_, Error>(token.iter().fold(request, |request, token| {
            request.header("X-aws-ec2-metadata-token", token.trim())
        }))
    };

    let roles = send(get("")?).await?;
    from_json(&send(get(roles.lines().next().unwrap_or_default())?).await?)
}

fn from_json(text: &str) -> Result<Credentials> {
    let body = json(text);
    credentials(
        ["AccessKeyId", "SecretAccessKey", "Token"].map(|name| body[name].as_str()),
        expiry_ms(body["Expiration"].as_str())?,
    )
}

fn credentials([id, secret, token]: [Option<&str>; 3], expires_ms: i64) -> Result<Credentials> {
    let credential = AwsCredential {
        key_id: header_text("AccessKeyId", id)?,
        secret_key: header_text("SecretAccessKey", secret)?,
        token: token
            .map(|token| header_text("SessionToken", Some(token)))
            .transpose()?,
    };
    Ok(AccessToken::until(Arc::new(credential), expires_ms))
}

impl CredentialProvider for Login {
    type Credential = AwsCredential;

    fn get_credential<'a, 'b>(&'a self) -> Pending<'b, object_store::Result<Arc<AwsCredential>>>
    where
        'a: 'b,
        Self: 'b,
    {
        Box::pin(async {
            self.cache
                .get(self.fetch(&self.source))
                .await
                .map_err(Error::into_library)
        })
    }
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login").finish_non_exhaustive()
    }
}
