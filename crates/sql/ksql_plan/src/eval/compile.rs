//! From an expression to closures.
mod calls;
mod conditions;
mod containers;
mod standard;
mod user;

pub(crate) use calls::Lambda;
pub(crate) use user::{compile_body, compile_definition};

use super::{RowError, Scratch, cast, coerce, common_type, operators};
use crate::{
    functions::Functions,
    text::{Arithmetic, Comparison, Error, Expression, Field, Location, SqlType, nearest},
};
use conditions::{both, case, comparison, condition, is_in, like, logical};
use containers::{array, field, map, structure, subscript};
use schema::data::{Decimal, Value};
use std::{
    collections::HashMap,
    fmt,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

type Row = dyn Fn(&[Value], &mut Scratch) -> std::result::Result<Value, RowError> + Send + Sync;
type Run = Box<Row>;
type Result<T> = std::result::Result<T, Error>;

/// A compiled expression.
pub struct Program {
    /// `None` if the expression is always NULL.
    pub kind: Option<SqlType>,
    /// Whether all rows have the same value.
    constant: bool,
    run: Run,
}

impl fmt::Debug for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Program")
            .field("kind", &self.kind)
            .field("constant", &self.constant)
            .finish_non_exhaustive()
    }
}

impl Program {
    /// The value for a row: its columns in the order of the scope that the program was compiled
    /// for.
    #[inline]
    pub fn run(
        &self,
        row: &[Value],
        scratch: &mut Scratch,
    ) -> std::result::Result<Value, RowError> {
        if !scratch.shares_budget {
            scratch.reset_budget();
        }
        let mark = scratch.budget.mark();
        let result = (self.run)(row, scratch);
        scratch.budget.release(mark);
        if let Ok(value) = &result {
            scratch.budget.hold(value)?;
        }
        result
    }

    /// The value for a row. An error is NULL and an entry in the log that begins with `what`.
    #[inline]
    pub fn evaluate(&self, row: &[Value], scratch: &mut Scratch, what: &dyn fmt::Display) -> Value {
        self.run(row, scratch).unwrap_or_else(|error| {
            scratch.report(what, &error);
            Value::Null
        })
    }

    /// Takes another type, by a cast if that is needed.
    pub fn cast_to(self, kind: &SqlType) -> Result<Self> {
        let Some(from) = &self.kind else {
            return Ok(Self {
                kind: Some(kind.clone()),
                ..self
            });
        };

        if from == kind {
            return Ok(self);
        }
        let Some(cast) = cast(from, kind) else {
            return Err(Error::new(format!(
                "Cast of {from} to {kind} is not supported"
            )));
        };

        let run = self.run;
        let constant = self.constant;
        folded(
            Some(kind.clone()),
            constant,
            Box::new(move |row, scratch| cast(run(row, scratch)?)),
        )
    }
}

/// BETWEEN and CASE compile their operand more than once, so nesting them doubles the work with
/// each level.
const MAX_STEPS: usize = 500_000;

/// Names that an expression can use.
#[derive(Clone, Debug)]
pub struct Scope<'a> {
    /// The columns of the row, in order.
    pub columns: &'a [Field],
    /// The functions that can be called.
    pub functions: &'a Functions,
    expansion: user::Expansion,
    /// Parameters of the lambdas around the expression, outermost first.
    parameters: Vec<(String, SqlType)>,
    /// How many expressions were compiled in this scope and those inside it.
    steps: Arc<AtomicUsize>,
    /// What ksqlDB writes before the error of an unsupported CAST in this clause.
    cast_error_prefix: &'static str,
    /// The hint for an unknown column that resembles no known one.
    unknown_column_hint: Option<&'a str>,
}

impl<'a> Scope<'a> {
    /// Returns the scope of an expression outside any lambda.
    pub fn new(columns: &'a [Field], functions: &'a Functions) -> Self {
        Self {
            columns,
            functions,
            expansion: user::Expansion::default(),
            parameters: Vec::new(),
            steps: Arc::default(),
            cast_error_prefix: "",
            unknown_column_hint: None,
        }
    }

    /// Sets the hint for an unknown column that resembles no known one.
    #[must_use]
    pub fn with_unknown_column_hint(self, hint: &'a str) -> Self {
        Self {
            unknown_column_hint: Some(hint),
            ..self
        }
    }

    /// Returns the scope for the columns of a SELECT.
    pub(crate) fn in_select(self) -> Self {
        Self {
            cast_error_prefix: "Invalid Select: ",
            ..self
        }
    }

    /// The type of an expression; `None` for NULL.
    pub fn kind_of(&self, expression: &Expression) -> Result<Option<SqlType>> {
        compile(expression, self).map(|program| program.kind)
    }
}

