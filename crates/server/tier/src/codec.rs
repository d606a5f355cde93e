//! Pure: the encoding of manifests, pages and indexes. Numbers have 64 bits, big-endian. Lists and
//! texts begin with their length.
use bytes::Bytes;
use std::ops::Range;

/// A range of an object, and the checksum of its bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Extent {
    /// Its first byte.
    pub position: u64,
    /// Its length in bytes.
    pub length: u32,
    pub(crate) crc: u32,
}

impl Extent {
    /// Returns the extent from `position` to the end of the object.
    pub(crate) fn of(object: &[u8], position: usize) -> Self {
        Self {
            position: position as u64,
            length: (object.len() - position) as u32,
            crc: crc32c(&object[position..]),
        }
    }

    pub(crate) fn range(&self) -> Range<u64> {
        self.position..self.position + u64::from(self.length)
    }

    /// Returns its part of a whole object, if that matches the checksum.
    pub(crate) fn within<'a>(&self, object: &'a [u8]) -> Option<&'a [u8]> {
        object
            .get(self.position as usize..)?
            .get(..self.length as usize)
            .filter(|bytes| self.matches(bytes))
    }

    pub(crate) fn matches(&self, bytes: &[u8]) -> bool {
        bytes.len() == self.length as usize && crc32c(bytes) == self.crc
    }

    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        let fields = [self.position as i64, self.length.into(), self.crc.into()];
        write(out, &fields);
    }

    pub(crate) fn read(input: &mut &[u8]) -> Option<Self> {
        let [position, length, crc] = read(input)?;
        Some(Self {
            position: position.try_into().ok()?,
            length: length.try_into().ok()?,
            crc: crc.try_into().ok()?,
        })
    }
}

/// Returns the checksum that objects use.
pub fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32Iscsi, bytes) as u32
}

/// Appends a checksum.
pub fn seal(mut content: Vec<u8>) -> Bytes {
    content.extend(crc32c(&content).to_be_bytes());
    content.into()
}

/// Returns what was given to [`seal`], or `None` if it does not match its checksum.
pub fn unseal(sealed: &[u8]) -> Option<&[u8]> {
    let (content, crc) = sealed.split_last_chunk()?;
    (crc32c(content) == u32::from_be_bytes(*crc)).then_some(content)
}

pub(crate) fn write(out: &mut Vec<u8>, numbers: &[i64]) {
    for number in numbers {
        out.extend(number.to_be_bytes());
    }
}

/// Takes `N` numbers from the start of the input. Returns `None` if it is too short.
pub(crate) fn read<const N: usize>(input: &mut &[u8]) -> Option<[i64; N]> {
    let (numbers, _) = input.split_off(..8 * N)?.as_chunks();
    Some(std::array::from_fn(|at| i64::from_be_bytes(numbers[at])))
}

pub(crate) fn write_list<T>(out: &mut Vec<u8>, items: &[T], write_item: fn(&T, &mut Vec<u8>)) {
    write(out, &[items.len() as i64]);
    items.iter().for_each(|item| write_item(item, out));
}

pub(crate) fn read_list<T>(
    input: &mut &[u8],
    read_item: fn(&mut &[u8]) -> Option<T>,
) -> Option<Vec<T>> {
    let [count] = read(input)?;
    (0..count).map(|_| read_item(input)).collect()
}
