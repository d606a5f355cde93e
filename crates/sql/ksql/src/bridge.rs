//! Gives PostgreSQL's statements the relations and statements of this dialect.
use crate::{
    reading::transient::TransientQueries,
    statements::{executor::Executor, log_stream::LogStream},
    tables::reader::{TableRead, TableReader},
};
use sql_catalog::engine::{Session, Write};
use sql_runtime::{
    ksql_bridge::{KsqlBridge, Pending, TableRecords, TableRequest, TableScan},
    request::{
        failure::Failure,
        reply::{Rows, StatementResponse, Warnings},
        statement::{KsqlText, classify},
    },
    rights::{access::Access, credentials::PeerCredentials},
    runtime::inline::InlineSlot,
};
use std::sync::Arc;
use streams::InputRecord;

pub struct Bridge {
    pub executor: Arc<Executor>,
    pub log_stream: Arc<LogStream>,
    pub tables: Arc<TableReader>,
    pub transient: Arc<TransientQueries>,
}

impl KsqlBridge for Bridge {
    fn provide_log_stream<'a>(&'a self, text: &'a str) -> Pending<'a, ()> {
        Box::pin(self.log_stream.provide_log_stream(text))
    }

    fn read_table<'a>(&'a self, request: TableRequest<'a>) -> Pending<'a, TableScan> {
        let TableRequest {
            access,
            engine,
            session,
            source,
            keys,
        } = request;
        Box::pin(async move {
            let credentials = PeerCredentials::of(&access.caller);
            let read = self
                .tables
                .read_table(access, engine, source, keys, session, &credentials)
                .await?;

            let cache = (!keys.is_lookup()).then_some(&self.tables.views);
            Ok(TableScan {
                records: Box::new(read),
                unreadable: cache.map_or(0, |it| it.unreadable_records(source)),
                warning: cache.and_then(|it| it.keyless_warning(source)),
            })
        })
    }

    fn select_view<'a>(
        &'a self,
        access: &'a Access,
        text: &'a str,
        session: &'a Session,
        slot: InlineSlot,
        warnings: Warnings,
    ) -> Pending<'a, Rows> {
        Box::pin(async move {
            self.executor.commands.ready().await?;
            self.log_stream.provide_log_stream(text).await?;

            let statement = classify(&self.executor.engine.current(), text, session)?;
            self.transient
                .start_without_gaps(access, &statement, session, Some(slot), warnings)
                .await
        })
    }

    fn run<'a>(
        &'a self,
        access: &'a Access,
        text: &'a str,
        session: &'a mut Session,
    ) -> Pending<'a, Vec<StatementResponse>> {
        Box::pin(async move {
            let responses = self
                .executor
                .run_pieces(access, &[KsqlText::new(text)], session)
                .await;
            responses.map_err(|error| error.failure)
        })
    }

    fn check_rebuild<'a>(&'a self, write: &'a Write) -> Pending<'a, ()> {
        Box::pin(self.executor.writer.check_rebuild(write))
    }
}

impl TableRecords for TableRead {
    fn next_batch(&mut self) -> Pending<'_, Option<Vec<InputRecord>>> {
        Box::pin(async { self.next().await.map_err(Failure::internal) })
    }
}
