//! A request, with the parameters of its path and query.

use crate::{
    decide::Decider,
    error::{ApiError, Result},
    server::{Leadership, Shared},
    settings::Limit,
    state::State,
    subject::{self, ANY_CONTEXT, DEFAULT_CONTEXT},
};
use axum::{
    body::to_bytes,
    extract::Request,
    http::{Method, header, request::Parts},
};
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::sync::Arc;
use web::{Caller, percent_decode};

const BODY_TYPES: [&str; 4] = [
    super::MEDIA_TYPE,
    "application/vnd.schemaregistry+json",
    "application/json",
    "application/octet-stream",
];

pub(super) struct Call {
    pub(super) shared: Arc<Shared>,
    /// The state when the request arrived.
    pub(super) state: Arc<State>,
    pub(super) caller: Caller,
    pub(super) parts: Parts,
    pub(super) body: Bytes,
    pattern: &'static str,
    query: Vec<(String, String)>,
    /// The context that the path begins with.
    pub(super) context: Option<String>,
}

impl Call {
    pub(super) async fn new(
        shared: Arc<Shared>,
        request: Request,
        pattern: &'static str,
    ) -> Result<Self> {
        let (parts, body) = request.into_parts();
        // `web` has read the body, within its limit.
        let body = to_bytes(body, usize::MAX)
            .await
            .map_err(|error| ApiError::new(400, error.to_string()))?;
        let decode = |text: &str| percent_decode(&text.replace('+', " "));
        let pairs = parts
            .uri
            .query()
            .into_iter()
            .flat_map(|query| query.split('&'));
        let pairs = pairs.map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        let query = pairs
            .map(|(name, value)| (decode(name), decode(value)))
            .collect();
        let caller = parts
            .extensions
            .get()
            .cloned()
            .unwrap_or_else(Caller::unrestricted);
        let mut call = Self {
            state: shared.state(),
            shared,
            caller,
            parts,
            body,
            pattern,
            query,
            context: None,
        };
        call.context = call
            .segment("{context}")
            .map(|name| parse_context(&name))
            .transpose()?;
        Ok(call)
    }

