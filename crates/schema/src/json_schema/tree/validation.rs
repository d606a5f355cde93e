//! Checks a value against a JSON Schema. As the specification allows, `format` is not checked.
//!
//! Not here: dynamic scopes. `$dynamicRef` and `$recursiveRef` are followed as `$ref` is.

use super::{
    Additional, Array, Bounds, Combination, Criterion, Kind, NodeId, Number, Object, Pattern, Text,
    Tree, is_multiple,
};
use crate::{
    Error,
    data::Decimal,
    document::{Content, Json, Members},
};
use std::collections::HashSet;

/// How many schemas may be tried: this many, and some for each byte of the value.
const MAX_STEPS: usize = 1 << 20;
const MAX_STEPS_PER_BYTE: usize = 16;
const MAX_DEPTH: usize = 400;

/// Why a value is not accepted.
enum Failure {
    /// The way to the part that is wrong, from the inside out, and what is wrong with it.
    Invalid(Vec<String>, String),
    /// There is no verdict, so no other branch may be tried.
    Undecided(String),
}

type Outcome = Result<(), Box<Failure>>;

fn require(holds: bool, reason: impl FnOnce() -> String) -> Outcome {
    if holds {
        Ok(())
    } else {
        Err(Failure::Invalid(Vec::new(), reason()).into())
    }
}

impl Tree {
    /// Validates JSON, and appends it without white space.
    pub(crate) fn encode_json(&self, text: &str, out: &mut Vec<u8>) -> Result<(), Error> {
        self.check(text.as_bytes())?;
        let mut json = String::with_capacity(text.len());
        crate::json_schema::compact(text.trim_start_matches('\u{feff}').as_bytes(), &mut json)?;
        out.extend(json.as_bytes());
        Ok(())
    }

    /// Fails unless a record meets all constraints.
    pub(crate) fn check(&self, record: &[u8]) -> Result<(), Error> {
        let text =
            std::str::from_utf8(record).map_err(|_| Error::data("the record is not UTF-8"))?;
        let json = Json::parse(text, false).map_err(|error| Error::data(error.to_string()))?;
        let steps = text
            .len()
            .saturating_mul(MAX_STEPS_PER_BYTE)
            .saturating_add(MAX_STEPS);
        Validator {
            tree: self,
            steps,
            depth: 0,
        }
        .check(self.root, &json)
        .map_err(|failure| match *failure {
            Failure::Invalid(path, reason) if path.is_empty() => {
                Error::data(format!("the value {reason}"))
            }
            Failure::Invalid(path, reason) => Error::data(format!(
                "the property `{}` {reason}",
                path.into_iter().rev().collect::<Vec<_>>().join(".")
            )),
            Failure::Undecided(reason) => Error::data(reason),
        })
    }
}

struct Validator<'a> {
    tree: &'a Tree,
    steps: usize,
    depth: usize,
}

