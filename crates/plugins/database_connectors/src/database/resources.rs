//! What a connection to a database uses of the worker.

use super::address::{Address, Dialect, SYSTEM_ISSUERS};
use connect_api::{
    Result,
    resources::{self, Resource},
};

/// The parameters of the drivers that name a file.
const FILES: [&str; 5] = ["serverSslCert", "sslCa", "sslcert", "sslkey", "sslrootcert"];

impl Address {
    pub(crate) fn require_resources(&self) -> Result<()> {
        if self.dialect == Dialect::Sqlite {
            // A statement can open any file, with ATTACH or VACUUM INTO.
            return resources::require_feature("sqlite");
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
