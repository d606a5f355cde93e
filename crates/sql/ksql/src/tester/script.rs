//! Tests in SQL: statements, with ASSERT where something must be true.
//!
//! `--@test: NAME` begins a test. `--@expected.error: TYPE` and `--@expected.message: TEXT` say that its last statement must
//! fail. A file without them is one test.
//!
//! The columns `WINDOWSTART` and `WINDOWEND` of an assertion say which window a row is in.
use super::{Bench, Failure, RowAssertion, judge_error, statements};
use crate::request::script::needs_catalog;
use ksql_plan::text::{self, Error, InsertValues, ParsedStatement, Statement};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

/// Maximum number of scripts that run inside each other.
const MAX_SCRIPT_DEPTH: usize = 16;

/// One test of a script.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScriptTest {
    /// The text behind `--@test:`.
    pub name: String,
    /// The statements of the test, including its ASSERTs.
    pub statements: String,
    /// Whether it must fail, and the text that the error must have.
    pub error: Option<String>,
}

/// Cuts a script into its tests.
pub fn script_tests(script: &str) -> Vec<ScriptTest> {
    let empty = |name: &str| ScriptTest {
        name: name.to_owned(),
        statements: String::new(),
        error: None,
    };
    let mut tests = vec![empty("statements")];

    for line in script.lines() {
        let directive = line
            .trim()
            .strip_prefix("--@")
            .and_then(|line| line.split_once(':'));
        let last = tests.len() - 1;
        match directive.map(|(name, value)| (name.trim(), value.trim())) {
            Some(("test", name)) => tests.push(empty(name)),
            Some(("expected.error", _)) => {
                tests[last].error.get_or_insert_default();
            }
            Some(("expected.message", message)) => tests[last].error = Some(message.to_owned()),
            _ => {
                tests[last].statements += line;
                tests[last].statements.push('\n');
            }
        }
    }

    tests.retain(|test| text::split(&test.statements) != text::split(""));
    tests
}

impl ScriptTest {
    /// Runs the test. The error says what is not as expected.
    pub fn run(&self) -> Result<(), String> {
        self.run_in(Path::new(""))
    }

    /// The same for a test in this folder. RUN SCRIPT looks there for a file that the working directory lacks.
    pub fn run_in(&self, folder: &Path) -> Result<(), String> {
        let mut runner = ScriptRunner {
            bench: Bench::new(BTreeMap::new()),
            seen: BTreeMap::new(),
            folder: folder.to_owned(),
            depth: 0,
        };
        let statements = statements(&self.statements);
        let mut result = Ok(());

        for (index, statement) in statements.iter().enumerate() {
            let Err(error) = runner.run_text(statement, &self.statements) else {
                continue;
            };
            let with_statement = format!("{error}\nin {statement}");
            result = Err(match &self.error {
                None => return Err(with_statement),
                Some(_) if index + 1 == statements.len() => Failure::Last(error.to_string()),
                Some(_) => Failure::Earlier(with_statement),
            });
            break;
        }

        self.error
            .as_ref()
            .map_or(Ok(()), |expected| judge_error(result, expected))
    }

    /// Whether it has statements that only `Server::run_test` runs.
    pub fn needs_server(&self, folder: &Path) -> bool {
        expanded(&self.statements, folder, 0).is_ok_and(|all| {
            needs_catalog(&all.join("\n")) || all.iter().any(|it| RowAssertion::parse(it).is_some())
        })
    }
}

fn read_script(path: &str, folder: &Path, depth: usize) -> Result<String, Error> {
    if depth == MAX_SCRIPT_DEPTH {
        return Err(Error::new(format!(
            "RUN SCRIPT '{path}' is nested more than {MAX_SCRIPT_DEPTH} deep."
        )));
    }
    let script = base::text::read_file(path).or_else(|_| base::text::read_file(folder.join(path)));
    script.map_err(|error| Error::new(format!("RUN SCRIPT cannot read '{path}': {error}")))
}

/// Returns the statements of a script, with those of its file in the place of each RUN SCRIPT.
pub fn expanded(script: &str, folder: &Path, depth: usize) -> Result<Vec<String>, Error> {
    let mut all = Vec::new();
    for statement in statements(script) {
        match text::parse_script(statement)
            .ok()
            .and_then(|mut it| it.pop())
            .map(|it| it.statement)
        {
            Some(Statement::RunScript(path)) => all.extend(expanded(
                &read_script(&path, folder, depth)?,
                folder,
                depth + 1,
            )?),
            _ => all.push(statement.to_owned()),
        }
    }
    Ok(all)
}

struct ScriptRunner {
    bench: Bench,
    /// How many records of each topic were compared.
    seen: BTreeMap<String, usize>,
    folder: PathBuf,
    depth: usize,
}

impl ScriptRunner {
    /// Runs one statement of a script.
    fn run_text(&mut self, statement: &str, script: &str) -> Result<(), Error> {
        text::parse_script(&self.bench.substituted(statement, script)?)?
            .iter()
            .try_for_each(|it| self.run(it))
    }

