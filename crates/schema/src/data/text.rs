//! Strings and bytes of 16 bytes each, which can share the buffer that they were read from.

use super::Value;
use bytes::Bytes;
use std::{
    borrow::{Borrow, Cow},
    cell::OnceCell,
    cmp::Ordering,
    fmt,
    hash::{Hash, Hasher},
    ops::{Deref, Range},
    sync::Arc,
};

/// Longest content that needs no buffer.
const INLINE: usize = 7;

/// Bytes of a record, or of their own. A clone costs a reference count.
#[derive(Clone)]
pub struct Blob(Slice);

#[derive(Clone)]
enum Slice {
    Shared {
        buffer: Arc<Bytes>,
        start: u32,
        len: u32,
    },
    /// The last byte is the length.
    Inline([u8; INLINE + 1]),
}

impl Blob {
    /// The bytes of `range` in `buffer`, without a copy where that pays.
    ///
    /// Panics if the range is not inside the buffer.
    pub fn shared(buffer: &Arc<Bytes>, range: Range<usize>) -> Self {
        let part = &buffer[range.clone()];
        if part.len() <= INLINE {
            return Self::inline(part);
        }
        match (u32::try_from(range.start), u32::try_from(part.len())) {
            (Ok(start), Ok(len)) => Self(Slice::Shared {
                buffer: Arc::clone(buffer),
                start,
                len,
            }),
            _ => Self::from(buffer.slice(range)),
        }
    }

    /// Builds the bytes in a register. The processor stalls when it moves a value that was just
    /// written in smaller parts.
    #[inline]
    fn inline(content: &[u8]) -> Self {
        let length = content.len();
        assert!(length <= INLINE, "the caller looked at the length");
        let word = match (content.first_chunk(), content.last_chunk()) {
            (Some(first), Some(last)) => {
                u64::from(u32::from_le_bytes(*first))
                    | (u64::from(u32::from_le_bytes(*last)) << (8 * (length - 4)))
            }
            _ => content
                .iter()
                .rfold(0, |word, byte| (word << 8) | u64::from(*byte)),
        };
        Self(Slice::Inline(
            (word | ((length as u64) << (8 * INLINE))).to_le_bytes(),
        ))
    }

    /// Returns the bytes.
    #[inline]
    pub fn as_slice(&self) -> &[u8] {
        match &self.0 {
            Slice::Shared { buffer, start, len } => &buffer[*start as usize..][..*len as usize],
            Slice::Inline(bytes) => &bytes[..usize::from(bytes[INLINE])],
        }
    }

    /// The content as [`Bytes`], which shares the buffer too.
    pub fn to_bytes(&self) -> Bytes {
        match &self.0 {
            Slice::Shared { buffer, start, len } => {
                buffer.slice(*start as usize..*start as usize + *len as usize)
            }
            Slice::Inline(_) => Bytes::copy_from_slice(self),
        }
    }

    /// The same bytes in a buffer of their own, for what outlives the batch that it came in.
    pub fn detached(&self) -> Self {
        self.as_slice().into()
    }
}

impl From<Bytes> for Blob {
    /// Panics above 4 GiB. No record of Kafka is that long.
    fn from(bytes: Bytes) -> Self {
        if bytes.len() <= INLINE {
            return Self::inline(&bytes);
        }
        let len = u32::try_from(bytes.len()).expect("a value is shorter than 4 GiB");
        Self(Slice::Shared {
            buffer: Arc::new(bytes),
            start: 0,
            len,
        })
    }
}

impl From<Vec<u8>> for Blob {
    fn from(bytes: Vec<u8>) -> Self {
        Bytes::from(bytes).into()
    }
}

impl From<&[u8]> for Blob {
    fn from(bytes: &[u8]) -> Self {
        if bytes.len() <= INLINE {
            Self::inline(bytes)
        } else {
            Bytes::copy_from_slice(bytes).into()
        }
    }
}

impl<const N: usize> From<&[u8; N]> for Blob {
    fn from(bytes: &[u8; N]) -> Self {
        bytes.as_slice().into()
    }
}

impl Default for Blob {
    fn default() -> Self {
        Self::inline(&[])
    }
}

impl Deref for Blob {
    type Target = [u8];
    fn deref(&self) -> &[u8] {
        self.as_slice()
    }
}

impl AsRef<[u8]> for Blob {
    fn as_ref(&self) -> &[u8] {
        self
    }
}

impl PartialEq for Blob {
    fn eq(&self, other: &Self) -> bool {
        self.as_slice() == other.as_slice()
    }
}

impl Eq for Blob {}

impl PartialOrd for Blob {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Blob {
    fn cmp(&self, other: &Self) -> Ordering {
        self.as_slice().cmp(other)
    }
}

impl Hash for Blob {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.as_slice().hash(state);
    }
}

impl fmt::Debug for Blob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "b\"{}\"", self.escape_ascii())
    }
}

/// The bytes of a record, which its strings share. Borrowed bytes are copied when the first long
/// string needs them.
pub(crate) struct RecordBuffer<'a> {
    pub(crate) bytes: &'a [u8],
    shared: OnceCell<Arc<Bytes>>,
}

