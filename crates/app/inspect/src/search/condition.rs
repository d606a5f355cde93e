//! A `WHERE` condition over records that have no declared columns.
//!
//! The SQL engine compiles an expression for columns of known types, but each record has its own.
//! So the condition is split at `AND`, `OR` and `NOT`, and each part is compiled once for each
//! combination of types that it meets. A part that does not fit a record is unknown there, and is
//! counted, so that a search does not come back empty without a reason.
mod reference;
#[cfg(test)]
mod tests;
mod times;

use super::{Field, Side};
use client::consumer::Record;
use ksql_plan::{
    eval::{OVER_BUDGET, Program, RowError, Scope, Scratch, compile},
    functions::Functions,
    text::{self, Expression, SqlType, Statement},
};
use reference::{Documents, Reference, Typed};
use schema::data::Value;

const MAX_LENGTH: usize = 4000;
const MAX_PROGRAMS: usize = 64;
/// A missing field is NULL of the first of these types that fits.
const NULL_TYPES: [SqlType; 4] = [
    SqlType::String,
    SqlType::Bigint,
    SqlType::Boolean,
    SqlType::Integer,
];

/// Why a text is not a condition.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct InvalidCondition(String);

type Result<T, E = InvalidCondition> = std::result::Result<T, E>;

/// A record with the fields that the filter needs.
#[derive(Debug)]
pub struct Subject<'a> {
    /// The index of its partition.
    pub partition: i32,
    /// The record, for its offset, timestamp and headers.
    pub record: &'a Record<'a>,
    /// `None` if the key is null, or is not needed.
    pub key: Option<&'a Field<'a>>,
    /// `None` if the value is null, or is not needed.
    pub value: Option<&'a Field<'a>>,
}

/// A parsed condition, and what it has learned about the records so far.
pub struct Condition {
    root: Logic,
    parts: Vec<Part>,
    scratch: Scratch,
    /// The number of records that a part did not fit and that do not match, and the first reason.
    misfits: Option<(u64, String)>,
}

impl std::fmt::Debug for Condition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Condition").finish_non_exhaustive()
    }
}

enum Logic {
    /// `OR` if the flag is set, else `AND`.
    Both(bool, Box<Logic>, Box<Logic>),
    Not(Box<Logic>),
    /// An index into the parts.
    Part(usize),
}

/// An expression in which each reference is a column.
struct Part {
    expression: Expression,
    references: Vec<Reference>,
    /// Whether its literals are [`times::sortable`], so that its columns must be, too.
    compares_times: bool,
    /// For each reference, whether a record did not have it, and whether one did.
    seen: Vec<(bool, bool)>,
    programs: Vec<(Signature, Result<Program, String>)>,
}

/// What a part says about a record.
struct Outcome {
    /// `None` is SQL's unknown. An error says why the part does not fit.
    result: Result<Option<bool>, String>,
    missing_fields: usize,
}

impl Outcome {
    /// Less is better.
    fn defects(&self) -> (usize, bool) {
        (self.missing_fields, self.result.is_err())
    }
}

/// What a filter may build for one record. It is less than in a query, because many searches run at
/// the same time.
const BUDGET_BYTES: usize = 32 << 20;

/// The SQL server's setting does not apply to a filter.
fn explain(error: RowError) -> String {
    let text = error.0.into_owned();
    if text == OVER_BUDGET {
        return "the filter builds more than its memory budget for a record; use a SELECT"
            .to_owned();
    }
    text
}

/// The type of each reference in a record.
type Signature = Vec<Option<SqlType>>;

impl Condition {
    /// Parses the condition of a `WHERE` clause.
    pub fn parse(text: &str) -> Result<Self> {
        let mut parts = Vec::new();
        let root = split(&parse_expression(text)?, &mut parts)?;
        let now_ms = jiff::Timestamp::now().as_millisecond();
        let scratch = Scratch::new(now_ms, now_ms.cast_unsigned()).with_budget(BUDGET_BYTES);
        Ok(Self {
            root,
            parts,
            scratch,
            misfits: None,
        })
    }

    /// Whether the condition needs this part of a record.
    pub fn reads(&self, side: Side) -> bool {
        self.parts
            .iter()
            .flat_map(|part| &part.references)
            .any(|reference| reference.reads(side))
    }

    /// Whether the condition needs the header with this name.
    pub fn reads_header(&self, name: &[u8]) -> bool {
        self.parts
            .iter()
            .flat_map(|part| &part.references)
            .any(|reference| reference.reads_header(name))
    }

