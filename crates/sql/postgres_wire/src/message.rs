//! Reads the fields of a client's messages, and writes the messages of a server.
use crate::{
    binary,
    error::{CHANGED_RESULT, violation},
};
use bytes::BufMut;
use query::{Column, Error, Result, SqlState, Value, Zone};

/// Columns can share one large value, so a row can be much larger as a message than in memory.
const MAX_ROW_BYTES: usize = 256 << 20;

/// The rest of a message.
pub(crate) struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, length: usize) -> Result<&'a [u8]> {
        self.0
            .split_off(..length)
            .ok_or_else(|| violation("insufficient data left in message"))
    }

    pub(crate) fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        Ok(self.take(N)?.try_into().expect("it has this length"))
    }

    pub(crate) fn u16(&mut self) -> Result<u16> {
        self.array().map(u16::from_be_bytes)
    }

    pub(crate) fn i32(&mut self) -> Result<i32> {
        self.array().map(i32::from_be_bytes)
    }

    pub(crate) fn i64(&mut self) -> Result<i64> {
        self.array().map(i64::from_be_bytes)
    }

    pub(crate) fn rest(&mut self) -> &'a [u8] {
        std::mem::take(&mut self.0)
    }

    pub(crate) fn string(&mut self) -> Result<&'a str> {
        let length = self.0.iter().position(|byte| *byte == 0);
        let length = length.ok_or_else(|| violation("invalid string in message"))?;
        utf8(&self.take(length + 1)?[..length])
    }

    /// Reads a length and so many bytes. `None` is NULL.
    pub(crate) fn value(&mut self) -> Result<Option<&'a [u8]>> {
        match self.i32()? {
            -1 => Ok(None),
            length => self
                .take(usize::try_from(length).unwrap_or(usize::MAX))
                .map(Some),
        }
    }

    pub(crate) fn formats(&mut self) -> Result<Formats> {
        let is_binary = |code| match code {
            0 | 1 => Ok(code == 1),
            _ => Err(Error::new(
                SqlState::INVALID_PARAMETER_VALUE,
                format!("unsupported format code: {code}"),
            )),
        };
        (0..self.u16()?)
            .map(|_| is_binary(self.u16()?))
            .collect::<Result<_>>()
            .map(Formats)
    }

    pub(crate) fn end(&self) -> Result<()> {
        if self.0.is_empty() {
            Ok(())
        } else {
            Err(violation("invalid message format"))
        }
    }
}

pub(crate) fn utf8(bytes: &[u8]) -> Result<&str> {
    let byte = match std::str::from_utf8(bytes) {
        Ok(text) if !bytes.contains(&0) => return Ok(text),
        Ok(_) => 0,
        Err(error) => bytes[error.valid_up_to()],
    };
    let message = format!("invalid byte sequence for encoding \"UTF8\": {byte:#04x}");
    Err(Error::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, message))
}

/// Whether each value is binary. One entry stands for all values, and without any they are text.
#[derive(Clone, Default)]
pub(crate) struct Formats(pub Vec<bool>);

impl Formats {
    pub(crate) fn is_binary(&self, index: usize) -> bool {
        self.0.get(index).or(self.0.first()) == Some(&true)
    }

    pub(crate) fn check_count(&self, count: usize, of: &str) -> Result<()> {
        match self.0.len() {
            own if own <= 1 || own == count => Ok(()),
            own => Err(violation(&format!(
                "bind message has {own} formats for {count} {of}"
            ))),
        }
    }
}

/// Messages that have not been sent yet.
#[derive(Default)]
pub(crate) struct Output(pub Vec<u8>);

impl Output {
    /// Starts a message, and returns the argument for [`finish`](Self::finish).
    pub(crate) fn start(&mut self, tag: u8) -> usize {
        self.0.extend([tag, 0, 0, 0, 0]);
        self.0.len() - 4
    }

    pub(crate) fn finish(&mut self, start: usize) {
        let length = (self.0.len() - start) as u32;
        self.0[start..start + 4].copy_from_slice(&length.to_be_bytes());
    }

