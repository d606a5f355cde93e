//! Pure: the types of an ORC file, and their schemas in Connect. Every column can be null.

use super::{Result, damaged, invalid, message::Message};
use crate::format::{DECIMAL_PRECISION, Precision};
use schema::data::Schema;
use std::sync::Arc;

const MAX_DEPTH: usize = 100;
pub(super) const MAX_COLUMNS: usize = 20_000;
/// Numbers of the fields of a type.
const KIND: u64 = 1;
const SUBTYPES: u64 = 2;
const FIELD_NAMES: u64 = 3;
const PRECISION: u64 = 5;
const SCALE: u64 = 6;

pub(super) struct Type {
    /// The number of its column. Columns are numbered in pre-order.
    pub(super) id: usize,
    pub(super) kind: Kind,
    pub(super) children: Vec<Type>,
    pub(super) schema: Arc<Schema>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Boolean,
    Byte,
    Short,
    Int,
    Long,
    Float,
    Double,
    String,
    Binary,
    /// What a clock in the writer's zone has shown.
    Timestamp,
    Instant,
    Date,
    Decimal {
        scale: i32,
    },
    List,
    Map,
    Struct,
    Union,
}

impl Type {
    pub(super) fn root(
        messages: &mut dyn Iterator<Item = &[u8]>,
        precision: Precision,
    ) -> Result<Self> {
        Builder {
            messages,
            count: 0,
            precision,
        }
        .next(0)
    }

    /// Whether a value takes anything from a stream. Otherwise no end of a stream limits the number
    /// of values.
    pub(super) fn has_data(&self) -> bool {
        self.kind != Kind::Struct || self.children.iter().any(Self::has_data)
    }
}

struct Builder<'a, 'b> {
    messages: &'a mut dyn Iterator<Item = &'b [u8]>,
    count: usize,
    precision: Precision,
}

impl Builder<'_, '_> {
    fn next(&mut self, depth: usize) -> Result<Type> {
        if depth > MAX_DEPTH || self.count == MAX_COLUMNS {
            return Err(invalid(&format!(
                "has more than {MAX_DEPTH} levels or {MAX_COLUMNS} columns"
            )));
        }

        let message = Message::parse(
            self.messages
                .next()
                .ok_or_else(|| damaged("a type is missing"))?,
        )?;
        let id = self.count;
        let mut children = Vec::new();
        self.count += 1;

        for child in message.numbers(SUBTYPES) {
            if child != self.count as u64 {
                return Err(damaged("its types are no tree"));
            }
            children.push(self.next(depth + 1)?);
        }

        let (kind, schema) = self.describe(message, &children)?;
        Ok(Type {
            id,
            kind,
            children,
            schema: schema
                .with_optional(depth > 0 || kind != Kind::Struct)
                .into(),
        })
    }

    fn describe(&self, message: Message<'_>, children: &[Type]) -> Result<(Kind, Schema)> {
        Ok(match (message.number(KIND), children) {
            (0, []) => (Kind::Boolean, Schema::boolean()),
            (1, []) => (Kind::Byte, Schema::int8()),
            (2, []) => (Kind::Short, Schema::int16()),
            (3, []) => (Kind::Int, Schema::int32()),
            (4, []) => (Kind::Long, Schema::int64()),
            (5, []) => (Kind::Float, Schema::float32()),
            (6, []) => (Kind::Double, Schema::float64()),
            // STRING, VARCHAR and CHAR.
            (7 | 16 | 17, []) => (Kind::String, Schema::string()),
            // BINARY, GEOMETRY and GEOGRAPHY.
            (8 | 19 | 20, []) => (Kind::Binary, Schema::bytes()),
            (9, []) => (Kind::Timestamp, self.precision.schema()),
            (10, [items]) => (Kind::List, Schema::array(items.schema.clone())),
            (11, [keys, values]) => {
                // Avro has maps only for keys that are not optional.
                (
                    Kind::Map,
                    Schema::map(
                        Schema::clone(&keys.schema).with_optional(false),
                        values.schema.clone(),
                    ),
                )
            }
            (12, _) => {
                let mut names = message
                    .parts(FIELD_NAMES)
                    .map(|name| String::from_utf8_lossy(name).into_owned());
                (Kind::Struct, structure(&mut names, children)?)
            }
            (13, _) => (
                Kind::Union,
                structure(&mut (1..).map(|number| format!("field{number}")), children)?,
            ),
            (14, []) => {
                let (digits, scale) = match (message.number(PRECISION), message.number(SCALE)) {
                    // Hive 0.11 declared neither.
                    (0, _) => (38, 18),
                    (digits @ ..=38, scale @ ..=38) => (digits, scale as i32),
                    _ => return Err(damaged("a decimal has more than 38 digits")),
                };
                (
                    Kind::Decimal { scale },
                    Schema::decimal(scale).with_parameter(DECIMAL_PRECISION, digits.to_string()),
                )
            }
            (15, []) => (Kind::Date, Schema::date()),
            (18, []) => (Kind::Instant, self.precision.schema()),
            (kind, _) => return Err(invalid(&format!("has a column of the unknown type {kind}"))),
        })
    }
}

fn structure(names: &mut dyn Iterator<Item = String>, children: &[Type]) -> Result<Schema> {
    let mut builder = Schema::structure();
    for child in children {
        builder = builder.field(
            names.next().ok_or_else(|| damaged("a field has no name"))?,
            child.schema.clone(),
        );
    }
    builder.build().map_err(|error| damaged(&error.to_string()))
}
