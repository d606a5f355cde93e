//! Logs browsers in and out: with the password of a user of the cluster, or through an OpenID
//! Connect provider.
//!
//! Both ways end in a [`Session`], which a cookie names. It only stands for credentials: the
//! brokers still judge each request. The routes have one segment, so that the default path of a
//! cookie is the console's base, also behind a proxy.
mod attempt;
mod cookies;
mod provider;
mod session;
mod tokens;

pub(crate) use provider::{ClientCredentials, Provider, ProviderSettings};
pub(crate) use session::{Session, Sessions};

use crate::{
    Console, Shared,
    api::{Reply, as_private_data},
    error::{Error, Result},
    files,
};
use attempt::Attempt;
use axum::{
    Json,
    extract::{Query, State},
    http::{HeaderMap, StatusCode, header},
    middleware::map_response,
    response::{AppendHeaders, IntoResponse, Redirect, Response},
};
use client::sasl::Mechanism;
use serde::Deserialize;
use serde_json::json;
use std::{sync::Arc, time::Duration};
use web::{Caller, Need, Routes};

/// No cache keeps a response of these routes, or of those that were added before.
pub(crate) fn add_routes(routes: Routes<Shared>) -> Routes<Shared> {
    routes
        .get("/login", Need::Nothing, methods)
        .post("/login", Need::Login, log_in)
        .post("/logout", Need::Nothing, log_out)
        .get("/oidc-start", Need::Nothing, start)
        .get("/oidc-callback", Need::Nothing, callback)
        .map(|router| router.layer(map_response(as_private_data)))
}

/// Says what the login page offers.
async fn methods(State(console): State<Shared>) -> Reply {
    let settings = &console.settings;
    let mechanism = settings
        .client
        .sasl
        .as_ref()
        .map(client::Sasl::mechanism_name);
    let provider = settings.provider.as_ref();
    Ok(Json(json!({
        "cluster": settings.name,
        "clusters": console.cluster_names,
        "hasPasswords": provider.is_none() || mechanism != Some(Mechanism::OauthBearer.name()),
        "singleSignOn": provider.map(|provider| format!("{}/oidc-start", provider.console_url())),
    })))
}

/// Exchanges the header `Authorization`, which the port has checked, for a cookie.
async fn log_in(
    State(console): State<Shared>,
    caller: Caller,
    headers: HeaderMap,
) -> Result<Response> {
    let credentials = caller
        .credentials()
        .filter(|_| headers.contains_key(header::AUTHORIZATION));
    let credentials =
        credentials.ok_or_else(|| Error::bad_request("send a user name and a password"))?;
    let cookie = console.begin_session(
        Arc::new(Session::with_credentials(credentials.clone())),
        &headers,
    );
    Ok(([(header::SET_COOKIE, cookie)], Json(json!({}))).into_response())
}

/// Ends the session, and says where the browser ends the one at the provider.
async fn log_out(State(console): State<Shared>, caller: Caller, headers: HeaderMap) -> Response {
    let location = match console.end_session(&headers) {
        Some(session) => {
            caller.audit_logout(&session.principal());
            session.logout_url().await
        }
        None => None,
    };

    let cookie = cookies::set(
        console.sessions.cookie_name(),
        "",
        Duration::ZERO,
        console.is_secure(&headers),
    );
    (
        [(header::SET_COOKIE, cookie)],
        Json(json!({ "location": location })),
    )
        .into_response()
}

#[derive(Deserialize)]
struct Start {
    /// The view to show afterwards, relative to the console's base.
    #[serde(default)]
    next: String,
}

async fn start(
    State(console): State<Shared>,
    Query(Start { next }): Query<Start>,
    headers: HeaderMap,
) -> Response {
    let attempt = Attempt::new(random_id(), &next);
    let location = async { console.provider()?.authorization_url(&attempt).await };
    match location.await {
        Ok(location) => {
            let (name, value) = attempt.to_cookie();
            let cookie = cookies::set(
                &name,
                &value,
                attempt::LIFETIME,
                console.is_secure(&headers),
            );
            ([(header::SET_COOKIE, cookie)], Redirect::to(&location)).into_response()
        }
        Err(error) => failed(&error),
    }
}

