//! Keeps track of the push queries, pull queries and PRINTs that run, so that they can be closed.
use super::results::memory_of_row;
use crate::request::reply::{Item, PULL_QUERY, Rows, send_items};
use futures_util::FutureExt as _;
use ksql_plan::catalogue::Schema;
use parking_lot::Mutex;
use sql_runtime::{
    cluster::interface::BoxFuture,
    context::environment::Environment,
    request::{
        failure::Failure,
        reply::{LARGE_ROW_BYTES, MAX_BUFFERED_ROWS, with_hint},
    },
    rights::access::Access,
};
use std::{
    collections::BTreeMap,
    hash::{BuildHasher, RandomState},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};
use tokio::{
    runtime::Handle,
    sync::{mpsc, oneshot},
};
use web::Operation;

#[derive(Debug)]
struct RunningSelect {
    /// Ends it, with this last item.
    stop: oneshot::Sender<Option<Item>>,
    /// The principal who has started it.
    owner: Option<String>,
}

/// Gives queries their ids and their tasks.
pub struct Selects {
    environment: Arc<Environment>,
    /// The queries that have not ended, by their ids.
    running: Arc<Mutex<BTreeMap<String, RunningSelect>>>,
    /// The number in the id of the next query.
    next_select: AtomicU64,
}

impl Selects {
    pub fn new(environment: &Arc<Environment>) -> Self {
        Self {
            environment: Arc::clone(environment),
            running: Arc::default(),
            next_select: AtomicU64::new(1),
        }
    }

    pub fn count(&self) -> usize {
        self.running.lock().len()
    }

    pub(crate) fn is_of_other_caller(&self, id: &str, caller: &web::Caller) -> bool {
        let name = caller.principal();
        self.running
            .lock()
            .get(id)
            .is_some_and(|select| select.owner != name)
    }

    /// Runs a query in a task of its own until it ends, its client goes, or it is closed.
    pub fn spawn(
        &self,
        runtime: &Handle,
        id: String,
        owner: &web::Caller,
        sender: mpsc::Sender<Item>,
        query: BoxFuture<'static, ()>,
    ) {
        let running = Arc::clone(&self.running);
        let (stop, stopped) = oneshot::channel();

        // Registered before it runs, so that it cannot end before it is known.
        let owner = owner.principal();
        running
            .lock()
            .insert(id.clone(), RunningSelect { stop, owner });

        let until_stopped = async move {
            tokio::select! {
                biased;
                Ok(last) = stopped => last,
                () = query => None,
            }
        };
        runtime.spawn(async move {
            send_items(&sender, until_stopped).await;
            running.lock().remove(&id);
        });
    }

    /// The same for a query that may be complete at once. Then it needs no task, and its response
    /// is one piece.
    pub fn finish_or_spawn(
        &self,
        runtime: &Handle,
        id: String,
        owner: &web::Caller,
        sender: mpsc::Sender<Item>,
        query: BoxFuture<'static, ()>,
    ) {
        let target = sender.clone();
        let mut query = Box::pin(async move { send_items(&target, query.map(|()| None)).await });
        if (&mut query).now_or_never().is_none() {
            self.spawn(runtime, id, owner, sender, query);
        }
    }

    /// Gives the rows of an ad-hoc query an id, so that it can be closed like any other.
    pub fn forward_rows(
        &self,
        access: &Access,
        schema: Schema,
        mut source: mpsc::Receiver<Item>,
    ) -> Rows {
        let id = self.new_id(access, PULL_QUERY, "adhoc");
        let (sender, items) = mpsc::channel(MAX_BUFFERED_ROWS);
        let target = sender.clone();
        let forward = async move {
            // The thread of the query sends a last item unless it panics.
            let cut_short = || Item::Failed(with_hint(&postgres_wire::internal_error()));
            let mut has_more = true;
            while has_more {
                let item = source.recv().await.unwrap_or_else(cut_short);
                has_more = matches!(item, Item::Row(_));
                if matches!(&item, Item::Row(row) if memory_of_row(row) > LARGE_ROW_BYTES) {
                    drop(target.reserve_many(MAX_BUFFERED_ROWS).await);
                }
                let _ = target.send(item).await;
            }
        };
        self.spawn(
            &Handle::current(),
            id.clone(),
            &access.caller,
            sender,
            Box::pin(forward),
        );
        Rows {
            id,
            schema: Some(schema),
            items,
        }
    }

    pub fn new_id(&self, access: &Access, kind: &str, of: &str) -> String {
        let mut number = self.next_select.fetch_add(1, Ordering::Relaxed);
        if !access.caller.is_unrestricted() {
            // A counter would tell one user about the queries of others.
            number = RandomState::new().hash_one(number);
        }
        format!("{kind}_{of}_{:x}_{number}", self.environment.now())
    }

    /// Checks that the caller may close a SELECT or PRINT: their own, or any with Alter on the
    /// cluster.
    pub async fn require_close(&self, access: &Access, query_id: &str) -> Result<(), Failure> {
        if self.is_of_other_caller(query_id, &access.caller) {
            access.require(vec![Operation::Alter.on_cluster()]).await?;
        }
        Ok(())
    }

    /// Ends a SELECT. Returns false if there is none with this id.
    pub fn close(&self, id: &str) -> bool {
        let Some(select) = self.running.lock().remove(id) else {
            return false;
        };

        // This is the regular end of a push query, but a pull query now lacks rows.
        let last = id
            .starts_with(PULL_QUERY)
            .then(|| Item::Failed("the query was closed before its last row".to_owned()));
        let _ = select.stop.send(last);
        true
    }

    /// Fails all SELECTs. Persistent queries go on.
    pub fn close_all(&self) {
        let reason = "the SQL server is stopping, so the result is incomplete";
        let selects = std::mem::take(&mut *self.running.lock());
        for select in selects.into_values() {
            let _ = select.stop.send(Some(Item::Failed(reason.to_owned())));
        }
    }

    pub fn is_running(&self, id: &str) -> bool {
        self.running.lock().contains_key(id)
    }
}
