//! What the handlers share: their state, the form of errors, and the reading of bodies and queries.

use crate::{
    config_def::Settings,
    connector::Step,
    control::Connect,
    runtime::{java_worker::JavaConnectors, messages::Problem},
};
use axum::{
    Json,
    body::Bytes,
    extract::{FromRequest, FromRequestParts, Path, Request},
    handler::Handler,
    http::{HeaderMap, Method, StatusCode, header},
    response::{IntoResponse, Response},
};
use base::CollectOrdered;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::{borrow::Cow, sync::Arc};
use web::{Caller, Denial};

/// What the handlers know.
#[derive(Clone, Debug)]
pub(super) struct Api {
    pub(super) connect: Connect,
    /// The worker's name in statuses.
    pub(super) worker_id: Arc<str>,
    /// Whether only this machine can reach the port.
    pub(super) is_on_loopback: bool,
}

/// An error as the API answers it.
#[derive(Debug)]
pub(super) struct ErrorResponse(pub(super) StatusCode, pub(super) String);

impl IntoResponse for ErrorResponse {
    fn into_response(self) -> Response {
        (
            self.0,
            Json(json!({ "error_code": self.0.as_u16(), "message": self.1 })),
        )
            .into_response()
    }
}

impl From<Problem> for ErrorResponse {
    fn from(problem: Problem) -> Self {
        let status = match problem {
            Problem::Invalid(_) => StatusCode::BAD_REQUEST,
            Problem::Unknown(_) => StatusCode::NOT_FOUND,
            Problem::Conflict(_) => StatusCode::CONFLICT,
            Problem::Failed(_) => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self(status, problem.to_string())
    }
}

impl From<Denial> for ErrorResponse {
    fn from(denial: Denial) -> Self {
        Self(denial.status(), denial.to_string())
    }
}

pub(super) fn bad_request(text: impl Into<String>) -> ErrorResponse {
    ErrorResponse(StatusCode::BAD_REQUEST, text.into())
}

pub(super) fn wrong_method() -> ErrorResponse {
    ErrorResponse(
        StatusCode::METHOD_NOT_ALLOWED,
        "HTTP 405 Method Not Allowed".to_owned(),
    )
}

pub(super) type ApiResult<T> = Result<T, ErrorResponse>;

/// A request as every handler gets it.
pub(super) struct Call {
    pub(super) api: Api,
    pub(super) caller: Caller,
    /// The connector, plug-in or logger in the path. Empty if it has none.
    pub(super) name: String,
    /// The task or the jar in the path. Empty if it has none.
    pub(super) task: String,
    pub(super) headers: HeaderMap,
    pub(super) bytes: Bytes,
    pub(super) method: Method,
    pub(super) path: String,
    query: Option<String>,
    /// Whether the request is for the Java worker. This is known once its connector was located.
    pub(super) is_forwarded: bool,
    /// The connectors of that worker, if it was asked.
    pub(super) java_connectors: JavaConnectors,
}

impl Call {
    async fn read(request: Request, api: Api) -> Result<Self, Response> {
        let (mut parts, body) = request.into_parts();
        let Ok(caller) = Caller::from_request_parts(&mut parts, &()).await;
        let path = Path::<Vec<String>>::from_request_parts(&mut parts, &()).await;
        let mut names = path.map_err(IntoResponse::into_response)?.0.into_iter();
        let name = names.next().unwrap_or_default();
        let task = names.next().unwrap_or_default();
        let headers = parts.headers.clone();
        let query = parts.uri.query().map(str::to_owned);
        let method = parts.method.clone();
        let path = parts.uri.path().to_owned();
        let bytes = Bytes::from_request(Request::from_parts(parts, body), &()).await;
        Ok(Self {
            api,
            caller,
            name,
            task,
            headers,
            bytes: bytes.map_err(IntoResponse::into_response)?,
            method,
            path,
            query,
            is_forwarded: false,
            java_connectors: JavaConnectors::new(),
        })
    }

    /// Returns 201 with the address of a new connector, or 200.
    pub(super) fn configured(&self, name: &str, info: Value, is_new: bool) -> Response {
        if !is_new {
            return Json(info).into_response();
        }
        let Self { api, headers, .. } = self;
        let host = headers
            .get(header::HOST)
            .and_then(|host| host.to_str().ok())
            .unwrap_or(&api.worker_id);
        let location = format!(
            "{}://{host}/connectors/{}",
            api.connect.security().scheme(),
            web::percent_encode(name)
        );
        (
            StatusCode::CREATED,
            [(header::LOCATION, location)],
            Json(info),
        )
            .into_response()
    }

