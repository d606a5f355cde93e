//! Stands between a query of ksqlDB's dialect on the topics of views and its client.
//!
//! Such a topic has no errors: it keeps an earlier result while a row fails, and a renamed column
//! looks NULL. So rows pass only after a look at the views, which also finds their warnings.
//!
//! A query whose rows may still be right, such as a lookup of another key, only gets a warning.
use ksql::{
    request::reply::{Item, Reply, Rows, send_items},
    runtime::results::memory_of_row,
    state::KsqlEngine,
};
use ksql_plan::text::{Field, ParsedStatement, Statement};
use ksql_topology::public::PublicLayout;
use postgres_wire::codes;
use query::{Error, Result};
use sql_catalog::catalog::{definition::Definition, relation::Relation};
use sql_relations::{connectors::upstream::HIDDEN_WARNING, running::Relations};
use sql_runtime::{
    cluster::brokers::{NOT_READY, until_stable},
    request::{
        dialect::words_of,
        reply::{LARGE_ROW_BYTES, MAX_BUFFERED_ROWS, Warnings},
    },
};
use sql_statements::subscriptions::follower::{changed, dropped};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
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

/// A query that only gets warnings waits no longer for a backfill, or for the server's copy.
const LOOK_TIMEOUT: Duration = Duration::from_secs(2);

/// Who reads the rows.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Reader {
    PostgresClient,
    HttpClient,
}

struct Guard {
    relations: Arc<Relations>,
    /// As they were at the start.
    views: Vec<Arc<Relation>>,
    /// Those of the query, which tell the columns that it may read.
    words: Vec<String>,
    warnings: Warnings,
    /// Whether the client has asked for all rows, so that a failing view makes the result wrong.
    is_strict: bool,
    /// Whether the rows can end without the item that has their warnings.
    lacks_final_item: bool,
    /// Whether the client has only a grant, and so must not learn what the view reads.
    is_grantee: bool,
}

/// What a look at the views has found.
#[derive(Default)]
struct Findings {
    warnings: Vec<String>,
    has_failure: bool,
}

/// Leaves the rows of any other statement as they are.
pub(crate) fn guarded(
    relations: &Arc<Relations>,
    statement: &ParsedStatement,
    reader: Reader,
    is_grantee: bool,
    mut reply: Reply<Rows>,
) -> Reply<Rows> {
    let engine = relations.service.engine.current();
    let query = match &statement.statement {
        Statement::Query(query) if !engine.objects().relations.is_empty() => query,
        _ => return reply,
    };
    let names = engine.ksql().sources_behind(query);
    let views = Vec::from_iter(
        names
            .iter()
            .filter_map(|name| engine.postgres_view(name).cloned()),
    );
    if views.is_empty() {
        return reply;
    }

    let is_pulled = query.emit.is_none();
    let reads_all = query.filter.is_none()
        && query.having.is_none()
        && query.limit.is_none()
        && query.joins.is_empty()
        && query.sources() == names;
    let guard = Guard {
        is_strict: is_pulled && reads_all,
        lacks_final_item: reader == Reader::HttpClient && is_pulled,
        is_grantee,
        relations: Arc::clone(relations),
        views,
        words: words_of(&statement.text),
        warnings: reply.warnings.clone(),
    };
    let (target, items) = mpsc::channel(MAX_BUFFERED_ROWS);
    let source = std::mem::replace(&mut reply.content.items, items);
    let failure = reply.failure.clone();
    tokio::spawn(async move {
        let forward = async {
            let outcome = Box::pin(guard.forward(source, &target)).await;
            outcome.err().map(|error| failure.item(error))
        };
        send_items(&target, forward).await;
    });
    reply
}

impl Guard {
    async fn forward(
        &self,
        mut source: mpsc::Receiver<Item>,
        target: &mpsc::Sender<Item>,
    ) -> Result<()> {
        let mut findings = Findings::default();
        let mut next_look = Instant::now();

        loop {
            // A result without any row needs a look too.
            let batch = next_batch(&mut source).await;
            let has_ended = batch.is_none();
            if Instant::now() >= next_look || (self.is_strict && !has_ended) {
                findings = self.look(&findings).await?;
                next_look = Instant::now() + IDLE_INTERVAL;
            }

            let Some(items) = batch else { break };
            let has_last_item = matches!(items.last(), Some(Item::Final(_) | Item::Failed(_)));
            self.check_columns()?;

            // Sending fails only if the client has left.
            for item in items {
                if size_of_item(&item) > LARGE_ROW_BYTES {
                    drop(target.reserve_many(MAX_BUFFERED_ROWS).await);
                }
                let _ = target.send(item).await;
            }
            if has_last_item {
                return Ok(());
            }
        }

        if findings.has_failure && self.lacks_final_item {
            let _ = target.send(Item::Final("Query Completed")).await;
        }
        Ok(())
    }

