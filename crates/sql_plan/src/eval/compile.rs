//! From an expression to closures.
use super::{RowError, Scratch, cast, coerce, common_type, operators};
use crate::{
    functions::{Argument, Functions, Site},
    text::{Arithmetic, Call, Comparison, Error, Expression, Field, Location, SqlType, TimeUnit, nearest},
};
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
    /// The value for a row: its columns in the order of the scope that the program was compiled for.
    pub fn run(&self, row: &[Value], scratch: &mut Scratch) -> std::result::Result<Value, RowError> {
        (self.run)(row, scratch)
    }

    /// The value for a row. An error is NULL and an entry in the log that begins with `what`.
    pub fn evaluate(&self, row: &[Value], scratch: &mut Scratch, what: &dyn fmt::Display) -> Value {
        self.run(row, scratch).unwrap_or_else(|error| {
            scratch
                .log
                .push(super::LogEntry { message: format!("{what}: {error}"), cause: error.0.into_owned() });
            Value::Null
        })
    }

    /// Takes another type, by a cast if that is needed.
    pub fn cast_to(self, kind: &SqlType) -> Result<Self> {
        let Some(from) = &self.kind else { return Ok(Self { kind: Some(kind.clone()), ..self }) };
        if from == kind {
            return Ok(self);
        }
        let Some(cast) = cast(from, kind) else {
            return Err(Error::new(format!("Cast of {from} to {kind} is not supported")));
        };
        let (run, constant) = (self.run, self.constant);
        folded(Some(kind.clone()), constant, Box::new(move |row, scratch| cast(run(row, scratch)?)))
    }
}

/// BETWEEN and CASE compile their operand more than once, so nesting them doubles the work with each level.
const MAX_STEPS: usize = 500_000;

/// Names that an expression can use.
#[derive(Clone, Debug)]
pub struct Scope<'a> {
    /// The columns of the row, in order.
    pub columns: &'a [Field],
    /// The functions that can be called.
    pub functions: &'a Functions,
    /// Parameters of the lambdas around the expression, outermost first.
    parameters: Vec<(String, SqlType)>,
    /// How many expressions were compiled in this scope and those inside it.
    steps: Arc<AtomicUsize>,
}

impl<'a> Scope<'a> {
    /// Returns the scope of an expression outside any lambda.
    pub fn new(columns: &'a [Field], functions: &'a Functions) -> Self {
        Self { columns, functions, parameters: Vec::new(), steps: Arc::default() }
    }

    /// The type of an expression; `None` for NULL.
    pub fn kind_of(&self, expression: &Expression) -> Result<Option<SqlType>> {
        compile(expression, self).map(|program| program.kind)
    }
}

