//! The statements about sinks, and about sources that follow a database.
use super::{
    source::OptionValue,
    tree::{Existing, Name},
};
use crate::{Result, error::fail, syntax::parser::Parser};
use sql_values::choice::Choice;

/// `CREATE SOURCE name FROM POSTGRES | MYSQL (options) [FOR TABLES (...)] [EXCEPT ...]`.
#[derive(Clone, Debug)]
pub struct CreateDatabaseSource {
    /// Its name, which is also that of its schema.
    pub name: String,
    /// What happens if the name is taken.
    pub existing: Existing,
    /// The word after `FROM`.
    pub system: DatabaseSystem,
    /// The names and values after that.
    pub options: Vec<(String, OptionValue)>,
    /// What it takes from the database.
    pub choice: Choice,
}

/// A kind of database that a source can follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are the keywords")]
pub enum DatabaseSystem {
    Postgres,
    Mysql,
}

/// `CREATE SINK name FROM relation | (query) | SCHEMA name [EXCEPT TABLES (...)] INTO system
/// (options)`.
#[derive(Clone, Debug)]
pub struct CreateSink {
    /// Its name.
    pub name: Name,
    /// What happens if the name is taken.
    pub existing: Existing,
    /// What it delivers.
    pub input: SinkInput,
    /// The tables of a schema that it leaves out.
    pub except_tables: Vec<String>,
    /// The word after `INTO`.
    pub system: String,
    /// The names and values after that.
    pub options: Vec<(String, OptionValue)>,
}

/// What a sink delivers.
#[derive(Clone, Debug)]
pub enum SinkInput {
    /// A table, a source or a view.
    Relation(Name),
    /// The rows of a query.
    Query {
        /// Its text, without the parentheses.
        text: String,
        /// Its offset in the statement.
        offset: usize,
    },
    /// The tables and materialized views of a schema.
    Schema(String),
}

/// The tables that `SHOW`, `CHECK` or `REFRESH` is about.
#[derive(Clone, Debug)]
pub enum Subject {
    /// `SOURCE name`.
    Source(String),
    /// `TABLE name`, which is one of a source.
    Table(Name),
    /// `SINK name [TABLE name]`.
    Sink(Name, Option<String>),
}

const DATABASES: &[(&str, DatabaseSystem)] = &[
    ("postgres", DatabaseSystem::Postgres),
    ("postgresql", DatabaseSystem::Postgres),
    ("mysql", DatabaseSystem::Mysql),
    ("mariadb", DatabaseSystem::Mysql),
];

impl Parser<'_> {
    pub(super) fn is_at_database_source(&self) -> bool {
        self.peek(1) == "from" && DATABASES.iter().any(|(word, _)| self.peek(2) == *word)
    }

    pub(super) fn create_database_source(
        &mut self,
        existing: Existing,
    ) -> Result<CreateDatabaseSource> {
        if existing == Existing::Replace {
            fail!(
                FEATURE_NOT_SUPPORTED,
                "a source cannot be replaced; change its address or login with ALTER SOURCE name SET \
                 (url = ...), or its tables with ALTER SOURCE name FOR TABLES (...)"
            );
        }

        let name = self.name()?;
        self.expect("from")?;
        let system = self.choose(DATABASES).ok_or_else(|| self.unexpected())?;
        let options = self.system_options()?;
        Ok(CreateDatabaseSource {
            name,
            existing,
            system,
            options,
            choice: self.choice()?,
        })
    }

    pub(super) fn create_sink(&mut self, existing: Existing) -> Result<CreateSink> {
        let name = self.object_name()?;
        self.expect("from").map_err(|error| {
            error.with_hint("Write CREATE SINK name FROM (query) INTO KAFKA (topic = 'name').")
        })?;
        let input = if !matches!(self.peek(1), "into" | ".") && self.eat("schema") {
            SinkInput::Schema(self.name()?)
        } else if self.eat("(") {
            self.sink_query()?
        } else {
            SinkInput::Relation(self.object_name()?)
        };

        let mut except_tables = Vec::new();
        if matches!(input, SinkInput::Schema(_)) && self.eat("except") {
            self.expect("tables")
                .map_err(|error| error.with_hint("Write EXCEPT TABLES (name, ...)."))?;
            except_tables = self.list_in_parentheses(Self::label)?;
        }

        self.expect("into")?;
        let system = self.label()?;
        let options = self.system_options()?;

        Ok(CreateSink {
            name,
            existing,
            input,
            except_tables,
            system,
            options,
        })
    }

    /// Reads a query, and the parenthesis that closes it.
    fn sink_query(&mut self) -> Result<SinkInput> {
        let offset = self.at();
        let mut depth = 0;
        while !self.ends_after(0) {
            match self.peek(0) {
                "(" => depth += 1,
                ")" if depth == 0 => break,
                ")" => depth -= 1,
                _ => {}
            }
            self.position += 1;
        }

        let text = self.text_since(offset).to_owned();
        self.expect(")")?;
        Ok(SinkInput::Query { text, offset })
    }

    /// Whether `SOURCE` or `SINK` comes next, and not as a part of ksqlDB's `SHOW SINK CONNECTORS`.
    pub(super) fn is_at_connector(&self) -> bool {
        matches!(self.peek(0), "source" | "sink") && self.peek(1) != "connectors"
    }

    pub(super) fn subject(&mut self) -> Result<Subject> {
        if self.eat("source") {
            return self.name().map(Subject::Source);
        }
        if self.eat("table") {
            return self.object_name().map(Subject::Table);
        }

        self.expect("sink")?;
        let name = self.object_name()?;
        let table = self.eat("table").then(|| self.label()).transpose()?;
        Ok(Subject::Sink(name, table))
    }
}