/// Compiles an expression for rows with the columns of the scope.
pub fn compile(expression: &Expression, scope: &Scope<'_>) -> Result<Program> {
    // Each copy of a long string takes memory.
    let steps = if let Expression::String(text) = expression {
        1 + text.len() / 512
    } else {
        1
    };
    if scope.steps.fetch_add(steps, Relaxed) > MAX_STEPS {
        return Err(too_complex());
    }

    match expression {
        Expression::Null => Ok(literal(None, Value::Null)),
        Expression::Boolean(value) => Ok(literal(Some(SqlType::Boolean), Value::Boolean(*value))),
        Expression::Integer(value) => Ok(literal(Some(SqlType::Integer), Value::Int32(*value))),
        Expression::Bigint(value) => Ok(literal(Some(SqlType::Bigint), Value::Int64(*value))),
        Expression::Double(value) => Ok(literal(Some(SqlType::Double), Value::Float64(*value))),
        Expression::String(value) => Ok(literal(Some(SqlType::String), Value::from(value))),
        Expression::Decimal(digits) => {
            let value: Decimal = digits
                .parse()
                .map_err(|error| Error::new(format!("{error}")))?;
            Ok(literal(Some(coerce::decimal_kind(&value)), value.into()))
        }
        Expression::Column { source, name, at } => column(source.as_deref(), name, *at, scope)
            .or_else(|error| compile(&expression.as_clock().ok_or(error)?, scope)),
        Expression::Parameter(name) => parameter(name, scope),
        Expression::Unit(unit) => Err(Error::new(format!(
            "{} can only be the argument of a function",
            unit.name()
        ))),
        Expression::Lambda { .. } => Err(Error::new(format!(
            "{expression} can only be the argument of a function"
        ))),
        Expression::Field { base, name, at } => field(base, name, *at, scope),
        Expression::Subscript { base, index, .. } => subscript(expression, base, index, scope),
        Expression::Array(items) => array(items, scope),
        Expression::Map(entries) => map(entries, scope),
        Expression::Struct(fields) => structure(fields, scope),
        Expression::Call(call) => calls::call(call, scope),
        Expression::Sign { negative, value } => sign(*negative, value, scope),
        Expression::Arithmetic {
            operator,
            left,
            right,
            at,
        } => arithmetic(expression, *operator, (left, right), *at, scope),
        Expression::Logical {
            or, left, right, ..
        } => logical(*or, left, right, scope),
        Expression::Comparison {
            operator,
            left,
            right,
            at,
        } => comparison(*operator, left, right, *at, scope),
        Expression::Not(value) => {
            let value = condition(value, scope)?;
            let run = value.run;
            let constant = value.constant;
            let not = move |row: &[Value], scratch: &mut Scratch| match run(row, scratch)? {
                Value::Boolean(value) => Ok(Value::Boolean(!value)),
                _ => Ok(Value::Null),
            };
            folded(Some(SqlType::Boolean), constant, Box::new(not))
        }
        Expression::IsNull { value, not } => {
            let value = compile(value, scope)?;
            let not = *not;
            let run = value.run;
            let is_null = move |row: &[Value], scratch: &mut Scratch| {
                Ok(Value::Boolean(run(row, scratch)?.is_null() != not))
            };
            folded(Some(SqlType::Boolean), value.constant, Box::new(is_null))
        }
        Expression::Between { value, from, to } => {
            let at = Location::default();
            let above = comparison(Comparison::GreaterOrEqual, value, from, at, scope)?;
            let below = comparison(Comparison::LessOrEqual, value, to, at, scope)?;
            let constant = above.constant && below.constant;
            both(above, below, false, constant)
        }
        Expression::In { value, list } => is_in(value, list, scope),
        Expression::Like {
            value,
            pattern,
            escape,
        } => like(value, pattern, *escape, scope),
        Expression::Cast { value, kind } => {
            compile(value, scope)?.cast_to(kind).map_err(|error| Error {
                message: format!("{}{}", scope.cast_error_prefix, error.message),
                ..error
            })
        }
        Expression::Case {
            operand,
            branches,
            otherwise,
        } => case(operand.as_deref(), branches, otherwise.as_deref(), scope),
    }
}

fn too_complex() -> Error {
    Error::new(format!(
        "The expressions have more than {MAX_STEPS} parts once BETWEEN, IN and CASE are written \
         out."
    ))
    .advise("Compute the inner parts in a subquery.")
}

fn literal(kind: Option<SqlType>, value: Value) -> Program {
    Program {
        kind,
        constant: true,
        run: Box::new(move |_, _| Ok(value.clone())),
    }
}

/// A program that is run at once if it always has the same value.
fn folded(kind: Option<SqlType>, constant: bool, run: Run) -> Result<Program> {
    if constant && let Ok(value) = run(&[], &mut Scratch::new(0, 0)) {
        return Ok(literal(kind, value));
    }
    // A constant that fails does so in each row, so that each has its entry in the log.
    Ok(Program {
        kind,
        constant: false,
        run,
    })
}

