//! From the text of a JSON Schema to its [`Tree`].
//!
//! A schema gets its node when it is first met, and is read later from a queue. So neither depth
//! nor cycles cost stack.

use super::{
    Additional, Array, Bounds, Combination, Criterion, Kind, Node, NodeId, Number, Object, Pattern,
    Text, Tree,
    locations::{Draft, Location, Locations, Scope},
};
use crate::{
    ParseError,
    data::Decimal,
    document::{Content, Json, Members},
    parsed::check_size,
};
use base::ColdSort;
use std::{
    collections::{BTreeSet, HashMap, HashSet, VecDeque},
    sync::OnceLock,
};

type Result<T> = std::result::Result<T, ParseError>;

const ANNOTATIONS: [&str; 3] = ["title", "description", "default"];
/// The keywords that show a type where `type` does not name it.
const KEYWORDS: [(&str, &[&str]); 4] = [
    (
        "array",
        &[
            "items",
            "additionalItems",
            "minItems",
            "maxItems",
            "uniqueItems",
            "contains",
        ],
    ),
    (
        "object",
        &[
            "properties",
            "required",
            "minProperties",
            "maxProperties",
            "dependencies",
            "patternProperties",
            "additionalProperties",
            "propertyNames",
        ],
    ),
    (
        "number",
        &[
            "minimum",
            "maximum",
            "exclusiveMinimum",
            "exclusiveMaximum",
            "multipleOf",
        ],
    ),
    ("string", &["minLength", "maxLength", "pattern"]),
];
const MODERN_KEYWORDS: [(&str, &[&str]); 2] = [
    ("array", &["prefixItems", "unevaluatedItems"]),
    (
        "object",
        &[
            "dependentRequired",
            "dependentSchemas",
            "unevaluatedProperties",
        ],
    ),
];

impl Tree {
    /// Parses a schema. `used` has the names and texts of the schemas that it uses.
    pub(crate) fn parse(text: &str, used: &[(&str, &str)]) -> Result<Self> {
        let parse = |text| check_size(text).and_then(|()| Json::parse(text, false));
        let document = parse(text)?;
        let references = used
            .iter()
            .map(|(name, text)| Ok((*name, parse(text).map_err(|it| it.in_reference(name))?)));
        let references = references.collect::<Result<Vec<_>>>()?;
        let locations = Locations::new(&document, &references);
        let (root, scope) = locations.root.clone();
        let mut parser = Parser {
            text,
            used,
            locations,
            nodes: Vec::new(),
            known: HashMap::new(),
            queue: VecDeque::new(),
            current: (root, scope.clone()),
            owner: NodeId(0),
            flaw: None,
        };

        let root = parser.enqueue((root, scope));
        while let Some((id, location)) = parser.queue.pop_front() {
            (parser.owner, parser.current) = (id, location);
            parser.read()?;
        }

        let Parser {
            mut nodes, flaw, ..
        } = parser;
        shorten_references(&mut nodes);
        Ok(Self {
            document,
            nodes,
            root,
            flaw,
        })
    }
}

struct Parser<'a> {
    text: &'a str,
    used: &'a [(&'a str, &'a str)],
    locations: Locations<'a>,
    nodes: Vec<Node>,
    /// The node of each schema, by its document and offset.
    known: HashMap<(usize, usize), NodeId>,
    queue: VecDeque<(NodeId, Location<'a>)>,
    /// The schema that is being read, and its node.
    current: Location<'a>,
    owner: NodeId,
    flaw: Option<ParseError>,
}

impl<'a> Parser<'a> {
    fn enqueue(&mut self, location: Location<'a>) -> NodeId {
        *self
            .known
            .entry((location.1.document, location.0.offset))
            .or_insert_with(|| {
                let id = NodeId(self.nodes.len());
                self.nodes.push(Node {
                    kind: Kind::Any,
                    annotations: Members::default(),
                    owner: id,
                    is_part_of_type: false,
                });
                self.queue.push_back((id, location));
                id
            })
    }

    fn child(&mut self, json: &'a Json) -> NodeId {
        self.enqueue((json, self.scope().inside(json)))
    }

