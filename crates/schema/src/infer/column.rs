//! Finds the type of a column by counting the cells that each possible reading fits.

use super::{
    DateOrder, DecimalMark, Numbers, Shape, WrittenNumber, WrittenTime, read_time_of_day,
    total::{RunningSum, Total},
};

const PLACEHOLDERS: [&str; 15] = [
    "-", "--", "–", "—", ".", "..", "?", "\\N", "#N/A", "n/a", "NA", "NaN", "none", "null", "nil",
];
/// The failed formulas of spreadsheets, and MySQL's missing dates.
const ERROR_VALUES: [&str; 8] = [
    "#DIV/0!",
    "#NAME?",
    "#NULL!",
    "#NUM!",
    "#REF!",
    "#VALUE!",
    "0000-00-00",
    "0000-00-00 00:00:00",
];
const MARKS: [DecimalMark; 2] = [DecimalMark::Point, DecimalMark::Comma];
const ORDERS: [DateOrder; 3] = [
    DateOrder::DayFirst,
    DateOrder::MonthFirst,
    DateOrder::YearFirst,
];
/// Among at least so many cells, one of another type is a mistake.
const MIN_CELLS_FOR_MISTAKE: u64 = 20;
/// So is one in so many.
const CELLS_PER_MISTAKE: u64 = 1000;

/// Whether a text stands for a missing value, if its column is not one of text.
pub fn is_placeholder(text: &str) -> bool {
    text.is_empty()
        || text.len() <= 4 && PLACEHOLDERS.iter().any(|it| it.eq_ignore_ascii_case(text))
        || text.starts_with(['#', '0']) && ERROR_VALUES.contains(&text)
}

/// Reads `true` or `false` in any case.
pub fn read_boolean(text: &str) -> Option<bool> {
    let is_true = text.eq_ignore_ascii_case("true");
    (is_true || text.eq_ignore_ascii_case("false")).then_some(is_true)
}

/// Reads the words that programs write for an infinite number, such as `-inf`. Returns the spelling
/// of PostgreSQL.
pub fn read_infinity(text: &str) -> Option<&'static str> {
    let (word, spelling) = match text.strip_prefix('-') {
        Some(word) => (word, "-Infinity"),
        None => (text.strip_prefix('+').unwrap_or(text), "Infinity"),
    };
    let is_infinite = word.eq_ignore_ascii_case("inf") || word.eq_ignore_ascii_case("infinity");
    is_infinite.then_some(spelling)
}

/// A value of a column that is not null.
#[derive(Clone, Copy, Debug)]
pub enum Cell<'a> {
    /// A cell of CSV, which can mean anything.
    Text(&'a str),
    /// The content of a JSON string. It is a number or a boolean only among real ones.
    String(&'a str),
    /// Any other JSON.
    Json(&'a str),
}

impl<'a> Cell<'a> {
    /// Returns it as it was written.
    pub fn text(self) -> &'a str {
        let (Self::Text(text) | Self::String(text) | Self::Json(text)) = self;
        text
    }

    /// Returns the number of decimal places, if the cell is a short number such as `-12.50` that
    /// JSON writes in the same way. Most numbers are, and need no conversion.
    pub fn plain_scale(self) -> Option<usize> {
        /// Any integer of this length has at most 64 bits.
        const MAX_LENGTH: usize = 18;

        let text = self.text().as_bytes();
        let digits = text.strip_prefix(b"-").unwrap_or(text);
        let whole = digits.iter().take_while(|it| it.is_ascii_digit()).count();
        if digits.len() > MAX_LENGTH || whole == 0 || whole > 1 && digits[0] == b'0' {
            return None;
        }

        match &digits[whole..] {
            [] => Some(0),
            [b'.', places @ ..] if !places.is_empty() && places.iter().all(u8::is_ascii_digit) => {
                Some(places.len())
            }
            _ => None,
        }
    }

    /// Reads it as a number. The mark does not apply to a number of JSON.
    pub fn number(self, mark: DecimalMark) -> Option<WrittenNumber> {
        match self {
            Self::Json(text) => WrittenNumber::read(text, DecimalMark::Point),
            _ => WrittenNumber::read(self.text().trim(), mark),
        }
    }
}

/// How numbers and dates are written, as far as that is known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Notation {
    /// The decimal mark.
    pub mark: Option<DecimalMark>,
    /// The order of day, month and year.
    pub order: Option<DateOrder>,
}

