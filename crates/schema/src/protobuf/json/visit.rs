//! Walks the usual nested messages without an allocation, to check them or to build a document.
//!
//! Invariant: a walk visits what `print` would write, or else it gives up. It leaves to `print` all
//! errors, maps, `oneof`s, well-known types, unknown fields, and fields that are out of order.
use super::{
    print::{last_or_default, scalar},
    well_known,
};
use crate::{
    RawField,
    protobuf::{
        tree::{Field, File, Type},
        wire::{Encoded, Input},
    },
};
use std::iter;

const MAX_DEPTH: usize = 16;
/// Two bytes can stand for a message with a thousand fields. So a walk estimates the length of its
/// JSON, and gives up far below the limit of `print`.
const MAX_BYTES: usize = 1 << 20;
/// What a value counts in that estimate, beside its name.
const VALUE_BYTES: usize = 32;

/// Takes the parts of a nested value in the order of its JSON. `None` ends the walk.
pub trait Visitor {
    /// What it remembers of an array or a message that has begun.
    type Open;

    /// Names the next value, which is a field of a message.
    fn key(&mut self, name: &str);

    /// Takes a value that has no parts.
    fn scalar(&mut self, value: RawField<'_>) -> Option<()>;

    /// Begins an array or a message.
    fn open(&mut self) -> Self::Open;

    /// Ends an array.
    fn close_array(&mut self, open: Self::Open);

    /// Ends a message.
    fn close_message(&mut self, open: Self::Open);
}

/// The visitor of a walk that only checks.
pub(super) struct Ignoring;

impl Visitor for Ignoring {
    type Open = ();

    fn key(&mut self, _: &str) {}

    fn scalar(&mut self, _: RawField<'_>) -> Option<()> {
        Some(())
    }

    fn open(&mut self) {}

    fn close_array(&mut self, (): ()) {}

    fn close_message(&mut self, (): ()) {}
}

/// See [`MessageType::visit_field`](crate::protobuf::MessageType::visit_field).
pub(in crate::protobuf) fn visit_field(
    file: &File,
    field: &Field,
    bytes: &[u8],
    visitor: &mut impl Visitor,
) -> Option<()> {
    let mut input = Input(bytes);
    let own = iter::from_fn(|| input.next_field())
        .filter_map(|(number, value)| (number == field.number).then_some(value));
    Walk::new(file, visitor).field(field, own)
}

pub(super) struct Walk<'a, V> {
    file: &'a File,
    visitor: &'a mut V,
    depth: usize,
    bytes_left: usize,
}

impl<'a, V: Visitor> Walk<'a, V> {
    pub(super) fn new(file: &'a File, visitor: &'a mut V) -> Self {
        Self {
            file,
            visitor,
            depth: 0,
            bytes_left: MAX_BYTES,
        }
    }

    /// Visits a field, given all its values.
    pub(super) fn field<'b>(
        &mut self,
        field: &Field,
        mut own: impl Iterator<Item = Encoded<'b>>,
    ) -> Option<()> {
        let kind = field.type_;
        if !field.is_repeated {
            let value = own.next().unwrap_or_else(|| last_or_default(kind, &[]));
            // Several values would have to be merged.
            return own.next().is_none().then(|| self.value(kind, value))?;
        }
        if self.file.map_entry(field).is_some() {
            return None;
        }

        let open = self.visitor.open();
        for value in own {
            match (value, kind.wire()) {
                (Encoded::Bytes(packed), wire) if wire != 2 => {
                    let mut packed = Input(packed);
                    while !packed.0.is_empty() {
                        self.value(kind, packed.value(wire).ok()?)?;
                    }
                }
                _ => self.value(kind, value)?,
            }
        }
        self.visitor.close_array(open);
        Some(())
    }

    fn value(&mut self, kind: Type, value: Encoded<'_>) -> Option<()> {
        self.spend(VALUE_BYTES)?;
        if let (Type::Message(index), Encoded::Bytes(bytes)) = (kind, value) {
            self.depth += 1;
            let walked = self.message(index, bytes);
            self.depth -= 1;
            return walked;
        }

        let raw = scalar(self.file, kind, value).ok()??;
        if let (Type::Enum(_), RawField::String(symbol)) = (kind, raw) {
            self.spend(symbol.len())?;
        }
        self.visitor.scalar(raw)
    }

    fn message(&mut self, index: usize, bytes: &[u8]) -> Option<()> {
        let message = &self.file.messages[index];
        let has_oneofs = !message.syntax.oneofs.is_empty();
        if self.depth > MAX_DEPTH || has_oneofs || well_known(message).is_some() {
            return None;
        }

        let mut input = Input(bytes);
        let open = self.visitor.open();
        for field in message.by_number.iter().map(|it| &message.fields[*it]) {
            self.spend(1 + field.json_name.len())?;
            let mut own = iter::from_fn(|| input.next_value_of(field.number)).peekable();
            if own.peek().is_some() || !field.has_presence {
                self.visitor.key(&field.json_name);
                self.field(field, own)?;
            }
        }
        self.visitor.close_message(open);

        input.0.is_empty().then_some(())
    }

    fn spend(&mut self, bytes: usize) -> Option<()> {
        self.bytes_left = self.bytes_left.checked_sub(bytes)?;
        Some(())
    }
}
