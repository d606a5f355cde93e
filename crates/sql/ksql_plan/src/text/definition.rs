//! Reads and prints CREATE FUNCTION, CREATE AGGREGATE and their DROP statements.
use super::{
    Call, Error, Expression, Field, Result, SqlType, Statement, lexer::Kind, parser::Parser,
    quoted_if_needed,
};
use std::fmt;

/// [`Statement`] has no variant for a function, so it holds the text under this name.
const FUNCTION: &str = "\0FUNCTION";
/// In a plan, this stands between the name of a user's function and its definitions.
const PIN: &str = ": ";
const MAX_PARAMETERS: usize = 100;

/// The state in the expressions of an aggregate.
pub(crate) const STATE: &str = "STATE";
/// The second state in MERGE.
pub(crate) const OTHER: &str = "OTHER";
/// The expressions of an aggregate.
pub(crate) const STEPS: [&str; 5] = ["INITIAL", "ADD", "REMOVE", "MERGE", "RESULT"];

/// A statement that changes the functions of users.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum FunctionStatement {
    /// CREATE FUNCTION or CREATE AGGREGATE.
    Create {
        /// True for OR REPLACE.
        or_replace: bool,
        /// True for IF NOT EXISTS.
        if_not_exists: bool,
        /// The new overload.
        definition: Box<Definition>,
    },
    /// DROP FUNCTION or DROP AGGREGATE.
    Drop {
        /// True for IF EXISTS.
        if_exists: bool,
        /// In upper case.
        name: String,
        /// The types of one overload. `None` stands for all.
        parameters: Option<Vec<SqlType>>,
    },
}

/// One overload of a user's function. It is displayed as its CREATE statement.
#[derive(Clone, Debug)]
pub struct Definition {
    /// In upper case.
    pub name: String,
    /// The parameters, in order.
    pub parameters: Vec<Field>,
    /// The type of the result.
    pub returns: SqlType,
    /// The principal who has created it.
    pub owner: Option<String>,
    pub(crate) implementation: Implementation,
}

#[derive(Clone, Debug)]
pub(crate) enum Implementation {
    Sql(Expression),
    Wasm(Export),
    Aggregate {
        state: SqlType,
        steps: Vec<(&'static str, Expression)>,
    },
}

/// A function of a WebAssembly module.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Export {
    /// The name of the module.
    pub module: String,
    /// The SHA-256 of the module, in hexadecimal digits.
    pub hash: Option<String>,
    /// The name of the export.
    pub name: String,
}

impl Definition {
    /// Returns the export of a function in WebAssembly.
    pub fn export(&self) -> Option<&Export> {
        if let Implementation::Wasm(export) = &self.implementation {
            Some(export)
        } else {
            None
        }
    }

    /// Fixes the version of the module that a function in WebAssembly calls.
    pub fn set_hash(&mut self, hash: String) {
        if let Implementation::Wasm(export) = &mut self.implementation {
            export.hash = Some(hash);
        }
    }

    /// Replaces each type, also those in casts.
    pub fn resolve_types(&mut self, resolve: &dyn Fn(&SqlType) -> Result<SqlType>) -> Result<()> {
        fn in_casts(
            body: &Expression,
            resolve: &dyn Fn(&SqlType) -> Result<SqlType>,
        ) -> Result<Expression> {
            body.try_rewrite(&mut |part| {
                let Expression::Cast { value, kind } = part else {
                    return Ok(None);
                };
                Ok(Some(Expression::Cast {
                    value: Box::new(in_casts(value, resolve)?),
                    kind: resolve(kind)?,
                }))
            })
        }

        for kind in self
            .parameters
            .iter_mut()
            .map(|it| &mut it.kind)
            .chain([&mut self.returns])
        {
            *kind = resolve(kind)?;
        }

        match &mut self.implementation {
            Implementation::Sql(body) => *body = in_casts(body, resolve)?,
            Implementation::Wasm(_) => {}
            Implementation::Aggregate { state, steps } => {
                *state = resolve(state)?;
                for (_, body) in steps {
                    *body = in_casts(body, resolve)?;
                }
            }
        }
        Ok(())
    }

    pub(crate) fn is_aggregate(&self) -> bool {
        matches!(self.implementation, Implementation::Aggregate { .. })
    }

    pub(crate) fn bodies(&self) -> Vec<&Expression> {
        match &self.implementation {
            Implementation::Sql(body) => vec![body],
            Implementation::Wasm(_) => Vec::new(),
            Implementation::Aggregate { steps, .. } => steps.iter().map(|(_, body)| body).collect(),
        }
    }

    /// Returns what one of the [`STEPS`] of an aggregate can read.
    pub(crate) fn inputs_of(step: &str, state: &SqlType, parameters: &[Field]) -> Vec<Field> {
        let named = |name: &str| Field {
            name: name.to_owned(),
            kind: state.clone(),
        };
        match step {
            "INITIAL" => Vec::new(),
            "RESULT" => vec![named(STATE)],
            "MERGE" => vec![named(STATE), named(OTHER)],
            _ => [&[named(STATE)][..], parameters].concat(),
        }
    }

