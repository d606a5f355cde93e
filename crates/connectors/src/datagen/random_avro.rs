//! Records for an Avro schema of the user's, with the annotations of Confluent's Avro Random
//! Generator.
//!
//! A record is generated in Avro's binary encoding and then read like any other, so it gets the
//! same schema and values in Connect as with Confluent's connector.
mod annotations;
mod pattern;
#[cfg(test)]
mod tests;

use pattern::Pattern;
use rand::{RngExt, distr::Alphanumeric, rngs::StdRng};
use schema::{
    MAX_SCHEMA_BYTES,
    avro::{Avro, Style},
    data::{Decimal, Schema, Value},
};
use std::{fs::File, io::Read, ops::Range, sync::Arc};

/// Maximum number of bytes and values in a record.
const MAX_RECORD_SIZE: usize = 8 << 20;
const MAX_DEPTH: usize = 200;
/// From this depth on, a type that contains itself gets empty lists and nulls.
const MAX_RECURSION: usize = 2;

pub(super) struct RandomAvro {
    avro: Avro,
    /// The first one is the record.
    nodes: Vec<Node>,
    /// How many values each node has generated.
    counts: Vec<u64>,
    last_size: usize,
}

/// How the values of one type are generated. Other types are indexes of nodes.
enum Node {
    Null,
    /// With the probability of `true`.
    Boolean(f64),
    Integer(Range<i128>),
    Real(Real, Range<f64>),
    Text(Text),
    /// Random bytes with a length in front.
    Bytes(Range<usize>),
    Fixed(usize),
    /// The range of unscaled values, and the size if it is a `fixed`.
    Decimal(Range<i128>, Option<usize>),
    /// One of these encoded values.
    Options(Vec<Vec<u8>>),
    Iteration(Iteration),
    Array {
        items: usize,
        length: Range<usize>,
    },
    Map {
        keys: usize,
        values: usize,
        length: Range<usize>,
    },
    Record(Vec<usize>),
    Union(Vec<usize>),
    /// A record inside itself.
    Recursion(usize),
}

#[derive(Clone, Copy)]
enum Real {
    Float,
    Double,
}

struct Text {
    pattern: Option<Pattern>,
    length: Range<usize>,
    affixes: Affixes,
}

/// The texts before and behind a generated one.
struct Affixes(String, String);

enum Iteration {
    Boolean(bool),
    /// With affixes, the number is written as a string.
    Integer(Steps<i128>, Option<Affixes>),
    Real(Real, Steps<f64>),
}

/// Values begin at `initial`, and go back to `start` when they reach `restart`.
struct Steps<T> {
    start: T,
    restart: T,
    step: T,
    initial: T,
}

impl RandomAvro {
    pub(super) fn new(text: &str) -> Result<Self, String> {
        let text = text.trim_start_matches('\u{feff}');
        let avro = Avro::parse(text, [], Style::default()).map_err(|error| error.to_string())?;
        let parsed = schema::ParsedSchema::parse(schema::registry::Format::Avro, text, &[]);

        // The canonical text has no comments, which Avro allows and JSON does not.
        let canonical = parsed.map_err(|error| error.to_string())?.canonical_text();
        let json: serde_json::Value =
            serde_json::from_str(&canonical).map_err(|error| error.to_string())?;
        if json["type"] != "record" || avro.schema().fields().is_none() {
            return Err("the schema must be a record".to_owned());
        }

        let nodes = annotations::nodes(&json)?;
        Ok(Self {
            avro,
            counts: vec![0; nodes.len()],
            nodes,
            last_size: 0,
        })
    }

    pub(super) fn schema(&self) -> &Arc<Schema> {
        self.avro.schema()
    }

    /// Returns the number of bytes and values in the latest record.
    pub(super) fn last_size(&self) -> u64 {
        self.last_size as u64
    }

    /// Lets iterations go on as after this many records.
    pub(super) fn resume(&mut self, records: u64) {
        self.counts.fill(records);
    }

