//! Creates the topic of the processing log and the stream over it, at the start or on demand.
use super::executor::Executor;
use crate::{
    request::statement::KsqlText,
    runtime::{processing_log::Creation, services::Services},
};
use ksql_plan::text::quoted;
use sql_catalog::engine::Session;
use sql_runtime::{
    commands::log::CommandLog,
    context::{environment::Environment, shared_engine::SharedEngine},
    request::failure::Failure,
    rights::access::Access,
};
use std::sync::Arc;

const COLUMNS: &str = "logger VARCHAR, level VARCHAR, time BIGINT, message STRUCT<type INT, \
    deserializationError STRUCT<target VARCHAR, errorMessage VARCHAR, recordB64 VARCHAR, cause \
    ARRAY<VARCHAR>, `topic` VARCHAR>, recordProcessingError STRUCT<errorMessage VARCHAR, record \
    VARCHAR, cause ARRAY<VARCHAR>>, productionError STRUCT<errorMessage VARCHAR>, \
    serializationError STRUCT<target VARCHAR, errorMessage VARCHAR, record VARCHAR, cause \
    ARRAY<VARCHAR>, `topic` VARCHAR>, kafkaStreamsThreadError STRUCT<errorMessage VARCHAR, \
    threadName VARCHAR, cause ARRAY<VARCHAR>>>";

/// Makes the processing log readable in SQL.
pub struct LogStream {
    pub environment: Arc<Environment>,
    pub engine: Arc<SharedEngine>,
    pub services: Arc<Services>,
    pub commands: Arc<CommandLog>,
    pub executor: Arc<Executor>,
}

impl LogStream {
    /// Creates what the settings ask for. The stream is created only in a new service, so that one
    /// that was dropped stays so.
    pub async fn set_up_processing_log(&self) {
        let log = &self.services.log;
        let mut outcome = Ok(());
        if log.topic_creation == Creation::AtStart {
            outcome = self
                .environment
                .cluster
                .create_topic(&log.topic)
                .await
                .map_err(Failure::from);
        }

        if log.stream_creation == Creation::AtStart
            && self.commands.file.get().is_none()
            && self.commands.topic().is_some()
            && outcome.is_ok()
        {
            outcome = self.commands.ready().await;
            if outcome.is_ok() && self.engine.current().next_offset() == 0 {
                outcome = self.create_log_stream().await;
            }
        }

        if let Err(failure) = outcome {
            tracing::warn!("the processing log was not set up: {}", failure.message);
        }
    }

    /// Creates the stream if it is missing, and a request reads it.
    pub async fn provide_log_stream(&self, statements: &str) -> Result<(), Failure> {
        let log = &self.services.log;
        let is_missing =
            log.stream_creation != Creation::Never && !self.engine.has_source(&log.stream);
        if is_missing && self.commands.topic().is_some() && reads(statements, &log.stream) {
            Box::pin(self.create_log_stream()).await?;
        }
        Ok(())
    }

    async fn create_log_stream(&self) -> Result<(), Failure> {
        let log = &self.services.log;
        if log.topic_creation != Creation::Never {
            self.environment.cluster.create_topic(&log.topic).await?;
        }
        let name = quoted(&log.stream);
        let topic = log.topic.name.replace('\'', "''");
        let statement = format!(
            "CREATE STREAM IF NOT EXISTS {name} ({COLUMNS}) WITH (KAFKA_TOPIC='{topic}', \
             KEY_FORMAT='KAFKA', VALUE_FORMAT='JSON');"
        );

        // The stream belongs to the service, whoever is the first to read it.
        let access = Access::unrestricted(&self.engine).for_file();
        self.executor
            .run_pieces(
                &access,
                &[KsqlText::new(&statement)],
                &mut Session::default(),
            )
            .await
            .map(drop)
            .map_err(Failure::from)
    }
}

/// Whether statements select from a stream or describe it, and do not create it themselves.
fn reads(statements: &str, stream: &str) -> bool {
    let is_word = |letter: char| letter.is_alphanumeric() || letter == '_';
    let words = statements
        .split(|letter| !is_word(letter))
        .filter(|word| !word.is_empty());
    let mut pairs = words
        .clone()
        .zip(words.skip(1))
        .filter(|(_, word)| word.eq_ignore_ascii_case(stream));
    let reading = ["FROM", "JOIN", "DESCRIBE"];
    pairs
        .next()
        .is_some_and(|(before, _)| reading.iter().any(|word| word.eq_ignore_ascii_case(before)))
}
