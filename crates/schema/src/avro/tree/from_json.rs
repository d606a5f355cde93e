//! From JSON to the bytes of a record.
//!
//! A union takes a plain value, or Avro's own form `{"TYPE": value}`. A field that is left out gets
//! its default, or null. A date or a time is its number, or ISO 8601 text.

use super::{
    BytesAs, Field, Kind, MAX_VALUE_DEPTH, Node, NodeId, Tree, times::TimeType, to_json::too_deep,
};
use crate::{
    Error,
    avro::binary::{count, long, prefixed, remove_length},
    data::Decimal,
    document::{Content, Json, Members},
};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};

type Result<T> = std::result::Result<T, Error>;

/// How many values may be tried: this many, and some for each byte of the JSON. Unions try their
/// branches in turn.
const MAX_STEPS: usize = 1 << 18;
const MAX_STEPS_PER_BYTE: usize = 16;
const MAX_DECIMAL_DIGITS: i32 = 2_000;

impl Tree {
    pub(crate) fn encode_json(&self, json: &str, out: &mut Vec<u8>) -> Result<()> {
        let start = out.len();
        self.value_from_json(self.root, json, BytesAs::Latin1, out)?;
        if self.is_bare_bytes() {
            remove_length(out, start);
        }
        Ok(())
    }

    pub(in crate::avro) fn value_from_json(
        &self,
        id: NodeId,
        text: &str,
        bytes_as: BytesAs,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        let json = Json::parse(text, false).map_err(|error| Error::data(error.to_string()))?;
        let steps = text
            .len()
            .saturating_mul(MAX_STEPS_PER_BYTE)
            .saturating_add(MAX_STEPS);
        Encoder {
            tree: self,
            bytes_as,
            is_default: false,
            steps,
            out,
        }
        .value(id, &json, 0)
    }

    /// Returns the bytes of a field's default.
    pub(super) fn encode_default(&self, id: NodeId, default: &Json) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        Encoder {
            tree: self,
            bytes_as: BytesAs::Latin1,
            is_default: true,
            steps: MAX_STEPS,
            out: &mut bytes,
        }
        .value(id, default, 0)?;
        Ok(bytes)
    }
}

struct Encoder<'a> {
    tree: &'a Tree,
    bytes_as: BytesAs,
    /// In a default, unions are plain, bytes are Latin-1, and unknown fields do not count.
    is_default: bool,
    steps: usize,
    out: &'a mut Vec<u8>,
}

