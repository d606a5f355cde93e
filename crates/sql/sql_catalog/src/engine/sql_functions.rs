//! The functions that users have created in PostgreSQL's dialect.
use super::Engine;
use query::{definition::SqlFunction, tokenize};
use sql_plan::functions::{Function, Functions};
use std::hash::{DefaultHasher, Hash, Hasher};

impl Engine {
    /// Returns the overloads among which a query in PostgreSQL's dialect chooses.
    pub fn sql_functions(&self, name: &str) -> Vec<&SqlFunction> {
        let all = self.objects.functions.values().map(|it| &it.function);
        let overloads = Vec::from_iter(all.filter(|it| it.name == name));

        // An overload that only ksqlDB's dialect has must not lose its calls to another one.
        if !overloads.is_empty() && overloads.len() < self.ksql_definitions(name).len() {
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

    /// Returns the functions of both dialects for SHOW and DESCRIBE. Nothing can call the added ones.
    pub(super) fn listed_functions(&self) -> Functions {
        let mut listed = self.functions().clone();
        for stored in self
            .objects
            .functions
            .values()
            .filter(|it| it.in_ksql.is_none())
        {
            let name = &stored.function.name;
            let overloads =
                Vec::from_iter(self.sql_functions(name).iter().map(ToString::to_string));
            listed.add(Function::new(
                name.to_uppercase(),
                overloads.join("\n"),
                Vec::new(),
            ));
        }
        listed
    }

    /// Returns the text of each overload in ksqlDB's dialect.
    pub fn ksql_definitions(&self, name: &str) -> Vec<String> {
        let function = self.functions().get(&name.to_ascii_uppercase());
        function
            .iter()
            .flat_map(|it| it.definitions())
            .map(ToString::to_string)
            .collect()
    }

    /// Returns a table whose rules call a function, or a function of PostgreSQL's alone that does.
    pub(super) fn postgres_caller_of(&self, name: &str) -> Option<String> {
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

    /// Follows a statement of ksqlDB's dialect that has replaced or dropped a function.
    pub(super) fn forget_outdated_functions(&mut self, name: &str) {
        let present = self.ksql_definitions(name);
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
