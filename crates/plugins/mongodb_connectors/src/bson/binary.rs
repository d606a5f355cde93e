//! The binary form, as bsonspec.org defines it.

use super::{Bson, Document, MAX_DEPTH, check_depth};
use connect_api::{Error, Result};
use schema::data::Text;

/// The subtype that repeats the length before the bytes.
const OLD_BINARY: u8 = 2;

impl Document {
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self> {
        Reader {
            rest: bytes,
            mode: Mode::Exact,
        }
        .whole()
    }

    /// Replaces invalid UTF-8 by U+FFFD, as Java's driver does. MongoDB stores such texts.
    pub(crate) fn decode_lossy(bytes: &[u8]) -> Result<Self> {
        Reader {
            rest: bytes,
            mode: Mode::Lossy,
        }
        .whole()
    }

    /// Leaves the documents of a cursor's batch as [`Bson::Binary`], so that only one of them at a
    /// time is a tree in memory.
    pub(crate) fn decode_response(bytes: &[u8]) -> Result<Self> {
        Reader {
            rest: bytes,
            mode: Mode::Response,
        }
        .whole()
    }

    pub(crate) fn encode(&self) -> Result<Vec<u8>> {
        let mut out = Vec::with_capacity(256);
        write_document(&mut out, self, 0)?;
        Ok(out)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Exact,
    Lossy,
    /// Also lossy, because an error's message can end within a character.
    Response,
}

struct Reader<'a> {
    rest: &'a [u8],
    mode: Mode,
}

impl<'a> Reader<'a> {
    fn whole(mut self) -> Result<Document> {
        let length = self.rest.len();
        let document = self.document(0).filter(|_| self.rest.is_empty());
        document.ok_or_else(|| {
            Error::new(format!(
                "these {length} bytes are not a BSON document with texts in UTF-8"
            ))
        })
    }

    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let (head, rest) = self.rest.split_at_checked(count)?;
        self.rest = rest;
        Some(head)
    }

    fn fixed<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.try_into().ok()
    }

    fn length(&mut self) -> Option<usize> {
        i32::from_le_bytes(self.fixed()?).try_into().ok()
    }

    /// Takes a part that begins with its whole length.
    fn framed(&mut self) -> Option<&'a [u8]> {
        self.take(
            i32::from_le_bytes(*self.rest.first_chunk()?)
                .try_into()
                .ok()?,
        )
    }

    fn terminated(&mut self, length: usize) -> Option<Text> {
        let bytes = self.take(length)?.strip_suffix(b"\0")?;
        match std::str::from_utf8(bytes) {
            Ok(text) => Some(text.into()),
            Err(_) => (self.mode != Mode::Exact)
                .then(|| String::from_utf8_lossy(bytes).into_owned().into()),
        }
    }

    fn name(&mut self) -> Option<Text> {
        self.terminated(self.rest.iter().position(|byte| *byte == 0)? + 1)
    }

    fn string(&mut self) -> Option<Text> {
        let length = self.length()?;
        self.terminated(length)
    }

    fn elements(&mut self, depth: usize) -> Option<Self> {
        let rest = self.framed()?.get(4..)?.strip_suffix(b"\0")?;
        (depth <= MAX_DEPTH).then_some(Self {
            rest,
            mode: self.mode,
        })
    }

    fn document(&mut self, depth: usize) -> Option<Document> {
        let mut elements = self.elements(depth)?;
        let mut fields = Vec::new();
        while let Some([tag]) = elements.fixed::<1>() {
            let name = elements.name()?;
            let is_batch = self.mode == Mode::Response
                && depth == 1
                && matches!(name.as_str(), "firstBatch" | "nextBatch");
            let value = if is_batch {
                elements.array(depth, true)
            } else {
                elements.value(tag, depth + 1)
            };
            fields.push((name, value?));
        }
        Some(Document(fields))
    }

    fn array(&mut self, depth: usize, is_batch: bool) -> Option<Bson> {
        let mut elements = self.elements(depth)?;
        let mut items = Vec::new();
        while let Some([tag]) = elements.fixed::<1>() {
            elements.name()?;
            items.push(if is_batch {
                Bson::Binary(0, elements.framed()?.into())
            } else {
                elements.value(tag, depth + 1)?
            });
        }
        Some(Bson::Array(items))
    }

    fn value(&mut self, tag: u8, depth: usize) -> Option<Bson> {
        Some(match tag {
            1 => Bson::Double(f64::from_le_bytes(self.fixed()?)),
            2 => Bson::String(self.string()?),
            3 => Bson::Document(self.document(depth)?),
            4 => self.array(depth, false)?,
            5 => {
                let length = self.length()?;
                let [subtype] = self.fixed::<1>()?;
                let start = if subtype == OLD_BINARY { 4 } else { 0 };
                Bson::Binary(subtype, self.take(length)?.get(start..)?.into())
            }
            6 => Bson::Undefined,
            7 => Bson::ObjectId(self.fixed()?),
            8 => Bson::Boolean(self.take(1)?[0] != 0),
            9 => Bson::Date(i64::from_le_bytes(self.fixed()?)),
            10 => Bson::Null,
            11 => Bson::Regex(Box::new([self.name()?, self.name()?])),
            12 => Bson::DbPointer(Box::new((self.string()?, self.fixed()?))),
            13 => Bson::Code(self.string()?),
            14 => Bson::Symbol(self.string()?),
            15 => {
                self.length()?;
                Bson::CodeWithScope(Box::new((self.string()?, self.document(depth)?)))
            }
            16 => Bson::Int32(i32::from_le_bytes(self.fixed()?)),
            17 => Bson::Timestamp(u64::from_le_bytes(self.fixed()?)),
            18 => Bson::Int64(i64::from_le_bytes(self.fixed()?)),
            19 => Bson::Decimal(self.fixed()?),
            127 => Bson::MaxKey,
            255 => Bson::MinKey,
            _ => return None,
        })
    }
}

