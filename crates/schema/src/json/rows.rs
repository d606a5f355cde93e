//! Reads JSON objects straight into the columns of a row, and writes rows as objects.
//!
//! The reader handles what nearly all records look like. It gives up on everything else, errors
//! included, so that its caller has the rules for those cases in one place.

use super::{
    Dialect, Reader, Token, Writer, plain,
    reader::ExpectedKey,
    scalars::{self, Number},
    skip::{NameFilter, Skipper, without_blank},
};
use crate::data::Value;
use base::ColdSort;
use core::fmt::NumBuffer;
use std::{cmp::Ordering, fmt};

/// The most columns that a [`RowReader`] can have.
const MAX_COLUMNS: usize = 512;

/// The type that a JSON value is read as.
#[derive(Debug)]
#[non_exhaustive]
pub enum Shape {
    /// `true` or `false`.
    Boolean,
    /// A whole number of 32 bits.
    Int32,
    /// A whole number of 64 bits.
    Int64,
    /// Any number.
    Float64,
    /// A string.
    String,
    /// A whole number of days.
    Date,
    /// A whole number of milliseconds.
    Timestamp,
    /// An array of such values.
    Array(Box<ValueReader>),
    /// An object with any names, and such values.
    Map(Box<ValueReader>),
    /// An object with these columns.
    Struct(RowReader),
    /// Only the reader's function knows the type.
    Other,
    /// A [`Date`](Self::Date), or a string such as `2026-01-31`.
    DateOrText,
    /// A [`Timestamp`](Self::Timestamp), or a string such as `2026-01-31T10:15:30.123Z`.
    TimestampOrText,
    /// A number of at most 18 digits that fits without rounding.
    Decimal {
        /// The maximum number of digits.
        precision: u32,
        /// How many of them are behind the point.
        scale: u32,
        /// Whether the value gets no more of these than it needs.
        is_trimmed: bool,
    },
}

impl Shape {
    /// Converts a number. If it is not wanted, the result may be NULL.
    #[inline]
    fn of_number(&self, number: Number, is_wanted: bool) -> Option<Value> {
        match *self {
            Self::Float64 if !is_wanted => Some(Value::Null),
            Self::Float64 => number.double().map(Value::Float64),
            Self::Decimal {
                precision, scale, ..
            } if !is_wanted => number.fits(precision, scale).then_some(Value::Null),
            Self::Decimal {
                precision,
                scale,
                is_trimmed: true,
            } => number
                .fits(precision, scale)
                .then(|| number.trimmed().into()),
            Self::Decimal {
                precision, scale, ..
            } => number.fitted(precision, scale).map(Value::from),
            _ => None,
        }
    }

    /// Converts the content of a string to a date or a time.
    #[inline]
    fn of_text(&self, text: &[u8]) -> Option<Value> {
        match self {
            Self::DateOrText => scalars::date(text).map(Value::Date),
            Self::TimestampOrText => scalars::timestamp(text).map(Value::Timestamp),
            _ => None,
        }
    }
}

type Convert = Box<dyn Fn(&str) -> Option<Value> + Send + Sync>;

/// Reads the values of one type.
pub struct ValueReader {
    shape: Shape,
    convert: Convert,
}

impl ValueReader {
    /// `convert` gets the JSON text of each value that is neither null nor of the shape. If it
    /// returns `None`, the [`RowReader`] gives up.
    pub fn new(
        shape: Shape,
        convert: impl Fn(&str) -> Option<Value> + Send + Sync + 'static,
    ) -> Self {
        Self {
            shape,
            convert: Box::new(convert),
        }
    }

    /// Reads the most frequent values into their slot, if they have one. Returns `false`, and reads
    /// nothing, for others.
    #[inline]
    fn read_plain(&self, reader: &mut Reader<'_>, slot: Option<&mut Value>) -> bool {
        fn put<T>(
            found: Option<T>,
            slot: Option<&mut Value>,
            value: impl FnOnce(T) -> Value,
        ) -> bool {
            let Some(found) = found else { return false };
            if let Some(slot) = slot {
                slot.set_with(|| value(found));
            }
            true
        }

        match self.shape {
            Shape::Int64 => put(reader.plain_integer(), slot, Value::Int64),
            Shape::Timestamp | Shape::TimestampOrText => {
                put(reader.plain_integer(), slot, Value::Timestamp)
            }
            Shape::String => put(reader.plain_string(), slot, Value::from),
            _ => false,
        }
    }

