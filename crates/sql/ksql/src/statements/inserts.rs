//! Writes the rows that clients insert.
use crate::{planner::row_from_json, state::KsqlEngine};
use ksql_plan::text;
use sql_catalog::engine::Insertion;
use sql_runtime::{
    context::{environment::Environment, shared_engine::SharedEngine},
    request::failure::Failure,
    rights::{
        access::Access,
        read_only::{check_not_stored, check_topic},
    },
};
use std::sync::Arc;

/// Writes rows into the topics of streams and tables.
pub struct Inserts {
    pub environment: Arc<Environment>,
    pub engine: Arc<SharedEngine>,
}

impl Inserts {
    /// Writes a row that a client sends as a JSON object with a field for each column.
    pub async fn insert(&self, access: &Access, target: &str, row: &str) -> Result<(), Failure> {
        self.check_inserts()?;
        let source = self
            .engine
            .current()
            .ksql()
            .catalogue()
            .source(target)
            .cloned()
            .ok_or_else(|| {
                let message = format!(
                    "Cannot insert values into an unknown stream/table: {}",
                    text::quoted(target)
                );
                Failure::bad_request(message)
            })?;
        access
            .require(vec![web::Operation::Write.on_topic(&source.topic)])
            .await?;
        if source.read_only || source.window.is_some() {
            let message =
                format!("Cannot insert values into read-only or windowed source {target}");
            return Err(Failure::bad_request(message));
        }

        check_topic(&source.topic).map_err(Failure::bad_request)?;
        check_not_stored(&source.topic, &self.engine.current()).map_err(Failure::bad_request)?;
        let row = row.to_owned();
        let now = self.environment.now();
        let registry = self.environment.host.registry.clone();
        let record = move || row_from_json(&source, &row, now, registry.as_ref());
        let record = self.environment.with_registry(record).await?;
        let record = record.map_err(|error| Failure::bad_request(error.message))?;
        self.environment.cluster.write(record).await?;
        Ok(())
    }

    pub fn check_inserts(&self) -> Result<(), Failure> {
        self.engine
            .current()
            .check_inserts()
            .map_err(Failure::bad_request)
    }

    /// Writes the rows of one statement in order. An error says how many were written.
    pub(crate) async fn write_all(&self, records: Vec<Insertion>) -> Result<(), Failure> {
        let count = records.len();
        for (written, record) in records.into_iter().enumerate() {
            let mut failure = match self.environment.cluster.write(record).await {
                Ok(_) => continue,
                Err(error) => Failure::from(error),
            };
            failure.message += &format!("\nThe first {written} of {count} rows were written.");
            return Err(failure);
        }
        Ok(())
    }
}
