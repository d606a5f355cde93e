//! Buckets of Google Cloud Storage, and the login to all of Google's services.

mod source;

use crate::{
    Bucket, Connection, Environment, Error, Pending, Result, Usage,
    connection::retry,
    listing,
    login::{header_text, json, read_file},
    objects::Backend,
};
use object_store::{
    CredentialProvider, StaticCredentialProvider,
    gcp::{GcpCredential, GoogleCloudStorageBuilder},
};
use serde_json::Value;
use source::Source;
use std::{fmt, path::Path, sync::Arc};
use transport::{http::Client, oauth::TokenCache};

const STORAGE_SCOPE: &str = "https://www.googleapis.com/auth/devstorage.read_write";
const DOMAINS: [&str; 3] = [
    ".googleapis.com",
    ".firebaseio.com",
    ".firebasedatabase.app",
];

/// How to reach a service of Google.
#[derive(Clone, Debug, Default)]
pub struct Config {
    /// The server.
    pub connection: Connection,
    /// Default: the application default credentials.
    pub credentials: Option<Credentials>,
}

/// An identity at Google.
#[derive(Clone)]
pub struct Credentials {
    source: Arc<Source>,
    project: Option<String>,
}

/// Keeps an access token, and renews it before it expires.
#[derive(Debug)]
pub struct Login {
    credentials: Credentials,
    scopes: &'static str,
    client: Client,
    cache: TokenCache<String, Error>,
}

impl Credentials {
    /// Reads a file as Google's console and `gcloud` write it.
    pub fn read(path: &str) -> Result<Self> {
        Self::new(&json(&read_file(path)?)).map_err(|error| error.within(path))
    }

    /// Parses the content of such a file. It must not be one that sends other files of this machine
    /// to a server.
    pub fn parse(text: &str) -> Result<Self> {
        let credentials = Self::new(&json(text))?;
        if credentials.source.is_federated() {
            return Err(Error::refused(
                "credentials of the type `external_account` must be in a file",
            ));
        }
        Ok(credentials)
    }

    /// Takes an access token as it is. It is never renewed.
    pub fn of_token(token: &str) -> Result<Self> {
        Ok(Self {
            source: Arc::new(Source::Token(header_text("token", Some(token))?)),
            project: None,
        })
    }

    fn new(file: &Value) -> Result<Self> {
        Ok(Self {
            source: Arc::new(Source::parse(file)?),
            project: file["project_id"].as_str().map(str::to_owned),
        })
    }

    /// Finds the application default credentials: a named file, the file of `gcloud`, then the
    /// metadata service.
    fn find(connection: &Connection, variable: Environment<'_>) -> Result<Option<Self>> {
        let folder = variable("CLOUDSDK_CONFIG")
            .or_else(|| Some(variable("APPDATA")? + "/gcloud"))
            .or_else(|| Some(variable(host::machine::HOME_VARIABLE)? + "/.config/gcloud"));
        let of_gcloud = folder
            .map(|folder| folder + "/application_default_credentials.json")
            .filter(|path| Path::new(path).exists());
        if let Some(path) = variable("GOOGLE_APPLICATION_CREDENTIALS").or(of_gcloud) {
            return Self::read(&path).map(Some);
        }

        let may_ask = connection.is_in(&DOMAINS)
            && !variable("NO_GCE_CHECK").is_some_and(|value| value.eq_ignore_ascii_case("true"));
        let host = variable("GCE_METADATA_HOST")
            .or_else(|| may_ask.then(|| "metadata.google.internal".to_owned()));
        Ok(host.map(|host| Self {
            source: Arc::new(Source::Metadata { host }),
            project: None,
        }))
    }
}

impl Config {
    /// Prepares the login for these scopes, with blanks between them. It sends no request yet.
    ///
    /// Returns `None` for an emulator: a server without TLS, for which there are no credentials.
    pub fn login(
        &self,
        scopes: &'static str,
        environment: Environment<'_>,
    ) -> Result<Option<Login>> {
        let credentials = match &self.credentials {
            Some(credentials) => Some(credentials.clone()),
            None => Credentials::find(&self.connection, environment)?,
        };
        if credentials.is_none() && !self.connection.is_plain() {
            return Err(Error::refused(
                "there are no default credentials; give the key of a service account, set \
                 GOOGLE_APPLICATION_CREDENTIALS, or unset NO_GCE_CHECK for the account of the \
                 machine",
            ));
        }

        let client = self.connection.login_client();
        Ok(credentials.map(|credentials| Login {
            credentials,
            scopes,
            client,
            cache: TokenCache::default(),
        }))
    }

    /// Creates the client of a bucket. It sends no request yet.
    pub fn open(&self, name: &str, environment: Environment<'_>) -> Result<Bucket> {
        Bucket::new(format!("gs://{name}"), self.backend(name, environment))
    }

    /// Returns what this configuration uses of the machine.
    pub fn usage(&self) -> Usage {
        let mut urls = vec![
            self.connection
                .endpoint
                .as_deref()
                .unwrap_or("https://storage.googleapis.com")
                .to_owned(),
        ];

        let source = self
            .credentials
            .as_ref()
            .map(|credentials| &credentials.source);
        urls.extend(source.map(|source| source.urls()).unwrap_or_default());

        // A federation sends a token of the machine.
        let is_machine = source.is_none_or(|source| source.is_federated());
        Usage {
            urls,
            roles: Vec::from_iter(is_machine.then(|| "gcp".to_owned())),
            files: Vec::from_iter(source.and_then(|source| source.token_file())),
        }
    }

    fn backend(&self, name: &str, environment: Environment<'_>) -> Result<Arc<dyn Backend>> {
        let mut builder = GoogleCloudStorageBuilder::new()
            .with_client_options(self.connection.options(name)?)
            .with_http_connector(listing::Connector)
            .with_bucket_name(name)
            // Batches belong to the JSON API, which proxies and compatible stores may lack.
            .with_disable_bulk_delete(true)
            .with_retry(retry());
        builder = match self.login(STORAGE_SCOPE, environment)? {
            Some(login) => builder.with_credentials(Arc::new(login)),
            None => builder
                .with_credentials(Arc::new(StaticCredentialProvider::new(GcpCredential {
                    bearer: String::new(),
                })))
                .with_skip_signature(true),
        };

        if let Some(url) = &self.connection.endpoint {
            builder = builder.with_base_url(url.trim_end_matches('/'));
        }
        Ok(Arc::new(
            builder
                .build()
                .map_err(|error| Error::refused(error.to_string()))?,
        ))
    }
}

impl Login {
    /// Returns the project that the credentials name.
    pub fn project(&self) -> Option<&str> {
        self.credentials.project.as_deref()
    }

    /// Returns an access token that is valid now.
    pub fn token(&self) -> Pending<'_, Result<String>> {
        Box::pin(
            self.cache
                .get(self.credentials.source.fetch(&self.client, self.scopes)),
        )
    }
}

impl CredentialProvider for Login {
    type Credential = GcpCredential;

    fn get_credential<'a, 'b>(&'a self) -> Pending<'b, object_store::Result<Arc<GcpCredential>>>
    where
        'a: 'b,
        Self: 'b,
    {
        Box::pin(async {
            Ok(Arc::new(GcpCredential {
                bearer: self.token().await.map_err(Error::into_library)?,
            }))
        })
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials")
            .field("project", &self.project)
            .finish_non_exhaustive()
    }
}
