//! The collections that a sink writes to. It creates time series, and notices a collection that was dropped or replaced.

use crate::{
    hex::to_hex,
    mongodb::{
        bson::{Bson, Document},
        client::{Client, Cursor, Namespace, Request, check},
    },
};
use connect_api::{Error, Result, config_def::Config};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

const CHECK_INTERVAL: Duration = Duration::from_secs(10);
const MAX_WATCHED: usize = 100;
const NAMESPACE_EXISTS: i64 = 48;

pub(super) struct Collections {
    /// The UUID of each. It is empty if the collection has none, or the user may not see it.
    ids: BTreeMap<Namespace, String>,
    pub(super) check_at: Instant,
}

impl Collections {
    pub(super) fn new() -> Self {
        Self { ids: BTreeMap::new(), check_at: Instant::now() }
    }

    pub(super) fn bookmark(&self, namespace: &Namespace) -> Option<String> {
        Some(format!("{} {namespace}", self.ids.get(namespace)?))
    }

    pub(super) fn restore(&mut self, bookmark: &str) -> Option<Namespace> {
        let (id, name) = bookmark.split_once(' ')?;
        self.ids.entry(Namespace::parse(name)).or_insert_with(|| id.to_owned());
        Some(Namespace::parse(name))
    }

    pub(super) async fn watch(&mut self, client: &mut Client, namespace: &Namespace) -> Result<()> {
        if self.ids.len() < MAX_WATCHED && !self.ids.contains_key(namespace) {
            let id = id_of(client, namespace).await?;
            self.ids.insert(namespace.clone(), id);
        }
        Ok(())
    }

    /// Returns a collection that is not the one to which earlier records went, if the check is due.
    pub(super) async fn find_replaced(&mut self, client: &mut Client) -> Result<Option<Namespace>> {
        if Instant::now() < self.check_at {
            return Ok(None);
        }
        client.run(Request::admin("ping")).await?;
        for (namespace, known) in &mut self.ids {
            let found = id_of(client, namespace).await?;
            if found != *known && !std::mem::replace(known, found).is_empty() {
                return Ok(Some(namespace.clone()));
            }
        }
        self.check_at = Instant::now() + CHECK_INTERVAL;
        Ok(None)
    }
}

async fn describe(client: &mut Client, namespace: &Namespace) -> Result<Option<Document>> {
    let command = Document::of("listCollections", 1)
        .with("filter", Document::of("name", namespace.collection.as_str()));
    let cursor = Cursor::new(client.send(Request::new(&namespace.database, command)).await?).ok();
    cursor.and_then(|cursor| cursor.batch.front().map(|bytes| Document::decode(bytes))).transpose()
}

async fn id_of(client: &mut Client, namespace: &Namespace) -> Result<String> {
    let description = describe(client, namespace).await?.unwrap_or_default();
    Ok(if let Some(Bson::Binary(_, id)) = description.find("info.uuid") { to_hex(id) } else { String::new() })
}

/// Creates the collection if it must be a time series. A write would create a plain one.
pub(super) async fn prepare(client: &mut Client, namespace: &Namespace, config: &Config) -> Result<()> {
    let Some(time_field) = config.non_empty_string("timeseries.timefield") else { return Ok(()) };
    match describe(client, namespace).await? {
        Some(found) if found.text("type") == Some("timeseries") => return Ok(()),
        Some(_) => {
            return Err(Error::new(format!(
                "`{namespace}` exists and is no time series; choose another collection"
            )));
        }
        None => {}
    }
    let mut options = Document::of("timeField", time_field);
    if let Some(field) = config.non_empty_string("timeseries.metafield") {
        options.set("metaField", field.into());
    }
    if let Some(granularity) = config.non_empty_string("timeseries.granularity") {
        options.set("granularity", granularity.to_ascii_lowercase().into());
    }
    let mut command = Document::of("create", namespace.collection.as_str()).with("timeseries", options);
    if let seconds @ 1.. = config.int("timeseries.expire.after.seconds") {
        command.set("expireAfterSeconds", seconds.into());
    }
    let response = client.send(Request::new(&namespace.database, command)).await?;
    if response.int("code") == Some(NAMESPACE_EXISTS) { Ok(()) } else { check(response).map(drop) }
}
