//! `schema diff`: the lines in which two schemas differ, and what that means for their readers.
use super::{
    Diff,
    files::LocalSchema,
    show::{print_text, readable},
    version,
};
use crate::{
    failure::{Exit, Failure},
    output::{self, Document, Format, Section},
    schema_registry::{Api, definition},
};
use schema::{ParsedSchema, Policy};
use serde::Serialize;
use std::path::Path;

/// Unchanged lines that are shown around a change.
const CONTEXT_LINES: usize = 3;
/// Maximum product of the lengths of two texts in which common lines are searched.
const MAX_LINE_PAIRS: usize = 16 << 20;

#[derive(Debug, Serialize)]
struct Comparison {
    old: String,
    new: String,
    /// Lines that begin with `-`, `+` or a space, and `@@` between the changes.
    lines: Vec<String>,
    /// Why the new schema cannot read the old one's records.
    backward: Vec<String>,
    /// Why the old schema cannot read the new one's records.
    forward: Vec<String>,
}

impl Document for Comparison {
    fn name(&self) -> String {
        self.new.clone()
    }

    fn sections(&self) -> Vec<Section> {
        Vec::new()
    }
}

struct Side {
    name: String,
    text: String,
    parsed: ParsedSchema,
}

pub(super) fn run(arguments: &Diff) -> Result<(), Failure> {
    let api = arguments.registry.api()?;
    let subject = &arguments.subject;
    let latest = "latest".to_owned();
    let (old, new) = match &arguments.sides[..] {
        [old, new, ..] => (old.clone(), new.clone()),
        [old] if version(old).is_ok() => (old.clone(), latest),
        [file] => (latest, file.clone()),
        [] => match api.versions(subject, false)?[..] {
            [.., old, new] => (old.to_string(), new.to_string()),
            [_] => {
                let failure = Failure::new(
                    Exit::Usage,
                    format!("subject `{subject}` has only one version"),
                );
                return Err(failure.next_step("name a file to compare it with"));
            }
            [] => return Err(api.missing(subject, "latest")),
        },
    };

    let old = side(&api, arguments, &old)?;
    let new = side(&api, arguments, &new)?;
    let config = api
        .get(&format!(
            "/config/{}?defaultToGlobal=true",
            web::percent_encode(subject)
        ))?
        .unwrap_or_default();
    let policy = if config["compatibilityPolicy"] == "LENIENT" {
        Policy::Lenient
    } else {
        Policy::Strict
    };
    let reasons = |reader: &Side, writer: &Side| -> Vec<String> {
        reader
            .parsed
            .incompatibilities(&writer.parsed, policy)
            .iter()
            .map(ToString::to_string)
            .collect()
    };

    let comparison = Comparison {
        lines: changed_lines(&old.text, &new.text),
        backward: reasons(&new, &old),
        forward: reasons(&old, &new),
        old: old.name,
        new: new.name,
    };

    match arguments.output.format {
        Format::Table => print_text(&comparison.text()),
        format => output::describe(format, &comparison),
    }
}

fn side(api: &Api, arguments: &Diff, name: &str) -> Result<Side, Failure> {
    let Ok(version) = version(name) else {
        let local = LocalSchema::read(Path::new(name), &arguments.reading, api)?;
        let text = readable(local.parsed.format(), &local.parsed.canonical_text());
        return Ok(Side {
            name: name.to_owned(),
            text,
            parsed: local.parsed,
        });
    };

    let stored = api.version(&arguments.subject, &version, version != "latest")?;
    let parsed = api.parse(&stored)?;
    let references = definition(&stored)?.references;
    let used = references
        .iter()
        .map(|it| format!(", with {}:{}", it.subject, it.version));
    let name = format!("version {}{}", stored["version"], used.collect::<String>());
    Ok(Side {
        name,
        text: readable(parsed.format(), &parsed.canonical_text()),
        parsed,
    })
}

