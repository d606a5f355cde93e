//! Lists the tables of all built-in functions, for lookups by name and for the reference page.
use super::{
    Entries, Function, aggregate, array, binary, comparison, date_part, decimal, float, integer,
    json, json_build, json_edit, json_path, json_search, like, logarithm, number_format,
    number_input, quoting, regex, series, signature::split_entry, statistics, string, time,
    time_build, time_format, window,
};
use std::{
    collections::HashMap,
    fmt::Write,
    sync::{Arc, LazyLock},
};

/// The headings of the reference page, each with its tables.
static CATEGORIES: &[(&str, &[Entries])] = &[
    (
        "Numbers",
        &[
            integer::FUNCTIONS,
            decimal::FUNCTIONS,
            float::FUNCTIONS,
            comparison::FUNCTIONS,
            logarithm::FUNCTIONS,
        ],
    ),
    ("Strings and bytes", &[string::FUNCTIONS, binary::FUNCTIONS]),
    ("Patterns", &[like::FUNCTIONS, regex::FUNCTIONS]),
    (
        "Formatting",
        &[
            quoting::FUNCTIONS,
            time_format::FUNCTIONS,
            number_format::FUNCTIONS,
            number_input::FUNCTIONS,
        ],
    ),
    (
        "Dates and times",
        &[time::FUNCTIONS, time_build::FUNCTIONS, date_part::FUNCTIONS],
    ),
    ("Arrays and series", &[array::FUNCTIONS, series::FUNCTIONS]),
    (
        "JSON",
        &[
            json::FUNCTIONS,
            json_build::FUNCTIONS,
            json_search::FUNCTIONS,
            json_edit::FUNCTIONS,
            json_path::FUNCTIONS,
        ],
    ),
    ("Aggregates", &[aggregate::FUNCTIONS, statistics::FUNCTIONS]),
    ("Window functions", &[window::FUNCTIONS]),
];

/// Returns all built-in overloads of a function or an operator.
pub(crate) fn overloads(name: &str) -> &'static [Arc<Function>] {
    static ALL: LazyLock<HashMap<String, Vec<Arc<Function>>>> = LazyLock::new(|| {
        let mut all = HashMap::<_, Vec<_>>::new();
        for (signatures, body) in CATEGORIES
            .iter()
            .flat_map(|(_, tables)| tables.iter().copied().flatten())
        {
            for function in Function::parse(signatures, body) {
                all.entry(function.name.clone()).or_default().push(function);
            }
        }
        all
    });
    ALL.get(name).map_or(&[], Vec::as_slice)
}

/// Returns the signatures of all functions and operators, as a page of Markdown.
pub fn reference() -> String {
    let mut page = String::from(
        "# SQL functions and operators\n\n\
        These work as in PostgreSQL 15, in queries, views and sinks. The page of `SELECT` has \
        [the differences](sql/select.md#differences-from-postgresql). A materialized view \
        [refuses](view-queries.md#what-is-refused) those whose result can change for the \
        same row. [ksqlDB's dialect](ksqldb-functions.md) has its own functions.\n\n\
        `?` marks an optional argument, `...` one that repeats, and `[]` as a name a subscript.\n\
        `T` stands for each type in the last column, also in names: `T_agg` is `json_agg` and \
        `jsonb_agg`.\n",
    );

    for (title, tables) in CATEGORIES {
        _ = write!(
            page,
            "\n## {title}\n\n| Names | Arguments | Result | `T` |\n|---|---|---|---|\n"
        );

        for (entry, _) in tables.iter().copied().flatten() {
            let (signatures, kinds) = split_entry(entry);
            let kinds = kinds.replace(' ', ", ");

            for signature in signatures {
                let names = signature.names.replace(' ', "`, `").replace('|', "\\|");
                _ = writeln!(
                    page,
                    "| `{names}` | {} | {} | {kinds} |",
                    signature.parameters, signature.result
                );
            }
        }
    }
    page
}
