//! Makes the request for an entity and an offset, and sends it.

use super::link_secrets::LinkSecrets;
use crate::http::{login::Login, settings, target::Target};
use connect_api::{Error, Result, config_def::Config, connector::Step};
use connector_support::service::{self, choice, refusal};
use web::{ErrorKind, Method, Response, StatusCode, Url, percent_encode};

pub(super) const ENTITY: &str = "${entityName}";
const OFFSET: &str = "${offset}";

pub(super) struct Service {
    client: web::Client,
    server: Url,
    method: Method,
    path: String,
    body: String,
    headers: Vec<(String, String)>,
    login: Login,
    pub secrets: LinkSecrets,
    has_cursors: bool,
    /// The beginning of the URL, if the cursor is the rest of it. `path` then has only the
    /// parameters.
    link_prefix: Option<String>,
}

impl Service {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let mut client = settings::client(config)?;
        client.max_response_bytes = config.count("mainstem.response.max.bytes");
        let url = config.string("url");
        let has_cursors = choice::is(config, "http.offset.mode", "CURSOR_PAGINATION");
        let link_prefix = url
            .strip_suffix(OFFSET)
            .filter(|prefix| has_cursors && !prefix.ends_with('='));
        let url = link_prefix.map_or_else(
            || url.to_owned(),
            |prefix| joined(prefix, config.string("http.initial.offset")),
        );

        if config.boolean("https.ssl.enabled") && !url.to_ascii_lowercase().starts_with("https://")
        {
            return Err(refusal(
                "https.ssl.enabled",
                "is true, but the URL does not begin with https://",
            ));
        }

        let target = Target::parse("url", &url)?;
        let mut path = if link_prefix.is_some() {
            String::new()
        } else {
            target.template().to_owned()
        };
        let parameters = config
            .non_empty_secret("http.request.parameters")
            .unwrap_or_default()
            .split(config.string("http.request.parameters.separator"));

        for parameter in parameters
            .map(str::trim)
            .filter(|parameter| !parameter.is_empty())
        {
            path.push(if path.contains('?') { '&' } else { '?' });
            path += &parameter.replace('&', "%26").replace('#', "%23");
        }

        if config.non_empty_secret("bearer.token").is_some()
            && !choice::is(config, "auth.type", "BEARER")
        {
            return Err(refusal(
                "bearer.token",
                "is set, but auth.type is not BEARER",
            ));
        }

        let keys = ["http.request.headers", "http.request.sensitive.headers"];
        let method = [Method::POST, Method::PUT]
            .into_iter()
            .find(|it| choice::is(config, "http.request.method", it.as_str()));
        Ok(Self {
            client,
            secrets: LinkSecrets::new([&url, &path.replace(' ', "%20")]),
            server: target.server,
            method: method.unwrap_or(Method::GET),
            path: path.replace(' ', "%20"),
            body: config
                .non_empty_secret("http.request.body")
                .unwrap_or_default()
                .to_owned(),
            headers: settings::headers(
                config,
                keys,
                config.string("http.request.headers.separator"),
            )?,
            login: Login::with_mode_key(config, "oauth2.client.mode")?,
            has_cursors,
            link_prefix: link_prefix.map(str::to_owned),
        })
    }

    pub(super) fn has_offset(&self) -> bool {
        self.path.contains(OFFSET) || self.body.contains(OFFSET)
    }

    pub(super) fn has_entity(&self) -> bool {
        [&self.path, &self.body]
            .into_iter()
            .chain(&self.link_prefix)
            .any(|text| text.contains(ENTITY))
    }

    /// An outage is a retriable error, and every other response is returned.
    pub(super) fn send<'a>(
        &'a mut self,
        entity: &'a str,
        offset: &'a str,
    ) -> Step<'a, Result<Response>> {
        Box::pin(async move {
            let path = self.path(entity, offset)?;
            let body = self
                .body
                .replace(ENTITY, &escaped(entity))
                .replace(OFFSET, &escaped(offset));
            let mut may_renew = true;

            loop {
                let mut request = self
                    .client
                    .request(self.method.clone(), &self.server, &path)
                    .header("Accept", "application/json");
                if !body.is_empty() {
                    request = request.json(body.clone());
                }
                for (name, value) in &self.headers {
                    request = request.header(name, value);
                }
                if let Some(authorization) = self.login.authorization(&self.client).await? {
                    request = request.header("Authorization", &authorization);
                }

                let response = request.send().await.map_err(|error| match error.kind() {
                    ErrorKind::TooLarge => refusal(
                        "mainstem.response.max.bytes",
                        format!(
                            "is too small: the service {}; raise it, or ask for smaller pages",
                            error.reason()
                        ),
                    ),
                    _ => service::failure("the service", &error),
                });

                let response = service::unless_outage("the service", response?)?;
                if response.status != StatusCode::UNAUTHORIZED || !may_renew || !self.login.renew()
                {
                    return Ok(response);
                }
                may_renew = false;
            }
        })
    }

    /// A cursor that has no place in the request is a link.
    fn path(&self, entity: &str, offset: &str) -> Result<String> {
        // An entity can be several segments of the path.
        let entity = percent_encode(entity).replace("%2F", "/");
        let path = self
            .path
            .replace(ENTITY, &entity)
            .replace(OFFSET, &percent_encode(offset));

        if let Some(prefix) = &self.link_prefix {
            let mut link = self.path_of(&joined(prefix, offset).replace(ENTITY, &entity))?;
            for parameter in path.get(1..).unwrap_or_default().split_terminator('&') {
                if !link
                    .split(['?', '&'])
                    .any(|known| known.split('=').next() == parameter.split('=').next())
                {
                    link.push(if link.contains('?') { '&' } else { '?' });
                    link += parameter;
                }
            }
            return Ok(link);
        }

        match offset
            .chars()
            .next()
            .filter(|_| self.has_cursors && !self.has_offset())
        {
            None => Ok(path),
            Some('/') => Ok(offset.to_owned()),
            Some('?') => Ok(format!(
                "{}{offset}",
                path.split('?').next().unwrap_or_default()
            )),
            Some(_) => self.path_of(offset),
        }
    }

    /// A link cannot choose the server, which gets the login.
    fn path_of(&self, link: &str) -> Result<String> {
        match Url::parse_resource(link) {
            Ok((server, path)) if server.authority() == self.server.authority() => Ok(path),
            Ok((server, _)) => Err(refusal(
                "url",
                format!(
                    "names another server than the link to the next page: {}",
                    server.authority()
                ),
            )),
            Err(_) => Err(refusal(
                "url",
                format!("needs a parameter with {OFFSET}, because the cursor `{link}` is no link"),
            )),
        }
    }
}

/// Returns the URL for a cursor that is its end, or all of it.
fn joined(prefix: &str, cursor: &str) -> String {
    match cursor.split_once("://") {
        Some(("http" | "https", _)) => cursor.to_owned(),
        _ if cursor.starts_with('/') => format!("{}{cursor}", prefix.trim_end_matches('/')),
        _ => format!("{prefix}{cursor}"),
    }
}

/// Returns a text as it stands between quotes in JSON.
fn escaped(text: &str) -> String {
    let quoted = serde_json::Value::from(text).to_string();
    quoted[1..quoted.len() - 1].to_owned()
}

/// Returns the body of a successful response.
pub(super) fn body_of(response: &Response) -> Result<&[u8]> {
    if response.status.is_success() {
        return Ok(&response.body);
    }
    Err(Error::new(format!(
        "the service refuses the request: {}; check the URL, the login and the offset",
        service::describe(response)
    )))
}
