//! Runs a pull query that the engine refuses as an ad-hoc query, for HTTP clients that ask for that.
use super::{Control, Execution, SessionEntry};
use crate::{
    catalogue::Schema,
    engine::{Engine, Session},
    format::json::{Dates, write},
    server::{
        Caller, Failure, FailureKind, Item, Rows, Server,
        select::{LARGE_ROW_BYTES, memory_of_row},
    },
    text::{self, ColumnRole},
    topology::{ResultRow, random_seed},
};
use postgres_wire::{Context, DATABASE, SessionState, codes, is_query};
use query::{Column, Cursor, Error, Result, SqlState, Value, Zone};
use serde_json::json;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};

/// Maximum number of such queries at a time.
pub(super) const MAX_THREADS: usize = 100;
const MAX_BUFFERED_ROWS: usize = 100;

enum Purpose {
    /// Only plans it, with the streams and tables of this engine.
    Check(Arc<Engine>),
    Run,
}

/// Whether a statement that the engine refuses is tried as an ad-hoc query. A missing semicolon does not change the dialect.
pub fn is_adhoc_query(statement: &str) -> bool {
    is_query(statement) && text::split(statement).unfinished.is_none()
}

impl Server {
    /// Runs a SELECT or PRINT. A line of its rows can be a warning.
    pub(crate) async fn select_or_adhoc(
        &self,
        statement: &str,
        session: &Session,
        caller: &Caller,
    ) -> Result<Rows, Failure> {
        let refusal = match self.select_as(statement, session, caller).await {
            Err(refusal)
                if refusal.kind == FailureKind::BadStatement && is_adhoc_query(statement) =>
            {
                refusal
            }
            other => return other,
        };
        match Box::pin(self.start_adhoc(statement, session, Purpose::Run)).await {
            Ok((schema, items)) => Ok(self.forward_rows(schema, items)),
            Err(error) => Err(match explanation(statement, &refusal.message, &error) {
                Some(message) => Failure { message, ..refusal },
                None => refusal,
            }),
        }
    }

    /// Plans a query that the engine has refused with this message.
    ///
    /// If that fails, it returns a better message with its offset in bytes, if there is one.
    pub(crate) async fn check_adhoc(
        &self,
        statement: &str,
        session: &Session,
        engine: Arc<Engine>,
        refusal: &str,
    ) -> Result<(), Option<(String, usize)>> {
        let planned = Box::pin(self.start_adhoc(statement, session, Purpose::Check(engine))).await;
        planned.map(drop).map_err(|error| {
            Some((
                explanation(statement, refusal, &error)?,
                error.offset().unwrap_or(0),
            ))
        })
    }

    async fn start_adhoc(
        &self,
        statement: &str,
        session: &Session,
        purpose: Purpose,
    ) -> Result<(Schema, mpsc::Receiver<Item>)> {
        let text = self
            .engine()
            .substitute(statement, session)
            .map_err(|error| Error::new(SqlState::SYNTAX_ERROR, error))?;
        let permit = Arc::clone(&self.0.adhoc.http_threads)
            .try_acquire_owned()
            .map_err(|_| {
                Error::new(
                    codes::CONFIGURATION_LIMIT_EXCEEDED,
                    format!("{MAX_THREADS} ad-hoc queries run already; try again later"),
                )
            })?;

        let (sender, items) = mpsc::channel(MAX_BUFFERED_ROWS);
        let (started, start) = oneshot::channel();
        let watched = sender.downgrade();
        let control = Control::new(
            self,
            Box::new(move || watched.upgrade().is_none_or(|it| it.is_closed())),
        );
        let query = HttpQuery {
            server: self.clone(),
            session: Arc::new(session.clone()),
            control: Arc::clone(&control),
            sender,
        };
        let run = move || {
            query.run(&text, purpose, started);
            drop(permit);
        };
        control.spawn(Box::new(run)).map_err(|error| {
            Error::new(
                codes::SYSTEM_ERROR,
                format!("cannot start a thread: {error}"),
            )
        })?;
        Ok((
            start.await.map_err(|_| {
                Error::new(
                    codes::SYSTEM_ERROR,
                    "the query has failed; the server's log says why",
                )
            })??,
            items,
        ))
    }
}

struct HttpQuery {
    server: Server,
    session: Arc<Session>,
    control: Arc<Control>,
    sender: mpsc::Sender<Item>,
}

impl HttpQuery {
    fn run(&self, text: &str, purpose: Purpose, started: oneshot::Sender<Result<Schema>>) {
        let (columns, cursor) = match self.open(text, purpose) {
            Ok(opened) => opened,
            Err(error) => return drop(started.send(Err(error))),
        };
        let mut schema = Schema::default();
        columns
            .iter()
            .for_each(|it| schema.push(&it.name, it.kind.to_sql(it.modifier), ColumnRole::Value));

        let (Ok(()), Some(cursor)) = (started.send(Ok(schema)), cursor) else {
            return;
        };
        let last = match self.send_rows(cursor, &columns) {
            Ok(()) => Item::Final("Query Completed"),
            Err(error) => Item::Failed(with_hint(&error)),
        };
        let warning = self
            .control
            .take_warning()
            .map(|it| json!({ "@type": "warning", "message": it.message() }));

        // It fails only if the client has left.
        let _ = warning
            .map(|it| Item::Line(it.to_string()))
            .into_iter()
            .chain([last])
            .try_for_each(|item| self.send(item));
    }

