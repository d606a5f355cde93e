//! Runs the statements of a request, other than SELECT and PRINT.
//!
//! They are validated on a copy of the engine first, so a request with a mistake changes nothing. What must change is written
//! into the command topic, and the response waits until this server has read it there, as all others do. If another server's
//! command came first, the statement is planned again.
use super::{
    CommandWrite, DryRun, ExecutionError, Failure, Server, connect, log, read_only::check_topic,
    rights,
};
use crate::{
    engine::{
        Engine, ExternalRequest, Insertion, Outcome, Progress, Response, Session, StatementError,
        Topics, Write, row_from_json, with_clause_notices,
    },
    registry::{delete_subjects, message_notices, register},
    text::{self, Error, ParsedStatement, Statement},
};
use config::policy::Notice;
use std::{collections::VecDeque, time::Duration};

/// Maximum number of settings that the server remembers as logged. Clients choose their names.
const MAX_LOGGED_SETTINGS: usize = 100;

/// The response to one statement of a request.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct StatementResponse {
    /// The text of the statement.
    pub statement: String,
    /// Its result.
    pub response: Response,
    /// The WITH properties of the statement, and the session settings of its new query, that have no effect.
    pub warnings: Vec<Notice>,
    /// Settings outside the server that the statement relies on.
    risks: Vec<String>,
}

impl StatementResponse {
    pub(super) fn new(statement: &str, response: Response) -> Self {
        Self {
            statement: statement.to_owned(),
            response,
            warnings: Vec::new(),
            risks: Vec::new(),
        }
    }

    /// Returns the text of all warnings.
    pub fn warning_messages(&self) -> Vec<String> {
        self.warnings
            .iter()
            .map(Notice::to_string)
            .chain(self.risks.iter().cloned())
            .collect()
    }
}

/// The dry run of a request.
struct Validation {
    dry_run: DryRun,
    /// The statements that are left.
    pieces: VecDeque<String>,
    writes: bool,
}

/// What the caller needs before the next statement is tried.
enum Need {
    Right(web::Right),
    Schema(i32),
}

impl Validation {
    /// Tries statements until one needs a right that was not checked yet, and returns that.
    fn advance(&mut self) -> Result<Option<Need>, ExecutionError> {
        while let Some(piece) = self.pieces.front() {
            let parsed = read(&self.dry_run.engine, piece, &self.dry_run.session)?;
            if matches!(parsed.statement, Statement::Query(_) | Statement::Print(_)) {
                return Err(ExecutionError::rejected(
                    &parsed.text,
                    StatementError::NeedsQueryEndpoint,
                ));
            }

            if let Some(right) = self.dry_run.unchecked_right(&parsed.statement) {
                return Ok(Some(Need::Right(right)));
            }
            if let Some(id) = self.dry_run.unchecked_schema(&parsed.statement) {
                return Ok(Some(Need::Schema(id)));
            }

            self.writes |= self
                .dry_run
                .run(&parsed)
                .map_err(|error| ExecutionError::rejected(piece, error))?;
            self.pieces.pop_front();
        }
        Ok(None)
    }
}

impl Server {
    /// Lets the engine validate a statement.
    pub(super) async fn prepare(
        &self,
        parsed: ParsedStatement,
        session: &mut Session,
        topics: Topics,
    ) -> Result<Result<Outcome, StatementError>, Failure> {
        let engine = self.engine();
        let mut own = session.clone();
        let now = self.now();
        if !self.1.is_unrestricted() {
            self.require(rights::before_preparing(&engine, &parsed.statement))
                .await?;
        }
        let prepare = move || (engine.prepare(&parsed, &mut own, &topics, now), own);
        let (outcome, changed) = self.compute(prepare).await?;
        *session = changed;
        Ok(outcome)
    }

    /// Reviews the settings of a request. Returns those without effect, and logs each of them once.
    pub(crate) fn review_session(&self, session: &Session) -> Result<Vec<Notice>, Failure> {
        let reviewed = self.engine().review_session(session);
        let notices = reviewed.map_err(Failure::bad_request)?;
        for notice in &notices {
            let mut logged = self.0.logged_settings.lock();
            if logged.len() >= MAX_LOGGED_SETTINGS {
                logged.clear();
            }
            if logged.insert(notice.key.chars().take(200).collect()) {
                log(notice);
            }
        }
        Ok(notices)
    }

