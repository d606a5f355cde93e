//! Finds the servers around a cluster, for the commands that show the health of all parts.
use super::rest::{self, LoginArguments};
use crate::{
    cluster::ClusterArguments,
    failure::{Failure, description_of},
    schema_registry,
};
use clap::Args;
use client::Cluster;
use inspect::health::{Endpoint, Origin, Part, Platform, RequestFuture, Server, server_groups};
use std::{env, sync::Arc, time::Duration};
use tokio::time::timeout;
use web::{Method, Url};

/// A part that is not found in this time is reported as unknown.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
#[command(next_help_heading = "Other parts")]
pub(crate) struct PlatformArguments {
    /// REST API of a Connect cluster. Repeatable. Default: `$MAINSTEM_CONNECT_URL`, then the workers that the cluster knows.
    #[arg(long, value_name = "URL")]
    connect: Vec<String>,
    /// SQL server. Repeatable. Default: `$MAINSTEM_SQL_URL`, then that of `mainstem dev`.
    #[arg(long, value_name = "URL")]
    sql: Vec<String>,
    /// Schema registry. Repeatable. Default: `$MAINSTEM_REGISTRY_URL`, then the profile, then the one that the cluster knows.
    #[arg(long, value_name = "URL")]
    registry: Vec<String>,
    #[command(flatten)]
    login: LoginArguments,
}

impl PlatformArguments {
    /// Only a server that the user has named gets the login.
    pub(super) async fn find(
        &self,
        cluster: &Cluster,
        arguments: &ClusterArguments,
    ) -> Result<Platform, Failure> {
        let groups = timeout(DISCOVERY_TIMEOUT, Box::pin(server_groups(cluster))).await;
        let groups = groups.ok().and_then(Result::ok).unwrap_or_default();
        let (profile, mut servers) = (arguments.registry_properties()?, Vec::new());
        for (part, named, variable, port) in [
            (Part::Connectors, &self.connect, "MAINSTEM_CONNECT_URL", node::connect::DEFAULT_PORT),
            (Part::Queries, &self.sql, "MAINSTEM_SQL_URL", node::sql::DEFAULT_PORT),
            (Part::Registry, &self.registry, "MAINSTEM_REGISTRY_URL", node::registry::DEFAULT_PORT),
        ] {
            let of_dev = timeout(DISCOVERY_TIMEOUT, Box::pin(schema_registry::announced(cluster, part)))
                .await
                .ok()
                .flatten();
            let mut add = |server: rest::Server, origin| {
                let name = server.url.to_string();
                let is_dev = of_dev == Some(name.replace("//localhost:", "//127.0.0.1:"));
                servers.push(Server::new(
                    part,
                    name,
                    if is_dev { Origin::Dev } else { origin },
                    Arc::new(server),
                ));
            };
            let named = [named.join(","), env::var(variable).unwrap_or_default()]
                .into_iter()
                .find(|urls| !urls.trim().is_empty());
            let of_profile =
                profile.get(schema_registry::URL).filter(|_| part == Part::Registry && named.is_none());
            if let Some(urls) = named.as_ref().or(of_profile) {
                for url in urls.split(',') {
                    let url = rest::url(Some(url.to_owned()), variable, port)?;
                    let defaults = of_profile.map(|_| client_settings(&profile)).unwrap_or_default();
                    add(rest::Server::with_defaults(url, self.login.clone(), defaults)?, Origin::Setting);
                }
                continue;
            }
            let groups =
                groups.iter().filter(|it| it.part == part && (part != Part::Registry || of_dev.is_none()));
            let found = of_dev.iter().chain(groups.filter_map(|group| group.urls.first()));
            for url in found.filter_map(|url| Url::parse(url).ok()) {
                add(rest::Server::new(url, self.login.clone())?.without_login(), Origin::Group);
            }
        }
        Ok(Platform::new(cluster.clone(), servers, description_of))
    }
}

/// Returns the certificates and the password of a registry under the names that a Kafka client has for them.
fn client_settings(registry: &config::Properties) -> config::Properties {
    let mut settings = config::Properties::new();
    for (key, value) in registry {
        match (key.trim_start_matches("schema.registry."), value.split_once(':')) {
            ("basic.auth.user.info", Some((user, password))) => {
                settings.insert("sasl.username".to_owned(), user.to_owned());
                settings.insert("sasl.password".to_owned(), password.to_owned());
            }
            (key, _) if key.starts_with("ssl.") => {
                settings.insert(key.to_owned(), value.clone());
            }
            _ => {}
        }
    }
    settings
}

impl Endpoint for rest::Server {
    fn request<'a>(&'a self, method: Method, path: &'a str) -> RequestFuture<'a> {
        Box::pin(std::future::ready(Ok(rest::Server::request(self, method, path))))
    }
}