/// The type of a column.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum ColumnType {
    /// `true` or `false`.
    Boolean,
    /// Numbers. [`ColumnSurvey::numbers`] has their digits.
    Number,
    /// Dates.
    Date,
    /// Dates of which some have a time.
    Timestamp,
    /// Times of day.
    Time,
    /// Anything.
    Text,
    /// Arrays or objects.
    Nested(Shape),
}

/// A cell to show to a person.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Example {
    /// Its line.
    pub line: u64,
    /// The beginning of its text.
    pub text: String,
}

/// What only a person can decide.
#[derive(Clone, Debug, PartialEq)]
pub enum Ambiguity {
    /// Both decimal marks are possible.
    Mark(Example),
    /// A cell such as `1E5` can be a code or a number with an exponent.
    Code(Example),
    /// These orders are possible.
    Order(Example, Vec<DateOrder>),
    /// Most cells have this type, but so many others do not.
    Type(Example, ColumnType, u64),
}

/// How well one reading fits the cells.
#[derive(Clone, Debug, Default)]
struct Fit {
    count: u64,
    first_misfit: Option<Example>,
}

impl Fit {
    fn add(&mut self, fits: bool, example: impl FnOnce() -> Example) {
        self.count += u64::from(fits);
        if !fits {
            self.first_misfit.get_or_insert_with(example);
        }
    }
}

/// What the cells of one column have shown. Its size does not depend on their number.
#[derive(Clone, Debug, Default)]
pub struct ColumnSurvey {
    /// The number of cells that have a value.
    pub values: u64,
    /// The number of cells such as `N/A`.
    pub placeholders: u64,
    /// The number of values that [`ColumnSurvey::observe_with_infinity`] has found infinite.
    pub infinities: u64,
    /// The currencies and percent signs beside numbers.
    pub units: Vec<&'static str>,
    /// Whether a time is finer than a millisecond.
    pub has_fine_times: bool,
    /// Whether a year has only two digits.
    pub lacks_century: bool,
    strings: u64,
    has_codes: bool,
    /// The first cell such as `1E5`, and whether another shows that the column has no codes.
    bare_exponent: Option<Example>,
    has_sign_or_fraction: bool,
    sums: [RunningSum; 2],
    /// The number of cells that begin with a date, but are not understood as a whole.
    unread_times: u64,
    has_times: bool,
    booleans: Fit,
    clocks: Fit,
    nested: Fit,
    shape: Shape,
    by_mark: [Fit; 2],
    digits: [Numbers; 2],
    by_order: [Fit; 3],
    /// The cells that are numbers with any mark, and dates in any order.
    any_mark: Fit,
    any_order: Fit,
    /// The first cells whose value depends on the notation.
    depends_on_mark: Option<Example>,
    depends_on_order: Option<Example>,
}

impl ColumnSurvey {
    /// Takes the cell of a line into account.
    pub fn observe(&mut self, cell: Cell<'_>, line: u64) {
        let text = cell.text().trim();
        if is_placeholder(text) {
            self.placeholders += u64::from(!text.is_empty());
            return;
        }

        self.values += 1;
        self.strings += u64::from(matches!(cell, Cell::String(_)));
        let example = || Example {
            line,
            text: text.chars().take(60).collect(),
        };
        let is_nested = matches!(cell, Cell::Json(_)) && text.starts_with(['{', '[']);
        self.nested
            .add(is_nested && self.shape.absorb(text).is_ok(), example);
        self.booleans.add(read_boolean(text).is_some(), example);

        let is_number = self.observe_number(cell, line, &example);
        if !is_number && text.bytes().any(|byte| byte.is_ascii_digit()) {
            self.clocks.add(read_time_of_day(text).is_some(), example);
            self.observe_date(text, &example);
            return;
        }

        self.clocks.add(false, example);
        self.any_order.add(false, example);
        for fit in &mut self.by_order {
            fit.add(false, example);
        }
    }

    /// Does the same for a column that can hold infinite numbers, which then count as numbers.
    pub fn observe_with_infinity(&mut self, cell: Cell<'_>, line: u64) {
        let text = cell.text().trim();
        if read_infinity(text).is_none() {
            return self.observe(cell, line);
        }

        self.values += 1;
        self.infinities += 1;
        self.strings += u64::from(matches!(cell, Cell::String(_)));
        let example = || Example {
            line,
            text: text.to_owned(),
        };
        for fit in self.by_mark.iter_mut().chain([&mut self.any_mark]) {
            fit.add(true, example);
        }

        let others = [
            &mut self.nested,
            &mut self.booleans,
            &mut self.clocks,
            &mut self.any_order,
        ];
        for fit in self.by_order.iter_mut().chain(others) {
            fit.add(false, example);
        }
    }

