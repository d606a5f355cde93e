//! Avro's schema resolution: the bytes of a record become those that another version of its schema
//! would have written.
//!
//! The two schemas are compared once, which gives a [`Step`] for each pair of types. As in Java, a
//! pair that does not match is an error only for the records that have such a value.

use super::{Field, Kind, MAX_VALUE_DEPTH, NodeId, Tree, rescaling::Rescaling, to_json::too_deep};
use crate::{
    Error,
    avro::binary::{Input, count, long, prefixed, with_length},
};
use std::{collections::HashMap, sync::Arc};

type Result<T> = std::result::Result<T, Error>;

/// Maximum size of a plan, in steps, fields, symbols and bytes of defaults.
const MAX_PLAN_SIZE: usize = 5_000_000;

/// Translates records of one schema, the writer, into those of another one, the reader.
#[derive(Debug)]
pub(crate) struct Resolver {
    writer: Arc<Tree>,
    /// The first step is that of the whole record.
    steps: Vec<Step>,
}

#[derive(Debug)]
enum Step {
    /// Keeps a value of this type of the writer as it is.
    Copy(NodeId),
    Rescale(Rescaling),
    IntegerToFloat,
    IntegerToDouble,
    FloatToDouble,
    /// The reader's index for each symbol of the writer, or why it has none.
    Enum(Vec<std::result::Result<usize, String>>),
    Items {
        step: usize,
        has_keys: bool,
    },
    /// A step for each branch of the writer's union.
    FromUnion(Vec<usize>),
    IntoUnion {
        branch: usize,
        step: usize,
    },
    /// For each field of the writer, its type and its step, unless the reader drops it. Then the
    /// fields of the reader.
    Record(Vec<(NodeId, Option<usize>)>, Vec<Source>),
    Fail(String),
}

/// Where a field of the reader comes from.
#[derive(Debug)]
enum Source {
    Writer(usize),
    Default(Vec<u8>),
}

impl Resolver {
    pub(crate) fn new(reader: &Tree, writer: Arc<Tree>) -> Result<Self> {
        let mut planner = Planner {
            reader,
            writer: &writer,
            pairs: Vec::new(),
            known: HashMap::new(),
            size: 0,
        };
        planner.step_for(reader.root, writer.root);

        let mut steps = Vec::new();
        while let Some(&(reader, writer)) = planner.pairs.get(steps.len()) {
            steps.push(planner.plan(reader, writer));
            if planner.size + steps.len() > MAX_PLAN_SIZE {
                return Err(Error::schema(
                    "it is too large to be resolved against the reader's schema",
                ));
            }
        }
        Ok(Self { writer, steps })
    }

    /// Whether the writer's whole schema is of the type `bytes`.
    pub(crate) fn reads_bare_bytes(&self) -> bool {
        self.writer.is_bare_bytes()
    }

    pub(crate) fn translate(&self, payload: &[u8], out: &mut Vec<u8>) -> Result<()> {
        let bare = self.writer.is_bare_bytes().then(|| with_length(payload));
        self.run(
            0,
            &mut Input::new(bare.as_deref().unwrap_or(payload), 0),
            out,
            0,
        )
    }

    fn run(
        &self,
        step: usize,
        input: &mut Input<'_>,
        out: &mut Vec<u8>,
        depth: usize,
    ) -> Result<()> {
        input.count(1)?;
        match &self.steps[step] {
            _ if depth == MAX_VALUE_DEPTH => Err(too_deep()),
            Step::Items { step, has_keys } => self.items(*step, *has_keys, input, out, depth + 1),
            Step::FromUnion(steps) => self.run(steps[input.index(steps.len())?], input, out, depth),
            Step::IntoUnion { branch, step } => {
                count(out, *branch);
                self.run(*step, input, out, depth + 1)
            }
            Step::Record(written, wanted) => self.record(written, wanted, input, out, depth + 1),
            scalar => self.scalar(scalar, input, out),
        }
    }

