//! Whether one JSON Schema accepts what another one does, with the verdicts, kinds and paths of
//! Confluent's registry.
//!
//! This is a walk over both schemas that knows which changes are allowed. It is no proof that one
//! set of values contains the other, and must not be cleverer than Confluent's, or a takeover would
//! change what can be registered.
//!
//! A pair of schemas that is being compared counts as compatible, which ends recursion. If such a
//! pair turns out not to be, results that relied on it are wrong, so the walk is repeated with what
//! is known until nothing changes.

use super::{
    Combination, Criterion, Kind, NodeId, Number, Text, Tree, explanation::explain, is_multiple,
    matching::maximum_matching,
};
use crate::{Difference, Policy, data::Decimal, document::Json};
use base::CollectOrdered;
use std::{
    collections::{BTreeSet, HashMap},
    mem::discriminant,
    rc::Rc,
};

const MAX_DIFFERENCES: usize = 100;
/// Maximum number of schemas, properties and values that one comparison looks at.
const MAX_STEPS: usize = 3_000_000;
const MAX_DEPTH: usize = 300;

/// What a change means for the reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Compatible,
    /// Compatible under [`Policy::Lenient`] only.
    Tolerated,
    Breaking,
}

use Verdict::{Breaking, Compatible};

/// A difference between the writer and the reader.
#[derive(Clone, Debug)]
pub(super) struct Change {
    pub(super) kind: &'static str,
    /// From the pair of schemas whose change it is, without `#/`.
    pub(super) path: String,
    /// What the writer and the reader have there, if the kind does not say it.
    pub(super) values: Option<(String, String)>,
}

/// The changes of one pair of schemas.
#[derive(Debug, Default)]
pub(super) struct Changes {
    pub(super) list: Vec<Change>,
    pub(super) breaks: bool,
    policy: Policy,
    /// Whether compatible changes are listed too.
    lists_all: bool,
}

/// The kinds for a limit that was added, removed, increased and decreased.
macro_rules! limit_kinds {
    ($name:literal) => {
        [
            concat!($name, "_ADDED"),
            concat!($name, "_REMOVED"),
            concat!($name, "_INCREASED"),
            concat!($name, "_DECREASED"),
        ]
    };
}
pub(super) use limit_kinds;

impl Changes {
    pub(super) fn add(&mut self, verdict: Verdict, kind: &'static str, path: &str) {
        self.add_with(verdict, kind, path, &|| None);
    }

    fn add_with(
        &mut self,
        verdict: Verdict,
        kind: &'static str,
        path: &str,
        values: &dyn Fn() -> Option<(String, String)>,
    ) {
        let breaks =
            verdict == Breaking || (verdict == Verdict::Tolerated && self.policy == Policy::Strict);
        self.breaks |= breaks;
        if (breaks || self.lists_all) && self.list.len() < MAX_DIFFERENCES {
            self.list.push(Change {
                kind,
                path: path.to_owned(),
                values: values(),
            });
        }
    }

    /// Adds the changes of a pair of schemas at `path`.
    pub(super) fn include(&mut self, inner: &Self, path: &str) {
        self.breaks |= inner.breaks;
        for change in inner.list.iter().take(MAX_DIFFERENCES - self.list.len()) {
            let separator = if path.is_empty() || change.path.is_empty() {
                ""
            } else {
                "/"
            };
            self.list.push(Change {
                path: format!("{path}{separator}{}", change.path),
                ..change.clone()
            });
        }
    }

