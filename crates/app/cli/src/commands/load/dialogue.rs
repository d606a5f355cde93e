//! What `mainstem load` shows and asks.

use crate::{
    commands::rest::refusal,
    confirm,
    failure::{Exit, Failure},
    output::{self, Column, Format, Row},
    progress::{Progress, Total},
};
use load::{Counts, Error, Observer, Options, Plan, Question};
use serde::Serialize;
use std::io;
use terminal::{counted, visible};

/// A terminal shows so many rejected rows. A file or a pipe gets them all.
const MAX_SHOWN_REJECTIONS: u64 = 20;

/// Shows progress and rejected rows on standard error.
pub(super) struct Report {
    progress: Progress,
    rejections: u64,
}

impl Report {
    pub(super) fn new(size: u64) -> Self {
        Self {
            progress: Progress::new(Total::Bytes(size), false),
            rejections: 0,
        }
    }

    pub(super) fn end_pass(&mut self) {
        self.progress.clear();
        self.progress = Progress::new(self.progress.total, false);
    }
}

impl Observer for Report {
    fn advance(&mut self, rows: u64, position: Option<u64>) {
        self.progress.records = rows;
        match (position, self.progress.total) {
            (Some(position), Total::Bytes(size)) if position <= size => {
                self.progress.bytes = position;
            }
            _ => self.progress.total = Total::Unknown,
        }
        self.progress.show();
    }

    fn reject(&mut self, reason: &str) {
        self.rejections += 1;
        if self.rejections <= MAX_SHOWN_REJECTIONS || !self.progress.is_shown() {
            self.progress.clear();
            note!("warning: {}", visible(reason));
        } else if self.rejections == MAX_SHOWN_REJECTIONS + 1 {
            self.progress.clear();
            note!("warning: more rows are rejected; `--dry-run 2> FILE` lists them all");
        }
    }
}

#[derive(Serialize)]
struct ColumnRow {
    name: String,
    kind: String,
    notes: String,
}

impl Row for ColumnRow {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("COLUMN", |it| it.name.clone()),
        Column::text("TYPE", |it| it.kind.clone()),
        Column::text("NOTES", |it| it.notes.clone()),
    ];

    fn name(&self) -> String {
        self.name.clone()
    }
}

pub(super) fn show_plan(plan: &Plan) -> Result<(), Failure> {
    for text in &plan.notes {
        note!("note: {}", visible(text));
    }
    let rows = plan.columns.iter().map(|column| ColumnRow {
        name: column.name(),
        kind: column.type_name(),
        notes: column.notes.join("; "),
    });
    output::list(Format::Table, &Vec::from_iter(rows))
}

pub(super) fn show_counts(name: &str, counts: Counts) -> Result<(), Failure> {
    let mut line = format!("Loaded {} into {name}", counted(counts.written, "row"));
    if counts.known > 0 {
        line += &format!(
            ", which had {} of this file already",
            counted(counts.known, "row")
        );
    }
    output::say(&format!(
        "{line}. Rejected {}.",
        counted(counts.rejected, "row")
    ))
}

pub(super) fn show_first_query(plan: &Plan) -> Result<(), Failure> {
    let query = shell_word(&format!("{} LIMIT 20;", plan.first_query()));
    output::say(&format!("Try: mainstem sql -e {query}"))
}

/// Lets a person answer a question. Any other error, and a question in a script, is a failure.
pub(super) fn ask(error: Error, options: &mut Options) -> Result<(), Failure> {
    let (Error::Question(question), true) = (&error, confirm::is_typed()) else {
        return Err(error.into());
    };

    note!("{}", visible(&question.message));
    for (number, answer) in (1..).zip(answers(question)) {
        note!("  {number}) {}", visible(&answer));
    }
    note!("Type a number, or nothing to stop:");

    let mut typed = String::new();
    io::stdin().read_line(&mut typed).map_err(Error::Io)?;
    let index = typed
        .trim()
        .parse::<usize>()
        .ok()
        .and_then(|number| number.checked_sub(1));
    match index.and_then(|index| question.choices.get(index)) {
        Some(choice) => Ok(options.set(question.option, &choice.value)?),
        None => Err(error.into()),
    }
}

fn answers(question: &Question) -> Vec<String> {
    question
        .choices
        .iter()
        .map(|choice| {
            let option = format!("--{} {}", question.option, shell_word(&choice.value));
            if choice.label == choice.value {
                option
            } else {
                format!("{option} ({})", choice.label)
            }
        })
        .collect()
}

/// Quotes a text for a shell, since the names in it come from a file.
fn shell_word(text: &str) -> String {
    if text
        .chars()
        .all(|it| it.is_alphanumeric() || "=_-".contains(it))
    {
        text.to_owned()
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::Question(question) => Self::new(Exit::Usage, &question.message)
                .next_step(format!("add {}", answers(&question).join(" or "))),
            Error::Invalid(reason) => Self::new(Exit::Usage, reason),
            Error::Io(error) => {
                Self::new(Exit::Usage, terminal::without_numbers(&error.to_string()))
            }
            Error::Cancelled | Error::Doubled(_) | Error::Interrupted(_) => {
                Self::new(Exit::Other, error.to_string())
            }
            Error::Http(error) => Self::new(Exit::Other, error.to_string())
                .next_step("start the platform, or name the SQL server with --sql-url"),
            Error::Refused { status, message } => match status.as_u16() {
                400 => Self::new(Exit::Usage, message),
                code @ (401 | 403) => refusal(code.into(), &message),
                _ => Self::new(Exit::Other, message),
            },
            Error::Sql(reason) => Self::new(Exit::Other, reason),
            Error::Client(error) => error.into(),
        }
    }
}
