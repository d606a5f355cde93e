//! Remote signing: a REST catalog signs each request to S3, and hands out no keys.
//!
//! Source: Iceberg's `s3-signer-open-api.yaml`.

use super::{
    PREFIX,
    session::{Endpoint, Session},
};
use crate::spec::items;
use bucket::{
    Pending,
    aws::{Provider, RemoteSigner, RequestHead},
};
use connect_api::{Result, config_def::Settings};
use file_io::store::s3;
use serde_json::{Value as Json, json};
use std::{
    fmt,
    sync::{Arc, Mutex, PoisonError},
};
use tokio::runtime::Handle;

const ENABLED: &str = "iceberg.catalog.s3.remote-signing-enabled";

#[derive(Clone)]
pub(super) struct CatalogSigner {
    session: Arc<Mutex<Session>>,
    endpoint: Endpoint,
    region: String,
}

impl CatalogSigner {
    /// Returns whether the connector itself asks for remote signing.
    pub(super) fn is_wanted(given: &Settings) -> bool {
        is_enabled(given)
    }

    /// Returns whether the catalog offers signatures in place of keys, and the connector has not
    /// made a choice.
    pub(super) fn is_offered(given: &Settings, effective: &Settings) -> bool {
        is_enabled(effective)
            && !given.contains_key(ENABLED)
            && !effective.contains_key(s3::ICEBERG.keys[0])
    }

    /// `token` is one that the catalog has issued for this table.
    pub(super) fn new(
        session: Arc<Mutex<Session>>,
        settings: &Settings,
        region: String,
        token: Option<&str>,
    ) -> Self {
        let first = |names: &[&str]| {
            names
                .iter()
                .find_map(|name| settings.get(&format!("{PREFIX}{name}")))
                .map(|value| value.trim_matches('/'))
        };
        let server = first(&["signer.uri", "s3.signer.uri", "uri"]).unwrap_or_default();
        let path = first(&["signer.endpoint", "s3.signer.endpoint"]).unwrap_or("v1/aws/s3/sign");
        let url = if path.contains("://") {
            path.to_owned()
        } else {
            format!("{server}/{path}")
        };

        Self {
            session,
            endpoint: Endpoint {
                url,
                token: token.map(str::to_owned),
            },
            region,
        }
    }

    fn ask(&self, mut request: RequestHead) -> Result<RequestHead> {
        let headers: Json = request
            .headers
            .drain(..)
            .map(|(name, value)| (name, json!([value])))
            .collect();
        let body = json!({
            "region": self.region,
            "method": request.method,
            "uri": request.url,
            "headers": headers,
        });
        let mut session = self.session.lock().unwrap_or_else(PoisonError::into_inner);
        let signed = session
            .call_at(&self.endpoint, Some(&body))?
            .into_body("sign a request to S3")?;

        if let Some(url) = signed["uri"].as_str() {
            url.clone_into(&mut request.url);
        }
        for (name, values) in signed["headers"].as_object().into_iter().flatten() {
            let values: Vec<_> = items(values).iter().filter_map(Json::as_str).collect();
            // This one tells the client whether it may reuse the signature.
            if !name.eq_ignore_ascii_case("cache-control") {
                request.headers.push((name.clone(), values.join(",")));
            }
        }
        Ok(request)
    }
}

impl RemoteSigner for CatalogSigner {
    fn sign(&self, request: RequestHead) -> Pending<'_, bucket::Result<RequestHead>> {
        let signer = self.clone();
        Box::pin(async move {
            match tokio::task::spawn_blocking(move || signer.ask(request)).await {
                Ok(Ok(signed)) => Ok(signed),
                Ok(Err(error)) if error.is_retriable() => {
                    Err(bucket::Error::unavailable(error.to_string()))
                }
                Ok(Err(error)) => Err(bucket::Error::refused(format!(
                    "{error}; {ENABLED}=false uses the worker's own login"
                ))),
                Err(ended) => Err(bucket::Error::unavailable(ended.to_string())),
            }
        })
    }
}

impl fmt::Debug for CatalogSigner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CatalogSigner").finish_non_exhaustive()
    }
}

/// A catalog's offer counts if the worker has no login. It must not replace one, which can have
/// rights that the catalog's signatures lack.
pub(super) fn accepts_offer(s3: &s3::Settings) -> bool {
    let config = s3.config();
    let has_login = config.providers.contains(&Provider::Anonymous)
        || Handle::current().block_on(config.has_login(&bucket::process_environment));
    if has_login {
        tracing::warn!(
            "the catalog offers to sign the requests to S3, but the worker's own login is used; \
             set {ENABLED}=true if S3 refuses that"
        );
    }
    !has_login
}

fn is_enabled(settings: &Settings) -> bool {
    settings
        .get(ENABLED)
        .is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}