    /// Compares the limit that a keyword sets. Keywords for upper limits contain `max`.
    fn limit(
        &mut self,
        keyword: &str,
        kinds: [&'static str; 4],
        writer: Option<&Decimal>,
        reader: Option<&Decimal>,
    ) {
        let [added, removed, increased, decreased] = kinds;
        let is_upper = keyword.starts_with("max") || keyword.ends_with("Maximum");
        let (is_looser, kind) = match (writer, reader) {
            (None, Some(_)) => (false, added),
            (Some(_), None) => (true, removed),
            (Some(writer), Some(reader)) if writer.compare(reader).is_lt() => (is_upper, increased),
            (Some(writer), Some(reader)) if writer.compare(reader).is_gt() => {
                (!is_upper, decreased)
            }
            _ => return,
        };
        self.add_with(
            if is_looser { Compatible } else { Breaking },
            kind,
            keyword,
            &|| Some(shown(writer, reader)),
        );
    }

    pub(super) fn count(
        &mut self,
        keyword: &str,
        kinds: [&'static str; 4],
        writer: Option<i64>,
        reader: Option<i64>,
    ) {
        self.limit(
            keyword,
            kinds,
            writer.map(Decimal::from).as_ref(),
            reader.map(Decimal::from).as_ref(),
        );
    }

    fn strings(&mut self, writer: &Text, reader: &Text) {
        self.count(
            "maxLength",
            limit_kinds!("MAX_LENGTH"),
            writer.length.max,
            reader.length.max,
        );
        self.count(
            "minLength",
            limit_kinds!("MIN_LENGTH"),
            writer.length.min,
            reader.length.min,
        );

        let writer = writer.pattern.as_ref().map(|it| &it.text);
        let reader = reader.pattern.as_ref().map(|it| &it.text);
        let (verdict, kind) = match (writer, reader) {
            _ if writer == reader => return,
            (None, _) => (Breaking, "PATTERN_ADDED"),
            (_, None) => (Compatible, "PATTERN_REMOVED"),
            _ => (Breaking, "PATTERN_CHANGED"),
        };
        self.add_with(verdict, kind, "pattern", &|| Some(shown(writer, reader)));
    }

    fn numbers(&mut self, writer: &Number, reader: &Number) {
        for (keyword, kinds, writer, reader) in [
            (
                "maximum",
                limit_kinds!("MAXIMUM"),
                &writer.maximum,
                &reader.maximum,
            ),
            (
                "minimum",
                limit_kinds!("MINIMUM"),
                &writer.minimum,
                &reader.minimum,
            ),
            (
                "exclusiveMaximum",
                limit_kinds!("EXCLUSIVE_MAXIMUM"),
                &writer.exclusive_maximum,
                &reader.exclusive_maximum,
            ),
            (
                "exclusiveMinimum",
                limit_kinds!("EXCLUSIVE_MINIMUM"),
                &writer.exclusive_minimum,
                &reader.exclusive_minimum,
            ),
        ] {
            self.limit(keyword, kinds, writer.as_ref(), reader.as_ref());
        }

        let divisors = (writer.multiple_of.as_ref(), reader.multiple_of.as_ref());
        let change = match divisors {
            (None, None) => None,
            (None, Some(_)) => Some((Breaking, "MULTIPLE_OF_ADDED")),
            (Some(_), None) => Some((Compatible, "MULTIPLE_OF_REMOVED")),
            (Some(writer), Some(reader)) if writer.compare(reader).is_eq() => None,
            (Some(writer), Some(reader)) if is_multiple(reader, writer) => {
                Some((Breaking, "MULTIPLE_OF_EXPANDED"))
            }
            (Some(writer), Some(reader)) if is_multiple(writer, reader) => {
                Some((Compatible, "MULTIPLE_OF_REDUCED"))
            }
            _ => Some((Breaking, "MULTIPLE_OF_CHANGED")),
        };

        if let Some((verdict, kind)) = change {
            self.add_with(verdict, kind, "multipleOf", &|| {
                Some(shown(divisors.0, divisors.1))
            });
        }

        match (writer.is_integer, reader.is_integer) {
            (true, false) => self.add(Compatible, "TYPE_EXTENDED", ""),
            (false, true) => {
                self.add_with(Breaking, "TYPE_NARROWED", "", &|| {
                    Some(shown(Some("number"), Some("integer")))
                });
            }
            _ => {}
        }
    }

    fn enums(&mut self, writer: &[Json], reader: &[Json]) {
        let [written, read] =
            [writer, reader].map(|it| it.iter().map(Json::fingerprint).collect_set());
        let (verdict, kind) = match (written.is_subset(&read), read.is_subset(&written)) {
            (true, true) => return,
            (true, false) => (Compatible, "ENUM_ARRAY_EXTENDED"),
            (false, true) => (Breaking, "ENUM_ARRAY_NARROWED"),
            (false, false) => (Breaking, "ENUM_ARRAY_CHANGED"),
        };
        let missing = || {
            writer
                .iter()
                .filter(|value| !read.contains(&value.fingerprint()))
                .take(10)
        };
        self.add_with(verdict, kind, "enum", &|| {
            Some((
                missing()
                    .map(Json::to_string)
                    .collect::<Vec<_>>()
                    .join(", "),
                String::new(),
            ))
        });
    }
}

fn shown(writer: Option<impl ToString>, reader: Option<impl ToString>) -> (String, String) {
    let show = |value: Option<String>| {
        value.map_or_else(|| "absent".to_owned(), |value| format!("{value:.80}"))
    };
    (
        show(writer.map(|it| it.to_string())),
        show(reader.map(|it| it.to_string())),
    )
}

impl Tree {
    pub(crate) fn incompatibilities(&self, writer: &Self, policy: Policy) -> Vec<Difference> {
        match self.changes(writer, policy, false) {
            Some(changes) => changes.list.iter().map(explain).collect(),
            None => vec![Difference::too_complex("#/")],
        }
    }

    /// Returns `None` if the schemas are too complex.
    pub(super) fn changes(
        &self,
        writer: &Self,
        policy: Policy,
        lists_all: bool,
    ) -> Option<Rc<Changes>> {
        let (results, breaking) = Default::default();
        let mut comparison = Comparison {
            writer,
            reader: self,
            is_swapped: false,
            policy,
            lists_all,
            results,
            breaking,
            has_assumed: false,
            depth: 0,
            steps: 0,
        };

        loop {
            let changes = comparison.compare(writer.root, self.root)?;
            let known = comparison.breaking.len();
            let breaking = comparison
                .results
                .drain()
                .filter_map(|(pair, it)| Some((pair, it.filter(|it| it.breaks)?)));
            comparison.breaking.extend(breaking);
            if !std::mem::take(&mut comparison.has_assumed) || comparison.breaking.len() == known {
                return Some(changes);
            }
        }
    }
}

/// The writer's schema, the reader's, and whether the trees are swapped.
type Pair = (NodeId, NodeId, bool);

pub(super) struct Comparison<'a> {
    pub(super) writer: &'a Tree,
    pub(super) reader: &'a Tree,
    /// Below a `not`, the two trees have changed their roles.
    is_swapped: bool,
    policy: Policy,
    lists_all: bool,
    /// `None` while a pair is being compared.
    results: HashMap<Pair, Option<Rc<Changes>>>,
    /// The pairs that earlier walks found incompatible.
    breaking: HashMap<Pair, Rc<Changes>>,
    /// Whether this walk has taken a pair for compatible that was still being compared.
    has_assumed: bool,
    depth: usize,
    steps: usize,
}

impl Comparison<'_> {
    /// Counts work. Like all methods here, it returns `None` when the comparison is given up.
    pub(super) fn spend(&mut self, steps: usize) -> Option<()> {
        self.steps += steps;
        (self.steps <= MAX_STEPS && self.depth < MAX_DEPTH).then_some(())
    }

