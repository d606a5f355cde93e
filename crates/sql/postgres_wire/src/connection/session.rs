//! A connection after its login: simple queries, errors, notices and settings.
use super::{
    Link,
    portal::Portal,
    prepare::PreparedStatement,
    transaction::{Status, TransactionState},
    write::CopyIn,
};
use crate::{
    Context,
    catalog::SessionState,
    command::{self, Assignment, Command, Tokens},
    error::{codes, internal_error, unsupported, violation, without_offset},
    literals::Literals,
    message::Reader,
    settings::Settings,
};
use query::{Error, Result, SqlState};
use std::{
    collections::BTreeMap,
    panic::{AssertUnwindSafe, catch_unwind},
    rc::Rc,
    sync::Arc,
};

pub(super) struct Session {
    pub state: Arc<SessionState>,
    pub transaction: TransactionState,
    pub statements: BTreeMap<String, Rc<PreparedStatement>>,
    /// Cursors are portals, too.
    pub portals: BTreeMap<String, Portal>,
    /// The tables that statements were prepared with. The next execution takes them, so it infers
    /// no columns again.
    pub context: Option<Arc<Context>>,
    pub copy_in: Option<CopyIn>,
    /// The settings of ksqlDB's dialect in the startup message.
    initial_properties: Vec<Assignment>,
    /// The settings as the client knows them.
    reported: Option<Settings>,
    /// Whether a message of an extended query has failed since the last Sync.
    awaits_sync: bool,
}

impl Session {
    pub(super) fn start(
        state: SessionState,
        mut settings: Vec<Assignment>,
        link: &mut Link<'_>,
    ) -> Result<Self> {
        let (transaction, statements, portals, context, initial_properties, reported, awaits_sync) =
            Default::default();
        let state = Arc::new(state);
        let mut session = Self {
            state,
            transaction,
            statements,
            portals,
            context,
            initial_properties,
            reported,
            awaits_sync,
            copy_in: None,
        };
        session.assign(&settings, link)?;
        session.state.settings.lock().keep_as_initial();
        settings.retain(is_property);
        session.initial_properties = settings;
        session.report_settings(link);
        Ok(session)
    }

    /// Handles a message. An error ends the connection.
    pub(super) fn handle(
        &mut self,
        tag: u8,
        mut body: Reader<'_>,
        link: &mut Link<'_>,
    ) -> Result<()> {
        let mut text = "";
        let needs_sync = match &self.copy_in {
            Some(copy) => copy.is_simple,
            None => b"SQF".contains(&tag),
        };

        if self.copy_in.is_none() && !b"SHdcf".contains(&tag) {
            if !b"QPBDECF".contains(&tag) {
                return Err(violation(&format!("invalid frontend message type {tag}")));
            }
            if self.awaits_sync {
                return Ok(());
            }
        }

        let work = AssertUnwindSafe(|| {
            self.dispatch(tag, &mut body, &mut text, link)?;
            if needs_sync && self.copy_in.is_none() {
                self.commit_implicit(link)?;
            }
            Ok(())
        });
        let handled = catch_unwind(work).unwrap_or_else(|_| {
            // A cursor that has panicked could skip rows if it went on.
            self.portals.clear();
            link.output.discard_unfinished();
            Err(internal_error())
        });

        if let Err(error) = handled {
            if [
                codes::CONNECTION_FAILURE,
                codes::ADMIN_SHUTDOWN,
                codes::INVALID_PASSWORD,
            ]
            .contains(&error.code())
            {
                return Err(error);
            }
            self.send_notices(link);
            self.fail_transaction(link);
            link.backend.count_error(&error);
            link.output.report("ERROR", &error, text);
            self.awaits_sync = true;
        }

        if let Some(copy) = &mut self.copy_in {
            copy.is_simple = needs_sync;
        } else if needs_sync {
            self.sync(link);
            link.flush()?;
        }
        Ok(())
    }

