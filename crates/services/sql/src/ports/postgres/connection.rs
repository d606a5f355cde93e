//! The thread of a connection: its socket, its login, and its way to the server.
use super::{
    clients::{Registration, User},
    statements::EngineCall,
    views::StatementCall,
};
use crate::server::Server;
use postgres_wire::{
    Backend, CancelKey, Connection, Database, Description, Login, Next, Rows, SessionState,
    WriteDescription, WriteRequest, WriteTarget, codes,
};
use query::{Error, Result, SqlState, Type, write::WriteResult};
use sql_catalog::engine::{Session, object_changes::Edit};
use sql_relations::relations::tables::transaction::TableTransaction;
use sql_runtime::{request::failure::Failure, rights::access::Access};
use sql_statements::adhoc::{
    control::{Control, error_of},
    limits::TIMEOUT,
    sessions::SessionEntry,
};
use std::{
    io::{self, ErrorKind},
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{Duration, Instant},
};
use web::{BlockingConnection, Credentials};

const READ_BYTES: usize = 16 << 10;
const IDLE_CHECK_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct ServerBackend {
    server: Server,
    transport: BlockingConnection,
    control: Arc<Control>,
    credentials: Option<Credentials>,
    /// The settings and variables of ksqlDB's dialect.
    session: Arc<Session>,
    notices: Vec<Error>,
    /// The changes of schemas and views that wait for COMMIT.
    edits: Vec<Edit>,
    registration: Registration,
    principal: Option<String>,
    entry: Option<Arc<SessionEntry>>,
}

impl ServerBackend {
    pub(super) fn new(
        server: Server,
        transport: BlockingConnection,
        control: Arc<Control>,
        registration: Registration,
    ) -> Self {
        Self {
            server,
            transport,
            control,
            credentials: None,
            session: Arc::default(),
            notices: Vec::default(),
            edits: Vec::new(),
            registration,
            principal: None,
            entry: None,
        }
    }

    pub(super) fn serve(mut self) {
        let mut connection = Connection::default();
        let outcome = self.exchange(&mut connection);
        if let Err(error) = outcome {
            tracing::debug!("a PostgreSQL connection has ended: {error}");
            if let Err(reason) = self.control.check_not_stopped() {
                connection.abort(&reason, &mut self);
            }
        }
        drop(self.entry.take());
        self.transport.close();
    }

    fn exchange(&mut self, connection: &mut Connection) -> io::Result<()> {
        let mut buffer = vec![0; READ_BYTES];
        let mut next = if self.transport.begins_with_tls() {
            Next::StartTls
        } else {
            Next::Read
        };

        while next != Next::Close {
            if next == Next::StartTls {
                self.transport.start_tls("postgresql")?;
            }
            let length = self.wait_for_bytes(connection, &mut buffer)?;
            // A cancel request has no effect on an idle connection.
            self.control.is_canceled.store(false, Relaxed);
            next = connection.receive(&buffer[..length], self);
            self.control.end_turn();
        }
        Ok(())
    }

    fn wait_for_bytes(
        &mut self,
        connection: &mut Connection,
        buffer: &mut [u8],
    ) -> io::Result<usize> {
        let since = Instant::now();
        let timeout = connection.has_open_work().then_some(IDLE_CHECK_INTERVAL);
        loop {
            if let length @ 1.. = self.transport.receive(buffer, timeout)? {
                return Ok(length);
            }
            if since.elapsed() >= self.server.components.adhoc.limits().timeout {
                connection.expire_cursors(&Error::new(
                    SqlState::QUERY_CANCELED,
                    format!("the cursor was idle for longer than {TIMEOUT}"),
                ));
            }
            if let Err(error) = connection.check_idle_time(since.elapsed()) {
                connection.abort(&error, self);
                return Err(ErrorKind::TimedOut.into());
            }
        }
    }

    /// Returns the server with the user's rights, for one statement.
    fn for_user(&self, call: &str) -> Server {
        self.server
            .acting_for(self.transport.caller(self.credentials.as_ref(), call))
    }

    fn call(&mut self) -> StatementCall<'_> {
        // The settings of the startup message are run before the session is registered.
        let unregistered = || Arc::new(SessionState::new("", "", 0, 0));
        StatementCall {
            state: self
                .entry
                .as_ref()
                .map_or_else(unregistered, |it| Arc::clone(&it.state)),
            ksql: EngineCall {
                server: self.for_user("statement"),
                control: &self.control,
                session: &mut self.session,
                notices: &mut self.notices,
            },
            edits: &mut self.edits,
        }
    }
}

async fn check_login(access: &Access) -> Result<User, Failure> {
    if access.caller.is_unrestricted() {
        return Ok(User::default());
    }

    let is_administrator = access.is_administrator().await?;
    let owner = access.caller.owner().await?;
    Ok(User {
        principal: access.caller.principal(),
        owner,
        is_administrator,
    })
}

impl Backend for ServerBackend {
    fn send(&mut self, bytes: &[u8]) -> Result<()> {
        self.control.end_turn();
        self.transport
            .send(bytes)
            .map_err(|error| Error::new(codes::CONNECTION_FAILURE, error))
    }

