//! From a [`Tree`] to the text that Java's `Schema.toString` gives, with or without Confluent's
//! normalisation.

use super::{Field, Kind, Name, Node, NodeId, Tree, split_name};
use crate::{
    document::{Content, Json, Layout, Members, Numbers},
    json::{Dialect, Writer},
};
use base::ColdSort;
use std::collections::HashSet;

impl Tree {
    pub(crate) fn canonical_text(&self) -> String {
        self.print(&self.referenced, false)
    }

    /// Sorts properties and aliases, leaves out empty docs, and writes defaults as values of their
    /// types.
    pub(crate) fn normalized_text(&self) -> String {
        self.print(&self.referenced, true)
    }

    pub(crate) fn resolved_text(&self) -> String {
        self.print(&[], false)
    }

    fn print(&self, known: &[NodeId], normalizes: bool) -> String {
        let mut text = String::new();
        let out = Writer::new(&mut text, &Dialect::SCHEMA);
        let layout = Layout {
            sorted: normalizes,
            numbers: Numbers::Doubles,
        };
        Printer {
            tree: self,
            out,
            known: known.iter().copied().collect(),
            layout,
            normalizes,
        }
        .type_(self.root, "");
        text
    }

    /// Names a type for a message.
    pub(super) fn describe(&self, id: NodeId) -> String {
        let Kind::Union(branches) = &self[id].kind else {
            return self[id].full_name().to_owned();
        };
        let names: Vec<&str> = branches
            .iter()
            .take(8)
            .map(|branch| self[*branch].full_name())
            .collect();
        format!(
            "[{}{}]",
            names.join(", "),
            if branches.len() > names.len() {
                ", …"
            } else {
                ""
            }
        )
    }
}

struct Printer<'a> {
    tree: &'a Tree,
    out: Writer<'a, String>,
    /// Types for which the name is enough.
    known: HashSet<NodeId>,
    layout: Layout,
    normalizes: bool,
}

impl Printer<'_> {
    fn type_(&mut self, id: NodeId, namespace: &str) {
        let node = &self.tree[id];
        match (&node.kind, &node.name) {
            (_, Some(name)) if !self.known.insert(id) => {
                self.out.string(relative(&name.full, namespace));
            }
            (_, Some(name)) => self.definition(node, name, namespace),
            (Kind::Union(branches), _) => {
                self.out.raw("[");
                for (index, branch) in branches.iter().enumerate() {
                    self.out.raw(if index > 0 { "," } else { "" });
                    self.type_(*branch, namespace);
                }
                self.out.raw("]");
            }
            (Kind::Array(inner) | Kind::Map(inner), _) => {
                self.begin(node.kind.keyword());
                self.key(if matches!(node.kind, Kind::Array(_)) {
                    "items"
                } else {
                    "values"
                });
                self.type_(*inner, namespace);
                self.properties(&node.properties, &[]);
                self.out.raw("}");
            }
            (kind, _) if node.properties.is_empty() => self.out.string(kind.keyword()),
            (kind, _) => {
                self.begin(kind.keyword());
                self.properties(&node.properties, logical_properties(node));
                self.out.raw("}");
            }
        }
    }

    fn definition(&mut self, node: &Node, name: &Name, outer: &str) {
        let (namespace, short) = split_name(&name.full);
        let is_error = matches!(node.kind, Kind::Record { is_error: true, .. }) && !self.normalizes;
        self.begin(if is_error {
            "error"
        } else {
            node.kind.keyword()
        });
        self.text("name", Some(short));
        self.text("namespace", (namespace != outer).then_some(namespace));
        self.text(
            "doc",
            name.doc
                .as_deref()
                .filter(|doc| !(self.normalizes && doc.is_empty())),
        );

        match &node.kind {
            Kind::Record { fields, .. } => {
                self.out.raw(",\"fields\":[");
                for (index, field) in fields.iter().enumerate() {
                    self.out.raw(if index > 0 { "," } else { "" });
                    self.field(field, namespace);
                }
                self.out.raw("]");
            }
            Kind::Enum { symbols, default } => {
                self.strings("symbols", &mut symbols.iter().map(|symbol| &**symbol));
                self.text("default", default.map(|index| &*symbols[index]));
            }
            Kind::Fixed(size) => self.out.raw(&format!(",\"size\":{size}")),
            _ => {}
        }

        self.properties(&node.properties, logical_properties(node));
        self.aliases(&name.aliases, Some(namespace));
        self.out.raw("}");
    }

    fn field(&mut self, field: &Field, namespace: &str) {
        self.out.raw("{\"name\":");
        self.out.string(&field.name);
        self.key("type");
        self.type_(field.type_, namespace);
        self.text("doc", field.doc.as_deref());
        if let Some(default) = &field.default {
            self.key("default");
            let typed = self
                .normalizes
                .then(|| typed(self.tree, field.type_, default));
            typed
                .as_ref()
                .unwrap_or(default)
                .write(&mut self.out, self.layout);
        }

        self.text("order", field.order);
        self.aliases(&field.aliases, None);
        self.properties(&field.properties, &[]);
        self.out.raw("}");
    }

    /// Writes the aliases of a field, or those of a type in `namespace`.
    fn aliases(&mut self, aliases: &[String], namespace: Option<&str>) {
        let mut names: Vec<&str> = aliases.iter().map(String::as_str).collect();
        if self.normalizes {
            names.cold_sort();
        }
        if !names.is_empty() {
            let written = |name| namespace.map_or(name, |namespace| relative(name, namespace));
            self.strings("aliases", &mut names.into_iter().map(written));
        }
    }

    /// Writes properties. When it normalises, `first` come in their order, and then the others
    /// sorted.
    fn properties(&mut self, properties: &Members, first: &[&str]) {
        let mut list = if self.normalizes {
            properties.sorted()
        } else {
            properties.iter().collect()
        };
        if self.normalizes {
            list.cold_sort_by_key(|(name, _)| {
                first
                    .iter()
                    .position(|it| it == name)
                    .unwrap_or(first.len())
            });
        }

        for (name, value) in list {
            self.key(name);
            value.write(&mut self.out, self.layout);
        }
    }

    fn begin(&mut self, keyword: &str) {
        self.out.raw("{\"type\":");
        self.out.string(keyword);
    }

    fn key(&mut self, name: &str) {
        self.out.raw(",");
        self.out.key(name);
    }

    fn text(&mut self, name: &str, value: Option<&str>) {
        if let Some(value) = value {
            self.key(name);
            self.out.string(value);
        }
    }

    fn strings(&mut self, name: &str, values: &mut dyn Iterator<Item = &str>) {
        self.key(name);
        self.out.raw("[");
        for (index, value) in values.enumerate() {
            self.out.raw(if index > 0 { "," } else { "" });
            self.out.string(value);
        }
        self.out.raw("]");
    }
}

