//! Writes the responses of the service to topics, one record for each record that was sent.

use client::{
    Producer,
    producer::{Delivery, Header, Record},
};
use connect_api::{
    Error, Result,
    config_def::{Config, Settings},
    record::SinkRecord,
    resources::Resource,
};
use connector_support::{kafka, service::endpoint};
use web::Response;

pub(super) struct Reporter {
    result_topic: Option<String>,
    error_topic: Option<String>,
    settings: Settings,
    producer: Option<Producer>,
    deliveries: Vec<Delivery>,
}

impl Reporter {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let name = config.settings().get("name").map_or("", String::as_str);
        let topic =
            |key| endpoint::text(config, key).map(|topic| topic.replace("${connector}", name));
        let mut settings = match endpoint::text(config, "reporter.bootstrap.servers") {
            Some(servers) => [("bootstrap.servers".to_owned(), servers.to_owned())].into(),
            None => config
                .clients()
                .map(|clients| clients.producer.clone())
                .unwrap_or_default(),
        };
        settings.extend(config.with_prefix("reporter.producer."));

        let result_topic = topic("reporter.result.topic.name");
        let error_topic = topic("reporter.error.topic.name");
        let topics = result_topic
            .iter()
            .chain(&error_topic)
            .cloned()
            .map(Resource::OutputTopic)
            .collect();
        kafka::require_resources(
            config,
            ("reporter.bootstrap.servers", "reporter.producer."),
            topics,
        )?;
        Ok(Self {
            result_topic,
            error_topic,
            settings,
            producer: None,
            deliveries: Vec::new(),
        })
    }

    /// Connects, so that no request is sent whose response could not be reported.
    pub(super) async fn connect(&mut self) -> Result<()> {
        if self.producer.is_none() && (self.result_topic.is_some() || self.error_topic.is_some()) {
            self.producer = Some(kafka::producer(&self.settings).await?);
        }
        Ok(())
    }

    pub(super) async fn report(&mut self, record: &SinkRecord, response: &Response) -> Result<()> {
        let topic = if response.status.is_success() {
            &self.result_topic
        } else {
            &self.error_topic
        };
        let (Some(topic), Some(producer)) = (topic, &self.producer) else {
            return Ok(());
        };

        let headers = [
            ("input_record_topic", record.at.topic.to_string()),
            ("input_record_partition", record.at.partition.to_string()),
            ("input_record_offset", record.offset.to_string()),
            (
                "input_record_timestamp",
                record.record.timestamp.unwrap_or(-1).to_string(),
            ),
            ("status_code", response.status.as_u16().to_string()),
        ];

        let headers = headers.each_ref().map(|(key, value)| Header {
            key: key.as_bytes(),
            value: Some(value.as_bytes()),
        });
        let value = Some(&response.body[..]);
        let report = Record {
            topic,
            partition: None,
            timestamp: None,
            key: None,
            value,
            headers: &headers,
        };
        self.deliveries
            .push(producer.send(report).await.map_err(failure)?);
        Ok(())
    }

    /// Waits until all reports are written.
    pub(super) async fn flush(&mut self) -> Result<()> {
        for delivery in self.deliveries.drain(..) {
            delivery.wait().await.map_err(failure)?;
        }
        Ok(())
    }
}

fn failure(error: client::Error) -> Error {
    Error::new("cannot write a response to the reporter's topic").because(error)
}
