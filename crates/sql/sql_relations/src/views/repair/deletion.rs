//! Removes groups from a materialized view, for `DELETE FROM view WHERE ...`.
//!
//! The workers remove the groups that they have ([`DeletionRequest`]). The rows of closed windows are
//! only in the result, so the statement finds those in the server's copy, and sends their keys along.
use crate::views::{
    progress::Progress,
    run::service::{Goal, MaterializedViews},
};
use bytes::Bytes;
use client::{
    Producer,
    producer::{Config, Record},
};
use incremental::{GroupDeletion, decode_row};
use postgres_wire::codes;
use query::{Error, Result, Value};
use sql_catalog::catalog::{definition::Definition, errors::system_error};
use sql_runtime::cluster::{brokers::pause, interface::BoxFuture};
use sql_views::{
    DeletionRequest,
    results::{LoggedRow, ROW},
};
use streams::{Topology, backend::Order};
use tokio::time::Instant;

/// The statement finds no more rows than this for one request.
const MAX_ROWS: usize = 10_000;

/// The rows of the result that a condition matches.
#[derive(Default)]
pub struct MatchingRows {
    pub count: u64,
    /// The first of them, as the result log has them.
    entries: Vec<(Bytes, Bytes)>,
}

/// What a view has published at some time, with or without failing rows.
pub struct PublishedRows(table::CopySpace);

impl PublishedRows {
    /// Reads all rows, and blocks meanwhile.
    pub fn matching(
        &self,
        mut matches: impl FnMut(Vec<Value>) -> Result<bool>,
    ) -> Result<MatchingRows> {
        let backend = self.0.state.backend();
        let entries = backend.scan(vec![ROW].into(), vec![ROW + 1].into(), Order::Ascending);

        let mut found = MatchingRows::default();
        for entry in entries {
            let (key, value) = entry.map_err(system_error)?;
            let row = LoggedRow::read(&value).ok_or_else(|| system_error("a row is damaged"))?;
            if matches(decode_row(row.columns).map_err(system_error)?)? {
                found.count += 1;
                if found.entries.len() < MAX_ROWS {
                    found.entries.push((key, value));
                }
            }
        }
        Ok(found)
    }
}

impl MaterializedViews {
    /// Returns the rows of a view once it covers all that its sources have at present.
    pub fn flushed_rows<'a>(
        &'a self,
        view: &'a Definition,
    ) -> BoxFuture<'a, Result<PublishedRows>> {
        Box::pin(async move {
            self.flush(view).await?;
            self.check_unchanged(view)?;
            Ok(PublishedRows(
                self.context.copy(view).latest().await?.namespace,
            ))
        })
    }

    /// Returns when readers no longer see the groups. It returns `false` if only some of the `rows`
    /// have fitted into the request.
    pub fn delete_groups<'a>(
        &'a self,
        view: &'a Definition,
        groups: &'a GroupDeletion,
        rows: &'a MatchingRows,
    ) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            let mut request = DeletionRequest::new(view.marker_generation(), groups.clone());
            let entries = rows.entries.iter();
            let logged =
                entries.filter_map(|(key, value)| Some((&key[..], LoggedRow::read(value)?)));
            let is_complete = !view.plan.forgets_groups()
                || (request.add_rows(logged) && rows.count == rows.entries.len() as u64);

            let offset = self.send_to_publisher(view, &request.to_message()).await?;
            let began = Instant::now();
            while Progress::of(&self.context, view)
                .await?
                .max(|it| it.deletions_end)
                <= offset
            {
                self.check_unchanged(view)?;
                self.current(view)?.check()?;
                self.context
                    .epoch_rate
                    .hurry(self.context.environment.now());
                pause(began).await;
            }

            self.wait(view, Goal::Published).await?;
            self.check_unchanged(view)?;
            Ok(is_complete)
        })
    }

    /// Returns the offset of the message.
    async fn send_to_publisher(&self, view: &Definition, message: &[u8]) -> Result<i64> {
        let inbox = Topology::worker_inbox(&self.context.application_id(view));
        let record = Record {
            topic: &inbox,
            partition: Some(0),
            value: Some(message),
            ..Record::default()
        };

        let producer = Producer::new(self.context.cluster(), Config::default());
        let delivery = producer.send(record).await.map_err(system_error)?;
        let offset = delivery.wait().await.map_err(system_error)?.offset;
        offset.ok_or_else(|| system_error("the brokers have not named the offset of a request"))
    }

    /// An edit may have given the view other columns, or a generation that lacks the deletion.
    fn check_unchanged(&self, view: &Definition) -> Result<()> {
        let engine = self.context.engine.current();
        let present = engine.objects().by_topic(&view.topic);
        let is_same = |it: &Definition| {
            it.is_same_generation(view) && it.marker_generation() == view.marker_generation()
        };
        if present.is_some_and(|it| it.definitions().all(is_same)) {
            return Ok(());
        }

        let message = "the materialized view is being replaced, or was changed or dropped";
        Err(Error::new(codes::SERIALIZATION_FAILURE, message)
            .with_hint("Run the statement again when that has ended."))
    }
}
