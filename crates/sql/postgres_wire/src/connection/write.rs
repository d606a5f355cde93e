//! Hands the statements that write a table to the backend.
//!
//! `COPY FROM` is an `INSERT` with one set of parameters for each row. It runs when all data has
//! come, so that a slow client holds up no other writer.
use super::{
    Link,
    prepare::{Plan, PreparedStatement},
    session::Session,
    transaction::Status,
};
use crate::{
    ParameterSets, WriteRequest, WriteTarget,
    command::Command,
    copy::CopyRows,
    error::{codes, unsupported, violation, without_offset},
    message::Reader,
};
use bytes::BufMut;
use query::{Error, Result, SqlState, Type, quote_identifier, write::WriteResult};
use std::rc::Rc;

pub(super) const MAX_COPY_BYTES: usize = 32 << 20;

/// A `COPY FROM` that waits for its data.
pub(super) struct CopyIn {
    statement: Rc<PreparedStatement>,
    pub data: Vec<u8>,
    /// Whether a simple query has started it, so that no Sync will follow.
    pub is_simple: bool,
}

/// Plans a statement as a write in PostgreSQL's dialect. Returns whether it is one.
pub(super) fn plan_write(statement: &mut PreparedStatement, link: &mut Link<'_>) -> Result<bool> {
    let Some(target) = WriteTarget::of(&statement.text) else {
        return Ok(false);
    };
    if !link.backend.takes_write(&target)? {
        return Ok(false);
    }

    let description = link
        .backend
        .describe_write(&statement.text, &statement.parameters)?;
    statement.plan = Plan::Write(target.verb);
    statement.parameters = description.parameters;
    statement.columns = description.columns;
    Ok(true)
}

/// Replaces the query that has found the columns of `COPY FROM` with the `INSERT` of one row.
pub(super) fn plan_copy(
    statement: &mut PreparedStatement,
    table: &str,
    link: &mut Link<'_>,
) -> Result<()> {
    let names = Vec::from_iter(
        statement
            .columns
            .iter()
            .flatten()
            .map(|it| quote_identifier(&it.name)),
    );
    let values = Vec::from_iter((1..=names.len()).map(|number| format!("${number}")));
    statement.text = format!(
        "INSERT INTO {table} ({}) OVERRIDING SYSTEM VALUE VALUES ({})",
        names.join(", "),
        values.join(", ")
    );

    match WriteTarget::of(&statement.text) {
        Some(target) if link.backend.takes_write(&target)? => {
            statement.plan = Plan::Write(target.verb);
            Ok(())
        }
        _ => Err(
            unsupported("COPY FROM for a stream, a topic or a table of ksqlDB's dialect")
                .with_hint("Use INSERT, or `mainstem produce`."),
        ),
    }
}

impl Session {
    pub(super) fn write(
        &mut self,
        statement: &PreparedStatement,
        types: &[Type],
        parameters: &ParameterSets<'_>,
        link: &mut Link<'_>,
    ) -> Result<WriteResult> {
        self.check_not_read_only()?;
        self.context = None;
        link.backend.reserve_for_text(statement.text.len())?;

        // As in PostgreSQL, all statements before ReadyForQuery are one transaction. The backend
        // can repeat only one that is alone in it.
        let is_alone = self.transaction.status == Status::Idle
            && self.transaction.is_last_statement
            && link.backend.pending_statements() == 0;
        let result = link.backend.write(&WriteRequest {
            text: &statement.text,
            types,
            parameters,
            check_columns: &|columns| statement.check_columns(columns),
            transaction_start_micros: (!is_alone).then_some(self.transaction.start_micros),
        })?;

        if is_alone {
            self.transaction.last_write_step = self.transaction.step;
        }
        Ok(result)
    }

    pub(super) fn check_not_read_only(&self) -> Result<()> {
        if self.state.settings().get("transaction_read_only") == "on" {
            return Err(Error::new(
                codes::READ_ONLY_TRANSACTION,
                "cannot write in a read-only transaction",
            ));
        }
        Ok(())
    }

    /// Asks the client for the data of `COPY FROM`.
    pub(super) fn start_copy(
        &mut self,
        statement: &Rc<PreparedStatement>,
        is_binary: bool,
        link: &mut Link<'_>,
    ) -> Result<()> {
        self.check_not_read_only()?;
        if self.transaction.has_several_statements {
            return Err(unsupported(
                "COPY FROM in one message with other statements",
            ));
        }

        let width = statement.columns.as_ref().map_or(0, Vec::len);
        let start = link.output.start(b'G');
        link.output.0.push(is_binary.into());
        link.output.0.put_u16(width as u16);
        for _ in 0..width {
            link.output.0.put_u16(is_binary.into());
        }
        link.output.finish(start);

        self.copy_in = Some(CopyIn {
            statement: Rc::clone(statement),
            data: Vec::new(),
            is_simple: false,
        });
        Ok(())
    }

    /// Handles a message during `COPY FROM`. An error ends the copy.
    pub(super) fn continue_copy(
        &mut self,
        mut copy: CopyIn,
        tag: u8,
        body: &mut Reader<'_>,
        link: &mut Link<'_>,
    ) -> Result<()> {
        match tag {
            b'd' if copy.data.len() + body.0.len() > MAX_COPY_BYTES => {
                let message = format!("one COPY can have {MAX_COPY_BYTES} bytes");
                return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message)
                    .with_hint("Split the file, or use `mainstem load`."));
            }
            b'd' => copy.data.extend_from_slice(body.rest()),
            // Drivers send these after each Execute, before they know that it starts a COPY.
            b'H' | b'S' => {}
            b'c' => {
                return self
                    .finish_copy(&copy, link)
                    .map_err(|error| without_offset(&error));
            }
            b'f' => {
                let message = format!("COPY from stdin failed: {}", body.string()?);
                return Err(Error::new(SqlState::QUERY_CANCELED, message));
            }
            _ => {
                return Err(violation(&format!(
                    "unexpected message type {tag} during COPY"
                )));
            }
        }

        self.copy_in = Some(copy);
        Ok(())
    }

    fn finish_copy(&mut self, copy: &CopyIn, link: &mut Link<'_>) -> Result<()> {
        let Command::CopyFrom { format, .. } = &copy.statement.command else {
            unreachable!("only COPY FROM waits for data");
        };
        let columns = copy.statement.columns.as_deref().unwrap_or_default();
        let types = Vec::from_iter(columns.iter().map(|it| it.kind));
        let zone = self.state.settings().zone();

        self.start_statement(link)?;
        self.transaction.is_last_statement |= copy.is_simple;
        let rows: &ParameterSets<'_> =
            &|| Box::new(CopyRows::new(format, columns, &zone, &copy.data));
        let result = self.write(&copy.statement, &types, rows, link)?;

        self.send_notices(link);
        link.output
            .strings(b'C', &[&format!("COPY {}", result.count)]);
        Ok(())
    }
}
