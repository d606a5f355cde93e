//! Pure: rewrites JSON as SQL has it into the JSON that a schema's encoder takes.
use super::{
    scalars,
    shape::{Branch, Field, Shape, ShapeId, Shapes},
};
use query::{Json, JsonKind, JsonView, Type, Value, Zone};
use schema::{
    json::{Dialect, Writer},
    registry::Format,
};
use std::fmt;

/// Only a type that contains itself can reach it.
const MAX_DEPTH: usize = 100;
/// Unions try their branches in turn, also within each other. So many values may be tried, and one
/// more for each byte of the row.
const MAX_STEPS: usize = 1 << 16;

/// Why a schema cannot hold a value exactly.
#[derive(Debug)]
pub(super) struct Misfit {
    /// The fields around the value, from the innermost one.
    path: Vec<String>,
    reason: String,
}

impl Misfit {
    pub(super) fn new(reason: impl Into<String>) -> Self {
        Self {
            path: Vec::new(),
            reason: reason.into(),
        }
    }

    pub(super) fn within(mut self, field: &str) -> Self {
        self.path.push(format!("{field:.80}"));
        self
    }
}

impl fmt::Display for Misfit {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.path.is_empty() {
            let path = Vec::from_iter(self.path.iter().rev().map(String::as_str));
            write!(formatter, "field `{}`: ", path.join("."))?;
        }
        formatter.write_str(&self.reason)
    }
}

pub(super) struct Conformer<'a> {
    shapes: &'a Shapes,
    out: String,
    depth: usize,
    steps_left: usize,
}

impl<'a> Conformer<'a> {
    pub(super) fn new(shapes: &'a Shapes, row: &[Json]) -> Self {
        Self {
            shapes,
            out: String::with_capacity(256),
            depth: 0,
            steps_left: MAX_STEPS + row.iter().map(Json::heap_bytes).sum::<usize>(),
        }
    }

    pub(super) fn into_text(self) -> String {
        self.out
    }