    /// A value that is not `wanted` is checked like any other, but may be returned incomplete.
    #[inline(never)]
    fn read<'a>(&self, text: &'a str, reader: &mut Reader<'a>, wanted: bool) -> Option<Value> {
        let start = reader.position();
        let value = match (reader.token().ok()?, &self.shape) {
            (Token::Null, _) => Some(Value::Null),
            (Token::Boolean(value), Shape::Boolean) => Some(Value::Boolean(value)),
            (Token::Number(digits), Shape::Int32) => digits.parse().ok().map(Value::Int32),
            (Token::Number(digits), Shape::Int64) => digits.parse().ok().map(Value::Int64),
            (Token::Number(digits), Shape::Date | Shape::DateOrText) => {
                digits.parse().ok().map(Value::Date)
            }
            (Token::Number(digits), Shape::Timestamp | Shape::TimestampOrText) => {
                digits.parse().ok().map(Value::Timestamp)
            }
            (Token::Number(_), Shape::Float64) | (Token::String(_), Shape::String) if !wanted => {
                Some(Value::Null)
            }
            (Token::Number(digits), Shape::Float64) => digits.parse().ok().map(Value::Float64),
            (Token::String(string), Shape::String) => Some(Value::String(string.into())),
            (Token::String(string), shape) => shape.of_text(string.as_bytes()),
            (Token::Number(digits), shape) => match Number::split(digits.as_bytes()) {
                Some((number, [])) => shape.of_number(number, wanted),
                _ => None,
            },
            (token @ (Token::Array | Token::Object), _) => {
                return self.read_nested(text, reader, (start, token == Token::Array), wanted);
            }
            _ => None,
        };
        value.or_else(|| (self.convert)(text.get(start..reader.position())?))
    }

    /// Reads the rest of the array or object that begins at `start`.
    fn read_nested<'a>(
        &self,
        text: &'a str,
        reader: &mut Reader<'a>,
        (start, is_array): (usize, bool),
        wanted: bool,
    ) -> Option<Value> {
        let mut first = true;
        match (&self.shape, is_array) {
            (Shape::Array(element), true) => {
                let mut elements = Vec::new();
                while reader.element(&mut first).ok()? {
                    let value = element.read(text, reader, wanted)?;
                    if wanted {
                        elements.push(value);
                    }
                }
                Some(Value::Array(elements.into()))
            }
            (Shape::Map(values), false) => {
                let mut entries = Vec::new();
                while let Some(name) = reader.key(&mut first).ok()? {
                    let value = values.read(text, reader, wanted)?;
                    entries.extend(wanted.then(|| (Value::String(name.into()), value)));
                }
                Some(Value::unique_map(entries.into()))
            }
            (Shape::Struct(fields), false) => {
                let mut values = vec![Value::Null; if wanted { fields.columns.len() } else { 0 }];
                fields.read_members(text, reader, &mut values, None)?;
                Some(Value::Struct(values.into()))
            }
            _ => {
                while if is_array {
                    reader.element(&mut first).ok()?
                } else {
                    reader.key(&mut first).ok()?.is_some()
                } {
                    reader.skip().ok()?;
                }
                (self.convert)(text.get(start..reader.position())?)
            }
        }
    }
}

impl fmt::Debug for ValueReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.shape.fmt(f)
    }
}

#[derive(Debug)]
struct Column {
    /// In lower case.
    name: Box<[u8]>,
    key: Option<ExpectedKey>,
    reader: ValueReader,
    is_wanted: bool,
}

