//! Runs push queries and pull queries.
use super::{
    Failure, FailureKind, Server,
    cluster::{ClusterError, Read, Reader, StartAt, TopicRecord},
    print, read,
    runner::{Runner, skip_and_log},
    shared_readers::SharedRecord,
};
use crate::{
    catalogue::Schema,
    engine::{LookupKey, Scope, Selection, Session},
    functions::Functions,
    text::{self, Statement},
    topology::{ResultRow, transient},
};
use std::sync::{Arc, Mutex, PoisonError, atomic::Ordering};
use streams::InputRecord;
use tokio::sync::{
    OwnedSemaphorePermit,
    broadcast::{self, error::RecvError},
    mpsc,
};

/// Rows that wait for a client. One that reads more slowly holds up its own query only.
const MAX_BUFFERED_ROWS: usize = 100;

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

type Sender = mpsc::Sender<Item>;

/// Why a query sends nothing more.
enum Stop {
    /// The client has gone.
    Disconnected,
    LimitReached,
    Failed(String),
}

impl From<ClusterError> for Stop {
    fn from(problem: ClusterError) -> Self {
        Self::Failed(problem.0)
    }
}

impl Server {
    /// Runs a SELECT or PRINT.
    pub async fn select(&self, statement: &str, session: &Session) -> Result<Rows, Failure> {
        self.review_session(session)?;
        self.ready().await?;
        let bad = |message: &str| Failure::new(FailureKind::BadRequest, message);
        let [piece] = super::complete(statement)?[..] else {
            return Err(bad("Expected exactly one KSQL statement"));
        };
        let parsed = read(&self.engine(), piece, session)?;
        match parsed.statement {
            Statement::Query(query) => {
                let selection = self.engine().select(&query, session).map_err(|refusal| {
                    let failure = Failure::statement(piece, &refusal.error);
                    if refusal.names_statement {
                        failure
                    } else {
                        Failure { kind: FailureKind::BadRequest, statement: None, ..failure }
                    }
                })?;
                self.run(selection, &query.first_source())
            }
            Statement::Print(print) => {
                let topics = self.0.parts.cluster.topics().await?;
                if !topics.contains_key(&print.topic) {
                    let near = text::nearest(&print.topic, topics.keys().map(String::as_str));
                    let near = near.map_or_else(String::new, |near| format!("\nDid you mean {near}?"));
                    let message = format!(
                        "Could not find topic '{}', or the KSQL user does not have permissions to list the topic. Topic names are case-sensitive.{near}",
                        print.topic
                    );
                    let failure = bad(&message);
                    return Err(Failure { statement: Some(piece.to_owned()), ..failure });
                }
                let from = if print.from_beginning { StartAt::Beginning } else { StartAt::End };
                let reader = self.0.parts.cluster.read(vec![print.topic.clone()], from);
                let permit = permit(&self.0.pushes, FailureKind::TooManyPushQueries)?;
                let id = self.new_id("print", &print.topic);
                let registry = self.0.parts.host.registry.clone();
                Ok(self.spawn(id, None, permit, move |sender| print::run(reader, print, registry, sender)))
            }
            _ => Err(Failure {
                statement: Some(piece.to_owned()),
                ..bad("Statement type not supported here: send it to '/ksql'")
            }),
        }
    }

    fn new_id(&self, kind: &str, of: &str) -> String {
        let number = self.0.next_select.fetch_add(1, Ordering::Relaxed);
        format!("{kind}_{of}_{:x}_{number}", self.now())
    }

    fn run(&self, selection: Selection, source: &str) -> Result<Rows, Failure> {
        let (kind, permits, busy) = match (selection.scope, selection.is_shared) {
            (Scope::Changes, true) => {
                ("SCALABLE_PUSH_QUERY", &self.0.pushes, FailureKind::TooManyPushQueries)
            }
            (Scope::Changes, false) => ("transient", &self.0.pushes, FailureKind::TooManyPushQueries),
            _ => ("query", &self.0.pulls, FailureKind::TooManyRequests),
        };
        let permit = permit(permits, busy)?;
        let id = self.new_id(kind, source);
        let rows: Arc<Mutex<Vec<ResultRow>>> = Arc::default();
        let host = Arc::clone(&self.0.parts.host);
        let take = {
            let rows = Arc::clone(&rows);
            move |row| rows.lock().unwrap_or_else(PoisonError::into_inner).push(row)
        };
        let failed = |message: String| Failure::new(FailureKind::ServerError, message);
        let topology = transient(&selection.plan, Functions::built_in(), Arc::clone(&host), take)
            .map_err(|error| Failure::new(FailureKind::BadRequest, error.message))?;
        let runner =
            Runner::new(&topology, &id, skip_and_log(host)).map_err(|error| failed(error.to_string()))?;
        let topics: Vec<String> =
            selection.plan.physical_plan.topics().into_iter().map(str::to_owned).collect();
        // Opened before the response begins, so that the client misses nothing that is written from then on.
        let input = match selection.scope {
            Scope::Changes if selection.is_shared => Input::Shared(self.0.readers.follow(&topics[0])),
            Scope::Latest => Input::Table(topics[0].clone()),
            _ => {
                let from = if selection.from_beginning { StartAt::Beginning } else { StartAt::End };
                Input::Own(self.0.parts.cluster.read(topics, from))
            }
        };
        let server = self.clone();
        let schema = selection.schema.clone();
        Ok(self.spawn(id, Some(schema), permit, move |sender| async move {
            let query = Query { runner, rows, sender: sender.clone(), left: selection.limit, server };
            let end = match (input, selection.scope) {
                (Input::Shared(shared), _) => query.follow(shared).await,
                (Input::Table(topic), _) => query.look_up(&topic, selection.key).await,
                (Input::Own(reader), scope) => query.read(reader, scope == Scope::UntilEnd).await,
            };
            let last = match end {
                // ksqlDB says nothing more when it has sent the rows of a table.
                Ok(()) if selection.scope == Scope::Latest => return,
                Ok(()) => Item::Final("Query Completed"),
                Err(Stop::LimitReached) if selection.scope == Scope::Latest => return,
                Err(Stop::LimitReached) => Item::Final("Limit Reached"),
                Err(Stop::Disconnected) => return,
                Err(Stop::Failed(reason)) => Item::Failed(reason),
            };
            let _ = sender.send(last).await;
        }))
    }

