//! The kinds of Google's credentials, and how each becomes an access token.
//!
//! Sources: RFC 7523 (service accounts), RFC 8693 (workload identity federation).

use crate::{
    Error, ErrorKind, Pending, Result,
    login::{expiry_ms, header_text, json, local_client, read_file, request, send},
};
use serde_json::Value;
use std::time::Duration;
use transport::{
    http::{Client, Method, Request, url::percent_encode},
    jwt::{KeyError, SigningKey},
    oauth::{AccessToken, now_ms},
};

/// Google allows one hour, by its own clock. The rest is for a clock here that is ahead.
const ASSERTION_LIFETIME: Duration = Duration::from_secs(55 * 60);
const IMPERSONATION_SCOPE: &str = "https://www.googleapis.com/auth/cloud-platform";

pub(super) enum Source {
    ServiceAccount {
        email: String,
        key: Box<SigningKey>,
        token_url: String,
    },
    User {
        client_id: String,
        client_secret: String,
        refresh_token: String,
        token_url: String,
    },
    /// A token of another issuer is exchanged. `subject` says where it is.
    Federation {
        audience: String,
        token_type: String,
        subject: Value,
        token_url: String,
    },
    Impersonation {
        caller: Box<Source>,
        delegates: Value,
        url: String,
    },
    /// The service account of a machine, or of a pod with workload identity.
    Metadata { host: String },
    /// An access token that somebody else has fetched.
    Token(String),
}

impl Source {
    pub(super) fn parse(file: &Value) -> Result<Self> {
        let field = |name: &str| {
            let missing = || {
                Error::refused(format!(
                    "it has no `{name}`; it must be a file of credentials in JSON, such as the \
                     key of a service account"
                ))
            };
            file[name].as_str().map(str::to_owned).ok_or_else(missing)
        };

        let source = match file["type"].as_str().unwrap_or("service_account") {
            "service_account" => Self::ServiceAccount {
                key: Box::new(SigningKey::parse(&field("private_key")?, None).map_err(bad_key)?),
                email: field("client_email")?,
                token_url: field("token_uri")?,
            },
            "authorized_user" => Self::User {
                client_id: field("client_id")?,
                client_secret: field("client_secret")?,
                refresh_token: field("refresh_token")?,
                token_url: file["token_uri"]
                    .as_str()
                    .unwrap_or("https://oauth2.googleapis.com/token")
                    .to_owned(),
            },
            "external_account" => {
                let subject = file["credential_source"].clone();
                if !subject["environment_id"].is_null()
                    || !subject["file"].is_string() && !subject["url"].is_string()
                {
                    return Err(Error::refused(
                        "its `credential_source` is not supported; use a token in a `file` or at \
                         a `url`",
                    ));
                }
                Self::Federation {
                    audience: field("audience")?,
                    token_type: field("subject_token_type")?,
                    subject,
                    token_url: field("token_url")?,
                }
            }
            "impersonated_service_account" => {
                field("service_account_impersonation_url")?;
                Self::parse(&file["source_credentials"])?
            }
            other => {
                return Err(Error::refused(format!(
                    "its type `{other}` is not supported; use a service account or workload \
                     identity"
                )));
            }
        };
        Ok(match field("service_account_impersonation_url") {
            Ok(url) => Self::Impersonation {
                caller: Box::new(source),
                delegates: file["delegates"].clone(),
                url,
            },
            Err(_) => source,
        })
    }

    pub(super) fn urls(&self) -> Vec<String> {
        match self {
            Self::ServiceAccount { token_url, .. } | Self::User { token_url, .. } => {
                vec![token_url.clone()]
            }
            Self::Federation {
                token_url, subject, ..
            } => subject["url"]
                .as_str()
                .into_iter()
                .chain([token_url.as_str()])
                .map(str::to_owned)
                .collect(),
            Self::Impersonation { caller, url, .. } => [caller.urls(), vec![url.clone()]].concat(),
            Self::Metadata { .. } | Self::Token(_) => Vec::new(),
        }
    }

    pub(super) fn token_file(&self) -> Option<String> {
        match self {
            Self::Federation { subject, .. } => subject["file"].as_str().map(str::to_owned),
            Self::Impersonation { caller, .. } => caller.token_file(),
            _ => None,
        }
    }

    pub(super) fn is_federated(&self) -> bool {
        match self {
            Self::Impersonation { caller, .. } => caller.is_federated(),
            source => matches!(source, Self::Federation { .. }),
        }
    }

