//! Sends requests to a REST catalog, with OAuth2 or SigV4.

use super::{PREFIX, URI};
use crate::storage::Storage;
use bucket::aws::Signer;
use connect_api::{
    Error, Result,
    config_def::{Settings, with_prefix},
};
use file_io::{
    settings::{now_ms, refusal},
    store,
};
use serde_json::Value as Json;
use tokio::runtime::Handle;
use transport::http::{Client, Method, Request, Url};

const DELEGATION: &str = "X-Iceberg-Access-Delegation";
const MAX_MESSAGE_LENGTH: usize = 500;

pub(super) struct Session {
    client: Client,
    url: Url,
    /// What stands before each path. The catalog can name another one than `uri`.
    base: String,
    /// The settings behind `iceberg.catalog.`.
    properties: Settings,
    signer: Option<Signer>,
    /// An access token, and when to renew it.
    token: Option<(String, i64)>,
}

/// Where a request goes.
#[derive(Clone)]
pub(super) struct Endpoint {
    pub(super) url: String,
    /// Takes the place of the session's token.
    pub(super) token: Option<String>,
}

pub(super) struct Reply {
    pub(super) status: u16,
    body: Json,
}

impl Session {
    pub(super) fn new(settings: &Settings) -> Result<Self> {
        let mut properties = with_prefix(settings, PREFIX);
        properties.retain(|_, value| !value.is_empty());
        let uri = properties
            .get("uri")
            .ok_or_else(|| refusal(URI, "is missing; it is the URL of the REST catalog"))?;
        let url = Url::parse(uri)
            .map_err(|error| refusal(URI, format!("is no URL of a REST catalog: {error}")))?;
        let has = |key: &str, value: &str| {
            properties
                .get(key)
                .is_some_and(|it| it.eq_ignore_ascii_case(value))
        };
        let is_signed = has("rest.sigv4-enabled", "true") || has("rest.auth.type", "sigv4");
        let signer = is_signed
            .then(|| signer(settings, &properties))
            .transpose()?;
        Ok(Self {
            client: Client::new().with_pool().with_proxy(),
            url,
            base: uri.trim().to_owned(),
            properties,
            signer,
            token: None,
        })
    }

    /// Obeys the `uri` among the catalog's overrides.
    pub(super) fn move_to(&mut self, uri: &str) {
        self.base = moved(&self.base, uri.trim());
    }

    /// Sends a POST if there is a body, and otherwise a GET.
    pub(super) fn call(&mut self, path: &str, body: Option<&Json>) -> Result<Reply> {
        let url = format!("{}{path}", self.base.trim_end_matches('/'));
        self.call_at(&Endpoint { url, token: None }, body)
    }

    pub(super) fn call_at(&mut self, endpoint: &Endpoint, body: Option<&Json>) -> Result<Reply> {
        let reply = self.call_once(endpoint, body)?;
        if matches!(reply.status, 401 | 419) && self.token.take().is_some() {
            return self.call_once(endpoint, body);
        }
        Ok(reply)
    }

    fn call_once(&mut self, endpoint: &Endpoint, body: Option<&Json>) -> Result<Reply> {
        let (method, text) = body.map_or((Method::GET, String::new()), |body| {
            (Method::POST, body.to_string())
        });
        let mut headers = Vec::from_iter(with_prefix(&self.properties, "header."));
        if !headers
            .iter()
            .any(|(name, _)| name.eq_ignore_ascii_case(DELEGATION))
        {
            let signs_remotely = self
                .properties
                .get("s3.remote-signing-enabled")
                .is_some_and(|it| it.eq_ignore_ascii_case("true"));
            let wanted = if signs_remotely {
                "remote-signing"
            } else {
                "vended-credentials"
            };
            headers.push((DELEGATION.to_owned(), wanted.to_owned()));
        }

        let bearer = if self.signer.is_some() {
            "Original-Authorization"
        } else {
            "Authorization"
        };
        headers.extend(
            endpoint
                .token
                .clone()
                .or(self.token()?)
                .map(|token| (bearer.to_owned(), format!("Bearer {token}"))),
        );

        if let Some(signer) = &self.signer {
            headers.extend(
                Handle::current()
                    .block_on(signer.sign(method.clone(), &endpoint.url, &text))
                    .map_err(store::Error::from)?,
            );
        }

        let (server, path) = Url::parse_resource(&endpoint.url)
            .map_err(|error| Error::new(format!("the catalog names an invalid URL: {error}")))?;
        let request = self.client.request(method, &server, &path);
        let request = headers.iter().fold(request, |request, (name, value)| {
            request.header(name, value)
        });
        send(if body.is_some() {
            request.json(text)
        } else {
            request
        })
    }

    fn token(&mut self) -> Result<Option<String>> {
        let Some(credential) = self.properties.get("credential") else {
            return Ok(self.properties.get("token").cloned());
        };
        if self
            .token
            .as_ref()
            .is_none_or(|(_, renewal_ms)| *renewal_ms <= now_ms())
        {
            self.token = Some(self.fetch_token(credential)?);
        }
        Ok(self.token.clone().map(|(token, _)| token))
    }

