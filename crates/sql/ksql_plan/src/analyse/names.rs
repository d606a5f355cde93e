//! Finds the source of each column, and names each column of the result.
use crate::{
    catalogue::{PSEUDO_COLUMNS, Source, WINDOW_BOUNDS, is_system_column},
    eval::{Scope, compile, parse_timestamp},
    functions::Functions,
    plan::{KeyPart, SORT_COLUMN_PREFIX, Step},
    text::{
        Error, Expression, Field, Location, Query, SelectItem, SortKey, SqlType, TimeUnit, nearest,
        quoted,
    },
};
use base::{ColdSort, CollectOrdered};
use std::{collections::BTreeSet, sync::Arc};

type Result<T> = std::result::Result<T, Error>;

/// A source by the name that the query gives it.
#[derive(Clone, Debug)]
pub(crate) struct Alias {
    pub name: String,
    /// For a subquery, this describes its result.
    pub source: Arc<Source>,
    pub subquery: Option<Arc<Subquery>>,
}

/// The plan of a subquery. Its rows have only the selected columns.
#[derive(Debug)]
pub(crate) struct Subquery {
    pub step: Step,
    pub columns: Vec<Field>,
    /// Which columns come from the key.
    pub key_parts: Vec<Option<KeyPart>>,
}

impl Alias {
    /// The columns that expressions can read.
    pub(crate) fn columns(&self) -> Vec<Field> {
        match &self.subquery {
            Some(subquery) => subquery.columns.clone(),
            None => self
                .source
                .schema
                .processing(self.source.window.is_some())
                .fields(),
        }
    }
}

/// The sources of a query.
#[derive(Clone, Debug)]
pub(crate) struct Names {
    pub sources: Vec<Alias>,
    /// Whether `*` has the bounds of the window that is in the key. Results in topics have them in
    /// their own key.
    pub shows_windows: bool,
    /// How many queries stand around this one.
    pub depth: usize,
    pub options: QueryOptions,
}

/// What the settings and the queries around it say about a query.
#[derive(Clone, Debug, Default)]
pub(crate) struct QueryOptions {
    pub grace_ms: Option<i64>,
    /// Whether somebody has chosen `retention_ms`, in which `None` is for ever.
    pub has_retention: bool,
    pub retention_ms: Option<i64>,
    /// Whether windows send only their final results.
    pub is_final: bool,
    /// Whether its rows become those of CREATE TABLE.
    pub wants_table: bool,
    /// Whether it is only checked, as the definition of a view.
    pub is_view: bool,
    /// The largest values of its columns that the query around it keeps.
    pub limits: Vec<(String, i64)>,
    /// The names that the query around it reads. `None` for all columns.
    pub read: Option<Vec<String>>,
}

/// A column of the result.
#[derive(Clone, Debug)]
pub(crate) struct SelectedColumn {
    /// With a source on each column.
    pub expression: Expression,
    pub name: String,
    /// Whether the statement names the column itself.
    pub named: bool,
}

/// An expression as people wrote it: without the sources of its columns.
pub(crate) fn unqualified(expression: &Expression) -> Expression {
    expression.rewrite(&mut |part| match part {
        Expression::Column { name, at, .. } => Some(Expression::Column {
            source: None,
            name: name.clone(),
            at: *at,
        }),
        _ => None,
    })
}

impl Names {
    pub(crate) fn joined(&self) -> bool {
        self.sources.len() > 1
    }

    fn has(alias: &Alias, name: &str) -> bool {
        if let Some(subquery) = &alias.subquery {
            return subquery.columns.iter().any(|column| column.name == name);
        }
        let window = alias.source.window.is_some();
        alias.source.schema.column(name).is_some()
            || PSEUDO_COLUMNS.iter().any(|(pseudo, _)| *pseudo == name)
            || (window && WINDOW_BOUNDS.iter().any(|(bound, _)| *bound == name))
    }

