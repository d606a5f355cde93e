//! The defaults and constraints of a table.
//!
//! The types with `Serialize` are stored with each table, so their names must not change.
use super::row_function::RowFunctions;
use crate::{
    Catalog, Column, Environment, Error, Options, Result, Statement, Table, Value, Zone,
    bind::write::{Rule, bind_rule},
    data::{MODIFIER_OFFSET, cast},
    error::fail,
    syntax::write::parse_expression,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// What a table demands of its rows, beyond their types and its key.
#[derive(Clone, Debug)]
pub struct Rules {
    /// One for each column.
    pub columns: Vec<ColumnRules>,
    /// Its `CHECK` constraints.
    pub checks: Vec<Check>,
}

/// The constraint and the default of one column.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ColumnRules {
    /// Whether it is `NOT NULL`.
    pub is_required: bool,
    /// Its `DEFAULT`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default: Option<StoredExpression>,
    /// Set if its default is a counter.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub identity: Option<Identity>,
}

/// When an identity column takes the next number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Identity {
    /// Unless the statement has `OVERRIDING SYSTEM VALUE`.
    Always,
    /// Unless the statement gives a value.
    ByDefault,
}

/// A `CHECK` constraint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// Its name.
    pub name: String,
    /// What must not be false for any row.
    pub condition: StoredExpression,
}

/// An expression in PostgreSQL's dialect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredExpression {
    /// Its text.
    pub text: String,
    /// The time zone in which its literals are read.
    pub zone: String,
}

impl Rules {
    /// Fails if a default or a check is not valid for this table.
    pub fn validate(&self, table: &Table, catalog: &dyn Catalog, options: &Options) -> Result<()> {
        CompiledRules::new(self, table, catalog, options).map(drop)
    }
}

/// Returns the value that existing rows get for a new column. It refuses a volatile default.
pub fn constant_default(
    default: &StoredExpression,
    column: &Column,
    catalog: &dyn Catalog,
    environment: &Arc<dyn Environment>,
    options: &Options,
) -> Result<Value> {
    let statement = compile(default, Rule::ConstantDefault(column), catalog, options)?;
    let mut functions = RowFunctions {
        parameters: &[],
        environment,
        options: options.clone(),
    };
    let value = functions.open(&statement).value(Vec::new())?;
    fit(value, column)
}

#[derive(Debug)]
pub(super) struct CompiledRules {
    pub columns: Vec<ColumnRules>,
    /// One for each column.
    pub defaults: Vec<Option<Statement>>,
    pub checks: Vec<(String, Statement)>,
}

impl CompiledRules {
    pub(super) fn new(
        rules: &Rules,
        table: &Table,
        catalog: &dyn Catalog,
        options: &Options,
    ) -> Result<Self> {
        let mut defaults = Vec::new();
        for (own, column) in rules.columns.iter().zip(&table.columns) {
            let default = own
                .default
                .as_ref()
                .map(|it| compile(it, Rule::Default(column), catalog, options));
            defaults.push(default.transpose()?);
        }

        let mut checks = Vec::new();
        for check in &rules.checks {
            let condition = compile(&check.condition, Rule::Check(table), catalog, options)?;
            checks.push((check.name.clone(), condition));
        }

        Ok(Self {
            columns: rules.columns.clone(),
            defaults,
            checks,
        })
    }
}

fn compile(
    expression: &StoredExpression,
    rule: Rule<'_>,
    catalog: &dyn Catalog,
    options: &Options,
) -> Result<Statement> {
    let options = Options {
        zone: Zone::parse(&expression.zone)?,
        ..options.clone()
    };
    let compiled = parse_expression(&expression.text)
        .and_then(|node| bind_rule(&node, rule, catalog, &options));

    // The position of the error is not in the client's statement.
    compiled.map_err(|error| {
        Error::new(error.code(), error.message()).with_hint(format!(
            "This is in the table's {} ({}).",
            rule.keyword(),
            expression.text
        ))
    })
}

/// Gives a value the length or precision of its column. Unlike a cast, it cuts off only spaces.
pub(super) fn fit(value: Value, column: &Column) -> Result<Value> {
    let kind = column.kind.element().unwrap_or(column.kind);
    match &value {
        _ if column.modifier < 0 => return Ok(value),
        Value::Array(items) => {
            let items = items.iter().map(|item| fit(item.clone(), column));
            return items.collect::<Result<_>>().map(Value::array);
        }
        Value::Text(text) => {
            let length = (column.modifier - MODIFIER_OFFSET) as usize;
            if text.chars().skip(length).any(|letter| letter != ' ') {
                fail!(
                    STRING_DATA_RIGHT_TRUNCATION,
                    "value too long for type {} in column \"{}\"",
                    kind.format(column.modifier),
                    column.name
                );
            }
        }
        _ => {}
    }
    cast::apply_modifier(value, kind, column.modifier)
}
