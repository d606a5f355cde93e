//! Makes the request for an entity and an offset, and sends it.

use crate::{
    http::{login::Login, settings, target::Target},
    service::{self, choice, refusal},
};
use connect_api::{Error, Result, config_def::Config, connector::Step};
use web::{Method, Response, StatusCode, Url, percent_encode};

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
    has_cursors: bool,
}

impl Service {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let mut client = settings::client(config)?;
        client.max_response_bytes = config.count("mainstem.response.max.bytes");
        let target = Target::parse("url", config.string("url"))?;
        let mut path = target.template().to_owned();
        let parameters = config
            .string("http.request.parameters")
            .split(config.string("http.request.parameters.separator"));
        for parameter in parameters.map(str::trim).filter(|parameter| !parameter.is_empty()) {
            path.push(if path.contains('?') { '&' } else { '?' });
            path += &parameter.replace('&', "%26").replace('#', "%23");
        }
        if config.non_empty_secret("bearer.token").is_some() && !choice::is(config, "auth.type", "BEARER") {
            return Err(refusal("bearer.token", "is set, but auth.type is not BEARER"));
        }
        let keys = ["http.request.headers", "http.request.sensitive.headers"];
        let method = [Method::POST, Method::PUT]
            .into_iter()
            .find(|it| choice::is(config, "http.request.method", it.as_str()));
        Ok(Self {
            client,
            server: target.server,
            method: method.unwrap_or(Method::GET),
            path: path.replace(' ', "%20"),
            body: config.string("http.request.body").to_owned(),
            headers: settings::headers(config, keys, config.string("http.request.headers.separator"))?,
            login: Login::new(config)?,
            has_cursors: choice::is(config, "http.offset.mode", "CURSOR_PAGINATION"),
        })
    }

    pub(super) fn has_offset(&self) -> bool {
        self.path.contains(OFFSET) || self.body.contains(OFFSET)
    }

    pub(super) fn has_entity(&self) -> bool {
        self.path.contains(ENTITY) || self.body.contains(ENTITY)
    }

    /// An outage is a retriable error, and every other response is returned.
    pub(super) fn send<'a>(&'a mut self, entity: &'a str, offset: &'a str) -> Step<'a, Result<Response>> {
        Box::pin(async move {
            let (path, quoted) = (self.path(entity, offset)?, serde_json::Value::from(offset).to_string());
            let body = self.body.replace(ENTITY, entity).replace(OFFSET, &quoted[1..quoted.len() - 1]);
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
                let response = service::send("the service", request).await?;
                if response.status != StatusCode::UNAUTHORIZED || !may_renew || !self.login.renew() {
                    return Ok(response);
                }
                may_renew = false;
            }
        })
    }

    /// A cursor that has no place in the request is a link. It cannot choose the server, which gets the login.
    fn path(&self, entity: &str, offset: &str) -> Result<String> {
        if !self.has_cursors || self.has_offset() || offset.is_empty() {
            // An entity can be several segments of the path.
            let entity = percent_encode(entity).replace("%2F", "/");
            return Ok(self.path.replace(ENTITY, &entity).replace(OFFSET, &percent_encode(offset)));
        }
        match Url::parse_resource(offset) {
            _ if offset.starts_with('/') => Ok(offset.to_owned()),
            Ok((server, path)) if server.authority() == self.server.authority() => Ok(path),
            Ok((server, _)) => Err(refusal(
                "url",
                format!("names another server than the link to the next page: {}", server.authority()),
            )),
            Err(_) => {
                Err(refusal("url", format!("needs {OFFSET}, because the cursor `{offset}` is no link")))
            }
        }
    }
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
