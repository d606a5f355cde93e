//! The functions that users have created in PostgreSQL's dialect.
use super::{Catalog, Engine};
use crate::catalog::definition::ViewRole;
use query::{definition::SqlFunction, tokenize};
use std::hash::{DefaultHasher, Hash, Hasher};

impl Engine {
    /// Returns the overloads among which a query in PostgreSQL's dialect chooses.
    pub fn sql_functions(&self, name: &str) -> Vec<&SqlFunction> {
        let all = self.objects.functions.values().map(|it| &it.function);
        let overloads = Vec::from_iter(all.filter(|it| it.name == name));

        // An overload that only ksqlDB's dialect has must not lose its calls to another one.
        if !overloads.is_empty() && overloads.len() < self.guest.function_definitions(name).len() {
            return Vec::new();
        }
        overloads
    }

    /// Returns a number that changes with any function, also within a transaction.
    pub fn functions_version(&self) -> i64 {
        let mut hasher = DefaultHasher::new();
        self.next_offset().hash(&mut hasher);
        for (signature, stored) in self
            .objects
            .functions
            .iter()
            .filter(|(_, it)| it.in_ksql.is_none())
        {
            (signature, &stored.function.body, stored.function.is_strict).hash(&mut hasher);
        }
        hasher.finish().cast_signed()
    }

    /// Whether only PostgreSQL's dialect has a function of this name.
    pub fn is_postgres_function(&self, name: &str) -> bool {
        self.objects
            .functions
            .values()
            .any(|it| it.in_ksql.is_none() && it.function.name.eq_ignore_ascii_case(name))
    }

    /// Returns a table whose rules call a function, or a function of PostgreSQL's alone that does.
    pub fn postgres_caller_of(&self, name: &str) -> Option<String> {
        for (view, table) in self.objects.stored_tables() {
            let rules = table.versions.current().rules();
            let defaults = rules.columns.iter().filter_map(|it| it.default.as_ref());
            let checks = rules.checks.iter().map(|it| &it.condition);
            if defaults.chain(checks).any(|it| calls(&it.text, name)) {
                return Some(view.full_name().to_string());
            }
        }

        let mut functions = self.objects.functions.iter();
        let (signature, _) =
            functions.find(|(_, it)| it.in_ksql.is_none() && calls(&it.function.body, name))?;
        Some(signature.clone())
    }
}

impl Catalog {
    /// Lists the materialized views whose plans have a copy of a function, if there are any.
    pub fn materialized_views_calling(&self, function: &str) -> Option<String> {
        let views = self.materialized_views().into_iter().filter(|it| {
            it.role != ViewRole::Suspended
                && !it.definition.is_frozen()
                && it.definition.plan.calls(function)
        });
        Some(Vec::from_iter(views.map(|it| it.name)).join(", ")).filter(|names| !names.is_empty())
    }

    /// Follows a statement of ksqlDB's dialect that has replaced or dropped a function.
    /// `present` has the text of each overload that it has now.
    pub fn forget_outdated_functions(&mut self, name: &str, present: &[String]) {
        self.objects.functions.retain(|_, it| {
            !it.function.name.eq_ignore_ascii_case(name)
                || it
                    .in_ksql
                    .as_ref()
                    .is_none_or(|text| present.contains(text))
        });
    }
}

/// Whether an expression calls a function. The name has its schema, unless that is `public`.
fn calls(expression: &str, name: &str) -> bool {
    let tokens = tokenize(expression).unwrap_or_default();
    let words = Vec::from_iter(tokens.iter().map(|it| it.text.as_str()));
    (1..=words.len()).any(|end| match words[..end] {
        [.., schema, ".", called, "("] if schema != "public" => {
            name.eq_ignore_ascii_case(&format!("{schema}.{called}"))
        }
        [.., called, "("] => name.eq_ignore_ascii_case(called),
        _ => false,
    })
}