fn length(count: usize) -> [u8; 4] {
    u32::try_from(count).unwrap_or(u32::MAX).to_le_bytes()
}

fn write_framed(out: &mut Vec<u8>, content: impl FnOnce(&mut Vec<u8>) -> Result<()>) -> Result<()> {
    let start = out.len();
    out.extend_from_slice(&[0; 4]);
    content(out)?;
    let size = length(out.len() - start);
    out[start..start + 4].copy_from_slice(&size);
    Ok(())
}

fn write_document(out: &mut Vec<u8>, document: &Document, depth: usize) -> Result<()> {
    write_framed(out, |out| {
        for (name, value) in &document.0 {
            write_element(out, name.as_utf8(), value, depth + 1)?;
        }
        out.push(0);
        Ok(())
    })
}

fn write_array(out: &mut Vec<u8>, items: &[Bson], depth: usize) -> Result<()> {
    write_framed(out, |out| {
        for (index, item) in items.iter().enumerate() {
            write_element(out, index.to_string().as_bytes(), item, depth + 1)?;
        }
        out.push(0);
        Ok(())
    })
}

fn write_name(out: &mut Vec<u8>, name: &[u8]) -> Result<()> {
    if name.contains(&0) {
        return Err(Error::new(format!(
            "BSON allows no zero byte in `{}`",
            name.escape_ascii()
        )));
    }
    out.extend_from_slice(name);
    out.push(0);
    Ok(())
}

fn write_string(out: &mut Vec<u8>, text: &Text) {
    out.extend_from_slice(&length(text.as_utf8().len() + 1));
    out.extend_from_slice(text.as_utf8());
    out.push(0);
}

fn write_element(out: &mut Vec<u8>, name: &[u8], value: &Bson, depth: usize) -> Result<()> {
    check_depth(depth)?;
    out.push(tag(value));
    write_name(out, name)?;
    match value {
        Bson::Double(number) => out.extend_from_slice(&number.to_le_bytes()),
        Bson::String(text) | Bson::Code(text) | Bson::Symbol(text) => write_string(out, text),
        Bson::Document(document) => write_document(out, document, depth)?,
        Bson::Array(items) => write_array(out, items, depth)?,
        Bson::Binary(subtype, bytes) => {
            let repeated = &length(bytes.len())[..if *subtype == OLD_BINARY { 4 } else { 0 }];
            out.extend_from_slice(&length(repeated.len() + bytes.len()));
            out.push(*subtype);
            out.extend_from_slice(repeated);
            out.extend_from_slice(bytes);
        }
        Bson::ObjectId(id) => out.extend_from_slice(id),
        Bson::Boolean(truth) => out.push(u8::from(*truth)),
        Bson::Date(number) | Bson::Int64(number) => out.extend_from_slice(&number.to_le_bytes()),
        Bson::Regex(parts) => parts
            .iter()
            .try_for_each(|part| write_name(out, part.as_utf8()))?,
        Bson::DbPointer(pointer) => {
            write_string(out, &pointer.0);
            out.extend_from_slice(&pointer.1);
        }
        Bson::CodeWithScope(code) => write_framed(out, |out| {
            write_string(out, &code.0);
            write_document(out, &code.1, depth)
        })?,
        Bson::Int32(number) => out.extend_from_slice(&number.to_le_bytes()),
        Bson::Timestamp(time) => out.extend_from_slice(&time.to_le_bytes()),
        Bson::Decimal(bits) => out.extend_from_slice(bits),
        Bson::Undefined | Bson::Null | Bson::MinKey | Bson::MaxKey => {}
    }
    Ok(())
}

fn tag(value: &Bson) -> u8 {
    match value {
        Bson::Double(_) => 1,
        Bson::String(_) => 2,
        Bson::Document(_) => 3,
        Bson::Array(_) => 4,
        Bson::Binary(..) => 5,
        Bson::Undefined => 6,
        Bson::ObjectId(_) => 7,
        Bson::Boolean(_) => 8,
        Bson::Date(_) => 9,
        Bson::Null => 10,
        Bson::Regex(_) => 11,
        Bson::DbPointer(_) => 12,
        Bson::Code(_) => 13,
        Bson::Symbol(_) => 14,
        Bson::CodeWithScope(_) => 15,
        Bson::Int32(_) => 16,
        Bson::Timestamp(_) => 17,
        Bson::Int64(_) => 18,
        Bson::Decimal(_) => 19,
        Bson::MaxKey => 127,
        Bson::MinKey => 255,
    }
}
