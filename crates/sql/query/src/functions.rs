//! The functions and operators, as tables of signatures and bodies.
//!
//! A signature is `name alias(type, type?) result`. `?` marks an optional parameter, and `...` one that repeats.
//! `; ` separates signatures with the same body. A final `for a b` repeats them with each of these types for `T`.
mod aggregate;
mod array;
mod date_part;
mod json;
mod json_edit;
pub(crate) mod json_records;
mod logarithm;
mod math;
mod number_format;
mod pattern;
mod quoting;
mod session;
mod statistics;
pub(crate) mod streaming;
mod string;
mod time;
mod time_format;

pub(crate) use aggregate::State;
pub(crate) use session::{Call, Session};

use crate::{Result, Type, Value};
use std::{
    collections::HashMap,
    fmt::Write,
    sync::{Arc, LazyLock},
};

/// The values of a function that returns rows. It stays at its end.
pub(crate) type Series = Box<dyn Iterator<Item = Result<Value>> + Send>;
type Scalar = fn(&Call<'_>) -> Result<Value>;
type Entries = &'static [(&'static str, Body)];

#[derive(Clone)]
pub(crate) enum Body {
    /// The result is NULL if an argument is. With `setof`, it is an array of the rows.
    Strict(Scalar),
    /// It is also called with NULL.
    CalledOnNull(Scalar),
    /// Makes its rows one at a time.
    Generator(fn(&Call<'_>) -> Result<Series>),
    Aggregate(aggregate::Aggregate),
    Window(WindowFunction),
    /// The environment runs it.
    External,
    /// A function of persistent queries.
    Streaming(Arc<sql_plan::eval::Program>),
}

#[derive(Clone, Copy)]
pub(crate) enum WindowFunction {
    RowNumber,
    Rank,
    DenseRank,
    PercentRank,
    CumeDist,
    Ntile,
    /// `lag` with -1, and `lead` with 1.
    Shift(isize),
    NthValue,
    LastValue,
}

const WINDOW_FUNCTIONS: Entries = &[
    ("row_number() int8", Body::Window(WindowFunction::RowNumber)),
    ("rank() int8", Body::Window(WindowFunction::Rank)),
    ("dense_rank() int8", Body::Window(WindowFunction::DenseRank)),
    (
        "percent_rank() float8",
        Body::Window(WindowFunction::PercentRank),
    ),
    ("cume_dist() float8", Body::Window(WindowFunction::CumeDist)),
    ("ntile(int4) int4", Body::Window(WindowFunction::Ntile)),
    (
        "lag(anyelement, int4?, anyelement?) anyelement",
        Body::Window(WindowFunction::Shift(-1)),
    ),
    (
        "lead(anyelement, int4?, anyelement?) anyelement",
        Body::Window(WindowFunction::Shift(1)),
    ),
    (
        "first_value(anyelement) anyelement; nth_value(anyelement, int4) anyelement",
        Body::Window(WindowFunction::NthValue),
    ),
    (
        "last_value(anyelement) anyelement",
        Body::Window(WindowFunction::LastValue),
    ),
];

static CATEGORIES: &[(&str, &[Entries])] = &[
    ("Numbers", &[math::FUNCTIONS, logarithm::FUNCTIONS]),
    ("Strings and bytes", &[string::FUNCTIONS]),
    ("Patterns", &[pattern::FUNCTIONS]),
    (
        "Formatting",
        &[
            quoting::FUNCTIONS,
            time_format::FUNCTIONS,
            number_format::FUNCTIONS,
        ],
    ),
    ("Dates and times", &[time::FUNCTIONS, date_part::FUNCTIONS]),
    ("Arrays and series", &[array::FUNCTIONS]),
    ("JSON", &[json::FUNCTIONS, json_edit::FUNCTIONS]),
    ("Aggregates", &[aggregate::FUNCTIONS, statistics::FUNCTIONS]),
    ("Window functions", &[WINDOW_FUNCTIONS]),
];

/// The types that a parameter accepts, or the type of a result.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Pattern {
    Exact(Type),
    Any,
    NonArray,
    /// The common type of all such arguments, and of the elements of those for `Array`.
    Element,
    Array,
}

impl Pattern {
    fn parse(name: &str) -> Self {
        match name.trim_end_matches(['?', '.']) {
            "any" => Self::Any,
            "anynonarray" => Self::NonArray,
            "anyelement" => Self::Element,
            "anyarray" => Self::Array,
            name => Self::Exact(Type::from_name(name).expect("a signature names known types")),
        }
    }
}

/// One overload of a function or an operator.
pub(crate) struct Function {
    pub name: String,
    parameters: Vec<Pattern>,
    arity: std::ops::RangeInclusive<usize>,
    /// The names and the types of its columns. A single one may have no name.
    pub results: Vec<(&'static str, Pattern)>,
    pub returns_rows: bool,
    pub body: Body,
}

/// Calls are compared together with their arguments, whose types tell overloads apart.
impl PartialEq for Function {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Function {
    pub(crate) fn parse(signatures: &'static str, body: &Body) -> Vec<Arc<Self>> {
        let (signatures, kinds) = signatures.split_once(" for ").unwrap_or((signatures, ""));
        let mut functions = Vec::new();
        for kind in kinds.split(' ') {
            let pattern = |name: &str| Pattern::parse(&name.replace('T', kind));
            for signature in signatures.split("; ") {
                let (names, rest) = signature
                    .split_once('(')
                    .expect("a signature has parameters");
                let (list, result) = rest.split_once(") ").expect("a signature has a result");
                let parameters: Vec<_> = list.split_terminator(", ").map(pattern).collect();
                let max_arguments = if list.contains("...") {
                    usize::MAX
                } else {
                    parameters.len()
                };
                let columns = result
                    .trim_start_matches("setof ")
                    .split(", ")
                    .map(|column| column.split_once(' ').unwrap_or(("", column)));
                let results: Vec<_> = columns.map(|(name, kind)| (name, pattern(kind))).collect();

                for name in names.split(' ') {
                    functions.push(Arc::new(Self {
                        name: name.replace('T', kind),
                        parameters: parameters.clone(),
                        arity: parameters.len() - list.matches('?').count()..=max_arguments,
                        results: results.clone(),
                        returns_rows: result.starts_with("setof "),
                        body: body.clone(),
                    }));
                }
            }
        }
        functions
    }