    /// Puts its source on each column.
    ///
    /// `clause` is for the message, and `extra` are names that the query itself makes.
    pub(crate) fn qualified(
        &self,
        expression: &Expression,
        clause: &str,
        extra: &[&str],
    ) -> Result<Expression> {
        expression.try_rewrite(&mut |part| {
            if let Expression::Lambda { parameters, body } = part {
                // A plan stores `A.X` as `X`, which would then mean the parameter.
                let is_column =
                    |parameter: &&String| body.column_names().any(|name| name == *parameter);
                if let Some(name) = parameters.iter().find(is_column) {
                    return Err(Error::new(format!(
                        "Lambda function argument can't be a column name: {name}"
                    )));
                }
            }
            let Expression::Column { source, name, at } = part else {
                return Ok(None);
            };
            self.source_of(source.as_deref(), name, *at, clause, extra)
                .map(Some)
        })
    }

    fn source_of(
        &self,
        source: Option<&str>,
        name: &str,
        at: Location,
        clause: &str,
        extra: &[&str],
    ) -> Result<Expression> {
        let made = |source: Option<&str>| {
            let known =
                source.is_none_or(|source| self.sources.iter().any(|alias| alias.name == source));
            (known && extra.contains(&name)).then(|| Expression::Column {
                source: None,
                name: name.to_owned(),
                at,
            })
        };

        // The bounds of the query's own window hide those of its source.
        if let (true, Some(bound)) = (
            WINDOW_BOUNDS.iter().any(|(bound, _)| *bound == name),
            made(source),
        ) {
            return Ok(bound);
        }

        let fits = |alias: &&Alias| {
            source.is_none_or(|source| source == alias.name) && Self::has(alias, name)
        };
        let found: Vec<&Alias> = self.sources.iter().filter(fits).collect();
        match found.as_slice() {
            [only] => Ok(Expression::Column {
                source: Some(only.name.clone()),
                name: name.to_owned(),
                at,
            }),
            [] if source.is_none() && extra.contains(&name) => Ok(Expression::Column {
                source: None,
                name: name.to_owned(),
                at,
            }),
            [] => {
                if let Some(unit) = TimeUnit::named(name).filter(|_| source.is_none()) {
                    return Ok(Expression::Unit(unit));
                }
                if let Some(call) = Expression::column(name)
                    .as_clock()
                    .filter(|_| source.is_none())
                {
                    return Ok(call);
                }

                let full = source.map_or(name.to_owned(), |source| format!("{source}.{name}"));
                let known = self
                    .sources
                    .iter()
                    .flat_map(|alias| alias.source.schema.0.iter());
                let near = nearest(name, known.map(|column| column.name.as_str()));
                let near = near.map(|near| format!("Did you mean {near}?"));
                let in_subquery = is_system_column(name)
                    && self.sources.iter().any(|alias| alias.subquery.is_some());
                let select_it =
                    in_subquery.then(|| format!("Select {name} in the subquery, with an alias."));
                let mut message = format!("{at}: {clause} column '{full}' cannot be resolved.");

                if clause == "SELECT"
                    && source.is_none()
                    && self.joined()
                    && name.starts_with("ROWKEY")
                {
                    message = format!("{at}: Column '{full}' cannot be resolved.");
                }

                if clause == "PARTITION BY" {
                    message += &format!(
                        " '{full}' must be a column in the source schema since PARTITION BY is \
                         applied on the input."
                    );
                }
                Err(Error::new(message).at(at).hint(select_it.or(near)))
            }
            several => {
                let mut names: Vec<String> = several
                    .iter()
                    .map(|alias| format!("{}.{name}", alias.name))
                    .collect();
                names.cold_sort();
                let names = listed(&names, "or");
                Err(Error::new(format!(
                    "{at}: Column '{name}' is ambiguous. Could be {names}."
                ))
                .at(at))
            }
        }
    }

    /// The name that a column has inside the query. In joins it begins with that of its source.
    pub(crate) fn internal_name(&self, source: &str, name: &str) -> String {
        if self.joined() {
            format!("{source}_{name}")
        } else {
            name.to_owned()
        }
    }

