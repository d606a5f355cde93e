//! Computes the items of a path one at a time, so that a test for existence stops at the first.
use super::tree::Node;
use crate::{
    Error, Json, JsonKind, JsonView, Result, SqlState,
    data::numeric,
    error::error,
    functions::{Call, json::as_items},
};
use schema::data::Decimal;

/// Why an evaluation ends early.
pub(super) enum Stop {
    /// The caller needs no more items.
    Found,
    /// The path does not fit the document. That makes a predicate unknown, and can be silent.
    Mismatch(Error),
    Fatal(Error),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Fatal(error)
    }
}

pub(super) type Flow<T = ()> = Result<T, Stop>;
/// Takes each item.
pub(super) type Visitor<'a> = &'a mut dyn FnMut(&Json) -> Flow;

/// What a part of a path can refer to.
#[derive(Clone, Copy)]
pub(super) struct Scope<'a> {
    pub call: &'a Call<'a>,
    pub document: &'a Json,
    pub variables: &'a Json,
    pub current: &'a Json,
    pub last_index: i64,
    pub is_lax: bool,
    /// Whether a missing member or element yields nothing. That also holds after `.**`.
    pub ignores_structure: bool,
    /// Whether a mismatch is no error of the query. That also holds inside a predicate.
    pub is_silent: bool,
}

impl Scope<'_> {
    /// Strict mode goes on after the first item, to find all errors.
    pub(super) fn exists(&self, node: &Node) -> Flow<bool> {
        if self.is_lax
            && let Node::Sign { operand, .. } = node
        {
            // PostgreSQL skips what is no number here.
            return Ok(self
                .operands(operand)?
                .iter()
                .any(|it| it.kind() == JsonKind::Number));
        }

        let mut is_found = false;
        let outcome = self.evaluate(node, &mut |_| {
            is_found = true;
            if self.is_lax {
                Err(Stop::Found)
            } else {
                Ok(())
            }
        });
        match outcome {
            Ok(()) | Err(Stop::Found) => Ok(is_found),
            Err(stop) => Err(stop),
        }
    }

    pub(super) fn collect_into(&self, node: &Node, items: &mut Vec<Json>) -> Flow {
        let mut bytes = 0;
        self.evaluate(node, &mut |item| {
            // A container is shared with the document, but lax mode may yet copy its elements.
            bytes += if item.is_scalar() {
                item.heap_bytes()
            } else {
                2 * size_of::<Json>() * (1 + item.items().len())
            };
            self.call.session.memory.check(bytes)?;
            items.push(item.clone());
            Ok(())
        })
    }

    pub(super) fn items(&self, node: &Node) -> Flow<Vec<Json>> {
        let mut items = Vec::new();
        self.collect_into(node, &mut items)?;
        Ok(items)
    }

    /// Returns the items for an operator. Lax mode unwraps the arrays among them.
    pub(super) fn operands(&self, node: &Node) -> Flow<Vec<Json>> {
        let mut items = self.items(node)?;
        if self.is_lax {
            items = items.iter().flat_map(as_items).collect();
        }
        self.call.session.steps(items.len())?;
        Ok(items)
    }

    fn evaluate(&self, node: &Node, visit: Visitor<'_>) -> Flow {
        self.call.session.step()?;
        match node {
            Node::Document => visit(self.document),
            Node::Current => visit(self.current),
            Node::LastIndex => visit(&Json::number(&self.last_index.into())),
            Node::Literal(value) => visit(value),
            Node::Variable(name) => visit(&self.variable(name)?),
            Node::Predicate(predicate) => {
                visit(&self.test(predicate)?.map_or_else(Json::null, Json::boolean))
            }
            Node::Access(start, accessors) => {
                self.evaluate(start, &mut |item| self.follow(accessors, item, visit))
            }
            Node::Sign { is_minus, operand } => {
                self.operands(operand)?
                    .iter()
                    .try_for_each(|item| match item.view() {
                        JsonView::Number(value) if *is_minus => {
                            visit(&Json::number(&numeric::negate(&value.decimal())))
                        }
                        JsonView::Number(_) => visit(item),
                        _ => mismatch(
                            SqlState::JSON_NUMBER_NOT_FOUND,
                            "a sign in a JSON path needs a number",
                        ),
                    })
            }
            Node::Arithmetic(operator, operands) => {
                let left = self.operands(&operands[0])?;
                let right = self.operands(&operands[1])?;
                let Some((left, right)) = single_number(&left).zip(single_number(&right)) else {
                    return mismatch(
                        SqlState::SINGLETON_JSON_ITEM_REQUIRED,
                        "an operator in a JSON path needs a single number on each side",
                    );
                };
                visit(&Json::number(
                    &operator(&left, &right).map_err(Stop::Mismatch)?,
                ))
            }
        }
    }

    fn variable(&self, name: &str) -> Result<Json> {
        self.variables.get(name).ok_or_else(|| {
            error!(
                UNDEFINED_OBJECT,
                "could not find jsonpath variable \"{name}\""
            )
        })
    }
}

/// Returns `None` unless the items are exactly one number.
pub(super) fn single_number(items: &[Json]) -> Option<Decimal> {
    match items {
        [only] if let JsonView::Number(number) = only.view() => Some(number.decimal()),
        _ => None,
    }
}

pub(super) fn mismatch<T>(code: SqlState, message: impl std::fmt::Display) -> Flow<T> {
    Err(Stop::Mismatch(Error::new(code, message)))
}
