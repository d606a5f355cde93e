//! Pure: the functions of SQL, in one table.
//!
//! The same table resolves calls, compiles them, and serves DESCRIBE FUNCTION; [`reference()`]
//! writes the page about all functions from it. Functions of users join it by [`Functions::add`],
//! or by [`Functions::changed_by`] for a statement.
mod aggregate;
mod array;
mod bytes;
pub(crate) mod calendar;
mod date;
mod guest;
mod json;
mod lambda;
mod map;
mod math;
mod reference;
mod regex;
mod signature;
mod standard;
mod string;
mod table;
mod url;
mod user;

pub(crate) use aggregate::of_user;
pub use aggregate::{Aggregation, DistinctEntry, MakeAggregation};
pub(crate) use guest::new_linker;
pub use guest::{GuestFunction, Linker, set_runtime};
pub use reference::{describe, reference};
pub use signature::{Argument, Generics, Parameter, ParameterType, Signature};

use crate::{
    eval::{RowError, Scratch, TEXT_COPIES, VALUE_BYTES, widened},
    text::{Definition, Error, FILTERED, SqlType, nearest, split_pinned},
};
use schema::data::{Decimal, Value};
use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, LazyLock},
};

/// Computes one call of a scalar function.
pub type Scalar = fn(&mut Call<'_>) -> Result<Value, RowError>;
/// Computes the rows that a table function makes of one.
pub type Table = fn(&mut Call<'_>) -> Result<Vec<Value>, RowError>;
/// Infers the result's type where the signature cannot.
type Rule = fn(&[Option<SqlType>]) -> Result<SqlType, String>;

/// What is known about a call when it is compiled.
#[derive(Debug)]
pub struct Site {
    /// Types of the arguments before any cast; `None` for NULL, units and lambdas.
    pub kinds: Vec<Option<SqlType>>,
    /// The type of the result.
    pub result: SqlType,
    pub(crate) lambdas: Vec<crate::eval::Lambda>,
}

impl Site {
    /// Returns the site of a call that has no lambdas.
    pub fn new(kinds: Vec<Option<SqlType>>, result: SqlType) -> Self {
        Self {
            kinds,
            result,
            lambdas: Vec::new(),
        }
    }
}

/// One call for one row.
#[derive(Debug)]
pub struct Call<'a> {
    /// Without the lambdas. Units of time are their milliseconds.
    pub values: &'a [Value],
    /// The types of the arguments and of the result.
    pub site: &'a Site,
    /// The whole row, which lambdas can read.
    pub row: &'a [Value],
    /// The clock, the caches and the processing log.
    pub scratch: &'a mut Scratch,
}

impl<'a> Call<'a> {
    /// Returns the argument at `index` as a STRING.
    pub fn text(&self, index: usize) -> Result<&'a str, RowError> {
        self.values[index]
            .as_str()
            .ok_or_else(|| self.unexpected(index, "STRING"))
    }

    /// Returns the argument at `index` as a BIGINT.
    pub fn integer(&self, index: usize) -> Result<i64, RowError> {
        self.values[index]
            .as_i64()
            .ok_or_else(|| self.unexpected(index, "number"))
    }

    /// Returns the argument at `index` as a DOUBLE.
    pub fn double(&self, index: usize) -> Result<f64, RowError> {
        self.values[index]
            .as_f64()
            .ok_or_else(|| self.unexpected(index, "number"))
    }

    /// Returns the argument at `index` as a DECIMAL.
    pub fn decimal(&self, index: usize) -> Result<Decimal, RowError> {
        self.values[index]
            .to_decimal()
            .ok_or_else(|| self.unexpected(index, "DECIMAL"))
    }

    /// Returns the argument at `index` as BYTES.
    pub fn bytes(&self, index: usize) -> Result<&'a [u8], RowError> {
        self.values[index]
            .as_bytes()
            .ok_or_else(|| self.unexpected(index, "BYTES"))
    }

    /// Returns the elements of the ARRAY at `index`.
    pub fn items(&self, index: usize) -> Result<&'a [Value], RowError> {
        self.values[index]
            .as_array()
            .ok_or_else(|| self.unexpected(index, "ARRAY"))
    }

    /// Returns the entries of the MAP at `index`.
    pub fn entries(&self, index: usize) -> Result<&'a [(Value, Value)], RowError> {
        self.values[index]
            .as_map()
            .ok_or_else(|| self.unexpected(index, "MAP"))
    }

    /// Checks that the budget has room for a text of this length, `count` times.
    fn check_text(&self, count: usize, length: usize) -> Result<(), RowError> {
        self.scratch
            .budget
            .check(count, length.saturating_mul(TEXT_COPIES))
    }

    /// Checks that it has room for the parts of a text of this length. They are counted only if it
    /// is long.
    fn check_parts(&self, length: usize, count: impl FnOnce() -> usize) -> Result<(), RowError> {
        self.scratch
            .budget
            .check_counted(length, count, 2 * VALUE_BYTES)
    }

    /// Calls the function's lambda with this number.
    fn lambda(
        &mut self,
        number: usize,
        arguments: impl IntoIterator<Item = Value>,
    ) -> Result<Value, RowError> {
        self.site.lambdas[number].run(self.row, self.scratch, arguments)
    }

    fn unexpected(&self, index: usize, wanted: &str) -> RowError {
        RowError::from(format!(
            "argument {} is {:?} instead of a {wanted}",
            index + 1,
            self.values[index]
        ))
    }
}

