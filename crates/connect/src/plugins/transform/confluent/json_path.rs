//! Pure: whether a JSONPath finds something in a value. The syntax and the comparisons are those of Jayway's library.
//!
//! A comparison with a missing field is unknown, as one with null is in SQL. So the caller can tell it from a mismatch.
//!
//! Not here: slices, unions, and functions other than `length()`. They are syntax errors.

mod operator;
mod parse;

use crate::{Error, Result};
use java::regex::AnchoredPattern;
use operator::Operator;
use schema::data::{Kind, Value, View};
use std::borrow::Cow;

/// `None` if the result depends on a missing field.
type Truth = Option<bool>;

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
    Field { is_from_root: bool, selectors: Vec<Selector> },
    Length(Box<Operand>),
}

impl JsonPath {
    pub(super) fn parse(text: &str) -> Result<Self> {
        parse::path(text).map(Self)
    }

    pub(super) fn matches(&self, root: View<'_>) -> Result<Truth> {
        finds(&self.0, root, root)
    }
}

fn finds<'a>(path: &[Segment], node: View<'a>, root: View<'a>) -> Result<Truth> {
    if node.value.is_null() {
        return Ok(None);
    }
    let Some((segment, rest)) = path.split_first() else { return Ok(Some(true)) };
    match segment {
        Segment::Child(selector) => selector.select(node).map_or(Ok(None), |child| finds(rest, child, root)),
        Segment::Wildcard => {
            combine(true, &mut children(node).into_iter().map(|child| finds(rest, child, root)))
        }
        Segment::Descendants => {
            let mut open = vec![node];
            while let Some(node) = open.pop() {
                if finds(rest, node, root)? == Some(true) {
                    return Ok(Some(true));
                }
                open.extend(children(node));
            }
            Ok(Some(false))
        }
        Segment::Filter(condition) => {
            let test = |candidate: View<'a>| match condition.holds(candidate, root)? {
                Some(true) if !rest.is_empty() => finds(rest, candidate, root),
                truth => Ok(truth),
            };
            match node.value {
                Value::Array(_) => combine(true, &mut children(node).into_iter().map(test)),
                _ => test(node),
            }
        }
    }
}

/// Computes OR if `decisive` is true, and AND otherwise.
fn combine(decisive: bool, parts: &mut dyn Iterator<Item = Result<Truth>>) -> Result<Truth> {
    let mut result = Some(!decisive);
    for part in parts {
        match part? {
            Some(truth) if truth == decisive => return Ok(Some(decisive)),
            Some(_) => {}
            None => result = None,
        }
    }
    Ok(result)
}

fn children(node: View<'_>) -> Vec<View<'_>> {
    match node.value {
        Value::Array(items) => items.iter().map(|value| element(node, value)).collect(),
        Value::Map(entries) => entries.iter().map(|(_, value)| element(node, value)).collect(),
        _ => node.fields().map(|(_, field)| field.or_default()).collect(),
    }
}

/// Gives a value of an array or a map its schema.
fn element<'a>(parent: View<'a>, value: &'a Value) -> View<'a> {
    match parent.schema.map(|schema| schema.kind()) {
        Some(Kind::Array(schema) | Kind::Map(_, schema)) => View { schema: Some(schema), value },
        _ => View { schema: None, value },
    }
}

impl Selector {
    fn select<'a>(&self, node: View<'a>) -> Option<View<'a>> {
        match self {
            Self::Name(name) => node.get(name).map(View::or_default),
            Self::Index(index) => {
                let items = node.value.as_array()?;
                let start = if *index < 0 { items.len() } else { 0 };
                Some(element(node, items.get(start.checked_add_signed(*index)?)?))
            }
        }
    }
}

impl Condition {
    fn holds<'a>(&'a self, node: View<'a>, root: View<'a>) -> Result<Truth> {
        Ok(match self {
            Self::Any(parts) => combine(true, &mut parts.iter().map(|part| part.holds(node, root)))?,
            Self::All(parts) => combine(false, &mut parts.iter().map(|part| part.holds(node, root)))?,
            Self::Not(inner) => inner.holds(node, root)?.map(|truth| !truth),
            Self::Exists(field) => Some(field.value(node, root).is_some()),
            Self::Comparison(left, operator, right) => left
                .value(node, root)
                .zip(right.value(node, root))
                .map(|(left, right)| operator(&left, &right)),
            Self::Pattern(operand, pattern) => {
                let Some(value) = operand.value(node, root) else { return Ok(None) };
                let failed =
                    |error| Error::new(format!("cannot match the pattern `{}`: {error}", pattern.as_str()));
                let matches =
                    |value: &Value| pattern.matches(&operator::text(value)).map(Some).map_err(failed);
                combine(
                    true,
                    &mut value.as_array().unwrap_or(std::slice::from_ref(&*value)).iter().map(matches),
                )?
            }
        })
    }
}

impl Operand {
    fn value<'a>(&'a self, node: View<'a>, root: View<'a>) -> Option<Cow<'a, Value>> {
        match self {
            Self::Literal(value) => Some(Cow::Borrowed(value)),
            Self::Field { is_from_root, selectors } => {
                let start = if *is_from_root { root } else { node };
                Some(Cow::Borrowed(
                    selectors.iter().try_fold(start, |node, selector| selector.select(node))?.value,
                ))
            }
            Self::Length(inner) => {
                inner.value(node, root).map(|value| Cow::Owned(operator::length(&value).into()))
            }
        }
    }
}
