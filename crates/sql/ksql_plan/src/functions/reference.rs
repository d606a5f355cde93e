//! What people read about functions: DESCRIBE FUNCTION, and the page of the manual.
use super::{Function, Functions};
use std::fmt::Write;

/// What DESCRIBE FUNCTION shows.
pub fn describe(function: &Function) -> String {
    let name = function.name.to_uppercase();
    let kind = function.kind();
    let mut text = format!(
        "Name        : {name}\nOverview    : {}\nType        : {kind}\nVariations  :\n",
        function.about
    );
    for form in &function.forms {
        let _ = write!(
            text,
            "\n\tVariation   : {}\n\tReturns     : {}\n",
            form.signature.shown(&name),
            form.signature.returns
        );
    }
    text
}

/// The page about all functions, in Markdown.
pub fn reference(functions: &Functions) -> String {
    let mut page = "# Functions of ksqlDB's dialect\n\n\
                    Names may be written in any case. A capital letter in a signature stands for any \
                    type; the same letter means the same type. A call that fails returns NULL for that row, and writes to the \
                    processing log.\n"
        .to_owned();
    let mut categories: Vec<&str> = functions
        .iter()
        .map(|function| function.category.as_str())
        .collect();
    categories.sort_unstable();
    categories.dedup();

    for category in categories {
        let words = category.replace('_', " ").to_lowercase();
        let heading = match category {
            "JSON" | "URL" => category.to_owned(),
            _ => words[..1].to_uppercase() + &words[1..],
        };
        let _ = write!(
            page,
            "\n## {heading}\n\n| function | description |\n|---|---|\n"
        );

        for function in functions
            .iter()
            .filter(|function| function.category == category)
        {
            let name = function.name.to_uppercase();
            let forms = function.forms.iter().map(|form| {
                let shown = form.signature.shown(&name).replace('|', "\\|");
                format!("`{shown}` → `{}`", form.signature.returns)
            });
            let _ = writeln!(
                page,
                "| {} | {} |",
                forms.collect::<Vec<_>>().join("<br>"),
                function.about
            );
        }
    }
    page
}