    pub(super) fn decider(&self) -> Decider<'_> {
        self.shared.decider(&self.state)
    }

    /// Whether the request changes nothing.
    pub(super) fn is_read(&self) -> bool {
        let is_question = self.pattern.ends_with("/subjects/{subject}")
            || self.pattern.contains("/compatibility/");
        self.parts.method.is_safe() || (self.parts.method == Method::POST && is_question)
    }

    /// Whether the response depends on recent changes. What an id stands for never changes.
    pub(super) fn needs_latest(&self) -> bool {
        let lasting = [
            "{id}",
            "{id}/schema",
            "{guid}",
            "/",
            "/livez",
            "/readyz",
            "/metrics",
        ];
        !lasting.iter().any(|end| self.pattern.ends_with(end))
    }

    /// Whether this server leads, and so has read every change that was confirmed.
    pub(super) fn is_leader(&self) -> bool {
        let leads = matches!(&*self.shared.leadership.borrow(), Leadership::Leader { session, .. } if session.is_alive());
        leads && self.shared.has_written()
    }

    /// Returns the part of the path that stands where the pattern has `name`.
    pub(super) fn segment(&self, name: &str) -> Option<String> {
        let mut segments = self
            .pattern
            .split('/')
            .zip(self.parts.uri.path().split('/'));
        segments
            .find(|(pattern, _)| *pattern == name)
            .map(|(_, segment)| percent_decode(segment))
    }

    /// Puts a subject or a prefix that names no context into that of the path.
    pub(super) fn in_context(&self, name: &str) -> String {
        match &self.context {
            Some(context) if !name.starts_with(":.") && !name.starts_with(ANY_CONTEXT) => {
                subject::join(context, name)
            }
            _ => name.to_owned(),
        }
    }

    /// Returns the subject or context that the path names. Aliases are not followed.
    pub(super) fn scope(&self) -> String {
        subject::normalize(&self.in_context(&self.segment("{subject}").unwrap_or_default()))
    }

    /// Returns the subject that the path names, or that for which it is an alias.
    pub(super) fn subject(&self) -> String {
        let named = self.scope();
        self.state.alias_target(&named).unwrap_or(named)
    }

    pub(super) fn parameters(&self, name: &'static str) -> impl Iterator<Item = &str> {
        self.query
            .iter()
            .filter(move |(key, _)| key == name)
            .map(|(_, value)| value.as_str())
    }

    pub(super) fn parameter(&self, name: &'static str) -> Option<&str> {
        self.parameters(name).find(|value| !value.is_empty())
    }

    pub(super) fn flag(&self, name: &'static str) -> Result<bool> {
        let Some(value) = self.parameter(name) else {
            return Ok(false);
        };
        value
            .to_ascii_lowercase()
            .parse()
            .map_err(|_| invalid_parameter(name, value, "true or false"))
    }

    /// Refuses the parameters that this registry cannot obey.
    pub(super) fn refuse(&self, names: &[&'static str]) -> Result<()> {
        let given = names.iter().find(|name| self.parameter(name).is_some());
        given.map_or(Ok(()), |name| {
            Err(ApiError::unsupported(format!("the parameter `{name}`")))
        })
    }

    /// Returns the part of a list that `offset` and `limit` select.
    pub(super) fn page<T>(
        &self,
        items: impl IntoIterator<Item = T>,
        limit: Limit,
    ) -> Result<Vec<T>> {
        let (offset, length) = self.bounds(limit)?;
        Ok(items.into_iter().skip(offset).take(length).collect())
    }

    fn bounds(&self, limit: Limit) -> Result<(usize, usize)> {
        let offset = self.parameter("offset").unwrap_or("0");
        let length = self.parameter("limit").unwrap_or("-1");
        let offset = offset
            .parse()
            .map_err(|_| invalid_parameter("offset", offset, "a number from 0 on"))?;
        let length: i64 = length
            .parse()
            .map_err(|_| invalid_parameter("limit", length, "a number"))?;
        let length = usize::try_from(length).ok().filter(|length| *length > 0);
        Ok((
            offset,
            length.map_or(limit.default, |length| length.min(limit.max)),
        ))
    }

    pub(super) fn json<T: DeserializeOwned>(&self) -> Result<T> {
        let content_type = self
            .parts
            .headers
            .get(header::CONTENT_TYPE)
            .and_then(|value| value.to_str().ok());
        if let Some(given) = content_type
            .and_then(|value| value.split(';').next())
            .map(str::trim)
            && !BODY_TYPES
                .iter()
                .any(|known| known.eq_ignore_ascii_case(given))
        {
            let message = format!(
                "HTTP 415 Unsupported Media Type '{given}'; send Content-Type: {}",
                BODY_TYPES[0]
            );
            return Err(ApiError::new(415, message));
        }

        let text = base::text::decode(&self.body)
            .map_err(|error| ApiError::new(400, format!("The body is not valid JSON: {error}")))?;
        let body = text.as_bytes().trim_ascii_end();
        match body.trim_ascii_start().first() {
            None => Err(ApiError::new(
                422,
                "The request has no body; send a JSON object",
            )),
            Some(b'{') => serde_json::from_slice(body).map_err(|error| {
                let is_nested = serde_json::from_slice(body)
                    .is_ok_and(|body: Value| body["schema"].is_object());
                let hint = if is_nested {
                    "; a schema is sent as a string, with its quotes escaped"
                } else {
                    ""
                };
                ApiError::new(400, format!("The body is invalid: {error}{hint}"))
            }),
            Some(_) => Err(ApiError::new(400, "The body is no JSON object")),
        }
    }
}

/// A path can name a context with or without its dot and colons.
fn parse_context(given: &str) -> Result<String> {
    let name = given.strip_prefix(':').unwrap_or(given);
    let name = name.strip_suffix(':').unwrap_or(name);
    if name.contains(':') {
        return Err(ApiError::new(
            400,
            format!("Context name '{name}' cannot contain a colon"),
        ));
    }
    Ok(if name.starts_with(DEFAULT_CONTEXT) {
        name.to_owned()
    } else {
        format!(".{name}")
    })
}

fn invalid_parameter(name: &str, value: &str, expected: &str) -> ApiError {
    ApiError::new(
        400,
        format!("The parameter `{name}` is '{value}', but must be {expected}"),
    )
}
