//! Asks the sources of databases to catch up, for the lookups of views and sinks.
use crate::views::context::{
    ViewContext, lookup_sources::SharedSource, source_writers::WriterDirectory,
};
use query::Result;
use sql_catalog::{
    catalog::{
        definition::{Definition, ViewSource},
        errors::system_error,
        objects::Objects,
    },
    views::options::{LOOKUP_TIMEOUT, lookup_timeout},
};
use sql_runtime::context::shared_engine::SharedEngine;
use sql_views::{CatchUp, CatchUpProgress, RequestCatchUp};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Weak},
    time::{Duration, Instant},
};
use table::TableId;
use tokio::{runtime::Handle, sync::watch, time::sleep};

const RETRY_INTERVAL: Duration = Duration::from_millis(250);
const CATALOG_INTERVAL: Duration = Duration::from_millis(25);
/// With a `lookup_timeout`, events wait at most so long for a source that cannot be asked. It may be starting.
const FAILURE_TIMEOUT: Duration = Duration::from_secs(5);

/// Tables of databases, by their journals.
type Tables = BTreeMap<String, BTreeSet<TableId>>;

/// Adds the tables of databases that a source is made of. Returns whether it has any.
fn add_tables(source: &ViewSource, objects: &Objects, tables: &mut Tables) -> bool {
    let mut pending = vec![source];
    let mut seen = BTreeSet::new();
    let mut has_any = false;
    while let Some(source) = pending.pop() {
        match source {
            ViewSource::Table(table) if table.captured.is_some() => {
                let journal = table.topics.journal.name.clone();
                tables.entry(journal).or_default().insert(table.id.clone());
                has_any = true;
            }
            ViewSource::View { topic, .. } if seen.insert(topic) => {
                let view = objects.by_topic(topic).and_then(|it| it.definition());
                pending.extend(
                    view.into_iter()
                        .filter(|it| !it.is_frozen())
                        .flat_map(|it| &it.sources),
                );
            }
            _ => {}
        }
    }
    has_any
}

/// Returns `None` unless the view looks up rows of a database. Must be called on the server's runtime.
pub(crate) fn request_catch_up(context: &ViewContext, view: &Definition) -> Option<RequestCatchUp> {
    let engine = context.engine.current();
    let mut tables = Tables::new();
    let mut views = Vec::new();
    for index in view.plan.looked_up_sources() {
        let source = &view.sources[index];
        if add_tables(source, engine.objects(), &mut tables)
            && let ViewSource::View { topic, .. } = source
        {
            views.push(topic.clone());
        }
    }
    if tables.is_empty() || view.is_frozen() {
        return None;
    }

    let shared = |journal: &str| context.lookup_sources.get(context.cluster(), journal);
    let lookups = Arc::new(ViewLookups {
        id: view.id.clone(),
        generation: view.generation,
        engine: Arc::clone(&context.engine),
        writers: Weak::clone(&context.writers),
        sources: tables
            .into_iter()
            .map(|(journal, ids)| (shared(&journal), ids))
            .collect(),
        views,
    });
    let runtime = Handle::current();
    Some(Box::new(move || Arc::clone(&lookups).request(&runtime)))
}

/// What the lookups of one view wait for.
struct ViewLookups {
    id: String,
    generation: u64,
    engine: Arc<SharedEngine>,
    writers: Weak<dyn WriterDirectory>,
    sources: Vec<(Arc<SharedSource>, BTreeSet<TableId>)>,
    /// The topics of the materialized views through which it reads those tables.
    views: Vec<String>,
}

impl ViewLookups {
    fn request(self: Arc<Self>, runtime: &Handle) -> CatchUpProgress {
        let (sender, progress) = watch::channel(CatchUp::Pending);
        let began = Instant::now();
        runtime.spawn(async move {
            let expire = async {
                self.until_timeout(began).await;
                sender.send_replace(CatchUp::Overdue);
                sender.closed().await;
            };
            tokio::select! {
                () = self.keep_asking(began, &sender) => {}
                () = expire => {}
                () = sender.closed() => {}
            }
        });
        Box::new(move || *progress.borrow())
    }

    async fn keep_asking(&self, began: Instant, progress: &watch::Sender<CatchUp>) {
        let mut first_failure = None;
        let mut is_logged = false;
        while let Err(error) = Box::pin(self.confirm(began, progress)).await {
            if first_failure.get_or_insert_with(Instant::now).elapsed() >= FAILURE_TIMEOUT {
                if !std::mem::replace(&mut is_logged, true) {
                    tracing::warn!(view = self.id, "a lookup cannot ask its database: {error}");
                }
                if self.timeout().is_some() {
                    progress.send_replace(CatchUp::Overdue);
                }
            }
            sleep(RETRY_INTERVAL).await;
        }
        progress.send_replace(CatchUp::Done);
    }

    async fn confirm(&self, began: Instant, progress: &watch::Sender<CatchUp>) -> Result<()> {
        for (source, tables) in &self.sources {
            let mut response = source.catch_up(began).await?;
            while !response.held.is_disjoint(tables) {
                let since = Instant::now();
                sleep(RETRY_INTERVAL).await;
                response = source.catch_up(since).await?;
            }

            response.versions.retain(|id, _| tables.contains(id));
            while !self.knows_versions(&response.versions) {
                sleep(CATALOG_INTERVAL).await;
            }
        }

        // A migration changes no row, so the workers would find values that the database has lost.
        while self.is_outdated() {
            if *progress.borrow() == CatchUp::Pending {
                progress.send_replace(CatchUp::Outdated);
            }
            sleep(RETRY_INTERVAL).await;
        }

        for topic in &self.views {
            let writers = self.writers.upgrade();
            let writers = writers.ok_or_else(|| system_error("the server stops".to_owned()))?;
            writers.until_written(topic).await?;
        }
        Ok(())
    }

    /// Whether the catalog has followed the migrations of some tables so far.
    fn knows_versions(&self, versions: &BTreeMap<TableId, u32>) -> bool {
        if versions.is_empty() {
            return true;
        }

        let engine = self.engine.current();
        let mut tables = engine.objects().stored_tables();
        tables.all(|(_, table)| {
            let latest = versions.get(&table.id);
            latest.is_none_or(|it| table.versions.number() >= *it)
        })
    }

    /// Whether a migration has outdated the view, or one through which it reads a table.
    fn is_outdated(&self) -> bool {
        let engine = self.engine.current();
        let objects = engine.objects();

        let mut definitions = objects.relations.values().flat_map(|it| it.definitions());
        let own = definitions.find(|it| it.id == self.id && it.generation == self.generation);
        if own.is_some_and(|it| objects.has_outdated_lookup(it)) {
            return true;
        }

        let between = self
            .views
            .iter()
            .filter_map(|topic| objects.by_topic(topic));
        let below = objects.with_inputs(between.map(|it| &**it).collect());
        below
            .values()
            .filter_map(|it| it.definition())
            .any(|it| objects.is_outdated(it))
    }

    async fn until_timeout(&self, began: Instant) {
        loop {
            sleep(RETRY_INTERVAL).await;
            if self.timeout().is_some_and(|it| began.elapsed() >= it) {
                return;
            }
        }
    }

    /// Reads the option from the catalog, so that a new value also ends a wait that has begun.
    fn timeout(&self) -> Option<Duration> {
        let engine = self.engine.current();
        let mut relations = engine.objects().relations.values();
        let view = relations.find(|view| view.definitions().any(|it| it.id == self.id));
        lookup_timeout(view.and_then(|it| it.latest_query().option(LOOKUP_TIMEOUT)))
    }
}
