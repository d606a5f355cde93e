//! Compiles the defaults and constraints of a table.
use super::{ColumnRules, Rules, StoredExpression, row_function::RowFunctions};
use crate::{
    Catalog, Column, Environment, Error, Options, Result, Statement, Table, Value, Zone,
    bind::write::{Rule, bind_rule},
    data::{MODIFIER_OFFSET, cast},
    error::fail,
    syntax::write::parse_expression,
};
use std::sync::Arc;

/// Fails if a default or a check is not valid for this table.
pub fn validate_rules(
    rules: &Rules,
    table: &Table,
    catalog: &dyn Catalog,
    options: &Options,
) -> Result<()> {
    CompiledRules::new(rules, table, catalog, options).map(drop)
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