impl Column {
    /// Reads the scalar that [plain] bytes begin with, if it is one of the most frequent. Returns
    /// the rest.
    #[inline(always)]
    fn read_scalar<'a>(&self, bytes: &'a [u8], slot: &mut Value) -> Option<&'a [u8]> {
        let shape = &self.reader.shape;
        match (bytes.first()?, shape) {
            (b'"', Shape::String) => {
                let (text, rest) = plain::string(bytes)?;
                if self.is_wanted {
                    slot.set_checked_text(text);
                }
                return Some(rest);
            }
            (b'"' | b'n' | b't' | b'f', _) | (_, Shape::Float64 | Shape::Decimal { .. }) => {
                return self.read_other_scalar(bytes, slot);
            }
            _ => {}
        }

        let (number, rest) = plain::integer(bytes)?;
        match (shape, i32::try_from(number)) {
            (Shape::Int64 | Shape::Timestamp | Shape::TimestampOrText, _)
            | (Shape::Int32 | Shape::Date | Shape::DateOrText, Ok(_))
                if !self.is_wanted => {}
            (Shape::Int64, _) => slot.set_with(|| Value::Int64(number)),
            (Shape::Timestamp | Shape::TimestampOrText, _) => {
                slot.set_with(|| Value::Timestamp(number));
            }
            (Shape::Int32, Ok(number)) => slot.set_with(|| Value::Int32(number)),
            (Shape::Date | Shape::DateOrText, Ok(days)) => slot.set_with(|| Value::Date(days)),
            _ => return None,
        }
        Some(rest)
    }

    /// The same for what is neither text nor an integer. It is kept out of the loop over members.
    #[inline(never)]
    fn read_other_scalar<'a>(&self, bytes: &'a [u8], slot: &mut Value) -> Option<&'a [u8]> {
        let shape = &self.reader.shape;
        let (value, rest) = match (bytes.first()?, shape) {
            (b'n', _) => (Value::Null, bytes.strip_prefix(b"null")?),
            (b't', Shape::Boolean) => (Value::Boolean(true), bytes.strip_prefix(b"true")?),
            (b'f', Shape::Boolean) => (Value::Boolean(false), bytes.strip_prefix(b"false")?),
            (b'"', _) => {
                let (text, rest) = plain::string(bytes)?;
                (shape.of_text(text)?, rest)
            }
            _ => {
                let (number, rest) = Number::split(bytes)?;
                (shape.of_number(number, self.is_wanted)?, rest)
            }
        };

        if self.is_wanted {
            slot.set_with(|| value);
        }
        Some(rest)
    }

    /// Orders by length first, which mostly decides.
    #[inline]
    fn compare(&self, name: &[u8]) -> Ordering {
        let letters = || {
            self.name
                .iter()
                .copied()
                .cmp(name.iter().map(u8::to_ascii_lowercase))
        };
        self.name.len().cmp(&name.len()).then_with(letters)
    }
}

/// Reads the members of an object into the columns that have their names, in any case of ASCII
/// letters.
///
/// ```
/// use mainstem_schema::{data::Value, json::{Dialect, RowReader, Shape, ValueReader}};
///
/// let price = ValueReader::new(Shape::Int64, |_| None);
/// let reader = RowReader::new([("PRICE", price)]).unwrap();
/// let mut row = [Value::Null];
/// assert!(reader.read(br#"{"item": "tea", "price": 7}"#, &Dialect::SQL, &mut row));
/// assert_eq!(row, [Value::Int64(7)]);
/// ```
#[derive(Debug)]
pub struct RowReader {
    columns: Vec<Column>,
    /// The indexes of the columns, in the order of [`Column::compare`].
    by_name: Vec<usize>,
    names: Box<NameFilter>,
}

