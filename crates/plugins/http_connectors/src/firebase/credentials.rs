//! Requests to a service of Google, with the connector's credentials or the application default
//! credentials.

use bucket::{
    Connection, ErrorKind,
    google::{self, Credentials, Login},
    process_environment,
};
use connect_api::{Error, Result, config_def::Config, proxy::ProxyKeys, resources};
use connector_support::service::{self, refusal};
use web::{Client, Method, Response, StatusCode, Url};

const PATH: &str = "gcp.firebase.credentials.path";
const JSON: &str = "gcp.firebase.credentials.json";
pub(super) const PROXY: ProxyKeys = ProxyKeys {
    address: "proxy.url",
    port: None,
    user: "proxy.user",
    password: "proxy.password",
};

/// Sends requests to one service.
pub(super) struct Session {
    service: &'static str,
    url: Url,
    client: Client,
    scopes: &'static str,
    google: google::Config,
    /// The setting to blame for a refused login.
    setting: &'static str,
    /// `None` while the server is taken for an emulator: it has no TLS, and has not asked for a
    /// login.
    login: Option<Login>,
}

impl Session {
    pub(super) fn new(
        config: &Config,
        service: &'static str,
        url: Url,
        scopes: &'static str,
    ) -> Result<Self> {
        config
            .non_empty_string(PATH)
            .map(resources::require_path)
            .transpose()?;

        let (setting, credentials) =
            match (config.non_empty_string(PATH), config.non_empty_secret(JSON)) {
                (Some(_), Some(_)) => {
                    return Err(refusal(
                        JSON,
                        format!("is set beside {PATH}; remove one of them"),
                    ));
                }
                (None, Some(text)) => (JSON, Some(Credentials::parse(text))),
                (path, None) => (PATH, path.map(Credentials::read)),
            };

        let credentials = credentials
            .transpose()
            .map_err(|error| refusal(setting, format!("cannot be used: {error}")))?;
        let connection = Connection {
            endpoint: Some(url.to_string()),
            proxy: PROXY.read(config)?,
        };
        let client = Client::new().with_pool().through(connection.proxy.clone());
        let google = google::Config {
            connection,
            credentials,
        };
        let usage = google.usage();
        resources::require_cloud(&usage.urls, &usage.files, &usage.roles)?;

        let mut session = Self {
            service,
            url,
            client,
            scopes,
            google,
            setting,
            login: None,
        };

        if session.google.credentials.is_some() || session.url.is_https() {
            session.renew()?;
        }
        Ok(session)
    }

    pub(super) fn project(&self) -> Option<&str> {
        self.login.as_ref()?.project()
    }

    /// Sends a request. Returns its response, unless that says that the service is away or that the
    /// login is refused.
    pub(super) async fn send(
        &mut self,
        method: Method,
        path: &str,
        body: String,
    ) -> Result<Response> {
        let body = bytes::Bytes::from(body);
        let mut may_renew = true;
        loop {
            let authorization = format!("Bearer {}", self.access_token().await?);
            let request = self
                .client
                .request(method.clone(), &self.url, path)
                .header("Authorization", &authorization);
            let response = service::send(self.service, request.json(body.clone())).await?;

            if !matches!(
                response.status,
                StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN
            ) {
                return Ok(response);
            }

            if !std::mem::take(&mut may_renew) {
                let (service, reason) = (self.service, service::describe(&response));
                let message = format!(
                    "is refused by {service}: {reason}; give the service account the right to \
                     write"
                );
                return Err(refusal(self.setting, message));
            }
            self.renew()?;
        }
    }

    /// Begins a new login, without the token of the old one.
    fn renew(&mut self) -> Result<()> {
        self.login = self
            .google
            .login(self.scopes, &process_environment)
            .map_err(|error| self.failure(&error))?;
        Ok(())
    }

    async fn access_token(&self) -> Result<String> {
        // The emulators give this token all rights.
        let Some(login) = &self.login else {
            return Ok("owner".to_owned());
        };
        login.token().await.map_err(|error| self.failure(&error))
    }

    fn failure(&self, error: &bucket::Error) -> Error {
        match (error.kind, &self.google.credentials) {
            (ErrorKind::Unavailable, _) => Error::retriable(error.to_string()),
            (_, Some(_)) => refusal(self.setting, format!("cannot be used: {error}")),
            (_, None) => refusal(
                PATH,
                format!("is missing, and the default does not work: {error}"),
            ),
        }
    }
}
