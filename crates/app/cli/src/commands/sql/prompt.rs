//! Sends statements to the server and shows the responses, at a prompt or one after the other.
use super::{
    Format,
    api::{Api, Response},
    csv,
    output::{cell, entity},
    syntax,
    table::Table,
};
use crate::{
    failure::{Exit, Failure},
    output,
};
use base::CollectOrdered;
use host::machine::UserFolder;
use ksql_plan::text::{self, ParsedStatement, SourceNames, Statement};
use rustyline::{
    Config, Editor, Helper,
    completion::Completer,
    error::ReadlineError,
    highlight::Highlighter,
    hint::Hinter,
    history::FileHistory,
    validate::{ValidationContext, ValidationResult, Validator},
};
use serde_json::{Value, json, value::RawValue};
use sql::server::{Endpoint, endpoint_of};
use std::{
    collections::BTreeMap,
    fs,
    io::{self, IsTerminal},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

/// Rows that come within this time after the first are measured for the widths of the columns.
const SAMPLING_TIME: Duration = Duration::from_millis(200);
/// Maximum number of rows that are measured.
const MAX_SAMPLED_ROWS: usize = 500;
const DIALECT_SETTING: &str = "mainstem.sql.dialect";
/// How an error begins among the lines of PRINT.
const PRINT_ERROR: &str = r#"{"@type":"generic_error""#;

const HELP: &str = "\
Statements end with a semicolon and may have several lines.
  CREATE SOURCE sales (city text, amount numeric) FROM WEBHOOK;
  CREATE MATERIALIZED VIEW revenue AS
    SELECT city, sum(amount) AS total FROM sales GROUP BY city;
  CREATE SINK report FROM revenue INTO JDBC (url = 'sqlite:report.db');
  SELECT * FROM revenue;               the rows as they are now
  SUBSCRIBE revenue;                   the rows and their changes, until Ctrl-C
  SELECT * FROM topics.sales;          the records of any topic
  DESCRIBE revenue;                    the columns
  SHOW MATERIALIZED VIEWS;             also SOURCES, TABLES, SINKS, TOPICS
  \\h CREATE SOURCE                     the syntax of a statement; \\h lists them all
This is PostgreSQL's dialect. ksqlDB's own statements, such as CREATE STREAM, work too.
For all of its dialect, SET 'mainstem.sql.dialect'='ksql';
Other commands: help, output table, output json, output csv, run script 'FILE', exit
";

/// The state of one user's session.
#[derive(Debug)]
pub(super) struct Session {
    api: Api,
    format: Format,
    pub csv: csv::Encoder,
    properties: BTreeMap<String, String>,
    variables: BTreeMap<String, String>,
    /// Whether Ctrl-C ends only the query.
    is_prompt: bool,
    /// Whether it has written rows, which its queries must then find in views too.
    has_written: bool,
}

impl Session {
    pub(super) fn new(api: Api, format: Format, variables: Vec<(String, String)>) -> Self {
        let variables = variables.into_iter().collect_map();
        Self {
            api,
            format,
            csv: csv::Encoder::default(),
            properties: BTreeMap::new(),
            variables,
            is_prompt: false,
            has_written: false,
        }
    }

    pub(super) fn choose_dialect(&mut self, name: Option<String>) {
        self.properties
            .extend(name.map(|name| (DIALECT_SETTING.to_owned(), name)));
    }

    /// Returns the text before the cursor, which shows a choice of ksqlDB's dialect.
    fn prompt(&self) -> &'static str {
        match self.properties.get(DIALECT_SETTING) {
            Some(name) if name.eq_ignore_ascii_case("ksql") => "ksql> ",
            _ => "sql> ",
        }
    }

    /// Runs statements up to the first that fails. The failure says which one that is.
    pub(super) async fn run_all(
        &mut self,
        statements: &str,
        file: Option<&Path>,
    ) -> Result<(), Failure> {
        let script = text::split(statements);
        let all: Vec<&str> = script
            .statements
            .into_iter()
            .chain(script.unfinished)
            .collect();

        for (number, statement) in (1..).zip(&all) {
            let Err(failure) = self.run(statement).await else {
                continue;
            };
            // The text of a statement is not shown, because it can have a password.
            let place = format!("statement {number} of {}", all.len());
            let line = text::line_of(statement, statements);
            return Err(match file {
                Some(file) => failure.at(&format!("{}:{line}: {place}", file.display())),
                None if all.len() > 1 => failure.at(&format!("{place}, in line {line}")),
                None => failure,
            });
        }
        Ok(())
    }

    /// Runs a statement until it ends or somebody presses Ctrl-C.
    async fn run(&mut self, statement: &str) -> Result<(), Failure> {
        let is_prompt = self.is_prompt;
        tokio::select! {
            result = self.execute(statement) => result,
            _ = tokio::signal::ctrl_c() => {
                // The server ends a query when the connection closes.
                if is_prompt { output::say("") } else { Err(Failure::ended(Exit::Interrupted)) }
            }
        }
    }

    async fn execute(&mut self, statement: &str) -> Result<(), Failure> {
        if let Some(words) = syntax::requested(statement) {
            return output::print(&syntax::describe(words)?);
        }

        // The server reports the same syntax errors, but this needs no server.
        let substituted =
            text::substitute(statement, &self.variables).map_err(|error| syntax_error(&error))?;
        self.has_written |= sql::server::is_write(&substituted);

        let parsed = match text::parse(&substituted) {
            Err(_) if sql::server::is_adhoc_query(&substituted) => {
                return self.select(statement, false).await;
            }
            Err(error) => {
                return match endpoint_of(&substituted) {
                    Some(Endpoint::Subscription) => self.select(statement, true).await,
                    Some(_) => self.print(&self.send(statement).await?),
                    None => Err(syntax_error(&error)),
                };
            }
            Ok(parsed) => parsed,
        };

        let Some(ParsedStatement {
            statement: parsed, ..
        }) = parsed.into_iter().next()
        else {
            return Ok(());
        };

        match parsed {
            Statement::Query(query) => return self.select(statement, query.emit.is_some()).await,
            Statement::Print(_) => return self.select(statement, true).await,
            _ => {}
        }

        let response = self.send(statement).await?;
        self.remember(parsed);
        self.print(&response)
    }

    /// Runs a statement that has no stream of rows, and returns its responses.
    async fn send(&self, statement: &str) -> Result<Value, Failure> {
        let body = json!({
            "ksql": statement,
            "streamsProperties": self.properties,
            "sessionVariables": self.variables,
        });
        let response = self.api.post("/ksql?adhoc=true", &body).await?;
        let is_success = response.is_success();
        let response = response.json().await?;
        if is_success {
            Ok(response)
        } else {
            Err(server_error(&response))
        }
    }

    fn print(&self, response: &Value) -> Result<(), Failure> {
        if self.format == Format::Json {
            return output::print(
                &(serde_json::to_string_pretty(response).unwrap_or_default() + "\n"),
            );
        }

        for response in response.as_array().into_iter().flatten() {
            let warnings = response["warnings"].as_array().into_iter().flatten();
            for message in warnings.filter_map(|warning| warning["message"].as_str()) {
                note!("warning: {message}");
            }

            let text = entity(response, output::width());
            let text = terminal::visible_lines(&text);
            if self.format != Format::Csv {
                output::print(&text)?;
            } else if !text.is_empty() {
                note!("{}", text.trim_end());
            }
        }
        Ok(())
    }

    /// Settings and variables live here, because the server forgets them after each request.
    fn remember(&mut self, statement: Statement) {
        match statement {
            Statement::SetProperty { name, value } => drop(self.properties.insert(name, value)),
            Statement::UnsetProperty(name) => drop(self.properties.remove(&name)),
            Statement::Define { name, value } => drop(self.variables.insert(name, value)),
            Statement::Undefine(name) => self
                .variables
                .retain(|known, _| !known.eq_ignore_ascii_case(&name)),
            _ => {}
        }
    }

    /// Shows rows as they come. The first row of a push query may come late or never.
    async fn select(&self, statement: &str, is_push_query: bool) -> Result<(), Failure> {
        let body = json!({
            "sql": statement, "properties": self.properties, "sessionVariables": self.variables,
        });

        let mut path = "/query-stream?adhoc=true&markers=true".to_owned();
        if self.has_written {
            path += "&written=true";
        }
        if self.format != Format::Json {
            path += "&text=true";
        }

        let mut response = self.api.post(&path, &body).await?;
        if !response.is_success() {
            return Err(server_error(&response.json().await?));
        }
        self.show(&mut response, is_push_query).await
    }

    async fn show(&self, response: &mut Response, is_push_query: bool) -> Result<(), Failure> {
        let Some(first) = response.line().await? else {
            return Ok(());
        };
        let header: Value = serde_json::from_str(&first).unwrap_or_default();
        let names = header["columnNames"].as_array();
        if names.is_some() && self.format == Format::Csv {
            return show_csv(self.csv, &header, response).await;
        }
        let (Some(names), Format::Table) = (names, self.format) else {
            // Lines of PRINT, or JSON for a program.
            output::print_line(&terminal::visible_lines(&first))?;
            if first.starts_with(PRINT_ERROR) {
                return Err(row_error(&first));
            }

            // Any object in the place of a row is an error.
            let error_start = if names.is_some() { "{" } else { PRINT_ERROR };
            while let Some(line) = response.line().await? {
                output::print_line(&terminal::visible_lines(&line))?;
                if line.starts_with(error_start) {
                    return Err(row_error(&line));
                }
            }
            return Ok(());
        };

        let headings: Vec<String> = names.iter().map(cell).collect();
        let width = output::width();
        let mut rows = Vec::new();
        let mut ended = false;

        // A person wants to see at once that the query runs.
        let mut deadline =
            (is_push_query && width.is_some()).then(|| Instant::now() + SAMPLING_TIME);
        while rows.len() < MAX_SAMPLED_ROWS {
            let left = deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
            let line = match left {
                None => response.line().await?,
                Some(left) => match tokio::time::timeout(left, response.line()).await {
                    Ok(line) => line?,
                    Err(_) => break,
                },
            };
            let Some(line) = line else {
                ended = true;
                break;
            };
            rows.push(row(&line)?);
            deadline.get_or_insert_with(|| Instant::now() + SAMPLING_TIME);
        }

        let table = match width {
            Some(width) if rows.len() < 2 && !ended => Table::even(&headings, width),
            width => Table::new(&headings, &rows, width),
        };
        output::print(&table.row(&headings))?;
        for row in &rows {
            output::print(&table.row(row))?;
        }

        while !ended {
            match response.line().await? {
                Some(line) => output::print(&table.row(&row(&line)?))?,
                None => ended = true,
            }
        }
        Ok(())
    }

    /// Names for completion. Without a server there are none.
    async fn names(&self) -> Vec<SourceNames> {
        let body = json!({ "ksql": "LIST STREAMS EXTENDED; LIST TABLES EXTENDED;" });
        let Ok(response) = self.api.post("/ksql", &body).await else {
            return Vec::new();
        };
        let Ok(response) = response.json().await else {
            return Vec::new();
        };

        let lists = response.as_array().into_iter().flatten();
        let sources =
            lists.flat_map(|list| list["sourceDescriptions"].as_array().into_iter().flatten());
        let names = |source: &Value| SourceNames {
            name: cell(&source["name"]),
            columns: source["fields"]
                .as_array()
                .into_iter()
                .flatten()
                .map(|field| cell(&field["name"]))
                .collect(),
        };
        sources.map(names).collect()
    }
}

