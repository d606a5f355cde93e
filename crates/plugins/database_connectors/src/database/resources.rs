//! What a connection to a database uses of the worker.

use super::address::{Address, Dialect, SYSTEM_ISSUERS};
use connect_api::{
    Result,
    resources::{self, Resource},
};
use std::path::PathBuf;
use transport::http::url::percent_decode;

/// The parameters of the drivers that name a file.
const FILES: [&str; 5] = ["serverSslCert", "sslCa", "sslcert", "sslkey", "sslrootcert"];

impl Address {
    pub(crate) fn require_resources(&self) -> Result<()> {
        if self.dialect == Dialect::Sqlite {
            return resources::require(Resource::SqliteFile(sqlite_file(&self.database)));
        }

        for (host, port) in &self.hosts {
            let address = if host.contains(':') {
                format!("[{host}]:{port}")
            } else {
                format!("{host}:{port}")
            };
            resources::require(Resource::Address(address))?;
        }

        FILES
            .iter()
            .filter_map(|name| Some((*name, self.parameter(name)?)))
            .filter(|parameter| *parameter != ("sslrootcert", SYSTEM_ISSUERS))
            .try_for_each(|(_, file)| resources::require_path(file))
    }
}

/// Returns the file that SQLite opens for a name, which may be a URI.
fn sqlite_file(name: &str) -> PathBuf {
    let Some(uri) = name.strip_prefix("file:") else {
        return name.into();
    };
    let path = uri.strip_prefix("//localhost").unwrap_or(uri);
    percent_decode(path.split(['?', '#']).next().unwrap_or_default()).into()
}
