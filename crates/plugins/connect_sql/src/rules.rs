//! Parses the settings that hold SQL.
use crate::schemas;
use connect_api::{Error, Result, config_def::Config, payload::Parts};
use ksql_plan::{
    functions::Functions,
    text::{self, Expression, Field, FunctionStatement, Position, TimeUnit, fragments},
};

pub(crate) const KEY: &str = "ROWKEY";
pub(crate) const VALUE: &str = "ROWVALUE";
pub(crate) const HEADERS: &str = "ROWHEADERS";
const PSEUDOCOLUMNS: [&str; 7] = [
    KEY,
    VALUE,
    HEADERS,
    "ROWTOPIC",
    "ROWTIME",
    "ROWPARTITION",
    "ROWOFFSET",
];

/// Returns the pseudocolumn that a name means, in any case.
pub(crate) fn pseudocolumn(name: &str) -> Option<&'static str> {
    PSEUDOCOLUMNS
        .into_iter()
        .find(|known| known.eq_ignore_ascii_case(name))
}

/// An expression, and the setting that it comes from.
pub(crate) struct Clause {
    pub setting: &'static str,
    pub expression: Expression,
}

/// What an item of `select` or `key` becomes.
pub(crate) enum Target {
    /// The whole key or value.
    Whole,
    Field(String),
    /// Each of its fields becomes a field.
    Star,
}

pub(crate) struct Rules {
    pub functions: Functions,
    pub columns: Vec<Field>,
    pub condition: Option<Clause>,
    pub topic: Option<Clause>,
    /// Empty if the key stays.
    pub key: Vec<(Clause, Target)>,
    /// Empty if the value stays.
    pub select: Vec<(Clause, Target)>,
    pub dropped: Vec<String>,
}

/// Returns an error of SQL with its position.
pub(crate) fn located(error: &text::Error) -> String {
    let Position { line, column } = error.at;
    let text = error.to_string().replace('\n', " ");
    let position = format!("line {line}:{column}: ");

    // Line 0 stands for an unknown position. A known one is shown once.
    if line == 0 || text.starts_with(&position) {
        text
    } else {
        format!("{position}{text}")
    }
}

pub(crate) fn invalid(setting: &'static str) -> impl Fn(text::Error) -> Error {
    move |error| Error::new(format!("`{setting}`: {}", located(&error)))
}

/// Reads `a.b` as `a->b`. As in Debezium, `value.b` and `key.b` are fields of the value and the
/// key.
fn without_qualifiers(expression: &Expression) -> Expression {
    expression.rewrite(&mut |part| {
        let Expression::Column {
            source: Some(source),
            name,
            at,
        } = part
        else {
            return None;
        };

        let column = |name: &str| Expression::Column {
            source: None,
            name: name.to_owned(),
            at: *at,
        };
        let base = Box::new(column(if source == "key" { KEY } else { source }));
        Some(if source == "value" {
            column(name)
        } else {
            Expression::Field {
                base,
                name: name.clone(),
                at: *at,
            }
        })
    })
}

impl Rules {
    /// Reads `functions` and `columns`.
    pub(crate) fn new(config: &Config) -> Result<Self> {
        let columns = config
            .non_empty_string("columns")
            .map_or(Ok(Vec::new()), fragments::fields);
        let columns = columns.map_err(invalid("columns"))?;
        columns
            .iter()
            .try_for_each(|column| schemas::schema(&column.kind).map(drop))?;

        let functions = functions(config.non_empty_string("functions").unwrap_or_default())?;
        Ok(Self {
            functions,
            columns,
            condition: None,
            topic: None,
            key: Vec::new(),
            select: Vec::new(),
            dropped: Vec::new(),
        })
    }

    fn checked(&self, setting: &'static str, expression: &Expression) -> Result<Clause> {
        for part in expression.parts() {
            if let Expression::Call(call) = part {
                self.functions
                    .find(&call.name)
                    .map_err(|error| invalid(setting)(error.at(call.at)))?;
            }
        }
        Ok(Clause {
            setting,
            expression: without_qualifiers(expression),
        })
    }

    pub(crate) fn clause(&self, config: &Config, setting: &'static str) -> Result<Option<Clause>> {
        let Some(text) = config.non_empty_string(setting) else {
            return Ok(None);
        };
        self.checked(
            setting,
            &fragments::expression(text).map_err(invalid(setting))?,
        )
        .map(Some)
    }

