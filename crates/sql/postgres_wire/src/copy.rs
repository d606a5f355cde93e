//! `COPY`: its syntax, and the output in its three formats.
mod input;

pub(crate) use input::CopyRows;

use crate::{
    command::{Body, Command, Tokens},
    error::unsupported,
    message::{Output, RowEncoder},
    settings::{invalid_value, is_utf8, parse_bool},
};
use bytes::BufMut;
use query::{Column, Error, Result, SqlState, Value};

/// The signature, no flags, and no extension.
const BINARY_HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";

/// Parses what follows `COPY`. The query gives the rows to send, or the columns to receive.
pub(crate) fn parse(tokens: &mut Tokens<'_>) -> Result<(Command, Body)> {
    let in_parentheses = |tokens: &mut Tokens<'_>| {
        let start = tokens.offset;
        tokens.skip_to(")");
        let body = Body {
            text: tokens.text[start..tokens.offset].to_owned(),
            start: Some(start),
        };
        tokens.require(")").map(|()| body)
    };

    let mut target = None;
    let body = if tokens.eat("(") {
        in_parentheses(tokens)?
    } else {
        let start = tokens.offset;
        tokens.names(".")?;
        let table = &tokens.text[start..tokens.offset];
        target = Some(table.to_owned());
        let columns = if tokens.eat("(") {
            in_parentheses(tokens)?.text
        } else {
            "*".to_owned()
        };
        Body {
            text: format!("SELECT {columns} FROM {table}"),
            start: None,
        }
    };

    let target = target.filter(|_| tokens.eat("from"));
    if target.is_none() {
        tokens.require("to")?;
    }
    if !tokens.eat(if target.is_some() { "stdin" } else { "stdout" }) {
        let error = unsupported("COPY with a file or a program of the server");
        return Err(error
            .with_hint("Use TO STDOUT or FROM STDIN, or \\copy in psql.")
            .at(tokens.offset));
    }

    let format = Box::new(CopyFormat::parse(tokens)?);
    match target {
        Some(_) if format.force_quote.is_some() => Err(unsupported("FORCE_QUOTE in COPY FROM")),
        Some(table) => Ok((Command::CopyFrom { table, format }, body)),
        None => Ok((Command::Copy(format), body)),
    }
}

#[derive(Clone, Copy, Default, PartialEq)]
enum Kind {
    #[default]
    Text,
    Csv,
    Binary,
}

/// The options of a statement. `None` is the default of the kind.
#[derive(Default)]
pub(crate) struct CopyFormat {
    kind: Kind,
    has_header: bool,
    delimiter: Option<u8>,
    null: Option<String>,
    quote: Option<u8>,
    escape: Option<u8>,
    /// The columns that are always quoted. An empty list means all.
    force_quote: Option<Vec<String>>,
}

impl CopyFormat {
    /// Parses options in parentheses, or in the older syntax without them.
    pub(crate) fn parse(tokens: &mut Tokens<'_>) -> Result<Self> {
        let mut format = Self::default();
        tokens.eat("with");
        let is_list = tokens.eat("(");
        while !tokens.is_at_end() {
            let at = tokens.offset;
            format
                .parse_option(tokens, is_list)
                .map_err(|error| error.at(at))?;
            if is_list && !tokens.eat(",") {
                break;
            }
        }

        if is_list {
            tokens.require(")")?;
        }
        format.check().map(|()| format)
    }

    fn parse_option(&mut self, tokens: &mut Tokens<'_>, is_list: bool) -> Result<()> {
        let name = if tokens.eat("force quote") {
            "force_quote".to_owned()
        } else {
            tokens.name()?
        };
        tokens.eat("as");

        match name.as_str() {
            "csv" | "binary" if !is_list => self.set("format", &name),
            "header" if !is_list || tokens.is_any(", )") => self.set(&name, "on"),
            "force_quote" => {
                let has_parentheses = tokens.eat("(");
                self.force_quote = Some(if tokens.eat("*") {
                    Vec::new()
                } else {
                    tokens.names(",")?
                });
                if has_parentheses {
                    tokens.require(")")
                } else {
                    Ok(())
                }
            }
            _ => self.set(&name, &tokens.value()?),
        }
    }

    fn set(&mut self, name: &str, value: &str) -> Result<()> {
        match (name, value.as_bytes()) {
            ("format", b"text") => self.kind = Kind::Text,
            ("format", b"csv") => self.kind = Kind::Csv,
            ("format", b"binary") => self.kind = Kind::Binary,
            ("format", _) => return Err(invalid_value(name, value)),
            ("header", _) => {
                self.has_header = parse_bool(value).ok_or_else(|| invalid_value(name, value))?;
            }
            ("null", _) => self.null = Some(value.to_owned()),
            ("delimiter", &[byte]) => self.delimiter = Some(byte),
            ("quote", &[byte]) => self.quote = Some(byte),
            ("escape", &[byte]) => self.escape = Some(byte),
            ("encoding", _) if is_utf8(value) => {}
            ("delimiter" | "quote" | "escape" | "encoding", _) => {
                return Err(unsupported(&format!("the {name} '{value}'")));
            }
            _ => {
                return Err(Error::new(
                    SqlState::SYNTAX_ERROR,
                    format!("option \"{name}\" not recognized"),
                ));
            }
        }
        Ok(())
    }