    /// Adds a node for some of the keywords of the current schema.
    fn part(&mut self, kind: Kind, is_part_of_type: bool) -> NodeId {
        self.nodes.push(Node {
            kind,
            annotations: Members::default(),
            owner: self.owner,
            is_part_of_type,
        });
        NodeId(self.nodes.len() - 1)
    }

    fn scope(&self) -> &Scope {
        &self.current.1
    }

    fn is_modern(&self) -> bool {
        self.scope().draft == Draft::Modern
    }

    fn get(&self, keyword: &str) -> Option<&'a Json> {
        self.current.0.get(keyword)
    }

    /// Returns a keyword that older drafts do not have.
    fn since(&self, draft: Draft, keyword: &str) -> Option<&'a Json> {
        self.get(keyword).filter(|_| self.scope().draft >= draft)
    }

    fn error(&self, json: &Json, message: String) -> ParseError {
        match self
            .scope()
            .document
            .checked_sub(1)
            .map(|index| self.used[index])
        {
            None => ParseError::at(self.text, json.offset, message),
            Some((name, text)) => ParseError::at(text, json.offset, message).in_reference(name),
        }
    }

    /// Converts the value of a keyword. One of the wrong type counts as absent, and is a flaw of a
    /// new schema.
    fn typed<T>(
        &mut self,
        keyword: &str,
        expected: &str,
        convert: impl FnOnce(&'a Json) -> Option<T>,
    ) -> Option<T> {
        let json = self.get(keyword)?;
        let converted = convert(json);
        if converted.is_none() {
            self.flaw(json, keyword, expected);
        }
        converted
    }

    fn flaw(&mut self, json: &Json, keyword: &str, expected: &str) {
        if self.flaw.is_none() && self.scope().document == 0 {
            self.flaw =
                Some(self.error(json, format!("`{keyword}` is {json}; expected {expected}")));
        }
    }

    fn read(&mut self) -> Result<()> {
        let json = self.current.0;
        let kind = match &json.content {
            Content::Boolean(true) => Kind::Any,
            Content::Boolean(false) => Kind::Never,
            Content::Object(members) => {
                let id = self.scope().draft.id_keyword();
                for keyword in [id, "title", "description"] {
                    self.typed(keyword, "a string", Json::as_str);
                }

                // Confluent's registry drops the ids of the newer drafts.
                let id = if self.is_modern() { "title" } else { id };
                let keeps = |name: &str| {
                    name == id || ANNOTATIONS.contains(&name) || name.starts_with("connect.")
                };
                self.nodes[self.owner.0].annotations = members.filtered(&keeps);

                let mut kinds = self.kinds()?;
                if kinds.len() > 1 {
                    let is_list = self.get("type").is_some_and(|it| it.as_array().is_some());
                    let is_type = |kind: &Kind, nodes: &[Node]| match kind {
                        Kind::Combination(it) => {
                            is_list && it.parts.iter().all(|it| nodes[it.0].is_part_of_type)
                        }
                        _ => false,
                    };
                    let parts = kinds.into_iter().map(|kind| {
                        let is_type = is_type(&kind, &self.nodes);
                        self.part(kind, is_type)
                    });
                    combination(Criterion::All, parts.collect())
                } else {
                    kinds.pop().unwrap_or(Kind::Any)
                }
            }
            _ => {
                return Err(self.error(
                    json,
                    format!("{json} is not a schema; expected an object or a boolean"),
                ));
            }
        };
        self.nodes[self.owner.0].kind = kind;
        Ok(())
    }

    /// Returns a kind for each group of keywords in the current schema.
    fn kinds(&mut self) -> Result<Vec<Kind>> {
        let mut kinds = Vec::new();
        let dynamic =
            ["$dynamicRef", "$recursiveRef"].map(|keyword| self.since(Draft::Modern, keyword));
        for reference in [self.get("$ref")].into_iter().chain(dynamic).flatten() {
            kinds.push(self.reference(reference)?);
            if !self.is_modern() {
                return Ok(kinds);
            }
        }

        kinds.extend(
            self.typed("enum", "an array", Json::as_array)
                .map(|values| Kind::Enum(values.to_vec())),
        );
        for criterion in [Criterion::All, Criterion::One, Criterion::Any] {
            if let Some(list) =
                self.typed(criterion.keyword(), "an array of schemas", Json::as_array)
            {
                let (parts, mut seen): (Vec<NodeId>, _) = (
                    list.iter().map(|it| self.child(it)).collect(),
                    HashSet::new(),
                );
                let distinct = parts
                    .iter()
                    .zip(list)
                    .filter(|(_, json)| list.len() == 1 || seen.insert(json.fingerprint()));
                let distinct = distinct.map(|(id, _)| *id).collect();
                kinds.push(Kind::Combination(Combination {
                    criterion,
                    parts,
                    distinct,
                }));
            }
        }

        kinds.extend(self.get("not").map(|json| Kind::Not(self.child(json))));
        kinds.extend(self.since(Draft::Six, "const").cloned().map(Kind::Const));
        self.types(&mut kinds)?;
        let branches = ["if", "then", "else"]
            .map(|keyword| self.since(Draft::Seven, keyword).map(|it| self.child(it)));
        if branches.iter().any(Option::is_some) {
            kinds.push(Kind::Conditional(branches));
        }
        Ok(kinds)
    }

    fn reference(&mut self, json: &Json) -> Result<Kind> {
        let uri = json
            .as_str()
            .ok_or_else(|| self.error(json, format!("`$ref` is {json}; expected a string")))?;
        match self.locations.find(uri, self.scope()) {
            Some(target) => Ok(Kind::Reference(self.enqueue(target))),
            None if Draft::named(uri).is_some() => Ok(Kind::Any),
            None if uri.starts_with('#') => Err(self.error(json, format!("{json} is not defined"))),
            None => Err(self.error(
                json,
                format!(
                    "{json} is not defined, and is never fetched; register that schema, and name \
                     it in `references`"
                ),
            )),
        }
    }

    /// Adds the kind that `type` names, and one for the keywords of each other type.
    fn types(&mut self, kinds: &mut Vec<Kind>) -> Result<()> {
        let written = self.get("type");
        let mut names = Vec::new();
        let mut named = Vec::new();
        for json in written.map_or(&[][..], |json| {
            json.as_array().unwrap_or(std::slice::from_ref(json))
        }) {
            let name = json.as_str().unwrap_or_default();
            if !names.contains(&name) {
                let expected = "string, number, integer, boolean, object, array or null";
                let kind = self.of_type(name, true);
                named.push(kind.ok_or_else(|| {
                    self.error(json, format!("{json} is not a type; expected {expected}"))
                })?);
                names.push(name);
            }
        }

        if written.is_some_and(|json| json.as_array().is_some()) {
            let parts = named
                .into_iter()
                .map(|kind| self.part(kind, true))
                .collect();
            kinds.push(combination(Criterion::Any, parts));
        } else {
            kinds.append(&mut named);
        }

        for (name, keywords) in KEYWORDS {
            let modern = MODERN_KEYWORDS
                .iter()
                .filter(|(it, _)| *it == name && self.is_modern());
            let has_keyword = keywords
                .iter()
                .chain(modern.flat_map(|(_, it)| *it))
                .any(|it| self.constrains(it))
                || (name == "string" && !self.is_modern() && self.get("format").is_some());
            if has_keyword
                && !names.contains(&name)
                && !(name == "number" && names.contains(&"integer"))
            {
                kinds.extend(self.of_type(name, false));
            }
        }
        Ok(())
    }

    /// In the newer drafts, Confluent's registry takes a schema with only `"properties": {}` for
    /// one that allows anything.
    fn constrains(&self, keyword: &str) -> bool {
        let is_empty_list = |json: &Json| {
            matches!(keyword, "properties" | "patternProperties")
                && json.as_object().is_some_and(Members::is_empty)
        };
        self.get(keyword)
            .is_some_and(|json| !(self.is_modern() && is_empty_list(json)))
    }

    fn of_type(&mut self, name: &str, has_type: bool) -> Option<Kind> {
        Some(match name {
            "null" => Kind::Null,
            "boolean" => Kind::Boolean,
            "integer" | "number" => Kind::Number(
                Number {
                    has_type,
                    is_integer: name == "integer",
                    ..self.number()
                }
                .into(),
            ),
            "string" => {
                let pattern = self.typed("pattern", "a regular expression", |json| {
                    pattern(json.as_str()?)
                });
                Kind::String(
                    Text {
                        has_type,
                        length: self.bounds("minLength", "maxLength"),
                        pattern,
                    }
                    .into(),
                )
            }
            "array" => Kind::Array(
                Array {
                    has_type,
                    ..self.array()
                }
                .into(),
            ),
            "object" => Kind::Object(
                Object {
                    has_type,
                    ..self.object()
                }
                .into(),
            ),
            _ => return None,
        })
    }

    fn bounds(&mut self, min: &str, max: &str) -> Bounds {
        let integer = |json: &Json| {
            let number = json
                .as_number::<Decimal>()
                .filter(|it| (-18..=18).contains(&it.scale()))?;
            i64::try_from(number.with_scale(0)?.unscaled_i128()?).ok()
        };
        Bounds {
            min: self.typed(min, "an integer", integer),
            max: self.typed(max, "an integer", integer),
        }
    }

    fn number(&mut self) -> Number {
        // In draft 4, `exclusiveMinimum` is a flag for `minimum`.
        let mut limits = |inclusive: &str, exclusive: &str| {
            let limit = self.typed(inclusive, "a number", Json::as_number::<Decimal>);
            if self.scope().draft > Draft::Four {
                return (limit, self.typed(exclusive, "a number", Json::as_number));
            }
            let is_exclusive =
                self.typed(exclusive, "a boolean in draft 4", Json::as_bool) == Some(true);
            (limit.clone(), limit.filter(|_| is_exclusive))
        };

        let (minimum, exclusive_minimum) = limits("minimum", "exclusiveMinimum");
        let (maximum, exclusive_maximum) = limits("maximum", "exclusiveMaximum");
        let not_zero = |json: &Json| {
            json.as_number::<Decimal>()
                .filter(|it| it.unscaled_i128() != Some(0))
        };
        let multiple_of = self.typed("multipleOf", "a number other than 0", not_zero);
        Number {
            minimum,
            maximum,
            exclusive_minimum,
            exclusive_maximum,
            multiple_of,
            ..Number::default()
        }
    }

    fn additional(&mut self, json: Option<&'a Json>) -> Additional {
        match json.map(|json| (json, json.as_bool())) {
            None => Additional::Absent,
            Some((_, Some(true))) => Additional::Allowed,
            Some((_, Some(false))) => Additional::Forbidden,
            Some((json, None)) => Additional::Schema(self.child(json)),
        }
    }

    fn array(&mut self) -> Array {
        let mut array = Array {
            length: self.bounds("minItems", "maxItems"),
            ..Array::default()
        };
        array.is_unique = self.typed("uniqueItems", "a boolean", Json::as_bool) == Some(true);

        let items = self.get("items");
        let prefix = self
            .is_modern()
            .then(|| self.typed("prefixItems", "an array of schemas", Json::as_array))
            .flatten();
        let (prefix, additional) = match (items.and_then(Json::as_array), prefix) {
            (Some(tuple), _) => (tuple, self.get("additionalItems")),
            (None, Some(prefix)) => (prefix, items),
            (None, None) if self.is_modern() && items.is_some_and(|it| it.as_bool().is_some()) => {
                (&[][..], items)
            }
            (None, None) => {
                array.items = items.map(|json| self.child(json));
                (
                    &[][..],
                    self.get("additionalItems").filter(|_| !self.is_modern()),
                )
            }
        };

        // Before 2020-12, `additionalItems` has no effect on values unless `items` is a list.
        array.limits_rest = self.is_modern() || items.is_some_and(|it| it.as_array().is_some());
        array.prefix = prefix.iter().map(|json| self.child(json)).collect();
        array.additional = self.additional(additional);
        array.unevaluated = self
            .since(Draft::Modern, "unevaluatedItems")
            .map(|json| self.child(json));
        array.contains = self
            .since(Draft::Six, "contains")
            .map(|json| self.child(json));

        if self.is_modern() && array.contains.is_some() {
            let bounds = self.bounds("minContains", "maxContains");
            array.contained = Bounds {
                min: bounds.min.or(Some(1)),
                ..bounds
            };
        }
        array
    }

    fn object(&mut self) -> Object {
        let mut object = Object {
            length: self.bounds("minProperties", "maxProperties"),
            ..Object::default()
        };
        for (name, json) in self.members("properties") {
            object.properties.push((name.into(), self.child(json)));
        }

        object.by_name = (0..object.properties.len()).collect();
        object
            .by_name
            .cold_sort_by_key(|position| &object.properties[*position].0);
        object.required = self
            .typed("required", "an array with the names of properties", names)
            .unwrap_or_default();

        for (text, json) in self.members("patternProperties") {
            match pattern(text) {
                Some(pattern) => object.patterns.push((pattern, self.child(json))),
                None => self.flaw(
                    &Json {
                        offset: json.offset,
                        content: Content::String(text.into()),
                    },
                    "patternProperties",
                    "a regular expression",
                ),
            }
        }

        object.additional = self.additional(self.get("additionalProperties"));
        object.unevaluated = self
            .since(Draft::Modern, "unevaluatedProperties")
            .map(|json| self.child(json));
        object.names = self
            .since(Draft::Six, "propertyNames")
            .map(|json| self.child(json));

        let keywords = if self.is_modern() {
            &["dependentRequired", "dependentSchemas"][..]
        } else {
            &["dependencies"]
        };
        for keyword in keywords {
            for (name, json) in self.members(keyword) {
                match names(json) {
                    Some(names) if names.is_empty() => {}
                    Some(names) => _ = object.dependent_required.insert(name.into(), names),
                    None => {
                        _ = object
                            .dependent_schemas
                            .insert(name.into(), self.child(json));
                    }
                }
            }
        }
        object
    }

    fn members(&mut self, keyword: &str) -> impl Iterator<Item = (&'a str, &'a Json)> + use<'a> {
        self.typed(keyword, "an object", Json::as_object)
            .into_iter()
            .flat_map(Members::iter)
    }
}