    /// An expression with the names that columns have inside the query.
    pub(crate) fn internal(&self, expression: &Expression) -> Expression {
        expression.rewrite(&mut |part| match part {
            Expression::Column {
                source: Some(source),
                name,
                at,
            } => Some(Expression::Column {
                source: None,
                name: self.internal_name(source, name),
                at: *at,
            }),
            _ => None,
        })
    }

    /// How ksqlDB's messages show an expression.
    pub(crate) fn shown(&self, expression: &Expression) -> String {
        self.internal(expression).to_string()
    }

    /// All columns that expressions can read, by their names inside the query.
    pub(crate) fn columns(&self) -> Vec<Field> {
        let mut fields = Vec::new();
        for alias in &self.sources {
            fields.extend(alias.columns().into_iter().map(|column| Field {
                name: self.internal_name(&alias.name, &column.name),
                kind: column.kind,
            }));
        }
        fields
    }

    /// The columns of the result, with `*` spelled out.
    ///
    /// `key` are expressions that have become keys, with their names; `*` begins with them. `extra`
    /// are other columns that the query makes.
    pub(crate) fn selected(
        &self,
        query: &Query,
        functions: &Functions,
        key: &[(Expression, String)],
        extra: &[&str],
    ) -> Result<Vec<SelectedColumn>> {
        let mut generated = NameGenerator::new(self);
        let extra: Vec<&str> = key
            .iter()
            .map(|(_, name)| name.as_str())
            .chain(extra.iter().copied())
            .collect();
        let mut selected: Vec<SelectedColumn> = Vec::new();

        for item in &query.select {
            match item {
                SelectItem::All { source, at } => {
                    let keys = key.iter().filter(|_| source.is_none());
                    selected.extend(keys.map(|(expression, name)| SelectedColumn {
                        expression: expression.clone(),
                        name: name.clone(),
                        named: false,
                    }));

                    let taken: Vec<Expression> = key
                        .iter()
                        .map(|(expression, _)| expression.clone())
                        .collect();
                    let all = self
                        .all(source.as_deref(), *at, query.partition_by.is_some())
                        .into_iter();
                    selected.extend(
                        all.filter(|column| {
                            source.is_some() || !taken.contains(&column.expression)
                        }),
                    );
                }
                SelectItem::AllFields { base, at } => {
                    let base = self.qualified(base, "SELECT", &extra)?;
                    let columns = self.columns();
                    let kind =
                        compile(&self.internal(&base), &Scope::new(&columns, functions))?.kind;
                    let Some(SqlType::Struct(fields)) = kind else {
                        let message = match self.internal(&base) {
                            Expression::Field { name, .. } => {
                                format!("Field {name} is not a STRUCT type.")
                            }
                            Expression::Column { name, .. } => {
                                format!("Column {} is not a STRUCT type.", quoted(&name))
                            }
                            other => format!("{other} is not a STRUCT type."),
                        };
                        return Err(Error::new(message).at(*at));
                    };

                    for field in fields.iter() {
                        let base = Box::new(base.clone());
                        let expression = Expression::Field {
                            base,
                            name: field.name.clone(),
                            at: *at,
                        };
                        selected.push(SelectedColumn {
                            expression,
                            name: field.name.clone(),
                            named: false,
                        });
                    }
                }
                SelectItem::Expression {
                    value,
                    alias: Some(name),
                    ..
                } if let Some(key) = SortKey::in_column(value) => {
                    let expression = self.sort_key(key, &selected, &extra)?;
                    selected.push(SelectedColumn {
                        expression,
                        name: name.clone(),
                        named: true,
                    });
                }
                SelectItem::Expression { value, alias, at } => {
                    let expression = self.qualified(value, "SELECT", &extra)?;
                    let is_own = |alias: &str| matches!(value, Expression::Column { name, .. } if name.eq_ignore_ascii_case(alias));
                    let reserved = alias.as_ref().map(|alias| alias.to_uppercase());
                    if let Some(alias) = reserved
                        .as_ref()
                        .filter(|alias| is_system_column(alias) && !is_own(alias))
                    {
                        let message = format!(
                            "{} is a reserved column name. You cannot use it as an alias for a \
                             column.",
                            quoted(alias)
                        );
                        return Err(Error::new(message).at(*at));
                    }

                    let name = alias.clone().unwrap_or_else(|| generated.name(&expression));
                    selected.push(SelectedColumn {
                        expression,
                        name,
                        named: alias.is_some(),
                    });
                }
            }
        }
        Ok(selected)
    }

