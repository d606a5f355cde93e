//! Lets the lookups of all views and sinks share their requests to the source of a database.
use client::Cluster;
use query::{Error, Result};
use sql_catalog::catalog::errors::system_error;
use sql_runtime::cluster::brokers::NOT_READY;
use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::Instant,
};
use table::source::{LookupClient, LookupTables, lookup_topic};
use tokio::sync::Mutex;

/// The sources that the views of this server ask, by their journals.
#[derive(Default)]
pub struct LookupSources(parking_lot::Mutex<BTreeMap<String, Weak<SharedSource>>>);

impl LookupSources {
    pub(crate) fn get(&self, cluster: &Cluster, journal: &str) -> Arc<SharedSource> {
        let mut sources = self.0.lock();
        sources.retain(|_, it| it.strong_count() > 0);
        if let Some(known) = sources.get(journal).and_then(Weak::upgrade) {
            return known;
        }

        let source = Arc::new(SharedSource {
            cluster: cluster.clone(),
            journal: journal.to_owned(),
            last: Mutex::default(),
        });
        sources.insert(journal.to_owned(), Arc::downgrade(&source));
        source
    }
}

/// One request is open at a time. All who have come meanwhile share the next one.
pub(crate) struct SharedSource {
    cluster: Cluster,
    journal: String,
    last: Mutex<Option<RoundTrip>>,
}

struct RoundTrip {
    client: LookupClient,
    began: Instant,
    tables: LookupTables,
}

impl SharedSource {
    /// Waits for the response to a request after `since`.
    pub(crate) async fn catch_up(&self, since: Instant) -> Result<LookupTables> {
        let mut last = self.last.lock().await;
        if let Some(shared) = last.as_ref().filter(|it| it.began > since) {
            return Ok(shared.tables.clone());
        }

        let mut client = match last.take() {
            Some(earlier) => earlier.client,
            None => self.connect().await?,
        };
        let began = Instant::now();
        let tables = client.catch_up().await.map_err(system_error)?;
        *last = Some(RoundTrip {
            client,
            began,
            tables: tables.clone(),
        });
        Ok(tables)
    }

    async fn connect(&self) -> Result<LookupClient> {
        let opened = LookupClient::open(&self.cluster, &self.journal).await;
        opened.map_err(system_error)?.ok_or_else(|| {
            let topic = lookup_topic(&self.journal);
            Error::new(
                NOT_READY,
                format!("the topic {topic} is missing; upgrade the Connect workers"),
            )
        })
    }
}
