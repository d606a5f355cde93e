//! A `.proto` file as it was written, without its comments. Names of types are not resolved yet.
//!
//! Texts and descriptors both become a [`Source`], and the printer makes a text of it again.
use crate::ParseError;
use std::sync::Arc;

/// The highest number of a field, which `max` stands for in a range.
pub(super) const MAX_NUMBER: i32 = 536_870_911;
/// Maximum nesting of messages, of the values of options, and of the messages in a record.
pub(super) const MAX_DEPTH: usize = 100;

/// Line and column, from 1. A descriptor has none.
pub(super) type Position = Option<(u32, u32)>;

pub(super) fn error(position: Position, message: impl Into<String>) -> ParseError {
    ParseError {
        message: message.into(),
        line_and_column: position,
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Syntax {
    Proto2,
    Proto3,
}

impl Syntax {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Proto2 => "proto2",
            Self::Proto3 => "proto3",
        }
    }

    pub(super) fn named(name: &str) -> Option<Self> {
        [Self::Proto2, Self::Proto3]
            .into_iter()
            .find(|syntax| syntax.name() == name)
    }
}

#[derive(Debug, Default)]
pub(super) struct Source {
    pub(super) syntax: Option<Syntax>,
    /// Empty if there is none.
    pub(super) package: String,
    pub(super) imports: Vec<String>,
    pub(super) public_imports: Vec<String>,
    pub(super) options: Vec<ProtoOption>,
    pub(super) definitions: Definitions,
    pub(super) services: Vec<Service>,
}

/// What a file or a message can define.
#[derive(Debug, Default)]
pub(super) struct Definitions {
    pub(super) messages: Vec<Arc<Message>>,
    pub(super) enums: Vec<Arc<Enum>>,
    pub(super) extends: Vec<Extend>,
}

#[derive(Debug, Default)]
pub(super) struct Message {
    pub(super) name: String,
    pub(super) position: Position,
    /// One list for each `reserved` statement.
    pub(super) reserved: Vec<Vec<Reserved>>,
    pub(super) options: Vec<ProtoOption>,
    /// Without those of `oneofs`.
    pub(super) fields: Vec<Arc<Field>>,
    pub(super) oneofs: Vec<Oneof>,
    pub(super) groups: Vec<Group>,
    pub(super) extensions: Vec<Extensions>,
    pub(super) definitions: Definitions,
}

impl Message {
    /// Whether this is the entry type of a map, as descriptors spell it out.
    pub(super) fn is_map_entry(&self) -> bool {
        flag(&self.options, "map_entry") == Some(true)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Label {
    Optional = 1,
    Required = 2,
    Repeated = 3,
}

impl Label {
    pub(super) const ALL: [Self; 3] = [Self::Optional, Self::Required, Self::Repeated];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Optional => "optional",
            Self::Required => "required",
            Self::Repeated => "repeated",
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Field {
    pub(super) name: String,
    pub(super) position: Position,
    pub(super) label: Option<Label>,
    /// The type of the keys, if the field was written as `map<KEY, TYPE>`.
    pub(super) key_type: Option<String>,
    pub(super) type_name: String,
    pub(super) number: i32,
    pub(super) default: Option<Constant>,
    pub(super) json_name: Option<String>,
    pub(super) options: Vec<ProtoOption>,
}

#[derive(Debug, Default)]
pub(super) struct Oneof {
    pub(super) name: String,
    pub(super) options: Vec<ProtoOption>,
    pub(super) fields: Vec<Arc<Field>>,
    pub(super) groups: Vec<Group>,
}

/// A group of proto2. It is printed, but it is no part of the message's type, as in Confluent's
/// registry.
#[derive(Debug)]
pub(super) struct Group {
    pub(super) label: Option<Label>,
    pub(super) name: String,
    pub(super) number: i32,
    pub(super) fields: Vec<Arc<Field>>,
}

/// The order is that of the normalised form.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reserved {
    /// The first number, and the last one if it was written as a range.
    Numbers(i32, Option<i32>),
    Name(String),
}

#[derive(Debug)]
pub(super) struct Extensions {
    pub(super) ranges: Vec<Reserved>,
    pub(super) options: Vec<ProtoOption>,
}

#[derive(Debug)]
pub(super) struct Extend {
    pub(super) message: String,
    pub(super) position: Position,
    pub(super) fields: Vec<Arc<Field>>,
}

#[derive(Debug, Default)]
pub(super) struct Enum {
    pub(super) name: String,
    pub(super) position: Position,
    pub(super) reserved: Vec<Vec<Reserved>>,
    pub(super) options: Vec<ProtoOption>,
    pub(super) values: Vec<EnumValue>,
}

#[derive(Debug)]
pub(super) struct EnumValue {
    pub(super) name: String,
    pub(super) number: i32,
    pub(super) options: Vec<ProtoOption>,
}

#[derive(Debug, Default)]
pub(super) struct Service {
    pub(super) name: String,
    pub(super) options: Vec<ProtoOption>,
    pub(super) methods: Vec<Method>,
}

#[derive(Debug)]
pub(super) struct Method {
    pub(super) name: String,
    pub(super) position: Position,
    pub(super) request: MethodType,
    pub(super) response: MethodType,
    pub(super) options: Vec<ProtoOption>,
}

#[derive(Debug)]
pub(super) struct MethodType {
    pub(super) name: String,
    pub(super) is_stream: bool,
}

/// An option, such as `(confluent.field_meta).doc = "text"`.
#[derive(Clone, Debug)]
pub(super) struct ProtoOption {
    pub(super) name: String,
    /// Whether the name is in parentheses.
    pub(super) is_custom: bool,
    /// The fields behind the name. Extensions keep their parentheses.
    pub(super) path: Vec<String>,
    pub(super) value: Constant,
}

impl ProtoOption {
    pub(super) fn new(name: &str, is_custom: bool, value: Constant) -> Self {
        Self {
            name: name.to_owned(),
            is_custom,
            path: Vec::new(),
            value,
        }
    }

    /// Returns the value with the path moved into it: `a.b = 1` becomes `a = { b: 1 }`.
    pub(super) fn nested_value(&self) -> Constant {
        let wrap = |value, field: &String| {
            Constant::Message(vec![(field.replace('(', "[").replace(')', "]"), value)])
        };
        self.path.iter().rev().fold(self.value.clone(), wrap)
    }
}

/// Returns the value of a standard option that is `true` or `false`.
pub(super) fn flag(options: &[ProtoOption], name: &str) -> Option<bool> {
    options
        .iter()
        .rev()
        .find(|option| !option.is_custom && option.name == name)?
        .value
        .text()?
        .parse()
        .ok()
}

/// The value of an option.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Constant {
    String(String),
    /// A number, a boolean or a value of an enum, as it was written.
    Word(String),
    Message(Vec<(String, Constant)>),
    List(Vec<Constant>),
}

impl Constant {
    pub(super) fn text(&self) -> Option<&str> {
        match self {
            Self::String(text) | Self::Word(text) => Some(text),
            _ => None,
        }
    }

