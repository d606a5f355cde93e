//! Pure: chooses the headers of a request that its records keep.
//!
//! The rule is wider than that of `connect_api::secrets`. That one judges settings, whose names we
//! know, and an export needs what it passes. Here strangers choose the names, and a topic keeps a
//! mistake for ever.
use bytes::Bytes;
use sql_catalog::catalog::source::Proof;
use streams::{Header, Headers};
use web::HeaderMap;

/// Those that describe the transfer, and not the event. A referrer's address can have a token.
const OF_TRANSFER: [&str; 11] = [
    "accept",
    "accept-encoding",
    "connection",
    "content-encoding",
    "content-length",
    "expect",
    "host",
    "keep-alive",
    "referer",
    "te",
    "transfer-encoding",
];

/// Senders and proxies invent names for credentials, so any name with such a part is left out.
const CREDENTIAL_PARTS: [&str; 15] = [
    "apikey",
    "assertion",
    "authentic",
    "authoriz",
    "cookie",
    "credential",
    "hmac",
    "jwt",
    "login",
    "oidc",
    "passw",
    "secret",
    "session",
    "signature",
    "token",
];

/// The same for words that are harmless inside others, as in `author`.
const CREDENTIAL_WORDS: [&str; 5] = ["auth", "cert", "key", "sig", "sign"];

/// These name a delivery or its kind, although they end like a credential.
const HARMLESS_ENDINGS: [&str; 3] = ["idempotency-key", "idempotency-token", "event-key"];

/// Readers of the topic obey headers such as `__value_schema_id`, so no sender may set them.
const RESERVED_PREFIXES: [&str; 2] = ["_", "mainstem."];

/// Proxies copy parts of a request into these, such as an address with a token in it.
const COPIES: [&str; 4] = ["original-", "forwarded-uri", "forwarded-url", "rewrite-url"];

/// A shorter credential would be found in other headers by chance.
const MIN_SEARCHED_BYTES: usize = 6;

/// With these, the largest row still fits the brokers' default limit for a record.
const MAX_BYTES_PER_ROW: usize = 16 << 10;
/// Each row has a copy, so a body of tiny rows would otherwise fill the disk.
const MAX_BYTES_PER_REQUEST: usize = 64 << 20;
/// Says how many headers did not fit.
const OMITTED: &str = "mainstem.omitted.headers";

/// Returns the headers that are neither a login, nor a cookie, nor a signature.
pub fn harmless(all: &HeaderMap, proof: Option<&Proof>) -> Headers {
    let is_proof = |name: &str| proof.is_some_and(|it| it.header.eq_ignore_ascii_case(name));

    // A copy may lack a scheme such as `Bearer`.
    let names = [proof.map_or("", |it| &it.header), "authorization", "cookie"];
    let credentials = Vec::from_iter(names.into_iter().filter_map(|name| {
        let last_word = all.get(name)?.to_str().ok()?.rsplit(' ').next()?;
        (last_word.len() >= MIN_SEARCHED_BYTES).then_some(last_word)
    }));
    let has_credential = |value: &[u8]| {
        let text = String::from_utf8_lossy(value);
        credentials.iter().any(|it| text.contains(it))
    };

    chosen(all, |name, value| {
        is_harmless(name) && !is_proof(name) && !has_credential(value)
    })
}

/// Returns those that a `CHECK` can read. It may need one such as `x-signature-timestamp`.
pub fn checkable(all: &HeaderMap) -> Headers {
    chosen(all, |name, _| {
        !name.contains("authorization") && !name.contains("cookie")
    })
}

fn chosen(all: &HeaderMap, is_wanted: impl Fn(&str, &[u8]) -> bool) -> Headers {
    all.iter()
        .filter(|(name, value)| is_wanted(name.as_str(), value.as_bytes()))
        .map(|(name, value)| {
            (
                name.to_string(),
                Some(Bytes::copy_from_slice(value.as_bytes())),
            )
        })
        .collect()
}

/// Leaves out the longest headers until the others fit each of so many rows.
pub(super) fn within_limits(headers: &Headers, rows: usize) -> Headers {
    let limit = MAX_BYTES_PER_ROW.min(MAX_BYTES_PER_REQUEST / rows.max(1));
    let size = |(name, value): &Header| name.len() + value.as_ref().map_or(0, Bytes::len);
    let mut bytes: usize = headers.iter().map(size).sum();
    if bytes <= limit {
        return headers.clone();
    }

    let mut kept = Vec::from_iter(headers.iter().cloned());
    kept.sort_by_key(size);
    let mut omitted = 0;
    while bytes > limit
        && let Some(longest) = kept.pop()
    {
        bytes -= size(&longest);
        omitted += 1;
    }

    kept.push((OMITTED.to_owned(), Some(format!("{omitted}").into())));
    kept.into_iter().collect()
}

/// The name is in lower case.
fn is_harmless(name: &str) -> bool {
    let stem = HARMLESS_ENDINGS
        .iter()
        .find_map(|it| name.strip_suffix(it))
        .unwrap_or(name);
    let is_credential = CREDENTIAL_PARTS.iter().any(|it| stem.contains(it))
        || stem
            .split(['-', '_', '.'])
            .any(|it| CREDENTIAL_WORDS.contains(&it));
    let is_reserved = RESERVED_PREFIXES.iter().any(|it| name.starts_with(it));
    let is_copy = COPIES.iter().any(|it| name.contains(it));

    !(is_credential || is_reserved || is_copy || OF_TRANSFER.contains(&name))
}