    fn open(&self, text: &str, purpose: Purpose) -> Result<(Vec<Column>, Option<Cursor>)> {
        let mut execution = Execution::new(
            self.server.clone(),
            Arc::clone(&self.session),
            Arc::clone(&self.control),
        )?;
        let runs = matches!(purpose, Purpose::Run);
        if let Purpose::Check(engine) = purpose {
            execution.engine = engine;
        }

        let user = self.server.user_name();
        let now_micros = self.server.now().saturating_mul(1000);
        let process_id = (random_seed() >> 33) as i32;
        let state = Arc::new(SessionState::new(
            user.as_deref().unwrap_or(DATABASE),
            DATABASE,
            process_id,
            now_micros,
        ));
        state.start_query(text, now_micros);
        execution.http_session = Some(self.server.0.adhoc.sessions.add(SessionEntry {
            state: Arc::clone(&state),
            principal: self.server.1.principal(),
            control: Arc::clone(&self.control),
            socket: None,
        }));

        let context = Context::new(Arc::new(execution), state);
        let statement = context.prepare(text, &[])?;
        if !statement.parameters().is_empty() {
            return Err(Error::new(
                SqlState::UNDEFINED_PARAMETER,
                "only the PostgreSQL port has parameters",
            ));
        }

        let cursor = runs
            .then(|| context.execute(&statement, Vec::new()))
            .transpose()?;
        Ok((statement.columns().to_vec(), cursor))
    }

    fn send_rows(&self, mut cursor: Cursor, columns: &[Column]) -> Result<()> {
        let zone = Zone::utc();
        while let Some(values) = cursor.next_row()? {
            let columns = values
                .iter()
                .zip(columns)
                .map(|(value, column)| cell(value, column, &zone))
                .collect::<Result<_>>()?;
            let row = ResultRow {
                columns,
                is_tombstone: false,
            };
            let bytes = memory_of_row(&row);

            if bytes > self.server.0.adhoc.max_memory_bytes {
                return Err(Error::new(
                    SqlState::OUT_OF_MEMORY,
                    format!("a row is larger than {}", super::MEMORY),
                ));
            }

            if bytes > LARGE_ROW_BYTES {
                drop(
                    self.control
                        .wait(self.sender.reserve_many(MAX_BUFFERED_ROWS))?,
                );
            }
            self.send(Item::Row(row))?;
        }
        Ok(())
    }

    fn send(&self, item: Item) -> Result<()> {
        self.control
            .wait(self.sender.send(item))?
            .map_err(|_| Error::new(codes::CONNECTION_FAILURE, "the client has left"))
    }
}

/// Refuses a time that the response would show as NULL.
fn cell(value: &Value, column: &Column, zone: &Zone) -> Result<schema::data::Value> {
    let cell = value.to_sql(column.kind, zone);
    let kind = column.kind;
    if kind.element().unwrap_or(kind).category() == 'D'
        && write(&mut String::new(), &cell, &kind.to_sql(-1), Dates::Text).is_err()
    {
        let message = format!(
            "'{}' cannot be shown as a time here",
            value.to_text(kind, zone)
        );
        return Err(
            Error::new(SqlState::DATETIME_FIELD_OVERFLOW, message).with_hint("Cast it to text.")
        );
    }
    Ok(cell)
}

fn with_hint(error: &Error) -> String {
    error
        .hint()
        .map_or_else(|| error.to_string(), |hint| format!("{error}\n{hint}"))
}

/// Returns the message for a query that both dialects refuse, or `None` if the engine's says all.
fn explanation(statement: &str, refusal: &str, error: &Error) -> Option<String> {
    let is_syntax = error.code() == SqlState::SYNTAX_ERROR;
    match text::parse(statement) {
        // The parser that got further has the dialect that was meant.
        Err(unreadable)
            if is_syntax
                && error.offset() <= crate::server::postgres::offset_of(&unreadable, statement) =>
        {
            None
        }
        // The engine knows that `shop.notes` is probably a topic.
        Err(_) if error.code() == SqlState::UNDEFINED_TABLE && refusal.contains("backticks") => {
            None
        }
        Err(_) => Some(with_hint(error)),
        Ok(_) => {
            let name = error
                .message()
                .split('"')
                .nth(1)
                .or_else(|| error.message().strip_prefix("function ")?.split('(').next());
            let mut words =
                refusal.split(|it: char| it.is_whitespace() || "'`\".,:()".contains(it));
            let has_same_cause = refusal.contains(error.message())
                || name.is_some_and(|name| words.any(|it| it.eq_ignore_ascii_case(name)));
            (!is_syntax && !has_same_cause)
                .then(|| format!("{refusal}\nAs an ad-hoc query: {}", with_hint(error)))
        }
    }
}