/// The cells of a row. An error comes as an object in its place.
fn row(line: &str) -> Result<Vec<String>, Failure> {
    if let Ok(cells) = serde_json::from_str::<Vec<&RawValue>>(line) {
        // Only strings lose their quotes. So NULL is seen, and a number keeps its digits, such as
        // the last one of 12.50.
        let text = |raw: &RawValue| match serde_json::from_str(raw.get()) {
            Ok(Value::String(text)) => text,
            Ok(Value::Array(items))
                if !items.is_empty() && items.iter().all(|it| it.is_string() && it != "") =>
            {
                cell(&items.into())
            }
            Ok(Value::Number(_)) => schema::infer::without_padding(raw.get()).to_owned(),
            _ => raw.get().to_owned(),
        };
        return Ok(cells.into_iter().map(text).collect());
    }

    Err(row_error(line))
}

/// Returns the failure for a line that is no row.
fn row_error(line: &str) -> Failure {
    match serde_json::from_str(line) {
        Ok(error) => server_error(&error),
        Err(_) => Failure::new(
            Exit::Other,
            format!("the SQL server sent a row that is not JSON: {line}"),
        ),
    }
}

async fn show_csv(
    mut encoder: csv::Encoder,
    header: &Value,
    response: &mut Response,
) -> Result<(), Failure> {
    // A file must get the data unchanged, and a terminal must not obey its control characters.
    let is_terminal = io::stdout().is_terminal();
    let types = header["columnTypes"].as_array().into_iter().flatten();
    let numeric_columns = Vec::from_iter(types.map(|it| csv::is_numeric(&cell(it))));

    // The first line has the names, which are no numbers.
    let mut next = Some(header["columnNames"].to_string());
    let mut is_numeric: &[bool] = &[];

    while let Some(array) = next {
        let has_warned = encoder.has_written_formula;
        let line = encoder
            .line(&array, is_numeric)
            .ok_or_else(|| row_error(&array))?;
        if encoder.has_written_formula && !has_warned {
            note!(
                "warning: a spreadsheet would run some of this text as a formula; --escape-formulas keeps it as text"
            );
        }

        if is_terminal {
            output::print_line(&terminal::visible_lines(&line))?;
        } else {
            output::print_line(&line)?;
        }
        next = response.line().await?;
        is_numeric = &numeric_columns;
    }
    Ok(())
}

