//! Runs the statements that the engine cannot answer: assertions, and those about connectors.
use super::assertions::Assertions;
use crate::{
    connectors::worker,
    context::{environment::Environment, shared_engine::SharedEngine},
    engine::{ExternalRequest, Response, Topics},
    request::failure::Failure,
    rights::{access::Access, required},
    text::Statement,
};
use std::{sync::Arc, time::Duration};

/// Passes statements on to the cluster, the schema registry or Connect.
pub(crate) struct ExternalRequests {
    pub environment: Arc<Environment>,
    pub engine: Arc<SharedEngine>,
    pub assertions: Assertions,
}

impl ExternalRequests {
    pub(crate) async fn run_external(
        &self,
        access: &Access,
        piece: &str,
        request: ExternalRequest,
        topics: &Topics,
    ) -> Result<Response, Failure> {
        match request {
            ExternalRequest::AssertTopic {
                exists,
                topic,
                expected,
                timeout_ms,
            } => {
                let limit = Duration::from_millis(timeout_ms.unsigned_abs());
                self.assertions
                    .assert_topic(piece, topics.clone(), exists, &topic, &expected, limit)
                    .await
            }
            ExternalRequest::AssertSchema {
                exists,
                subject,
                id,
                timeout_ms,
            } => {
                let limit = Duration::from_millis(timeout_ms.unsigned_abs());
                self.assertions
                    .assert_schema(piece, exists, subject.as_deref(), id, limit)
                    .await
            }
            ExternalRequest::Connect(statement) => {
                self.ask_connect(access, piece, &statement).await
            }
        }
    }

    async fn ask_connect(
        &self,
        access: &Access,
        piece: &str,
        statement: &Statement,
    ) -> Result<Response, Failure> {
        let worker =
            worker::Worker::configured(&self.environment, &self.engine, Some(&access.caller))?;
        let mut response = worker
            .run(statement)
            .await
            .map_err(|failure| failure.in_statement(piece))?;

        // A trace can quote records. If Connect has not judged the caller, only administrators see
        // it.
        if let Response::ConnectorDescription { status, .. } = &mut response
            && !required::are_checked_by_connect(&self.engine.current())
            && !access.is_administrator().await?
        {
            worker::hide_traces(status);
        }
        Ok(response)
    }
}