    pub(super) fn record(&mut self, random: &mut StdRng) -> Result<Value, String> {
        let nodes = &self.nodes[..];
        let counts = &mut self.counts[..];
        let mut generator = Generator {
            nodes,
            counts,
            random,
            out: Vec::new(),
            values: 0,
            depth: 0,
            recursion: 0,
        };
        generator.value(0)?;
        self.last_size = generator.out.len() + generator.values;
        self.avro
            .read(&Arc::new(generator.out.into()), 0)
            .map_err(|error| error.to_string())
    }
}

/// Reads a schema, or a list of options.
pub(super) fn read_file(path: &str) -> Result<String, String> {
    connect_api::resources::require_path(path).map_err(|error| error.to_string())?;
    let read = || {
        // Opening a pipe would wait.
        if !std::fs::metadata(path)?.is_file() {
            return Err(std::io::Error::other("it is not a file"));
        }
        base::text::read(File::open(path)?.take(MAX_SCHEMA_BYTES as u64 + 1))
    };

    match read() {
        Ok(text) if text.len() > MAX_SCHEMA_BYTES => {
            Err(format!("{path} has more than {MAX_SCHEMA_BYTES} bytes"))
        }
        Ok(text) => Ok(text),
        Err(error) => Err(format!("the worker cannot read {path}: {error}")),
    }
}

struct Generator<'a> {
    nodes: &'a [Node],
    counts: &'a mut [u64],
    random: &'a mut StdRng,
    out: Vec<u8>,
    values: usize,
    depth: usize,
    recursion: usize,
}

impl Generator<'_> {
    fn value(&mut self, index: usize) -> Result<(), String> {
        (self.values, self.depth) = (self.values + 1, self.depth + 1);
        if self.values + self.out.len() > MAX_RECORD_SIZE || self.depth > MAX_DEPTH {
            return Err(format!(
                "a record would have more than {MAX_RECORD_SIZE} bytes or {MAX_DEPTH} levels; \
                 lower `length` in the schema"
            ));
        }

        let nodes = self.nodes;
        let out = &mut self.out;
        match &nodes[index] {
            Node::Null => {}
            Node::Boolean(odds) => out.push(self.random.random_bool(*odds).into()),
            Node::Integer(range) => put_long(self.random.random_range(range.clone()), out),
            Node::Real(real, range) => {
                let share: f64 = self.random.random();
                real.put(range.start * (1.0 - share) + range.end * share, out);
            }
            Node::Text(text) => text.affixes.put(&text.generate(self.random), out),
            Node::Bytes(length) => {
                let length = self.random.random_range(length.clone());
                put_long(length as i128, out);
                out.extend((0..length).map(|_| self.random.random::<u8>()));
            }
            Node::Fixed(size) => out.extend((0..*size).map(|_| self.random.random::<u8>())),
            Node::Decimal(range, size) => {
                put_decimal(self.random.random_range(range.clone()), *size, out);
            }
            Node::Options(options) => {
                out.extend(&options[self.random.random_range(0..options.len())]);
            }
            Node::Iteration(iteration) => {
                iteration.put(self.counts[index], out);
                self.counts[index] += 1;
            }
            Node::Array { items, length } => self.collection(length, None, *items)?,
            Node::Map {
                keys,
                values,
                length,
            } => self.collection(length, Some(*keys), *values)?,
            Node::Record(fields) => fields.iter().try_for_each(|field| self.value(*field))?,
            Node::Union(members) => {
                let is_end = |member: &usize| {
                    !matches!(nodes[*member], Node::Record(_) | Node::Recursion(_))
                };
                let end = members
                    .iter()
                    .position(is_end)
                    .filter(|_| self.recursion >= MAX_RECURSION);
                let member = end.unwrap_or_else(|| self.random.random_range(0..members.len()));
                put_long(member as i128, out);
                self.value(members[member])?;
            }
            Node::Recursion(record) => {
                self.recursion += 1;
                self.value(*record)?;
                self.recursion -= 1;
            }
        }

        self.depth -= 1;
        Ok(())
    }

    /// Writes each item as a block of its own, so that one whose key has come before can be taken
    /// back.
    fn collection(
        &mut self,
        length: &Range<usize>,
        keys: Option<usize>,
        values: usize,
    ) -> Result<(), String> {
        let length = if self.recursion < MAX_RECURSION {
            self.random.random_range(length.clone())
        } else {
            0
        };
        let mut seen = std::collections::HashSet::new();

        for _ in 0..length {
            let start = self.out.len();
            put_long(1, &mut self.out);
            if let Some(keys) = keys {
                self.value(keys)?;
                if !seen.insert(self.out[start..].to_vec()) {
                    self.out.truncate(start);
                    continue;
                }
            }
            self.value(values)?;
        }

        self.out.push(0);
        Ok(())
    }
}