pub(super) fn server_error(response: &Value) -> Failure {
    let message = response["message"]
        .as_str()
        .unwrap_or("the SQL server refused the statement");
    let exit = match response["error_code"].as_u64().unwrap_or_default() / 100 {
        400 | 417 => Exit::Usage,
        status @ (401 | 403) => return crate::commands::rest::refusal(status, message),
        404 => Exit::NotFound,
        _ => Exit::Other,
    };

    // A failure is one line, and PostgreSQL's messages have no full stop before their hint.
    match message.split_once('\n') {
        Some((what, hint))
            if what.starts_with(char::is_lowercase) && !what.ends_with(['.', ':', '?']) =>
        {
            Failure::new(exit, format!("{what}. {hint}"))
        }
        _ => Failure::new(exit, message),
    }
}

fn syntax_error(error: &text::Error) -> Failure {
    let failure = Failure::new(Exit::Usage, error.message.as_str());
    match &error.hint {
        Some(hint) => failure.next_step(hint.as_str()),
        None => failure,
    }
}

/// Reads statements from a person until they leave.
pub(super) fn run(mut session: Session) -> Result<(), Failure> {
    session.is_prompt = true;
    let failed = |error: ReadlineError| {
        Failure::new(
            Exit::Other,
            format!("cannot read from the terminal: {error}"),
        )
    };
    let runtime = crate::runtime::current_thread()?;
    let mut editor: Editor<EditorHelper, FileHistory> =
        Editor::with_config(Config::builder().auto_add_history(true).build()).map_err(failed)?;
    let history = history_file();
    if let Some(path) = &history {
        // There is none at the first time.
        let _ = editor.load_history(path);
    }

    output::print("Type a statement, or help. Ctrl-D ends the prompt.\n")?;
    loop {
        editor.set_helper(Some(EditorHelper {
            names: runtime.block_on(session.names()),
        }));
        let line = match editor.readline(session.prompt()) {
            Ok(line) => line,
            // Forgets what was typed, as a shell does.
            Err(ReadlineError::Interrupted) => continue,
            Err(ReadlineError::Eof) => break,
            Err(error) => return Err(failed(error)),
        };
        match runtime.block_on(session.command(line.trim())) {
            Ok(true) => {}
            Ok(false) => break,
            Err(failure) => note!("{}", failure.line()),
        }
    }

    if let Some(path) = &history {
        let _ = editor.save_history(path);
    }
    Ok(())
}

