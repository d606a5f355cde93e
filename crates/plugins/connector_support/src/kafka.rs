//! Clients for connectors that reach a Kafka cluster by themselves.

use client::{Admin, Cluster, Producer, Properties, consumer, producer};
use connect_api::{
    Error, Result,
    config_def::{Config, Settings},
    resources::{self, Resource},
};
use std::time::Duration;

pub async fn admin(settings: &Settings) -> Result<Admin> {
    let mut config = client::Config::new(Vec::new());
    properties(settings).apply(&mut config).map_err(refused)?;
    Ok(Admin::new(&connect(config).await?))
}

/// Returns a producer that waits for its cluster as long as an outage lasts.
pub async fn producer(settings: &Settings) -> Result<Producer> {
    let mut config = client::Config::new(Vec::new());
    let mut own = producer::Config {
        max_block: Duration::MAX,
        delivery_timeout: Duration::MAX,
        ..<_>::default()
    };
    properties(settings)
        .apply_to_producer(&mut config, &mut own)
        .map_err(refused)?;
    Ok(Producer::new(
        &connect(config).await?,
        producer::Config {
            transactional_id: None,
            ..own
        },
    ))
}

/// Connects for a consumer without a group. The settings win over `defaults`.
pub async fn consumer(
    settings: &Settings,
    mut defaults: consumer::Config,
) -> Result<(Cluster, consumer::Config)> {
    let mut config = client::Config::new(Vec::new());
    properties(settings)
        .apply_to_consumer(&mut config, &mut defaults)
        .map_err(refused)?;
    Ok((
        connect(config).await?,
        consumer::Config {
            group_id: None,
            ..defaults
        },
    ))
}

/// Requires what a connector's own client uses. It has the worker's login unless `servers_key` is
/// set, and the settings behind `prefix`.
pub fn require_resources(
    config: &Config,
    (servers_key, prefix): (&str, &str),
    topics: Vec<Resource>,
) -> Result<()> {
    resources::require_client_settings(&config.with_prefix(prefix))?;
    match config.non_empty_string(servers_key) {
        Some(servers) => servers
            .split(',')
            .try_for_each(|server| resources::require(Resource::Address(server.trim().to_owned()))),
        None => topics.into_iter().try_for_each(resources::require),
    }
}

/// Returns the error of a client, which is retriable if it is an outage.
pub fn failure(what: &str, error: client::Error) -> Error {
    let is_outage = error.is_retriable() || error.is_connection() || error.is_timeout();
    let message = format!("cannot {what}");
    if is_outage && !error.is_authentication() {
        Error::retriable(message)
    } else {
        Error::new(message)
    }
    .because(error)
}

fn properties(settings: &Settings) -> Properties {
    settings
        .iter()
        .map(|(key, value)| (key.as_str(), value.as_str()))
        .collect()
}

async fn connect(config: client::Config) -> Result<Cluster> {
    // Boxed, because the future is large.
    Box::pin(Cluster::connect(config))
        .await
        .map_err(|error| failure("connect to the cluster", error))
}

fn refused(error: client::properties::Error) -> Error {
    Error::new("the settings of a client are wrong").because(error)
}