    /// Removes the last message if it was started and not finished, so that its length is still 0.
    pub(crate) fn discard_unfinished(&mut self) {
        let mut end = 0;
        while let Some(length) = self.0.get(end + 1..).and_then(<[u8]>::first_chunk)
            && let length @ 1.. = u32::from_be_bytes(*length)
        {
            end += 1 + length as usize;
        }
        self.0.truncate(end);
    }

    /// Removes the unfinished message of a row that is too large.
    pub(crate) fn check_row_size(&mut self, start: usize) -> Result<()> {
        if self.0.len() - start <= MAX_ROW_BYTES {
            return Ok(());
        }
        self.0.truncate(start - 1);
        Err(Error::new(
            SqlState::PROGRAM_LIMIT_EXCEEDED,
            format!("a row has more than {MAX_ROW_BYTES} bytes"),
        ))
    }

    pub(crate) fn message(&mut self, tag: u8, body: &[u8]) {
        let start = self.start(tag);
        self.0.put_slice(body);
        self.finish(start);
    }

    pub(crate) fn string(&mut self, text: &str) {
        if text.contains('\0') {
            return self.string(&text.replace('\0', "\u{fffd}"));
        }
        self.0.put_slice(text.as_bytes());
        self.0.push(0);
    }

    pub(crate) fn strings(&mut self, tag: u8, texts: &[&str]) {
        let start = self.start(tag);
        texts.iter().for_each(|text| self.string(text));
        self.finish(start);
    }

    /// Writes an ErrorResponse or a NoticeResponse. The offset of the error is in `statement`.
    pub(crate) fn report(&mut self, severity: &str, error: &Error, statement: &str) {
        let start = self.start(if matches!(severity, "ERROR" | "FATAL") {
            b'E'
        } else {
            b'N'
        });
        let before = error
            .offset()
            .filter(|_| !statement.is_empty())
            .and_then(|offset| statement.get(..offset));
        let position = before.map(|before| (before.chars().count() + 1).to_string());

        for (field, text) in [
            (b'S', Some(severity)),
            (b'V', Some(severity)),
            (b'C', Some(error.code().0)),
            (b'M', Some(error.message())),
            (b'H', error.hint()),
            (b'P', position.as_deref()),
            // JDBC and asyncpg look for the name of PostgreSQL's routine.
            (
                b'R',
                (error.message() == CHANGED_RESULT).then_some("RevalidateCachedQuery"),
            ),
        ] {
            if let Some(text) = text {
                self.0.push(field);
                self.string(text);
            }
        }

        self.0.push(0);
        self.finish(start);
    }

    /// Writes a RowDescription, or NoData.
    pub(crate) fn describe_rows(&mut self, columns: Option<&[Column]>, formats: &Formats) {
        let Some(columns) = columns else {
            return self.message(b'n', &[]);
        };
        let start = self.start(b'T');
        self.0.put_u16(columns.len() as u16);
        for (index, column) in columns.iter().enumerate() {
            let (table, number) = column.origin.unwrap_or_default();
            self.string(&column.name);
            self.0.put_u32(table);
            self.0.put_i16(number);
            self.0.put_u32(column.kind.oid());
            self.0.put_i16(column.kind.length());
            self.0.put_i32(column.modifier);
            self.0.put_u16(formats.is_binary(index).into());
        }
        self.finish(start);
    }
}

/// Writes the rows of one result.
pub(crate) struct RowEncoder<'a> {
    pub columns: &'a [Column],
    pub formats: &'a Formats,
    pub zone: Zone,
    /// The text of the latest value.
    pub text: String,
}

impl RowEncoder<'_> {
    /// Appends the body of a DataRow to the message that begins at `start`.
    pub(crate) fn write(&mut self, row: &[Value], output: &mut Output, start: usize) -> Result<()> {
        output.0.put_u16(self.columns.len() as u16);
        for (index, (value, column)) in row.iter().zip(self.columns).enumerate() {
            if value.is_null() || self.formats.is_binary(index) {
                binary::write(value, column.kind, &mut output.0);
            } else {
                self.text.clear();
                value.write_text(column.kind, &self.zone, &mut self.text);
                output.0.put_u32(self.text.len() as u32);
                output.0.put_slice(self.text.as_bytes());
            }
            output.check_row_size(start)?;
        }
        Ok(())
    }
}