/// The implementation of an overload.
#[derive(Clone, Copy)]
pub enum Body {
    /// Returns one value for each row.
    Scalar(Scalar),
    /// Returns any number of rows for each row.
    Table(Table),
    /// Returns one value for a group of rows.
    Aggregate(MakeAggregation),
}

impl fmt::Debug for Body {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Scalar(_) => "Scalar",
            Self::Table(_) => "Table",
            Self::Aggregate(_) => "Aggregate",
        })
    }
}

/// One overload of a function.
#[derive(Clone, Debug)]
pub struct Form {
    /// The parameters and the return type.
    pub signature: Signature,
    /// The implementation.
    pub body: Body,
    /// Whether the function wants to see NULLs. Others return NULL for them.
    lenient: bool,
    rule: Option<Rule>,
    pub(crate) origin: Origin,
}

/// What a call is compiled from.
#[derive(Clone, Debug)]
pub(crate) enum Origin {
    /// The [`Body`]. With any other origin, that only tells the kind of the function.
    Rust,
    /// An expression in which the arguments replace the parameters.
    Template(&'static str),
    /// The argument, whose errors are caught.
    Try,
    User(Arc<Definition>),
}

const NEEDS_COMPILING: &str = "this function runs only in a compiled expression";

/// A function with all its overloads.
#[derive(Clone, Debug)]
pub struct Function {
    /// As ksqlDB's messages write it, which is not always in upper case.
    pub name: String,
    /// The group in SHOW FUNCTIONS and in the manual.
    pub category: String,
    /// The help text.
    pub about: String,
    /// The overloads.
    pub forms: Vec<Form>,
}

impl Form {
    /// An overload for a signature such as `(text STRING, more INTEGER...) -> STRING`.
    ///
    /// A signature that cannot be read is a mistake of the program, and panics.
    pub fn scalar(signature: &str, body: Scalar) -> Self {
        Self {
            signature: Signature::parse(signature),
            body: Body::Scalar(body),
            lenient: true,
            rule: None,
            origin: Origin::Rust,
        }
    }
}

impl Function {
    /// A function of a user.
    pub fn new(name: impl Into<String>, about: impl Into<String>, forms: Vec<Form>) -> Self {
        Self {
            name: name.into(),
            category: "USER".to_owned(),
            about: about.into(),
            forms,
        }
    }
}

/// The overload that a call means.
#[derive(Debug)]
pub struct OverloadMatch<'a> {
    /// The overload that accepts the arguments.
    pub form: Overload<'a>,
    /// The types of its type variables in this call.
    pub types: Generics,
}

/// An overload beside the number of arguments that it is called with.
#[derive(Clone, Copy, Debug)]
pub struct Overload<'a> {
    form: &'a Form,
    count: usize,
}