    /// Returns the items of a list, or else the value itself.
    pub(super) fn items(&self) -> &[Self] {
        match self {
            Self::List(items) => items,
            single => std::slice::from_ref(single),
        }
    }

    pub(super) fn into_items(self) -> Vec<Self> {
        match self {
            Self::List(items) => items,
            single => vec![single],
        }
    }

    pub(super) fn field(&self, name: &str) -> Option<&Self> {
        let Self::Message(fields) = self else {
            return None;
        };
        fields
            .iter()
            .find(|(known, _)| known == name)
            .map(|(_, value)| value)
    }
}

/// Reads a decimal, octal or hexadecimal integer.
pub(super) fn integer(word: &str) -> Option<i128> {
    let (sign, digits) = word
        .strip_prefix('-')
        .map_or((1, word), |digits| (-1, digits));
    let magnitude = match digits
        .strip_prefix("0x")
        .or_else(|| digits.strip_prefix("0X"))
    {
        Some(digits) => u64::from_str_radix(digits, 16),
        None => u64::from_str_radix(digits, if digits.starts_with('0') { 8 } else { 10 }),
    };
    magnitude.ok().map(|magnitude| sign * i128::from(magnitude))
}

pub(super) fn is_identifier(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_')
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// Whether this is a name with optional packages, and perhaps a point in front.
pub(super) fn is_type_name(name: &str) -> bool {
    name.strip_prefix('.')
        .unwrap_or(name)
        .split('.')
        .all(is_identifier)
}

/// Returns the full name of something in a package or a message.
pub(super) fn qualified(scope: &str, name: &str) -> String {
    if scope.is_empty() {
        name.to_owned()
    } else {
        format!("{scope}.{name}")
    }
}

/// Returns `orderId` or `OrderId` for `order_id`.
pub(super) fn camel_case(name: &str, mut is_upper: bool) -> String {
    let mut camel = String::with_capacity(name.len());
    for character in name.chars() {
        if character != '_' {
            camel.push(if is_upper {
                character.to_ascii_uppercase()
            } else {
                character
            });
        }
        is_upper = character == '_';
    }
    camel
}

/// Returns `order_id` for `orderId` or `OrderId`.
pub(super) fn snake_case(name: &str) -> String {
    let mut snake = String::with_capacity(name.len());
    for character in name.chars() {
        if character.is_ascii_uppercase() && !snake.is_empty() {
            snake.push('_');
        }
        snake.push(character.to_ascii_lowercase());
    }
    snake
}