/// Compiles an expression for rows with the columns of the scope.
pub fn compile(expression: &Expression, scope: &Scope<'_>) -> Result<Program> {
    if scope.steps.fetch_add(1, Relaxed) > MAX_STEPS {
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
            let value: Decimal = digits.parse().map_err(|error| Error::new(format!("{error}")))?;
            Ok(literal(Some(coerce::decimal_kind(&value)), value.into()))
        }
        Expression::Column { source, name, at } => column(source.as_deref(), name, *at, scope),
        Expression::Parameter(name) => parameter(name, scope),
        Expression::Unit(unit) => {
            Err(Error::new(format!("{} can only be the argument of a function", unit.name())))
        }
        Expression::Lambda { .. } => {
            Err(Error::new(format!("{expression} can only be the argument of a function")))
        }
        Expression::Field { base, name, at } => field(base, name, *at, scope),
        Expression::Subscript { base, index, .. } => subscript(expression, base, index, scope),
        Expression::Array(items) => array(items, scope),
        Expression::Map(entries) => map(entries, scope),
        Expression::Struct(fields) => structure(fields, scope),
        Expression::Call(call) => self::call(call, scope),
        Expression::Sign { negative, value } => sign(*negative, value, scope),
        Expression::Arithmetic { operator, left, right, at } => {
            arithmetic(expression, *operator, (left, right), *at, scope)
        }
        Expression::Logical { or, left, right, .. } => logical(*or, left, right, scope),
        Expression::Comparison { operator, left, right, at } => {
            comparison(*operator, left, right, *at, scope)
        }
        Expression::Not(value) => {
            let value = condition(value, scope)?;
            let (run, constant) = (value.run, value.constant);
            let not = move |row: &[Value], scratch: &mut Scratch| match run(row, scratch)? {
                Value::Boolean(value) => Ok(Value::Boolean(!value)),
                _ => Ok(Value::Null),
            };
            folded(Some(SqlType::Boolean), constant, Box::new(not))
        }
        Expression::IsNull { value, not } => {
            let (value, not) = (compile(value, scope)?, *not);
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
        Expression::Like { value, pattern, escape } => like(value, pattern, *escape, scope),
        Expression::Cast { value, kind } => compile(value, scope)?.cast_to(kind),
        Expression::Case { operand, branches, otherwise } => {
            case(operand.as_deref(), branches, otherwise.as_deref(), scope)
        }
    }
}

fn too_complex() -> Error {
    Error::new(format!(
        "The expressions have more than {MAX_STEPS} parts once BETWEEN, IN and CASE are written out."
    ))
    .hint(Some("Compute the inner parts in a subquery.".to_owned()))
}

fn literal(kind: Option<SqlType>, value: Value) -> Program {
    Program { kind, constant: true, run: Box::new(move |_, _| Ok(value.clone())) }
}

/// A program that is run at once if it always has the same value.
fn folded(kind: Option<SqlType>, constant: bool, run: Run) -> Result<Program> {
    if constant && let Ok(value) = run(&[], &mut Scratch::new(0, 0)) {
        return Ok(literal(kind, value));
    }
    // A constant that fails does so in each row, so that each has its entry in the log.
    Ok(Program { kind, constant: false, run })
}

fn column(source: Option<&str>, name: &str, at: Location, scope: &Scope<'_>) -> Result<Program> {
    let place = scope.columns.iter().position(|column| column.name == name).filter(|_| source.is_none());
    let Some(place) = place else {
        let full = source.map_or(name.to_owned(), |source| format!("{source}.{name}"));
        let known = scope.columns.iter().map(|column| column.name.as_str());
        let near = nearest(name, known).map(|near| format!("Did you mean {near}?"));
        return Err(Error::new(format!("Unknown column {full}.")).at(at).hint(near));
    };
    let kind = Some(scope.columns[place].kind.clone());
    Ok(Program { kind, constant: false, run: Box::new(move |row, _| Ok(row[place].clone())) })
}

fn parameter(name: &str, scope: &Scope<'_>) -> Result<Program> {
    let place = scope.parameters.iter().position(|(parameter, _)| parameter == name);
    let place =
        place.ok_or_else(|| Error::new(format!("Can not determine the type of lambda variable {name}")))?;
    let kind = Some(scope.parameters[place].1.clone());
    Ok(Program {
        kind,
        constant: false,
        run: Box::new(move |_, scratch| Ok(scratch.parameters[place].clone())),
    })
}

fn field(base: &Expression, name: &str, at: Location, scope: &Scope<'_>) -> Result<Program> {
    let program = compile(base, scope)?;
    let Some(SqlType::Struct(fields)) = &program.kind else {
        let kind = program.kind.map_or("null".to_owned(), |kind| kind.to_string());
        return Err(Error::new(format!("Expected STRUCT type, got: {kind}")).at(at));
    };
    let Some(place) = fields.iter().position(|field| field.name == name) else {
        let near = nearest(name, fields.iter().map(|field| field.name.as_str()));
        let near = near.map(|near| format!("Did you mean {near}?"));
        return Err(Error::new(format!("Could not find field '{name}' in '{base}'.")).at(at).hint(near));
    };
    let (kind, run) = (Some(fields[place].kind.clone()), program.run);
    let field = move |row: &[Value], scratch: &mut Scratch| match run(row, scratch)? {
        Value::Struct(values) => Ok(values[place].clone()),
        _ => Ok(Value::Null),
    };
    folded(kind, program.constant, Box::new(field))
}