    /// Without one, `INF` is more likely a word, such as the level of a log line.
    fn has_finite_number(&self) -> bool {
        self.any_mark.count > self.infinities
    }

    fn observe_number(&mut self, cell: Cell<'_>, line: u64, example: &dyn Fn() -> Example) -> bool {
        if let Some(readings) = plain_readings(cell) {
            if readings[0] != readings[1] {
                self.depends_on_mark.get_or_insert_with(example);
            }
            return self.add_readings(readings, cell, line, example) != [false; 2];
        }

        let readings = MARKS.map(|mark| cell.number(mark));
        if readings[0] != readings[1] {
            self.depends_on_mark.get_or_insert_with(example);
        }

        let texts = readings
            .each_ref()
            .map(|it| it.as_ref().map(|number| number.json.as_str()));
        let fits = self.add_readings(texts, cell, line, example);
        for (reading, fits) in readings.iter().zip(fits) {
            if let (Some(number), true) = (reading, fits) {
                self.has_codes |= number.is_code;
                self.units
                    .extend(number.unit.filter(|unit| !self.units.contains(unit)));
            }
        }
        fits != [false; 2]
    }

    /// Takes the JSON that a cell means with each mark, and returns which of them a type holds.
    fn add_readings(
        &mut self,
        readings: [Option<&str>; 2],
        cell: Cell<'_>,
        line: u64,
        example: &dyn Fn() -> Example,
    ) -> [bool; 2] {
        let mut fits = [false; 2];
        for (index, reading) in readings.into_iter().enumerate() {
            let wider = reading.and_then(|json| self.digits[index].with(json));
            self.by_mark[index].add(wider.is_some(), example);
            let (Some(json), Some(wider)) = (reading, wider) else {
                continue;
            };

            fits[index] = true;
            self.digits[index] = wider;
            self.sums[index].add(json, line);
            self.has_sign_or_fraction = self.has_sign_or_fraction || json.contains(['.', '-', '+']);
            if wider.has_floats && matches!(cell, Cell::Text(_)) {
                self.bare_exponent.get_or_insert_with(example);
            }
        }
        self.any_mark.add(fits != [false; 2], example);
        fits
    }

    fn observe_date(&mut self, text: &str, example: &dyn Fn() -> Example) {
        let first = WrittenTime::read(text, ORDERS[0]);
        let may_differ = first.is_none_or(|time| !time.is_certain)
            && text.starts_with(|it: char| it.is_ascii_digit());
        let readings = if may_differ {
            ORDERS.map(|order| WrittenTime::read(text, order))
        } else {
            [first; 3]
        };
        if readings[0] != readings[1] || readings[2].is_some() && readings[2] != first {
            self.depends_on_order.get_or_insert_with(example);
        }

        let is_date = readings.iter().any(Option::is_some);
        self.unread_times += u64::from(!is_date && may_differ && begins_with_date(text));
        self.any_order.add(is_date, example);
        for (fit, reading) in self.by_order.iter_mut().zip(readings) {
            fit.add(reading.is_some(), example);
        }
        for time in readings.iter().flatten() {
            self.has_times |= time.has_time;
            self.has_fine_times |= time.nanos % 1_000_000 != 0;
            self.lacks_century |= time.lacks_century;
        }
    }

    /// Returns the type of all cells, apart from rare mistakes.
    pub fn column_type(&self) -> Result<ColumnType, Ambiguity> {
        let has_only_strings = self.strings == self.values;
        let are_quantities = self.has_finite_number()
            && !has_only_strings
            && !self.has_codes
            && self.units.len() <= 1;
        let dates = if self.has_times {
            ColumnType::Timestamp
        } else {
            ColumnType::Date
        };
        let candidates = [
            (are_quantities, &self.any_mark, ColumnType::Number),
            (true, &self.any_order, dates),
            (!has_only_strings, &self.booleans, ColumnType::Boolean),
            // Durations and scores look like times, until one is too large.
            (
                self.clocks.count == self.values,
                &self.clocks,
                ColumnType::Time,
            ),
            (
                self.nested.count == self.values,
                &self.nested,
                ColumnType::Nested(self.shape.clone()),
            ),
        ];

        let has_majority = |fit: &Fit| 2 * fit.count > self.values;
        let found = candidates
            .into_iter()
            .find(|(is_possible, fit, _)| *is_possible && has_majority(fit));
        let Some((_, fit, kind)) = found else {
            return Ok(ColumnType::Text);
        };

        if let Some(example) = &self.bare_exponent
            && kind == ColumnType::Number
            && !self.has_sign_or_fraction
        {
            return Err(Ambiguity::Code(example.clone()));
        }

        let misfits = self.values - fit.count;
        let tolerated =
            (self.values / CELLS_PER_MISTAKE).max(u64::from(self.values >= MIN_CELLS_FOR_MISTAKE));
        match &fit.first_misfit {
            Some(example) if misfits > tolerated => {
                Err(Ambiguity::Type(example.clone(), kind, misfits))
            }
            _ => Ok(kind),
        }
    }

