//! Pure: reads and writes cookies (RFC 6265).
use axum::http::{HeaderMap, header};
use core::time::Duration;

/// Returns the values of the cookies with this name. A browser sends one for each path that has set
/// it.
pub(super) fn values<'a>(headers: &'a HeaderMap, name: &'a str) -> impl Iterator<Item = &'a str> {
    // Other programs on the same host may have cookies that are not ASCII.
    let pairs = headers
        .get_all(header::COOKIE)
        .into_iter()
        .flat_map(|all| all.as_bytes().split(|it| *it == b';'));
    pairs.filter_map(move |pair| {
        str::from_utf8(pair)
            .ok()?
            .trim()
            .strip_prefix(name)?
            .strip_prefix('=')
    })
}

/// Returns the value of `Set-Cookie`. A lifetime of zero removes the cookie.
pub(super) fn set(name: &str, value: &str, lifetime: Duration, is_secure: bool) -> String {
    let secure = if is_secure { "; Secure" } else { "" };
    format!(
        "{name}={value}; Max-Age={}; HttpOnly; SameSite=Lax{secure}",
        lifetime.as_secs()
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::HeaderValue;

    #[test]
    fn a_cookie_is_found_among_others() {
        let mut headers = HeaderMap::new();
        headers.append(
            header::COOKIE,
            HeaderValue::from_bytes(b"x=\xff; ab=0; a=1").unwrap(),
        );
        headers.append(header::COOKIE, HeaderValue::from_static("ba=0;a=2"));
        assert_eq!(values(&headers, "a").collect::<Vec<_>>(), ["1", "2"]);
    }
}
