//! Pure: the names in a filter, and their values in a record.
//!
//! `key`, `value`, `headers`, `partition`, `offset` and `timestamp` are the parts of the record.
//! Any other name is a field of the value. Fields are found without regard to case, unless one has
//! exactly the name.
use super::Subject;
use crate::search::{Field, Side};
use ksql_plan::{
    json::Json,
    text::{Expression, SqlType},
};
use schema::data::{Decimal, Value};
use std::cell::OnceCell;

/// Longer numbers are compared as doubles.
const MAX_DECIMAL_DIGITS: usize = 100;

/// A value with its type. NULL has none.
pub(super) type Typed = (Option<SqlType>, Value);

const NULL: Typed = (None, Value::Null);

pub(super) struct Reference {
    /// As SQL prints it.
    pub(super) name: String,
    root: Root,
    path: Vec<Step>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Root {
    Field(Side),
    Headers,
    Partition,
    Offset,
    Timestamp,
    /// The timestamp in milliseconds.
    RowTime,
}

enum Step {
    Name(String),
    /// From 1, or from -1 for the last element.
    Index(i32),
}

impl Reference {
    /// Returns `None` unless the expression is a name with fields and constant subscripts behind
    /// it.
    pub(super) fn of(expression: &Expression) -> Option<Self> {
        let (root, path) = Self::parts(expression)?;
        Some(Self {
            name: expression.to_string().replace('`', ""),
            root,
            path,
        })
    }

    fn parts(expression: &Expression) -> Option<(Root, Vec<Step>)> {
        let (base, step) = match expression {
            Expression::Column {
                source: None, name, ..
            } => {
                let root = match name.as_str() {
                    "KEY" | "ROWKEY" => Root::Field(Side::Key),
                    "VALUE" => Root::Field(Side::Value),
                    "HEADERS" => Root::Headers,
                    "PARTITION" | "ROWPARTITION" => Root::Partition,
                    "OFFSET" | "ROWOFFSET" => Root::Offset,
                    "TIMESTAMP" => Root::Timestamp,
                    "ROWTIME" => Root::RowTime,
                    _ => return Some((Root::Field(Side::Value), vec![Step::Name(name.clone())])),
                };
                return Some((root, Vec::new()));
            }
            Expression::Field { base, name, .. } => (base, Step::Name(name.clone())),
            Expression::Subscript { base, index, .. } => match &**index {
                Expression::String(name) => (base, Step::Name(name.clone())),
                Expression::Integer(index) => (base, Step::Index(*index)),
                _ => return None,
            },
            _ => return None,
        };

        let (root, mut path) = Self::parts(base)?;
        path.push(step);
        Some((root, path))
    }

    pub(super) fn reads(&self, side: Side) -> bool {
        self.root == Root::Field(side)
    }

    pub(super) fn reads_header(&self, header: &[u8]) -> bool {
        matches!((self.root, &self.path[..]), (Root::Headers, [Step::Name(name)]) if header.eq_ignore_ascii_case(name.as_bytes()))
    }

    /// Whether it is in the key, the value or a header.
    pub(super) fn is_content(&self) -> bool {
        matches!(self.root, Root::Field(_) | Root::Headers)
    }

    /// A pattern sees the text among binary bytes. Other expressions see their hexadecimal digits.
    pub(super) fn read(&self, documents: &Documents<'_>, is_pattern: bool) -> Typed {
        let text = |field: &Field<'_>, bytes: Option<&[u8]>| match bytes {
            Some(bytes) if is_pattern && field.format == "binary" => {
                string(&String::from_utf8_lossy(bytes))
            }
            _ => string(&field.text),
        };
        let Subject {
            partition, record, ..
        } = documents.subject;

        match (self.root, &self.path[..]) {
            (Root::Partition, []) => (Some(SqlType::Integer), Value::Int32(*partition)),
            (Root::Offset, []) => (Some(SqlType::Bigint), Value::Int64(record.offset.0)),
            (Root::Timestamp, []) => (Some(SqlType::Timestamp), Value::Timestamp(record.timestamp)),
            (Root::RowTime, []) => (Some(SqlType::Bigint), Value::Int64(record.timestamp)),
            (Root::Headers, [Step::Name(name)]) => {
                let named = record
                    .headers
                    .filter(|it| it.key.eq_ignore_ascii_case(name.as_bytes()));
                let last = named.max_by_key(|header| header.key == name.as_bytes());
                last.and_then(|header| header.value)
                    .map_or(NULL, |value| text(&Field::plain(value), Some(value)))
            }
            (Root::Field(side), path) => match documents.field(side) {
                Some(field) if path.is_empty() && !field.is_json => text(
                    field,
                    if side == Side::Key {
                        record.key
                    } else {
                        record.value
                    },
                ),
                _ => documents
                    .json(side)
                    .and_then(|json| path.iter().try_fold(json, descend))
                    .map_or(NULL, typed),
            },
            _ => NULL,
        }
    }
}

