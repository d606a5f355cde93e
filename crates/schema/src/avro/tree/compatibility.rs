//! Whether one Avro schema reads what another one wrote, with the verdicts, kinds and paths of
//! Java's `SchemaCompatibility`.
//!
//! Logical types do not count. A pair of types that is being compared counts as compatible, which
//! ends recursion.

use super::{Field, Kind, NodeId, Tree};
use crate::Difference;
use std::collections::{HashMap, HashSet};

const MAX_DIFFERENCES: usize = 100;
/// Maximum number of types, fields and symbols that one comparison looks at.
const MAX_STEPS: usize = 5_000_000;
/// A union adds a level on each side.
const MAX_DEPTH: usize = 2 * super::MAX_DEPTH;

impl Tree {
    pub(crate) fn incompatibilities(&self, writer: &Self) -> Vec<Difference> {
        let mut comparison = Comparison {
            reader: self,
            writer,
            results: HashMap::new(),
            path: Vec::new(),
            fields: Vec::new(),
            depth: 0,
            steps: 0,
        };
        let found = comparison.compare(self.root, writer.root);
        if comparison.steps > MAX_STEPS {
            vec![Difference::too_complex("/")]
        } else {
            found
        }
    }
}

struct Comparison<'a> {
    reader: &'a Tree,
    writer: &'a Tree,
    results: HashMap<(NodeId, NodeId), Vec<Difference>>,
    /// The parts of a JSON pointer into the reader.
    path: Vec<String>,
    /// The names of the fields on the way to the types that are compared.
    fields: Vec<&'a str>,
    depth: usize,
    steps: usize,
}

impl<'a> Comparison<'a> {
    fn compare(&mut self, reader: NodeId, writer: NodeId) -> Vec<Difference> {
        self.steps += if self.depth == MAX_DEPTH {
            MAX_STEPS
        } else {
            1
        };
        if self.steps > MAX_STEPS {
            return Vec::new();
        }

        if let Some(known) = self.results.get(&(reader, writer)) {
            self.steps += known.len();
            return known.clone();
        }

        self.results.insert((reader, writer), Vec::new());
        self.depth += 1;
        let mut found = self.types(reader, writer);
        self.depth -= 1;
        found.truncate(MAX_DIFFERENCES);
        self.results.insert((reader, writer), found.clone());
        found
    }

    fn compare_at(&mut self, part: String, reader: NodeId, writer: NodeId) -> Vec<Difference> {
        self.path.push(part);
        let found = self.compare(reader, writer);
        self.path.pop();
        found
    }

    /// Compares with a path of its own, as Java does for the branches of unions.
    fn compare_branch(&mut self, reader: NodeId, writer: NodeId) -> Vec<Difference> {
        let path = std::mem::take(&mut self.path);
        let found = self.compare(reader, writer);
        self.path = path;
        found
    }

    fn types(&mut self, reader: NodeId, writer: NodeId) -> Vec<Difference> {
        let readers = self.reader;
        let writers = self.writer;
        match (&readers[reader].kind, &writers[writer].kind) {
            (_, Kind::Union(branches)) => self.each_branch(reader, branches),
            (Kind::Union(branches), _) => self.any_branch(reader, branches, writer),
            (Kind::Array(reader), Kind::Array(writer)) => {
                self.compare_at("items".into(), *reader, *writer)
            }
            (Kind::Map(reader), Kind::Map(writer)) => {
                self.compare_at("values".into(), *reader, *writer)
            }
            (
                Kind::Record { fields: wanted, .. },
                Kind::Record {
                    fields: written, ..
                },
            ) => {
                let mut found = self.without_parts(reader, writer);
                self.record_fields(wanted, written, &mut found);
                found
            }
            _ => self.without_parts(reader, writer),
        }
    }