impl Overload<'_> {
    pub(crate) fn parameter(&self, index: usize) -> &ParameterType {
        self.form.signature.parameter(index, self.count)
    }

    pub(crate) fn body(&self) -> Scalar {
        match self.form.body {
            Body::Scalar(scalar) => scalar,
            Body::Table(_) | Body::Aggregate(_) => {
                |_| Err("this function has no value for one row".into())
            }
        }
    }

    /// Returns the signature and the implementation.
    pub fn form(&self) -> &Form {
        self.form
    }

    pub(crate) fn is_lenient(&self) -> bool {
        self.form.lenient
    }

    /// The type of the result, for arguments of these types.
    pub fn returns(&self, types: &Generics, kinds: &[Option<SqlType>]) -> Result<SqlType, String> {
        if let Some(rule) = self.form.rule {
            return rule(kinds);
        }
        let returns = &self.form.signature.returns;
        if let ParameterType::Exactly(SqlType::Decimal { .. }) = returns {
            // As wide as the widest of the arguments.
            let kinds = kinds.iter().flatten().filter(|kind| kind.is_numeric());
            let decimal = SqlType::Decimal {
                precision: 1,
                scale: 0,
            };
            let widest = kinds.fold(None, |widest: Option<SqlType>, kind| match widest {
                None => widened(kind, &decimal),
                Some(widest) => widened(&widest, kind),
            });
            return widest.ok_or_else(|| "the type of the result cannot be inferred".to_owned());
        }

        types
            .resolve(returns)
            .ok_or_else(|| "the type of the result cannot be inferred".to_owned())
    }
}

impl Function {
    /// The overload for these arguments. Without one that fits exactly, numbers may become wider.
    pub fn overload(&self, arguments: &[Argument]) -> Result<OverloadMatch<'_>, String> {
        for casts in [false, true] {
            let mut fitting: Vec<(&Form, Generics)> = Vec::new();
            for form in &self.forms {
                fitting.extend(
                    form.signature
                        .accepts(arguments, casts)
                        .map(|types| (form, types)),
                );
            }

            let best = fitting.iter().map(|(form, _)| form.signature.rank()).max();
            fitting.retain(|(form, _)| Some(form.signature.rank()) == best);
            match fitting.len() {
                0 => {}
                1 => {
                    let (form, types) = fitting.remove(0);
                    return Ok(OverloadMatch {
                        form: Overload {
                            form,
                            count: arguments.len(),
                        },
                        types,
                    });
                }
                _ => {
                    return Err(format!(
                        "Function '{}' cannot be resolved due to ambiguous method parameters {}.\nUse CAST() to \
                         explicitly cast your parameters to one of the supported function calls.\nValid function calls \
                         are:\n{}",
                        self.name,
                        listed(arguments),
                        self.alternatives()
                    ));
                }
            }
        }
        Err(self.rejects(arguments))
    }

    pub(crate) fn rejects(&self, arguments: &[Argument]) -> String {
        let name = &self.name;
        let alternatives = self.alternatives();
        let arguments = listed(arguments);
        format!(
            "Function '{name}' does not accept parameters {arguments}.\nValid alternatives are:\n{alternatives}"
        )
    }

    fn alternatives(&self) -> String {
        let forms = self
            .forms
            .iter()
            .map(|form| form.signature.shown(&self.name));
        let help = "For detailed information on a function run: DESCRIBE FUNCTION <Function-Name>;"
            .to_owned();
        forms.chain([help]).collect::<Vec<_>>().join("\n")
    }

    /// Whether it is an aggregate function.
    pub fn is_aggregate(&self) -> bool {
        self.forms
            .iter()
            .any(|form| matches!(form.body, Body::Aggregate(_)))
    }

    /// Returns `SCALAR`, `AGGREGATE` or `TABLE`, as SHOW FUNCTIONS prints it.
    pub fn kind(&self) -> &'static str {
        match self {
            _ if self.is_aggregate() => "AGGREGATE",
            _ if self.is_table() => "TABLE",
            _ => "SCALAR",
        }
    }

    /// Whether it is a table function.
    pub fn is_table(&self) -> bool {
        self.forms
            .iter()
            .any(|form| matches!(form.body, Body::Table(_)))
    }
}

fn listed(arguments: &[Argument]) -> String {
    let arguments: Vec<String> = arguments.iter().map(Argument::to_string).collect();
    format!("({})", arguments.join(", "))
}

/// What other databases call a function that is here, too.
const NAMES_IN_OTHER_DIALECTS: &[(&str, &str)] = &[
    ("DATE_ADD", "DATEADD"),
    ("DATE_SUB", "DATESUB"),
    ("JSON_EXTRACT", "EXTRACTJSONFIELD"),
    ("UNNEST", "EXPLODE"),
];

/// Functions by their name in upper case.
#[derive(Clone, Debug, Default)]
pub struct Functions {
    own: BTreeMap<String, Function>,
    /// Has the functions that `own` lacks.
    base: Option<&'static Functions>,
}

