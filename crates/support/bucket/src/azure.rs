//! Containers of Azure Blob Storage.

use crate::{
    Bucket, Connection, Environment, Error, Result, Usage, connection::retry, listing,
    objects::Backend,
};
use object_store::azure::{AzureConfigKey as Key, MicrosoftAzureBuilder};
use std::sync::Arc;
use transport::sasl::Password;

/// The variables that each make a login, as Azure's own tools read them.
const LOGINS: [(Key, &str); 5] = [
    (Key::AccessKey, "AZURE_STORAGE_KEY"),
    (Key::SasKey, "AZURE_STORAGE_SAS_TOKEN"),
    (Key::ClientSecret, "AZURE_CLIENT_SECRET"),
    (Key::FederatedTokenFile, "AZURE_FEDERATED_TOKEN_FILE"),
    (Key::MsiEndpoint, "IDENTITY_ENDPOINT"),
];
/// The variables that name an application in Entra ID.
const APPLICATION: [(Key, &str); 3] = [
    (Key::ClientId, "AZURE_CLIENT_ID"),
    (Key::AuthorityId, "AZURE_TENANT_ID"),
    (Key::AuthorityHost, "AZURE_AUTHORITY_HOST"),
];

/// How to reach a container. Without a key or a token, the login is that of the environment, and
/// then the machine's managed identity.
#[derive(Clone, Debug, Default)]
pub struct Config {
    /// The server. The URL of an emulator ends with the account.
    pub connection: Connection,
    /// The storage account. Default: `AZURE_STORAGE_ACCOUNT`.
    pub account: Option<String>,
    /// A key of the account.
    pub key: Option<Password>,
    /// A shared access signature.
    pub sas_token: Option<Password>,
}

impl Config {
    /// Creates the client of a container. It sends no request yet.
    pub fn open(&self, name: &str, environment: Environment<'_>) -> Result<Bucket> {
        let mut bucket = Bucket::new(format!("az://{name}"), self.backend(name, environment))?;
        bucket.copies_in_background = true;
        Ok(bucket)
    }

    /// Returns what this configuration uses of the machine.
    pub fn usage(&self) -> Usage {
        let default = || {
            Some(format!(
                "https://{}.blob.core.windows.net",
                self.account.as_ref()?
            ))
        };
        let has_own_login =
            self.account.is_some() && (self.key.is_some() || self.sas_token.is_some());
        Usage {
            urls: Vec::from_iter(self.connection.endpoint.clone().or_else(default)),
            roles: Vec::from_iter((!has_own_login).then(|| "azure".to_owned())),
            files: Vec::new(),
        }
    }

    fn backend(&self, name: &str, variable: Environment<'_>) -> Result<Arc<dyn Backend>> {
        let account = self
            .account
            .clone()
            .or_else(|| variable("AZURE_STORAGE_ACCOUNT"));
        let account = account.ok_or_else(|| {
            Error::refused("neither a setting nor AZURE_STORAGE_ACCOUNT names the storage account")
        })?;
        if !account.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
            return Err(Error::refused(format!(
                "{account:?} is no name of a storage account, which has only letters and digits"
            )));
        }

        let mut builder = MicrosoftAzureBuilder::new()
            .with_client_options(self.connection.options(name)?)
            .with_http_connector(listing::Connector)
            .with_account(account)
            .with_container_name(name)
            .with_retry(retry());
        if let Some(url) = &self.connection.endpoint {
            builder = builder.with_endpoint(url.trim_end_matches('/').to_owned());
        }

        let application = APPLICATION.iter().filter_map(|(key, name)| {
            Some((*key, variable(name)?.trim_end_matches('/').to_owned()))
        });
        for (key, value) in application.chain(self.login(variable)?) {
            builder = builder.with_config(key, value);
        }

        Ok(Arc::new(
            builder
                .build()
                .map_err(|error| Error::refused(error.to_string()))?,
        ))
    }

    /// Returns the first login that is configured. Without one, the library asks the metadata
    /// service.
    fn login(&self, variable: Environment<'_>) -> Result<Option<(Key, String)>> {
        let given = [(Key::AccessKey, &self.key), (Key::SasKey, &self.sas_token)];
        let given = given
            .into_iter()
            .find_map(|(key, value)| Some((key, value.as_ref()?.reveal().to_owned())));
        match given.or_else(|| {
            LOGINS
                .iter()
                .find_map(|(key, name)| Some((*key, variable(name)?)))
        }) {
            Some((Key::ClientSecret | Key::FederatedTokenFile, _))
                if APPLICATION[..2]
                    .iter()
                    .any(|(_, name)| variable(name).is_none()) =>
            {
                Err(Error::refused(
                    "the login of an application needs AZURE_CLIENT_ID and AZURE_TENANT_ID",
                ))
            }
            None if !self.connection.is_in(&[
                ".core.windows.net",
                ".core.chinacloudapi.cn",
                ".core.usgovcloudapi.net",
            ]) =>
            {
                Err(Error::refused(
                    "there are no credentials; give the key of the account or a shared access \
                     signature",
                ))
            }
            login => Ok(login),
        }
    }
}
