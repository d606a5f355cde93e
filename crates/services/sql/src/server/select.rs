//! Starts push queries, pull queries and PRINT, and ends them.
mod inline;
mod results;
mod run;
mod transient;
mod workers;

pub(super) use inline::{InlineQuery, InlineSlot};
pub(super) use results::{LARGE_ROW_BYTES, memory_of_row};

use super::{
    Caller, Failure, Server,
    cluster::StartAt,
    ordered::{self, Input},
    print,
    statements::{complete, read},
    user_limits::Activity,
};
use crate::{
    catalogue::Schema,
    engine::Session,
    text::{self, Print, Statement},
    topology::ResultRow,
};
use futures_util::FutureExt as _;
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    hash::{BuildHasher, RandomState},
    sync::{Arc, atomic::Ordering},
};
use tokio::{runtime::Handle, sync::mpsc, task::AbortHandle};

/// Rows that wait for a client. One that reads more slowly holds up its own query only.
const MAX_BUFFERED_ROWS: usize = 100;

/// Begins the ids of pull queries.
const PULL_QUERY: &str = "query";

/// The response to a SELECT or PRINT. Dropping it ends the query.
#[derive(Debug)]
pub struct Rows {
    /// The id with which the query can be closed.
    pub id: String,
    /// `None` for PRINT, whose items are lines of text.
    pub schema: Option<Schema>,
    /// The rows, as the query produces them.
    pub items: mpsc::Receiver<Item>,
}

impl Rows {
    /// Whether the rows end by themselves, and soon.
    pub(crate) fn are_pulled(&self) -> bool {
        self.id.starts_with(PULL_QUERY)
    }
}

/// One element of the response to a SELECT or PRINT.
#[derive(Clone, Debug, PartialEq)]
pub enum Item {
    /// A row of a SELECT.
    Row(ResultRow),
    /// The text that PRINT shows for a record.
    Line(String),
    /// The query has ended by itself.
    Final(&'static str),
    /// The query has ended with this error message.
    Failed(String),
}

#[derive(Debug)]
struct RunningSelect {
    task: AbortHandle,
    /// The principal who has started it.
    owner: Option<String>,
}

/// The queries that have not ended, by their ids.
#[derive(Clone, Debug, Default)]
pub(super) struct Selects(Arc<Mutex<BTreeMap<String, RunningSelect>>>);

impl Selects {
    pub(super) fn count(&self) -> usize {
        self.0.lock().len()
    }

    pub(super) fn is_of_other_caller(&self, id: &str, caller: &web::Caller) -> bool {
        let name = caller.principal();
        self.0
            .lock()
            .get(id)
            .is_some_and(|select| select.owner != name)
    }

    /// Runs a query in a task of its own until it ends, its client goes, or it is closed.
    fn spawn(
        &self,
        runtime: &Handle,
        id: String,
        owner: &web::Caller,
        sender: mpsc::Sender<Item>,
        query: super::BoxFuture<'static, ()>,
    ) {
        let selects = self.clone();
        let own = id.clone();

        // Registered before it runs, so that it cannot end before it is known.
        let mut known = self.0.lock();
        let task = runtime.spawn(async move {
            tokio::select! {
                () = query => {}
                () = sender.closed() => {}
            }
            selects.0.lock().remove(&own);
        });
        known.insert(
            id,
            RunningSelect {
                task: task.abort_handle(),
                owner: owner.principal(),
            },
        );
    }

    /// The same for a query that may be complete at once. Then it needs no task, and its response is one piece.
    fn finish_or_spawn(
        &self,
        runtime: &Handle,
        id: String,
        owner: &web::Caller,
        sender: mpsc::Sender<Item>,
        mut query: super::BoxFuture<'static, ()>,
    ) {
        if (&mut query).now_or_never().is_none() {
            self.spawn(runtime, id, owner, sender, query);
        }
    }
}

impl Server {
    /// Runs a SELECT or PRINT.
    pub async fn select(&self, statement: &str, session: &Session) -> Result<Rows, Failure> {
        self.select_as(statement, session, &Caller::default()).await
    }

