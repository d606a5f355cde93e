//! Chooses among the overloads of a function or an operator, by the steps of PostgreSQL's chapter on type conversion.
use super::{
    Binder,
    coercion::{array_of, common_type, kinds},
    intern,
    records::{has_records, require_similar},
};
use crate::{
    Column, Error, Result, Type,
    data::cast,
    error::{error, fail},
    functions::{Function, Pattern, is_operator},
    plan::{Expr, Op},
};
use std::sync::Arc;

/// The functions that compare the elements of arrays.
const SEARCHES: [&str; 7] = [
    "@>",
    "<@",
    "&&",
    "array_position",
    "array_positions",
    "array_remove",
    "array_replace",
];

impl Binder<'_> {
    pub(super) fn resolve(
        &mut self,
        name: &str,
        overloads: &[Arc<Function>],
        mut arguments: Vec<Expr>,
    ) -> Result<Expr> {
        let kinds = kinds(&arguments);
        let function = choose(name, overloads, &kinds)?;
        let element = element_type(function, &kinds).unwrap_or(Type::Text);
        let concrete = |pattern, given: Type| match pattern {
            Pattern::Exact(kind) => Ok(kind),
            Pattern::Any | Pattern::NonArray => Ok(given.or_text()),
            Pattern::Element => Ok(element),
            Pattern::Array if given.element() == Some(element) => Ok(given),
            Pattern::Array => array_of(element),
        };

        for (index, argument) in arguments.iter_mut().enumerate() {
            self.coerce(argument, concrete(function.parameter(index), kinds[index])?)?;
        }
        let mut columns = Vec::new();
        for (name, pattern) in &function.results {
            columns.push(Column::new(name, concrete(*pattern, Type::Unknown)?));
        }

        let records = arguments
            .iter()
            .filter(|argument| has_records(argument.kind));
        let record = self.common_record(&Vec::from_iter(records.map(|argument| argument.modifier)));
        if SEARCHES.contains(&name) {
            require_similar(record)?;
        }

        let (kind, modifier) = match columns.as_slice() {
            [only] if element == Type::Record && has_records(only.kind) => (only.kind, record),
            [only] => (only.kind, -1),
            _ => (Type::Record, intern(&mut self.records, columns) as i32),
        };
        Ok(Expr {
            modifier,
            ..Expr::new(Op::Call(Arc::clone(function)), arguments, kind)
        })
    }
}

pub(super) fn undefined(name: &str, kinds: &[Type]) -> Error {
    error!(
        UNDEFINED_FUNCTION,
        "{}",
        describe(name, kinds, "does not exist")
    )
    .with_hint("Check the name, or cast the arguments to other types.")
}

fn describe(name: &str, kinds: &[Type], problem: &str) -> String {
    let mut words: Vec<_> = kinds.iter().map(Type::to_string).collect();
    if !is_operator(name) {
        return format!("function {name}({}) {problem}", words.join(", "));
    }
    words.insert(kinds.len().saturating_sub(1), name.to_owned());
    format!("operator {problem}: {}", words.join(" "))
}

/// Returns what `anyelement` stands for, or `None` if the function does not accept the arguments.
fn element_type(function: &Function, kinds: &[Type]) -> Option<Type> {
    if !function.takes(kinds.len()) {
        return None;
    }
    let mut elements = Vec::new();
    let mut has_array = false;
    for (index, kind) in kinds.iter().copied().enumerate() {
        has_array |= function.parameter(index) == Pattern::Array;
        match function.parameter(index) {
            Pattern::Exact(wanted) if !cast::is_implicit(kind, wanted) => return None,
            Pattern::NonArray if kind.is_array() => return None,
            Pattern::Element => elements.push(kind),
            Pattern::Array if kind != Type::Unknown => elements.push(kind.element()?),
            _ => {}
        }
    }

    common_type(&elements, "")
        .ok()
        .filter(|element| !(has_array && element.is_array()))
}

fn choose<'f>(
    name: &str,
    overloads: &'f [Arc<Function>],
    kinds: &[Type],
) -> Result<&'f Arc<Function>> {
    let mut candidates: Vec<_> = overloads
        .iter()
        .filter(|function| element_type(function, kinds).is_some())
        .collect();
    let declared = |function: &Function, index| {
        if let Pattern::Exact(kind) = function.parameter(index) {
            kind
        } else {
            Type::Void
        }
    };

    let count = |function: &Function, test: &dyn Fn(Type, Type) -> bool| {
        (0..kinds.len())
            .filter(|index| test(kinds[*index], declared(function, *index)))
            .count()
    };
    let first_known = kinds.iter().copied().find(|kind| *kind != Type::Unknown);
    let only_known = first_known.filter(|first| {
        kinds
            .iter()
            .all(|kind| kind == first || *kind == Type::Unknown)
    });
    if is_operator(name) {
        keep_best(&mut candidates, &|function| {
            (count(function, &|_, wanted| Some(wanted) == only_known) == kinds.len()).into()
        });
    }

    keep_best(&mut candidates, &|function| {
        count(function, &|given, wanted| given == wanted)
    });
    keep_best(&mut candidates, &|function| {
        count(function, &|given, wanted| {
            given == wanted || (wanted.is_preferred() && wanted.category() == given.category())
        })
    });

    // A literal prefers strings. Otherwise all candidates must agree on its category.
    for index in (0..kinds.len()).filter(|index| kinds[*index] == Type::Unknown) {
        keep_best(&mut candidates, &|function| {
            declared(function, index).is_string().into()
        });
        if candidates
            .windows(2)
            .any(|pair| declared(pair[0], index).category() != declared(pair[1], index).category())
        {
            break;
        }
        keep_best(&mut candidates, &|function| {
            declared(function, index).is_preferred().into()
        });
    }

    if let Some(kind) = only_known {
        keep_best(&mut candidates, &|function| {
            element_type(function, &vec![kind; kinds.len()])
                .is_some()
                .into()
        });
    }

    match candidates[..] {
        [] => Err(undefined(name, kinds)),
        [only] => Ok(only),
        _ => fail!(
            AMBIGUOUS_FUNCTION,
            "{}",
            describe(name, kinds, "is not unique")
        ),
    }
}

fn keep_best(candidates: &mut Vec<&Arc<Function>>, score: &dyn Fn(&Function) -> usize) {
    if candidates.len() > 1 {
        let best = candidates.iter().map(|function| score(function)).max();
        candidates.retain(|function| Some(score(function)) == best);
    }
}