    /// Tells the client what is new about the views.
    async fn look(&self, earlier: &Findings) -> Result<Findings> {
        let mut findings = Findings::default();
        for view in &self.views {
            match self.check(view).await {
                Ok(warnings) => findings.warnings.extend(warnings),
                // The query itself outlasts an outage.
                Err(error) if [NOT_READY, codes::SYSTEM_ERROR].contains(&error.code()) => {
                    findings
                        .warnings
                        .push(format!("the rows may be out of date, because {error}"));
                }
                Err(error) if self.is_strict => return Err(error),
                Err(error) => {
                    findings.has_failure = true;
                    findings.warnings.push(format!(
                        "rows of {} may be out of date: {error}",
                        view.full_name()
                    ));
                }
            }
        }

        findings.warnings.extend(self.upstream_warnings());
        self.warnings
            .push_new(&findings.warnings, &earlier.warnings);
        Ok(findings)
    }

    /// Returns why the views, or what they read, differ from their statements or their databases.
    fn upstream_warnings(&self) -> BTreeSet<String> {
        let engine = self.relations.service.engine.current();
        let connectors = &self.relations.connectors;
        let present = self.views.iter().filter_map(|it| self.current(it).ok());
        let warnings = BTreeSet::from_iter(
            present.flat_map(|view| connectors.upstream_warnings(engine.objects(), &view)),
        );

        if self.is_grantee && !warnings.is_empty() {
            return [HIDDEN_WARNING.to_owned()].into();
        }
        warnings
    }

    /// Returns the warnings of a view, or fails if its topic can mislead the query.
    async fn check(&self, known: &Relation) -> Result<Vec<String>> {
        let present = self.current(known)?;
        let Some(definition) = present.definition() else {
            return Ok(Vec::new());
        };

        let outcome = self.warnings_of(definition).await;
        let latest = self.current(known)?;
        if !self.fits(known, &latest, Field::eq) {
            return Err(changed(&latest));
        }
        outcome
    }

    /// Fails if the query would show NULL for a column that a view has lost.
    fn check_columns(&self) -> Result<()> {
        for known in &self.views {
            if let Ok(present) = self.current(known)
                && !self.fits(known, &present, |old, new| old.name == new.name)
            {
                return Err(changed(&present));
            }
        }
        Ok(())
    }

    async fn warnings_of(&self, view: &Definition) -> Result<Vec<String>> {
        let views = &self.relations.views;
        if !self.is_strict {
            let slow = |_| Error::new(NOT_READY, "the view is still being built or read");
            let snapshot = timeout(LOOK_TIMEOUT, views.snapshot(view, &Vec::new())).await;
            return Ok(snapshot.map_err(slow)??.warnings);
        }

        // A transaction can be visible in the topic a moment before it is in the log.
        let log = views.result_log(view);
        let cluster = self.relations.sources.cluster()?;
        timeout(MARKER_TIMEOUT, until_stable(cluster, &[&log]))
            .await
            .unwrap_or(Ok(()))?;

        Ok(views.snapshot(view, &Vec::new()).await?.warnings)
    }

    /// Returns the view that has the topic now. Tools drop a view and create it again at once.
    fn current(&self, known: &Relation) -> Result<Arc<Relation>> {
        let engine = self.relations.service.engine.current();
        let present = known.topic().and_then(|it| engine.objects().by_topic(it));
        present.cloned().ok_or_else(|| dropped(known))
    }

    /// Whether the records of a later generation still have all that the query reads.
    fn fits(
        &self,
        known: &Relation,
        present: &Relation,
        is_same: fn(&Field, &Field) -> bool,
    ) -> bool {
        let Some((old, new)) = known.definition().zip(present.definition()) else {
            return false;
        };
        if old.layout == new.layout {
            return true;
        }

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
                .all(|it| kept.iter().any(|field| is_same(it, field)) || !may_read(&it.name))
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
