//! From the text of an Avro schema to its [`Tree`].

use super::{Field, Kind, MAX_DEPTH, Name, Node, NodeId, Tree, split_name};
use crate::{
    ParseError,
    document::{Content, Json, Members},
    parsed::check_size,
};
use std::collections::{HashMap, HashSet};

type Result<T> = std::result::Result<T, ParseError>;

const RESERVED: [&str; 10] = [
    "doc",
    "fields",
    "items",
    "name",
    "namespace",
    "size",
    "symbols",
    "values",
    "type",
    "aliases",
];
const RESERVED_IN_FIELDS: [&str; 6] = ["default", "doc", "name", "order", "type", "aliases"];
/// Names are repeated in full names and in messages, so a long one would cost its length many
/// times.
const MAX_NAME_BYTES: usize = 1_000;
/// Maximum number of types that the defaults of one schema are tried against.
const MAX_DEFAULT_CHECKS: usize = 2_000_000;

impl Tree {
    /// Parses a schema. `used` has the names and texts of those that it uses, each after those that
    /// it uses itself.
    pub(crate) fn parse(text: &str, used: &[(&str, &str)]) -> Result<Self> {
        let tree = Self {
            nodes: Vec::new(),
            root: NodeId(0),
            referenced: Vec::new(),
            flaw: None,
        };
        let mut parser = Parser {
            tree,
            text,
            defined: HashMap::new(),
            undefined: HashMap::new(),
        };

        for (name, text) in used {
            let root = parser
                .document(text)
                .map_err(|error| error.in_reference(name))?;
            parser.tree.referenced.push(root);
        }

        // The references are registered already, so their flaws do not count.
        parser.tree.flaw = None;
        let own = parser.tree.nodes.len();
        parser.tree.root = parser.document(text)?;
        parser.check_defaults(own);

        let tree = parser.tree;
        // The printers stop at the referenced types, or go into them.
        for known in [&[][..], &tree.referenced] {
            if !tree.is_shallow(tree.root, &mut known.iter().copied().collect(), 0) {
                return Err(ParseError::new(format!(
                    "the schema has more than {MAX_DEPTH} levels"
                )));
            }
        }
        Ok(tree)
    }

    fn is_shallow(&self, id: NodeId, seen: &mut HashSet<NodeId>, depth: usize) -> bool {
        if self[id].name.is_some() && !seen.insert(id) {
            return true;
        }
        let mut is_shallow = |id: NodeId| self.is_shallow(id, seen, depth + 1);
        match &self[id].kind {
            _ if depth == MAX_DEPTH => false,
            Kind::Array(inner) | Kind::Map(inner) => is_shallow(*inner),
            Kind::Union(branches) => branches.iter().copied().all(is_shallow),
            Kind::Record { fields, .. } => fields.iter().all(|field| is_shallow(field.type_)),
            _ => true,
        }
    }

    /// Whether a default is a value of a type. Like Java, this looks neither at an enum's symbols
    /// nor at a fixed size.
    fn is_default_of(&self, id: NodeId, json: &Json, depth: usize, checks: &mut usize) -> bool {
        if *checks == 0 || depth == MAX_DEPTH {
            return false;
        }
        *checks -= 1;

        let mut is_valid =
            |id: NodeId, json: &Json| self.is_default_of(id, json, depth + 1, checks);
        match (&self[id].kind, &json.content) {
            (Kind::Null, Content::Null)
            | (Kind::Boolean, Content::Boolean(_))
            | (Kind::Float | Kind::Double, Content::Number(_))
            | (
                Kind::String | Kind::Bytes | Kind::Fixed(_) | Kind::Enum { .. },
                Content::String(_),
            ) => true,
            (Kind::Int, _) => json.as_number::<i32>().is_some(),
            (Kind::Long, _) => json.as_number::<i64>().is_some(),
            (Kind::Array(items), Content::Array(values)) => {
                values.iter().all(|value| is_valid(*items, value))
            }
            (Kind::Map(values), Content::Object(entries)) => {
                entries.iter().all(|(_, it)| is_valid(*values, it))
            }
            (Kind::Union(branches), _) => branches.iter().any(|branch| is_valid(*branch, json)),
            (Kind::Record { fields, .. }, Content::Object(values)) => fields.iter().all(|field| {
                values
                    .get(&field.name)
                    .or(field.default.as_ref())
                    .is_some_and(|it| is_valid(field.type_, it))
            }),
            _ => false,
        }
    }

