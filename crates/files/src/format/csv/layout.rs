//! Pure: finds the separator, the header and the schema of a CSV file in its first rows.

use super::{
    Columns, Options,
    split::{Dialect, Split},
};
use crate::format::{text::first_line, typed};
use schema::data::{Schema, Value};
use std::{collections::HashSet, sync::Arc};

const SAMPLE_ROWS: usize = 50;
const MAX_TITLE_ROWS: usize = 10;
const MAX_COLUMNS: usize = 100_000;

/// One of the first rows that are not empty.
pub(super) struct SampleRow {
    /// Where it begins in the sample.
    pub(super) start: usize,
    width: usize,
    /// Whether only its first cell has a value.
    is_title: bool,
    /// How many cells have a value, and how many of those begin with a letter.
    filled: usize,
    words: usize,
}

pub(super) fn sample(bytes: &[u8], is_final: bool, dialect: &Dialect, comment: Option<u8>) -> Vec<SampleRow> {
    let (mut rows, mut cells, mut start, mut attempts) = (Vec::new(), Vec::new(), 0, 0);
    while start < bytes.len() && rows.len() < SAMPLE_ROWS && attempts < 10 * SAMPLE_ROWS {
        let rest = &bytes[start..];
        let Some((_, line)) = first_line(rest, is_final) else { break };
        attempts += 1;
        start += match dialect.split(rest, is_final, &mut cells) {
            _ if Some(rest[0]) == comment => line,
            Split::NeedsMore => break,
            Split::Malformed(_) => {
                rows.push(SampleRow { start, width: 0, is_title: false, filled: 0, words: 0 });
                line
            }
            Split::Row(length, total) => {
                let row = str::from_utf8(&rest[..length]);
                // Only the widths count in another character set.
                let first = |cell| row.map_or(Some('?'), |row| dialect.text(row, cell).trim().chars().next());
                let firsts: Vec<_> = cells.iter().map(first).collect();
                rows.extend(firsts.iter().rposition(Option::is_some).map(|last| SampleRow {
                    start,
                    width: cells.len(),
                    is_title: last == 0,
                    filled: firsts.iter().flatten().count(),
                    words: firsts.iter().flatten().filter(|first| first.is_alphabetic()).count(),
                }));
                total
            }
        };
    }
    rows
}

/// Returns the separator that gives most rows the same number of cells, and the comma unless another is clearly better.
pub(super) fn separator(bytes: &[u8], is_final: bool, options: &Options) -> u8 {
    let score = |separator: u8| {
        let dialect = Dialect { separator: vec![separator], ..options.dialect.clone() };
        let rows = sample(bytes, is_final, &dialect, options.comment);
        let rows = &rows[if options.has_header { title_rows(&rows) } else { 0 }..];
        let width = rows.first().map_or(0, |row| row.width);
        let same = rows.iter().filter(|row| row.width == width).count();
        if width > 1 && (separator == b',' || 2 * same > rows.len()) { same } else { 0 }
    };
    // Of equal ones, the last wins.
    let order = if has_only_commas_of_values(bytes) { *b",|\t;" } else { *b"|\t;," };
    order
        .into_iter()
        .map(|separator| (score(separator), separator))
        .filter(|(score, _)| *score > 0)
        .max_by_key(|(score, _)| *score)
        .map_or(b',', |(_, separator)| separator)
}

/// Whether each comma of the first lines stands between digits or before a blank, as in `Price, net` and `1,50`.
fn has_only_commas_of_values(bytes: &[u8]) -> bool {
    let mut parts = bytes[..bytes.len().min(16 << 10)].windows(3).filter(|part| part[1] == b',');
    parts.all(|part| part[2] == b' ' || part[0].is_ascii_digit() && part[2].is_ascii_digit())
}

