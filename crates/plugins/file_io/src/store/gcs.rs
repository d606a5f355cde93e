//! The settings for Google Cloud Storage.

use super::{
    Result, Store,
    objects::{DEFAULT_PART_SIZE, Objects, endpoint},
};
use crate::settings::refusal;
use bucket::{
    Connection,
    google::{self, Credentials},
    process_environment,
};
use connect_api::{
    config_def::{
        Config, Key,
        keys::{optional, secret},
    },
    proxy::ProxyKeys,
    resources,
};
use std::sync::Arc;

const PATH: &str = "gcs.credentials.path";
const JSON: &str = "gcs.credentials.json";
const PROXY: ProxyKeys = ProxyKeys {
    address: "gcs.proxy.url",
    port: None,
    user: "gcs.proxy.username",
    password: "gcs.proxy.password",
};

#[derive(Clone, Default)]
pub struct Settings {
    pub(super) config: google::Config,
    pub part_size: usize,
}

impl Settings {
    pub fn keys() -> Vec<Key> {
        let own = vec![
            optional(
                PATH,
                "File on each worker with Google's credentials, in JSON. Default: the \
                 application default credentials.",
            ),
            secret(JSON, "The content of that file, in place of its path."),
            optional("gcs.endpoint", "URL of the server. Default: Google's."),
        ];
        [own, PROXY.keys()].concat()
    }

    pub fn new(config: &Config) -> connect_api::Result<Self> {
        let unusable = |key, error| refusal(key, format!("cannot be used: {error}"));
        config
            .non_empty_string(PATH)
            .map(resources::require_path)
            .transpose()?;

        let credentials = match (config.non_empty_string(PATH), config.non_empty_secret(JSON)) {
            (Some(_), Some(_)) => {
                return Err(refusal(
                    JSON,
                    format!("is set beside {PATH}; remove one of them"),
                ));
            }
            (Some(path), None) => {
                Some(Credentials::read(path).map_err(|error| unusable(PATH, error))?)
            }
            (None, text) => text
                .map(Credentials::parse)
                .transpose()
                .map_err(|error| unusable(JSON, error))?,
        };

        let connection = Connection {
            endpoint: endpoint(config, &["gcs.endpoint", "store.url"])?,
            proxy: PROXY.read(config)?,
        };
        Ok(Self {
            config: google::Config {
                connection,
                credentials,
            },
            part_size: DEFAULT_PART_SIZE,
        })
    }

    /// Logs in with an access token, in place of any other credentials.
    pub fn use_token(&mut self, token: &str) -> Result<()> {
        self.config.credentials = Some(Credentials::of_token(token)?);
        Ok(())
    }

    pub(super) fn connect(&self, name: &str) -> Result<Arc<dyn Store>> {
        Ok(Arc::new(Objects::new(
            self.config.open(name, &process_environment)?,
            self.part_size,
        )))
    }
}
