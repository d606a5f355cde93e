//! Writes the generated parts of the pages in `docs/reference/sql`, and checks that they are fresh.
//!
//! A part stands between a line `<!-- begin: cargo xtask docs, NAME -->` and the line [`END`]. Its
//! name is `syntax`, `index`, or that of a list of options.
use super::all_statements;
use crate::{kinds::sink::DELIVERY_OPTIONS, options::Declaration};
use postgres_wire::syntax::STATEMENTS;
use std::{collections::BTreeSet, env, fs, path::Path};

const BEGIN: &str = "<!-- begin: cargo xtask docs, ";
const END: &str = "<!-- end: cargo xtask docs -->";

/// The options that all sinks with a connector share. Their page has them only once.
const DELIVERY: &str = "DELIVERY_OPTIONS";

#[test]
fn the_pages_of_statements_are_fresh() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/sql");
    let mut shown = BTreeSet::<String>::new();

    for file in fs::read_dir(folder).unwrap() {
        let path = file.unwrap().path();
        let page = path.file_stem().unwrap().to_str().unwrap();
        let found = fs::read_to_string(&path).unwrap();
        let (fresh, parts) = with_fresh_parts(page, &found);

        let needed = if page == "README" { "index" } else { "syntax" };
        assert!(parts.contains(&needed), "{page}.md lacks {BEGIN}{needed}");
        shown.extend(parts.into_iter().map(str::to_owned));

        if env::var_os("MAINSTEM_WRITE_DOCS").is_some() {
            fs::write(&path, fresh).unwrap();
        } else {
            assert!(found == fresh, "{page}.md is stale; run `cargo xtask docs`");
        }
    }

    let lists = all_statements().into_iter().map(|(name, _)| name);
    for name in lists.chain([DELIVERY.to_owned()]) {
        assert!(shown.contains(&name), "no page has {BEGIN}{name}");
    }
}

/// Returns the page as it must be, and the names of its generated parts.
fn with_fresh_parts<'a>(page: &str, text: &'a str) -> (String, Vec<&'a str>) {
    let mut pieces = text.split(BEGIN);
    let mut fresh = pieces.next().unwrap().to_owned();
    let mut names = Vec::new();

    for piece in pieces {
        let (name, rest) = piece.split_once(" -->").unwrap();
        let (_, written) = rest.split_once(END).expect("each part has an end");
        let part = match name {
            "index" => index(),
            "syntax" => syntax(page),
            _ => option_table(name),
        };

        fresh += &format!("{BEGIN}{name} -->\n\n{part}\n\n{END}{written}");
        names.push(name);
    }
    (fresh, names)
}

fn index() -> String {
    let mut rows = Vec::new();
    for statement in STATEMENTS {
        let (page, summary) = (statement.page, statement.summary);
        let row = |name| format!("| [`{name}`]({page}.md) | {summary} |");
        rows.extend(statement.names.iter().map(|name| (*name, row(name))));
    }
    rows.sort();

    let rows = Vec::from_iter(rows.into_iter().map(|(_, row)| row));
    format!(
        "| statement | what it does |\n|---|---|\n{}",
        rows.join("\n")
    )
}

fn syntax(page: &str) -> String {
    let statements = STATEMENTS.iter().filter(|it| it.page == page);
    let blocks = Vec::from_iter(statements.map(|it| format!("```text\n{}\n```", it.text)));
    assert!(!blocks.is_empty(), "{page}.md is about no statement");

    blocks.join("\n\n")
}

fn option_table(list: &str) -> String {
    let options = match all_statements().into_iter().find(|(name, _)| name == list) {
        Some((_, statement)) => statement.own_options,
        None if list == DELIVERY => DELIVERY_OPTIONS,
        None => panic!("there is no list of options {list}"),
    };

    let rows = Vec::from_iter(options.iter().copied().map(option_row));
    format!(
        "| option | values | default | meaning |\n|---|---|---|---|\n{}",
        rows.join("\n")
    )
}

fn option_row(option: &Declaration) -> String {
    let names = [option.name].into_iter().chain(option.alias);
    let names = Vec::from_iter(names.map(|name| format!("`{name}`"))).join(" or ");
    let values = option.value_type.accepted_values();
    let default = option.default.map(|it| format!("`{it}`"));
    let meaning = option.prose.replace('|', "\\|");

    format!(
        "| {names} | {values} | {} | {meaning} |",
        default.unwrap_or_default()
    )
}