    /// Whether two types have the same structure. Docs and aliases do not count.
    fn is_same(&self, left: &Node, right: &Node) -> bool {
        let text = |members: &Members| -> Vec<(String, String)> {
            members
                .sorted()
                .into_iter()
                .map(|(name, value)| (name.to_owned(), value.fingerprint()))
                .collect()
        };

        let is_same = |left: &NodeId, right: &NodeId| {
            left == right
                || (self[*left].name.is_none() && self.is_same(&self[*left], &self[*right]))
        };
        let is_same_field = |(left, right): (&Field, &Field)| {
            (
                &left.name,
                left.order,
                left.default.as_ref().map(Json::fingerprint),
                text(&left.properties),
            ) == (
                &right.name,
                right.order,
                right.default.as_ref().map(Json::fingerprint),
                text(&right.properties),
            ) && is_same(&left.type_, &right.type_)
        };
        text(&left.properties) == text(&right.properties)
            && match (&left.kind, &right.kind) {
                (Kind::Fixed(left), Kind::Fixed(right)) => left == right,
                (Kind::Enum { symbols: left, .. }, Kind::Enum { symbols: right, .. }) => {
                    left == right
                }
                (Kind::Array(left), Kind::Array(right)) | (Kind::Map(left), Kind::Map(right)) => {
                    is_same(left, right)
                }
                (Kind::Union(left), Kind::Union(right)) => {
                    left.len() == right.len()
                        && left
                            .iter()
                            .zip(right)
                            .all(|(left, right)| is_same(left, right))
                }
                (Kind::Record { fields: left, .. }, Kind::Record { fields: right, .. }) => {
                    left.len() == right.len() && left.iter().zip(right).all(is_same_field)
                }
                (left, right) => left.keyword() == right.keyword(),
            }
    }
}

struct Parser<'a> {
    tree: Tree,
    /// The text that is being parsed.
    text: &'a str,
    defined: HashMap<String, NodeId>,
    /// Names that were used before the end of their definition: the node kept for each, and the
    /// offset of the first use.
    undefined: HashMap<String, (NodeId, usize)>,
}

impl<'a> Parser<'a> {
    fn document(&mut self, text: &'a str) -> Result<NodeId> {
        check_size(text)?;
        self.text = text;
        let is_name = |byte: u8| byte.is_ascii_alphanumeric() || b"._".contains(&byte);
        let root = if text.starts_with(char::is_alphabetic) && text.bytes().all(is_name) {
            let json = Json {
                offset: 0,
                content: Content::String(text.into()),
            };
            self.flaw(&json, || {
                format!("a schema is JSON; write {json} with the quotes")
            });
            self.named(text, &json, "")
        } else {
            self.type_(&Json::parse(text, true)?, "", 0)?
        };

        match self.undefined.iter().min_by_key(|(_, (_, offset))| *offset) {
            None => Ok(root),
            Some((name, (_, offset))) => Err(ParseError::at(
                text,
                *offset,
                format!(
                    "the type {name} is not defined; define it, or add a reference to its schema"
                ),
            )),
        }
    }

    fn error(&self, json: &Json, message: impl Into<String>) -> ParseError {
        ParseError::at(self.text, json.offset, message)
    }

    fn flaw(&mut self, json: &Json, message: impl FnOnce() -> String) {
        if self.tree.flaw.is_none() {
            self.tree.flaw = Some(self.error(json, message()));
        }
    }

    fn add(&mut self, kind: Kind, properties: Members) -> NodeId {
        self.tree.nodes.push(Node {
            kind,
            name: None,
            properties,
        });
        NodeId(self.tree.nodes.len() - 1)
    }

    fn type_(&mut self, json: &Json, namespace: &str, depth: usize) -> Result<NodeId> {
        match &json.content {
            _ if depth == MAX_DEPTH => {
                Err(self.error(json, format!("the schema has more than {MAX_DEPTH} levels")))
            }
            Content::String(name) => Ok(self.named(name, json, namespace)),
            Content::Array(branches) => self.union(branches, namespace, depth + 1),
            Content::Object(members) => self.object(json, members, namespace, depth + 1),
            _ => Err(self.error(json, format!("{json} is not a type"))),
        }
    }