    pub(super) fn compare(&mut self, writer: NodeId, reader: NodeId) -> Option<Rc<Changes>> {
        self.spend(1)?;
        let writer = self.writer.target(writer);
        let reader = self.reader.target(reader);
        let pair = (writer, reader, self.is_swapped);
        match self.results.get(&pair) {
            Some(Some(known)) => return Some(Rc::clone(known)),
            Some(None) => {
                self.has_assumed |= !self.breaking.contains_key(&pair);
                return Some(self.breaking.get(&pair).cloned().unwrap_or_default());
            }
            None => self.results.insert(pair, None),
        };
        let mut changes = Changes {
            policy: self.policy,
            lists_all: self.lists_all,
            ..Changes::default()
        };
        self.depth += 1;
        self.schemas(writer, reader, &mut changes)?;
        self.depth -= 1;

        // What is kept counts too, which bounds the memory.
        self.spend(
            4 + changes
                .list
                .iter()
                .map(|change| 3 + change.path.len() / 32)
                .sum::<usize>(),
        )?;

        let changes = Rc::new(changes);
        self.results.insert(pair, Some(Rc::clone(&changes)));
        Some(changes)
    }

    /// Compares two schemas at `path`, and returns whether they are compatible.
    pub(super) fn nested(
        &mut self,
        writer: NodeId,
        reader: NodeId,
        path: &str,
        changes: &mut Changes,
    ) -> Option<bool> {
        let inner = self.compare(writer, reader)?;
        changes.include(&inner, path);
        Some(!inner.breaks)
    }