fn subscript(
    whole: &Expression,
    base: &Expression,
    index: &Expression,
    scope: &Scope<'_>,
) -> Result<Program> {
    let (base_program, index_program) = (compile(base, scope)?, compile(index, scope)?);
    let constant = base_program.constant && index_program.constant;
    let run = base_program.run;
    match base_program.kind {
        Some(SqlType::Array(item)) => {
            let index = index_program.cast_to(&SqlType::Integer)?.run;
            let element = move |row: &[Value], scratch: &mut Scratch| {
                let (Value::Array(items), Value::Int32(index)) = (run(row, scratch)?, index(row, scratch)?)
                else {
                    return Ok(Value::Null);
                };
                // The first is 1, the last is -1.
                let place = match index {
                    1.. => usize::try_from(index - 1).ok(),
                    0 => None,
                    _ => items.len().checked_sub(index.unsigned_abs() as usize),
                };
                Ok(place.and_then(|place| items.get(place)).cloned().unwrap_or_default())
            };
            folded(Some(SqlType::clone(&item)), constant, Box::new(element))
        }
        Some(SqlType::Map(key, value)) => {
            let index = index_program.cast_to(&key)?.run;
            let entry = move |row: &[Value], scratch: &mut Scratch| {
                let (Value::Map(entries), key) = (run(row, scratch)?, index(row, scratch)?) else {
                    return Ok(Value::Null);
                };
                let found = entries.iter().rev().find(|(known, _)| operators::equal(known, &key));
                Ok(found.map(|(_, value)| value.clone()).unwrap_or_default())
            };
            folded(Some(SqlType::clone(&value)), constant, Box::new(entry))
        }
        kind => {
            let advice = match &kind {
                Some(SqlType::Struct(_)) => {
                    format!(" Use the dereference operator for STRUCTS: {base}->{index}")
                }
                _ => String::new(),
            };
            let kind = kind.map_or("null".to_owned(), |kind| kind.to_string());
            Err(Error::new(format!("Subscript expression ({whole}) do not apply to {kind}.{advice}")))
        }
    }
}

/// Compiles all expressions and casts them to one type.
fn alike<'e>(
    expressions: impl Iterator<Item = &'e Expression> + Clone,
    scope: &Scope<'_>,
) -> Result<Option<(SqlType, Vec<Program>)>> {
    let programs: Vec<Program> = expressions.clone().map(|it| compile(it, scope)).collect::<Result<_>>()?;
    let known: HashMap<_, _> = expressions.clone().map(std::ptr::from_ref).zip(&programs).collect();
    let kind_of = |expression: &Expression| match known.get(&std::ptr::from_ref(expression)) {
        Some(program) => Ok(program.kind.clone()),
        None => scope.kind_of(expression),
    };
    let Some(common) = common_type(expressions, &kind_of)? else { return Ok(None) };
    let programs = programs.into_iter().map(|program| program.cast_to(&common)).collect::<Result<_>>()?;
    Ok(Some((common, programs)))
}

fn runs(programs: Vec<Program>) -> (bool, Vec<Run>) {
    (
        programs.iter().all(|program| program.constant),
        programs.into_iter().map(|program| program.run).collect(),
    )
}