    /// Returns a primitive type or a named one. The definition of a name may come later.
    fn named(&mut self, name: &str, json: &Json, namespace: &str) -> NodeId {
        if let Some(kind) = Kind::primitive(name) {
            return self.add(kind, Members::default());
        }
        let full = if name.contains('.') {
            name.to_owned()
        } else {
            full_name(name, namespace)
        };
        let known = self.defined.get(&full).or_else(|| self.defined.get(name));
        if let Some(id) = known.or_else(|| self.undefined.get(&full).map(|(id, _)| id)) {
            return *id;
        }

        let id = self.add(Kind::Fixed(0), Members::default());
        self.tree.nodes[id.0].name = Some(Box::new(Name {
            full: full.clone(),
            ..Name::default()
        }));
        self.undefined.insert(full, (id, json.offset));
        id
    }

    fn union(&mut self, branches: &[Json], namespace: &str, depth: usize) -> Result<NodeId> {
        let mut ids = Vec::with_capacity(branches.len());
        let mut names = HashSet::new();
        for branch in branches {
            let id = self.type_(branch, namespace, depth)?;
            if matches!(self.tree[id].kind, Kind::Union(_)) {
                return Err(self.error(
                    branch,
                    "a union cannot be a branch of a union; list its types in the outer one",
                ));
            }
            let name = self.tree[id].full_name().to_owned();
            if let Some(name) = names.replace(name) {
                self.flaw(branch, || {
                    format!("the union has two branches of the type {name}")
                });
            }
            ids.push(id);
        }
        Ok(self.add(Kind::Union(ids), Members::default()))
    }

    fn object(
        &mut self,
        json: &Json,
        members: &Members,
        namespace: &str,
        depth: usize,
    ) -> Result<NodeId> {
        let type_ = self.require(json, "type", "the schema")?;
        let kind = match type_.as_str().unwrap_or_default() {
            keyword @ ("record" | "error" | "enum" | "fixed") => {
                return self.definition(keyword, json, namespace, depth);
            }
            "array" => Kind::Array(self.type_(
                self.require(json, "items", "the array")?,
                namespace,
                depth,
            )?),
            "map" => {
                Kind::Map(self.type_(self.require(json, "values", "the map")?, namespace, depth)?)
            }
            keyword => match Kind::primitive(keyword) {
                Some(kind) => kind,
                None => {
                    self.flaw(type_, || {
                        format!(
                            "`type` must be a keyword here; write {type_} without an object \
                             around it"
                        )
                    });
                    return self.type_(type_, namespace, depth);
                }
            },
        };
        Ok(self.add(kind, members.filtered(&|name| !RESERVED.contains(&name))))
    }

