//! Reads one stream, table or view of ksqlDB's dialect for a query of PostgreSQL's.
use super::{
    keys::key_filter,
    stream_decoder::StreamDecoder,
    tables::{SourceTable, select_all},
    view_source,
};
use ksql::{
    reading::transient::TransientQueries,
    request::{
        reply::{Item, Rows},
        statement::classify,
    },
    runtime::inline::{InlineQuery, InlineSlot},
    statements::{executor::Executor, log_stream::LogStream},
    tables::reader::{self, TableReader},
};
use ksql_plan::postgres::KsqlValue;
use postgres_wire::codes;
use query::{Constraint, Error, Result, ScanRequest, SqlState, Value};
use schema::registry::Registry;
use sql_catalog::catalog::{definition::ViewSource, errors::explain};
use sql_runtime::{
    request::{failure::Failure, reply::Warnings},
    rights::credentials::PeerCredentials,
    runtime::outage::RegistryWait,
};
use sql_statements::adhoc::guest::{
    GuestDecoder, GuestReader, Pending, ReadRequest, TableRead, TableRecords, TableScan, ViewRows,
};
use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    task::{Context, Poll, ready},
};
use streams::InputRecord;

/// The parts of ksqlDB's dialect that run its statements and read its relations.
pub(crate) struct KsqlParts {
    pub executor: Arc<Executor>,
    pub log_stream: Arc<LogStream>,
    pub tables: Arc<TableReader>,
    pub transient: Arc<TransientQueries>,
}

pub(super) struct RelationReader {
    pub parts: Arc<KsqlParts>,
    pub table: Arc<SourceTable>,
}

impl GuestReader for RelationReader {
    fn stored(&self) -> Result<ViewSource> {
        view_source::stored(&self.table)
    }

    fn decoder(
        &self,
        request: &ScanRequest,
        registry: Option<&Arc<dyn Registry>>,
        wait: Arc<RegistryWait>,
    ) -> Result<Box<dyn GuestDecoder>> {
        Ok(Box::new(StreamDecoder::new(
            &self.table,
            request,
            registry,
            wait,
        )?))
    }

    fn read_table<'a>(
        &'a self,
        request: ReadRequest<'a>,
        constraints: &[Constraint],
    ) -> TableRead<'a> {
        let ReadRequest {
            access,
            engine,
            session,
        } = request;
        let tables = &self.parts.tables;
        let source = &self.table.source;
        let keys = key_filter(&self.table, constraints);
        let is_lookup = keys.is_lookup();

        let start = async move {
            let credentials = PeerCredentials::of(&access.caller);
            let read = tables
                .read_table(access, engine, source, &keys, session, &credentials)
                .await?;
            let cache = (!is_lookup).then_some(&tables.views);

            Ok::<_, Failure>(TableScan {
                records: Box::new(Records(read)),
                unreadable: cache.map_or(0, |it| it.unreadable_records(source)),
                warning: cache.and_then(|it| it.keyless_warning(source)),
            })
        };
        TableRead {
            is_lookup,
            start: Box::pin(start),
        }
    }

    fn read_view<'a>(
        &'a self,
        request: ReadRequest<'a>,
        warnings: Warnings,
    ) -> Pending<'a, Option<Box<dyn ViewRows>>> {
        let ReadRequest {
            access, session, ..
        } = request;
        let KsqlParts {
            executor,
            log_stream,
            transient,
            ..
        } = &*self.parts;
        let view = &self.table.source;

        Box::pin(async move {
            let text = select_all(&view.name);
            executor.commands.ready().await?;
            log_stream.provide_log_stream(&text).await?;

            let statement = classify(&executor.engine.current(), &text, session)?;
            let slot = InlineSlot::default();
            let rows = transient
                .start_without_gaps(access, &statement, session, Some(slot.clone()), warnings)
                .await?;
            if rows.schema.as_ref() != Some(&view.schema) {
                return Ok(None);
            }

            let query = slot.0.lock().take();
            let pulled: Box<dyn ViewRows> = Box::new(PulledView {
                table: Arc::clone(&self.table),
                rows,
                query: query.expect("a SELECT that has started is in its caller's slot"),
            });
            Ok(Some(pulled))
        })
    }
}

struct Records(reader::TableRead);

impl TableRecords for Records {
    fn next_batch(&mut self) -> Pending<'_, Option<Vec<InputRecord>>> {
        Box::pin(async {
            let batch = self.0.next().await;
            batch.map_err(|error| Failure::internal(explain(&error)))
        })
    }
}

struct PulledView {
    table: Arc<SourceTable>,
    rows: Rows,
    query: InlineQuery,
}

impl ViewRows for PulledView {
    fn needs_work(&self) -> bool {
        self.rows.items.is_empty() && self.query.future.is_some()
    }

    fn work(&mut self, context: &mut Context<'_>) -> u64 {
        self.query
            .future
            .take_if(|future| future.as_mut().poll(context).is_ready());
        self.query.read_bytes.swap(0, Relaxed)
    }

    fn unreadable_count(&self) -> u64 {
        self.query.observer.unreadable_count()
    }

    fn poll_row(&mut self, context: &mut Context<'_>, row: &mut [Value]) -> Poll<Result<bool>> {
        Poll::Ready(match ready!(self.rows.items.poll_recv(context)) {
            Some(Item::Row(found)) => {
                let columns = &self.table.source.schema.0;
                for ((slot, value), column) in row.iter_mut().zip(found.columns).zip(columns) {
                    *slot = Value::from_sql(value, &column.kind);
                }
                Ok(true)
            }
            Some(Item::Failed(reason)) => Err(Error::new(codes::SYSTEM_ERROR, reason)),
            Some(Item::Final(_)) => Ok(false),
            _ => Err(Error::new(
                SqlState::QUERY_CANCELED,
                "the server has ended the query of a view",
            )),
        })
    }
}