    /// Reads a JSON body.
    pub(super) fn body<T: DeserializeOwned>(&self) -> ApiResult<T> {
        serde_json::from_str(&self.json_text()?)
            .map_err(|error| bad_request(format!("The body is not valid: {error}")))
    }

    fn json_text(&self) -> ApiResult<Cow<'_, str>> {
        let Self { headers, bytes, .. } = self;
        let kind = headers
            .get(header::CONTENT_TYPE)
            .and_then(|kind| kind.to_str().ok())
            .unwrap_or_default();
        let kind = kind.split(';').next().unwrap_or_default().trim();

        if !kind.eq_ignore_ascii_case("application/json") && !bytes.is_empty() {
            let text =
                "HTTP 415 Unsupported Media Type: send the header `Content-Type: application/json`";
            return Err(ErrorResponse(
                StatusCode::UNSUPPORTED_MEDIA_TYPE,
                text.to_owned(),
            ));
        }

        let text = base::text::decode(bytes)
            .map_err(|error| bad_request(format!("The body is not valid: {error}")))?;
        if text.trim_ascii().is_empty() {
            return Err(bad_request("The request has no body"));
        }
        Ok(text)
    }

    pub(super) fn parameters<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        parameters(self.query.as_deref(), name)
    }

    /// Whether a query parameter has this value, in any case.
    pub(super) fn has_parameter(&self, name: &str, value: &str) -> bool {
        self.parameters(name)
            .any(|given| given.eq_ignore_ascii_case(value))
    }
}

/// A handler. All have this one type, because axum compiles its services and extractors again for
/// each.
#[derive(Clone)]
pub(super) struct Endpoint(pub(super) Arc<dyn Fn(Call) -> Step<'static, Response> + Send + Sync>);

pub(super) fn endpoint<F: Future<Output: IntoResponse> + Send + 'static>(
    handler: fn(Call) -> F,
) -> Endpoint {
    Endpoint(Arc::new(move |call| {
        Box::pin(async move { handler(call).await.into_response() })
    }))
}

impl Handler<(), Api> for Endpoint {
    type Future = Step<'static, Response>;

    fn call(self, request: Request, api: Api) -> Self::Future {
        Box::pin(async move {
            match Call::read(request, api).await {
                Ok(call) => self.0(call).await,
                Err(rejection) => rejection,
            }
        })
    }
}

/// Returns a connector's settings. Numbers and booleans become texts, as in Kafka Connect.
pub(super) fn settings(values: serde_json::Map<String, Value>) -> ApiResult<Settings> {
    let text = |(key, value): (String, Value)| {
        let value = text(&key, value)?.ok_or_else(|| {
            bad_request(format!(
                "Null value can not be supplied as the configuration value of {key}"
            ))
        })?;
        Ok((key, value))
    };
    values.into_iter().map(text).try_collect_map()
}

/// Returns the text of a setting. `None` is a null.
pub(super) fn text(key: &str, value: Value) -> ApiResult<Option<String>> {
    match value {
        Value::Null => Ok(None),
        Value::String(text) => Ok(Some(text)),
        Value::Number(_) | Value::Bool(_) => Ok(Some(value.to_string())),
        Value::Array(_) | Value::Object(_) => Err(bad_request(format!(
            "The value of {key} must be a text; write a list with commas between its items"
        ))),
    }
}

/// Returns the values of a query parameter.
pub(super) fn parameters<'a>(
    query: Option<&'a str>,
    name: &'a str,
) -> impl Iterator<Item = &'a str> {
    let pairs = query.unwrap_or_default().split('&');
    pairs.filter_map(move |pair| pair.strip_prefix(name)?.strip_prefix('='))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_texts() {
        let settings = |text: &str| settings(serde_json::from_str(text).unwrap());
        let expected = [("a", "1"), ("b", "true"), ("c", "x")]
            .map(|(key, value)| (key.to_owned(), value.to_owned()));
        assert_eq!(
            settings(r#"{"a":1,"b":true,"c":"x"}"#).unwrap(),
            expected.into()
        );
        assert!(settings(r#"{"a":null}"#).is_err() && settings(r#"{"a":["x"]}"#).is_err());
    }
}
