//! `CREATE SOURCE name [(columns)] FROM system [(options)] [CHECK (condition)]`.
use super::{table::CreateTable, tree::Existing};
use crate::{
    Result,
    error::fail,
    syntax::{TokenKind, parser::Parser},
};

/// The definition of a relation whose rows come from outside.
#[derive(Clone, Debug)]
pub struct CreateSource {
    /// Its name, and its columns if it has a list of them.
    pub table: CreateTable,
    /// The word after `FROM`.
    pub system: SourceSystem,
    /// The names and values after that.
    pub options: Vec<(String, OptionValue)>,
    /// What must be true for each request to a webhook.
    pub check: Option<String>,
}

impl CreateSource {
    /// Whether it takes columns from the records of its topic.
    pub fn infers_columns(&self) -> bool {
        self.table.has_star || (self.system == SourceSystem::Kafka && self.table.columns.is_empty())
    }
}

/// Where the rows of a source come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are the keywords")]
pub enum SourceSystem {
    Kafka,
    Webhook,
}

/// The value of an option that says how to reach another system.
#[derive(Clone, Debug)]
pub enum OptionValue {
    /// A string, a number or a word.
    Plain(String),
    /// `SECRET 'reference'`.
    Secret(String),
}

const SYSTEMS: &[(&str, SourceSystem)] = &[
    ("kafka", SourceSystem::Kafka),
    ("webhook", SourceSystem::Webhook),
];

impl Parser<'_> {
    /// Whether a name comes next, and not ksqlDB's `STREAM`, `TABLE` or `CONNECTOR` before one.
    pub(super) fn is_at_source(&self) -> bool {
        matches!(self.peek(1), "(" | "." | "from")
    }

    pub(super) fn create_source(&mut self, existing: Existing) -> Result<CreateSource> {
        let table = self.create_table(existing)?;
        self.expect("from")?;
        let Some(system) = self.choose(SYSTEMS) else {
            fail!(FEATURE_NOT_SUPPORTED @ self.at(), "a source is FROM KAFKA or FROM WEBHOOK, \
                or without a schema and columns FROM POSTGRES or FROM MYSQL")
        };

        let options = self.system_options()?;
        let mut check = None;
        if system == SourceSystem::Webhook && self.eat("check (") {
            check = Some(self.expression_text(&[")"])?);
            self.expect(")")?;
        }

        Ok(CreateSource {
            table,
            system,
            options,
            check,
        })
    }

    pub(super) fn system_options(&mut self) -> Result<Vec<(String, OptionValue)>> {
        if self.peek(0) != "(" {
            return Ok(Vec::new());
        }

        self.list_in_parentheses(|parser| {
            let name = parser.label()?;
            parser.expect("=")?;
            if parser.kind(1) == Some(TokenKind::String) && parser.eat("secret") {
                return Ok((name, OptionValue::Secret(parser.advance())));
            }
            Ok((name, OptionValue::Plain(parser.option_value()?)))
        })
    }
}