impl Functions {
    /// The functions that ksqlDB has, and those of standard SQL.
    pub fn built_in() -> &'static Self {
        static BUILT_IN: LazyLock<Functions> = LazyLock::new(|| {
            let mut functions = Functions::default();
            let modules = [
                string::functions(),
                bytes::functions(),
                math::functions(),
                date::functions(),
                json::functions(),
                array::functions(),
                map::functions(),
                lambda::functions(),
                regex::functions(),
                url::functions(),
                table::functions(),
                aggregate::functions(),
            ];
            modules
                .into_iter()
                .flatten()
                .for_each(|function| functions.add(function));
            standard::add_to(&mut functions);
            functions
        });
        &BUILT_IN
    }

    /// Adds a function. One of the same name is replaced.
    pub fn add(&mut self, function: Function) {
        self.own.insert(function.name.to_uppercase(), function);
    }

    /// Returns all functions, ordered by name.
    pub fn iter(&self) -> impl Iterator<Item = &Function> {
        let mut all = BTreeMap::new();
        all.extend(self.base.iter().flat_map(|base| &base.own));
        all.extend(&self.own);
        all.into_values()
    }

    /// Returns the function with this name, in upper or lower case.
    pub fn get(&self, name: &str) -> Option<&Function> {
        let name = name.strip_suffix(FILTERED).unwrap_or(name);
        self.own
            .get(name)
            .or_else(|| self.own.get(&name.to_uppercase()))
            .or_else(|| self.base?.get(name))
    }

    /// Whether there is an aggregate function with this name.
    pub fn is_aggregate(&self, name: &str) -> bool {
        match split_pinned(name) {
            Some((_, definitions)) => definitions.starts_with("CREATE AGGREGATE"),
            None => self.get(name).is_some_and(Function::is_aggregate),
        }
    }

    /// A function by name, whatever its kind.
    pub fn find(&self, name: &str) -> Result<&Function, Error> {
        self.get(name).ok_or_else(|| {
            let here = |name: &str| {
                NAMES_IN_OTHER_DIALECTS
                    .iter()
                    .find(|(other, _)| other.eq_ignore_ascii_case(name))
                    .map(|(_, own)| *own)
            };
            let names = self
                .own
                .keys()
                .chain(self.base.iter().flat_map(|base| base.own.keys()))
                .map(String::as_str)
                .chain(NAMES_IN_OTHER_DIALECTS.iter().map(|(other, _)| *other));
            let near =
                here(name).or_else(|| nearest(name, names).map(|near| here(near).unwrap_or(near)));
            Error::new(format!("Can't find any functions with the name '{name}'")).suggest(near)
        })
    }

    /// A function that has a value for each row.
    pub(crate) fn scalar(&self, name: &str) -> Result<&Function, Error> {
        let function = self.find(name)?;
        if function.is_aggregate() || function.is_table() {
            let kind = if function.is_table() {
                "table"
            } else {
                "aggregate"
            };
            return Err(Error::new(format!(
                "The {kind} function {name} cannot be used here."
            )));
        }

        if name.ends_with(FILTERED) {
            return Err(Error::new(format!(
                "FILTER needs an aggregate function, and {} is none.",
                function.name
            )));
        }
        Ok(function)
    }
}

/// A function with one form for each type that may stand for `#`, or one form if there is none.
fn function(category: &str, name: &str, about: &str, forms: Vec<Vec<Form>>) -> Function {
    let forms = forms.into_iter().flatten().collect();
    Function {
        name: name.to_owned(),
        category: category.to_owned(),
        about: about.to_owned(),
        forms,
    }
}

/// One form for each of the types, which take the place of `#`.
fn each(types: &str, signature: &str, body: Scalar) -> Vec<Form> {
    types
        .split(' ')
        .flat_map(|kind| form(&signature.replace('#', kind), body))
        .collect()
}

fn form(signature: &str, body: Scalar) -> Vec<Form> {
    let signature = Signature::parse(signature);
    vec![Form {
        signature,
        body: Body::Scalar(body),
        lenient: false,
        rule: None,
        origin: Origin::Rust,
    }]
}

/// A form that is called with NULLs as well.
fn lenient(signature: &str, body: Scalar) -> Vec<Form> {
    let mut forms = form(signature, body);
    forms[0].lenient = true;
    forms
}

/// A form whose result has a type that depends on the arguments.
fn ruled(signature: &str, rule: Rule, body: Scalar) -> Vec<Form> {
    let mut forms = form(signature, body);
    forms[0].rule = Some(rule);
    forms
}

#[cfg(test)]
mod tests;