    fn require<'j>(&self, json: &'j Json, name: &str, what: &str) -> Result<&'j Json> {
        json.get(name)
            .ok_or_else(|| self.error(json, format!("{what} has no `{name}`")))
    }

    fn require_array<'j>(&self, json: &'j Json, name: &str, what: &str) -> Result<&'j [Json]> {
        let value = self.require(json, name, what)?;
        value
            .as_array()
            .ok_or_else(|| self.error(value, format!("`{name}` is {value}; expected an array")))
    }

    fn string<'j>(&self, json: &'j Json, what: &str) -> Result<&'j str> {
        let text = json.as_str().filter(|text| text.len() <= MAX_NAME_BYTES);
        text.ok_or_else(|| {
            self.error(
                json,
                format!("{what} is {json}; expected a string of at most {MAX_NAME_BYTES} bytes"),
            )
        })
    }

    fn definition(
        &mut self,
        keyword: &str,
        json: &Json,
        namespace: &str,
        depth: usize,
    ) -> Result<NodeId> {
        let name = self.name(keyword, json, namespace)?;
        let kind = match keyword {
            "enum" => self.enumeration(json, &name.full)?,
            "fixed" => self.fixed(json, &name.full)?,
            _ => Kind::Record {
                fields: self.fields(json, &name.full, depth)?,
                is_error: keyword == "error",
            },
        };
        self.define(json, name, kind)
    }

    fn define(&mut self, json: &Json, name: Box<Name>, kind: Kind) -> Result<NodeId> {
        let is_enum = matches!(kind, Kind::Enum { .. });
        let is_free = |name: &str| !(RESERVED.contains(&name) || (is_enum && name == "default"));
        let properties = json
            .as_object()
            .map(|members| members.filtered(&is_free))
            .unwrap_or_default();
        let full = name.full.clone();
        let node = Node {
            kind,
            name: Some(name),
            properties,
        };

        if let Some(&known) = self.defined.get(&full) {
            if self.tree.is_same(&self.tree[known], &node) {
                return Ok(known);
            }
            return Err(self.error(
                json,
                format!("{full} is defined twice; rename one, or use its name alone"),
            ));
        }

        let id = match self.undefined.remove(&full) {
            Some((id, _)) => id,
            None => self.add(Kind::Null, Members::default()),
        };
        self.tree.nodes[id.0] = node;
        self.defined.insert(full, id);
        Ok(id)
    }

    fn name(&mut self, keyword: &str, json: &Json, namespace: &str) -> Result<Box<Name>> {
        let written = self.require(json, "name", &format!("the {keyword}"))?;
        let namespace = match json.get("namespace").filter(|own| own.as_str().is_some()) {
            Some(own) => self.string(own, "the namespace")?,
            None => namespace,
        };
        let full = full_name(self.string(written, "the name")?, namespace);
        for part in full.split('.') {
            self.check_name(written, part);
        }

        if Kind::primitive(&full).is_some() {
            return Err(self.error(
                written,
                format!("{full} is a primitive type; choose another name"),
            ));
        }

        let mut aliases = Vec::new();
        for alias in self.aliases(json) {
            self.check_name(json, split_name(&alias).1);
            aliases.push(full_name(&alias, split_name(&full).0));
        }

        Ok(Box::new(Name {
            full,
            doc: doc(json),
            aliases: distinct(aliases),
        }))
    }

    fn check_name(&mut self, json: &Json, name: &str) {
        let is_valid = name.starts_with(|first: char| !first.is_ascii_digit())
            && name
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        if !is_valid {
            self.flaw(json, || {
                format!(
                    "`{name:.60}` is not a valid name; use letters, digits and `_`, and no digit \
                     at the start"
                )
            });
        }
    }

    fn aliases(&mut self, json: &Json) -> Vec<String> {
        let Some(list) = json.get("aliases") else {
            return Vec::new();
        };
        let names = list.as_array().and_then(|list| {
            list.iter()
                .map(|it| it.as_str().map(str::to_owned))
                .collect()
        });
        if names.is_none() {
            self.flaw(list, || {
                format!("`aliases` is {list}; expected an array of strings")
            });
        }
        distinct(names.unwrap_or_default())
    }

    fn fixed(&self, json: &Json, name: &str) -> Result<Kind> {
        let size = self.require(json, "size", name)?;
        let number = size
            .as_number::<i32>()
            .and_then(|size| usize::try_from(size).ok());
        number.map(Kind::Fixed).ok_or_else(|| {
            self.error(
                size,
                format!("`size` is {size}; expected a number of bytes"),
            )
        })
    }

    fn enumeration(&mut self, json: &Json, name: &str) -> Result<Kind> {
        let mut symbols = Vec::<Box<str>>::new();
        let mut seen = HashSet::new();
        for written in self.require_array(json, "symbols", name)? {
            let symbol = self.string(written, "a symbol")?;
            self.check_name(written, symbol);
            if !seen.insert(symbol) {
                self.flaw(written, || format!("{name} has the symbol {written} twice"));
            }
            symbols.push(symbol.into());
        }

        let wanted = json
            .get("default")
            .filter(|default| default.as_str().is_some());
        let default =
            wanted.and_then(|wanted| symbols.iter().position(|it| Some(&**it) == wanted.as_str()));
        if let (Some(wanted), None) = (wanted, default) {
            self.flaw(wanted, || {
                format!("the default {wanted} is not a symbol of {name}")
            });
        }
        Ok(Kind::Enum { symbols, default })
    }

    fn fields(&mut self, json: &Json, record: &str, depth: usize) -> Result<Vec<Field>> {
        let mut fields = Vec::new();
        let mut names = HashSet::new();
        for field in self.require_array(json, "fields", record)? {
            let name = self.field_name(field, &mut names)?;
            let type_ = self.require(field, "type", &format!("the field `{name}`"))?;
            let type_ = self.type_(type_, split_name(record).0, depth)?;
            self.add_field(field, name, type_, &mut fields);
        }
        Ok(fields)
    }

    fn field_name<'j>(&mut self, field: &'j Json, taken: &mut HashSet<&'j str>) -> Result<&'j str> {
        let written = self.require(field, "name", "a field")?;
        let name = self.string(written, "the name")?;
        self.check_name(written, name);
        if taken.insert(name) {
            Ok(name)
        } else {
            Err(self.error(written, format!("two fields have the name `{name}`")))
        }
    }

    fn add_field(&mut self, json: &Json, name: &str, type_: NodeId, fields: &mut Vec<Field>) {
        let order = json.get("order").and_then(|order| {
            let is_it = |known: &&str| {
                order
                    .as_str()
                    .is_some_and(|order| order.eq_ignore_ascii_case(known))
            };
            let known = ["ascending", "descending", "ignore"]
                .into_iter()
                .find(is_it);
            if known.is_none() {
                self.flaw(order, || {
                    format!("`order` is {order}; expected ascending, descending or ignore")
                });
            }
            known.filter(|known| *known != "ascending")
        });

        let mut default = json.get("default").cloned();
        // A number may be written as a string, since JSON has no NaN.
        if let (Kind::Float | Kind::Double, Some(default)) = (&self.tree[type_].kind, &mut default)
            && let Some(number) = default
                .as_str()
                .and_then(|text| text.trim().parse::<f64>().ok())
            && number.is_finite()
        {
            default.content = Content::Number(java::double_to_string(number).into());
        }

        let is_free = |name: &str| !RESERVED_IN_FIELDS.contains(&name);
        let properties = json
            .as_object()
            .map(|members| members.filtered(&is_free))
            .unwrap_or_default();
        let aliases = self.aliases(json);
        fields.push(Field {
            name: name.into(),
            type_,
            doc: doc(json),
            default,
            order,
            aliases,
            properties,
        });
    }

    /// Checks the defaults of the records from the node `first` on. It needs all types, so it comes
    /// last.
    fn check_defaults(&mut self, first: usize) {
        let tree = &self.tree;
        let mut checks = MAX_DEFAULT_CHECKS;
        let fields = tree.nodes[first..]
            .iter()
            .flat_map(|node| match &node.kind {
                Kind::Record { fields, .. } => &fields[..],
                _ => &[],
            });
        let invalid = fields
            .filter_map(|field| Some((field, field.default.as_ref()?)))
            .find(|(field, default)| {
                let is_special = matches!(tree[field.type_].kind, Kind::Float | Kind::Double)
                    && matches!(default.as_str(), Some("NaN" | "Infinity" | "-Infinity"));
                !is_special && !tree.is_default_of(field.type_, default, 0, &mut checks)
            });

        let Some((field, default)) = invalid.filter(|_| tree.flaw.is_none()) else {
            return;
        };
        let name = &field.name;
        let type_ = tree.describe(field.type_);
        let advice = if default.is_null() {
            "add \"null\" to its type, or change the default"
        } else {
            "change one of them"
        };
        let message = format!(
            "the default {default} of the field `{name}` is not a value of its type {type_}; \
             {advice}"
        );
        self.tree.flaw = Some(self.error(default, message));
    }
}

fn full_name(name: &str, namespace: &str) -> String {
    match name.rsplit_once('.') {
        Some(("", short)) => short.to_owned(),
        None if !namespace.is_empty() => format!("{namespace}.{name}"),
        _ => name.to_owned(),
    }
}

fn doc(json: &Json) -> Option<Box<str>> {
    json.get("doc")?.as_str().map(Box::from)
}

fn distinct(mut names: Vec<String>) -> Vec<String> {
    let mut seen = HashSet::new();
    names.retain(|name| seen.insert(name.clone()));
    names
}
