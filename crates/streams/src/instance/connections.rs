//! The connections of an instance's clients.

use crate::model::error::Error;
use client::Cluster;

/// The settings of a client, and its connections.
pub(crate) struct ConnectedClient<C> {
    pub(crate) cluster: Cluster,
    pub(crate) config: C,
}

/// Connects clients. Those without connection settings of their own share one [`Cluster`].
pub(crate) struct Connector {
    config: client::Config,
    shared: Option<Cluster>,
}

impl Connector {
    pub(crate) fn new(config: client::Config) -> Self {
        Self {
            config,
            shared: None,
        }
    }

    pub(crate) async fn connect(&mut self, own: Option<client::Config>) -> Result<Cluster, Error> {
        Ok(match (own, &self.shared) {
            (Some(own), _) => Cluster::connect(own).await?,
            (None, Some(shared)) => shared.clone(),
            (None, None) => self
                .shared
                .insert(Cluster::connect(self.config.clone()).await?)
                .clone(),
        })
    }
}