impl Session {
    /// Runs what was typed. Returns false for `exit` and `quit`.
    async fn command(&mut self, typed: &str) -> Result<bool, Failure> {
        let words: Vec<&str> = typed.trim_end_matches(';').split_whitespace().collect();
        let lower = words.join(" ").to_lowercase();
        match lower.as_str() {
            "" => {}
            "exit" | "quit" => return Ok(false),
            "help" => output::print(HELP)?,
            "output table" | "output tabular" => self.format = Format::Table,
            "output csv" => self.format = Format::Csv,
            "output json" => self.format = Format::Json,
            _ if lower.starts_with("run script ") => {
                let path = words[2..].join(" ");
                let path = Path::new(path.trim_matches('\''));
                self.run_all(&super::read_statements(path)?, Some(path))
                    .await?;
            }
            _ => self.run_all(typed, None).await?,
        }
        Ok(true)
    }
}

/// Returns the file in the user's state directory.
fn history_file() -> Option<PathBuf> {
    let directory = UserFolder::State.path()?.join("mainstem");
    fs::create_dir_all(&directory).ok()?;
    Some(directory.join("sql-history"))
}

/// Completes words, and lets a statement go on until its semicolon.
struct EditorHelper {
    names: Vec<SourceNames>,
}

impl Helper for EditorHelper {}

