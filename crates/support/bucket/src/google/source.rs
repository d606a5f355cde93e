//! The kinds of Google's credentials, and how each becomes an access token.
//!
//! Sources: RFC 7523 (service accounts), RFC 8693 (workload identity federation).

use crate::{
    Error, ErrorKind, Pending, Result,
    login::{expiry_ms, header_text, json, local_client, request, send},
    providers::ProviderHost,
};
use reqsign_google::{
    ServiceAccount, ServiceAccountTokenCredentialProvider, StaticCredentialProvider,
    VmMetadataCredentialProvider,
};
use serde_json::Value;
use transport::{
    http::{Client, Method, url::percent_encode},
    jwt::SigningKey,
    oauth::{AccessToken, now_ms},
};

const IMPERSONATION_SCOPE: &str = "https://www.googleapis.com/auth/cloud-platform";

pub(super) enum Source {
    ServiceAccount {
        email: String,
        key: String,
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
                key: checked_key(field("private_key")?)?,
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
            Self::Metadata { .. } => Vec::new(),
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
            let Self::Impersonation {
                caller,
                delegates,
                url,
            } = self
            else {
                let token = self.own_token(client, scopes).await;
                return token.map_err(|error| self.explain(error));
            };

            // The library's files of this type can have only a user as their caller.
            let token = caller.fetch(client, IMPERSONATION_SCOPE).await?.value;
            let scopes: Vec<_> = scopes.split(' ').collect();
            let body =
                serde_json::json!({"delegates": delegates, "scope": scopes, "lifetime": "3600s"});
            let request = request(client, Method::POST, url)?
                .header("Authorization", &format!("Bearer {token}"))
                .json(body.to_string());

            let body = json(&send(request).await.map_err(|error| self.explain(error))?);
            Ok(AccessToken::until(
                header_text("accessToken", body["accessToken"].as_str())?,
                expiry_ms(body["expireTime"].as_str())?,
            ))
        })
    }

    /// Logs in without an impersonation.
    async fn own_token(&self, client: &Client, scopes: &str) -> Result<AccessToken> {
        let host = |local| ProviderHost::new(client, local);
        let credential = match self {
            Self::ServiceAccount {
                email,
                key,
                token_url,
            } => {
                let account = ServiceAccount {
                    private_key: key.clone(),
                    client_email: email.clone(),
                };
                let provider = ServiceAccountTokenCredentialProvider::new(account)
                    .with_scope(scopes)
                    .with_token_uri(token_url)
                    .map_err(|error| Error::refused(error.to_string()))?;
                host(local_client()).run(provider).await?
            }
            Self::Federation {
                audience,
                token_type,
                subject,
                token_url,
            } => {
                let file = serde_json::json!({
                    "type": "external_account",
                    "audience": audience,
                    "subject_token_type": token_type,
                    "credential_source": effective_subject(subject),
                    "token_url": token_url,
                });
                let provider = StaticCredentialProvider::new(file.to_string()).with_scope(scopes);
                host(local_client().with_proxy()).run(provider).await?
            }
            Self::Metadata { host: endpoint } => {
                let provider = VmMetadataCredentialProvider::new()
                    .with_endpoint(endpoint)
                    .with_scope(percent_encode(&scopes.replace(' ', ",")));
                host(local_client()).run(provider).await?
            }
            // The library sends JSON, where OAuth demands a form.
            Self::User {
                client_id,
                client_secret,
                refresh_token,
                token_url,
            } => {
                let request = request(client, Method::POST, token_url)?.form(&[
                    ("grant_type", "refresh_token"),
                    ("client_id", client_id),
                    ("client_secret", client_secret),
                    ("refresh_token", refresh_token),
                ]);
                return AccessToken::read(&json(&send(request).await?), "access_token", now_ms())
                    .map_err(|error| Error::refused(error.to_string()));
            }
            Self::Impersonation { .. } => unreachable!("`fetch` impersonates"),
        };

        let token = credential.token.unwrap_or_default();
        let expires_ms = token.expires_at.map(|time| time.as_second() * 1000);
        Ok(AccessToken::until(
            header_text("access_token", Some(&token.access_token))?,
            expires_ms.unwrap_or_else(now_ms),
        ))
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

/// Returns the members of a `credential_source` that count. The library would prefer an empty `url`
/// to a `file`, and refuse an empty `format`.
fn effective_subject(subject: &Value) -> Value {
    let mut effective = if subject["file"].is_string() {
        serde_json::json!({"file": subject["file"]})
    } else {
        serde_json::json!({"url": subject["url"], "headers": subject["headers"]})
    };

    let format = &subject["format"];
    if format["type"] == "json" && format["subject_token_field_name"].is_string() {
        effective["format"] = format.clone();
    }
    effective
}

fn checked_key(pem: String) -> Result<String> {
    SigningKey::parse(&pem, None)
        .map_err(|error| Error::refused(format!("it has a `private_key` that {error}")))?;
    Ok(pem)
}