/// Returns how many rows stand above a table of several columns: those with a single value, and half empty ones above a row of names.
pub(super) fn title_rows(rows: &[SampleRow]) -> usize {
    let sparse =
        rows.iter().take_while(|row| row.is_title || row.width > 0 && 2 * row.filled <= row.width).count();
    let titles = match rows.get(sparse) {
        Some(next) if next.words == next.width && next.width > 2 => sparse,
        _ => rows.iter().take_while(|row| row.is_title).count(),
    };
    let Some(header) = rows.get(titles).filter(|header| header.width > 1) else { return 0 };
    let table = &rows[titles..];
    let same = table.iter().filter(|row| row.width == header.width).count();
    let has_title = titles <= MAX_TITLE_ROWS && same >= 2 && 2 * same > table.len();
    if has_title { titles } else { 0 }
}

/// Which field each column fills.
pub(super) struct Layout {
    pub(super) schema: Arc<Schema>,
    /// For each column, the index of its field.
    pub(super) targets: Vec<Option<usize>>,
    /// The values of the fields before a row is read.
    pub(super) blank: Box<[Value]>,
    /// Columns that the schema lacks.
    pub(super) ignored: Vec<String>,
}

impl Layout {
    /// `first` has the cells of the header, or of the first row if there is no header.
    pub(super) fn new(options: &Options, mut first: Vec<String>) -> Result<Self, String> {
        if first.len() > MAX_COLUMNS {
            return Err(format!("the first row has more than {MAX_COLUMNS} columns"));
        }
        while options.has_header && first.pop_if(|name| name.is_empty()).is_some() {}
        match &options.columns {
            Columns::Declared { schema, ignores_case } => {
                Self::declared(schema, options.has_header.then_some(first), *ignores_case)
            }
            Columns::Found { names, types, schema_name, numbered, is_optional } => {
                if !options.has_header {
                    first.fill(String::new());
                }
                let names = if names.is_empty() { &first } else { names };
                if !types.is_empty() && types.len() != names.len() {
                    return Err(format!(
                        "the file has {} columns, but the schema has {} types",
                        names.len(),
                        types.len()
                    ));
                }
                let (mut builder, mut taken) = (Schema::structure(), HashSet::new());
                for (index, name) in names.iter().enumerate() {
                    let mut name = if name.is_empty() { numbered(index + 1) } else { name.clone() };
                    while !taken.insert(name.clone()) {
                        name = format!("{name}_{}", index + 1);
                    }
                    let schema = types.get(index).cloned().unwrap_or_else(Schema::string);
                    builder = builder.field(name, schema.with_optional(*is_optional));
                }
                let schema = builder.build().map_err(|error| error.to_string())?;
                let schema = schema_name.iter().fold(schema, Schema::with_name).into();
                let (targets, blank) =
                    ((0..names.len()).map(Some).collect(), vec![Value::Null; names.len()].into());
                Ok(Self { schema, targets, blank, ignored: Vec::new() })
            }
        }
    }

    fn declared(
        schema: &Arc<Schema>,
        header: Option<Vec<String>>,
        ignores_case: bool,
    ) -> Result<Self, String> {
        let fields = schema.fields().ok_or("the schema is no struct")?;
        let names = header.unwrap_or_else(|| fields.iter().map(|field| field.name.to_string()).collect());
        let (mut targets, mut ignored, mut is_filled) = (Vec::new(), Vec::new(), vec![false; fields.len()]);
        for name in &names {
            let similar =
                || fields.iter().find(|field| ignores_case && field.name.eq_ignore_ascii_case(name));
            let target = fields.named(name).or_else(similar).map(|field| field.index);
            match target {
                Some(index) if is_filled[index] => {
                    return Err(format!("the header has the column {name} twice"));
                }
                Some(index) => is_filled[index] = true,
                None => ignored.push(name.clone()),
            }
            targets.push(target);
        }
        let shown = || names.iter().take(20).cloned().collect::<Vec<_>>().join(", ");
        if !is_filled.contains(&true) {
            return Err(format!("the header names no field of value.schema; it has: {}", shown()));
        }
        let blank = fields.iter().map(|field| match typed::absent(&field.schema) {
            Err(_) if !is_filled[field.index] => {
                Err(format!("the header lacks the column {}; it has: {}", field.name, shown()))
            }
            value => Ok(value.unwrap_or_default()),
        });
        Ok(Self { schema: schema.clone(), targets, blank: blank.collect::<Result<_, _>>()?, ignored })
    }
}
