//! Lets another service sign each request to a bucket, so that this process needs no keys.

use crate::{Error, Pending, Result, listing};
use http::{HeaderName, HeaderValue};
use object_store::{
    ClientOptions,
    client::{
        HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
    },
};
use std::{fmt, sync::Arc};

/// A request without its body.
#[derive(Clone, Debug)]
pub struct RequestHead {
    /// Such as `PUT`.
    pub method: String,
    /// The whole URL.
    pub url: String,
    /// The names and values of the headers.
    pub headers: Vec<(String, String)>,
}

/// A service that has the keys of a bucket.
pub trait RemoteSigner: fmt::Debug + Send + Sync {
    /// Returns the request with its signature.
    fn sign(&self, request: RequestHead) -> Pending<'_, Result<RequestHead>>;
}

#[derive(Debug)]
pub(super) struct Connector(pub(super) Arc<dyn RemoteSigner>);

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(Service {
            signer: self.0.clone(),
            client: listing::Connector.connect(options)?,
        }))
    }
}

#[derive(Debug)]
struct Service {
    signer: Arc<dyn RemoteSigner>,
    client: HttpClient,
}

impl Service {
    async fn sign(&self, request: &mut HttpRequest) -> Result<()> {
        let mut headers = Vec::new();
        for (name, value) in request.headers() {
            let value = value.to_str().unwrap_or_default();
            headers.push((name.to_string(), value.to_owned()));
        }
        let head = RequestHead {
            method: request.method().to_string(),
            url: request.uri().to_string(),
            headers,
        };
        let signed = self.signer.sign(head).await?;

        let invalid = |part| Error::refused(format!("the signer has returned an invalid {part}"));
        *request.uri_mut() = signed.url.parse().map_err(|_| invalid("URL"))?;
        for (name, value) in signed.headers {
            request.headers_mut().insert(
                HeaderName::try_from(name).map_err(|_| invalid("header"))?,
                HeaderValue::try_from(value).map_err(|_| invalid("header"))?,
            );
        }
        Ok(())
    }
}

impl HttpService for Service {
    fn call<'a, 'b>(
        &'a self,
        mut request: HttpRequest,
    ) -> Pending<'b, Result<HttpResponse, HttpError>>
    where
        'a: 'b,
        Self: 'b,
    {
        Box::pin(async move {
            self.sign(&mut request)
                .await
                .map_err(|error| HttpError::new(HttpErrorKind::Unknown, error))?;
            self.client.execute(request).await
        })
    }
}