impl<'a> RecordBuffer<'a> {
    pub(crate) fn borrowed(bytes: &'a [u8]) -> Self {
        Self {
            bytes,
            shared: OnceCell::new(),
        }
    }

    pub(crate) fn shared(buffer: &'a Arc<Bytes>) -> Self {
        Self {
            bytes: buffer,
            shared: Arc::clone(buffer).into(),
        }
    }

    pub(crate) fn blob(&self, range: Range<usize>) -> Blob {
        if range.len() <= INLINE {
            return Blob::inline(&self.bytes[range]);
        }
        Blob::shared(
            self.shared
                .get_or_init(|| Arc::new(Bytes::copy_from_slice(self.bytes))),
            range,
        )
    }

    /// Returns `None` if the range is not UTF-8. A text that is not `wanted` is only checked, and
    /// returned empty.
    #[inline]
    pub(crate) fn text(&self, range: Range<usize>, wanted: bool) -> Option<Text> {
        let bytes = &self.bytes[range.clone()];
        let is_text = bytes.is_ascii() || std::str::from_utf8(bytes).is_ok();
        is_text.then(|| {
            if wanted {
                Text(self.blob(range))
            } else {
                Text::default()
            }
        })
    }
}

/// A string of a record, or of its own. A clone costs a reference count.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Text(Blob);

impl Text {
    /// The text of `range` in `buffer`, without a copy where that pays; `None` if it is not UTF-8.
    ///
    /// Panics if the range is not inside the buffer.
    pub fn shared(buffer: &Arc<Bytes>, range: Range<usize>) -> Option<Self> {
        std::str::from_utf8(&buffer[range.clone()]).ok()?;
        Some(Self(Blob::shared(buffer, range)))
    }

    /// Returns the text without a copy or a second check if it borrows from `buffer`, and in a
    /// buffer of its own otherwise.
    #[inline]
    pub fn borrowed_from(buffer: &Arc<Bytes>, text: Cow<'_, str>) -> Self {
        let start = text.as_ptr().addr().wrapping_sub(buffer.as_ptr().addr());
        match start.checked_add(text.len()) {
            Some(end) if end <= buffer.len() => Self(Blob::shared(buffer, start..end)),
            _ => text.into(),
        }
    }

    /// Checked again on every call: most texts are short, and the alternative is `unsafe`.
    pub fn as_str(&self) -> &str {
        std::str::from_utf8(self.0.as_slice()).expect("every constructor takes UTF-8 only")
    }

    /// The UTF-8 bytes, without a check.
    #[inline]
    pub fn as_utf8(&self) -> &[u8] {
        self.0.as_slice()
    }

    /// The UTF-8 bytes as a value. They share the buffer.
    pub fn into_blob(self) -> Blob {
        self.0
    }

    /// The same text in a buffer of its own, for what outlives the batch that it came in.
    pub fn detached(&self) -> Self {
        Self(self.0.detached())
    }
}

impl Value {
    /// Makes this value a string. Returns `false`, and changes nothing, if the bytes are not UTF-8.
    #[inline]
    #[must_use]
    pub fn set_text(&mut self, bytes: &[u8]) -> bool {
        let is_text = bytes.is_ascii() || std::str::from_utf8(bytes).is_ok();
        if is_text {
            self.set_checked_text(bytes);
        }
        is_text
    }

    /// The same for bytes that are known to be UTF-8.
    pub(crate) fn set_checked_text(&mut self, bytes: &[u8]) {
        if bytes.len() <= INLINE {
            self.set_with(|| Self::String(Text(Blob::inline(bytes))));
        } else {
            self.set_with(|| Self::String(Text(bytes.into())));
        }
    }
}

impl From<&str> for Text {
    fn from(text: &str) -> Self {
        Self(text.as_bytes().into())
    }
}

impl From<String> for Text {
    fn from(text: String) -> Self {
        Self(text.into_bytes().into())
    }
}

impl From<&String> for Text {
    fn from(text: &String) -> Self {
        text.as_str().into()
    }
}

impl From<Cow<'_, str>> for Text {
    fn from(text: Cow<'_, str>) -> Self {
        match text {
            Cow::Borrowed(text) => text.into(),
            Cow::Owned(text) => text.into(),
        }
    }
}

impl Deref for Text {
    type Target = str;
    fn deref(&self) -> &str {
        self.as_str()
    }
}

impl AsRef<str> for Text {
    fn as_ref(&self) -> &str {
        self
    }
}

impl Borrow<str> for Text {
    fn borrow(&self) -> &str {
        self
    }
}

impl Hash for Text {
    /// Equal to the hash of `str`, so that a map with texts as keys can be asked with a `&str`.
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.as_str().hash(state);
    }
}

impl PartialEq<str> for Text {
    fn eq(&self, other: &str) -> bool {
        self.as_utf8() == other.as_bytes()
    }
}

impl PartialEq<&str> for Text {
    fn eq(&self, other: &&str) -> bool {
        self.as_utf8() == other.as_bytes()
    }
}

impl fmt::Debug for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self)
    }
}
