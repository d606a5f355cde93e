//! Pure: compiles expressions once, and then runs them for each row.
//!
//! [`compile()`] looks names and types up, picks a function's overload, and returns a [`Program`]: closures that know
//! the index of each column and the type of each operand. [`Program::evaluate`] runs it for one
//! row. What fails in a row is NULL there, and an entry in [`Scratch::log`].
//!
//! Time and randomness come in with the [`Scratch`], so equal input gives equal output.
mod budget;
mod cast;
mod coerce;
mod compile;
mod conform;
mod dates;
mod number;
mod operators;
mod print;

pub use budget::{OVER_BUDGET, budget_bytes, cost, memory_of, set_budget_bytes};
pub(crate) use budget::{TEXT_COPIES, VALUE_BYTES, max_text_bytes};
pub use cast::{Cast, cast};
pub use coerce::{common_type, widened};
pub(crate) use compile::{Lambda, compile_body, compile_definition};
pub use compile::{Program, Scope, compile};
pub use conform::conform;
pub use dates::{DatePattern, parse_date, parse_time, parse_timestamp};
pub(crate) use dates::{days, zone};
pub use number::{Rounding, fit, from_f64, rounded};
pub use operators::arithmetic_type;
pub(crate) use operators::too_large;
pub use print::{print_date, print_time, print_timestamp, printed};

use budget::Budget;
use java::regex::Pattern;
use schema::data::Value;
use sql_values::shared::random::Random;
use std::{borrow::Cow, collections::HashMap, fmt, sync::Arc};

/// Why an expression has no value in one row.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct RowError(pub Cow<'static, str>);

/// Begins the errors that must stop a query.
const FATAL: &str = "cannot run the function ";

impl RowError {
    /// Returns an error that must not become NULL, because the same row may have a value in another
    /// run.
    pub fn fatal(function: &str, reason: &str) -> Self {
        format!("{FATAL}{function}: {reason}").into()
    }

    /// Whether [`RowError::fatal`] has made it.
    pub fn is_fatal(&self) -> bool {
        self.0.starts_with(FATAL)
    }

    /// Whether it fails the whole expression.
    fn is_limit(&self) -> bool {
        self.0 == OVER_BUDGET || self.is_fatal()
    }
}

impl From<String> for RowError {
    fn from(message: String) -> Self {
        Self(message.into())
    }
}

impl From<&'static str> for RowError {
    fn from(message: &'static str) -> Self {
        Self(message.into())
    }
}

/// An entry for the processing log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntry {
    /// What failed.
    pub message: String,
    /// The underlying error.
    pub cause: String,
}

impl LogEntry {
    /// Whether the expressions of the row have exceeded their memory budget.
    pub fn is_over_budget(&self) -> bool {
        self.cause == OVER_BUDGET
    }

    /// Returns the error if it is [fatal](RowError::fatal).
    pub fn fatal_error(&self) -> Option<RowError> {
        self.cause
            .starts_with(FATAL)
            .then(|| self.cause.clone().into())
    }
}

/// What an expression needs besides the row. One for each thread is enough.
#[derive(Debug)]
pub struct Scratch {
    /// The time that `UNIX_TIMESTAMP()` tells, in milliseconds since 1970.
    pub now_ms: i64,
    /// What failed since the caller last took it.
    pub log: Vec<LogEntry>,
    /// Values of the parameters of the lambdas that are running.
    parameters: Vec<Value>,
    pub(crate) budget: Budget,
    /// Whether several programs run on one budget.
    shares_budget: bool,
    /// Whether the error of a part fails the whole expression.
    is_strict: bool,
    /// How many parts have failed since the budget began.
    failed_parts: usize,
    /// Whether a call in WebAssembly has used up its fuel since then.
    is_out_of_fuel: bool,
    spent: u64,
    random: Random,
    regexes: HashMap<String, Arc<Pattern>>,
    date_patterns: HashMap<String, Arc<DatePattern>>,
}

impl Scratch {
    /// Returns an empty state. `seed` starts the sequence of `RANDOM()` and `UUID()`.
    pub fn new(now_ms: i64, seed: u64) -> Self {
        Self {
            now_ms,
            log: Vec::new(),
            parameters: Vec::new(),
            budget: Budget::default(),
            shares_budget: false,
            is_strict: false,
            failed_parts: 0,
            is_out_of_fuel: false,
            spent: 0,
            random: Random::new(seed),
            regexes: HashMap::new(),
            date_patterns: HashMap::new(),
        }
    }