    #[expect(
        clippy::cast_precision_loss,
        reason = "the specification promotes integers so"
    )]
    fn scalar(&self, step: &Step, input: &mut Input<'_>, out: &mut Vec<u8>) -> Result<()> {
        match step {
            Step::Copy(id) => {
                let start = input.at;
                self.skip(*id, input, 0)?;
                let length = std::mem::replace(&mut input.at, start) - start;
                out.extend(input.take(length)?);
            }
            Step::Rescale(rescaling) => rescaling.translate(input, out)?,
            Step::IntegerToFloat => out.extend((input.long()? as f32).to_le_bytes()),
            Step::IntegerToDouble => out.extend((input.long()? as f64).to_le_bytes()),
            Step::FloatToDouble => {
                out.extend(f64::from(f32::from_le_bytes(input.array()?)).to_le_bytes());
            }
            Step::Enum(symbols) => {
                count(
                    out,
                    symbols[input.index(symbols.len())?]
                        .clone()
                        .map_err(Error::Data)?,
                );
            }
            Step::Fail(reason) => return Err(Error::data(reason)),
            _ => unreachable!("the other steps have parts"),
        }
        Ok(())
    }

    fn items(
        &self,
        step: usize,
        has_keys: bool,
        input: &mut Input<'_>,
        out: &mut Vec<u8>,
        depth: usize,
    ) -> Result<()> {
        let start = out.len();
        let mut left = 0;
        let mut items = 0;
        while input.has_item(&mut left)? {
            if has_keys {
                prefixed(out, input.prefixed()?);
            }
            self.run(step, input, out, depth)?;
            items += 1;
        }

        if items > 0 {
            let end = out.len();
            long(out, items);
            let length = out.len() - end;
            out[start..].rotate_right(length);
        }

        out.push(0);
        Ok(())
    }

    fn record(
        &self,
        written: &[(NodeId, Option<usize>)],
        wanted: &[Source],
        input: &mut Input<'_>,
        out: &mut Vec<u8>,
        depth: usize,
    ) -> Result<()> {
        let mut bounds = Vec::with_capacity(written.len() + 1);
        bounds.push(out.len());
        for (type_, step) in written {
            match step {
                Some(step) => self.run(*step, input, out, depth)?,
                None => self.skip(*type_, input, depth)?,
            }
            bounds.push(out.len());
        }

        let in_writers_order = bounds[0]..out.len();
        for source in wanted {
            match source {
                Source::Writer(index) => out.extend_from_within(bounds[*index]..bounds[index + 1]),
                Source::Default(bytes) => input
                    .count(1 + bytes.len() / 16)
                    .map(|()| out.extend(bytes))?,
            }
        }

        out.drain(in_writers_order);
        Ok(())
    }

    fn skip(&self, id: NodeId, input: &mut Input<'_>, depth: usize) -> Result<()> {
        input.count(1)?;
        match &self.writer[id].kind {
            _ if depth == MAX_VALUE_DEPTH => Err(too_deep()),
            Kind::Null => Ok(()),
            Kind::Int | Kind::Long | Kind::Enum { .. } => input.long().map(drop),
            Kind::Boolean => input.take(1).map(drop),
            Kind::Float => input.take(4).map(drop),
            Kind::Double => input.take(8).map(drop),
            Kind::Fixed(size) => input.take(*size).map(drop),
            Kind::Bytes | Kind::String => input.prefixed().map(drop),
            Kind::Union(branches) => {
                self.skip(branches[input.index(branches.len())?], input, depth + 1)
            }
            Kind::Record { fields, .. } => fields
                .iter()
                .try_for_each(|it| self.skip(it.type_, input, depth + 1)),
            kind @ (Kind::Array(inner) | Kind::Map(inner)) => {
                let mut left = 0;
                while input.has_item(&mut left)? {
                    if matches!(kind, Kind::Map(_)) {
                        input.prefixed()?;
                    }
                    self.skip(*inner, input, depth + 1)?;
                }
                Ok(())
            }
        }
    }
}

struct Planner<'a> {
    reader: &'a Tree,
    writer: &'a Tree,
    /// The reader's and the writer's type of each step, also of those that are not planned yet.
    pairs: Vec<(NodeId, NodeId)>,
    known: HashMap<(NodeId, NodeId), usize>,
    size: usize,
}

