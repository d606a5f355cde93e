//! An address of an identity provider, or a file in its place.
use super::Error;
use crate::{
    Tls,
    http::{
        Client, Method, Request, Url,
        url::{percent_decode, without_credentials},
    },
    settings,
};
use bytes::Bytes;
use std::{
    collections::BTreeMap,
    fmt,
    fs::File,
    io::Read,
    path::{Path, PathBuf},
    time::Duration,
};

const MAX_RESPONSE_BYTES: usize = 1 << 20;
const TIMEOUT: Duration = Duration::from_secs(5);

/// Where tokens or public keys come from: an `https:`, `http:` or `file:` URL.
#[derive(Debug)]
pub struct Endpoint {
    pub(super) client: Client,
    location: Location,
}

#[derive(Debug)]
enum Location {
    File(PathBuf),
    Http { server: Url, path_and_query: String },
}

impl Endpoint {
    /// Parses the value of the setting `key`, and opens nothing. As in Kafka, the options `ssl.*`
    /// of the login module say whom to trust.
    pub fn parse(
        key: &str,
        text: &str,
        options: Option<&BTreeMap<String, String>>,
    ) -> Result<Self, settings::Error> {
        let mut client = Client::new().with_proxy();
        if let Some(path) = text.strip_prefix("file:") {
            return Ok(Self {
                client,
                location: Location::File(file_path(path)),
            });
        }

        let (server, path_and_query) =
            Url::parse_resource(text).map_err(|error| settings::Error::BadValue {
                key: key.to_owned(),
                value: without_credentials(text),
                expected: format!("a `file:` URL or that of a server ({error})"),
            })?;
        let ssl = options
            .into_iter()
            .flatten()
            .filter(|(option, _)| option.starts_with("ssl."));
        (client.tls, _) = Tls::from_settings(ssl)?;
        (client.timeout, client.max_response_bytes) = (Some(TIMEOUT), MAX_RESPONSE_BYTES);
        Ok(Self {
            client,
            location: Location::Http {
                server,
                path_and_query,
            },
        })
    }

    /// Returns the content of the file, or the body of the response to a GET.
    pub async fn get(&self) -> Result<Bytes, Error> {
        match &self.location {
            Location::Http {
                server,
                path_and_query,
            } => super::send(self.client.request(Method::GET, server, path_and_query)).await,
            Location::File(path) => {
                let owned = path.clone();
                tokio::task::spawn_blocking(move || read(&owned))
                    .await
                    .map_err(|error| unreadable(path, &error))?
            }
        }
    }

    /// Reads the file, and blocks meanwhile. `None` for a server.
    pub fn read_file(&self) -> Option<Result<Bytes, Error>> {
        let Location::File(path) = &self.location else {
            return None;
        };
        Some(read(path))
    }

    pub(super) fn is_file(&self) -> bool {
        matches!(self.location, Location::File(_))
    }

    /// Begins a POST. `None` for a file.
    pub(super) fn post(&self) -> Option<Request> {
        let Location::Http {
            server,
            path_and_query,
        } = &self.location
        else {
            return None;
        };
        Some(self.client.request(Method::POST, server, path_and_query))
    }
}

/// Converts what follows `file:`.
fn file_path(text: &str) -> PathBuf {
    let path = percent_decode(text.strip_prefix("//").unwrap_or(text));
    host::fs::from_uri_path(&path).to_owned()
}

fn read(path: &Path) -> Result<Bytes, Error> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| {
            file.take(MAX_RESPONSE_BYTES as u64 + 1)
                .read_to_end(&mut bytes)
        })
        .map_err(|error| unreadable(path, &error))?;
    if bytes.len() > MAX_RESPONSE_BYTES {
        return Err(unreadable(path, &"it is larger than 1 MiB"));
    }
    Ok(bytes.into())
}

fn unreadable(path: &Path, reason: &dyn fmt::Display) -> Error {
    Error::File {
        path: path.display().to_string(),
        reason: reason.to_string(),
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.location {
            Location::File(path) => path.display().fmt(f),
            Location::Http {
                server,
                path_and_query,
            } => write!(f, "{server}{path_and_query}"),
        }
    }
}