    pub(crate) fn items(
        &self,
        setting: &'static str,
        text: Option<&str>,
    ) -> Result<Vec<(Clause, Target)>> {
        let parsed = text
            .map_or(Ok(Vec::new()), fragments::items)
            .map_err(invalid(setting))?;
        let is_alone = parsed.len() == 1;
        let mut items = Vec::new();
        for item in parsed {
            let clause = self.checked(
                setting,
                &item.value.unwrap_or_else(|| Expression::column(VALUE)),
            )?;
            let target = match (&item.alias, &clause.expression) {
                _ if item.is_star => Target::Star,
                (None, _) if is_alone && setting == "key" => Target::Whole,
                (Some(alias), _) if is_alone && pseudocolumn(alias) == Some(VALUE) => Target::Whole,
                (Some(name), _)
                | (None, Expression::Column { name, .. } | Expression::Field { name, .. }) => {
                    if items
                        .iter()
                        .any(|(_, known)| matches!(known, Target::Field(known) if known == name))
                    {
                        return Err(Error::new(format!(
                            "`{setting}` has the field {name} twice"
                        )));
                    }
                    Target::Field(name.clone())
                }
                (None, other) => {
                    return Err(Error::new(format!(
                        "`{setting}`: {other} needs a name; add AS and one"
                    )));
                }
            };
            items.push((clause, target));
        }
        Ok(items)
    }

    /// Returns each name that is read, with its setting.
    fn names(&self) -> Vec<(&'static str, &str)> {
        let items = self
            .key
            .iter()
            .chain(&self.select)
            .map(|(clause, _)| clause);
        let clauses = self.condition.iter().chain(&self.topic).chain(items);
        clauses
            .flat_map(|it| it.expression.column_names().map(|name| (it.setting, name)))
            .collect()
    }

    /// Returns the fields of the value that settings name. `DAY` and `CURRENT_DATE` can be syntax.
    pub(crate) fn named_fields(&self) -> Vec<(&'static str, &str)> {
        let mut names = self.names();
        names.retain(|(_, name)| {
            pseudocolumn(name).is_none()
                && TimeUnit::named(name).is_none()
                && Expression::column(*name).as_clock().is_none()
        });
        names.extend(self.dropped.iter().map(|name| ("drop", name.as_str())));
        names.dedup();
        names
    }

    pub(crate) fn declared(&self, name: &str) -> Option<&Field> {
        self.columns.iter().find(|it| {
            pseudocolumn(&it.name).unwrap_or(&it.name) == pseudocolumn(name).unwrap_or(name)
        })
    }

    /// Whether a clause can be compiled before any record is known.
    pub(crate) fn has_types_of(&self, clause: &Clause) -> bool {
        let is_known = |name| {
            self.declared(name).is_some() || !matches!(pseudocolumn(name), None | Some(KEY | VALUE))
        };
        clause.expression.column_names().all(is_known)
    }

    /// The value is always decoded, because only its converter knows a tombstone.
    pub(crate) fn looks_at(&self) -> Parts {
        let reads = |wanted| {
            self.names()
                .iter()
                .any(|(_, name)| pseudocolumn(name) == Some(wanted))
        };
        Parts {
            key: reads(KEY) || !self.key.is_empty(),
            value: true,
            headers: reads(HEADERS),
        }
    }
}

fn functions(text: &str) -> Result<Functions> {
    wasm::install();
    let mut functions = Functions::over_built_in();
    for mut statement in fragments::functions(text).map_err(invalid("functions"))? {
        if let FunctionStatement::Create { definition, .. } = &mut statement {
            if let Some(text::Export {
                module, hash: None, ..
            }) = definition.export()
            {
                return Err(Error::new(format!(
                    "`functions`: write AS '{module}@HASH', so that all tasks run one version; \
                     `mainstem module list` shows the hash"
                )));
            }

            wasm::resolve(definition, None).map_err(|error| {
                let failure = Error::new(format!("`functions`: {error}"));
                if matches!(error, wasm::Error::Invalid(_)) {
                    failure
                } else {
                    failure.unrelated_to_record()
                }
            })?;
        }

        functions = functions
            .changed_by(&statement)
            .map_err(invalid("functions"))?
            .unwrap_or(functions);
    }
    Ok(functions)
}
