//! Pure: what a registered schema expects of a value, in the same terms for all three formats.
use query::Type;
use schema::registry::Format;
use std::ops::{Index, RangeInclusive};

/// The types of one schema. They refer to each other by index, so they may contain themselves.
#[derive(Debug)]
pub(super) struct Shapes {
    pub format: Format,
    pub root: ShapeId,
    all: Vec<Shape>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct ShapeId(usize);

#[derive(Debug)]
pub(super) enum Shape {
    /// Only the format's own encoder looks at such a value.
    Any,
    /// The same for a value that a source infers as text with JSON in it. Such text cannot be told
    /// from a string, so no column of text may fill it.
    Document,
    /// A record of Avro inside itself. A source has it as a string with JSON in it.
    Recursive(ShapeId),
    Null,
    Scalar(Scalar),
    Array(ShapeId),
    Map(ShapeId),
    Record(Vec<Field>),
    Union(Vec<Branch>),
}

#[derive(Debug)]
pub(super) enum Scalar {
    Boolean,
    Integer(RangeInclusive<i128>),
    Float,
    Double,
    /// Any number of digits, as in JSON.
    Number,
    /// `None` stands for the digits that each value has.
    Decimal(Option<Digits>),
    Text,
    Enum(Vec<String>),
    /// An enum of Protobuf. A reader gives the number of a value whose name it does not know.
    OpenEnum,
    Bytes,
    Date,
    /// These two count in units of so many nanoseconds.
    Time(i128),
    Timestamp(i128),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Digits {
    pub precision: Option<usize>,
    pub scale: i32,
}

#[derive(Debug)]
pub(super) struct Field {
    pub name: String,
    pub shape: ShapeId,
    /// Whether a record needs a value for it, because it has no default and cannot be null.
    pub is_required: bool,
    /// Whether a null is written by leaving the field out.
    pub omits_null: bool,
}

#[derive(Debug)]
pub(super) struct Branch {
    /// The full name of its type. Only Avro needs one.
    pub name: String,
    pub shape: ShapeId,
}

impl Shapes {
    pub(super) fn new(format: Format) -> Self {
        Self {
            format,
            root: ShapeId(0),
            all: Vec::new(),
        }
    }

    pub(super) fn add(&mut self, shape: Shape) -> ShapeId {
        self.all.push(shape);
        ShapeId(self.all.len() - 1)
    }

    pub(super) fn replace(&mut self, id: ShapeId, shape: Shape) {
        self.all[id.0] = shape;
    }

    /// Returns the position of the field with this name, or else of the only one that differs in
    /// case. Protobuf's JSON also has `zipCode` for `zip_code`.
    pub(super) fn find_field(&self, fields: &[Field], name: &str) -> Option<usize> {
        let only = |is_alike: &dyn Fn(&str) -> bool| {
            let mut found = (0..fields.len()).filter(|it| is_alike(&fields[*it].name));
            found.next().filter(|_| found.next().is_none())
        };
        let letters = |text: &str| text.replace('_', "").to_lowercase();

        let exact = fields.iter().position(|it| it.name == name);
        exact
            .or_else(|| only(&|it| it.eq_ignore_ascii_case(name)))
            .or_else(|| {
                let wanted = (self.format == Format::Protobuf).then(|| letters(name))?;
                only(&|it| letters(it) == wanted)
            })
    }