/// The parts of an array, a map or a struct. One that fails is NULL, and the others keep their values.
fn elements(programs: Vec<Program>, what: &'static str) -> (bool, Vec<Run>) {
    let constant = programs.iter().all(|program| program.constant);
    let lenient = |program: Program| -> Run {
        Box::new(move |row: &[Value], scratch: &mut Scratch| Ok(program.evaluate(row, scratch, &what)))
    };
    (constant, programs.into_iter().map(lenient).collect())
}

fn array(items: &[Expression], scope: &Scope<'_>) -> Result<Program> {
    let see = "(see https://github.com/confluentinc/ksql/issues/4239).";
    if items.is_empty() {
        let message = format!("Array constructor cannot be empty. Please supply at least one element {see}");
        return Err(Error::new(message));
    }
    let Some((kind, items)) = alike(items.iter(), scope)? else {
        let message = format!(
            "Cannot construct an array with all NULL elements {see} As a workaround, you may cast a NULL value to the \
             desired type."
        );
        return Err(Error::new(message));
    };
    let (constant, items) = elements(items, "Error processing array item");
    let array = move |row: &[Value], scratch: &mut Scratch| {
        let items = items.iter().map(|item| item(row, scratch));
        Ok(Value::Array(items.collect::<std::result::Result<_, _>>()?))
    };
    folded(Some(SqlType::array(kind)), constant, Box::new(array))
}

fn map(entries: &[(Expression, Expression)], scope: &Scope<'_>) -> Result<Program> {
    let see = "(see https://github.com/confluentinc/ksql/issues/4239).";
    if entries.is_empty() {
        let message =
            format!("Map constructor cannot be empty. Please supply at least one key value pair {see}");
        return Err(Error::new(message));
    }
    let all_null = |what: &str, one: &str| {
        Error::new(format!(
            "Cannot construct a map with all NULL {what} {see} As a workaround, you may cast a NULL {one} to the desired \
             type."
        ))
    };
    let (key_kind, keys) =
        alike(entries.iter().map(|(key, _)| key), scope)?.ok_or_else(|| all_null("keys", "key"))?;
    let (value_kind, values) =
        alike(entries.iter().map(|(_, value)| value), scope)?.ok_or_else(|| all_null("values", "value"))?;
    let ((constant_keys, keys), (constant_values, values)) =
        (runs(keys), elements(values, "Error processing map value"));
    let map = move |row: &[Value], scratch: &mut Scratch| {
        let mut entries: Vec<(Value, Value)> = Vec::with_capacity(keys.len());
        for (key, value) in keys.iter().zip(&values) {
            let (key, value) = (key(row, scratch)?, value(row, scratch)?);
            match entries.iter_mut().find(|(known, _)| *known == key) {
                Some(entry) => entry.1 = value,
                None => entries.push((key, value)),
            }
        }
        Ok(Value::Map(entries.into()))
    };
    folded(Some(SqlType::map(key_kind, value_kind)), constant_keys && constant_values, Box::new(map))
}

fn structure(fields: &[(String, Expression)], scope: &Scope<'_>) -> Result<Program> {
    let mut kinds = Vec::with_capacity(fields.len());
    let mut programs = Vec::with_capacity(fields.len());
    for (name, value) in fields {
        if kinds.iter().any(|field: &Field| field.name == *name) {
            return Err(Error::new(format!("Duplicate field names found in STRUCT: '{name}'")));
        }
        let program = compile(value, scope)?;
        let Some(kind) = program.kind.clone() else {
            return Err(Error::new(format!(
                "Cannot construct a struct with the NULL field {name}. Cast it to a type."
            )));
        };
        kinds.push(Field { name: name.clone(), kind });
        programs.push(program);
    }
    let (constant, values) = elements(programs, "Error processing struct field");
    let structure = move |row: &[Value], scratch: &mut Scratch| {
        let values = values.iter().map(|value| value(row, scratch));
        Ok(Value::Struct(values.collect::<std::result::Result<_, _>>()?))
    };
    folded(Some(SqlType::Struct(kinds.into())), constant, Box::new(structure))
}

