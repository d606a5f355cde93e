//! The settings for Azure Blob Storage.

use super::{
    Result, Store,
    objects::{DEFAULT_PART_SIZE, Objects, endpoint},
};
use crate::settings::refusal;
use bucket::{Connection, azure, process_environment};
use connect_api::{
    config_def::{
        Config, Key,
        keys::{optional, secret},
    },
    proxy::ProxyKeys,
};
use std::sync::Arc;

const KEY: &str = "azblob.account.key";
const SAS_TOKEN: &str = "azblob.sas.token";
const PROXY: ProxyKeys = ProxyKeys {
    address: "azblob.proxy.url",
    port: None,
    user: "azblob.proxy.username",
    password: "azblob.proxy.password",
};

#[derive(Clone, Default)]
pub struct Settings {
    pub(super) config: azure::Config,
    pub part_size: usize,
}

impl Settings {
    pub fn keys() -> Vec<Key> {
        let own = vec![
            optional(
                "azblob.account.name",
                "The storage account. Default: `$AZURE_STORAGE_ACCOUNT`.",
            ),
            secret(
                KEY,
                "A key of the account. Default: the login in the environment, then the managed \
                 identity.",
            ),
            secret(SAS_TOKEN, "A shared access signature, in place of the key."),
            optional(
                "azblob.endpoint",
                "URL of the account. Default: `https://ACCOUNT.blob.core.windows.net`.",
            ),
        ];
        [own, PROXY.keys()].concat()
    }

    pub fn new(config: &Config) -> connect_api::Result<Self> {
        let [key, sas_token] =
            [KEY, SAS_TOKEN].map(|key| config.non_empty_secret(key).map(Into::into));
        if key.is_some() && sas_token.is_some() {
            return Err(refusal(
                SAS_TOKEN,
                format!("is set beside {KEY}; remove one of them"),
            ));
        }

        let connection = Connection {
            endpoint: endpoint(config, &["azblob.endpoint", "store.url"])?,
            proxy: PROXY.read(config)?,
        };
        let account = config
            .non_empty_string("azblob.account.name")
            .map(str::to_owned);
        Ok(Self {
            config: azure::Config {
                connection,
                account,
                key,
                sas_token,
            },
            part_size: DEFAULT_PART_SIZE,
        })
    }

    pub(super) fn connect(&self, name: &str) -> Result<Arc<dyn Store>> {
        Ok(Arc::new(Objects::new(
            self.config.open(name, &process_environment)?,
            self.part_size,
        )))
    }
}
