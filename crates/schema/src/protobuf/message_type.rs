//! Describes the messages of a file, for readers that take a record apart by its fields.
use super::{
    json::{self, Visitor},
    tree::{Field, File, Type},
    wire,
};
use crate::{Error, RawField};

/// A message of a [`File`].
#[derive(Clone, Copy, Debug)]
pub struct MessageType<'a> {
    file: &'a File,
    index: usize,
}

/// A field of a message. Each member of a `oneof` is one.
#[derive(Clone, Copy, Debug)]
pub struct FieldType<'a> {
    file: &'a File,
    field: &'a Field,
}

impl File {
    /// Splits what follows the id of a schema into the type of the message and its bytes.
    pub fn split_message<'p>(
        &self,
        payload: &'p [u8],
    ) -> Result<(MessageType<'_>, &'p [u8]), Error> {
        let (indexes, bytes) = wire::read_indexes(payload)?;
        let index = self.message_at(&indexes).ok_or_else(|| {
            Error::data(format!(
                "the schema has no message at the indexes {indexes:?}"
            ))
        })?;
        Ok((self.message_type(index), bytes))
    }

    /// Returns the message that has this [`MessageType::id`].
    pub fn message_type(&self, id: usize) -> MessageType<'_> {
        MessageType {
            file: self,
            index: id,
        }
    }
}

impl<'a> MessageType<'a> {
    /// Returns its number among the messages of its file.
    pub fn id(self) -> usize {
        self.index
    }

    /// Returns its name with its package.
    pub fn full_name(self) -> &'a str {
        self.file.messages[self.index].full_name()
    }

    /// Whether JSON has it as an object of its fields, unlike `google.protobuf.Timestamp`.
    pub fn is_object(self) -> bool {
        json::is_object(&self.file.messages[self.index])
    }

    /// Returns its fields in the order of their numbers.
    pub fn fields(self) -> impl ExactSizeIterator<Item = FieldType<'a>> {
        let file = self.file;
        let message = &file.messages[self.index];
        message.by_number.iter().map(move |index| FieldType {
            file,
            field: &message.fields[*index],
        })
    }

    /// Checks a message, and fills `row` in the order of [`Self::fields`]. An absent field with
    /// presence is left as it is. Unusual nested values are appended to `json` in the standard
    /// mapping.
    ///
    /// Returns the numbers of the fields that this type lacks.
    ///
    /// # Panics
    /// If `row` is shorter than the list of fields.
    pub fn scan(
        self,
        bytes: &'a [u8],
        row: &mut [RawField<'a>],
        json: &mut String,
    ) -> Result<Vec<u32>, Error> {
        json::scan(self.file, self.index, bytes, row, json)
    }

    /// Gives the parts of a [`RawField::Nested`] to a visitor. `position` is that in
    /// [`Self::fields`], and `bytes` are the whole message. Returns `None` if the visitor does.
    ///
    /// # Panics
    /// If there is no such field.
    pub fn visit_field(
        self,
        position: usize,
        bytes: &[u8],
        visitor: &mut impl Visitor,
    ) -> Option<()> {
        json::visit_field(self.file, self.field_at(position), bytes, visitor)
    }

    /// Like [`Self::visit_field`], but appends the value in the standard JSON mapping.
    pub fn field_to_json(
        self,
        position: usize,
        bytes: &[u8],
        out: &mut String,
    ) -> Result<(), Error> {
        json::print_field(self.file, self.field_at(position), bytes, out)
    }

    fn field_at(self, position: usize) -> &'a Field {
        let message = &self.file.messages[self.index];
        &message.fields[message.by_number[position]]
    }

    /// Appends a message in the standard JSON mapping.
    pub fn to_json(self, bytes: &[u8], out: &mut String) -> Result<(), Error> {
        json::print(self.file, self.index, bytes, out)
    }
}

impl<'a> FieldType<'a> {
    /// Returns the name that the file declares.
    pub fn name(self) -> &'a str {
        self.field.name()
    }

    /// Returns its name in the standard JSON mapping.
    pub fn json_name(self) -> &'a str {
        &self.field.json_name
    }

    /// Returns its number.
    pub fn number(self) -> u32 {
        self.field.number
    }

    /// Whether it is a list or a map.
    pub fn is_repeated(self) -> bool {
        self.field.is_repeated
    }

    /// Whether an absent value differs from the default of its type.
    pub fn has_presence(self) -> bool {
        self.field.has_presence
    }

    /// Returns the type of its value, or of its elements, if that is a message.
    pub fn message(self) -> Option<MessageType<'a>> {
        let entry = self.file.map_entry(self.field);
        match entry.map_or(self.field, |(_, value)| value).type_ {
            Type::Message(index) => Some(self.file.message_type(index)),
            Type::Scalar(_) | Type::Enum(_) => None,
        }
    }
}
