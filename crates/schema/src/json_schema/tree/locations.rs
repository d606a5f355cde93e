//! Finds what a `$ref` names, in a schema and in its references.

use crate::document::{Content, Json};
use std::{collections::HashMap, rc::Rc};
use transport::http::url::percent_decode;

/// Maximum length of an id. Each schema inside one carries a copy of it.
const MAX_URI_BYTES: usize = 2_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Draft {
    Four,
    Six,
    Seven,
    /// 2019-09 and 2020-12.
    Modern,
}

impl Draft {
    /// Returns the draft that a meta-schema's URI names.
    pub(super) fn named(uri: &str) -> Option<Self> {
        let path = uri
            .strip_prefix("http://")
            .or_else(|| uri.strip_prefix("https://"))?;
        match path.strip_prefix("json-schema.org/")?.split('#').next()? {
            "draft-04/schema" | "schema" => Some(Self::Four),
            "draft-06/schema" => Some(Self::Six),
            "draft-07/schema" => Some(Self::Seven),
            path if path.starts_with("draft/2019-09/") || path.starts_with("draft/2020-12/") => {
                Some(Self::Modern)
            }
            _ => None,
        }
    }

    pub(super) fn id_keyword(self) -> &'static str {
        if self == Self::Four { "id" } else { "$id" }
    }
}

/// What a schema inherits from the ones around it.
#[derive(Clone)]
pub(super) struct Scope {
    /// 0 for the schema itself, and then its references.
    pub(super) document: usize,
    pub(super) draft: Draft,
    /// The URI against which references are resolved.
    base: Rc<str>,
}

impl Scope {
    /// Returns the scope inside a schema, which an id changes.
    pub(super) fn inside(&self, json: &Json) -> Self {
        let Some(id) = json.get(self.draft.id_keyword()).and_then(Json::as_str) else {
            return self.clone();
        };
        let base = join(&self.base, id.split('#').next().unwrap_or_default());
        if base.len() > MAX_URI_BYTES {
            self.clone()
        } else {
            Self {
                base: base.into(),
                ..*self
            }
        }
    }
}

/// A value in a document, and the scope inside it.
pub(super) type Location<'a> = (&'a Json, Scope);

/// The schemas that have a URI: documents, and schemas with an id or an anchor.
pub(super) struct Locations<'a> {
    by_uri: HashMap<String, Location<'a>>,
    /// The names of the references, for a `$ref` that has only their end.
    names: Vec<(&'a str, Location<'a>)>,
    pub(super) root: Location<'a>,
}