    /// Runs a query in a task of its own until it ends, its client goes, or it is closed.
    fn spawn<F: Future<Output = ()> + Send + 'static>(
        &self,
        id: String,
        schema: Option<Schema>,
        permit: OwnedSemaphorePermit,
        run: impl FnOnce(Sender) -> F,
    ) -> Rows {
        let (sender, items) = mpsc::channel(MAX_BUFFERED_ROWS);
        let selects = Arc::clone(&self.0.selects);
        let (ended, own) = (sender.clone(), id.clone());
        let running = run(sender);
        // Registered before it runs, so that it cannot end before it is known.
        let mut known = self.0.selects.lock().unwrap_or_else(PoisonError::into_inner);
        let task = tokio::spawn(async move {
            let _permit = permit;
            tokio::select! {
                () = running => {}
                () = ended.closed() => {}
            }
            selects.lock().unwrap_or_else(PoisonError::into_inner).remove(&own);
        });
        known.insert(id.clone(), task.abort_handle());
        drop(known);
        Rows { id, schema, items }
    }

    /// Ends a SELECT. Returns false if there is none with this id.
    pub fn close(&self, id: &str) -> bool {
        let found = self.0.selects.lock().unwrap_or_else(PoisonError::into_inner).remove(id);
        found.is_some_and(|select| {
            select.abort();
            true
        })
    }
}

fn permit(permits: &Arc<tokio::sync::Semaphore>, busy: FailureKind) -> Result<OwnedSemaphorePermit, Failure> {
    let message = "Too many queries run at the same time. Try again later.";
    Arc::clone(permits).try_acquire_owned().map_err(|_| Failure::new(busy, message))
}

/// Where the records of a query come from.
enum Input {
    Own(Reader),
    /// From a reader that others follow, too.
    Shared(broadcast::Receiver<SharedRecord>),
    /// What the topic of a table has now.
    Table(String),
}

struct Query {
    runner: Runner,
    /// What the topology has handed over since the last look.
    rows: Arc<Mutex<Vec<ResultRow>>>,
    sender: Sender,
    /// Rows that may still be sent.
    left: Option<u64>,
    server: Server,
}

impl Query {
    async fn take(&mut self, topic: &str, record: InputRecord) -> Result<(), Stop> {
        let processed = self.runner.process(topic, record, self.server.now());
        processed.map_err(|error| Stop::Failed(error.to_string()))?;
        let rows = std::mem::take(&mut *self.rows.lock().unwrap_or_else(PoisonError::into_inner));
        for row in rows {
            if self.left == Some(0) {
                return Err(Stop::LimitReached);
            }
            self.sender.send(Item::Row(row)).await.map_err(|_| Stop::Disconnected)?;
            self.left = self.left.map(|left| left - 1);
        }
        if self.left == Some(0) { Err(Stop::LimitReached) } else { Ok(()) }
    }

    async fn read(mut self, mut reader: Reader, until_end: bool) -> Result<(), Stop> {
        if self.left == Some(0) {
            return Err(Stop::LimitReached);
        }
        while let Some(read) = reader.recv().await {
            match read? {
                Read::Record(TopicRecord { topic, record, .. }) => self.take(&topic, record).await?,
                Read::End if until_end => return Ok(()),
                Read::End => {}
            }
        }
        Err(Stop::Failed("the reader of the topic has ended".to_owned()))
    }

    /// Follows a topic together with others.
    async fn follow(mut self, mut shared: broadcast::Receiver<SharedRecord>) -> Result<(), Stop> {
        if self.left == Some(0) {
            return Err(Stop::LimitReached);
        }
        loop {
            match shared.recv().await {
                Ok(received) => {
                    let TopicRecord { topic, record, .. } = received?;
                    self.take(&topic, record).await?;
                }
                Err(RecvError::Lagged(missed)) => {
                    let reason = format!(
                        "The client reads too slowly: {missed} records came and went. Select fewer rows, or set \
                         'auto.offset.reset' to 'earliest' for a query that waits."
                    );
                    return Err(Stop::Failed(reason));
                }
                Err(RecvError::Closed) => {
                    return Err(Stop::Failed("the reader of the topic has ended".to_owned()));
                }
            }
        }
    }

    /// Sends the latest row of each key.
    async fn look_up(mut self, topic: &str, wanted: Option<LookupKey>) -> Result<(), Stop> {
        let rows = self.server.0.views.latest(topic, wanted.as_ref()).await?;
        for TopicRecord { topic, record, .. } in rows {
            if self.left == Some(0) {
                return Err(Stop::LimitReached);
            }
            self.take(&topic, record).await?;
        }
        Ok(())
    }
}
