//! Creates a connected client from settings in one call.
use super::{AUTO_OFFSET_STORE, Properties, Warning};
use crate::{Cluster, Config, Consumer, Producer, consumer, producer};

const RACK_AWARE: &str = "partitioner.rack.aware";
const RACK: &str = "client.rack";

/// Why a client could not be created from [`Properties`].
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CreateError {
    /// A setting is wrong.
    #[error(transparent)]
    Settings(#[from] super::Error),
    /// The cluster cannot be reached, or refuses the login.
    #[error(transparent)]
    Connect(#[from] crate::Error),
}

impl Properties {
    /// Connects to `bootstrap.servers`, and creates a producer. Settings without effect are logged.
    ///
    /// With `partitioner.rack.aware=true`, it [prefers](Producer::prefer_rack) its `client.rack`.
    pub async fn producer(&self) -> Result<Producer, CreateError> {
        let mut others = self.clone();
        let rack = others.take_preferred_rack();
        let mut client = Config::new(Vec::new());
        let mut config = producer::Config::default();
        log(&others.apply_to_producer(&mut client, &mut config)?);

        let producer = Producer::new(&Cluster::connect(client).await?, config);
        if let Some(rack) = rack {
            producer.prefer_rack(rack.trim());
        }
        Ok(producer)
    }

    /// Removes both settings for a producer's rack, if they have an effect.
    fn take_preferred_rack(&mut self) -> Option<String> {
        if !self.get(RACK_AWARE)?.trim().eq_ignore_ascii_case("true") {
            return None;
        }
        let rack = self.0.remove(RACK)?;
        self.0.remove(RACK_AWARE);
        Some(rack)
    }

    /// Connects to `bootstrap.servers`, and creates a consumer. Settings without effect are logged.
    ///
    /// With `enable.auto.offset.store=false`, it commits only the offsets that the program gives to
    /// its [`Consumer::offset_store`].
    pub async fn consumer(&self) -> Result<Consumer, CreateError> {
        let mut others = self.clone();
        if self.stores_offsets_manually() {
            others.0.remove(AUTO_OFFSET_STORE);
        }
        let mut client = Config::new(Vec::new());
        let mut config = consumer::Config::default();
        log(&others.apply_to_consumer(&mut client, &mut config)?);

        let mut consumer = Consumer::new(&Cluster::connect(client).await?, config);
        if self.stores_offsets_manually() {
            consumer.offset_store();
        }
        Ok(consumer)
    }
}

fn log(warnings: &[Warning]) {
    for warning in warnings {
        tracing::warn!("{warning}");
    }
}
