//! Makes documents. The parser, the functions of SQL and the decoders all use this builder.
use super::{
    Json,
    tape::{JsonKind, Node, Part, Span, Tag, Tape, key_order},
};
use schema::data::Decimal;
use std::{
    cell::Cell,
    fmt::{Debug, Write},
    mem,
    sync::Arc,
};

/// A thread keeps no larger buffers for its next document.
const MAX_SPARE_BYTES: usize = 32 << 10;

thread_local! {
    static SPARE_BUFFERS: Cell<Buffers> = Cell::default();
}

/// What the members of a container become.
#[derive(Clone, Copy, Debug)]
pub enum Container {
    /// An array. Its members have no keys.
    Array,
    /// An object. Of equal keys, the last counts.
    Object,
    /// An object whose keys also match in another spelling, as they did when its record was read.
    Struct,
}

/// Takes the values of one document in the order of its text.
#[derive(Debug)]
pub struct JsonBuilder {
    buffers: Buffers,
    /// The key of the next value.
    key: Span,
    /// Whether a later member has replaced one with the same key.
    has_dead_members: bool,
}

/// A container that has begun. [`JsonBuilder::close`] ends it.
#[must_use]
#[derive(Debug)]
pub struct OpenContainer {
    key: Span,
    first_member: usize,
}

#[derive(Debug, Default)]
struct Buffers {
    text: String,
    /// The members of the closed containers.
    nodes: Vec<Node>,
    /// The members of the open containers, from the outermost one.
    pending: Vec<Node>,
}

impl Default for JsonBuilder {
    fn default() -> Self {
        Self {
            buffers: SPARE_BUFFERS.take(),
            key: Span::default(),
            has_dead_members: false,
        }
    }
}

impl JsonBuilder {
    /// Names the next value, which must be a member of an object.
    #[inline]
    pub fn key(&mut self, key: &str) {
        self.key = self.append(key);
    }

    /// Adds JSON's null.
    #[inline]
    pub fn null(&mut self) {
        self.push(Tag::Null, Span::default());
    }

    /// Adds true or false.
    #[inline]
    pub fn boolean(&mut self, truth: bool) {
        self.push(if truth { Tag::True } else { Tag::False }, Span::default());
    }

    /// Adds a string.
    #[inline]
    pub fn string(&mut self, text: &str) {
        let content = self.append(text);
        self.push(Tag::String, content);
    }

    /// Adds a number.
    pub fn number(&mut self, number: &Decimal) {
        let text = &mut self.buffers.text;
        let start = text.len();
        number.write_plain(|part| text.push_str(part));

        let content = Span::new(start, text.len());
        self.push(Tag::Number, content);
    }

    /// Adds a float with the shortest digits that identify it, and at least one after the point.
    /// Returns `None` if Java and Rust would write it with an exponent, or if it is not finite.
    pub fn float<T: Copy + Debug + Into<f64>>(&mut self, number: T) -> Option<()> {
        let magnitude = f64::abs(number.into());
        if magnitude == 0.0 {
            // `numeric` has no negative zero.
            self.digits("0.0");
            return Some(());
        }
        if !(1e-3..1e7).contains(&magnitude) {
            return None;
        }

        let text = &mut self.buffers.text;
        let start = text.len();
        _ = write!(text, "{number:?}");

        let content = Span::new(start, text.len());
        self.push(Tag::Number, content);
        Some(())
    }

    /// Adds a number that is written as `numeric` prints it.
    #[inline]
    pub(super) fn digits(&mut self, digits: &str) {
        let content = self.append(digits);
        self.push(Tag::Number, content);
    }

    /// Adds a copy of a document.
    pub fn document(&mut self, json: &Json) {
        self.copy(json.part());
    }

    /// Begins a container, whose members are the next values.
    #[inline]
    pub fn open(&mut self) -> OpenContainer {
        OpenContainer {
            key: mem::take(&mut self.key),
            first_member: self.buffers.pending.len(),
        }
    }

    /// Ends the innermost open container.
    pub fn close(&mut self, open: OpenContainer, container: Container) {
        let tag = match container {
            Container::Array => Tag::Array,
            Container::Object => Tag::Object,
            Container::Struct => Tag::Struct,
        };
        self.close_as(open, tag);
    }

    /// Returns the document, in allocations of exactly its size.
    ///
    /// # Panics
    /// Unless exactly one value has been added outside of containers.
    pub fn finish(self) -> Json {
        let mut buffers = self.buffers;
        assert_eq!(buffers.pending.len(), 1, "a document is one value");
        buffers.nodes.append(&mut buffers.pending);

        let json = Json {
            index: buffers.nodes.len() - 1,
            tape: Arc::new(Tape {
                text: buffers.text.as_str().into(),
                nodes: buffers.nodes.as_slice().into(),
            }),
        };
        buffers.keep_for_next_document();

        // Nobody would account for the memory of the replaced members.
        if self.has_dead_members {
            let mut compact = Self::default();
            compact.document(&json);
            return compact.finish();
        }
        json
    }

    fn copy(&mut self, part: Part<'_>) {
        match part.kind() {
            JsonKind::Null | JsonKind::Boolean => self.push(part.tag(), Span::default()),
            JsonKind::String => self.string(part.text()),
            JsonKind::Number => self.digits(part.text()),
            JsonKind::Array | JsonKind::Object => {
                let open = self.open();
                for member in part.members() {
                    self.key(member.key());
                    self.copy(member);
                }
                self.close_as(open, part.tag());
            }
        }
    }

    /// Moves the members of a container to the tape, where they become neighbours.
    #[expect(clippy::needless_pass_by_value, reason = "a container ends once")]
    fn close_as(&mut self, open: OpenContainer, tag: Tag) {
        let Buffers {
            text,
            nodes,
            pending,
        } = &mut self.buffers;
        let members = &mut pending[open.first_member..];
        let start = nodes.len();

        if tag == Tag::Array {
            nodes.extend_from_slice(members);
        } else {
            // The sort is stable, so of equal keys the last one stays last.
            let key = |node: &Node| &text.as_bytes()[node.key.range()];
            members.sort_by(|left, right| key_order(key(left), key(right)));
            let equals = members.chunk_by(|left, right| key(left) == key(right));
            nodes.extend(equals.filter_map(<[Node]>::last));
        }
        self.has_dead_members |= nodes.len() - start < members.len();

        let content = Span::new(start, nodes.len());
        pending.truncate(open.first_member);
        self.key = open.key;
        self.push(tag, content);
    }

    #[inline]
    fn push(&mut self, tag: Tag, content: Span) {
        let key = mem::take(&mut self.key);
        self.buffers.pending.push(Node { tag, key, content });
    }

    #[inline]
    fn append(&mut self, text: &str) -> Span {
        let start = self.buffers.text.len();
        self.buffers.text.push_str(text);
        Span::new(start, self.buffers.text.len())
    }
}

impl Buffers {
    fn keep_for_next_document(mut self) {
        let node_count = self.nodes.capacity() + self.pending.capacity();
        if self.text.capacity() + node_count * size_of::<Node>() <= MAX_SPARE_BYTES {
            self.text.clear();
            self.nodes.clear();
            SPARE_BUFFERS.set(self);
        }
    }
}