    /// Runs statements in order, and returns the responses of those that have one.
    ///
    /// All statements are validated before the first one runs.
    pub async fn run_statements(
        &self,
        statements: &str,
        session: &mut Session,
    ) -> Result<Vec<StatementResponse>, ExecutionError> {
        self.review_session(session)?;
        self.ready().await?;
        let pieces = complete(statements)?;
        self.provide_log_stream(statements).await?;
        self.run_pieces(&pieces, session).await
    }

    pub(super) async fn run_pieces(
        &self,
        pieces: &[&str],
        session: &mut Session,
    ) -> Result<Vec<StatementResponse>, ExecutionError> {
        let mut topics = self.validate(pieces, session.clone()).await?;
        // Only those that change something wait for each other.
        let _writing = if topics.is_none() {
            Some(self.0.writing.lock().await)
        } else {
            None
        };
        let mut responses = Vec::new();

        for piece in pieces {
            match self.run_statement(piece, session, &mut topics).await {
                Ok(response) => {
                    // A new stream changes the catalogue, although it needs only Read on its topic.
                    let is_command = response
                        .as_ref()
                        .is_some_and(|it| matches!(it.response, Response::Command { .. }));
                    self.1
                        .audit_step(is_command, || text::without_literals(piece));
                    responses.extend(response);
                }
                Err(error) => return Err(ExecutionError { responses, ..error }),
            }
        }
        Ok(responses)
    }

    /// Tries statements in a dry run. Returns the cluster's topics, unless a statement changes something.
    async fn validate(
        &self,
        pieces: &[&str],
        session: Session,
    ) -> Result<Option<Topics>, ExecutionError> {
        let declarations = self.declarations(pieces, &session).await?;
        let pieces = pieces.iter().map(|piece| (*piece).to_owned()).collect();
        let mut validation = Box::new(Validation {
            dry_run: self.dry_run(session).await?,
            pieces,
            writes: false,
        });
        validation.dry_run.declarations = declarations;

        loop {
            let unchecked;
            (unchecked, validation) = self
                .compute(move || (validation.advance(), validation))
                .await?;
            match unchecked? {
                None => break,
                Some(Need::Right(right)) => {
                    self.require(vec![right.clone()]).await?;
                    validation
                        .dry_run
                        .granted
                        .get_or_insert_default()
                        .insert(right);
                }
                Some(Need::Schema(id)) => {
                    Box::pin(self.require_schema(id)).await?;
                    validation.dry_run.visible_schemas.push(id);
                }
            }
        }

        let Validation {
            dry_run:
                DryRun {
                    topics,
                    exactly_once,
                    rights,
                    ..
                },
            writes,
            ..
        } = *validation;

        let topics = (!writes).then_some(topics);
        self.require(rights).await?;
        if let Some(statement) = exactly_once
            && !self.has_transactions().await?
        {
            let message = "processing.guarantee cannot be exactly_once_v2 here: this Kafka cluster has no transactions, or does not permit them to this server.";
            return Err(ExecutionError::rejected(
                &statement,
                StatementError::Setting(Error::new(message)),
            ));
        }
        Ok(topics)
    }