    /// Resolves a key of ORDER BY: a position, the name of a selected column, or an expression over
    /// the sources.
    fn sort_key(
        &self,
        key: &Expression,
        selected: &[SelectedColumn],
        extra: &[&str],
    ) -> Result<Expression> {
        let mut visible = selected
            .iter()
            .filter(|column| !column.name.starts_with(SORT_COLUMN_PREFIX));
        if let Expression::Integer(position) = key {
            let index = usize::try_from(*position)
                .ok()
                .and_then(|position| position.checked_sub(1));
            let column = index
                .and_then(|index| visible.nth(index))
                .map(|column| column.expression.clone());
            return column.ok_or_else(|| {
                Error::new(format!(
                    "ORDER BY position {position} is not in the SELECT list."
                ))
            });
        }

        let with_aliases = key.rewrite(&mut |part| {
            let Expression::Column {
                source: None, name, ..
            } = part
            else {
                return None;
            };
            // Inside an expression, a column of a source hides an alias.
            let is_hidden = part != key && self.sources.iter().any(|alias| Self::has(alias, name));
            visible
                .clone()
                .find(|column| column.name == *name && !is_hidden)
                .map(|column| column.expression.clone())
        });
        self.qualified(&with_aliases, "ORDER BY", extra)
    }

    /// Whether an expression is a key column of a source.
    pub(crate) fn is_key(&self, expression: &Expression) -> bool {
        let Expression::Column {
            source: Some(source),
            name,
            ..
        } = expression
        else {
            return false;
        };
        self.sources
            .iter()
            .any(|alias| alias.name == *source && alias.source.schema.is_key(name))
    }

    /// The columns of one source or of all. Keys come first, unless the query makes new ones.
    fn all(&self, source: Option<&str>, at: Location, new_keys: bool) -> Vec<SelectedColumn> {
        let mut columns = Vec::new();
        for alias in self
            .sources
            .iter()
            .filter(|alias| source.is_none_or(|source| source == alias.name))
        {
            let schema = &alias.source.schema;
            let key = || schema.key().map(|column| column.name.as_str());
            let rest = schema
                .0
                .iter()
                .map(|column| column.name.as_str())
                .filter(|name| !schema.is_key(name));

            // Behind a join, what every record has are columns like others.
            let shows_windows = self.joined() || self.shows_windows;
            let bounds = WINDOW_BOUNDS
                .iter()
                .filter(|_| shows_windows && alias.source.window.is_some());
            let pseudo = PSEUDO_COLUMNS.iter().filter(|_| self.joined() && new_keys);
            let bounds = bounds.map(|(name, _)| *name);
            let names: Vec<&str> = if let Some(subquery) = &alias.subquery {
                subquery
                    .columns
                    .iter()
                    .map(|column| column.name.as_str())
                    .collect()
            } else if new_keys {
                rest.chain(pseudo.map(|(name, _)| *name))
                    .chain(bounds)
                    .chain(key())
                    .collect()
            } else {
                key().chain(bounds).chain(rest).collect()
            };
            columns.extend(names.into_iter().map(|name| SelectedColumn {
                expression: Expression::Column {
                    source: Some(alias.name.clone()),
                    name: name.to_owned(),
                    at,
                },
                name: self.internal_name(&alias.name, name),
                named: false,
            }));
        }
        columns
    }
}

/// Makes names for columns that the statement does not name.
pub(crate) struct NameGenerator<'a> {
    names: &'a Names,
    /// The names of the sources' columns and those that were made, as stem and number.
    used: BTreeSet<(String, usize)>,
}