impl RowReader {
    /// Returns `None` if two names differ only in case, or if there are more than 512.
    pub fn new<'a>(columns: impl IntoIterator<Item = (&'a str, ValueReader)>) -> Option<Self> {
        let column = |(name, reader): (&str, _)| Column {
            name: name.as_bytes().to_ascii_lowercase().into(),
            key: ExpectedKey::new(name.as_bytes()),
            reader,
            is_wanted: true,
        };
        Self::of(columns.into_iter().map(column).collect())
    }

    fn of(columns: Vec<Column>) -> Option<Self> {
        let mut by_name: Vec<usize> = (0..columns.len()).collect();
        by_name.cold_sort_by(|one, other| columns[*one].compare(&columns[*other].name));
        let is_ambiguous = by_name
            .windows(2)
            .any(|pair| columns[pair[0]].name == columns[pair[1]].name);

        let mut names = Box::<NameFilter>::default();
        for column in &columns {
            names.insert(&column.name);
        }
        (!is_ambiguous && columns.len() <= MAX_COLUMNS).then_some(Self {
            columns,
            by_name,
            names,
        })
    }

    /// Leaves a column of the row as it is. Its values are still checked.
    ///
    /// # Panics
    /// If there is no such column.
    pub fn ignore(&mut self, column: usize) {
        self.columns[column].is_wanted = false;
    }

    /// Reads the object that a text begins with. Columns without a member are left as they are.
    ///
    /// Returns `false` if the text is not UTF-8, does not begin with a valid object, has two
    /// members for one column, or has a value that cannot be converted. Some columns may have been
    /// set by then.
    #[must_use]
    pub fn read(&self, bytes: &[u8], dialect: &'static Dialect, row: &mut [Value]) -> bool {
        let mut position = 0;
        let mut next = 0;
        if bytes.starts_with(b"{") && plain::is_plain(bytes) {
            while let Some((rest @ [end @ (b',' | b'}'), ..], is_column)) =
                self.read_plain_member(&bytes[position + 1..], dialect, next, row)
            {
                if *end == b'}' {
                    return true;
                }
                (position, next) = (bytes.len() - rest.len(), next + usize::from(is_column));
            }
        }

        let Ok(text) = std::str::from_utf8(bytes) else {
            return false;
        };
        let mut reader = Reader::from_text(text, dialect);
        if !matches!(reader.token(), Ok(Token::Object)) {
            return false;
        }
        if position > 0 {
            reader = reader.at(position);
        }

        self.read_members(text, &mut reader, row, (position > 0).then_some(next))
            .is_some()
    }

    /// Reads a member from [plain] bytes, if it belongs to the column `next` or to none. Returns
    /// the rest, and whether it had a column. The value counts only if a comma or a brace follows.
    #[inline(always)]
    fn read_plain_member<'a>(
        &self,
        bytes: &'a [u8],
        dialect: &Dialect,
        next: usize,
        row: &mut [Value],
    ) -> Option<(&'a [u8], bool)> {
        let bytes = without_blank(bytes);
        let column = self.columns.get(next);
        let value =
            if let Some(length) = column.and_then(|column| column.key.as_ref()?.length_in(bytes)) {
                bytes.get(length..)?
            } else {
                let (name, [b':', value @ ..]) = plain::string(bytes)? else {
                    return None;
                };
                let Some(index) = self.find(name) else {
                    let rest = Skipper::new(dialect, 1).members(value, &self.names)?;
                    return Some((rest, false));
                };
                (index == next).then_some(value)?
            };
        Some((
            column?.read_scalar(without_blank(value), row.get_mut(next)?)?,
            true,
        ))
    }

    /// Columns beyond the end of `row` are only checked. If the reader has passed some members,
    /// `done` says how many of the first columns these were for.
    fn read_members<'a>(
        &self,
        text: &'a str,
        reader: &mut Reader<'a>,
        row: &mut [Value],
        done: Option<usize>,
    ) -> Option<()> {
        let mut first = done.is_none();
        let done = done.unwrap_or(0);
        let mut seen = [0_u64; MAX_COLUMNS / 64];
        let mut next = done;
        loop {
            // Members mostly come in the order of the columns.
            let expected = self
                .columns
                .get(next)
                .and_then(|column| column.key.as_ref());
            let index = if expected.is_some_and(|key| reader.skip_expected_key(key, &mut first)) {
                next
            } else {
                let Some(name) = reader.key(&mut first).ok()? else {
                    return Some(());
                };
                let Some(index) = self.find(name.as_bytes()) else {
                    reader.skip_members(&self.names).ok()?;
                    continue;
                };
                index
            };

            let word = &mut seen[index / 64];
            let bit = 1 << (index % 64);
            if *word & bit != 0 || index < done {
                return None;
            }

            (*word, next) = (*word | bit, index + 1);
            let column = &self.columns[index];
            let mut slot = row.get_mut(index).filter(|_| column.is_wanted);
            if !column.reader.read_plain(reader, slot.as_deref_mut()) {
                let value = column.reader.read(text, reader, slot.is_some())?;
                if let Some(slot) = slot {
                    *slot = value;
                }
            }
        }
    }

    #[inline]
    fn find(&self, name: &[u8]) -> Option<usize> {
        if !self.names.may_contain(name) {
            return None;
        }
        let found = self
            .by_name
            .binary_search_by(|index| self.columns[*index].compare(name));
        found.ok().map(|at| self.by_name[at])
    }
}

