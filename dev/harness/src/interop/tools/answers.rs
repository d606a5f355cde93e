//! What Kafka's tools answered, as data in `interop/tools/answers/`.
//!
//! ```text
//! $ kafka-topics --list --bootstrap-server {b}
//! exit 0
//!   orders
//! ```
//!
//! `exit 1, error` says that there was a message on standard error, too. Answers stand in the order
//! of their commands.

use super::lines::Stderr;
use crate::workspace;
use anyhow::{Context, Result, bail};
use std::{
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
};

const FOLDER: &str = "interop/tools/answers";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Answer {
    /// `None` if a signal ended the tool.
    pub(super) exit: Option<i32>,
    pub(super) stderr: Stderr,
    /// Standard output.
    pub(super) lines: Vec<String>,
}

impl Answer {
    fn head(&self) -> String {
        let exit = self
            .exit
            .map_or("signal".to_owned(), |code| code.to_string());
        let stderr = match self.stderr {
            Stderr::Nothing => "",
            Stderr::Warning => ", warning",
            Stderr::Error => ", error",
        };
        format!("exit {exit}{stderr}")
    }

    fn parse_head(head: &str) -> Result<Self> {
        let words = head
            .strip_prefix("exit ")
            .with_context(|| format!("`{head}` is no exit code"))?;
        let (exit, stderr) = match words.split_once(", ") {
            None => (words, Stderr::Nothing),
            Some((exit, "warning")) => (exit, Stderr::Warning),
            Some((exit, "error")) => (exit, Stderr::Error),
            Some((_, other)) => bail!("`{other}` is no kind of message"),
        };
        let exit = if exit == "signal" {
            None
        } else {
            Some(exit.parse()?)
        };
        Ok(Self {
            exit,
            stderr,
            lines: Vec::new(),
        })
    }
}

/// The answers to the commands of one file, in order.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Answers(Vec<(String, Answer)>);

impl Answers {
    /// Reads the answers to a file of `interop/tools/`.
    pub(super) fn read(file: &Path) -> Result<Self> {
        let path = path(file)?;
        let text = fs::read_to_string(&path).with_context(|| {
            format!(
                "no answers of Kafka in {}; run `cargo xtask interop tools --against-kafka`",
                path.display()
            )
        })?;
        Self::parse(&text).with_context(|| path.display().to_string())
    }

    pub(super) fn write(&self, file: &Path) -> Result<()> {
        let path = path(file)?;
        fs::create_dir_all(path.parent().context("a file lies in a folder")?)?;
        Ok(fs::write(path, self.text())?)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn push(&mut self, line: &str, answer: Answer) {
        self.0.push((line.to_owned(), answer));
    }

    /// Returns the answer to the line that is the `nth` of its file. A file whose lines changed has
    /// none.
    pub(super) fn get(&self, nth: usize, line: &str) -> Result<&Answer> {
        match self.0.get(nth) {
            Some((recorded, answer)) if recorded == line => Ok(answer),
            _ => bail!(
                "the lines changed since Kafka's answers were recorded; run `cargo xtask interop \
                 tools --against-kafka`"
            ),
        }
    }

    fn text(&self) -> String {
        let mut text = String::new();
        for (line, answer) in &self.0 {
            let _ = writeln!(text, "$ {line}\n{}", answer.head());
            for line in &answer.lines {
                let _ = writeln!(text, "{}", format!("  {line}").trim_end());
            }
        }
        text
    }

    fn parse(text: &str) -> Result<Self> {
        let mut answers = Self::default();
        let mut lines = text.lines();
        while let Some(line) = lines.next() {
            if let Some(command) = line.strip_prefix("$ ") {
                let head = lines.next().context("a command without an answer")?;
                answers.push(command, Answer::parse_head(head)?);
            } else {
                let (_, answer) = answers
                    .0
                    .last_mut()
                    .context("an answer without a command")?;
                answer
                    .lines
                    .push(line.strip_prefix("  ").unwrap_or(line).to_owned());
            }
        }
        Ok(answers)
    }
}

fn path(file: &Path) -> Result<PathBuf> {
    Ok(workspace::root()
        .join(FOLDER)
        .join(file.file_name().context("a file has a name")?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_come_back_as_they_were_written() {
        let mut answers = Answers::default();
        let lines = ["one", "", "  two"].map(str::to_owned).to_vec();
        answers.push(
            "~a b",
            Answer {
                exit: Some(0),
                stderr: Stderr::Nothing,
                lines,
            },
        );
        answers.push(
            "a",
            Answer {
                exit: Some(1),
                stderr: Stderr::Error,
                lines: Vec::new(),
            },
        );
        answers.push(
            "a",
            Answer {
                exit: None,
                stderr: Stderr::Warning,
                lines: Vec::new(),
            },
        );

        let text = answers.text();
        assert_eq!(
            text,
            "$ ~a b\nexit 0\n  one\n\n    two\n$ a\nexit 1, error\n$ a\nexit signal, warning\n"
        );
        assert_eq!(Answers::parse(&text).unwrap(), answers);
        assert_eq!(answers.get(1, "a").unwrap().exit, Some(1));
        assert!(answers.get(0, "a").is_err() && answers.get(3, "a").is_err());
    }
}