/// A property by its name, or an item by its position and value.
#[derive(Clone, Copy)]
enum Member<'a> {
    Property(&'a str),
    Item(usize, &'a Json),
}

impl Validator<'_> {
    fn spend(&mut self, steps: usize) -> Outcome {
        let left = self
            .steps
            .checked_sub(steps)
            .filter(|_| self.depth < MAX_DEPTH);
        let reason =
            "the value and its schema have too many levels or alternatives to be validated";
        self.steps = left.ok_or_else(|| Failure::Undecided(reason.to_owned()))?;
        Ok(())
    }

    fn check(&mut self, id: NodeId, json: &Json) -> Outcome {
        self.spend(1)?;
        let tree = self.tree;
        let id = self.tree.target(id);
        self.depth += 1;
        let outcome = match (&tree[id].kind, &json.content) {
            (Kind::Object(object), Content::Object(members)) => {
                self.object(id, object, members, json)
            }
            (Kind::Array(array), Content::Array(items)) => self.array(id, array, items, json),
            (Kind::Combination(combination), _) => self.combination(combination, json),
            (kind, _) => self.other(kind, json),
        };
        self.depth -= 1;
        outcome
    }

    fn accepts(&mut self, id: NodeId, json: &Json) -> Result<bool, Box<Failure>> {
        match self.check(id, json) {
            Err(failure) if matches!(*failure, Failure::Undecided(_)) => Err(failure),
            outcome => Ok(outcome.is_ok()),
        }
    }

    fn check_at(&mut self, name: &dyn ToString, id: NodeId, json: &Json) -> Outcome {
        self.check(id, json).map_err(|mut failure| {
            if let Failure::Invalid(path, _) = &mut *failure {
                path.push(name.to_string());
            }
            failure
        })
    }

    fn other(&mut self, kind: &Kind, json: &Json) -> Outcome {
        match (kind, &json.content) {
            (Kind::Null, Content::Null) | (Kind::Boolean, Content::Boolean(_)) => Ok(()),
            (Kind::Never, _) => require(false, || "is not allowed".to_owned()),
            (Kind::Number(number), Content::Number(_)) => check_number(number, json),
            (Kind::String(schema), Content::String(text)) => check_string(schema, text),
            (Kind::Enum(values), _) => {
                self.spend(values.len() / 16)?;
                require(values.iter().any(|value| is_equal(value, json)), || {
                    let first: Vec<String> = values.iter().take(20).map(Json::to_string).collect();
                    format!("is {}; expected one of {}", show(json), first.join(", "))
                })
            }
            (Kind::Const(value), _) => require(is_equal(value, json), || {
                format!("is {}; expected {value}", show(json))
            }),
            (Kind::Not(inner), _) => require(!self.accepts(*inner, json)?, || {
                "matches the schema under `not`".to_owned()
            }),
            (Kind::Conditional([Some(condition), then, otherwise]), _) => {
                let branch = if self.accepts(*condition, json)? {
                    then
                } else {
                    otherwise
                };
                branch.map_or(Ok(()), |branch| self.check(branch, json))
            }
            _ => require(kind.required_type().is_none(), || {
                format!("is {}; expected {}", show(json), kind.keyword())
            }),
        }
    }

    fn combination(&mut self, combination: &Combination, json: &Json) -> Outcome {
        if combination.criterion == Criterion::All {
            return combination
                .parts
                .iter()
                .try_for_each(|part| self.check(*part, json));
        }

        let mut matches = 0;
        let mut cause = None::<Box<Failure>>;
        let depth = |failure: &Failure| {
            if let Failure::Invalid(path, _) = failure {
                path.len()
            } else {
                0
            }
        };

        for part in &combination.parts {
            match self.check(*part, json) {
                Ok(()) if combination.criterion == Criterion::Any => return Ok(()),
                Ok(()) => matches += 1,
                Err(failure) if matches!(*failure, Failure::Undecided(_)) => return Err(failure),
                // The branch that got furthest is most likely the one that was meant.
                Err(_) if cause.is_some() && matches!(self.tree[*part].kind, Kind::Null) => {}
                Err(failure)
                    if cause
                        .as_ref()
                        .is_none_or(|known| depth(known) <= depth(&failure)) =>
                {
                    cause = Some(failure);
                }
                Err(_) => {}
            }
        }

        match (matches, cause) {
            (0, Some(cause)) => Err(cause),
            _ => require(matches == 1, || {
                format!("matches {matches} branches of `oneOf`; expected exactly one")
            }),
        }
    }

    fn array(&mut self, id: NodeId, array: &Array, items: &[Json], json: &Json) -> Outcome {
        self.spend(items.len())?;
        check_count(items.len(), array.length, "items")?;
        let mut contained = 0;
        let mut seen = HashSet::new();
        for (index, item) in items.iter().enumerate() {
            let rest = if array.limits_rest {
                array.additional
            } else {
                Additional::Absent
            };
            match (array.prefix.get(index).copied().or(array.items), rest) {
                (Some(schema), _) | (None, Additional::Schema(schema)) => {
                    self.check_at(&index, schema, item)?;
                }
                (None, rest) => {
                    require(rest != Additional::Forbidden, || {
                        format!("has more than {index} items")
                    })?;
                }
            }

            if let Some(schema) = array.unevaluated
                && !self.evaluates(self.tree[id].owner, id, json, Member::Item(index, item))?
            {
                self.check_at(&index, schema, item)?;
            }

            require(!array.is_unique || seen.insert(item.fingerprint()), || {
                format!("has the item {item} twice")
            })?;
            contained += usize::from(
                array
                    .contains
                    .map_or(Ok(false), |schema| self.accepts(schema, item))?,
            );
        }

        let bounds = Bounds {
            min: array.contained.min.or(array.contains.map(|_| 1)),
            ..array.contained
        };
        check_count(contained, bounds, "items that match `contains`")
    }

    fn object(&mut self, id: NodeId, object: &Object, members: &Members, json: &Json) -> Outcome {
        self.spend(members.len() * (1 + object.patterns.len()))?;
        check_count(members.len(), object.length, "properties")?;
        let dependent = members
            .iter()
            .filter_map(|(name, _)| object.dependent_required.get(name))
            .flatten();
        for name in object.required.iter().chain(dependent) {
            require(members.get(name).is_some(), || {
                format!("lacks the required property `{name}`")
            })?;
        }

        for (name, value) in members.iter() {
            self.property(object, name, value)?;
            if let Some(schema) = object.dependent_schemas.get(name) {
                self.check(*schema, json)?;
            }
            if let Some(schema) = object.unevaluated
                && !self.evaluates(self.tree[id].owner, id, json, Member::Property(name))?
            {
                self.check_at(&name, schema, value)?;
            }
        }
        Ok(())
    }

    fn property(&mut self, object: &Object, name: &str, value: &Json) -> Outcome {
        let mut schemas: Vec<NodeId> = object.property(name).into_iter().collect();
        for (pattern, schema) in &object.patterns {
            schemas.extend(occurs(pattern, name)?.then_some(*schema));
        }

        if schemas.is_empty() {
            require(object.additional != Additional::Forbidden, || {
                format!("has `{name}`, which the schema does not allow")
            })?;
            schemas.extend(object.additional.schema());
        }

        if let Some(schema) = object.names {
            self.check_at(
                &name,
                schema,
                &Json {
                    offset: 0,
                    content: Content::String(name.into()),
                },
            )?;
        }

        schemas
            .into_iter()
            .try_for_each(|schema| self.check_at(&name, schema, value))
    }

    /// Whether a schema that applies to `json` has a keyword for one of its members. `asker` has
    /// `unevaluated…`.
    fn evaluates(
        &mut self,
        id: NodeId,
        asker: NodeId,
        json: &Json,
        member: Member<'_>,
    ) -> Result<bool, Box<Failure>> {
        let tree = self.tree;
        let mut pending = vec![id];
        while let Some(id) = pending.pop().map(|id| tree.target(id)) {
            self.spend(1)?;
            let covers_rest = |additional, unevaluated: Option<_>| {
                additional != Additional::Absent || (unevaluated.is_some() && id != asker)
            };
            match (&tree[id].kind, member) {
                (Kind::Object(object), Member::Property(name)) => {
                    let is_matched = object
                        .patterns
                        .iter()
                        .any(|(it, _)| it.occurs_in(name) == Some(true));
                    if is_matched
                        || object.property(name).is_some()
                        || covers_rest(object.additional, object.unevaluated)
                    {
                        return Ok(true);
                    }

                    pending.extend(
                        object
                            .dependent_schemas
                            .iter()
                            .filter(|(name, _)| json.get(name).is_some())
                            .map(|(_, it)| *it),
                    );
                }
                (Kind::Array(array), Member::Item(index, item))
                    if index < array.prefix.len()
                        || array.items.is_some()
                        || covers_rest(array.additional, array.unevaluated)
                        || array
                            .contains
                            .map_or(Ok(false), |schema| self.accepts(schema, item))? =>
                {
                    return Ok(true);
                }
                (Kind::Combination(combination), _) => {
                    for part in &combination.parts {
                        let applies =
                            combination.criterion == Criterion::All || tree[*part].is_part_of_type;
                        if applies || self.accepts(*part, json)? {
                            pending.push(*part);
                        }
                    }
                }
                (Kind::Conditional([Some(condition), then, otherwise]), _) => {
                    let branches = if self.accepts(*condition, json)? {
                        [Some(*condition), *then]
                    } else {
                        [None, *otherwise]
                    };
                    pending.extend(branches.into_iter().flatten());
                }
                _ => {}
            }
        }
        Ok(false)
    }
}