fn sign(negative: bool, value: &Expression, scope: &Scope<'_>) -> Result<Program> {
    let program = compile(value, scope)?;
    let numeric = program.kind.as_ref().is_some_and(SqlType::is_numeric);
    if !numeric {
        let (what, kind) = (if negative { "Negation" } else { "Unary plus" }, program.kind);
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
    let (left, right) = (compile(left, scope)?, compile(right, scope)?);
    let fail = |reason: String| Error::new(format!("Error processing expression: {whole}. {reason}")).at(at);
    let (Some(left_kind), Some(right_kind)) = (&left.kind, &right.kind) else {
        let name = |kind: &Option<SqlType>| kind.as_ref().map_or("null".to_owned(), SqlType::to_string);
        let kinds = format!("{} and {}", name(&left.kind), name(&right.kind));
        return Err(fail(format!("Arithmetic on types {kinds} are not supported.")));
    };
    let kind = operators::arithmetic_type(operator, left_kind, right_kind).map_err(fail)?;
    let constant = left.constant && right.constant;
    let (compute, left, right) = (operators::arithmetic(operator, &kind), left.run, right.run);
    let in_lambda = !scope.parameters.is_empty();
    let run = move |row: &[Value], scratch: &mut Scratch| {
        let (left, right) = (left(row, scratch)?, right(row, scratch)?);
        if in_lambda && (left.is_null() || right.is_null()) {
            // As in ksqlDB, one NULL makes the result of the whole function NULL.
            return Err("a lambda cannot calculate with NULL".into());
        }
        compute(&left, &right)
    };
    folded(Some(kind), constant, Box::new(run))
}

/// A part of AND, OR, NOT or CASE: a boolean.
fn condition(expression: &Expression, scope: &Scope<'_>) -> Result<Program> {
    let program = compile(expression, scope)?;
    match &program.kind {
        None | Some(SqlType::Boolean) => Ok(program),
        Some(kind) => Err(Error::new(format!("Expected a BOOLEAN, but {expression} is of type {kind}."))),
    }
}

fn logical(or: bool, left: &Expression, right: &Expression, scope: &Scope<'_>) -> Result<Program> {
    let (left, right) = (condition(left, scope)?, condition(right, scope)?);
    let constant = left.constant && right.constant;
    both(left, right, or, constant)
}

/// AND and OR. The right side is only looked at if the left does not decide.
fn both(left: Program, right: Program, or: bool, constant: bool) -> Result<Program> {
    let (left, right) = (left.run, right.run);
    let run = move |row: &[Value], scratch: &mut Scratch| {
        let first = left(row, scratch)?;
        if first == Value::Boolean(or) {
            return Ok(first);
        }
        let second = right(row, scratch)?;
        Ok(if first.is_null() && second != Value::Boolean(or) { Value::Null } else { second })
    };
    folded(Some(SqlType::Boolean), constant, Box::new(run))
}

fn comparison(
    operator: Comparison,
    left: &Expression,
    right: &Expression,
    at: Location,
    scope: &Scope<'_>,
) -> Result<Program> {
    let (mut left_program, mut right_program) = (compile(left, scope)?, compile(right, scope)?);
    let (Some(left_kind), Some(right_kind)) = (left_program.kind.clone(), right_program.kind.clone()) else {
        if operator == Comparison::DistinctFrom {
            return compared(operator, left_program, right_program);
        }
        let name = |kind: &Option<SqlType>| kind.as_ref().map_or("NULL".to_owned(), SqlType::to_string);
        let (left, right) = (name(&left_program.kind), name(&right_program.kind));
        let message = format!(
            "Comparison with NULL not supported: {left} {} {right}\nUse 'IS NULL' or 'IS NOT NULL' instead.",
            operator.symbol()
        );
        return Err(Error::new(message).at(at));
    };
    if !operators::comparable(operator, &left_kind, &right_kind) {
        let name = operators::name(operator);
        let message = format!("Cannot compare {left} ({left_kind}) to {right} ({right_kind}) with {name}.");
        return Err(Error::new(message).at(at));
    }
    // Text and dates are compared as moments.
    match (&left_kind, &right_kind) {
        (SqlType::String, kind) if kind.is_time() => left_program = left_program.cast_to(kind)?,
        (kind, SqlType::String) if kind.is_time() => right_program = right_program.cast_to(kind)?,
        (SqlType::Date, SqlType::Timestamp) => left_program = left_program.cast_to(&SqlType::Timestamp)?,
        (SqlType::Timestamp, SqlType::Date) => right_program = right_program.cast_to(&SqlType::Timestamp)?,
        _ => {}
    }
    compared(operator, left_program, right_program)
}

fn compared(operator: Comparison, left: Program, right: Program) -> Result<Program> {
    let constant = left.constant && right.constant;
    let (left, right) = (left.run, right.run);
    let run = move |row: &[Value], scratch: &mut Scratch| {
        Ok(Value::Boolean(operators::compare(operator, &left(row, scratch)?, &right(row, scratch)?)))
    };
    folded(Some(SqlType::Boolean), constant, Box::new(run))
}

fn is_in(value: &Expression, list: &[Expression], scope: &Scope<'_>) -> Result<Program> {
    let all = std::iter::once(value).chain(list);
    let programs = alike(all, scope).map_err(|error| {
        let message = format!("Invalid Predicate: {}", error.message);
        Error { message, ..error }
    })?;
    let Some((_, mut programs)) = programs else {
        return Ok(literal(Some(SqlType::Boolean), Value::Boolean(false)));
    };
    let value = programs.remove(0);
    let ((constant_list, list), constant) = (runs(programs), value.constant);
    let value = value.run;
    let run = move |row: &[Value], scratch: &mut Scratch| {
        let value = value(row, scratch)?;
        for item in &list {
            if operators::compare(Comparison::Equal, &value, &item(row, scratch)?) {
                return Ok(Value::Boolean(true));
            }
        }
        Ok(Value::Boolean(false))
    };
    folded(Some(SqlType::Boolean), constant && constant_list, Box::new(run))
}

fn like(
    value: &Expression,
    pattern: &Expression,
    escape: Option<char>,
    scope: &Scope<'_>,
) -> Result<Program> {
    let (value, pattern) = (compile(value, scope)?, compile(pattern, scope)?);
    let text = |program: &Program| matches!(program.kind, None | Some(SqlType::String));
    if !text(&value) || !text(&pattern) {
        return Err(Error::new("Like condition must be between strings"));
    }
    let constant = value.constant && pattern.constant;
    let (value, pattern) = (value.run, pattern.run);
    let run = move |row: &[Value], scratch: &mut Scratch| {
        let (value, pattern) = (value(row, scratch)?, pattern(row, scratch)?);
        match (value.as_str(), pattern.as_str()) {
            (Some(value), Some(pattern)) => Ok(Value::Boolean(matches_like(value, pattern, escape)?)),
            _ => Ok(Value::Boolean(false)),
        }
    };
    folded(Some(SqlType::Boolean), constant, Box::new(run))
}

/// Whether text fits a pattern of LIKE, in time that is at most the product of their lengths.
fn matches_like(text: &str, pattern: &str, escape: Option<char>) -> std::result::Result<bool, RowError> {
    #[derive(PartialEq)]
    enum Part {
        Any,
        One,
        Literal(char),
    }
    let mut parts = Vec::new();
    let mut characters = pattern.chars();
    while let Some(character) = characters.next() {
        parts.push(match character {
            _ if Some(character) == escape => {
                Part::Literal(characters.next().ok_or("LIKE pattern must not end with escape character")?)
            }
            '%' => Part::Any,
            '_' => Part::One,
            _ => Part::Literal(character),
        });
    }
    let text: Vec<char> = text.chars().collect();
    // The place behind the last `%`, and where in the text it stopped.
    let (mut place, mut at, mut retry) = (0, 0, None);
    while at < text.len() {
        match parts.get(place) {
            Some(Part::Any) => {
                retry = Some((place + 1, at));
                place += 1;
            }
            Some(Part::One) => (place, at) = (place + 1, at + 1),
            Some(Part::Literal(character)) if *character == text[at] => (place, at) = (place + 1, at + 1),
            _ => match retry {
                Some((behind, stopped)) => {
                    (place, at) = (behind, stopped + 1);
                    retry = Some((behind, stopped + 1));
                }
                None => return Ok(false),
            },
        }
    }
    Ok(parts[place..].iter().all(|part| *part == Part::Any))
}

fn case(
    operand: Option<&Expression>,
    branches: &[crate::text::Branch],
    otherwise: Option<&Expression>,
    scope: &Scope<'_>,
) -> Result<Program> {
    let mut kind: Option<SqlType> = None;
    let mut compiled = Vec::with_capacity(branches.len());
    for branch in branches {
        let condition = match operand {
            Some(operand) => {
                comparison(Comparison::Equal, operand, &branch.condition, Location::default(), scope)?
            }
            None => {
                let program = compile(&branch.condition, scope)?;
                if let Some(kind) = program.kind.as_ref().filter(|kind| **kind != SqlType::Boolean) {
                    let message = format!(
                        "WHEN operand type should be boolean.\nType for '{}' is {kind}",
                        branch.condition
                    );
                    return Err(Error::new(message));
                }
                program
            }
        };
        let result = compile(&branch.result, scope)?;
        match (&kind, &result.kind) {
            (Some(known), Some(other)) if known != other => {
                let message = format!(
                    "Invalid Case expression. Type for all 'THEN' clauses should be the same.\nTHEN expression '{}' has \
                     type: {other}.\nPrevious THEN expression(s) type: {known}.",
                    branch.result
                );
                return Err(Error::new(message));
            }
            (None, Some(other)) => kind = Some(other.clone()),
            _ => {}
        }
        compiled.push((condition.run, result.run));
    }
    let otherwise = otherwise.map(|otherwise| compile(otherwise, scope)).transpose()?;
    if let Some(other) = otherwise.as_ref().and_then(|program| program.kind.as_ref()) {
        if let Some(known) = kind.as_ref().filter(|known| *known != other) {
            let message = format!(
                "Invalid Case expression. Type for the default clause should be the same as for 'THEN' clauses.\nTHEN \
                 type: {known}.\nDEFAULT type: {other}."
            );
            return Err(Error::new(message));
        }
        kind = Some(other.clone());
    }
    if kind.is_none() {
        return Err(Error::new("Invalid Case expression. All case branches have NULL type"));
    }
    let otherwise = otherwise.map(|program| program.run);
    let run = move |row: &[Value], scratch: &mut Scratch| {
        for (condition, result) in &compiled {
            if condition(row, scratch)? == Value::Boolean(true) {
                return result(row, scratch);
            }
        }
        otherwise.as_ref().map_or(Ok(Value::Null), |otherwise| otherwise(row, scratch))
    };
    Ok(Program { kind, constant: false, run: Box::new(run) })
}

/// A compiled lambda: pushes its parameters, runs, and takes them off.
#[derive(Clone)]
pub(crate) struct Lambda {
    place: usize,
    run: Arc<Row>,
}

impl fmt::Debug for Lambda {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Lambda").field("place", &self.place).finish_non_exhaustive()
    }
}