impl Highlighter for EditorHelper {}

impl Hinter for EditorHelper {
    type Hint = String;
}

impl Completer for EditorHelper {
    type Candidate = String;

    fn complete(
        &self,
        line: &str,
        pos: usize,
        _: &rustyline::Context<'_>,
    ) -> rustyline::Result<(usize, Vec<String>)> {
        let functions = ksql_plan::functions::Functions::built_in();
        let functions: Vec<String> = functions
            .iter()
            .map(|function| function.name.to_uppercase())
            .collect();
        let functions: Vec<&str> = functions.iter().map(String::as_str).collect();
        Ok(text::complete(
            line.get(..pos).unwrap_or_default(),
            &self.names,
            &functions,
        ))
    }
}

impl Validator for EditorHelper {
    fn validate(&self, context: &mut ValidationContext<'_>) -> rustyline::Result<ValidationResult> {
        Ok(if is_complete(context.input()) {
            ValidationResult::Valid(None)
        } else {
            ValidationResult::Incomplete
        })
    }
}

/// Whether Enter sends what was typed. Commands of the prompt need no semicolon.
fn is_complete(typed: &str) -> bool {
    let lower = typed.trim().to_lowercase();
    let is_command = matches!(lower.as_str(), "" | "exit" | "quit" | "help")
        || lower.starts_with("output ")
        || lower.starts_with("run script ")
        || syntax::requested(typed).is_some();
    is_command || text::split(typed).unfinished.is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_statement_goes_on_until_its_semicolon() {
        for (typed, complete) in [
            ("", true),
            ("exit", true),
            ("output json", true),
            ("\\h create source", true),
            ("SHOW STREAMS;", true),
            ("SHOW STREAMS", false),
            ("SELECT *\nFROM orders", false),
            ("SELECT ';", false),
            ("SHOW STREAMS; -- all of them", true),
        ] {
            assert_eq!(is_complete(typed), complete, "{typed}");
        }
    }

    #[test]
    fn an_error_in_the_place_of_a_row_ends_the_query() {
        assert_eq!(
            row(r#"[12.50, "a", null, ["b", "c"]]"#).unwrap(),
            ["12.50", "a", "null", "b, c"]
        );
        let failure =
            row(r#"{"@type": "generic_error", "error_code": 50000, "message": "too slow"}"#)
                .unwrap_err();
        assert_eq!(
            (failure.exit(), failure.line()),
            (Exit::Other, "error: too slow".to_owned())
        );
    }

    #[test]
    fn no_array_is_blank() {
        assert_eq!(row(r#"[[], [""], {}]"#).unwrap(), ["[]", r#"[""]"#, "{}"]);
    }
}