    /// The reader must read every branch of the writer's union.
    fn each_branch(&mut self, reader: NodeId, branches: &[NodeId]) -> Vec<Difference> {
        let mut found = Vec::new();
        for (index, branch) in branches.iter().enumerate() {
            if matches!(self.reader[reader].kind, Kind::Union(_)) {
                let cause = self.compare_branch(reader, *branch).into_iter().next();
                found.extend(cause.map(|cause| Difference {
                    path: self.path_to(&[&index.to_string()]),
                    ..cause
                }));
            } else {
                found.extend(self.compare_at(index.to_string(), reader, *branch));
            }
            found.truncate(MAX_DIFFERENCES);
        }
        found
    }

    /// Some branch of the reader's union must read the writer.
    fn any_branch(
        &mut self,
        union: NodeId,
        branches: &[NodeId],
        writer: NodeId,
    ) -> Vec<Difference> {
        let readers = self.reader;
        let written = &self.writer[writer];
        let mut cause = None;
        self.steps += branches.len() / 8;
        for branch in branches {
            let node = &readers[*branch];
            let is_alike =
                node.kind.keyword() == written.kind.keyword() && node.reads_name_of(written);
            if is_alike || node.kind.promotes(&written.kind) {
                let Some(difference) = self.compare_branch(*branch, writer).into_iter().next()
                else {
                    return Vec::new();
                };
                cause = cause.or(Some(difference));
            }
        }
        self.missing_branch(union, writer, cause)
    }

    /// If the union has a branch of the right type and name, `cause` says what is wrong with it.
    fn missing_branch(
        &self,
        union: NodeId,
        writer: NodeId,
        cause: Option<Difference>,
    ) -> Vec<Difference> {
        let union = self.reader.describe(union);
        let written = self.writer.describe(writer);
        let (description, advice) = match cause {
            Some(cause) => (cause.description, cause.advice),
            None => (
                format!(
                    "{} can be {written} in the writer, but only {union} in the reader",
                    self.subject()
                ),
                format!("keep {written} in the reader's union"),
            ),
        };
        vec![Difference {
            kind: "MISSING_UNION_BRANCH",
            path: self.path_to(&[]),
            description,
            advice,
        }]
    }

    fn record_fields(
        &mut self,
        wanted: &'a [Field],
        written: &'a [Field],
        found: &mut Vec<Difference>,
    ) {
        self.steps += wanted.len() + written.len();
        let written: HashMap<&str, NodeId> = written
            .iter()
            .map(|field| (&*field.name, field.type_))
            .collect();
        for (index, field) in wanted.iter().enumerate() {
            self.path.push(format!("fields/{index}"));
            self.fields.push(&field.name);
            let names =
                std::iter::once(&*field.name).chain(field.aliases.iter().map(String::as_str));
            match names
                .filter_map(|name| written.get(name).copied())
                .collect::<Vec<_>>()[..]
            {
                [] if field.default.is_some() => {}
                [writer] => found.extend(self.compare_at("type".into(), field.type_, writer)),
                ref matches => found.push(self.unmatched(field, matches.len())),
            }
            found.truncate(MAX_DIFFERENCES);
            self.fields.pop();
            self.path.pop();
        }
    }

    /// Describes a field for which the writer has no field, or several.
    fn unmatched(&self, field: &Field, matches: usize) -> Difference {
        let subject = self.subject();
        if matches > 0 {
            let description = format!(
                "{subject} of the reader matches {matches} fields of the writer by its name and \
                 aliases"
            );
            let advice = "remove the alias that names another field".to_owned();
            return Difference {
                kind: "AMBIGUOUS_ALIAS",
                path: self.path_to(&[]),
                description,
                advice,
            };
        }

        let description =
            format!("{subject} has no default in the reader, and the writer does not have it");
        let advice = format!(
            "give `{}` a default; if it was renamed, list its other name in `aliases`",
            field.name
        );

        // The default of an enum stands for unknown symbols, not for a missing field. Java reports
        // that as a wrong type.
        let (kind, path) = match self.reader[field.type_].kind {
            Kind::Enum {
                default: Some(_), ..
            } => ("TYPE_MISMATCH", self.path_to(&["type"])),
            _ => ("READER_FIELD_MISSING_DEFAULT_VALUE", self.path_to(&[])),
        };
        Difference {
            kind,
            path,
            description,
            advice,
        }
    }

