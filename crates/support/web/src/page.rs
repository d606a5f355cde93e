//! Responds with a file of a page that is part of the program.

use axum::{
    http::{HeaderMap, HeaderName, StatusCode, header},
    response::{IntoResponse, Response},
};
use flate2::{Compression, write::GzEncoder};
use std::{
    hash::{DefaultHasher, Hash, Hasher},
    io::Write,
};

/// Nothing from elsewhere is loaded, nothing is sent elsewhere, no other page can hold this one in
/// a frame, and no text is read as HTML.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src \
     'self'; base-uri 'self'; form-action 'none'; frame-ancestors 'none'; \
     require-trusted-types-for 'script'; trusted-types 'none'";

/// Returns the file with a strict content security policy, compressed if the request allows that.
/// The end of `path` tells whether it is a script, a style, an SVG picture or a document.
pub fn page_file(path: &str, text: &str, request: &HeaderMap) -> Response {
    let kind = match path.rsplit('.').next() {
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/html; charset=utf-8",
    };
    let mut hasher = DefaultHasher::new();
    text.hash(&mut hasher);

    // Weak, as it stands for both encodings.
    let tag = format!("W/\"{:016x}\"", hasher.finish());
    let headers = [
        (header::CONTENT_TYPE, kind),
        (header::ETAG, &tag),
        // A browser asks each time whether its copy is current, so the page fits the server after
        // an update.
        (header::CACHE_CONTROL, "no-cache"),
        (header::VARY, "Accept, Accept-Encoding"),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
    ];

    if says(request, &header::IF_NONE_MATCH, &tag) {
        (StatusCode::NOT_MODIFIED, headers).into_response()
    } else if says(request, &header::ACCEPT_ENCODING, "gzip") {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        let compressed = encoder
            .write_all(text.as_bytes())
            .and_then(|()| encoder.finish());
        let compressed = compressed.expect("memory takes all bytes");
        (headers, [(header::CONTENT_ENCODING, "gzip")], compressed).into_response()
    } else {
        (headers, text.to_owned()).into_response()
    }
}

/// Whether a request asks for a document, as a browser does that follows a link.
pub fn wants_document(request: &HeaderMap) -> bool {
    says(request, &header::ACCEPT, "text/html")
}

fn says(request: &HeaderMap, name: &HeaderName, part: &str) -> bool {
    request
        .get_all(name)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .any(|value| value.contains(part))
}
