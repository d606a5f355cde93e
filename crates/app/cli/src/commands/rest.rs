//! What the commands that call a REST API share: the choice of its URL, the login, the
//! certificates, and the exit codes of failed requests.
mod lookup;
mod token;

pub(super) use lookup::Lookup;

use crate::{
    cluster::http_login::{self, credentials_of, password_of},
    failure::{Exit, Failure},
};
use base::CollectOrdered;
use clap::Args;
use client::{
    Tls,
    tls::{Pem, Roots},
};
use std::{env, path::PathBuf};
use token::Tokens;
use web::{Client, Credentials, ErrorKind, Method, Request, Url};

const PASSWORD_VARIABLE: &str = "MAINSTEM_HTTP_PASSWORD";
const TOKEN_VARIABLE: &str = "MAINSTEM_HTTP_TOKEN";

#[derive(Clone, Debug, Default, Args)]
pub(crate) struct LoginArguments {
    /// User to log in as, with the password in `$MAINSTEM_HTTP_PASSWORD`. Default: the bearer token
    /// in `$MAINSTEM_HTTP_TOKEN`.
    #[arg(long, value_name = "NAME[:PASSWORD]")]
    user: Option<String>,
    /// File with the certificate of the server's issuer. Default: the issuers that the operating
    /// system trusts.
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Settings of a Kafka client, whose `ssl.*` and whose user and password are used for the
    /// server.
    #[arg(long, value_name = "FILE")]
    client_config: Option<PathBuf>,
}

impl LoginArguments {
    /// Returns the settings of `--client-config`.
    fn file(&self) -> Result<config::Properties, Failure> {
        Ok(self
            .client_config
            .as_deref()
            .map(super::roles::read_settings)
            .transpose()?
            .unwrap_or_default())
    }

    /// Returns the login and the certificates as properties of a client of the schema registry.
    pub(super) fn registry_properties(&self) -> Result<config::Properties, Failure> {
        let file = self.file()?;
        let tls = file.iter().filter(|(key, _)| key.starts_with("ssl."));
        let mut properties: config::Properties = tls
            .map(|(key, value)| (format!("schema.registry.{key}"), value.clone()))
            .collect_map();
        properties.extend(
            file.clone()
                .into_iter()
                .filter(|(key, _)| crate::cluster::is_registry_property(key)),
        );

        if let Some(path) = &self.ca_file {
            properties
                .retain(|key, _| !key.contains("ssl.truststore.") && !key.contains("ssl.ca."));
            properties.insert(
                "schema.registry.ssl.truststore.location".to_owned(),
                path.display().to_string(),
            );
        }

        let has_own_login =
            self.user.is_none() && properties.keys().any(|key| key.contains(".auth."));
        let token = || {
            if has_own_login {
                None
            } else {
                Tokens::of(&file)?.current()
            }
        };

        if let Some(credentials) = self.credentials(&file, has_own_login)?.or_else(token) {
            properties.retain(|key, _| !key.contains(".auth."));
            properties.insert(
                crate::schema_registry::AUTHORIZATION.to_owned(),
                credentials.to_header(),
            );
        }
        Ok(properties)
    }

    /// `--user` wins over a login that the caller has, and that wins over the file and the
    /// environment.
    fn credentials(
        &self,
        file: &config::Properties,
        has_login: bool,
    ) -> Result<Option<Credentials>, Failure> {
        let usage = |message: String| Failure::new(Exit::Usage, message);
        let variable = |name| env::var(name).ok().filter(|value| !value.is_empty());
        Ok(
            match self
                .user
                .as_deref()
                .map(|user| (user, user.split_once(':')))
            {
                Some((_, Some((user, password)))) => Some(password_of(user, password)),
                Some((user, None)) => {
                    let missing = || {
                        usage(format!("user `{user}` has no password"))
                            .next_step(format!("set {PASSWORD_VARIABLE}"))
                    };
                    Some(password_of(
                        user,
                        &variable(PASSWORD_VARIABLE).ok_or_else(missing)?,
                    ))
                }
                None if has_login => None,
                None => credentials_of(file)
                    .map_err(|expected| usage(format!("`sasl.jaas.config` must be {expected}")))?
                    .or_else(|| {
                        Credentials::parse(&format!("Bearer {}", variable(TOKEN_VARIABLE)?))
                    }),
            },
        )
    }
}

/// A server, and how to reach it.
#[derive(Debug)]
pub(super) struct Server {
    pub(super) client: Client,
    pub(super) url: Url,
    credentials: Option<Credentials>,
    /// For a server without other credentials.
    tokens: Option<Tokens>,
    /// The next step if it is down and its address comes from a profile.
    profile_advice: Option<String>,
}

impl Server {
    pub(super) fn new(url: Url, login: LoginArguments) -> Result<Self, Failure> {
        Self::with_defaults(url, login, config::Properties::new())
    }

    /// Like [`Self::new`], with the trust store and the login of the profile where it
    /// [applies](http_login::applies). It can block.
    pub(super) fn with_cluster_settings(
        url: Url,
        login: LoginArguments,
        mut profile: config::Properties,
    ) -> Result<Self, Failure> {
        let applies = login.ca_file.is_none()
            && login.client_config.is_none()
            && http_login::applies(&profile, &url);
        profile.retain(|key, _| {
            applies
                && http_login::is_inherited(key)
                && (key.starts_with("ssl.") || env::var_os(TOKEN_VARIABLE).is_none())
        });
        Self::with_defaults(url, login, profile)
    }

