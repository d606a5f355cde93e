//! Signs requests to other services of AWS than S3, with SigV4.

use super::{
    Config, chain,
    source::{Login, sign},
};
use crate::{Environment, Error, Pending, Result};
use object_store::{CredentialProvider, aws::AwsAuthorizer};
use transport::http::Method;

/// Signs the requests to one service.
#[derive(Debug)]
pub struct Signer {
    login: Login,
    service: String,
    region: String,
}

impl Signer {
    /// Uses the login and the region of `config`, whose endpoint is that of the service. It sends
    /// no request yet.
    pub fn new(config: &Config, service: &str, environment: Environment<'_>) -> Result<Self> {
        let source = chain::resolve(config, environment)?
            .ok_or_else(|| Error::refused("an anonymous login cannot sign requests"))?;
        Ok(Self {
            login: Login::new(source, config, environment),
            service: service.to_owned(),
            region: config.region.clone(),
        })
    }

    /// Returns the headers that sign a request.
    pub fn sign<'a>(
        &'a self,
        method: Method,
        url: &'a str,
        body: &'a str,
    ) -> Pending<'a, Result<Vec<(String, String)>>> {
        Box::pin(async move {
            let caller = self
                .login
                .get_credential()
                .await
                .map_err(|error| Error::of_library(&error))?;
            sign(
                &AwsAuthorizer::new(&caller, &self.service, &self.region),
                method,
                url,
                body,
            )
        })
    }
}
