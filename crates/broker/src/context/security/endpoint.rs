//! An address of an identity provider, or a file in its place.
//!
//! Its settings cannot change at run time, so only the broker's file decides what is fetched or read.
use super::login_modules::Options;
use bytes::Bytes;
use std::{fmt, fs::File, io::Read, path::PathBuf, time::Duration};
use transport::{Chain, Tls};
use web::{Client, Method, Request, Url};

const MAX_RESPONSE_BYTES: usize = 1 << 20;
const TIMEOUT: Duration = Duration::from_secs(5);

pub(super) enum Endpoint {
    File(PathBuf),
    Http { client: Box<Client>, server: Url, path_and_query: String },
}

impl Endpoint {
    /// As in Kafka, the options `ssl.*` of the login module say whom to trust.
    pub(super) fn parse(key: &str, text: &str, options: Option<&Options>) -> Result<Self, String> {
        if let Some(path) = text.strip_prefix("file:") {
            let path = path.strip_prefix("//").unwrap_or(path);
            return Ok(Self::File(web::percent_decode(path).into()));
        }
        let authority = text.find("://").map_or(0, |at| at + 3);
        let (server, path) =
            text.split_at(text[authority..].find('/').map_or(text.len(), |at| authority + at));
        let server = Url::parse(server).map_err(|error| {
            format!("`{key}` cannot be `{}`: {}", web::without_credentials(text), error.reason())
        })?;
        let ssl = options.into_iter().flatten().filter(|(option, _)| option.starts_with("ssl."));
        let mut client = Client::new();
        (client.tls, _) =
            Tls::from_settings(ssl).map_err(|error| format!("OAuthBearerLoginModule: {error}"))?;
        (client.timeout, client.max_response_bytes) = (Some(TIMEOUT), MAX_RESPONSE_BYTES);
        let path_and_query = if path.is_empty() { "/" } else { path }.to_owned();
        Ok(Self::Http { client: Box::new(client), server, path_and_query })
    }

    /// Returns the content of the file, or the body of the response. `complete` adds to the request.
    pub(super) async fn fetch(
        &self,
        method: Method,
        complete: impl FnOnce(Request) -> Request,
    ) -> Result<Bytes, String> {
        let (client, server, path_and_query) = match self {
            Self::Http { client, server, path_and_query } => (client, server, path_and_query),
            Self::File(path) => {
                let path = path.clone();
                return tokio::task::spawn_blocking(move || read(&path))
                    .await
                    .map_err(|error| error.to_string())?;
            }
        };
        let request =
            complete(client.request(method, server, path_and_query).header("Accept", "application/json"));
        let response = request.send().await.map_err(|error| Chain(&error).to_string())?;
        match response.status.is_success() {
            true => Ok(response.body),
            false => Err(format!("{self} responds with {}", response.status)),
        }
    }
}

pub(super) fn read(path: &std::path::Path) -> Result<Bytes, String> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(MAX_RESPONSE_BYTES as u64).read_to_end(&mut bytes));
    read.map(|_| bytes.into()).map_err(|error| format!("cannot read {}: {error}", path.display()))
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => path.display().fmt(f),
            Self::Http { server, path_and_query, .. } => write!(f, "{server}{path_and_query}"),
        }
    }
}