    /// Whether at least half of the cells look like numbers, whatever the column's type is.
    pub fn looks_numeric(&self) -> bool {
        self.has_finite_number() && 2 * self.any_mark.count >= self.values
    }

    /// Whether at least half of the cells begin with a date, whatever the column's type is.
    pub fn looks_like_times(&self) -> bool {
        self.values > 0 && 2 * (self.any_order.count + self.unread_times) >= self.values
    }

    /// Returns the last number, if it is the sum of all others with either decimal mark.
    pub fn total(&self) -> Option<Total> {
        let sums = self.sums.iter().zip(&self.by_mark);
        sums.filter(|(_, fit)| fit.count == self.any_mark.count)
            .find_map(|(sum, _)| sum.total)
    }

    /// Returns the digits of the cells that are numbers with this mark.
    pub fn numbers(&self, mark: DecimalMark) -> Numbers {
        self.digits[mark as usize]
    }

    /// Returns the notation that the cells prove, because no other fits them all.
    pub fn evidence(&self) -> Notation {
        Notation {
            mark: only(&fitting(&MARKS, &self.by_mark, &self.any_mark)),
            order: only(&fitting(&ORDERS, &self.by_order, &self.any_order)),
        }
    }

    /// Returns the decimal mark. `likely` decides only between marks that fit all numbers.
    pub fn mark(&self, likely: Option<DecimalMark>) -> Result<DecimalMark, Ambiguity> {
        let Some(example) = &self.depends_on_mark else {
            return Ok(likely.unwrap_or(DecimalMark::Point));
        };

        let possible = fitting(&MARKS, &self.by_mark, &self.any_mark);
        only(&possible)
            .or(likely.filter(|mark| possible.contains(mark)))
            .ok_or_else(|| Ambiguity::Mark(example.clone()))
    }

    /// Returns the order of dates. `likely` decides only between orders that fit all dates.
    pub fn order(&self, likely: Option<DateOrder>) -> Result<Option<DateOrder>, Ambiguity> {
        let Some(example) = &self.depends_on_order else {
            return Ok(likely);
        };

        let possible = fitting(&ORDERS, &self.by_order, &self.any_order);
        let order = only(&possible).or(likely.filter(|order| possible.contains(order)));
        let choices = if possible.is_empty() {
            ORDERS.to_vec()
        } else {
            possible
        };
        order
            .map(Some)
            .ok_or_else(|| Ambiguity::Order(example.clone(), choices))
    }
}

/// Returns the JSON that a cell means with each mark, if that is its own text or nothing.
fn plain_readings(cell: Cell<'_>) -> Option<[Option<&str>; 2]> {
    let text = cell.text();
    match (cell.plain_scale()?, cell) {
        (0, _) | (_, Cell::Json(_)) => Some([Some(text); 2]),
        // Before three digits, the point may group thousands.
        (3, _) => None,
        _ => Some([Some(text), None]),
    }
}

fn begins_with_date(text: &str) -> bool {
    text.split_once([' ', 'T']).is_some_and(|(first, _)| {
        ORDERS
            .iter()
            .any(|order| WrittenTime::read(first, *order).is_some())
    })
}

/// Returns the notations that fit every cell that any of them fits.
fn fitting<T: Copy>(notations: &[T], fits: &[Fit], any: &Fit) -> Vec<T> {
    let pairs = notations.iter().zip(fits);
    pairs
        .filter(|(_, fit)| fit.count == any.count)
        .map(|(notation, _)| *notation)
        .collect()
}

fn only<T: Copy>(items: &[T]) -> Option<T> {
    items.first().copied().filter(|_| items.len() == 1)
}