fn is_equal(expected: &Json, json: &Json) -> bool {
    match (&expected.content, &json.content) {
        (Content::String(expected), Content::String(text)) => expected == text,
        (left, right) => {
            std::mem::discriminant(left) == std::mem::discriminant(right)
                && expected.fingerprint() == json.fingerprint()
        }
    }
}

/// Shows a scalar, and only the type of another value, since most failures of a branch are never
/// read.
fn show(json: &Json) -> String {
    match json.content {
        Content::Array(_) => "an array".to_owned(),
        Content::Object(_) => "an object".to_owned(),
        _ => json.to_string(),
    }
}

fn occurs(pattern: &Pattern, text: &str) -> Result<bool, Box<Failure>> {
    let undecided = || {
        Failure::Undecided(format!(
            "the pattern `{:.80}` is not supported, or takes too long",
            pattern.text
        ))
    };
    Ok(pattern.occurs_in(text).ok_or_else(undecided)?)
}

fn check_count(count: usize, bounds: Bounds, what: &str) -> Outcome {
    let count = i64::try_from(count).unwrap_or(i64::MAX);
    let min = bounds.min.unwrap_or(0);
    let max = bounds.max.unwrap_or(i64::MAX);
    require(count >= min, || {
        format!("has {count} {what}; expected at least {min}")
    })?;
    require(count <= max, || {
        format!("has {count} {what}; expected at most {max}")
    })
}