    /// Writes a record from values whose fields are known.
    pub(super) fn fields<'v>(
        &mut self,
        members: impl Iterator<Item = (&'v Field, &'v Json)>,
    ) -> Result<(), Misfit> {
        self.out.push('{');
        for (field, json) in members {
            self.field(field, json)?;
        }
        self.out.push('}');
        Ok(())
    }

    pub(super) fn value(&mut self, id: ShapeId, json: &Json) -> Result<(), Misfit> {
        if self.depth == MAX_DEPTH || self.steps_left == 0 {
            return Err(Misfit::new("the value has too many levels or alternatives"));
        }
        self.steps_left -= 1;

        self.depth += 1;
        let result = self.value_within_limits(id, json);
        self.depth -= 1;
        result
    }

    fn value_within_limits(&mut self, id: ShapeId, json: &Json) -> Result<(), Misfit> {
        let shapes = self.shapes;
        let is_avro = shapes.format == Format::Avro;

        match (&shapes[id], json.view()) {
            (Shape::Null, JsonView::Null) => self.out.push_str("null"),
            // The encoders of the other formats know where a value may be absent.
            (_, JsonView::Null) if !is_avro => self.out.push_str("null"),
            (Shape::Any | Shape::Document, _) => self.out.push_str(&text_of(json)),
            (Shape::Recursive(record), JsonView::String(text)) => {
                let parsed = Json::parse(text).map_err(|_| self.mismatch(id, json))?;
                return self.value_within_limits(*record, &parsed);
            }
            (Shape::Recursive(record), _) => return self.value_within_limits(*record, json),
            (Shape::Union(branches), _) => return self.union(id, branches, json),
            (Shape::Record(fields), JsonView::Object) => self.record(fields, json)?,
            (Shape::Map(values), JsonView::Object) => self.map(*values, json)?,
            // Connect's converters write a map as a list of its entries.
            (Shape::Map(_), JsonView::Array) if !is_avro => self.out.push_str(&text_of(json)),
            (Shape::Array(shape), JsonView::Array) => self.array(*shape, json.items())?,
            (Shape::Array(shape), JsonView::Object) if self.is_entry(*shape) => {
                self.array(*shape, json.entries().map(entry_record))?;
            }
            (Shape::Scalar(scalar), _) => {
                let converted = scalars::convert(scalar, shapes.format, json);
                let converted = converted.ok_or_else(|| self.mismatch(id, json))?;
                self.out.push_str(&converted);
            }
            _ => return Err(self.mismatch(id, json)),
        }
        Ok(())
    }

    /// Whether it is the record with which Connect's converters and ksqlDB write a map as an array.
    fn is_entry(&self, id: ShapeId) -> bool {
        let Shape::Record(fields) = &self.shapes[id] else {
            return false;
        };
        fields.iter().map(|it| &it.name).eq(["key", "value"])
    }

    fn array(&mut self, shape: ShapeId, items: impl Iterator<Item = Json>) -> Result<(), Misfit> {
        self.out.push('[');
        for (index, item) in items.enumerate() {
            self.out.push_str(if index == 0 { "" } else { "," });
            self.value(shape, &item)?;
        }
        self.out.push(']');
        Ok(())
    }

    fn map(&mut self, values: ShapeId, object: &Json) -> Result<(), Misfit> {
        self.out.push('{');
        for (key, json) in object.entries() {
            self.key(key);
            self.value(values, &json).map_err(|it| it.within(key))?;
        }
        self.out.push('}');
        Ok(())
    }

    fn record(&mut self, fields: &[Field], object: &Json) -> Result<(), Misfit> {
        let mut is_set = vec![false; fields.len()];
        self.out.push('{');

        for (name, json) in object.entries() {
            // A member with a field's own spelling has the better claim to it.
            let found = self.shapes.find_field(fields, name).filter(|index| {
                let own = &*fields[*index].name;
                own == name || object.entries().all(|(other, _)| other != own)
            });
            match found {
                Some(index) if is_set[index] => {
                    return Err(Misfit::new("two members match it").within(&fields[index].name));
                }
                Some(index) => {
                    is_set[index] = true;
                    self.field(&fields[index], &json)?;
                }
                // A later version has added it, and nothing is lost.
                None if self.shapes.format != Format::Json && json.is_null() => {}
                None if self.shapes.format == Format::Avro => {
                    return Err(Misfit::new("the schema has no such field").within(name));
                }
                // It may be an additional property, or have a `json_name`. The encoder refuses others.
                None => {
                    self.key(name);
                    self.out.push_str(&text_of(&json));
                }
            }
        }

        self.out.push('}');
        match (0..fields.len()).find(|it| fields[*it].is_required && !is_set[*it]) {
            Some(lacking) => {
                Err(Misfit::new("it is missing, and has no default").within(&fields[lacking].name))
            }
            None => Ok(()),
        }
    }

    fn field(&mut self, field: &Field, json: &Json) -> Result<(), Misfit> {
        if field.omits_null && json.is_null() {
            return Ok(());
        }
        self.key(&field.name);
        self.value(field.shape, json)
            .map_err(|it| it.within(&field.name))
    }

    fn key(&mut self, name: &str) {
        if !self.out.ends_with('{') {
            self.out.push(',');
        }
        Writer::new(&mut self.out, &Dialect::STANDARD).key(name);
    }

    /// Takes the branch that the value names, or else the first one that holds it.
    fn union(&mut self, id: ShapeId, branches: &[Branch], json: &Json) -> Result<(), Misfit> {
        let shapes = self.shapes;
        let values = || branches.iter().filter(|it| it.name != "null");
        let has_choice = values().count() > 1;

        // The string "5" is a number only if no branch takes it as it is.
        let is_text =
            |it: &&Branch| json.kind() == JsonKind::String && shapes.may_hold(it.shape, Type::Text);
        let in_turn = branches.iter().filter(is_text);
        let in_turn = in_turn.chain(branches.iter().filter(|it| !is_text(it)));
        let named = named_branch(branches, json).filter(|_| has_choice);
        let named = named.as_ref().map(|(branch, value)| (*branch, value));

        let start = self.out.len();
        let mut cause = None;
        for (branch, value) in named.into_iter().chain(in_turn.map(|it| (it, json))) {
            let is_null = branch.name == "null";
            if is_null && !value.is_null() {
                continue;
            }
            let is_wrapped = has_choice && !is_null && shapes.format == Format::Avro;
            if is_wrapped {
                self.out.push('{');
                self.key(&branch.name);
            }

            match self.value(branch.shape, value) {
                Ok(()) => {
                    self.out.push_str(if is_wrapped { "}" } else { "" });
                    return Ok(());
                }
                Err(misfit) if !has_choice || named.is_some() => cause = cause.or(Some(misfit)),
                Err(_) => {}
            }
            self.out.truncate(start);
        }
        Err(cause.unwrap_or_else(|| self.mismatch(id, json)))
    }

    fn mismatch(&self, id: ShapeId, json: &Json) -> Misfit {
        let found = match json.kind() {
            JsonKind::Array => "an array".to_owned(),
            JsonKind::Object => "an object".to_owned(),
            _ => format!("{:.80}", text_of(json)),
        };
        Misfit::new(format!(
            "{found} cannot be written exactly as {}",
            self.shapes.describe(id)
        ))
    }
}

/// Reads Avro's form `{"TYPE": value}`. A source also has the other branches there, each with null.
fn named_branch<'a>(branches: &'a [Branch], json: &Json) -> Option<(&'a Branch, Json)> {
    let find = |name: &str| {
        let has_short_name = |it: &&Branch| it.name.rsplit('.').next() == Some(name);
        let exact = branches.iter().find(|it| it.name == name);
        exact.or_else(|| branches.iter().find(has_short_name))
    };

    let mut set = json.entries().filter(|(_, value)| !value.is_null());
    let (name, value) = set.next().filter(|_| set.next().is_none())?;
    Some((find(name)?, value))
}

fn entry_record((key, value): (&str, Json)) -> Json {
    Json::object([("key", Json::string(key)), ("value", value)])
}

fn text_of(json: &Json) -> String {
    Value::Jsonb(json.clone()).to_text(Type::Jsonb, &Zone::utc())
}
