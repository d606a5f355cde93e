//! Runs an ad-hoc query for an HTTP client, and gives its rows the form of a pull query.
use host::random_seed;
use ksql::{
    request::reply::{Item, Reply},
    runtime::results::memory_of_row,
    state::KsqlEngine,
};
use ksql_plan::{catalogue::Schema, postgres::KsqlType, text::ColumnRole};
use ksql_topology::{
    format::json::{Dates, write},
    topology::ResultRow,
};
use postgres_wire::{Context, DATABASE, SessionState, codes, internal_error};
use query::{Column, Cursor, Error, Result, SqlState, Value, Zone};
use schema::data::Value as Datum;
use sql_catalog::engine::{Engine, Session};
use sql_runtime::{
    request::reply::{LARGE_ROW_BYTES, MAX_BUFFERED_ROWS, with_hint},
    rights::access::Access,
};
use sql_statements::adhoc::{
    control::Control,
    execution::Execution,
    limits::{MEMORY, check_plan_fits},
    runner::{QueryRunner, spawn_limited},
    sessions::SessionEntry,
};
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};

pub(crate) enum AdHocPurpose {
    /// Only plans it, with the streams and tables of this engine.
    Check(Arc<Engine>),
    Run(CellForm),
    /// Runs it for a session that has written, so that its views first cover their inputs.
    RunAfterWrites(CellForm),
}

/// How a response shows the values of PostgreSQL's dialect.
#[derive(Clone, Copy, Debug)]
pub(crate) enum CellForm {
    /// As JSON of the nearest type of ksqlDB's, whose times have only milliseconds.
    Json,
    /// As the text that psql prints.
    Text,
}

impl CellForm {
    pub(crate) fn cell(self, value: &Value, column: &Column, zone: &Zone) -> Result<Datum> {
        match self {
            Self::Json => json_cell(value, column, zone),
            Self::Text if value.is_null() => Ok(Datum::Null),
            Self::Text => Ok(Datum::string(value.to_text(column.kind, zone))),
        }
    }
}

/// Starts the thread of a query, and returns its columns and rows once it is planned.
pub(crate) async fn start_adhoc(
    runner: &Arc<QueryRunner>,
    access: &Access,
    statement: &str,
    session: &Session,
    purpose: AdHocPurpose,
) -> Result<Reply<(Vec<Column>, mpsc::Receiver<Item>)>> {
    let text = runner
        .service()
        .engine
        .current()
        .substitute(statement, session)
        .map_err(|error| Error::new(SqlState::SYNTAX_ERROR, error))?;

    let (sender, items) = mpsc::channel(MAX_BUFFERED_ROWS);
    let (started, start) = oneshot::channel();
    let watched = sender.downgrade();
    let control = Control::new(
        runner.limits(),
        Box::new(move || watched.upgrade().is_none_or(|it| it.is_closed())),
    );
    if matches!(purpose, AdHocPurpose::RunAfterWrites(_)) {
        *control.flushed_views.lock() = Some(<_>::default());
    }

    let query = HttpQuery {
        runner: Arc::clone(runner),
        access: access.clone(),
        session: Arc::new(session.clone()),
        control: Arc::clone(&control),
        sender,
    };
    spawn_limited(runner, &control, move || query.run(&text, purpose, started))?;

    let columns = start.await.map_err(|_| internal_error())??;
    Ok(Reply::new((columns, items), control.warnings.clone()))
}

struct HttpQuery {
    runner: Arc<QueryRunner>,
    access: Access,
    session: Arc<Session>,
    control: Arc<Control>,
    sender: mpsc::Sender<Item>,
}

impl HttpQuery {
    fn run(
        &self,
        text: &str,
        purpose: AdHocPurpose,
        started: oneshot::Sender<Result<Vec<Column>>>,
    ) {
        let form = match &purpose {
            AdHocPurpose::Check(_) => CellForm::Json,
            AdHocPurpose::Run(form) | AdHocPurpose::RunAfterWrites(form) => *form,
        };

        let (columns, cursor) = match self.open(text, purpose) {
            Ok(opened) => opened,
            Err(error) => return drop(started.send(Err(error))),
        };
        let (Ok(()), Some(cursor)) = (started.send(Ok(columns.clone())), cursor) else {
            return;
        };
        let last = match self.send_rows(cursor, &columns, form) {
            Ok(()) => Item::Final("Query Completed"),
            Err(error) => Item::Failed(with_hint(&error)),
        };
        self.control.warn_of_skipped_records();

        // It fails only if the client has left.
        let _ = self.send(last);
    }

    fn open(&self, text: &str, purpose: AdHocPurpose) -> Result<(Vec<Column>, Option<Cursor>)> {
        check_plan_fits(text)?;
        self.control.reserve_for_text(text.len())?;
        let mut execution = Execution::new(
            Arc::clone(&self.runner),
            self.access.clone(),
            Arc::clone(&self.session),
            Arc::clone(&self.control),
        )?;
        let runs = !matches!(purpose, AdHocPurpose::Check(_));
        if let AdHocPurpose::Check(engine) = purpose {
            execution.engine = engine;
        }

        let user = self.access.user_name();
        let now_micros = self.runner.service().environment.now().saturating_mul(1000);
        // Clients expect a positive number, so it has 31 random bits.
        let process_id = (random_seed() >> 33) as i32;
        let state = Arc::new(SessionState::new(
            user.as_deref().unwrap_or(DATABASE),
            DATABASE,
            process_id,
            now_micros,
        ));
        state.set_max_connections(self.runner.limits().max_connections);
        state.start_query(text, now_micros);
        execution.http_session = Some(self.runner.sessions().add(SessionEntry {
            state: Arc::clone(&state),
            principal: self.access.caller.principal(),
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

    fn send_rows(&self, mut cursor: Cursor, columns: &[Column], form: CellForm) -> Result<()> {
        let zone = Zone::utc();
        while let Some(values) = cursor.next_row()? {
            let columns = values
                .iter()
                .zip(columns)
                .map(|(value, column)| form.cell(value, column, &zone))
                .collect::<Result<_>>()?;
            let row = ResultRow {
                columns,
                is_tombstone: false,
            };
            let bytes = memory_of_row(&row);

            if bytes > self.runner.limits().max_memory_bytes {
                return Err(Error::new(
                    SqlState::OUT_OF_MEMORY,
                    format!("a row is larger than {MEMORY}"),
                ));
            }

            if bytes > LARGE_ROW_BYTES {
                // The channel counts rows and not bytes, so a large row waits until it is empty.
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
fn json_cell(value: &Value, column: &Column, zone: &Zone) -> Result<Datum> {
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

/// Returns the columns of a result in ksqlDB's types.
pub(crate) fn schema_of(columns: &[Column]) -> Schema {
    let mut schema = Schema::default();
    for column in columns {
        schema.push(
            &column.name,
            column.kind.to_sql(column.modifier),
            ColumnRole::Value,
        );
    }
    schema
}