    fn write(&self, f: &mut fmt::Formatter<'_>, replace: &str, exists: &str) -> fmt::Result {
        let kind = if self.is_aggregate() {
            "AGGREGATE"
        } else {
            "FUNCTION"
        };
        let parameter = |it: &Field| format!("{} {}", quoted_if_needed(&it.name), it.kind);
        let parameters = self
            .parameters
            .iter()
            .map(parameter)
            .collect::<Vec<_>>()
            .join(", ");
        let name = quoted_if_needed(&self.name);
        write!(
            f,
            "CREATE {replace}{kind} {exists}{name}({parameters}) RETURNS {} ",
            self.returns
        )?;

        match &self.implementation {
            Implementation::Sql(body) => write!(f, "RETURN {body};"),
            Implementation::Wasm(Export { module, hash, name }) => {
                let module = hash
                    .as_ref()
                    .map_or_else(|| module.clone(), |hash| format!("{module}@{hash}"));
                let [module, name] = [module, name.clone()].map(Expression::String);
                write!(f, "LANGUAGE WASM AS {module} EXPORT {name};")
            }
            Implementation::Aggregate { state, steps } => {
                write!(f, "WITH (STATE = {state}")?;
                steps
                    .iter()
                    .try_for_each(|(step, body)| write!(f, ", {step} = {body}"))?;
                f.write_str(");")
            }
        }
    }
}

impl fmt::Display for Definition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f, "", "")
    }
}

impl FunctionStatement {
    /// Reads a text that has only such statements. The last one needs no semicolon.
    pub fn parse_all(text: &str) -> Result<Vec<Self>, Error> {
        Parser::new(text, false)?.only(Parser::function_statements)
    }

    /// The same for a text that this type has printed.
    pub fn parse_stored(text: &str) -> Result<Vec<Self>, Error> {
        Parser::for_plan(text).only(Parser::function_statements)
    }

    /// Returns the name of the function.
    pub fn name(&self) -> &str {
        match self {
            Self::Create { definition, .. } => &definition.name,
            Self::Drop { name, .. } => name,
        }
    }
}

impl fmt::Display for FunctionStatement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = |is_set: &bool, words: &'static str| if *is_set { words } else { "" };
        match self {
            Self::Create {
                or_replace,
                if_not_exists,
                definition,
            } => definition.write(
                f,
                words(or_replace, "OR REPLACE "),
                words(if_not_exists, "IF NOT EXISTS "),
            ),
            Self::Drop {
                if_exists,
                name,
                parameters,
            } => {
                write!(
                    f,
                    "DROP FUNCTION {}{}",
                    words(if_exists, "IF EXISTS "),
                    quoted_if_needed(name)
                )?;

                if let Some(kinds) = parameters {
                    write!(
                        f,
                        "({})",
                        kinds
                            .iter()
                            .map(SqlType::to_string)
                            .collect::<Vec<_>>()
                            .join(", ")
                    )?;
                }
                f.write_str(";")
            }
        }
    }
}

impl Statement {
    /// Returns the text of a [`FunctionStatement`].
    pub fn as_function_text(&self) -> Option<&str> {
        match self {
            Self::AlterSystem { name, value } if name == FUNCTION => Some(value),
            _ => None,
        }
    }
}

/// Splits the name of a call in a plan into the function's name and the definitions that it needs.
pub(crate) fn split_pinned(name: &str) -> Option<(&str, &str)> {
    name.split_once(PIN)
        .filter(|(_, definitions)| definitions.starts_with("CREATE "))
}

pub(crate) fn pinned_name(name: &str, definitions: &str) -> String {
    format!("{}{PIN}{definitions}", name.to_uppercase())
}

