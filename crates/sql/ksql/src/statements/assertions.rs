//! ASSERT TOPIC and ASSERT SCHEMA: they wait until something is there, or is gone.
use crate::state::Response;
use schema::registry::Registry;
use sql_catalog::engine::Topics;
use sql_runtime::{
    context::environment::Environment,
    request::failure::{Failure, FailureKind},
};
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, sleep, timeout};

/// Time between two checks.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

fn fails(statement: &str, message: String) -> Failure {
    Failure::new(FailureKind::AssertionFailed, message).in_statement(statement)
}

/// Polls the cluster or the schema registry until an assertion holds.
pub struct Assertions {
    pub environment: Arc<Environment>,
}

impl Assertions {
    pub(crate) async fn assert_topic(
        &self,
        statement: &str,
        topics: Topics,
        exists: bool,
        name: &str,
        expected: &[(String, i32)],
        limit: Duration,
    ) -> Result<Response, Failure> {
        let holds = self.await_topic(topics, exists, name, expected);
        match timeout(limit, holds).await {
            Ok(result) => result?,
            Err(_) => {
                let state = if exists { "does not exist" } else { "exists" };
                return Err(fails(statement, format!("Topic {name} {state}.")));
            }
        }
        Ok(Response::TopicAssertion {
            topic: name.to_owned(),
            exists,
        })
    }

    /// Waits until a topic is there, or is gone.
    async fn await_topic(
        &self,
        mut topics: Topics,
        exists: bool,
        name: &str,
        expected: &[(String, i32)],
    ) -> Result<(), Failure> {
        loop {
            match topics.get(name) {
                Some(topic) if exists => {
                    for (what, wanted) in expected {
                        let found = if what == "partitions" {
                            topic.partitions
                        } else {
                            topic.replicas
                        };
                        if found != *wanted {
                            let message = format!(
                                "Mismatched configuration for topic {name}: For config {what}, \
                                 expected {wanted} got {found}"
                            );
                            return Err(Failure::new(FailureKind::AssertionFailed, message));
                        }
                    }
                    return Ok(());
                }
                None if !exists => return Ok(()),
                _ => {}
            }

            sleep(POLL_INTERVAL).await;
            topics = self.environment.cluster.topics().await?;
        }
    }

    pub(crate) async fn assert_schema(
        &self,
        statement: &str,
        exists: bool,
        subject: Option<&str>,
        id: Option<i32>,
        limit: Duration,
    ) -> Result<Response, Failure> {
        let Some(registry) = &self.environment.host.registry else {
            let message = "Schema registry is not configured: set ksql.schema.registry.url";
            return Err(Failure::new(FailureKind::NoSchemaRegistry, message));
        };

        let deadline = Instant::now() + limit;
        loop {
            let registry = Arc::clone(registry);
            let name = subject.map(str::to_owned);
            let found = self
                .environment
                .with_registry(move || has_schema(&*registry, name.as_deref(), id))
                .await?;
            let found = found.map_err(Failure::internal)?;
            if found == exists {
                break;
            }

            if Instant::now() + POLL_INTERVAL > deadline {
                let subject =
                    subject.map_or_else(String::new, |name| format!(" subject name {name}"));
                let id = id.map_or_else(String::new, |id| format!(" id {id}"));
                let state = if exists { "does not exist" } else { "exists" };
                return Err(fails(
                    statement,
                    format!("Schema with{subject}{id} {state}"),
                ));
            }
            sleep(POLL_INTERVAL).await;
        }

        Ok(Response::SchemaAssertion {
            subject: subject.map(str::to_owned),
            id,
            exists,
        })
    }
}

/// Whether a registry has a schema with this id, a subject with this name, or that schema in that
/// subject.
fn has_schema(
    registry: &dyn Registry,
    subject: Option<&str>,
    id: Option<i32>,
) -> Result<bool, schema::Error> {
    let found = match (subject, id) {
        (None, None) => return Ok(false),
        (None, Some(id)) => registry.schema(id).map(|_| true),
        (Some(subject), None) => registry.latest(subject).map(|_| true),
        (Some(subject), Some(id)) => registry
            .schema(id)
            .and_then(|schema| registry.lookup(subject, &schema))
            .map(|found| found == id),
    };
    match found {
        Err(schema::Error::NotFound(_)) => Ok(false),
        found => found,
    }
}
