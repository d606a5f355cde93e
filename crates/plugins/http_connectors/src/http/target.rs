//! Pure: the URL for a record.

use connect_api::{Error, Result, record::Record, resources};
use connector_support::service::{json, refusal};
use web::{Url, percent_encode};

/// A server, and a path with a query that can have placeholders.
pub(super) struct Target {
    pub server: Url,
    path: String,
}

impl Target {
    /// Reads the value of the setting `key`. A record cannot choose the server.
    pub(super) fn parse(key: &str, text: &str) -> Result<Self> {
        let authority = text.find("://").map_or(0, |scheme| scheme + 3);
        let end = text[authority..]
            .find(['/', '?'])
            .map_or(text.len(), |end| authority + end);
        let (server, path) = text.split_at(end);
        if server.contains("${") {
            return Err(refusal(
                key,
                "has a placeholder in its host; only the path and the query can",
            ));
        }

        let server =
            Url::parse(server).map_err(|error| refusal(key, format!("is no URL: {error}")))?;
        resources::require_server(&server)?;
        let slash = if path.starts_with('/') { "" } else { "/" };
        Ok(Self {
            server,
            path: format!("{slash}{path}"),
        })
    }

    pub(super) fn has_key(&self) -> bool {
        self.path.contains("${key}")
    }

    /// Returns the path as it was written.
    pub(super) fn template(&self) -> &str {
        &self.path
    }

    pub(super) fn path(&self, record: &Record) -> Result<String> {
        let path = self
            .path
            .replace("${topic}", &percent_encode(&record.topic));
        if !self.has_key() {
            return Ok(path);
        }
        let key = json::name(record.key.view());
        // Each of these would address the whole collection, or its parent.
        if record.key.value.is_null() || matches!(&*key, "" | "." | "..") {
            return Err(Error::new(format!(
                "the key is `{key}`, which cannot stand for ${{key}} in the URL"
            )));
        }
        Ok(path.replace("${key}", &percent_encode(&key)))
    }
}