impl Lambda {
    pub(crate) fn run(
        &self,
        row: &[Value],
        scratch: &mut Scratch,
        arguments: impl IntoIterator<Item = Value>,
    ) -> std::result::Result<Value, RowError> {
        // An error may have left parameters of inner lambdas.
        scratch.parameters.truncate(self.place);
        scratch.parameters.extend(arguments);
        let result = (self.run)(row, scratch);
        scratch.parameters.truncate(self.place);
        result
    }
}

fn call(call: &Call, scope: &Scope<'_>) -> Result<Program> {
    let function = scope.functions.scalar(&call.name).map_err(|error| error.at(call.at))?;
    let mut programs: Vec<Option<Program>> = Vec::with_capacity(call.arguments.len());
    let mut arguments = Vec::with_capacity(call.arguments.len());
    for expression in &call.arguments {
        let (program, argument) = match expression {
            Expression::Lambda { parameters, .. } => (None, Argument::Lambda(parameters.len())),
            _ => match unit(expression, scope) {
                Some(unit) => (Some(literal(None, Value::Int64(unit.milliseconds()))), Argument::Unit),
                None => {
                    let program = compile(expression, scope)?;
                    let argument = program.kind.clone().map_or(Argument::Null, Argument::Value);
                    (Some(program), argument)
                }
            },
        };
        programs.push(program);
        arguments.push(argument);
    }
    let found = function.overload(&arguments).map_err(|message| Error::new(message).at(call.at))?;
    let mut types = found.types;
    let (mut runs, mut lambdas) = (Vec::new(), Vec::new());
    for (place, (program, expression)) in programs.into_iter().zip(&call.arguments).enumerate() {
        let Some(program) = program else {
            let Expression::Lambda { parameters, body } = expression else { continue };
            let kinds = types
                .parameters_of(found.form.parameter(place))
                .map_err(|message| Error::new(message).at(call.at))?;
            let mut inner = scope.clone();
            inner.parameters.extend(parameters.iter().cloned().zip(kinds));
            let body = compile(body, &inner)?;
            types
                .bind_result_of(found.form.parameter(place), body.kind.as_ref())
                .map_err(|()| Error::new(function.rejects(&arguments)).at(call.at))?;
            lambdas.push(Lambda { place: scope.parameters.len(), run: body.run.into() });
            continue;
        };
        let wanted = types.wanted(found.form.parameter(place), program.kind.as_ref());
        runs.push(match wanted {
            Some(kind) if program.kind.is_some() => program.cast_to(&kind)?.run,
            _ => program.run,
        });
    }
    let kinds: Vec<Option<SqlType>> = arguments.into_iter().map(Argument::kind).collect();
    let result = found.form.returns(&types, &kinds).map_err(|message| Error::new(message).at(call.at))?;
    let site = Site { kinds, result: result.clone(), lambdas };
    let (body, lenient) = (found.form.body(), found.form.is_lenient());
    let what = format!("Error in {}", function.name);
    let run = move |row: &[Value], scratch: &mut Scratch| {
        let mut values = Vec::with_capacity(runs.len());
        for run in &runs {
            let value = run(row, scratch)?;
            if value.is_null() && !lenient {
                return Ok(Value::Null);
            }
            values.push(value);
        }
        // What fails in a function is NULL there, so that IFNULL around it can tell.
        let result = body(&mut crate::functions::Call { values: &values, site: &site, row, scratch });
        result.or_else(|error: RowError| {
            scratch
                .log
                .push(super::LogEntry { message: format!("{what}: {error}"), cause: error.0.into_owned() });
            Ok(Value::Null)
        })
    };
    Ok(Program { kind: Some(result), constant: false, run: Box::new(run) })
}

/// A unit of time. `DAY` and its like are names, too, so a column goes first.
fn unit(expression: &Expression, scope: &Scope<'_>) -> Option<TimeUnit> {
    match expression {
        Expression::Unit(unit) => Some(*unit),
        Expression::Column { source: None, name, .. }
            if scope.columns.iter().all(|column| column.name != *name) =>
        {
            TimeUnit::named(name)
        }
        _ => None,
    }
}
