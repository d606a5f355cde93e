//! Runs the statements that the engine cannot answer: assertions, and those about connectors.
use super::assertions::Assertions;
use crate::{
    connectors,
    state::{ExternalRequest, Response},
};
use ksql_plan::text::Statement;
use sql_catalog::engine::Topics;
use sql_runtime::{
    connect_worker,
    context::{environment::Environment, shared_engine::SharedEngine},
    request::failure::Failure,
    rights::{access::Access, credentials::are_checked_by_connect},
};
use std::{sync::Arc, time::Duration};

/// Passes statements on to the cluster, the schema registry or Connect.
pub struct ExternalRequests {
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
        let worker = connect_worker::Worker::configured(
            &self.environment,
            &self.engine,
            Some(&access.caller),
        )?;
        let mut response = connectors::run(&worker, statement)
            .await
            .map_err(|failure| failure.in_statement(piece))?;

        // A trace can quote records. If Connect has not judged the caller, only administrators see
        // it.
        if let Response::ConnectorDescription { status, .. } = &mut response
            && !are_checked_by_connect(&self.engine.current())
            && !access.is_administrator().await?
        {
            connect_worker::hide_traces(status);
        }
        Ok(response)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{entities::render, request::reply::StatementResponse};
    use ksql_plan::text::parse;
    use serde_json::{Value, json};
    use sql_runtime::connect_worker::Worker;
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
    };

    /// Runs a statement against a worker that sends one response. Returns the request line, and the result.
    async fn run(
        statement: &str,
        status: &str,
        response: Value,
    ) -> (String, Result<Value, Failure>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let worker = Worker::new(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
        let head = format!("HTTP/1.1 {status}\r\n\r\n");
        let received = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = vec![0; 4096];
            let length = stream.read(&mut request).await.unwrap();
            stream
                .write_all((head + &response.to_string()).as_bytes())
                .await
                .unwrap();
            String::from_utf8_lossy(&request[..length])
                .lines()
                .next()
                .unwrap_or_default()
                .to_owned()
        });

        let parsed = parse(statement).unwrap().remove(0);
        let result = connectors::run(&worker, &parsed.statement).await;
        let result = result.map(|response| render(&StatementResponse::new(statement, response)));
        (received.await.unwrap(), result)
    }

    #[tokio::test]
    async fn statements_become_requests() {
        let create = "CREATE SOURCE CONNECTOR files WITH ('connector.class'='FileStreamSource', 'tasks.max'=1);";
        let (received, response) = run(
            create,
            "201 Created",
            json!({ "name": "FILES", "type": "source" }),
        )
        .await;
        assert_eq!(
            (received.as_str(), &response.unwrap()["info"]["name"]),
            ("POST /connectors HTTP/1.1", &json!("FILES"))
        );

        let (received, response) =
            run("DROP CONNECTOR `a b`;", "204 No Content", Value::Null).await;
        assert_eq!(received, "DELETE /connectors/a%20b HTTP/1.1");
        assert_eq!(response.unwrap()["connectorName"], "a b");

        let status = json!({ "type": "sink", "connector": { "state": "RUNNING" }, "tasks": [{ "state": "RUNNING" }] });
        let all = json!({ "out": { "status": status, "info": { "config": { "connector.class": "FileStreamSink" } } } });
        let (_, response) = run("SHOW SINK CONNECTORS;", "200 OK", all.clone()).await;
        assert_eq!(
            response.unwrap()["connectors"][0]["state"],
            "RUNNING (1/1 tasks RUNNING)"
        );

        let (_, response) = run("SHOW SOURCE CONNECTORS;", "200 OK", all).await;
        assert_eq!(response.unwrap()["connectors"], json!([]));
    }

    #[tokio::test]
    async fn a_missing_connector_is_an_error_unless_the_statement_allows_it() {
        let missing = || json!({ "error_code": 404, "message": "Connector A not found" });
        let (_, response) = run("DROP CONNECTOR a;", "404 Not Found", missing()).await;
        assert!(
            response
                .unwrap_err()
                .message
                .contains("Connector A not found")
        );
        let (_, response) = run("DROP CONNECTOR IF EXISTS a;", "404 Not Found", missing()).await;
        assert_eq!(response.unwrap()["@type"], "warning_entity");
    }
}
