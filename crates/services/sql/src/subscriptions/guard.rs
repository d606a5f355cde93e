//! Stands between a query of ksqlDB's dialect on the topics of views and its client.
//!
//! Such a topic has no errors: a row whose query fails looks deleted there, and a renamed column
//! looks NULL. So rows pass only after a look at the views, which also finds their warnings.
use super::subscriber::{changed, dropped};
use crate::{
    adhoc::queries::AdHocQueries,
    cluster::brokers::{NOT_READY, until_stable},
    engine::{definition::Definition, objects::View},
    reading::{
        results::{LARGE_ROW_BYTES, memory_of_row},
        selects::MAX_BUFFERED_ROWS,
    },
    request::{
        dialect::words_of,
        reply::{Item, Reply, Rows, Warnings},
    },
    text::{ParsedStatement, Statement},
};
use postgres_wire::codes;
use query::Result;
use sql_topology::view::PublicLayout;
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::mpsc,
    time::{Instant, timeout, timeout_at},
};

/// How often a query without new rows looks at its views.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// A look costs requests to the brokers, so the rows of this time share one, up to this size.
const BATCH_TIME: Duration = Duration::from_millis(5);
const MAX_BATCH_BYTES: usize = 1 << 20;

/// A transaction that stays open for longer is that of a dead server, and has no visible rows.
const MARKER_TIMEOUT: Duration = Duration::from_secs(1);

struct Guard {
    adhoc: Arc<AdHocQueries>,
    /// As they were at the start.
    views: Vec<Arc<View>>,
    /// Those of the query, which tell the columns that it may read.
    words: Vec<String>,
    warnings: Warnings,
}

/// Leaves the rows of any other statement as they are.
pub(crate) fn guarded(
    adhoc: &Arc<AdHocQueries>,
    statement: &ParsedStatement,
    mut reply: Reply<Rows>,
) -> Reply<Rows> {
    let engine = adhoc.engine.current();
    let names = match &statement.statement {
        Statement::Query(query) if !engine.objects().views.is_empty() => {
            engine.sources_behind(query)
        }
        _ => return reply,
    };
    let views = Vec::from_iter(
        names
            .iter()
            .filter_map(|name| engine.postgres_view(name).cloned()),
    );
    if views.is_empty() {
        return reply;
    }

    let guard = Guard {
        adhoc: Arc::clone(adhoc),
        views,
        words: words_of(&statement.text),
        warnings: reply.warnings.clone(),
    };
    let (target, items) = mpsc::channel(MAX_BUFFERED_ROWS);
    let source = std::mem::replace(&mut reply.content.items, items);
    let failure = reply.failure.clone();
    tokio::spawn(async move {
        let outcome = tokio::select! {
            outcome = Box::pin(guard.forward(source, &target)) => outcome,
            () = target.closed() => Ok(()),
        };
        if let Err(error) = outcome {
            let _ = target.send(failure.item(error)).await;
        }
    });
    reply
}

impl Guard {
    async fn forward(
        &self,
        mut source: mpsc::Receiver<Item>,
        target: &mpsc::Sender<Item>,
    ) -> Result<()> {
        let mut known = Vec::new();
        while let Some(items) = next_batch(&mut source).await {
            let mut warnings = Vec::new();
            for view in &self.views {
                warnings.extend(self.check(view).await?);
            }
            self.warnings.push_new(&warnings, &known);
            known = warnings;

            // Sending fails only if the client has left.
            for item in items {
                if size_of_item(&item) > LARGE_ROW_BYTES {
                    drop(target.reserve_many(MAX_BUFFERED_ROWS).await);
                }
                let _ = target.send(item).await;
            }
        }
        Ok(())
    }

    /// Returns the warnings of a view, or fails if its topic misleads the query.
    async fn check(&self, known: &View) -> Result<Vec<String>> {
        let present = self.current(known)?;
        let Some(definition) = &present.definition else {
            return Ok(Vec::new());
        };

        let outcome = self.warnings_of(definition).await;
        self.current(known)?;
        match outcome {
            // The query itself outlasts an outage.
            Err(error) if [NOT_READY, codes::SYSTEM_ERROR].contains(&error.code()) => {
                Ok(vec![format!(
                    "the rows may be out of date, because {error}"
                )])
            }
            outcome => outcome,
        }
    }

    async fn warnings_of(&self, view: &Definition) -> Result<Vec<String>> {
        // A transaction can be visible in the topic a moment before it is in the log.
        let views = &self.adhoc.materialized;
        let log = views.result_log(view);
        let cluster = self.adhoc.sources.cluster()?;
        timeout(MARKER_TIMEOUT, until_stable(cluster, &[&log]))
            .await
            .unwrap_or(Ok(()))?;

        Ok(views.snapshot(view, &Vec::new()).await?.warnings)
    }

    /// Returns the view that has the topic now. Tools drop a view and create it again at once.
    fn current(&self, known: &View) -> Result<Arc<View>> {
        let engine = self.adhoc.engine.current();
        let present = known
            .topic()
            .and_then(|it| engine.objects().by_topic(it))
            .ok_or_else(|| dropped(known))?;

        match known.definition.as_ref().zip(present.definition.as_ref()) {
            Some((old, new)) if old.layout == new.layout || self.fits(old, new) => {
                Ok(Arc::clone(present))
            }
            _ => Err(changed(present)),
        }
    }

    /// Whether the records of a later generation still have all that the query reads.
    fn fits(&self, old: &Definition, new: &Definition) -> bool {
        let before = PublicLayout::of(&old.plan);
        let after = PublicLayout::of(&new.plan);
        let kept = after.value_fields();
        let may_read = |name: &str| {
            self.words
                .iter()
                .any(|word| word == "*" || words_of(name).contains(word))
        };

        old.formats == new.formats
            && before.key_fields() == after.key_fields()
            && before
                .value_fields()
                .iter()
                .all(|it| kept.contains(it) || !may_read(&it.name))
    }
}

/// Returns the items for one look, which may be none, or `None` at the end.
async fn next_batch(source: &mut mpsc::Receiver<Item>) -> Option<Vec<Item>> {
    let Ok(first) = timeout(IDLE_INTERVAL, source.recv()).await else {
        return Some(Vec::new());
    };

    let mut items = vec![first?];
    let mut bytes = 0;
    let deadline = Instant::now() + BATCH_TIME;
    while bytes < MAX_BATCH_BYTES
        && let Ok(Some(item)) = timeout_at(deadline, source.recv()).await
    {
        bytes += size_of_item(&item);
        items.push(item);
    }
    Some(items)
}

fn size_of_item(item: &Item) -> usize {
    match item {
        Item::Row(row) => memory_of_row(row),
        _ => 0,
    }
}