    fn fetch_token(&self, credential: &str) -> Result<(String, i64)> {
        let property = |key: &str| self.properties.get(key).map(String::as_str);
        let (server, path) = match property("oauth2-server-uri") {
            Some(uri) => Url::parse_resource(uri).map_err(|error| {
                refusal(
                    "iceberg.catalog.oauth2-server-uri",
                    format!("is no URL: {error}"),
                )
            })?,
            None => (self.url.clone(), "/v1/oauth/tokens".to_owned()),
        };

        let mut form = transport::oauth::client_grant(property("scope").or(Some("catalog")));
        let (id, secret) = credential.split_once(':').unzip();
        let more = [
            ("client_id", id),
            ("client_secret", secret.or(Some(credential))),
            ("audience", property("audience")),
            ("resource", property("resource")),
        ];
        form.extend(
            more.into_iter()
                .filter_map(|(name, value)| Some((name, value?))),
        );

        let mut request = self.client.request(Method::POST, &server, &path);
        // These headers can hold secrets of the catalog, so another server gets none.
        if property("oauth2-server-uri")
            .is_none_or(|uri| origin(uri).eq(origin(&self.properties["uri"])))
        {
            for (name, value) in &with_prefix(&self.properties, "header.") {
                request = request.header(name, value);
            }
        }

        let body = send(request.form(&form))?.into_body("log in")?;
        let token = body["access_token"]
            .as_str()
            .ok_or_else(|| Error::new("the catalog's login has returned no access_token"))?;
        let half_life_ms = body["expires_in"]
            .as_i64()
            .unwrap_or(3600)
            .saturating_mul(500);
        Ok((token.to_owned(), now_ms().saturating_add(half_life_ms)))
    }
}

impl Reply {
    /// Returns the body of a successful response.
    pub(super) fn into_body(self, action: &str) -> Result<Json> {
        let Self { status, body } = self;
        if (200..300).contains(&status) {
            return Ok(body);
        }

        let reasons = [
            &body["error"]["message"],
            &body["error_description"],
            &body["message"],
            &body["error"],
        ];
        let reason = reasons
            .into_iter()
            .find_map(Json::as_str)
            .unwrap_or("no reason");
        let message = format!(
            "cannot {action}: the catalog responds with {status}: {reason:.MAX_MESSAGE_LENGTH$}"
        );
        Err(if matches!(status, 408 | 429 | 500..) {
            Error::retriable(message)
        } else {
            Error::new(message)
        })
    }
}

/// Returns the parts of a URL before its path.
fn origin(url: &str) -> impl Iterator<Item = &str> {
    url.split('/').take(3)
}

/// Returns `to`, or only its path if it would give up TLS. A catalog behind a proxy that ends TLS
/// names itself with `http`.
fn moved(from: &str, to: &str) -> String {
    if from.starts_with("https:") && !to.starts_with("https:") {
        Vec::from_iter(origin(from).chain(to.split('/').skip(3))).join("/")
    } else {
        to.to_owned()
    }
}

fn send(request: Request) -> Result<Reply> {
    let response = Handle::current()
        .block_on(Box::pin(request.send()))
        .map_err(|error| Error::retriable(error.to_string()))?;
    let body: Json = serde_json::from_slice(&response.body).unwrap_or_default();

    // AWS can report throttling with the status 400. Its code can be `NAMESPACE#CODE:URL`.
    let header = response.headers.get("x-amzn-errortype");
    let codes = [
        header.and_then(|value| value.to_str().ok()),
        body["__type"].as_str(),
        body["error"]["type"].as_str(),
    ];
    let is_throttled = codes
        .into_iter()
        .flatten()
        .any(|code| code.split(['#', ':']).any(bucket::is_throttling));
    let status = match response.status.as_u16() {
        400 if is_throttled => 429,
        other => other,
    };
    Ok(Reply { status, body })
}

/// Signs with the login of S3, unless the catalog has keys of its own.
fn signer(settings: &Settings, properties: &Settings) -> Result<Signer> {
    let mut login = Storage::new(settings, "", None)?.access.s3.config();
    login.connection.endpoint = properties.get("uri").cloned();
    let keys = [
        "rest.access-key-id",
        "rest.secret-access-key",
        "rest.session-token",
    ]
    .map(|key| properties.get(key).cloned());
    if keys[0].is_some() {
        login.keys = keys;
    }
    if let Some(region) = properties.get("rest.signing-region") {
        login.region.clone_from(region);
    }

    let service = properties
        .get("rest.signing-name")
        .map_or("execute-api", String::as_str);
    Ok(Signer::new(&login, service, &bucket::process_environment).map_err(store::Error::from)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_catalog_cannot_take_tls_away() {
        assert_eq!(moved("http://a/x/main", "http://b/x/"), "http://b/x/");
        assert_eq!(moved("https://a/x/main", "http://b:1/x/"), "https://a/x/");
    }
}