    /// The same for a caller whose credentials other servers need.
    pub(crate) async fn select_as(
        &self,
        statement: &str,
        session: &Session,
        caller: &Caller,
    ) -> Result<Rows, Failure> {
        self.review_session(session)?;
        self.ready().await?;
        let [piece] = complete(statement)?[..] else {
            return Err(Failure::bad_request("Expected exactly one statement"));
        };

        self.provide_log_stream(piece).await?;
        match read(&self.engine(), piece, session)?.statement {
            Statement::Query(query) => {
                Box::pin(self.start_query(piece, &query, session, caller)).await
            }
            Statement::Print(print) => Box::pin(self.start_print(piece, print, session)).await,
            _ => Err(
                Failure::bad_request("Statement type not supported here: send it to '/ksql'")
                    .in_statement(piece),
            ),
        }
    }

    async fn start_print(
        &self,
        piece: &str,
        print: Print,
        session: &Session,
    ) -> Result<Rows, Failure> {
        self.require(vec![web::Operation::Read.on_topic(&print.topic)])
            .await?;
        let cluster = &self.0.parts.cluster;
        let topics = cluster.topics().await?;
        if !topics.contains_key(&print.topic) {
            let near = text::nearest(&print.topic, topics.keys().map(String::as_str));
            let near = near.map_or_else(String::new, |near| format!("\nDid you mean {near}?"));
            let message = format!(
                "Could not find topic '{}'. Check its upper and lower case, and that the server's user may describe it.{near}",
                print.topic
            );
            return Err(Failure::bad_request(message).in_statement(piece));
        }

        let permit = self.admit(Activity::PushQuery).await?;
        let from = if print.from_beginning {
            StartAt::Beginning
        } else {
            StartAt::End
        };
        let fails_on_gap = self.engine().is_enabled(session, ordered::FAILS_ON_GAP);
        let reader = ordered::read(
            cluster,
            vec![Input {
                fails_on_gap,
                ..Input::stream(&print.topic, from)
            }],
            false,
            self.engine().push_buffer_bytes(),
            None,
        )
        .await?;

        let id = self.new_id("print", &print.topic);
        let (sender, items) = mpsc::channel(MAX_BUFFERED_ROWS);
        let printing = print::run(
            reader,
            print,
            self.0.parts.host.registry.clone(),
            sender.clone(),
        );
        self.0.selects.spawn(
            &workers::runtime(),
            id.clone(),
            &self.1,
            sender,
            Box::pin(printing.map(move |()| drop(permit))),
        );
        Ok(Rows {
            id,
            schema: None,
            items,
        })
    }

    /// Gives the rows of an ad-hoc query an id, so that it can be closed like any other.
    pub(super) fn forward_rows(&self, schema: Schema, mut source: mpsc::Receiver<Item>) -> Rows {
        let id = self.new_id(PULL_QUERY, "adhoc");
        let (sender, items) = mpsc::channel(MAX_BUFFERED_ROWS);
        let target = sender.clone();
        let forward = async move {
            while let Some(item) = source.recv().await {
                if matches!(&item, Item::Row(row) if memory_of_row(row) > LARGE_ROW_BYTES) {
                    drop(target.reserve_many(MAX_BUFFERED_ROWS).await);
                }
                let _ = target.send(item).await;
            }
        };
        self.0.selects.spawn(
            &Handle::current(),
            id.clone(),
            &self.1,
            sender,
            Box::pin(forward),
        );
        Rows {
            id,
            schema: Some(schema),
            items,
        }
    }

    fn new_id(&self, kind: &str, of: &str) -> String {
        let mut number = self.0.next_select.fetch_add(1, Ordering::Relaxed);
        if !self.1.is_unrestricted() {
            // A counter would tell one user about the queries of others.
            number = RandomState::new().hash_one(number);
        }
        format!("{kind}_{of}_{:x}_{number}", self.now())
    }

    /// Ends a SELECT. Returns false if there is none with this id.
    pub fn close(&self, id: &str) -> bool {
        let found = self.0.selects.0.lock().remove(id);
        found.inspect(|select| select.task.abort()).is_some()
    }

    /// Ends all SELECTs. Persistent queries go on.
    pub fn close_all(&self) {
        let selects = std::mem::take(&mut *self.0.selects.0.lock());
        selects.into_values().for_each(|select| select.task.abort());
    }
}
