//! Why a file is not loaded.

use file_io::format::Fault;
use serde::Serialize;

/// Why a file is not loaded.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Only a person can say what the file means. Nothing was written.
    #[error("{}", .0.message)]
    Question(Question),
    /// The person has cancelled the load.
    #[error("the load was cancelled, and nothing was written")]
    Cancelled,
    /// The file or an option is wrong.
    #[error("{0}")]
    Invalid(String),
    /// A load on another machine has written the same rows to this topic.
    #[error(
        "another load has written this file at the same time, so {0} has rows twice; load it again with --existing replace"
    )]
    Doubled(String),
    /// The SQL server refuses a statement, or cannot be reached.
    #[error("{0}")]
    Sql(String),
    /// The SQL server does not take the file for a table.
    #[error("{message}")]
    Refused {
        /// The status of its response.
        status: web::StatusCode,
        /// Its reason.
        message: String,
    },
    /// The SQL server cannot be asked about a table.
    #[error(transparent)]
    Http(#[from] web::Error),
    /// The request with the rows for a table has got no response.
    #[error("{0}; the file is loaded either whole or not at all, and it is safe to load it again")]
    Interrupted(web::Error),
    /// The file cannot be read.
    #[error(transparent)]
    Io(#[from] std::io::Error),
    /// The cluster has failed.
    #[error(transparent)]
    Client(#[from] client::Error),
}

/// A question that one of the [`Options`](crate::Options) answers.
#[derive(Debug, Serialize)]
pub struct Question {
    /// What is unclear, with an example.
    pub message: String,
    /// The name of the option.
    pub option: &'static str,
    /// The possible answers.
    pub choices: Vec<Choice>,
}

/// An answer to a [`Question`].
#[derive(Debug, Serialize)]
pub struct Choice {
    /// The value of the option.
    pub value: String,
    /// What it means.
    pub label: String,
}

impl Error {
    pub(crate) fn ask_about_rejections(message: String) -> Self {
        Self::question(message, "rejections", &[("allow", "load the other rows")])
    }

    pub(crate) fn question(
        message: String,
        option: &'static str,
        choices: &[(&str, &str)],
    ) -> Self {
        let choices = choices.iter().map(|&(value, label)| Choice {
            value: value.to_owned(),
            label: label.to_owned(),
        });
        Self::Question(Question {
            message,
            option,
            choices: choices.collect(),
        })
    }
}

impl From<Fault> for Error {
    fn from((Fault::Incomplete(reason) | Fault::Invalid(reason)): Fault) -> Self {
        Self::Invalid(reason)
    }
}