    async fn run_statement(
        &self,
        piece: &str,
        session: &mut Session,
        known: &mut Option<Topics>,
    ) -> Result<Option<StatementResponse>, ExecutionError> {
        let parsed = read(&self.engine(), piece, session)?;
        // A statement that is planned again finds the topic of its first attempt.
        let mut creates_sink = false;
        loop {
            let topics = match known.take() {
                Some(topics) => topics,
                None => self.0.parts.cluster.topics().await?,
            };
            let next_offset = self.engine().next_offset();
            let outcome = self
                .prepare(parsed.clone(), session, topics.clone())
                .await?;
            let outcome = outcome.map_err(|error| ExecutionError::rejected(piece, error))?;

            // Since the dry run, a name may have come to mean another topic.
            self.require_outcome(&parsed.statement, &outcome).await?;
            let warning = Box::pin(self.delete_stray_rows(&parsed.statement, &outcome)).await?;
            let warning = warning.map(|warning| StatementResponse::new(&parsed.text, warning));
            let response = match outcome {
                Outcome::Response(mut response) => {
                    self.hide_items(&mut response).await?;
                    self.add_statistics(&mut response).await;
                    Box::pin(self.hide_errors(&mut response)).await?;
                    Some(StatementResponse::new(&parsed.text, response))
                }
                Outcome::SessionChanged => None,
                Outcome::Insert(record) => {
                    self.0.parts.cluster.write(record).await?;
                    warning
                }
                Outcome::InsertAll(records) => {
                    self.write_all(records).await?;
                    warning
                }
                Outcome::Write(mut write) => {
                    Box::pin(self.check_releases(piece, &write)).await?;
                    let mut warnings = with_clause_notices(&parsed.statement, &write);
                    let mut risks = Box::pin(self.compaction_risks(&write)).await;
                    risks.extend(super::new_features::envelope_risk(&write));
                    risks.extend(super::new_features::retention_risk(&write));
                    if write.query().is_some() {
                        warnings.extend(self.review_session(session)?);
                        warnings.extend(Box::pin(self.limit_query(&mut write)).await?);
                        creates_sink |= write.creates.is_some();
                        write.command.set_created_sink(creates_sink);
                    }

                    if let (Statement::CreateSource(statement), Some(created), Some(registry)) = (
                        &parsed.statement,
                        write.created(),
                        self.0.parts.host.registry.clone(),
                    ) {
                        let columns = statement.columns.clone();
                        let formats = created.formats.clone();
                        warnings.extend(
                            self.with_registry(move || {
                                message_notices(&columns, &formats, &registry)
                            })
                            .await?,
                        );
                    }

                    Box::pin(self.set_owner(&parsed.statement, &mut write)).await?;
                    self.choose_guarantee(&mut write, session).await?;
                    self.fix_start_offsets(&mut write, session).await?;
                    let Some(response) = self.write(piece, *write, next_offset).await? else {
                        continue;
                    };

                    return Ok(Some(StatementResponse {
                        warnings,
                        risks,
                        ..response
                    }));
                }
                Outcome::External(request) => {
                    let mut response = self.run_external(piece, request, &topics).await?;
                    self.hide_items(&mut response).await?;
                    return Ok(Some(StatementResponse::new(piece, response)));
                }
            };
            *known = Some(topics);
            return Ok(response);
        }
    }

    /// Writes the rows of one statement in order. An error says how many were written.
    async fn write_all(&self, records: Vec<Insertion>) -> Result<(), Failure> {
        let count = records.len();
        for (written, record) in records.into_iter().enumerate() {
            let mut failure = match self.0.parts.cluster.write(record).await {
                Ok(_) => continue,
                Err(error) => Failure::from(error),
            };
            failure.message += &format!("\nThe first {written} of {count} rows were written.");
            return Err(failure);
        }
        Ok(())
    }

    /// Writes a command that was planned with all before `next_offset`, and waits until it is applied here.
    ///
    /// Returns `None` if other commands came first, once these are applied.
    pub(super) async fn write(
        &self,
        piece: &str,
        write: Write,
        next_offset: i64,
    ) -> Result<Option<StatementResponse>, Failure> {
        let Some(topic) = self.0.commands.clone() else {
            let message = "This server runs a file of statements, and takes no others.";
            return Err(Failure::bad_request(message));
        };

        self.check_command_reader()?;
        let cluster = &self.0.parts.cluster;
        let may_register = !self
            .1
            .has(&rights::of_schemas(&write))
            .await?
            .contains(&false);
        if let Some(topic) = &write.creates {
            cluster.create_topic(topic).await?;
        }

        if let (Some(registry), Some(plan)) = (
            self.0.parts.host.registry.clone(),
            write.command.plan.clone(),
        ) && may_register
        {
            let registered = self
                .with_registry(move || register(&plan, &registry))
                .await?;
            registered.map_err(|error| Failure::statement(piece, &error))?;
        }

        let record = Insertion {
            topic,
            timestamp: self.now(),
            key: Some(write.id.as_key()),
            value: Some(write.value()),
        };
        let offset = match cluster
            .write_command(self.service_id(), record, next_offset)
            .await?
        {
            // Without its offset, the next command that this server reads is most likely this one.
            CommandWrite::Written(offset) => offset.unwrap_or(next_offset),
            CommandWrite::Outdated { last_offset } => {
                return self.wait_for(last_offset + 1).await.map(|()| None);
            }
        };
        self.wait_for(offset + 1).await?;

        let status = self.engine().status(&write.id).cloned();
        let Some(status) = status else {
            return Err(Failure::internal("the result of the command is forgotten"));
        };

        if let Some(topic) = write.deletes.filter(|_| status.status == Progress::Success) {
            cluster.delete_topic(&topic).await?;
            if let Some(registry) = self.0.parts.host.registry.clone() {
                // The statement has succeeded, so a registry that refuses only leaves a line in the log.
                let deleted = self
                    .with_registry(move || delete_subjects(&topic, &*registry))
                    .await;
                if let Err(reason) = deleted
                    .map_err(|it| it.message)
                    .and_then(|it| it.map_err(|it| it.message))
                {
                    tracing::warn!("{reason}");
                }
            }
        }

        Ok(Some(StatementResponse::new(
            piece,
            Response::Command {
                id: write.id,
                status,
                offset,
            },
        )))
    }