    /// Compares the kinds, names, sizes and symbols of two types.
    fn without_parts(&mut self, reader: NodeId, writer: NodeId) -> Vec<Difference> {
        let reader = &self.reader[reader];
        let writer = &self.writer[writer];
        if reader.name.is_none() && reader.kind.keyword() == writer.kind.keyword()
            || reader.kind.promotes(&writer.kind)
        {
            return Vec::new();
        }

        if let (
            Kind::Enum { symbols, .. },
            Kind::Enum {
                symbols: written, ..
            },
        ) = (&reader.kind, &writer.kind)
        {
            self.steps += symbols.len() + written.len();
        }

        let wanted = reader.full_name();
        let written = writer.full_name();
        let mut found = Vec::new();
        let mut add = |kind, parts: &[&str], reason: String, advice: String| {
            let description = format!("{} {reason}", self.subject());
            found.push(Difference {
                kind,
                path: self.path_to(parts),
                description,
                advice,
            });
        };

        if reader.kind.keyword() != writer.kind.keyword() {
            let advice = match writer.kind {
                Kind::Null => "keep \"null\" in the reader's type".to_owned(),
                _ => {
                    format!(
                        "keep the type {written}, or add a new field of the type {wanted} with a \
                         default"
                    )
                }
            };
            add(
                "TYPE_MISMATCH",
                &[],
                format!("can be {written} in the writer, which the reader's {wanted} cannot read"),
                advice,
            );
            return found;
        }

        if !reader.reads_name_of(writer) {
            let reason = format!("has the type {written} in the writer and {wanted} in the reader");
            add(
                "NAME_MISMATCH",
                &["name"],
                reason,
                format!("keep the name, or add \"{written}\" to the `aliases` of {wanted}"),
            );
        }

        match (&reader.kind, &writer.kind) {
            (Kind::Fixed(wanted), Kind::Fixed(written)) if wanted != written => {
                let reason =
                    format!("has {written} bytes in the writer and {wanted} in the reader");
                add(
                    "FIXED_SIZE_MISMATCH",
                    &["size"],
                    reason,
                    "keep the size, or add a new field with a default".to_owned(),
                );
            }
            (
                Kind::Enum {
                    symbols,
                    default: None,
                },
                Kind::Enum {
                    symbols: written, ..
                },
            ) => {
                let known: HashSet<&str> = symbols.iter().map(|symbol| &**symbol).collect();
                let missing = written
                    .iter()
                    .map(|symbol| &**symbol)
                    .filter(|symbol| !known.contains(symbol));
                let missing = missing.take(20).collect::<Vec<_>>().join(", ");
                if written.iter().any(|symbol| !known.contains(&**symbol)) {
                    let reason = format!(
                        "can be {missing} in the writer, which the reader's enum {wanted} lacks"
                    );
                    let advice = format!(
                        "keep these symbols, or give the reader's enum {wanted} a `default` symbol"
                    );
                    add("MISSING_ENUM_SYMBOLS", &["symbols"], reason, advice);
                }
            }
            _ => {}
        }
        found
    }

    fn path_to(&self, more: &[&str]) -> String {
        let parts: Vec<&str> = self
            .path
            .iter()
            .map(String::as_str)
            .chain(more.iter().copied())
            .collect();
        format!("/{}", parts.join("/"))
    }

    fn subject(&self) -> String {
        if self.fields.is_empty() {
            "the value".to_owned()
        } else {
            format!("the field `{}`", self.fields.join("."))
        }
    }
}
