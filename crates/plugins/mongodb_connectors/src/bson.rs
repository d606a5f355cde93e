//! Pure: BSON values, with their binary form and their forms in JSON. Every type keeps its bits,
//! also the deprecated ones.

mod binary;
pub(super) mod decimal;
pub(super) mod read_json;
#[cfg(test)]
mod tests;
pub(super) mod write_json;

use connect_api::{Error, Result};
use schema::data::Text;

/// The deepest nesting that MongoDB sends or accepts.
const MAX_DEPTH: usize = 200;
pub(super) const UUID_SUBTYPE: u8 = 4;

#[derive(Clone, PartialEq)]
pub(super) enum Bson {
    Double(f64),
    String(Text),
    Document(Document),
    Array(Vec<Bson>),
    /// The subtype and the bytes.
    Binary(u8, Box<[u8]>),
    Undefined,
    ObjectId([u8; 12]),
    Boolean(bool),
    /// Milliseconds since 1970.
    Date(i64),
    Null,
    /// The pattern and the options.
    Regex(Box<[Text; 2]>),
    DbPointer(Box<(Text, [u8; 12])>),
    Code(Text),
    Symbol(Text),
    CodeWithScope(Box<(Text, Document)>),
    Int32(i32),
    /// Seconds in the upper half, and a counter in the lower.
    Timestamp(u64),
    Int64(i64),
    Decimal([u8; 16]),
    MinKey,
    MaxKey,
}

/// Fields in their order.
#[derive(Clone, Default, PartialEq)]
pub(super) struct Document(pub(super) Vec<(Text, Bson)>);

impl Bson {
    pub(super) fn as_str(&self) -> Option<&str> {
        if let Self::String(text) = self {
            Some(text.as_str())
        } else {
            None
        }
    }

    pub(super) fn as_document(&self) -> Option<&Document> {
        if let Self::Document(document) = self {
            Some(document)
        } else {
            None
        }
    }

    /// Returns a whole number of any binary type.
    pub(super) fn as_i64(&self) -> Option<i64> {
        match *self {
            Self::Int32(number) => Some(number.into()),
            Self::Int64(number) => Some(number),
            Self::Double(number) if number.fract() == 0.0 && number.abs() < i64::MAX as f64 => {
                Some(number as i64)
            }
            _ => None,
        }
    }

    /// Visits this document, or the documents in this array.
    pub(super) fn for_each_document(&mut self, visit: &mut dyn FnMut(&mut Document)) {
        match self {
            Self::Document(document) => visit(document),
            Self::Array(items) => items
                .iter_mut()
                .for_each(|item| item.for_each_document(visit)),
            _ => {}
        }
    }
}

impl Document {
    pub(super) fn of(name: &str, value: impl Into<Bson>) -> Self {
        Self::default().with(name, value)
    }

    pub(super) fn with(mut self, name: &str, value: impl Into<Bson>) -> Self {
        self.set(name, value.into());
        self
    }

    /// Replaces a field in its place, or appends it.
    pub(super) fn set(&mut self, name: &str, value: Bson) {
        match self.position(name) {
            Some(index) => self.0[index].1 = value,
            None => self.0.push((name.into(), value)),
        }
    }

    pub(super) fn remove(&mut self, name: &str) -> Option<Bson> {
        self.position(name).map(|index| self.0.remove(index).1)
    }

    pub(super) fn take_document(&mut self, name: &str) -> Option<Self> {
        if let Bson::Document(document) = self.remove(name)? {
            Some(document)
        } else {
            None
        }
    }

    pub(super) fn get(&self, name: &str) -> Option<&Bson> {
        self.position(name).map(|index| &self.0[index].1)
    }

    /// Follows a path with dots. A field whose name is the whole path wins.
    pub(super) fn find(&self, path: &str) -> Option<&Bson> {
        self.get(path).or_else(|| {
            let (first, rest) = path.split_once('.')?;
            self.get(first)?.as_document()?.find(rest)
        })
    }

    pub(super) fn text(&self, path: &str) -> Option<&str> {
        self.find(path)?.as_str()
    }

    pub(super) fn int(&self, path: &str) -> Option<i64> {
        self.find(path)?.as_i64()
    }

    pub(super) fn document(&self, path: &str) -> Option<&Self> {
        self.find(path)?.as_document()
    }

    pub(super) fn timestamp(&self, path: &str) -> Option<u64> {
        if let Bson::Timestamp(time) = self.find(path)? {
            Some(*time)
        } else {
            None
        }
    }

    pub(super) fn is_true(&self, path: &str) -> bool {
        matches!(self.find(path), Some(Bson::Boolean(true)))
    }

    /// Returns the items of an array. Anything else has none.
    pub(super) fn items(&self, path: &str) -> &[Bson] {
        if let Some(Bson::Array(items)) = self.find(path) {
            items
        } else {
            &[]
        }
    }

    fn position(&self, name: &str) -> Option<usize> {
        self.0
            .iter()
            .position(|(field, _)| field.as_utf8() == name.as_bytes())
    }
}

macro_rules! from {
    ($($variant:ident: $type:ty),+) => {
        $(impl From<$type> for Bson {
            fn from(value: $type) -> Self {
                Self::$variant(value.into())
            }
        })+
    };
}

from!(String: &str, String: String, Document: Document, Array: Vec<Bson>, Boolean: bool, Int32: i32, Int64: i64);

fn check_depth(depth: usize) -> Result<()> {
    if depth > MAX_DEPTH {
        Err(Error::new(format!(
            "the document has more than {MAX_DEPTH} levels"
        )))
    } else {
        Ok(())
    }
}