/// The key and the value of a record, each parsed when it is first needed.
pub(super) struct Documents<'a> {
    subject: &'a Subject<'a>,
    parsed: [OnceCell<Option<Json<'a>>>; 2],
}

impl<'a> Documents<'a> {
    pub(super) fn new(subject: &'a Subject<'a>) -> Self {
        Self {
            subject,
            parsed: Default::default(),
        }
    }

    fn field(&self, side: Side) -> Option<&'a Field<'a>> {
        if side == Side::Key {
            self.subject.key
        } else {
            self.subject.value
        }
    }

    fn json(&self, side: Side) -> Option<&Json<'a>> {
        self.parsed[side as usize]
            .get_or_init(|| Json::parse(&self.field(side)?.text).ok())
            .as_ref()
    }
}

fn descend<'j, 'a>(json: &'j Json<'a>, step: &Step) -> Option<&'j Json<'a>> {
    match (json, step) {
        (Json::Object(fields), Step::Name(name)) => json.get(name).or_else(|| {
            fields
                .iter()
                .rev()
                .find(|(known, _)| known.eq_ignore_ascii_case(name))
                .map(|(_, value)| value)
        }),
        (Json::Array(items), Step::Index(index)) => {
            let count = usize::try_from(index.unsigned_abs()).ok()?;
            items.get(if *index > 0 {
                count - 1
            } else {
                items.len().checked_sub(count)?
            })
        }
        _ => None,
    }
}

fn string(text: &str) -> Typed {
    (Some(SqlType::String), Value::from(text))
}

/// An object, and an array whose elements differ in type, is its JSON text.
fn typed(json: &Json<'_>) -> Typed {
    match json {
        Json::Null => NULL,
        Json::Boolean(value) => (Some(SqlType::Boolean), Value::Boolean(*value)),
        Json::Number(digits) => number(digits).unwrap_or(NULL),
        Json::String(text) => string(text),
        Json::Array(items) if items.is_empty() => NULL,
        Json::Array(items) => {
            let (kinds, values): (Vec<_>, Vec<_>) = items.iter().map(typed).unzip();
            let mut kinds = kinds.into_iter().flatten();
            match kinds
                .next()
                .filter(|first| kinds.all(|kind| kind == *first))
            {
                Some(kind) => (Some(SqlType::array(kind)), Value::array(values)),
                None => string(&json.to_string()),
            }
        }
        Json::Object(_) => string(&json.to_string()),
    }
}

fn number(text: &str) -> Option<Typed> {
    if let Ok(integer) = text.parse() {
        return Some((Some(SqlType::Bigint), Value::Int64(integer)));
    }
    let double = text
        .parse::<f64>()
        .ok()
        .filter(|double| double.is_finite())?;
    let is_plain = text.len() <= MAX_DECIMAL_DIGITS && !text.contains(['e', 'E']);
    let Some(decimal) = is_plain.then(|| text.parse::<Decimal>().ok()).flatten() else {
        return Some((Some(SqlType::Double), Value::Float64(double)));
    };

    // Few precisions, so that few programs are compiled.
    let precision = u32::try_from(text.len().next_multiple_of(20)).ok()?;
    Some((
        Some(SqlType::Decimal {
            precision,
            scale: decimal.scale().unsigned_abs(),
        }),
        decimal.into(),
    ))
}

/// Turns text that is a number into that number.
pub(super) fn as_number(typed: Typed) -> Typed {
    typed.1.as_str().and_then(number).unwrap_or(typed)
}

/// Writes `a.b` as ``a->`B` ``. In SQL a dot follows only the name of a source, but people use it
/// for fields, whose names may be reserved words.
pub(super) fn with_arrows(text: &str) -> String {
    let mut written = String::new();
    let mut quote = None;
    let mut word = None;
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        let is_after_name = word.is_some_and(|first: char| !first.is_ascii_digit());
        match (quote, character) {
            (None, '.') if is_after_name => {
                written.push_str("->");
                let name = std::iter::from_fn(|| {
                    characters.next_if(|it| it.is_alphanumeric() || "_@".contains(*it))
                });
                let name = name.collect::<String>().to_ascii_uppercase();
                if !name.is_empty() {
                    written.extend(["`", &name, "`"]);
                    continue;
                }
            }
            _ => written.push(character),
        }

        match (quote, character) {
            (Some(open), _) if open == character => (quote, word) = (None, Some(open)),
            (Some(_), _) => {}
            (None, '\'' | '"' | '`') => quote = Some(character),
            (None, ']') => word = Some(character),
            (None, _) if character.is_alphanumeric() || character == '_' => {
                word = word.or(Some(character));
            }
            (None, _) => word = None,
        }
    }
    written
}
