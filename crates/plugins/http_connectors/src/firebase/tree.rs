//! Pure: turns records into one update of the Realtime Database, which names many paths and is
//! atomic.

use super::names;
use crate::unchanged;
use connect_api::{Error, Result, record::SinkRecord};
use connector_support::service::json::{self, Json};
use schema::data::{Value, View};
use std::collections::BTreeMap;

const MAX_KEY_BYTES: usize = 768;
/// Maximum number of levels in the database.
const MAX_DEPTH: usize = 32;
const MAX_TEXT_BYTES: usize = 10_000_000;
/// The database stores numbers as doubles, which have all integers up to here.
const MAX_EXACT_INTEGER: u64 = 1 << 53;

/// `insert.mode`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Set,
    Update,
    Push,
}

/// What one record does to the node at `path`, which is relative to the reference.
pub(super) struct Change {
    path: String,
    node: Node,
}

#[derive(Clone)]
enum Node {
    /// The JSON that replaces the node. `null` deletes it.
    Value(String),
    /// The JSON of children. The others are kept, unless `replaces` is set.
    Children {
        children: BTreeMap<String, String>,
        replaces: bool,
    },
}

impl Change {
    /// `depth` is the number of levels in the reference.
    pub(super) fn new(record: &SinkRecord, mode: Mode, depth: usize) -> Result<Self> {
        let value = record.record.value.view();
        let key = names::key_text(record.record.key.view())?.map(|key| escape(&key));
        if key.is_none() && value.value.is_null() {
            return Err(Error::new("the record has neither a key nor a value"));
        }

        // These names sort in the order of a partition, as those of Firebase's own `push` do.
        let is_child = key.is_none() || mode == Mode::Push && !value.value.is_null();
        let child = is_child.then(|| {
            let time = record.record.timestamp.unwrap_or(0).max(0);
            format!(
                "{time:013}-{:019}-{}",
                record.offset,
                &names::of_place(record)[..8]
            )
        });

        let parts: Vec<String> = [Some(escape(&record.record.topic)), key, child]
            .into_iter()
            .flatten()
            .collect();
        parts
            .iter()
            .try_for_each(|part| names::check_length(part, MAX_KEY_BYTES))?;

        let path = parts.join("/");
        let depth = depth + parts.len();
        check(value, depth)?;
        if mode == Mode::Set {
            let members = json::members(value).unwrap_or_default();
            unchanged::refuse(&members, "insert.mode=update")?;
        }

        let encode = |view| json::text(|json| json::write(json, view, &scalar));
        let node = match json::members(value).filter(|_| mode == Mode::Update) {
            Some(members) => {
                let children = unchanged::leave_out(members)
                    .into_iter()
                    .map(|(name, view)| Ok((name.into_owned(), encode(view)?)));
                Node::Children {
                    children: children.collect::<Result<_>>()?,
                    replaces: false,
                }
            }
            None => Node::Value(encode(value)?),
        };
        Ok(Self { path, node })
    }

    pub(super) fn size(&self) -> usize {
        match &self.node {
            Node::Value(json) => self.path.len() + json.len(),
            Node::Children { children, .. } => {
                children
                    .iter()
                    .map(|(name, json)| self.path.len() + name.len() + json.len())
                    .sum::<usize>()
                    + 1
            }
        }
    }
}

/// Returns the body of a `PATCH` with the effect of the leading changes, and their number.
///
/// The database refuses an update in which one path lies below another. So changes of one node are
/// merged, and the update ends before a change of a node above or below an earlier one.
pub(super) fn update<'a>(changes: impl Iterator<Item = &'a Change>) -> (String, usize) {
    let mut nodes: BTreeMap<&str, Node> = BTreeMap::new();
    let mut count = 0;
    for Change { path, node } in changes {
        let below = format!("{path}/");
        let has_child = nodes
            .range(below.as_str()..)
            .next()
            .is_some_and(|(other, _)| other.starts_with(&below));
        if has_child
            || path
                .rsplit_once('/')
                .is_some_and(|(parent, _)| nodes.contains_key(parent))
        {
            break;
        }

        let merged = match (nodes.remove(path.as_str()), node.clone()) {
            (
                Some(Node::Children {
                    mut children,
                    replaces,
                }),
                Node::Children {
                    children: newer, ..
                },
            ) => {
                children.extend(newer);
                Node::Children { children, replaces }
            }
            (Some(Node::Value(_)), Node::Children { children, .. }) => Node::Children {
                children,
                replaces: true,
            },
            (_, node) => node,
        };
        nodes.insert(path, merged);
        count += 1;
    }

    let mut paths = BTreeMap::new();
    for (path, node) in nodes {
        match node {
            Node::Value(json) => paths.extend([(path.to_owned(), json)]),
            Node::Children {
                children,
                replaces: true,
            } => {
                paths.extend([(path.to_owned(), object(&children))]);
            }
            Node::Children {
                children,
                replaces: false,
            } => {
                paths.extend(
                    children
                        .into_iter()
                        .map(|(name, json)| (format!("{path}/{name}"), json)),
                );
            }
        }
    }
    (object(&paths), count)
}

fn object(members: &BTreeMap<String, String>) -> String {
    let member = |(name, json): (&String, &String)| {
        format!("{}:{json}", serde_json::Value::from(name.as_str()))
    };
    format!(
        "{{{}}}",
        members.iter().map(member).collect::<Vec<_>>().join(",")
    )
}

fn is_forbidden(character: char) -> bool {
    character.is_ascii_control() || ".$#[]/".contains(character)
}

fn escape(key: &str) -> String {
    names::escape(key, |_, character| is_forbidden(character))
}

/// Checks the limits of the database for a value at this depth.
fn check(view: View<'_>, depth: usize) -> Result<()> {
    if depth > MAX_DEPTH {
        return Err(Error::new(format!(
            "the Realtime Database allows at most {MAX_DEPTH} levels"
        )));
    }

    if let Some(length) = view
        .value
        .as_str()
        .map(str::len)
        .filter(|length| *length > MAX_TEXT_BYTES)
    {
        return Err(Error::new(format!(
            "a text has {length} bytes, but the Realtime Database allows {MAX_TEXT_BYTES}"
        )));
    }

    for (name, member) in json::members(view).unwrap_or_default() {
        names::check_length(&name, MAX_KEY_BYTES)?;
        if name.is_empty() || name.contains(is_forbidden) {
            return Err(Error::new(format!(
                "the Realtime Database allows no field `{name}`: a name is not empty and has \
                 none of .$#[]/; rename it with ReplaceField"
            )));
        }
        check(member, depth + 1)?;
    }
    json::elements(view).try_for_each(|element| check(element, depth + 1))
}

/// Writes numbers that a double would change as text.
fn scalar(json: &mut Json<'_>, value: &Value) -> Result<()> {
    match value {
        Value::Int64(number) if number.unsigned_abs() > MAX_EXACT_INTEGER => {
            json.string(&number.to_string());
        }
        Value::Decimal(number) => json.string(&number.to_plain_string()),
        Value::Date(_) | Value::Time(_) => json.string(&json::iso_text(value)?.unwrap_or_default()),
        _ => json.scalar(value),
    }
    Ok(())
}