fn column(source: Option<&str>, name: &str, at: Location, scope: &Scope<'_>) -> Result<Program> {
    let place = scope
        .columns
        .iter()
        .position(|column| column.name == name)
        .filter(|_| source.is_none());
    let Some(place) = place else {
        let full = source.map_or(name.to_owned(), |source| format!("{source}.{name}"));
        let known = scope.columns.iter().map(|column| column.name.as_str());
        let near = nearest(name, known);
        return Err(Error::new(format!("Unknown column {full}."))
            .at(at)
            .suggest(near)
            .hint(scope.unknown_column_hint.map(str::to_owned)));
    };

    let kind = Some(scope.columns[place].kind.clone());
    Ok(Program {
        kind,
        constant: false,
        run: Box::new(move |row, _| Ok(row[place].clone())),
    })
}

fn parameter(name: &str, scope: &Scope<'_>) -> Result<Program> {
    let place = scope
        .parameters
        .iter()
        .position(|(parameter, _)| parameter == name);
    let place = place.ok_or_else(|| {
        Error::new(format!(
            "Can not determine the type of lambda variable {name}"
        ))
    })?;
    let kind = Some(scope.parameters[place].1.clone());
    Ok(Program {
        kind,
        constant: false,
        run: Box::new(move |_, scratch| Ok(scratch.parameters[place].clone())),
    })
}

/// Compiles all expressions and casts them to one type.
fn alike<'e>(
    expressions: impl Iterator<Item = &'e Expression> + Clone,
    scope: &Scope<'_>,
) -> Result<Option<(SqlType, Vec<Program>)>> {
    let programs: Vec<Program> = expressions
        .clone()
        .map(|it| compile(it, scope))
        .collect::<Result<_>>()?;
    let known: HashMap<_, _> = expressions
        .clone()
        .map(std::ptr::from_ref)
        .zip(&programs)
        .collect();
    let kind_of = |expression: &Expression| match known.get(&std::ptr::from_ref(expression)) {
        Some(program) => Ok(program.kind.clone()),
        None => scope.kind_of(expression),
    };
    let Some(common) = common_type(expressions, &kind_of)? else {
        return Ok(None);
    };

    let programs = programs
        .into_iter()
        .map(|program| program.cast_to(&common))
        .collect::<Result<_>>()?;
    Ok(Some((common, programs)))
}

fn runs(programs: Vec<Program>) -> (bool, Vec<Run>) {
    (
        programs.iter().all(|program| program.constant),
        programs.into_iter().map(|program| program.run).collect(),
    )
}

/// Computes an operand while an earlier one is kept.
#[inline]
fn run_beside(
    kept: &Value,
    run: &Row,
    row: &[Value],
    scratch: &mut Scratch,
) -> std::result::Result<Value, RowError> {
    let mark = scratch.budget.mark();
    scratch.budget.hold(kept)?;
    let result = run(row, scratch);
    scratch.budget.release(mark);
    result
}

fn sign(negative: bool, value: &Expression, scope: &Scope<'_>) -> Result<Program> {
    let program = compile(value, scope)?;
    let numeric = program.kind.as_ref().is_some_and(SqlType::is_numeric);
    if !numeric {
        let what = if negative { "Negation" } else { "Unary plus" };
        let kind = program.kind;
        let kind = kind.map_or("null".to_owned(), |kind| kind.to_string());
        return Err(Error::new(format!("{what} on unsupported type: {kind}")));
    }

    if !negative {
        return Ok(program);
    }
    let run = program.run;
    folded(
        program.kind,
        program.constant,
        Box::new(move |row, scratch| operators::negated(&run(row, scratch)?)),
    )
}

fn arithmetic(
    whole: &Expression,
    operator: Arithmetic,
    (left, right): (&Expression, &Expression),
    at: Location,
    scope: &Scope<'_>,
) -> Result<Program> {
    if let Some(shifted) = standard::shift(operator, left, right, scope) {
        return shifted.map_err(|error| error.at(at));
    }
    let left = compile(left, scope)?;
    let right = compile(right, scope)?;
    let fail = |reason: String| {
        Error::new(format!("Error processing expression: {whole}. {reason}")).at(at)
    };

    let (Some(left_kind), Some(right_kind)) = (&left.kind, &right.kind) else {
        let name =
            |kind: &Option<SqlType>| kind.as_ref().map_or("null".to_owned(), SqlType::to_string);
        let kinds = format!("{} and {}", name(&left.kind), name(&right.kind));
        return Err(fail(format!(
            "Arithmetic on types {kinds} are not supported."
        )));
    };

    let kind = operators::arithmetic_type(operator, left_kind, right_kind).map_err(fail)?;
    let constant = left.constant && right.constant;
    let compute = operators::arithmetic(operator, &kind);
    let left = left.run;
    let right = right.run;
    let in_lambda = !scope.parameters.is_empty();
    let run = move |row: &[Value], scratch: &mut Scratch| {
        let left = left(row, scratch)?;
        let right = run_beside(&left, &*right, row, scratch)?;
        if in_lambda && (left.is_null() || right.is_null()) {
            // As in ksqlDB, one NULL makes the result of the whole function NULL.
            return Err("a lambda cannot calculate with NULL".into());
        }
        compute(&left, &right)
    };
    folded(Some(kind), constant, Box::new(run))
}