    fn schemas(&mut self, writer: NodeId, reader: NodeId, changes: &mut Changes) -> Option<()> {
        let written = &self.writer[writer].kind;
        let read = &self.reader[reader].kind;
        if discriminant(written) != discriminant(read) {
            return self.other_kinds(writer, reader, changes);
        }
        if self.lists_all {
            self.annotations(writer, reader, changes);
        }

        match (written, read) {
            (Kind::Object(writer), Kind::Object(reader)) => self.objects(writer, reader, changes),
            (Kind::Array(writer), Kind::Array(reader)) => self.arrays(writer, reader, changes),
            (Kind::Combination(writer), Kind::Combination(reader)) => {
                self.combinations(writer, reader, changes)
            }
            (Kind::Not(writer), Kind::Not(reader)) => self.negations(*writer, *reader, changes),
            _ => self.scalars(written, read, changes),
        }
    }

    fn scalars(&mut self, writer: &Kind, reader: &Kind, changes: &mut Changes) -> Option<()> {
        if let (Kind::Const(writer), Kind::Const(reader)) = (writer, reader) {
            self.spend(writer.weight() + reader.weight())?;
        }
        match (writer, reader) {
            (Kind::String(writer), Kind::String(reader)) => changes.strings(writer, reader),
            (Kind::Number(writer), Kind::Number(reader)) => changes.numbers(writer, reader),
            (Kind::Enum(writer), Kind::Enum(reader)) => {
                self.spend(writer.iter().chain(reader).map(Json::weight).sum())?;
                changes.enums(writer, reader);
            }
            (Kind::Const(writer), Kind::Const(reader))
                if writer.fingerprint() != reader.fingerprint() =>
            {
                changes.add_with(Breaking, "ENUM_ARRAY_CHANGED", "const", &|| {
                    Some(shown(Some(writer), Some(reader)))
                });
            }
            _ => {}
        }
        Some(())
    }

    fn annotations(&self, writer: NodeId, reader: NodeId, changes: &mut Changes) {
        let value = |tree: &Tree, id: NodeId, keywords: &[&str]| {
            keywords
                .iter()
                .find_map(|keyword| tree[id].annotations.get(keyword))
                .map(Json::fingerprint)
        };

        for (keywords, kind) in [
            (&["$id", "id"][..], "ID_CHANGED"),
            (&["title"], "TITLE_CHANGED"),
            (&["description"], "DESCRIPTION_CHANGED"),
            (&["default"], "DEFAULT_CHANGED"),
        ] {
            if value(self.writer, writer, keywords) != value(self.reader, reader, keywords) {
                changes.add(Compatible, kind, "");
            }
        }
    }

    /// Compares schemas of different kinds. One of them may be a combination that has the other as
    /// a part.
    fn other_kinds(&mut self, writer: NodeId, reader: NodeId, changes: &mut Changes) -> Option<()> {
        let written = &self.writer[writer].kind;
        let read = &self.reader[reader].kind;
        let (candidates, kind): (Vec<(NodeId, NodeId)>, _) = match (written, read) {
            (_, Kind::Combination(sum))
                if sum.parts.len() == 1 || sum.criterion != Criterion::All =>
            {
                (
                    sum.parts.iter().map(|part| (writer, *part)).collect(),
                    "SUM_TYPE_EXTENDED",
                )
            }
            (Kind::Combination(product), _)
                if product.parts.len() == 1 || product.criterion == Criterion::All =>
            {
                (
                    product.parts.iter().map(|part| (*part, reader)).collect(),
                    "PRODUCT_TYPE_NARROWED",
                )
            }
            _ => (Vec::new(), ""),
        };

        for (writer, reader) in &candidates {
            let inner = self.compare(*writer, *reader)?;
            if !inner.breaks {
                changes.include(&inner, "");
                if candidates.len() > 1 {
                    changes.add(Compatible, kind, "");
                }
                return Some(());
            }
        }

        // Connect's decimals are bytes, whether they are written as numbers or as strings.
        let is_bytes =
            |tree: &Tree, id: NodeId| tree[id].annotations.text("connect.type") == Some("bytes");
        let are_bytes = is_bytes(self.writer, writer) && is_bytes(self.reader, reader);
        if !(matches!(written, Kind::Never) || matches!(read, Kind::Any) || are_bytes) {
            let values = || Some((describe(self.writer, writer), describe(self.reader, reader)));
            changes.add_with(Breaking, "TYPE_CHANGED", "", &values);
        }
        Some(())
    }