/// Writes rows as objects. The names are escaped only once.
#[derive(Debug)]
pub struct RowWriter {
    /// What stands before each value.
    prefixes: Vec<String>,
    /// The length of an object, roughly, without its strings.
    length: usize,
    dialect: &'static Dialect,
}

impl RowWriter {
    /// Returns a writer for columns with these names.
    pub fn new<'a>(names: impl IntoIterator<Item = &'a str>, dialect: &'static Dialect) -> Self {
        const VALUE_LENGTH: usize = 14;
        let prefix = |(index, name): (usize, &str)| {
            let mut prefix = String::from(if index == 0 { "" } else { "," });
            Writer::new(&mut prefix, dialect).key(name);
            prefix
        };
        let prefixes: Vec<String> = names.into_iter().enumerate().map(prefix).collect();
        let length = prefixes
            .iter()
            .map(|prefix| prefix.len() + VALUE_LENGTH)
            .sum::<usize>()
            + 2;
        Self {
            prefixes,
            length,
            dialect,
        }
    }

    /// Appends the object for a row. Returns `false`, with a part appended, at a value that
    /// [`write`](Self::write) leaves to its caller.
    #[must_use]
    pub fn append_scalars(&self, row: &[Value], out: &mut Vec<u8>) -> bool {
        out.push(b'{');
        for (prefix, value) in self.prefixes.iter().zip(row) {
            out.extend_from_slice(prefix.as_bytes());
            match value {
                Value::Int64(number) => {
                    out.extend_from_slice(number.format_into(&mut NumBuffer::new()).as_bytes());
                }
                value if is_for_caller(value) => return false,
                scalar => Writer::new(out, self.dialect).scalar(scalar),
            }
        }
        out.push(b'}');
        true
    }

    /// Returns the object for a row.
    ///
    /// `other` gets arrays, maps, structs and numbers that are narrower than `Int32` and `Float64`,
    /// with the index of their column. It appends them, or returns `false` to end with `None`.
    pub fn write(
        &self,
        row: &[Value],
        other: &mut dyn FnMut(&mut String, usize, &Value) -> bool,
    ) -> Option<String> {
        let length = |value: &Value| {
            if let Value::String(text) = value {
                text.as_utf8().len()
            } else {
                0
            }
        };

        let mut text = String::with_capacity(self.length + row.iter().map(length).sum::<usize>());
        text.push('{');
        for (index, (prefix, value)) in self.prefixes.iter().zip(row).enumerate() {
            text.push_str(prefix);
            match value {
                value if is_for_caller(value) => other(&mut text, index, value).then_some(())?,
                scalar => Writer::new(&mut text, self.dialect).scalar(scalar),
            }
        }

        text.push('}');
        Some(text)
    }
}

fn is_for_caller(value: &Value) -> bool {
    matches!(
        value,
        Value::Array(_)
            | Value::Map(_)
            | Value::Struct(_)
            | Value::Int8(_)
            | Value::Int16(_)
            | Value::Float32(_)
    )
}