/// Splits `NAME_2` into `NAME` and 2. A name without a number has 0.
fn numbered(name: &str) -> (String, usize) {
    let split = name
        .rsplit_once('_')
        .and_then(|(stem, number)| Some((stem.to_owned(), number.parse().ok()?)));
    split.unwrap_or_else(|| (name.to_owned(), 0))
}

impl<'a> NameGenerator<'a> {
    pub(crate) fn new(names: &'a Names) -> Self {
        let columns = names
            .sources
            .iter()
            .flat_map(|alias| &alias.source.schema.0);
        Self {
            names,
            used: columns.map(|column| numbered(&column.name)).collect_set(),
        }
    }

    pub(crate) fn name(&mut self, expression: &Expression) -> String {
        let sources = |name: &str| {
            self.names
                .sources
                .iter()
                .filter(|alias| Names::has(alias, name))
                .count()
        };

        match expression {
            Expression::Column {
                source: Some(source),
                name,
                ..
            } if sources(name) > 1 => {
                format!("{source}_{name}")
            }
            Expression::Column { name, .. } => name.clone(),
            Expression::Field { name, .. } if self.used.insert(numbered(name)) => name.clone(),
            Expression::Field { name, .. } => self.next(&numbered(name).0),
            _ => self.next("KSQL_COL"),
        }
    }

    /// Returns the stem with the first number that is free.
    pub(crate) fn next(&mut self, stem: &str) -> String {
        let taken = self
            .used
            .range((stem.to_owned(), 0)..=(stem.to_owned(), usize::MAX));
        let number = taken
            .zip(0..)
            .take_while(|((_, taken), number)| taken == number)
            .count();
        self.used.insert((stem.to_owned(), number));
        if number == 0 && stem != "KSQL_COL" {
            stem.to_owned()
        } else {
            format!("{stem}_{number}")
        }
    }
}

/// Writes `A, B and C`, with this word before the last.
pub(crate) fn listed(items: &[String], word: &str) -> String {
    match items {
        [] => String::new(),
        [only] => only.clone(),
        [rest @ .., last] => format!("{} {word} {last}", rest.join(", ")),
    }
}

/// Lets times be compared to text: `ROWTIME > '2020-01-01'`.
pub(crate) fn with_times(condition: &Expression) -> Result<Expression> {
    let is_time = |side: &Expression| matches!(side, Expression::Column { name, .. } if name == "ROWTIME" || WINDOW_BOUNDS.iter().any(|(bound, _)| bound == name));
    let moment = |side: &Expression| -> Result<Box<Expression>> {
        let Expression::String(text) = side else {
            return Ok(Box::new(side.clone()));
        };
        let at = parse_timestamp(text).map_err(|error| Error::new(error.to_string()))?;
        Ok(Box::new(Expression::Bigint(at)))
    };
    condition.try_rewrite(&mut |part| match part {
        Expression::Comparison {
            operator,
            left,
            right,
            at,
        } if is_time(left) || is_time(right) => {
            let left = moment(left)?;
            let right = moment(right)?;
            Ok(Some(Expression::Comparison {
                operator: *operator,
                left,
                right,
                at: *at,
            }))
        }
        Expression::Between { value, from, to } if is_time(value) => {
            Ok(Some(Expression::Between {
                value: value.clone(),
                from: moment(from)?,
                to: moment(to)?,
            }))
        }
        _ => Ok(None),
    })
}

/// Checks that a condition is a BOOLEAN.
pub(crate) fn check_where(
    condition: &Expression,
    shown: &str,
    clause: &str,
    columns: &[Field],
    functions: &Functions,
) -> Result<()> {
    let program = compile(condition, &Scope::new(columns, functions)).map_err(|error| {
        let message = format!("Error in {clause} expression: {}", error.message);
        Error {
            message,
            statement: shown.to_owned(),
            ..error
        }
    })?;

    match program.kind {
        Some(SqlType::Boolean) => Ok(()),
        kind => {
            let kind = kind.map_or("null".to_owned(), |kind| kind.to_string());
            Err(Error::new(format!(
                "Type error in {clause} expression: Should evaluate to boolean but is {shown} \
                 ({kind}) instead."
            )))
        }
    }
}
