//! `mainstem sql`: a prompt for SQL, the server that runs its queries, and tests for files of
//! statements.
mod api;
mod csv;
mod deployment;
mod output;
mod prompt;
mod server;
mod syntax;
mod table;
mod test;

use super::roles::read_statements;
use crate::failure::{Exit, Failure};
use api::Api;
use clap::{Args, Subcommand, ValueEnum};
use prompt::Session;
use std::{
    io::{self, IsTerminal},
    path::PathBuf,
};

/// Query topics in standard SQL, or with ksqlDB's statements.
///
/// Without a statement it opens a prompt. Tab completes, and Ctrl-C ends a query but not the
/// prompt. `\h` and the first words of a statement print its syntax.
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    before_help = "Examples:
  mainstem sql                                  # opens a prompt
  mainstem sql -e 'SELECT * FROM topics.sales'  # infers a topic's columns
  mainstem sql -e 'SELECT * FROM revenue' -o csv
  mainstem sql -e 'SUBSCRIBE revenue WITH (progress)' -o json
  mainstem sql -f statements.sql
  mainstem sql apply shop.sql                   # deploys a file
  mainstem sql server                           # starts a server"
)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Server(server::Arguments),
    Test(test::Arguments),
    Plan(deployment::PlanArguments),
    Apply(deployment::ApplyArguments),
    Export(deployment::ExportArguments),
}

#[derive(Debug, Args)]
pub(crate) struct ClientArguments {
    /// Run these statements, and end. Repeatable: the values are the lines of one script.
    #[arg(short, long, value_name = "STATEMENTS")]
    execute: Vec<String>,
    /// Run the statements in this file, and end.
    #[arg(short, long, value_name = "FILE", conflicts_with = "execute")]
    file: Option<PathBuf>,
    /// Output format. `json` prints responses as the server sends them. `csv` prints the rows of
    /// queries, and the responses to other statements on standard error.
    #[arg(
        short = 'o',
        long = "output",
        value_name = "FORMAT",
        value_enum,
        ignore_case = true,
        default_value_t
    )]
    format: Format,
    /// In CSV, put an apostrophe before text that a spreadsheet would run as a formula.
    #[arg(long)]
    escape_formulas: bool,
    /// Variable for the statements, which write it as `${NAME}`. Repeatable.
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = crate::text::key_value)]
    define: Vec<(String, String)>,
    /// Dialect of the statements that both have, such as SELECT without EMIT and CREATE VIEW.
    /// Default: `postgres`, unless the server sets another.
    #[arg(long, value_name = "DIALECT", value_parser = ["postgres", "ksql"], overrides_with = "dialect")]
    dialect: Option<String>,
    /// URL of the server, with http:// or https://. Default: `$MAINSTEM_SQL_URL`, then
    /// the profile, then `http://localhost:8088`.
    #[arg(long, value_name = "URL")]
    url: Option<String>,
    #[command(flatten)]
    profile: crate::cluster::ProfileArgument,
    #[command(flatten)]
    login: super::rest::LoginArguments,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum Format {
    #[default]
    #[value(alias = "tabular")]
    Table,
    Json,
    Csv,
}

pub(crate) fn run(arguments: Arguments) -> Result<(), Failure> {
    match arguments.command {
        Some(Command::Server(arguments)) => server::run(arguments),
        Some(Command::Test(arguments)) => test::run(&arguments),
        Some(Command::Plan(arguments)) => deployment::plan(arguments),
        Some(Command::Apply(arguments)) => deployment::apply(arguments),
        Some(Command::Export(arguments)) => deployment::export(arguments),
        None => run_client(arguments.client),
    }
}

fn run_client(arguments: ClientArguments) -> Result<(), Failure> {
    let ClientArguments {
        execute,
        file,
        format,
        escape_formulas,
        define,
        dialect,
        url,
        profile,
        login,
    } = arguments;

    let statements = match &file {
        Some(path) => Some(read_statements(path)?),
        None if !execute.is_empty() => Some(with_semicolon(execute.join("\n"))),
        None if !io::stdin().is_terminal() => Some(read_input()?),
        None => None,
    };
    let mut session = Session::new(Api::new(url, profile, login)?, format, define);
    session.csv.escapes_formulas = escape_formulas;
    session.choose_dialect(dialect);
    match statements {
        Some(statements) => crate::runtime::block_on(session.run_all(&statements, file.as_deref())),
        None => prompt::run(session),
    }
}

/// The end of an argument also ends a statement. A file without the semicolon may be cut off.
fn with_semicolon(statements: String) -> String {
    if ksql_plan::text::split(&statements).unfinished.is_some() {
        statements + "\n;"
    } else {
        statements
    }
}

fn read_input() -> Result<String, Failure> {
    let mut statements = base::text::read(io::stdin()).map_err(|error| {
        let text = terminal::without_numbers(&error.to_string());
        Failure::new(
            Exit::Usage,
            format!("cannot read the statements on standard input: {text}"),
        )
    })?;
    statements.truncate(before_exit(&statements));
    Ok(statements)
}

/// Where somebody leaves who types these lines at the prompt.
fn before_exit(statements: &str) -> usize {
    let mut start = 0;
    for line in statements.split_inclusive('\n') {
        let word = line.trim().trim_end_matches(';').to_ascii_lowercase();
        let leaves = matches!(word.as_str(), "exit" | "quit");
        if leaves
            && ksql_plan::text::split(&statements[..start])
                .unfinished
                .is_none()
        {
            return start;
        }
        start += line.len();
    }
    start
}

#[cfg(test)]
mod tests {
    use super::before_exit;

    #[test]
    fn lines_behind_exit_are_not_read() {
        for (statements, read) in [
            ("SHOW TOPICS;\nexit\nSHOW TABLES;\n", "SHOW TOPICS;\n"),
            ("SELECT\nexit\nFROM a;\n", "SELECT\nexit\nFROM a;\n"),
            ("Quit;", ""),
        ] {
            assert_eq!(&statements[..before_exit(statements)], read);
        }
    }
}