/// Returns a name as it is written inside a namespace. A short name that is also a keyword keeps
/// its namespace.
fn relative<'a>(full: &'a str, namespace: &str) -> &'a str {
    let (own, short) = split_name(full);
    let is_keyword = Kind::primitive(short).is_some()
        || ["record", "enum", "array", "map", "union", "fixed"].contains(&short);
    if own == namespace && !is_keyword {
        short
    } else {
        full
    }
}

/// Returns the properties that define a valid logical type.
fn logical_properties(node: &Node) -> &'static [&'static str] {
    match (
        node.properties.text("logicalType").unwrap_or_default(),
        &node.kind,
        node.decimal(),
    ) {
        (.., Some((_, 0))) => &["logicalType", "precision"],
        (.., Some(_)) => &["logicalType", "precision", "scale"],
        ("date" | "time-millis", Kind::Int, _)
        | ("uuid", Kind::String | Kind::Fixed(16), _)
        | ("duration", Kind::Fixed(12), _)
        | ("big-decimal", Kind::Bytes, _)
        | (
            "time-micros"
            | "timestamp-millis"
            | "timestamp-micros"
            | "timestamp-nanos"
            | "local-timestamp-millis"
            | "local-timestamp-micros"
            | "local-timestamp-nanos",
            Kind::Long,
            _,
        ) => &["logicalType"],
        _ => &[],
    }
}

/// Returns a default with its numbers as those of their types, so that the `1` of a double becomes
/// `1.0`.
fn typed(tree: &Tree, id: NodeId, json: &Json) -> Json {
    let content = match (&tree[id].kind, &json.content) {
        (Kind::Float | Kind::Double, Content::Number(digits)) => {
            let text = match (&tree[id].kind, digits.parse::<f32>(), digits.parse::<f64>()) {
                (Kind::Float, Ok(number), _) if number.is_finite() => java::float_to_string(number),
                (_, _, Ok(number)) if number.is_finite() => java::double_to_string(number),
                _ => digits.to_string(),
            };
            Content::Number(text.into())
        }
        (Kind::Array(items), Content::Array(values)) => Content::Array(
            values
                .iter()
                .map(|value| typed(tree, *items, value))
                .collect(),
        ),
        (Kind::Map(values), Content::Object(entries)) => {
            let mut members = Members::default();
            for (name, value) in entries.iter() {
                members.insert(name, typed(tree, *values, value));
            }
            Content::Object(members)
        }
        (Kind::Record { fields, .. }, Content::Object(values)) => {
            let mut members = values.clone();
            for (field, value) in fields
                .iter()
                .filter_map(|field| Some((field, values.get(&field.name)?)))
            {
                members.insert(&field.name, typed(tree, field.type_, value));
            }
            Content::Object(members)
        }
        (Kind::Union(branches), content) => {
            let takes = |branch: &&NodeId| match (&tree[**branch].kind, content) {
                (Kind::Int | Kind::Long, _) => json.as_number::<i64>().is_some(),
                (Kind::Float | Kind::Double, Content::Number(_))
                | (Kind::Array(_), Content::Array(_))
                | (Kind::Map(_) | Kind::Record { .. }, Content::Object(_)) => true,
                _ => false,
            };
            return branches
                .iter()
                .find(takes)
                .map_or_else(|| json.clone(), |branch| typed(tree, *branch, json));
        }
        _ => return json.clone(),
    };
    Json {
        offset: json.offset,
        content,
    }
}