    /// Refuses options without effect, and those whose output could not be read again.
    fn check(&self) -> Result<()> {
        if self.kind != Kind::Csv
            && (self.quote.or(self.escape).is_some() || self.force_quote.is_some())
        {
            return Err(unsupported("quoting in another format than CSV"));
        }

        if self.is_binary() && (self.has_header || self.delimiter.is_some() || self.null.is_some())
        {
            return Err(unsupported(
                "HEADER, DELIMITER or NULL in the binary format",
            ));
        }

        let delimiter = self.delimiter();
        let is_reserved = match self.kind {
            Kind::Csv => delimiter == self.quote(),
            _ => matches!(delimiter, b'\\' | b'.' | b'a'..=b'z' | b'0'..=b'9'),
        };
        if is_reserved || b"\r\n".contains(&delimiter) {
            return Err(invalid_value(
                "delimiter",
                &char::from(delimiter).to_string(),
            ));
        }

        if self.null().bytes().any(|byte| self.is_special(byte)) {
            return Err(invalid_value("null", self.null()));
        }
        Ok(())
    }

    pub(crate) fn is_binary(&self) -> bool {
        self.kind == Kind::Binary
    }

    fn delimiter(&self) -> u8 {
        self.delimiter
            .unwrap_or(if self.kind == Kind::Csv { b',' } else { b'\t' })
    }

    fn null(&self) -> &str {
        self.null
            .as_deref()
            .unwrap_or(if self.kind == Kind::Csv { "" } else { "\\N" })
    }

    fn quote(&self) -> u8 {
        self.quote.unwrap_or(b'"')
    }

    fn is_special(&self, byte: u8) -> bool {
        [self.delimiter(), b'\r', b'\n'].contains(&byte)
            || (self.kind == Kind::Csv && byte == self.quote())
    }

    /// Writes CopyOutResponse, and the line with the names.
    pub(crate) fn begin(&self, columns: &[Column], output: &mut Output) -> Result<()> {
        let is_unknown = |name: &&String| columns.iter().all(|column| column.name != **name);
        if let Some(name) = self.force_quote.iter().flatten().find(is_unknown) {
            return Err(crate::error::missing(
                SqlState::UNDEFINED_COLUMN,
                "column",
                name,
            ));
        }

        let start = output.start(b'H');
        output.0.push(self.is_binary().into());
        output.0.put_u16(columns.len() as u16);
        columns
            .iter()
            .for_each(|_| output.0.put_u16(self.is_binary().into()));
        output.finish(start);

        if self.has_header {
            let start = output.start(b'd');
            for (index, column) in columns.iter().enumerate() {
                output.0.extend((index > 0).then(|| self.delimiter()));
                self.write_field(&column.name, false, &mut output.0);
            }
            output.0.push(b'\n');
            output.finish(start);
        }
        Ok(())
    }

    /// Starts a CopyData. Clients expect the binary header in one message with the first row.
    pub(crate) fn start_row(&self, rows_before: u64, output: &mut Output) -> usize {
        let start = output.start(b'd');
        if self.is_binary() && rows_before == 0 {
            output.0.put_slice(BINARY_HEADER);
        }
        start
    }

    pub(crate) fn write_row(
        &self,
        row: &[Value],
        encoder: &mut RowEncoder<'_>,
        output: &mut Output,
        start: usize,
    ) -> Result<()> {
        if self.is_binary() {
            return encoder.write(row, output, start);
        }
        for (index, (value, column)) in row.iter().zip(encoder.columns).enumerate() {
            output.0.extend((index > 0).then(|| self.delimiter()));
            if value.is_null() {
                output.0.put_slice(self.null().as_bytes());
            } else {
                encoder.text.clear();
                value.write_text(column.kind, &encoder.zone, &mut encoder.text);
                let is_forced = self
                    .force_quote
                    .as_ref()
                    .is_some_and(|it| it.is_empty() || it.contains(&column.name));
                let is_end_marker = row.len() == 1 && encoder.text == "\\.";
                self.write_field(&encoder.text, is_forced || is_end_marker, &mut output.0);
            }
            output.check_row_size(start)?;
        }

        output.0.push(b'\n');
        Ok(())
    }

    pub(crate) fn end(&self, rows: u64, output: &mut Output) {
        if self.is_binary() {
            let start = self.start_row(rows, output);
            output.0.put_i16(-1);
            output.finish(start);
        }
        output.message(b'c', &[]);
    }

    fn write_field(&self, text: &str, needs_quotes: bool, out: &mut Vec<u8>) {
        let delimiter = self.delimiter();
        let quote = self.quote();
        if self.kind == Kind::Text {
            for byte in text.bytes() {
                match byte {
                    8..=13 => out.extend([b'\\', b"btnvfr"[usize::from(byte - 8)]]),
                    _ if byte == b'\\' || byte == delimiter => out.extend([b'\\', byte]),
                    _ => out.push(byte),
                }
            }
        } else if needs_quotes
            || text == self.null()
            || text.bytes().any(|byte| self.is_special(byte))
        {
            let escape = self.escape.unwrap_or(quote);
            out.push(quote);
            for byte in text.bytes() {
                out.extend((byte == quote || byte == escape).then_some(escape));
                out.push(byte);
            }
            out.push(quote);
        } else {
            out.put_slice(text.as_bytes());
        }
    }
}