#[derive(Deserialize)]
struct Callback {
    #[serde(default)]
    state: String,
    code: Option<String>,
    /// RFC 9207.
    iss: Option<String>,
    error: Option<String>,
    error_description: Option<String>,
}

async fn callback(
    State(console): State<Shared>,
    caller: Caller,
    Query(callback): Query<Callback>,
    headers: HeaderMap,
) -> Response {
    let refused = |error: &Error| {
        caller.audit_failed_login("OIDC", &error.message);
        failed(error)
    };
    let Some(attempt) = Attempt::of_browser(&headers, &callback.state) else {
        return refused(&Error::bad_request(
            "this sign-in has expired, or began in another browser; try again",
        ));
    };

    let used = cookies::set(
        &attempt.to_cookie().0,
        "",
        Duration::ZERO,
        console.is_secure(&headers),
    );

    match Box::pin(redeem(&console, &attempt, callback)).await {
        Ok((session, location)) => {
            let cookies = [used, console.begin_session(session, &headers)];
            (
                AppendHeaders(cookies.map(|it| (header::SET_COOKIE, it))),
                Redirect::to(&location),
            )
                .into_response()
        }
        Err(error) => ([(header::SET_COOKIE, used)], refused(&error)).into_response(),
    }
}

/// Returns the session for the provider's response, and the address that the person wanted to see.
async fn redeem(
    console: &Console,
    attempt: &Attempt,
    callback: Callback,
) -> Result<(Arc<Session>, String)> {
    let provider = console.provider()?;
    provider.check_issuer(callback.iss.as_deref()).await?;
    let Some(code) = callback.code else {
        let reason = callback
            .error_description
            .or(callback.error)
            .unwrap_or_else(|| "it sent no code".into());
        return Err(Error::new(
            StatusCode::FORBIDDEN,
            format!("the identity provider refused: {reason}"),
        ));
    };

    let (identity, tokens) = provider.redeem(&code, attempt).await?;
    let session = Arc::new(Session::with_tokens(Arc::clone(provider), identity, tokens));

    // A token that the brokers refuse would lead back to the login page without a word.
    console
        .cluster_of_session(&session)
        .await
        .map_err(|error| {
            console.clients.forget(&session);
            Error::new(
                error.status,
                format!(
                    "the cluster does not take your access token: {}",
                    error.message
                ),
            )
        })?;
    Ok((
        session,
        format!("{}/{}", provider.console_url(), attempt.next()),
    ))
}

/// Shows the login page with the reason.
fn failed(error: &Error) -> Response {
    tracing::debug!(reason = error.message, "a single sign-on has failed");
    (error.status, files::login_page(&error.message)).into_response()
}

impl Console {
    fn provider(&self) -> Result<&Arc<Provider>> {
        let missing = || Error::new(StatusCode::NOT_FOUND, "this console has no single sign-on");
        self.settings.provider.as_ref().ok_or_else(missing)
    }

    /// Replaces the browser's session, and returns the cookie of the new one.
    fn begin_session(&self, session: Arc<Session>, headers: &HeaderMap) -> String {
        self.end_session(headers);
        let cookie = cookies::set(
            self.sessions.cookie_name(),
            session.id(),
            session::LIFETIME,
            self.is_secure(headers),
        );
        self.sessions.insert(session);
        cookie
    }

    fn end_session(&self, headers: &HeaderMap) -> Option<Arc<Session>> {
        let session = self.sessions.remove(headers)?;
        self.clients.forget(&session);
        Some(session)
    }

    /// Whether the browser uses TLS, which may end at a proxy.
    fn is_secure(&self, headers: &HeaderMap) -> bool {
        let is_https = |url: &[u8]| url.starts_with(b"https://");
        self.settings.security.tls.is_some()
            || headers
                .get(header::ORIGIN)
                .is_some_and(|origin| is_https(origin.as_bytes()))
            || self
                .settings
                .provider
                .as_ref()
                .is_some_and(|it| is_https(it.console_url().as_bytes()))
    }
}

/// Returns 32 random bytes in base64url.
pub(crate) fn random_id() -> String {
    let bytes = ring::rand::generate::<[u8; 32]>(&ring::rand::SystemRandom::new());
    tokens::base64url(
        &bytes
            .expect("the operating system has random numbers")
            .expose(),
    )
}
