//! Has the SQL servers of a platform encrypt their statements with the active key.
use super::{CheckError, Part, Platform, server::json_of};
use serde::Deserialize;
use transport::http::Method;

/// What one service has done.
#[derive(Debug, Deserialize)]
#[non_exhaustive]
pub struct Reencryption {
    /// The id of the only key that it needs now.
    pub key: String,
    /// How many it has stored.
    pub statements: u64,
}

impl Platform {
    /// Returns a result for each SQL server.
    pub async fn encrypt_statements(&self) -> Result<Vec<Reencryption>, CheckError> {
        let mut results = Vec::new();
        for server in self.servers.iter().filter(|it| it.part == Part::Queries) {
            let request = server
                .endpoint
                .request(Method::POST, "/secrets/reencrypt")
                .await?;
            // Each statement takes a transaction.
            let response = request
                .json("{}".to_owned())
                .without_timeout()
                .send()
                .await?;

            let result = serde_json::from_value(json_of(&response)?);
            results.push(result.map_err(|error| CheckError::Failed(error.to_string()))?);
        }
        Ok(results)
    }
}