    pub(super) fn fetch<'a>(
        &'a self,
        client: &'a Client,
        scopes: &'a str,
    ) -> Pending<'a, Result<AccessToken>> {
        Box::pin(async move {
            if let Self::Token(token) = self {
                let assumed_expiry_ms = now_ms().saturating_add(3_600_000);
                return Ok(AccessToken::until(token.clone(), assumed_expiry_ms));
            }

            let request = self.token_request(client, scopes).await?;
            let body = json(&send(request).await.map_err(|error| self.explain(error))?);

            if let Self::Impersonation { .. } = self {
                return Ok(AccessToken::until(
                    header_text("accessToken", body["accessToken"].as_str())?,
                    expiry_ms(body["expireTime"].as_str())?,
                ));
            }

            let token = AccessToken::read(&body, "access_token", now_ms())
                .map_err(|error| Error::refused(error.to_string()))?;
            header_text("access_token", Some(&token.value))?;
            Ok(token)
        })
    }

    async fn token_request(&self, client: &Client, scopes: &str) -> Result<Request> {
        let post = |url: &str| request(client, Method::POST, url);
        Ok(match self {
            Self::ServiceAccount {
                email,
                key,
                token_url,
            } => {
                let claims = serde_json::json!({"iss": email, "scope": scopes, "aud": token_url});
                let assertion = key.sign(claims, ASSERTION_LIFETIME).map_err(bad_key)?;
                post(token_url)?.form(&[
                    ("grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer"),
                    ("assertion", &assertion),
                ])
            }
            Self::User {
                client_id,
                client_secret,
                refresh_token,
                token_url,
            } => post(token_url)?.form(&[
                ("grant_type", "refresh_token"),
                ("client_id", client_id),
                ("client_secret", client_secret),
                ("refresh_token", refresh_token),
            ]),
            Self::Federation {
                audience,
                token_type,
                subject,
                token_url,
            } => {
                let token = subject_token(subject)
                    .await
                    .map_err(|error| self.explain(error))?;
                post(token_url)?.form(&[
                    (
                        "grant_type",
                        "urn:ietf:params:oauth:grant-type:token-exchange",
                    ),
                    ("audience", audience),
                    ("scope", scopes),
                    (
                        "requested_token_type",
                        "urn:ietf:params:oauth:token-type:access_token",
                    ),
                    ("subject_token", &token),
                    ("subject_token_type", token_type),
                ])
            }
            Self::Impersonation {
                caller,
                delegates,
                url,
            } => {
                let token = caller.fetch(client, IMPERSONATION_SCOPE).await?.value;
                let scopes: Vec<_> = scopes.split(' ').collect();
                let body = serde_json::json!({"delegates": delegates, "scope": scopes, "lifetime": "3600s"});
                post(url)?
                    .header("Authorization", &format!("Bearer {token}"))
                    .json(body.to_string())
            }
            Self::Metadata { host } => {
                let scopes = percent_encode(&scopes.replace(' ', ","));
                let url = format!(
                    "http://{host}/computeMetadata/v1/instance/service-accounts/\
                     default/token?scopes={scopes}"
                );
                request(&local_client(), Method::GET, &url)?.header("Metadata-Flavor", "Google")
            }
            Self::Token(_) => return Err(Error::refused("an access token cannot be renewed")),
        })
    }

    fn explain(&self, error: Error) -> Error {
        match self {
            Self::Metadata { .. } => error.within(
                "there is no file of credentials, and the machine gives no service account",
            ),
            _ if error.kind == ErrorKind::Unavailable => {
                error.within("Google's login is unavailable")
            }
            Self::ServiceAccount { email, .. } => Error::refused(format!(
                "it has a key of {email} that Google refuses: {error}; check the key and this \
                 machine's clock"
            )),
            Self::Federation { .. } => error.within("cannot log in with the `credential_source`"),
            _ => error.within("Google refuses the login"),
        }
    }
}

/// Reads the other issuer's token. The URL and the headers are sent as they are written.
async fn subject_token(subject: &Value) -> Result<String> {
    let text = if let Some(path) = subject["file"].as_str() {
        read_file(path)?
    } else {
        let mut request = request(
            &local_client().with_proxy(),
            Method::GET,
            subject["url"].as_str().unwrap_or_default(),
        )?;
        for (name, value) in subject["headers"].as_object().into_iter().flatten() {
            request = request.header(name, value.as_str().unwrap_or_default());
        }
        send(request).await?
    };

    match subject["format"]["subject_token_field_name"].as_str() {
        Some(name) if subject["format"]["type"] == "json" => {
            header_text(name, json(&text)[name].as_str())
        }
        _ => Ok(text.trim().to_owned()),
    }
}

fn bad_key(error: KeyError) -> Error {
    Error::refused(format!("it has a `private_key` that {error}"))
}