    fn offers_tls(&self) -> bool {
        self.transport.lacks_tls()
    }

    fn log_in(&mut self, user: &str, password: Option<&str>) -> Result<Option<Login>> {
        if self.transport.lacks_tls() {
            return Err(
                Error::new(codes::INVALID_AUTHORIZATION, "this port needs TLS")
                    .with_hint("Connect with sslmode=verify-full."),
            );
        }

        self.credentials = match password {
            Some(token) if token.starts_with("Bearer ") => Credentials::parse(token),
            Some(password) => Some(Credentials::Password {
                user: user.to_owned(),
                password: password.to_owned(),
            }),
            None => self
                .transport
                .certificate_user()
                .map_err(|denial| Error::new(codes::INVALID_AUTHORIZATION, denial))?,
        };

        let server = self.for_user("login");
        if !server.access.caller.is_unrestricted()
            && self.credentials.is_none()
            && password.is_none()
        {
            return Ok(None);
        }

        // Credentials are remembered, and passed on to other servers, as `USER:PASSWORD`.
        if password.is_some() && user.contains(':') {
            return Err(Error::new(
                codes::INVALID_AUTHORIZATION,
                "a user name cannot have a colon",
            ));
        }

        let account = self
            .control
            .wait(Box::pin(check_login(&server.access)))?
            .map_err(|failure| error_of(&server.access, &failure))?;
        self.principal = server.access.caller.principal();
        self.registration.admit(account)?;
        Ok(Some(Login {
            user: server.access.user_name().unwrap_or_else(|| user.to_owned()),
            key: self.registration.key,
        }))
    }

    fn register(&mut self, session: &Arc<SessionState>) {
        let adhoc = &self.server.components.adhoc;
        session.set_max_connections(adhoc.limits().max_connections);
        self.entry = Some(adhoc.sessions().add(SessionEntry {
            state: Arc::clone(session),
            principal: self.principal.clone(),
            control: Arc::clone(&self.control),
            socket: Some(Arc::clone(self.transport.socket())),
        }));
    }

    fn cancel(&mut self, key: CancelKey) {
        self.registration.clients.cancel(key);
    }

    fn now_micros(&self) -> i64 {
        self.server
            .components
            .environment
            .now()
            .saturating_mul(1000)
    }

    fn start_statement(&mut self, timeout: Option<Duration>) -> Result<()> {
        self.control.start_statement(timeout);
        self.control.check().map(drop)
    }

    fn database(&mut self) -> Result<Arc<dyn Database>> {
        let reply = self.server.components.entrance.open_adhoc(
            self.for_user("query").access,
            Arc::clone(&self.session),
            Arc::clone(&self.control),
        )?;
        let mut execution = reply.content;
        execution.engine = self
            .control
            .own_engine(Arc::clone(&execution.engine), &self.edits)?;
        Ok(Arc::new(execution))
    }

    fn takes_query(&mut self, query: &str) -> bool {
        self.call().ksql.takes_query(query)
    }

    fn describe(&mut self, statement: &str) -> Result<Description> {
        self.call().describe(statement)
    }

    fn run(&mut self, statement: &str) -> Result<Rows> {
        self.call().run(statement)
    }

    fn takes_write(&mut self, target: &WriteTarget) -> Result<bool> {
        self.call().takes_write(target)
    }

    fn describe_write(&mut self, text: &str, types: &[Type]) -> Result<WriteDescription> {
        self.call().views().describe_write(text, types)
    }

    fn write(&mut self, request: &WriteRequest<'_, '_>) -> Result<WriteResult> {
        let catalog_steps = self.edits.len();
        self.call().views().write(request, catalog_steps)
    }

    fn begin(&mut self) {
        *self.control.tables.lock() = TableTransaction::default();
    }

    fn set_repeatable_reads(&mut self, is_repeatable: bool) {
        self.control.set_repeatable_reads(is_repeatable);
    }

    fn drop_temporary_views(&mut self) {
        self.control.temporary_views.lock().clear();
    }

    fn pending_statements(&self) -> usize {
        self.edits.len() + self.control.tables.lock().step_count()
    }

    fn roll_back(&mut self, kept: usize) {
        let mut tables = self.control.tables.lock();
        tables.roll_back(kept);
        self.edits.truncate(kept - tables.step_count());
    }

    fn commit(&mut self) -> Result<()> {
        if self.pending_statements() == 0 {
            return Ok(());
        }

        self.call().views().commit()
    }

    fn has_variables(&self) -> bool {
        self.server
            .components
            .engine
            .current()
            .is_enabled(&self.session, "ksql.variable.substitution.enable")
    }

    fn reset(&mut self) {
        self.session = Arc::default();
    }

    fn take_notices(&mut self) -> Vec<Error> {
        self.control.warn_of_skipped_records();
        while let Some(message) = self.control.warnings.pop() {
            self.notices.push(Error::new(codes::WARNING, message));
        }
        std::mem::take(&mut self.notices)
    }

    fn count_error(&mut self, error: &Error) {
        self.server.components.adhoc.counters().count_error(error);
    }
}