    /// Whether the condition is true for a record.
    pub fn matches(&mut self, subject: &Subject<'_>) -> bool {
        self.matches_either(subject, &mut || None)
    }

    /// Like [`Self::matches`], for a record whose key and value can be decoded in a second form,
    /// such as with dates as numbers. A comparison uses that form if its names and types fit there
    /// better.
    pub fn matches_either<'a>(
        &mut self,
        subject: &Subject<'_>,
        decode_other: &mut dyn FnMut() -> Option<[Option<Field<'a>>; 2]>,
    ) -> bool {
        let documents = Documents::new(subject);
        let mut misfit = None;
        let mut other = None;
        let result = self.root.evaluate(&mut |index| {
            let part = &mut self.parts[index];
            let mut outcome = part.evaluate(&documents, &mut self.scratch);
            if outcome.defects() != (0, false)
                && let Some([key, value]) = other.get_or_insert_with(&mut *decode_other)
            {
                let subject = Subject {
                    key: key.as_ref(),
                    value: value.as_ref(),
                    ..*subject
                };
                let second = part.evaluate(&Documents::new(&subject), &mut self.scratch);
                outcome = std::cmp::min_by_key(outcome, second, Outcome::defects);
            }

            self.scratch.log.clear();
            outcome.result.unwrap_or_else(|reason| {
                misfit = Some(reason);
                None
            })
        });

        if let Some(reason) = misfit.filter(|_| result.is_none()) {
            self.misfits.get_or_insert((0, reason)).0 += 1;
        }
        result == Some(true)
    }

    /// Returns sentences on the names that no record had, and on the records that could not be
    /// judged.
    pub fn notes(&self) -> Vec<String> {
        let references = self
            .parts
            .iter()
            .flat_map(|part| part.references.iter().zip(&part.seen));
        let missing = references.filter(|(_, seen)| **seen == (true, false));
        let mut notes: Vec<_> = missing
            .map(|(it, _)| format!("no record so far has a value for {}", it.name))
            .collect();
        notes.dedup();
        notes.extend(self.misfits.iter().map(|(count, reason)| {
            format!(
                "the filter does not fit {}: {reason}",
                terminal::counted(*count, "record")
            )
        }));
        notes
    }
}

impl Logic {
    /// `None` is SQL's unknown.
    fn evaluate(&self, part: &mut dyn FnMut(usize) -> Option<bool>) -> Option<bool> {
        match self {
            Self::Part(index) => part(*index),
            Self::Not(inner) => inner.evaluate(part).map(|value| !value),
            Self::Both(decisive, left, right) => match left.evaluate(part) {
                Some(left) if left == *decisive => Some(left),
                left => right
                    .evaluate(part)
                    .filter(|right| right == decisive || left.is_some()),
            },
        }
    }
}

/// Parses it as a part of a statement, which has the parser's limits for text from users.
fn parse_expression(text: &str) -> Result<Expression> {
    if text.len() > MAX_LENGTH {
        return Err(InvalidCondition(format!(
            "a filter may have {MAX_LENGTH} bytes, but this has {}",
            text.len()
        )));
    }

    let text = text.trim().trim_end_matches(';');
    let has_keyword = text
        .get(..6)
        .is_some_and(|start| start.eq_ignore_ascii_case("where "));
    let text = reference::with_arrows(if has_keyword { &text[6..] } else { text });
    let statements = text::parse(&format!("SELECT * FROM t WHERE {text}\n;")).map_err(|error| {
        // The position is one in the statement, and the list of expected words is long.
        let message = error.message.lines().next().unwrap_or_default();
        let message = message
            .strip_prefix("line ")
            .and_then(|it| it.split_once(": "))
            .map_or(message, |it| it.1);
        let message = message
            .split(" expecting")
            .next()
            .unwrap_or(message)
            .replace("';'", "the end");
        InvalidCondition(format!(
            "the filter is not a SQL condition such as `amount > 100 AND city = 'Paris'`: \
             {message}; write a field that is named like a word of SQL as `value.size`"
        ))
    })?;

    let query = match &statements[..] {
        [only] => Some(&only.statement),
        _ => None,
    };
    match query {
        Some(Statement::Query(text::Query {
            filter: Some(filter),
            group_by: None,
            partition_by: None,
            having: None,
            emit: None,
            limit: None,
            ..
        })) => Ok(filter.clone()),
        _ => Err(InvalidCondition(
            "the filter takes only the condition of a WHERE clause".to_owned(),
        )),
    }
}

