//! Requests in the name of a Google service account, whose signed token is exchanged for an access token (RFC 7523).
//!
//! Not here: Google's default credentials. No metadata service is ever asked.

use crate::service::{self, CachedToken, JWT_LIFETIME, refusal};
use connect_api::{Result, config_def::Config};
use serde_json::{Value, json};
use std::{fs::File, io::Read, time::Duration};
use transport::jwt::SigningKey;
use web::{Client, Method, Request, Response, StatusCode, Url};

const PATH: &str = "gcp.firebase.credentials.path";
const JSON: &str = "gcp.firebase.credentials.json";
/// Maximum size of a key file, which has about 2 kB.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// Sends requests to one service.
pub(super) struct Session {
    service: &'static str,
    url: Url,
    client: Client,
    scopes: &'static str,
    /// `None` for an emulator.
    account: Option<ServiceAccount>,
    token: CachedToken,
}

struct ServiceAccount {
    /// The setting that it came from.
    setting: &'static str,
    project: Option<String>,
    email: String,
    key: SigningKey,
    token_uri: String,
}

impl Session {
    pub(super) fn new(
        config: &Config,
        service: &'static str,
        url: Url,
        scopes: &'static str,
    ) -> Result<Self> {
        let account = ServiceAccount::read(config)?;
        if account.is_none() && url.is_https() {
            return Err(refusal(PATH, format!("is missing: {service} needs the key of a service account")));
        }
        Ok(Self {
            service,
            url,
            client: Client::new().with_pool().with_proxy(),
            scopes,
            account,
            token: CachedToken::default(),
        })
    }

    pub(super) fn project(&self) -> Option<&str> {
        self.account.as_ref()?.project.as_deref()
    }

    /// Sends a request. Returns its response, unless that says that the service is away or that the login is refused.
    pub(super) async fn send(&mut self, method: Method, path: &str, body: String) -> Result<Response> {
        let body = bytes::Bytes::from(body);
        let mut is_new = self.token.get().is_none();
        loop {
            let authorization = format!("Bearer {}", self.access_token().await?);
            let request =
                self.client.request(method.clone(), &self.url, path).header("Authorization", &authorization);
            let response = service::send(self.service, request.json(body.clone())).await?;
            match response.status {
                StatusCode::UNAUTHORIZED if !is_new => {
                    self.token.clear();
                    is_new = true;
                }
                StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                    let (service, reason) = (self.service, service::describe(&response));
                    let setting = self.account.as_ref().map_or(PATH, |account| account.setting);
                    let message = format!(
                        "is refused by {service}: {reason}; give the service account the right to write"
                    );
                    return Err(refusal(setting, message));
                }
                _ => return Ok(response),
            }
        }
    }

    async fn access_token(&mut self) -> Result<String> {
        // The emulators give this token all rights.
        let Some(account) = &self.account else { return Ok("owner".to_owned()) };
        if let Some(token) = self.token.get() {
            return Ok(token);
        }
        let response =
            service::send("Google's login", account.token_request(&self.client, self.scopes)?).await?;
        let body = service::body(&response);
        let Some(token) = body["access_token"].as_str() else {
            let (email, reason) = (&account.email, service::describe(&response));
            let message = format!(
                "has a key of {email} that Google refuses: {reason}; check the key and this machine's clock"
            );
            return Err(refusal(account.setting, message));
        };
        Ok(self.token.set(token.to_owned(), Duration::from_secs(body["expires_in"].as_u64().unwrap_or(3600))))
    }
}

impl ServiceAccount {
    fn read(config: &Config) -> Result<Option<Self>> {
        let path = config.optional_string(PATH).filter(|path| !path.is_empty());
        let given = config.password(JSON).map(|json| json.reveal()).filter(|json| !json.is_empty());
        let (setting, text) = match (path, given) {
            (None, None) => return Ok(None),
            (Some(_), Some(_)) => {
                return Err(refusal(JSON, format!("is set beside {PATH}; remove one of them")));
            }
            (None, Some(text)) => (JSON, text.to_owned()),
            (Some(path), None) => {
                let mut text = String::new();
                let read =
                    File::open(path).and_then(|file| file.take(MAX_FILE_BYTES).read_to_string(&mut text));
                read.map_err(|error| refusal(PATH, format!("names {path}, which cannot be read: {error}")))?;
                (PATH, text)
            }
        };
        let json: Value = serde_json::from_str(text.trim_start_matches('\u{feff}')).unwrap_or_default();
        let field = |name: &str| {
            let missing = || format!("has no `{name}`; it must be the key of a service account, in JSON");
            json[name].as_str().map(str::to_owned).ok_or_else(|| refusal(setting, missing()))
        };
        let key = SigningKey::parse(&field("private_key")?, None)
            .map_err(|error| refusal(setting, format!("has a `private_key` that {error}")))?;
        let (email, token_uri) = (field("client_email")?, field("token_uri")?);
        Ok(Some(Self { setting, project: field("project_id").ok(), email, key, token_uri }))
    }

    fn token_request(&self, client: &Client, scopes: &str) -> Result<Request> {
        let (server, path) = Url::parse_resource(&self.token_uri)
            .map_err(|error| refusal(self.setting, format!("has a `token_uri` that is no URL: {error}")))?;
        let claims = json!({"iss": self.email, "scope": scopes, "aud": self.token_uri});
        let assertion = self
            .key
            .sign(claims, JWT_LIFETIME)
            .map_err(|error| refusal(self.setting, format!("has a `private_key` that {error}")))?;
        Ok(service::jwt_bearer_grant(client.request(Method::POST, &server, &path), "assertion", &assertion))
    }
}
