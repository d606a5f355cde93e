//! Pure: whether a JSONPath finds something in a value. The syntax and the comparisons are those of
//! Jayway's library.
//!
//! Inside a condition, a missing field is unequal to everything. Only a path that breaks off before
//! it can branch is reported as missing.
//!
//! Not here: slices, unions, and functions other than `length()`. They are syntax errors.

mod operator;
mod parse;

use crate::{Error, Result};
use java::regex::AnchoredPattern;
use operator::Operator;
use schema::data::{Kind, Value, View};
use std::borrow::Cow;

/// Stands for a missing field in a comparison. It has no order, no length and no text.
const UNDEFINED: Value = Value::Float64(f64::NAN);

pub(super) struct JsonPath(Vec<Segment>);

enum Segment {
    Child(Selector),
    Wildcard,
    Descendants,
    Filter(Condition),
}

enum Selector {
    Name(String),
    /// A negative one counts from the end.
    Index(isize),
}

enum Condition {
    Any(Vec<Condition>),
    All(Vec<Condition>),
    Not(Box<Condition>),
    Exists(Operand),
    Comparison(Operand, Operator, Operand),
    Pattern(Operand, Box<AnchoredPattern>),
}

enum Operand {
    Literal(Value),
    Field {
        is_from_root: bool,
        selectors: Vec<Selector>,
    },
    Length(Box<Operand>),
}

impl JsonPath {
    pub(super) fn parse(text: &str) -> Result<Self> {
        parse::path(text).map(Self)
    }

    /// `None` if the path leads to a missing field or to null before it can branch.
    pub(super) fn matches(&self, root: View<'_>) -> Result<Option<bool>> {
        let mut node = root;
        let mut path = &self.0[..];
        while let [Segment::Child(selector), rest @ ..] = path {
            let Some(child) = selector.select(node) else {
                return Ok(None);
            };
            (node, path) = (child, rest);
        }
        if node.value.is_null() {
            Ok(None)
        } else {
            finds(path, node, root).map(Some)
        }
    }
}

fn finds<'a>(path: &[Segment], node: View<'a>, root: View<'a>) -> Result<bool> {
    let Some((segment, rest)) = path.split_first() else {
        return Ok(true);
    };
    match segment {
        Segment::Child(selector) => selector
            .select(node)
            .map_or(Ok(false), |child| finds(rest, child, root)),
        Segment::Wildcard => any(&mut children(node)
            .into_iter()
            .map(|child| finds(rest, child, root))),
        Segment::Descendants => {
            let mut open = vec![node];
            while let Some(node) = open.pop() {
                let inner = children(node);
                if !inner.is_empty() && finds(rest, node, root)? {
                    return Ok(true);
                }
                open.extend(inner);
            }
            Ok(false)
        }
        Segment::Filter(condition) => {
            let test = |candidate: View<'a>| -> Result<bool> {
                Ok(condition.holds(candidate, root)? && finds(rest, candidate, root)?)
            };
            match node.value {
                Value::Array(_) => any(&mut children(node).into_iter().map(test)),
                _ => test(node),
            }
        }
    }
}

fn any(parts: &mut dyn Iterator<Item = Result<bool>>) -> Result<bool> {
    for part in parts {
        if part? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn children(node: View<'_>) -> Vec<View<'_>> {
    match node.value {
        Value::Array(items) => items.iter().map(|value| element(node, value)).collect(),
        Value::Map(entries) => entries
            .iter()
            .map(|(_, value)| element(node, value))
            .collect(),
        _ => node.fields().map(|(_, field)| field).collect(),
    }
}

/// Gives a value of an array or a map its schema.
fn element<'a>(parent: View<'a>, value: &'a Value) -> View<'a> {
    match parent.schema.map(|schema| schema.kind()) {
        Some(Kind::Array(schema) | Kind::Map(_, schema)) => View {
            schema: Some(schema),
            value,
        },
        _ => View {
            schema: None,
            value,
        },
    }
}

impl Selector {
    fn select<'a>(&self, node: View<'a>) -> Option<View<'a>> {
        match self {
            Self::Name(name) => node.get(name),
            Self::Index(index) => {
                let items = node.value.as_array()?;
                let start = if *index < 0 { items.len() } else { 0 };
                Some(element(node, items.get(start.checked_add_signed(*index)?)?))
            }
        }
    }
}

impl Condition {
    fn holds<'a>(&'a self, node: View<'a>, root: View<'a>) -> Result<bool> {
        let value =
            |operand: &'a Operand| operand.value(node, root).unwrap_or(Cow::Owned(UNDEFINED));
        Ok(match self {
            Self::Any(parts) => any(&mut parts.iter().map(|part| part.holds(node, root)))?,
            Self::All(parts) => !any(&mut parts
                .iter()
                .map(|part| part.holds(node, root).map(|holds| !holds)))?,
            Self::Not(inner) => !inner.holds(node, root)?,
            Self::Exists(field) => field.value(node, root).is_some(),
            Self::Comparison(left, operator, right) => operator(&value(left), &value(right)),
            Self::Pattern(operand, pattern) => {
                let value = value(operand);
                let failed = |error| {
                    Error::new(format!(
                        "cannot match the pattern `{}`: {error}",
                        pattern.as_str()
                    ))
                };
                let matches =
                    |value: &Value| pattern.matches(&operator::text(value)).map_err(failed);
                any(&mut value
                    .as_array()
                    .unwrap_or(std::slice::from_ref(&*value))
                    .iter()
                    .map(matches))?
            }
        })
    }
}

impl Operand {
    fn value<'a>(&'a self, node: View<'a>, root: View<'a>) -> Option<Cow<'a, Value>> {
        match self {
            Self::Literal(value) => Some(Cow::Borrowed(value)),
            Self::Field {
                is_from_root,
                selectors,
            } => {
                let start = if *is_from_root { root } else { node };
                Some(Cow::Borrowed(
                    selectors
                        .iter()
                        .try_fold(start, |node, selector| selector.select(node))?
                        .value,
                ))
            }
            Self::Length(inner) => inner
                .value(node, root)
                .map(|value| Cow::Owned(operator::length(&value).into())),
        }
    }
}