    fn run_file(&mut self, path: &str) -> Result<(), Error> {
        let script = read_script(path, &self.folder, self.depth)?;
        self.depth += 1;
        let result = statements(&script)
            .into_iter()
            .try_for_each(|statement| self.run_text(statement, &script));
        self.depth -= 1;
        result
    }

    fn run(&mut self, parsed: &ParsedStatement) -> Result<(), Error> {
        match &parsed.statement {
            Statement::AssertValues(values) => self.next_record(values, false),
            Statement::AssertTombstone(values) => self.next_record(values, true),
            Statement::AssertSource(expected) => self.bench.judge().assert_source(parsed, expected),
            Statement::RunScript(path) => self.run_file(path),
            _ => {
                self.bench.run(parsed)?;
                self.seen
                    .retain(|topic, _| self.bench.topics.contains_key(topic));
                Ok(())
            }
        }
    }

    fn next_record(&mut self, values: &InsertValues, is_tombstone: bool) -> Result<(), Error> {
        let topic = self
            .bench
            .catalogue()
            .source(&values.target)
            .map(|source| source.topic.clone())
            .unwrap_or_default();
        let seen = self.seen.entry(topic.clone()).or_default();
        let next = self.bench.records(&topic).nth(*seen);
        *seen += 1;
        self.bench
            .judge()
            .assert_record(values, is_tombstone, (*seen - 1, next))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCRIPT: &str = "
--@test: rows are filtered
CREATE STREAM a (id INT KEY, n INT) WITH (kafka_topic='a', value_format='JSON');
CREATE STREAM b AS SELECT * FROM a WHERE n > 1;
INSERT INTO a VALUES (1, 1);
INSERT INTO a (id, n, ROWTIME) VALUES (2, 2, 5);
ASSERT VALUES b (id, n, ROWTIME) VALUES (2, 2, 5);
ASSERT STREAM b (id INT KEY, n INT) WITH (kafka_topic='B', value_format='JSON');

--@test: a missing stream is an error
--@expected.error: io.confluent.ksql.util.KsqlException
--@expected.message: Source `C` does not exist.
CREATE STREAM d AS SELECT * FROM c;

--@test: a wrong assertion fails
CREATE STREAM a (id INT KEY, n INT) WITH (kafka_topic='a', value_format='JSON');
INSERT INTO a VALUES (1, 1);
ASSERT VALUES a (id, n) VALUES (1, 2);

--@test: windows have bounds
CREATE STREAM a (id INT KEY, n INT) WITH (kafka_topic='a', value_format='JSON');
CREATE TABLE t AS SELECT id, COUNT(*) AS c FROM a WINDOW TUMBLING (SIZE 1 SECOND) GROUP BY id;
CREATE TABLE s AS SELECT id, COUNT(*) AS c FROM a WINDOW SESSION (1 SECOND) GROUP BY id;
INSERT INTO a (id, n, ROWTIME) VALUES (1, 1, 1500);
INSERT INTO a (id, n, ROWTIME) VALUES (1, 1, 2100);
ASSERT VALUES t (id, c, WINDOWSTART, WINDOWEND) VALUES (1, 1, 1000, 2000);
ASSERT VALUES t (id, WINDOWSTART, c) VALUES (1, '1970-01-01T00:00:02', 1);
ASSERT VALUES s (id, c) VALUES (1, 1);
ASSERT NULL VALUES s (id, WINDOWEND) KEY (1, 1500);
ASSERT VALUES s (id, c, WINDOWSTART, WINDOWEND) VALUES (1, 2, 1500, 2100);

--@test: a wrong window is shown
CREATE STREAM a (id INT KEY, n INT) WITH (kafka_topic='a', value_format='JSON');
CREATE TABLE t AS SELECT id, COUNT(*) AS c FROM a WINDOW TUMBLING (SIZE 1 SECOND) GROUP BY id;
INSERT INTO a (id, n, ROWTIME) VALUES (1, 1, 1500);
ASSERT VALUES t (id, c, WINDOWSTART) VALUES (1, 1, 2000);
";

    #[test]
    fn scripts_pass_or_say_why_not() {
        let results: Vec<(String, Result<(), String>)> = script_tests(SCRIPT)
            .into_iter()
            .map(|test| (test.name.clone(), test.run()))
            .collect();
        assert_eq!(results[0], ("rows are filtered".to_owned(), Ok(())));
        assert_eq!(
            results[1],
            ("a missing stream is an error".to_owned(), Ok(()))
        );
        assert!(
            results[2]
                .1
                .as_ref()
                .unwrap_err()
                .contains(r#"wanted 1 -> {"N":2}"#),
            "{:?}",
            results[2]
        );
        assert_eq!(results[3].1, Ok(()));

        let shown = results[4].1.as_ref().unwrap_err();
        assert!(
            shown.contains("found  1 in the window from 1000 ->"),
            "{shown}"
        );
        assert!(
            shown.contains("wanted 1 in the window from 2000 ->"),
            "{shown}"
        );
        assert_eq!(results.len(), 5);
    }
}
