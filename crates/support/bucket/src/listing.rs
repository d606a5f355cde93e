//! Lets a listing have any key, and gets objects as they are stored.
//!
//! S3 allows keys such as `a//b`, or with a control character. The library fails a whole page of a
//! listing for one of them. So each key is percent-encoded before the library parses the response.

use crate::Pending;
use http::header::{ACCEPT_ENCODING, HeaderValue};
use object_store::{
    ClientOptions,
    client::{
        HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService,
        ReqwestConnector,
    },
};
use std::fmt::Write;

#[derive(Debug)]
pub(crate) struct Connector;

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(Service(
            ReqwestConnector::default().connect(options)?,
        )))
    }
}

#[derive(Debug)]
struct Service(HttpClient);

impl Service {
    /// Google unpacks an object with `Content-Encoding: gzip` unless the request accepts gzip, and
    /// then ignores ranges. Other requests do not accept it, because a proxy might pack them.
    async fn execute_without_unpacking(
        &self,
        request: HttpRequest,
    ) -> Result<HttpResponse, HttpError> {
        let read = request.method().is_safe().then(|| request.clone());
        let response = self.0.execute(request).await?;

        let is_unpacked = is_gzip(&response, "x-goog-stored-content-encoding")
            && !is_gzip(&response, "content-encoding");
        let Some(mut again) = read.filter(|_| is_unpacked) else {
            return Ok(response);
        };

        drop(response);
        again
            .headers_mut()
            .insert(ACCEPT_ENCODING, HeaderValue::from_static("gzip"));
        self.0.execute(again).await
    }
}

impl HttpService for Service {
    fn call<'a, 'b>(&'a self, request: HttpRequest) -> Pending<'b, Result<HttpResponse, HttpError>>
    where
        'a: 'b,
        Self: 'b,
    {
        Box::pin(async move {
            let is_listing = request
                .uri()
                .query()
                .is_some_and(|query| query.contains("list-type=2") || query.contains("comp=list"));
            let response = self.execute_without_unpacking(request).await?;
            if !is_listing || !response.status().is_success() {
                return Ok(response);
            }
            let (head, body) = response.into_parts();
            let xml = encode_keys(&String::from_utf8_lossy(&body.bytes().await?));
            Ok(HttpResponse::from_parts(head, xml.into()))
        })
    }
}

fn is_gzip(response: &HttpResponse, header: &str) -> bool {
    response
        .headers()
        .get(header)
        .is_some_and(|value| value.as_bytes() == b"gzip")
}

/// Encodes the text of each element `Key` and `Prefix`, and of Azure's `Name`.
fn encode_keys(xml: &str) -> String {
    let mut encoded = String::with_capacity(xml.len() + xml.len() / 4);
    for element in xml.split_inclusive('<') {
        match element.split_once('>') {
            Some((tag @ ("Key" | "Name" | "Prefix"), text)) => {
                encoded.extend([tag, ">"]);
                encode(text, &mut encoded);
            }
            _ => encoded += element,
        }
    }
    encoded
}

fn encode(mut text: &str, out: &mut String) {
    while let Some(first) = text.chars().next() {
        let (character, rest) = reference(text).unwrap_or((first, &text[first.len_utf8()..]));
        if character.is_ascii_control() || matches!(character, '/' | '.' | '%' | ' ') {
            write!(out, "%{:02X}", u32::from(character)).expect("writing to a string cannot fail");
        } else {
            *out += &text[..text.len() - rest.len()];
        }
        text = rest;
    }
}

/// Parses a numeric character reference, such as `&#13;`. Returns the text behind it too.
fn reference(text: &str) -> Option<(char, &str)> {
    let (number, rest) = text.strip_prefix("&#")?.split_once(';')?;
    let code = number
        .strip_prefix('x')
        .map_or_else(|| number.parse(), |hex| u32::from_str_radix(hex, 16));
    Some((char::from_u32(code.ok()?)?, rest))
}

/// Returns the key that a listing has in its encoded form.
pub(crate) fn decode(encoded: &str) -> String {
    let mut parts = encoded.split('%');
    let mut key = parts.next().unwrap_or_default().to_owned();
    for (code, rest) in parts.filter_map(|part| part.split_at_checked(2)) {
        key.extend(u8::from_str_radix(code, 16).map(char::from));
        key += rest;
    }
    key
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_key_becomes_one_plain_segment() {
        let xml = "<a><Key>/a//é \
             &amp;%2F&#13;&#x1;&#34;</Key><Prefix>../</Prefix><KeyCount>1.</KeyCount></a>";
        let expected = "<a><Key>%2Fa%2F%2Fé%20&amp;%252F%0D%01&#34;</Key><Prefix>%2E%2E%2F</Prefix><KeyCount>1.</KeyCount></a>";
        assert_eq!(encode_keys(xml), expected);
        assert_eq!(decode("%2Fa%2F%2Fé%20&%252F%0D"), "/a//é &%2F\r");
    }
}