impl Parser<'_> {
    pub(super) fn at_function_statement(&self) -> bool {
        let kind = self.peek_at(if self.peek_at(1).is("OR") { 3 } else { 1 });
        (self.peek().is("CREATE") || self.peek().is("DROP"))
            && (kind.is("FUNCTION") || kind.is("AGGREGATE"))
    }

    pub(super) fn function_as_statement(&mut self) -> Result<Statement> {
        let value = self.function_statement()?.to_string();
        Ok(Statement::AlterSystem {
            name: FUNCTION.to_owned(),
            value,
        })
    }

    pub(super) fn function_statements(&mut self) -> Result<Vec<FunctionStatement>> {
        let mut statements = Vec::new();
        while self.peek().kind != Kind::End {
            statements.push(self.function_statement()?);
            if !self.take(";") {
                break;
            }
        }
        Ok(statements)
    }

    fn function_statement(&mut self) -> Result<FunctionStatement> {
        let is_drop = self.take("DROP");
        if !is_drop {
            self.need("CREATE")?;
        }

        let or_replace = !is_drop && self.take_all(&["OR", "REPLACE"]);
        let is_aggregate = self.take("AGGREGATE");
        if !is_aggregate {
            self.need("FUNCTION")?;
        }

        let is_conditional = self.take_all(if is_drop {
            &["IF", "EXISTS"]
        } else {
            &["IF", "NOT", "EXISTS"]
        });
        let token = self.peek();
        let name = self.name()?.to_uppercase();

        // The name of a function in a schema begins with that schema.
        let own_name = name.split_once('.').map_or(name.as_str(), |(_, own)| own);
        if own_name.is_empty()
            || !name
                .replacen('.', "", 1)
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
        {
            let message = format!(
                "The name of a function has only letters, digits and `_`: {}",
                token.text
            );
            return Err(self.wrong(token.at, message));
        }

        if is_drop {
            let parameters = if self.take("(") {
                Some(self.optional_list(")", Self::sql_type)?)
            } else {
                None
            };
            return Ok(FunctionStatement::Drop {
                if_exists: is_conditional,
                name,
                parameters,
            });
        }

        let parameters = self.function_parameters(is_aggregate)?;
        self.need("RETURNS")?;
        let returns = self.sql_type()?;
        let implementation = if is_aggregate {
            self.aggregate_steps(&parameters)?
        } else {
            self.function_body(token.text)?
        };
        let definition = Box::new(Definition {
            name,
            parameters,
            returns,
            owner: None,
            implementation,
        });
        Ok(FunctionStatement::Create {
            or_replace,
            if_not_exists: is_conditional,
            definition,
        })
    }

    fn function_parameters(&mut self, is_aggregate: bool) -> Result<Vec<Field>> {
        let at = self.peek().at;
        self.need("(")?;
        let parameters = self.optional_list(")", |parser| {
            Ok(Field {
                name: parser.name()?,
                kind: parser.sql_type()?,
            })
        })?;
        let least = usize::from(is_aggregate);

        if !(least..=MAX_PARAMETERS).contains(&parameters.len()) {
            return Err(self.wrong(
                at,
                format!("The function must have {least} to {MAX_PARAMETERS} parameters."),
            ));
        }

        for (index, Field { name, .. }) in parameters.iter().enumerate() {
            if parameters[..index].iter().any(|it| it.name == *name)
                || (is_aggregate && name == STATE)
            {
                return Err(self.wrong(at, format!("The parameter name {name} is already in use.")));
            }
        }
        Ok(parameters)
    }

    fn function_body(&mut self, written_name: &str) -> Result<Implementation> {
        if !self.take("LANGUAGE") || self.take("SQL") {
            self.need("RETURN")?;
            return self.expression().map(Implementation::Sql);
        }

        self.need("WASM")?;
        self.need("AS")?;
        let reference = self.string()?;
        let (module, hash) = match reference.split_once('@') {
            Some((module, hash)) => (module.to_owned(), Some(hash.to_ascii_lowercase())),
            None => (reference, None),
        };
        let name = if self.take("EXPORT") {
            self.string()?
        } else {
            written_name.trim_matches(['`', '"']).to_owned()
        };
        Ok(Implementation::Wasm(Export { module, hash, name }))
    }

    fn aggregate_steps(&mut self, parameters: &[Field]) -> Result<Implementation> {
        for word in ["WITH", "(", STATE, "="] {
            self.need(word)?;
        }
        let state = self.sql_type()?;
        let mut steps: Vec<(&'static str, Expression)> = Vec::new();
        let lacks = |steps: &[(&str, Expression)], step: &str| {
            steps.iter().all(|(known, _)| *known != step)
        };

        while self.take(",") {
            let Some(step) = STEPS
                .into_iter()
                .find(|step| lacks(&steps, step) && self.take(step))
            else {
                return Err(self
                    .unexpected()
                    .advise("Write each of INITIAL, ADD, REMOVE, MERGE and RESULT at most once."));
            };

            self.need("=")?;
            let inputs = Definition::inputs_of(step, &state, parameters);
            let body = match self.expression()? {
                // The name of a function stands for its call with all inputs.
                Expression::Column {
                    source: None,
                    name,
                    at,
                } if inputs.iter().all(|it| it.name != name) => {
                    let arguments = inputs
                        .iter()
                        .map(|it| Expression::column(&it.name))
                        .collect();
                    Expression::Call(Call {
                        name,
                        arguments,
                        at,
                    })
                }
                body => body,
            };
            steps.push((step, body));
        }

        self.need(")")?;
        if lacks(&steps, "INITIAL") || lacks(&steps, "ADD") {
            return Err(self.wrong(
                self.peek().at,
                "An aggregate needs INITIAL and ADD.".to_owned(),
            ));
        }

        if lacks(&steps, "RESULT") {
            steps.push(("RESULT", Expression::column(STATE)));
        }
        Ok(Implementation::Aggregate { state, steps })
    }
}