    /// Whether some values of a column fit. The others become rejected rows.
    pub(super) fn may_hold(&self, id: ShapeId, kind: Type) -> bool {
        let is_number =
            kind.is_integer() || matches!(kind, Type::Numeric | Type::Float4 | Type::Float8);
        // The dates and times of Avro and of Connect's JSON are numbers too.
        let is_count = kind.is_integer() && self.format != Format::Protobuf;

        match &self[id] {
            _ if matches!(kind, Type::Json | Type::Jsonb) => true,
            Shape::Any | Shape::Document => true,
            // A source infers text for both.
            Shape::Null | Shape::Recursive(_) => kind.is_string(),
            Shape::Map(_) | Shape::Record(_) => false,
            Shape::Array(items) => kind.element().is_some_and(|it| self.may_hold(*items, it)),
            Shape::Union(branches) => branches
                .iter()
                .any(|it| it.name != "null" && self.may_hold(it.shape, kind)),
            Shape::Scalar(scalar) => match scalar {
                Scalar::Boolean => kind == Type::Bool,
                Scalar::Integer(_)
                | Scalar::Float
                | Scalar::Double
                | Scalar::Number
                | Scalar::Decimal(_) => is_number,
                Scalar::Text => {
                    !(is_number || kind.is_array() || matches!(kind, Type::Bool | Type::Bytea))
                }
                Scalar::Enum(_) => kind.is_string(),
                Scalar::OpenEnum => is_number || kind.is_string(),
                Scalar::Bytes => kind == Type::Bytea,
                Scalar::Date => is_count || kind == Type::Date,
                Scalar::Time(_) => is_count || kind == Type::Time,
                Scalar::Timestamp(_) => {
                    is_count || matches!(kind, Type::Timestamp | Type::TimestampTz)
                }
            },
        }
    }

    /// Whether it is a [`Shape::Document`], or an array of them.
    pub(super) fn has_documents(&self, id: ShapeId) -> bool {
        match &self[id] {
            Shape::Array(items) => self.has_documents(*items),
            shape => matches!(shape, Shape::Document),
        }
    }

    /// Names a type for a message.
    pub(super) fn describe(&self, id: ShapeId) -> String {
        match &self[id] {
            Shape::Any => "any value".to_owned(),
            Shape::Document => "a JSON value".to_owned(),
            Shape::Null => "null".to_owned(),
            Shape::Scalar(scalar) => scalar.describe(),
            Shape::Array(items) => format!("an array with {} in it", self.describe(*items)),
            Shape::Map(_) => "a map".to_owned(),
            Shape::Record(_) | Shape::Recursive(_) => "a record".to_owned(),
            Shape::Union(branches) => {
                Vec::from_iter(branches.iter().map(|it| self.describe(it.shape))).join(" or ")
            }
        }
    }
}

impl Index<ShapeId> for Shapes {
    type Output = Shape;

    fn index(&self, id: ShapeId) -> &Shape {
        &self.all[id.0]
    }
}

impl Scalar {
    pub(super) const INT: Self = Self::Integer(i32::MIN as i128..=i32::MAX as i128);
    pub(super) const LONG: Self = Self::Integer(i64::MIN as i128..=i64::MAX as i128);

    fn describe(&self) -> String {
        const MAX_SYMBOLS: usize = 20;
        let unit = |nanos: i128| match nanos {
            1 => "nanoseconds",
            1000 => "microseconds",
            _ => "milliseconds",
        };

        match self {
            Self::Boolean => "a boolean".to_owned(),
            Self::Integer(range) if *range.end() == i32::MAX.into() => {
                "an integer of 32 bits".to_owned()
            }
            Self::Integer(_) => "an integer".to_owned(),
            Self::Float => "a float of 32 bits".to_owned(),
            Self::Double => "a float of 64 bits".to_owned(),
            Self::Number => "a number".to_owned(),
            Self::Decimal(Some(Digits {
                precision: Some(precision),
                scale,
            })) => format!("a decimal({precision}, {scale})"),
            Self::Decimal(Some(Digits { scale, .. })) => format!("a decimal with {scale} places"),
            Self::Decimal(None) => "a decimal".to_owned(),
            Self::Text => "a string".to_owned(),
            Self::Enum(symbols) => {
                format!(
                    "one of {}",
                    symbols[..symbols.len().min(MAX_SYMBOLS)].join(", ")
                )
            }
            Self::OpenEnum => "an enum".to_owned(),
            Self::Bytes => "bytes".to_owned(),
            Self::Date => "a date".to_owned(),
            Self::Time(nanos) => format!("a time in {}", unit(*nanos)),
            Self::Timestamp(nanos) => format!("a timestamp in {}", unit(*nanos)),
        }
    }
}