    /// Does what a message asks for. `text` gets its statement, to which an error's offset refers.
    fn dispatch<'a>(
        &mut self,
        tag: u8,
        body: &mut Reader<'a>,
        text: &mut &'a str,
        link: &mut Link<'_>,
    ) -> Result<()> {
        match tag {
            _ if let Some(copy) = self.copy_in.take() => self.continue_copy(copy, tag, body, link),
            b'S' => Ok(()),
            b'H' => link.flush(),
            // A client may send the data of a COPY before it sees the error.
            b'd' | b'c' | b'f' => Ok(()),
            b'Q' => body.string().and_then(|query| {
                *text = query;
                body.end().and_then(|()| self.simple_query(query, link))
            }),
            b'P' => body.string().and_then(|name| {
                *text = body.string()?;
                self.parse(name, text, body, link)
            }),
            b'B' => self.bind(body, link),
            b'D' => self.describe(body, link),
            b'E' => self.execute_portal(body, link),
            b'C' => self.close(body, link),
            _ => Err(unsupported("the message FunctionCall")),
        }
    }

    /// Ends an implicit transaction, and writes ReadyForQuery.
    pub(super) fn sync(&mut self, link: &mut Link<'_>) {
        (self.awaits_sync, self.context) = (false, None);
        self.transaction.has_several_statements = false;
        if self.transaction.status == Status::Idle {
            self.end_transaction();
        }
        self.report_settings(link);
        self.state.set_state(match self.transaction.status {
            Status::Idle => "idle",
            Status::InBlock => "idle in transaction",
            Status::Failed => "idle in transaction (aborted)",
        });
        link.output.message(b'Z', &[self.transaction.status as u8]);
    }

    fn simple_query(&mut self, text: &str, link: &mut Link<'_>) -> Result<()> {
        self.statements.remove("");
        self.portals.remove("");
        let mut statements = command::split(text).peekable();
        let first = statements.next().unwrap_or_else(|| Tokens::new(""));
        let has_several = statements.peek().is_some();
        let mut statements = std::iter::once(first).chain(statements).peekable();
        while let Some(tokens) = statements.next() {
            self.transaction.is_last_statement = statements.peek().is_none();
            self.start_statement(link)?;
            self.transaction.has_several_statements = has_several;
            let statement = self.prepare(tokens, &[], link)?;
            if !statement.parameters.is_empty() {
                let message = format!("there is no parameter ${}", statement.parameters.len());
                return Err(Error::new(SqlState::UNDEFINED_PARAMETER, message));
            }

            let formats = match &statement.command {
                Command::Fetch(fetch) => self
                    .portals
                    .get(&fetch.cursor)
                    .map(|cursor| cursor.formats.clone()),
                _ => None,
            };

            let mut portal =
                self.new_portal(Rc::new(statement), Vec::new(), formats.unwrap_or_default());
            if let Some(columns) = self.columns_of(&portal.statement) {
                link.output.describe_rows(Some(columns), &portal.formats);
            }

            self.execute(&mut portal, None, link)
                .map_err(|error| without_offset(&error))?;
            link.flush_if_full()?;
        }
        Ok(())
    }

    pub(super) fn context(&mut self, link: &mut Link<'_>) -> Result<Arc<Context>> {
        if let Some(context) = &self.context {
            return Ok(Arc::clone(context));
        }
        let context = Context::of_session(
            link.backend.database()?,
            Arc::clone(&self.state),
            self.transaction.start_micros,
        );
        Ok(Arc::clone(self.context.insert(context)))
    }

    pub(super) fn literals(&self, link: &Link<'_>) -> Literals {
        Literals {
            zone: self.state.settings().zone(),
            has_variables: link.backend.has_variables(),
        }
    }

    pub(super) fn assign(&self, assignments: &[Assignment], link: &mut Link<'_>) -> Result<()> {
        for assignment @ Assignment {
            name,
            value,
            is_local,
        } in assignments
        {
            if is_property(assignment) {
                let literals = self.literals(link);
                link.backend.run(&match value {
                    _ if *is_local => return Err(unsupported(&format!("SET LOCAL of {name}"))),
                    Some(value) => {
                        format!("SET {}={}", literals.string(name), literals.string(value))
                    }
                    None => format!("UNSET {}", literals.string(name)),
                })?;
                continue;
            }

            self.state
                .settings
                .lock()
                .set(name, value.as_deref(), *is_local)?;
        }
        Ok(())
    }

    pub(super) fn reset_settings(&self, link: &mut Link<'_>) -> Result<()> {
        self.state.settings.lock().reset();
        link.backend.reset();
        self.assign(&self.initial_properties, link)
    }

    fn report_settings(&mut self, link: &mut Link<'_>) {
        let settings = self.state.settings();
        for (name, value) in settings.changes(self.reported.as_ref()) {
            link.output.strings(b'S', &[name, value]);
        }
        self.reported = Some(settings);
    }

    pub(super) fn send_notices(&self, link: &mut Link<'_>) {
        for notice in link.backend.take_notices() {
            self.warn(notice.code(), notice.message(), link);
        }
    }

    pub(super) fn warn(&self, code: SqlState, message: &str, link: &mut Link<'_>) {
        let severity = if code == codes::SUCCESSFUL_COMPLETION {
            "NOTICE"
        } else {
            "WARNING"
        };
        if !matches!(
            (self.state.settings().get("client_min_messages"), severity),
            ("error", _) | ("warning", "NOTICE")
        ) {
            link.output.report(severity, &Error::new(code, message), "");
        }
    }
}

/// Whether it sets a setting of ksqlDB's dialect.
fn is_property(assignment: &Assignment) -> bool {
    assignment.name.contains('.')
}

/// Fails if a session would keep too many statements, portals or savepoints. `sizes` are those of
/// the old ones and the new one.
pub(super) fn check_room(
    what: &str,
    max_count: usize,
    sizes: &mut dyn Iterator<Item = usize>,
) -> Result<()> {
    const MAX_BYTES: usize = 32 << 20;
    let (count, bytes) = sizes.fold((0, 0), |(count, bytes), size| (count + 1, bytes + size));
    if count <= max_count && bytes <= MAX_BYTES {
        return Ok(());
    }
    let message =
        format!("a connection can have {max_count} {what}, with {MAX_BYTES} bytes in all");
    Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message)
        .with_hint("Close those that are no longer needed."))
}