    async fn run_external(
        &self,
        piece: &str,
        request: ExternalRequest,
        topics: &Topics,
    ) -> Result<Response, Failure> {
        match request {
            ExternalRequest::AssertTopic {
                exists,
                topic,
                expected,
                timeout_ms,
            } => {
                let limit = Duration::from_millis(timeout_ms.unsigned_abs());
                self.assert_topic(piece, topics.clone(), (exists, &topic), &expected, limit)
                    .await
            }
            ExternalRequest::AssertSchema {
                exists,
                subject,
                id,
                timeout_ms,
            } => {
                let limit = Duration::from_millis(timeout_ms.unsigned_abs());
                self.assert_schema(piece, exists, subject.as_deref(), id, limit)
                    .await
            }
            ExternalRequest::Connect(statement) => {
                let url = self.setting("ksql.connect.url");
                let mut worker = connect::Worker::new(&url.unwrap_or_default())?;
                worker.caller_address = self.1.address();
                let of_port = self.security().client_tls();
                worker.secure(
                    &self.0.parts.settings,
                    of_port,
                    self.credentials_for_connect()?,
                )?;

                let mut response = worker
                    .run(&statement)
                    .await
                    .map_err(|failure| failure.in_statement(piece))?;
                if let Response::ConnectorDescription { status, .. } = &mut response
                    && !rights::are_checked_by_connect(&self.engine())
                    && !self.is_administrator().await?
                {
                    connect::hide_traces(status);
                }
                Ok(response)
            }
        }
    }

    /// Writes a row that a client sends as a JSON object with a field for each column.
    pub async fn insert(&self, target: &str, row: &str) -> Result<(), Failure> {
        self.check_inserts()?;
        let source = self
            .engine()
            .catalogue()
            .source(target)
            .cloned()
            .ok_or_else(|| {
                let message = format!(
                    "Cannot insert values into an unknown stream/table: {}",
                    text::quoted(target)
                );
                Failure::bad_request(message)
            })?;
        self.require(vec![web::Operation::Write.on_topic(&source.topic)])
            .await?;
        if source.read_only || source.window.is_some() {
            let message =
                format!("Cannot insert values into read-only or windowed source {target}");
            return Err(Failure::bad_request(message));
        }

        check_topic(&source.topic).map_err(Failure::bad_request)?;
        let row = row.to_owned();
        let now = self.now();
        let registry = self.0.parts.host.registry.clone();
        let record = move || row_from_json(&source, &row, now, registry.as_ref());
        let record = self.with_registry(record).await?;
        let record = record.map_err(|error| Failure::bad_request(error.message))?;
        self.0.parts.cluster.write(record).await?;
        Ok(())
    }

    pub(crate) fn check_inserts(&self) -> Result<(), Failure> {
        self.engine().check_inserts().map_err(Failure::bad_request)
    }
}

/// Cuts a request into statements.
pub(super) fn complete(statements: &str) -> Result<Vec<&str>, ExecutionError> {
    let script = text::split(statements);
    if let Some(unfinished) = script.unfinished {
        // The parser knows best what is missing.
        let error = text::parse(unfinished).err();
        let error = error.unwrap_or_else(|| Error::new("a statement must end with a semicolon"));
        return Err(ExecutionError::rejected(
            unfinished,
            StatementError::Syntax(error),
        ));
    }
    Ok(script.statements)
}

/// Parses one statement, with the values of the session's variables in it.
pub(super) fn read(
    engine: &Engine,
    piece: &str,
    session: &Session,
) -> Result<ParsedStatement, ExecutionError> {
    let failed = |error: Error| ExecutionError::rejected(piece, StatementError::Syntax(error));
    let text = engine.substitute(piece, session).map_err(failed)?;
    let parsed = text::parse(&text).map_err(failed)?.pop();
    parsed.ok_or_else(|| failed(Error::new("there is no statement")))
}
