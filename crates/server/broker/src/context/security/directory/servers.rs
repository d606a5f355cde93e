//! Connects to the servers of a directory, and runs searches.
use super::{Error, searches::Search};
use crate::context::read_threads::on_read_thread;
use config::LdapConfig;
use ldap3::{Ldap, LdapConnAsync, LdapConnSettings, SearchEntry, SearchOptions, SearchResult};
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::task::JoinSet;
use transport::{
    Chain, Tls,
    tls::{Pem, Roots},
};

const URL: &str = "ldap.java.naming.provider.url";
const MAX_ENTRIES: i32 = 5000;
const SIZE_LIMIT_EXCEEDED: u32 = 4;

pub(super) struct Servers {
    /// A server that fails goes to the end.
    urls: Mutex<Vec<String>>,
    /// `None` if no connection is encrypted.
    tls: Option<Tls>,
    has_starttls: bool,
    /// The distinguished name and the password for searches.
    account: Option<(String, String)>,
}

impl Servers {
    pub(super) fn new(config: &LdapConfig) -> Result<Self, String> {
        let is_ssl = config
            .ldap_java_naming_security_protocol
            .eq_ignore_ascii_case("ssl");
        let urls = config
            .ldap_java_naming_provider_url
            .split_whitespace()
            .map(|url| parse_url(url, is_ssl));
        let urls = urls.collect::<Result<Vec<_>, _>>()?;
        if urls.is_empty() {
            return Err(format!("LDAP has no server; set `{URL}=ldaps://HOST`"));
        }

        let has_starttls = config.mainstem_ldap_starttls_enable;
        let has_tls = has_starttls || urls.iter().any(|url| url.starts_with("ldaps:"));
        Ok(Self {
            urls: Mutex::new(urls),
            tls: has_tls.then(|| tls(config)).transpose()?,
            has_starttls,
            account: account(config)?,
        })
    }

    /// Returns the URLs in the order in which to try them.
    pub(super) fn urls(&self) -> Vec<String> {
        self.urls.lock().clone()
    }

    pub(super) fn note_failure(&self, url: &str) {
        let mut urls = self.urls.lock();
        if urls[0] == url {
            urls.rotate_left(1);
        }
    }

    /// Returns a handle that may search, and the task of its connection, which ends when dropped.
    pub(super) async fn connect(&self, url: &str) -> Result<(Ldap, JoinSet<()>), Error> {
        let mut settings = LdapConnSettings::new().set_starttls(self.has_starttls);
        if let Some(tls) = self.tls.clone() {
            // The trust store is read each time, so that a new issuer needs no restart.
            let config = on_read_thread(move || client_config(&tls)).await;
            settings = settings.set_config(config.map_err(Error::Unavailable)?);
        }

        let (connection, mut ldap) = LdapConnAsync::with_settings(settings, url).await?;
        let mut task = JoinSet::new();
        // If the connection fails, so does the request that waits.
        task.spawn(async { drop(connection.drive().await) });

        if let Some((name, password)) = &self.account {
            let bound = ldap.simple_bind(name, password).await?;
            if bound.rc != 0 {
                return Err(Error::Unavailable(format!(
                    "it refuses the broker's account `{name}`: {bound}"
                )));
            }
        }
        Ok((ldap, task))
    }
}

/// References to other servers are left out. Active Directory has them at the root of each domain.
pub(super) async fn search(ldap: &mut Ldap, search: Search) -> Result<Vec<SearchEntry>, Error> {
    let Search {
        base,
        scope,
        filter,
        attributes,
    } = search;
    let SearchResult(entries, result) = ldap
        .with_search_options(SearchOptions::new().sizelimit(MAX_ENTRIES))
        .search(&base, scope, &filter, attributes)
        .await?;

    match result.rc {
        0 => Ok(entries.into_iter().map(SearchEntry::construct).collect()),
        SIZE_LIMIT_EXCEEDED => Err(Error::Refused(format!(
            "the search below `{base}` has more results than the directory returns"
        ))),
        _ => Err(Error::Unavailable(format!(
            "cannot search below `{base}`: {result}"
        ))),
    }
}

fn parse_url(url: &str, is_ssl: bool) -> Result<String, String> {
    let lower = url.trim_end_matches('/').to_ascii_lowercase();
    let is_server =
        |text: &str| !text.starts_with(':') && !text.contains(['/', '@', '?', '#', ',']);
    match lower
        .split_once("://")
        .filter(|(_, server)| is_server(server))
    {
        Some(("ldap", server)) if is_ssl => Ok(format!("ldaps://{server}")),
        Some(("ldap" | "ldaps", _)) => Ok(lower),
        _ => Err(format!(
            "`{URL}` cannot have `{url}`: expected ldaps://HOST:PORT or ldap://HOST:PORT; write a \
             base into `ldap.user.search.base` and `ldap.group.search.base`"
        )),
    }
}

fn tls(config: &LdapConfig) -> Result<Tls, String> {
    let mut tls = Tls::default();
    if !config.ldap_ssl_truststore_location.is_empty() {
        tls.roots = Roots::Pem(Pem::File(
            config.ldap_ssl_truststore_location.clone().into(),
        ));
        tls.roots_opening.password = config
            .ldap_ssl_truststore_password
            .clone()
            .filter(|it| !it.is_empty());
    }
    client_config(&tls)?;
    Ok(tls)
}

fn client_config(tls: &Tls) -> Result<Arc<rustls::ClientConfig>, String> {
    tls.client_config()
        .map(Arc::new)
        .map_err(|error| format!("`ldap.ssl.truststore.location`: {}", Chain(&error)))
}

fn account(config: &LdapConfig) -> Result<Option<(String, String)>, String> {
    let name = &config.ldap_java_naming_security_principal;
    let password = config
        .ldap_java_naming_security_credentials
        .clone()
        .filter(|it| !it.is_empty());

    match (
        &*config
            .ldap_java_naming_security_authentication
            .to_ascii_lowercase(),
        password,
    ) {
        ("none", _) => Ok(None),
        ("simple", None) if name.is_empty() => Ok(None),
        ("simple", Some(password)) if !name.is_empty() => Ok(Some((name.clone(), password))),
        ("simple", _) => {
            Err("set both `ldap.java.naming.security.principal` and `.credentials`".to_owned())
        }
        (other, _) => Err(format!(
            "`ldap.java.naming.security.authentication` cannot be `{other}`: expected `simple` or \
             `none`"
        )),
    }
}