impl Planner<'_> {
    fn step_for(&mut self, reader: NodeId, writer: NodeId) -> usize {
        self.size += 1;
        *self.known.entry((reader, writer)).or_insert_with(|| {
            self.pairs.push((reader, writer));
            self.pairs.len() - 1
        })
    }

    fn plan(&mut self, reader: NodeId, writer: NodeId) -> Step {
        let readers = self.reader;
        let writers = self.writer;
        let wanted = &readers[reader];
        let written = &writers[writer];
        let mismatch = || {
            let wanted = readers.describe(reader);
            let written = writers.describe(writer);
            Step::Fail(format!(
                "the record has a value of the type {written}, which cannot be read as {wanted}"
            ))
        };

        let same_value =
            || Rescaling::between(wanted, written).map_or(Step::Copy(writer), Step::Rescale);
        match (&wanted.kind, &written.kind) {
            (_, Kind::Union(branches)) => Step::FromUnion(
                branches
                    .iter()
                    .map(|it| self.step_for(reader, *it))
                    .collect(),
            ),
            (Kind::Union(branches), _) => match self.branch(branches, writer) {
                Some(branch) => Step::IntoUnion {
                    branch,
                    step: self.step_for(branches[branch], writer),
                },
                None => mismatch(),
            },
            (Kind::Array(reader), Kind::Array(writer)) | (Kind::Map(reader), Kind::Map(writer)) => {
                Step::Items {
                    step: self.step_for(*reader, *writer),
                    has_keys: matches!(wanted.kind, Kind::Map(_)),
                }
            }
            (Kind::Record { fields, .. }, Kind::Record { fields: known, .. }) => self
                .record(fields, known)
                .unwrap_or_else(|error| Step::Fail(error.to_string())),
            (Kind::Enum { symbols, default }, Kind::Enum { symbols: known, .. })
                if wanted.reads_name_of(written) =>
            {
                self.size += symbols.len() + known.len();
                let indexes: HashMap<&str, usize> =
                    symbols.iter().map(|symbol| &**symbol).zip(0..).collect();
                let index = |symbol: &str| {
                    let index = indexes.get(symbol).copied().or(*default);
                    index.ok_or_else(|| {
                        format!("the enum {} has no symbol {symbol}", wanted.full_name())
                    })
                };
                Step::Enum(known.iter().map(|symbol| index(symbol)).collect())
            }
            (Kind::Fixed(size), Kind::Fixed(known))
                if size == known && wanted.reads_name_of(written) =>
            {
                same_value()
            }
            (Kind::Fixed(_) | Kind::Enum { .. }, _) => mismatch(),
            (Kind::Float, Kind::Int | Kind::Long) => Step::IntegerToFloat,
            (Kind::Double, Kind::Int | Kind::Long) => Step::IntegerToDouble,
            (Kind::Double, Kind::Float) => Step::FloatToDouble,
            (kind, known) if kind.keyword() == known.keyword() || kind.promotes(known) => {
                same_value()
            }
            _ => mismatch(),
        }
    }

    /// Chooses the branch with the writer's full name, else one with a name that matches, else one
    /// that promotes it.
    fn branch(&mut self, branches: &[NodeId], writer: NodeId) -> Option<usize> {
        self.size += branches.len() / 8;
        let nodes = || branches.iter().map(|branch| &self.reader[*branch]);
        let written = &self.writer[writer];
        let is_alike = |kind: &Kind| kind.keyword() == written.kind.keyword();
        (nodes().position(|it| is_alike(&it.kind) && it.full_name() == written.full_name()))
            .or_else(|| nodes().position(|it| is_alike(&it.kind) && it.reads_name_of(written)))
            .or_else(|| nodes().position(|it| it.kind.promotes(&written.kind)))
    }

    fn record(&mut self, wanted: &[Field], written: &[Field]) -> Result<Step> {
        self.size += wanted.len() + written.len();
        let indexes: HashMap<&str, usize> =
            written.iter().map(|field| &*field.name).zip(0..).collect();
        let mut steps: Vec<_> = written.iter().map(|field| (field.type_, None)).collect();
        let mut sources = Vec::with_capacity(wanted.len());
        for field in wanted {
            let mut names =
                std::iter::once(&*field.name).chain(field.aliases.iter().map(String::as_str));
            let index = names.find_map(|name| {
                indexes
                    .get(name)
                    .copied()
                    .filter(|index| steps[*index].1.is_none())
            });
            sources.push(match (index, &field.default) {
                (Some(index), _) => {
                    steps[index].1 = Some(self.step_for(field.type_, written[index].type_));
                    Source::Writer(index)
                }
                (None, Some(default)) => {
                    let bytes = self.reader.encode_default(field.type_, default)?;
                    self.size += bytes.len();
                    Source::Default(bytes)
                }
                (None, None) => {
                    return Err(Error::data(format!(
                        "the record lacks the field `{}`, which has no default",
                        field.name
                    )));
                }
            });
        }
        Ok(Step::Record(steps, sources))
    }
}
