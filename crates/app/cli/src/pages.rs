//! Makes the pages in `docs/reference/commands` from the declarations that parse the command line.
use crate::{args, headings};
use clap::{Arg, ArgAction, Command};
use std::fmt::Write as _;

const INDEX_HEAD: &str = "\
# Commands

`mainstem help COMMAND` prints the same text as these pages. `cargo xtask docs` makes them from the code.
";

const KAFKA_TOOLS: &str = "
## Kafka's tools

- [`mainstem kafka-TOOL`](kafka-tools.md): Run Kafka's own command-line tools
";

const EXIT_CODES: &str = "
## Exit codes

| code | meaning |
|---|---|
| 0 | The command succeeded. |
| 1 | It failed for a reason that has no code of its own. |
| 2 | The command line, a setting or the input is invalid. |
| 3 | No broker could be reached. |
| 4 | Authentication failed, or the cluster does not authorize the request. |
| 5 | A topic, group or other resource does not exist. |
| 6 | It exists already. |
| 7 | A request timed out. |
| 129, 130, 143 | SIGHUP, Ctrl-C or SIGTERM stopped the command before its end. |
";

/// Returns the name and the text of every page in `docs/reference/commands`.
#[must_use]
pub fn pages() -> Vec<(String, String)> {
    let mut root = args::command();
    root.build();

    let mut index = INDEX_HEAD.to_owned();
    let mut pages = Vec::new();
    for (heading, commands) in headings::sections(&root) {
        let _ = writeln!(index, "\n## {heading}\n");
        for command in commands {
            let name = command.get_name();
            let _ = writeln!(
                index,
                "- [`mainstem {name}`]({name}.md): {}",
                about(command)
            );
            pages.push((format!("{name}.md"), page(command)));
        }
    }

    index.push_str(KAFKA_TOOLS);
    index.push_str(EXIT_CODES);
    pages.push(("kafka-tools.md".to_owned(), kafka_tools::page()));
    pages.push(("README.md".to_owned(), index));
    pages
}

/// Returns the subcommands that have a page.
fn shown(command: &Command) -> impl Iterator<Item = &Command> {
    command
        .get_subcommands()
        .filter(|sub| sub.get_name() != "help" && !sub.is_hide_set())
}

fn about(command: &Command) -> String {
    command
        .get_about()
        .map(ToString::to_string)
        .unwrap_or_default()
}

fn page(command: &Command) -> String {
    let mut page = String::new();
    section(
        &mut page,
        command,
        &format!("mainstem {}", command.get_name()),
        1,
    );
    page.truncate(page.trim_end().len());
    page + "\n"
}

fn section(page: &mut String, command: &Command, path: &str, level: usize) {
    let _ = writeln!(page, "{} `{path}`\n", "#".repeat(level));
    let _ = writeln!(page, "{}.\n", about(command));
    let above = command
        .get_before_help()
        .map(ToString::to_string)
        .unwrap_or_default();
    let (details, examples) = above.split_once("Examples:\n").unwrap_or((&above, ""));
    if !details.trim().is_empty() {
        let _ = writeln!(page, "{}\n", details.trim());
    }
    if !examples.is_empty() {
        block(page, examples);
    }

    let usage = command.clone().bin_name(path).render_usage().to_string();
    block(page, &usage);
    let arguments: Vec<&Arg> = command
        .get_arguments()
        .filter(|arg| is_described(arg))
        .collect();

    if !arguments.is_empty() {
        page.push_str("| argument | meaning |\n|---|---|\n");
        for argument in arguments {
            let _ = writeln!(
                page,
                "| {} | {} |",
                names_of(argument),
                cell(&meaning(argument))
            );
        }
        page.push('\n');
    }

    if let Some(more) = command.get_after_help() {
        block(page, &more.to_string());
    }
    for sub in shown(command) {
        section(page, sub, &format!("{path} {}", sub.get_name()), level + 1);
    }
}

fn is_described(argument: &Arg) -> bool {
    !argument.is_hide_set() && !["help", "version"].contains(&argument.get_id().as_str())
}

fn block(page: &mut String, text: &str) {
    let lines = text.lines().map(str::trim_end).collect::<Vec<_>>();
    let _ = writeln!(page, "```text\n{}\n```\n", lines.join("\n").trim_end());
}

/// Returns the names of an argument, such as `-t`, `--topic TOPIC`.
fn names_of(argument: &Arg) -> String {
    let takes_value = !matches!(argument.get_action(), ArgAction::SetTrue | ArgAction::Count);
    let value = argument
        .get_value_names()
        .and_then(|names| names.first())
        .map(ToString::to_string);
    let value = value.unwrap_or_else(|| argument.get_id().as_str().to_uppercase());
    let mut names: Vec<String> = argument
        .get_short()
        .map(|short| format!("-{short}"))
        .into_iter()
        .collect();
    names.extend(argument.get_long().map(|long| format!("--{long}")));
    if names.is_empty() {
        return format!("`{}`", cell(&value));
    }
    if takes_value && let Some(last) = names.last_mut() {
        *last = format!("{last} {value}");
    }

    names
        .iter()
        .map(|name| format!("`{}`", cell(name)))
        .collect::<Vec<_>>()
        .join(", ")
}

fn meaning(argument: &Arg) -> String {
    let mut text = argument
        .get_help()
        .map(ToString::to_string)
        .unwrap_or_default()
        + ".";
    let values = argument.get_possible_values();
    let values: Vec<&str> = values
        .iter()
        .filter(|value| !value.is_hide_set())
        .map(|value| value.get_name())
        .collect();
    if !values.is_empty() && argument.get_action().takes_values() {
        let _ = write!(text, " One of {}.", values.join(", "));
    }

    let defaults: Vec<_> = argument
        .get_default_values()
        .iter()
        .map(|value| value.to_string_lossy())
        .collect();
    if !defaults.is_empty() && argument.get_action().takes_values() {
        let _ = write!(text, " Default: {}.", defaults.join(", "));
    }
    text.trim().to_owned()
}

/// Escapes bars, which would end the cell of a table.
fn cell(text: &str) -> String {
    text.replace('\n', " ").replace('|', "\\|")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_has_a_page_with_examples() {
        let pages = pages();
        let index = &pages.last().unwrap().1;

        // The last two pages are the index and the one about Kafka's tools.
        for (file, text) in &pages[..pages.len() - 2] {
            assert!(index.contains(&format!("({file})")), "{file}");
            assert!(
                text.starts_with(&format!("# `mainstem {}`\n", file.trim_end_matches(".md"))),
                "{file}"
            );
            assert!(
                text.contains("```text\n  mainstem"),
                "{file} has no example"
            );
        }

        let topic = &pages.iter().find(|(file, _)| file == "topic.md").unwrap().1;
        assert!(
            topic.contains("## `mainstem topic create`") && topic.contains("`--partitions N`"),
            "{topic}"
        );
    }
}
