//! The connector: it checks the database and offsets that are set by hand, and cleans up when it is
//! deleted.

use super::{database, flavor::Flavor, settings::Settings, signals::SignalChannel};
use connect_api::{
    Error, Result,
    config_def::{self, Config},
    connector::{Connector, Finding, Step},
    record::Document,
    transactions::ExactlyOnceSupport,
};
use std::sync::Arc;

pub(super) struct CaptureConnector {
    settings: Arc<Settings>,
}

impl CaptureConnector {
    pub(super) fn new(config: &Config, flavor: Flavor) -> Result<Self> {
        let settings = Settings::new(config, flavor)?;
        settings.address.require_resources()?;
        if let Some(topic) = &settings.signal_topic {
            SignalChannel::new(config, &settings.prefix, topic).require_resources()?;
        }
        Ok(Self {
            settings: Arc::new(settings),
        })
    }
}

impl Connector for CaptureConnector {
    fn tasks(&mut self, _: usize) -> Step<'_, Result<Vec<config_def::Settings>>> {
        Box::pin(async { Ok(vec![self.settings.config.settings().clone()]) })
    }

    fn check(&mut self) -> Step<'_, Vec<Finding>> {
        Box::pin(async {
            let checked = async { database::connect(&self.settings).await?.check().await };
            checked
                .await
                .unwrap_or_else(|error| vec![error.into_finding()])
        })
    }

    fn check_offset(&self, partition: &Document, offset: Option<&Document>) -> Result<()> {
        let Some(offset) = offset else { return Ok(()) };
        if *partition != *self.settings.partition() {
            let prefix = &self.settings.prefix;
            return Err(Error::new(format!(
                "the partition of this connector is {{\"server\": \"{prefix}\"}}"
            )));
        }
        let is_number = |key: &str| offset.get(key).is_some_and(serde_json::Value::is_u64);
        match self.settings.flavor {
            Flavor::Postgres if is_number("lsn") => Ok(()),
            Flavor::Postgres => Err(Error::new("the offset needs a number in `lsn`")),
            _ if is_number("pos") && offset.contains_key("file") => Ok(()),
            _ => Err(Error::new("the offset needs `file`, and a number in `pos`")),
        }
    }

    fn exactly_once_support(&self) -> ExactlyOnceSupport {
        ExactlyOnceSupport::Supported
    }

    fn removed(&mut self) -> Step<'_, Vec<String>> {
        Box::pin(async {
            let removed = async { database::connect(&self.settings).await?.remove().await };
            removed.await.unwrap_or_else(|error| {
                vec![format!(
                    "the database may keep its log for the connector: {error}"
                )]
            })
        })
    }
}
