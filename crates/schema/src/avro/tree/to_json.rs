//! From the bytes of a record to JSON.

use super::{BytesAs, Kind, MAX_VALUE_DEPTH, Node, NodeId, Tree, times::TimeType};
use crate::{
    Error,
    avro::binary::{Input, with_length},
    data::Decimal,
    json::{Dialect, Writer},
};

type Result<T> = std::result::Result<T, Error>;

/// Printing a decimal takes time in proportion to the square of its length.
const MAX_DECIMAL_BYTES: usize = 1_000;
/// Names are printed for each value, so they count as one more value for each of this many bytes.
const NAME_BYTES_PER_VALUE: usize = 16;

impl Tree {
    /// Unlike a converter, this refuses bytes after the value: they show that the record has
    /// another schema.
    pub(crate) fn to_json(&self, payload: &[u8], out: &mut String) -> Result<()> {
        self.print_record(payload, false, out)
    }

    /// Like [`Self::to_json`], with dates and times as text.
    pub(crate) fn to_json_with_dates(&self, payload: &[u8], out: &mut String) -> Result<()> {
        self.print_record(payload, true, out)
    }

    fn print_record(&self, payload: &[u8], shows_dates: bool, out: &mut String) -> Result<()> {
        let bare = self.is_bare_bytes().then(|| with_length(payload));
        let mut input = Input::new(bare.as_deref().unwrap_or(payload), 0);
        let out = Writer::new(out, &Dialect::STANDARD);
        Printer {
            tree: self,
            input: &mut input,
            bytes_as: BytesAs::Latin1,
            shows_dates,
            out,
        }
        .value(self.root, 0)?;

        match input.left() {
            0 => Ok(()),
            left => Err(Error::data(format!(
                "the record has {left} more bytes than its schema describes"
            ))),
        }
    }

    pub(in crate::avro) fn value_to_json(
        &self,
        id: NodeId,
        input: &mut Input<'_>,
        bytes_as: BytesAs,
        out: &mut String,
    ) -> Result<()> {
        let out = Writer::new(out, &Dialect::STANDARD);
        Printer {
            tree: self,
            input,
            bytes_as,
            shows_dates: false,
            out,
        }
        .value(id, 0)
    }
}

struct Printer<'a, 'i> {
    tree: &'a Tree,
    input: &'a mut Input<'i>,
    bytes_as: BytesAs,
    shows_dates: bool,
    out: Writer<'a, String>,
}

impl Printer<'_, '_> {
    fn value(&mut self, id: NodeId, depth: usize) -> Result<()> {
        self.input.count(1)?;
        let tree = self.tree;
        match &tree[id].kind {
            _ if depth == MAX_VALUE_DEPTH => Err(too_deep()),
            Kind::Array(items) => self.items(*items, false, depth + 1),
            Kind::Map(values) => self.items(*values, true, depth + 1),
            Kind::Union(branches) => self.union(branches, depth + 1),
            Kind::Record { fields, .. } => {
                self.out.raw("{");
                for (index, field) in fields.iter().enumerate() {
                    self.out.raw(if index > 0 { "," } else { "" });
                    self.key(&field.name)?;
                    self.value(field.type_, depth + 1)?;
                }
                self.out.raw("}");
                Ok(())
            }
            _ => self.scalar(&tree[id]),
        }
    }

    fn key(&mut self, name: &str) -> Result<()> {
        self.out.key(name);
        self.input.count(name.len() / NAME_BYTES_PER_VALUE)
    }

    fn items(&mut self, id: NodeId, has_keys: bool, depth: usize) -> Result<()> {
        self.out.raw(if has_keys { "{" } else { "[" });
        let mut left = 0;
        let mut separator = "";
        while self.input.has_item(&mut left)? {
            self.out.raw(std::mem::replace(&mut separator, ","));
            if has_keys {
                self.out.key(self.input.text()?);
            }
            self.value(id, depth)?;
        }
        self.out.raw(if has_keys { "}" } else { "]" });
        Ok(())
    }

    fn union(&mut self, branches: &[NodeId], depth: usize) -> Result<()> {
        let tree = self.tree;
        let branch = branches[self.input.index(branches.len())?];
        if matches!(tree[branch].kind, Kind::Null) || tree.only_value(branches).is_some() {
            return self.value(branch, depth);
        }
        self.out.raw("{");
        self.key(tree[branch].full_name())?;
        self.value(branch, depth)?;
        self.out.raw("}");
        Ok(())
    }

    fn scalar(&mut self, node: &Node) -> Result<()> {
        match &node.kind {
            Kind::Boolean => self.out.scalar(&self.input.boolean()?.into()),
            Kind::Int if self.shows_dates => {
                self.input.int().map(|it| self.time(node, it.into()))?;
            }
            Kind::Long if self.shows_dates => self.input.long().map(|it| self.time(node, it))?,
            Kind::Int => self.out.scalar(&self.input.int()?.into()),
            Kind::Long => self.out.scalar(&self.input.long()?.into()),
            Kind::Float => self
                .out
                .scalar(&f32::from_le_bytes(self.input.array()?).into()),
            Kind::Double => self
                .out
                .scalar(&f64::from_le_bytes(self.input.array()?).into()),
            Kind::String => self.out.string(self.input.text()?),
            Kind::Enum { symbols, .. } => {
                let symbol = &symbols[self.input.index(symbols.len())?];
                self.input.count(symbol.len() / NAME_BYTES_PER_VALUE)?;
                self.out.string(symbol);
            }
            Kind::Bytes => self
                .input
                .prefixed()
                .and_then(|bytes| self.bytes(node, bytes))?,
            Kind::Fixed(size) => self
                .input
                .take(*size)
                .and_then(|bytes| self.bytes(node, bytes))?,
            _ => self.out.raw("null"),
        }
        Ok(())
    }

    fn time(&mut self, node: &Node, number: i64) {
        match TimeType::of(node).and_then(|it| it.print(number)) {
            Some(text) => self.out.string(&text),
            None => self.out.scalar(&number.into()),
        }
    }

    fn bytes(&mut self, node: &Node, bytes: &[u8]) -> Result<()> {
        match (node.decimal(), self.bytes_as) {
            (Some(_), _) if bytes.len() > MAX_DECIMAL_BYTES => {
                return Err(Error::data(format!(
                    "a decimal has more than {MAX_DECIMAL_BYTES} bytes"
                )));
            }
            (Some((_, scale)), _) => self
                .out
                .scalar(&Decimal::from_signed_bytes(bytes, scale).into()),
            (None, BytesAs::Base64) => self.out.base64(bytes),
            (None, BytesAs::Latin1) => {
                self.out
                    .string(&bytes.iter().copied().map(char::from).collect::<String>());
            }
        }
        Ok(())
    }
}

pub(super) fn too_deep() -> Error {
    Error::data(format!("the value has more than {MAX_VALUE_DEPTH} levels"))
}