    fn negations(&mut self, writer: NodeId, reader: NodeId, changes: &mut Changes) -> Option<()> {
        let swap = |it: &mut Self| {
            (it.writer, it.reader, it.is_swapped) = (it.reader, it.writer, !it.is_swapped);
        };
        swap(self);
        let breaks = self.compare(reader, writer)?.breaks;
        swap(self);
        let (verdict, kind) = if breaks {
            (Breaking, "NOT_TYPE_EXTENDED")
        } else {
            (Compatible, "NOT_TYPE_NARROWED")
        };
        changes.add(verdict, kind, "not");
        Some(())
    }

    fn combinations(
        &mut self,
        writer: &Combination,
        reader: &Combination,
        changes: &mut Changes,
    ) -> Option<()> {
        if !changes.criteria(writer, reader) {
            return Some(());
        }
        let written = &writer.distinct;
        let read = &reader.distinct;
        let mut fits =
            |left: usize, right: usize| Some(!self.compare(written[left], read[right])?.breaks);
        let partners = maximum_matching(written.len(), read.len(), &mut fits)?;
        self.pairs(writer, reader, &partners, changes)
    }

    /// Adds the changes of the branches that have a partner, and says what is wrong with the
    /// others.
    fn pairs(
        &mut self,
        writer: &Combination,
        reader: &Combination,
        partners: &[Option<usize>],
        changes: &mut Changes,
    ) -> Option<()> {
        let written = &writer.distinct;
        let read = &reader.distinct;
        let path = |index: usize| format!("{}/{index}", writer.criterion.keyword());
        for (index, partner) in partners
            .iter()
            .enumerate()
            .filter_map(|(index, it)| Some((index, (*it)?)))
        {
            self.nested(written[index], read[partner], &path(index), changes)?;
        }

        if partners.iter().flatten().count() == written.len().min(read.len()) {
            return Some(());
        }

        // The first branches without a partner are most likely two versions of one.
        let taken: BTreeSet<usize> = partners.iter().flatten().copied().collect_set();
        let left = partners.iter().position(Option::is_none)?;
        let right = (0..read.len()).find(|it| !taken.contains(it))?;
        let cause = self.compare(written[left], read[right])?;
        let cause = || {
            cause
                .list
                .first()
                .map(explain)
                .map(|it| (it.description, it.advice))
        };
        changes.add_with(Breaking, "COMBINED_TYPE_SUBSCHEMAS_CHANGED", "", &cause);
        Some(())
    }
}

impl Changes {
    /// Compares the keywords and the sizes of two combinations. Returns whether their branches can
    /// be compared.
    fn criteria(&mut self, writer: &Combination, reader: &Combination) -> bool {
        if writer.criterion != reader.criterion {
            let is_single = writer.parts.len() == 1;
            let reads_single = reader.parts.len() == 1;
            let is_extended = reader.criterion == Criterion::Any
                || (is_single && (reads_single || reader.criterion == Criterion::One))
                || (reads_single && writer.criterion == Criterion::All);
            if !is_extended {
                let values = || {
                    Some(shown(
                        Some(writer.criterion.keyword()),
                        Some(reader.criterion.keyword()),
                    ))
                };
                self.add_with(Breaking, "COMBINED_TYPE_CHANGED", "", &values);
                return false;
            }
            self.add(Compatible, "COMBINED_TYPE_EXTENDED", "");
        }

        match writer.distinct.len().cmp(&reader.distinct.len()) {
            std::cmp::Ordering::Less if reader.criterion == Criterion::All => {
                self.add(Breaking, "PRODUCT_TYPE_EXTENDED", "");
            }
            std::cmp::Ordering::Less => self.add(Compatible, "SUM_TYPE_EXTENDED", ""),
            std::cmp::Ordering::Greater if writer.criterion == Criterion::All => {
                self.add(Compatible, "PRODUCT_TYPE_NARROWED", "");
            }
            std::cmp::Ordering::Greater => self.add(Breaking, "SUM_TYPE_NARROWED", ""),
            std::cmp::Ordering::Equal => {}
        }
        true
    }
}

/// Names the kind of a schema for a message, and those of its first parts.
fn describe(tree: &Tree, id: NodeId) -> String {
    let Kind::Combination(combination) = &tree[id].kind else {
        return tree[id].kind.keyword().to_owned();
    };
    let parts: Vec<_> = combination
        .parts
        .iter()
        .take(8)
        .map(|part| tree[tree.target(*part)].kind.keyword())
        .collect();
    parts.join(if combination.criterion == Criterion::All {
        " and "
    } else {
        " or "
    })
}