impl Encoder<'_> {
    fn value(&mut self, id: NodeId, json: &Json, depth: usize) -> Result<()> {
        self.steps = self
            .steps
            .checked_sub(1)
            .ok_or_else(|| Error::data("the record has too many values"))?;

        let tree = self.tree;
        match (&tree[id].kind, &json.content) {
            _ if depth == MAX_VALUE_DEPTH => Err(too_deep()),
            (Kind::Array(items), Content::Array(values)) => self.array(*items, values, depth + 1),
            (Kind::Map(values), Content::Object(entries)) => self.map(*values, entries, depth + 1),
            (Kind::Record { fields, .. }, Content::Object(values)) => {
                self.record(fields, values, depth + 1)
            }
            (Kind::Union(branches), _) => self.union(id, branches, json, depth + 1),
            _ => self
                .scalar(&tree[id], json)
                .ok_or_else(|| self.mismatch(id, json)),
        }
    }

    fn array(&mut self, items: NodeId, values: &[Json], depth: usize) -> Result<()> {
        if !values.is_empty() {
            count(self.out, values.len());
        }
        for value in values {
            self.value(items, value, depth)?;
        }
        self.out.push(0);
        Ok(())
    }

    fn map(&mut self, values: NodeId, entries: &Members, depth: usize) -> Result<()> {
        if !entries.is_empty() {
            count(self.out, entries.len());
        }
        for (key, value) in entries.iter() {
            prefixed(self.out, key.as_bytes());
            self.value(values, value, depth)?;
        }
        self.out.push(0);
        Ok(())
    }

    fn record(&mut self, fields: &[Field], values: &Members, depth: usize) -> Result<()> {
        if !self.is_default {
            check_names(fields, values)?;
        }
        for field in fields {
            let result = match values.get(&field.name) {
                Some(value) => self.value(field.type_, value, depth),
                None => self.absent(field, depth),
            };
            result.map_err(|error| error.in_field(&field.name))?;
        }
        Ok(())
    }

    fn absent(&mut self, field: &Field, depth: usize) -> Result<()> {
        let Some(default) = &field.default else {
            let null = Json {
                offset: 0,
                content: Content::Null,
            };
            return self
                .value(field.type_, &null, depth)
                .map_err(|_| Error::data("it is missing, and has no default"));
        };
        let before = (self.bytes_as, self.is_default);
        (self.bytes_as, self.is_default) = (BytesAs::Latin1, true);
        let result = self.value(field.type_, default, depth);
        (self.bytes_as, self.is_default) = before;
        result
    }

    fn union(&mut self, id: NodeId, branches: &[NodeId], json: &Json, depth: usize) -> Result<()> {
        let tree = self.tree;
        let start = self.out.len();

        // Text stands for a time only where no other branch can be meant.
        let is_ambiguous = json.as_str().is_some() && tree.only_value(branches).is_none();
        let may_fit =
            |branch: NodeId| !(is_ambiguous && matches!(tree[branch].kind, Kind::Int | Kind::Long));
        let plain = branches
            .iter()
            .enumerate()
            .filter(|(_, it)| may_fit(**it))
            .map(|(index, _)| (index, json));
        let wrapper = json
            .as_object()
            .filter(|members| members.len() == 1 && !self.is_default);
        let named = wrapper
            .and_then(|members| members.iter().next())
            .and_then(|(name, value)| {
                let find = |name_of: fn(&Node) -> &str| {
                    branches.iter().position(|it| name_of(&tree[*it]) == name)
                };
                Some((
                    find(Node::full_name).or_else(|| find(Node::short_name))?,
                    value,
                ))
            });

        // A map or a record may look like the form with a name. The form that records are printed
        // in goes first.
        let only = tree.only_value(branches);
        let (first, last) = if only.is_some() {
            (None, named)
        } else {
            (named, None)
        };
        let mut cause = None;

        for (index, value) in first.into_iter().chain(plain).chain(last) {
            count(self.out, index);
            let Err(error) = self.value(branches[index], value, depth) else {
                return Ok(());
            };
            self.out.truncate(start);
            let is_meant = named.map_or(only == Some(branches[index]), |(_, inner)| {
                std::ptr::eq(inner, value)
            });
            if self.steps == 0 {
                return Err(error);
            } else if is_meant {
                cause = Some(error);
            }
        }
        Err(cause.unwrap_or_else(|| self.mismatch(id, json)))
    }

    fn scalar(&mut self, node: &Node, json: &Json) -> Option<()> {
        let special = || {
            json.as_str()
                .filter(|text| matches!(*text, "NaN" | "Infinity" | "-Infinity"))
        };
        match &node.kind {
            Kind::Null => json.is_null().then_some(())?,
            Kind::Boolean => self.out.push(json.as_bool()?.into()),
            Kind::Int | Kind::Long if json.as_str().is_some() && !self.is_default => {
                long(self.out, TimeType::of(node)?.parse(json.as_str()?)?);
            }
            Kind::Int => long(self.out, json.as_number::<i32>()?.into()),
            Kind::Long => long(self.out, json.as_number()?),
            Kind::Float => {
                let number = json.as_number::<f32>().filter(|it| it.is_finite());
                self.out
                    .extend(number.or_else(|| special()?.parse().ok())?.to_le_bytes());
            }
            Kind::Double => {
                let number = json.as_number::<f64>().filter(|it| it.is_finite());
                self.out
                    .extend(number.or_else(|| special()?.parse().ok())?.to_le_bytes());
            }
            Kind::String => prefixed(self.out, json.as_str()?.as_bytes()),
            Kind::Enum { symbols, .. } => {
                count(
                    self.out,
                    symbols
                        .iter()
                        .position(|symbol| Some(&**symbol) == json.as_str())?,
                );
            }
            Kind::Bytes => {
                let bytes = self.bytes(node, json)?;
                prefixed(self.out, &bytes);
            }
            Kind::Fixed(size) => {
                let bytes = self.bytes(node, json)?;
                let padding = size.checked_sub(bytes.len())?;
                if padding > 0 && (json.as_str().is_some() || padding > MAX_STEPS) {
                    return None;
                }
                let sign = if bytes.first().is_some_and(|first| *first >= 0x80) {
                    0xff
                } else {
                    0
                };
                self.out
                    .extend(std::iter::repeat_n(sign, padding).chain(bytes));
            }
            _ => return None,
        }
        Some(())
    }

    fn bytes(&self, node: &Node, json: &Json) -> Option<Vec<u8>> {
        match (json.as_str(), self.bytes_as) {
            (Some(text), BytesAs::Latin1) => text.chars().map(|it| u8::try_from(it).ok()).collect(),
            (Some(text), BytesAs::Base64) => BASE64.decode(text).ok(),
            (None, _) => {
                let (precision, scale) = node
                    .decimal()
                    .filter(|(_, scale)| *scale <= MAX_DECIMAL_DIGITS)?;
                let decimal = json.as_number::<Decimal>()?;
                let is_small =
                    (-MAX_DECIMAL_DIGITS..=MAX_DECIMAL_DIGITS).contains(&decimal.scale());
                let decimal = is_small.then(|| decimal.with_scale(scale))??;
                (decimal.precision() <= usize::try_from(precision).ok()?)
                    .then(|| decimal.to_signed_bytes())
            }
        }
    }

    fn mismatch(&self, id: NodeId, json: &Json) -> Error {
        let expected = match (self.tree[id].decimal(), &self.tree[id].kind) {
            (Some((precision, scale)), _) => format!("decimal({precision}, {scale})"),
            (_, Kind::Enum { symbols, .. }) => {
                format!(
                    "{} ({})",
                    self.tree.describe(id),
                    symbols[..symbols.len().min(20)].join(", ")
                )
            }
            _ => self.tree.describe(id),
        };

        let found = match json.content {
            Content::Array(_) => "an array".to_owned(),
            Content::Object(_) => "an object".to_owned(),
            _ => json.to_string(),
        };
        Error::data(format!("{found} is not a value of the type {expected}"))
    }
}

/// Refuses a member that the record has no field for, since it would be lost.
fn check_names(fields: &[Field], values: &Members) -> Result<()> {
    if fields
        .iter()
        .filter(|field| values.get(&field.name).is_some())
        .count()
        == values.len()
    {
        return Ok(());
    }
    let unknown = values
        .iter()
        .find(|(name, _)| fields.iter().all(|field| *field.name != **name));
    Err(Error::data(format!(
        "the schema has no field `{}`",
        unknown.map_or("", |(name, _)| name)
    )))
}
