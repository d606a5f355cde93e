//! Runs `DELETE` on a webhook with a primary key, by writing a tombstone for each row.
use super::scope::Scope;
use postgres_wire::WriteRequest;
use query::{
    Environment, Error, Result, SqlState, Table, Value,
    write::{TargetRows, Write, WriteResult},
};
use row_formats::decoding::decoder::SourceDecoder;
use sql_catalog::catalog::source::TopicSource;
use std::sync::Arc;
use streams::InputRecord;
use web::Operation;

pub(super) fn webhook_of<'a>(scope: &'a Scope<'_>, table: &Table) -> Option<&'a TopicSource> {
    Some(&scope.execution.view_of(table)?.keyed_webhook()?.rows)
}

/// A webhook has no transactions, so nothing could take the statement back.
pub(super) fn check(write: &Write, request: &WriteRequest<'_, '_>) -> Result<()> {
    if write.is_delete() && request.transaction_start_micros.is_none() {
        return Ok(());
    }
    let message = "a source FROM WEBHOOK takes only DELETE, and only outside a transaction";
    Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message)
        .with_hint("Send DELETE alone, with autocommit."))
}

pub(super) fn run(
    scope: &Scope<'_>,
    source: &TopicSource,
    write: &Write,
    request: &WriteRequest<'_, '_>,
) -> Result<WriteResult> {
    let Scope {
        client,
        execution,
        context,
    } = scope;
    execution.require(vec![Operation::Write.on_topic(&source.topic)])?;
    if scope.objects().by_topic(&source.topic).is_some() {
        let message = format!(
            "the topic {} now belongs to a table or a view",
            source.topic
        );
        return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message));
    }
    let read = Vec::from_iter(write.read_tables().iter().map(|it| &**it));
    execution.open_for_writing(&[], &read)?;

    let sources = &client.relations.sources;
    let environment = Arc::clone(context) as Arc<dyn Environment>;
    let mut tombstones = Tombstones {
        scope,
        decoder: sources.decoder(source)?,
        records: Vec::new(),
    };
    let parameters = (request.parameters)()
        .next()
        .transpose()?
        .unwrap_or_default();
    let result = write.execute(
        &parameters,
        &environment,
        &context.options(),
        &mut tombstones,
    )?;

    let written = client
        .control
        .wait(Box::pin(sources.write(source, &tombstones.records)));
    written.flatten().map_err(|error| {
        error.with_hint("Some rows may have been deleted. Run the statement again.")
    })?;
    Ok(result)
}

struct Tombstones<'a> {
    scope: &'a Scope<'a>,
    decoder: SourceDecoder,
    records: Vec<InputRecord>,
}

impl TargetRows for Tombstones<'_> {
    fn delete(&mut self, key: &[Value]) -> Result<()> {
        let key = self.decoder.encode_key(key)?;
        self.scope
            .execution
            .reserve_for_changes(size_of::<InputRecord>() + key.len())?;
        self.records.push(InputRecord {
            timestamp: self.scope.client.now_ms(),
            key: Some(key),
            ..InputRecord::default()
        });
        Ok(())
    }

    fn get(&self, _: &[Value]) -> Result<Option<Vec<Value>>> {
        unreachable!("DELETE finds its rows with a query")
    }

    fn insert(&mut self, _: &[Value]) -> Result<()> {
        unreachable!("DELETE adds no row")
    }

    fn next_number(&mut self, _: usize) -> i64 {
        unreachable!("DELETE adds no row")
    }

    fn restart_numbers(&mut self) {
        unreachable!("only TRUNCATE restarts numbers")
    }
}