    /// `file` has the settings that `--client-config` adds to.
    pub(super) fn with_defaults(
        url: Url,
        login: LoginArguments,
        mut file: config::Properties,
    ) -> Result<Self, Failure> {
        let usage = |message: String| Failure::new(Exit::Usage, message);
        file.extend(login.file()?);
        let mut client = Client::new();
        let tls = Tls::from_settings(file.iter().filter(|(key, _)| key.starts_with("ssl.")));
        (client.tls, _) = tls.map_err(|error| usage(error.to_string()))?;

        let credentials = login.credentials(&file, url.credentials().is_some())?;
        if let Some(path) = login.ca_file {
            (client.tls.roots, client.tls.roots_opening) =
                (Roots::Pem(Pem::File(path)), Default::default());
        }

        let has_login = credentials.is_some() || url.credentials().is_some();
        let tokens = if has_login { None } else { Tokens::of(&file) };
        Ok(Self {
            client,
            url,
            credentials,
            tokens,
            profile_advice: None,
        })
    }

    /// Returns the next step if the server is down: `usual`, unless a profile has named it.
    pub(super) fn advice_or<'a>(&'a self, usual: &'a str) -> &'a str {
        self.profile_advice.as_deref().unwrap_or(usual)
    }

    pub(super) fn without_login(self) -> Self {
        Self {
            credentials: None,
            tokens: None,
            ..self
        }
    }

    pub(super) fn request(&self, method: Method, path: &str) -> Request {
        let request = self.client.request(method, &self.url, path);
        match self
            .credentials
            .clone()
            .or_else(|| self.tokens.as_ref()?.current())
        {
            Some(credentials) => request.header("Authorization", &credentials.to_header()),
            None => request,
        }
    }
}

/// Returns the failure for the status 401 or 403.
pub(super) fn refusal(status: u64, message: &str) -> Failure {
    let failure = Failure::new(Exit::Authorisation, message);
    if status == 401 {
        failure.next_step("log in with --user or --client-config")
    } else {
        failure
    }
}

/// Fails if the body is what a port with TLS responds to plain HTTP.
pub(super) fn check_scheme(body: &[u8], exit: Exit) -> Result<(), Failure> {
    if body.starts_with(b"this port has TLS") {
        let message = "the server's port has TLS, but the request was plain HTTP";
        return Err(Failure::new(exit, message).next_step("begin its address with https://"));
    }
    Ok(())
}

/// Returns the URL from the command line, or else from the environment variable, or else the
/// default port on this machine.
pub(super) fn url(
    argument: Option<String>,
    variable: &str,
    default_port: u16,
) -> Result<Url, Failure> {
    let variable = || env::var(variable).ok().filter(|url| !url.trim().is_empty());
    let text = argument
        .or_else(variable)
        .unwrap_or_else(|| "localhost".to_owned());
    Url::parse_with_default_port(text.trim(), default_port).map_err(|error| {
        Failure::new(
            Exit::Usage,
            format!(
                "cannot use the address {}: {error}",
                web::without_credentials(text.trim())
            ),
        )
        .next_step("write it as http://HOST:PORT or https://HOST:PORT")
    })
}

/// Returns the failure for a request without a usable response. `server` names the kind of server,
/// and `how_to_start` is the next step if none is there.
pub(super) fn failure(error: &web::Error, server: &str, how_to_start: &str) -> Failure {
    match error.kind() {
        ErrorKind::Connect | ErrorKind::NoResponse | ErrorKind::Tls => {}
        ErrorKind::Timeout => {
            return Failure::new(Exit::Timeout, error.to_string())
                .next_step("check whether the request was carried out");
        }
        ErrorKind::InvalidRequest => return Failure::new(Exit::Usage, error.to_string()),
        _ => return Failure::new(Exit::Other, error.to_string()),
    }

    let reason = error.reason();
    let reason = reason
        .strip_prefix("cannot be reached: ")
        .map_or_else(|| format!("it {reason}"), str::to_owned);
    let next_step = match error.kind() {
        ErrorKind::Tls => {
            "check the scheme of the address; --ca-file or SSL_CERT_FILE names a file of trusted \
             certificates"
                .to_owned()
        }
        ErrorKind::NoResponse => {
            format!(
                "the request may have been carried out; if this is no such server, {how_to_start}"
            )
        }
        _ => how_to_start.to_owned(),
    };
    Failure::new(
        Exit::Connection,
        format!("cannot reach {server} at {}: {reason}", error.url()),
    )
    .next_step(next_step)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_as_people_write_them() {
        let url = |text: &str| url(Some(text.to_owned()), "UNUSED", 8083);
        for (text, expected) in [
            ("http://host:1/", Some("http://host:1")),
            (" host ", Some("http://host:8083")),
            (
                "http://[::1]:8083/connect/",
                Some("http://[::1]:8083/connect"),
            ),
            ("https://user:secret@host", Some("https://host:443")),
            ("http://", None),
        ] {
            assert_eq!(
                url(text).ok().map(|url| url.to_string()).as_deref(),
                expected,
                "{text}"
            );
        }

        assert!(
            !url("ftp://user:secret@host")
                .unwrap_err()
                .line()
                .contains("secret")
        );
    }
}