fn check_string(schema: &Text, text: &str) -> Outcome {
    check_count(text.chars().count(), schema.length, "characters")?;
    let Some(pattern) = &schema.pattern else {
        return Ok(());
    };
    require(occurs(pattern, text)?, || {
        format!("does not match the pattern `{:.80}`", pattern.text)
    })
}

fn check_number(schema: &Number, json: &Json) -> Outcome {
    let number: Decimal = json
        .as_number()
        .ok_or_else(|| Failure::Undecided(format!("{json} is out of range")))?;
    require(
        !schema.is_integer || is_multiple(&number, &1.into()),
        || format!("is {json}; expected integer"),
    )?;

    let holds = |limit: &Option<Decimal>, test: fn(std::cmp::Ordering) -> bool, words: &str| {
        limit.as_ref().map_or(Ok(()), |it| {
            require(test(number.compare(it)), || {
                format!("is {json}; expected {words} {it}")
            })
        })
    };
    holds(&schema.minimum, std::cmp::Ordering::is_ge, "at least")?;
    holds(&schema.maximum, std::cmp::Ordering::is_le, "at most")?;
    holds(
        &schema.exclusive_minimum,
        std::cmp::Ordering::is_gt,
        "more than",
    )?;
    holds(
        &schema.exclusive_maximum,
        std::cmp::Ordering::is_lt,
        "less than",
    )?;

    let Some(divisor) = &schema.multiple_of else {
        return Ok(());
    };
    require(is_multiple(&number, divisor), || {
        format!("is {json}; expected a multiple of {divisor}")
    })
}
