//! Signs requests to other services of AWS than S3, with SigV4.

use super::{
    Config, chain,
    source::{Login, sign},
};
use crate::{Environment, Error, Pending, Result};
use base::hex::to_hex;
use object_store::aws::AwsAuthorizer;
use ring::{digest, hmac};
use std::time::Duration;
use transport::http::{Method, url::percent_encode};

const ALGORITHM: &str = "AWS4-HMAC-SHA256";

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
            let caller = self.login.current().await?.keys;
            sign(
                &AwsAuthorizer::new(&caller, &self.service, &self.region),
                method,
                url,
                body,
            )
        })
    }

    /// Signs a GET of `https://HOST/?QUERY`, whose query is percent-encoded. Returns the URL with its
    /// signature, and when that expires, in milliseconds since 1970.
    pub fn presign<'a>(
        &'a self,
        url: &'a str,
        lifetime: Duration,
    ) -> Pending<'a, Result<(String, i64)>> {
        // The libraries presign only for S3, which leaves the body out of the signature.
        Box::pin(async move {
            let (host, query) = url
                .strip_prefix("https://")
                .and_then(|rest| rest.split_once("/?"))
                .ok_or_else(|| Error::refused(format!("`{url}` is not https://HOST/?QUERY")))?;
            let caller = self.login.current().await?;

            let now = jiff::Timestamp::now();
            let time = now.strftime("%Y%m%dT%H%M%SZ").to_string();
            let scope = format!(
                "{}/{}/{}/aws4_request",
                &time[..8],
                self.region,
                self.service
            );
            let credential = percent_encode(&format!("{}/{scope}", caller.keys.key_id));
            let mut parameters = vec![
                format!("X-Amz-Algorithm={ALGORITHM}"),
                format!("X-Amz-Credential={credential}"),
                format!("X-Amz-Date={time}"),
                format!("X-Amz-Expires={}", lifetime.as_secs()),
                "X-Amz-SignedHeaders=host".to_owned(),
            ];
            if let Some(token) = &caller.keys.token {
                parameters.push(format!("X-Amz-Security-Token={}", percent_encode(token)));
            }
            parameters.extend(query.split('&').map(str::to_owned));
            parameters.sort_by(|a, b| a.split_once('=').cmp(&b.split_once('=')));
            let query = parameters.join("&");

            let request = format!("GET\n/\n{query}\nhost:{host}\n\nhost\n{}", sha256(""));
            let message = format!("{ALGORITHM}\n{time}\n{scope}\n{}", sha256(&request));
            let signature = signature(&caller.keys.secret_key, &scope, &message);

            let end = now.as_second().saturating_add_unsigned(lifetime.as_secs());
            Ok((
                format!("https://{host}/?{query}&X-Amz-Signature={signature}"),
                caller.expires_ms.min(end.saturating_mul(1000)),
            ))
        })
    }
}

fn sha256(text: &str) -> String {
    to_hex(digest::digest(&digest::SHA256, text.as_bytes()).as_ref())
}

/// Derives a key from each part of the scope in turn, and signs with the last one.
fn signature(secret: &str, scope: &str, message: &str) -> String {
    let mut bytes = format!("AWS4{secret}").into_bytes();
    for part in scope.split('/').chain([message]) {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &bytes);
        bytes = hmac::sign(&key, part.as_bytes()).as_ref().to_vec();
    }
    to_hex(&bytes)
}