    pub(crate) fn takes(&self, count: usize) -> bool {
        self.arity.contains(&count)
    }

    pub(crate) fn parameter(&self, index: usize) -> Pattern {
        self.parameters[index.min(self.parameters.len() - 1)]
    }

    pub(crate) fn is_scalar(&self) -> bool {
        !self.returns_rows && !matches!(self.body, Body::Aggregate(_) | Body::Window(_))
    }

    pub(crate) fn is_volatile(&self) -> bool {
        matches!(
            self.name.as_str(),
            "random"
                | "gen_random_uuid"
                | "uuid"
                | "set_config"
                | "pg_sleep"
                | "pg_cancel_backend"
                | "pg_terminate_backend"
                | "clock_timestamp"
        )
    }

    /// Whether it is an aggregate whose last argument is given by `WITHIN GROUP`.
    pub(crate) fn is_ordered_set(&self) -> bool {
        matches!(
            self.name.as_str(),
            "percentile_cont" | "percentile_disc" | "mode"
        )
    }

    pub(crate) fn run(&self, call: &Call<'_>) -> Result<Value> {
        call.session.steps(
            call.iter()
                .map(|argument| argument.as_bytes().len() / 256 + argument.items().len() / 16)
                .sum(),
        )?;
        match &self.body {
            Body::Strict(_) | Body::Generator(_) if call.has_null() => Ok(Value::Null),
            Body::Strict(body) | Body::CalledOnNull(body) => body(call),
            Body::External => call.session.environment.call(&self.name, call.arguments),
            Body::Streaming(program) => streaming::run(program, call),
            Body::Generator(_) | Body::Aggregate(_) | Body::Window(_) => {
                unreachable!("these run in steps of their own")
            }
        }
    }

    /// Runs it as a source of rows. A row of several columns is a record.
    pub(crate) fn run_for_rows(&self, call: &Call<'_>) -> Result<Series> {
        if let Body::Generator(body) = self.body
            && !call.has_null()
        {
            return body(call);
        }

        let value = self.run(call)?;
        let mut rows = if self.returns_rows {
            value.items().to_vec()
        } else {
            vec![value]
        };

        for row in rows.iter_mut().filter(|_| self.results.len() > 1) {
            let field = |((name, pattern), value): (&(&str, Pattern), &Value)| {
                let kind = if let Pattern::Exact(kind) = pattern {
                    *kind
                } else {
                    call.element_kind(0)
                };
                crate::Field {
                    name: Arc::from(*name),
                    kind,
                    value: value.clone(),
                }
            };
            *row = Value::Record(self.results.iter().zip(row.items()).map(field).collect());
        }
        Ok(Box::new(rows.into_iter().map(Ok)))
    }
}

pub(crate) fn is_operator(name: &str) -> bool {
    !name.contains(char::is_alphanumeric)
}

pub(crate) fn overloads(name: &str) -> &'static [Arc<Function>] {
    static ALL: LazyLock<HashMap<String, Vec<Arc<Function>>>> = LazyLock::new(|| {
        let mut all = HashMap::<_, Vec<_>>::new();
        for (signatures, body) in CATEGORIES
            .iter()
            .flat_map(|(_, tables)| tables.iter().copied().flatten())
        {
            for function in Function::parse(signatures, body) {
                all.entry(function.name.clone()).or_default().push(function);
            }
        }
        all
    });
    ALL.get(name).map_or(&[], Vec::as_slice)
}

/// Returns the signatures of all functions and operators, as a page of Markdown.
pub fn reference() -> String {
    let mut page = String::from(
        "# Functions and operators of ad-hoc queries\n\n\
        These work as in PostgreSQL 15. [The SQL of ad-hoc queries](../sql/postgres-sql.md) has the differences.\n\n\
        `?` marks an optional argument, `...` one that repeats, and `[]` as a name a subscript.\n\
        `T` stands for each type in the last column, also in names: `T_agg` is `json_agg` and `jsonb_agg`.\n",
    );

    for (title, tables) in CATEGORIES {
        _ = write!(
            page,
            "\n## {title}\n\n| Names | Arguments | Result | `T` |\n|---|---|---|---|\n"
        );
        for (signatures, _) in tables.iter().copied().flatten() {
            let (signatures, kinds) = signatures.split_once(" for ").unwrap_or((signatures, ""));
            for (names, rest) in signatures
                .split("; ")
                .filter_map(|signature| signature.split_once('('))
            {
                let names = names.replace(' ', "`, `").replace('|', "\\|");
                _ = writeln!(
                    page,
                    "| `{names}` | {} | {} |",
                    rest.replace(')', " |"),
                    kinds.replace(' ', ", ")
                );
            }
        }
    }
    page
}
