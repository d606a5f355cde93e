//! Pure: keeps the keys of a request out of its stored position.
//!
//! A service often repeats a parameter such as `api_key` in its link to the next page. A position
//! has a placeholder there, which also lets the connector go on with a new key.

use connect_api::record::SourceOffset;
use serde_json::Value;

const PLACEHOLDER: &str = "${configured}";
/// This differs from `connect_api::secrets`, and can never lose a word: stored positions have
/// placeholders for these parameters.
const SECRET_WORDS: [&str; 9] = [
    "key",
    "token",
    "secret",
    "passw",
    "pwd",
    "auth",
    "sig",
    "credential",
    "appid",
];

/// The names and values of the configured parameters that may be secrets.
#[derive(Clone)]
pub(super) struct LinkSecrets(Vec<(String, String)>);

impl LinkSecrets {
    /// Takes the URL and the parameters of the first request.
    pub(super) fn new(texts: [&str; 2]) -> Self {
        let is_secret = |name: &str| {
            SECRET_WORDS
                .iter()
                .any(|it| name.to_ascii_lowercase().contains(it))
        };
        let parameters = texts
            .into_iter()
            .flat_map(|text| text.split(['?', '&']).skip(1))
            .filter_map(|it| it.split_once('='))
            .filter(|(name, value)| is_secret(name) && !value.is_empty() && !value.contains("${"));
        Self(
            parameters
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
        )
    }

    pub(super) fn hide(&self, link: &str) -> String {
        // Another value is the service's own, such as the token of a page.
        self.replace(link, |found, secret| {
            (decoded(found) == decoded(secret)).then_some(PLACEHOLDER)
        })
    }

    pub(super) fn hide_all(&self, offset: SourceOffset) -> SourceOffset {
        map_texts(offset, |link| self.hide(link))
    }

    pub(super) fn restore_all(&self, offset: SourceOffset) -> SourceOffset {
        map_texts(offset, |link| {
            self.replace(link, |found, secret| {
                (found == PLACEHOLDER).then_some(secret)
            })
        })
    }

    /// `choose` gets the value in the link and the configured one, and may return a new value.
    fn replace<'a>(
        &'a self,
        link: &str,
        choose: impl Fn(&str, &'a str) -> Option<&'a str>,
    ) -> String {
        let mut replaced = String::new();
        for piece in link.split_inclusive(['?', '&']) {
            let parameter = piece.trim_end_matches(['?', '&']);
            let (name, found) = parameter.split_once('=').unwrap_or_default();
            let mut secrets = self.0.iter().filter(|(known, _)| known == name);
            match secrets.find_map(|(_, secret)| choose(found, secret)) {
                Some(value) => replaced.extend([name, "=", value, &piece[parameter.len()..]]),
                None => replaced += piece,
            }
        }
        replaced
    }
}

fn map_texts(mut offset: SourceOffset, change: impl Fn(&str) -> String) -> SourceOffset {
    for value in offset.values_mut() {
        if let Value::String(text) = value {
            *text = change(text);
        }
    }
    offset
}

/// A service may escape other characters than the configuration does.
fn decoded(text: &str) -> Vec<u8> {
    let mut pieces = text.split('%');
    let mut bytes = Vec::from(pieces.next().unwrap_or_default());
    for piece in pieces {
        let code = piece
            .get(..2)
            .and_then(|it| u8::from_str_radix(it, 16).ok());
        bytes.push(code.unwrap_or(b'%'));
        bytes.extend(piece.bytes().skip(if code.is_some() { 2 } else { 0 }));
    }
    bytes
}
