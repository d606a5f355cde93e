//! Checks the caller of each request against what its route needs. Only a port with a login has a
//! gate.
//!
//! The body is read only after that, so a refused request takes no memory.

use super::{
    FORWARDED_FOR,
    capacity::ActiveRequest,
    connection::{Connection, Framing},
    log::Event,
    mount::FullUri,
    shares::Holder,
};
use crate::{
    Caller, Credentials, Denial, Need, Operation, Right, Route, STREAM_ID_HEADER,
    access::{Origin, excerpt},
    percent_decode,
};
use axum::{
    extract::{MatchedPath, Request},
    http::{HeaderValue, Method, StatusCode, header},
    middleware::Next,
    response::Response,
};
use std::sync::Arc;

const CHALLENGE: &str = "Basic realm=\"Mainstem\", charset=\"UTF-8\"";

/// The connection of a request, among its extensions.
#[derive(Clone)]
pub(super) struct Arrival {
    pub(super) connection: Arc<Connection>,
    pub(super) active: Arc<ActiveRequest>,
}

/// A request that may change something. If its client leaves, the handler is dropped, but the
/// change may still happen.
struct PendingChange<'a>(Option<&'a Caller>);

impl Drop for PendingChange<'_> {
    fn drop(&mut self) {
        if let Some(caller) = self.0 {
            caller.audit_end(false);
        }
    }
}

/// Runs after routing, and before the part's own layers.
pub(super) async fn check(mut request: Request, next: Next) -> Response {
    let Arrival { connection, active } = request
        .extensions_mut()
        .remove()
        .expect("the connection has added itself");
    let port = &connection.port;
    let login = port
        .options
        .security
        .login
        .as_ref()
        .expect("only a port with a login has a gate");
    let method = request.method().clone();
    let path = request.uri().path().to_owned();
    let hops = request
        .headers()
        .get_all(FORWARDED_FOR)
        .into_iter()
        .map(HeaderValue::as_bytes);
    let address = port
        .options
        .security
        .trusted_proxies
        .client(connection.peer.ip(), hops);
    let framing = Framing::of(&request);

    if login
        .open_paths
        .iter()
        .any(|pattern| matches_wildcards(pattern, &path))
    {
        return match connection.admit(request, &active, &Holder::Anybody).await {
            Ok(request) => next.run(request).await,
            Err(refusal) => connection.refuse(refusal, framing),
        };
    }

    let header = request
        .headers()
        .get(header::AUTHORIZATION)
        .and_then(|value| value.to_str().ok());
    let origin = Origin {
        address,
        port: port.options.name,
    };
    let full_path = request
        .extensions()
        .get()
        .map_or(path.as_str(), |FullUri(uri)| uri.path());
    let call = format!("{method} {full_path}");
    let (credentials, unusable_certificate) =
        match login.credentials(header, connection.certificate.get()) {
            Ok(credentials) => (credentials, None),
            Err(denial) => (None, Some(denial)),
        };
    let mut caller = Caller::new(login.clone(), credentials, origin, call.clone());
    let pattern = request
        .extensions()
        .get::<MatchedPath>()
        .map(MatchedPath::as_str);
    let rights = needed(&port.routes, &method, pattern, &path);
    let sessions = login.browser_sessions.as_ref();

    // A browser would answer a challenge with its own dialog, and then send that password until it
    // is closed.
    let has_login_page = sessions.is_some() && request.headers().contains_key("sec-fetch-site");
    let refuse = |caller: &Caller, denial: &Denial| {
        let mut response = refuse(&connection, caller, (&method, &path), denial);
        if has_login_page {
            response.headers_mut().remove(header::WWW_AUTHENTICATE);
        }
        response
    };

    if let Some(denial) = unusable_certificate.filter(|_| rights.is_some()) {
        return connection.without_reading_body(refuse(&caller, &denial), framing);
    }
    let sessions = sessions.filter(|_| rights.is_some() && header.is_none());
    if let Some(session) = sessions.and_then(|sessions| sessions.find(request.headers())) {
        match Caller::of_session(login.clone(), session, origin, call).await {
            Ok(known) => caller = known,
            Err(denial) => {
                return connection.without_reading_body(refuse(&caller, &denial), framing);
            }
        }
    }

    if let Some(rights) = &rights {
        let checked = tokio::select! {
            biased;
            checked = caller.require(rights) => checked,
            refusal = connection.hold_unread_body(framing) => return connection.refuse(refusal, framing),
        };
        if let Err(denial) = checked {
            return connection.without_reading_body(refuse(&caller, &denial), framing);
        }
    }

    if let Some(id) = request
        .headers()
        .get(STREAM_ID_HEADER)
        .and_then(|id| id.to_str().ok())
    {
        caller.join_stream(id);
    }

    // A handler that passes the request on to another server copies this header.
    if let Some(certificate @ Credentials::Certificate(_)) = caller.credentials() {
        let value = HeaderValue::try_from(certificate.to_header()).expect("it is printable ASCII");
        request.headers_mut().insert(header::AUTHORIZATION, value);
    }

    request.extensions_mut().insert(caller.clone());
    let holder = match rights {
        Some(_) => Holder::User(
            caller
                .principal()
                .unwrap_or_else(|| caller.to_string())
                .into(),
        ),
        None => Holder::Stranger(address),
    };

    let request = match connection.admit(request, &active, &holder).await {
        Ok(request) => request,
        Err(refusal) => return connection.refuse(refusal, framing),
    };
    let mut response = {
        let mut pending = PendingChange((rights.is_some() && !method.is_safe()).then_some(&caller));
        let response = next.run(request).await;
        // A change that has timed out may still happen, too.
        pending.0.take_if(|_| !response.status().is_server_error());
        response
    };

    if let Some(denial) = caller
        .denial()
        .filter(|_| response.status().as_u16() >= 400)
    {
        return refuse(&caller, &denial);
    }

    if rights.is_some() {
        if response.status().is_success() {
            caller.audit_end(true);
        } else if response.status() == StatusCode::FORBIDDEN {
            caller.audit_denial(&path);
        }
        // The connection ends a long response when the caller loses a right.
        response.extensions_mut().insert(caller);
    }
    response
}