impl Text {
    fn generate(&self, random: &mut StdRng) -> String {
        match &self.pattern {
            Some(pattern) => pattern.generate(&self.length, random),
            None => (0..random.random_range(self.length.clone()))
                .map(|_| char::from(random.sample(Alphanumeric)))
                .collect(),
        }
    }
}

impl Affixes {
    fn put(&self, text: &str, out: &mut Vec<u8>) {
        put_bytes([&*self.0, text, &self.1].concat().as_bytes(), out);
    }
}

impl Iteration {
    fn put(&self, count: u64, out: &mut Vec<u8>) {
        match self {
            Self::Boolean(start) => out.push((*start ^ (count % 2 == 1)).into()),
            Self::Integer(
                Steps {
                    start,
                    restart,
                    step,
                    initial,
                },
                affixes,
            ) => {
                let number = start
                    + (initial - start + step.saturating_mul(count.into())) % (restart - start);
                match affixes {
                    Some(affixes) => affixes.put(&number.to_string(), out),
                    None => put_long(number, out),
                }
            }
            Self::Real(
                real,
                Steps {
                    start,
                    restart,
                    step,
                    initial,
                },
            ) => {
                // Rounded, so that steps of 0.1 give 0.3 and reach 1, as decimal arithmetic would.
                let rounded = |number: f64| format!("{number:.14e}").parse().unwrap_or(number);
                let offset = rounded(initial - start + step * count as f64);
                let span = restart - start;
                let turns = rounded(offset / span).trunc();
                real.put(
                    rounded(if turns == 0.0 {
                        start + offset
                    } else {
                        start + offset - rounded(turns * span)
                    }),
                    out,
                );
            }
        }
    }
}

impl Real {
    fn put(self, number: f64, out: &mut Vec<u8>) {
        match self {
            Self::Float => out.extend((number as f32).to_le_bytes()),
            Self::Double => out.extend(number.to_le_bytes()),
        }
    }
}

/// Writes an `int` or a `long`. The number must have at most 64 bits.
fn put_long(number: i128, out: &mut Vec<u8>) {
    let mut zigzag = ((number << 1) ^ (number >> 127)).cast_unsigned();
    while zigzag >= 0x80 {
        out.push(zigzag.to_le_bytes()[0] | 0x80);
        zigzag >>= 7;
    }
    out.push(zigzag.to_le_bytes()[0]);
}

fn put_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    put_long(bytes.len() as i128, out);
    out.extend(bytes);
}

fn put_decimal(unscaled: i128, size: Option<usize>, out: &mut Vec<u8>) {
    let bytes = Decimal::new(unscaled, 0).to_signed_bytes();
    let Some(size) = size else {
        return put_bytes(&bytes, out);
    };
    out.extend(std::iter::repeat_n(
        if unscaled < 0 { 0xff } else { 0 },
        size.saturating_sub(bytes.len()),
    ));
    out.extend(&bytes[bytes.len().saturating_sub(size)..]);
}