fn split(expression: &Expression, parts: &mut Vec<Part>) -> Result<Logic> {
    Ok(match expression {
        Expression::Logical {
            or, left, right, ..
        } => Logic::Both(
            *or,
            Box::new(split(left, parts)?),
            Box::new(split(right, parts)?),
        ),
        Expression::Not(inner) => Logic::Not(Box::new(split(inner, parts)?)),
        _ => {
            parts.push(Part::new(expression)?);
            Logic::Part(parts.len() - 1)
        }
    })
}

impl Part {
    fn new(original: &Expression) -> Result<Self> {
        let mut references = Vec::<Reference>::new();
        let mut unknown = None;
        let expression = original.rewrite(&mut |part| {
            if let Expression::Call(call) = part {
                unknown = unknown
                    .take()
                    .or(Functions::built_in().find(&call.name).err());
            }
            let reference = Reference::of(part)?;
            let column = Expression::column(reference.name.as_str());
            if references.iter().all(|known| known.name != reference.name) {
                references.push(reference);
            }
            Some(column)
        });

        let of_times =
            times::comparison(&expression).filter(|_| references.iter().all(Reference::is_content));
        match unknown {
            Some(error) => Err(InvalidCondition(error.to_string().replace('\n', " "))),
            None => Ok(Self {
                compares_times: of_times.is_some(),
                expression: of_times.unwrap_or(expression),
                seen: vec![(false, false); references.len()],
                references,
                programs: Vec::new(),
            }),
        }
    }

    fn evaluate(&mut self, documents: &Documents<'_>, scratch: &mut Scratch) -> Outcome {
        let is_pattern = matches!(self.expression, Expression::Like { .. });
        let read = |reference: &Reference| {
            let (kind, value) = reference.read(documents, is_pattern);
            let time = value
                .as_str()
                .filter(|_| self.compares_times)
                .and_then(times::sortable);
            (kind, time.map_or(value, |time| Value::from(time.as_str())))
        };

        let mut row: Vec<Typed> = self.references.iter().map(read).collect();
        for ((kind, _), (was_missing, was_there)) in row.iter().zip(&mut self.seen) {
            *(if kind.is_some() {
                was_there
            } else {
                was_missing
            }) = true;
        }

        let mut index = self.program(&row);
        if self.programs[index].1.is_err() {
            // Keys and headers are text, and so are decimals in some formats.
            row = row.into_iter().map(reference::as_number).collect();
            index = self.program(&row);
        }

        let missing_fields = row.iter().filter(|(kind, _)| kind.is_none()).count();
        let values: Vec<Value> = row.into_iter().map(|(_, value)| value).collect();
        let result = match &self.programs[index].1 {
            Ok(program) => program
                .run(&values, scratch)
                .map(|it| it.as_bool())
                .map_err(explain),
            Err(_) if missing_fields > 0 => Ok(None),
            Err(reason) => Err(reason.clone()),
        };
        Outcome {
            result,
            missing_fields,
        }
    }

    /// Returns the index of the program for the types of a row.
    fn program(&mut self, row: &[Typed]) -> usize {
        let kinds = || row.iter().map(|(kind, _)| kind);
        if let Some(index) = self
            .programs
            .iter()
            .position(|(known, _)| known.iter().eq(kinds()))
        {
            return index;
        }

        if self.programs.len() >= MAX_PROGRAMS {
            self.programs.clear();
        }
        let compile_with = |null_type: &SqlType| {
            let column = |(reference, kind): (&Reference, &Option<SqlType>)| text::Field {
                name: reference.name.clone(),
                kind: kind.as_ref().unwrap_or(null_type).clone(),
            };
            let columns: Vec<_> = self.references.iter().zip(kinds()).map(column).collect();
            let program = compile(
                &self.expression,
                &Scope::new(&columns, Functions::built_in()),
            );
            let program =
                program.map_err(|error| error.message.replace('`', "").replace('\n', " "))?;

            match &program.kind {
                Some(SqlType::Boolean) | None => Ok(program),
                Some(kind) => Err(format!(
                    "{} is {kind}, and not true or false",
                    self.expression
                )),
            }
        };

        let first = compile_with(&NULL_TYPES[0]);
        let program = NULL_TYPES[1..]
            .iter()
            .fold(first, |found, kind| found.or_else(|_| compile_with(kind)));
        self.programs.push((kinds().cloned().collect(), program));
        self.programs.len() - 1
    }
}