impl Comparison {
    fn text(&self) -> String {
        let mut lines = vec![format!("--- {}", self.old), format!("+++ {}", self.new)];
        lines.extend(self.lines.iter().cloned());
        lines.push(String::new());
        for (direction, reader, writer, reasons) in [
            ("backward", "new", "old", &self.backward),
            ("forward", "old", "new", &self.forward),
        ] {
            let (not, can) = if reasons.is_empty() {
                ("", "can")
            } else {
                ("not ", "cannot")
            };
            lines.push(format!(
                "{not}{direction} compatible: the {reader} schema {can} read all records of the \
                 {writer} one"
            ));
            lines.extend(reasons.iter().map(|reason| format!("  {reason}")));
        }
        lines.join("\n") + "\n"
    }
}

/// Returns the changed lines with some unchanged ones around them.
fn changed_lines(old: &str, new: &str) -> Vec<String> {
    let marked = marked_lines(
        &old.lines().collect::<Vec<_>>(),
        &new.lines().collect::<Vec<_>>(),
    );
    let mut lines = Vec::new();
    let mut is_skipping = true;

    for (index, (mark, line)) in marked.iter().enumerate() {
        let around = &marked
            [index.saturating_sub(CONTEXT_LINES)..marked.len().min(index + CONTEXT_LINES + 1)];
        let is_shown = around.iter().any(|(mark, _)| *mark != ' ');
        if is_shown && is_skipping {
            lines.push("@@".to_owned());
        }
        if is_shown {
            lines.push(format!("{mark}{line}"));
        }
        is_skipping = !is_shown;
    }
    lines
}

/// Marks each line as removed, added or kept, by the longest common subsequence.
fn marked_lines<'a>(old: &[&'a str], new: &[&'a str]) -> Vec<(char, &'a str)> {
    let start = old
        .iter()
        .zip(new)
        .take_while(|(old, new)| old == new)
        .count();
    let end = old[start..]
        .iter()
        .rev()
        .zip(new[start..].iter().rev())
        .take_while(|(old, new)| old == new)
        .count();
    let removed = &old[start..old.len() - end];
    let added = &new[start..new.len() - end];

    // The number of common lines from each pair of lines on. Without it, all lines count as
    // changed.
    let width = added.len() + 1;
    let mut common = Vec::new();
    if removed.len().saturating_mul(added.len()) <= MAX_LINE_PAIRS {
        common = vec![0_u16; (removed.len() + 1) * width];
        for (row, old) in removed.iter().enumerate().rev() {
            for (column, new) in added.iter().enumerate().rev() {
                let at = row * width + column;
                common[at] = if old == new {
                    common[at + width + 1] + 1
                } else {
                    common[at + width].max(common[at + 1])
                };
            }
        }
    }

    let mut marked: Vec<(char, &str)> = old[..start].iter().map(|line| (' ', *line)).collect();
    let mut row = 0;
    let mut column = 0;
    loop {
        let at = row * width + column;
        let (mark, line) = match (removed.get(row), added.get(column)) {
            (None, None) => break,
            (Some(old), Some(new)) if old == new => (' ', old),
            (Some(old), None) => ('-', old),
            (Some(old), Some(_)) if common.get(at + width) >= common.get(at + 1) => ('-', old),
            (_, Some(new)) => ('+', new),
        };
        marked.push((mark, *line));
        (row, column) = (
            row + usize::from(mark != '+'),
            column + usize::from(mark != '-'),
        );
    }

    marked.extend(old[old.len() - end..].iter().map(|line| (' ', *line)));
    marked
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changes_and_their_neighbours_are_shown() {
        let lines = |letters: &str| {
            letters
                .chars()
                .flat_map(|letter| [letter, '\n'])
                .collect::<String>()
        };
        for (old, new, expected) in [
            ("abc", "abc", ""),
            ("abc", "axc", "@@| a|-b|+x| c"),
            ("abcdefghij", "xabcdefghi", "@@|+x| a| b| c|@@| g| h| i|-j"),
            ("", "a", "@@|+a"),
        ] {
            assert_eq!(changed_lines(&lines(old), &lines(new)).join("|"), expected);
        }
    }
}