impl<'a> Locations<'a> {
    pub(super) fn new(root: &'a Json, references: &'a [(&'a str, Json)]) -> Self {
        let draft = |json: &Json| {
            json.get("$schema")
                .and_then(Json::as_str)
                .and_then(Draft::named)
        };
        let outside = Scope {
            document: 0,
            draft: draft(root).unwrap_or(Draft::Seven),
            base: "".into(),
        };
        let scope = outside.inside(root);
        let mut locations = Self {
            by_uri: HashMap::new(),
            names: Vec::new(),
            root: (root, scope.clone()),
        };
        locations.add(String::new(), root, &scope);
        locations.index(root, &outside);

        for (document, (name, json)) in (1..).zip(references) {
            let base = join(&scope.base, name.trim_end_matches('#'));
            let outside = Scope {
                document,
                draft: draft(json).unwrap_or(scope.draft),
                base: base.as_str().into(),
            };
            let inside = outside.inside(json);
            locations.add(base, json, &inside);
            locations.index(json, &outside);
            locations.names.push((name, (json, inside)));
        }
        locations
    }

    fn add(&mut self, uri: String, json: &'a Json, scope: &Scope) {
        self.by_uri
            .entry(uri)
            .or_insert_with(|| (json, scope.clone()));
    }

    fn index(&mut self, json: &'a Json, outside: &Scope) {
        let mut pending = vec![(json, outside.clone())];
        while let Some((json, outside)) = pending.pop() {
            let scope = outside.inside(json);
            match &json.content {
                Content::Array(elements) => {
                    pending.extend(elements.iter().map(|it| (it, scope.clone())));
                }
                Content::Object(members) => {
                    let id = members.text(scope.draft.id_keyword());
                    if id.is_some_and(|id| !id.starts_with('#')) {
                        self.add(scope.base.to_string(), json, &scope);
                    }

                    let in_id = id
                        .and_then(|id| id.split_once('#'))
                        .map(|(_, anchor)| anchor);
                    for anchor in [
                        in_id,
                        members.text("$anchor"),
                        members.text("$dynamicAnchor"),
                    ]
                    .into_iter()
                    .flatten()
                    {
                        self.add(format!("{}#{anchor}", scope.base), json, &scope);
                    }
                    pending.extend(members.iter().map(|(_, value)| (value, scope.clone())));
                }
                _ => {}
            }
        }
    }

    pub(super) fn find(&self, reference: &str, from: &Scope) -> Option<Location<'a>> {
        let (address, fragment) = reference.split_once('#').unwrap_or((reference, ""));
        let by_name = || {
            let short = address.trim_start_matches("./");
            let ends_so = |name: &str| {
                name.strip_suffix(short)
                    .is_some_and(|rest| rest.is_empty() || rest.ends_with('/'))
            };
            self.names
                .iter()
                .find(|(name, (_, scope))| ends_so(name) || ends_so(&scope.base))
                .map(|(_, it)| it)
        };

        let (mut json, mut scope) = self
            .by_uri
            .get(&join(&from.base, address))
            .or_else(by_name)?
            .clone();
        let fragment = percent_decode(fragment);

        let Some(pointer) = fragment
            .strip_prefix('/')
            .filter(|pointer| !pointer.is_empty())
        else {
            let is_whole = fragment.is_empty() || fragment == "/";
            return if is_whole {
                Some((json, scope))
            } else {
                self.by_uri
                    .get(&format!("{}#{fragment}", scope.base))
                    .cloned()
            };
        };

        let mut parts = pointer
            .split('/')
            .map(|part| part.replace("~1", "/").replace("~0", "~"))
            .peekable();
        while let Some(part) = parts.next() {
            json = match (&json.content, parts.peek()) {
                (Content::Array(elements), _) => elements.get(part.parse::<usize>().ok()?)?,
                // Confluent's registry also finds `#/$defs/X` under the older keyword.
                (_, Some(name))
                    if part == "$defs"
                        && json.get("$defs").and_then(|it| it.get(name)).is_none() =>
                {
                    json.get("definitions")?
                }
                _ => json.get(&part)?,
            };
            scope = scope.inside(json);
        }
        Some((json, scope))
    }
}

/// Resolves a URI without a fragment against a base, which may be relative itself (RFC 3986,
/// section 5.2).
fn join(base: &str, relative: &str) -> String {
    if relative.is_empty() {
        return base.to_owned();
    }
    if relative
        .split('/')
        .next()
        .is_some_and(|first| first.contains(':'))
    {
        return relative.to_owned();
    }

    let authority = base.find("://").map(|at| {
        base[at + 3..]
            .find('/')
            .map_or(base.len(), |length| at + 3 + length)
    });
    let (origin, path) = base.split_at(authority.unwrap_or(0));
    let folder = if relative.starts_with('/') {
        ""
    } else {
        path.rsplit_once('/').map_or("", |(folder, _)| folder)
    };
    let mut segments = Vec::new();

    for segment in folder.split('/').chain(relative.split('/')) {
        match segment {
            "" | "." => {}
            ".." if segments.last().is_some_and(|last| *last != "..") => _ = segments.pop(),
            segment => segments.push(segment),
        }
    }

    let before = if origin.is_empty() { "" } else { "/" };
    let after = if relative.ends_with('/') { "/" } else { "" };
    format!("{origin}{before}{}{after}", segments.join("/"))
}