    /// Sets how many bytes an expression may hold at a time. The default is [`budget_bytes`], and
    /// text counts three times.
    pub fn with_budget(self, bytes: usize) -> Self {
        Self {
            budget: Budget::new(bytes),
            ..self
        }
    }

    /// Lets the error of a call or an element fail the whole expression, instead of being NULL.
    #[must_use]
    pub fn strict(self) -> Self {
        Self {
            is_strict: true,
            ..self
        }
    }

    /// Counts work against the budget of the row, in bytes or steps.
    pub fn count_work(&mut self, amount: usize) -> Result<(), RowError> {
        self.budget.count_work(amount)
    }

    /// Notes that the [fatal](RowError::fatal) error of this row is a lack of fuel.
    pub fn note_out_of_fuel(&mut self) {
        self.is_out_of_fuel = true;
    }

    /// Whether the last row has needed more fuel than it gets. Other rows may still succeed.
    pub fn is_out_of_fuel(&self) -> bool {
        self.is_out_of_fuel
    }

    /// Runs programs whose results are kept together, such as the columns of a row, on one budget.
    #[inline]
    pub fn share_budget<R>(&mut self, run: impl FnOnce(&mut Self) -> R) -> R {
        self.reset_budget();
        self.shares_budget = true;
        let result = run(self);
        self.shares_budget = false;
        self.spent = self.spent.wrapping_add(self.budget.spent());
        result
    }

    /// Returns the bytes that all calls of [`share_budget`](Self::share_budget) have spent. It
    /// wraps around.
    pub fn spent(&self) -> u64 {
        self.spent
    }

    #[inline]
    fn reset_budget(&mut self) {
        self.budget.reset();
        self.failed_parts = 0;
        self.is_out_of_fuel = false;
    }

    /// Makes a part of an expression that has failed NULL. A lack of budget fails the whole
    /// expression.
    #[cold]
    fn recover(&mut self, what: &dyn fmt::Display, error: RowError) -> Result<Value, RowError> {
        if self.is_strict || error.is_limit() {
            return Err(error);
        }
        self.failed_parts += 1;
        if self.failed_parts <= MAX_LOGGED_PARTS {
            self.report(what, &error);
        }
        Ok(Value::Null)
    }

    #[cold]
    fn report(&mut self, what: &dyn fmt::Display, error: &RowError) {
        let cause = &error.0[..error.0.floor_char_boundary(MAX_CAUSE_BYTES)];
        self.log.push(LogEntry {
            message: format!("{what}: {cause}"),
            cause: cause.to_owned(),
        });
    }

    /// The next number of the sequence that the seed began.
    pub fn random(&mut self) -> u64 {
        self.random.next_u64()
    }

    /// A regular expression, compiled when it is first used.
    pub(crate) fn regex(&mut self, pattern: &str) -> Result<Arc<Pattern>, RowError> {
        cached(&mut self.regexes, pattern, |pattern| {
            Ok(Pattern::new(pattern)?)
        })
    }

    pub(crate) fn date_pattern(&mut self, pattern: &str) -> Result<Arc<DatePattern>, RowError> {
        cached(&mut self.date_patterns, pattern, DatePattern::new)
    }
}

/// A lambda can fail for each element of an array, and each error can quote a long value.
const MAX_LOGGED_PARTS: usize = 1000;
const MAX_CAUSE_BYTES: usize = 4096;

/// A compiled pattern takes many times its length, and stays in the cache.
const PATTERN_COPIES: usize = 256;
const MAX_CACHED_PATTERN_BYTES: usize = 1 << 20;

/// Maximum number of cached patterns. Columns may hold a new one in each row.
const MAX_CACHED_PATTERNS: usize = 100;

fn cached<T>(
    known: &mut HashMap<String, Arc<T>>,
    pattern: &str,
    make: impl FnOnce(&str) -> Result<T, RowError>,
) -> Result<Arc<T>, RowError> {
    if let Some(found) = known.get(pattern) {
        return Ok(Arc::clone(found));
    }
    if pattern.len() > budget_bytes() / PATTERN_COPIES {
        return Err(OVER_BUDGET.into());
    }
    let made = Arc::new(make(pattern)?);
    if known.len() >= MAX_CACHED_PATTERNS
        || known.keys().map(String::len).sum::<usize>() > MAX_CACHED_PATTERN_BYTES
    {
        known.clear();
    }
    known.insert(pattern.to_owned(), Arc::clone(&made));
    Ok(made)
}

#[cfg(test)]
mod tests;
