//! Reads the signatures in the tables of functions.
//!
//! A signature is `name alias(type, type?) result`. `?` marks an optional parameter, and `...` one
//! that repeats. `; ` separates signatures with the same body. A final `for a b` repeats them with
//! each of these types for `T`.
use super::{Body, Function};
use crate::Type;
use std::sync::Arc;

/// The types that a parameter accepts, or the type of a result.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Pattern {
    Exact(Type),
    Any,
    NonArray,
    /// The common type of all such arguments, and of the elements of those for `Array`.
    Element,
    Array,
}

impl Pattern {
    fn parse(name: &str) -> Self {
        match name.trim_end_matches(['?', '.']) {
            "any" => Self::Any,
            "anynonarray" => Self::NonArray,
            "anyelement" => Self::Element,
            "anyarray" => Self::Array,
            name => Self::Exact(Type::from_name(name).expect("a signature names known types")),
        }
    }
}

impl Function {
    /// Returns one overload for each name, signature and type for `T`.
    pub(crate) fn parse(entry: &'static str, body: &Body) -> Vec<Arc<Self>> {
        let (signatures, kinds) = split_entry(entry);

        let mut functions = Vec::new();
        for kind in kinds.split(' ') {
            for signature in &signatures {
                for name in signature.names.split(' ') {
                    functions.push(Arc::new(signature.overload(name, kind, body)));
                }
            }
        }
        functions
    }
}

/// Returns the signatures of an entry, and its list of types for `T`, which may be empty.
pub(super) fn split_entry(entry: &'static str) -> (Vec<Signature>, &'static str) {
    let (signatures, kinds) = entry.split_once(" for ").unwrap_or((entry, ""));
    (
        signatures.split("; ").map(Signature::split).collect(),
        kinds,
    )
}

/// The three parts of one signature, as they are written.
pub(super) struct Signature {
    pub names: &'static str,
    pub parameters: &'static str,
    pub result: &'static str,
}

impl Signature {
    fn split(text: &'static str) -> Self {
        let (names, rest) = text.split_once('(').expect("a signature has parameters");
        let (parameters, result) = rest.split_once(") ").expect("a signature has a result");
        Self {
            names,
            parameters,
            result,
        }
    }

    /// Returns the overload with this name, in which `kind` stands for `T`.
    fn overload(&self, name: &str, kind: &str, body: &Body) -> Function {
        let pattern = |type_name: &str| Pattern::parse(&type_name.replace('T', kind));

        let parameters: Vec<_> = self
            .parameters
            .split_terminator(", ")
            .map(pattern)
            .collect();
        let min_arguments = parameters.len() - self.parameters.matches('?').count();
        let max_arguments = if self.parameters.contains("...") {
            usize::MAX
        } else {
            parameters.len()
        };

        let mut results = Vec::new();
        for column in self.result.trim_start_matches("setof ").split(", ") {
            let (column_name, type_name) = column.split_once(' ').unwrap_or(("", column));
            results.push((column_name, pattern(type_name)));
        }

        Function {
            name: name.replace('T', kind),
            parameters,
            arity: min_arguments..=max_arguments,
            results,
            returns_rows: self.result.starts_with("setof "),
            body: body.clone(),
        }
    }
}