fn combination(criterion: Criterion, parts: Vec<NodeId>) -> Kind {
    Kind::Combination(Combination {
        criterion,
        distinct: parts.clone(),
        parts,
    })
}

fn names(json: &Json) -> Option<BTreeSet<Box<str>>> {
    json.as_array()?
        .iter()
        .map(|name| name.as_str().map(Box::from))
        .collect()
}

/// Returns a pattern unless a bracket is unpaired. The dialects of regular expressions differ, so
/// no more is refused.
fn pattern(text: &str) -> Option<Pattern> {
    let mut groups = 0_usize;
    let mut in_class = false;
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' if characters.next()? == 'Q' => {
                return Some(Pattern {
                    text: text.into(),
                    compiled: OnceLock::new(),
                });
            }
            '[' | ']' => in_class = character == '[',
            '(' if !in_class => groups += 1,
            ')' if !in_class => groups = groups.checked_sub(1)?,
            _ => {}
        }
    }

    (groups == 0 && !in_class).then(|| Pattern {
        text: text.into(),
        compiled: OnceLock::new(),
    })
}

/// Makes each reference point past other references. A cycle of references alone allows any value.
fn shorten_references(nodes: &mut [Node]) {
    for start in 0..nodes.len() {
        let mut chain = Vec::new();
        let mut end = NodeId(start);
        while let Kind::Reference(next) = nodes[end.0].kind {
            nodes[end.0].kind = Kind::Any;
            chain.push(std::mem::replace(&mut end, next));
        }
        for id in chain.into_iter().filter(|id| *id != end) {
            nodes[id.0].kind = Kind::Reference(end);
        }
    }
}
