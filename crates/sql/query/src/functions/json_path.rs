//! The functions and operators of SQL/JSON paths, such as `$.items[*] ? (@.price > 10).name`.
//!
//! A path yields a sequence of items. In lax mode, which is the default, arrays are unwrapped where
//! that is needed, and a missing member yields nothing. In strict mode, both are errors.
mod accessors;
mod evaluation;
mod lexer;
mod parser;
mod predicates;
mod tree;

use super::{Call, Entries, adapter::strict, json_build::checked_document};
use crate::{Json, JsonKind, JsonView, Result, Value, error::fail};
use evaluation::{Scope, Stop};
use tree::Path;

pub(super) const FUNCTIONS: Entries = &[
    (
        "@?(jsonb, text) bool; jsonb_path_exists(jsonb, text, jsonb?, bool?) bool",
        strict!(exists),
    ),
    (
        "@@(jsonb, text) bool; jsonb_path_match(jsonb, text, jsonb?, bool?) bool",
        strict!(is_match),
    ),
    (
        "jsonb_path_query(jsonb, text, jsonb?, bool?) setof jsonb",
        strict!(query),
    ),
    (
        "jsonb_path_query_array(jsonb, text, jsonb?, bool?) jsonb",
        strict!(query_array),
    ),
    (
        "jsonb_path_query_first(jsonb, text, jsonb?, bool?) jsonb",
        strict!(query_first),
    ),
];

fn exists(call: &Call<'_>) -> Result<Option<bool>> {
    let search = Search::new(call)?;
    search.outcome(search.scope().exists(&search.path.root))
}

fn is_match(call: &Call<'_>) -> Result<Option<bool>> {
    let search = Search::new(call)?;
    match search.items()?.as_slice() {
        [only] if let JsonView::Bool(truth) = only.view() => Ok(Some(truth)),
        [only] if only.is_null() => Ok(None),
        _ if search.is_silent => Ok(None),
        _ => fail!(
            SINGLETON_JSON_ITEM_REQUIRED,
            "single boolean result is expected"
        ),
    }
}

fn query(call: &Call<'_>) -> Result<Value> {
    let items = Search::new(call)?.items()?;
    call.session
        .collect(&mut items.into_iter().map(|item| Ok(Value::Jsonb(item))))
}

fn query_array(call: &Call<'_>) -> Result<Value> {
    let items = Search::new(call)?.items()?;

    // The items share one document, and the array will have a copy of each.
    let mut bytes = 0;
    for item in &items {
        bytes += item.heap_bytes();
        call.session.memory.check(bytes)?;
    }
    checked_document(call, Json::array(items))
}

fn query_first(call: &Call<'_>) -> Result<Option<Json>> {
    Ok(Search::new(call)?.items()?.into_iter().next())
}

/// A call with the arguments `document, path [, variables [, silent]]`.
struct Search<'a> {
    call: &'a Call<'a>,
    path: Path,
    variables: Json,
    is_silent: bool,
}

impl<'a> Search<'a> {
    fn new(call: &'a Call<'a>) -> Result<Self> {
        let path = parser::parse(call[1].as_str())?;
        let variables = match call.get(2).map(Value::as_json) {
            None => Json::object(Vec::<(&str, Json)>::new()),
            Some(object) if object.kind() == JsonKind::Object => object.clone(),
            Some(_) => fail!(
                INVALID_PARAMETER_VALUE,
                "\"vars\" argument is not an object"
            ),
        };

        let is_operator = call.expr.function().name.starts_with('@');
        Ok(Self {
            call,
            path,
            variables,
            is_silent: is_operator || call.get(3).is_some_and(Value::is_true),
        })
    }

    fn scope(&self) -> Scope<'_> {
        let document = self.call[0].as_json();
        Scope {
            call: self.call,
            document,
            variables: &self.variables,
            current: document,
            last_index: 0,
            is_lax: self.path.is_lax,
            ignores_structure: self.path.is_lax,
            is_silent: self.is_silent,
        }
    }

    /// After a silent error, these are the items before it.
    fn items(&self) -> Result<Vec<Json>> {
        let mut items = Vec::new();
        self.outcome(self.scope().collect_into(&self.path.root, &mut items))?;
        Ok(items)
    }

    fn outcome<T>(&self, result: Result<T, Stop>) -> Result<Option<T>> {
        match result {
            Ok(value) => Ok(Some(value)),
            Err(Stop::Fatal(error)) => Err(error),
            Err(Stop::Mismatch(error)) if !self.is_silent => Err(error),
            Err(Stop::Mismatch(_) | Stop::Found) => Ok(None),
        }
    }
}