fn refuse(
    connection: &Connection,
    caller: &Caller,
    (method, path): (&Method, &str),
    denial: &Denial,
) -> Response {
    let status = denial.status();
    let call = excerpt(&format!("{method} {path}"));
    match status {
        // A wrong password is in the audit log already. Many clients send credentials only after
        // they were asked for them.
        StatusCode::UNAUTHORIZED => {}
        StatusCode::FORBIDDEN => caller.audit_denial(denial.cause()),
        _ => connection.warn(
            Event::Refused(status),
            &format_args!("{call} of {caller}: {}", denial.cause()),
        ),
    }

    let mut response = (connection.port.error_format)(status, &denial.to_string());
    let headers = response.headers_mut();
    match status {
        StatusCode::UNAUTHORIZED => headers.insert(
            header::WWW_AUTHENTICATE,
            HeaderValue::from_static(CHALLENGE),
        ),
        StatusCode::FORBIDDEN => None,
        _ => headers.insert(header::RETRY_AFTER, HeaderValue::from_static("1")),
    };
    response
}

/// Returns the rights that a request needs, or `None` if it needs not even a login. `pattern` is
/// the path of its route.
fn needed(
    routes: &[Route],
    method: &Method,
    pattern: Option<&str>,
    path: &str,
) -> Option<Vec<Right>> {
    // A stranger does not learn which paths exist.
    let Some(pattern) = pattern else {
        return Some(Vec::new());
    };

    let method = if method == Method::HEAD {
        &Method::GET
    } else {
        method
    };
    let find = |pattern: &str| {
        routes
            .iter()
            .find(|route| route.method == method && route.path == pattern)
    };
    let route = find(pattern).or_else(|| find(pattern.strip_suffix('/')?));
    let name = pattern
        .split('/')
        .zip(path.split('/'))
        .find(|(part, _)| part.starts_with('{'));

    match (route.map(|route| route.need), name) {
        (Some(Need::Nothing), _) => None,
        (Some(Need::Login), _) => Some(Vec::new()),
        (Some(Need::Cluster(operation)), _) => Some(vec![operation.on_cluster()]),
        (Some(Need::ByName(rights)), Some((_, name))) => Some(rights(&percent_decode(name))),
        (None | Some(Need::ByName(_)), _) => Some(vec![Operation::Alter.on_cluster()]),
    }
}

/// Whether a path or a name fits a pattern in which `*` stands for any text.
pub fn matches_wildcards(pattern: &str, path: &str) -> bool {
    let Some((head, last)) = pattern.rsplit_once('*') else {
        return pattern == path;
    };
    let mut parts = head.split('*');
    let rest = path
        .strip_prefix(parts.next().unwrap_or_default())
        .and_then(|rest| rest.strip_suffix(last));
    rest.and_then(|rest| parts.try_fold(rest, |rest, part| Some(rest.split_once(part)?.1)))
        .is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_paths_have_wildcards() {
        for (pattern, path, expected) in [
            ("/info", "/info", true),
            ("/info", "/info/", false),
            ("/status*", "/status/a/b", true),
            ("/a*b*c", "/a-b-c", true),
            ("/a*b*c", "/a-c", false),
            ("/ab*b", "/ab", false),
        ] {
            assert_eq!(
                matches_wildcards(pattern, path),
                expected,
                "{pattern} {path}"
            );
        }
    }
}
